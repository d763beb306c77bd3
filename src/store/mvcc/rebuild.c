/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/rebuild.h"

#include "base/err.h"
#include "mvcc/store.h"

void rebuild_init(struct rebuild *r, struct keyindex *x, int64_t least_main, bool has_some)
{
    *r = (struct rebuild){.index = x, .last_main = least_main, .has_some = has_some};
}

static int enter(struct rebuild *r, struct slice name, const struct rebuild_record *w)
{
    const struct keyrec_state *s = &w->state;
    if (r->has_some && keyindex_has(r->index, name, s->main, s->sub)) {
        return 0;
    }
    enum keyindex_restored how =
        w->is_tombstone ? keyindex_restore_tombstone(r->index, name, s->main, s->sub, s->len)
                        : keyindex_restore_put(r->index, name, s, w->lease);
    return how == KEYINDEX_BROKEN ? ERR_CORRUPT : 0;
}

static void enter_waiting(struct rebuild *r)
{
    struct slice names[MVCC_WARM_MAX];
    struct slice rest = buf_slice(&r->names);
    for (size_t i = 0; i < r->count; i++) {
        names[i] = slice_make(rest.data, r->waiting[i].name_len);
        rest = slice_skip(rest, names[i].len);
    }
    warm_index(r->index, names, r->count);
    for (size_t i = 0; i < r->count && r->err == 0; i++) {
        r->err = enter(r, names[i], &r->waiting[i]);
    }
    r->count = 0;
    buf_clear(&r->names);
}

static int decode(const struct rebuild *r, struct slice key, struct slice value,
                  struct backend_rev *rev, struct wire_kv *kv)
{
    int err = backend_rev_decode(key, rev);
    err = err != 0 ? err : wire_kv_decode(value, kv);
    if (err != 0) {
        return err;
    }
    bool is_valid = rev->main >= r->last_main && rev->main != INT64_MAX && rev->sub >= 0 &&
                    rev->sub <= KEYREC_SUB_MAX && kv->key.len <= KEYREC_KEY_MAX &&
                    value.len <= INT32_MAX;
    return is_valid ? 0 : ERR_CORRUPT;
}

void rebuild_add(struct rebuild *r, struct slice key, struct slice value)
{
    struct backend_rev rev;
    struct wire_kv kv;
    if (r->err != 0 || (r->err = decode(r, key, value, &rev, &kv)) != 0) {
        return;
    }
    r->last_main = rev.main;
    r->waiting[r->count++] = (struct rebuild_record){
        .state = {rev.main, rev.sub, kv.create_revision, kv.version, (uint32_t)value.len},
        .lease = kv.lease,
        .name_len = kv.key.len,
        .is_tombstone = rev.is_tombstone,
    };
    buf_append_slice(&r->names, kv.key);
    if (r->count == MVCC_WARM_MAX) {
        enter_waiting(r);
    }
}

void rebuild_refuse(struct rebuild *r)
{
    r->err = r->err != 0 ? r->err : ERR_CORRUPT;
}

int rebuild_finish(struct rebuild *r)
{
    if (r->count > 0) {
        enter_waiting(r);
    }
    return r->err;
}

void rebuild_deinit(struct rebuild *r)
{
    buf_deinit(&r->names);
}

int rebuild_from(struct keyindex *x, const struct mvcc_source *records, bool has_some,
                 int64_t *last_main)
{
    struct rebuild r;
    struct slice key;
    struct slice value;
    int err = 0;
    rebuild_init(&r, x, *last_main, has_some);
    while (r.err == 0 && (err = records->next(records->arg, &key, &value)) == 0) {
        rebuild_add(&r, key, value);
    }
    *last_main = r.last_main;
    err = err == 0 || err == ERR_END ? rebuild_finish(&r) : err;
    rebuild_deinit(&r);
    return err;
}
