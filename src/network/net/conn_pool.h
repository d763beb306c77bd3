/* SPDX-License-Identifier: Apache-2.0
 *
 * net/conn_pool: connections of questions (http_request.h) that stay open for the next question to the same
 * URL: a follower that forwards renewals would else make a TLS handshake for each.
 *
 * Ownership   The owner of a pool destroys it when no connection of it is taken. A taken connection
 *             is given back or dropped, once; without a pool it is only ever dropped. Thread the
 *             loop of env.
 * Limits      LIMIT_HTTP_IDLE_CONNS idle ones; each for 2 s, below the 5 s after which Go's
 *             servers close.
 * Failure     A connection that the other end has closed meanwhile may be taken before that is
 *             known: then the question fails with nothing heard, and net_pooled_conn_is_reused tells that a
 *             new one is worth trying.
 */
#ifndef NET_CONN_POOL_H
#define NET_CONN_POOL_H

#include "net/http_client.h"

struct net_conn_pool;
struct net_pooled_conn;

struct net_conn_pool *net_conn_pool_create(struct env *env);
/* Idle ones are closed, and none is kept from now on. */
void net_conn_pool_stop(struct net_conn_pool *pool);
void net_conn_pool_destroy(struct net_conn_pool *pool); /* stopped; NULL: nothing */

struct net_pooled_conn_options {
    struct env *env;
    const struct net_tls_factory *tls; /* for https URLs */
    const char *url;                   /* checked */
    uint64_t timeout_ms;               /* for connecting */
    bool must_be_new;
    const struct net_http_client_events *events;
    void *arg;
};

/* pool NULL: always a new one.  Errors of net_http_client_dial. */
MUST_USE int net_pooled_conn_acquire(struct net_conn_pool *pool,
                                     const struct net_pooled_conn_options *opts,
                                     struct net_pooled_conn **out);
struct net_http_client *net_pooled_conn_client(struct net_pooled_conn *c);
/* It has answered a question before. */
bool net_pooled_conn_is_reused(const struct net_pooled_conn *c);
/* After a complete answer, outside the client's events: kept if it can take another question. */
void net_pooled_conn_release(struct net_pooled_conn *c);
void net_pooled_conn_close(struct net_pooled_conn *c); /* NULL: nothing */

#endif
