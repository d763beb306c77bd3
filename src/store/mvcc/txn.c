/* SPDX-License-Identifier: Apache-2.0
 *
 * Execution of a Txn and encoding of its response.
 *
 * 1. Evaluate the compares of the Txn and of each nested Txn on the chosen path, against the state
 *    before the Txn. The results form the *path*, one byte per Txn in traversal order.
 * 2. Precheck the path against the same state. An error ends the Txn here.
 * 3. Execute the operations in order. Each knows its response length in advance, so the response is
 *    written once. Only a nested Txn's response is shifted to insert its length.
 *
 * The prefetch runs step 1, where a compare is UNKNOWN if its value is not cached, and then
 * collects the values that step 3 reads.
 *
 * Invariant I1: after a successful prefetch, execution needs no uncached value.
 * Recursion is bounded by WIRE_TXN_DEPTH_MAX.
 */
#include "mvcc/txn.h"

#include "base/bytes.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "mvcc/internal.h"
#include "schema/compat_version.h"

enum {
    TAG_HEADER = 0x0a,
    TAG_HEADER_REVISION = 0x18,
    FIELD_SUCCEEDED = 2,
    FIELD_RESPONSES = 3,
    OP_PREFIX_MAX = 2 * (1 + VARINT_BYTES_MAX),
};

enum verdict { VERDICT_FALSE, VERDICT_TRUE, VERDICT_UNKNOWN };

struct txn_run {
    struct mvcc_store *store;
    struct mvcc_values *values;
    struct buf *body; /* NULL if no client is waiting or the response is too large */
    bool is_prefetch;
    bool has_waiter;
    bool is_too_large;
    size_t path_at;
    uint64_t changes; /* prefetch: keys that earlier operations may change */
};

/* ---- compares ---- */

static enum verdict verdict_of(bool yes)
{
    return yes ? VERDICT_TRUE : VERDICT_FALSE;
}

static bool result_holds(int32_t result, int c)
{
    switch (result) {
    case WIRE_EQUAL: return c == 0;
    case WIRE_GREATER: return c > 0;
    case WIRE_LESS: return c < 0;
    case WIRE_NOT_EQUAL: return c != 0;
    default: return true;
    }
}

enum { OPERAND_VERSION = 4, OPERAND_CREATE, OPERAND_MOD, OPERAND_VALUE, OPERAND_LEASE };

static bool number_holds(const struct wire_compare *c, uint32_t operand, int64_t actual)
{
    int64_t operand_value = c->operand_field == operand ? c->number : 0;
    return result_holds(c->result, actual < operand_value ? -1 : (actual > operand_value ? 1 : 0));
}

bool txn_index_holds(const struct wire_compare *c, int64_t lease, const struct keystate *s)
{
    switch (c->target) {
    case WIRE_COMPARE_VERSION: return number_holds(c, OPERAND_VERSION, s != NULL ? s->version : 0);
    case WIRE_COMPARE_CREATE: return number_holds(c, OPERAND_CREATE, s != NULL ? s->create_rev : 0);
    case WIRE_COMPARE_MOD: return number_holds(c, OPERAND_MOD, s != NULL ? s->main : 0);
    case WIRE_COMPARE_LEASE: return number_holds(c, OPERAND_LEASE, s != NULL ? lease : 0);
    default: return result_holds(c->result, 0);
    }
}

bool txn_missing_holds(const struct wire_compare *c)
{
    return c->target != WIRE_COMPARE_VALUE && txn_index_holds(c, 0, NULL);
}

bool txn_value_holds(const struct wire_compare *c, struct slice value)
{
    struct slice operand_value = c->operand_field == OPERAND_VALUE ? c->value : SLICE_NULL;
    return result_holds(c->result, slice_compare(value, operand_value));
}

static int value_holds(struct txn_run *r, const struct wire_compare *c, const struct keystate *s,
                       enum verdict *out)
{
    ensure(s != NULL);
    ensure(c->target == WIRE_COMPARE_VALUE);
    int err = r->is_prefetch ? values_prefetch(r->values, s->main, s->sub) : 0;
    struct value_ref ref;
    err = err != 0 ? err : value_get(r->store, r->values, s->main, s->sub, &ref);
    if (err == ERR_COLD && r->is_prefetch) {
        *out = VERDICT_UNKNOWN;
        return 0;
    }
    if (err != 0) {
        return err;
    }
    struct wire_kv kv;
    if (wire_kv_decode(ref.bytes, &kv) != 0) {
        err = ERR_CORRUPT;
    } else {
        *out = verdict_of(txn_value_holds(c, kv.value));
    }
    value_release(&ref);
    return err;
}

static int key_holds(struct txn_run *r, const struct wire_compare *c, const struct keyview *key,
                     const struct keystate *s, enum verdict *out)
{
    if (c->target != WIRE_COMPARE_VALUE) {
        *out = verdict_of(txn_index_holds(c, key->lease, s));
        return 0;
    }
    return value_holds(r, c, s, out);
}

static int compare_single(struct txn_run *r, const struct wire_compare *c, enum verdict *out)
{
    struct keyindex_pos pos;
    struct keystate s;
    keyindex_find(&r->store->index, c->key, &pos);
    if (!pos.is_found || !keyview_state_at(&pos.view, KEYINDEX_NEWEST, &s)) {
        *out = verdict_of(txn_missing_holds(c));
        return 0;
    }
    return key_holds(r, c, &pos.view, &s, out);
}

static int compare_one(struct txn_run *r, const struct wire_compare *c, enum verdict *out)
{
    struct keyrange range = keyrange_make(c->key, c->range_end);
    r->store->counts.ranges += !r->is_prefetch; /* etcd implements a compare as a range */
    if (range.is_single) {
        return compare_single(r, c, out);
    }
    struct keyindex_iter it;
    keyindex_iter_init(&it, &r->store->index, range.key, range.end, range.is_open_end,
                       KEYINDEX_NEWEST);
    struct keystate s;
    struct keyview key;
    bool has_key = keyindex_iter_next(&it, &key, &s);
    if (!has_key) {
        *out = verdict_of(txn_missing_holds(c));
        return 0;
    }
    enum verdict all = VERDICT_TRUE;
    for (; has_key && all != VERDICT_FALSE; has_key = keyindex_iter_next(&it, &key, &s)) {
        enum verdict one;
        int err = key_holds(r, c, &key, &s, &one);
        if (err != 0) {
            return err;
        }
        all = one == VERDICT_TRUE ? all : one;
    }
    *out = all;
    return 0;
}

static int compares_hold(struct txn_run *r, const struct wire_txn_req *req, enum verdict *out)
{
    enum verdict all = VERDICT_TRUE;
    for (size_t i = 0; i < req->compare_count && all != VERDICT_FALSE; i++) {
        enum verdict one;
        int err = compare_one(r, &req->compares[i], &one);
        if (err != 0) {
            return err;
        }
        all = one == VERDICT_TRUE ? all : one;
    }
    *out = all;
    return 0;
}

enum txn_branch txn_branch(struct mvcc_store *s, const struct wire_txn_req *req, uint64_t *budget)
{
    struct txn_run r = {.store = s, .is_prefetch = true};
    for (size_t i = 0; i < req->compare_count; i++) {
        enum verdict one = VERDICT_UNKNOWN;
        struct keyrange range = keyrange_make(req->compares[i].key, req->compares[i].range_end);
        if (req->compares[i].target == WIRE_COMPARE_VALUE || *budget == 0) {
            return TXN_EITHER;
        }
        uint64_t keys = 1 + (range.is_single ? 0 : keyindex_span(&s->index, &range, *budget));
        if (keys > *budget) {
            *budget = 0;
            return TXN_EITHER;
        }
        *budget -= keys;
        if (compare_one(&r, &req->compares[i], &one) != 0 || one != VERDICT_TRUE) {
            return one == VERDICT_FALSE ? TXN_FAILURE : TXN_EITHER;
        }
    }
    return TXN_SUCCESS;
}

struct ops {
    const struct wire_op *ops;
    size_t count;
};

static struct ops ops_of(const struct wire_txn_req *req, bool succeeded)
{
    return succeeded ? (struct ops){req->success, req->success_count}
                     : (struct ops){req->failure, req->failure_count};
}

/* Appends the branch taken by `req`, and by each Txn nested in that branch, to the path. */
static int path_find(struct txn_run *r, const struct wire_txn_req *req)
{
    enum verdict a;
    ensure(r->store->txn_path.len <= WIRE_TXN_ARENA_MAX);
    int err = compares_hold(r, req, &a);
    if (err != 0 || a == VERDICT_UNKNOWN) {
        return err;
    }
    buf_append_byte(&r->store->txn_path, a == VERDICT_TRUE ? 1 : 0);
    struct ops ops = ops_of(req, a == VERDICT_TRUE);
    for (size_t i = 0; err == 0 && i < ops.count; i++) {
        if (ops.ops[i].kind == WIRE_OP_TXN) {
            err = path_find(r, ops.ops[i].txn);
        }
    }
    return err;
}

static bool path_next(struct txn_run *r)
{
    ensure(r->path_at < r->store->txn_path.len);
    return r->store->txn_path.data[r->path_at++] != 0;
}

/* ---- precheck ---- */

int txn_range_check(const struct read_snapshot *now, const struct wire_range_req *req)
{
    ensure(now->compact_rev <= now->rev);
    if (req->revision == 0) {
        return 0;
    }
    if (req->revision > now->rev) {
        return ERR_RPC_FUTURE_REV;
    }
    return req->revision < now->compact_rev ? ERR_RPC_COMPACTED : 0;
}

enum check { CHECK_PUTS = 1, CHECK_RANGES = 2 };

static int ops_check(struct txn_run *r, const struct wire_txn_req *req, unsigned checks)
{
    struct ops ops = ops_of(req, path_next(r));
    const struct read_snapshot now = {r->store->current_rev, r->store->compact_rev};
    int err = 0;
    for (size_t i = 0; err == 0 && i < ops.count; i++) {
        const struct wire_op *op = &ops.ops[i];
        if (op->kind == WIRE_OP_TXN) {
            err = ops_check(r, op->txn, checks);
        } else if (op->kind == WIRE_OP_RANGE && (checks & CHECK_RANGES) != 0) {
            err = txn_range_check(&now, &op->range);
        } else if (op->kind == WIRE_OP_PUT && (checks & CHECK_PUTS) != 0) {
            err = write_txn_put_check(r->store, &op->put);
        }
    }
    return err;
}

/* Prechecks the whole path and rewinds it. */
static int path_check(struct txn_run *r, const struct wire_txn_req *req)
{
    int err = 0;
    ensure(r->path_at == 0);
    r->path_at = 0;
    if (r->store->opts.compat->rules->txn_puts_first) {
        err = ops_check(r, req, CHECK_PUTS);
        r->path_at = 0;
    }
    err = err != 0 ? err : ops_check(r, req, CHECK_PUTS | CHECK_RANGES);
    r->path_at = 0;
    return err;
}

/* ---- prefetch ---- */

static int path_prefetch(struct txn_run *r, const struct wire_txn_req *req);

static int op_prefetch(struct txn_run *r, const struct wire_op *op)
{
    int err = 0;
    ensure(r->is_prefetch);
    switch (op->kind) {
    case WIRE_OP_RANGE:
        return r->has_waiter ? plan_prefetch(r->store, &op->range, r->changes, r->values) : 0;
    case WIRE_OP_PUT:
        err = write_put_prefetch(r->store, &op->put, r->has_waiter, r->values);
        r->changes++;
        return err;
    case WIRE_OP_DELETE: {
        struct keyrange range = keyrange_make(op->del.key, op->del.range_end);
        err = write_delete_prefetch(r->store, &op->del, r->has_waiter, r->values);
        r->changes += write_range_sum(r->store, &range).count;
        return err;
    }
    case WIRE_OP_TXN: return path_prefetch(r, op->txn);
    case WIRE_OP_NONE: break;
    }
    return 0;
}

static int path_prefetch(struct txn_run *r, const struct wire_txn_req *req)
{
    ensure(r->is_prefetch);
    struct ops ops = ops_of(req, path_next(r));
    int err = 0;
    for (size_t i = 0; err == 0 && i < ops.count; i++) {
        err = op_prefetch(r, &ops.ops[i]);
    }
    return err;
}

int mvcc_prefetch_txn(struct mvcc_store *s, const struct wire_txn_req *req, bool has_waiter,
                      struct mvcc_values *v)
{
    struct txn_run r = {.store = s, .values = v, .is_prefetch = true, .has_waiter = has_waiter};
    assert_thread(THREAD_MAIN);
    values_begin(v);
    buf_clear(&s->txn_path);
    int err = path_find(&r, req);
    if (err != 0 || mvcc_values_missing_count(v) > 0) {
        return err != 0 ? err : values_end(v);
    }
    if (path_check(&r, req) != 0) {
        return 0; /* execution will fail in the same way */
    }
    err = path_prefetch(&r, req);
    return err != 0 ? err : values_end(v);
}

/* ---- response ---- */

static size_t header_field_size(int64_t rev)
{
    return 2 + 1 + varint_len((uint64_t)rev);
}

static void header_append(struct buf *out, int64_t rev)
{
    buf_append_byte(out, TAG_HEADER);
    buf_append_byte(out, (uint8_t)(1 + varint_len((uint64_t)rev)));
    buf_append_byte(out, TAG_HEADER_REVISION);
    buf_append_varint(out, (uint64_t)rev);
}

bool txn_op_begin(struct buf *body, enum wire_op_kind kind, int64_t rev, uint64_t body_bytes)
{
    uint64_t inner = header_field_size(rev) + body_bytes;
    if (body->len + OP_PREFIX_MAX + inner > LIMIT_RESPONSE_BYTES ||
        buf_try_reserve(body, OP_PREFIX_MAX + inner) != 0) {
        return false;
    }
    /* The kinds equal the field numbers of ResponseOp's oneof. */
    ensure(kind != WIRE_OP_NONE);
    wire_append_message_head(body, FIELD_RESPONSES, 1 + varint_len(inner) + inner);
    wire_append_message_head(body, (uint32_t)kind, inner);
    header_append(body, rev);
    return true;
}

/* Starts an operation's response. Returns false if no response is being built. */
static bool op_begin(struct txn_run *r, enum wire_op_kind kind, int64_t rev, uint64_t body_bytes)
{
    if (r->body != NULL && !txn_op_begin(r->body, kind, rev, body_bytes)) {
        r->is_too_large = true;
        r->body = NULL;
    }
    return r->body != NULL;
}

void txn_succeeded_append(struct buf *body, bool succeeded)
{
    wire_append_u64(body, FIELD_SUCCEEDED, succeeded ? 1 : 0);
}

_Static_assert(WIRE_OP_RANGE == 1 && WIRE_OP_PUT == 2 && WIRE_OP_DELETE == 3 && WIRE_OP_TXN == 4,
               "kinds are field numbers of ResponseOp");

/* Wraps the bytes from offset `at` as a nested TxnResponse by inserting tags and lengths. */
static void nested_wrap(struct buf *body, size_t at)
{
    ensure(at <= body->len);
    size_t inner = body->len - at;
    size_t arm = 1 + varint_len(inner) + inner;
    size_t head = 1 + varint_len(arm) + 1 + varint_len(inner);
    (void)buf_extend(body, head);
    memmove(body->data + at + head, body->data + at, inner);
    struct buf before = {body->data, at, body->cap};
    wire_append_message_head(&before, FIELD_RESPONSES, arm);
    wire_append_message_head(&before, WIRE_OP_TXN, inner);
    ensure(before.len == at + head);
}

/* ---- execution ---- */

static int plan_append(struct txn_run *r, struct mvcc_plan *plan)
{
    if (!op_begin(r, WIRE_OP_RANGE, plan->header_rev, plan->body_bytes)) {
        return 0;
    }
    size_t len = (size_t)plan->body_bytes;
    struct mvcc_sink sink = {r->body->data + r->body->len, 0, len};
    plan->values = r->values;
    int err = mvcc_plan_next(plan, &sink);
    ensure(err != ERR_AGAIN);
    ensure(err != 0 || sink.len == len);
    r->body->len += sink.len;
    return err;
}

static int plan_sort_now(struct txn_run *r, struct mvcc_plan *plan)
{
    /* Records written by this Txn are not in the set yet, but they are in the write buffer. */
    int err = plan_rows_prefetch(plan, r->values);
    return err != 0 ? err : mvcc_plan_sort_values(plan, r->values);
}

static int range_run(struct txn_run *r, const struct wire_range_req *req)
{
    ensure(!r->is_prefetch);
    r->store->counts.ranges++;
    if (r->body == NULL) {
        return 0;
    }
    struct mvcc_plan plan;
    int err = mvcc_plan_range(r->store, req, &plan);
    bool is_open = err == 0;
    if (is_open && plan.needs_values) {
        err = plan_sort_now(r, &plan);
    }
    if (err == 0) {
        err = plan_append(r, &plan);
    }
    if (is_open) {
        mvcc_plan_end(&plan);
    }
    if (err == ERR_RPC_RESPONSE_TOO_LARGE) {
        r->is_too_large = true;
        r->body = NULL;
        err = 0;
    }
    return err;
}

static int put_run(struct txn_run *r, const struct wire_put_req *req)
{
    struct mvcc_store *s = r->store;
    ensure(s->txn_main > 0);
    bool has_body =
        r->body != NULL && op_begin(r, WIRE_OP_PUT, s->txn_main, write_put_body_size(s, req));
    return write_put(s, req, r->values, has_body ? r->body : NULL);
}

static int delete_run(struct txn_run *r, const struct wire_delete_req *req)
{
    struct mvcc_store *s = r->store;
    if (s->steps.is_in_delete) {
        return write_delete(s, req, r->values, NULL);
    }
    struct keyrange range = keyrange_make(req->key, req->range_end);
    struct keysum sum = write_range_sum(s, &range);
    bool is_changed = s->txn_sub > 0 || sum.count > 0;
    ensure(s->txn_main > 0);
    bool has_body =
        r->body != NULL && op_begin(r, WIRE_OP_DELETE, is_changed ? s->txn_main : s->current_rev,
                                    write_delete_body_size(sum, req->prev_kv));
    return write_delete(s, req, r->values, has_body ? r->body : NULL);
}

static int path_run(struct txn_run *r, const struct wire_txn_req *req);

static int nested_run(struct txn_run *r, const struct wire_txn_req *req)
{
    size_t at = r->body != NULL ? r->body->len : 0;
    if (r->body != NULL) {
        buf_append_byte(r->body, TAG_HEADER);
        buf_append_byte(r->body, 0);
    }
    int err = path_run(r, req);
    if (err == 0 && r->body != NULL) {
        nested_wrap(r->body, at);
    }
    return err;
}

static int op_run(struct txn_run *r, const struct wire_op *op)
{
    switch (op->kind) {
    case WIRE_OP_RANGE: return range_run(r, &op->range);
    case WIRE_OP_PUT: return put_run(r, &op->put);
    case WIRE_OP_DELETE: return delete_run(r, &op->del);
    case WIRE_OP_TXN: return nested_run(r, op->txn);
    case WIRE_OP_NONE: break;
    }
    if (r->body != NULL) {
        wire_append_message(r->body, FIELD_RESPONSES, SLICE_NULL);
    }
    return 0;
}

static int path_run(struct txn_run *r, const struct wire_txn_req *req)
{
    struct write_steps *w = &r->store->steps;
    ensure(r->store->txn_main > 0);
    bool succeeded = path_next(r);
    if (r->body != NULL && !w->is_in_delete) {
        txn_succeeded_append(r->body, succeeded);
    }
    struct ops ops = ops_of(req, succeeded);
    for (size_t i = w->op; i < ops.count; i++) {
        int err = op_run(r, &ops.ops[i]);
        if (err != 0) {
            w->op = err == ERR_AGAIN ? i : 0;
            return err;
        }
    }
    return 0;
}

/* Returns the number of keys in the branch's range deletes. Returns 0 if it has a nested Txn, which
 * cannot be suspended. */
static uint64_t count_range_deletes(const struct mvcc_store *s, const struct wire_txn_req *req)
{
    ensure(s->txn_path.len > 0);
    struct ops ops = ops_of(req, s->txn_path.data[0] != 0);
    uint64_t keys = 0;
    for (size_t i = 0; i < ops.count; i++) {
        if (ops.ops[i].kind == WIRE_OP_TXN) {
            return 0;
        }
        if (ops.ops[i].kind == WIRE_OP_DELETE && ops.ops[i].del.range_end.len > 0) {
            struct keyrange r = keyrange_make(ops.ops[i].del.key, ops.ops[i].del.range_end);
            keys += write_range_sum(s, &r).count;
        }
    }
    return keys;
}

static int txn_begin(struct txn_run *r, const struct wire_txn_req *req)
{
    struct mvcc_store *s = r->store;
    buf_clear(&s->txn_path);
    int err = path_find(r, req);
    err = err != 0 ? err : path_check(r, req);
    if (err == 0) {
        write_begin(s, count_range_deletes(s, req));
    }
    return err;
}

static void txn_resume(struct txn_run *r)
{
    write_resume(r->store);
    r->is_too_large = r->store->steps.is_too_large;
    r->body = r->is_too_large ? NULL : r->body;
}

int mvcc_apply_txn(struct mvcc_store *s, const struct wire_txn_req *req, struct mvcc_values *v,
                   struct buf *body, int64_t *out_rev)
{
    struct txn_run r = {.store = s, .values = v, .body = body};
    int err = 0;
    assert_thread(THREAD_MAIN);
    if (s->steps.is_suspended) {
        txn_resume(&r);
    } else {
        err = txn_begin(&r, req);
    }
    if (err != 0) {
        return err;
    }
    err = path_run(&r, req);
    if (err == ERR_AGAIN) {
        s->steps.is_too_large = r.is_too_large;
        return write_suspend(s);
    }
    ensure(err != 0 || r.path_at == s->txn_path.len); /* the whole path was consumed */
    ensure(err != ERR_COLD || s->txn_sub == 0);
    write_end(s);
    *out_rev = s->current_rev;
    return err == 0 && r.is_too_large ? ERR_RPC_RESPONSE_TOO_LARGE : err;
}

bool mvcc_txn_has_succeeded(const struct mvcc_store *s)
{
    return s->txn_path.len > 0 && s->txn_path.data[0] != 0;
}
