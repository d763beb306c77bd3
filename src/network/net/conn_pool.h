/* SPDX-License-Identifier: Apache-2.0
 *
 * Pool of idle keep-alive HTTP connections, for requests to peers and to object storage.
 *
 * Reusing a connection saves a TCP and a TLS handshake. The caller takes a connection from the
 * pool, or opens one if there is none, and puts it back after a complete response. The server may
 * have closed a pooled connection unnoticed. The request then fails without a response, and the
 * caller should retry it once on a new connection.
 *
 * Ownership: the pool owns a connection only while it is idle. A NULL pool keeps nothing.
 * Thread: the event loop of `env`.
 */
#ifndef NET_CONN_POOL_H
#define NET_CONN_POOL_H

#include "net/http_client.h"

struct net_conn_pool;

enum { NET_DIAL_INTERVAL_MS = 10 };

/* Creates a pool that keeps up to `idle_max` connections, each for `idle_ms`. */
struct net_conn_pool *net_conn_pool_create(struct env *env, size_t idle_max, uint64_t idle_ms);
/* Closes the idle connections and stops keeping new ones. */
void net_conn_pool_stop(struct net_conn_pool *pool);
/* Stops and frees the pool. */
void net_conn_pool_destroy(struct net_conn_pool *pool);

/* Returns whether a request for `key` may start now: a connection is idle, or the caller may open
 * one. Callers with the same key may do so once per NET_DIAL_INTERVAL_MS, because each TLS
 * handshake occupies the event loop for milliseconds. */
bool net_conn_pool_admit(struct net_conn_pool *pool, const char *key);
/* Removes and returns the newest connection that was put with `key`, or NULL if there is none. It
 * can begin a request and reports to `events` and `arg` from now on. */
struct net_http_client *net_conn_pool_take(struct net_conn_pool *pool, const char *key,
                                           const struct net_http_client_events *events, void *arg);
/* Takes ownership of `client`, whose previous owner gets no more events. Destroys it if it cannot
 * begin another request, or if the pool is full or stopped. `key` is copied; connections with equal
 * keys must be interchangeable. May be called from the client's on_end. */
void net_conn_pool_put(struct net_conn_pool *pool, const char *key, struct net_http_client *client);

#endif
