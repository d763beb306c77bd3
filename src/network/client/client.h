/* SPDX-License-Identifier: Apache-2.0
 *
 * Asynchronous gRPC client for a cluster, with failover between endpoints.
 *
 * The client has one channel per endpoint and connects all of them at the first call. A call waits
 * until a channel is up, and channels are used round-robin.
 *
 * A read that fails with UNAVAILABLE is retried on the next endpoint. A write is retried only if it
 * was never sent, or was rejected before it was proposed: by a learner, by a member that has
 * stopped serving, or because of a stale auth revision or token (client-api 4.7). A call backs off
 * after each round over a majority of the endpoints.
 *
 *     start -> waiting -> running -> done
 *                ^---- backoff <-'          the deadline ends a call in any state
 *
 * Invariants:
 * - I1 on_done is called exactly once per call, unless client_destroy drops the call.
 * - I2 A write is retried only after a status with is_sent false, or one that guarantees that it
 *   was not applied.
 * - I3 A stream is never retried after its first message.
 *
 * The client owns its calls and channels. A call is freed when its on_done returns. Every failure
 * of a call, including lack of memory for a response, is reported as a status.
 *
 * Thread: the event loop of `env`. See client-api 4.7, cli.md 2.7; test/unit/client/client_test.c.
 */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include "base/buf.h"
#include "base/err.h"
#include "env/env.h"
#include "grpc/client.h"
#include "net/tls.h"

enum {
    CLIENT_ENDPOINTS_MAX = 1024,
    CLIENT_ATTEMPTS_MAX = 100,
    CLIENT_LOGINS_MAX = 5, /* per call; another member may not know a new token yet */
    CLIENT_BACKOFF_MS = 25,
    CLIENT_RECONNECT_MS = 100, /* initial reconnect delay; doubles up to the maximum */
    CLIENT_RECONNECT_MAX_MS = 3000,
    CLIENT_SEND_BYTES_DEFAULT = 2 << 20,
    CLIENT_PING_MIN_MS = 10000,
};
/* A timeout that has already expired: the call fails without being sent. */
#define CLIENT_TIMEOUT_EXPIRED UINT64_MAX

struct client;
struct client_call;

struct client_conf {
    struct env *env;
    const struct slice *endpoints; /* in the syntax of endpoint.h */
    size_t endpoint_count;
    uint64_t connect_timeout_ms; /* per attempt; 0 means 5 s */
    /* raised to at least CLIENT_PING_MIN_MS; 0 disables keepalive pings */
    uint64_t ping_interval_ms;
    uint64_t ping_timeout_ms;
    bool ping_without_stream;
    size_t send_bytes_max;  /* 0 means CLIENT_SEND_BYTES_DEFAULT */
    size_t recv_bytes_max;  /* 0 means 2^31-1 */
    const char *user_agent; /* NULL selects the default */
    /* If no endpoint has ever been reached, calls fail with UNAVAILABLE at the first connection
     * failure this long after the first call. With 0 they wait until their deadline. */
    uint64_t fail_fast_ms;
    /* TLS for all endpoints, or NULL for plain text. Must outlive the client. */
    const struct net_tls_factory *tls;
};

struct client_status {
    enum grpc_code code;
    struct slice text; /* valid only during the callback */
    bool is_deadline;  /* the client's own timeout expired */
};

struct client_call_options {
    const char *method; /* such as "/etcdserverpb.KV/Range"; must outlive the call */
    struct slice body;
    bool is_read;          /* read-only or idempotent, so safe to retry */
    bool is_stream;        /* the server may send several messages */
    bool is_client_stream; /* more messages may be sent with client_call_send */
    /* the server ends the stream when it has no leader (WithRequireLeader) */
    bool requires_leader;
    bool no_wait;        /* fail with UNAVAILABLE instead of waiting for an endpoint or retrying */
    uint64_t timeout_ms; /* 0 means no timeout; see also CLIENT_TIMEOUT_EXPIRED */
    /* Replaces the metadata that the client adds by default (API version, token). Borrowed until
     * on_done. */
    const struct grpc_metadata *metadata;
    size_t metadata_count;
    /* Called for each response message. `msg` is valid only during the call. */
    void (*on_message)(void *arg, struct slice msg);
    /* Called whenever more of an incomplete response message of `message_bytes` has arrived. It may
     * cancel the call. May be NULL. */
    void (*on_partial)(void *arg, size_t message_bytes);
    /* Called when the connection has accepted all sent data. The call is never retried afterward,
     * so that later messages cannot be lost silently. May be NULL. */
    void (*on_writable)(void *arg);
    void (*on_done)(void *arg, const struct client_status *status);
    void *arg;
};

/* Creates a client without connecting. Returns ERR_INVALID if there is no endpoint, or too many, or
 * an invalid one. Returns ERR_UNSUPPORTED if an endpoint requires TLS and conf->tls is NULL. */
MUST_USE int client_create(const struct client_conf *conf, struct client **out);
/* Frees the client and drops in-flight calls without on_done. Must not be called from one of its
 * callbacks. */
void client_destroy(struct client *c);
/* Returns whether no call is in flight. */
bool client_is_idle(const struct client *c);

/* Starts a call with a copy of opts->body. on_done is never called before this returns. Returns
 * NULL when out of memory. */
struct client_call *client_call_start(struct client *c, const struct client_call_options *opts);
/* Cancels a call. on_done is called with CANCELLED before this returns. */
void client_call_cancel(struct client_call *call);
/* Sends another message on a call with is_client_stream. Returns false, and sends nothing, if the
 * call is not on a connection. If the call is retried, only its initial `body` is sent again. */
MUST_USE bool client_call_send(struct client_call *call, struct slice msg);
/* Ends the sending side of a call with is_client_stream. */
void client_call_half_close(struct client_call *call);
/* Returns the number of sent bytes that the connection has not accepted yet. */
size_t client_call_queued(const struct client_call *call);
/* Pauses the delivery of messages. The stream's flow control window then applies backpressure to
 * the server. */
void client_call_pause(struct client_call *call);
/* Resumes the delivery of messages. */
void client_call_resume(struct client_call *call);

/* Sets the `token` metadata of all calls to a copy of `token`. NULL removes it. */
void client_token_set(struct client *c, const char *token);

/* Stores a copy of the credentials. When a call fails because its token has expired or the server
 * has restarted, the client authenticates again and retries the call. */
void client_credentials_set(struct client *c, const char *user, const char *password);
/* Authenticates again now. New calls wait for the new token. A client without a token, such as one
 * identified by its certificate, needs none. Returns false if the caller supplied the token, which
 * then cannot be renewed. */
bool client_token_renew(struct client *c);

/* The state of one endpoint. The strings are valid until the loop runs again. */
struct client_endpoint_state {
    const char *addr;    /* as in struct client_endpoint */
    const char *failure; /* reason for the last connection failure, or "" */
    int cause;           /* of that failure, as an ERR_* code; or 0 */
    struct slice reason; /* the innermost part of `failure`; may be empty */
    int timeout_err;     /* while it is connecting, names the stage (net_transport_timeout_err) */
    bool is_up;
    /* expiry of the server's certificate (Unix time); 0 if not connected or none */
    int64_t cert_expiry_s;
    const struct net_tls_factory *tls; /* client_conf.tls */
};
/* Returns the number of endpoints. */
size_t client_endpoint_count(const struct client *c);
/* Returns the state of endpoint `i`, in the order of the configuration. */
struct client_endpoint_state client_endpoint_at(const struct client *c, size_t i);

/* Returns the reason for the last connection failure on any endpoint, such as `connection error:
 * desc = "transport: ..."`, or "". */
const char *client_last_failure(const struct client *c);

/* Appends a status as etcd's client prints it: the bare message for etcd's own errors, "context
 * deadline exceeded" for timeouts, and otherwise "rpc error: code = Unavailable desc = ...". */
void client_status_text(const struct client_status *s, struct buf *out);
/* Returns Go's name of a gRPC code, such as "Unavailable". */
const char *client_code_name(enum grpc_code code);

#endif
