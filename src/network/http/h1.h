/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP/1.1 server and client sessions (RFC 9112), without sockets.
 *
 * The owner passes received bytes to *_recv. To write, it calls *_send, writes the bytes, and calls
 * *_sent. A session handles one message at a time. The server buffers pipelined requests until the
 * current response is finished. Bodies are streamed, so the receiver must bound what it keeps.
 *
 * Ownership: on the server, a struct h1_head and its slices are valid until the request is complete
 * and the response is finished. On the client, they are no longer valid when on_end is called.
 * Errors: the server responds to a malformed request with 400, or 431 above
 * LIMIT_HTTP1_HEADER_BYTES, and then closes.
 * Thread: the event loop that owns the connection.
 * See client-api 4.1, 6.
 */
#ifndef HTTP_H1_H
#define HTTP_H1_H

#include "base/buf.h"
#include "http/output.h"

struct h1_server;
struct h1_client;

enum {
    /* unread request body that is drained before closing, as in Go */
    H1_DISCARD_BYTES = 256 << 10,
    H1_BACKLOG_BYTES = 64 << 10,      /* buffered input at which reading stops */
    H1_PIPELINE_OUT_BYTES = 16 << 10, /* unsent output at which the next pipelined request waits */
};

struct h1_header {
    struct slice name;
    struct slice value;
};

/* The start line and headers of a message. */
struct h1_head {
    struct slice method; /* requests */
    struct slice target;
    int status; /* responses */
    const struct h1_header *headers;
    size_t count;
};

/* Returns the first value of a header, matched case-insensitively. `data` is NULL if it is
 * absent. */
struct slice h1_head_get(const struct h1_head *h, const char *name);
/* Returns whether a comma-separated header contains `token`, ignoring case. */
bool h1_head_has_token(const struct h1_head *h, const char *name, const char *token);
/* Returns the reason phrase, such as "Not Found", or "status code" for an unknown status. */
const char *h1_status_text(int status);

/* ---- server ---- */

struct h1_server_ops {
    void (*on_request)(void *arg, const struct h1_head *head);
    /* Delivers body bytes, or raw bytes after h1_server_upgrade. Not called once the response is
     * finished. */
    void (*on_body)(void *arg, struct slice bytes);
    /* The request is complete. Not called if the response is already finished. */
    void (*on_end)(void *arg);
    /* There is output to send. May be called repeatedly. */
    void (*on_want_write)(void *arg);
};

/* Creates a server session. `ops` must outlive it. */
struct h1_server *h1_server_create(const struct h1_server_ops *ops, void *arg);
/* Frees the session, which may be NULL. Must not be called from a callback. */
void h1_server_destroy(struct h1_server *s);
/* Processes received bytes. Never fails: a malformed request gets an error response. */
void h1_server_recv(struct h1_server *s, struct slice bytes);
/* Returns false if the session is done or H1_BACKLOG_BYTES are buffered. Until then, keep reading
 * during a response, so that a disconnect is noticed. */
bool h1_server_wants_read(const struct h1_server *s);
/* Appends the queued output to `out` by reference. Call h1_server_sent after writing it, before
 * adding output. */
void h1_server_send(struct h1_server *s, struct http_out *out);
/* Releases the output lent by h1_server_send. May start the next pipelined request. */
void h1_server_sent(struct h1_server *s);
/* Returns the bytes of queued output. */
size_t h1_server_queued(const struct h1_server *s);
/* Returns the memory held for the current request's head and for input that is not parsed yet. */
size_t h1_server_input_bytes(const struct h1_server *s);
/* Returns whether the connection must be closed once the output is written. */
bool h1_server_is_done(const struct h1_server *s);
/* Returns whether no part of a new request has arrived since the last response. */
bool h1_server_is_idle(const struct h1_server *s);
/* Returns whether a request is incomplete and the session is ready for more of it. */
bool h1_server_is_receiving(const struct h1_server *s);
/* Starts a graceful shutdown. The next response has "Connection: close", and an idle session is
 * done at once. */
void h1_server_drain(struct h1_server *s);

/* Starts a streamed response, to be continued with h1_server_write and h1_server_finish. Without a
 * Content-Length header the body is chunked, or delimited by closing for HTTP/1.0. The body is
 * dropped for HEAD, 204 and 304. */
void h1_server_begin(struct h1_server *s, int status, const struct h1_header *headers,
                     size_t count);
/* Queues a copy of response body bytes. */
void h1_server_write(struct h1_server *s, struct slice bytes);
/* Ends the response. May start the next pipelined request. */
void h1_server_finish(struct h1_server *s);
/* Sends a complete response and adds Content-Length, except for 204 and 304. May start the next
 * pipelined request. `count` must be below 64. */
void h1_server_respond(struct h1_server *s, int status, const struct h1_header *headers,
                       size_t count, struct slice body);
/* Responds with 101. The connection then carries raw bytes in both directions. */
void h1_server_upgrade(struct h1_server *s, const struct h1_header *headers, size_t count);
/* Ends the session and discards unsent output. */
void h1_server_abort(struct h1_server *s);
/* Ends the session after the queued output. A chunked response gets no final chunk. */
void h1_server_truncate(struct h1_server *s);
/* Stops on_body. Further input is buffered. */
void h1_server_body_pause(struct h1_server *s);
/* Resumes on_body. Buffered input may be delivered before this returns. */
void h1_server_body_resume(struct h1_server *s);

/* ---- client ---- */

struct h1_client_ops {
    void (*on_response)(void *arg, const struct h1_head *head);
    void (*on_body)(void *arg, struct slice bytes);
    /* The response is complete. The callback may start the next request unless
     * h1_client_is_done. */
    void (*on_end)(void *arg);
    void (*on_want_write)(void *arg);
};

enum { H1_BODY_CHUNKED = -1 };

/* Creates a client session. `ops` must outlive it. */
struct h1_client *h1_client_create(const struct h1_client_ops *ops, void *arg);
/* Frees the session, which may be NULL. Must not be called from a callback. */
void h1_client_destroy(struct h1_client *c);
/* Starts a request. `body_bytes` is the exact body length or H1_BODY_CHUNKED. The session must be
 * neither busy nor done. */
void h1_client_begin(struct h1_client *c, const char *method, const char *target, const char *host,
                     const struct h1_header *headers, size_t count, int64_t body_bytes);
/* Queues a copy of request body bytes. */
void h1_client_write(struct h1_client *c, struct slice bytes);
/* Ends the request body. */
void h1_client_finish(struct h1_client *c);
/* Processes received bytes. Returns 0, ERR_MALFORMED or ERR_TOO_LARGE (headers). An error ends the
 * session. */
MUST_USE int h1_client_recv(struct h1_client *c, struct slice bytes);
/* Reports that the server closed the connection, which completes a response without a length.
 * Returns ERR_TRUNCATED if a response is missing or incomplete. */
MUST_USE int h1_client_eof(struct h1_client *c);
/* Appends the queued output to `out` by reference. Call h1_client_sent after writing it. */
void h1_client_send(struct h1_client *c, struct http_out *out);
/* Releases the output lent by h1_client_send. */
void h1_client_sent(struct h1_client *c);
/* Returns the bytes of queued output. */
size_t h1_client_queued(const struct h1_client *c);
/* Returns whether a request is waiting for the end of its response. */
bool h1_client_is_busy(const struct h1_client *c);
/* Returns whether the connection cannot be reused, because it is closing or the server violated the
 * protocol. */
bool h1_client_is_done(const struct h1_client *c);

#endif
