/* SPDX-License-Identifier: Apache-2.0 */
#include "service/lease_forward.h"

#include "lease/lessor.h"
#include "service/internal.h"

enum { RETRY_DELAY_MS = 50 };

struct lease_forward {
    struct list_node node;
    union {
        struct core_request req;
        struct core_renewal renewal;
        struct core_read read;
    };
    struct service *service;
    struct lease_query q;
    uint64_t deadline_ms; /* for all attempts; 0 before the first */
    struct env_timer timer;
    void *peer_request;
    bool is_in_core;
    bool is_in_lookup;                    /* lease_ttl_lookup is in flight */
    struct service_lease leader_response; /* saved while the keys are read locally */
    int auth_err;                         /* reported asynchronously, from the timer */
    /* NULL once canceled */
    void (*on_done)(void *user, int err, const struct service_lease *response);
    void *user;
};

static void attempt(struct lease_forward *fwd);

static struct env *env_of(const struct lease_forward *fwd)
{
    return driver_env(fwd->service->driver);
}

/* ---- completion and retry ---- */

static void release(struct lease_forward *fwd)
{
    struct env_exec *exec = env_of(fwd)->exec;
    exec->ops->timer_stop(exec, &fwd->timer);
    list_remove(&fwd->node);
    mem_free(fwd);
}

static void finish(struct lease_forward *fwd, int err, const struct service_lease *response)
{
    if (fwd->on_done != NULL) {
        fwd->on_done(fwd->user, err, err == 0 ? response : NULL);
    }
    release(fwd);
}

static void on_timer(struct env_timer *t)
{
    struct lease_forward *fwd = container_of(t, struct lease_forward, timer);
    if (fwd->auth_err != 0) {
        finish(fwd, fwd->auth_err, NULL);
    } else {
        attempt(fwd);
    }
}

static void retry_later(struct lease_forward *fwd)
{
    struct env_exec *exec = env_of(fwd)->exec;
    exec->ops->timer_start(exec, &fwd->timer, RETRY_DELAY_MS);
}

/* ---- local execution ---- */

static void on_lookup_done(void *user, int err, const struct service_lease *response)
{
    struct lease_forward *fwd = user;
    fwd->is_in_lookup = false;
    if (err == 0 && fwd->leader_response.granted_ttl_s != 0) {
        fwd->leader_response.keys = response->keys;
        response = &fwd->leader_response;
    }
    finish(fwd, err, response);
}

static void lookup_locally(struct lease_forward *fwd, int not_primary_err)
{
    fwd->is_in_lookup = true;
    lease_ttl_lookup(fwd->service, &fwd->q, not_primary_err, on_lookup_done, fwd);
}

static void on_core_reply(struct core_request *r)
{
    struct lease_forward *fwd = container_of(r, struct lease_forward, req);
    fwd->is_in_core = false;
    if (fwd->on_done == NULL) {
        release(fwd);
    } else if (r->err == ERR_RPC_NOT_LEADER) {
        retry_later(fwd);
    } else if (r->err == 0 && !fwd->q.is_renewal) {
        lookup_locally(fwd, ERR_RPC_LEADER_CHANGED);
    } else {
        const struct service_lease response = {.ttl_s = fwd->renewal.ttl_s};
        bool is_leadership_unsure = r->err == ERR_RPC_LEADER_CHANGED || r->err == ERR_RPC_TIMEOUT;
        finish(fwd, is_leadership_unsure ? ERR_RPC_NOT_PRIMARY_LESSOR : r->err, &response);
    }
}

static void submit_to_core(struct lease_forward *fwd)
{
    core_request_init(&fwd->req, fwd->q.is_renewal ? CORE_LEASE_RENEW : CORE_CATCH_UP);
    if (fwd->q.is_renewal) {
        fwd->renewal.lease_id = fwd->q.id;
        fwd->renewal.caller = fwd->q.caller;
    }
    fwd->req.on_reply = on_core_reply;
    fwd->req.is_over_fair_share =
        fwd->on_done != NULL && service_exceeds_queue_share(fwd->service, fwd->q.call);
    fwd->is_in_core = true;
    driver_submit(fwd->service->driver, &fwd->req);
}

static void on_keys_reply(struct core_request *r)
{
    struct lease_forward *fwd = container_of(r, struct lease_forward, req);
    fwd->is_in_core = false;
    if (r->err != 0 || fwd->on_done == NULL) {
        finish(fwd, r->err, NULL);
    } else {
        lookup_locally(fwd, 0);
    }
}

/* After a read barrier, this member has the same keys as the leader, so the leader need not send
 * them. */
static void fetch_local_keys(struct lease_forward *fwd, const struct service_lease *leader)
{
    fwd->leader_response = *leader;
    core_request_init(&fwd->req, CORE_BARRIER);
    fwd->req.on_reply = on_keys_reply;
    fwd->is_in_core = true;
    driver_submit(fwd->service->driver, &fwd->req);
}

/* ---- the leader's response ---- */

/* Decodes LeaseKeepAliveResponse{2: id, 3: ttl} or LeaseTimeToLiveResponse, which adds {4:
 * granted}. Returns ERR_MALFORMED if it is invalid or about another lease. */
static int response_decode(struct slice body, int64_t id, struct service_lease *out)
{
    struct wire_scan s;
    struct service_lease l = {.keys = NULL};
    int64_t response_id = 0;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field == 2) {
            response_id = (int64_t)s.number;
        } else if (s.type == WIRE_VARINT && s.field == 3) {
            l.ttl_s = (int64_t)s.number;
        } else if (s.type == WIRE_VARINT && s.field == 4) {
            l.granted_ttl_s = (int64_t)s.number;
        }
    }
    if (s.err != 0 || response_id != id) {
        return ERR_MALFORMED;
    }
    *out = l;
    return 0;
}

static void handle_leader_response(struct lease_forward *fwd, struct slice body)
{
    struct service_lease l;
    int err = fwd->q.is_renewal ? 0 : service_bytes_field(body, 1, &body);
    err = err == 0 ? response_decode(body, fwd->q.id, &l) : err;
    if (err != 0) {
        retry_later(fwd);
    } else if (fwd->q.wants_keys) {
        fetch_local_keys(fwd, &l);
    } else {
        finish(fwd, 0, &l);
    }
}

static void on_reply(void *user, const struct service_peer_response *r)
{
    struct lease_forward *fwd = user;
    fwd->peer_request = NULL;
    fwd->service->lease_forwards_in_flight--;
    if (r->err == 0 && r->status == 404) {
        finish(fwd, ERR_RPC_LEASE_NOT_FOUND, NULL);
    } else if (r->err == 0 && r->status == 200) {
        handle_leader_response(fwd, r->body);
    } else {
        retry_later(fwd);
    }
}

/* ---- forwarding to the leader ---- */

static void send_to_leader(struct lease_forward *fwd, const struct strv *urls, uint64_t timeout_ms)
{
    const struct service_peers *peers = fwd->service->o.peers;
    struct buf body = BUF_INIT, inner = BUF_INIT;
    wire_append_u64(&inner, 1, (uint64_t)fwd->q.id);
    if (fwd->q.is_renewal) {
        buf_append_slice(&body, buf_slice(&inner));
    } else {
        wire_append_message(&body, 1, buf_slice(&inner));
    }
    const struct service_peer_request q = {
        .urls = urls,
        .method = "POST",
        .path = fwd->q.is_renewal ? "/leases" : "/leases/internal",
        .body = buf_slice(&body),
        .is_protobuf = true,
        .timeout_ms = timeout_ms,
        .is_idempotent = true,
    };
    fwd->service->lease_forwards_in_flight++;
    fwd->peer_request = peers->send(peers->arg, &q, on_reply, fwd);
    buf_deinit(&body);
    buf_deinit(&inner);
}

/* Checks against this member's applied state. The leader does not check again. */
static int check_permissions(const struct lease_forward *fwd, uint64_t now_ms)
{
    struct service *s = fwd->service;
    struct auth_info identity;
    if (fwd->q.caller == NULL || !core_auth_is_enabled(s->core)) {
        return 0;
    }
    int err = core_auth_identify(s->core, fwd->q.caller, now_ms, &identity);
    if (err == 0) {
        err = core_auth_check_authenticated(s->core, &identity);
    }
    return err == 0 ? apply_authorize_lease_write(core_apply(s->core), &identity, fwd->q.id) : err;
}

static void authorize_and_send(struct lease_forward *fwd, const struct strv *urls, uint64_t now_ms)
{
    fwd->auth_err = check_permissions(fwd, now_ms);
    if (fwd->auth_err != 0) {
        struct env_exec *exec = env_of(fwd)->exec;
        exec->ops->timer_start(exec, &fwd->timer, 0);
    } else {
        send_to_leader(fwd, urls, fwd->deadline_ms - now_ms);
    }
}

static void attempt(struct lease_forward *fwd)
{
    struct service *s = fwd->service;
    struct core_status st;
    uint64_t now = env_mono_ms(env_of(fwd));
    core_status(s->core, &st);
    const struct member *leader = membership_find(core_members(s->core), st.leader);
    if (fwd->deadline_ms == 0) {
        fwd->deadline_ms = now + s->o.request_timeout_ms;
    }
    if (now >= fwd->deadline_ms) {
        finish(fwd, leader == NULL ? ERR_RPC_NO_LEADER : ERR_RPC_TIMEOUT, NULL);
    } else if (st.leader == core_member_id(s->core)) {
        submit_to_core(fwd);
    } else if (leader == NULL || leader->peer_urls.count == 0 || s->o.peers == NULL ||
               s->lease_forwards_in_flight >= LEASE_FORWARDS_MAX) {
        retry_later(fwd);
    } else {
        authorize_and_send(fwd, &leader->peer_urls, now);
    }
}

/* ---- interface ---- */

struct lease_forward *lease_forward_start(struct service *s, const struct lease_query *q,
                                          void (*on_done)(void *user, int err,
                                                          const struct service_lease *response),
                                          void *user)
{
    struct lease_forward *fwd = mem_zalloc(sizeof(*fwd));
    fwd->service = s;
    fwd->q = *q;
    fwd->timer.fire = on_timer;
    fwd->on_done = on_done;
    fwd->user = user;
    list_push_back(&s->lease_forwards, &fwd->node);
    attempt(fwd);
    return fwd;
}

static void cancel_peer_request(struct lease_forward *fwd)
{
    const struct service_peers *peers = fwd->service->o.peers;
    if (fwd->peer_request != NULL) {
        peers->cancel(peers->arg, fwd->peer_request);
        fwd->service->lease_forwards_in_flight--;
        fwd->peer_request = NULL;
    }
}

void lease_forward_cancel(struct lease_forward *fwd)
{
    fwd->on_done = NULL;
    if (fwd->is_in_core) {
        driver_cancel(fwd->service->driver, &fwd->req);
        return;
    }
    if (fwd->is_in_lookup) {
        return;
    }
    cancel_peer_request(fwd);
    release(fwd);
}

void lease_forwards_stop(struct service *s)
{
    LIST_FOREACH (&s->lease_forwards, n) {
        struct lease_forward *fwd = LIST_ENTRY(n, struct lease_forward, node);
        if (fwd->is_in_core || fwd->is_in_lookup) {
            continue; /* completes when the core stops or the job ends */
        }
        cancel_peer_request(fwd);
        finish(fwd, ERR_RPC_STOPPED, NULL);
    }
}
