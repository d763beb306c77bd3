/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/offline_reader.h"

#include "base/err.h"
#include "mvcc/internal.h"
#include "schema/schema.h"
#include "schema/compat_version.h"

struct mvcc_offline_reader {
    struct mvcc_store *store; /* without a backend */
    struct bolt_tx *tx;
};

int mvcc_offline_open(struct bolt_tx *tx, struct mvcc_offline_reader **out)
{
    struct mvcc_options opts = {0};
    struct mvcc_offline_reader *p = mem_alloc(sizeof(*p));
    p->tx = tx;
    p->store = mvcc_create(&opts);
    int err = mvcc_restore_file(p->store, tx);
    if (err == 0) {
        err = bolt_bucket_open(tx, NULL, 0, slice_cstr(SCHEMA_BUCKET_NAMES[SCHEMA_KEY]),
                               &p->store->offline_records);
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
    struct backend_record record;
    ensure(rev >= p->store->compact_rev);
    if (!keyindex_get(&p->store->index, key, rev, &state)) {
        return ERR_NOT_FOUND;
    }
    int err = mvcc_record_decode(p->store, &state, &record, &out->kv);
    if (err == 0) {
        out->bytes = record.page;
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

const struct mvcc_store *mvcc_offline_store(const struct mvcc_offline_reader *p)
{
    return p->store;
}

void mvcc_offline_set_compat(struct mvcc_offline_reader *p, const struct compat_state *compat)
{
    p->store->opts.compat = compat;
}

static int plan_make(struct mvcc_store *s, const struct wire_range_req *req, struct mvcc_plan *plan)
{
    struct mvcc_fetch fetch = {0};
    int err = mvcc_range_validate(req, s->opts.compat->rules, false);
    if (err != 0) {
        return err;
    }
    err = mvcc_plan_begin(s, req, plan);
    if (err != 0) {
        return err;
    }
    do {
        err = mvcc_plan_build(plan, &fetch, MVCC_STEP_WORK);
    } while (err == ERR_AGAIN);
    return err;
}

int mvcc_offline_range(struct mvcc_offline_reader *p, const struct wire_range_req *req,
                       struct buf *out)
{
    struct mvcc_plan plan;
    int err = plan_make(p->store, req, &plan);
    if (err != 0) {
        return err;
    }
    wire_append_header(out, &(struct wire_header){.revision = plan.header_rev});
    err = buf_try_reserve(out, plan.body_bytes);
    if (err == 0) {
        struct mvcc_sink sink = {out->data + out->len, 0, plan.body_bytes};
        err = mvcc_plan_next(&plan, &sink);
        out->len += sink.len;
    }
    mvcc_plan_end(&plan);
    return err;
}

int mvcc_offline_deletions(const struct mvcc_offline_reader *p,
                           void (*on_deletion)(void *arg, struct slice key, int64_t rev), void *arg)
{
    struct mvcc_tx_source *src;
    struct slice key, value;
    int err = mvcc_tx_source_open(p->tx, &src);
    if (err != 0) {
        return err;
    }
    const struct mvcc_source records = mvcc_tx_source_of(src);
    while (err == 0 && (err = records.next(records.arg, &key, &value)) == 0) {
        struct backend_rev rev;
        struct wire_kv kv;
        err = backend_rev_decode(key, &rev);
        if (err != 0 || !rev.is_tombstone || rev.main <= p->store->compact_rev) {
            continue;
        }
        err = wire_kv_decode(value, &kv);
        if (err == 0) {
            on_deletion(arg, kv.key, rev.main);
        }
    }
    mvcc_tx_source_close(src);
    return err == ERR_END ? 0 : err;
}
