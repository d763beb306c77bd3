/* SPDX-License-Identifier: Apache-2.0
 *
 * The gRPC server and its connections, as used by the net module. Services use grpc.h.
 *
 * A grpc_conn has no socket. Its owner passes received bytes to grpc_conn_recv and collects output
 * with grpc_conn_send. The server owns the routing table and all calls. Every connection must be
 * destroyed before the server.
 *
 * Thread: main.
 * See client-api 4.2-4.6.
 */
#ifndef GRPC_SERVER_H
#define GRPC_SERVER_H

#include "env/env.h"
#include "grpc/grpc.h"
#include "http/h2.h"
#include "http/output.h"
#include "base/pool.h"

struct grpc_conn;
struct grpc_error;

struct grpc_server_options {
    size_t recv_bytes_max; /* per message; 0: default request size plus overhead (2097152) */
    uint32_t max_concurrent_streams; /* 0: no limit is announced on plaintext connections */
    uint64_t ping_min_interval_ms;   /* 0: 5000 (--grpc-keepalive-min-time) */
    uint64_t ping_interval_ms;       /* 0: 2 h (--grpc-keepalive-interval) */
    uint64_t ping_timeout_ms;        /* 0: 20 s (--grpc-keepalive-timeout) */
    size_t response_bytes_max;       /* 0: LIMIT_RESPONSE_BUFFER_BYTES */
    /* Called when a call has finished, for logs and histograms. Not called for invalid headers, an
     * unknown method, or a remote unary call whose message never arrived. May be NULL. */
    void (*on_handled)(void *arg, struct grpc_call *call, enum grpc_code code,
                       uint64_t duration_ns);
    /* Called for each message of a streaming call, when it is sent or after the service has
     * processed it. In the latter case the summary's busy_ns is the processing time. May be
     * NULL. */
    void (*on_streamed)(void *arg, struct grpc_call *call, bool is_sent, uint64_t len);
    void *arg;
    /* Admission hook, called before the service sees a call. For a unary call `msg` is the request.
     * Other calls are admitted after their headers, with SLICE_NULL. To reject, call grpc_call_fail
     * and return false. May be NULL. */
    bool (*admit)(void *arg, struct grpc_call *call, struct slice msg);
    void *admit_arg;
    /* Sets the error for an unregistered method, for a server that is not serving yet. NULL:
     * UNIMPLEMENTED, as in etcd. */
    void (*unknown_method_error)(void *arg, struct grpc_error *e);
    void *unknown_method_arg;
};

/* Creates a server without methods. Copies `opts`. */
struct grpc_server *grpc_server_create(struct env *env, const struct grpc_server_options *opts);
/* Frees the server, which may be NULL. All connections must have been destroyed. */
void grpc_server_destroy(struct grpc_server *s);

/* Callbacks from a connection to its owner. */
struct grpc_conn_ops {
    /* There is output for grpc_conn_send. Not repeated until that function has run. */
    void (*on_want_write)(void *arg);
    /* A non-gRPC request has arrived on a mixed connection. Install new callbacks with
     * h2_stream_set_ops. The headers are then replayed to their on_header and on_headers_end. */
    void (*on_http_request)(void *arg, struct h2_stream *stream);
    /* Returns whether a call with this Origin header may proceed. If not, it fails with
     * PERMISSION_DENIED. NULL allows all. */
    bool (*is_origin_allowed)(void *arg, struct slice origin, struct slice authority);
};

struct grpc_conn_options {
    bool is_mixed;              /* TLS port: also serves plain HTTP requests; no ping policy */
    bool is_http_only;          /* serves no gRPC */
    bool is_grpc_only;          /* plaintext: serves not even a health check over HTTP */
    const char *peer;           /* copied */
    const char *common_name;    /* copied; NULL without TLS */
    struct client_quota *quota; /* outlives the connection; NULL: no quota */
};

/* Creates the server side of an HTTP/2 connection. Returns 0 or ERR_NOMEM. */
int grpc_conn_create(struct grpc_server *s, const struct grpc_conn_options *opts,
                     const struct grpc_conn_ops *ops, void *arg, struct grpc_conn **out);
/* Cancels all calls and frees the connection, which may be NULL. Must not be called from a
 * callback. */
void grpc_conn_destroy(struct grpc_conn *c);
/* Cancels at most `max` calls, to spread teardown over loop iterations. Returns true if none
 * remain. Only this function and grpc_conn_destroy may follow. */
bool grpc_conn_cancel_calls(struct grpc_conn *c, size_t max);
/* Processes bytes from the client. After an error (see h2_session_recv), write the remaining output
 * (GOAWAY) and close the connection. */
MUST_USE int grpc_conn_recv(struct grpc_conn *c, struct slice bytes);
/* Returns whether grpc_conn_recv exceeded LIMIT_LOOP_ITERATION_MS and left input unprocessed. Stop
 * reading the socket, and call grpc_conn_resume in later loop iterations until this is false. */
bool grpc_conn_has_pending_input(const struct grpc_conn *c);
/* Processes pending input. Errors are those of grpc_conn_recv. */
MUST_USE int grpc_conn_resume(struct grpc_conn *c);
/* Appends about `max` bytes of output at most to `out`, then runs pending on_writable callbacks.
 * Call again when the socket has drained. */
MUST_USE int grpc_conn_send(struct grpc_conn *c, struct http_out *out, size_t max);
/* Returns whether the session has ended and the connection can be closed. */
bool grpc_conn_is_done(const struct grpc_conn *c);
/* Returns whether the client wants to connect to a withdrawn server, as grpc/client.h does. */
bool grpc_conn_accepts_withdrawn(const struct grpc_conn *c);
/* Returns the number of open streams. */
size_t grpc_conn_stream_count(const struct grpc_conn *c);
/* Returns the monotonic start time of the latest call, or 0 if there was none. */
uint64_t grpc_conn_last_call_ms(const struct grpc_conn *c);
/* Returns the bytes of frames other than DATA that wait for grpc_conn_send. */
size_t grpc_conn_control_bytes(const struct grpc_conn *c);
/* Accounts for work that the owner did for a stream inside grpc_conn_recv. Once the time budget is
 * used up, the remaining input waits for the next loop iteration. `label` is a static string for
 * the log. */
void grpc_conn_account_time(struct grpc_conn *c, const char *label);
/* Runs keepalive. Returns the monotonic time in ms for the next call, or 0 if a ping has timed out
 * and the connection must be closed. */
uint64_t grpc_conn_tick(struct grpc_conn *c, uint64_t now_ms);
/* Starts a graceful shutdown: sends GOAWAY(2^31-1, "graceful_stop") and a ping. The ping's
 * acknowledgment triggers a final GOAWAY with the last stream ID. */
void grpc_conn_drain(struct grpc_conn *c);
/* Returns whether the final GOAWAY has been submitted. */
bool grpc_conn_is_drained(const struct grpc_conn *c);
/* Submits the final GOAWAY without waiting for the acknowledgment. */
void grpc_conn_drain_end(struct grpc_conn *c);

#endif
