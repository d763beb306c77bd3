/* SPDX-License-Identifier: Apache-2.0 */
#include "service/lease_forward.h"

#include "base/bytes.h"
#include "lease/lessor.h"
#include "service/internal.h"

enum { RETRY_DELAY_MS = 50, CHECK_INTERVAL_MS = 200 };

/* The context of a stream message: four numbers of 8 bytes. etcd requires that each is unique. The
 * index of a response is the TTL. */
enum {
    CONTEXT_KIND = 0,
    CONTEXT_LEASE = 8,
    CONTEXT_TOKEN = 16,
    CONTEXT_SEQ = 24,
    CONTEXT_BYTES = 32
};
enum stream_kind { STREAM_RENEW = 0x4c525100, STREAM_RENEWED, STREAM_NOT_FOUND };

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
    uint64_t leader;     /* the target of peer_request */
    uint64_t token;      /* random; identifies the responses to its stream messages */
    uint64_t stream_seq; /* number of stream messages */
    bool is_in_core;
    bool is_in_lookup;                    /* lease_ttl_lookup is in flight */
    struct service_lease leader_response; /* saved while the keys are read locally */
    int auth_err;                         /* reported asynchronously, from the timer */
    /* NULL once canceled */
    void (*on_done)(void *user, int err, const struct service_lease *response);
    void *user;
};

static void attempt(struct lease_forward *fwd);
static void check_request(struct lease_forward *fwd);
static void send_over_stream(struct lease_forward *fwd);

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
    if (fwd->is_in_core || fwd->is_in_lookup) {
        return; /* a response has arrived since the timer was started */
    }
    if (fwd->auth_err != 0) {
        finish(fwd, fwd->auth_err, NULL);
    } else if (fwd->peer_request != NULL) {
        check_request(fwd);
    } else {
        attempt(fwd);
    }
}

static void timer_start(struct lease_forward *fwd, uint64_t ms)
{
    struct env_exec *exec = env_of(fwd)->exec;
    exec->ops->timer_start(exec, &fwd->timer, ms);
}

static void retry_later(struct lease_forward *fwd)
{
    timer_start(fwd, RETRY_DELAY_MS);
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

static void on_barrier(struct core_request *r)
{
    struct lease_forward *fwd = container_of(r, struct lease_forward, req);
    fwd->is_in_core = false;
    if (r->err != 0 || fwd->on_done == NULL) {
        finish(fwd, r->err, NULL);
    } else {
        lookup_locally(fwd, 0);
    }
}

/* After a read barrier, this member has the same leases and keys as the leader. */
static void lookup_after_barrier(struct lease_forward *fwd)
{
    core_request_init(&fwd->req, CORE_BARRIER);
    fwd->req.on_reply = on_barrier;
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
    if (err == 0) {
        err = response_decode(body, fwd->q.id, &l);
    }
    if (err != 0) {
        retry_later(fwd);
    } else if (fwd->q.wants_keys) {
        fwd->leader_response = l;
        lookup_after_barrier(fwd);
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
        if (fwd->stream_seq == 0) {
            send_over_stream(fwd);
        }
        retry_later(fwd);
    }
}

/* ---- renewals over the Raft streams ---- */

static void send_over_stream(struct lease_forward *fwd)
{
    const struct service_peers *peers = fwd->service->o.peers;
    struct env_rand *rand = env_of(fwd)->rand;
    if (!fwd->q.is_renewal) {
        return;
    }
    if (fwd->stream_seq++ == 0) {
        rand->ops->fill(rand, &fwd->token, sizeof(fwd->token));
    }
    struct raft_message m = {.type = RAFT_MSG_READ_INDEX,
                             .to = fwd->leader,
                             .from = core_member_id(fwd->service->core),
                             .context.len = CONTEXT_BYTES};
    store_be64(m.context.bytes + CONTEXT_KIND, STREAM_RENEW);
    store_be64(m.context.bytes + CONTEXT_LEASE, (uint64_t)fwd->q.id);
    store_be64(m.context.bytes + CONTEXT_TOKEN, fwd->token);
    store_be64(m.context.bytes + CONTEXT_SEQ, fwd->stream_seq);
    peers->send_message(peers->arg, &m);
}

struct stream_renewal {
    struct core_renewal renewal;
    struct service *service;
    struct raft_message response;
};

/* Any other error gets no response. The sender repeats the message until its timeout. */
static void on_stream_renewal_done(struct core_request *r)
{
    struct stream_renewal *sr = container_of(r, struct stream_renewal, renewal.req);
    const struct service_peers *peers = sr->service->o.peers;
    if (r->err == 0 || r->err == ERR_RPC_LEASE_NOT_FOUND) {
        store_be64(sr->response.context.bytes + CONTEXT_KIND,
                   r->err == 0 ? STREAM_RENEWED : STREAM_NOT_FOUND);
        sr->response.index = (uint64_t)sr->renewal.ttl_s;
        peers->send_message(peers->arg, &sr->response);
    }
    mem_free(sr);
}

static void on_stream_renewal(struct service *s, const struct raft_message *m)
{
    struct stream_renewal *sr = mem_zalloc(sizeof(*sr));
    core_request_init(&sr->renewal.req, CORE_LEASE_RENEW);
    sr->renewal.lease_id = (int64_t)load_be64(m->context.bytes + CONTEXT_LEASE);
    sr->renewal.is_from_peer = true;
    sr->renewal.req.on_reply = on_stream_renewal_done;
    sr->service = s;
    sr->response = (struct raft_message){
        .type = RAFT_MSG_READ_INDEX_RESP, .to = m->from, .from = m->to, .context = m->context};
    driver_submit(s->driver, &sr->renewal.req);
}

static void on_stream_response(struct service *s, const struct raft_message *m, int err)
{
    uint64_t token = load_be64(m->context.bytes + CONTEXT_TOKEN);
    const struct service_lease response = {.ttl_s = (int64_t)m->index};
    LIST_FOREACH (&s->lease_forwards, n) {
        struct lease_forward *fwd = LIST_ENTRY(n, struct lease_forward, node);
        if (fwd->stream_seq == 0 || fwd->token != token || fwd->is_in_core) {
            continue;
        }
        cancel_peer_request(fwd);
        s->lease_stream_leader = m->from;
        finish(fwd, err, &response);
        return;
    }
}

bool service_on_peer_message(struct service *s, const struct raft_message *m)
{
    uint64_t kind =
        m->context.len == CONTEXT_BYTES ? load_be64(m->context.bytes + CONTEXT_KIND) : 0;
    if (m->type == RAFT_MSG_READ_INDEX && kind == STREAM_RENEW) {
        on_stream_renewal(s, m);
    } else if (m->type == RAFT_MSG_READ_INDEX_RESP &&
               (kind == STREAM_RENEWED || kind == STREAM_NOT_FOUND)) {
        on_stream_response(s, m, kind == STREAM_RENEWED ? 0 : ERR_RPC_LEASE_NOT_FOUND);
    } else {
        return false;
    }
    return true;
}

/* ---- forwarding to the leader ---- */

/* A leader that has vanished closes no connection, so the request would wait for its timeout. */
static void check_request(struct lease_forward *fwd)
{
    struct core_status st;
    core_status(fwd->service->core, &st);
    if ((st.leader != 0 && st.leader != fwd->leader) ||
        env_mono_ms(env_of(fwd)) >= fwd->deadline_ms) {
        cancel_peer_request(fwd);
        attempt(fwd);
    } else {
        send_over_stream(fwd);
        timer_start(fwd, CHECK_INTERVAL_MS);
    }
}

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
    timer_start(fwd, CHECK_INTERVAL_MS);
    if (fwd->stream_seq > 0) {
        fwd->service->lease_stream_leader = 0;
        send_over_stream(fwd); /* it is late already, and a new connection takes round trips */
    }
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
    if (err != 0) {
        return err;
    }
    return apply_authorize_lease_write(core_apply(s->core), &identity, fwd->q.id);
}

static void authorize_and_send(struct lease_forward *fwd, const struct strv *urls, uint64_t now_ms)
{
    fwd->auth_err = check_permissions(fwd, now_ms);
    if (fwd->auth_err != 0) {
        timer_start(fwd, 0);
    } else if (fwd->q.is_renewal && fwd->stream_seq == 0 &&
               fwd->service->lease_stream_leader == fwd->leader) {
        /* A client's renewals run one after another, so they cannot each wait for a POST. */
        send_over_stream(fwd);
        timer_start(fwd, CHECK_INTERVAL_MS);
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
        fwd->leader = leader->id;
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
