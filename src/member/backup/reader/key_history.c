/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the versions of a key or a prefix from the change log, newest first.
 *
 * A user who asks when a key was deleted usually needs only the last hour of a week of log.
 * Segments are therefore read backward from the end, one base backup interval at a time, until the
 * caller stops or the change log ends. A revision that overlapping segments share is reported once.
 *
 * Thread: as in backup/reader/fetch.h; the call blocks.
 * See test/e2e/backup/backup_undo_test.py.
 */
#include "backup/reader/fetch_internal.h"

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
    struct backup_read_ahead *ahead; /* of the current interval */
    int64_t below;                   /* revisions from here on have been reported */
    bool is_done; /* the remaining segments are older than query->since_s, or there are none */
    struct backup_log_start *start;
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
    int err = backup_fetch_object(l->f, l->ahead, name, &l->timeline_id, &seal, l->error);
    if (err != 0) {
        return err;
    }
    err = backup_fetch_decrypt(l->f, name, l->error);
    if (err != 0) {
        return err;
    }
    err = backup_header_read(rcbuf_slice(l->f->call.bytes), header, &content);
    if (err == 0) {
        err = backup_segment_read(header, content, &reader);
    }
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
    if (err == 0 && segment->from < l->start->revision) {
        l->start->revision = segment->from;
        l->start->time_s = time_of(header, segment->from, segment->time_s);
    }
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

static bool has_records_below(const struct backup_segment *segment, int64_t below)
{
    return segment->from != segment->to && segment->from + 1 < below;
}

/* Announces what segments_report reads unless it stops early. */
static void segments_announce(struct history_scan *l, const struct backup_list *list)
{
    int64_t below = l->below;
    for (size_t i = list->segment_count; i > 0; i--) {
        const struct backup_segment *segment = &list->segments[i - 1];
        if (has_records_below(segment, below)) {
            backup_read_ahead_add_segment(l->ahead, segment);
            below = segment->from + 1;
        }
    }
}

static int segments_report(struct history_scan *l, const struct backup_list *list)
{
    for (size_t i = list->segment_count; i > 0; i--) {
        const struct backup_segment *segment = &list->segments[i - 1];
        if (segment->time_s < l->query->since_s) {
            l->is_done = true;
            return 0;
        }
        if (!has_records_below(segment, l->below)) {
            continue;
        }
        if (segment->to + 1 < l->below && l->below != INT64_MAX) {
            return gap_report(l, segment);
        }
        int err = segment_report(l, list, segment);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static void older_bases_collect(struct backup_log_start *start, const struct backup_list *list)
{
    int64_t below = start->revision;
    start->older_count = 0;
    for (size_t i = list->base_count; i > 0 && start->older_count < BACKUP_OLDER_BASES_MAX; i--) {
        const struct backup_listed_base *base = &list->bases[i - 1];
        if (base->name.revision == start->revision) {
            start->time_s = base->name.time_s; /* nothing changed since then */
        } else if (base->name.revision < below && backup_is_usable(base)) {
            start->older[start->older_count++] = base->name;
            below = base->name.revision;
        }
    }
}

/* Reports the segments after the base backup that *t selects, and moves *t to the interval before. */
static int interval_report(struct history_scan *l, struct backup_target *t)
{
    struct backup_list list;
    int err = backup_fetch_list(l->f, l->timeline, *t, &list, l->error);
    if (err != 0) {
        return err;
    }
    const struct backup_listed_base *base = backup_list_base(&list, *t);
    if (base == NULL) {
        l->is_done = true;
        goto out;
    }
    const int64_t revision = base->name.revision;
    if (t->kind == BACKUP_LATEST) {
        l->start->revision = revision;
    }
    l->ahead = backup_read_ahead_create(l->f, l->timeline);
    segments_announce(l, &list);
    err = segments_report(l, &list);
    backup_read_ahead_destroy(l->ahead);
    older_bases_collect(l->start, &list);
    /* The change log does not reach this base backup, or there is no older one. */
    l->is_done |= l->start->revision > revision || list.bases[0].name.revision == revision;
    /* An idle cluster has many base backups of one revision. Without a time, all are skipped. */
    *t = (struct backup_target){
        .kind = BACKUP_TO_REVISION, .at = revision, .before_base.revision = revision};
out:
    backup_list_deinit(&list);
    return err;
}

int backup_key_history(struct backup_fetch *f, struct backup_timeline timeline,
                       const struct backup_key_query *query,
                       int (*callback)(void *arg, const struct backup_key_version *v), void *arg,
                       struct backup_log_start *out_start, struct buf *error)
{
    struct history_scan l = {.f = f,
                             .timeline = timeline,
                             .query = query,
                             .callback = callback,
                             .arg = arg,
                             .error = error,
                             .start = out_start,
                             .below = INT64_MAX};
    struct backup_target t = {.kind = BACKUP_LATEST};
    *out_start = (struct backup_log_start){0};
    arena_init(&l.arena, 0);
    int err = backup_fetch_timeline_id(f, timeline, &l.timeline_id, error);
    while (err == 0 && !l.is_done) {
        err = interval_report(&l, &t);
    }
    arena_deinit(&l.arena);
    mem_free(l.versions);
    return err;
}
