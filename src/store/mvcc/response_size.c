/* SPDX-License-Identifier: Apache-2.0
 *
 * Estimates the response size of a write and the cost of a Txn, from the index alone.
 *
 * Later writes wait on every member while a Txn is applied. Its changes stay in memory until they
 * are committed together, and an oversized response is detected only after they have taken effect.
 * The proposer therefore checks all three in advance.
 *
 * The *_response_bytes functions are lower bounds: they prove that a response cannot be sent. A
 * range with a limit or filter counts as 0, and so does everything after a delete or a nested Txn. mvcc_txn_cost
 * errs on the high side, because it protects the cluster from a client. All results depend on
 * stored data, so the client must be authorized first.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"
#include "lease/lessor.h"
#include "mvcc/internal.h"
#include "mvcc/txn.h"

enum {
    /* A change is in the write buffer, in its commit's pages, and partly in the index. */
    WRITE_COPIES = 3,
    WRITE_MEMORY_FACTOR = 2, /* of request_memory_max; only one write runs at a time */
    /* Per deleted key, besides its length. The memory includes the events of a watch with prev_kv,
     * and was measured with test_the_largest_lease_can_end. */
    TOMBSTONE_FILE_BYTES = 40,
    DELETE_MEMORY_BYTES = 400,
};

static bool write_fits(const struct mvcc_store *s, uint64_t write_bytes)
{
    return write_bytes / WRITE_MEMORY_FACTOR <= s->opts.request_memory_max;
}

int mvcc_check_memory(const struct mvcc_store *s, uint64_t response_bytes, uint64_t write_bytes)
{
    if (response_bytes > LIMIT_RESPONSE_BYTES) {
        return ERR_RPC_RESPONSE_TOO_LARGE;
    }
    if (response_bytes * RESPONSE_COPIES > s->opts.request_memory_max) {
        return ERR_RPC_RESPONSE_NEEDS_MEMORY;
    }
    return write_fits(s, write_bytes) ? 0 : ERR_RPC_WRITE_NEEDS_MEMORY;
}

static uint64_t delete_memory(uint64_t count, uint64_t key_bytes)
{
    return WRITE_COPIES * key_bytes + count * DELETE_MEMORY_BYTES;
}

static struct keysum deleted_sum(const struct mvcc_store *s, const struct wire_delete_req *req)
{
    struct keyrange range = keyrange_make(req->key, req->range_end);
    return write_range_sum(s, &range);
}

uint64_t mvcc_tombstone_bytes(const struct mvcc_store *s, const struct wire_delete_req *req)
{
    struct keysum sum = deleted_sum(s, req);
    return sum.key_bytes + sum.count * TOMBSTONE_FILE_BYTES;
}

int mvcc_put_check_lease_size(const struct mvcc_store *s, const struct wire_put_req *req)
{
    struct lessor *l = s->opts.lessor;
    struct keyindex_pos pos;
    if (req->lease == 0 || write_fits(s, delete_memory(lessor_key_count(l, req->lease),
                                                       lessor_key_bytes(l, req->lease)))) {
        return 0;
    }
    keyindex_find(&s->index, req->key, &pos);
    return pos.is_found && pos.view.lease == req->lease ? 0 : ERR_RPC_LEASE_NEEDS_MEMORY;
}

static int ops_check_lease_sizes(const struct mvcc_store *s, const struct wire_op *ops,
                                 size_t count)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = ops[i].kind == WIRE_OP_PUT   ? mvcc_put_check_lease_size(s, &ops[i].put)
              : ops[i].kind == WIRE_OP_TXN ? mvcc_txn_check_lease_sizes(s, ops[i].txn)
                                           : 0;
    }
    return err;
}

int mvcc_txn_check_lease_sizes(const struct mvcc_store *s, const struct wire_txn_req *req)
{
    int err = ops_check_lease_sizes(s, req->success, req->success_count);
    return err != 0 ? err : ops_check_lease_sizes(s, req->failure, req->failure_count);
}

uint64_t mvcc_delete_write_bytes(const struct mvcc_store *s, const struct wire_delete_req *req)
{
    struct keysum sum = deleted_sum(s, req);
    return delete_memory(sum.count, sum.key_bytes);
}

static uint64_t old_record_bytes(const struct mvcc_store *s, const struct wire_put_req *req)
{
    struct keyrange r = keyrange_make(req->key, SLICE_NULL);
    return write_range_sum(s, &r).bytes;
}

uint64_t mvcc_put_response_bytes(const struct mvcc_store *s, const struct wire_put_req *req)
{
    return req->prev_kv ? old_record_bytes(s, req) : 0;
}

uint64_t mvcc_delete_response_bytes(const struct mvcc_store *s, const struct wire_delete_req *req)
{
    return req->prev_kv ? deleted_sum(s, req).bytes : 0;
}

static uint64_t range_bytes(const struct mvcc_store *s, const struct wire_range_req *req)
{
    struct keyrange r = keyrange_make(req->key, req->range_end);
    bool is_unfiltered = req->limit == 0 && req->revision == 0 && !req->keys_only &&
                         !req->count_only && req->min_mod_revision == 0 &&
                         req->max_mod_revision == 0 && req->min_create_revision == 0 &&
                         req->max_create_revision == 0;
    return is_unfiltered ? write_range_sum(s, &r).bytes : 0;
}

static uint64_t txn_bytes(struct mvcc_store *s, const struct wire_txn_req *req, uint64_t *budget);

static uint64_t ops_bytes(struct mvcc_store *s, const struct wire_op *ops, size_t count,
                          uint64_t *budget)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        switch (ops[i].kind) {
        case WIRE_OP_RANGE: sum += range_bytes(s, &ops[i].range); break;
        case WIRE_OP_PUT: sum += mvcc_put_response_bytes(s, &ops[i].put); break;
        case WIRE_OP_DELETE: return sum + mvcc_delete_response_bytes(s, &ops[i].del);
        case WIRE_OP_TXN: return sum + txn_bytes(s, ops[i].txn, budget);
        case WIRE_OP_NONE: break;
        }
    }
    return sum;
}

static uint64_t txn_bytes(struct mvcc_store *s, const struct wire_txn_req *req, uint64_t *budget)
{
    enum txn_branch branch = txn_branch(s, req, budget);
    uint64_t success =
        branch == TXN_FAILURE ? UINT64_MAX : ops_bytes(s, req->success, req->success_count, budget);
    uint64_t failure =
        branch == TXN_SUCCESS ? UINT64_MAX : ops_bytes(s, req->failure, req->failure_count, budget);
    return success < failure ? success : failure;
}

uint64_t mvcc_txn_response_bytes(struct mvcc_store *s, const struct wire_txn_req *req)
{
    uint64_t budget = TXN_BRANCH_BUDGET;
    return txn_bytes(s, req, &budget);
}

/* ---- Txn cost ---- */

enum {
    WORK_COMPARE = 2 * WORK_VISIT, /* a visit that tests the key */
    KEY_ONLY_BYTES = 256,          /* assumed size of a result without its value */
};

static const struct wire_delete_req DELETE_ALL = {.key = {(const uint8_t *)"", 1},
                                                  .range_end = {(const uint8_t *)"", 1}};

#define ESTIMATE_SPAN_MAX (UINT64_C(2) * LIMIT_TXN_KEYS) /* over all ranges of one request */

struct estimate {
    const struct mvcc_store *store;
    bool has_unreadable;
    uint64_t delete_bytes; /* memory for tombstones, in both branches */
    uint64_t spanned;      /* index entries counted so far, in both branches */
};

struct extent {
    struct keysum live;
    uint64_t deleted; /* not compacted yet, so a scan visits them too */
};

static struct extent extent_of(struct estimate *e, struct slice key, struct slice range_end)
{
    const struct keyindex *index = &e->store->index;
    struct keyrange r = keyrange_make(key, range_end);
    struct extent x = {.live = write_range_sum(e->store, &r)};
    if (!r.is_single && e->spanned <= ESTIMATE_SPAN_MAX) {
        uint64_t span = keyindex_span(index, &r, ESTIMATE_SPAN_MAX - e->spanned);
        e->spanned += span;
        x.deleted = span > x.live.count ? span - x.live.count : 0;
    }
    return x;
}

static uint64_t compare_work(struct estimate *e, const struct wire_compare *c)
{
    struct extent x = extent_of(e, c->key, c->range_end);
    uint64_t work = WORK_COMPARE * (1 + x.live.count + x.deleted);
    if (c->target == WIRE_COMPARE_VALUE) {
        work += WORK_RECORD * x.live.count + x.live.bytes / WORK_COPY_BYTES;
    }
    return work;
}

static struct mvcc_txn_cost range_cost(struct estimate *e, const struct wire_range_req *req)
{
    struct extent x = extent_of(e, req->key, req->range_end);
    bool is_historical = req->revision > 0;
    bool has_filter = req->min_mod_revision != 0 || req->max_mod_revision != 0 ||
                      req->min_create_revision != 0 || req->max_create_revision != 0;
    bool is_sorted = req->sort_target != WIRE_SORT_KEY || req->sort_order == WIRE_SORT_DESCEND;
    uint64_t keys = x.live.count + (is_historical ? x.deleted : 0);
    uint64_t results = req->limit > 0 && (uint64_t)req->limit < keys ? (uint64_t)req->limit : keys;
    if (req->count_only) {
        return (struct mvcc_txn_cost){.work = WORK_VISIT * (1 + (is_historical ? keys : 0))};
    }
    uint64_t visited = is_historical || has_filter || is_sorted ? x.live.count : results;
    uint64_t mean = x.live.count == 0 ? 0 : x.live.bytes / x.live.count;
    struct mvcc_txn_cost cost = {
        .work =
            WORK_COMPARE * (1 + visited + x.deleted) + WORK_RECORD * (is_sorted ? keys : results),
        .response_bytes =
            results * (req->keys_only && mean > KEY_ONLY_BYTES ? KEY_ONLY_BYTES : mean),
    };
    if (req->sort_target == WIRE_SORT_VALUE) {
        cost.work += x.live.bytes / WORK_COPY_BYTES;
    }
    return cost;
}

static struct mvcc_txn_cost put_cost(struct estimate *e, const struct wire_put_req *req)
{
    uint64_t copied = req->ignore_value ? old_record_bytes(e->store, req) : 0;
    return (struct mvcc_txn_cost){WORK_RECORD, mvcc_put_response_bytes(e->store, req),
                                  WRITE_COPIES * copied};
}

static struct mvcc_txn_cost delete_cost(struct estimate *e, const struct wire_delete_req *req)
{
    if (e->has_unreadable && !req->prev_kv) {
        uint64_t keys = req->range_end.len == 0 ? 0 : e->store->index.tree.key_count;
        e->delete_bytes += keys > 0 ? mvcc_delete_write_bytes(e->store, &DELETE_ALL) : 0;
        return (struct mvcc_txn_cost){.work = WORK_VISIT * (1 + keys)};
    }
    struct extent x = extent_of(e, req->key, req->range_end);
    e->delete_bytes += mvcc_delete_write_bytes(e->store, req);
    return (struct mvcc_txn_cost){.work = WORK_VISIT * (1 + x.live.count + x.deleted),
                                  .response_bytes = req->prev_kv ? x.live.bytes : 0};
}

static struct mvcc_txn_cost txn_cost(struct estimate *e, const struct wire_txn_req *req);

static struct mvcc_txn_cost op_cost(struct estimate *e, const struct wire_op *op)
{
    switch (op->kind) {
    case WIRE_OP_RANGE: return range_cost(e, &op->range);
    case WIRE_OP_PUT: return put_cost(e, &op->put);
    case WIRE_OP_DELETE: return delete_cost(e, &op->del);
    case WIRE_OP_TXN: return txn_cost(e, op->txn);
    case WIRE_OP_NONE: break;
    }
    return (struct mvcc_txn_cost){0};
}

static struct mvcc_txn_cost ops_cost(struct estimate *e, const struct wire_op *ops, size_t count)
{
    struct mvcc_txn_cost sum = {0};
    for (size_t i = 0; i < count; i++) {
        struct mvcc_txn_cost one = op_cost(e, &ops[i]);
        /* Each level of nesting copies the response once more. */
        sum.work += one.work + one.response_bytes / WORK_COPY_BYTES;
        sum.response_bytes += one.response_bytes;
        sum.write_bytes += one.write_bytes;
    }
    return sum;
}

static struct mvcc_txn_cost txn_cost(struct estimate *e, const struct wire_txn_req *req)
{
    uint64_t compares = 0;
    for (size_t i = 0; i < req->compare_count; i++) {
        compares += compare_work(e, &req->compares[i]);
    }
    struct mvcc_txn_cost success = ops_cost(e, req->success, req->success_count);
    struct mvcc_txn_cost failure = ops_cost(e, req->failure, req->failure_count);
    return (struct mvcc_txn_cost){
        .work = compares + u64_max(success.work, failure.work),
        .response_bytes = u64_max(success.response_bytes, failure.response_bytes),
        .write_bytes = u64_max(success.write_bytes, failure.write_bytes),
    };
}

struct mvcc_txn_cost mvcc_txn_cost(const struct mvcc_store *s, const struct wire_txn_req *req,
                                   bool has_unreadable)
{
    struct estimate e = {.store = s, .has_unreadable = has_unreadable};
    struct mvcc_txn_cost cost = txn_cost(&e, req);
    cost.write_bytes += u64_min(e.delete_bytes, mvcc_delete_write_bytes(s, &DELETE_ALL));
    cost.work = e.spanned > ESTIMATE_SPAN_MAX ? UINT64_MAX : cost.work;
    return cost;
}
