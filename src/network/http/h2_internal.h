/* SPDX-License-Identifier: Apache-2.0
 *
 * http/h2_internal: what the h2_*.c files share.
 *
 * Design      Frames other than DATA are made when they are asked for, into `control`, which goes out
 *             before any body: so header blocks leave in the order in which they were encoded, as HPACK
 *             wants it.  A stream is in one queue at most:
 *
 *               waiting   a client's request above the peer's bound of streams
 *               ready     has body to give, and a window for it, as far as is known
 *               blocked   has body to give, and no window of its own
 *               closing   its last frame is in `control`: on_close when that has gone
 *
 *             No frame costs more because many streams are open: a peer sends thousands of them in a
 *             turn.  So a stream's windows count from those that all streams begin with, which may
 *             change.
 *
 * Invariants  Q1 as above. Q2 on_close comes from recv, send and destroy only, never from a call about
 *             the stream. Q3 ids in `slots` ascend.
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
};

enum {
    H2_FRAME_HEADER_BYTES = 9,
    H2_FRAME_BYTES = 16384, /* the least bound of a frame; we send no larger ones */
    H2_WINDOW = 65535,
    H2_WINDOW_MAX = 0x7fffffff,
    H2_ID_MAX = 0x7fffffff,
    H2_PREFACE_BYTES = 24,
    H2_SETTINGS_MAX = 32,           /* in a frame */
    H2_CONTINUATIONS_MAX = 8,       /* of a header block */
    H2_CONTROL_REPLIES_MAX = 10000, /* frames that the peer has made us send, and does not take */
};

#define H2_PREFACE "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

/* Codes that the layers above do not use. */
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

/* A request that waits for its turn. */
struct h2_request {
    bool has_body;
    size_t count;
    struct h2_header headers[]; /* their texts behind them */
};

struct h2_stream {
    struct list_node node;       /* of session->streams */
    struct list_node queue_node; /* of ready, blocked, closing or waiting */
    struct h2_session *session;
    const struct h2_stream_ops *ops;
    void *user;
    struct h2_request *request; /* in waiting */
    int32_t id;                 /* 0: in waiting */
    int64_t send_delta;         /* window beyond session->peer_window: given, less what was sent */
    int64_t recv_delta;         /* beyond session->stream_window: what the peer may still send */
    uint32_t consumed;          /* and not given back yet */
    uint32_t header_bytes;
    uint32_t close_code;
    bool is_ended;         /* END_STREAM received */
    bool has_sent_headers; /* the answer's headers are sent, or in control */
    bool has_sent_end;     /* END_STREAM sent, or in control */
    bool is_resetting;     /* RST_STREAM in control: nothing that comes counts any more */
    bool has_trailers;     /* the body's end does not end the stream */
    bool is_idle;          /* the last pull said AGAIN */
    bool is_blocked;       /* in that queue, or was when all of it became ready */
    struct h2_check check; /* server only */
};

struct h2_slot {
    int32_t id;
    struct h2_stream *stream; /* NULL: gone */
};

struct h2_session {
    struct pool *pool;
    const struct h2_session_ops *ops;
    void *arg;
    struct client_quota *quota; /* may be NULL */
    bool is_server;
    bool is_busy;               /* inside recv or send: no destroy, no recv, no send */
    bool is_terminated;         /* nothing is read any more, and no body sent */
    bool has_sent_goaway;       /* GOAWAY sent: new streams of the peer are ignored */
    bool is_closed_to_requests; /* GOAWAY received, or no ids left: no new streams of ours */
    bool has_sent;
    bool has_settings; /* the peer's first ones are there */
    uint64_t now_ms;

    /* Streams. */
    struct list streams;
    size_t stream_count;
    struct h2_slot *slots; /* by id, from slot_first on */
    uint32_t slot_first;
    uint32_t slot_len;
    uint32_t slot_cap;
    uint32_t slot_holes;    /* between those that are there */
    struct h2_stream *last; /* found last */
    int32_t last_id;        /* server: the highest that has come; client: that was given */
    int32_t reset_id;       /* the highest stream that we have reset */
    int32_t peer_reset_id;  /* the last stream that the peer has reset */
    uint32_t opened;        /* client: with an id */
    uint32_t streams_max;
    uint64_t reset_credit; /* in thousandths of a stream */
    uint64_t reset_ms;     /* when credit was last added */

    /* Receiving. */
    uint32_t preface_left;
    struct h2_frame frame;
    bool has_frame; /* its head was read */
    uint32_t data_left;
    uint32_t pad_left;
    bool is_paused;           /* recv is to end */
    struct buf pending_input; /* what it has not looked at */
    struct buf in;            /* of a frame that came in pieces */
    size_t in_charged;        /* bytes of it that count for the client, if it is long */
    uint32_t frame_max;
    int32_t block_id; /* a header block that goes on; 0: none */
    bool is_block_end;
    bool is_block_dropped;
    unsigned continuations;
    struct buf block;
    size_t block_charged;           /* the same */
    struct h2_stream *block_stream; /* while it is decoded; NULL: for nobody */
    uint32_t header_list_max;
    struct hpack_decoder decoder;
    struct buf cached_block; /* the last block of a request, if it left the table as it was ... */
    uint32_t cached_changes; /* ... and the table then */
    struct h2_check cached_check; /* behind it */
    int64_t recv_window;
    uint32_t conn_window;
    uint32_t conn_consumed;
    uint32_t stream_window;      /* the peer knows it */
    uint32_t next_stream_window; /* and this one when it has acknowledged the settings */

    /* Sending. */
    struct list ready;
    struct list blocked;
    struct list closing;
    struct list waiting;
    struct buf control;
    uint32_t control_replies; /* frames in it that the peer has caused */
    struct h2_stream *pulled; /* gives body just now */
    struct hpack_encoder encoder;
    int64_t send_window;
    int32_t peer_window;    /* what all streams begin with */
    int64_t send_delta_max; /* at least the largest of a stream's */
    uint32_t peer_streams_max;
};

/* ---- h2_stream.c ---- */

/* id 0: a client's that waits. */
struct h2_stream *h2_stream_create(struct h2_session *s, int32_t id);
void h2_stream_close(struct h2_stream *st, uint32_t code);
struct h2_stream *h2_stream_find(struct h2_session *s, int32_t id);
void h2_stream_assign_id(struct h2_stream *st, int32_t id);
/* Its last frame is in control, or out already. */
void h2_stream_mark_end_sent(struct h2_stream *st);
/* It has body to give. */
void h2_stream_make_ready(struct h2_stream *st);
/* What it may send. */
int64_t h2_stream_send_window(const struct h2_stream *st);

/* ---- h2_frames.c: into control ---- */

void h2_put_frame_header(uint8_t out[H2_FRAME_HEADER_BYTES], size_t len, unsigned type,
                         unsigned flags, int32_t id);
/* A frame of n bytes, which the caller fills in at once. */
uint8_t *h2_put_frame(struct h2_session *s, size_t n, unsigned type, unsigned flags, int32_t id);
void h2_put_u32(struct h2_session *s, unsigned type, int32_t id, uint32_t value);
/* RST_STREAM.  Frames that the peer sends on the stream before it sees this are ignored. */
void h2_put_reset(struct h2_session *s, int32_t id, uint32_t code);
/* HEADERS, and CONTINUATIONs if they are long. */
void h2_put_headers(struct h2_session *s, int32_t id, const struct h2_header *headers, size_t count,
                    bool is_end);
void h2_put_settings(struct h2_session *s, const struct h2_options *opts);

/* ---- h2_recv.c ---- */

void h2_recv_init(struct h2_session *s);
void h2_recv_deinit(struct h2_session *s);

#endif
