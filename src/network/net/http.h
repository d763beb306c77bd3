/* SPDX-License-Identifier: Apache-2.0
 *
 * net/http: the face for HTTP handlers (pages, JSON gateway, peer transport), over HTTP/1.1 and, on
 * TLS connections, HTTP/2 alike.
 *
 * Design      A handler is chosen by the longest matching path prefix.  on_request comes when the
 *             headers are in, on_body for every piece of the body, on_end when it is complete.  The
 *             answer may be given at any time from on_request on, at once or later:
 *
 *                 net_http_respond(req, 200, headers, n, body)                 whole
 *                 net_http_begin, net_http_write*, net_http_finish             streamed (chunked)
 *
 *             A handler with is_whole set gets only on_request, after the body is complete and in
 *             net_http_body().
 * Ownership   The request lives until the handler has finished the answer or on_gone was called;
 *             then it must not be touched.  Slices from it live as long.
 * Limits      LIMIT_HTTP1_HEADER_BYTES, LIMIT_HTTP1_BODY_BYTES (is_whole only), and
 *             LIMIT_CONN_OUT_BYTES before net_http_can_write says no.
 * Thread      net.
 * See         client-api 5.1, 6.
 */
#ifndef NET_HTTP_H
#define NET_HTTP_H

#include "base/buf.h"
#include "base/slice.h"

struct client_quota;
struct net_http_req;

struct net_http_header {
    const char *name; /* as written: "Content-Type" */
    struct slice value;
};

struct net_http_handler {
    /* "/metrics" matches itself; "/v3/" (with the slash) everything below; "/" everything. */
    const char *prefix;
    bool buffers_body;
    void (*on_request)(void *arg, struct net_http_req *req);
    void (*on_body)(void *arg, struct net_http_req *req, struct slice bytes); /* not whole */
    void (*on_end)(void *arg, struct net_http_req *req);                      /* not whole */
    /* The client has gone before the answer was finished; the last call.  May be NULL when the
     * handler always answers from inside its callbacks. */
    void (*on_disconnect)(void *arg, struct net_http_req *req);
    void (*on_writable)(void *arg, struct net_http_req *req);
    void *arg;
};

struct slice net_http_method(const struct net_http_req *req); /* "GET" */
/* Path without query, not decoded. */
struct slice net_http_path(const struct net_http_req *req);
/* Behind the '?', not decoded; empty when none. */
struct slice net_http_query(const struct net_http_req *req);
/* First value, name compared without case; data NULL when absent. */
struct slice net_http_header(const struct net_http_req *req, const char *name);
bool net_http_header_at(const struct net_http_req *req, size_t i, struct slice *out_name,
                        struct slice *out_value);
/* The whole body (is_whole handlers). */
struct slice net_http_body(const struct net_http_req *req);
const char *net_http_peer(const struct net_http_req *req);
/* Of the request's connection (http/client_quota.h). */
struct client_quota *net_http_quota(const struct net_http_req *req);
/* Declares that the handler now keeps `bytes` of memory for this request, replacing the previous figure.
 * The client is charged until the request is over. Returns false if the figure grew and the client is
 * over its share; the handler must then end the request. */
bool net_http_charge_memory(struct net_http_req *req, size_t bytes);
const char *net_http_peer_common_name(const struct net_http_req *req);
bool net_http_is_tls(const struct net_http_req *req);
/* Over TLS, with a certificate of the other end that was verified. */
bool net_http_is_verified(const struct net_http_req *req);
/* Returns whether a client's certificate would pass this listener too, so that verification alone does
 * not identify a member.  Only if net_http_is_verified. */
bool net_http_peer_may_be_client(const struct net_http_req *req);
/* Returns whether the caller's certificate is valid for the host of address ("host:port" or
 * "unix:/path").  Only if net_http_is_verified. */
bool net_http_peer_is_valid_for(const struct net_http_req *req, const char *address);
/* A place for the handler's own state. */
void net_http_set_user(struct net_http_req *req, void *user);
void *net_http_user(const struct net_http_req *req);

/* The whole answer; Content-Length is added.  To HEAD no body is sent.  The request is over. */
void net_http_respond(struct net_http_req *req, int status, const struct net_http_header *headers,
                      size_t count, struct slice body);
/* An answer in pieces; chunked unless a Content-Length header is among headers. */
void net_http_begin(struct net_http_req *req, int status, const struct net_http_header *headers,
                    size_t count);
void net_http_write(struct net_http_req *req, struct slice bytes); /* copied */
bool net_http_can_write(struct net_http_req *req);                 /* else on_writable follows */
void net_http_finish(struct net_http_req *req);
/* Ends the connection (HTTP/1) or the stream (HTTP/2) without finishing the answer. */
void net_http_abort(struct net_http_req *req);
/* The same, but what was written so far is sent (HTTP/1). */
void net_http_truncate(struct net_http_req *req);
/* Streamed bodies: stops on_body until resumed; the client's window closes. */
void net_http_body_pause(struct net_http_req *req);
void net_http_body_resume(struct net_http_req *req);
/* HTTP/1 only: answers 101 with these headers; from then on on_body gets raw bytes and
 * net_http_write sends raw bytes (websocket).  False: cannot (HTTP/2). */
bool net_http_upgrade(struct net_http_req *req, const struct net_http_header *headers,
                      size_t count);

/* Query parameter: first value of name, percent-decoded into out (cleared first); false when
 * absent. */
bool net_http_query_get(struct slice query, const char *name, struct buf *out);
/* Decodes the first parameter of *query and advances *query past it. Returns false at the end. */
bool net_http_query_next(struct slice *query, struct buf *out_name, struct buf *out_value);

#endif
