/* SPDX-License-Identifier: Apache-2.0
 *
 * etcdserverpb.Lease (client-api 2.3), and the lease endpoints of the peer port (peer-protocol
 * 2.13).
 *
 * Proposals are always re-encoded, because the server may choose the lease ID.
 */
#include "base/failpoint.h"
#include "lease/lessor.h"
#include "service/internal.h"
#include "service/lease_forward.h"
#include "service/lease_list.h"

static struct service *service_of(struct grpc_call *call)
{
    return grpc_call_service(call);
}

static void propose(struct grpc_call *call, uint32_t which, const struct buf *body, uint64_t cost)
{
    struct service_call *sc =
        service_call_begin(service_of(call), call, CORE_PROPOSE, service_respond);
    sc->proposal.which = which;
    sc->proposal.body = buf_slice(body);
    sc->proposal.quota_cost = cost;
    service_call_propose(sc); /* copies the body */
}

/* Reads varint fields 1 and 2. */
static int decode_two_varints(struct slice msg, uint64_t *one, uint64_t *two)
{
    int err = service_varint_field(msg, 1, one);
    if (err != 0) {
        return err;
    }
    return service_varint_field(msg, 2, two);
}

/* ---- LeaseGrant and LeaseRevoke ---- */

/* The ID is positive, because 0 means no lease. */
int64_t service_new_lease_id(struct service *s)
{
    uint64_t id = 0;
    while (id == 0) {
        id = core_new_id(s->core) & INT64_MAX;
    }
    return (int64_t)id;
}

static void grant_on_message(struct grpc_call *call, struct slice msg)
{
    uint64_t ttl, id;
    int err = decode_two_varints(msg, &ttl, &id);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, SERVICE_ANY_USER)) {
        return;
    }
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, ttl);
    wire_append_u64(&body, 2, id != 0 ? id : (uint64_t)service_new_lease_id(service_of(call)));
    propose(call, WIRE_INTERNAL_LEASE_GRANT, &body, APPLY_GRANT_COST);
    buf_deinit(&body);
}

static void revoke_on_message(struct grpc_call *call, struct slice msg)
{
    uint64_t id;
    int err = service_varint_field(msg, 1, &id);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, SERVICE_ANY_USER)) {
        return;
    }
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, id);
    propose(call, WIRE_INTERNAL_LEASE_REVOKE, &body, 0);
    buf_deinit(&body);
}

/* ---- LeaseTimeToLive ---- */

struct ttl_call {
    struct grpc_call *call;
    struct lease_forward *forward;
    int64_t id;
    uint64_t auth_revision; /* at the permission check */
    bool wants_keys;
};

static struct ttl_call **ttl_call_of(struct grpc_call *call)
{
    return grpc_call_user(call);
}

int service_check_lease_access(struct grpc_call *call, const struct lease_time *leases,
                               size_t count)
{
    struct service *s = service_of(call);
    struct auth_info identity;
    int err = count > 0 ? standby_check_keys(s) : 0;
    if (err != 0 || !core_auth_is_enabled(s->core)) {
        return err;
    }
    err = service_identify(call, &identity);
    if (err == 0) {
        err = core_auth_check_authenticated(s->core, &identity);
    }
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = apply_authorize_lease_read(core_apply(s->core), &identity, leases[i].id);
    }
    return err;
}

/* Permissions may have changed while the lookup was in flight. */
static int ttl_recheck_auth(struct service *s, const struct ttl_call *k)
{
    bool is_stale = k->wants_keys && core_auth_is_enabled(s->core) &&
                    k->auth_revision != core_auth_revision(s->core);
    return is_stale ? ERR_RPC_AUTH_OLD_REVISION : 0;
}

static void ttl_on_done(void *user, int err, const struct service_lease *l)
{
    struct ttl_call *k = user;
    struct service *s = service_of(k->call);
    if (err == 0 && (err = ttl_recheck_auth(s, k)) != 0) {
        l = NULL;
    }
    const struct service_lease not_found = {.ttl_s = -1};
    l = err == ERR_RPC_LEASE_NOT_FOUND ? &not_found : l;
    if (l == NULL) {
        service_reject(k->call, err);
        mem_free(k);
        return;
    }
    struct wire_header h = service_header(s, core_rev(s->core));
    struct buf *out = service_scratch(s);
    wire_append_header(out, &h);
    wire_append_u64(out, 2, (uint64_t)k->id);
    wire_append_u64(out, 3, (uint64_t)l->ttl_s);
    wire_append_u64(out, 4, (uint64_t)l->granted_ttl_s);
    service_respond_rc(k->call, out, l->keys);
    mem_free(k);
}

static void ttl_on_message(struct grpc_call *call, struct slice msg)
{
    uint64_t id, wants_keys;
    int err = decode_two_varints(msg, &id, &wants_keys);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    struct ttl_call *k = mem_alloc(sizeof(*k));
    *k = (struct ttl_call){.call = call, .id = (int64_t)id, .wants_keys = wants_keys != 0};
    k->auth_revision = core_auth_revision(service_of(call)->core);
    err =
        service_check_lease_access(call, &(struct lease_time){.id = k->id}, k->wants_keys ? 1 : 0);
    if (err != 0) {
        mem_free(k);
        service_reject(call, err);
        return;
    }
    *ttl_call_of(call) = k;
    FAILPOINT(beforeLookupWhenLeaseTimeToLive);
    const struct lease_query q = {.id = k->id, .wants_keys = wants_keys != 0, .call = call};
    k->forward = lease_forward_start(service_of(call), &q, ttl_on_done, k);
}

static void ttl_on_cancel(struct grpc_call *call, int err)
{
    struct ttl_call *k = *ttl_call_of(call);
    (void)err;
    if (k != NULL) {
        lease_forward_cancel(k->forward);
        mem_free(k);
    }
}

/* ---- LeaseKeepAlive: one renewal at a time, in order ---- */

struct keep_alive {
    struct grpc_call *call;
    struct lease_forward *forward; /* the renewal in flight, or NULL */
    struct require_leader leader;
    struct wire_header header;
    struct auth_credentials caller; /* borrowed from the call */
    int64_t id;
    bool is_half_closed;
};

static struct keep_alive *keep_alive_of(struct grpc_call *call)
{
    return *(struct keep_alive **)grpc_call_user(call);
}

/* Frees the stream's state and cancels the renewal in flight. */
static void keep_alive_end(struct keep_alive *k)
{
    require_leader_remove(&k->leader);
    if (k->forward != NULL) {
        lease_forward_cancel(k->forward);
    }
    mem_free(k);
}

static void keep_alive_on_leader_lost(struct require_leader *w)
{
    struct keep_alive *k = container_of(w, struct keep_alive, leader);
    service_reject(k->call, ERR_RPC_NO_LEADER);
    keep_alive_end(k);
}

static void keep_alive_on_start(struct grpc_call *call)
{
    struct keep_alive *k = mem_zalloc(sizeof(*k));
    k->call = call;
    require_leader_add(service_of(call), call, &k->leader, keep_alive_on_leader_lost);
    *(struct keep_alive **)grpc_call_user(call) = k;
    service_on_start(call);
}

/* May deliver the next message synchronously, which may end the call. */
static void keep_alive_next(struct keep_alive *k)
{
    if (k->forward != NULL || !grpc_call_can_send(k->call)) {
        return;
    }
    if (k->is_half_closed) {
        grpc_call_finish(k->call);
        keep_alive_end(k);
        return;
    }
    grpc_call_unpause(k->call);
}

static void on_renewed(void *user, int err, const struct service_lease *l)
{
    struct keep_alive *k = user;
    k->forward = NULL;
    if (err != 0 && err != ERR_RPC_LEASE_NOT_FOUND) {
        service_reject(k->call, err);
        keep_alive_end(k);
        return;
    }
    struct buf *out = service_scratch(service_of(k->call));
    wire_append_header(out, &k->header);
    wire_append_u64(out, 2, (uint64_t)k->id);
    wire_append_u64(out, 3, l != NULL ? (uint64_t)l->ttl_s : 0);
    grpc_call_send(k->call, buf_slice(out));
    keep_alive_next(k);
}

static void keep_alive_on_message(struct grpc_call *call, struct slice msg)
{
    struct keep_alive *k = keep_alive_of(call);
    struct service *s = service_of(call);
    if (s->fence_err != 0) { /* the lease could expire while the renewal waits for a leader */
        service_reject(call, s->fence_err);
        keep_alive_end(k);
        return;
    }
    uint64_t id;
    int err = service_varint_field(msg, 1, &id);
    if (err != 0) {
        service_reject_malformed(call, err);
        keep_alive_end(k);
        return;
    }
    grpc_call_pause(call);
    k->id = (int64_t)id;
    /* taken first, so it is never newer than the renewal */
    k->header = service_header(s, core_rev(s->core));
    service_caller_of(call, &k->caller);
    const struct lease_query q = {
        .id = k->id, .is_renewal = true, .caller = &k->caller, .call = call};
    k->forward = lease_forward_start(s, &q, on_renewed, k);
}

static void keep_alive_on_half_close(struct grpc_call *call)
{
    struct keep_alive *k = keep_alive_of(call);
    k->is_half_closed = true;
    keep_alive_next(k);
}

static void keep_alive_on_writable(struct grpc_call *call)
{
    keep_alive_next(keep_alive_of(call));
}

static void keep_alive_on_cancel(struct grpc_call *call, int err)
{
    struct keep_alive *k = keep_alive_of(call);
    (void)err;
    keep_alive_end(k);
}

/* ---- peer endpoints ---- */

struct peer_lease_request {
    struct core_renewal renewal;
    struct service *service;
    struct lease_query q;
    void (*on_done)(void *arg, int err, const struct service_lease *l);
    void *arg;
};

static void on_peer_lease_reply(struct core_request *r)
{
    struct peer_lease_request *p = container_of(r, struct peer_lease_request, renewal.req);
    if (r->err == 0 && !p->q.is_renewal) {
        lease_ttl_lookup(p->service, &p->q, ERR_RPC_NOT_PRIMARY_LESSOR, p->on_done, p->arg);
    } else {
        const struct service_lease l = {.ttl_s = p->renewal.ttl_s};
        bool is_timeout = r->err == ERR_RPC_TIMEOUT_WAIT_APPLIED;
        p->on_done(p->arg, is_timeout ? ERR_TIMED_OUT : r->err, &l);
    }
    mem_free(p); /* the lookup has copied what it needs */
}

void service_peer_lease(struct service *s, int64_t id, bool is_renewal, bool wants_keys,
                        void (*on_done)(void *arg, int err, const struct service_lease *l),
                        void *arg)
{
    if (is_renewal) {
        FAILPOINT(beforeServeHTTPLeaseRenew);
    } else {
        FAILPOINT(beforeLookupWhenForwardLeaseTimeToLive);
    }
    struct peer_lease_request *p = mem_zalloc(sizeof(*p));
    core_request_init(&p->renewal.req, is_renewal ? CORE_LEASE_RENEW : CORE_CATCH_UP);
    p->renewal.lease_id = id;
    p->renewal.is_from_peer = true;
    p->renewal.req.on_reply = on_peer_lease_reply;
    p->service = s;
    p->q = (struct lease_query){.id = id, .is_renewal = is_renewal, .wants_keys = wants_keys};
    p->on_done = on_done;
    p->arg = arg;
    driver_submit(s->driver, &p->renewal.req);
}

/* ---- methods ---- */

static const struct grpc_method lease_methods[] = {
    SERVICE_UNARY("etcdserverpb.Lease", "LeaseGrant", grant_on_message, service_on_cancel),
    SERVICE_UNARY("etcdserverpb.Lease", "LeaseRevoke", revoke_on_message, service_on_cancel),
    {.service = "etcdserverpb.Lease",
     .name = "LeaseKeepAlive",
     .kind = GRPC_KIND_BIDI,
     .on_start = keep_alive_on_start,
     .on_message = keep_alive_on_message,
     .on_half_close = keep_alive_on_half_close,
     .on_writable = keep_alive_on_writable,
     .on_cancel = keep_alive_on_cancel},
    SERVICE_UNARY("etcdserverpb.Lease", "LeaseTimeToLive", ttl_on_message, ttl_on_cancel),
    SERVICE_UNARY("etcdserverpb.Lease", "LeaseLeases", lease_list_on_message, lease_list_on_cancel),
};

void lease_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, lease_methods, ARRAY_LEN(lease_methods), s);
}
