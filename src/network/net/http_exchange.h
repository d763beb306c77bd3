/* SPDX-License-Identifier: Apache-2.0
 *
 * One HTTP request to one server, with a buffered response. The caller enforces timeouts.
 *
 * If a pooled connection turns out to be closed before the response begins, the request is repeated
 * once on a new one. The server may then receive it twice, so only idempotent requests use the
 * pool.
 *
 * Ownership: the caller owns the exchange. It and everything it points to must stay valid until
 * on_end or net_exchange_cancel.
 * Thread: the event loop of server.env. Source: RFC 9110 9.2.2.
 */
#ifndef NET_HTTP_EXCHANGE_H
#define NET_HTTP_EXCHANGE_H

#include "base/rcbuf.h"
#include "net/conn_pool.h"

struct net_exchange {
    /* Set by the caller. */
    struct net_http_client_options server; /* without events and arg */
    const char *url;            /* if set, the server is reached with net_http_client_dial */
    struct net_conn_pool *pool; /* NULL: none */
    const char *method;
    bool is_idempotent; /* needed only for POST; the other methods always are */
    const char *target;
    const struct h1_header *headers;
    size_t count;
    struct slice body;
    size_t response_max;     /* a longer body ends the exchange with ERR_TOO_LARGE */
    const char *header_name; /* a response header to save; NULL: none */
    /* The final event. A nonzero `err` means that there is no complete response. */
    void (*on_end)(struct net_exchange *x, int err);
    /* Response. */
    int status;
    int64_t date_s;         /* Date header in Unix seconds; 0: absent */
    char header[32];        /* the start of the value of header_name; "": absent */
    struct rcbuf *response; /* body; NULL: empty */
    char tls_error[128];    /* why TLS or the proxy tunnel failed, or "" */
    /* Private; zero before the first send. */
    struct net_http_client *client; /* NULL: not in flight */
    struct env_timer chunk_timer;   /* sends the next body chunk in the next loop iteration */
    size_t sent;
    bool is_reused; /* `client` came from the pool */
};

/* Starts the request and frees the previous response. If this returns an error, on_end is not
 * called. */
MUST_USE int net_exchange_send(struct net_exchange *x);
/* Aborts the request without calling on_end. Does nothing if it is not in flight. */
void net_exchange_cancel(struct net_exchange *x);
/* Cancels the request and frees the response body. */
void net_exchange_deinit(struct net_exchange *x);
/* Returns the response body, valid until the next send or deinit. */
static inline struct slice net_exchange_body(const struct net_exchange *x)
{
    return x->response == NULL ? SLICE_NULL : rcbuf_slice(x->response);
}

#endif
