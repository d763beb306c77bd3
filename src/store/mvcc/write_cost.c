/* SPDX-License-Identifier: Apache-2.0
 *
 * Estimates the work of a Txn and the memory for the changes of a write, from the index alone.
 *
 * Every member must apply a committed entry, whatever it costs. Later writes wait meanwhile, and its
 * changes stay in memory until they are committed together. The proposer therefore checks both in
 * advance. The response needs no estimate, because it is streamed (txn_response.h).
 *
 * All results depend on stored data, so the client must be authorized first.
 */
#include <stdlib.h>

#include "base/array.h"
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

int mvcc_check_write_memory(const struct mvcc_store *s, uint64_t write_bytes)
{
    return write_fits(s, write_bytes) ? 0 : ERR_RPC_WRITE_NEEDS_MEMORY;
}

static uint64_t delete_memory(uint64_t count, uint64_t key_bytes)
{
    return WRITE_COPIES * key_bytes + count * DELETE_MEMORY_BYTES;
}

static struct keysum deleted_sum(const struct mvcc_store *s, const struct wire_delete_req *req)
{
    struct keyrange range = keyrange_make(req->key, req->range_end);
    return mvcc_write_range_sum(s, &range);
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
        if (ops[i].kind == WIRE_OP_PUT) {
            err = mvcc_put_check_lease_size(s, &ops[i].put);
        } else if (ops[i].kind == WIRE_OP_TXN) {
            err = mvcc_txn_check_lease_sizes(s, ops[i].txn);
        } else {
            err = 0;
        }
    }
    return err;
}

int mvcc_txn_check_lease_sizes(const struct mvcc_store *s, const struct wire_txn_req *req)
{
    int err = ops_check_lease_sizes(s, req->success, req->success_count);
    if (err != 0) {
        return err;
    }
    return ops_check_lease_sizes(s, req->failure, req->failure_count);
}

uint64_t mvcc_delete_write_bytes(const struct mvcc_store *s, const struct wire_delete_req *req)
{
    struct keysum sum = deleted_sum(s, req);
    return delete_memory(sum.count, sum.key_bytes);
}

static uint64_t old_record_bytes(const struct mvcc_store *s, const struct wire_put_req *req)
{
    struct keyrange r = keyrange_make(req->key, SLICE_NULL);
    return mvcc_write_range_sum(s, &r).bytes;
}

/* ---- overlapping compares ---- */

/* No member sees all entries that will precede a proposal, so the index cannot bound its compares.
 * Their overlap does: it is the most work that one unseen key can add. */
enum {
    WORK_COMPARE = 2 * WORK_VISIT, /* a visit that tests the key */
    OVERLAP_WORK_MAX = 256 * WORK_COMPARE,
};

/* At one key, the ends of ranges come first, and the ends of single keys last. */
enum edge_kind { EDGE_RANGE_END, EDGE_START, EDGE_SINGLE_END };

struct edge {
    struct slice key;
    enum edge_kind kind;
    int32_t work; /* negative at an end */
};

struct edges {
    struct edge *items;
    size_t count;
    size_t cap;
};

static void edge_add(struct edges *e, struct slice key, enum edge_kind kind, int32_t work)
{
    ARRAY_RESERVE(e->items, e->count, e->cap, 16);
    e->items[e->count++] = (struct edge){key, kind, work};
}

static void compare_edges_add(struct edges *e, const struct wire_compare *c)
{
    struct keyrange r = keyrange_make(c->key, c->range_end);
    bool reads_value = c->target == WIRE_COMPARE_VALUE;
    int32_t work = WORK_COMPARE + (reads_value ? WORK_RECORD : 0);
    if (r.is_single && reads_value) { /* the value may become large */
        edge_add(e, r.key, EDGE_START, WORK_COMPARE);
        edge_add(e, r.key, EDGE_SINGLE_END, -WORK_COMPARE);
    } else if (r.is_open_end) {
        edge_add(e, r.key, EDGE_START, work);
    } else if (!r.is_single && slice_compare(r.key, r.end) < 0) {
        edge_add(e, r.key, EDGE_START, work);
        edge_add(e, r.end, EDGE_RANGE_END, -work);
    }
}

static int edge_compare(const void *left, const void *right)
{
    const struct edge *a = left, *b = right;
    int order = slice_compare(a->key, b->key);
    return order != 0 ? order : (int)a->kind - (int)b->kind;
}

static bool overlap_is_too_deep(struct edges *e)
{
    int64_t work = 0;
    if (e->count > 1) {
        qsort(e->items, e->count, sizeof(*e->items), edge_compare);
    }
    for (size_t i = 0; i < e->count && work <= OVERLAP_WORK_MAX; i++) {
        work += e->items[i].work;
    }
    return work > OVERLAP_WORK_MAX;
}

/* ---- Txn cost ---- */

static const struct wire_delete_req DELETE_ALL = {.key = {(const uint8_t *)"", 1},
                                                  .range_end = {(const uint8_t *)"", 1}};

#define ESTIMATE_SPAN_MAX (UINT64_C(2) * LIMIT_TXN_KEYS) /* over all ranges of one request */

struct estimate {
    const struct mvcc_store *store;
    bool has_unreadable;
    uint64_t delete_bytes; /* memory for tombstones, in both branches */
    uint64_t spanned;      /* index entries counted so far, in both branches */
    struct edges compares;
};

struct extent {
    struct keysum live;
    uint64_t deleted; /* not compacted yet, so a scan visits them too */
};

static struct extent extent_of(struct estimate *e, struct slice key, struct slice range_end)
{
    const struct keyindex *index = &e->store->index;
    struct keyrange r = keyrange_make(key, range_end);
    struct extent x = {.live = mvcc_write_range_sum(e->store, &r)};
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
    compare_edges_add(&e->compares, c);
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
    struct mvcc_txn_cost cost = {.work = WORK_COMPARE * (1 + visited + x.deleted) +
                                         (is_sorted ? WORK_RECORD * keys : WORK_VISIT * results)};
    if (req->sort_target == WIRE_SORT_VALUE) {
        cost.work += x.live.bytes / WORK_COPY_BYTES;
    }
    return cost;
}

static struct mvcc_txn_cost put_cost(struct estimate *e, const struct wire_put_req *req)
{
    uint64_t copied = req->ignore_value ? old_record_bytes(e->store, req) : 0;
    return (struct mvcc_txn_cost){WORK_RECORD, WRITE_COPIES * copied};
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
    return (struct mvcc_txn_cost){.work = WORK_VISIT * (1 + x.live.count + x.deleted)};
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
        sum.work += one.work;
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
        .write_bytes = u64_max(success.write_bytes, failure.write_bytes),
    };
}

struct mvcc_txn_cost mvcc_txn_cost(const struct mvcc_store *s, const struct wire_txn_req *req,
                                   bool has_unreadable)
{
    struct estimate e = {.store = s, .has_unreadable = has_unreadable};
    struct mvcc_txn_cost cost = txn_cost(&e, req);
    cost.write_bytes += u64_min(e.delete_bytes, mvcc_delete_write_bytes(s, &DELETE_ALL));
    if (e.spanned > ESTIMATE_SPAN_MAX || overlap_is_too_deep(&e.compares)) {
        cost.work = UINT64_MAX;
    }
    mem_free(e.compares.items);
    return cost;
}
