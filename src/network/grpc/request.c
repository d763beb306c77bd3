/* SPDX-License-Identifier: Apache-2.0
 *
 * grpc/request: the request half of a call: headers, the checks of client-api 3.3 and 4.3 in order,
 * messages out of DATA, windows.
 *
 * Windows. The connection's window is given back by http/h2 at once.  A stream's window is given
 * back when its bytes are used, or, for a message that comes in pieces, at once too as long as the
 * connection holds less than LIMIT_CONN_IN_BYTES of such pieces.  Above that, calls wait in
 * conn->thirsty, except the first that holds any, which always goes on: so every message can
 * complete.
 * What streams send into their first windows is bounded too (http/share); a call that goes above it
 * ends with RESOURCE_EXHAUSTED, and one that does not go on ends as well (stall.h).
 */
#include <string.h>

#include "base/bytes.h"
#include "base/gotext.h"
#include "base/limits.h"
#include "grpc/call_private.h"

static const char too_many_bytes[] = "grpc: too many bytes of unfinished requests";

/* ---- headers ---- */

static void refuse_later(struct grpc_call *call, int http_status, enum grpc_code code,
                         const char *text)
{
    if (call->refusal == NULL) {
        call->refusal = mem_alloc(sizeof(*call->refusal));
        grpc_error_set(call->refusal, code, "%s", text);
        call->refusal_status = http_status;
    }
}

static void take_binary(struct grpc_call *call, struct slice name, struct slice value)
{
    struct buf raw = BUF_INIT;
    size_t bad_at = 0;
    if (grpc_base64_take(&raw, value, &bad_at) == 0) {
        grpc_call_metadata_add(call, name, buf_slice(&raw));
    } else {
        struct buf why = BUF_INIT;
        buf_append_cstr(&why, "malformed binary metadata ");
        gotext_quote(&why, value);
        buf_append_cstr(&why, " in header ");
        gotext_quote(&why, name);
        buf_printf(&why, ": illegal base64 data at input byte %zu", bad_at);
        refuse_later(call, 400, GRPC_INTERNAL, buf_cstr(&why));
        buf_deinit(&why);
    }
    buf_deinit(&raw);
}

/* A mixed connection's request may turn out to be for the gateway, which reads these itself. */
static void keep_if_mixed(struct grpc_call *call, struct slice name, struct slice value)
{
    if (call->conn->is_mixed) {
        grpc_call_metadata_add(call, name, value);
    }
}

static void take_timeout(struct grpc_call *call, struct slice value)
{
    keep_if_mixed(call, SLICE_LIT("grpc-timeout"), value);
    uint64_t ns = 0;
    struct buf why = BUF_INIT;
    buf_append_cstr(&why, "malformed grpc-timeout: ");
    if (grpc_timeout_parse(value, &ns, &why) != 0) {
        refuse_later(call, 400, GRPC_INTERNAL, buf_cstr(&why));
    } else if (ns / 1000000 < UINT64_MAX / 1000000000) {
        call->head.timeout_ms = (ns + 999999) / 1000000;
    }
    buf_deinit(&why);
}

static void take_encoding(struct grpc_call *call, struct slice value)
{
    enum grpc_encoding encoding = GRPC_ENCODING_IDENTITY;
    if (!grpc_encoding_parse(value, &encoding)) {
        struct buf why = BUF_INIT;
        buf_append_cstr(&why, "grpc: Decompressor is not installed for grpc-encoding ");
        gotext_quote(&why, value);
        refuse_later(call, 200, GRPC_UNIMPLEMENTED, buf_cstr(&why));
        buf_deinit(&why);
    }
    call->head.is_gzip = encoding == GRPC_ENCODING_GZIP;
}

static void take_method(struct grpc_call *call, struct slice value)
{
    call->head.is_post = slice_equal(value, SLICE_LIT("POST"));
    if (!call->head.is_post || call->conn->is_mixed) {
        grpc_call_metadata_add(call, SLICE_LIT(":method"), value);
    }
}

/* "application/grpc", "+subtype" or ";params" behind it. */
static bool content_type_is_grpc(struct slice v)
{
    struct slice base = SLICE_LIT("application/grpc");
    return slice_has_prefix(v, base) &&
           (v.len == base.len || v.data[base.len] == '+' || v.data[base.len] == ';');
}

static void take_content_type(struct grpc_call *call, struct slice value)
{
    call->head.is_grpc_type = content_type_is_grpc(value);
    call->head.has_subtype =
        value.len > sizeof("application/grpc") && value.len <= GRPC_SUBTYPE_MAX;
    grpc_call_metadata_add(call, SLICE_LIT("content-type"), value);
}

static void head_cut(struct grpc_call *call, const char *text)
{
    refuse_later(call, 200, GRPC_RESOURCE_EXHAUSTED, text);
    call->is_head_cut = true;
}

/* HPACK expands a few hundred bytes into a megabyte of headers, which stay as long as the call. They are
 * charged while they grow. */
static void meta_count(struct grpc_call *call)
{
    struct grpc_conn *c = call->conn;
    size_t cap = call->head.meta.cap;
    if (cap <= GRPC_COPY_KEPT || cap == call->meta_counted) {
        return;
    }
    enum http_share_over over =
        http_share_take(c->share, HTTP_SHARE_BYTES, cap - call->meta_counted);
    call->meta_counted = cap;
    if (over != HTTP_SHARE_OK) {
        http_share_refused(c->share, HTTP_SHARE_BYTES, over, c->now_ms);
        head_cut(call, too_many_bytes);
    }
}

static void take_header(struct grpc_call *call, struct slice name, struct slice value)
{
    /* By length first: most names are told apart by it. */
    if (name.len == 7 && memcmp(name.data, ":method", 7) == 0) {
        take_method(call, value);
    } else if (name.len == 12 && memcmp(name.data, "content-type", 12) == 0) {
        take_content_type(call, value);
    } else if (name.len == 12 && memcmp(name.data, "grpc-timeout", 12) == 0) {
        take_timeout(call, value);
    } else if (name.len == 13 && memcmp(name.data, "grpc-encoding", 13) == 0) {
        take_encoding(call, value);
    } else if (name.len > 4 && memcmp(name.data + name.len - 4, "-bin", 4) == 0) {
        take_binary(call, name, value);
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
    if (call->is_headed || call->is_head_cut) {
        return; /* nothing reads the trailers of a request */
    }
    if (++call->header_count > GRPC_HEADERS_MAX) {
        head_cut(call, "grpc: too many header fields");
        return;
    }
    take_header(call, name, value);
    meta_count(call);
}

static void head_copy(struct grpc_head *to, const struct grpc_head *from)
{
    struct buf meta = to->meta;
    *to = *from;
    to->meta = meta;
    buf_clear(&to->meta);
    buf_append_slice(&to->meta, buf_slice(&from->meta));
}

/* The fields are those of the last call: what they mean is known. */
static bool on_same_headers(void *user, struct h2_stream *st)
{
    (void)st;
    struct grpc_call *call = user;
    const struct grpc_head *last = &call->conn->head;
    if (last->is_kept) {
        head_copy(&call->head, last);
    }
    return last->is_kept;
}

static void head_keep(const struct grpc_call *call)
{
    struct grpc_head *last = &call->conn->head;
    bool is_good = call->refusal == NULL && call->head.meta.len <= GRPC_COPY_KEPT;
    if (is_good && !call->head.is_kept) {
        head_copy(last, &call->head);
    }
    last->is_kept = is_good;
}

/* ---- routing ---- */

void grpc_request_path_error(struct grpc_server *s, struct slice path, struct grpc_error *e)
{
    if (s->opts.say_unknown != NULL) {
        s->opts.say_unknown(s->opts.say_arg, e);
        return;
    }
    struct slice rest = path.len > 0 && path.data[0] == '/' ? slice_skip(path, 1) : path;
    const uint8_t *slash = rest.len == 0 ? NULL : memrchr(rest.data, '/', rest.len);
    struct buf text = BUF_INIT;
    if (slash == NULL) {
        buf_append_cstr(&text, "malformed method name: ");
        gotext_quote(&text, path);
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

/* HTTP status and error of a request that is not proper gRPC; true when there is one. */
static bool check_http(struct grpc_call *call, int *out_status, struct grpc_error *e)
{
    struct buf text = BUF_INIT;
    bool is_bad = true;
    if (!call->head.is_grpc_type && !call->is_head_cut) {
        *out_status = 415;
        buf_append_cstr(&text, "invalid gRPC request content-type ");
        gotext_quote(&text, grpc_call_metadata(call, "content-type"));
        grpc_error_set(e, GRPC_INVALID_ARGUMENT, "%s", buf_cstr(&text));
    } else if (!call->head.is_post && !call->is_head_cut) {
        *out_status = 405;
        buf_append_cstr(&text, "Received a HEADERS frame with :method ");
        gotext_quote(&text, grpc_call_metadata(call, ":method"));
        buf_append_cstr(&text, " which should be POST");
        grpc_error_set(e, GRPC_INTERNAL, "%s", buf_cstr(&text));
    } else if (call->refusal != NULL) {
        *out_status = call->refusal_status;
        *e = *call->refusal;
    } else {
        is_bad = false;
    }
    buf_deinit(&text);
    return is_bad;
}

static struct grpc_entry *route(struct grpc_call *call, struct grpc_error *e)
{
    struct grpc_conn *c = call->conn;
    struct slice path = grpc_call_metadata(call, ":path");
    struct grpc_entry *entry = c->last_entry;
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

/* TLS ports serve pages too: anything whose content type does not speak of gRPC. */
static bool is_http_request(const struct grpc_call *call)
{
    if (!call->conn->is_mixed) {
        return false;
    }
    struct slice type = grpc_call_metadata(call, "content-type");
    return type.len == 0 || memmem(type.data, type.len, "application/grpc", 16) == NULL;
}

static void hand_over(struct grpc_call *call, bool is_end);

static bool wants_one_message(const struct grpc_call *call)
{
    return call->method->kind == GRPC_KIND_UNARY || call->method->kind == GRPC_KIND_SERVER_STREAM;
}

static void brief_take(struct grpc_brief *b, struct slice msg)
{
    b->request_len = msg.len;
    b->answer_len = 0;
    b->head_len = msg.len < GRPC_BRIEF_BYTES ? msg.len : GRPC_BRIEF_BYTES;
    if (msg.len > 0) {
        memcpy(b->head, msg.data, b->head_len);
    }
}

bool grpc_request_admit(struct grpc_call *call, struct slice msg)
{
    const struct grpc_server_options *o = &call->conn->server->opts;
    if (o->on_handled != NULL) {
        brief_take(&call->brief, msg);
    }
    return o->admit == NULL || o->admit(o->admit_arg, call, msg);
}

bool grpc_request_count(struct grpc_call *call, struct slice msg)
{
    if (msg.len < LIMIT_LARGE_REQUEST_BYTES || !wants_one_message(call)) {
        return true;
    }
    call->whole_counted = msg.len;
    enum http_share_over over = http_share_take(call->share, HTTP_SHARE_UNDER_WAY, msg.len);
    if (over != HTTP_SHARE_OK) {
        http_share_refused(call->share, HTTP_SHARE_UNDER_WAY, over,
                           env_mono_ms(call->conn->server->env));
        grpc_call_fail(call, ERR_RPC_TOO_MANY_REQUESTS, NULL);
    }
    return over == HTTP_SHARE_OK;
}

bool grpc_call_reserve(struct grpc_call *call, uint64_t bytes)
{
    enum http_share_over over = http_share_look(call->share, HTTP_SHARE_UNDER_WAY);
    if (over != HTTP_SHARE_OK) {
        http_share_refused(call->share, HTTP_SHARE_UNDER_WAY, over,
                           env_mono_ms(call->conn->server->env));
        return false;
    }
    call->whole_counted += bytes;
    (void)http_share_take(call->share, HTTP_SHARE_UNDER_WAY, bytes);
    return true;
}

static void start(struct grpc_call *call, struct grpc_entry *entry)
{
    call->method = entry->method;
    call->stats = &entry->stats;
    call->service = entry->service;
    call->is_started = true;
    call->deframer.encoding = call->head.is_gzip ? GRPC_ENCODING_GZIP : GRPC_ENCODING_IDENTITY;
    entry->stats.started++;
    struct grpc_server *s = call->conn->server;
    if (call->head.timeout_ms != UINT64_MAX) {
        grpc_deadlines_add(&s->deadlines, &call->deadline,
                           call->conn->now_ms + call->head.timeout_ms);
    }
    call->start_ns = call->conn->now_ns;
    grpc_stall_watch(call);
    if (entry->method->kind != GRPC_KIND_UNARY && !grpc_request_admit(call, SLICE_NULL)) {
        return;
    }
    if (entry->method->on_start != NULL) {
        entry->method->on_start(call);
    }
}

static void headers_take(struct grpc_call *call)
{
    struct grpc_error e;
    int status = 200;
    if (check_http(call, &status, &e)) {
        grpc_call_refuse(call, status, &e);
        return;
    }
    struct grpc_entry *entry = route(call, &e);
    if (entry == NULL) {
        grpc_call_refuse(call, 200, &e);
        return;
    }
    start(call, entry);
}

static void on_headers_end(void *user, struct h2_stream *st, bool is_end)
{
    struct grpc_call *call = user;
    if (call->is_headed) {
        return;
    }
    call->is_headed = true;
    struct grpc_conn *c = call->conn;
    bool is_long = call->head.meta.len > GRPC_COPY_KEPT || call->refusal != NULL;
    head_keep(call);
    if (is_http_request(call) && call->is_head_cut) {
        h2_stream_reset(st, H2_REFUSED_STREAM);
    } else if (is_http_request(call)) {
        hand_over(call, is_end);
        is_long = true;
    } else {
        headers_take(call);
    }
    if (is_long) {
        grpc_conn_lap(c, env_spent(c->server->env, "request headers").now_ns);
    }
}

/* ---- windows ---- */

static void consume(struct grpc_call *call)
{
    list_remove(&call->thirsty_node);
    if (call->unconsumed > 0 && call->stream != NULL) {
        h2_stream_consume(call->stream, call->unconsumed);
        call->unconsumed = 0;
        grpc_conn_dirty(call->conn);
    }
}

static enum http_share_over held_count(struct grpc_call *call, size_t held)
{
    call->conn->held_bytes = call->conn->held_bytes - call->held_counted + held;
    http_share_give(call->conn->share, HTTP_SHARE_BYTES, call->held_counted);
    call->held_counted = held;
    return http_share_take(call->conn->share, HTTP_SHARE_BYTES, held);
}

void grpc_request_unhold(struct grpc_call *call)
{
    struct grpc_conn *c = call->conn;
    (void)held_count(call, 0);
    if (list_node_is_linked(&call->held_node)) {
        list_remove(&call->held_node);
    }
    list_remove(&call->thirsty_node);
    /* Room again: the others may go on; at least the next in line must. */
    while (c->held_bytes <= LIMIT_CONN_IN_BYTES && !list_is_empty(&c->thirsty)) {
        consume(LIST_ENTRY(list_first(&c->thirsty), struct grpc_call, thirsty_node));
    }
    if (!list_is_empty(&c->held)) {
        consume(LIST_ENTRY(list_first(&c->held), struct grpc_call, held_node));
    }
}

/* More of a message, or the first one, must come before anything can be done. */
static void stall_judge(struct grpc_call *call, size_t bytes)
{
    bool is_partial = grpc_deframer_is_partial(&call->deframer);
    if (call->is_started && !call->is_answered && !call->is_ended &&
        (!call->has_message || is_partial)) {
        grpc_stall_moved(call, bytes, is_partial);
    } else {
        call->is_begun = false;
        grpc_stall_forget(call);
    }
}

/* After so many bytes were looked at: counts what is held, gives back what may be. */
static enum http_share_over settle(struct grpc_call *call, size_t bytes)
{
    struct grpc_conn *c = call->conn;
    size_t held = grpc_deframer_held(&call->deframer);
    stall_judge(call, bytes);
    if (held == 0) {
        if (call->held_counted != 0) {
            grpc_request_unhold(call);
        }
        consume(call);
        return HTTP_SHARE_OK;
    }
    enum http_share_over over = held_count(call, held);
    if (!list_node_is_linked(&call->held_node)) {
        list_push_back(&c->held, &call->held_node);
    }
    bool is_first = c->held.head.next == &call->held_node;
    if (c->held_bytes <= LIMIT_CONN_IN_BYTES || is_first) {
        consume(call);
    } else if (!list_node_is_linked(&call->thirsty_node)) {
        list_push_back(&c->thirsty, &call->thirsty_node);
    }
    /* A connection's first call goes on as long as the server as a whole has room, so that a client
     * within its windows always gets something done. */
    return is_first && !http_share_is_all_used(c->share, HTTP_SHARE_BYTES) ? HTTP_SHARE_OK : over;
}

/* ---- messages ---- */

static bool takes_messages(const struct grpc_call *call)
{
    return call->is_started && !call->is_answered && !call->is_paused &&
           !list_node_is_linked(&call->packed_node);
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
    if (!grpc_request_count(call, msg) || (is_unary && !grpc_request_admit(call, msg))) {
        return;
    }
    call->message = msg;
    call->method->on_message(call, msg);
    call->message = SLICE_NULL;
    grpc_call_count_taken(call, msg.len);
}

static void fail_frame(struct grpc_call *call, const struct grpc_error *e)
{
    grpc_deframer_deinit(&call->deframer);
    grpc_call_abort(call, e->code == GRPC_RESOURCE_EXHAUSTED ? ERR_TOO_LARGE : ERR_MALFORMED,
                    e->code, e->text);
}

/* Returns what was not looked at because the call was paused, or its message is to be unpacked. */
static struct slice parse(struct grpc_call *call, struct slice in)
{
    call->is_parsing = true;
    while (in.len > 0 && takes_messages(call)) {
        struct slice msg;
        struct grpc_error e;
        enum grpc_deframe r = grpc_deframer_next_packed(&call->deframer, &in, &msg, &e);
        if (r == GRPC_DEFRAME_PACKED) {
            r = grpc_unpack(call, &msg, &e);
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
    if (call->is_answered || !call->is_started) {
        grpc_deframer_deinit(&call->deframer);
        return SLICE_NULL;
    }
    return in;
}

void grpc_request_unpacked(struct grpc_call *call, struct slice msg, const struct grpc_error *e)
{
    call->is_parsing = true;
    if (e != NULL) {
        fail_frame(call, e);
    } else {
        deliver(call, msg);
    }
    call->is_parsing = false;
    grpc_request_process_held(call);
}

static void finish_request(struct grpc_call *call)
{
    if (!takes_messages(call) || call->is_half_closed || call->held.len > 0) {
        return;
    }
    call->is_half_closed = true;
    /* A cut inside the five bytes is a plain end to grpc-go, one inside the message is not. */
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

static void fail_over_share(struct grpc_call *call, enum http_share_over over)
{
    struct grpc_error e;
    grpc_error_set(&e, GRPC_RESOURCE_EXHAUSTED, "%s", too_many_bytes);
    http_share_refused(call->conn->share, HTTP_SHARE_BYTES, over, call->conn->now_ms);
    fail_frame(call, &e);
}

static void settle_or_fail(struct grpc_call *call, size_t bytes)
{
    enum http_share_over over = settle(call, bytes);
    if (over == HTTP_SHARE_OK) {
        return;
    }
    if (grpc_deframer_is_partial(&call->deframer) || list_node_is_linked(&call->packed_node)) {
        fail_over_share(call, over);
    } else {
        grpc_deframer_deinit(&call->deframer); /* delivered: the service may have acted on it */
    }
    (void)settle(call, 0);
}

void grpc_request_drop_backlog(struct grpc_call *call)
{
    buf_deinit(&call->held);
    call->held_at = 0;
    http_share_give(call->share, HTTP_SHARE_BYTES, call->backlog_counted);
    call->backlog_counted = 0;
}

/* Input for a paused call. The stream's window bounds it, but a connection has thousands of streams. */
static void backlog_append(struct grpc_call *call, struct slice bytes)
{
    buf_append_slice(&call->held, bytes);
    size_t size = call->held.cap + grpc_deframer_held(&call->deframer);
    if (size <= GRPC_COPY_KEPT || size <= call->backlog_counted) {
        return;
    }
    enum http_share_over over =
        http_share_take(call->share, HTTP_SHARE_BYTES, size - call->backlog_counted);
    call->backlog_counted = size;
    if (over != HTTP_SHARE_OK) {
        fail_over_share(call, over);
    }
}

void grpc_request_process_held(struct grpc_call *call)
{
    if (call->is_parsing) {
        return; /* the loop above goes on by itself */
    }
    struct buf held = call->held; /* a response from inside parse would free it */
    buf_init(&call->held);
    struct slice rest = held.len > 0 ? slice_skip(buf_slice(&held), call->held_at) : SLICE_NULL;
    rest = parse(call, rest);
    call->held = held;
    if (rest.len > 0) {
        call->held_at = held.len - rest.len; /* no copy: a call may pause after every message */
        return;
    }
    grpc_request_drop_backlog(call);
    settle_or_fail(call, 0);
    if (call->is_ended) {
        finish_request(call);
    }
}

static void on_data(void *user, struct h2_stream *st, struct slice bytes)
{
    (void)st;
    struct grpc_call *call = user;
    call->unconsumed += bytes.len;
    if (call->held.len > 0 || (call->is_started && !call->is_answered && call->is_paused)) {
        backlog_append(call, bytes);
        return;
    }
    struct slice rest = parse(call, bytes);
    if (rest.len > 0) {
        backlog_append(call, rest);
    } else {
        settle_or_fail(call, bytes.len);
    }
}

static void on_end(void *user, struct h2_stream *st)
{
    (void)st;
    struct grpc_call *call = user;
    call->is_ended = true;
    grpc_stall_forget(call);
    finish_request(call);
}

/* ---- end ---- */

static void on_close(void *user, struct h2_stream *st, uint32_t code)
{
    (void)st;
    (void)code;
    struct grpc_call *call = user;
    struct grpc_conn *c = call->conn;
    call->stream = NULL;
    grpc_stall_forget(call);
    http_share_give(c->share, HTTP_SHARE_BYTES, call->meta_counted);
    if (call->is_started && !call->is_answered) {
        grpc_call_abort(call, ERR_RPC_CONTEXT_CANCELED, GRPC_CANCELLED,
                        err_text(ERR_RPC_CONTEXT_CANCELED));
    }
    grpc_deadlines_remove(&c->server->deadlines, &call->deadline);
    grpc_call_drop_output(call);
    if (call->held_counted != 0 || list_node_is_linked(&call->held_node)) {
        grpc_request_unhold(call);
    }
    if (list_node_is_linked(&call->ready_node)) {
        list_remove(&call->ready_node);
    }
    grpc_server_call_put(c->server, call);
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

/* The headers are said again, to the ops that the owner of the connection puts on the stream. */
static void replay(const struct grpc_call *call, struct h2_stream *st)
{
    struct slice name, value;
    for (size_t at = 0; grpc_call_metadata_next(call, &at, &name, &value);) {
        h2_stream_say_header(st, name, value);
    }
}

static void hand_over(struct grpc_call *call, bool is_end)
{
    struct grpc_conn *c = call->conn;
    struct h2_stream *st = call->stream;
    grpc_stall_forget(call);
    http_share_give(c->share, HTTP_SHARE_BYTES, call->meta_counted); /* the new owner charges */
    c->ops->on_http_request(c->arg, st);
    replay(call, st);
    call->stream = NULL;
    grpc_server_call_put(c->server, call);
    h2_stream_say_headers_end(st, is_end);
}
