/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/rebuild.h"

#include "base/err.h"
#include "mvcc/internal.h"

void mvcc_rebuild_init(struct rebuild *r, struct keyindex *x, int64_t min_main, bool skips_known)
{
    *r = (struct rebuild){.index = x, .last_main = min_main, .skips_known = skips_known};
}

static int insert_record(struct rebuild *r, struct slice key, const struct rebuild_record *record)
{
    const struct keystate *s = &record->state;
    if (r->skips_known && keyindex_has_rev(r->index, key, s->main, s->sub)) {
        return 0;
    }
    enum keyindex_restored result =
        record->is_tombstone ? keyindex_restore_tombstone(r->index, key, s->main, s->sub, s->len)
                             : keyindex_restore_put(r->index, key, s, record->lease);
    return result == KEYINDEX_INVALID ? ERR_CORRUPT : 0;
}

static void insert_batch(struct rebuild *r)
{
    struct slice keys[MVCC_PREFETCH_KEYS_MAX];
    struct slice rest = buf_slice(&r->keys);
    for (size_t i = 0; i < r->count; i++) {
        keys[i] = slice_make(rest.data, r->batch[i].key_len);
        rest = slice_skip(rest, keys[i].len);
    }
    keyindex_prefetch(r->index, keys, r->count);
    for (size_t i = 0; i < r->count && r->err == 0; i++) {
        r->err = insert_record(r, keys[i], &r->batch[i]);
    }
    r->count = 0;
    buf_clear(&r->keys);
}

static int decode(const struct rebuild *r, struct slice key, struct slice value,
                  struct backend_rev *rev, struct wire_kv *kv)
{
    int err = backend_rev_decode(key, rev);
    if (err != 0) {
        return err;
    }
    err = wire_kv_decode(value, kv);
    if (err != 0) {
        return err;
    }
    bool is_valid = rev->main >= r->last_main && rev->main != INT64_MAX && rev->sub >= 0 &&
                    rev->sub <= KEYHISTORY_SUB_MAX && kv->key.len <= KEYHISTORY_KEY_MAX &&
                    value.len <= INT32_MAX;
    return is_valid ? 0 : ERR_CORRUPT;
}

void mvcc_rebuild_add(struct rebuild *r, struct slice key, struct slice value)
{
    struct backend_rev rev;
    struct wire_kv kv;
    if (r->err != 0 || (r->err = decode(r, key, value, &rev, &kv)) != 0) {
        return;
    }
    if (rev.main - 1 > r->last_main) {
        r->last_absent = rev.main - 1;
    }
    r->last_main = rev.main;
    r->batch[r->count++] = (struct rebuild_record){
        .state = {rev.main, rev.sub, kv.create_revision, kv.version, (uint32_t)value.len},
        .lease = kv.lease,
        .key_len = kv.key.len,
        .is_tombstone = rev.is_tombstone,
    };
    buf_append_slice(&r->keys, kv.key);
    if (r->count == MVCC_PREFETCH_KEYS_MAX) {
        insert_batch(r);
    }
}

void mvcc_rebuild_fail(struct rebuild *r)
{
    if (r->err == 0) {
        r->err = ERR_CORRUPT;
    }
}

int mvcc_rebuild_finish(struct rebuild *r)
{
    if (r->count > 0) {
        insert_batch(r);
    }
    return r->err;
}

void mvcc_rebuild_deinit(struct rebuild *r)
{
    buf_deinit(&r->keys);
}

int mvcc_rebuild_from(struct keyindex *x, const struct mvcc_source *records, bool skips_known,
                      int64_t *last_main)
{
    struct rebuild r;
    struct slice key;
    struct slice value;
    int err = 0;
    mvcc_rebuild_init(&r, x, *last_main, skips_known);
    while (r.err == 0 && (err = records->next(records->arg, &key, &value)) == 0) {
        mvcc_rebuild_add(&r, key, value);
    }
    *last_main = r.last_main;
    err = err == 0 || err == ERR_END ? mvcc_rebuild_finish(&r) : err;
    mvcc_rebuild_deinit(&r);
    return err;
}
