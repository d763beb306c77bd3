/* SPDX-License-Identifier: Apache-2.0
 *
 * Pool of keep-alive HTTP connections for http_request.h, keyed by URL.
 *
 * Without it, a follower that forwards lease renewals would need a TLS handshake for each one. The
 * pool keeps up to LIMIT_HTTP_IDLE_CONNS idle connections for 2 s each, below the 5 s after which
 * Go servers close them. The peer may still have closed one unnoticed. The request then fails
 * without a response, and net_pooled_conn_is_reused shows that a retry is worthwhile.
 *
 * Ownership: each acquired connection is released or closed exactly once, before the pool is
 * destroyed.
 * Thread: the event loop of `env`.
 */
#ifndef NET_CONN_POOL_H
#define NET_CONN_POOL_H

#include "net/http_client.h"

struct net_conn_pool;
struct net_pooled_conn;

/* Creates an empty pool. */
struct net_conn_pool *net_conn_pool_create(struct env *env);
/* Closes the idle connections and stops keeping new ones. */
void net_conn_pool_stop(struct net_conn_pool *pool);
/* Frees a stopped pool, which may be NULL. */
void net_conn_pool_destroy(struct net_conn_pool *pool);

struct net_pooled_conn_options {
    struct env *env;
    const struct net_tls_factory *tls; /* for https URLs */
    const char *url;                   /* must be valid */
    uint64_t timeout_ms;               /* for connecting */
    bool must_be_new;
    /* on_response, on_body, on_end and on_down are required; the others are never called */
    const struct net_http_client_events *events;
    void *arg;
};

/* Returns an idle connection to opts->url or dials a new one. With a NULL pool it always dials.
 * Errors are those of net_http_client_dial. */
MUST_USE int net_pooled_conn_acquire(struct net_conn_pool *pool,
                                     const struct net_pooled_conn_options *opts,
                                     struct net_pooled_conn **out);
/* Returns the connection's HTTP client. */
struct net_http_client *net_pooled_conn_client(struct net_pooled_conn *c);
/* Returns whether the connection has served an earlier request. */
bool net_pooled_conn_is_reused(const struct net_pooled_conn *c);
/* Returns the connection to its pool, or closes it if it cannot be kept. Call after a complete
 * response, outside the client's callbacks. */
void net_pooled_conn_release(struct net_pooled_conn *c);
/* Closes the connection, which may be NULL. */
void net_pooled_conn_close(struct net_pooled_conn *c);

#endif
