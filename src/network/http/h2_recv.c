/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses HTTP/2 frames and dispatches them to streams (RFC 9113 sections 4 to 6).
 *
 * A frame that is complete in the input is parsed in place, and only fragmented ones are buffered.
 * DATA is delivered as it arrives. Every header block is decoded completely, even for a rejected
 * stream, to keep the HPACK table in sync.
 */
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "http/h2_internal.h"

enum {
    IN_KEPT = 4096,
    CACHED_BLOCK_MAX = 256, /* largest header block that is cached, in bytes */
};

void h2_recv_init(struct h2_session *s)
{
    s->preface_left = s->is_server ? H2_PREFACE_BYTES : 0;
    hpack_decoder_init(&s->decoder);
}

static void memory_release(struct h2_session *s, size_t *charged)
{
    client_quota_release(s->quota, CLIENT_QUOTA_PARTIAL_BYTES, *charged);
    *charged = 0;
}

/* Charges a buffered frame or header block of `n` bytes to the client if it exceeds the default
 * frame size. Terminates the session and returns false if that exceeds the quota. */
static bool memory_charge(struct h2_session *s, size_t *charged, size_t n)
{
    if (n <= H2_FRAME_BYTES || n <= *charged) {
        return true;
    }
    enum client_quota_status status =
        client_quota_acquire(s->quota, CLIENT_QUOTA_PARTIAL_BYTES, n - *charged);
    *charged = n;
    if (status != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(s->quota, CLIENT_QUOTA_PARTIAL_BYTES, status, s->now_ms);
        h2_session_terminate(s, H2_ENHANCE_YOUR_CALM, SLICE_NULL);
    }
    return status == CLIENT_QUOTA_OK;
}

static void in_clear(struct h2_session *s)
{
    memory_release(s, &s->in_charged);
    buf_clear(&s->in);
    if (s->in.cap > IN_KEPT) {
        buf_deinit(&s->in);
    }
}

void h2_recv_deinit(struct h2_session *s)
{
    in_clear(s);
    memory_release(s, &s->block_charged);
    buf_deinit(&s->in);
    buf_deinit(&s->pending_input);
    buf_deinit(&s->block);
    buf_deinit(&s->cached_block);
    hpack_decoder_deinit(&s->decoder);
}

static void connection_error(struct h2_session *s, uint32_t code)
{
    h2_session_terminate(s, code, SLICE_NULL);
}

/* ---- server streams ---- */

/* Charges a new stream to the quota. Returns false if it must be rejected; the client can safely
 * retry. */
static bool admit_stream(struct h2_session *s)
{
    enum client_quota_status status = client_quota_acquire(s->quota, CLIENT_QUOTA_STREAMS, 1);
    if (status == CLIENT_QUOTA_OK && s->stream_count < s->streams_max) {
        return true;
    }
    client_quota_release(s->quota, CLIENT_QUOTA_STREAMS, 1);
    client_quota_log_rejection(s->quota, CLIENT_QUOTA_STREAMS,
                               status == CLIENT_QUOTA_OK ? CLIENT_QUOTA_OVER_CONN : status,
                               s->now_ms);
    return false;
}

/* Takes one token from the reset bucket. Returns false if the client has exceeded H2_RESET_PER_S
 * for too long. */
static bool reset_credit_consume(struct h2_session *s)
{
    uint64_t gained = (s->now_ms - s->reset_ms) * H2_RESET_PER_S;
    s->reset_ms = s->now_ms;
    s->reset_credit += gained;
    if (s->reset_credit > (uint64_t)H2_RESET_BURST * 1000) {
        s->reset_credit = (uint64_t)H2_RESET_BURST * 1000;
    }
    if (s->reset_credit < 1000) {
        return false;
    }
    s->reset_credit -= 1000;
    return true;
}

/* Resets a stream because of the peer's error. This also counts against a client's reset rate. */
static void stream_error(struct h2_stream *st, uint32_t code)
{
    struct h2_session *s = st->session;
    h2_stream_reset(st, code);
    if (s->is_server && !reset_credit_consume(s)) {
        connection_error(s, H2_ENHANCE_YOUR_CALM);
    }
}

/* Returns whether the stream was never opened. After our GOAWAY, higher IDs may have been in
 * flight. They are ignored and are not an error (RFC 9113 6.8). */
static bool is_unopened(const struct h2_session *s, int32_t id)
{
    return id % 2 == 0 || (id > s->last_id && !s->has_sent_goaway);
}

/* For a stream that is not open, returns whether the client knew that when it sent this frame. If
 * we reset the stream, frames may have been in flight and must be ignored (RFC 9113 5.1). Closed
 * streams are not remembered, so this is assumed for all streams up to the highest one that we
 * reset. */
static bool is_known_closed(const struct h2_session *s, int32_t id)
{
    return s->is_server && !s->has_sent_goaway && id <= s->last_id &&
           (id > s->reset_id || id == s->peer_reset_id);
}

static struct h2_stream *server_begin(struct h2_session *s, int32_t id)
{
    if (id % 2 == 0) {
        connection_error(s, H2_PROTOCOL_ERROR);
        return NULL;
    }
    if (is_known_closed(s, id)) {
        connection_error(s, id == s->last_id ? H2_STREAM_CLOSED : H2_PROTOCOL_ERROR);
        return NULL;
    }
    if (id <= s->last_id || s->has_sent_goaway) {
        return NULL; /* we closed it, and the peer did not know yet */
    }
    if (!admit_stream(s)) {
        s->last_id = id;
        s->control_replies++;
        h2_put_reset(s, id, H2_REFUSED_STREAM);
        return NULL;
    }
    struct h2_stream *st = h2_stream_create(s, id);
    ensure(st != NULL);
    s->ops->on_begin(s->arg, st);
    return st;
}

/* Returns the stream that receives a header block, or NULL if the block must be decoded and
 * discarded. */
static struct h2_stream *block_target(struct h2_session *s, int32_t id)
{
    struct h2_stream *st = h2_stream_find(s, id);
    if (st == NULL && s->is_server) {
        return server_begin(s, id);
    }
    if (st == NULL && (id % 2 == 0 || id > s->last_id)) {
        connection_error(s, H2_PROTOCOL_ERROR);
    }
    if (st != NULL && st->is_ended) {
        connection_error(s, H2_STREAM_CLOSED);
        return NULL;
    }
    if (st != NULL) {
        st->header_bytes = 0;
    }
    return st;
}

/* ---- stream callbacks ---- */

static bool is_receiving(const struct h2_stream *st)
{
    return st != NULL && !st->is_resetting && st->ops != NULL;
}

static void stream_ended(struct h2_stream *st)
{
    if (st->session->is_server && !h2_check_stream_end(&st->check)) {
        stream_error(st, H2_PROTOCOL_ERROR);
        return;
    }
    st->is_ended = true;
    st->ops->on_end(st->user, st);
    /* Close a client stream that has already sent its END_STREAM. Server streams are closed in
     * h2_session_send. */
    bool is_complete = st->has_sent_end && !list_node_is_linked(&st->queue_node);
    if (is_complete && !st->is_resetting) {
        h2_stream_close(st, H2_NO_ERROR);
    }
}

static void on_field(void *arg, const struct hpack_field *f)
{
    struct h2_session *s = arg;
    struct h2_stream *st = s->block_stream;
    if (!is_receiving(st)) {
        return;
    }
    /* Each field counts 32 extra bytes (RFC 9113 6.5.2). The sum cannot overflow: the block size is
     * bounded, and decoding expands it at most HPACK_TABLE_BYTES times. */
    st->header_bytes += (uint32_t)(f->name.len + f->value.len + 32);
    if (st->header_bytes > s->header_list_max) {
        stream_error(st, H2_INTERNAL_ERROR);
        return;
    }
    bool is_validated = f->tag != 0;
    if (s->is_server ? !h2_check_field(&st->check, f->name, f->value, is_validated)
                     : !is_validated && !h2_check_text(f->name, f->value)) {
        stream_error(st, H2_PROTOCOL_ERROR);
        return;
    }
    if (f->tag_slot != NULL) {
        *f->tag_slot = 1; /* mark the entry as validated */
    }
    st->ops->on_header(st->user, st, f->name, f->value);
}

/* Decodes a block and delivers its fields. Returns false if on_headers_end must not be called. */
static bool block_decode(struct h2_session *s, struct h2_stream *st, struct slice block)
{
    s->block_stream = st;
    int err = hpack_decode(&s->decoder, block, on_field, s);
    st = s->block_stream;
    s->block_stream = NULL;
    if (err != 0) {
        connection_error(s, H2_COMPRESSION_ERROR);
        return false;
    }
    if (!is_receiving(st)) {
        return false;
    }
    if (s->is_server && !h2_check_block_end(&st->check, s->is_block_end)) {
        stream_error(st, H2_PROTOCOL_ERROR);
        return false;
    }
    return true;
}

/* Most requests repeat the previous header block byte for byte. If the HPACK table is unchanged,
 * the fields are the same, and decoding is skipped. */
static bool reuse_cached_block(struct h2_session *s, struct h2_stream *st, struct slice block)
{
    bool is_equal = s->cached_block.len > 0 && s->cached_changes == s->decoder.changes &&
                    slice_equal(buf_slice(&s->cached_block), block);
    if (!is_equal || !st->ops->on_same_headers(st->user, st)) {
        return false;
    }
    st->check = s->cached_check;
    return true;
}

static bool process_request_block(struct h2_session *s, struct h2_stream *st, struct slice block)
{
    uint32_t changes = s->decoder.changes;
    if (reuse_cached_block(s, st, block)) {
        return true;
    }
    buf_clear(&s->cached_block);
    if (!block_decode(s, st, block)) {
        return false;
    }
    if (changes == s->decoder.changes && block.len <= CACHED_BLOCK_MAX) {
        buf_append_slice(&s->cached_block, block);
        s->cached_changes = changes;
        s->cached_check = st->check;
    }
    return true;
}

static void process_block(struct h2_session *s, struct slice block)
{
    struct h2_stream *st = s->is_block_dropped ? NULL : h2_stream_find(s, s->block_id);
    bool is_request = is_receiving(st) && st->ops->on_same_headers != NULL && !st->check.is_trailer;
    s->block_id = 0;
    if (!(is_request ? process_request_block(s, st, block) : block_decode(s, st, block))) {
        return;
    }
    ensure(st != NULL);
    st->ops->on_headers_end(st->user, st, s->is_block_end);
    if (s->is_block_end && !st->is_resetting) {
        stream_ended(st);
    }
}

/* ---- frames ---- */

/* Priorities are ignored, but a stream must not depend on itself (RFC 7540 5.3.1). */
static void on_priority(struct h2_session *s, struct slice p)
{
    if (s->frame.id == 0 || (int32_t)(load_be32(p.data) & H2_ID_MAX) == s->frame.id) {
        connection_error(s, H2_PROTOCOL_ERROR);
    }
}

/* Removes the leading pad length and the trailing padding. Returns false if they are invalid. */
static bool strip_padding(const struct h2_session *s, struct slice *p)
{
    if ((s->frame.flags & H2_FLAG_PADDED) == 0) {
        return true;
    }
    if (p->len == 0 || p->data[0] >= p->len) {
        return false;
    }
    *p = slice_make(p->data + 1, p->len - 1 - p->data[0]);
    return true;
}

static void on_headers(struct h2_session *s, struct slice p)
{
    size_t priority = (s->frame.flags & H2_FLAG_PRIORITY) != 0 ? 5 : 0;
    if (s->frame.id == 0 || !strip_padding(s, &p) || p.len < priority) {
        connection_error(s, H2_PROTOCOL_ERROR);
        return;
    }
    if (priority > 0) {
        on_priority(s, p);
    }
    if (s->is_terminated) {
        return;
    }
    p = slice_skip(p, priority);
    s->is_block_dropped = block_target(s, s->frame.id) == NULL;
    s->block_id = s->frame.id;
    s->is_block_end = (s->frame.flags & H2_FLAG_END_STREAM) != 0;
    s->continuations = 0;
    if (s->is_terminated) {
        return;
    }
    if ((s->frame.flags & H2_FLAG_END_HEADERS) != 0) {
        process_block(s, p);
    } else {
        buf_append_slice(&s->block, p);
    }
}

static void on_continuation(struct h2_session *s, struct slice p)
{
    /* An encoded field has less than the 32 bytes of overhead that it counts, so the list limit
     * also bounds the block. */
    bool is_long = s->block.len + p.len > s->header_list_max + H2_FRAME_BYTES;
    if (++s->continuations > H2_CONTINUATIONS_MAX || is_long) {
        connection_error(s, H2_ENHANCE_YOUR_CALM);
        return;
    }
    if (!memory_charge(s, &s->block_charged, s->block.len + p.len)) {
        return;
    }
    buf_append_slice(&s->block, p);
    if ((s->frame.flags & H2_FLAG_END_HEADERS) != 0) {
        struct buf block = s->block;
        buf_init(&s->block);
        process_block(s, buf_slice(&block));
        buf_deinit(&block);
        memory_release(s, &s->block_charged);
    }
}

static void on_rst_stream(struct h2_session *s, struct slice p)
{
    struct h2_stream *st = h2_stream_find(s, s->frame.id);
    if (s->frame.id == 0 || is_unopened(s, s->frame.id)) {
        connection_error(s, H2_PROTOCOL_ERROR);
        return;
    }
    if (s->is_server && !reset_credit_consume(s)) {
        connection_error(s, H2_ENHANCE_YOUR_CALM);
    }
    s->peer_reset_id = s->frame.id;
    if (st != NULL) {
        h2_stream_close(st, load_be32(p.data));
    }
}

static void track_send_delta(struct h2_session *s, const struct h2_stream *st)
{
    s->send_delta_max = st->send_delta > s->send_delta_max ? st->send_delta : s->send_delta_max;
}

/* Returns whether a new initial window would overflow a stream's window (RFC 9113 6.9.2). Scans the
 * streams only if send_delta_max makes that possible. */
static bool is_window_too_large(struct h2_session *s, uint32_t initial)
{
    if (s->send_delta_max + initial <= H2_WINDOW_MAX) {
        return false;
    }
    s->send_delta_max = 0;
    LIST_FOREACH (&s->streams, n) {
        track_send_delta(s, LIST_ENTRY(n, struct h2_stream, node));
    }
    return s->send_delta_max + initial > H2_WINDOW_MAX;
}

static void on_setting(struct h2_session *s, unsigned id, uint32_t v)
{
    if (id == H2_SET_TABLE_SIZE) {
        hpack_encoder_set_table_size(&s->encoder, v);
    } else if (id == H2_SET_STREAMS) {
        s->peer_streams_max = v;
    } else if (id == H2_SET_ACCEPTS_WITHDRAWN) {
        s->peer_accepts_withdrawn = v == 1;
    } else if (id == H2_SET_WINDOW && (v > H2_WINDOW_MAX || is_window_too_large(s, v))) {
        connection_error(s, H2_FLOW_CONTROL_ERROR);
    } else if (id == H2_SET_WINDOW) {
        if ((int64_t)v > s->peer_window) { /* send requeues streams that are still blocked */
            list_splice_back(&s->ready, &s->blocked);
        }
        s->peer_window = (int32_t)v;
    } else if ((id == H2_SET_PUSH && v > 1) ||
               (id == H2_SET_FRAME && (v < H2_FRAME_BYTES || v >= 1u << 24))) {
        connection_error(s, H2_PROTOCOL_ERROR);
    }
}

static void on_settings(struct h2_session *s, struct slice p)
{
    bool is_ack = (s->frame.flags & H2_FLAG_ACK) != 0;
    if (s->frame.id != 0) {
        connection_error(s, H2_PROTOCOL_ERROR);
    } else if (p.len % 6 != 0 || (is_ack && p.len > 0)) {
        connection_error(s, H2_FRAME_SIZE_ERROR);
    } else if (p.len > (size_t)6 * H2_SETTINGS_MAX) {
        connection_error(s, H2_ENHANCE_YOUR_CALM);
    } else if (is_ack) {
        s->stream_window = s->next_stream_window; /* our SETTINGS are now in effect */
    } else {
        for (; p.len > 0 && !s->is_terminated; p = slice_skip(p, 6)) {
            on_setting(s, load_be16(p.data), load_be32(p.data + 2));
        }
        if (!s->is_terminated) {
            s->control_replies++;
            (void)h2_put_frame(s, 0, H2_SETTINGS, H2_FLAG_ACK, 0);
        }
        if (s->ops->on_settings != NULL) {
            s->ops->on_settings(s->arg);
        }
    }
}

static void on_ping(struct h2_session *s, struct slice p)
{
    bool is_ack = (s->frame.flags & H2_FLAG_ACK) != 0;
    if (s->frame.id != 0) {
        connection_error(s, H2_PROTOCOL_ERROR);
        return;
    }
    if (!is_ack) {
        s->control_replies++;
        memcpy(h2_put_frame(s, 8, H2_PING, H2_FLAG_ACK, 0), p.data, 8);
    }
    if (s->ops->on_ping != NULL) {
        s->ops->on_ping(s->arg, is_ack, p.data);
    }
}

static void on_goaway(struct h2_session *s, struct slice p)
{
    if (s->frame.id != 0 || p.len < 8) {
        connection_error(s, s->frame.id != 0 ? H2_PROTOCOL_ERROR : H2_FRAME_SIZE_ERROR);
        return;
    }
    int32_t last = (int32_t)(load_be32(p.data) & H2_ID_MAX);
    s->is_closed_to_requests = true;
    if (s->ops->on_goaway != NULL) {
        s->ops->on_goaway(s->arg, last, load_be32(p.data + 4), slice_skip(p, 8));
    }
    if (s->is_server) {
        return; /* a server initiates no streams */
    }
    LIST_FOREACH (&s->streams, n) { /* the server did not process streams above `last` */
        struct h2_stream *st = LIST_ENTRY(n, struct h2_stream, node);
        if (st->id > last) {
            h2_stream_close(st, H2_REFUSED_STREAM);
        }
    }
}

static void on_window_update(struct h2_session *s, struct slice p)
{
    uint32_t increment = load_be32(p.data) & H2_WINDOW_MAX;
    struct h2_stream *st = s->frame.id == 0 ? NULL : h2_stream_find(s, s->frame.id);
    if (s->frame.id == 0) {
        s->send_window += increment;
        if (increment == 0 || s->send_window > H2_WINDOW_MAX) {
            connection_error(s, increment == 0 ? H2_PROTOCOL_ERROR : H2_FLOW_CONTROL_ERROR);
        }
    } else if (is_unopened(s, s->frame.id)) {
        connection_error(s, H2_PROTOCOL_ERROR);
    } else if (st != NULL && !st->is_resetting) {
        if (increment == 0 || h2_stream_send_window(st) + increment > H2_WINDOW_MAX) {
            stream_error(st, increment == 0 ? H2_PROTOCOL_ERROR : H2_FLOW_CONTROL_ERROR);
            return;
        }
        st->send_delta += increment;
        track_send_delta(s, st);
        if (st->is_blocked && h2_stream_send_window(st) > 0 && !st->has_sent_end) {
            list_remove(&st->queue_node);
            h2_stream_make_ready(st);
        }
    }
}

static const struct {
    void (*handle)(struct h2_session *s, struct slice p);
    uint8_t len; /* required payload length; 0: any */
} frame_handlers[] = {
    [H2_HEADERS] = {on_headers, 0},
    [H2_PRIORITY] = {on_priority, 5},
    [H2_RST_STREAM] = {on_rst_stream, 4},
    [H2_SETTINGS] = {on_settings, 0},
    [H2_PING] = {on_ping, 8},
    [H2_GOAWAY] = {on_goaway, 0},
    [H2_WINDOW_UPDATE] = {on_window_update, 4},
    [H2_CONTINUATION] = {on_continuation, 0},
};

/* Returns the error code for an invalid frame header, or 0. */
static uint32_t frame_header_error(const struct h2_session *s)
{
    const struct h2_frame *f = &s->frame;
    bool is_continuation = f->type == H2_CONTINUATION;
    if (f->len > s->frame_max) {
        return H2_FRAME_SIZE_ERROR;
    }
    if (!s->has_settings && (f->type != H2_SETTINGS || (f->flags & H2_FLAG_ACK) != 0)) {
        return H2_PROTOCOL_ERROR;
    }
    if (is_continuation != (s->block_id != 0) || (is_continuation && f->id != s->block_id) ||
        f->type == H2_PUSH_PROMISE) {
        return H2_PROTOCOL_ERROR; /* header blocks must be contiguous; push is disabled */
    }
    uint8_t len = f->type < ARRAY_LEN(frame_handlers) ? frame_handlers[f->type].len : 0;
    return len != 0 && f->len != len ? H2_FRAME_SIZE_ERROR : 0;
}

/* ---- DATA ---- */

/* Replenishes the connection window on arrival, so that one slow stream never blocks another
 * (architecture.md, Failure handling, overload). */
static void conn_consume(struct h2_session *s, uint32_t n)
{
    s->conn_consumed += n;
    if (s->conn_consumed >= s->conn_window / 2) {
        h2_put_u32(s, H2_WINDOW_UPDATE, 0, s->conn_consumed);
        s->recv_window += s->conn_consumed;
        s->conn_consumed = 0;
    }
}

static void data_end(struct h2_session *s)
{
    struct h2_stream *st = h2_stream_find(s, s->frame.id);
    s->has_frame = false;
    if (!s->is_terminated && (s->frame.flags & H2_FLAG_END_STREAM) != 0 && is_receiving(st) &&
        !st->is_ended) {
        stream_ended(st);
    }
}

static void data_begin(struct h2_session *s)
{
    const struct h2_frame *f = &s->frame;
    struct h2_stream *st = h2_stream_find(s, f->id);
    s->data_left = f->len;
    s->pad_left = 0;
    s->recv_window -= f->len;
    if (f->id == 0 || is_unopened(s, f->id)) {
        connection_error(s, H2_PROTOCOL_ERROR);
    } else if (s->recv_window < 0) {
        connection_error(s, H2_FLOW_CONTROL_ERROR);
    } else if (st == NULL && is_known_closed(s, f->id)) {
        s->peer_reset_id = 0; /* send only one reset for this stream */
        s->control_replies++;
        h2_put_reset(s, f->id, H2_STREAM_CLOSED);
    } else if (st != NULL && !st->is_resetting) {
        st->recv_delta -= f->len;
        if (st->is_ended || s->stream_window + st->recv_delta < 0) {
            stream_error(st, st->is_ended ? H2_STREAM_CLOSED : H2_FLOW_CONTROL_ERROR);
        }
    }
    if (!s->is_terminated) {
        conn_consume(s, f->len);
    }
}

/* Reads the pad length that precedes the data. */
static void read_pad_length(struct h2_session *s, struct slice *in)
{
    uint8_t pad = in->data[0];
    struct h2_stream *st = h2_stream_find(s, s->frame.id);
    *in = slice_skip(*in, 1);
    s->data_left--;
    if (pad > s->data_left) {
        connection_error(s, H2_PROTOCOL_ERROR);
        return;
    }
    s->data_left -= pad;
    s->pad_left = pad;
    s->frame.flags &= (uint8_t)~H2_FLAG_PADDED;
    if (is_receiving(st)) {
        h2_stream_consume(st, (size_t)pad + 1);
    }
}

static void read_data(struct h2_session *s, struct slice *in)
{
    if ((s->frame.flags & H2_FLAG_PADDED) != 0) {
        if (s->data_left == 0) {
            connection_error(s, H2_PROTOCOL_ERROR);
        } else if (in->len > 0) {
            read_pad_length(s, in);
        }
        if (s->is_terminated || (s->frame.flags & H2_FLAG_PADDED) != 0) {
            return;
        }
    }
    size_t n = in->len < s->data_left ? in->len : s->data_left;
    struct slice bytes = slice_make(in->data, n);
    *in = slice_skip(*in, n);
    s->data_left -= (uint32_t)n;
    struct h2_stream *st = n > 0 ? h2_stream_find(s, s->frame.id) : NULL;
    if (is_receiving(st) && !st->is_ended) {
        if (s->is_server && !h2_check_data(&st->check, n)) {
            stream_error(st, H2_PROTOCOL_ERROR);
        } else {
            st->ops->on_data(st->user, st, bytes);
        }
    }
    if (s->data_left == 0 && in->len < s->pad_left) {
        n = in->len;
    } else if (s->data_left == 0) {
        n = s->pad_left;
    } else {
        n = 0;
    }
    *in = slice_skip(*in, n);
    s->pad_left -= (uint32_t)n;
    if (s->data_left == 0 && s->pad_left == 0) {
        data_end(s);
    }
}

/* ---- input ---- */

static int read_preface(struct h2_session *s, struct slice *in)
{
    size_t n = in->len < s->preface_left ? in->len : s->preface_left;
    if (memcmp(in->data, &H2_PREFACE[H2_PREFACE_BYTES - s->preface_left], n) != 0) {
        return ERR_MALFORMED;
    }
    s->preface_left -= (uint32_t)n;
    *in = slice_skip(*in, n);
    return 0;
}

/* Returns true and sets *out once the next `n` bytes are available contiguously. */
static bool gather(struct h2_session *s, struct slice *in, size_t n, struct slice *out)
{
    if (s->in.len == 0 && in->len >= n) {
        *out = slice_make(in->data, n);
        *in = slice_skip(*in, n);
        return true;
    }
    if (!memory_charge(s, &s->in_charged, n)) {
        return false;
    }
    size_t more = n - s->in.len < in->len ? n - s->in.len : in->len;
    buf_append(&s->in, in->data, more);
    *in = slice_skip(*in, more);
    *out = buf_slice(&s->in);
    return s->in.len == n;
}

static bool read_frame_header(struct h2_session *s, struct slice *in)
{
    struct slice head;
    if (!gather(s, in, H2_FRAME_HEADER_BYTES, &head)) {
        return false;
    }
    s->frame = (struct h2_frame){
        .len = load_be32(head.data) >> 8,
        .type = head.data[3],
        .flags = head.data[4],
        .id = (int32_t)(load_be32(head.data + 5) & H2_ID_MAX),
    };
    s->in.len = 0;
    uint32_t code = frame_header_error(s);
    if (code != 0) {
        connection_error(s, code);
        return false;
    }
    s->has_frame = true;
    s->has_settings = true;
    if (s->frame.type == H2_DATA) {
        data_begin(s);
    }
    return !s->is_terminated;
}

static void read_frame(struct h2_session *s, struct slice *in)
{
    struct slice payload;
    if (!s->has_frame && !read_frame_header(s, in)) {
        return;
    }
    if (s->frame.type == H2_DATA) {
        read_data(s, in);
    } else if (gather(s, in, s->frame.len, &payload)) {
        s->has_frame = false;
        if (s->frame.type < ARRAY_LEN(frame_handlers) &&
            frame_handlers[s->frame.type].handle != NULL) {
            frame_handlers[s->frame.type].handle(s, payload);
        }
        if (s->in.len > 0) {
            in_clear(s);
        }
    }
}

int h2_session_recv(struct h2_session *s, struct slice bytes, uint64_t now_ms)
{
    int err = 0;
    ensure(!s->is_busy);
    if (s->now_ms == 0) {
        s->reset_ms = now_ms;
    }
    s->now_ms = now_ms > s->now_ms ? now_ms : s->now_ms;
    s->is_busy = true;
    s->is_paused = s->pending_input.len > 0;
    while (err == 0 && bytes.len > 0 && !s->is_terminated && !s->is_paused) {
        if (s->preface_left > 0) {
            err = read_preface(s, &bytes);
        } else {
            read_frame(s, &bytes);
        }
        if (s->control_replies > H2_CONTROL_REPLIES_MAX) {
            err = ERR_LIMIT;
        }
    }
    if (s->is_paused && err == 0 && !s->is_terminated) {
        buf_append_slice(&s->pending_input, bytes);
    }
    s->is_busy = false;
    return err;
}

void h2_session_pause(struct h2_session *s)
{
    ensure(s->is_busy);
    s->is_paused = true;
}

bool h2_session_has_pending_input(const struct h2_session *s)
{
    return s->pending_input.len > 0 && !s->is_terminated;
}

int h2_session_resume(struct h2_session *s, uint64_t now_ms)
{
    struct buf pending = s->pending_input;
    buf_init(&s->pending_input);
    int err = h2_session_recv(s, buf_slice(&pending), now_ms);
    buf_deinit(&pending);
    return err;
}
