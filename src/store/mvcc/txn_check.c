/* SPDX-License-Identifier: Apache-2.0
 *
 * Validation of a Txn (client-api 2.1.5, steps 2-5).
 *
 * Two puts of the same key conflict, and so do a put and a delete of its key. The exception is a pair
 * in opposite branches of one nested Txn. etcd overlooks from-key deletes and deletes in a later
 * nested Txn. It then writes a key twice in one revision, and can exit after a compaction at that
 * revision.
 *
 * The check must handle 250,000 operations in 100 levels. Puts are sorted by key, and equal neighbors
 * are traced up to their common ancestor. Deletes become intervals over the sorted puts, counted in
 * a Fenwick tree. A second traversal subtracts the deletes of a branch while it visits the opposite
 * one.
 *
 * Recursion is bounded by WIRE_TXN_DEPTH_MAX.
 */
#include <stdlib.h>

#include "base/err.h"
#include "mvcc/keyindex.h"
#include "mvcc/txn.h"

/* ---- individual operations ---- */

static int op_validate(const struct wire_op *op, const struct compat_rules *rules, size_t ops_max);

static int ops_validate(const struct wire_op *ops, size_t count, const struct compat_rules *rules,
                        size_t ops_max)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = op_validate(&ops[i], rules, ops_max);
    }
    return err;
}

static int txn_validate_nested(const struct wire_txn_req *req, const struct compat_rules *rules,
                               size_t ops_max)
{
    size_t ops = req->compare_count;
    ops = ops < req->success_count ? req->success_count : ops;
    ops = ops < req->failure_count ? req->failure_count : ops;
    if (ops > ops_max) {
        return ERR_RPC_TOO_MANY_OPS;
    }
    for (size_t i = 0; i < req->compare_count; i++) {
        if (req->compares[i].key.len == 0) {
            return ERR_RPC_EMPTY_KEY;
        }
    }
    int err = ops_validate(req->success, req->success_count, rules, ops_max - ops);
    if (err != 0) {
        return err;
    }
    return ops_validate(req->failure, req->failure_count, rules, ops_max - ops);
}

static int op_validate(const struct wire_op *op, const struct compat_rules *rules, size_t ops_max)
{
    switch (op->kind) {
    case WIRE_OP_RANGE: return mvcc_range_validate(&op->range, rules, false);
    case WIRE_OP_PUT: return mvcc_put_validate(&op->put);
    case WIRE_OP_DELETE: return mvcc_delete_validate(&op->del);
    case WIRE_OP_TXN: return txn_validate_nested(op->txn, rules, ops_max);
    case WIRE_OP_NONE: break;
    }
    return ERR_RPC_KEY_NOT_FOUND;
}

/* ---- overlaps ---- */

/* A node in the tree of branches. */
struct branch {
    uint32_t parent; /* the branch that contains this branch's Txn */
    uint32_t depth;
    uint32_t txn;     /* Txn number, shared by its two branches */
    uint32_t next;    /* the branch after this one and its descendants */
    uint32_t dels_lo; /* these contain the deletes [dels_lo, dels_hi) */
    uint32_t dels_hi;
};

struct put {
    struct slice key;
    uint32_t branch;
    uint32_t seq; /* position in traversal order */
};

struct del {
    const struct wire_delete_req *req;
    uint32_t lo; /* covers the sorted puts [lo, hi) */
    uint32_t hi;
};

struct overlap {
    struct branch *branches;
    struct put *puts; /* in traversal order at first, later sorted by key */
    uint32_t *rank;   /* maps seq to the position in the sorted puts */
    struct del *dels; /* in traversal order */
    int32_t *fenwick; /* over put positions: +1 at each lo, -1 at each hi */
    uint32_t branches_len;
    uint32_t puts_len;
    uint32_t dels_len;
    uint32_t txns;
    uint32_t puts_at; /* next put of the second traversal */
};

struct counts {
    uint32_t branches;
    uint32_t puts;
    uint32_t dels;
};

static void ops_count(const struct wire_op *ops, size_t count, struct counts *c)
{
    c->branches++;
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind == WIRE_OP_PUT) {
            c->puts++;
        } else if (ops[i].kind == WIRE_OP_DELETE) {
            c->dels++;
        } else if (ops[i].kind == WIRE_OP_TXN) {
            ops_count(ops[i].txn->success, ops[i].txn->success_count, c);
            ops_count(ops[i].txn->failure, ops[i].txn->failure_count, c);
        }
    }
}

static void ops_collect(struct overlap *o, const struct wire_op *ops, size_t count, uint32_t parent,
                        uint32_t txn)
{
    uint32_t self = o->branches_len++;
    uint32_t depth = self == 0 ? 0 : o->branches[parent].depth + 1;
    o->branches[self] =
        (struct branch){.parent = parent, .depth = depth, .txn = txn, .dels_lo = o->dels_len};
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind == WIRE_OP_DELETE) {
            o->dels[o->dels_len++] = (struct del){.req = &ops[i].del};
        } else if (ops[i].kind == WIRE_OP_TXN) {
            uint32_t id = ++o->txns;
            ops_collect(o, ops[i].txn->success, ops[i].txn->success_count, self, id);
            ops_collect(o, ops[i].txn->failure, ops[i].txn->failure_count, self, id);
        } else if (ops[i].kind == WIRE_OP_PUT) {
            o->puts[o->puts_len] = (struct put){ops[i].put.key, self, o->puts_len};
            o->puts_len++;
        }
    }
    o->branches[self].next = o->branches_len;
    o->branches[self].dels_hi = o->dels_len;
}

static int put_order(const void *x, const void *y)
{
    const struct put *a = x;
    const struct put *b = y;
    int c = slice_compare(a->key, b->key);
    if (c != 0) {
        return c;
    }
    return a->seq < b->seq ? -1 : 1;
}

/* Returns true if `a` and `b` descend from opposite branches of one nested Txn. */
static bool is_exclusive(const struct overlap *o, uint32_t a, uint32_t b)
{
    const struct branch *br = o->branches;
    ensure(a < o->branches_len);
    ensure(b < o->branches_len);
    while (br[a].depth > br[b].depth) {
        a = br[a].parent;
    }
    while (br[b].depth > br[a].depth) {
        b = br[b].parent;
    }
    while (a != b && br[a].parent != br[b].parent) {
        a = br[a].parent;
        b = br[b].parent;
    }
    return a != b && br[a].txn == br[b].txn;
}

static bool puts_conflict(const struct overlap *o)
{
    ensure(o->puts_len > 0);
    for (uint32_t i = 1; i < o->puts_len; i++) {
        const struct put *a = &o->puts[i - 1];
        const struct put *b = &o->puts[i];
        if (slice_equal(a->key, b->key) && !is_exclusive(o, a->branch, b->branch)) {
            return true;
        }
    }
    return false;
}

/* Returns the first sorted put whose key is >= `key`, or > `key` if `after_equal`. */
static uint32_t puts_lower_bound(const struct overlap *o, struct slice key, bool after_equal)
{
    uint32_t lo = 0;
    uint32_t hi = o->puts_len;
    while (lo < hi) {
        uint32_t mid = lo + (hi - lo) / 2;
        int c = slice_compare(o->puts[mid].key, key);
        if (c < 0 || (c == 0 && after_equal)) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    ensure(lo <= o->puts_len);
    return lo;
}

static void fenwick_add(struct overlap *o, uint32_t at, int32_t n)
{
    ensure(at <= o->puts_len);
    for (uint32_t i = at + 1; i <= o->puts_len; i += i & -i) {
        o->fenwick[i] += n;
    }
}

static bool fenwick_is_covered(const struct overlap *o, uint32_t at)
{
    int32_t sum = 0;
    ensure(at < o->puts_len);
    for (uint32_t i = at + 1; i > 0; i -= i & -i) {
        sum += o->fenwick[i];
    }
    return sum > 0;
}

static void dels_add_coverage(struct overlap *o, uint32_t branch, int32_t n)
{
    ensure(branch < o->branches_len);
    for (uint32_t i = o->branches[branch].dels_lo; i < o->branches[branch].dels_hi; i++) {
        if (o->dels[i].lo < o->dels[i].hi) {
            fenwick_add(o, o->dels[i].lo, n);
            fenwick_add(o, o->dels[i].hi, -n);
        }
    }
}

static bool has_deleted_put(struct overlap *o, const struct wire_op *ops, size_t count,
                            uint32_t self);

static bool nested_has_deleted_put(struct overlap *o, const struct wire_op *ops, size_t count,
                                   uint32_t self, uint32_t opposite)
{
    if (count == 0) {
        return false;
    }
    dels_add_coverage(o, opposite, -1);
    bool has_conflict = has_deleted_put(o, ops, count, self);
    dels_add_coverage(o, opposite, 1);
    return has_conflict;
}

/* Second traversal: checks each put of branch `self` against the deletes that can run with it. */
static bool has_deleted_put(struct overlap *o, const struct wire_op *ops, size_t count,
                            uint32_t self)
{
    bool has_conflict = false;
    uint32_t success = self + 1;
    for (size_t i = 0; !has_conflict && i < count; i++) {
        if (ops[i].kind == WIRE_OP_PUT) {
            has_conflict = fenwick_is_covered(o, o->rank[o->puts_at++]);
        } else if (ops[i].kind == WIRE_OP_TXN) {
            const struct wire_txn_req *t = ops[i].txn;
            uint32_t failure = o->branches[success].next;
            has_conflict =
                nested_has_deleted_put(o, t->success, t->success_count, success, failure) ||
                nested_has_deleted_put(o, t->failure, t->failure_count, failure, success);
            success = o->branches[failure].next;
        }
    }
    return has_conflict;
}

static bool dels_conflict(struct overlap *o, const struct wire_op *ops, size_t count)
{
    for (uint32_t i = 0; i < o->puts_len; i++) {
        o->rank[o->puts[i].seq] = i;
    }
    for (uint32_t i = 0; i < o->dels_len; i++) {
        struct del *d = &o->dels[i];
        struct keyrange r = keyrange_make(d->req->key, d->req->range_end);
        d->lo = puts_lower_bound(o, r.key, false);
        d->hi = r.is_open_end ? o->puts_len
                              : puts_lower_bound(o, r.is_single ? r.key : r.end, r.is_single);
    }
    dels_add_coverage(o, 0, 1);
    return has_deleted_put(o, ops, count, 0);
}

static int ops_overlap(const struct wire_op *ops, size_t count, struct arena *scratch)
{
    struct counts c = {0, 0, 0};
    ops_count(ops, count, &c);
    if (c.puts == 0 || c.puts + c.dels < 2) {
        return 0;
    }
    struct overlap o = {
        .branches = arena_alloc(scratch, c.branches * sizeof(struct branch)),
        .puts = arena_alloc(scratch, c.puts * sizeof(struct put)),
        .rank = arena_alloc(scratch, c.puts * sizeof(uint32_t)),
        .dels = arena_alloc(scratch, c.dels * sizeof(struct del)),
        .fenwick = arena_zalloc(scratch, (c.puts + 1) * sizeof(int32_t)),
    };
    ops_collect(&o, ops, count, 0, 0);
    ensure(o.branches_len == c.branches);
    ensure(o.puts_len == c.puts);
    ensure(o.dels_len == c.dels);
    qsort(o.puts, o.puts_len, sizeof(*o.puts), put_order);
    if (puts_conflict(&o) || (o.dels_len > 0 && dels_conflict(&o, ops, count))) {
        return ERR_RPC_DUPLICATE_KEY;
    }
    return 0;
}

int mvcc_txn_validate(const struct wire_txn_req *req, const struct compat_rules *rules,
                      size_t ops_max, struct arena *scratch)
{
    int err = txn_validate_nested(req, rules, ops_max);
    if (err != 0) {
        return err;
    }
    err = ops_overlap(req->success, req->success_count, scratch);
    if (err != 0) {
        return err;
    }
    return ops_overlap(req->failure, req->failure_count, scratch);
}

/* ---- classification ---- */

static bool ops_are_ranges(const struct wire_op *ops, size_t count, bool serializable)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind != WIRE_OP_RANGE || (serializable && !ops[i].range.serializable)) {
            return false;
        }
    }
    return true;
}

bool mvcc_txn_is_read_only(const struct wire_txn_req *req)
{
    return ops_are_ranges(req->success, req->success_count, false) &&
           ops_are_ranges(req->failure, req->failure_count, false);
}

bool mvcc_txn_is_serializable(const struct wire_txn_req *req)
{
    return ops_are_ranges(req->success, req->success_count, true) &&
           ops_are_ranges(req->failure, req->failure_count, true);
}

static bool ops_have_replicated_scan(const struct wire_op *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if ((ops[i].kind == WIRE_OP_DELETE && ops[i].del.range_end.len > 0) ||
            (ops[i].kind == WIRE_OP_TXN && mvcc_txn_has_replicated_scan(ops[i].txn))) {
            return true;
        }
    }
    return false;
}

bool mvcc_txn_has_replicated_scan(const struct wire_txn_req *req)
{
    for (size_t i = 0; i < req->compare_count; i++) {
        if (req->compares[i].range_end.len > 0) {
            return true;
        }
    }
    return ops_have_replicated_scan(req->success, req->success_count) ||
           ops_have_replicated_scan(req->failure, req->failure_count);
}
