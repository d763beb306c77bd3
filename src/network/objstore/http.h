/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP requests to one server, on pooled keep-alive connections. Responses are buffered completely.
 *
 * If a reused connection turns out to be closed, the request is retried once on a new one, so the
 * server may receive it twice. The caller enforces timeouts.
 *
 * Ownership: the caller owns the request. It and everything it points to must stay valid until
 * on_end or objstore_http_cancel.
 * Thread: main.
 */
#ifndef OBJSTORE_HTTP_H
#define OBJSTORE_HTTP_H

#include "base/rcbuf.h"
#include "net/http_client.h"
#include "objstore/proxy.h"

enum {
    OBJSTORE_HTTP_IDLE = 32, /* maximum number of idle connections */
    /* After this idle time, a middlebox may have silently dropped the connection. */
    OBJSTORE_HTTP_IDLE_MS = 15000,
    OBJSTORE_HTTP_CHUNK_BYTES = 128 << 10 /* request body written per loop iteration */
};

struct objstore_http;

struct objstore_http_request {
    /* Set by the caller. on_end is the final event; a nonzero `err` means that there is no complete
     * response. */
    const char *method;
    const char *target;
    const struct h1_header *headers;
    size_t count;
    struct slice body;
    size_t response_max;
    void (*on_end)(struct objstore_http_request *req, int err);
    /* Response. */
    int status;
    int64_t date_s;         /* Date header in Unix seconds; 0: absent */
    char region[32];        /* x-amz-bucket-region */
    struct rcbuf *response; /* body; NULL: empty */
    char tls_error[128];    /* why TLS or the proxy tunnel failed, or "" */
    /* Private; zero before the first send. */
    struct objstore_http *http;
    struct net_http_client *client; /* NULL: not in flight */
    struct env_timer chunk_timer;   /* sends the next body chunk in the next loop iteration */
    size_t sent;
    bool is_reused;    /* `client` came from the pool */
    bool has_response; /* the response headers have arrived */
};

/* Creates a client for `addr` ("host:port") that sends `host` as the Host header. `tls` is NULL for
 * plaintext. All arguments must outlive the client. */
struct objstore_http *objstore_http_create(struct env *env, const char *addr, const char *host,
                                           const struct net_tls_factory *tls,
                                           const struct objstore_proxy *proxy);
/* Closes all connections and frees the client. No request may be in flight. */
void objstore_http_destroy(struct objstore_http *h);
/* Starts a request and frees its previous response. If this returns an error, on_end is not
 * called. */
MUST_USE int objstore_http_send(struct objstore_http *h, struct objstore_http_request *req);
/* Aborts the request without calling on_end. Does nothing if it is not in flight. */
void objstore_http_cancel(struct objstore_http_request *req);
/* Frees the response body. */
void objstore_http_request_deinit(struct objstore_http_request *req);

/* Converts "Sun, 20 Dec 2026 04:51:49 GMT" to Unix seconds. Returns 0 for any other format. */
int64_t http_date_parse(struct slice text);

#endif
