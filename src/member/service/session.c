/* SPDX-License-Identifier: Apache-2.0 */
#include "service/session.h"

#include "base/limits.h"
#include "wire/pb.h"
#include "wire/v3electionpb.pb-c.h"

enum { OPERAND_CREATE_REVISION = 5, OPERAND_MOD_REVISION = 6 }; /* field numbers in Compare */

struct sessions {
    struct list all;
    struct list woken;
    size_t count;
    bool is_deferred;
};

static struct watchable_store *hub_of(const struct session *session)
{
    return driver_watch_hub(session->service->driver);
}

static void on_recheck(struct recheck *r, size_t *budget);

/* ---- lifecycle ---- */

static struct session **slot_of(struct grpc_call *call)
{
    return (struct session **)grpc_call_user(call) + 1; /* service_call_begin uses slot 0 */
}

struct session *session_begin(struct grpc_call *call, const struct session_ops *ops,
                              struct slice *msg)
{
    struct service *s = grpc_call_service(call);
    size_t count = s->sessions->count;
    enum { ANONYMOUS_MAX = 4096 }; /* without a quorum, each holds 7 KiB until it is rejected */
    if (count >= LIMIT_SESSIONS || service_exceeds_share(call, count, LIMIT_SESSIONS / 2) ||
        (count >= ANONYMOUS_MAX && service_is_anonymous_burst(call))) {
        service_reject(call, ERR_RPC_TOO_MANY_REQUESTS);
        return NULL;
    }
    struct session *session = mem_zalloc(sizeof(*session));
    session->ops = ops;
    session->service = s;
    session->call = call;
    session->msg = grpc_call_take_message(call);
    list_node_init(&session->in_woken);
    recheck_init(&session->recheck, on_recheck);
    list_push_back(&s->sessions->all, &session->node);
    s->sessions->count++;
    *slot_of(call) = session;
    *msg = rcbuf_slice(session->msg);
    return session;
}

struct session *session_begin_named(struct grpc_call *call, const struct session_ops *ops)
{
    /* The fields of LockRequest and LeaderRequest are the first ones of CampaignRequest. */
    V3electionpb__CampaignRequest r;
    struct slice msg;
    struct session *session = session_begin(call, ops, &msg);
    if (session == NULL) {
        return NULL;
    }
    struct arena a;
    arena_init(&a, SESSION_ARENA_BYTES);
    int err =
        wire_pb_unpack_borrowed(&v3electionpb__campaign_request__descriptor, msg, &a, &r.base);
    arena_deinit(&a);
    if (err != 0) {
        session_malformed(session, err);
        return NULL;
    }
    session->name = wire_pb_slice(r.name);
    session->lease = r.lease;
    session->value = wire_pb_slice(r.value);
    return session;
}

static void unwatch(struct session *session)
{
    list_remove(&session->in_woken);
    list_remove(&session->recheck.node);
    if (session->is_watching) {
        session->is_watching = false;
        watcher_remove(hub_of(session), &session->watcher);
    }
}

void session_end(struct session *session)
{
    ensure(session->op == NULL);
    require_leader_remove(&session->leader);
    unwatch(session);
    buf_deinit(&session->pin.name);
    list_remove(&session->node);
    session->service->sessions->count--;
    rcbuf_unref(session->msg);
    buf_deinit(&session->key);
    mem_free(session);
}

/* Cancels the in-flight operation. Its reply then only frees it. */
static void op_detach(struct session *session)
{
    struct service_call *sc = session->op;
    if (sc != NULL) {
        session->op = NULL;
        sc->owner = NULL;
        sc->call = NULL;
        driver_cancel(session->service->driver, &sc->req);
    }
}

void session_on_cancel(struct grpc_call *call, int err)
{
    struct session *session = *slot_of(call);
    (void)err;
    if (session == NULL) {
        return;
    }
    unwatch(session);
    bool keeps_op = session->ops->on_disconnect != NULL && session->ops->on_disconnect(session);
    session->call = NULL;
    if (keeps_op) {
        session->op->call = NULL;
        return;
    }
    op_detach(session);
    session_end(session);
}

void session_fail_text(struct session *session, const char *text)
{
    grpc_call_fail_code(session->call, GRPC_UNKNOWN, text);
    session_end(session);
}

void session_fail(struct session *session, int err)
{
    if (err == ERR_RPC_CONTEXT_DEADLINE || err == ERR_RPC_CONTEXT_CANCELED) {
        service_reject(session->call, err);
        session_end(session);
    } else {
        session_fail_text(session, err_text(err));
    }
}

void session_malformed(struct session *session, int err)
{
    service_reject_malformed(session->call, err);
    session_end(session);
}

/* ---- operations ---- */

static bool is_txn(const struct service_call *sc)
{
    return sc->req.kind == CORE_TXN_READ ||
           (sc->req.kind == CORE_PROPOSE && sc->proposal.which == WIRE_INTERNAL_TXN);
}

static void on_op_reply(struct service_call *sc)
{
    struct session *session = sc->owner;
    struct session_result result = {.err = sc->req.err, .rev = sc->req.header_rev};
    struct wire_txn_resp resp;
    if (result.err == 0 && is_txn(sc)) {
        bool is_decoded = wire_txn_resp_decode(buf_slice(&sc->response), &sc->arena, &resp) == 0;
        result.txn = is_decoded ? &resp : NULL;
        result.err = is_decoded ? 0 : ERR_RPC_INTERNAL;
    }
    session->op = NULL;
    session->ops->on_result(session, &result);
    service_call_end(sc);
}

static struct service_call *op_begin(struct session *session)
{
    ensure(session->op == NULL);
    struct service_call *sc =
        service_call_begin(session->service, session->call, CORE_PROPOSE, on_op_reply);
    if (!sc->has_arena) {
        arena_init(&sc->arena, SERVICE_ARENA_BYTES);
        sc->has_arena = true;
    }
    sc->owner = session;
    sc->pin = &session->pin;
    return session->op = sc;
}

/* Completes the operation with an error, without submitting it. */
static void op_reject(struct session *session, int err)
{
    struct service_call *sc = session->op;
    sc->req.err = err;
    on_op_reply(sc);
}

static void op_propose(struct session *session, uint32_t which, struct slice body, uint64_t cost)
{
    session->op->proposal.which = which;
    session->op->proposal.body = body;
    session->op->proposal.quota_cost = cost;
    service_call_propose(session->op);
}

struct session_txn *session_txn_new(struct session *session)
{
    struct session_txn *t = arena_zalloc(&op_begin(session)->arena, sizeof(*t));
    t->req.success = t->success;
    t->req.failure = t->failure;
    t->req.compares = &t->compare;
    return t;
}

static struct wire_compare created_at(struct slice key, int64_t rev)
{
    return (struct wire_compare){.result = WIRE_EQUAL,
                                 .target = WIRE_COMPARE_CREATE,
                                 .key = key,
                                 .operand_field = OPERAND_CREATE_REVISION,
                                 .number = rev};
}

void session_txn_if(struct session_txn *t, struct slice key, int64_t rev)
{
    t->compare = created_at(key, rev);
    t->req.compare_count = 1;
}

void session_txn_then(struct session_txn *t, const struct wire_op *op)
{
    ensure(t->req.success_count < ARRAY_LEN(t->success));
    t->success[t->req.success_count++] = *op;
}

void session_txn_else(struct session_txn *t, const struct wire_op *op)
{
    ensure(t->req.failure_count < ARRAY_LEN(t->failure));
    t->failure[t->req.failure_count++] = *op;
}

void session_txn(struct session *session, struct session_txn *t)
{
    const struct service *s = session->service;
    uint64_t cost = apply_txn_cost(&t->req);
    int err = mvcc_txn_validate(&t->req, service_rules(s), s->o.txn_ops_max, &session->op->arena);
    if (err == 0 && mvcc_txn_is_read_only(&t->req)) {
        service_call_set_kind(session->op, CORE_TXN_READ);
        session->op->read.txn = &t->req;
        service_call_read(session->op);
    } else {
        struct buf body = BUF_INIT;
        wire_txn_req_encode(&body, &t->req);
        session->op->txn = t->req;
        session->op->proposal.reject_err = err;
        op_propose(session, WIRE_INTERNAL_TXN, buf_slice(&body), cost);
        buf_deinit(&body);
    }
}

bool session_grant(struct session *session)
{
    if (session->lease != 0) {
        return false;
    }
    op_begin(session);
    int err = service_check_access(session->call, SERVICE_ANY_USER);
    if (err != 0) {
        op_reject(session, err);
        return true;
    }
    struct buf body = BUF_INIT;
    session->lease = service_new_lease_id(session->service);
    wire_append_u64(&body, 1, SESSION_TTL_S);
    wire_append_u64(&body, 2, (uint64_t)session->lease);
    op_propose(session, WIRE_INTERNAL_LEASE_GRANT, buf_slice(&body), APPLY_GRANT_COST);
    buf_deinit(&body);
    return true;
}

void session_delete(struct session *session, struct slice key)
{
    const struct wire_delete_req del = {.key = key};
    op_begin(session);
    int err = mvcc_delete_validate(&del);
    if (err != 0) {
        op_reject(session, err);
        return;
    }
    struct buf body = BUF_INIT;
    wire_delete_req_encode(&body, &del);
    op_propose(session, WIRE_INTERNAL_DELETE_RANGE, buf_slice(&body), 0);
    buf_deinit(&body);
}

/* ---- building operations ---- */

void session_prefix(struct session *session, struct slice *key, struct slice *end)
{
    size_t len = session->name.len + 1;
    uint8_t *bytes = arena_alloc(&session->op->arena, 2 * len);
    if (session->name.len > 0) {
        memcpy(bytes, session->name.data, session->name.len);
    }
    bytes[session->name.len] = '/';
    *key = slice_make(bytes, len);
    *end = wire_prefix_end(*key, bytes + len);
}

struct wire_op session_op_get(struct session *session, struct slice key)
{
    const char *bytes = arena_strndup(&session->op->arena, key.data, key.len);
    return (struct wire_op){.kind = WIRE_OP_RANGE, .range = {.key = slice_make(bytes, key.len)}};
}

struct wire_op session_op_put(const struct session *session)
{
    return (struct wire_op){
        .kind = WIRE_OP_PUT,
        .put = {.key = buf_slice(&session->key), .value = session->value, .lease = session->lease}};
}

static struct wire_op get_one(struct session *session, int32_t order, int64_t rev_max)
{
    struct wire_op op = {.kind = WIRE_OP_RANGE,
                         .range = {.limit = 1,
                                   .sort_order = order,
                                   .sort_target = WIRE_SORT_CREATE,
                                   .max_create_revision = rev_max}};
    session_prefix(session, &op.range.key, &op.range.range_end);
    return op;
}

struct wire_op session_op_first(struct session *session)
{
    return get_one(session, WIRE_SORT_ASCEND, 0);
}

struct wire_op session_op_last(struct session *session, int64_t rev_max)
{
    return get_one(session, WIRE_SORT_DESCEND, rev_max);
}

/* ---- releasing ---- */

/* The call has no owner, so its reply only frees it (call.c). */
void session_release(struct session *session)
{
    if (!session->is_queued) {
        return; /* an earlier call may have won with this key */
    }
    struct service_call *sc =
        service_call_begin(session->service, session->call, CORE_PROPOSE, NULL);
    struct buf body = BUF_INIT;
    struct wire_compare compare = {.result = WIRE_EQUAL,
                                   .target = WIRE_COMPARE_MOD,
                                   .key = buf_slice(&session->key),
                                   .operand_field = OPERAND_MOD_REVISION,
                                   .number = session->mod_rev};
    struct wire_op op = {.kind = WIRE_OP_DELETE, .del = {.key = buf_slice(&session->key)}};
    const struct wire_txn_req txn = {
        .compares = &compare, .compare_count = 1, .success = &op, .success_count = 1};
    wire_txn_req_encode(&body, &txn);
    sc->proposal.which = WIRE_INTERNAL_TXN;
    sc->proposal.body = buf_slice(&body);
    if (core_auth_is_enabled(session->service->core)) {
        sc->proposal.username = SLICE_LIT(AUTH_ROOT);
        sc->proposal.auth_revision = UINT64_MAX; /* further changes of users must not reject it */
    }
    service_call_submit(sc);
    sc->call = NULL;
    buf_deinit(&body);
}

/* ---- waiting ---- */

static void on_woken(void *arg)
{
    struct sessions *sessions = ((struct service *)arg)->sessions;
    sessions->is_deferred = false;
    while (!list_is_empty(&sessions->woken)) {
        struct session *session =
            LIST_ENTRY(list_first(&sessions->woken), struct session, in_woken);
        unwatch(session);
        session->ops->on_wake(session, session->wake_err);
    }
}

static void wake(struct session *session, int err)
{
    struct sessions *sessions = session->service->sessions;
    session->wake_err = err;
    list_push_back(&sessions->woken, &session->in_woken);
    if (!sessions->is_deferred) {
        struct env_exec *exec = driver_env(session->service->driver)->exec;
        sessions->is_deferred = true;
        exec->ops->defer(exec, on_woken, session->service);
    }
}

/* Ends the wait if the caller has lost its permission. */
static void authorize_wait(struct session *session)
{
    struct service *s = session->service;
    struct auth_info identity;
    recheck_mark_current(s, &session->recheck);
    int err = service_identify_pinned(session->call, &session->pin, &identity);
    if (err == 0) {
        err = service_check_watcher(s, &identity, &session->watcher);
    }
    if (err == 0 && session->owns_key) {
        err = core_auth_check_write(s->core, &identity, buf_slice(&session->key));
    }
    if (err != 0 && !list_node_is_linked(&session->in_woken)) {
        wake(session, err);
    }
}

static void on_recheck(struct recheck *r, size_t *budget)
{
    (void)budget;
    authorize_wait(container_of(r, struct session, recheck));
}

static bool on_deliver(struct watcher *w, const struct watch_delivery *d)
{
    struct session *session = container_of(w, struct session, watcher);
    if (session->recheck.epoch != session->service->rechecks.epoch) {
        authorize_wait(session);
    }
    if (list_node_is_linked(&session->in_woken)) {
        return true;
    }
    if (session->ops->on_events == NULL) {
        wake(session, 0);
    } else if (!grpc_call_can_send(session->call)) {
        return false;
    } else if (session->ops->on_events(session, d)) {
        wake(session, 0);
    }
    return true;
}

static void on_canceled(struct watcher *w, int64_t resume_rev, int cause)
{
    struct session *session = container_of(w, struct session, watcher);
    (void)resume_rev;
    if (!list_node_is_linked(&session->in_woken)) {
        wake(session, cause);
    }
}

static const struct watch_stream_ops stream_ops = {on_deliver, on_canceled};

void session_watch(struct session *session, struct slice key, struct slice end, int64_t rev,
                   unsigned events)
{
    struct watchable_store *hub = hub_of(session);
    if (watchable_watcher_count(hub) >= LIMIT_WATCHES) {
        wake(session, ERR_RPC_TOO_MANY_REQUESTS);
        return;
    }
    watch_stream_init(&session->stream, &stream_ops);
    session->watcher = (struct watcher){.no_put = (events & SESSION_PUTS) == 0,
                                        .no_delete = (events & SESSION_DELETES) == 0};
    watcher_add(hub, &session->stream, &session->watcher, key, end, rev);
    session->is_watching = true;
    authorize_wait(session);
    if (!session->watcher.is_synced) {
        driver_watch_kick(session->service->driver);
    }
}

void session_on_writable(struct grpc_call *call)
{
    struct session *session = *slot_of(call);
    if (session != NULL && session->is_watching && session->stream.is_blocked) {
        watch_stream_unblock(hub_of(session), &session->stream);
        driver_watch_kick(session->service->driver);
    }
}

/* ---- all sessions ---- */

static void end_with(struct session *session, int err)
{
    service_reject(session->call, err);
    op_detach(session);
    session_end(session);
}

static void on_leader_lost(struct require_leader *w)
{
    end_with(container_of(w, struct session, leader), ERR_RPC_NO_LEADER);
}

void session_require_leader(struct session *session)
{
    require_leader_add(session->service, session->call, &session->leader, on_leader_lost);
}

void sessions_create(struct service *s)
{
    s->sessions = mem_zalloc(sizeof(*s->sessions));
    list_init(&s->sessions->all);
    list_init(&s->sessions->woken);
}

void sessions_stop(struct service *s)
{
    LIST_FOREACH (&s->sessions->all, n) {
        struct session *session = LIST_ENTRY(n, struct session, node);
        if (session->call != NULL) { /* otherwise the reply to its last operation ends it */
            end_with(session, ERR_RPC_STOPPED);
        }
    }
}

void sessions_destroy(struct service *s)
{
    ensure(list_is_empty(&s->sessions->all));
    mem_free(s->sessions);
}
