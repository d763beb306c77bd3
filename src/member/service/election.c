/* SPDX-License-Identifier: Apache-2.0
 *
 * v3lockpb.Lock and v3electionpb.Election (client-api 2.7): the method table, Unlock, Proclaim,
 * Resign and Leader. Lock and Campaign are in lock.c, and Observe is in election_observe.c.
 */
#include "service/session.h"
#include "wire/pb.h"
#include "wire/v3electionpb.pb-c.h"

static void respond_header(struct session *session, const struct session_result *result)
{
    struct wire_header h = service_header(session->service, result->rev);
    struct buf *out = service_scratch(session->service);
    wire_append_header(out, &h);
    grpc_call_finish_unary(session->call, buf_slice(out));
    session_end(session);
}

/* ---- Unlock ---- */

static void on_unlock_result(struct session *session, const struct session_result *result)
{
    if (result->err != 0) {
        session_fail(session, result->err);
    } else {
        respond_header(session, result);
    }
}

static const struct session_ops unlock_ops = {.on_result = on_unlock_result};

static void unlock_on_message(struct grpc_call *call, struct slice msg)
{
    struct slice key;
    struct session *session = session_begin(call, &unlock_ops, &msg);
    if (session == NULL) {
        return;
    }
    int err = service_bytes_field(msg, 1, &key);
    if (err != 0) {
        session_malformed(session, err);
    } else {
        session_delete(session, key);
    }
}

/* ---- Proclaim and Resign: conditional on the key's create revision ---- */

enum { STEP_GRANT, STEP_UPDATE };

static const struct session_ops proclaim_ops;

static void update_leader_key(struct session *session)
{
    session->step = STEP_UPDATE;
    struct session_txn *t = session_txn_new(session);
    struct wire_op op = {.kind = WIRE_OP_DELETE, .del = {.key = buf_slice(&session->key)}};
    if (session->ops == &proclaim_ops) {
        op = session_op_put(session);
    }
    session_txn_if(t, buf_slice(&session->key), session->rev);
    session_txn_then(t, &op);
    session_txn(session, t);
}

static void on_update_result(struct session *session, const struct session_result *result)
{
    if (result->err != 0) {
        session_fail(session, result->err);
    } else if (session->step == STEP_GRANT) {
        update_leader_key(session);
    } else if (session->ops == &proclaim_ops && !result->txn->succeeded) {
        session_fail_text(session, "election: not leader");
    } else {
        respond_header(session, result);
    }
}

static const struct session_ops proclaim_ops = {.on_result = on_update_result};
static const struct session_ops resign_ops = {.on_result = on_update_result};

static void update_start(struct grpc_call *call, const struct session_ops *ops)
{
    V3electionpb__ProclaimRequest r; /* a ResignRequest is the same without the value */
    struct slice msg;
    struct session *session = session_begin(call, ops, &msg);
    if (session == NULL) {
        return;
    }
    struct arena a;
    arena_init(&a, SESSION_ARENA_BYTES);
    int err =
        wire_pb_unpack_borrowed(&v3electionpb__proclaim_request__descriptor, msg, &a, &r.base);
    if (err != 0) {
        session_malformed(session, err);
    } else if (r.leader == NULL) {
        session_fail_text(session, "\"leader\" field must be provided");
    } else {
        buf_append_slice(&session->key, wire_pb_slice(r.leader->key));
        session->value = wire_pb_slice(r.value);
        session->lease = r.leader->lease;
        session->rev = r.leader->rev;
        session->step = STEP_GRANT;
        if (!session_grant(session)) {
            update_leader_key(session);
        }
    }
    arena_deinit(&a);
}

static void proclaim_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    update_start(call, &proclaim_ops);
}

static void resign_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    update_start(call, &resign_ops);
}

/* ---- Leader ---- */

static void on_leader_result(struct session *session, const struct session_result *result)
{
    if (result->err != 0) {
        session_fail(session, result->err);
        return;
    }
    ensure(result->txn->response_count == 1 && result->txn->responses[0].kind == WIRE_OP_RANGE);
    const struct wire_range_resp *first = &result->txn->responses[0].range;
    if (first->kv_count == 0) {
        session_fail_text(session, "election: no leader");
        return;
    }
    struct wire_header h = service_header(session->service, result->rev);
    struct buf *out = service_scratch(session->service);
    wire_append_header(out, &h);
    wire_append_kv(out, 2, &first->kvs[0]);
    grpc_call_finish_unary(session->call, buf_slice(out));
    session_end(session);
}

static const struct session_ops leader_ops = {.on_result = on_leader_result};

static void leader_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    struct session *session = session_begin_named(call, &leader_ops);
    if (session == NULL) {
        return;
    }
    struct session_txn *t = session_txn_new(session);
    struct wire_op first = session_op_first(session);
    session_txn_then(t, &first);
    session_txn(session, t);
}

#define LOCK "v3lockpb.Lock"
#define ELECTION "v3electionpb.Election"

static const struct grpc_method election_methods[] = {
    SERVICE_UNARY(LOCK, "Lock", lock_on_message, session_on_cancel),
    SERVICE_UNARY(LOCK, "Unlock", unlock_on_message, session_on_cancel),
    SERVICE_UNARY(ELECTION, "Campaign", campaign_on_message, session_on_cancel),
    SERVICE_UNARY(ELECTION, "Proclaim", proclaim_on_message, session_on_cancel),
    SERVICE_UNARY(ELECTION, "Leader", leader_on_message, session_on_cancel),
    {.service = ELECTION,
     .name = "Observe",
     .kind = GRPC_KIND_SERVER_STREAM,
     .on_start = service_on_start,
     .on_message = observe_on_message,
     .on_cancel = session_on_cancel,
     .on_writable = session_on_writable},
    SERVICE_UNARY(ELECTION, "Resign", resign_on_message, session_on_cancel),
};

void election_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, election_methods, ARRAY_LEN(election_methods), s);
}
