/* SPDX-License-Identifier: Apache-2.0
 *
 * net/server: listeners and connections: accept, choose the protocol by the first bytes, carry
 * bytes between env_conn and the sessions, bound everything.
 *
 * Problem     One port serves gRPC, JSON and pages; a slow, silent or malicious client must cost a
 *             bounded amount; all answers of one turn must leave in one write a connection.
 * Design      accept -> (TLS) -> first bytes: "PRI * HTTP/2.0" is an HTTP/2 session (gRPC; on TLS
 *             HTTP too), an HTTP/1.x request line is an HTTP/1 session, anything else is closed.
 *             Connections with something to send go on a dirty list; one deferred function at the
 *             end of the turn gathers and writes for each.
 * Ownership   The server owns listeners and connections; grpc_server, handlers and TLS factories
 *             are the caller's and outlive it.
 * Thread      net (the loop of env).
 * Limits      those of http/client_quota.h, LIMIT_CONN_OUT_BYTES, LIMIT_FIRST_BYTE_MS,
 *             LIMIT_HEADER_TIMEOUT_MS.
 * Failure     listen reports ERR_*; a bad connection is closed, never the server.
 * See         client-api 4.1, 4.6.
 */
#ifndef NET_SERVER_H
#define NET_SERVER_H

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
    struct client_quota_options quota; /* what its clients share */
    uint64_t header_timeout_ms;        /* 0: LIMIT_HEADER_TIMEOUT_MS */
};

struct net_server_stats {
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t conns_accepted;
    uint64_t conns_refused;
    uint64_t conns_evicted; /* idle ones that made room for others */
    uint64_t conns_open;
};

struct net_listen_options {
    unsigned accept;                   /* NET_ACCEPT_* */
    bool has_plain;                    /* plain text allowed (http://) */
    const struct net_tls_factory *tls; /* NULL: none; with has_plain the first bytes decide */
    bool is_peer;                      /* "peer endpoint" in the log */
    /* Has address one of the names, NUL behind each?  Blocks: called on a work thread, one at a
     * time.  NULL: no. */
    bool (*address_has_name)(const char *address, const char *names, size_t names_len);
    const struct net_http_handler *handlers;
    size_t handler_count;
    /* Every HTTP request before its handler: true = it has answered (Host check, CORS preflight).
     * May be NULL. */
    bool (*http_filter)(void *arg, struct net_http_req *req);
    /* Headers added to every HTTP answer (CORS); may be NULL. The pointer must stay. */
    const struct net_http_header *(*http_extra_headers)(void *arg, struct net_http_req *req,
                                                        size_t *out_count);
    void *arg;
    struct env_listen_options net;
};

struct net_server *net_server_create(const struct net_server_options *opts);
int net_server_listen(struct net_server *s, const char *addr, const struct net_listen_options *opts,
                      struct net_listener **out);
const char *net_listener_name(const struct net_listener *l); /* address really bound */
void net_listener_close(struct net_listener *l);
/* As env_listener_ops.hold. */
void net_listener_set_paused(struct net_listener *l, bool is_paused);
/* No new connections, and each that is there is told which of its requests is the last; on_drained
 * once when all know it, or after LIMIT_DRAIN_MS.  All that was begun goes on; net_server_stop must
 * follow. */
void net_server_drain(struct net_server *s, void (*on_drained)(void *arg), void *arg);
/* No new connections; connections end when their streams have, at the latest after grace_ms; then
 * on_stopped(arg) once. */
void net_server_stop(struct net_server *s, uint64_t grace_ms, void (*on_stopped)(void *arg),
                     void *arg);
/* Only after on_stopped, or when nothing was ever accepted. */
void net_server_destroy(struct net_server *s);
/* Memory is short, or no longer: clients that hold much get no more (http/client_quota.h). */
void net_server_set_memory_pressure(struct net_server *s, bool is_under_pressure);
const struct net_server_stats *net_server_stats(const struct net_server *s);

#endif
