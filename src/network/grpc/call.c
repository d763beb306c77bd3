/* SPDX-License-Identifier: Apache-2.0
 *
 * grpc/call: the answer half of a call: parts waiting, the pull that moves them into frames,
 * status.
 *
 * Parts form a ring: bytes copied into call->copy, references into counted buffers, at most one
 * source being pulled at the front.  COPIED and REF bytes count against the server's budget until
 * the connection takes them; source bytes do not exist before they are pulled.
 */
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/trim.h"
#include "grpc/call_private.h"

/* ---- the ring of parts ---- */

static struct out_part *part_at(struct grpc_call *call, uint32_t i)
{
    ensure(call->part_cap > 0);
    return &call->parts[(call->part_head + i) % call->part_cap];
}

static void parts_grow(struct grpc_call *call)
{
    uint32_t cap = call->part_cap * 2;
    struct out_part *fresh = mem_alloc_array(cap, sizeof(*fresh));
    for (uint32_t i = 0; i < call->part_count; i++) {
        fresh[i] = *part_at(call, i);
    }
    if (call->parts != call->first_parts) {
        mem_free(call->parts);
    }
    call->parts = fresh;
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
        call->source_waits = false;
        src->ops->close(src);
    }
    call->part_head = (call->part_head + 1) % call->part_cap;
    call->part_count--;
    if (call->part_count == 0) {
        buf_clear_and_trim(&call->copy);
        call->copy_at = 0;
    }
}

/* The share knows of steps only: most answers are gone at the end of the turn. */
static void share_follow(struct grpc_conn *c)
{
    enum { STEP = 64 << 10 };
    size_t most = c->queued > c->queued_counted ? c->queued : c->queued_counted;
    size_t least = c->queued + c->queued_counted - most;
    if (most - least >= STEP || (c->queued == 0 && c->queued_counted > 0)) {
        http_share_give(c->share, HTTP_SHARE_UNSENT, c->queued_counted);
        (void)http_share_take(c->share, HTTP_SHARE_UNSENT, c->queued);
        c->queued_counted = c->queued;
    }
}

static void count_queued(struct grpc_call *call, size_t n)
{
    call->queued += n;
    call->conn->queued += n;
    call->conn->server->stats.response_bytes_queued += n;
    share_follow(call->conn);
}

static void count_taken(struct grpc_call *call, size_t n)
{
    struct grpc_server_stats *stats = &call->conn->server->stats;
    ensure(call->queued >= n && stats->response_bytes_queued >= n);
    call->queued -= n;
    call->conn->queued -= n;
    stats->response_bytes_queued -= n;
    share_follow(call->conn);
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
    *part_push(call) =
        (struct out_part){.kind = OUT_REF, .len = s.len, .data = s.data, .owner = owner};
}

void grpc_call_drop_output(struct grpc_call *call)
{
    if (call->taker != NULL) {
        call->taker->drop_output(call);
        return;
    }
    count_taken(call, call->queued);
    while (call->part_count > 0) {
        part_pop(call);
    }
}

/* ---- pulling ---- */

static size_t smaller(uint64_t a, size_t b)
{
    return a < b ? (size_t)a : b;
}

static void pull_copied(struct grpc_call *call, struct out_part *p, struct h2_sink *sink)
{
    size_t n = smaller(p->len, sink->max);
    h2_sink_append(sink, slice_make(call->copy.data + call->copy_at, n));
    call->copy_at += n;
    p->len -= n;
    count_taken(call, n);
}

static void pull_ref(struct grpc_call *call, struct out_part *p, struct h2_sink *sink)
{
    size_t n = smaller(p->len, sink->max);
    h2_sink_append_ref(sink, slice_make(p->data, n), p->owner);
    p->data += n;
    p->len -= n;
    count_taken(call, n);
}

static int pull_source(struct grpc_call *call, struct out_part *p, struct h2_sink *sink)
{
    if (call->source_waits) {
        return ERR_AGAIN;
    }
    size_t n = smaller(p->len, sink->max);
    size_t got = 0;
    uint8_t *dst = h2_sink_reserve(sink, n);
    call->is_resumed = false;
    int err = p->source->ops->pull(p->source, dst, n, &got);
    ensure(got <= n && (got > 0 || err != 0));
    h2_sink_shrink(sink, n - got);
    p->len -= got;
    if (err == ERR_AGAIN && p->len > 0 && !call->is_resumed) {
        call->source_waits = true;
        return ERR_AGAIN;
    }
    return err == ERR_AGAIN ? 0 : err;
}

/* Moves parts into the frame.  ERR_AGAIN: the source at the front waits. */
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
    if (call->is_blocked && grpc_call_has_room(call) && !list_node_is_linked(&call->ready_node)) {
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
    if (!call->is_answered) {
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

/* The request's, echoed (client-api 4.4); grpc-go writes '+' whatever stood before the subtype. */
static struct h2_header type_header(struct grpc_call *call)
{
    if (!call->head.is_grpc_type || !call->head.has_subtype) {
        return (struct h2_header)H2_HEADER_LIT("content-type", "application/grpc");
    }
    struct slice type = grpc_call_metadata(call, "content-type");
    ((uint8_t *)(uintptr_t)type.data)[sizeof("application/grpc") - 1] = '+'; /* the call's own */
    return (struct h2_header){SLICE_LIT("content-type"), type, false};
}

/* Nothing more can be said on this stream. */
static void stream_broken(struct grpc_call *call)
{
    h2_stream_reset(call->stream, H2_INTERNAL_ERROR);
}

static void trailers_submit(struct grpc_call *call)
{
    if (call->is_trailed) {
        return;
    }
    call->is_trailed = true;
    struct h2_header h[2] = {code_header(call->code), message_header(call)};
    if (h2_stream_trailers(call->stream, h, ARRAY_LEN(h)) != 0) {
        stream_broken(call);
    }
}

static void headers_submit(struct grpc_call *call)
{
    if (call->is_responded) {
        h2_stream_resume(call->stream);
        return;
    }
    call->is_responded = true;
    struct h2_header h[3] = {
        H2_HEADER_LIT(":status", "200"),
        type_header(call),
        H2_HEADER_LIT("grpc-encoding", "gzip"),
    };
    size_t count = call->head.is_gzip ? 3 : 2;
    if (h2_stream_respond(call->stream, h, count, true) != 0) {
        stream_broken(call);
    }
}

static void trailers_only_submit(struct grpc_call *call, int http_status)
{
    char status[8];
    call->is_responded = call->is_trailed = true;
    snprintf(status, sizeof(status), "%d", http_status);
    struct h2_header h[4] = {
        http_status == 200 ? (struct h2_header)H2_HEADER_LIT(":status", "200")
                           : (struct h2_header){SLICE_LIT(":status"), slice_cstr(status), false},
        type_header(call),
        code_header(call->code),
        message_header(call),
    };
    if (h2_stream_respond(call->stream, h, ARRAY_LEN(h), false) != 0) {
        stream_broken(call);
    }
}

/* ---- last answers ---- */

void grpc_call_count_handled(struct grpc_call *call, enum grpc_code code)
{
    if (call->stats == NULL) {
        return;
    }
    call->stats->handled[code]++;
    const struct grpc_server *s = call->conn->server;
    bool is_whole =
        call->has_message || call->taker != NULL || call->method->kind != GRPC_KIND_UNARY;
    if (s->opts.on_handled != NULL && is_whole) { /* etcd's interceptors see no others */
        struct env_lap lap = env_spent(s->env, NULL);
        call->brief.worked_ns += lap.took_ns;
        call->brief.end_ns = lap.now_ns;
        s->opts.on_handled(s->opts.arg, call, code, lap.now_ns - call->start_ns);
        ensure(call->note == NULL);
    }
}

void grpc_call_answered(struct grpc_call *call, enum grpc_code code)
{
    ensure(!call->is_answered);
    call->is_answered = true;
    call->code = code;
    if (call->whole_counted > 0) {
        http_share_give(call->share, HTTP_SHARE_UNDER_WAY, call->whole_counted);
        call->whole_counted = 0;
    }
    grpc_deadlines_remove(&call->conn->server->deadlines, &call->deadline);
    grpc_stall_forget(call);
    grpc_unpack_forget(call);
    grpc_call_count_handled(call, code);
    if (call->held.len > 0) {
        grpc_request_drop_backlog(call);
    }
    if (call->is_paused) {
        call->is_paused = false;
    }
}

static void end_with(struct grpc_call *call, enum grpc_code code, struct slice text,
                     int http_status)
{
    if (call->taker != NULL) {
        call->taker->end(call, code, text);
        return;
    }
    grpc_message_encode(&call->message_text, text);
    grpc_call_answered(call, code);
    if (call->stream == NULL) {
        return;
    }
    if (call->part_count > 0) {
        headers_submit(call);
    } else if (call->is_responded) {
        /* The pull has said AGAIN: trailers need no window, so they do not wait for one. */
        trailers_submit(call);
    } else if (code == GRPC_OK) {
        headers_submit(call); /* a stream without messages: HEADERS, then trailers */
    } else {
        trailers_only_submit(call, http_status);
    }
    grpc_conn_dirty(call->conn);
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

void grpc_call_refuse(struct grpc_call *call, int http_status, const struct grpc_error *e)
{
    end_with(call, e->code, slice_cstr(e->text), http_status);
}

void grpc_call_abort(struct grpc_call *call, int err, enum grpc_code code, const char *text)
{
    if (!call->is_started || call->is_answered) {
        return;
    }
    if (call->method->on_cancel != NULL) {
        call->method->on_cancel(call, err);
    }
    if (!call->is_answered) { /* a service may answer from inside on_cancel: harmless */
        grpc_call_drop_output(call);
        end_with(call, code, slice_cstr(text), 200);
    }
}

/* ---- messages ---- */

/* Of the budget of all, the second half is for connections on which little waits. */
static bool has_budget(const struct grpc_call *call)
{
    const struct grpc_server *s = call->conn->server;
    uint64_t max = s->opts.response_bytes_max, all = s->stats.response_bytes_queued;
    return all < (call->conn->queued <= LIMIT_UNSENT_OWN ? max : max / 2);
}

bool grpc_call_has_room(const struct grpc_call *call)
{
    return call->queued < GRPC_CALL_OUT_BYTES && call->source_count == 0 &&
           (call->queued == 0 || has_budget(call));
}

bool grpc_call_can_send(struct grpc_call *call)
{
    if ((call->stream != NULL || call->taker != NULL) && grpc_call_has_room(call)) {
        return true;
    }
    call->is_blocked = true;
    return false;
}

static void streamed(struct grpc_call *call, bool is_sent, uint64_t len)
{
    const struct grpc_server_options *o = &call->conn->server->opts;
    if (call->method->kind != GRPC_KIND_UNARY && o->on_streamed != NULL) {
        o->on_streamed(o->arg, call, is_sent, len);
        call->brief.worked_ns = is_sent ? call->brief.worked_ns : 0;
    }
}

void grpc_call_count_sent(struct grpc_call *call, uint64_t len)
{
    call->stats->msg_sent++;
    call->conn->server->stats.bytes_sent += len;
    streamed(call, true, len);
}

void grpc_call_count_taken(struct grpc_call *call, uint64_t len)
{
    struct env_lap lap = env_spent(call->conn->server->env, call->method->name);
    call->brief.worked_ns += lap.took_ns;
    grpc_conn_lap(call->conn, lap.now_ns);
    streamed(call, false, len);
}

static void push_head(struct grpc_call *call, bool is_compressed, size_t len)
{
    uint8_t head[GRPC_HEAD_BYTES];
    grpc_head_write(head, is_compressed, len);
    push_copied(call, slice_make(head, sizeof(head)));
}

/* A gzip request gets gzip answers, if they are not large (architecture.md, Life of a range). */
static void queue_message(struct grpc_call *call, struct slice msg)
{
    struct buf packed = BUF_INIT;
    grpc_call_count_sent(call, msg.len);
    if (call->head.is_gzip && msg.len <= GRPC_GZIP_MAX && grpc_gzip(&packed, msg)) {
        push_head(call, true, packed.len);
        push_copied(call, buf_slice(&packed));
    } else {
        push_head(call, false, msg.len);
        push_copied(call, msg);
    }
    buf_deinit(&packed);
}

static void check_open(const struct grpc_call *call)
{
    ensure(call->is_started && !call->is_answered);
}

static bool is_gone(const struct grpc_call *call)
{
    check_open(call);
    return call->stream == NULL;
}

static void flush_soon(struct grpc_call *call)
{
    headers_submit(call);
    grpc_conn_dirty(call->conn);
}

void grpc_call_send(struct grpc_call *call, struct slice msg)
{
    if (call->taker != NULL) {
        check_open(call);
        call->taker->send(call, &(struct grpc_part){.bytes = msg}, 1);
    } else if (!is_gone(call)) {
        queue_message(call, msg);
        flush_soon(call);
    }
}

void grpc_call_send_parts(struct grpc_call *call, const struct grpc_part *parts, size_t count)
{
    size_t total = 0;
    if (call->taker != NULL) {
        check_open(call);
        call->taker->send(call, parts, count);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        total += parts[i].bytes.len;
    }
    bool gone = is_gone(call);
    if (!gone) {
        grpc_call_count_sent(call, total);
        push_head(call, false, total);
    }
    for (size_t i = 0; i < count; i++) {
        if (gone) {
            rcbuf_unref(parts[i].owner);
        } else if (parts[i].owner == NULL) {
            push_copied(call, parts[i].bytes);
        } else {
            push_ref(call, parts[i].bytes, parts[i].owner);
        }
    }
    if (!gone) {
        flush_soon(call);
    }
}

bool grpc_answers_wait(const struct grpc_call *call)
{
    const struct grpc_server *s = call->conn->server;
    uint64_t max = s->opts.response_bytes_max, all = s->stats.response_bytes_queued;
    if (call->share == NULL) {
        return all >= max;
    }
    return all >= max / 4 && http_share_look(call->share, HTTP_SHARE_UNSENT) != 0;
}

bool grpc_answers_lag(const struct grpc_call *call)
{
    return call->conn->queued >= LIMIT_UNSENT_READY;
}

static void answered_ok(struct grpc_call *call)
{
    if (call->taker != NULL) {
        call->taker->end(call, GRPC_OK, SLICE_NULL);
    } else {
        grpc_call_answered(call, GRPC_OK);
    }
}

void grpc_call_finish_unary(struct grpc_call *call, struct slice msg)
{
    call->brief.answer_len = msg.len;
    grpc_call_send(call, msg);
    answered_ok(call);
}

void grpc_call_finish_unary_rc(struct grpc_call *call, struct rcbuf *msg)
{
    struct slice s = rcbuf_slice(msg);
    if (call->taker != NULL || is_gone(call) || s.len < GRPC_REF_MIN ||
        (call->head.is_gzip && s.len <= GRPC_GZIP_MAX)) {
        grpc_call_finish_unary(call, s);
        rcbuf_unref(msg);
        return;
    }
    call->brief.answer_len = s.len;
    grpc_call_send_parts(call, &(struct grpc_part){s, msg}, 1);
    grpc_call_answered(call, GRPC_OK);
}

/* ---- sources ---- */

void grpc_call_send_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src)
{
    if (call->taker != NULL) {
        check_open(call);
        call->taker->source(call, total_len, src);
        return;
    }
    if (is_gone(call)) {
        src->ops->close(src);
        return;
    }
    ensure(total_len <= LIMIT_RESPONSE_BYTES);
    grpc_call_count_sent(call, total_len);
    push_head(call, false, (size_t)total_len);
    if (total_len == 0) {
        src->ops->close(src);
    } else {
        *part_push(call) = (struct out_part){.kind = OUT_SOURCE, .len = total_len, .source = src};
        call->source_count++;
        call->is_blocked = true;
    }
    flush_soon(call);
}

void grpc_call_respond_source(struct grpc_call *call, uint64_t total_len, struct grpc_source *src)
{
    if (total_len > LIMIT_RESPONSE_BYTES) {
        src->ops->close(src);
        char text[96];
        snprintf(text, sizeof(text), "grpc: trying to send message larger than max (%llu vs. %u)",
                 (unsigned long long)total_len, LIMIT_RESPONSE_BYTES);
        grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED, text);
        return;
    }
    call->brief.answer_len = total_len;
    grpc_call_send_source(call, total_len, src);
    answered_ok(call);
}

void grpc_call_resume(struct grpc_call *call)
{
    if (call->taker != NULL) {
        call->taker->resume(call);
        return;
    }
    call->is_resumed = true;
    call->source_waits = false;
    if (call->stream != NULL) {
        h2_stream_resume(call->stream);
        grpc_conn_dirty(call->conn);
    }
}

void grpc_call_expire(struct grpc_call *call)
{
    if (call->taker != NULL) {
        call->taker->resume(call);
    } else if (call->stream != NULL) {
        stream_broken(call);
        grpc_conn_dirty(call->conn);
    }
}

/* ---- request flow ---- */

struct rcbuf *grpc_call_take_message(struct grpc_call *call)
{
    return grpc_deframer_take(&call->deframer, call->message);
}

void grpc_call_pause(struct grpc_call *call)
{
    call->is_paused = true;
}

void grpc_call_unpause(struct grpc_call *call)
{
    if (call->is_paused && call->taker != NULL) {
        call->taker->unpause(call);
    } else if (call->is_paused) {
        call->is_paused = false;
        grpc_request_process_held(call);
    }
}
