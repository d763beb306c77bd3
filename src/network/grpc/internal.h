/* SPDX-License-Identifier: Apache-2.0
 *
 * grpc/internal: what server.c, conn.c, request.c and call.c share.
 *
 * States of a call (bits, each set once):
 *
 *     has_headers    request headers complete, call accepted by the layer
 *     is_started   the service knows it        -- from here one last answer or on_cancel is owed
 *     is_answered  the last answer was given   -- the service has let go
 *     has_sent_headers HEADERS were submitted
 *     has_sent_trailers   trailers were submitted
 *
 * A call is alive from the stream's begin to its on_close.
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
    GRPC_RETAINED_BYTES = 4 << 10, /* reply and metadata memory a free call keeps */
    GRPC_HEADERS_MAX = 1024, /* fields of a request: every message of a stream may search them */
    GRPC_SUBTYPE_MAX = 128,  /* a longer content-type is not echoed */
    GRPC_INLINE_PARTS = 4,
    GRPC_REF_MIN = 2 << 10, /* smaller pieces are copied, not referred to */
    GRPC_PING_STRIKES_MAX = 2,
    GRPC_PING_IDLE_MS = 2 * 3600 * 1000, /* pings allowed when there is no stream */
};

enum out_kind { OUT_COPIED, OUT_REF, OUT_SOURCE };

/* A piece of the answer's body, in order. */
struct out_part {
    enum out_kind kind;
    uint64_t len; /* bytes left */
    const uint8_t *data;
    union {
        struct rcbuf *owner;
        struct grpc_source *source;
    };
};

/* What the headers of a request say. */
struct grpc_headers {
    struct buf meta;     /* entries: u32 name length, u32 value length, name, value */
    uint64_t name_bits;  /* a bit for each name in it: grpc_name_bit */
    uint64_t timeout_ms; /* UINT64_MAX: none */
    bool is_post;
    bool is_grpc_type;
    bool has_subtype; /* "application/grpc+proto" */
    bool is_gzip;
    bool is_cached; /* the connection has it, too */
};

struct grpc_conn;

struct grpc_call {
    _Alignas(16) uint8_t user[GRPC_CALL_USER_BYTES];
    struct grpc_conn *conn;
    struct h2_stream *stream;   /* NULL when h2 has closed it */
    const char *peer;           /* the client's address */
    struct client_quota *quota; /* of its connection; may be NULL */
    const struct grpc_method *method;
    struct grpc_method_stats *stats;
    void *service;
    struct list_node free_node;        /* of server->free_calls */
    struct list_node ready_node;       /* of conn->ready: on_writable is owed */
    struct list_node partial_node;     /* of conn->held: a part of a message waits for the rest */
    struct list_node window_wait_node; /* of conn->thirsty: and for its window */
    struct list_node idle_node;        /* of server->stalls: more of the request is expected */
    uint64_t progress_ms;              /* since when, without bytes worth the name */
    size_t progress_bytes;             /* since then */
    bool has_partial_message;          /* a part of a message has come */
    struct list_node decompress_node;  /* of conn->packed: its message waits to be unpacked */
    struct grpc_deadline_node deadline;
    uint64_t start_ns;

    /* Request. */
    struct grpc_headers headers;
    struct slice message; /* inside on_message */
    struct grpc_summary summary;
    void *hook_data; /* of the server's hooks */
    struct grpc_deframer deframer;
    struct buf backlog;     /* paused: bytes not yet looked at */
    size_t backlog_offset;  /* the first of them that is not parsed */
    size_t backlog_charged; /* held, of conn->share */
    uint32_t header_count;
    size_t unconsumed;               /* bytes whose window was not given back */
    size_t partial_charged;          /* of conn->held_bytes */
    size_t meta_charged;             /* large headers, of conn->share */
    size_t inflight_charged;         /* the request, if it is large, until it is answered */
    struct grpc_error *header_error; /* of the headers; NULL = none */
    int header_error_status;         /* HTTP status that goes with it */

    /* Response. */
    struct buf copy; /* bytes of OUT_COPIED parts */
    size_t copy_offset;
    struct out_part *parts; /* ring */
    uint32_t part_head, part_count, part_cap;
    struct out_part inline_parts[GRPC_INLINE_PARTS];
    uint32_t source_count;
    bool is_source_waiting; /* said ERR_AGAIN: not pulled before grpc_call_resume */
    bool is_resumed;        /* grpc_call_resume came from inside the pull */
    size_t queued;          /* bytes in COPIED and REF parts, counted against the budget */
    enum grpc_code code;
    struct buf message_text; /* grpc-message, encoded */

    bool has_headers, is_started, is_finished, has_sent_headers, has_sent_trailers;
    bool has_message;    /* one was delivered; of a unary call: the one */
    bool is_half_closed; /* END_STREAM was handed on */
    bool is_ended;       /* END_STREAM came */
    bool is_paused, is_parsing;
    bool is_blocked; /* can_send said no: on_writable is owed when it says yes */
    bool is_handed_over;
    bool has_dropped_headers;              /* headers were dropped: the request is rejected */
    const struct grpc_response_sink *sink; /* NULL: it has a stream */
};

struct grpc_route {
    const struct grpc_method *method;
    struct grpc_method_stats stats;
    void *service;
    struct slice path; /* "/service/name", owned */
    size_t next;       /* index + 1 in the hash chain */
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
    bool is_dirty;      /* on_want_write was called */
    bool is_in_session; /* in recv or send: the owner looks itself afterwards */
    enum grpc_drain drain;
    struct list ready;
    struct list partial_calls;
    struct list window_waiters;
    struct list decompress_queue;
    struct list_node decompress_node; /* of server->unpacks */
    size_t partial_bytes;
    size_t queued;                 /* of all its calls */
    size_t queued_charged;         /* of them, in its share */
    struct client_quota *quota;    /* may be NULL */
    uint64_t last_progress_ms;     /* the last bytes of a message */
    uint64_t last_call_ms;         /* the last call began; 0: none yet */
    struct grpc_route *last_entry; /* of the last routed path: most clients repeat */
    struct grpc_headers headers;   /* of the last call, if is_kept */
    uint64_t now_ns;               /* the last bytes came */
    uint64_t now_ms;               /* the same */
    uint64_t yield_at_ns; /* what came is looked at until then, the rest in the next turn */
    uint64_t hook_state[GRPC_CONN_HOOK_SLOTS]; /* of the server's hooks */
    /* Keepalive (client-api 4.5). */
    uint64_t last_recv_ms;
    uint64_t ping_sent_ms; /* 0: none under way */
    uint64_t last_ping_ms; /* of the client; 0: none yet */
    int ping_strikes;
};

/* server.c */
struct grpc_route *grpc_server_route(struct grpc_server *s, struct slice path);
bool grpc_server_has_service(const struct grpc_server *s, struct slice service);
struct grpc_call *grpc_server_call_acquire(struct grpc_server *s);
void grpc_server_call_release(struct grpc_server *s, struct grpc_call *call);
/* What get and put do but for the memory: of a zeroed or recycled call. */
void grpc_server_call_begin(struct grpc_server *s, struct grpc_call *call);
void grpc_server_call_end(struct grpc_server *s, struct grpc_call *call);

/* Copies both. */
void grpc_call_metadata_add(struct grpc_call *call, struct slice name, struct slice value);

/* The entry at *at, which moves behind it; false at the end.  Inline: each request looks for
 * several names. */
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

/* conn.c: inside recv, and it is now_ns. */
static inline void grpc_conn_yield_if_due(struct grpc_conn *c, uint64_t now_ns)
{
    if (now_ns > c->yield_at_ns && c->is_in_session) {
        h2_session_pause(c->h2);
    }
}
void grpc_conn_mark_dirty(struct grpc_conn *c);

/* request.c */
extern const struct h2_stream_ops grpc_request_ops;
void grpc_request_process_backlog(struct grpc_call *call);
/* The message that waited for it is unpacked (e: it cannot be); what came behind it follows. */
void grpc_request_on_decompressed(struct grpc_call *call, struct slice msg,
                                  const struct grpc_error *e);
/* The server's hook; false: it has answered. */
bool grpc_request_admit(struct grpc_call *call, struct slice msg);
/* A whole message, before its service sees it; false: its client has too much under way, and is told
 * so. */
bool grpc_request_charge(struct grpc_call *call, struct slice msg);
/* UNIMPLEMENTED with the text that says what of path is unknown. */
void grpc_request_path_error(struct grpc_server *s, struct slice path, struct grpc_error *e);
/* Frees the input that waits while the call is paused, and releases its charge. */
void grpc_request_drop_backlog(struct grpc_call *call);
/* The call no longer counts among those that hold bytes. */
void grpc_request_release_partial(struct grpc_call *call);

/* call.c */
enum h2_pull grpc_call_pull(void *user, struct h2_stream *st, struct h2_sink *sink);
/* Status before or instead of the service (which is told by on_cancel(err) if it knows the call).
 */
void grpc_call_abort(struct grpc_call *call, int err, enum grpc_code code, const char *text);
/* HTTP status other than 200 with a gRPC status: requests that are not proper gRPC. */
void grpc_call_reject(struct grpc_call *call, int http_status, const struct grpc_error *e);
/* Frees what waits to be sent and closes sources. */
void grpc_call_drop_output(struct grpc_call *call);
void grpc_call_count_handled(struct grpc_call *call, enum grpc_code code);
/* A message to the client, of this length. */
void grpc_call_count_sent(struct grpc_call *call, uint64_t len);
/* The same from the client, when its service has seen it. */
void grpc_call_count_received(struct grpc_call *call, uint64_t len);
/* The service has let go: status is fixed, what is queued goes out before it. */
void grpc_call_mark_finished(struct grpc_call *call, enum grpc_code code);
bool grpc_call_has_capacity(const struct grpc_call *call);

/* Who takes what the service says to a call that has no stream (local.c). */
struct grpc_response_sink {
    /* One message; references are taken over. */
    void (*send)(struct grpc_call *call, const struct grpc_part *parts, size_t count);
    void (*source)(struct grpc_call *call, uint64_t total_len, struct grpc_source *src);
    void (*end)(struct grpc_call *call, enum grpc_code code, struct slice text);
    void (*resume)(struct grpc_call *call);
    void (*unpause)(struct grpc_call *call);
    /* What waits to be sent is forgotten. */
    void (*drop_output)(struct grpc_call *call);
};

#endif
