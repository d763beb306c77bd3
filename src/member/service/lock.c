/* SPDX-License-Identifier: Apache-2.0
 *
 * Lock and Campaign: create a key under a prefix, then wait until it is the oldest key there
 * (client-api 2.7).
 *
 *     GRANT -> ACQUIRE -> FIND_PREDECESSOR -> [WAIT -> FIND_PREDECESSOR]* -> respond
 *                     \-> PROCLAIM -> FIND_PREDECESSOR  (the key exists)
 *
 * Each call watches only the newest key that is older than its own, so a deletion wakes one waiter.
 * A call succeeds only if one read finds its key, with the same create revision, and no older one.
 * If the client disconnects or the wait fails, its key is deleted. The same happens during ACQUIRE
 * if this call created the key, whereas etcd keeps that key until its lease expires.
 *
 * A client may repeat its call on another member, and win, before the first member notices the
 * disconnect. A call that finds its key therefore writes it again, and a key is deleted only by the
 * call that wrote it last.
 */
#include <inttypes.h>

#include "service/session.h"

enum lock_step {
    STEP_GRANT,
    STEP_ACQUIRE,
    STEP_PROCLAIM,
    STEP_FIND_PREDECESSOR,
    STEP_WAIT,
};

static const struct session_ops lock_ops;

static bool is_lock(const struct session *session)
{
    return session->ops == &lock_ops;
}

/* ---- responses ---- */

static void respond(struct session *session)
{
    struct wire_header h = service_header(session->service, session->header_rev);
    struct buf *out = service_scratch(session->service);
    wire_append_header(out, &h);
    size_t start = out->len;
    if (is_lock(session)) {
        wire_append_bytes(out, 2, buf_slice(&session->key));
    } else {
        wire_append_bytes(out, 1, session->name);
        wire_append_bytes(out, 2, buf_slice(&session->key));
        wire_append_u64(out, 3, (uint64_t)session->rev);
        wire_append_u64(out, 4, (uint64_t)session->lease);
        wire_close_message(out, start, 2);
    }
    grpc_call_finish_unary(session->call, buf_slice(out));
    session_end(session);
}

static void wait_failed(struct session *session, int err)
{
    session_release(session);
    session_fail(session, err);
}

/* ---- steps ---- */

static void acquire(struct session *session)
{
    uint64_t id = (uint64_t)session->lease;
    session->step = STEP_ACQUIRE;
    buf_append_slice(&session->key, session->name);
    buf_printf(&session->key, "/%s%" PRIx64, session->lease < 0 ? "-" : "",
               session->lease < 0 ? 0 - id : id);
    struct session_txn *t = session_txn_new(session);
    struct wire_op put = session_op_put(session),
                   get_own = session_op_get(session, buf_slice(&session->key));
    session_txn_if(t, buf_slice(&session->key), 0);
    session_txn_then(t, &put);
    session_txn_else(t, &get_own);
    if (is_lock(session)) {
        struct wire_op first = session_op_first(session);
        session_txn_then(t, &first);
        session_txn_else(t, &first);
    }
    session_txn(session, t);
}

static void find_predecessor(struct session *session)
{
    session->step = STEP_FIND_PREDECESSOR;
    struct session_txn *t = session_txn_new(session);
    struct wire_op last = session_op_last(session, session->rev - 1);
    struct wire_op own = session_op_get(session, buf_slice(&session->key));
    session_txn_then(t, &last);
    session_txn_then(t, &own);
    session_txn(session, t);
}

static void proclaim(struct session *session)
{
    session->step = STEP_PROCLAIM;
    struct session_txn *t = session_txn_new(session);
    struct wire_op put = session_op_put(session);
    session_txn_if(t, buf_slice(&session->key), session->rev);
    session_txn_then(t, &put);
    session_txn(session, t);
}

/* ---- results ---- */

static const struct wire_range_resp *range_at(const struct session_result *result, size_t i)
{
    ensure(i < result->txn->response_count && result->txn->responses[i].kind == WIRE_OP_RANGE);
    return &result->txn->responses[i].range;
}

static void on_lock_acquire_result(struct session *session, const struct session_result *result)
{
    const struct wire_range_resp *first = range_at(result, 1);
    if (first->kv_count == 0 || first->kvs[0].create_revision == session->rev) {
        respond(session);
    } else {
        find_predecessor(session);
    }
}

static void on_acquire_result(struct session *session, const struct session_result *result)
{
    const struct wire_range_resp *existing = result->txn->succeeded ? NULL : range_at(result, 0);
    ensure(existing == NULL || existing->kv_count == 1);
    session->is_queued = existing == NULL;
    session->mod_rev = result->rev;
    session->header_rev = result->rev;
    session->rev = existing == NULL ? result->rev : existing->kvs[0].create_revision;
    if (session->call == NULL) {
        session_release(session);
        session_end(session);
    } else if (existing != NULL) {
        proclaim(session);
    } else if (is_lock(session)) {
        on_lock_acquire_result(session, result);
    } else {
        find_predecessor(session);
    }
}

static void on_predecessor_result(struct session *session, const struct session_result *result)
{
    const struct wire_range_resp *last = range_at(result, 0), *own = range_at(result, 1);
    if (own->kv_count == 0 || own->kvs[0].create_revision != session->rev) {
        session_fail_text(session, is_lock(session) ? "mutex: session is expired"
                                                    : "election: session is expired");
    } else if (last->kv_count > 0) {
        session->step = STEP_WAIT;
        session->is_queued = true;
        session_watch(session, last->kvs[0].key, SLICE_LIT(""), result->rev, SESSION_DELETES);
    } else {
        /* As in etcd, Campaign keeps the header of its write. */
        session->header_rev = is_lock(session) ? result->rev : session->header_rev;
        respond(session);
    }
}

static void on_op_failed(struct session *session, int err)
{
    bool is_transient = err == ERR_RPC_LEADER_CHANGED ||
                        (err == ERR_RPC_AUTH_OLD_REVISION && session->pin.name.len > 0);
    if (session->call == NULL) {
        session_end(session);
    } else if (session->step == STEP_FIND_PREDECESSOR && is_transient) {
        find_predecessor(session);
    } else {
        wait_failed(session, err);
    }
}

static void on_result(struct session *session, const struct session_result *result)
{
    if (result->err != 0) {
        on_op_failed(session, result->err);
        return;
    }
    switch ((enum lock_step)session->step) {
    case STEP_GRANT: acquire(session); break;
    case STEP_ACQUIRE: on_acquire_result(session, result); break;
    case STEP_PROCLAIM:
        session->mod_rev = result->rev;
        if (result->txn->succeeded) {
            find_predecessor(session);
        } else {
            session_fail_text(session, is_lock(session) ? "mutex: session is expired"
                                                        : "election: not leader");
        }
        break;
    case STEP_FIND_PREDECESSOR: on_predecessor_result(session, result); break;
    case STEP_WAIT: break;
    }
}

static void on_wake(struct session *session, int err)
{
    if (err != 0) {
        wait_failed(session, err);
    } else {
        find_predecessor(session);
    }
}

static bool on_disconnect(struct session *session)
{
    session_release(session);
    return session->step == STEP_ACQUIRE;
}

static const struct session_ops lock_ops = {
    .on_result = on_result, .on_wake = on_wake, .on_disconnect = on_disconnect};
static const struct session_ops campaign_ops = {
    .on_result = on_result, .on_wake = on_wake, .on_disconnect = on_disconnect};

static void start(struct grpc_call *call, const struct session_ops *ops)
{
    struct session *session = session_begin_named(call, ops);
    if (session == NULL) {
        return;
    }
    session->value = is_lock(session) ? SLICE_LIT("") : session->value;
    session->owns_key = true;
    session->step = STEP_GRANT;
    if (!session_grant(session)) {
        acquire(session);
    }
}

void lock_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    start(call, &lock_ops);
}

void campaign_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    start(call, &campaign_ops);
}
