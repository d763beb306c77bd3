/* SPDX-License-Identifier: Apache-2.0
 *
 * The API for HTTP handlers (metrics, health, JSON gateway, peer transport), over HTTP/1.1 and,
 * with TLS, HTTP/2.
 *
 * The handler with the longest matching path prefix gets the request. on_request runs when the
 * headers have arrived, on_body for each part of the body, and on_end when it is complete. The
 * handler may respond at any time from on_request on:
 *
 *     net_http_respond(req, 200, headers, n, body)       complete response
 *     net_http_begin, net_http_write*, net_http_finish   streamed response
 *
 * A handler with buffers_body gets only on_request, once the whole body is available from
 * net_http_body. A body above the limit gets 413, and one over the client's quota gets 429, without
 * on_request. A path without a handler gets 404.
 *
 * Ownership: the request and its slices are valid until the response is finished or on_disconnect
 * has returned.
 * Limits: LIMIT_HTTP1_HEADER_BYTES; LIMIT_HTTP1_BODY_BYTES for buffered bodies.
 * Thread: main.
 * See client-api 5.1, 6.
 */
#ifndef NET_HTTP_H
#define NET_HTTP_H

#include "base/buf.h"
#include "base/slice.h"

struct client_quota;
struct net_http_req;

struct net_http_header {
    const char *name; /* as sent: "Content-Type" */
    struct slice value;
};

struct net_http_handler {
    /* "/metrics" matches exactly. With a trailing slash, as in "/v3/" or "/", it matches all paths
     * below. */
    const char *prefix;
    bool buffers_body;
    void (*on_request)(void *arg, struct net_http_req *req);
    /* unless buffers_body */
    void (*on_body)(void *arg, struct net_http_req *req, struct slice bytes);
    void (*on_end)(void *arg, struct net_http_req *req); /* unless buffers_body */
    /* The client disconnected before the response was finished. This is the final callback. With
     * buffers_body it can come without on_request. May be NULL if the handler always responds
     * inside its callbacks. */
    void (*on_disconnect)(void *arg, struct net_http_req *req);
    /* The output has drained after net_http_can_write returned false. May be NULL. */
    void (*on_writable)(void *arg, struct net_http_req *req);
    void *arg;
};

/* Returns the method, such as "GET". */
struct slice net_http_method(const struct net_http_req *req);
/* Returns the path without the query, not decoded. */
struct slice net_http_path(const struct net_http_req *req);
/* Returns the query without '?', not decoded. Empty if there is none. */
struct slice net_http_query(const struct net_http_req *req);
/* Returns the first value of a header, matched case-insensitively. `data` is NULL if it is
 * absent. */
struct slice net_http_header(const struct net_http_req *req, const char *name);
/* Returns whether any header `name` has `token` in its comma-separated list, ignoring case. */
bool net_http_header_has_token(const struct net_http_req *req, const char *name, const char *token);
/* Gets header number `i`. Returns false if there is none. */
bool net_http_header_at(const struct net_http_req *req, size_t i, struct slice *out_name,
                        struct slice *out_value);
/* Returns the complete body, for handlers with buffers_body. */
struct slice net_http_body(const struct net_http_req *req);
/* Returns the client's address. */
const char *net_http_peer(const struct net_http_req *req);
/* Returns true if the rejection of this request may be logged now. Such lines are rate-limited per
 * remote host. */
bool net_http_may_log_rejection(const struct net_http_req *req);
/* Returns the quota of the request's connection (http/client_quota.h). */
struct client_quota *net_http_quota(const struct net_http_req *req);
/* Declares that the handler now keeps `bytes` of memory for this request, replacing the previous
 * figure. The client is charged until the request ends. Returns false if the figure grew and the
 * client is over its quota; the handler must then end the request. */
bool net_http_charge_memory(struct net_http_req *req, size_t bytes);
/* Returns the common name of the verified client certificate, or "". */
const char *net_http_peer_common_name(const struct net_http_req *req);
/* Returns whether the connection uses TLS. */
bool net_http_is_tls(const struct net_http_req *req);
/* Returns whether the client presented a certificate that was verified. */
bool net_http_is_verified(const struct net_http_req *req);
/* Returns whether the request has an Origin header other than the origin of its own URL. */
bool net_http_is_cross_origin(const struct net_http_req *req);
/* Like net_http_is_cross_origin, but false for an origin that the listener trusts. The server
 * rejects such a request with 403 if it has a client certificate. */
bool net_http_is_cross_site(const struct net_http_req *req);
/* Returns whether a client's certificate would also pass this listener, so that verification alone
 * does not identify a member. Requires net_http_is_verified. */
bool net_http_peer_may_be_client(const struct net_http_req *req);
/* Returns whether the peer's certificate is valid for the host of `address` ("host:port" or
 * "unix:/path"). Requires net_http_is_verified. */
bool net_http_peer_is_valid_for(const struct net_http_req *req, const char *address);
/* Attaches the handler's own state to the request. */
void net_http_set_user(struct net_http_req *req, void *user);
/* Returns the pointer set by net_http_set_user, or NULL. */
void *net_http_user(const struct net_http_req *req);

/* Sends a complete response and ends the request. Copies the body, which is omitted for HEAD, and
 * adds Content-Length and Date. Requires fewer than 48 headers, including the listener's extra
 * headers. Over HTTP/1.1, the handler of a pipelined request may run before this returns. A body
 * above 8 KiB that exceeds the client's share of unread responses is replaced by status 429. */
void net_http_respond(struct net_http_req *req, int status, const struct net_http_header *headers,
                      size_t count, struct slice body);
/* Starts a streamed response. Over HTTP/1.1 it is chunked unless `headers` include
 * Content-Length. */
void net_http_begin(struct net_http_req *req, int status, const struct net_http_header *headers,
                    size_t count);
/* Queues a copy of response body bytes. */
void net_http_write(struct net_http_req *req, struct slice bytes);
/* Returns false if LIMIT_CONN_OUT_BYTES are queued, or less while response memory is scarce. on_writable then follows. */
bool net_http_can_write(struct net_http_req *req);
/* See net_transport_has_progressed. */
bool net_http_has_progressed(struct net_http_req *req);
/* Ends a streamed response and the request. Like net_http_respond, it may run the handler of a
 * pipelined request. */
void net_http_finish(struct net_http_req *req);
/* Ends the request by closing the connection (HTTP/1) or resetting the stream (HTTP/2). */
void net_http_abort(struct net_http_req *req);
/* Like net_http_abort for a started response, but HTTP/1 first sends the queued output. */
void net_http_truncate(struct net_http_req *req);
/* Applies backpressure to a streamed request body. HTTP/1 stops on_body. HTTP/2 stops replenishing
 * the window, so data within it is still delivered. */
void net_http_body_pause(struct net_http_req *req);
/* Reverses net_http_body_pause. Over HTTP/1.1, on_body and on_end may run before this returns. */
void net_http_body_resume(struct net_http_req *req);
/* Responds with 101 and these headers, for WebSocket. on_body and net_http_write then carry raw
 * bytes, and on_end does not mark the end of them. Returns false on HTTP/2. */
bool net_http_upgrade(struct net_http_req *req, const struct net_http_header *headers,
                      size_t count);

/* Decodes the first parameter of *query and advances *query past it. Skips parameters with a
 * semicolon or an invalid escape, as Go does. Returns false at the end. */
bool net_http_query_next(struct slice *query, struct buf *out_name, struct buf *out_value);

#endif
