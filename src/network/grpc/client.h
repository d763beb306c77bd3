/* SPDX-License-Identifier: Apache-2.0
 *
 * gRPC client for one HTTP/2 connection, without sockets.
 *
 * The owner (net/channel.h) passes received bytes to grpc_client_recv and collects output with
 * grpc_client_send. The client owns its calls. Each call ends with exactly one on_done, after which
 * its pointer is invalid. Every failure of a call is reported there as a gRPC status.
 *
 * Thread: the event loop that owns the connection.
 * See client-api 4.7.
 */
#ifndef GRPC_CLIENT_H
#define GRPC_CLIENT_H

#include "base/err.h"
#include "env/env.h"
#include "http/output.h"
#include "base/pool.h"

enum { GRPC_CLIENT_STREAM_WINDOW = 1 << 20 }; /* bytes that a paused call may buffer */

struct grpc_client;
struct grpc_client_call;

struct grpc_status {
    enum grpc_code code;
    struct slice message; /* percent-decoded; valid until the callback returns */
    /* False if the request was never written, or the server rejected it unprocessed (GOAWAY,
     * REFUSED_STREAM). A retry is then safe. */
    bool is_sent;
};

struct grpc_metadata {
    struct slice name; /* lower case */
    struct slice value;
};

/* Callbacks of a call. Only on_done is required. */
struct grpc_client_call_ops {
    void (*on_message)(void *arg, struct grpc_client_call *call, struct slice msg);
    /* The call's send queue has drained. */
    void (*on_writable)(void *arg, struct grpc_client_call *call);
    void (*on_done)(void *arg, struct grpc_client_call *call, const struct grpc_status *status);
    /* More of an incomplete message of `message_bytes` has arrived. May cancel the call. */
    void (*on_partial)(void *arg, struct grpc_client_call *call, size_t message_bytes);
};

struct grpc_client_call_options {
    const char *path; /* "/etcdserverpb.KV/Put" */
    const struct grpc_metadata *metadata;
    size_t metadata_count; /* at most 56; "-bin" values are base64-encoded when sent */
    uint64_t timeout_ms;   /* 0: none; sent as grpc-timeout and enforced locally */
    const struct grpc_client_call_ops *ops;
    void *arg;
};

struct grpc_client_options {
    const char *authority;     /* copied */
    const char *user_agent;    /* copied; NULL: "cairn/VERSION" */
    bool is_tls;               /* :scheme https */
    size_t recv_bytes_max;     /* per message; 0: 2^31-1, as in etcd's client */
    size_t send_bytes_max;     /* per message; 0: 2^31-1 (etcd's client uses 2 MiB) */
    uint64_t ping_interval_ms; /* 0: no keepalive pings; use at least 10 s */
    uint64_t ping_timeout_ms;
    bool ping_without_stream;
    uint32_t used_stream_ids; /* see struct h2_options */
};

/* Starts a call. Never returns NULL: a failure is reported later through on_done. The request is
 * sent without waiting for the server's SETTINGS, as HTTP/2 allows. */
struct grpc_client_call *grpc_client_start(struct grpc_client *c,
                                           const struct grpc_client_call_options *opts);
/* Starts a unary or server-streaming call, sends a copy of `msg` and half-closes. */
struct grpc_client_call *grpc_client_request(struct grpc_client *c,
                                             const struct grpc_client_call_options *opts,
                                             struct slice msg);
/* Queues a copy of `msg`. A message above send_bytes_max fails the call with RESOURCE_EXHAUSTED,
 * from a timer. Must not follow a half-close. */
void grpc_client_call_send(struct grpc_client_call *call, struct slice msg);
/* Ends the request stream after the queued messages. */
void grpc_client_call_half_close(struct grpc_client_call *call);
/* Cancels the call. on_done runs with CANCELLED "context canceled" before this returns. */
void grpc_client_call_cancel(struct grpc_client_call *call);
/* Returns the bytes that are queued and not yet passed to the connection. */
size_t grpc_client_call_queued(const struct grpc_client_call *call);
/* Stops on_message. Input is buffered until the stream window is exhausted. */
void grpc_client_call_pause(struct grpc_client_call *call);
/* Resumes on_message. Buffered messages and on_done may be delivered before this returns. */
void grpc_client_call_unpause(struct grpc_client_call *call);

/* ---- for the net layer ---- */

struct grpc_client_ops {
    void (*on_want_write)(void *arg);
    /* The server sent GOAWAY, or grpc_client_start has taken the last stream ID.
     * New calls need a new connection. */
    void (*on_goaway)(void *arg, uint32_t code, struct slice debug);
};

/* Creates a client. `pool` and `ops` must outlive it. Returns 0 or ERR_NOMEM. */
int grpc_client_create(struct env *env, struct pool *pool, const struct grpc_client_options *opts,
                       const struct grpc_client_ops *ops, void *arg, struct grpc_client **out);
/* Ends every call with UNAVAILABLE and `text`, then frees the client. Must not be called from a
 * callback. `c` may be NULL. */
void grpc_client_destroy(struct grpc_client *c, const char *text);
/* Processes bytes from the server. Returns the errors of h2_session_recv. */
MUST_USE int grpc_client_recv(struct grpc_client *c, struct slice bytes);
/* Appends about `max` bytes of output at most to `out`, then runs pending on_writable callbacks. */
MUST_USE int grpc_client_send(struct grpc_client *c, struct http_out *out, size_t max);
/* Returns whether the session has ended and the connection can be closed. */
bool grpc_client_is_done(const struct grpc_client *c);
/* Returns false after on_goaway. */
bool grpc_client_can_start(const struct grpc_client *c);
/* Runs keepalive. Returns the monotonic time in ms for the next call, or 0 if a ping has timed
 * out. */
uint64_t grpc_client_tick(struct grpc_client *c, uint64_t now_ms);

#endif
