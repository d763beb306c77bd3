/* SPDX-License-Identifier: Apache-2.0
 *
 * The response side of a server call: output queue, DATA frames, headers and trailers.
 *
 * Queued output is a ring of parts: bytes copied into call->copy, references into rcbufs, and
 * sources, of which only the front one is pulled. Copied and referenced bytes count against the
 * server's budget until the connection takes them, and a reference counts in full until it is released. Source bytes do not exist until they are pulled.
 */
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/trim.h"
#include "grpc/internal.h"

/* ---- ring of parts ---- */

static struct out_part *part_at(struct grpc_call *call, uint32_t i)
{
    ensure(call->part_cap > 0);
    return &call->parts[(call->part_head + i) % call->part_cap];
}

static void parts_grow(struct grpc_call *call)
{
    uint32_t cap = call->part_cap * 2;
    struct out_part *grown = mem_alloc_array(cap, sizeof(*grown));
    for (uint32_t i = 0; i < call->part_count; i++) {
        grown[i] = *part_at(call, i);
    }
    if (call->parts != call->inline_parts) {
        mem_free(call->parts);
    }
    call->parts = grown;
    call->part_cap = cap;
    call->part_head = 0;
}

static struct out_part *part_push(struct grpc_call *call)
{
    if (call->part_count == call->part_cap) {
        parts_grow(call);
    }
    return part_at(call, call->part_count++);
}

static void part_pop(struct grpc_call *call)
{
    struct out_part *p = part_at(call, 0);
    if (p->kind == OUT_REF) {
        rcbuf_unref(p->owner);
    } else if (p->kind == OUT_SOURCE) {
        struct grpc_source *src = p->source;
        p->source = NULL;
        call->source_count--;
        call->is_source_waiting = false;
        src->ops->close(src);
    }
    call->part_head = (call->part_head + 1) % call->part_cap;
    call->part_count--;
}

/* Updates the quota in steps of 64 KiB, because most responses are sent within the same loop
 * iteration. */
static void update_unsent_quota(struct grpc_conn *c)
{
    enum { STEP = 64 << 10 };
    size_t larger = c->queued > c->queued_charged ? c->queued : c->queued_charged;
    size_t lesser = c->queued + c->queued_charged - larger;
    if (larger - lesser >= STEP || (c->queued == 0 && c->queued_charged > 0)) {
        client_quota_release(c->quota, CLIENT_QUOTA_UNSENT_BYTES, c->queued_charged);
        (void)client_quota_acquire(c->quota, CLIENT_QUOTA_UNSENT_BYTES, c->queued);
        c->queued_charged = c->queued;
    }
}

static void count_queued(struct grpc_call *call, size_t n)
{
    call->queued += n;
    call->conn->queued += n;
    call->conn->server->stats.response_bytes_queued += n;
    update_unsent_quota(call->conn);
}

static void count_dequeued(struct grpc_call *call, size_t n)
{
    struct grpc_server_stats *stats = &call->conn->server->stats;
    ensure(call->queued >= n && stats->response_bytes_queued >= n);
    call->queued -= n;
    call->conn->queued -= n;
    stats->response_bytes_queued -= n;
    update_unsent_quota(call->conn);
}

static void push_copied(struct grpc_call *call, struct slice s)
{
    if (s.len == 0) {
        return;
    }
    struct out_part *last = call->part_count == 0 ? NULL : part_at(call, call->part_count - 1);
    buf_append_slice(&call->copy, s);
    count_queued(call, s.len);
    if (last != NULL && last->kind == OUT_COPIED) {
        last->len += s.len;
    } else {
        *part_push(call) = (struct out_part){.kind = OUT_COPIED, .len = s.len};
    }
}

/* Takes over one reference. */
static void push_ref(struct grpc_call *call, struct slice s, struct rcbuf *owner)
{
    if (s.len < GRPC_REF_MIN) {
        push_copied(call, s);
        rcbuf_unref(owner);
        return;
    }
    count_queued(call, s.len);
    *part_push(call) = (struct out_part){.kind = OUT_REF, .len = s.len, .ref = s, .owner = owner};
}

void grpc_call_drop_output(struct grpc_call *call)
{
    if (call->sink != NULL) {
        call->sink->drop_output(call);
        return;
    }
    count_dequeued(call, call->queued);
    while (call->part_count > 0) {
        part_pop(call);
    }
    buf_clear_and_trim(&call->copy);
    call->copy_offset = 0;
}

/* ---- pulling ---- */

static size_t min_size(uint64_t a, size_t b)
{
    return a < b ? (size_t)a : b;
}

static void pull_copied(struct grpc_call *call, struct out_part *p, struct h2_sink *sink)
{
    size_t n = min_size(p->len, sink->max);
    h2_sink_append(sink, slice_make(call->copy.data + call->copy_offset, n));
    call->copy_offset += n;
    buf_trim_consumed(&call->copy, &call->copy_offset);
    p->len -= n;
    count_dequeued(call, n);
}

static void pull_ref(struct grpc_call *call, struct out_part *p, struct h2_sink *sink)
{
    size_t n = min_size(p->len, sink->max);
    h2_sink_append_ref(sink, slice_make(p->ref.data + p->ref.len - p->len, n), p->owner);
    p->len -= n;
    if (p->len == 0) {
        count_dequeued(call, p->ref.len);
    }
}

static int pull_source(struct grpc_call *call, struct out_part *p, struct h2_sink *sink)
{
    if (call->is_source_waiting) {
        return ERR_AGAIN;
    }
    size_t n = min_size(p->len, sink->max);
    size_t got = 0;
    uint8_t *dst = h2_sink_reserve(sink, n);
    call->is_resumed = false;
    int err = p->source->ops->pull(p->source, dst, n, &got);
    ensure(got <= n && (got > 0 || err != 0));
    h2_sink_shrink(sink, n - got);
    p->len -= got;
    if (err == ERR_AGAIN && p->len > 0 && !call->is_resumed) {
        call->is_source_waiting = true;
        return ERR_AGAIN;
    }
    return err == ERR_AGAIN ? 0 : err;
}

/* Moves queued parts into the current frame. Returns ERR_AGAIN if the source at the front is
 * waiting. */
static int pull_parts(struct grpc_call *call, struct h2_sink *sink)
{
    int err = 0;
    while (err == 0 && call->part_count > 0 && sink->max > 0) {
        struct out_part *p = part_at(call, 0);
        switch (p->kind) {
        case OUT_COPIED: pull_copied(call, p, sink); break;
        case OUT_REF: pull_ref(call, p, sink); break;
        case OUT_SOURCE: err = pull_source(call, p, sink); break;
        }
        if (err == 0 && p->len == 0) {
            part_pop(call);
        }
    }
    return err;
}

static void trailers_submit(struct grpc_call *call);

enum h2_pull grpc_call_pull(void *user, struct h2_stream *st, struct h2_sink *sink)
{
    (void)st;
    struct grpc_call *call = user;
    int err = pull_parts(call, sink);
    if (call->is_blocked && grpc_call_has_capacity(call) &&
        !list_node_is_linked(&call->ready_node)) {
        list_push_back(&call->conn->ready, &call->ready_node);
    }
    if (err == ERR_AGAIN) {
        return H2_PULL_AGAIN;
    }
    if (err != 0) {
        return H2_PULL_RESET;
    }
    if (call->part_count > 0) {
        return H2_PULL_MORE;
    }
    if (!call->is_finished) {
        return H2_PULL_AGAIN;
    }
    trailers_submit(call);
    return H2_PULL_END;
}

/* ---- headers and trailers ---- */

static struct h2_header code_header(enum grpc_code code)
{
    static const char *const texts[17] = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
                                          "9", "10", "11", "12", "13", "14", "15", "16"};
    return (struct h2_header){SLICE_LIT("grpc-status"), slice_cstr(texts[code]), true};
}

static struct h2_header message_header(struct grpc_call *call)
{
    struct slice text = buf_slice(&call->message_text);
    if (text.len == 0) {
        return (struct h2_header)H2_HEADER_LIT("grpc-message", "");
    }
    return (struct h2_header){SLICE_LIT("grpc-message"), text, false};
}

/* Echoes the request's content-type (client-api 4.4). Like grpc-go, always puts '+' before the
 * subtype. */
static struct h2_header type_header(struct grpc_call *call)
{
    if (!call->headers.is_grpc_type || !call->headers.has_subtype) {
        return (struct h2_header)H2_HEADER_LIT("content-type", "application/grpc");
    }
    struct slice type = grpc_call_metadata(call, "content-type");
    ensure(type.data != NULL && type.len >= sizeof("application/grpc"));
    /* the call owns these bytes */
    ((uint8_t *)(uintptr_t)type.data)[sizeof("application/grpc") - 1] = '+';
    return (struct h2_header){SLICE_LIT("content-type"), type, false};
}

static void reset_stream(struct grpc_call *call)
{
    h2_stream_reset(call->stream, H2_INTERNAL_ERROR);
}

static void trailers_submit(struct grpc_call *call)
{
    if (call->has_sent_trailers) {
        return;
    }
    call->has_sent_trailers = true;
    struct h2_header h[2] = {code_header(call->code), message_header(call)};
    if (h2_stream_trailers(call->stream, h, ARRAY_LEN(h)) != 0) {
        reset_stream(call);
    }
}

static void headers_submit(struct grpc_call *call)
{
    if (call->has_sent_headers) {
        h2_stream_resume(call->stream);
        return;
    }
    call->has_sent_headers = true;
    struct h2_header h[3] = {
        H2_HEADER_LIT(":status", "200"),
        type_header(call),
        H2_HEADER_LIT("grpc-encoding", "gzip"),
    };
    size_t count = call->headers.is_gzip ? 3 : 2;
    if (h2_stream_respond(call->stream, h, count, true) != 0) {
        reset_stream(call);
    }
}

static void trailers_only_submit(struct grpc_call *call, int http_status)
{
    char status[8];
    call->has_sent_headers = call->has_sent_trailers = true;
    snprintf(status, sizeof(status), "%d", http_status);
    struct h2_header h[4] = {
        http_status == 200 ? (struct h2_header)H2_HEADER_LIT(":status", "200")
                           : (struct h2_header){SLICE_LIT(":status"), slice_cstr(status), false},
        type_header(call),
        code_header(call->code),
        message_header(call),
    };
    if (h2_stream_respond(call->stream, h, ARRAY_LEN(h), false) != 0) {
        reset_stream(call);
    }
}

/* ---- final status ---- */

void grpc_call_count_handled(struct grpc_call *call, enum grpc_code code)
{
    if (!call->is_started) {
        return;
    }
    call->stats->handled[code]++;
    const struct grpc_server *s = call->conn->server;
    bool is_reported =
        call->has_message || call->sink != NULL || call->method->kind != GRPC_KIND_UNARY;
    /* etcd's interceptors see only complete requests */
    if (s->opts.on_handled != NULL && is_reported) {
        struct env_lap lap = env_record_lap(s->env, NULL);
        call->summary.busy_ns += lap.elapsed_ns;
        call->summary.end_ns = lap.now_ns;
        s->opts.on_handled(s->opts.arg, call, code, lap.now_ns - call->start_ns);
        ensure(call->hook_data == NULL);
    }
}

void grpc_call_mark_finished(struct grpc_call *call, enum grpc_code code)
{
    ensure(!call->is_finished);
    call->is_finished = true;
    call->code = code;
    if (call->on_finished != NULL) {
        call->on_finished(call->finished_arg);
    }
    if (call->inflight_charged > 0) {
        client_quota_release(call->quota, CLIENT_QUOTA_INFLIGHT_BYTES, call->inflight_charged);
        call->inflight_charged = 0;
    }
    grpc_deadlines_remove(&call->conn->server->deadlines, &call->deadline);
    grpc_idle_timeout_stop(call);
    grpc_decompress_cancel(call);
    grpc_call_count_handled(call, code);
    if (call->backlog.len > 0) {
        grpc_request_drop_backlog(call);
    }
    if (call->is_paused) {
        call->is_paused = false;
    }
}

void grpc_call_on_finished(struct grpc_call *call, void (*fn)(void *arg), void *arg)
{
    ensure(!call->is_finished || fn == NULL);
    call->on_finished = fn;
    call->finished_arg = arg;
}

static void end_with(struct grpc_call *call, enum grpc_code code, struct slice text,
                     int http_status)
{
    if (call->sink != NULL) {
        call->sink->end(call, code, text);
        return;
    }
    grpc_message_encode(&call->message_text, text);
    grpc_call_mark_finished(call, code);
    if (call->stream == NULL) {
        return;
    }
    if (call->part_count > 0) {
        headers_submit(call);
    } else if (call->has_sent_headers) {
        /* The last pull returned H2_PULL_AGAIN. Trailers are not flow-controlled, so submit them
         * now. */
        trailers_submit(call);
    } else if (code == GRPC_OK) {
        headers_submit(call); /* a stream without messages: HEADERS, then trailers */
    } else {
        trailers_only_submit(call, http_status);
    }
    grpc_conn_mark_dirty(call->conn);
}

void grpc_call_fail_code(struct grpc_call *call, enum grpc_code code, const char *text)
{
    ensure(call->is_started && code != GRPC_OK && code <= GRPC_UNAUTHENTICATED);
    end_with(call, code, slice_cstr(text), 200);
}

void grpc_call_fail(struct grpc_call *call, int err, const char *text)
{
    ensure(err < 0);
    grpc_call_fail_code(call, err_grpc_code(err), text != NULL ? text : err_text(err));
}

void grpc_call_finish(struct grpc_call *call)
{
    ensure(call->is_started);
    end_with(call, GRPC_OK, SLICE_NULL, 200);
}

void grpc_call_reject(struct grpc_call *call, int http_status, const struct grpc_error *e)
{
    end_with(call, e->code, slice_cstr(e->text), http_status);
}

void grpc_call_abort(struct grpc_call *call, int err, enum grpc_code code, const char *text)
{
    if (!call->is_started || call->is_finished) {
        return;
    }
    if (call->method->on_cancel != NULL) {
        call->method->on_cancel(call, err);
    }
    if (!call->is_finished) { /* the service may have responded inside on_cancel */
        grpc_call_drop_output(call);
        end_with(call, code, slice_cstr(text), 200);
    }
}

/* ---- messages ---- */

/* The second half of the global budget is reserved for connections with little queued output. */
static bool has_budget(const struct grpc_call *call)
{
    const struct grpc_server *s = call->conn->server;
    uint64_t max = s->opts.response_bytes_max, total = s->stats.response_bytes_queued;
    return total < (call->conn->queued <= LIMIT_UNSENT_GUARANTEED ? max : max / 2);
}

bool grpc_call_has_capacity(const struct grpc_call *call)
{
    return call->queued < GRPC_CALL_OUT_BYTES && call->source_count == 0 &&
           (call->queued == 0 || has_budget(call));
}

size_t grpc_call_queued(const struct grpc_call *call)
{
    return call->queued;
}

bool grpc_call_can_send(struct grpc_call *call)
{
    if ((call->stream != NULL || call->sink != NULL) && grpc_call_has_capacity(call)) {
        return true;
    }
    call->is_blocked = true;
    return false;
}

bool grpc_call_can_send_parts(struct grpc_call *call, size_t bytes)
{
    if (call->sink != NULL && bytes > GRPC_RESPONSE_TINY &&
        grpc_call_is_over_response_quota(call)) {
        call->is_blocked = true;
        call->sink->wait_for_quota(call);
        return false;
    }
    return grpc_call_can_send(call);
}

static void notify_streamed(struct grpc_call *call, bool is_sent, uint64_t len)
{
    const struct grpc_server_options *o = &call->conn->server->opts;
    if (call->method->kind != GRPC_KIND_UNARY && o->on_streamed != NULL) {
        o->on_streamed(o->arg, call, is_sent, len);
        call->summary.busy_ns = is_sent ? call->summary.busy_ns : 0;
    }
}

void grpc_call_count_sent(struct grpc_call *call, uint64_t len)
{
    call->stats->msg_sent++;
    call->conn->server->stats.bytes_sent += len;
    notify_streamed(call, true, len);
}

void grpc_call_count_received(struct grpc_call *call, uint64_t len)
{
    struct env_lap lap = env_record_lap(call->conn->server->env, call->method->name);
    call->summary.busy_ns += lap.elapsed_ns;
    grpc_conn_yield_if_due(call->conn, lap.now_ns);
    notify_streamed(call, false, len);
}

static void push_prefix(struct grpc_call *call, bool is_compressed, size_t len)
{
    uint8_t head[GRPC_PREFIX_BYTES];
    grpc_prefix_write(head, is_compressed, len);
    push_copied(call, slice_make(head, sizeof(head)));
}

/* A gzip request gets gzip responses up to GRPC_GZIP_MAX (architecture.md, Read path). */
static void queue_message(struct grpc_call *call, struct slice msg)
{
    struct buf compressed = BUF_INIT;
    grpc_call_count_sent(call, msg.len);
    if (call->headers.is_gzip && msg.len <= GRPC_GZIP_MAX && grpc_gzip(&compressed, msg)) {
        push_prefix(call, true, compressed.len);
        push_copied(call, buf_slice(&compressed));
    } else {
        push_prefix(call, false, msg.len);
        push_copied(call, msg);
    }
    buf_deinit(&compressed);
}

static void check_open(const struct grpc_call *call)
{
    ensure(call->is_started && !call->is_finished);
}

static bool is_stream_closed(const struct grpc_call *call)
{
    check_open(call);
    return call->stream == NULL;
}

static void flush_soon(struct grpc_call *call)
{
    headers_submit(call);
    grpc_conn_mark_dirty(call->conn);
}

void grpc_call_send(struct grpc_call *call, struct slice msg)
{
    if (call->sink != NULL) {
        check_open(call);
        call->sink->send(call, &(struct grpc_part){.bytes = msg}, 1);
    } else if (!is_stream_closed(call)) {
        queue_message(call, msg);
        flush_soon(call);
    }
}

void grpc_call_send_parts(struct grpc_call *call, const struct grpc_part *parts, size_t count)
{
    size_t total = 0;
    if (call->sink != NULL) {
        check_open(call);
        call->sink->send(call, parts, count);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        total += parts[i].bytes.len;
    }
    bool is_closed = is_stream_closed(call);
    if (!is_closed) {
        grpc_call_count_sent(call, total);
        push_prefix(call, false, total);
    }
    for (size_t i = 0; i < count; i++) {
        if (is_closed) {
            rcbuf_unref(parts[i].owner);
        } else if (parts[i].owner == NULL) {
            push_copied(call, parts[i].bytes);
        } else {
            push_ref(call, parts[i].bytes, parts[i].owner);
        }
    }
    if (!is_closed) {
        flush_soon(call);
    }
}

bool grpc_call_is_over_response_quota(const struct grpc_call *call)
{
    const struct grpc_server *s = call->conn->server;
    uint64_t max = s->opts.response_bytes_max, total = s->stats.response_bytes_queued;
    if (call->quota == NULL) {
        return total >= max;
    }
    /* The output of a local call waits in its HTTP connection, so `total` does not include it. */
    return (total >= max / 4 || call->sink != NULL) &&
           client_quota_check(call->quota, CLIENT_QUOTA_UNSENT_BYTES) != 0;
}

bool grpc_call_has_response_backlog(const struct grpc_call *call)
{
    return call->conn->queued >= LIMIT_UNSENT_BACKPRESSURE;
}

static void finish_ok(struct grpc_call *call)
{
    if (call->sink != NULL) {
        call->sink->end(call, GRPC_OK, SLICE_NULL);
    } else {
        grpc_call_mark_finished(call, GRPC_OK);
    }
}

void grpc_call_finish_unary(struct grpc_call *call, struct slice msg)
{
    call->summary.response_len = msg.len;
    grpc_call_send(call, msg);
    finish_ok(call);
}

void grpc_call_finish_unary_rc(struct grpc_call *call, struct rcbuf *msg)
{
    struct slice s = rcbuf_slice(msg);
    if (call->sink != NULL || is_stream_closed(call) || s.len < GRPC_REF_MIN ||
        (call->headers.is_gzip && s.len <= GRPC_GZIP_MAX)) {
        grpc_call_finish_unary(call, s);
        rcbuf_unref(msg);
        return;
    }
    call->summary.response_len = s.len;
    grpc_call_send_parts(call, &(struct grpc_part){s, msg}, 1);
    grpc_call_mark_finished(call, GRPC_OK);
}

/* ---- sources ---- */

void grpc_call_send_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src)
{
    if (call->sink != NULL) {
        check_open(call);
        call->sink->source(call, total_len, src);
        return;
    }
    if (is_stream_closed(call)) {
        src->ops->close(src);
        return;
    }
    ensure(total_len <= LIMIT_RESPONSE_BYTES);
    grpc_call_count_sent(call, total_len);
    push_prefix(call, false, (size_t)total_len);
    if (total_len == 0) {
        src->ops->close(src);
    } else {
        *part_push(call) = (struct out_part){.kind = OUT_SOURCE, .len = total_len, .source = src};
        call->source_count++;
        call->is_blocked = true;
    }
    flush_soon(call);
}

void grpc_call_finish_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src)
{
    if (total_len > LIMIT_RESPONSE_BYTES) {
        src->ops->close(src);
        char text[96];
        snprintf(text, sizeof(text), "grpc: trying to send message larger than max (%llu vs. %u)",
                 (unsigned long long)total_len, LIMIT_RESPONSE_BYTES);
        grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED, text);
        return;
    }
    call->summary.response_len = total_len;
    grpc_call_send_source(call, total_len, src);
    finish_ok(call);
}

void grpc_call_respond_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src)
{
    /* A local call copies part of its source into the HTTP connection, even if nothing is read. */
    if (call->sink != NULL && total_len > GRPC_RESPONSE_SMALL &&
        grpc_call_is_over_response_quota(call)) {
        src->ops->close(src);
        grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED, err_text(ERR_RPC_TOO_MANY_REQUESTS));
        return;
    }
    grpc_call_finish_source(call, total_len, src);
}

void grpc_call_resume(struct grpc_call *call)
{
    if (call->sink != NULL) {
        call->sink->resume(call);
        return;
    }
    call->is_resumed = true;
    call->is_source_waiting = false;
    if (call->stream != NULL) {
        h2_stream_resume(call->stream);
        grpc_conn_mark_dirty(call->conn);
    }
}

void grpc_call_expire(struct grpc_call *call)
{
    if (call->sink != NULL) {
        call->sink->resume(call);
    } else if (call->stream != NULL) {
        reset_stream(call);
        grpc_conn_mark_dirty(call->conn);
    }
}

/* ---- request flow control ---- */

struct rcbuf *grpc_call_take_message(struct grpc_call *call)
{
    return grpc_deframer_ref_message(&call->deframer, call->message);
}

void grpc_call_pause(struct grpc_call *call)
{
    call->is_paused = true;
}

void grpc_call_unpause(struct grpc_call *call)
{
    if (call->is_paused && call->sink != NULL) {
        call->sink->unpause(call);
    } else if (call->is_paused) {
        call->is_paused = false;
        grpc_request_process_backlog(call);
    }
}
