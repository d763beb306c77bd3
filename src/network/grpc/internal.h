/* SPDX-License-Identifier: Apache-2.0
 *
 * Structures and functions shared by the files of the gRPC server.
 *
 * A call exists from the start of its HTTP/2 stream until the stream's on_close. Each of these
 * state flags is set once:
 *
 *     has_headers        all request headers have arrived
 *     is_started         the service has the call; a final response or on_cancel must follow
 *     is_finished        the status is final; the service no longer uses the call
 *     has_sent_headers   the response HEADERS were submitted
 *     has_sent_trailers  the trailers were submitted
 */
#ifndef GRPC_INTERNAL_H
#define GRPC_INTERNAL_H

#include "base/bytes.h"
#include "base/list.h"
#include "base/map.h"
#include "grpc/deadline.h"
#include "grpc/frame.h"
#include "grpc/gzip.h"
#include "grpc/server.h"
#include "grpc/idle_timeout.h"
#include "grpc/decompress.h"
#include "http/client_quota.h"

enum {
    GRPC_FREE_CALLS_MAX = 4096,    /* free calls kept for reuse */
    GRPC_RETAINED_BYTES = 4 << 10, /* largest buffer that a recycled call keeps */
    /* header fields per request; each stream message may search them */
    GRPC_HEADERS_MAX = 1024,
    GRPC_SUBTYPE_MAX = 128, /* a longer content-type is not echoed */
    GRPC_INLINE_PARTS = 4,
    GRPC_REF_MIN = 2 << 10, /* smaller parts are copied instead of referenced */
    GRPC_PING_STRIKES_MAX = 2,
};

enum out_kind { OUT_COPIED, OUT_REF, OUT_SOURCE };

/* One part of the queued response body. */
struct out_part {
    enum out_kind kind;
    uint64_t len;     /* bytes left */
    struct slice ref; /* OUT_REF: all referenced bytes */
    union {
        struct rcbuf *owner;
        struct grpc_source *source;
    };
};

/* Parsed request headers. */
struct grpc_headers {
    struct buf meta;     /* entries: u32 name length, u32 value length, name, value */
    uint64_t name_bits;  /* Bloom filter of the names in `meta` (grpc_name_bit) */
    uint64_t timeout_ms; /* UINT64_MAX: none */
    bool is_post;
    bool is_grpc_type;
    bool has_subtype; /* "application/grpc+proto" */
    bool is_gzip;
    bool is_cached; /* the connection holds a copy, for on_same_headers */
};

struct grpc_conn;

struct grpc_call {
    _Alignas(16) uint8_t user[GRPC_CALL_USER_BYTES];
    struct grpc_conn *conn;
    struct h2_stream *stream;   /* NULL once the stream is closed */
    const char *peer;           /* the client's address */
    struct client_quota *quota; /* the connection's; may be NULL */
    const struct grpc_method *method;
    struct grpc_method_stats *stats;
    void *service;
    struct list_node free_node;        /* in server->free_calls */
    struct list_node ready_node;       /* in conn->ready: on_writable is pending */
    struct list_node partial_node;     /* in conn->partial_calls: a message is incomplete */
    struct list_node window_wait_node; /* in conn->window_waiters: its window is withheld */
    struct list_node idle_node;        /* in server->idle_tracker: more request data is expected */
    uint64_t progress_ms;              /* start of the current idle timeout period */
    size_t progress_bytes;             /* received since progress_ms */
    bool has_partial_message;          /* part of a message has arrived */
    struct list_node decompress_node;  /* in conn->decompress_queue */
    struct grpc_deadline_node deadline;
    uint64_t start_ns;
    void (*on_finished)(void *arg); /* see grpc_call_on_finished; may be NULL */
    void *finished_arg;

    /* Request. */
    struct grpc_headers headers;
    struct slice message; /* valid during on_message */
    struct grpc_summary summary;
    void *hook_data; /* owned by the server's hooks */
    struct grpc_deframer deframer;
    struct buf backlog;     /* input received while paused */
    size_t backlog_offset;  /* first unparsed byte of `backlog` */
    size_t backlog_charged; /* bytes of `backlog` charged to the quota */
    uint32_t header_count;
    size_t unconsumed;               /* received bytes not yet returned to the stream window */
    size_t partial_charged;          /* this call's part of conn->partial_bytes */
    size_t meta_charged;             /* bytes of large headers charged to the quota */
    size_t inflight_charged;         /* bytes charged to the quota until the call finishes */
    struct grpc_error *header_error; /* first error found in the headers, or NULL */
    int header_error_status;         /* HTTP status for header_error */

    /* Response. */
    struct buf copy; /* bytes of OUT_COPIED parts */
    size_t copy_offset;
    struct out_part *parts; /* ring */
    uint32_t part_head, part_count, part_cap;
    struct out_part inline_parts[GRPC_INLINE_PARTS];
    uint32_t source_count;
    bool is_source_waiting; /* the source returned ERR_AGAIN; waiting for grpc_call_resume */
    bool is_resumed;        /* grpc_call_resume was called during the current pull */
    size_t queued;          /* bytes in OUT_COPIED and OUT_REF parts; counted in the budget */
    enum grpc_code code;
    struct buf message_text; /* grpc-message, percent-encoded */

    bool has_headers, is_started, is_finished, has_sent_headers, has_sent_trailers;
    bool has_message;    /* at least one message was delivered */
    bool is_half_closed; /* END_STREAM was processed */
    bool is_ended;       /* END_STREAM was received */
    bool is_paused, is_parsing;
    bool is_blocked; /* grpc_call_can_send returned false; on_writable must follow */
    bool is_handed_over;
    bool has_dropped_headers; /* a header limit was exceeded; the request is rejected */
    const struct grpc_response_sink *sink; /* NULL unless this is an in-process call */
};

/* A registered method in the routing table. */
struct grpc_route {
    const struct grpc_method *method;
    struct grpc_method_stats stats;
    void *service;
    struct slice path; /* "/service/name", owned */
    size_t next;       /* index + 1 of the next entry in the hash chain; 0: none */
    size_t index;      /* in registration order */
};

enum { GRPC_ROUTE_BUCKETS = 256 };

struct grpc_server {
    struct env *env;
    struct grpc_server_options opts;
    struct pool *pool;
    struct grpc_route **entries;
    size_t entry_count;
    size_t routes[GRPC_ROUTE_BUCKETS]; /* index + 1 of the chain's first entry */
    struct list free_calls;
    size_t free_count;
    struct grpc_deadlines deadlines;
    struct grpc_idle_tracker idle_tracker;
    struct grpc_decompressor decompressor;
    struct grpc_server_stats stats;
};

enum grpc_drain { DRAIN_NO, DRAIN_NOTICE, DRAIN_FINAL };

struct grpc_conn {
    struct grpc_server *server;
    struct h2_session *h2;
    const struct grpc_conn_ops *ops;
    void *arg;
    char *peer;
    char *common_name; /* NULL without TLS */
    bool is_mixed;
    bool is_http_only, is_grpc_only;
    bool is_dirty;      /* on_want_write was called since the last send */
    bool is_in_session; /* inside recv or send, which check for output themselves */
    enum grpc_drain drain;
    struct list ready;
    struct list partial_calls;
    struct list window_waiters;
    struct list decompress_queue;
    struct list_node decompress_node; /* in server->decompressor.conns */
    size_t partial_bytes;
    size_t queued;                 /* response bytes queued by all calls */
    size_t queued_charged;         /* part of `queued` that is charged to the quota */
    struct client_quota *quota;    /* may be NULL */
    uint64_t last_progress_ms;     /* last time that an incomplete request made progress */
    uint64_t last_call_ms;         /* start of the latest call; 0: none yet */
    struct grpc_route *last_entry; /* route of the previous call; most clients repeat it */
    struct grpc_headers headers;   /* of the previous call, if is_cached */
    uint64_t now_ns;               /* monotonic time of the latest recv */
    uint64_t now_ms;               /* now_ns in milliseconds */
    uint64_t yield_at_ns;          /* after this time, input is left for the next loop iteration */
    uint64_t hook_state[GRPC_CONN_HOOK_SLOTS]; /* owned by the server's hooks */
    /* Keepalive (client-api 4.5). */
    uint64_t last_recv_ms;
    uint64_t ping_sent_ms; /* 0: no ping is outstanding */
    uint64_t last_ping_ms; /* the client's latest ping; 0: none yet */
    int ping_strikes;
};

/* Returns the route for "/service/method", or NULL. */
struct grpc_route *grpc_server_route(struct grpc_server *s, struct slice path);
/* Returns whether any method of `service` is registered. */
bool grpc_server_has_service(const struct grpc_server *s, struct slice service);
/* Returns an initialized call, recycled if possible. */
struct grpc_call *grpc_server_call_acquire(struct grpc_server *s);
/* Ends a call and recycles or frees it. */
void grpc_server_call_release(struct grpc_server *s, struct grpc_call *call);
/* Initializes a zeroed or recycled call whose memory the caller provides. */
void grpc_server_call_begin(struct grpc_server *s, struct grpc_call *call);
/* Reverses grpc_server_call_begin. Small buffers stay allocated. */
void grpc_server_call_end(struct grpc_server *s, struct grpc_call *call);

/* Adds a header to the call's metadata. Copies the name and the value. */
void grpc_call_metadata_add(struct grpc_call *call, struct slice name, struct slice value);

/* Reads the metadata entry at offset *at and advances *at. Returns false at the end. Inline,
 * because each request looks up several names. */
static inline bool grpc_call_metadata_next(const struct grpc_call *call, size_t *at,
                                           struct slice *name, struct slice *value)
{
    if (*at >= call->headers.meta.len) {
        return false;
    }
    const uint8_t *p = call->headers.meta.data + *at;
    uint32_t name_len = load_le32(p);
    uint32_t value_len = load_le32(p + 4);
    *name = slice_make(p + 8, name_len);
    *value = slice_make(p + 8 + name_len, value_len);
    *at += 8 + (size_t)name_len + value_len;
    ensure(*at <= call->headers.meta.len);
    return true;
}

/* conn.c: pauses the current recv if its time budget has run out at `now_ns`. */
static inline void grpc_conn_yield_if_due(struct grpc_conn *c, uint64_t now_ns)
{
    if (now_ns > c->yield_at_ns && c->is_in_session) {
        h2_session_pause(c->h2);
    }
}
/* Notifies the connection's owner that there is output to send. */
void grpc_conn_mark_dirty(struct grpc_conn *c);

/* request.c */
extern const struct h2_stream_ops grpc_request_ops;
/* Parses the input that accumulated while the call was paused. */
void grpc_request_process_backlog(struct grpc_call *call);
/* Delivers a message after deferred decompression, or fails the call if `e` is not NULL. Then
 * processes the backlog. */
void grpc_request_on_decompressed(struct grpc_call *call, struct slice msg,
                                  const struct grpc_error *e);
/* Runs the server's admit hook. Returns false if the hook has failed the call. */
bool grpc_request_admit(struct grpc_call *call, struct slice msg);
/* Charges a large request to the client's in-flight quota. If the quota is exceeded, fails the call
 * and returns false. */
bool grpc_request_charge(struct grpc_call *call, struct slice msg);
/* Sets *e to the error for an unknown path: UNIMPLEMENTED, unless the server overrides it. */
void grpc_request_path_error(struct grpc_server *s, struct slice path, struct grpc_error *e);
/* Frees the input that waits while the call is paused, and releases its charge. */
void grpc_request_drop_backlog(struct grpc_call *call);
/* Releases the charge for the call's incomplete message and reopens the windows of waiting
 * calls. */
void grpc_request_release_partial(struct grpc_call *call);

/* call.c */
enum h2_pull grpc_call_pull(void *user, struct h2_stream *st, struct h2_sink *sink);
/* Ends a started call on behalf of this layer. The service receives on_cancel(err), and queued
 * output is dropped. */
void grpc_call_abort(struct grpc_call *call, int err, enum grpc_code code, const char *text);
/* Rejects a request before any service sees it, with an HTTP status and a gRPC status. */
void grpc_call_reject(struct grpc_call *call, int http_status, const struct grpc_error *e);
/* Frees queued output and closes sources. */
void grpc_call_drop_output(struct grpc_call *call);
/* Counts a finished call and runs the on_handled hook. */
void grpc_call_count_handled(struct grpc_call *call, enum grpc_code code);
/* Counts a sent message of `len` bytes. */
void grpc_call_count_sent(struct grpc_call *call, uint64_t len);
/* Accounts for a received message of `len` bytes after the service has processed it. */
void grpc_call_count_received(struct grpc_call *call, uint64_t len);
/* Sets the final status and releases the request's timers and quota. Queued output is still
 * sent. */
void grpc_call_mark_finished(struct grpc_call *call, enum grpc_code code);
/* Returns whether the stream limit and the global budget allow more output. */
bool grpc_call_has_capacity(const struct grpc_call *call);

/* Receives the output of a call that has no HTTP/2 stream (local.c). */
struct grpc_response_sink {
    /* Sends one message. Takes over the references in `parts`. */
    void (*send)(struct grpc_call *call, const struct grpc_part *parts, size_t count);
    void (*source)(struct grpc_call *call, uint64_t total_len, struct grpc_source *src);
    void (*end)(struct grpc_call *call, enum grpc_code code, struct slice text);
    void (*resume)(struct grpc_call *call);
    void (*unpause)(struct grpc_call *call);
    /* Calls on_writable once the client is within its share of unsent responses again. */
    void (*wait_for_quota)(struct grpc_call *call);
    /* Discards queued output. */
    void (*drop_output)(struct grpc_call *call);
};

#endif
