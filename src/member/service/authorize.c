/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a proposal's permissions before it touches stored data or reaches the Raft log.
 *
 * Cost estimates and the quota check read stored data, and a proposal is written to every member's
 * WAL. Neither may happen for an unauthorized caller. However, this member may not yet have applied
 * a permission that was just granted. A request that the applied state permits therefore proceeds
 * at once. Any other request waits for a ReadIndex and is checked again, and only that second check
 * rejects it. The check at apply time remains authoritative.
 *
 * Range deletes, range compares and permission grants always wait for a ReadIndex, because a member
 * that lags would check them against old data.
 *
 * A waiting request holds a copy of its body but not the decoded Txn, which can be 40 times larger.
 *
 * Invariant: check_cost and the core see only authorized requests.
 *
 * Thread: main. Tests: test/e2e/security/information_leak_test.py, test/unit/service/auth_test.c.
 */
#include "service/internal.h"

/* A proposal that waits for its ReadIndex. The service_call carries the barrier meanwhile. */
struct parked {
    struct core_proposal proposal;
    int verdict;            /* result of the first check */
    uint64_t auth_revision; /* at the first check */
    uint8_t body[];
};

void service_call_reject(struct service_call *sc, int err)
{
    sc->req.err = err;
    sc->req.on_reply(&sc->req);
}

static int check_permissions(const struct service_call *sc, const struct auth_info *identity)
{
    const struct core_proposal *p = &sc->proposal;
    struct core *core = sc->service->core;
    if (!core_auth_is_enabled(core)) {
        return 0;
    }
    return apply_authorize_request(core_apply(core), identity, p->which, p->body, &sc->txn);
}

static void submit(struct service_call *sc, const struct auth_info *identity)
{
    struct core_proposal *p = &sc->proposal;
    if (p->reject_err == 0 && sc->check_cost != NULL) {
        p->reject_err = sc->check_cost(sc, identity);
    }
    if (sc->has_arena) {
        service_call_arena_reset(sc);
    }
    p->username = identity->user;
    p->auth_revision = identity->revision;
    service_call_submit(sc);
    p->username = SLICE_NULL; /* borrowed from the token table */
}

static int recheck_permissions(struct service_call *sc, struct auth_info *out_identity)
{
    int err = service_identify_pinned(sc->call, sc->pin, out_identity);
    if (err == 0 && sc->proposal.which == WIRE_INTERNAL_TXN &&
        wire_txn_req_decode(sc->proposal.body, &sc->arena, &sc->txn) != 0) {
        err = ERR_RPC_TOO_MANY_REQUESTS; /* it decoded before, so memory is low */
    }
    if (err != 0) {
        return err;
    }
    return check_permissions(sc, out_identity);
}

/* One ReadIndex releases many requests in one loop iteration. Those of anonymous callers are not
 * decoded a second time unless authentication has changed. */
static bool is_verdict_final(const struct service_call *sc, const struct parked *parked)
{
    struct core *core = sc->service->core;
    return parked->verdict == ERR_RPC_USER_EMPTY && core_auth_is_enabled(core) &&
           core_auth_revision(core) == parked->auth_revision;
}

static void on_read_index(struct core_request *r);

static void barrier_submit(struct service_call *sc, struct parked *parked)
{
    service_call_set_kind(sc, CORE_BARRIER);
    sc->req.on_reply = on_read_index;
    sc->req.user = parked;
    service_call_submit(sc);
}

static void on_read_index(struct core_request *r)
{
    struct service_call *sc = container_of(r, struct service_call, req);
    struct parked *parked = r->user;
    struct auth_info identity;
    int err = sc->call == NULL ? ERR_RPC_CONTEXT_CANCELED : r->err;
    if (err == ERR_RPC_LEADER_CHANGED && parked->verdict == 0) { /* clients do not retry writes */
        barrier_submit(sc, parked);
        return;
    }
    sc->proposal = parked->proposal;
    list_node_init(&sc->req.node);
    if (err == 0 && is_verdict_final(sc, parked)) {
        err = parked->verdict;
    }
    if (err == 0) {
        err = recheck_permissions(sc, &identity);
    }
    if (err == 0) {
        submit(sc, &identity);
    } else {
        service_call_reject(sc, err);
    }
    mem_free(parked);
}

COLD static void confirm_with_read_index(struct service_call *sc, int verdict)
{
    struct slice body = sc->proposal.body;
    struct parked *parked = mem_alloc(sizeof(*parked) + body.len);
    parked->proposal = sc->proposal;
    parked->proposal.body = slice_make(parked->body, body.len);
    parked->verdict = verdict;
    parked->auth_revision = core_auth_revision(sc->service->core);
    if (body.len > 0) {
        memcpy(parked->body, body.data, body.len);
    }
    if (sc->has_arena) {
        service_call_arena_reset(sc);
    }
    barrier_submit(sc, parked);
}

void service_call_propose(struct service_call *sc)
{
    struct auth_info identity;
    int rejection = sc->proposal.reject_err;
    int err = service_identify_pinned(sc->call, sc->pin, &identity);
    if (err != 0) {
        service_call_reject(sc, rejection != 0 ? rejection : err);
        return;
    }
    err = check_permissions(sc, &identity);
    if (err == 0 && (!sc->needs_read_index || rejection != 0)) {
        submit(sc, &identity);
    } else if (rejection != 0) {
        service_call_reject(sc, rejection); /* as in etcd, validation comes before authorization */
    } else if (sc->proposal.body.len > sc->service->o.request_bytes_max) {
        service_call_reject(sc, ERR_RPC_REQUEST_TOO_LARGE);
    } else {
        confirm_with_read_index(sc, err);
    }
}
