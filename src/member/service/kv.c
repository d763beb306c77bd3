/* SPDX-License-Identifier: Apache-2.0
 *
 * etcdserverpb.KV (client-api 2.1).
 *
 * Checks run in etcd's order: quota (2.0.1), then validation, then Raft. The quota and all other
 * checks that read stored data apply only to authorized callers (authorize.c).
 *
 * The client's bytes go into the Raft log unchanged only if etcd would have written the same bytes.
 * etcd re-encodes every request, so its members never see other forms. Up to 3.6, they interpret
 * some of those differently from 3.7 and Cairn: a range_end that is present but empty is an open
 * end (before 3.6.18), a oneof in several parts is not merged, and a known field with the wrong
 * wire type crashes the process.
 */
#include "base/limits.h"
#include "http/client_quota.h"
#include "service/internal.h"

static struct service *service_of(struct grpc_call *call)
{
    return grpc_call_service(call);
}

/* Returns true if the client must read its responses before it may start another read. */
static bool has_unread_responses(const struct grpc_call *call)
{
    return grpc_call_has_response_backlog(call) && grpc_call_is_over_response_quota(call);
}

/* A small response never waits for memory, so the number of calls must be bounded before they run.
 * Returns false if it has rejected the call. */
static bool admit(struct grpc_call *call)
{
    if (client_quota_exceeds_call_memory(grpc_call_quota(call), service_of(call)->open_calls)) {
        service_reject(call, ERR_RPC_TOO_MANY_REQUESTS);
        return false;
    }
    return true;
}

static struct service_call *proposal_begin(struct grpc_call *call, uint32_t which,
                                           struct slice body)
{
    struct service_call *sc = service_call_begin(service_of(call), call, CORE_PROPOSE, kv_respond);
    sc->proposal.which = which;
    sc->proposal.body = body;
    sc->proposal.plan = &sc->plan;
    return sc;
}

static int put_check_cost(struct service_call *sc, const struct auth_info *identity)
{
    (void)identity;
    struct wire_put_req put;
    if (wire_put_req_decode(sc->proposal.body, &put) != 0) {
        return 0;
    }
    return core_put_check_lease_size(sc->service->core, &put);
}

static void put_on_message(struct grpc_call *call, struct slice msg)
{
    if (!admit(call)) {
        return;
    }
    struct wire_put_req put;
    int err = wire_put_req_decode(msg, &put);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    struct buf canonical = BUF_INIT;
    if (wire_put_req_size_min(&put) != msg.len) {
        wire_put_req_encode(&canonical, &put);
        msg = buf_slice(&canonical);
    }
    struct service_call *sc = proposal_begin(call, WIRE_INTERNAL_PUT, msg);
    sc->proposal.quota_cost = apply_put_cost(&put);
    sc->proposal.reject_err = mvcc_put_validate(&put);
    sc->check_cost = put.lease != 0 ? put_check_cost : NULL;
    service_call_propose(sc);
    buf_deinit(&canonical);
}

static int delete_check_cost(struct service_call *sc, const struct auth_info *identity)
{
    (void)identity;
    struct wire_delete_req del;
    if (wire_delete_req_decode(sc->proposal.body, &del) != 0) {
        return 0;
    }
    struct core *core = sc->service->core;
    return core_check_write_memory(core, core_delete_write_bytes(core, &del));
}

static void delete_on_message(struct grpc_call *call, struct slice msg)
{
    if (!admit(call)) {
        return;
    }
    struct wire_delete_req del;
    int err = wire_delete_req_decode(msg, &del);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    err = mvcc_delete_validate(&del);
    if (err != 0) {
        service_reject(call, err);
        return;
    }
    struct buf canonical = BUF_INIT;
    if (wire_delete_req_size_min(&del) != msg.len) {
        wire_delete_req_encode(&canonical, &del);
        msg = buf_slice(&canonical);
    }
    struct service_call *sc = proposal_begin(call, WIRE_INTERNAL_DELETE_RANGE, msg);
    sc->needs_read_index = del.range_end.len > 0;
    sc->check_cost = sc->needs_read_index ? delete_check_cost : NULL;
    service_call_propose(sc);
    buf_deinit(&canonical);
}

static void compact_on_message(struct grpc_call *call, struct slice msg)
{
    struct wire_compaction_req c;
    int err = wire_compaction_req_decode(msg, &c);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, SERVICE_ROOT)) {
        return;
    }
    struct buf canonical = BUF_INIT;
    if (wire_compaction_req_size_min(&c) != msg.len) {
        wire_compaction_req_encode(&canonical, &c);
        msg = buf_slice(&canonical);
    }
    struct service_call *sc = proposal_begin(call, WIRE_INTERNAL_COMPACTION, msg);
    sc->proposal.wants_physical = c.physical;
    service_call_propose(sc);
    buf_deinit(&canonical);
}

/* ---- txn ---- */

enum { TXN_LARGE_BYTES = 64 << 10 };

/* Returns false only for a few operations on single keys, which is what Kubernetes sends. */
static bool are_ops_wide(const struct wire_op *ops, size_t count)
{
    enum { FEW = 8 };
    for (size_t i = 0; i < count; i++) {
        if (i == FEW || ops[i].kind == WIRE_OP_TXN ||
            (ops[i].kind == WIRE_OP_RANGE && ops[i].range.range_end.len > 0) ||
            (ops[i].kind == WIRE_OP_DELETE && ops[i].del.range_end.len > 0)) {
            return true;
        }
    }
    return false;
}

static bool is_txn_wide(const struct wire_txn_req *t)
{
    for (size_t i = 0; i < t->compare_count; i++) {
        if (t->compares[i].range_end.len > 0) {
            return true;
        }
    }
    return are_ops_wide(t->success, t->success_count) || are_ops_wide(t->failure, t->failure_count);
}

/* A Txn that goes through the log delays all later writes on every member, so its work is limited. */
static int txn_check_cost(struct service_call *sc, const struct auth_info *identity)
{
    const struct wire_txn_req *t = &sc->txn;
    struct core *core = sc->service->core;
    int err = core_txn_check_lease_sizes(core, t);
    if (err != 0 || !is_txn_wide(t)) {
        return err;
    }
    struct mvcc_txn_cost cost = core_txn_cost(core, identity, t);
    if (cost.work > LIMIT_TXN_KEYS) {
        return ERR_RPC_TXN_TOO_LONG;
    }
    return core_check_write_memory(core, cost.write_bytes);
}

static void txn_read(struct service_call *sc)
{
    service_call_set_kind(sc, CORE_TXN_READ);
    bool is_large = sc->arena.used > SERVICE_ARENA_BYTES; /* stays decoded until the response */
    if (has_unread_responses(sc->call) ||
        (is_large && !grpc_call_reserve(sc->call, sc->arena.used))) {
        service_reject(sc->call, ERR_RPC_TOO_MANY_REQUESTS);
        service_call_end(sc);
        return;
    }
    sc->read.txn = &sc->txn;
    sc->read.plan = &sc->plan;
    sc->read.is_serializable = mvcc_txn_is_serializable(&sc->txn);
    service_call_read(sc);
}

/* `rejection` is the validation error, or 0. */
static void txn_write(struct service_call *sc, struct slice msg, int rejection)
{
    struct buf canonical = BUF_INIT;
    if (rejection == 0 && wire_txn_req_size_min(&sc->txn) != msg.len) {
        wire_txn_req_encode(&canonical, &sc->txn);
        msg = buf_slice(&canonical);
    }
    sc->proposal.which = WIRE_INTERNAL_TXN;
    sc->proposal.body = msg;
    sc->proposal.plan = &sc->plan;
    sc->proposal.quota_cost = apply_txn_cost(&sc->txn);
    sc->proposal.reject_err = rejection;
    sc->check_cost = txn_check_cost;
    sc->needs_read_index = mvcc_txn_has_replicated_scan(&sc->txn);
    service_call_propose(sc);
    buf_deinit(&canonical);
}

/* An operation of 2 bytes decodes to about 100 bytes, so the operations of a large message are
 * counted before decoding. */
static bool has_too_many_ops(const struct service *s, struct slice msg)
{
    enum { FIELDS = 4 };
    size_t counts[FIELDS] = {0};
    struct wire_scan scan;
    bool is_wide = false;
    if (msg.len < TXN_LARGE_BYTES) {
        return false;
    }
    for (wire_scan_init(&scan, msg); wire_scan_next(&scan) && !is_wide;) {
        is_wide = scan.field < FIELDS && ++counts[scan.field] > s->o.txn_ops_max;
    }
    return is_wide;
}

static void txn_start(struct service_call *sc)
{
    struct service *s = sc->service;
    struct slice msg = rcbuf_slice(sc->msg);
    if (!sc->has_arena) {
        arena_init(&sc->arena, SERVICE_ARENA_BYTES);
        sc->has_arena = true;
    }
    int err = wire_txn_req_decode(msg, &sc->arena, &sc->txn);
    if (err != 0) {
        service_reject_malformed(sc->call, err);
        service_call_end(sc);
        return;
    }
    err = mvcc_txn_validate(&sc->txn, service_rules(s), s->o.txn_ops_max, &sc->arena);
    if (err == 0 && mvcc_txn_is_read_only(&sc->txn)) {
        txn_read(sc);
    } else {
        txn_write(sc, msg, err);
    }
}

static void txn_on_caller_confirmed(struct service_call *sc)
{
    sc->on_reply = kv_respond;
    if (sc->req.err != 0) {
        service_respond(sc);
        return;
    }
    service_call_set_kind(sc, CORE_PROPOSE);
    txn_start(sc);
}

static void txn_on_message(struct grpc_call *call, struct slice msg)
{
    if (!admit(call)) {
        return;
    }
    struct service *s = service_of(call);
    if (has_too_many_ops(s, msg)) {
        service_reject(call, ERR_RPC_TOO_MANY_OPS);
        return;
    }
    struct service_call *sc = service_call_begin(s, call, CORE_PROPOSE, kv_respond);
    (void)service_call_retain_message(sc, msg);
    if (msg.len < TXN_LARGE_BYTES || service_check_access(call, SERVICE_ANY_USER) == 0) {
        txn_start(sc);
        return;
    }
    /* 2 KiB of gzip can hold a Txn that takes 100 ms to decode. The barrier rejects an unknown
     * caller at a read index, before decoding. */
    service_call_set_kind(sc, CORE_BARRIER);
    sc->on_reply = txn_on_caller_confirmed;
    service_call_read(sc);
}

/* ---- ranges ---- */

static void range_start(struct grpc_call *call, struct slice msg, bool is_stream,
                        void (*on_reply)(struct service_call *sc))
{
    if (!admit(call)) {
        return;
    }
    struct service_call *sc = service_call_begin(service_of(call), call, CORE_RANGE, on_reply);
    int err = wire_range_req_decode(service_call_retain_message(sc, msg), &sc->range);
    if (err != 0) {
        service_reject_malformed(call, err);
        service_call_end(sc);
        return;
    }
    if (is_stream) {
        service_report_range(call, sc->range.key, sc->range.range_end, NULL);
    }
    err = mvcc_range_validate(&sc->range, service_rules(sc->service), is_stream);
    if (err == 0 && has_unread_responses(call)) {
        err = ERR_RPC_TOO_MANY_REQUESTS;
    }
    if (err != 0) {
        service_reject(call, err);
        service_call_end(sc);
        return;
    }
    if (is_stream) {
        mvcc_range_stream_normalize(&sc->range); /* see the pitfalls in client-api 2.1.2 */
    }
    sc->read.range = &sc->range;
    sc->read.plan = &sc->plan;
    sc->read.is_serializable = sc->range.serializable;
    service_call_read(sc);
}

static void range_on_message(struct grpc_call *call, struct slice msg)
{
    range_start(call, msg, false, range_respond);
}

static void range_stream_on_message(struct grpc_call *call, struct slice msg)
{
    range_start(call, msg, true, range_stream_respond);
}

static const struct grpc_method kv_methods[] = {
    SERVICE_UNARY("etcdserverpb.KV", "Range", range_on_message, service_on_cancel),
    {.service = "etcdserverpb.KV",
     .name = "RangeStream",
     .kind = GRPC_KIND_SERVER_STREAM,
     .on_start = service_on_start,
     .on_message = range_stream_on_message,
     .on_writable = range_stream_on_writable,
     .on_cancel = range_stream_on_cancel},
    SERVICE_UNARY("etcdserverpb.KV", "Put", put_on_message, service_on_cancel),
    SERVICE_UNARY("etcdserverpb.KV", "DeleteRange", delete_on_message, service_on_cancel),
    SERVICE_UNARY("etcdserverpb.KV", "Txn", txn_on_message, service_on_cancel),
    SERVICE_UNARY("etcdserverpb.KV", "Compact", compact_on_message, service_on_cancel),
};

void kv_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, kv_methods, ARRAY_LEN(kv_methods), s);
}
