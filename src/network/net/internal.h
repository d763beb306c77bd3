/* SPDX-License-Identifier: Apache-2.0
 *
 * net/internal: what server.c, conn.c, http_handler.c and http_h2.c share.
 */
#ifndef NET_INTERNAL_H
#define NET_INTERNAL_H

#include "base/list.h"
#include "http/h1.h"
#include "net/transport.h"
#include "net/server.h"

enum {
    NET_SNIFF_MAX = 8192,        /* longest first line of HTTP/1 */
    NET_FLUSH_BYTES = 256 << 10, /* of a connection in one turn */
    NET_CLOSE_FLUSH_MS = 5000,
    NET_CANCEL_BATCH = 1024, /* in one turn, of connections that are closed */
};

struct net_listener {
    struct list_node node;
    struct net_server *server;
    struct net_listen_options opts;
    struct env_listener *listener; /* NULL: closed */
    size_t conns;
};

enum net_proto {
    PROTO_NONE, /* first bytes not seen yet */
    PROTO_H1,
    PROTO_H2,
};

/* Memory of an HTTP request. The client is charged for `bytes` or for `head` + `held`, whichever is more. */
struct net_request_memory {
    size_t received; /* received, while the request is not complete */
    size_t headers;  /* its headers, for as long as they are stored */
    size_t buffered; /* its buffered body, or what its handler keeps */
    size_t charged;  /* in the connection's share */
};

struct net_conn {
    struct net_transport transport;
    struct list_node node;           /* of server->conns */
    struct list_node dirty_node;     /* of server->dirty */
    struct list_node handshake_node; /* of server->shakes: its TLS handshake is not over */
    struct list_node closing_node;   /* of server->ending: very many calls of it are still to end */
    struct net_handshake_job *handshake_job; /* the net lane has link.tls, or will have */
    struct net_lookup *lookup;               /* the handshake waits for a name server */
    struct net_server *server;
    struct net_listener *listener;
    char *peer;
    struct client_quota quota;
    enum net_proto proto;
    struct buf sniffed;
    struct grpc_conn *h2;
    struct h1_server *h1;
    struct net_http_req *req; /* HTTP/1: the request being answered */
    struct env_timer timer;
    uint64_t header_deadline_ms;              /* 0: no request head is awaited */
    uint64_t tick_ms;                         /* HTTP/2 keepalive; 0: none */
    uint64_t last_request_ms;                 /* the last HTTP/1 request began; 0: none yet */
    struct net_request_memory request_memory; /* HTTP/1 */
    size_t h2_response_bytes; /* HTTP/2: bytes of answers of handlers that wait in it */
    size_t body_bytes;        /* HTTP/1: of a body, since header_deadline_ms was set */
    bool is_in_body;
    size_t unsent;       /* bytes that wait here and for the socket, in the share */
    size_t queued;       /* of them for the socket */
    size_t drained;      /* by the socket, since drained_ms */
    uint64_t drained_ms; /* when the client had last taken something worth the name */
    bool has_unsent;     /* something waited when it was counted last */
    bool has_received;   /* a byte came, of TLS: since the handshake */
    bool is_tls_decided;
    bool is_eof;
    bool is_draining;
    bool is_socket_closed; /* the link is: it goes when its calls have ended */
};

struct net_server {
    struct env *env;
    struct net_server_options opts;
    struct client_quota_table *quotas;
    struct list listeners;
    struct list conns;
    struct list dirty;
    struct list closing;
    uint64_t flush_deadline_ms; /* of the turn: who has written something stops there */
    struct list handshakes;     /* the oldest first */
    size_t handshake_count;
    struct list handshake_queue;
    size_t handshake_jobs;     /* those that run */
    struct list lookups;       /* waiting for lookup */
    struct net_lookup *lookup; /* the one that runs */
    struct net_scratch scratch;
    struct net_server_stats stats;
    bool is_deferred;
    bool is_draining;
    bool is_stopping;
    bool is_destroyed;            /* freed by the deferred function */
    struct env_timer drain_timer; /* draining: who has not answered is told for good */
    void (*on_drained)(void *arg);
    void *drained_arg;
    struct env_timer grace_timer;
    void (*on_stopped)(void *arg);
    void *stopped_arg;
};

/* server.c */
void net_server_on_conn_freed(struct net_server *s);
/* Between two turns. */
void net_server_schedule_flush(struct net_server *s);

/* conn.c */
void net_conn_accept(struct net_listener *l, struct env_conn *conn);
void net_conn_mark_dirty(struct net_conn *c);
void net_conn_flush(struct net_conn *c);
void net_conn_drain(struct net_conn *c);
/* Calls of connections that are closed, some in each turn: the last thing in it. */
void net_conns_cancel_calls(struct net_server *s);
void net_conn_close(struct net_conn *c, uint64_t flush_ms);
/* eviction.c: the new connection c counts; false: there is no room for it. */
bool net_conn_admit(struct net_conn *c);
/* len more bytes have come of a request that is not complete; 0: it is complete, or gone.  False:
 * it is too much, together with all the others. */
bool net_request_memory_add(struct net_conn *c, struct net_request_memory *b, size_t len);
/* Updates the charge after a field of `b` has changed. Returns false if it grew and the client is over
 * its share. */
bool net_request_memory_charge(struct net_conn *c, struct net_request_memory *b);
/* Between two turns: whoever has most gives way, if others have come for their part. */
void net_evict_clients(struct net_server *s);
/* Bytes that may be gathered for its socket now. */
size_t net_conn_flush_budget(struct net_conn *c);
/* After writing. */
void net_conn_charge_unsent(struct net_conn *c);
/* A request head came or was answered: the header timer follows. */
void net_conn_rearm(struct net_conn *c);

/* handshake.c */
void net_handshakes_init(struct net_server *s);
void net_handshakes_deinit(struct net_server *s);
void net_handshake_begin(struct net_conn *c);
void net_handshake_end(struct net_conn *c); /* any number of times */
void net_handshake_check_dns(struct net_conn *c);
/* Bytes of the handshake: net_transport_handshake_done follows. */
void net_handshake_offload(struct net_conn *c, struct slice bytes);
/* Given up: said in the log.  The connection is to be closed. */
void net_handshake_reject(struct net_conn *c, const char *reason);

/* http_handler.c: what an HTTP version does for a request. */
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
    struct net_request_memory *memory;      /* of the connection (HTTP/1) or the stream */
    const struct net_http_handler *handler; /* NULL: none found, or the filter answered */
    void *user;
    struct slice method, target, path, query;
    const struct h1_header *headers;
    size_t header_count;
    struct buf body; /* is_whole */
    bool is_response_started;
    bool is_finished; /* answered, or gone */
    bool is_blocked;
    bool is_upgraded;
    bool is_in_callback; /* inside a handler's callback: freed when it returns */
    void *stream;        /* HTTP/2 */
};

struct net_http_req *net_http_req_create(struct net_conn *c, const struct net_http_backend *b,
                                         struct slice method, struct slice target,
                                         const struct h1_header *headers, size_t count);
void net_http_req_start(struct net_http_req *req);
void net_http_req_body(struct net_http_req *req, struct slice bytes);
void net_http_req_end(struct net_http_req *req);
/* The peer has gone: tells the handler if it still owes an answer. */
void net_http_req_disconnected(struct net_http_req *req);
/* After output was taken: on_writable if it is owed. */
void net_http_req_maybe_writable(struct net_http_req *req);
void net_http_req_free(struct net_http_req *req);
/* net_http_respond with exactly these headers. */
void net_http_req_respond(struct net_http_req *req, int status, const struct h1_header *headers,
                          size_t count, struct slice body);

/* http_h1.c, http_h2.c */
extern const struct h1_server_ops net_h1_ops;
void net_h2_request_begin(struct net_conn *c, struct h2_stream *st);

#endif
