/* SPDX-License-Identifier: Apache-2.0
 *
 * Executes a Txn in steps and encodes its response. A DeleteRange, or a Put with prev_kv, runs as a
 * single operation.
 *
 * 1. Evaluate the compares of the Txn and of each nested Txn in a chosen branch, against the state
 *    before the Txn. The chosen branches, in traversal order, are the *path*.
 * 2. Precheck the path against the same state. An error ends the Txn here.
 * 3. Execute the operations in order. Each knows its response length in advance, so the response is
 *    written once. Only a nested Txn's response is shifted to insert its length.
 *
 * Phases 1 and 3 can pause at any key, so their position is in struct mvcc_txn and not on the stack.
 *
 * Invariant I1: the changes do not depend on whether a response is built, or on where steps end.
 * Recursion is bounded by WIRE_TXN_DEPTH_MAX.
 */
#include "mvcc/txn.h"

#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"
#include "mvcc/txn_response.h"
#include "schema/compat_version.h"

enum {
    TAG_HEADER = 0x0a,
    TAG_HEADER_REVISION = 0x18,
    FIELD_SUCCEEDED = 2,
    FIELD_RESPONSES = 3,
    FIELD_DELETED = 2,
    OP_PREFIX_MAX = 2 * (1 + VARINT_BYTES_MAX),
    /* copied into the response between two checks of the work budget */
    COPY_ITEMS = 64,
    COPY_BYTES = 256 << 10,
    /* A write drops its response after this much work. Its estimate saw an older state. */
    RESPONSE_WORK_MAX = 2 * LIMIT_TXN_KEYS,
};

/* The chosen branch of the Txn or of a nested Txn. */
struct branch {
    const struct wire_op *ops;
    size_t op_count;
    size_t op_at;
    size_t parent;                  /* index in the path */
    struct txn_response_mark start; /* of a nested Txn */
    bool has_succeeded;
};

struct mvcc_txn {
    struct mvcc_store *store;
    bool is_write;               /* it is applied from the log */
    struct read_snapshot before; /* the state that it began with */
    struct mvcc_hold hold;       /* reads only; no compaction can start during a write */

    struct branch *path; /* empty for a DeleteRange */
    size_t path_len;
    size_t path_cap;
    size_t path_at;                       /* the current branch */
    size_t path_next;                     /* the branch of the next nested Txn, in phases 2 and 3 */
    const struct wire_txn_req *undecided; /* its compares are next; NULL after phase 1 */
    struct compare_cursor compare;

    /* The current operation. */
    bool has_op_begun;     /* the start of its response is written, and its deletes are counted */
    struct mvcc_plan plan; /* its kvs or prev_kvs; `store` is NULL unless the plan is open */
    bool is_referenced;    /* its records are not copied into the response */
    size_t op_end;         /* length of the body when its response is complete */
    uint64_t deletes_left;

    struct txn_response response;
    uint64_t work; /* writes: of the earlier steps */
    uint64_t step_start_work;
};

/* ---- phase 1: the path ---- */

static void path_push(struct mvcc_txn *t, const struct wire_txn_req *req, bool has_succeeded)
{
    ARRAY_RESERVE(t->path, t->path_len, t->path_cap, 1);
    t->path[t->path_len] =
        (struct branch){.ops = has_succeeded ? req->success : req->failure,
                        .op_count = has_succeeded ? req->success_count : req->failure_count,
                        .parent = t->path_at,
                        .has_succeeded = has_succeeded};
    t->path_at = t->path_len++;
}

/* Returns the next nested Txn on the path, or NULL. Rewinds the branches that it leaves. */
static const struct wire_txn_req *path_next_nested(struct mvcc_txn *t)
{
    for (;;) {
        struct branch *b = &t->path[t->path_at];
        while (b->op_at < b->op_count) {
            const struct wire_op *op = &b->ops[b->op_at++];
            if (op->kind == WIRE_OP_TXN) {
                return op->txn;
            }
        }
        b->op_at = 0;
        if (t->path_at == 0) {
            return NULL;
        }
        t->path_at = b->parent;
    }
}

static int path_find(struct mvcc_txn *t)
{
    for (; t->undecided != NULL; t->undecided = path_next_nested(t)) {
        bool holds;
        int err =
            mvcc_txn_compares_hold(t->store, t->undecided, t->before.rev, &t->compare, &holds);
        if (err != 0) {
            return err;
        }
        path_push(t, t->undecided, holds);
    }
    return 0;
}

/* ---- phase 2: the precheck ---- */

static int range_check(const struct read_snapshot *now, const struct wire_range_req *req)
{
    if (req->revision > now->rev) {
        return ERR_RPC_FUTURE_REV;
    }
    return req->revision != 0 && req->revision < now->compact_rev ? ERR_RPC_COMPACTED : 0;
}

static int branch_check(struct mvcc_txn *t, size_t at, bool checks_ranges)
{
    ensure(at < t->path_len);
    const struct branch *b = &t->path[at];
    int err = 0;
    t->path_next = at + 1;
    for (size_t i = 0; err == 0 && i < b->op_count; i++) {
        const struct wire_op *op = &b->ops[i];
        if (op->kind == WIRE_OP_TXN) {
            err = branch_check(t, t->path_next, checks_ranges);
        } else if (op->kind == WIRE_OP_RANGE && checks_ranges) {
            err = range_check(&t->before, &op->range);
        } else if (op->kind == WIRE_OP_PUT) {
            err = mvcc_write_txn_put_check(t->store, &op->put);
        }
    }
    return err;
}

static int path_check(struct mvcc_txn *t)
{
    int err = t->store->opts.compat->rules->txn_puts_first ? branch_check(t, 0, false) : 0;
    if (err != 0) {
        return err;
    }
    return branch_check(t, 0, true);
}

/* ---- response ---- */

static void plan_close(struct mvcc_txn *t)
{
    if (t->plan.store != NULL) {
        mvcc_plan_end(&t->plan);
    }
}

/* Continues without a response. */
static void response_drop(struct mvcc_txn *t, int err)
{
    plan_close(t);
    mvcc_txn_response_release(&t->response);
    t->response.body = NULL;
    t->response.err = err;
}

/* The same for a client that still waits. */
static void response_fail(struct mvcc_txn *t, int err)
{
    buf_deinit(t->response.body);
    response_drop(t, err);
}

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

/* Starts an operation's response, through its header. `bytes` more will follow, which include the
 * stored `records`. Returns false if no response is being built. */
static bool response_begin(struct mvcc_txn *t, enum wire_op_kind kind, int64_t rev, uint64_t bytes,
                           struct keysum records)
{
    struct txn_response *r = &t->response;
    if (r->body == NULL) {
        return false;
    }
    t->is_referenced = records.count > 0 && txn_response_should_reference(r, records.bytes);
    struct keysum referenced = t->is_referenced ? records : (struct keysum){0};
    uint64_t inner = header_field_size(rev) + bytes;
    int err = mvcc_txn_response_reserve(r, OP_PREFIX_MAX + inner - referenced.bytes, referenced);
    if (err != 0) {
        response_fail(t, err);
        return false;
    }
    if (t->path_len > 0) {
        wire_append_message_head(r->body, FIELD_RESPONSES, 1 + varint_len(inner) + inner);
        wire_append_message_head(r->body, (uint32_t)kind, inner);
        header_append(r->body, rev);
    }
    t->op_end = r->body->len + bytes - referenced.bytes;
    return true;
}

_Static_assert(WIRE_OP_RANGE == 1 && WIRE_OP_PUT == 2 && WIRE_OP_DELETE == 3 && WIRE_OP_TXN == 4,
               "kinds are field numbers of ResponseOp");

/* ---- phase 3: the operations ---- */

/* Returns the revision that the current operation sees. */
static int64_t op_rev(const struct mvcc_txn *t)
{
    return t->is_write ? store_index_rev(t->store) : t->before.rev;
}

static int plan_open(struct mvcc_txn *t, const struct wire_range_req *req)
{
    const struct read_snapshot now = {op_rev(t), t->before.compact_rev};
    int err = mvcc_plan_begin_at(t->store, req, &now, &t->plan);
    t->plan.is_chunked = true;
    return err;
}

static void plan_hint(struct mvcc_plan *p)
{
    size_t i = p->item_at + 1;
    while (i < p->items_len && mvcc_fetch_add(p->store, p->items[i])) {
        i++;
    }
}

static int plan_copy_some(struct mvcc_txn *t)
{
    struct mvcc_plan *p = &t->plan;
    struct buf *body = t->response.body;
    uint64_t emitted = p->emitted;
    struct mvcc_sink sink = {.data = body->data + body->len,
                             .cap = u64_min(t->op_end - body->len, COPY_BYTES)};
    p->stop_at = emitted + COPY_ITEMS;
    int err = mvcc_plan_next(p, &sink);
    body->len += sink.len;
    uint64_t item_work = p->keys_only ? WORK_VISIT : WORK_RECORD;
    t->store->counts.work += (p->emitted - emitted) * item_work + sink.len / WORK_READ_BYTES;
    if (err == ERR_COLD) {
        plan_hint(p);
    }
    return err == ERR_AGAIN ? 0 : err;
}

static int plan_reference_one(struct mvcc_txn *t)
{
    struct mvcc_plan *p = &t->plan;
    struct txn_response *r = &t->response;
    r->oldest_rev = p->rev < r->oldest_rev ? p->rev : r->oldest_rev;
    mvcc_txn_response_reference(r, mvcc_plan_take_item(p), p->is_prev_kvs);
    t->store->counts.work += WORK_VISIT;
    return 0;
}

/* Adds the results of the plan, if one is open, to the response and closes it. */
static int plan_emit(struct mvcc_txn *t)
{
    struct mvcc_plan *p = &t->plan;
    if (p->store == NULL) {
        return 0;
    }
    ensure(t->response.body != NULL); /* response_drop closes the plan */
    while (p->emitted < p->item_count) {
        if (step_is_spent(t->store)) {
            return ERR_AGAIN;
        }
        int err = t->is_referenced ? plan_reference_one(t) : plan_copy_some(t);
        if (err != 0) {
            return err;
        }
    }
    uint8_t trailer[MVCC_TRAILER_MAX];
    buf_append(t->response.body, trailer, p->is_prev_kvs ? 0 : mvcc_plan_trailer(p, trailer));
    ensure(t->response.body->len == t->op_end);
    plan_close(t);
    return 0;
}

static int range_begin(struct mvcc_txn *t, const struct wire_range_req *req)
{
    const struct mvcc_plan *p = &t->plan;
    int err = p->store == NULL ? plan_open(t, req) : 0;
    if (err == 0) {
        err = mvcc_plan_build_step(&t->plan);
    }
    if (err_is_rpc(err)) {
        response_fail(t, err);
        return 0;
    }
    if (err != 0) {
        return err;
    }
    const struct keysum records = {.count = p->keys_only ? 0 : p->item_count,
                                   .bytes = p->kvs_bytes};
    t->has_op_begun = response_begin(t, WIRE_OP_RANGE, op_rev(t), p->body_bytes, records);
    return 0;
}

static int range_run(struct mvcc_txn *t, const struct wire_range_req *req)
{
    int err = t->response.body != NULL && !t->has_op_begun ? range_begin(t, req) : 0;
    if (err != 0) {
        return err;
    }
    err = plan_emit(t);
    t->store->counts.ranges += err == 0;
    return err;
}

static void put_begin(struct mvcc_txn *t, const struct wire_put_req *req)
{
    struct keystate state;
    bool has_prev =
        req->prev_kv && keyindex_get(&t->store->index, req->key, KEYINDEX_NEWEST, &state);
    struct keysum prev = has_prev ? keysum_of(req->key.len, state.len) : (struct keysum){0};
    t->has_op_begun = response_begin(t, WIRE_OP_PUT, t->store->txn_main, prev.bytes, prev);
    if (has_prev && t->has_op_begun && t->is_referenced) {
        mvcc_txn_response_reference(&t->response, item_of(&state), false);
    }
}

static int put_run(struct mvcc_txn *t, const struct wire_put_req *req)
{
    if (t->response.body != NULL && !t->has_op_begun) {
        put_begin(t, req);
    }
    return mvcc_write_put(t->store, req, t->is_referenced ? NULL : t->response.body);
}

static void delete_begin(struct mvcc_txn *t, const struct wire_delete_req *req,
                         const struct keyrange *range)
{
    struct keysum sum = mvcc_write_range_sum(t->store, range);
    int64_t rev = sum.count > 0 ? t->store->txn_main : op_rev(t);
    uint64_t bytes = sum.count > 0 ? 1 + varint_len(sum.count) : 0;
    t->has_op_begun = true;
    t->deletes_left = sum.count;
    struct keysum prev = req->prev_kv ? sum : (struct keysum){0};
    if (!response_begin(t, WIRE_OP_DELETE, rev, bytes + prev.bytes, prev)) {
        return;
    }
    wire_append_u64(t->response.body, FIELD_DELETED, sum.count);
    if (req->prev_kv) {
        /* The size is checked, and all keys at the newest revision need no scan. */
        const struct wire_range_req all = {.key = req->key, .range_end = req->range_end};
        ensure(plan_open(t, &all) == 0 && t->plan.is_built);
        t->plan.is_prev_kvs = true;
    }
}

static int delete_run(struct mvcc_txn *t, const struct wire_delete_req *req)
{
    struct keyrange range = keyrange_make(req->key, req->range_end);
    if (!t->has_op_begun) {
        delete_begin(t, req, &range);
    }
    int err = plan_emit(t);
    if (err == 0) {
        err = mvcc_write_delete(t->store, req->key, &t->deletes_left);
    }
    t->store->counts.deletes += err == 0;
    t->store->counts.ranges += err == 0 && req->prev_kv;
    return err;
}

static void branch_enter(struct mvcc_txn *t, size_t at)
{
    ensure(at < t->path_len);
    t->path_at = at;
    t->path_next = at + 1;
    if (t->response.body == NULL) {
        return;
    }
    if (at == 0) {
        wire_append_u64(t->response.body, FIELD_SUCCEEDED, t->path[0].has_succeeded);
        t->response.head_len = t->response.literal_at = t->response.body->len;
        return;
    }
    int err = mvcc_txn_response_reserve(&t->response, OP_PREFIX_MAX, (struct keysum){0});
    if (err != 0) {
        response_fail(t, err);
        return;
    }
    t->path[at].start = mvcc_txn_response_nested_begin(&t->response);
    buf_append_byte(t->response.body, TAG_HEADER); /* a nested Txn has an empty header */
    buf_append_byte(t->response.body, 0);
    wire_append_u64(t->response.body, FIELD_SUCCEEDED, t->path[at].has_succeeded);
}

static void branch_leave(struct mvcc_txn *t, const struct branch *b)
{
    if (t->response.body != NULL) {
        mvcc_txn_response_nested_end(&t->response, &b->start);
    }
    t->path_at = b->parent;
}

static int op_run(struct mvcc_txn *t, const struct wire_op *op)
{
    switch (op->kind) {
    case WIRE_OP_RANGE: return range_run(t, &op->range);
    case WIRE_OP_PUT: return put_run(t, &op->put);
    case WIRE_OP_DELETE: return delete_run(t, &op->del);
    case WIRE_OP_TXN: branch_enter(t, t->path_next); return 0;
    case WIRE_OP_NONE: break;
    }
    if (t->response.body != NULL) {
        wire_append_message(t->response.body, FIELD_RESPONSES, SLICE_NULL);
    }
    return 0;
}

/* Lets one fetch serve the next operations on single keys too. */
static void ops_hint(struct mvcc_txn *t, const struct branch *b)
{
    for (size_t i = b->op_at + 1; i < b->op_count && i <= b->op_at + FETCH_HINT_OPS; i++) {
        const struct wire_op *op = &b->ops[i];
        if (op->kind == WIRE_OP_PUT && mvcc_write_put_needs_record(&op->put, t->response.body)) {
            mvcc_fetch_add_key(t->store, op->put.key, op_rev(t));
        } else if (t->response.body != NULL && op->kind == WIRE_OP_RANGE) {
            mvcc_fetch_add_key(t->store, op->range.key, op_rev(t));
        } else if (t->response.body != NULL && op->kind == WIRE_OP_DELETE && op->del.prev_kv) {
            mvcc_fetch_add_key(t->store, op->del.key, op_rev(t));
        }
    }
}

static int path_run(struct mvcc_txn *t)
{
    while (t->path_at > 0 || t->path[0].op_at < t->path[0].op_count) {
        struct branch *b = &t->path[t->path_at];
        if (step_is_spent(t->store)) {
            return ERR_AGAIN;
        }
        if (b->op_at == b->op_count) {
            branch_leave(t, b);
            continue;
        }
        int err = op_run(t, &b->ops[b->op_at]);
        if (err == ERR_COLD) {
            ops_hint(t, b);
        }
        if (err != 0) {
            return err;
        }
        b->op_at++;
        t->has_op_begun = false;
        t->store->counts.work += WORK_LOOKUP;
    }
    ensure(t->path_next == t->path_len);
    return 0;
}

/* ---- lifecycle ---- */

struct mvcc_txn *mvcc_txn_create(struct mvcc_store *s, bool is_write)
{
    struct mvcc_txn *t = mem_zalloc(sizeof(*t));
    t->store = s;
    t->response.store = s;
    t->is_write = is_write;
    list_node_init(&t->hold.node);
    return t;
}

void mvcc_txn_destroy(struct mvcc_txn *t)
{
    if (t == NULL) {
        return;
    }
    plan_close(t);
    mvcc_txn_response_release(&t->response);
    mvcc_hold_remove(&t->hold);
    buf_deinit(&t->compare.key);
    mem_free(t->path);
    mem_free(t);
}

static void txn_begin(struct mvcc_txn *t, const struct wire_txn_req *req, struct buf *body,
                      struct mvcc_plan *stream)
{
    ensure(t->plan.store == NULL);
    t->before = (struct read_snapshot){t->store->current_rev, t->store->compact_rev};
    t->path_len = 0;
    t->path_at = 0;
    t->undecided = req;
    t->has_op_begun = false;
    t->work = 0;
    t->response = (struct txn_response){
        .store = t->store, .body = body, .stream = stream, .oldest_rev = t->before.rev};
}

static int txn_run(struct mvcc_txn *t)
{
    if (t->undecided != NULL) {
        int err = path_find(t);
        if (err != 0) {
            return err;
        }
        err = path_check(t);
        if (err != 0) {
            return err;
        }
        if (t->is_write) {
            mvcc_write_begin(t->store);
        } else {
            t->store->counts.txns += t->path[0].op_count > 1;
        }
        branch_enter(t, 0);
    }
    return path_run(t);
}

/* ---- writes ---- */

void mvcc_write_stream_to(struct mvcc_store *s, struct mvcc_plan *plan)
{
    s->steps.stream = plan;
}

static struct mvcc_txn *apply_step_begin(struct mvcc_store *s, const struct wire_txn_req *req,
                                         struct buf *body)
{
    struct mvcc_txn *t = s->steps.txn;
    t->step_start_work = s->counts.work;
    if (mvcc_write_step_begin(s)) {
        txn_begin(t, req, body, body != NULL ? s->steps.stream : NULL);
    } else if (body == NULL) {
        response_drop(t, ERR_RPC_CONTEXT_CANCELED);
    } else if (t->work > RESPONSE_WORK_MAX && t->plan.store != NULL) {
        response_fail(t, ERR_RPC_TXN_TOO_LONG);
    }
    return t;
}

static int apply_step_end(struct mvcc_txn *t, const struct buf *body, int err)
{
    t->work += t->store->counts.work - t->step_start_work;
    if (mvcc_write_step_end(t->store, err) != 0 || body == NULL) {
        return err;
    }
    if (t->response.body == NULL) {
        bool has_changes = t->store->current_rev > t->before.rev;
        return has_changes ? ERR_RPC_RESPONSE_DROPPED : t->response.err;
    }
    mvcc_txn_response_finish(&t->response);
    mvcc_txn_response_release(&t->response);
    return 0;
}

int mvcc_txn_apply_put(struct mvcc_store *s, const struct wire_put_req *req, struct buf *body)
{
    struct mvcc_txn *t = apply_step_begin(s, NULL, body);
    if (s->txn_main == 0) {
        mvcc_write_begin(s);
    }
    int err = mvcc_write_put_check(s, req);
    if (err == 0) {
        err = put_run(t, req);
    }
    return apply_step_end(t, body, err);
}

int mvcc_apply_txn(struct mvcc_store *s, const struct wire_txn_req *req, struct buf *body)
{
    struct mvcc_txn *t = apply_step_begin(s, req, body);
    return apply_step_end(t, body, txn_run(t));
}

int mvcc_apply_delete(struct mvcc_store *s, const struct wire_delete_req *req, struct buf *body)
{
    struct mvcc_txn *t = apply_step_begin(s, NULL, body);
    if (!t->has_op_begun) {
        mvcc_write_begin(s);
    }
    return apply_step_end(t, body, delete_run(t, req));
}

bool mvcc_txn_has_succeeded(const struct mvcc_store *s)
{
    return s->steps.txn->path_len > 0 && s->steps.txn->path[0].has_succeeded;
}

/* ---- reads ---- */

/* Lowers `rev` to the oldest revision that `ops` read and that is not compacted. */
static int64_t oldest_read(const struct mvcc_store *s, const struct wire_op *ops, size_t count,
                           int64_t rev)
{
    for (size_t i = 0; i < count; i++) {
        ensure(ops[i].kind == WIRE_OP_RANGE);
        int64_t wanted = ops[i].range.revision;
        rev = wanted > 0 && wanted >= s->compact_rev && wanted < rev ? wanted : rev;
    }
    return rev;
}

struct mvcc_txn *mvcc_txn_read_create(struct mvcc_store *s, const struct wire_txn_req *req,
                                      struct buf *body, struct mvcc_plan *stream)
{
    struct mvcc_txn *t = mvcc_txn_create(s, false);
    txn_begin(t, req, body, stream);
    /* The branch may be chosen several steps later, so both must stay readable. */
    int64_t oldest = oldest_read(s, req->success, req->success_count, s->current_rev);
    mvcc_hold_add(s, &t->hold, oldest_read(s, req->failure, req->failure_count, oldest));
    return t;
}

int mvcc_txn_read_step(struct mvcc_txn *t, struct mvcc_fetch *fetch, uint64_t work)
{
    mvcc_step_begin(t->store, fetch, work);
    int err = mvcc_step_end(t->store, txn_run(t));
    if (t->response.err != 0) {
        return t->response.err;
    }
    if (err == 0) {
        mvcc_txn_response_finish(&t->response);
    }
    return err;
}
