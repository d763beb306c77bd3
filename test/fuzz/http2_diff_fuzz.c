/* SPDX-License-Identifier: Apache-2.0
 *
 * Differential fuzzing of our HTTP/2 server session against nghttp2's.
 *
 * The input is a series of frames: type, flags, stream ID and payload length in one byte each, then
 * the payload. Both servers get each frame. They must deliver the same requests and bodies,
 * acknowledge the same frames, and agree on whether the frame is an error.
 *
 * RFC 9113 5.4.1 lets either treat a stream error as a connection error, and 5.4 allows a generic
 * error code, so codes are not compared. Any other difference must be listed in allowed_difference
 * and in src/network/http/README.md.
 */
#include <ctype.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>

#include "base/bytes.h"
#include "hpack_diff.h"
#include "http/h2_internal.h"

enum {
    STREAMS = 16,
    INPUT_HEAD_BYTES = 4,
    TYPES = 12,
    TYPE_RESPOND = 10, /* not a frame: both servers respond to the stream */
    TYPE_UNKNOWN = 0x77,
    FLAG_VALID_REQUEST = 0x80, /* HEADERS: the block starts with valid pseudo-header fields */
    FRAMES_MAX = 200,          /* below the flood limits, which are each server's choice */
};

/* One server's reaction to the current frame or header block. */
struct outcome {
    struct buf events;
    struct buf fields;  /* not yet known to be valid */
    bool has_authority; /* :authority or host */
    bool has_odd_authority;
    /* a scheme other than http or https, or a length of 19 digits or more */
    bool has_odd_target;
    bool has_length;
    bool is_reset;
    bool is_closed;
};

struct run {
    struct h2_session *session;
    struct h2_stream *streams[STREAMS];
    nghttp2_session *reference;
    struct outcome ours, theirs;

    /* For allowed_difference. */
    struct h2_frame frame; /* for a header block, its HEADERS frame */
    struct buf payload;    /* with that of its CONTINUATION frames */
    bool was_open;         /* our session knew the stream before this frame */
    bool was_idle;
    bool has_connect; /* any request so far was a CONNECT */
};

static bool is_plain_host(struct slice s)
{
    bool is_plain = s.len > 0;
    for (size_t i = 0; i < s.len; i++) {
        is_plain &= isalnum(s.data[i]) != 0 || s.data[i] == '.' || s.data[i] == ':';
    }
    return is_plain;
}

static void add_field(struct outcome *o, struct slice name, struct slice value)
{
    enum { LENGTH_DIGITS_MAX = 18 };
    if (slice_equal_cstr(name, ":authority") || slice_equal_cstr(name, "host")) {
        o->has_authority = true;
        o->has_odd_authority |= !is_plain_host(value);
    } else if (slice_equal_cstr(name, ":scheme")) {
        o->has_odd_target |= !slice_equal_cstr(value, "http") && !slice_equal_cstr(value, "https");
    } else if (slice_equal_cstr(name, "content-length")) {
        o->has_length = true;
        o->has_odd_target |= value.len > LENGTH_DIGITS_MAX;
    }
    buf_printf(&o->fields, "[%.*s=%.*s]", (int)name.len, (const char *)name.data, (int)value.len,
               (const char *)value.data);
}

static void add_block(struct outcome *o, int32_t id)
{
    buf_printf(&o->events, "headers %d %s;", id, buf_cstr(&o->fields));
}

/* Records the frames that a server sent. */
static void add_output(struct outcome *o, struct slice out)
{
    while (out.len > 0) {
        size_t len = load_be32(out.data) >> 8;
        uint8_t type = out.data[3];
        const uint8_t *payload = out.data + H2_FRAME_HEADER_BYTES;
        o->is_reset |= type == H2_RST_STREAM;
        o->is_closed |= type == H2_GOAWAY;
        if ((type == H2_PING || type == H2_SETTINGS) && (out.data[4] & H2_FLAG_ACK) != 0) {
            buf_printf(&o->events, "ack %u ", type);
            buf_append_hex(&o->events, slice_make(payload, len));
        }
        out = slice_skip(out, H2_FRAME_HEADER_BYTES + len);
    }
}

/* ---- our server ---- */

static void on_header(void *user, struct h2_stream *st, struct slice name, struct slice value)
{
    struct run *r = user;
    r->has_connect |= st->check.is_connect;
    add_field(&r->ours, name, value);
}

static void on_headers_end(void *user, struct h2_stream *st, bool is_end)
{
    (void)is_end;
    add_block(&((struct run *)user)->ours, st->id);
}

static void on_data(void *user, struct h2_stream *st, struct slice bytes)
{
    buf_append_hex(&((struct run *)user)->ours.events, bytes);
    h2_stream_consume(st, bytes.len);
}

static void on_end(void *user, struct h2_stream *st)
{
    buf_printf(&((struct run *)user)->ours.events, "end %d;", st->id);
}

static void on_close(void *user, struct h2_stream *st, uint32_t code)
{
    (void)code;
    ((struct run *)user)->streams[st->id] = NULL;
}

static void on_begin(void *arg, struct h2_stream *st)
{
    static const struct h2_stream_ops ops = {.on_header = on_header,
                                             .on_headers_end = on_headers_end,
                                             .on_data = on_data,
                                             .on_end = on_end,
                                             .on_close = on_close};
    ((struct run *)arg)->streams[st->id] = st;
    h2_stream_set_ops(st, &ops, arg);
}

static void feed_ours(struct run *r, struct slice bytes)
{
    struct http_out out;
    struct buf sent = BUF_INIT;
    http_out_init(&out);
    r->ours.is_closed |= h2_session_recv(r->session, bytes, 1) != 0;
    ensure(h2_session_send(r->session, &out, 1 << 20) == 0);
    for (size_t i = 0; i < out.count; i++) {
        buf_append_slice(&sent, out.parts[i]);
    }
    add_output(&r->ours, buf_slice(&sent));
    buf_deinit(&sent);
    http_out_deinit(&out);
}

/* ---- nghttp2 ---- */

static int ng_header(nghttp2_session *s, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *user)
{
    (void)s, (void)frame, (void)flags;
    add_field(&((struct run *)user)->theirs, slice_make(name, name_len),
              slice_make(value, value_len));
    return 0;
}

/* Without this callback nghttp2 drops an invalid field and accepts the request. */
static int ng_invalid_header(nghttp2_session *s, const nghttp2_frame *frame, const uint8_t *name,
                             size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                             void *user)
{
    (void)ng_header(s, frame, name, name_len, value, value_len, flags, user);
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

static int ng_data(nghttp2_session *s, uint8_t flags, int32_t id, const uint8_t *data, size_t len,
                   void *user)
{
    (void)s, (void)flags, (void)id;
    buf_append_hex(&((struct run *)user)->theirs.events, slice_make(data, len));
    return 0;
}

static int ng_frame(nghttp2_session *s, const nghttp2_frame *frame, void *user)
{
    struct outcome *o = &((struct run *)user)->theirs;
    (void)s;
    if (frame->hd.type == H2_HEADERS) {
        add_block(o, frame->hd.stream_id);
    }
    if (frame->hd.type <= H2_HEADERS && (frame->hd.flags & H2_FLAG_END_STREAM) != 0) {
        buf_printf(&o->events, "end %d;", frame->hd.stream_id);
    }
    return 0;
}

static nghttp2_session *reference_create(struct run *r)
{
    nghttp2_session_callbacks *callbacks;
    nghttp2_session *s;
    ensure(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, ng_header);
    nghttp2_session_callbacks_set_on_invalid_header_callback(callbacks, ng_invalid_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, ng_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, ng_frame);
    nghttp2_option *options;
    ensure(nghttp2_option_new(&options) == 0);
    nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(options, 1); /* as etcd */
    /* Otherwise it reports a setting that overflows the window of a closed stream. */
    nghttp2_option_set_no_closed_streams(options, 1);
    ensure(nghttp2_session_server_new2(&s, callbacks, r, options) == 0);
    nghttp2_option_del(options);
    nghttp2_session_callbacks_del(callbacks);
    ensure(nghttp2_submit_settings(s, 0, NULL, 0) == 0);
    return s;
}

static void feed_theirs(struct run *r, struct slice bytes)
{
    const uint8_t *data;
    r->theirs.is_closed |= nghttp2_session_mem_recv(r->reference, bytes.data, bytes.len) < 0;
    for (ssize_t n; (n = nghttp2_session_mem_send(r->reference, &data)) > 0;) {
        add_output(&r->theirs, slice_make(data, (size_t)n));
    }
}

/* ---- comparison ---- */

static bool is_error(const struct outcome *o)
{
    return o->is_reset || o->is_closed;
}

/* We ignore the settings of RFC 8441 and RFC 9218, which nghttp2 validates. If a setting is
 * repeated, nghttp2 validates only its last value. */
static bool has_extension_or_repeat(struct slice settings)
{
    enum { CONNECT_PROTOCOL = 8, NO_PRIORITIES = 9 };
    unsigned seen = 0;
    for (; settings.len >= 6; settings = slice_skip(settings, 6)) {
        unsigned id = load_be16(settings.data), bit = id <= NO_PRIORITIES ? 1u << id : 0;
        if (id == CONNECT_PROTOCOL || id == NO_PRIORITIES || (seen & bit) != 0) {
            return true;
        }
        seen |= bit;
    }
    return false;
}

/* Returns whether RFC 9113 permits both outcomes of this frame. */
static bool allowed_difference(struct run *r)
{
    bool is_closed_stream = r->frame.id % 2 == 1 && !r->was_open && !r->was_idle;
    bool is_ours_lenient = !is_error(&r->ours) && is_error(&r->theirs);
    if (is_closed_stream && r->ours.events.len == 0) {
        return true; /* 5.1: a frame on a closed stream may be discarded or be an error */
    }
    switch (r->frame.type) {
    case H2_DATA: return r->has_connect; /* nghttp2 ignores its content-length */
    case H2_HEADERS:
        if (is_ours_lenient) {
            return r->ours.has_odd_authority ||
                   (r->was_open ? r->ours.has_length : !r->ours.has_authority);
        }
        return is_error(&r->ours) && (r->has_connect || r->theirs.has_odd_target ||
                                      has_padded_integer(buf_slice(&r->payload)) ||
                                      r->session->continuations > H2_CONTINUATIONS_MAX);
    case H2_SETTINGS: /* a surplus acknowledgment is not defined as an error */
        return (r->frame.flags & H2_FLAG_ACK) != 0
                   ? is_ours_lenient && r->frame.len == 0
                   : has_extension_or_repeat(buf_slice(&r->payload));
    case H2_GOAWAY: return is_ours_lenient && r->frame.len >= 8; /* its stream ID is not used */
    default: return false;
    }
}

static void print_outcome(const char *server, struct outcome *o)
{
    (void)fprintf(stderr, "%s: reset %d, closed %d, events \"%s\", fields \"%s\"\n", server,
                  o->is_reset, o->is_closed, buf_cstr(&o->events), buf_cstr(&o->fields));
}

/* Returns whether the two sessions are still in the same state. */
static bool compare(struct run *r)
{
    bool is_equal = is_error(&r->ours) == is_error(&r->theirs) &&
                    (is_error(&r->ours) ||
                     slice_equal(buf_slice(&r->ours.events), buf_slice(&r->theirs.events)));
    if (!is_equal && !allowed_difference(r)) {
        (void)fprintf(stderr, "frame type %u, flags %#x, stream %d (open %d, idle %d), %u bytes\n",
                      r->frame.type, r->frame.flags, r->frame.id, r->was_open, r->was_idle,
                      r->frame.len);
        print_outcome("ours", &r->ours);
        print_outcome("nghttp2", &r->theirs);
        ensure(is_equal);
    }
    return is_equal && !r->ours.is_closed && !r->theirs.is_closed;
}

static void outcome_clear(struct outcome *o)
{
    buf_deinit(&o->events);
    buf_deinit(&o->fields);
    *o = (struct outcome){0};
}

static void feed(struct run *r, struct slice bytes)
{
    feed_ours(r, bytes);
    feed_theirs(r, bytes);
}

/* Closes a stream whose request is complete, so that later frames meet a closed stream. */
static void respond(struct run *r, int32_t id)
{
    static const struct h2_header ours = H2_HEADER_LIT(":status", "200");
    static uint8_t name[] = ":status", value[] = "200";
    const nghttp2_nv theirs = {name, value, sizeof(name) - 1, sizeof(value) - 1, 0};
    if (r->streams[id] != NULL && r->streams[id]->is_ended) {
        ensure(h2_stream_respond(r->streams[id], &ours, 1, false) == 0);
        ensure(nghttp2_submit_response(r->reference, id, &theirs, 1, NULL) == 0);
        feed(r, SLICE_LIT(""));
    }
}

static void send_frame(struct run *r, struct h2_frame f, struct slice payload)
{
    struct buf bytes = BUF_INIT;
    (void)buf_extend(&bytes, H2_FRAME_HEADER_BYTES);
    if (f.type == H2_HEADERS && (f.flags & FLAG_VALID_REQUEST) != 0) {
        buf_append_slice(&bytes, SLICE_LIT("\x83\x86\x84\x01\x01h")); /* POST http / h */
    }
    buf_append_slice(&bytes, payload);
    f.len = (uint32_t)(bytes.len - H2_FRAME_HEADER_BYTES);
    h2_put_frame_header(bytes.data, f.len, f.type, f.flags, f.id);
    if (r->session->block_id == 0) {
        outcome_clear(&r->ours);
        outcome_clear(&r->theirs);
        r->frame = f;
        buf_clear(&r->payload);
        r->was_open = r->streams[f.id] != NULL;
        r->was_idle = f.id > r->session->last_id;
    }
    buf_append_slice(&r->payload, payload);
    feed(r, buf_slice(&bytes));
    buf_deinit(&bytes);
}

/* Returns false when the run is over. */
static bool step(struct run *r, struct slice *in)
{
    struct h2_frame f = {
        .type = in->data[0] % TYPES, .flags = in->data[1], .id = in->data[2] % STREAMS};
    size_t len =
        in->data[3] < in->len - INPUT_HEAD_BYTES ? in->data[3] : in->len - INPUT_HEAD_BYTES;
    struct slice payload = slice_make(in->data + INPUT_HEAD_BYTES, len);
    *in = slice_skip(*in, INPUT_HEAD_BYTES + len);
    if (f.type == TYPE_RESPOND) {
        if (r->session->block_id == 0) {
            respond(r, f.id);
        }
        return true;
    }
    f.type = f.type > TYPE_RESPOND ? TYPE_UNKNOWN : f.type;
    send_frame(r, f, payload);
    /* nghttp2 decodes a header block as it arrives, and we decode it when it is complete. */
    if (r->session->block_id != 0 && !r->ours.is_closed) {
        return !r->theirs.is_closed;
    }
    /* After a client's GOAWAY, a server may close the connection at any time. */
    return compare(r) && f.type != H2_GOAWAY;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct h2_session_ops ops = {.on_begin = on_begin};
    struct run r = {0};
    struct pool *pool = pool_create();
    struct slice in = slice_make(data, size);
    ensure(h2_session_create(&(struct h2_options){.is_server = true}, pool, &ops, &r, &r.session) ==
           0);
    r.reference = reference_create(&r);
    feed(&r, SLICE_LIT(H2_PREFACE "\0\0\0\4\0\0\0\0\0"));
    for (int i = 0; i < FRAMES_MAX && in.len >= INPUT_HEAD_BYTES && step(&r, &in); i++) {
    }
    nghttp2_session_del(r.reference);
    h2_session_destroy(r.session);
    pool_destroy(pool);
    buf_deinit(&r.payload);
    outcome_clear(&r.ours);
    outcome_clear(&r.theirs);
    return 0;
}
