/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/history: see the header.
 */
#include "backup/history.h"

#include <inttypes.h>

#include "backup/log.h"
#include "base/array.h"
#include "base/err.h"
#include "wire/kv.h"

struct looking {
    struct backup_fetch *f;
    struct backup_life life;
    uint64_t timeline_id;
    struct slice key;
    int (*each)(void *arg, const struct backup_version *v);
    void *arg;
    struct buf *why;
    int64_t below; /* what is at or above it has been told */
    /* Of the object that is read. */
    struct arena arena;
    struct backup_version *versions;
    size_t count;
    size_t cap;
};

static int on_record(void *arg, struct backend_rev rev, struct slice value)
{
    struct looking *l = arg;
    struct wire_kv kv;
    int err = wire_kv_decode(value, &kv);
    if (err == 0 && rev.main < l->below && slice_equal(kv.key, l->key)) {
        ARRAY_ROOM(l->versions, l->count, l->cap, 8);
        l->versions[l->count++] = (struct backup_version){
            .rev = rev,
            .record = slice_make(arena_strndup(&l->arena, value.data, value.len), value.len)};
    }
    return err;
}

/* The first mark at or above a revision says when it was there. */
static int64_t time_of(const struct backup_head *head, int64_t rev, int64_t end_s)
{
    for (size_t i = 0; i < head->mark_count; i++) {
        if (head->marks[i].revision >= rev) {
            return head->marks[i].time_s;
        }
    }
    return end_s;
}

static int object_read(struct looking *l, const struct backup_log *log, struct backup_head *head)
{
    const struct backup_log_reader reader = {.on_record = on_record, .arg = l};
    char name[BACKUP_NAME_BYTES];
    struct slice content;
    backup_log_name(&l->life, log, name);
    struct backup_seal seal;
    int err = backup_fetch_object(l->f, name, &l->timeline_id, &seal, l->why);
    err = err != 0 ? err : backup_fetch_decrypt(l->f, name, l->why);
    if (err != 0) {
        return err;
    }
    err = backup_head_read(rcbuf_slice(l->f->call.bytes), head, &content);
    err = err != 0 ? err : backup_log_read(head, content, &reader);
    if (err != 0) {
        buf_printf(l->why, "%s/%s: %s", l->f->store->url, name, err_text(err));
    }
    return err;
}

static int object_tell(struct looking *l, const struct backup_log *log)
{
    struct backup_head *head = mem_alloc(sizeof(*head));
    l->count = 0;
    arena_reset(&l->arena);
    int err = object_read(l, log, head);
    while (err == 0 && l->count > 0) {
        struct backup_version *v = &l->versions[--l->count];
        v->time_s = time_of(head, v->rev.main, log->time_s);
        err = l->each(l->arg, v);
    }
    l->below = log->from < l->below ? log->from + 1 : l->below;
    mem_free(head);
    return err;
}

/* A newer version of the key may be in the gap, so older ones would mislead. */
static int gap_report(struct looking *l, const struct backup_log *before_gap)
{
    buf_printf(l->why,
               "the change log has a gap from revision %" PRId64 " to %" PRId64
               ", so earlier changes of the key cannot be listed. Use --to with a revision or time",
               before_gap->to + 1, l->below - 1);
    return ERR_NOT_FOUND;
}

/* The log behind the image that the target is built upon; its revision 0: there is none. */
static int window_tell(struct looking *l, struct backup_target t, struct backup_image *out_image)
{
    struct backup_list list;
    int err = backup_fetch_list(l->f, l->life, t, &list, l->why);
    if (err != 0) {
        return err;
    }
    const struct backup_seen *base = backup_list_base(&list, t);
    *out_image = base == NULL ? (struct backup_image){.revision = 0} : base->name;
    for (size_t i = base == NULL ? 0 : list.log_count; err == 0 && i > 0; i--) {
        const struct backup_log *log = &list.logs[i - 1];
        if (log->from < log->to && log->from + 1 < l->below) {
            err = log->to + 1 < l->below && l->below != INT64_MAX ? gap_report(l, log)
                                                                  : object_tell(l, log);
        }
        if (err == 0 && l->f->on_progress != NULL) {
            l->f->on_progress(l->f->arg, list.log_count - i + 1, list.log_count);
        }
    }
    backup_list_deinit(&list);
    return err;
}

int backup_history(struct backup_fetch *f, struct backup_life life, struct slice key,
                   int (*each)(void *arg, const struct backup_version *v), void *arg,
                   struct buf *why)
{
    struct looking l = {
        .f = f, .life = life, .key = key, .each = each, .arg = arg, .why = why, .below = INT64_MAX};
    struct backup_target t = {.kind = BACKUP_LATEST};
    struct backup_image image;
    arena_init(&l.arena, 0);
    int err = backup_fetch_timeline_id(f, life, &l.timeline_id, why);
    err = err != 0 ? err : window_tell(&l, t, &image);
    while (err == 0 && image.revision > 0) {
        t = (struct backup_target){
            .kind = BACKUP_TO_REVISION, .at = image.revision, .before = image};
        err = window_tell(&l, t, &image);
    }
    arena_deinit(&l.arena);
    mem_free(l.versions);
    return err;
}
