/* SPDX-License-Identifier: Apache-2.0
 *
 * `backup log --diff`.
 */
#include <inttypes.h>

#include "base/array.h"
#include "base/gocompat.h"
#include "ctl/backup/backup.h"
#include "ctl/decode.h"
#include "ctl/backup/recovery_point.h"

enum { SCAN_DONE = 1 };

struct change {
    struct backup_key_version version;
    struct slice key, before, after;
    bool lacks_before; /* the key existed, and that version has not been found yet */
};

/* The log is read backward, so each version is the `before` of a change that was seen earlier. */
struct change_list {
    struct ctl *c;
    struct change *items;
    size_t count, cap, limit, printed;
};

static struct slice copy_of(struct ctl *c, struct slice s)
{
    return slice_make(ctl_cstr(c, s), s.len);
}

static void complete_changes_print(struct change_list *l)
{
    for (; l->printed < l->count && !l->items[l->printed].lacks_before; l->printed++) {
        const struct change *change = &l->items[l->printed];
        char time[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339(change->version.time_s, time);
        buf_printf(&l->c->out, "%s  %s  revision %" PRId64 ", ",
                   change->after.data == NULL ? "delete" : "put", time, change->version.rev.main);
        gocompat_quote(&l->c->out, change->key);
        buf_append_byte(&l->c->out, '\n');
        ctl_diff_values(change->before, change->after, ctl_shown_fields(l->c), &l->c->out);
        buf_append_byte(&l->c->out, '\n');
        ctl_flush(l->c);
    }
}

static int on_version(void *arg, const struct backup_key_version *v)
{
    struct change_list *l = arg;
    struct wire_kv kv;
    int err = wire_kv_decode(v->record, &kv);
    for (size_t i = l->printed; err == 0 && i < l->count; i++) {
        if (l->items[i].lacks_before && slice_equal(l->items[i].key, kv.key)) {
            l->items[i].before = copy_of(l->c, kv.value);
            l->items[i].lacks_before = false;
        }
    }
    if (err == 0 && l->count < l->limit &&
        (v->rev.is_tombstone || !cli_bool(l->c->cli, "deletions"))) {
        ARRAY_RESERVE(l->items, l->count, l->cap, 32);
        l->items[l->count++] =
            (struct change){.version = *v,
                            .key = copy_of(l->c, kv.key),
                            .after = v->rev.is_tombstone ? SLICE_NULL : copy_of(l->c, kv.value),
                            .lacks_before = v->rev.is_tombstone || kv.version > 1};
    }
    complete_changes_print(l);
    return l->printed == l->limit ? SCAN_DONE : err;
}

/* The remaining values were written before the change log began, so only a base backup has them. */
static int old_values_read(struct change_list *l, struct backup_cmd *b)
{
    struct source point;
    int err =
        ctl_recovery_point_open_at(&point, b, "", l->items[l->count - 1].version.rev.main - 1);
    while (err == 0 && l->printed < l->count) {
        struct change *change = &l->items[l->printed];
        struct mvcc_offline_record r;
        err = mvcc_offline_get(point.reader, change->key, point.revision, &r);
        if (err != 0) {
            buf_printf(b->error, "cannot read the value before revision %" PRId64 ": %s",
                       change->version.rev.main, err_text(err));
            break;
        }
        change->before = copy_of(l->c, r.kv.value);
        change->lacks_before = false;
        mvcc_offline_release(&r);
        complete_changes_print(l);
    }
    source_close(&point);
    return err;
}

int ctl_backup_diff(struct ctl *c)
{
    struct backup_cmd b = {.env = c->env, .ctx = c->cli, .out = &c->out, .error = &c->fail.text};
    struct change_list l = {.c = c, .limit = (size_t)cli_number(c->cli, "limit")};
    struct backup_key_query query;
    if (backup_cmd_log_query(c->cli, &query, b.error) != 0) {
        return CLI_RC_BAD_ARGS;
    }
    int err = backup_cmd_open(&b, 1);
    if (err != 0) {
        return backup_cmd_close(&b, err);
    }
    err = backup_cmd_key_history(&b, &query, on_version, &l);
    if (err == 0 && l.printed < l.count) {
        err = old_values_read(&l, &b);
    }
    if (err == 0 || err == SCAN_DONE) {
        backup_cmd_log_end(&b, &query, (int64_t)l.count);
    }
    mem_free(l.items);
    return backup_cmd_close(&b, err == SCAN_DONE ? 0 : err);
}
