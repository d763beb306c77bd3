/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP/2 session for a server or a client (RFC 9113), without sockets.
 *
 * It implements only what gRPC and the HTTP endpoints need, because a general-purpose library took
 * two fifths of the instructions of a small request. h2_session_recv parses frames in place and
 * runs the stream callbacks. h2_session_send pulls body bytes from the streams directly into an
 * http_out, so they are copied at most once. The connection window is replenished immediately, a
 * stream window in h2_stream_consume.
 *
 * Ownership: a stream is valid until its on_close returns. A session must not be destroyed from a
 * callback.
 * Limits: header_list_max, streams_max and the client quota; H2_RESET_BURST and H2_RESET_PER_S for
 * resets, including those caused by invalid frames; 10,000 unsent replies to control frames; 32
 * settings per frame; 8 CONTINUATION frames per header block.
 * Thread: the event loop that owns the connection.
 * See client-api 4.2.
 */
#ifndef HTTP_H2_H
#define HTTP_H2_H

#include <stdbool.h>

#include "base/rcbuf.h"
#include "http/output.h"
#include "base/pool.h"
#include "http/client_quota.h"

struct h2_session;
struct h2_stream;

enum {
    H2_RESET_BURST = 10000, /* token bucket for stream resets caused by a client: size */
    H2_RESET_PER_S = 1000,  /* refill rate of that bucket */
    H2_STREAMS_MAX = 100000,
};

enum h2_code {
    H2_NO_ERROR = 0,
    H2_PROTOCOL_ERROR = 1,
    H2_INTERNAL_ERROR = 2,
    H2_REFUSED_STREAM = 7,
    H2_CANCEL = 8,
    H2_ENHANCE_YOUR_CALM = 11,
};

/* Destination for the payload of one DATA frame, passed to on_pull. */
struct h2_sink {
    struct http_out *out;
    size_t max;  /* bytes still available in this frame */
    size_t used; /* bytes added so far */
};

/* Adds `n` <= s->max bytes for the caller to fill and returns their address. */
uint8_t *h2_sink_reserve(struct h2_sink *s, size_t n);
/* Removes the last `n` bytes of the latest reservation. */
void h2_sink_shrink(struct h2_sink *s, size_t n);
/* Appends a copy of `b`, which must not exceed s->max. */
void h2_sink_append(struct h2_sink *s, struct slice b);
/* Appends `b` without copying and takes a new reference to `owner`. `b` must not exceed s->max. */
void h2_sink_append_ref(struct h2_sink *s, struct slice b, struct rcbuf *owner);

enum h2_pull {
    H2_PULL_MORE,  /* bytes were added, and more are available */
    H2_PULL_AGAIN, /* nothing more for now; call h2_stream_resume when there is */
    H2_PULL_END,   /* the body is complete; any trailers are already submitted */
    H2_PULL_RESET, /* reset the stream with INTERNAL_ERROR */
};

struct h2_stream_ops {
    void (*on_header)(void *user, struct h2_stream *st, struct slice name, struct slice value);
    void (*on_headers_end)(void *user, struct h2_stream *st, bool is_end);
    void (*on_data)(void *user, struct h2_stream *st, struct slice bytes);
    void (*on_end)(void *user, struct h2_stream *st); /* END_STREAM was received */
    enum h2_pull (*on_pull)(void *user, struct h2_stream *st, struct h2_sink *sink);
    /* The final callback. `code` is an RFC 9113 error code, not necessarily one of enum h2_code. */
    void (*on_close)(void *user, struct h2_stream *st, uint32_t code);
    /* Server only; may be NULL. Called instead of on_header if all headers equal those of the
     * connection's previous request. Return false to receive them individually. */
    bool (*on_same_headers)(void *user, struct h2_stream *st);
};

struct h2_session_ops {
    /* Server only: a new stream has started. The callback must call h2_stream_set_ops. */
    void (*on_begin)(void *arg, struct h2_stream *st);
    void (*on_ping)(void *arg, bool is_ack, const uint8_t opaque[8]); /* may be NULL */
    /* may be NULL */
    void (*on_goaway)(void *arg, int32_t last_id, uint32_t code, struct slice debug);
    void (*on_settings)(void *arg); /* may be NULL */
};

struct h2_options {
    uint32_t used_stream_ids; /* client: lets a test start near the end of the 2^30 IDs */
    bool is_server;
    bool accepts_withdrawn;          /* client: see h2_session_peer_accepts_withdrawn */
    uint32_t max_concurrent_streams; /* announced in SETTINGS; 0: omitted */
    uint32_t stream_window;          /* bytes, announced; 0: omitted (65535) */
    uint32_t conn_window;            /* bytes; 0: 65535 */
    uint32_t max_frame_size;         /* bytes, announced; 0: omitted (16384) */
    uint32_t max_header_list;        /* bytes, announced; 0: omitted */
    uint32_t header_list_max;        /* bytes, enforced; 0: LIMIT_HEADER_LIST_BYTES */
    uint32_t streams_max;            /* enforced; 0: H2_STREAMS_MAX */
    struct client_quota *quota;      /* charged for streams and buffered frames; may be NULL */
};

struct h2_header {
    struct slice name; /* lower case */
    struct slice value;
    bool is_static; /* name and value have static lifetime and are not copied */
};

#define H2_HEADER_LIT(n, v)                                                                        \
    {                                                                                              \
        SLICE_LIT(n), SLICE_LIT(v), true                                                           \
    }

/* Creates a session and queues its initial SETTINGS. `pool` and `ops` must outlive it. Returns 0 or
 * ERR_NOMEM. */
int h2_session_create(const struct h2_options *opts, struct pool *pool,
                      const struct h2_session_ops *ops, void *arg, struct h2_session **out);
/* Closes all streams (on_close with H2_CANCEL) and frees the session. */
void h2_session_destroy(struct h2_session *s);
/* Closes at most `max` streams with H2_CANCEL. Only this function and h2_session_destroy may
 * follow. */
void h2_session_end_streams(struct h2_session *s, size_t max);
/* Processes received bytes. `now_ms` is monotonic and is used for rate limits.
 *
 * Returns ERR_MALFORMED for an invalid connection preface, or ERR_LIMIT for a flood of control
 * frames. Only send and destroy may follow an error. Other protocol errors return 0 and queue a
 * GOAWAY, after which the session is done. */
MUST_USE int h2_session_recv(struct h2_session *s, struct slice bytes, uint64_t now_ms);
/* Makes the running h2_session_recv return early and buffer its remaining input. Valid only from a
 * callback. The owner should stop reading until that input is processed. */
void h2_session_pause(struct h2_session *s);
/* Returns whether input is buffered after h2_session_pause. */
bool h2_session_has_pending_input(const struct h2_session *s);
/* Processes the buffered input. Errors are those of h2_session_recv. */
MUST_USE int h2_session_resume(struct h2_session *s, uint64_t now_ms);
/* Appends whole frames to `out` until none are left or at least `max` bytes were added. Runs
 * on_pull and on_close callbacks. Returns 0. */
MUST_USE int h2_session_send(struct h2_session *s, struct http_out *out, size_t max);
/* Returns whether h2_session_send has work to do. */
bool h2_session_wants_write(const struct h2_session *s);
/* Returns whether the session has ended and the connection can be closed. */
bool h2_session_is_done(const struct h2_session *s);
/* Returns the number of streams, including requests that wait to be opened. */
size_t h2_session_stream_count(const struct h2_session *s);
/* Returns the bytes of frames other than DATA that wait for h2_session_send. */
size_t h2_session_control_bytes(const struct h2_session *s);
/* Returns whether the client has announced, with a private setting, that it wants to connect to a
 * withdrawn server (net_server_set_withdrawn). Other servers ignore the setting (RFC 9113, 6.5.2). */
bool h2_session_peer_accepts_withdrawn(const struct h2_session *s);
/* Queues a PING with the given payload. */
void h2_session_ping(struct h2_session *s, const uint8_t opaque[8]);
/* Client: returns false once a further request would not get a stream ID. */
bool h2_session_has_stream_ids(const struct h2_session *s);
/* Queues GOAWAY(2^31-1, NO_ERROR) to announce a shutdown. New streams are still accepted. */
void h2_session_shutdown_notice(struct h2_session *s, struct slice debug);
/* Queues GOAWAY with the last processed stream ID. Open streams continue, and new ones are
 * ignored. */
void h2_session_goaway(struct h2_session *s, uint32_t code, struct slice debug);
/* Queues GOAWAY and stops all processing. The session is done once it is sent. */
void h2_session_terminate(struct h2_session *s, uint32_t code, struct slice debug);
/* Returns whether HEADERS or DATA were sent since the previous call, and clears that flag. Used by
 * the ping policy. */
bool h2_session_take_has_sent(struct h2_session *s);

/* Client only: starts a request. Without a body, the headers end the stream. The request waits if
 * the server's stream limit is reached. After GOAWAY, the next send closes it with
 * H2_REFUSED_STREAM. Returns 0 or ERR_NOMEM. */
int h2_session_request(struct h2_session *s, const struct h2_header *headers, size_t count,
                       bool has_body, const struct h2_stream_ops *ops, void *user,
                       struct h2_stream **out);

/* Sets or replaces the stream's callbacks and their `user` argument. */
void h2_stream_set_ops(struct h2_stream *st, const struct h2_stream_ops *ops, void *user);
/* Calls the stream's current on_header. Used after transferring a stream to a new owner. */
void h2_stream_replay_header(struct h2_stream *st, struct slice name, struct slice value);
/* Calls the stream's current on_headers_end. */
void h2_stream_replay_headers_end(struct h2_stream *st, bool is_end);
/* Server only: queues the response headers. Without a body, they end the stream. Returns ERR_EXISTS
 * if headers were already submitted. After a reset or h2_session_terminate, does nothing and
 * returns 0. */
int h2_stream_respond(struct h2_stream *st, const struct h2_header *headers, size_t count,
                      bool has_body);
/* Queues trailers with END_STREAM. Valid inside on_pull before returning H2_PULL_END, or after
 * on_pull returned H2_PULL_AGAIN. Returns ERR_EXISTS if the stream was already ended. */
int h2_stream_trailers(struct h2_stream *st, const struct h2_header *headers, size_t count);
/* Schedules on_pull again after H2_PULL_AGAIN. */
void h2_stream_resume(struct h2_stream *st);
/* Queues RST_STREAM. on_close follows later, never from inside this function. */
void h2_stream_reset(struct h2_stream *st, uint32_t code);
/* Returns `n` processed body bytes to the stream's receive window. */
void h2_stream_consume(struct h2_stream *st, size_t n);

#endif
