/* SPDX-License-Identifier: Apache-2.0
 *
 * One HTTP/1.1 client connection, for the peer transport, discovery and object storage.
 *
 *     open -> on_up -> requests, one at a time -> on_down
 *
 * Request and response bodies can be streamed, and keep-alive allows further requests. Response
 * headers are limited to LIMIT_HTTP1_HEADER_BYTES. The owner must bound how much of a body it
 * keeps.
 *
 * Ownership: the caller owns the client and must destroy it, also after on_down.
 * Thread: the event loop of `env`.
 */
#ifndef NET_HTTP_CLIENT_H
#define NET_HTTP_CLIENT_H

#include "env/env.h"
#include "http/h1.h"
#include "net/tls.h"

struct net_http_client;

/* Only on_down is required. */
struct net_http_client_events {
    void (*on_up)(void *arg);
    void (*on_response)(void *arg, const struct h1_head *head);
    void (*on_body)(void *arg, struct slice bytes);
    void (*on_end)(void *arg); /* the response is complete */
    void (*on_writable)(void *arg);
    /* The final event: the connection has closed. A response that has not had on_end is
     * incomplete. */
    void (*on_down)(void *arg, int err);
};

struct net_http_client_options {
    struct env *env;
    const char *addr; /* "host:port" or "unix:/path" */
    const char *host; /* Host header; NULL: addr */
    const struct net_tls_factory *tls;
    /* "host:port" of an HTTP proxy; NULL: none. With `tls`, the client tunnels through it with
     * CONNECT. Without, it sends absolute targets, and the caller adds Proxy-Authorization to each
     * request. */
    const char *proxy_addr;
    const char *proxy_authorization; /* for CONNECT; NULL: none */
    uint64_t connect_timeout_ms;     /* includes the TLS handshake; 0: 20 s */
    uint64_t handshake_extra_ms;     /* extends that timeout once TCP is connected */
    const struct net_http_client_events *events;
    void *arg;
};

/* Starts connecting. If this returns an error, no events follow. */
int net_http_client_open(const struct net_http_client_options *o, struct net_http_client **out);
/* Closes and frees the client, which may be NULL, without calling on_down. May be called from any
 * event. */
void net_http_client_destroy(struct net_http_client *c);
/* Sends further events to a new owner. May be called from any event. */
void net_http_client_set_events(struct net_http_client *c,
                                const struct net_http_client_events *events, void *arg);
/* Starts a request, even before on_up. Requires net_http_client_can_begin. `body_bytes` is the
 * exact length or H1_BODY_CHUNKED. */
void net_http_client_begin(struct net_http_client *c, const char *method, const char *target,
                           const struct h1_header *headers, size_t count, int64_t body_bytes);
/* Queues a copy of request body bytes. */
void net_http_client_write(struct net_http_client *c, struct slice bytes);
/* Ends the request body. */
void net_http_client_finish(struct net_http_client *c);
/* Sends a complete request with a copy of `body`. */
void net_http_client_request(struct net_http_client *c, const char *method, const char *target,
                             const struct h1_header *headers, size_t count, struct slice body);
/* Returns false if LIMIT_CONN_OUT_BYTES are queued. on_writable then follows. */
bool net_http_client_can_write(struct net_http_client *c);
/* Returns whether a request can start: none is in flight, and the connection is neither closing nor
 * closed. */
bool net_http_client_can_begin(const struct net_http_client *c);
/* See net_transport_has_progressed. Counts only the current request. `c` may be NULL. */
bool net_http_client_has_progressed(struct net_http_client *c);
/* See net_transport_timeout_err. `c` may be NULL. */
int net_http_client_timeout_err(const struct net_http_client *c);
/* Returns why TLS or the proxy tunnel failed, or "". Valid inside on_down. */
const char *net_http_client_tls_error(const struct net_http_client *c);

/* Like net_http_client_open for a validated URL. `tls` is used for https and unixs; if it is NULL
 * then, returns ERR_UNSUPPORTED. `timeout_ms` covers DNS and TCP. The TLS handshake gets
 * LIMIT_TLS_HANDSHAKE_MS more, as in etcd (peer-protocol 2.11). */
MUST_USE int net_http_client_dial(struct env *env, const struct net_tls_factory *tls,
                                  const char *url, uint64_t timeout_ms,
                                  const struct net_http_client_events *events, void *arg,
                                  struct net_http_client **out);

#endif
