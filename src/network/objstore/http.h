/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/http: requests to one server, one answer each, over connections that are kept.
 *
 * Ownership   struct object_ask is the caller's, and what it points to stays until on_end, or
 *             until object_http_cancel.  The answer is freed by object_ask_deinit.
 * Thread      main loop.  on_end is the last thing that happens to an ask.
 * Limits      answer_max, OBJECT_HTTP_*.  Time is the caller's.
 * Failure     err of on_end: no complete answer.  A connection that the server has closed while it
 *             was idle is replaced once, silently: so a request may arrive twice.
 */
#ifndef OBJSTORE_HTTP_H
#define OBJSTORE_HTTP_H

#include "base/rcbuf.h"
#include "net/http_client.h"
#include "objstore/proxy.h"

enum {
    OBJECT_HTTP_IDLE = 32,         /* connections kept, ... */
    OBJECT_HTTP_IDLE_MS = 15000,   /* ... for so long: then who stands between may have forgotten
                                    * them, and says nothing */
    OBJECT_PIECE_BYTES = 128 << 10 /* of a body, in a turn of the loop */
};

struct object_http;
struct object_http_conn;

struct object_ask {
    /* By the caller. */
    const char *method;
    const char *target;
    const struct h1_header *headers;
    size_t count;
    struct slice body;
    size_t answer_max;
    void (*on_end)(struct object_ask *a, int err);
    /* The answer. */
    int status;
    int64_t date_s;       /* the server's clock; 0: not told */
    char region[32];      /* x-amz-bucket-region */
    struct rcbuf *answer; /* NULL: without content */
    char why[128];        /* what TLS says to an error */
    /* Inside. */
    struct object_http_conn *conn;
    size_t sent;
};

/* addr: "host:port"; host: the header; tls: NULL for plain; all, and proxy, outlive it. */
struct object_http *object_http_create(struct env *env, const char *addr, const char *host,
                                       const struct net_tls_factory *tls,
                                       const struct object_proxy *proxy);
/* No ask may be open. */
void object_http_destroy(struct object_http *h);
/* An error: nothing was begun, and on_end does not come. */
MUST_USE int object_http_ask(struct object_http *h, struct object_ask *a);
/* Fine when it has ended. */
void object_http_cancel(struct object_ask *a);
void object_ask_deinit(struct object_ask *a);

/* "Sun, 20 Dec 2026 04:51:49 GMT" as seconds since the epoch; 0: something else. */
int64_t http_date_read(struct slice text);

#endif
