/* SPDX-License-Identifier: Apache-2.0
 *
 * Election.Observe: streams the values of the current leader and of its successors (client-api
 * 2.7).
 *
 *     FIRST: read the oldest key and send it -> KEY; if there is none -> NEXT
 *     NEXT:  send the first put under the prefix -> KEY
 *     KEY:   send each put of that key; on its deletion -> FIRST
 *
 * As in etcd, an error ends the stream with status OK. The loss of a permission fails it.
 */
#include "service/session.h"
#include "wire/watch.h"

enum observe_step { OBSERVE_FIRST, OBSERVE_NEXT, OBSERVE_KEY };

enum { EVENT_TYPE = 1, EVENT_KV = 2 };

/* Sends LeaderResponse{1: header, 2: kv}. */
static void send_leader(struct session *session, int64_t rev, struct slice kv)
{
    struct wire_header h = service_header(session->service, rev);
    struct buf *out = service_scratch(session->service);
    wire_append_header(out, &h);
    wire_append_message(out, 2, kv);
    grpc_call_send(session->call, buf_slice(out));
}

static void read_leader(struct session *session)
{
    session->step = OBSERVE_FIRST;
    struct session_txn *t = session_txn_new(session);
    struct wire_op first = session_op_first(session);
    session_txn_then(t, &first);
    session_txn(session, t);
}

static void watch_key(struct session *session)
{
    session->step = OBSERVE_KEY;
    session_watch(session, buf_slice(&session->key), SLICE_LIT(""), session->rev + 1,
                  SESSION_PUTS | SESSION_DELETES);
}

static void watch_prefix(struct session *session, int64_t rev)
{
    struct buf prefix = BUF_INIT;
    uint8_t *end = mem_alloc(session->name.len + 1);
    session->step = OBSERVE_NEXT;
    buf_append_slice(&prefix, session->name);
    buf_append_byte(&prefix, '/');
    session_watch(session, buf_slice(&prefix), wire_prefix_end(buf_slice(&prefix), end), rev,
                  SESSION_PUTS);
    buf_deinit(&prefix);
    mem_free(end);
}

static void on_result(struct session *session, const struct session_result *result)
{
    if (result->err != 0) {
        grpc_call_finish(session->call);
        session_end(session);
        return;
    }
    ensure(result->txn->response_count == 1 && result->txn->responses[0].kind == WIRE_OP_RANGE);
    const struct wire_range_resp *first = &result->txn->responses[0].range;
    if (first->kv_count == 0) {
        watch_prefix(session, result->rev);
        return;
    }
    struct buf kv = BUF_INIT;
    uint8_t *bytes = buf_extend(&kv, wire_kv_size(&first->kvs[0]));
    wire_kv_encode(&first->kvs[0], bytes);
    send_leader(session, result->rev, buf_slice(&kv));
    buf_deinit(&kv);
    buf_clear(&session->key);
    buf_append_slice(&session->key, first->kvs[0].key);
    session->rev = result->rev;
    watch_key(session);
}

static void on_wake(struct session *session, int err)
{
    if (err == ERR_RPC_COMPACTED || err == ERR_RPC_TOO_MANY_REQUESTS) {
        grpc_call_finish(session->call);
        session_end(session);
    } else if (err != 0) {
        session_fail(session, err);
    } else if (session->step == OBSERVE_NEXT) {
        watch_key(session);
    } else {
        read_leader(session);
    }
}

/* Extracts the KeyValue from a shared event, which includes its tag and length. Returns true for a
 * put. */
static bool event_decode(const struct rcbuf *event, struct slice *kv)
{
    struct wire_scan outer, s;
    bool is_put = true;
    wire_scan_init(&outer, rcbuf_slice(event));
    ensure(wire_scan_next(&outer) && outer.field == WIRE_WATCH_EVENTS);
    for (wire_scan_init(&s, outer.bytes); wire_scan_next(&s);) {
        if (s.field == EVENT_TYPE) {
            is_put = s.number == WIRE_EVENT_PUT;
        } else if (s.field == EVENT_KV) {
            *kv = s.bytes;
        }
    }
    ensure(s.err == 0);
    return is_put;
}

static bool on_events(struct session *session, const struct watch_delivery *d)
{
    for (size_t i = 0; i < d->count; i++) {
        struct slice bytes = SLICE_LIT("");
        struct wire_kv kv;
        bool is_put = event_decode(d->events[i], &bytes);
        if (session->step == OBSERVE_KEY && is_put) {
            send_leader(session, d->header_rev, bytes);
            continue;
        }
        if (session->step == OBSERVE_NEXT) {
            int err = wire_kv_decode(bytes, &kv);
            ensure(err == 0);
            send_leader(session, kv.mod_revision, bytes);
            buf_clear(&session->key);
            buf_append_slice(&session->key, kv.key);
            session->rev = kv.mod_revision;
        }
        return true;
    }
    return false;
}

static const struct session_ops observe_ops = {
    .on_result = on_result, .on_wake = on_wake, .on_events = on_events};

void observe_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    struct session *session = session_begin_named(call, &observe_ops);
    if (session == NULL) {
        return;
    }
    session_require_leader(session);
    read_leader(session);
}
