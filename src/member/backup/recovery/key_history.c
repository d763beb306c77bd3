/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the versions of a key or a prefix from the change log, newest first.
 *
 * A user who asks when a key was deleted usually needs only the last hour of a week of log.
 * Segments are therefore read backward from the end, one base backup interval at a time, until the
 * caller stops. A revision that overlapping segments share is reported once.
 *
 * Thread: as in backup/recovery/fetch.h; the call blocks.
 * See test/e2e/backup_undo_test.py.
 */
#include "backup/recovery/fetch_internal.h"

#include <inttypes.h>

#include "backup/repository/change_log.h"
#include "base/array.h"
#include "base/err.h"
#include "wire/kv.h"

struct history_scan {
    struct backup_fetch *f;
    struct backup_timeline timeline;
    uint64_t timeline_id;
    const struct backup_key_query *query;
    int (*callback)(void *arg, const struct backup_key_version *v);
    void *arg;
    struct buf *error;
    int64_t below; /* revisions from here on have been reported */
    bool is_done;  /* the remaining segments are older than query->since_s */
    /* Versions in the current segment. */
    struct arena arena;
    struct backup_key_version *versions;
    size_t count;
    size_t cap;
};

static bool is_selected(const struct backup_key_query *query, struct slice key)
{
    return query->is_prefix ? slice_has_prefix(key, query->key) : slice_equal(key, query->key);
}

static int on_record(void *arg, struct backend_rev rev, struct slice value)
{
    struct history_scan *l = arg;
    struct wire_kv kv;
    int err = wire_kv_decode(value, &kv);
    if (err == 0 && rev.main < l->below && is_selected(l->query, kv.key)) {
        ARRAY_RESERVE(l->versions, l->count, l->cap, 8);
        l->versions[l->count++] = (struct backup_key_version){
            .rev = rev,
            .record = slice_make(arena_strndup(&l->arena, value.data, value.len), value.len)};
    }
    return err;
}

/* Returns the time of the first mark at or above `rev`, or `end_s` if there is none. */
static int64_t time_of(const struct backup_header *header, int64_t rev, int64_t end_s)
{
    for (size_t i = 0; i < header->mark_count; i++) {
        if (header->marks[i].revision >= rev) {
            return header->marks[i].time_s;
        }
    }
    return end_s;
}

static int segment_read(struct history_scan *l, const struct backup_segment *segment,
                        struct backup_header *header)
{
    const struct backup_segment_reader reader = {.on_record = on_record, .arg = l};
    char name[BACKUP_NAME_BYTES];
    struct slice content;
    backup_segment_name(&l->timeline, segment, name);
    struct backup_seal seal;
    int err = backup_fetch_object(l->f, name, &l->timeline_id, &seal, l->error);
    err = err != 0 ? err : backup_fetch_decrypt(l->f, name, l->error);
    if (err != 0) {
        return err;
    }
    err = backup_header_read(rcbuf_slice(l->f->call.bytes), header, &content);
    err = err != 0 ? err : backup_segment_read(header, content, &reader);
    if (err != 0) {
        buf_printf(l->error, "%s/%s: %s", l->f->store->url, name, err_text(err));
    }
    return err;
}

static int segment_report(struct history_scan *l, const struct backup_list *list,
                          const struct backup_segment *segment)
{
    struct backup_header *header = mem_alloc(sizeof(*header));
    l->count = 0;
    arena_reset(&l->arena);
    int err = segment_read(l, segment, header);
    const struct backup_distrust *d =
        err != 0 ? NULL : backup_segment_distrust(list, header->member_id, segment, l->below - 1);
    if (d != NULL) { /* also if it has no version of the key, because one may be missing */
        err = backup_fetch_distrusted(l->f, d, "change log after", d->from, l->error);
    }
    while (err == 0 && l->count > 0) {
        struct backup_key_version *v = &l->versions[--l->count];
        v->time_s = time_of(header, v->rev.main, segment->time_s);
        err = l->callback(l->arg, v);
    }
    l->below = segment->from < l->below ? segment->from + 1 : l->below;
    mem_free(header);
    return err;
}

/* A newer version of the key may be in the gap, so older ones would mislead. */
static int gap_report(struct history_scan *l, const struct backup_segment *before_gap)
{
    buf_printf(l->error,
               "the change log has a gap from revision %" PRId64 " to %" PRId64
               ", so earlier changes cannot be listed. Use --to with a revision or time",
               before_gap->to + 1, l->below - 1);
    return ERR_NOT_FOUND;
}

/* Reports the segments after the base backup that `t` selects. *out_base is that base backup; its
 * revision is 0 if there is none. */
static int interval_report(struct history_scan *l, struct backup_target t,
                           struct backup_base *out_base)
{
    struct backup_list list;
    int err = backup_fetch_list(l->f, l->timeline, t, &list, l->error);
    if (err != 0) {
        return err;
    }
    const struct backup_listed_base *base = backup_list_base(&list, t);
    *out_base = base == NULL ? (struct backup_base){.revision = 0} : base->name;
    for (size_t i = base == NULL ? 0 : list.segment_count; err == 0 && i > 0; i--) {
        const struct backup_segment *segment = &list.segments[i - 1];
        if (segment->time_s < l->query->since_s) {
            l->is_done = true;
            break;
        }
        if (segment->from < segment->to && segment->from + 1 < l->below) {
            err = segment->to + 1 < l->below && l->below != INT64_MAX
                      ? gap_report(l, segment)
                      : segment_report(l, &list, segment);
        }
        if (err == 0 && l->f->on_progress != NULL) {
            l->f->on_progress(l->f->arg, list.segment_count - i + 1, list.segment_count);
        }
    }
    backup_list_deinit(&list);
    return err;
}

int backup_key_history(struct backup_fetch *f, struct backup_timeline timeline,
                       const struct backup_key_query *query,
                       int (*callback)(void *arg, const struct backup_key_version *v), void *arg,
                       struct buf *error)
{
    struct history_scan l = {.f = f,
                             .timeline = timeline,
                             .query = query,
                             .callback = callback,
                             .arg = arg,
                             .error = error,
                             .below = INT64_MAX};
    struct backup_target t = {.kind = BACKUP_LATEST};
    struct backup_base base;
    arena_init(&l.arena, 0);
    int err = backup_fetch_timeline_id(f, timeline, &l.timeline_id, error);
    err = err != 0 ? err : interval_report(&l, t, &base);
    while (err == 0 && !l.is_done && base.revision > 0) {
        t = (struct backup_target){
            .kind = BACKUP_TO_REVISION, .at = base.revision, .before_base = base};
        err = interval_report(&l, t, &base);
    }
    arena_deinit(&l.arena);
    mem_free(l.versions);
    return err;
}
