/* SPDX-License-Identifier: Apache-2.0
 *
 * Structures and functions shared by the files of the network server.
 */
#ifndef NET_INTERNAL_H
#define NET_INTERNAL_H

#include "base/log_limit.h"
#include "base/list.h"
#include "http/h1.h"
#include "net/transport.h"
#include "net/server.h"

enum {
    NET_SNIFF_MAX = 8192,        /* longest first line of an HTTP/1 connection */
    NET_FLUSH_BYTES = 256 << 10, /* per connection and loop iteration */
    NET_CLOSE_FLUSH_MS = 5000,
    NET_CANCEL_BATCH = 1024, /* calls of closed connections canceled per loop iteration */
};

struct net_listener {
    struct list_node node;
    struct net_server *server;
    struct net_listen_options opts;
    struct env_listener *listener; /* NULL: closed */
    size_t conns;
};

enum net_proto {
    PROTO_NONE, /* not detected yet */
    PROTO_H1,
    PROTO_H2,
};

/* Memory of an HTTP request, in bytes. The client is charged `received` or `headers` + `buffered`,
 * whichever is larger. */
struct net_request_memory {
    size_t received; /* so far, while the request is incomplete */
    size_t headers;  /* while they are stored */
    size_t buffered; /* the buffered body, or memory declared by the handler */
    size_t charged;  /* to the connection's quota */
};

struct net_conn {
    struct net_transport transport;
    struct list_node node;           /* in server->conns */
    struct list_node dirty_node;     /* in server->dirty */
    struct list_node handshake_node; /* in server->handshakes until the TLS handshake ends */
    /* in server->closing while its calls are canceled in batches */
    struct list_node closing_node;
    struct net_handshake_job *handshake_job; /* queued or running; it owns transport.tls */
    struct env_name_check name_check;        /* the handshake may wait for it */
    struct net_server *server;
    struct net_listener *listener;
    char *peer;
    struct client_quota quota;
    enum net_proto proto;
    struct buf sniffed;
    struct grpc_conn *h2;
    struct h1_server *h1;
    struct net_http_req *req; /* HTTP/1: the current request */
    struct env_timer timer;
    uint64_t header_deadline_ms; /* for the handshake, headers or body progress; 0: none */
    uint64_t tick_ms;            /* next HTTP/2 keepalive check; 0: none */
    uint64_t last_request_ms;    /* HTTP/1: start of the latest request; 0: none yet */
    struct net_request_memory request_memory; /* HTTP/1 */
    size_t h2_response_bytes;                 /* HTTP/2: output queued by HTTP handlers */
    size_t body_bytes; /* HTTP/1: received since header_deadline_ms was set */
    bool is_in_body;
    size_t unsent;       /* bytes queued in the session and the socket; charged to the quota */
    size_t queued;       /* the socket's part of `unsent` */
    size_t drained;      /* bytes that the socket has sent since drained_ms */
    uint64_t drained_ms; /* last time that the client made progress reading */
    bool has_unsent;     /* at the previous accounting */
    bool has_received;   /* data has arrived; with TLS, after the handshake */
    bool is_tls_decided;
    bool is_eof;
    bool is_held; /* HTTP/2: nothing is sent yet, because the server is withdrawn */
    bool is_draining;
    bool is_socket_closed; /* the struct is freed when its calls have ended */
};

struct net_server {
    struct env *env;
    struct net_server_options opts;
    struct client_quota_table *quotas;
    struct list listeners;
    struct list conns;
    struct list dirty;
    struct list closing;
    uint64_t flush_deadline_ms; /* the current flush stops at this time */
    struct list handshakes;     /* oldest first */
    size_t handshake_count;
    struct list handshake_queue;
    size_t handshake_jobs; /* submitted to the network thread */
    struct net_scratch scratch;
    struct net_server_stats stats;
    struct log_limit rejections;
    bool is_deferred;
    bool is_withdrawn;
    bool is_draining;
    bool is_stopping;
    bool is_destroyed;            /* the deferred flush frees the server */
    struct env_timer drain_timer; /* ends the wait for clients to acknowledge the drain */
    void (*on_drained)(void *arg);
    void *drained_arg;
    struct env_timer stall_timer; /* runs while memory for unsent responses is scarce */
    struct env_timer grace_timer;
    void (*on_stopped)(void *arg);
    void *stopped_arg;
};

/* Rechecks whether draining or stopping is complete. */
void net_server_on_conn_freed(struct net_server *s);
/* Returns true if a rejection of the remote address `peer` may be logged now, and otherwise counts
 * it. */
bool net_server_may_log(struct net_server *s, const char *peer);
/* Schedules the flush at the end of the loop iteration. */
void net_server_schedule_flush(struct net_server *s);

/* Takes ownership of an accepted socket, or closes it if it is not admitted. */
void net_conn_accept(struct net_listener *l, struct env_conn *conn);
/* Returns whether the client presented a certificate that was verified. */
bool net_conn_is_verified(const struct net_conn *c);
/* Adds the connection to the next flush. */
void net_conn_mark_dirty(struct net_conn *c);
/* Processes pending input, writes output, and closes the connection if it is done. */
void net_conn_flush(struct net_conn *c);
/* Starts the graceful shutdown of one connection. */
void net_conn_drain(struct net_conn *c);
/* Cancels one batch of calls of closed connections. Must be the last step of a flush, because it
 * can free the server. */
void net_conns_cancel_calls(struct net_server *s);
/* Ends the sessions and closes the socket, flushing for at most `flush_ms`. Idempotent. */
void net_conn_close(struct net_conn *c, uint64_t flush_ms);
/* eviction.c: charges a new connection to the quota, evicting another one if necessary. Returns
 * false if it must be rejected. */
bool net_conn_admit(struct net_conn *c);
/* Charges `len` more received bytes of an incomplete request. 0 resets the count when the request
 * is complete or abandoned. Returns false if the client is over its quota. */
bool net_request_memory_add(struct net_conn *c, struct net_request_memory *b, size_t len);
/* Updates the charge after a field of `b` has changed. Returns false if it grew and the client is
 * over its quota. */
bool net_request_memory_charge(struct net_conn *c, struct net_request_memory *b);
/* Evicts the largest consumer of each overcommitted resource. */
void net_evict_clients(struct net_server *s);
/* Returns how many bytes the connection may write now. If response memory is scarce, may also evict
 * a stalled client. */
size_t net_conn_flush_budget(struct net_conn *c);
/* Returns the queued output at which HTTP handlers get backpressure. It is lower while response
 * memory is scarce. */
size_t net_conn_output_max(const struct net_conn *c);
/* Charges new output at once, because many connections can respond before the next flush corrects
 * the charge. Returns the quota status. */
enum client_quota_status net_conn_charge_output(struct net_conn *c, size_t bytes);
/* Charges a large complete response. Returns false, and charges nothing, if it would exceed the
 * client's share of unsent bytes. */
bool net_conn_reserve_response(struct net_conn *c, size_t bytes);
/* Updates the charge for unsent output and the client's read progress. */
void net_conn_charge_unsent(struct net_conn *c);
/* Sets the connection's timer for its current state. */
void net_conn_rearm(struct net_conn *c);

/* origin.c: returns whether `origin` is neither that of `host` nor trusted by the listener. */
bool net_conn_is_cross_site(const struct net_conn *c, struct slice origin, struct slice host);

/* Initializes the server's handshake lists. */
void net_handshakes_init(struct net_server *s);
/* Asserts that all handshakes have ended. */
void net_handshakes_deinit(struct net_server *s);
/* Tracks a new handshake. At the limit, closes the oldest one. */
void net_handshake_begin(struct net_conn *c);
/* Stops tracking the handshake and detaches its jobs. Idempotent. */
void net_handshake_end(struct net_conn *c);
/* Implements net_transport_ops.on_dns_check for an accepted connection. */
void net_handshake_check_dns(struct net_transport *t, const char *ip, const struct strv *names);
/* Queues handshake bytes for the network thread. net_transport_handshake_done follows. */
void net_handshake_offload(struct net_conn *c, struct slice bytes);
/* Logs that the handshake is abandoned. The caller closes the connection. */
void net_handshake_reject(struct net_conn *c, const char *reason);

/* http_handler.c: the operations that each HTTP version implements for a request. */
struct net_http_backend {
    void (*respond)(struct net_http_req *req, int status, const struct h1_header *headers,
                    size_t count, struct slice body);
    void (*begin)(struct net_http_req *req, int status, const struct h1_header *headers,
                  size_t count);
    void (*write)(struct net_http_req *req, struct slice bytes);
    void (*finish)(struct net_http_req *req);
    void (*abort)(struct net_http_req *req);
    void (*truncate)(struct net_http_req *req);
    size_t (*queued)(const struct net_http_req *req);
    void (*body_pause)(struct net_http_req *req, bool paused);
    bool (*upgrade)(struct net_http_req *req, const struct h1_header *headers, size_t count);
};

struct net_http_req {
    const struct net_http_backend *backend;
    struct net_conn *conn;
    struct net_request_memory *memory;      /* of the connection (HTTP/1) or the stream (HTTP/2) */
    const struct net_http_handler *handler; /* NULL: no match, or the filter responded */
    void *user;
    struct slice method, target, path, query;
    const struct h1_header *headers;
    size_t header_count;
    struct buf body; /* for handlers with buffers_body */
    bool is_response_started;
    bool is_finished; /* the response has ended or the client disconnected */
    bool is_blocked;
    bool is_upgraded;
    bool is_in_callback; /* defers freeing until the handler's callback returns */
    void *stream;        /* HTTP/2 */
};

/* Creates a request. The slices and headers are borrowed and must outlive it. */
struct net_http_req *net_http_req_create(struct net_conn *c, const struct net_http_backend *b,
                                         struct slice method, struct slice target,
                                         const struct h1_header *headers, size_t count);
/* Runs the filter and selects the handler. Like the next two functions, it may free the request. */
void net_http_req_start(struct net_http_req *req);
/* Delivers or buffers body bytes. */
void net_http_req_body(struct net_http_req *req, struct slice bytes);
/* Reports the end of the request body. */
void net_http_req_end(struct net_http_req *req);
/* Reports a disconnect to the handler of an unfinished request, and frees the request. */
void net_http_req_disconnected(struct net_http_req *req);
/* Calls on_writable if the handler is blocked and the output has drained enough. */
void net_http_req_maybe_writable(struct net_http_req *req);
/* Frees the request without notifying its handler. */
void net_http_req_free(struct net_http_req *req);
/* Like net_http_respond, but without Date and the listener's extra headers. */
void net_http_req_respond(struct net_http_req *req, int status, const struct h1_header *headers,
                          size_t count, struct slice body);

/* http_h1.c, http_h2.c */
extern const struct h1_server_ops net_h1_ops;
/* Takes over an HTTP/2 stream that carries a non-gRPC request. */
void net_h2_request_begin(struct net_conn *c, struct h2_stream *st);

#endif
