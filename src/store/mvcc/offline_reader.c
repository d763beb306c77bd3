/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/offline_reader.h"

#include "base/err.h"
#include "mvcc/internal.h"
#include "schema/schema.h"

struct mvcc_offline_reader {
    struct mvcc_store *store; /* only its index and revisions are used */
    struct bolt_bucket *records;
};

int mvcc_offline_open(struct bolt_tx *tx, struct mvcc_offline_reader **out)
{
    struct mvcc_options opts = {0};
    struct mvcc_offline_reader *p = mem_alloc(sizeof(*p));
    p->store = mvcc_create(&opts);
    int err = mvcc_restore_file(p->store, tx);
    if (err == 0) {
        err =
            bolt_bucket_open(tx, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]), &p->records);
    }
    if (err != 0) {
        mvcc_offline_close(p);
        return err;
    }
    *out = p;
    return 0;
}

void mvcc_offline_close(struct mvcc_offline_reader *p)
{
    mvcc_destroy(p->store);
    mem_free(p);
}

int64_t mvcc_offline_compact_rev(const struct mvcc_offline_reader *p)
{
    return p->store->compact_rev;
}

int mvcc_offline_get(const struct mvcc_offline_reader *p, struct slice key, int64_t rev,
                     struct mvcc_offline_record *out)
{
    struct keystate state;
    uint8_t rev_key[BACKEND_TOMBSTONE_BYTES];
    ensure(rev >= p->store->compact_rev);
    if (!keyindex_get(&p->store->index, key, rev, &state)) {
        return ERR_NOT_FOUND;
    }
    size_t n =
        backend_rev_encode((struct backend_rev){.main = state.main, .sub = state.sub}, rev_key);
    int err = bolt_bucket_get(p->records, 0, slice_make(rev_key, n), &out->bytes);
    if (err != 0) {
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    }
    err = wire_kv_decode(out->bytes.value, &out->kv);
    if (err != 0) {
        bolt_value_release(&out->bytes);
    }
    return err;
}

void mvcc_offline_release(struct mvcc_offline_record *r)
{
    bolt_value_release(&r->bytes);
}

int mvcc_offline_scan(const struct mvcc_offline_reader *p, struct slice prefix, int64_t rev,
                      int (*on_key)(void *arg, struct slice key), void *arg)
{
    struct keyindex_iter it;
    struct keystate state;
    int err = 0;
    ensure(rev >= p->store->compact_rev);
    keyindex_iter_init(&it, &p->store->index, prefix, SLICE_NULL, true, rev);
    struct buf key_buf = BUF_INIT;
    for (struct keyview v; err == 0 && keyindex_iter_next(&it, &v, &state);) {
        struct slice key = keyview_key(&v, &key_buf);
        if (!slice_has_prefix(key, prefix)) {
            break; /* keys with the prefix are contiguous */
        }
        /* --bump-revision leaves a record with an empty key, which no client can see or write. */
        err = key.len == 0 ? 0 : on_key(arg, key);
    }
    buf_deinit(&key_buf);
    return err;
}
