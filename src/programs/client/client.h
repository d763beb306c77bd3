/* SPDX-License-Identifier: Apache-2.0
 *
 * client/client: calls to a cluster through whichever of its endpoints works.
 *
 * Problem     One of the endpoints is dead, another closes its connection in the middle: a read
 *             must find its way within its time limit, a write must never be sent twice.
 * Design      One channel an endpoint, all connected at the first call.  A call waits until a
 *             channel is up, then takes the next one in turn.  A read that ends with UNAVAILABLE
 *             is tried again on the next endpoint; a write only if it never left this machine, or
 *             was refused for now: by a learner, by a member that has stopped serving, or because
 *             users changed while the name in our certificate was looked up (client-api 4.7).
 *             After each round over a majority of endpoints there is a pause.
 *
 *                 start -> waiting -> running -> done
 *                            ^----- pause <-'          deadline ends a call in any state
 *
 * Invariants  I1  a call gets on_done exactly once.
 *             I2  a write is started on a channel again only after a status with is_sent false, or
 *                 one that says that nothing was done.
 *             I3  after the first message of a stream nothing is tried again.
 * Ownership   The client owns calls and channels.  Method texts are constants; bodies are copied.
 * Thread      the loop of env.
 * Limits      CLIENT_* below.
 * Failure     every failure is a status; memory for replies is refused, never aborted on.
 * See         client-api 4.7, cli.md 2.7; test/unit/client/client_test.c.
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
    CLIENT_LOGINS_MAX = 5, /* of one call: another member may not know a new token yet */
    CLIENT_BACKOFF_MS = 25,
    CLIENT_RECONNECT_MS = 100, /* first pause before a new connection, then doubled ... */
    CLIENT_RECONNECT_MAX_MS = 3000,
    CLIENT_SEND_BYTES_DEFAULT = 2 << 20,
    CLIENT_PING_MIN_MS = 10000,
};
/* A time limit that is over before the call begins: nothing is sent. */
#define CLIENT_TIMEOUT_EXPIRED UINT64_MAX

struct client;
struct client_call;

struct client_conf {
    struct env *env;
    const struct slice *endpoints; /* as users write them */
    size_t endpoint_count;
    uint64_t connect_timeout_ms; /* of one try; 0: 5 s */
    uint64_t ping_interval_ms;   /* values below CLIENT_PING_MIN_MS act as that; 0: none */
    uint64_t ping_timeout_ms;
    bool ping_without_stream;
    size_t send_bytes_max;  /* 0: CLIENT_SEND_BYTES_DEFAULT */
    size_t recv_bytes_max;  /* 0: 2^31-1 */
    const char *user_agent; /* NULL: default */
    /* When no endpoint was ever reached, calls end with UNAVAILABLE at the first failure that comes
     * so much later than the first call; 0: they wait for one as long as they may. */
    uint64_t fail_fast_ms;
    /* All endpoints speak TLS; NULL: none does.  Stays alive as long as the client. */
    const struct net_tls_factory *tls;
};

struct client_status {
    enum grpc_code code;
    struct slice text; /* lives until the callback returns */
    bool is_deadline;  /* our own time limit */
};

struct client_call_options {
    const char *method; /* "/etcdserverpb.KV/Range" */
    struct slice body;
    bool is_read;          /* or does no harm twice: may be tried again */
    bool is_stream;        /* several messages may come */
    bool is_client_stream; /* more of ours may follow: client_call_send */
    bool requires_leader;  /* the server ends the stream when it has no leader */
    bool no_wait;        /* UNAVAILABLE when no endpoint can be reached, or goes: not tried again */
    uint64_t timeout_ms; /* 0: none; or CLIENT_TIMEOUT_EXPIRED */
    /* Sent instead of what the client adds by itself (version, token); borrowed until on_done. */
    const struct grpc_metadata *metadata;
    size_t metadata_count;
    /* msg is borrowed. */
    void (*on_message)(void *arg, struct slice msg);
    /* The connection has taken all that was sent.  From then on the call is never tried again, so
     * that nothing sent later is lost unseen.  May be NULL. */
    void (*on_writable)(void *arg);
    void (*on_done)(void *arg, const struct client_status *status);
    void *arg;
};

/* ERR_INVALID: no endpoint, or one that cannot be understood; ERR_UNSUPPORTED: one that needs TLS
 * while conf.tls is NULL. */
MUST_USE int client_create(const struct client_conf *conf, struct client **out);
/* Calls under way end without on_done.  Not from inside a callback. */
void client_destroy(struct client *c);
/* No call is under way. */
bool client_is_idle(const struct client *c);

/* on_done comes later, never from inside this call.  NULL when memory ends. */
struct client_call *client_call_start(struct client *c, const struct client_call_options *opts);
/* on_done (CANCELLED) comes before this returns. */
void client_call_cancel(struct client_call *call);
/* One more message of a call with is_open.  False: it is not on a connection now, nothing was sent.
 * What was sent before the first answer is gone when the call is tried again: body alone is not. */
MUST_USE bool client_call_send(struct client_call *call, struct slice msg);
/* Of a call with is_open: nothing more is sent. */
void client_call_half_close(struct client_call *call);
/* Bytes sent that the connection has not taken. */
size_t client_call_queued(const struct client_call *call);
/* Stops and goes on taking messages: the server is held back by the stream's window. */
void client_call_pause(struct client_call *call);
void client_call_resume(struct client_call *call);

/* Sent with every call as metadata `token`; NULL: none. */
void client_token_set(struct client *c, const char *token);

/* Who to log in as when a call ends because its token is not known any more (it ran out, or the
 * server has started anew): then there is a new token, and the call is made again. */
void client_credentials_set(struct client *c, const char *user, const char *password);
/* The same at once: calls that start from here on wait for the new token.  Who has no token (his
 * certificate names him) needs none.  False: the token was set from outside and stays. */
bool client_token_renew(struct client *c);

/* What is known of one endpoint; texts live until the loop runs again. */
struct client_endpoint_state {
    const char *addr;    /* as in struct client_endpoint */
    const char *failure; /* why its newest connection failed; "" when none did */
    bool is_up;
    int64_t cert_expiry_s; /* of the server; 0: it is not up, or has shown none */
};
size_t client_endpoint_count(const struct client *c);
struct client_endpoint_state client_endpoint_at(const struct client *c, size_t i);

/* Why the newest connection failed: `connection error: desc = "transport: ..."`; "" when none did.
 */
const char *client_last_failure(const struct client *c);

/* As the official client prints it: etcd's own errors by their text alone, "context deadline
 * exceeded", anything else as "rpc error: code = Unavailable desc = ...". */
void client_status_text(const struct client_status *s, struct buf *out);
/* "Unavailable" */
const char *client_code_name(enum grpc_code code);

#endif
