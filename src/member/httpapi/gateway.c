/* SPDX-License-Identifier: Apache-2.0 */
#include "httpapi/gateway.h"

#include "base/limits.h"
#include "base/trim.h"
#include "httpapi/grpc_mapping.h"
#include "httpapi/json_out.h"
#include "httpapi/json_scan.h"
#include "httpapi/path.h"
#include "httpapi/websocket.h"
#include "httpapi/websocket_handshake.h"

enum {
    UNCHUNKED_BYTES_MAX = 2048, /* larger responses are chunked, as in Go */
    /* A WebSocket message is fragmented only if it is incomplete at this size. That happens only to
     * ranges. A watch response arrives whole and is one frame, which Vitastor requires. */
    FRAGMENT_BYTES_MIN = 64 << 10,
};

struct httpapi_gateway {
    struct httpapi_gateway_options o;
    struct grpc_local *local;
};

struct gateway_call {
    struct httpapi_gateway *gateway;
    struct net_http_req *req;
    struct websocket *ws;         /* NULL for plain HTTP */
    struct env_timer stall_timer; /* active while a WebSocket request is incomplete */
    const struct json_route *route;
    enum json_dialect dialect;
    struct grpc_local_call *local; /* NULL before the gRPC call starts and after it ends */
    uint64_t deadline_ms;
    struct buf in; /* buffered body; unprocessed from in_offset on */
    size_t in_offset;
    struct json_scan scan;
    struct json_out json;
    struct buf out; /* JSON not yet written to the response */
    size_t values_sent;
    bool is_body_complete;
    bool is_input_closed;  /* further body bytes are discarded */
    bool is_paused;        /* reading of the body is paused */
    bool has_sent_headers; /* over WebSocket: the response has begun */
};

static const struct grpc_local_ops call_ops;

static bool is_stream(const struct gateway_call *c)
{
    return c->route->kind != GRPC_KIND_UNARY;
}

/* ---- lifecycle ---- */

struct httpapi_gateway *httpapi_gateway_create(const struct httpapi_gateway_options *o)
{
    struct httpapi_gateway *gateway = mem_zalloc(sizeof(*gateway));
    gateway->o = *o;
    gateway->local = grpc_local_create(o->grpc);
    return gateway;
}

void httpapi_gateway_destroy(struct httpapi_gateway *gateway)
{
    grpc_local_destroy(gateway->local);
    mem_free(gateway);
}

static struct gateway_call *call_create(struct httpapi_gateway *gateway, struct net_http_req *req,
                                        const struct json_route *route)
{
    struct gateway_call *c = mem_zalloc(sizeof(*c));
    c->gateway = gateway;
    c->req = req;
    c->route = route;
    c->dialect = gateway->o.dialect(gateway->o.arg);
    json_scan_init(&c->scan);
    json_out_init(&c->json, (route != NULL && is_stream(c)) || c->dialect == JSON_DIALECT_V1);
    net_http_set_user(req, c);
    return c;
}

static void input_free(struct gateway_call *c)
{
    buf_deinit(&c->in);
    c->in_offset = 0;
}

/* Called when the response is complete or the client has disconnected. */
static void call_free(struct gateway_call *c)
{
    if (c->local != NULL) {
        grpc_local_cancel(c->local);
    }
    net_http_set_user(c->req, NULL);
    c->gateway->o.env->exec->ops->timer_stop(c->gateway->o.env->exec, &c->stall_timer);
    websocket_destroy(c->ws);
    input_free(c);
    buf_deinit(&c->out);
    json_scan_deinit(&c->scan);
    json_out_deinit(&c->json);
    mem_free(c);
}

static void finish(struct gateway_call *c)
{
    struct net_http_req *req = c->req;
    call_free(c);
    net_http_finish(req);
}

/* Requires that the response has not begun. */
static void call_fail(struct gateway_call *c, enum grpc_code code, struct slice text)
{
    if (c->ws != NULL) {
        buf_clear(&c->out);
        gateway_append_error(&c->out, c->dialect, code, text);
        websocket_send(c->ws, buf_slice(&c->out), true);
        finish(c);
        return;
    }
    struct net_http_req *req = c->req;
    enum json_dialect dialect = c->dialect;
    struct buf copy = BUF_INIT;
    buf_append_slice(&copy, text);
    call_free(c);
    gateway_respond_error(req, dialect, code, buf_slice(&copy));
    buf_deinit(&copy);
}

/* ---- responses ---- */

static void send_headers(struct gateway_call *c, int status, bool is_result)
{
    static const struct net_http_header headers[] = {
        {"Content-Type", SLICE_LIT("application/json")},
        {"Grpc-Metadata-Content-Type", SLICE_LIT("application/grpc")},
    };
    c->has_sent_headers = true;
    if (c->ws == NULL) {
        net_http_begin(c->req, status, headers, is_result ? ARRAY_LEN(headers) : 1);
    }
}

/* `json` is not empty, and is all or part of one line. */
static void write_json(struct gateway_call *c, struct slice json)
{
    if (c->ws == NULL) {
        net_http_write(c->req, json);
        return;
    }
    if (json.data[json.len - 1] == '\n') {
        json.len--;
    }
    websocket_send(c->ws, json, json_out_is_done(&c->json));
}

/* Writes the pending JSON. Returns false if the connection accepts no more data for now. */
static bool flush(struct gateway_call *c)
{
    if (!c->has_sent_headers) {
        send_headers(c, 200, true);
    }
    if (c->out.len > 0) {
        write_json(c, buf_slice(&c->out));
        buf_clear_and_trim(&c->out);
    }
    return net_http_can_write(c->req);
}

static void message_end(struct gateway_call *c)
{
    if (is_stream(c) && json_out_is_done(&c->json)) {
        buf_append_cstr(&c->out, "}\n");
    }
}

static void on_message(void *arg, uint64_t len)
{
    struct gateway_call *c = arg;
    if (is_stream(c)) {
        buf_append_cstr(&c->out, "{\"result\":");
    }
    json_out_begin(&c->json, json_message_at(c->route->response), len, &c->out);
    message_end(c);
    if (is_stream(c) && len == 0) {
        (void)flush(c);
    }
}

static void call_abort(struct gateway_call *c)
{
    struct net_http_req *req = c->req;
    bool has_sent_headers = c->has_sent_headers;
    if (!has_sent_headers) {
        call_fail(c, GRPC_INTERNAL, SLICE_LIT("failed to marshal the response"));
        return;
    }
    call_free(c);
    net_http_abort(req);
}

static bool on_bytes(void *arg, struct slice bytes)
{
    struct gateway_call *c = arg;
    if (json_out_feed(&c->json, bytes) != 0) {
        call_abort(c);
        return true;
    }
    message_end(c);
    if (!is_stream(c) && !c->has_sent_headers && c->out.len <= UNCHUNKED_BYTES_MAX) {
        return true;
    }
    if (c->ws != NULL && !json_out_is_done(&c->json) && c->out.len < FRAGMENT_BYTES_MIN) {
        return true;
    }
    return flush(c);
}

static void respond_unchunked(struct gateway_call *c)
{
    static const struct net_http_header headers[] = {
        {"Content-Type", SLICE_LIT("application/json")},
        {"Grpc-Metadata-Content-Type", SLICE_LIT("application/grpc")},
    };
    struct net_http_req *req = c->req;
    struct buf body = c->out;
    c->out = BUF_INIT;
    call_free(c);
    net_http_respond(req, 200, headers, ARRAY_LEN(headers), buf_slice(&body));
    buf_deinit(&body);
}

/* A stream that succeeds without any message has an empty body. */
static void send_empty_headers(struct gateway_call *c)
{
    static const struct net_http_header type = {"Content-Type", SLICE_LIT("application/json")};
    c->has_sent_headers = true;
    net_http_begin(c->req, 200, &type, c->dialect == JSON_DIALECT_V1 ? 1 : 0);
}

static void stream_end(struct gateway_call *c, enum grpc_code code, struct slice text)
{
    if (!c->has_sent_headers && code == GRPC_OK && c->ws == NULL) {
        send_empty_headers(c);
    } else if (!c->has_sent_headers) {
        send_headers(c, gateway_http_status(c->dialect, code), false);
    }
    if (code != GRPC_OK) {
        gateway_append_stream_error(&c->out, c->dialect, code, text);
        (void)flush(c);
    }
    finish(c);
}

static void on_end(void *arg, enum grpc_code code, struct slice text)
{
    struct gateway_call *c = arg;
    c->local = NULL;
    if (!json_out_is_done(&c->json)) {
        call_abort(c);
    } else if (is_stream(c)) {
        stream_end(c, code, text);
    } else if (code != GRPC_OK && !c->has_sent_headers) {
        call_fail(c, code, text);
    } else if (!c->has_sent_headers && c->ws == NULL) {
        respond_unchunked(c);
    } else {
        (void)flush(c);
        finish(c);
    }
}

/* ---- the gRPC call ---- */

/* Charges the buffered input to the client's quota. Returns false if the quota is exceeded. */
static bool charge(struct gateway_call *c)
{
    size_t local = c->local != NULL ? grpc_local_input_bytes(c->local) : 0;
    return net_http_charge_memory(c->req, c->in.len + c->scan.stack.cap + local);
}

static void fail_exhausted(struct gateway_call *c, struct slice text)
{
    if (c->ws != NULL && is_stream(c) && json_out_is_done(&c->json)) {
        stream_end(c, GRPC_RESOURCE_EXHAUSTED, text);
    } else if (c->has_sent_headers) {
        call_abort(c);
    } else {
        call_fail(c, GRPC_RESOURCE_EXHAUSTED, text);
    }
}

/* Returns false if the call has failed and was freed. */
static bool charge_or_fail(struct gateway_call *c)
{
    bool is_within_quota = charge(c);
    if (!is_within_quota) {
        fail_exhausted(c, SLICE_LIT("grpc: too many bytes of unfinished requests"));
    }
    return is_within_quota;
}

/* As in etcd, a WebSocket handshake supplies only the token. */
static int copy_metadata(struct gateway_call *c, struct buf *error)
{
    if (c->ws == NULL) {
        return gateway_copy_metadata(c->req, c->local, error);
    }
    struct buf value = BUF_INIT;
    if (websocket_authorization(c->req, &value)) {
        grpc_local_metadata(c->local, SLICE_LIT("authorization"), buf_slice(&value));
    }
    buf_deinit(&value);
    return 0;
}

/* Starts the gRPC call. Returns false if it has failed and `c` was freed. */
static bool call_open(struct gateway_call *c)
{
    struct grpc_error e;
    struct buf error = BUF_INIT;
    struct grpc_local_options o = {
        .path = slice_cstr(c->route->method),
        .peer = net_http_peer(c->req),
        .is_verified = net_http_is_verified(c->req),
        .quota = net_http_quota(c->req),
        .deadline_ms = c->deadline_ms,
        .ops = &call_ops,
        .arg = c,
    };
    c->local = grpc_local_open(c->gateway->local, &o, &e);
    if (c->local == NULL) {
        call_fail(c, e.code, slice_cstr(e.text));
        return false;
    }
    int err = copy_metadata(c, &error);
    if (err != 0) {
        call_fail(c, GRPC_INVALID_ARGUMENT, buf_slice(&error));
    }
    buf_deinit(&error);
    if (err != 0 || !charge_or_fail(c)) {
        return false;
    }
    grpc_local_start(c->local);
    return true;
}

/* ---- request body ---- */

static struct slice input(const struct gateway_call *c)
{
    return c->in.len > 0 ? slice_skip(buf_slice(&c->in), c->in_offset) : SLICE_NULL;
}

/* Returns false if a limit is exceeded. The call has then failed and was freed. */
static bool input_append(struct gateway_call *c, struct slice bytes)
{
    struct httpapi_gateway *gateway = c->gateway;
    size_t max = HTTPAPI_BODY_FACTOR * gateway->o.message_bytes_max;
    size_t len = c->in.len - c->in_offset + bytes.len;
    if (len > max) {
        struct buf text = BUF_INIT;
        buf_printf(&text, "grpc: received message larger than max (%zu vs. %zu)", len, max);
        fail_exhausted(c, buf_slice(&text));
        buf_deinit(&text);
        return false;
    }
    buf_append_slice(&c->in, bytes);
    return charge_or_fail(c);
}

/* Frees the input that was already forwarded, once that is more than the remainder to copy. */
static void input_compact(struct gateway_call *c)
{
    if (c->in_offset > c->in.len / 2) {
        struct buf rest = BUF_INIT;
        buf_append_slice(&rest, input(c));
        input_free(c);
        c->in = rest;
    }
    (void)charge(c);
}

/* Converts the first JSON value of the body. An empty body is an empty message. */
static int unary_message(struct gateway_call *c, enum json_scan_result scanned, struct buf *msg,
                         struct buf *error)
{
    struct slice in = input(c);
    switch (scanned) {
    case JSON_SCAN_EMPTY: return 0;
    case JSON_SCAN_VALUE: break;
    case JSON_SCAN_MORE:
    case JSON_SCAN_ERROR: buf_append_cstr(error, c->scan.error); return ERR_MALFORMED;
    }
    struct slice value = slice_make(in.data + c->scan.start, c->scan.offset - c->scan.start);
    return json_to_proto(c->dialect, json_message_at(c->route->request), value, msg, error);
}

/* Starts the call, unless its request is incomplete and more input can follow. */
static void unary_start(struct gateway_call *c)
{
    enum json_scan_result scanned = json_scan_next(&c->scan, input(c), c->is_body_complete);
    if (scanned == JSON_SCAN_MORE && !c->is_body_complete) {
        return;
    }
    c->is_input_closed = true;
    struct buf msg = BUF_INIT, error = BUF_INIT;
    int err = unary_message(c, scanned, &msg, &error);
    if (err != 0) {
        call_fail(c, GRPC_INVALID_ARGUMENT, buf_slice(&error));
    } else if (call_open(c)) {
        input_free(c);
        grpc_local_send(c->local, buf_slice(&msg));
        (void)charge(c);
        grpc_local_half_close(c->local);
    }
    buf_deinit(&msg);
    buf_deinit(&error);
}

static void input_close(struct gateway_call *c)
{
    c->is_input_closed = true;
    input_free(c);
    (void)charge(c);
    grpc_local_half_close(c->local);
}

/* Invalid input half-closes the stream. In etcd 3.5, an invalid first value fails the call. */
static void input_invalid(struct gateway_call *c, struct slice error)
{
    if (c->dialect == JSON_DIALECT_V1 && c->values_sent == 0) {
        call_fail(c, GRPC_UNKNOWN, error);
    } else {
        input_close(c);
    }
}

/* Returns false if the input was closed or the call was freed. */
static bool input_forward_value(struct gateway_call *c)
{
    struct slice in = input(c);
    struct buf msg = BUF_INIT, error = BUF_INIT;
    struct slice value = slice_make(in.data + c->scan.start, c->scan.offset - c->scan.start);
    int err = json_to_proto(c->dialect, json_message_at(c->route->request), value, &msg, &error);
    if (err == 0) {
        c->in_offset += c->scan.offset;
        c->values_sent++;
        json_scan_reset(&c->scan);
        grpc_local_send(c->local, buf_slice(&msg));
    } else {
        input_invalid(c, buf_slice(&error));
    }
    buf_deinit(&msg);
    buf_deinit(&error);
    return err == 0;
}

static void input_pause(struct gateway_call *c, bool is_paused)
{
    if (c->is_paused != is_paused && !c->is_body_complete) {
        c->is_paused = is_paused;
        if (is_paused) {
            net_http_body_pause(c->req);
        } else {
            net_http_body_resume(c->req);
        }
    }
}

/* Forwards all complete values, and pauses the body when the call accepts no more. */
static void input_process(struct gateway_call *c)
{
    while (!c->is_input_closed) {
        if (!grpc_local_can_send(c->local)) {
            input_compact(c);
            input_pause(c, true);
            return;
        }
        switch (json_scan_next(&c->scan, input(c), c->is_body_complete)) {
        case JSON_SCAN_MORE: input_compact(c); return;
        case JSON_SCAN_EMPTY: input_close(c); return;
        case JSON_SCAN_ERROR: input_invalid(c, slice_cstr(c->scan.error)); return;
        case JSON_SCAN_VALUE: break;
        }
        if (!input_forward_value(c)) {
            return;
        }
    }
}

static void on_sendable(void *arg)
{
    struct gateway_call *c = arg;
    input_process(c);
    if (c->is_input_closed || grpc_local_can_send(c->local)) {
        input_pause(c, false);
    }
}

static const struct grpc_local_ops call_ops = {
    .on_message = on_message,
    .on_bytes = on_bytes,
    .on_end = on_end,
    .on_sendable = on_sendable,
};

static void input_receive(struct gateway_call *c, struct slice bytes)
{
    if (c->is_input_closed || !input_append(c, bytes)) {
        return;
    }
    if (c->local != NULL) {
        input_process(c);
    } else if (c->ws != NULL) {
        unary_start(c);
    }
}

/* ---- WebSocket ---- */

static void on_websocket_write(void *arg, struct slice bytes)
{
    net_http_write(arg, bytes);
}

/* Whitespace between requests, such as blank heartbeats, leaves the scanner's stack empty. */
static bool ws_is_incomplete(const struct gateway_call *c)
{
    return c->local == NULL || (!c->is_input_closed && c->scan.stack.len > 0);
}

/* A watch may be silent forever. Only a missing unary request or a partial request has a limit,
 * which restarts with every complete request. */
static void ws_stall_update(struct gateway_call *c, bool has_progress)
{
    struct env_exec *exec = c->gateway->o.env->exec;
    if (!ws_is_incomplete(c)) {
        exec->ops->timer_stop(exec, &c->stall_timer);
    } else if (has_progress || !c->stall_timer.is_active) {
        exec->ops->timer_start(exec, &c->stall_timer, LIMIT_REQUEST_STALL_MS);
    }
}

static void on_ws_stall(struct env_timer *t)
{
    struct gateway_call *c = container_of(t, struct gateway_call, stall_timer);
    if (c->is_paused || !ws_is_incomplete(c)) {
        ws_stall_update(c, true); /* the server caused the delay */
    } else if (c->has_sent_headers) {
        call_abort(c);
    } else {
        call_fail(c, GRPC_DEADLINE_EXCEEDED, SLICE_LIT("timed out waiting for the request"));
    }
}

/* etcd accepts the handshake for an unknown path, and sends the body of its 404 as a message. */
static void ws_not_found(struct gateway_call *c)
{
    if (c->dialect == JSON_DIALECT_V1) {
        websocket_send(c->ws, SLICE_LIT("Not Found"), true);
        finish(c);
    } else {
        call_fail(c, GRPC_NOT_FOUND, SLICE_LIT("Not Found"));
    }
}

/* `route` is NULL for an unknown path. */
static void ws_open(struct httpapi_gateway *gateway, struct net_http_req *req,
                    const struct json_route *route)
{
    if (!websocket_accept(req)) {
        return;
    }
    struct gateway_call *c = call_create(gateway, req, route);
    c->ws = websocket_create(on_websocket_write, req);
    c->stall_timer.fire = on_ws_stall;
    if (route == NULL) {
        ws_not_found(c);
    } else if (route->kind == GRPC_KIND_BIDI) {
        (void)call_open(c);
    } else {
        ws_stall_update(c, false);
    }
}

static void ws_receive(struct gateway_call *c, struct slice frames)
{
    struct net_http_req *req = c->req;
    struct buf lines = BUF_INIT;
    size_t values_before = c->values_sent;
    int err = websocket_recv(c->ws, frames, &lines);
    if (lines.len > 0) {
        input_receive(c, buf_slice(&lines));
    }
    buf_deinit(&lines);
    bool is_call_open = net_http_user(req) != NULL; /* the input may have ended the call */
    if (is_call_open && err != 0) {
        finish(c);
    } else if (is_call_open) {
        ws_stall_update(c, c->values_sent != values_before);
    }
}

/* ---- HTTP handler ---- */

static const struct json_route *route_of(struct net_http_req *req)
{
    static const char beta[] = "/v3beta/";
    struct buf path = BUF_INIT, stable = BUF_INIT;
    path_decode(net_http_path(req), &path);
    struct slice p = buf_slice(&path);
    if (slice_has_prefix(p, slice_cstr(beta))) {
        buf_append_cstr(&stable, "/v3/");
        buf_append_slice(&stable, slice_skip(p, sizeof(beta) - 1));
        p = buf_slice(&stable);
    }
    const struct json_route *route = json_route_find(p);
    buf_deinit(&path);
    buf_deinit(&stable);
    return route;
}

/* Applies Grpc-Timeout. Returns false if the call has failed and was freed. */
static bool set_deadline(struct gateway_call *c)
{
    struct buf error = BUF_INIT;
    uint64_t ns = 0;
    int err = gateway_parse_timeout(c->req, &ns, &error);
    bool ok = err == 0 && (ns == 0 || (ns >= 1000000 && ns != UINT64_MAX));
    if (err != 0) {
        call_fail(c, GRPC_INVALID_ARGUMENT, buf_slice(&error));
    } else if (!ok) {
        call_fail(c, GRPC_DEADLINE_EXCEEDED, slice_cstr(err_text(ERR_RPC_CONTEXT_DEADLINE)));
    } else if (ns > 0) {
        c->deadline_ms = env_mono_ms(c->gateway->o.env) + ns / 1000000;
    }
    buf_deinit(&error);
    return ok;
}

static void on_http_request(void *arg, struct net_http_req *req)
{
    struct httpapi_gateway *gateway = arg;
    const struct json_route *route = route_of(req);
    if (websocket_is_requested(req)) {
        ws_open(gateway, req, route);
        return;
    }
    if (route == NULL || !slice_equal_cstr(net_http_method(req), "POST")) {
        gateway_respond_routing_error(req, gateway->o.dialect(gateway->o.arg),
                                      route == NULL ? 404 : 405);
        return;
    }
    struct gateway_call *c = call_create(gateway, req, route);
    if (set_deadline(c) && route->kind == GRPC_KIND_BIDI) {
        (void)call_open(c);
    }
}

static void on_http_body(void *arg, struct net_http_req *req, struct slice bytes)
{
    (void)arg;
    struct gateway_call *c = net_http_user(req);
    if (c->ws != NULL) {
        ws_receive(c, bytes);
    } else {
        input_receive(c, bytes);
    }
}

static void on_http_end(void *arg, struct net_http_req *req)
{
    (void)arg;
    struct gateway_call *c = net_http_user(req);
    if (c->ws != NULL) {
        return; /* only the handshake has ended */
    }
    c->is_body_complete = true;
    if (c->local == NULL) {
        unary_start(c);
    } else {
        input_process(c);
    }
}

static void on_http_gone(void *arg, struct net_http_req *req)
{
    (void)arg;
    call_free(net_http_user(req));
}

static void on_http_writable(void *arg, struct net_http_req *req)
{
    (void)arg;
    struct gateway_call *c = net_http_user(req);
    if (c->local != NULL) {
        grpc_local_resume(c->local);
    }
}

struct net_http_handler httpapi_gateway_handler(struct httpapi_gateway *gateway, const char *prefix)
{
    return (struct net_http_handler){
        .prefix = prefix,
        .on_request = on_http_request,
        .on_body = on_http_body,
        .on_end = on_http_end,
        .on_disconnect = on_http_gone,
        .on_writable = on_http_writable,
        .arg = gateway,
    };
}
