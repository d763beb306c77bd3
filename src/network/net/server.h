/* SPDX-License-Identifier: Apache-2.0
 *
 * The network server: listens, accepts connections, detects their protocol and moves bytes between
 * sockets and sessions.
 *
 * One port serves gRPC, the JSON gateway and other HTTP endpoints. After the optional TLS
 * handshake, a connection becomes an HTTP/2 session (gRPC, and with TLS also plain HTTP) or an
 * HTTP/1 session. Anything else is closed. Connections with output join a dirty list that is
 * flushed once at the end of the loop iteration. A slow, silent or malicious client uses bounded
 * resources, and its errors affect only its own connection.
 *
 * Ownership: the server owns its listeners and connections. The gRPC server, handlers and TLS
 * factories must outlive it.
 * Limits: those of http/client_quota.h, LIMIT_CONN_OUT_BYTES, LIMIT_FIRST_BYTE_MS and
 * LIMIT_HEADER_TIMEOUT_MS.
 * Thread: the event loop of `env`.
 * See client-api 4.1, 4.6.
 */
#ifndef NET_SERVER_H
#define NET_SERVER_H

#include "base/strv.h"
#include "env/env.h"
#include "grpc/server.h"
#include "net/http.h"
#include "net/tls.h"

struct net_server;
struct net_listener;

enum net_accept {
    NET_ACCEPT_GRPC = 1,
    NET_ACCEPT_HTTP = 2,
};

struct net_server_options {
    struct env *env;
    struct grpc_server *grpc;          /* NULL: HTTP only */
    struct client_quota_options quota; /* inputs for the client quota limits */
    uint64_t header_timeout_ms;        /* 0: LIMIT_HEADER_TIMEOUT_MS */
};

struct net_server_stats {
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t conns_accepted;
    uint64_t conns_refused;
    uint64_t conns_evicted; /* closed to free resources for other clients */
    uint64_t conns_open;
};

struct net_listen_options {
    unsigned accept; /* NET_ACCEPT_* */
    bool has_plain;  /* plaintext (http://) is allowed */
    /* NULL: no TLS; with has_plain, the first byte decides */
    const struct net_tls_factory *tls;
    bool is_peer; /* logged as "peer endpoint"; exempt from largest-consumer eviction */
    const struct net_http_handler *handlers;
    size_t handler_count;
    /* Runs before the handler of every HTTP request (Host check, CORS preflight). Returns true if
     * it has responded. May be NULL. */
    bool (*http_filter)(void *arg, struct net_http_req *req);
    /* Returns whether pages from `origin` may use the browser's client certificate (origin.c).
     * NULL: only the listener's own pages may. */
    bool (*is_trusted_origin)(void *arg, struct slice origin);
    /* Returns headers to add to every HTTP response (CORS). The array must stay valid after the
     * call. May be NULL. */
    const struct net_http_header *(*http_extra_headers)(void *arg, struct net_http_req *req,
                                                        size_t *out_count);
    void *arg;
    struct env_listen_options net;
};

/* Creates a server without listeners. Copies `opts`. */
struct net_server *net_server_create(const struct net_server_options *opts);
/* Starts listening on `addr`. Copies `opts`. Returns 0 or the ERR_* of env's listen. */
int net_server_listen(struct net_server *s, const char *addr, const struct net_listen_options *opts,
                      struct net_listener **out);
/* Returns the address that was actually bound, or "" after closing. */
const char *net_listener_name(const struct net_listener *l);
/* Stops accepting. Existing connections continue, and the struct stays valid as long as the
 * server. */
void net_listener_close(struct net_listener *l);
/* Pauses or resumes accepting. New connections wait while it is paused. */
void net_listener_set_paused(struct net_listener *l, bool is_paused);
/* Withdraws the server from client-side load balancing, although its ports stay open, or ends that.
 *
 * gRPC libraries use a connection only after the server's SETTINGS frame. Existing HTTP/2
 * connections therefore get GOAWAY, and their open streams continue. A new one gets no SETTINGS
 * until its first request, and is closed after LIMIT_WITHDRAWN_HOLD_MS without one. HTTP clients,
 * such as probes and browsers, do not wait for SETTINGS and are still served. So is Cairn's gRPC
 * client, which identifies itself (grpc_conn_accepts_withdrawn). */
void net_server_set_withdrawn(struct net_server *s, bool is_withdrawn);
/* Starts a graceful shutdown: closes the listeners and notifies each client of its last accepted
 * request. on_drained runs once, when all are notified or after LIMIT_DRAIN_MS. In-flight requests
 * continue. net_server_stop must follow, but not before on_drained has run. */
void net_server_drain(struct net_server *s, void (*on_drained)(void *arg), void *arg);
/* Drains the server if necessary, and closes each connection when its requests have finished or
 * after `grace_ms`. Then calls on_stopped once. */
void net_server_stop(struct net_server *s, uint64_t grace_ms, void (*on_stopped)(void *arg),
                     void *arg);
/* Frees the server, which may be NULL. Valid after on_stopped, or if no connection was ever
 * accepted. */
void net_server_destroy(struct net_server *s);
/* Sets whether memory is short. If so, connections are limited to their guaranteed quota
 * (http/client_quota.h). */
void net_server_set_memory_pressure(struct net_server *s, bool is_under_pressure);
/* Returns the server's counters. */
const struct net_server_stats *net_server_stats(const struct net_server *s);
enum { NET_COMMON_NAMES_MAX = 64 };
/* Adds the distinct common names of the certificates of gRPC connections, up to NET_COMMON_NAMES_MAX. */
void net_server_common_names(struct net_server *s, struct strv *out);

#endif
