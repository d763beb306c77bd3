/* SPDX-License-Identifier: Apache-2.0
 *
 * Session that keeps a lease alive, as locks and elections require.
 *
 * Each renewal is a LeaseKeepAlive stream with one request and one response. The next renewal
 * starts a third of the TTL after the last response, and UNAVAILABLE and INTERNAL are retried after
 * CLIENT_SESSION_RETRY_MS. Any other error, or a TTL of 0, means that the lease is lost.
 * If no response arrives within the TTL, the lease counts as lost, even if the server still has it.
 *
 * Thread: the client's event loop. See client-api 3; cli.md 2.4 lease, lock, elect.
 */
#ifndef CLIENT_SESSION_H
#define CLIENT_SESSION_H

#include "client/client.h"

enum { CLIENT_SESSION_TTL_DEFAULT_S = 60, CLIENT_SESSION_RETRY_MS = 500 };

struct client_session;

struct client_session_options {
    struct client *client;
    struct env *env;
    int64_t lease;
    uint64_t first_timeout_ms; /* the lease counts as lost if the first response takes longer */
    /* Called after each renewal with the encoded LeaseKeepAliveResponse, whose TTL is above 0. May
     * be NULL. */
    void (*on_renewed)(void *arg, struct slice msg);
    /* Called at most once, when the lease is lost. */
    void (*on_lost)(void *arg);
    void *arg;
};

/* Starts renewing an existing lease. The caller owns the session. */
struct client_session *client_session_open(const struct client_session_options *opts);
/* Stops renewing and frees the session, without revoking the lease. Accepts NULL. */
void client_session_close(struct client_session *s);
/* Returns whether the lease has been lost. */
bool client_session_is_lost(const struct client_session *s);
/* Returns the lease ID. */
int64_t client_session_lease(const struct client_session *s);

#endif
