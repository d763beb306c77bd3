/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/http: requests to one server, one answer each, over connections that are kept.
 *
 * Ownership   struct objstore_http_request is the caller's, and what it points to stays until on_end, or
 *             until objstore_http_cancel.  The answer is freed by objstore_http_request_deinit.
 * Thread      main loop.  on_end is the last thing that happens to an ask.
 * Limits      response_max, OBJECT_HTTP_*.  Time is the caller's.
 * Failure     err of on_end: no complete answer.  A connection that the server has closed while it
 *             was idle is replaced once, silently: so a request may arrive twice.
 */
#ifndef OBJSTORE_HTTP_H
#define OBJSTORE_HTTP_H

#include "base/rcbuf.h"
#include "net/http_client.h"
#include "objstore/proxy.h"

enum {
    OBJSTORE_HTTP_IDLE = 32,       /* connections kept, ... */
    OBJSTORE_HTTP_IDLE_MS = 15000, /* ... for so long: then who stands between may have forgotten
                                    * them, and says nothing */
    OBJSTORE_HTTP_CHUNK_BYTES = 128 << 10 /* of a body, in a turn of the loop */
};

struct objstore_http;
struct objstore_http_conn;

struct objstore_http_request {
    /* By the caller. */
    const char *method;
    const char *target;
    const struct h1_header *headers;
    size_t count;
    struct slice body;
    size_t response_max;
    void (*on_end)(struct objstore_http_request *req, int err);
    /* The answer. */
    int status;
    int64_t date_s;         /* the server's clock; 0: not told */
    char region[32];        /* x-amz-bucket-region */
    struct rcbuf *response; /* NULL: without content */
    char tls_error[128];    /* what TLS says to an error */
    /* Inside. */
    struct objstore_http_conn *conn;
    size_t sent;
};

/* addr: "host:port"; host: the header; tls: NULL for plain; all, and proxy, outlive it. */
struct objstore_http *objstore_http_create(struct env *env, const char *addr, const char *host,
                                           const struct net_tls_factory *tls,
                                           const struct objstore_proxy *proxy);
/* No ask may be open. */
void objstore_http_destroy(struct objstore_http *h);
/* An error: nothing was begun, and on_end does not come. */
MUST_USE int objstore_http_send(struct objstore_http *h, struct objstore_http_request *req);
/* Fine when it has ended. */
void objstore_http_cancel(struct objstore_http_request *req);
void objstore_http_request_deinit(struct objstore_http_request *req);

/* "Sun, 20 Dec 2026 04:51:49 GMT" as seconds since the epoch; 0: something else. */
int64_t http_date_parse(struct slice text);

#endif
