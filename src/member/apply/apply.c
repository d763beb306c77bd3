/* SPDX-License-Identifier: Apache-2.0 */
#include "apply/apply.h"

#include "apply/internal.h"
#include "base/thread_role.h"

enum { APPLY_ARENA_BYTES = 16 * 1024, COST_PUT_BYTES = 256 };

struct apply *apply_create(const struct apply_options *opts)
{
    ensure(opts->store != NULL);
    ensure(opts->compat_version != NULL);
    struct apply *a = mem_zalloc(sizeof(*a));
    a->o = *opts;
    arena_init(&a->arena, APPLY_ARENA_BYTES);
    return a;
}

void apply_destroy(struct apply *a)
{
    arena_deinit(&a->arena);
    mem_free(a->alarms);
    mem_free(a);
}

/* ---- quota costs ---- */

uint64_t apply_put_cost(const struct wire_put_req *put)
{
    return COST_PUT_BYTES + put->key.len + put->value.len;
}

/* Under NOSPACE all members must reject the same requests. Nested puts count, as in etcd 3.5.33,
 * 3.6.14 and 3.7.1 (peer-protocol 4.11). */
static uint64_t branch_cost(const struct wire_op *ops, size_t count)
{
    uint64_t cost = 0;
    ensure(count == 0 || ops != NULL);
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind == WIRE_OP_PUT) {
            cost += apply_put_cost(&ops[i].put);
        } else if (ops[i].kind == WIRE_OP_TXN) {
            cost += apply_txn_cost(ops[i].txn);
        }
    }
    return cost;
}

uint64_t apply_txn_cost(const struct wire_txn_req *txn)
{
    uint64_t success = branch_cost(txn->success, txn->success_count);
    uint64_t failure = branch_cost(txn->failure, txn->failure_count);
    return success > failure ? success : failure;
}

/* ---- decoding ---- */

static int decode_body(struct apply *a)
{
    ensure(!a->is_v2);
    switch (a->req.which) {
    case WIRE_INTERNAL_PUT: return wire_put_req_decode(a->req.body, &a->put);
    case WIRE_INTERNAL_DELETE_RANGE: return wire_delete_req_decode(a->req.body, &a->del);
    case WIRE_INTERNAL_TXN: return wire_txn_req_decode(a->req.body, &a->arena, &a->txn);
    case WIRE_INTERNAL_COMPACTION: return wire_compaction_req_decode(a->req.body, &a->compaction);
    case WIRE_INTERNAL_STANDBY: return wire_standby_decode(a->req.body, &a->standby);
    default: return 0; /* other requests are decoded by their handlers */
    }
}

/* Returns the first length-delimited field with this number, or an empty slice. */
static struct slice first_field(struct slice in, uint32_t field)
{
    struct wire_scan s;
    wire_scan_init(&s, in);
    while (wire_scan_next(&s)) {
        if (s.field == field && s.type == WIRE_LEN) {
            return s.bytes;
        }
    }
    return SLICE_NULL;
}

struct slice apply_first_key(struct slice data)
{
    struct wire_scan s;
    wire_scan_init(&s, data);
    if (!wire_scan_next(&s) || s.type != WIRE_LEN) {
        return SLICE_NULL;
    }
    switch (s.field) {
    case WIRE_INTERNAL_PUT:
    case WIRE_INTERNAL_DELETE_RANGE: return first_field(s.bytes, 1);
    /* the key of the first compare */
    case WIRE_INTERNAL_TXN: return first_field(first_field(s.bytes, 1), 3);
    default: return SLICE_NULL;
    }
}

int apply_begin(struct apply *a, struct slice data, uint64_t *out_id)
{
    assert_thread(THREAD_MAIN);
    if (mvcc_write_is_suspended(a->o.store)) { /* the store points into the decoded request */
        *out_id = a->req.id;
        return 0;
    }
    arena_reset(&a->arena);
    int err = wire_internal_decode(data, &a->req);
    a->is_v2 = (err != 0 || a->req.has_legacy_id) && wire_v2_request_decode(data, &a->v2);
    if (a->is_v2) {
        *out_id = a->v2.id;
        return 0;
    }
    if (err == 0) {
        err = decode_body(a);
    }
    if (err == 0) {
        *out_id = a->req.id;
    }
    return err;
}

/* ---- checks ---- */

static bool is_store_request(uint32_t which)
{
    return (which >= WIRE_INTERNAL_RANGE && which <= WIRE_INTERNAL_LEASE_REVOKE) ||
           which == WIRE_INTERNAL_STANDBY;
}

static uint64_t request_cost(const struct apply *a)
{
    ensure(!a->is_v2);
    switch (a->req.which) {
    case WIRE_INTERNAL_PUT: return apply_put_cost(&a->put);
    case WIRE_INTERNAL_TXN: return apply_txn_cost(&a->txn);
    case WIRE_INTERNAL_LEASE_GRANT: return APPLY_GRANT_COST;
    case WIRE_INTERNAL_STANDBY: return a->standby.events.len;
    default: return 0;
    }
}

/* Returns the error with which an active alarm rejects the entry. CORRUPT takes precedence
 * (peer-protocol 4.9). */
static int check_alarms(const struct apply *a)
{
    if (a->alarm_count == 0 || a->is_v2) {
        return 0;
    }
    if (apply_has_alarm(a, SCHEMA_ALARM_CORRUPT) && is_store_request(a->req.which)) {
        return ERR_RPC_CORRUPT;
    }
    if (apply_has_alarm(a, SCHEMA_ALARM_NOSPACE) && request_cost(a) > 0) {
        return ERR_RPC_NO_SPACE;
    }
    return 0;
}

/* Runs all checks that can reject the entry as a whole. */
static int check_entry(struct apply *a)
{
    int err = check_alarms(a);
    ensure(!a->is_v2);
    if (err != 0) {
        return err;
    }
    return apply_authorize_entry(a);
}

/* ---- running ---- */

static int run_compaction(struct apply *a, int64_t revision, struct apply_result *out)
{
    int err = mvcc_compact(a->o.store, revision);
    out->compact_rev = revision;
    out->is_compaction = err == 0;
    return err;
}

static int run_standby(struct apply *a, uint64_t now_ms, struct apply_result *out)
{
    const struct wire_standby *r = &a->standby;
    if (r->users.len > 0) {
        return auth_replace(a->o.auth, r->users);
    }
    if (r->leases.len > 0) {
        return apply_lease_copy(a, r->leases);
    }
    return r->revision == 0 ? run_compaction(a, r->compact_revision, out)
                            : mvcc_apply_revision(a->o.store, r->revision, r->events, now_ms);
}

static int run_store(struct apply *a, const struct apply_context *ctx, struct buf *body,
                     struct apply_result *out)
{
    ensure(!a->is_v2);
    if (apply_is_auth_request(a->req.which)) {
        return apply_auth_request(a, ctx, body);
    }
    switch (a->req.which) {
    case WIRE_INTERNAL_PUT: return mvcc_apply_put(a->o.store, &a->put, body);
    case WIRE_INTERNAL_DELETE_RANGE: return mvcc_apply_delete(a->o.store, &a->del, body);
    case WIRE_INTERNAL_TXN: return mvcc_apply_txn(a->o.store, &a->txn, body);
    case WIRE_INTERNAL_COMPACTION: return run_compaction(a, a->compaction.revision, out);
    case WIRE_INTERNAL_STANDBY: return run_standby(a, ctx->now_ms, out);
    case WIRE_INTERNAL_LEASE_GRANT:
    case WIRE_INTERNAL_LEASE_REVOKE:
    case WIRE_INTERNAL_LEASE_CHECKPOINT: return apply_lease_request(a, ctx->now_ms, body);
    case WIRE_INTERNAL_ALARM: return apply_alarm_request(a, body, out);
    case WIRE_INTERNAL_CLUSTER_VERSION_SET:
    case WIRE_INTERNAL_MEMBER_ATTR_SET:
    case WIRE_INTERNAL_DOWNGRADE_INFO_SET: return apply_cluster_request(a, out);
    case WIRE_INTERNAL_RANGE: /* no compatible release proposes these; they have no effect */
    case WIRE_INTERNAL_DOWNGRADE_VERSION_TEST:
    default: return 0;
    }
}

/* Asserts I1, and that an entry adds at most one revision. An oversized response is detected only
 * after the changes are made. */
static void assert_revision(const struct apply *a, int err, int64_t before)
{
    int64_t after = mvcc_rev(a->o.store);
    ensure(after == before || after == before + 1);
    ensure(after == before || err == 0 || err == ERR_RPC_RESPONSE_DROPPED);
}

int apply_run(struct apply *a, const struct apply_context *ctx, struct buf *body,
              struct apply_result *out)
{
    assert_thread(THREAD_MAIN);
    *out = (struct apply_result){.which = a->is_v2 ? WIRE_INTERNAL_V2 : a->req.which};
    if (a->is_v2) {
        return apply_v2_request(a, out);
    }
    int64_t before = mvcc_rev(a->o.store);
    int err = mvcc_write_is_suspended(a->o.store) ? 0 : check_entry(a);
    if (err == 0) {
        err = run_store(a, ctx, body, out);
    }
    if (err != 0 && !err_is_rpc(err)) {
        return err;
    }
    assert_revision(a, err, before);
    out->rev = mvcc_rev(a->o.store);
    uint64_t cost = request_cost(a);
    out->is_over_quota = err == 0 && cost > 0 && ctx->quota_bytes > 0 &&
                         ctx->used_bytes + cost >= (uint64_t)ctx->quota_bytes;
    out->lease_granted = err == 0 && a->req.which == WIRE_INTERNAL_LEASE_GRANT;
    out->lease_removed = err == 0 && a->req.which == WIRE_INTERNAL_LEASE_REVOKE;
    out->has_txn_succeeded =
        a->req.which == WIRE_INTERNAL_TXN && mvcc_txn_has_succeeded(a->o.store);
    out->err = err;
    return 0;
}
