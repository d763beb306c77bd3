/* SPDX-License-Identifier: Apache-2.0
 *
 * Structures and functions shared by the h2_*.c files.
 *
 * Frames other than DATA are encoded on submission into `control`, which is sent before any body.
 * Header blocks therefore leave in the order of their encoding, as HPACK requires. A stream can be
 * in one of these queues:
 *
 *     waiting   a client request held back by the peer's stream limit
 *     ready     has body to send and, as far as is known, an open window
 *     blocked   has body to send, but its stream window is exhausted
 *     closing   its last frame is in `control`; on_close follows when that is sent
 *
 * A peer can send thousands of frames per loop iteration, so the cost of a frame must not grow with
 * the number of streams. Stream windows are therefore stored as deltas from the initial window
 * size, which SETTINGS can change.
 *
 * Invariants:
 * - Q1: a stream is in at most one queue.
 * - Q2: on_close runs only from recv, send, end_streams and destroy, never from an h2_stream_* call
 *   by the owner.
 * - Q3: the IDs in `slots` are ascending.
 */
#ifndef HTTP_H2_INTERNAL_H
#define HTTP_H2_INTERNAL_H

#include "base/list.h"
#include "http/h2.h"
#include "http/h2_check.h"
#include "http/hpack.h"

enum h2_frame_type {
    H2_DATA,
    H2_HEADERS,
    H2_PRIORITY,
    H2_RST_STREAM,
    H2_SETTINGS,
    H2_PUSH_PROMISE,
    H2_PING,
    H2_GOAWAY,
    H2_WINDOW_UPDATE,
    H2_CONTINUATION,
};

enum { /* flags */
       H2_FLAG_ACK = 1,
       H2_FLAG_END_STREAM = 1,
       H2_FLAG_END_HEADERS = 4,
       H2_FLAG_PADDED = 8,
       H2_FLAG_PRIORITY = 32,
};

enum { /* settings */
       H2_SET_TABLE_SIZE = 1,
       H2_SET_PUSH = 2,
       H2_SET_STREAMS = 3,
       H2_SET_WINDOW = 4,
       H2_SET_FRAME = 5,
       H2_SET_HEADER_LIST = 6,
       H2_SET_ACCEPTS_WITHDRAWN = 0xfca1, /* Cairn's own, from the experimental range */
};

enum {
    H2_FRAME_HEADER_BYTES = 9,
    H2_FRAME_BYTES = 16384, /* smallest legal maximum frame size; the largest that we send */
    H2_WINDOW = 65535,
    H2_WINDOW_MAX = 0x7fffffff,
    H2_ID_MAX = 0x7fffffff,
    H2_PREFACE_BYTES = 24,
    H2_SETTINGS_MAX = 32,           /* per frame */
    H2_CONTINUATIONS_MAX = 8,       /* per header block */
    H2_CONTROL_REPLIES_MAX = 10000, /* unsent frames queued in reply to the peer */
};

#define H2_PREFACE "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

/* Error codes used only in this module. */
enum {
    H2_FLOW_CONTROL_ERROR = 3,
    H2_STREAM_CLOSED = 5,
    H2_FRAME_SIZE_ERROR = 6,
    H2_COMPRESSION_ERROR = 9,
};

struct h2_frame {
    uint32_t len;
    uint8_t type;
    uint8_t flags;
    int32_t id;
};

/* A client request in the `waiting` queue. */
struct h2_request {
    bool has_body;
    size_t count;
    struct h2_header headers[]; /* followed by their names and values */
};

struct h2_stream {
    struct list_node node;       /* in session->streams */
    struct list_node queue_node; /* in ready, blocked, closing or waiting */
    struct h2_session *session;
    const struct h2_stream_ops *ops;
    void *user;
    struct h2_request *request; /* set while waiting */
    int32_t id;                 /* 0 while waiting */
    int64_t send_delta;         /* send window minus session->peer_window */
    int64_t recv_delta;         /* receive window minus session->stream_window */
    uint32_t consumed;          /* bytes not yet reported in a WINDOW_UPDATE */
    uint32_t header_bytes;
    uint32_t close_code;
    bool is_ended;         /* END_STREAM received */
    bool has_sent_headers; /* response headers were sent or are in `control` */
    bool has_sent_end;     /* END_STREAM was sent or is in `control` */
    bool is_resetting;     /* RST_STREAM is queued; further input is ignored */
    bool has_trailers;     /* trailers end the stream instead of the last DATA frame */
    bool is_idle;          /* the last pull returned H2_PULL_AGAIN */
    bool is_blocked;       /* in `blocked`, or moved to `ready` by a SETTINGS change */
    struct h2_check check; /* server only */
};

struct h2_slot {
    int32_t id;
    struct h2_stream *stream; /* NULL: closed */
};

struct h2_session {
    struct pool *pool;
    const struct h2_session_ops *ops;
    void *arg;
    struct client_quota *quota; /* may be NULL */
    bool is_server;
    bool is_busy;               /* inside recv or send, which must not be re-entered */
    bool is_terminated;         /* no more input is processed and no body is sent */
    bool has_sent_goaway;       /* the peer's new streams are ignored */
    bool is_closed_to_requests; /* GOAWAY was received, or the stream IDs are exhausted */
    bool has_sent;
    bool has_settings; /* the peer's first SETTINGS frame has arrived */
    bool peer_accepts_withdrawn;
    uint64_t now_ms;

    /* Streams. */
    struct list streams;
    size_t stream_count;
    struct h2_slot *slots; /* sorted by ID, starting at slot_first */
    uint32_t slot_first;
    uint32_t slot_len;
    uint32_t slot_cap;
    uint32_t slot_holes;    /* closed slots between open ones */
    struct h2_stream *last; /* result of the latest lookup */
    int32_t last_id;        /* highest stream ID received (server) or assigned (client) */
    int32_t reset_id;       /* the highest stream that we have reset */
    int32_t peer_reset_id;  /* the last stream that the peer has reset */
    uint32_t opened;        /* streams that have an ID */
    uint32_t streams_max;
    uint64_t reset_credit; /* token bucket, in thousandths of a reset */
    uint64_t reset_ms;     /* when credit was last added */

    /* Receiving. */
    uint32_t preface_left;
    struct h2_frame frame;
    bool has_frame; /* the header of `frame` has been read */
    uint32_t data_left;
    uint32_t pad_left;
    bool is_paused;           /* recv must return early */
    struct buf pending_input; /* input left over by a pause */
    struct buf in;            /* reassembles a fragmented frame */
    size_t in_charged;        /* bytes of `in` charged to the quota */
    uint32_t frame_max;
    int32_t block_id; /* stream of the unfinished header block; 0: none */
    bool is_block_end;
    bool is_block_dropped;
    unsigned continuations;
    struct buf block;
    size_t block_charged; /* bytes of `block` charged to the quota */
    /* receives the fields being decoded; NULL: discard them */
    struct h2_stream *block_stream;
    uint32_t header_list_max;
    struct hpack_decoder decoder;
    /* previous request header block, if it left the HPACK table unchanged */
    struct buf cached_block;
    uint32_t cached_changes;      /* decoder.changes when it was cached */
    struct h2_check cached_check; /* validation state after it */
    int64_t recv_window;
    uint32_t conn_window;
    uint32_t conn_consumed;
    uint32_t stream_window; /* initial receive window, as acknowledged by the peer */
    uint32_t request_count; /* client: each takes a stream ID, also if it still waits for one */
    uint32_t next_stream_window; /* takes effect when our SETTINGS are acknowledged */

    /* Sending. */
    struct list ready;
    struct list blocked;
    struct list closing;
    struct list waiting;
    struct buf control;
    uint32_t control_replies; /* frames in `control` that reply to the peer */
    struct h2_stream *pulled; /* the stream whose on_pull is running */
    struct hpack_encoder encoder;
    int64_t send_window;
    int32_t peer_window;    /* the peer's initial stream window */
    int64_t send_delta_max; /* upper bound on send_delta over all streams */
    uint32_t peer_streams_max;
};

/* ---- h2_stream.c ---- */

/* Creates a stream. `id` is 0 for a client request that is not opened yet. Returns NULL if out of
 * memory. */
struct h2_stream *h2_stream_create(struct h2_session *s, int32_t id);
/* Runs on_close and frees the stream. */
void h2_stream_close(struct h2_stream *st, uint32_t code);
/* Returns the open stream with this ID, or NULL. */
struct h2_stream *h2_stream_find(struct h2_session *s, int32_t id);
/* Gives the stream its ID, which must be the highest so far. */
void h2_stream_assign_id(struct h2_stream *st, int32_t id);
/* Moves the stream to `closing` after its last frame was queued or sent. */
void h2_stream_mark_end_sent(struct h2_stream *st);
/* Queues a stream that has body to send in `ready` or `blocked`. */
void h2_stream_make_ready(struct h2_stream *st);
/* Returns the stream's send window in bytes. It can be negative. */
int64_t h2_stream_send_window(const struct h2_stream *st);

/* ---- h2_encode.c: encoding frames into `control` ---- */

/* Writes a frame header to `out`. */
void h2_put_frame_header(uint8_t out[H2_FRAME_HEADER_BYTES], size_t len, unsigned type,
                         unsigned flags, int32_t id);
/* Queues a frame and returns its `n` payload bytes, which the caller must fill immediately. */
uint8_t *h2_put_frame(struct h2_session *s, size_t n, unsigned type, unsigned flags, int32_t id);
/* Queues a frame whose payload is one 32-bit value. */
void h2_put_u32(struct h2_session *s, unsigned type, int32_t id, uint32_t value);
/* Queues RST_STREAM. Frames already in flight on the stream will be ignored. */
void h2_put_reset(struct h2_session *s, int32_t id, uint32_t code);
/* Queues HEADERS, followed by CONTINUATION frames if necessary. */
void h2_put_headers(struct h2_session *s, int32_t id, const struct h2_header *headers, size_t count,
                    bool is_end);
/* Queues the client preface, the initial SETTINGS and the connection's WINDOW_UPDATE, as
 * applicable. */
void h2_put_settings(struct h2_session *s, const struct h2_options *opts);

/* ---- h2_recv.c ---- */

/* Initializes the receive state. */
void h2_recv_init(struct h2_session *s);
/* Frees the receive state and releases its quota. */
void h2_recv_deinit(struct h2_session *s);

#endif
