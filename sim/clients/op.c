/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/clients/op.h"

#include <inttypes.h>

#include "base/err.h"
#include "sim/clients/auth_client.h"
#include "sim/clients/op_auth.h"
#include "sim/checkers/range_sort.h"

enum { ARENA_BYTES = 4096, RANGE_MAX = 512, BRANCH_MAX = 4, TTL_MIN_S = 4, TTL_MAX_S = 12 };

static const char *const names[OP_COUNT] = {"put",   "get",    "delete",    "txn",   "compact",
                                            "grant", "revoke", "keepalive", "login", "auth"};

const char *op_name(enum run_op_kind kind)
{
    return names[kind];
}

/* ---- request generation ---- */

static void key_draw(struct run *r, char out[16])
{
    (void)snprintf(out, 16, "k%03u", (unsigned)prng_below(&r->prng, r->o.keys));
}

/* Chooses a single key, a range or all keys. */
static void range_draw(struct run *r, struct run_op *op)
{
    key_draw(r, op->key);
    op->end[0] = 0;
    if (run_chance(r, 30)) {
        (void)snprintf(op->end, sizeof(op->end), "k%03u", (unsigned)run_draw(r, 0, r->o.keys));
        if (r->o.weights[OP_AUTH] > 0 && strcmp(op->end, op->key) <= 0) {
            op->end[0] = 0; /* etcd's authorization of an inverted range is arbitrary */
        }
    }
    if (run_chance(r, 10)) {
        (void)snprintf(op->key, sizeof(op->key), "k");
        (void)snprintf(op->end, sizeof(op->end), "l");
    }
}

/* Returns a tag that identifies the request, followed by padding. */
static struct slice value_draw(struct run *r, struct run_op *op)
{
    int n = snprintf(op->value_tag, sizeof(op->value_tag), "c%u.%u ", op->client, op->number);
    size_t len = (size_t)n + prng_below(&r->prng, r->o.value_bytes_max);
    char *v = arena_alloc(&op->arena, len);
    memcpy(v, op->value_tag, (size_t)n);
    for (size_t i = (size_t)n; i < len; i++) {
        v[i] = (char)('a' + i % 26);
    }
    return slice_make(v, len);
}

static struct run_lease *lease_draw(struct run *r)
{
    if (r->lease_count == 0) {
        return NULL;
    }
    struct run_lease *l = &r->leases[prng_below(&r->prng, r->lease_count)];
    return l->is_revoked ? NULL : l;
}

static void put_draw(struct run *r, struct run_op *op)
{
    key_draw(r, op->key);
    const struct run_lease *l = run_chance(r, 25) ? lease_draw(r) : NULL;
    struct wire_put_req req = {
        .key = slice_cstr(op->key), .value = value_draw(r, op), .lease = l != NULL ? l->id : 0};
    req.ignore_lease = l == NULL && run_chance(r, 10);
    op->lease_id = req.lease;
    op->which = WIRE_INTERNAL_PUT;
    op->method = "/etcdserverpb.KV/Put";
    wire_put_req_encode(&op->message, &req);
}

/* Chooses an old, possibly compacted revision, often one just above the compaction. */
static int64_t old_revision_draw(struct run *r)
{
    if (r->acked_rev <= 1) {
        return 0;
    }
    int64_t oldest = model_compact_rev(r->model);
    if (oldest > 0 && run_chance(r, 50)) {
        int64_t rev = oldest + (int64_t)run_draw(r, 0, 3);
        return rev < r->acked_rev ? rev : r->acked_rev;
    }
    return (int64_t)run_draw(r, 1, (uint64_t)r->acked_rev);
}

static void get_draw(struct run *r, struct run_op *op)
{
    range_draw(r, op);
    op->is_serializable = run_chance(r, 25);
    op->rev = run_chance(r, 15) ? old_revision_draw(r) : 0;
    op->range = (struct wire_range_req){.key = slice_cstr(op->key),
                                        .range_end = slice_cstr(op->end),
                                        .revision = op->rev,
                                        .serializable = op->is_serializable,
                                        .limit = run_chance(r, 20) ? (int64_t)run_draw(r, 1, 4) : 0,
                                        .keys_only = run_chance(r, 20),
                                        .count_only = run_chance(r, 10)};
    op->is_streamed = run_chance(r, 20);
    op->method = op->is_streamed ? "/etcdserverpb.KV/RangeStream" : "/etcdserverpb.KV/Range";
    if (!op->is_streamed) { /* RangeStream supports neither sorting nor revision filters */
        range_sort_draw(r, &op->range);
    }
    wire_range_req_encode(&op->message, &op->range);
}

static void delete_draw(struct run *r, struct run_op *op)
{
    range_draw(r, op);
    struct wire_delete_req req = {
        .key = slice_cstr(op->key), .range_end = slice_cstr(op->end), .prev_kv = run_chance(r, 30)};
    op->which = WIRE_INTERNAL_DELETE_RANGE;
    op->method = "/etcdserverpb.KV/DeleteRange";
    wire_delete_req_encode(&op->message, &req);
}

static struct wire_compare compare_draw(struct run *r, struct run_op *op)
{
    const struct model_record *rec = model_get(r->model, slice_cstr(op->key), r->acked_rev);
    struct wire_compare c = {.result = (int32_t)prng_below(&r->prng, 4),
                             .target = (int32_t)prng_below(&r->prng, 3),
                             .key = slice_cstr(op->key)};
    static const uint32_t fields[] = {4, 5, 6};
    c.operand_field = fields[c.target];
    if (rec != NULL && run_chance(r, 80)) {
        const int64_t numbers[] = {rec->kv.version, rec->kv.create_revision, rec->kv.mod_revision};
        c.number = numbers[c.target];
    }
    if (rec != NULL && r->o.corrupts_while_lagging) { /* applying it then needs the stored record */
        c.target = WIRE_COMPARE_VALUE;
        c.operand_field = 7;
        c.number = 0;
        c.value = slice_make(arena_strndup(&op->arena, rec->kv.value.data, rec->kv.value.len),
                             rec->kv.value.len);
    }
    return c;
}

/* Uses other keys than the outer transaction, because a transaction must not write a key twice. */
static struct wire_txn_req *nested_draw(struct run *r, struct run_op *op, unsigned at)
{
    struct wire_txn_req *txn = arena_zalloc(&op->arena, sizeof(*txn));
    char *keys = arena_alloc(&op->arena, 2 * sizeof(op->key));
    (void)snprintf(keys, sizeof(op->key), "k%03u", at + 2);
    (void)snprintf(keys + sizeof(op->key), sizeof(op->key), "k%03u", at + 3);
    txn->compares = arena_zalloc(&op->arena, sizeof(struct wire_compare));
    txn->compares[0] = compare_draw(r, op);
    txn->compare_count = 1;
    txn->success = arena_zalloc(&op->arena, sizeof(struct wire_op));
    txn->success[0].kind = WIRE_OP_PUT;
    txn->success[0].put =
        (struct wire_put_req){.key = slice_cstr(keys), .value = value_draw(r, op)};
    txn->success_count = 1;
    txn->failure = arena_zalloc(&op->arena, sizeof(struct wire_op));
    txn->failure[0].kind = WIRE_OP_DELETE;
    txn->failure[0].del = (struct wire_delete_req){.key = slice_cstr(keys + sizeof(op->key))};
    txn->failure_count = 1;
    return txn;
}

static size_t branch_draw(struct run *r, struct run_op *op, struct wire_op *ops, unsigned at)
{
    size_t n = 0;
    if (run_chance(r, 50)) {
        ops[n].kind = WIRE_OP_RANGE;
        ops[n++].range =
            (struct wire_range_req){.key = slice_cstr("k"),
                                    .range_end = slice_cstr("l"),
                                    .revision = run_chance(r, 25) ? old_revision_draw(r) : 0};
    }
    if (run_chance(r, 70)) {
        ops[n].kind = WIRE_OP_PUT;
        ops[n++].put =
            (struct wire_put_req){.key = slice_cstr(op->key), .value = value_draw(r, op)};
    }
    /* another key, to avoid "etcd: duplicate key given in txn request" */
    if (run_chance(r, 40)) {
        ops[n].kind = WIRE_OP_DELETE;
        ops[n++].del = (struct wire_delete_req){.key = slice_cstr(op->end)};
    }
    if (run_chance(r, 20)) {
        ops[n].kind = WIRE_OP_TXN;
        ops[n++].txn = nested_draw(r, op, at);
    }
    return n;
}

static bool branch_writes(const struct wire_op *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind != WIRE_OP_RANGE) {
            return true;
        }
    }
    return false;
}

static void txn_draw(struct run *r, struct run_op *op)
{
    unsigned at = (unsigned)prng_below(&r->prng, r->o.keys);
    (void)snprintf(op->key, sizeof(op->key), "k%03u", at);
    (void)snprintf(op->end, sizeof(op->end), "k%03u", at + 1);
    op->txn.compares = arena_zalloc(&op->arena, sizeof(struct wire_compare));
    op->txn.success = arena_zalloc(&op->arena, BRANCH_MAX * sizeof(struct wire_op));
    op->txn.failure = arena_zalloc(&op->arena, BRANCH_MAX * sizeof(struct wire_op));
    op->txn.compare_count = 1;
    op->txn.compares[0] = compare_draw(r, op);
    op->txn.success_count = branch_draw(r, op, op->txn.success, at);
    op->txn.failure_count = branch_draw(r, op, op->txn.failure, at);
    /* As in etcd, a read-only transaction without a linearizable range is served locally. */
    op->is_serializable = op->txn.success_count + op->txn.failure_count == 0;
    op->which = branch_writes(op->txn.success, op->txn.success_count) ||
                        branch_writes(op->txn.failure, op->txn.failure_count)
                    ? WIRE_INTERNAL_TXN
                    : 0;
    op->method = "/etcdserverpb.KV/Txn";
    wire_txn_req_encode(&op->message, &op->txn);
}

static void compact_draw(struct run *r, struct run_op *op)
{
    uint64_t back = prng_below(&r->prng, 20);
    op->rev = r->acked_rev > (int64_t)back ? r->acked_rev - (int64_t)back : 1;
    struct wire_compaction_req req = {.revision = op->rev, .physical = run_chance(r, 30)};
    op->which = WIRE_INTERNAL_COMPACTION;
    op->method = "/etcdserverpb.KV/Compact";
    wire_compaction_req_encode(&op->message, &req);
}

static void grant_draw(struct run *r, struct run_op *op)
{
    op->ttl_s = (int64_t)run_draw(r, TTL_MIN_S, TTL_MAX_S);
    op->lease_id = 1 + (int64_t)(op->client * 1000000 + op->number);
    op->which = WIRE_INTERNAL_LEASE_GRANT;
    op->method = "/etcdserverpb.Lease/LeaseGrant";
    wire_append_u64(&op->message, 1, (uint64_t)op->ttl_s);
    wire_append_u64(&op->message, 2, (uint64_t)op->lease_id);
}

static void lease_use_draw(struct run *r, struct run_op *op)
{
    struct run_lease *l = lease_draw(r);
    if (l == NULL) {
        op->kind = OP_GRANT;
        grant_draw(r, op);
        return;
    }
    op->lease_id = l->id;
    op->is_keepalive_stream = op->kind == OP_KEEPALIVE;
    if (op->kind == OP_REVOKE) {
        op->which = WIRE_INTERNAL_LEASE_REVOKE;
        l->is_revoked = true; /* from now on it may end at any time */
    }
    op->method = op->kind == OP_REVOKE ? "/etcdserverpb.Lease/LeaseRevoke"
                                       : "/etcdserverpb.Lease/LeaseKeepAlive";
    wire_append_u64(&op->message, 1, (uint64_t)l->id);
}

static enum run_op_kind kind_draw(struct run *r)
{
    unsigned sum = 0;
    if (auth_model_current(model_auth(r->model))->is_enabled &&
        run_chance(r, r->token_count < RUN_TOKENS_MAX / 2 ? 20 : 5)) {
        return OP_LOGIN;
    }
    for (int i = 0; i < OP_COUNT; i++) {
        sum += r->o.weights[i];
    }
    uint64_t at = prng_below(&r->prng, sum);
    int kind = 0;
    for (; at >= r->o.weights[kind]; kind++) {
        at -= r->o.weights[kind];
    }
    return (enum run_op_kind)kind;
}

void op_draw(struct run *r, struct run_op *op, const struct run_slot *slot, unsigned client,
             unsigned number)
{
    *op = (struct run_op){.run = r, .client = client, .number = number};
    arena_init(&op->arena, ARENA_BYTES);
    op->kind = kind_draw(r);
    auth_client_draw(r, slot, op->kind == OP_AUTH || op->kind == OP_COMPACT, &op->auth);
    op->acked_rev = r->acked_rev;
    op->min_read_index = slot->member != NULL ? slot->min_read_index : UINT64_MAX;
    op->sent_ns = sim_now_ns(r->sim);
    switch (op->kind) {
    case OP_PUT: put_draw(r, op); break;
    case OP_GET: get_draw(r, op); break;
    case OP_DELETE: delete_draw(r, op); break;
    case OP_TXN: txn_draw(r, op); break;
    case OP_COMPACT: compact_draw(r, op); break;
    case OP_GRANT: grant_draw(r, op); break;
    case OP_LOGIN: login_draw(r, op); break;
    case OP_AUTH: auth_op_draw(r, op); break;
    case OP_REVOKE:
    case OP_KEEPALIVE:
    case OP_COUNT:
    default: lease_use_draw(r, op); break;
    }
}

void op_deinit(struct run_op *op)
{
    buf_deinit(&op->message);
    arena_deinit(&op->arena);
}

/* ---- response checks ---- */

static void fail_check(struct run *r, const struct run_op *op, const char *what, int64_t rev)
{
    run_fail(r,
             "linearizable: %s %u of client %u (key %s end %s): %s at revision %" PRId64
             " (%" PRId64 " was seen before it was sent, %" PRId64 " is committed)",
             op_name(op->kind), op->number, op->client, op->key, op->end, what, rev, op->acked_rev,
             model_rev(r->model));
}

/* A serializable read must include what was committed when its member started. The response may
 * come from the process after the next restart. */
static bool is_older_than_restart(const struct run *r, const struct run_op *op, int64_t rev)
{
    const struct run_slot *s = op->auth.slot;
    bool is_same_process =
        s->start_count == op->auth.start_count && op->min_read_index != UINT64_MAX;
    raft_index before =
        s->prev_min_read_index < op->min_read_index ? s->prev_min_read_index : op->min_read_index;
    raft_index min_index =
        is_same_process || s->min_read_index < before ? s->min_read_index : before;
    if (!s->is_used || s->start_count > op->auth.start_count + 1 ||
        min_index > model_index(r->model)) {
        return false;
    }
    return rev < model_rev_at(r->model, min_index);
}

static bool check_revision(struct run *r, const struct run_op *op, int64_t rev, bool is_write)
{
    if (rev > model_rev(r->model)) {
        fail_check(r, op, "uncommitted revision", rev);
        return false;
    }
    if (op->is_serializable && is_older_than_restart(r, op, rev)) {
        fail_check(r, op, "read is older than the commit index at member startup", rev);
        return false;
    }
    bool is_stale = is_write ? rev <= op->acked_rev : rev < op->acked_rev;
    if (is_stale && !op->is_serializable) {
        fail_check(r, op, "stale response", rev);
        return false;
    }
    r->acked_rev = rev > r->acked_rev ? rev : r->acked_rev;
    return true;
}

static bool kv_equal(const struct wire_kv *a, const struct wire_kv *b)
{
    return slice_equal(a->key, b->key) && slice_equal(a->value, b->value) &&
           a->create_revision == b->create_revision && a->mod_revision == b->mod_revision &&
           a->version == b->version && a->lease == b->lease;
}

static void check_range(struct run *r, const struct run_op *op, const struct wire_range_resp *got,
                        const char *key, const char *end, int64_t rev)
{
    const struct model_record *want[RANGE_MAX];
    size_t n = model_range(r->model, slice_cstr(key), slice_cstr(end), rev, want, RANGE_MAX);
    size_t passed = range_sort_apply(&op->range, want, n);
    int64_t limit = op->range.limit;
    size_t returned = limit > 0 && (size_t)limit < passed ? (size_t)limit : passed;
    bool is_count = op->range.count_only;
    if ((size_t)got->count != n || got->kv_count != (is_count ? 0 : returned) ||
        got->more != (returned < passed && !is_count)) {
        fail_check(r, op, "wrong key count", rev);
        return;
    }
    for (size_t i = 0; i < got->kv_count; i++) {
        struct wire_kv kv = want[i]->kv;
        if (op->range.keys_only) { /* 3.7 also omits the lease */
            kv.value = SLICE_NULL;
            kv.lease = got->kvs[i].lease == 0 ? 0 : kv.lease;
        }
        if (!kv_equal(&got->kvs[i], &kv)) {
            fail_check(r, op, "wrong value", rev);
            return;
        }
    }
}

static void check_get(struct run *r, struct run_op *op, struct slice response)
{
    struct wire_range_resp resp;
    if (wire_range_resp_decode(response, &op->arena, &resp) != 0) {
        fail_check(r, op, "malformed response", 0);
    } else if (check_revision(r, op, resp.header.revision, false)) {
        int64_t rev = op->rev > 0 ? op->rev : resp.header.revision;
        check_range(r, op, &resp, op->key, op->end, rev);
    }
}

/* Returns the number of records at `rev` and sets `*first` to their position. */
static size_t records_of(const struct run *r, int64_t rev, size_t *first)
{
    *first = model_find(r->model, rev);
    return model_find(r->model, rev + 1) - *first;
}

static bool is_own_put(const struct run_op *op, const struct model_record *rec)
{
    struct slice tag = slice_cstr(op->value_tag);
    return !rec->is_delete && tag.len > 0 && slice_has_prefix(rec->kv.value, tag) &&
           slice_equal_cstr(rec->kv.key, op->key);
}

static void check_put(struct run *r, struct run_op *op, struct slice response)
{
    struct wire_put_resp resp;
    size_t first;
    if (wire_put_resp_decode(response, &resp) != 0) {
        fail_check(r, op, "malformed response", 0);
    } else if (check_revision(r, op, resp.header.revision, true) &&
               (records_of(r, resp.header.revision, &first) != 1 ||
                !is_own_put(op, model_record(r->model, first)))) {
        fail_check(r, op, "revision holds a different write", resp.header.revision);
    }
}

static void check_delete(struct run *r, struct run_op *op, struct slice response)
{
    struct wire_delete_resp resp;
    if (wire_delete_resp_decode(response, &op->arena, &resp) != 0) {
        fail_check(r, op, "malformed response", 0);
        return;
    }
    int64_t rev = resp.header.revision;
    if (!check_revision(r, op, rev, resp.deleted > 0)) {
        return;
    }
    const struct model_record *live[RANGE_MAX];
    size_t n = model_range(r->model, slice_cstr(op->key), slice_cstr(op->end),
                           resp.deleted > 0 ? rev - 1 : rev, live, RANGE_MAX);
    if ((size_t)resp.deleted != n) {
        fail_check(r, op, "wrong count of deleted keys", rev);
    }
    size_t first, count = records_of(r, rev, &first);
    for (size_t i = 0; resp.deleted > 0 && i < count; i++) {
        if (!model_record(r->model, first + i)->is_delete || count != n) {
            fail_check(r, op, "revision does not hold the acknowledged deletions", rev);
            return;
        }
    }
}

/* Returns true if the executed branch changed any key. */
static bool txn_has_written(const struct wire_txn_resp *resp)
{
    for (size_t i = 0; i < resp->response_count; i++) {
        const struct wire_op_resp *o = &resp->responses[i];
        if (o->kind == WIRE_OP_PUT || (o->kind == WIRE_OP_DELETE && o->del.deleted > 0) ||
            (o->kind == WIRE_OP_TXN && txn_has_written(o->txn))) {
            return true;
        }
    }
    return false;
}

static void check_txn(struct run *r, struct run_op *op, struct slice response)
{
    struct wire_txn_resp resp;
    if (wire_txn_resp_decode(response, &op->arena, &resp) != 0) {
        fail_check(r, op, "malformed response", 0);
        return;
    }
    int64_t rev = resp.header.revision;
    bool has_written = txn_has_written(&resp);
    if (!check_revision(r, op, rev, has_written)) {
        return;
    }
    int64_t before = has_written ? rev - 1 : rev;
    if (model_compare(r->model, &op->txn, before) != resp.succeeded) {
        fail_check(r, op,
                   resp.succeeded ? "succeeded although the compare is false"
                                  : "failed although the compare is true",
                   rev);
    }
    size_t first, count = records_of(r, rev, &first);
    const struct wire_op *ops = resp.succeeded ? op->txn.success : op->txn.failure;
    size_t op_count = resp.succeeded ? op->txn.success_count : op->txn.failure_count;
    if (op_count != resp.response_count) {
        fail_check(r, op, "wrong number of responses", rev);
        return;
    }
    for (size_t i = 0; i < op_count; i++) {
        if (ops[i].kind == WIRE_OP_RANGE) { /* the range precedes the branch's writes */
            check_range(r, op, &resp.responses[i].range, "k", "l",
                        ops[i].range.revision > 0 ? ops[i].range.revision : before);
        } else if (ops[i].kind == WIRE_OP_TXN && model_compare(r->model, ops[i].txn, before) !=
                                                     resp.responses[i].txn->succeeded) {
            fail_check(r, op, "wrong result of the nested compare", rev);
        } else if (ops[i].kind == WIRE_OP_PUT &&
                   (count == 0 || !is_own_put(op, model_record(r->model, first)))) {
            fail_check(r, op, "revision holds a different write", rev);
        }
    }
}

static void check_compact(struct run *r, struct run_op *op)
{
    if (model_compact_rev(r->model) < op->rev) {
        fail_check(r, op, "the acknowledged compaction was not applied", op->rev);
    }
}

static void check_grant(struct run *r, struct run_op *op, struct slice response)
{
    struct wire_scan s;
    int64_t ttl = 0;
    for (wire_scan_init(&s, response); wire_scan_next(&s);) {
        ttl = s.field == 3 ? (int64_t)s.number : ttl;
    }
    if (model_lease(r->model, op->lease_id) == NULL || ttl < op->ttl_s) {
        fail_check(r, op, "the lease does not exist", 0);
        return;
    }
    size_t at =
        r->lease_count < RUN_LEASES_MAX ? r->lease_count++ : prng_below(&r->prng, RUN_LEASES_MAX);
    r->leases[at] = (struct run_lease){.id = op->lease_id, .ttl_s = ttl, .since_ns = op->sent_ns};
}

static void check_keepalive(struct run *r, struct run_op *op, struct slice response)
{
    struct wire_scan s;
    int64_t ttl = 0;
    for (wire_scan_init(&s, response); wire_scan_next(&s);) {
        ttl = s.field == 3 ? (int64_t)s.number : ttl;
    }
    const struct model_lease *l = model_lease(r->model, op->lease_id);
    if (ttl <= 0) {
        if (l != NULL && l->is_alive) {
            fail_check(r, op, "a live lease is reported as expired", 0);
        }
        return;
    }
    state_checker_on_renew(r, op->lease_id, op->sent_ns);
}

/* Returns ResponseHeader.revision (field 3). The header is field 1 of every response. */
static int64_t header_rev(struct slice response)
{
    struct wire_scan s, h;
    int64_t rev = 0;
    for (wire_scan_init(&s, response); wire_scan_next(&s);) {
        for (wire_scan_init(&h, s.field == 1 ? s.bytes : SLICE_NULL); wire_scan_next(&h);) {
            rev = h.field == 3 ? (int64_t)h.number : rev;
        }
    }
    return rev;
}

void op_check_response(struct run *r, struct run_op *op, struct slice response)
{
    r->stats.ops[op->kind]++;
    switch (op->kind) {
    case OP_PUT: check_put(r, op, response); break;
    case OP_GET: check_get(r, op, response); break;
    case OP_DELETE: check_delete(r, op, response); break;
    case OP_TXN: check_txn(r, op, response); break;
    case OP_COMPACT: check_compact(r, op); break;
    case OP_GRANT: check_grant(r, op, response); break;
    case OP_KEEPALIVE: check_keepalive(r, op, response); break;
    case OP_LOGIN: login_check_response(r, op, response); return;
    case OP_REVOKE:
    case OP_AUTH:
    case OP_COUNT:
    default: break;
    }
    auth_op_check_success(r, op, op->which == 0 ? header_rev(response) : 0);
}

/* A write rejected for lack of space must never be applied. The rejection needs a NOSPACE alarm
 * that the member could have seen, or a write that would grow a full database. */
static void check_no_space(struct run *r, const struct run_op *op)
{
    raft_index from = auth_client_applied_index(&op->auth);
    state_checker_on_no_space(r, slice_cstr(op->value_tag));
    if (model_nospace_until(r->model) >= from) {
        return;
    }
    /* A write may use only part of the remaining space, which is tiny here (core/quota.c). */
    if (op->kind != OP_PUT && op->kind != OP_TXN) {
        run_fail(r,
                 "deletes must work when full: %s %u of client %u is rejected for "
                 "space, and there was no alarm since entry %" PRIu64,
                 op_name(op->kind), op->number, op->client, from);
    }
}

void op_check_error(struct run *r, struct run_op *op, enum grpc_code code, struct slice text)
{
    r->stats.failed++;
    if (slice_equal_cstr(text, err_text(ERR_RPC_NO_SPACE))) {
        check_no_space(r, op);
    }
    if (auth_op_check_error(r, op, err_rpc_from_text((const char *)text.data, text.len))) {
        return;
    }
    static const char compacted[] = "etcdserver: mvcc: required revision has been compacted";
    if (op->kind == OP_GET && code == GRPC_OUT_OF_RANGE && slice_equal_cstr(text, compacted) &&
        op->rev > model_compact_rev(r->model)) {
        fail_check(r, op, "the revision was not compacted", op->rev);
    }
}
