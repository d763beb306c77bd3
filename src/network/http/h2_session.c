/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP/2 session lifecycle, client requests and the send path.
 */
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"
#include "http/h2_internal.h"

enum { CONTROL_KEPT = 16384 };

/* ---- lifecycle ---- */

static uint32_t or_default(uint32_t v, uint32_t otherwise)
{
    return v != 0 ? v : otherwise;
}

int h2_session_create(const struct h2_options *opts, struct pool *pool,
                      const struct h2_session_ops *ops, void *arg, struct h2_session **out)
{
    struct h2_session *s = pool_zalloc(pool, sizeof(*s));
    if (s == NULL) {
        return ERR_NOMEM;
    }
    s->pool = pool;
    s->ops = ops;
    s->arg = arg;
    s->is_server = opts->is_server;
    s->request_count = opts->used_stream_ids;
    s->last_id = opts->used_stream_ids == 0 ? 0 : (int32_t)(2 * opts->used_stream_ids - 1);
    s->quota = opts->quota;
    s->header_list_max = or_default(opts->header_list_max, LIMIT_HEADER_LIST_BYTES);
    s->streams_max = or_default(opts->streams_max, H2_STREAMS_MAX);
    s->reset_credit = (uint64_t)H2_RESET_BURST * 1000;
    s->frame_max = opts->max_frame_size > H2_FRAME_BYTES ? opts->max_frame_size : H2_FRAME_BYTES;
    s->conn_window = opts->conn_window > H2_WINDOW ? opts->conn_window : H2_WINDOW;
    s->recv_window = s->conn_window;
    s->stream_window = H2_WINDOW;
    s->next_stream_window = or_default(opts->stream_window, H2_WINDOW);
    s->send_window = H2_WINDOW;
    s->peer_window = H2_WINDOW;
    s->peer_streams_max = UINT32_MAX;
    list_init(&s->streams);
    list_init(&s->ready);
    list_init(&s->blocked);
    list_init(&s->closing);
    list_init(&s->waiting);
    hpack_encoder_init(&s->encoder);
    h2_recv_init(s);
    h2_put_settings(s, opts);
    *out = s;
    return 0;
}

void h2_session_end_streams(struct h2_session *s, size_t max)
{
    ensure(!s->is_busy);
    s->is_busy = true; /* on_close must not re-enter the session */
    for (size_t i = 0; i < max && !list_is_empty(&s->streams); i++) {
        h2_stream_close(LIST_ENTRY(list_first(&s->streams), struct h2_stream, node), H2_CANCEL);
    }
    s->is_busy = false;
}

void h2_session_destroy(struct h2_session *s)
{
    h2_session_end_streams(s, SIZE_MAX);
    ensure(s->stream_count == 0);
    h2_recv_deinit(s);
    hpack_encoder_deinit(&s->encoder);
    buf_deinit(&s->control);
    mem_free(s->slots);
    pool_free(s->pool, s);
}

/* ---- client requests ---- */

/* Returns whether no new stream can ever be opened. */
static bool is_closing(const struct h2_session *s)
{
    return s->is_closed_to_requests || s->has_sent_goaway || s->is_terminated;
}

static bool can_open(const struct h2_session *s)
{
    return s->opened < s->peer_streams_max;
}

static void request_open(struct h2_stream *st, const struct h2_header *headers, size_t count,
                         bool has_body)
{
    struct h2_session *s = st->session;
    h2_stream_assign_id(st, s->last_id == 0 ? 1 : s->last_id + 2);
    s->is_closed_to_requests |= s->last_id >= H2_ID_MAX - 1;
    h2_put_headers(s, st->id, headers, count, !has_body);
    if (has_body) {
        h2_stream_make_ready(st);
    } else {
        st->has_sent_end = true;
    }
}

static struct slice text_copy(uint8_t **at, struct slice s)
{
    struct slice copy = slice_make(*at, s.len);
    if (s.len > 0) {
        memcpy(*at, s.data, s.len);
    }
    *at += s.len;
    return copy;
}

/* Copies a request into the `waiting` queue until the peer's stream limit allows it. */
static int request_enqueue(struct h2_stream *st, const struct h2_header *headers, size_t count,
                           bool has_body)
{
    struct h2_session *s = st->session;
    size_t bytes = sizeof(struct h2_request) + count * sizeof(headers[0]);
    size_t text_offset = bytes;
    for (size_t i = 0; i < count; i++) {
        bytes += headers[i].is_static ? 0 : headers[i].name.len + headers[i].value.len;
    }
    st->request = pool_alloc(s->pool, bytes);
    if (st->request == NULL) {
        return ERR_NOMEM;
    }
    *st->request = (struct h2_request){.has_body = has_body, .count = count};
    uint8_t *at = (uint8_t *)st->request + text_offset;
    for (size_t i = 0; i < count; i++) {
        struct h2_header h = headers[i];
        if (!h.is_static) {
            h.name = text_copy(&at, h.name);
            h.value = text_copy(&at, h.value);
        }
        st->request->headers[i] = h;
    }
    list_push_back(&s->waiting, &st->queue_node);
    return 0;
}

int h2_session_request(struct h2_session *s, const struct h2_header *headers, size_t count,
                       bool has_body, const struct h2_stream_ops *ops, void *user,
                       struct h2_stream **out)
{
    ensure(!s->is_server);
    struct h2_stream *st = h2_stream_create(s, 0);
    if (st == NULL) {
        return ERR_NOMEM;
    }
    if (is_closing(s) || !can_open(s) || !list_is_empty(&s->waiting)) {
        int err = request_enqueue(st, headers, count, has_body);
        if (err != 0) {
            h2_stream_close(st, H2_REFUSED_STREAM); /* no ops yet, so no on_close */
            return err;
        }
    } else {
        request_open(st, headers, count, has_body);
    }
    s->request_count++;
    h2_stream_set_ops(st, ops, user);
    *out = st;
    return 0;
}

bool h2_session_has_stream_ids(const struct h2_session *s)
{
    return s->request_count <= H2_ID_MAX / 2;
}

static void open_waiting_requests(struct h2_session *s)
{
    while (!list_is_empty(&s->waiting) && (is_closing(s) || can_open(s))) {
        struct h2_stream *st = LIST_ENTRY(list_first(&s->waiting), struct h2_stream, queue_node);
        if (is_closing(s)) { /* it can never be sent */
            h2_stream_close(st, H2_REFUSED_STREAM);
            continue;
        }
        struct h2_request *r = st->request;
        st->request = NULL;
        list_remove(&st->queue_node);
        request_open(st, r->headers, r->count, r->has_body);
        pool_free(s->pool, r);
    }
}

/* ---- sending ---- */

static void control_flush(struct h2_session *s, struct http_out *out)
{
    http_out_append(out, buf_slice(&s->control));
    buf_clear(&s->control);
    s->control_replies = 0;
    if (s->control.cap > CONTROL_KEPT) {
        buf_deinit(&s->control);
    }
}

/* Handles a stream whose last frame has been sent. A server does not wait for the rest of the
 * request and sends RST_STREAM(NO_ERROR), as in RFC 9113 8.1 and grpc-go. A client keeps waiting
 * for the response. */
static void close_one(struct h2_stream *st)
{
    struct h2_session *s = st->session;
    list_remove(&st->queue_node);
    if (st->is_resetting) {
        h2_stream_close(st, st->close_code);
    } else if (st->is_ended) {
        h2_stream_close(st, H2_NO_ERROR);
    } else if (s->is_server) {
        if (!s->is_terminated) {
            h2_put_reset(s, st->id, H2_NO_ERROR);
        }
        h2_stream_close(st, H2_NO_ERROR);
    }
}

/* Sends one DATA frame of the first ready stream. Streams are served round-robin. */
static void pull_one(struct h2_session *s, struct http_out *out)
{
    struct h2_stream *st = LIST_ENTRY(list_first(&s->ready), struct h2_stream, queue_node);
    list_remove(&st->queue_node);
    int64_t window = h2_stream_send_window(st);
    if (window <= 0) {
        h2_stream_make_ready(st); /* moves it to `blocked` */
        return;
    }
    st->is_blocked = false;
    struct http_out_mark mark = http_out_mark(out);
    uint8_t *head = http_out_reserve(out, H2_FRAME_HEADER_BYTES);
    struct h2_sink sink = {.out = out, .max = H2_FRAME_BYTES};
    sink.max = sink.max > (size_t)window ? (size_t)window : sink.max;
    sink.max = sink.max > (size_t)s->send_window ? (size_t)s->send_window : sink.max;
    s->pulled = st;
    enum h2_pull pull = st->ops->on_pull(st->user, st, &sink);
    s->pulled = NULL;
    if (pull == H2_PULL_RESET || st->is_resetting) {
        http_out_rollback(out, mark);
        h2_stream_reset(st, H2_INTERNAL_ERROR);
        return;
    }
    bool is_end = pull == H2_PULL_END && !st->has_trailers;
    if (sink.used == 0 && !is_end) {
        http_out_rollback(out, mark);
    } else {
        h2_put_frame_header(head, sink.used, H2_DATA, is_end ? H2_FLAG_END_STREAM : 0, st->id);
        st->send_delta -= (int64_t)sink.used;
        s->send_window -= (int64_t)sink.used;
        s->has_sent = true;
    }
    if (pull == H2_PULL_END) {
        h2_stream_mark_end_sent(st);
    } else if (pull == H2_PULL_MORE && sink.used > 0) {
        h2_stream_make_ready(st);
    } else {
        st->is_idle = true;
    }
}

int h2_session_send(struct h2_session *s, struct http_out *out, size_t max)
{
    ensure(!s->is_busy);
    s->is_busy = true;
    size_t limit = out->bytes + max;
    while (h2_session_wants_write(s) && out->bytes < limit) {
        open_waiting_requests(s);
        control_flush(s, out);
        while (!list_is_empty(&s->closing)) {
            close_one(LIST_ENTRY(list_first(&s->closing), struct h2_stream, queue_node));
        }
        /* Frames queued in the meantime go first, so that trailers directly follow their body. */
        if (s->control.len == 0 && !s->is_terminated && s->send_window > 0 &&
            !list_is_empty(&s->ready)) {
            pull_one(s, out);
        }
    }
    s->is_busy = false;
    return 0;
}

bool h2_session_wants_write(const struct h2_session *s)
{
    if (s->control.len > 0 || !list_is_empty(&s->closing)) {
        return true;
    }
    bool has_body = s->send_window > 0 && !list_is_empty(&s->ready);
    bool has_request = !list_is_empty(&s->waiting) && (is_closing(s) || can_open(s));
    return has_request || (has_body && !s->is_terminated);
}

bool h2_session_is_done(const struct h2_session *s)
{
    return (s->is_terminated ||
            ((is_closing(s) || !h2_session_has_stream_ids(s)) && s->stream_count == 0)) &&
           !h2_session_wants_write(s);
}

bool h2_session_peer_accepts_withdrawn(const struct h2_session *s)
{
    return s->peer_accepts_withdrawn;
}

size_t h2_session_stream_count(const struct h2_session *s)
{
    return s->stream_count;
}

size_t h2_session_control_bytes(const struct h2_session *s)
{
    return s->control.len;
}

bool h2_session_take_has_sent(struct h2_session *s)
{
    bool had = s->has_sent;
    s->has_sent = false;
    return had;
}

/* ---- connection control ---- */

void h2_session_ping(struct h2_session *s, const uint8_t opaque[8])
{
    if (!s->is_terminated) {
        memcpy(h2_put_frame(s, 8, H2_PING, 0, 0), opaque, 8);
    }
}

static void put_goaway(struct h2_session *s, int32_t last, uint32_t code, struct slice debug)
{
    uint8_t *p = h2_put_frame(s, 8 + debug.len, H2_GOAWAY, 0, 0);
    store_be32(p, (uint32_t)last);
    store_be32(p + 4, code);
    if (debug.len > 0) {
        memcpy(p + 8, debug.data, debug.len);
    }
}

void h2_session_shutdown_notice(struct h2_session *s, struct slice debug)
{
    if (!s->is_terminated) {
        put_goaway(s, H2_ID_MAX, H2_NO_ERROR, debug);
    }
}

void h2_session_goaway(struct h2_session *s, uint32_t code, struct slice debug)
{
    if (!s->is_terminated) {
        s->has_sent_goaway = true;
        put_goaway(s, s->is_server ? s->last_id : 0, code, debug);
    }
}

void h2_session_terminate(struct h2_session *s, uint32_t code, struct slice debug)
{
    h2_session_goaway(s, code, debug);
    s->is_terminated = true;
}
