/* SPDX-License-Identifier: Apache-2.0
 *
 * The request side of a server call: header validation (in the order of client-api 3.3 and 4.3),
 * message delivery and flow control.
 *
 * The HTTP/2 session replenishes the connection window immediately. A stream window is replenished
 * when its bytes have been processed. For an incomplete message it is also replenished immediately,
 * as long as the connection buffers at most LIMIT_CONN_IN_BYTES. Above that, calls wait in
 * conn->window_waiters. The oldest call with an incomplete message never waits, so every message
 * can complete.
 *
 * Buffered data is also charged to the client quota, which bounds what streams can send within
 * their initial windows. A call over the quota ends with RESOURCE_EXHAUSTED, and a stalled one
 * times out (idle_timeout.h).
 */
#include <string.h>

#include "base/bytes.h"
#include "base/echo.h"
#include "base/gocompat.h"
#include "base/limits.h"
#include "grpc/internal.h"

static const char too_many_bytes[] = "grpc: too many bytes of unfinished requests";

/* ---- headers ---- */

static void set_header_error(struct grpc_call *call, int http_status, enum grpc_code code,
                             const char *text)
{
    if (call->header_error == NULL) {
        call->header_error = mem_alloc(sizeof(*call->header_error));
        grpc_error_set(call->header_error, code, "%s", text);
        call->header_error_status = http_status;
    }
}

static void parse_binary(struct grpc_call *call, struct slice name, struct slice value)
{
    struct buf raw = BUF_INIT;
    size_t bad_at = 0;
    if (grpc_base64_decode(&raw, value, &bad_at) == 0) {
        grpc_call_metadata_add(call, name, buf_slice(&raw));
    } else {
        struct buf error = BUF_INIT;
        buf_append_cstr(&error, "malformed binary metadata ");
        gocompat_quote(&error, echo_truncate(value));
        buf_append_cstr(&error, " in header ");
        gocompat_quote(&error, echo_truncate(name));
        buf_printf(&error, ": illegal base64 data at input byte %zu", bad_at);
        set_header_error(call, 400, GRPC_INTERNAL, buf_cstr(&error));
        buf_deinit(&error);
    }
    buf_deinit(&raw);
}

/* On a mixed connection the request may be for the JSON gateway, which parses these headers
 * itself. */
static void keep_if_mixed(struct grpc_call *call, struct slice name, struct slice value)
{
    if (call->conn->is_mixed) {
        grpc_call_metadata_add(call, name, value);
    }
}

static void parse_timeout(struct grpc_call *call, struct slice value)
{
    keep_if_mixed(call, SLICE_LIT("grpc-timeout"), value);
    uint64_t ns = 0;
    struct buf error = BUF_INIT;
    buf_append_cstr(&error, "malformed grpc-timeout: ");
    if (grpc_timeout_parse(value, &ns, &error) != 0) {
        set_header_error(call, 400, GRPC_INTERNAL, buf_cstr(&error));
    } else if (ns / 1000000 < UINT64_MAX / 1000000000) {
        call->headers.timeout_ms = (ns + 999999) / 1000000;
    }
    buf_deinit(&error);
}

static void parse_encoding(struct grpc_call *call, struct slice value)
{
    enum grpc_encoding encoding = GRPC_ENCODING_IDENTITY;
    if (!grpc_encoding_parse(value, &encoding)) {
        struct buf error = BUF_INIT;
        buf_append_cstr(&error, "grpc: Decompressor is not installed for grpc-encoding ");
        gocompat_quote(&error, echo_truncate(value));
        set_header_error(call, 200, GRPC_UNIMPLEMENTED, buf_cstr(&error));
        buf_deinit(&error);
    }
    call->headers.is_gzip = encoding == GRPC_ENCODING_GZIP;
}

static void parse_method(struct grpc_call *call, struct slice value)
{
    call->headers.is_post = slice_equal(value, SLICE_LIT("POST"));
    if (!call->headers.is_post || call->conn->is_mixed) {
        grpc_call_metadata_add(call, SLICE_LIT(":method"), value);
    }
}

/* Matches "application/grpc", optionally followed by "+subtype" or ";params". */
static bool content_type_is_grpc(struct slice v)
{
    struct slice base = SLICE_LIT("application/grpc");
    return slice_has_prefix(v, base) &&
           (v.len == base.len || v.data[base.len] == '+' || v.data[base.len] == ';');
}

static void parse_content_type(struct grpc_call *call, struct slice value)
{
    /* The response echoes the first content-type, so a repeated header must not describe it. */
    bool is_first = grpc_call_metadata(call, "content-type").data == NULL;
    call->headers.is_grpc_type = content_type_is_grpc(value);
    call->headers.has_subtype =
        is_first && value.len > sizeof("application/grpc") && value.len <= GRPC_SUBTYPE_MAX;
    grpc_call_metadata_add(call, SLICE_LIT("content-type"), value);
}

/* A web page can make a unary call with fetch(). Pseudo-headers precede all other fields. */
static void parse_origin(struct grpc_call *call, struct slice value)
{
    const struct grpc_conn *c = call->conn;
    if (c->ops->is_origin_allowed != NULL &&
        !c->ops->is_origin_allowed(c->arg, value, grpc_call_metadata(call, ":authority"))) {
        set_header_error(
            call, 403, GRPC_PERMISSION_DENIED,
            "grpc: another origin may not use a client certificate; omit the origin header, or "
            "call the client port of a member whose --cors names the origin");
    }
    grpc_call_metadata_add(call, SLICE_LIT("origin"), value);
}

static void drop_headers(struct grpc_call *call, const char *text)
{
    set_header_error(call, 200, GRPC_RESOURCE_EXHAUSTED, text);
    call->has_dropped_headers = true;
}

/* Charges large headers to the client as they grow. HPACK can expand a few hundred bytes into a
 * megabyte, which is kept as long as the call. */
static void charge_metadata(struct grpc_call *call)
{
    struct grpc_conn *c = call->conn;
    size_t cap = call->headers.meta.cap;
    if (cap <= GRPC_RETAINED_BYTES || cap == call->meta_charged) {
        return;
    }
    enum client_quota_status status =
        client_quota_acquire(c->quota, CLIENT_QUOTA_PARTIAL_BYTES, cap - call->meta_charged);
    call->meta_charged = cap;
    if (status != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(c->quota, CLIENT_QUOTA_PARTIAL_BYTES, status, c->now_ms);
        drop_headers(call, too_many_bytes);
    }
}

static void parse_header(struct grpc_call *call, struct slice name, struct slice value)
{
    /* Compare lengths first, which rules out most names. */
    if (name.len == 7 && memcmp(name.data, ":method", 7) == 0) {
        parse_method(call, value);
    } else if (name.len == 12 && memcmp(name.data, "content-type", 12) == 0) {
        parse_content_type(call, value);
    } else if (name.len == 12 && memcmp(name.data, "grpc-timeout", 12) == 0) {
        parse_timeout(call, value);
    } else if (name.len == 13 && memcmp(name.data, "grpc-encoding", 13) == 0) {
        parse_encoding(call, value);
    } else if (name.len == 6 && memcmp(name.data, "origin", 6) == 0) {
        parse_origin(call, value);
    } else if (name.len > 4 && memcmp(name.data + name.len - 4, "-bin", 4) == 0) {
        parse_binary(call, name, value);
    } else if (!call->conn->is_mixed &&
               ((name.len == 2 && memcmp(name.data, "te", 2) == 0) ||
                (name.len == 7 && memcmp(name.data, ":scheme", 7) == 0) ||
                (name.len == 20 && memcmp(name.data, "grpc-accept-encoding", 20) == 0))) {
        return;
    } else {
        grpc_call_metadata_add(call, name, value);
    }
}

static void on_header(void *user, struct h2_stream *st, struct slice name, struct slice value)
{
    (void)st;
    struct grpc_call *call = user;
    if (call->has_headers || call->has_dropped_headers) {
        return; /* request trailers are ignored */
    }
    if (++call->header_count > GRPC_HEADERS_MAX) {
        drop_headers(call, "grpc: too many header fields");
        return;
    }
    parse_header(call, name, value);
    charge_metadata(call);
}

static void headers_copy(struct grpc_headers *to, const struct grpc_headers *from)
{
    struct buf meta = to->meta;
    *to = *from;
    to->meta = meta;
    buf_clear(&to->meta);
    buf_append_slice(&to->meta, buf_slice(&from->meta));
}

/* The header block equals that of the previous call, so reuse the parsed result. */
static bool on_same_headers(void *user, struct h2_stream *st)
{
    (void)st;
    struct grpc_call *call = user;
    const struct grpc_headers *last = &call->conn->headers;
    if (last->is_cached) {
        headers_copy(&call->headers, last);
    }
    return last->is_cached;
}

static void headers_cache(const struct grpc_call *call)
{
    struct grpc_headers *last = &call->conn->headers;
    bool is_cacheable = call->header_error == NULL && call->headers.meta.len <= GRPC_RETAINED_BYTES;
    if (is_cacheable && !call->headers.is_cached) {
        headers_copy(last, &call->headers);
    }
    last->is_cached = is_cacheable;
}

/* ---- routing ---- */

void grpc_request_path_error(struct grpc_server *s, struct slice path, struct grpc_error *e)
{
    if (s->opts.unknown_method_error != NULL) {
        s->opts.unknown_method_error(s->opts.unknown_method_arg, e);
        return;
    }
    struct slice rest = path.len > 0 && path.data[0] == '/' ? slice_skip(path, 1) : path;
    const uint8_t *slash = rest.len == 0 ? NULL : memrchr(rest.data, '/', rest.len);
    struct buf text = BUF_INIT;
    if (slash == NULL) {
        buf_append_cstr(&text, "malformed method name: ");
        gocompat_quote(&text, echo_truncate(path));
    } else {
        struct slice service = slice_make(rest.data, (size_t)(slash - rest.data));
        struct slice method = slice_skip(rest, service.len + 1);
        if (grpc_server_has_service(s, service)) {
            buf_append_cstr(&text, "unknown method ");
            buf_append_slice(&text, method);
            buf_append_cstr(&text, " for service ");
        } else {
            buf_append_cstr(&text, "unknown service ");
        }
        buf_append_slice(&text, service);
    }
    grpc_error_set(e, GRPC_UNIMPLEMENTED, "%s", buf_cstr(&text));
    buf_deinit(&text);
}

/* Returns true, with the HTTP status and the error, if the headers are not a valid gRPC request. */
static bool check_http(struct grpc_call *call, int *out_status, struct grpc_error *e)
{
    struct buf text = BUF_INIT;
    bool is_bad = true;
    if (!call->headers.is_grpc_type && !call->has_dropped_headers) {
        *out_status = 415;
        buf_append_cstr(&text, "invalid gRPC request content-type ");
        gocompat_quote(&text, echo_truncate(grpc_call_metadata(call, "content-type")));
        grpc_error_set(e, GRPC_INVALID_ARGUMENT, "%s", buf_cstr(&text));
    } else if (!call->headers.is_post && !call->has_dropped_headers) {
        *out_status = 405;
        buf_append_cstr(&text, "Received a HEADERS frame with :method ");
        gocompat_quote(&text, echo_truncate(grpc_call_metadata(call, ":method")));
        buf_append_cstr(&text, " which should be POST");
        grpc_error_set(e, GRPC_INTERNAL, "%s", buf_cstr(&text));
    } else if (call->header_error != NULL) {
        *out_status = call->header_error_status;
        *e = *call->header_error;
    } else {
        is_bad = false;
    }
    buf_deinit(&text);
    return is_bad;
}

static struct grpc_route *route(struct grpc_call *call, struct grpc_error *e)
{
    struct grpc_conn *c = call->conn;
    struct slice path = grpc_call_metadata(call, ":path");
    struct grpc_route *entry = c->last_entry;
    if (entry != NULL && slice_equal(entry->path, path)) {
        return entry;
    }
    entry = grpc_server_route(c->server, path);
    if (entry == NULL) {
        grpc_request_path_error(c->server, path, e);
        return NULL;
    }
    c->last_entry = entry;
    return entry;
}

/* TLS ports also serve plain HTTP: any request whose content type lacks "application/grpc".
 * Plaintext ports do so for methods other than POST, such as a health check. */
static bool is_http_request(const struct grpc_call *call)
{
    const struct grpc_conn *c = call->conn;
    if (c->is_http_only || (!c->is_mixed && (call->headers.is_post || c->is_grpc_only))) {
        return c->is_http_only;
    }
    struct slice type = grpc_call_metadata(call, "content-type");
    return type.len == 0 || memmem(type.data, type.len, "application/grpc", 16) == NULL;
}

static void transfer_to_http(struct grpc_call *call, bool is_end);

static bool wants_one_message(const struct grpc_call *call)
{
    return call->method->kind == GRPC_KIND_UNARY || call->method->kind == GRPC_KIND_SERVER_STREAM;
}

static void summary_init(struct grpc_summary *b, struct slice msg)
{
    b->request_len = msg.len;
    b->response_len = 0;
    b->prefix_len = msg.len < GRPC_SUMMARY_BYTES ? msg.len : GRPC_SUMMARY_BYTES;
    if (msg.len > 0) {
        memcpy(b->prefix, msg.data, b->prefix_len);
    }
}

bool grpc_request_admit(struct grpc_call *call, struct slice msg)
{
    const struct grpc_server_options *o = &call->conn->server->opts;
    if (o->on_handled != NULL) {
        summary_init(&call->summary, msg);
    }
    return o->admit == NULL || o->admit(o->admit_arg, call, msg);
}

bool grpc_request_charge(struct grpc_call *call, struct slice msg)
{
    if (msg.len < LIMIT_LARGE_REQUEST_BYTES || !wants_one_message(call)) {
        return true;
    }
    call->inflight_charged = msg.len;
    enum client_quota_status status =
        client_quota_acquire(call->quota, CLIENT_QUOTA_INFLIGHT_BYTES, msg.len);
    if (status != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(call->quota, CLIENT_QUOTA_INFLIGHT_BYTES, status,
                                   env_mono_ms(call->conn->server->env));
        grpc_call_fail(call, ERR_RPC_TOO_MANY_REQUESTS, NULL);
    }
    return status == CLIENT_QUOTA_OK;
}

bool grpc_call_reserve(struct grpc_call *call, uint64_t bytes)
{
    enum client_quota_status status = client_quota_check(call->quota, CLIENT_QUOTA_INFLIGHT_BYTES);
    if (status != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(call->quota, CLIENT_QUOTA_INFLIGHT_BYTES, status,
                                   env_mono_ms(call->conn->server->env));
        return false;
    }
    call->inflight_charged += bytes;
    (void)client_quota_acquire(call->quota, CLIENT_QUOTA_INFLIGHT_BYTES, bytes);
    return true;
}

static void start(struct grpc_call *call, struct grpc_route *entry)
{
    call->method = entry->method;
    call->stats = &entry->stats;
    call->service = entry->service;
    call->is_started = true;
    call->deframer.encoding = call->headers.is_gzip ? GRPC_ENCODING_GZIP : GRPC_ENCODING_IDENTITY;
    entry->stats.started++;
    struct grpc_server *s = call->conn->server;
    if (call->headers.timeout_ms != UINT64_MAX) {
        uint64_t wait_ms = call->headers.timeout_ms + GRPC_DEADLINE_MARGIN_MS;
        grpc_deadlines_add(&s->deadlines, &call->deadline, call->conn->now_ms + wait_ms);
    }
    call->start_ns = call->conn->now_ns;
    grpc_idle_timeout_start(call);
    if (entry->method->kind != GRPC_KIND_UNARY && !grpc_request_admit(call, SLICE_NULL)) {
        return;
    }
    if (entry->method->on_start != NULL) {
        entry->method->on_start(call);
    }
}

static void process_headers(struct grpc_call *call)
{
    struct grpc_error e;
    int status = 200;
    if (check_http(call, &status, &e)) {
        grpc_call_reject(call, status, &e);
        return;
    }
    struct grpc_route *entry = route(call, &e);
    if (entry == NULL) {
        grpc_call_reject(call, 200, &e);
        return;
    }
    start(call, entry);
}

static void on_headers_end(void *user, struct h2_stream *st, bool is_end)
{
    struct grpc_call *call = user;
    if (call->has_headers) {
        return;
    }
    call->has_headers = true;
    struct grpc_conn *c = call->conn;
    bool is_expensive = call->headers.meta.len > GRPC_RETAINED_BYTES || call->header_error != NULL;
    headers_cache(call);
    if (is_http_request(call) && call->has_dropped_headers) {
        h2_stream_reset(st, H2_REFUSED_STREAM);
    } else if (is_http_request(call)) {
        transfer_to_http(call, is_end);
        is_expensive = true;
    } else {
        process_headers(call);
    }
    if (is_expensive) {
        grpc_conn_yield_if_due(c, env_record_lap(c->server->env, "request headers").now_ns);
    }
}

/* ---- flow control ---- */

static void consume(struct grpc_call *call)
{
    list_remove(&call->window_wait_node);
    if (call->unconsumed > 0 && call->stream != NULL) {
        h2_stream_consume(call->stream, call->unconsumed);
        call->unconsumed = 0;
        grpc_conn_mark_dirty(call->conn);
    }
}

static enum client_quota_status charge_partial(struct grpc_call *call, size_t bytes)
{
    call->conn->partial_bytes = call->conn->partial_bytes - call->partial_charged + bytes;
    client_quota_release(call->conn->quota, CLIENT_QUOTA_PARTIAL_BYTES, call->partial_charged);
    call->partial_charged = bytes;
    return client_quota_acquire(call->conn->quota, CLIENT_QUOTA_PARTIAL_BYTES, bytes);
}

void grpc_request_release_partial(struct grpc_call *call)
{
    struct grpc_conn *c = call->conn;
    (void)charge_partial(call, 0);
    if (list_node_is_linked(&call->partial_node)) {
        list_remove(&call->partial_node);
    }
    list_remove(&call->window_wait_node);
    /* Reopen waiting windows while the budget allows. The oldest incomplete request always
     * continues. */
    while (c->partial_bytes <= LIMIT_CONN_IN_BYTES && !list_is_empty(&c->window_waiters)) {
        consume(LIST_ENTRY(list_first(&c->window_waiters), struct grpc_call, window_wait_node));
    }
    if (!list_is_empty(&c->partial_calls)) {
        consume(LIST_ENTRY(list_first(&c->partial_calls), struct grpc_call, partial_node));
    }
}

/* The idle timeout runs while the call waits for its first message or for the rest of a message. */
static void update_idle_timeout(struct grpc_call *call, size_t bytes)
{
    bool is_partial = grpc_deframer_is_partial(&call->deframer);
    if (call->is_started && !call->is_finished && !call->is_ended &&
        (!call->has_message || is_partial)) {
        grpc_idle_timeout_progress(call, bytes, is_partial);
    } else {
        call->has_partial_message = false;
        grpc_idle_timeout_stop(call);
    }
}

/* After `bytes` were parsed, charges the buffered data and replenishes the stream window if
 * allowed. Returns the quota status. */
static enum client_quota_status update_flow_control(struct grpc_call *call, size_t bytes)
{
    struct grpc_conn *c = call->conn;
    size_t buffered = grpc_deframer_buffered_bytes(&call->deframer);
    update_idle_timeout(call, bytes);
    if (buffered == 0) {
        if (call->partial_charged != 0) {
            grpc_request_release_partial(call);
        }
        consume(call);
        return CLIENT_QUOTA_OK;
    }
    enum client_quota_status status = charge_partial(call, buffered);
    if (!list_node_is_linked(&call->partial_node)) {
        list_push_back(&c->partial_calls, &call->partial_node);
    }
    bool is_first = c->partial_calls.head.next == &call->partial_node;
    if (c->partial_bytes <= LIMIT_CONN_IN_BYTES || is_first) {
        consume(call);
    } else if (!list_node_is_linked(&call->window_wait_node)) {
        list_push_back(&c->window_waiters, &call->window_wait_node);
    }
    /* The connection's oldest incomplete request may exceed the quota unless the server-wide limit
     * is exceeded, so a client that respects its windows always makes progress. */
    return is_first && !client_quota_is_exhausted(c->quota, CLIENT_QUOTA_PARTIAL_BYTES)
               ? CLIENT_QUOTA_OK
               : status;
}

/* ---- messages ---- */

static bool accepts_messages(const struct grpc_call *call)
{
    return call->is_started && !call->is_finished && !call->is_paused &&
           !list_node_is_linked(&call->decompress_node);
}

static void deliver(struct grpc_call *call, struct slice msg)
{
    if (wants_one_message(call)) {
        if (call->has_message) {
            return; /* grpc-go drops extra messages of unary calls */
        }
    }
    call->has_message = true;
    call->stats->msg_received++;
    call->conn->server->stats.bytes_received += msg.len;
    bool is_unary = call->method->kind == GRPC_KIND_UNARY;
    if (!grpc_request_charge(call, msg) || (is_unary && !grpc_request_admit(call, msg))) {
        return;
    }
    call->message = msg;
    call->method->on_message(call, msg);
    call->message = SLICE_NULL;
    grpc_call_count_received(call, msg.len);
}

static void fail_frame(struct grpc_call *call, const struct grpc_error *e)
{
    grpc_deframer_deinit(&call->deframer);
    grpc_call_abort(call, e->code == GRPC_RESOURCE_EXHAUSTED ? ERR_TOO_LARGE : ERR_MALFORMED,
                    e->code, e->text);
}

/* Delivers the messages in `in`. Returns the unparsed rest if the call was paused or is waiting for
 * decompression. */
static struct slice parse(struct grpc_call *call, struct slice in)
{
    call->is_parsing = true;
    while (in.len > 0 && accepts_messages(call)) {
        struct slice msg;
        struct grpc_error e;
        enum grpc_deframe r = grpc_deframer_next_raw(&call->deframer, &in, &msg, &e);
        if (r == GRPC_DEFRAME_COMPRESSED) {
            r = grpc_decompress(call, &msg, &e);
        }
        if (r == GRPC_DEFRAME_ERROR) {
            fail_frame(call, &e);
            break;
        }
        if (r == GRPC_DEFRAME_MESSAGE) {
            deliver(call, msg);
        }
    }
    call->is_parsing = false;
    if (call->is_finished || !call->is_started) {
        grpc_deframer_deinit(&call->deframer);
        return SLICE_NULL;
    }
    return in;
}

void grpc_request_on_decompressed(struct grpc_call *call, struct slice msg,
                                  const struct grpc_error *e)
{
    call->is_parsing = true;
    if (e != NULL) {
        fail_frame(call, e);
    } else {
        deliver(call, msg);
    }
    call->is_parsing = false;
    grpc_request_process_backlog(call);
}

static void finish_request(struct grpc_call *call)
{
    if (!accepts_messages(call) || call->is_half_closed || call->backlog.len > 0) {
        return;
    }
    call->is_half_closed = true;
    /* grpc-go treats a stream that ends inside the prefix as a clean end, but not one that ends
     * inside a message. */
    bool is_stream = !wants_one_message(call);
    if (grpc_deframer_is_in_message(&call->deframer)) {
        grpc_call_abort(call, ERR_TRUNCATED, is_stream ? GRPC_INTERNAL : GRPC_UNKNOWN,
                        "unexpected EOF");
    } else if (!is_stream && !call->has_message) {
        grpc_call_abort(call, ERR_END, GRPC_UNKNOWN, "EOF");
    } else if (call->method->kind != GRPC_KIND_UNARY && call->method->on_half_close != NULL) {
        call->method->on_half_close(call);
    }
}

static void fail_over_quota(struct grpc_call *call, enum client_quota_status status)
{
    struct grpc_error e;
    grpc_error_set(&e, GRPC_RESOURCE_EXHAUSTED, "%s", too_many_bytes);
    client_quota_log_rejection(call->conn->quota, CLIENT_QUOTA_PARTIAL_BYTES, status,
                               call->conn->now_ms);
    fail_frame(call, &e);
}

static void update_flow_control_or_fail(struct grpc_call *call, size_t bytes)
{
    enum client_quota_status status = update_flow_control(call, bytes);
    if (status == CLIENT_QUOTA_OK) {
        return;
    }
    if (grpc_deframer_is_partial(&call->deframer) || list_node_is_linked(&call->decompress_node)) {
        fail_over_quota(call, status);
    } else {
        /* already delivered, so the call must not fail */
        grpc_deframer_deinit(&call->deframer);
    }
    (void)update_flow_control(call, 0);
}

void grpc_request_drop_backlog(struct grpc_call *call)
{
    buf_deinit(&call->backlog);
    call->backlog_offset = 0;
    client_quota_release(call->quota, CLIENT_QUOTA_PARTIAL_BYTES, call->backlog_charged);
    call->backlog_charged = 0;
}

/* Buffers and charges input for a paused call. The stream window bounds it, but a connection can
 * have thousands of streams. */
static void backlog_append(struct grpc_call *call, struct slice bytes)
{
    buf_append_slice(&call->backlog, bytes);
    size_t size = call->backlog.cap + grpc_deframer_buffered_bytes(&call->deframer);
    if (size <= GRPC_RETAINED_BYTES || size <= call->backlog_charged) {
        return;
    }
    enum client_quota_status status =
        client_quota_acquire(call->quota, CLIENT_QUOTA_PARTIAL_BYTES, size - call->backlog_charged);
    call->backlog_charged = size;
    if (status != CLIENT_QUOTA_OK) {
        fail_over_quota(call, status);
    }
}

void grpc_request_process_backlog(struct grpc_call *call)
{
    if (call->is_parsing) {
        return; /* the running parse loop continues */
    }
    struct buf backlog = call->backlog; /* a response from inside parse would free it */
    buf_init(&call->backlog);
    struct slice rest =
        backlog.len > 0 ? slice_skip(buf_slice(&backlog), call->backlog_offset) : SLICE_NULL;
    rest = parse(call, rest);
    call->backlog = backlog;
    if (rest.len > 0) {
        /* Avoid a copy, because a call may pause after every message. */
        call->backlog_offset = backlog.len - rest.len;
        return;
    }
    grpc_request_drop_backlog(call);
    update_flow_control_or_fail(call, 0);
    if (call->is_ended) {
        finish_request(call);
    }
}

static void on_data(void *user, struct h2_stream *st, struct slice bytes)
{
    (void)st;
    struct grpc_call *call = user;
    call->unconsumed += bytes.len;
    if (call->backlog.len > 0 || (call->is_started && !call->is_finished && call->is_paused)) {
        backlog_append(call, bytes);
        return;
    }
    struct slice rest = parse(call, bytes);
    if (rest.len > 0) {
        backlog_append(call, rest);
    } else {
        update_flow_control_or_fail(call, bytes.len);
    }
}

static void on_end(void *user, struct h2_stream *st)
{
    (void)st;
    struct grpc_call *call = user;
    call->is_ended = true;
    grpc_idle_timeout_stop(call);
    finish_request(call);
}

/* ---- closing ---- */

/* A client resets the stream at its deadline, which is before ours. The metrics and the audit log
 * must show that as a timeout, as in etcd, because alerts ignore cancellations. */
static void abort_closed(struct grpc_call *call)
{
    uint64_t at_ms = grpc_call_deadline_ms(call);
    bool is_timeout =
        at_ms != 0 && env_mono_ms(call->conn->server->env) + 2 * GRPC_DEADLINE_MARGIN_MS >= at_ms;
    int err = is_timeout ? ERR_RPC_CONTEXT_DEADLINE : ERR_RPC_CONTEXT_CANCELED;
    grpc_call_abort(call, err, is_timeout ? GRPC_DEADLINE_EXCEEDED : GRPC_CANCELLED, err_text(err));
}

static void on_close(void *user, struct h2_stream *st, uint32_t code)
{
    (void)st;
    (void)code;
    struct grpc_call *call = user;
    struct grpc_conn *c = call->conn;
    call->stream = NULL;
    grpc_idle_timeout_stop(call);
    client_quota_release(c->quota, CLIENT_QUOTA_PARTIAL_BYTES, call->meta_charged);
    if (call->is_started && !call->is_finished) {
        abort_closed(call);
    }
    grpc_deadlines_remove(&c->server->deadlines, &call->deadline);
    grpc_call_drop_output(call);
    if (call->partial_charged != 0 || list_node_is_linked(&call->partial_node)) {
        grpc_request_release_partial(call);
    }
    if (list_node_is_linked(&call->ready_node)) {
        list_remove(&call->ready_node);
    }
    grpc_server_call_release(c->server, call);
}

const struct h2_stream_ops grpc_request_ops = {
    .on_header = on_header,
    .on_headers_end = on_headers_end,
    .on_data = on_data,
    .on_end = on_end,
    .on_pull = grpc_call_pull,
    .on_close = on_close,
    .on_same_headers = on_same_headers,
};

/* Replays the request headers to the stream's new callbacks. */
static void replay_headers(const struct grpc_call *call, struct h2_stream *st)
{
    struct slice name, value;
    for (size_t at = 0; grpc_call_metadata_next(call, &at, &name, &value);) {
        h2_stream_replay_header(st, name, value);
    }
}

static void transfer_to_http(struct grpc_call *call, bool is_end)
{
    struct grpc_conn *c = call->conn;
    struct h2_stream *st = call->stream;
    grpc_idle_timeout_stop(call);
    client_quota_release(c->quota, CLIENT_QUOTA_PARTIAL_BYTES,
                         call->meta_charged); /* the new owner charges */
    c->ops->on_http_request(c->arg, st);
    replay_headers(call, st);
    call->stream = NULL;
    grpc_server_call_release(c->server, call);
    h2_stream_replay_headers_end(st, is_end);
}
