/* SPDX-License-Identifier: Apache-2.0
 *
 * State and responses of one in-flight call, shared by all gRPC handlers.
 */
#include "base/pool.h"
#include "http/client_quota.h"
#include "service/internal.h"

/* ---- calls ---- */

static void call_free(struct service_call *sc)
{
    buf_deinit(&sc->response);
    buf_deinit(&sc->credentials);
    strv_deinit(&sc->urls);
    if (sc->has_arena) {
        arena_deinit(&sc->arena);
    }
    pool_free(sc->service->pool, sc);
}

void calls_destroy(struct service *s)
{
    while (s->free_calls != NULL) {
        struct service_call *sc = s->free_calls;
        s->free_calls = sc->next_free;
        call_free(sc);
    }
}

static void notify_if_drained(struct service *s)
{
    void (*on_ended)(void *arg) = s->on_ended;
    if (on_ended != NULL && s->jobs_in_flight == 0 && s->open_calls == 0) {
        s->on_ended = NULL;
        on_ended(s->ended_arg);
    }
}

static void on_core_reply(struct core_request *r)
{
    struct service_call *sc = container_of(r, struct service_call, req);
    if (sc->call != NULL || sc->owner != NULL) {
        sc->on_reply(sc);
        return;
    }
    /* The client has disconnected, so only release the resources of the reply. */
    if (mvcc_plan_is_open(&sc->plan)) {
        mvcc_plan_end(&sc->plan);
    } else if (r->err == 0 && r->kind == CORE_VIEW) {
        backend_view_release(sc->view.view);
    }
    service_call_end(sc);
}

void service_call_set_kind(struct service_call *sc, enum core_kind kind)
{
    core_request_init(&sc->req, kind);
    sc->req.on_reply = on_core_reply;
    if (kind == CORE_PROPOSE) {
        sc->proposal.response = &sc->response;
    } else if (kind == CORE_TXN_READ) {
        sc->read.response = &sc->response;
    }
}

struct service_call *service_call_begin(struct service *s, struct grpc_call *call,
                                        enum core_kind kind,
                                        void (*on_reply)(struct service_call *sc))
{
    struct service_call *sc = s->free_calls;
    s->calls_started++;
    s->open_calls++;
    if (sc != NULL) {
        s->free_calls = sc->next_free;
        s->free_count--;
    } else {
        sc = pool_zalloc(s->pool, sizeof(*sc));
        ensure(sc != NULL);
    }
    service_call_set_kind(sc, kind);
    sc->service = s;
    sc->call = call;
    sc->msg = NULL;
    sc->on_reply = on_reply;
    sc->check_cost = NULL;
    sc->needs_read_index = false;
    sc->pin = NULL;
    sc->is_canceled = false;
    sc->owner = NULL;
    sc->method_data = 0;
    buf_clear(&sc->response);
    if (call != NULL) {
        *(struct service_call **)grpc_call_user(call) = sc;
    }
    return sc;
}

static void call_recycle(struct service *s, struct service_call *sc)
{
    if (HAS_ASAN || s->free_count >= SERVICE_POOL_MAX) {
        call_free(sc);
        return;
    }
    if (sc->response.cap > SERVICE_BUF_KEEP_BYTES) {
        buf_deinit(&sc->response);
    }
    if (sc->credentials.cap > SERVICE_BUF_KEEP_BYTES) {
        buf_deinit(&sc->credentials);
    }
    sc->next_free = s->free_calls;
    s->free_calls = sc;
    s->free_count++;
}

void service_call_arena_reset(struct service_call *sc)
{
    if (sc->arena.used > SERVICE_ARENA_BYTES) {
        arena_deinit(&sc->arena); /* a reset keeps the first block, which may be megabytes */
    } else {
        arena_reset(&sc->arena);
    }
}

bool service_exceeds_share(const struct grpc_call *call, size_t used, size_t bound)
{
    return used >= bound &&
           client_quota_exceeds_fair_share(grpc_call_quota(call), CLIENT_QUOTA_STREAMS, bound);
}

bool service_is_anonymous_burst(struct grpc_call *call)
{
    const struct service *s = grpc_call_service(call);
    const struct client_quota *share = grpc_call_quota(call);
    return share != NULL && !share->is_user && share->used[CLIENT_QUOTA_STREAMS] > 1 &&
           core_auth_is_enabled(s->core) && service_user(call).len == 0;
}

/* Fair shares alone do not keep the reserve free: each new connection or address brings a share. */
bool service_exceeds_queue_share(const struct service *s, struct grpc_call *call)
{
    return call != NULL && core_is_overloaded(s->core) &&
           (service_is_anonymous_burst(call) ||
            client_quota_exceeds_fair_share(grpc_call_quota(call), CLIENT_QUOTA_STREAMS,
                                            CORE_FAIR_SHARE_THRESHOLD));
}

void service_call_end(struct service_call *sc)
{
    struct service *s = sc->service;
    ensure(s->open_calls > 0);
    rcbuf_unref(sc->msg);
    sc->msg = NULL;
    strv_deinit(&sc->urls);
    if (sc->has_arena) {
        service_call_arena_reset(sc);
    }
    call_recycle(s, sc);
    s->open_calls--;
    notify_if_drained(s);
}

struct slice service_call_retain_message(struct service_call *sc, struct slice msg)
{
    (void)msg;
    sc->msg = grpc_call_take_message(sc->call);
    return rcbuf_slice(sc->msg);
}

void service_job_start(struct service *s, struct env_job *job)
{
    struct env_exec *exec = driver_env(s->driver)->exec;
    s->jobs_in_flight++;
    exec->ops->submit(exec, ENV_THREAD_WORKER, job);
}

void service_job_end(struct service *s)
{
    s->jobs_in_flight--;
    notify_if_drained(s);
}

void service_drain(struct service *s, void (*on_ended)(void *arg), void *arg)
{
    s->on_ended = on_ended;
    s->ended_arg = arg;
    notify_if_drained(s);
}

static void report_proposal(struct grpc_call *call, const struct core_request *r, uint64_t id)
{
    const struct service_options *o = &((const struct service *)grpc_call_service(call))->o;
    if (o->on_proposal != NULL && (r->kind == CORE_PROPOSE || r->kind == CORE_CONF_CHANGE)) {
        o->on_proposal(o->observer_arg, call, id);
    }
}

void service_report_proposal(struct grpc_call *call, const struct core_request *r)
{
    if (call != NULL && r->id != 0 && r->err == 0) {
        report_proposal(call, r, r->id);
    }
}

void service_call_submit(struct service_call *sc)
{
    const struct client_quota *share = sc->call != NULL ? grpc_call_quota(sc->call) : NULL;
    sc->req.client = (uintptr_t)share;
    if (core_is_overloaded(sc->service->core)) {
        sc->req.is_over_fair_share = service_exceeds_queue_share(sc->service, sc->call);
    }
    driver_submit(sc->service->driver, &sc->req);
    service_report_proposal(sc->call, &sc->req);
}

void service_on_cancel(struct grpc_call *call, int err)
{
    (void)err;
    struct service_call *sc = *(struct service_call **)grpc_call_user(call);
    if (sc != NULL) {
        if (sc->req.proposed_term == 0) {
            report_proposal(call, &sc->req, 0);
        }
        sc->call = NULL;
        driver_cancel(sc->service->driver, &sc->req);
    }
}

const struct service_call *service_call_of(struct grpc_call *call)
{
    return grpc_call_method(call)->on_cancel == service_on_cancel
               ? *(struct service_call **)grpc_call_user(call)
               : NULL;
}

bool service_outcome(struct grpc_call *call, struct service_outcome *out)
{
    const struct service_call *sc = service_call_of(call);
    uint64_t is_success = 0;
    if (sc == NULL || sc->req.header_rev == 0) {
        return false;
    }
    bool is_txn = strcmp(grpc_call_method(call)->name, "Txn") == 0;
    int err = is_txn ? service_varint_field(buf_slice(&sc->response), 2, &is_success) : 0;
    *out = (struct service_outcome){.revision = sc->req.header_rev,
                                    .has_branch = is_txn && err == 0,
                                    .is_success = is_success != 0};
    return true;
}

struct service_progress service_call_progress(struct grpc_call *call)
{
    const struct service_call *sc = service_call_of(call);
    return sc == NULL ? (struct service_progress){0}
                      : (struct service_progress){sc->req.log_index, sc->req.read_start_ms};
}

void service_report_range(struct grpc_call *call, struct slice key, struct slice end,
                          const char *rejection)
{
    const struct service_options *o = &((const struct service *)grpc_call_service(call))->o;
    if (o->on_range != NULL) {
        o->on_range(o->observer_arg, call, key, end, rejection);
    }
}

/* etcd 3.5 returns UNAVAILABLE for these errors, and later versions return FAILED_PRECONDITION. */
static bool is_unavailable_in_3_5(int err)
{
    return err == ERR_RPC_NOT_CAPABLE || err == ERR_RPC_NOT_SUPPORTED_FOR_LEARNER ||
           err == ERR_RPC_DOWNGRADE_NO_CLUSTER_VERSION;
}

void service_reject_at_version(enum compat_version compat_version, struct grpc_call *call, int err)
{
    if (is_unavailable_in_3_5(err) && compat_version == COMPAT_3_5) {
        grpc_call_fail_code(call, GRPC_UNAVAILABLE, err_text(err));
    } else {
        grpc_call_fail(call, err, NULL);
    }
}

void service_reject(struct grpc_call *call, int err)
{
    const struct service *s = grpc_call_service(call);
    if (err == ERR_RPC_STANDBY_WRITE) {
        struct buf text = BUF_INIT;
        buf_printf(&text, "%s, %s", err_text(err), s->o.standby_source);
        grpc_call_fail(call, err, buf_cstr(&text));
        buf_deinit(&text);
        return;
    }
    service_reject_at_version(core_compat_version(s->core), call, err);
}

void service_reject_malformed(struct grpc_call *call, int err)
{
    (void)err;
    /* The end of Go's message depends on where its decoder failed. Clients check only the code. */
    grpc_call_fail_code(
        call, GRPC_INTERNAL,
        "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data");
}

int service_varint_field(struct slice msg, uint32_t field, uint64_t *out)
{
    struct wire_scan s;
    uint64_t n = 0;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.field == field && s.type == WIRE_VARINT) {
            n = s.number;
        }
    }
    if (s.err == 0) {
        *out = n;
    }
    return s.err;
}

int service_bytes_field(struct slice msg, uint32_t field, struct slice *out)
{
    struct wire_scan s;
    struct slice text = SLICE_LIT("");
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.field == field && s.type == WIRE_LEN) {
            text = s.bytes;
        }
    }
    if (s.err == 0) {
        *out = text;
    }
    return s.err;
}

/* ---- responses ---- */

struct wire_header service_header(const struct service *s, int64_t rev)
{
    return (struct wire_header){
        .cluster_id = core_cluster_id(s->core),
        .member_id = core_member_id(s->core),
        .revision = rev,
        .raft_term = core_term(s->core),
    };
}

struct slice service_storage_version(const struct service *s, char text[SEMVER_TEXT_MAX])
{
    struct semver v = core_storage_version(s->core);
    if (semver_is_none(v) || v.minor < COMPAT_3_6) {
        return SLICE_NULL;
    }
    semver_format(v, text);
    return slice_cstr(text);
}

const struct compat_rules *service_rules(const struct service *s)
{
    return compat_rules(core_compat_version(s->core));
}

struct buf *service_scratch(struct service *s)
{
    if (s->scratch.cap > 4 * SERVICE_INLINE_BYTES) {
        buf_deinit(&s->scratch);
    }
    buf_clear(&s->scratch);
    return &s->scratch;
}

/* Sends by reference, to avoid a third copy. */
static void respond_large(struct service_call *sc, struct slice header)
{
    struct rcbuf *message = rcbuf_create(header.len + sc->response.len);
    memcpy(message->data, header.data, header.len);
    memcpy(message->data + header.len, sc->response.data, sc->response.len);
    message->len = header.len + sc->response.len;
    buf_deinit(&sc->response);
    grpc_call_finish_unary_rc(sc->call, message);
}

void service_respond_rc(struct grpc_call *call, const struct buf *head, struct rcbuf *rest)
{
    if (rest == NULL) {
        grpc_call_finish_unary(call, buf_slice(head));
        return;
    }
    if (rest->len > GRPC_RESPONSE_SMALL && grpc_call_is_over_response_quota(call)) {
        service_reject(call, ERR_RPC_TOO_MANY_REQUESTS);
        return;
    }
    const struct grpc_part parts[] = {{buf_slice(head), NULL},
                                      {rcbuf_slice(rest), rcbuf_ref(rest)}};
    grpc_call_send_parts(call, parts, ARRAY_LEN(parts));
    grpc_call_finish(call);
}

void service_respond(struct service_call *sc)
{
    struct service *s = sc->service;
    if (sc->req.err != 0) {
        service_reject(sc->call, sc->req.err);
    } else {
        struct wire_header h = service_header(s, sc->req.header_rev);
        struct buf *out = service_scratch(s);
        wire_append_header(out, &h);
        if (sc->response.len > SERVICE_BUF_KEEP_BYTES) {
            respond_large(sc, buf_slice(out));
        } else {
            buf_append_slice(out, buf_slice(&sc->response));
            grpc_call_finish_unary(sc->call, buf_slice(out));
        }
    }
    service_call_end(sc);
}

void service_respond_empty(struct service_call *sc)
{
    if (sc->req.err != 0) {
        service_reject(sc->call, sc->req.err);
    } else {
        grpc_call_finish_unary(sc->call, SLICE_NULL);
    }
    service_call_end(sc);
}

/* ---- health probes ---- */

struct probe {
    struct core_read read;
    struct wire_range_req range;
    struct mvcc_plan plan;
    void (*on_done)(void *arg, int err);
    void *arg;
};

static void on_probe_reply(struct core_request *r)
{
    struct probe *p = container_of(r, struct probe, read.req);
    if (r->err == 0) {
        mvcc_plan_end(&p->plan);
    }
    p->on_done(p->arg, r->err);
    mem_free(p);
}

void service_probe(struct service *s, bool is_serializable, void (*on_done)(void *arg, int err),
                   void *arg)
{
    if (s->fence_err != 0 &&
        is_serializable) { /* /livez must pass: a restart would destroy the data */
        on_done(arg, 0);
        return;
    }
    struct probe *p = mem_zalloc(sizeof(*p));
    core_request_init(&p->read.req, CORE_RANGE);
    p->range = (struct wire_range_req){
        .key = SLICE_LIT("\0"), .limit = 1, .keys_only = true, .serializable = is_serializable};
    p->read.range = &p->range;
    p->read.plan = &p->plan;
    p->read.is_serializable = is_serializable;
    p->read.req.is_liveness_probe = is_serializable;
    p->read.req.on_reply = on_probe_reply;
    p->on_done = on_done;
    p->arg = arg;
    driver_submit(s->driver, &p->read.req);
}
