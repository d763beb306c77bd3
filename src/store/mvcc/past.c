/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/past: see the header.
 */
#include "mvcc/past.h"

#include "base/err.h"
#include "mvcc/store.h"
#include "schema/schema.h"

struct mvcc_past {
    struct mvcc_store *store; /* only its index and revisions */
    struct bolt_bucket *records;
};

int mvcc_past_open(struct bolt_tx *tx, struct mvcc_past **out)
{
    struct mvcc_options opts = {0};
    struct mvcc_past *p = mem_alloc(sizeof(*p));
    p->store = mvcc_create(&opts);
    int err = restore_file(p->store, tx);
    err = err != 0 ? err
                   : bolt_bucket_open(tx, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]),
                                      &p->records);
    if (err != 0) {
        mvcc_past_close(p);
        return err;
    }
    *out = p;
    return 0;
}

void mvcc_past_close(struct mvcc_past *p)
{
    mvcc_destroy(p->store);
    mem_free(p);
}

int64_t mvcc_past_first(const struct mvcc_past *p)
{
    return p->store->compact_rev;
}

int mvcc_past_get(const struct mvcc_past *p, struct slice key, int64_t rev,
                  struct mvcc_past_record *out)
{
    struct keyrec_state state;
    uint8_t name[BACKEND_TOMBSTONE_BYTES];
    ensure(rev >= p->store->compact_rev);
    if (!keyindex_get(&p->store->index, key, rev, &state)) {
        return ERR_NOT_FOUND;
    }
    size_t n = backend_rev_encode((struct backend_rev){.main = state.main, .sub = state.sub}, name);
    int err = bolt_bucket_get(p->records, 0, slice_make(name, n), &out->bytes);
    if (err != 0) {
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    }
    err = wire_kv_decode(out->bytes.value, &out->kv);
    if (err != 0) {
        bolt_value_release(&out->bytes);
    }
    return err;
}

void mvcc_past_release(struct mvcc_past_record *r)
{
    bolt_value_release(&r->bytes);
}

int mvcc_past_walk(const struct mvcc_past *p, struct slice prefix, int64_t rev,
                   int (*each)(void *arg, struct slice key), void *arg)
{
    struct keyindex_iter it;
    struct keyrec_state state;
    int err = 0;
    ensure(rev >= p->store->compact_rev);
    keyindex_iter_init(&it, &p->store->index, prefix, SLICE_NULL, true, rev);
    struct buf name = BUF_INIT;
    for (struct keyview v; err == 0 && keyindex_iter_next(&it, &v, &state);) {
        struct slice key = keyview_key(&v, &name);
        if (!slice_has_prefix(key, prefix)) {
            break; /* they stand together */
        }
        /* --bump-revision leaves a record with an empty key, which no client can see or write. */
        err = key.len == 0 ? 0 : each(arg, key);
    }
    buf_deinit(&name);
    return err;
}
