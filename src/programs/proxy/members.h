/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/members: what `member list` says through a proxy: the proxies.
 *
 * Design      With --resolver-prefix each proxy keeps a key PREFIX/ADDRESS with a lease; the list
 *             is what stands there now.  Without, it is this proxy alone.  Whatever breaks the
 *             lease, it begins again after MEMBERS_RETRY_MS, with a client of its own, so that a
 *             change of endpoints does not end it.
 * Ownership   Texts are the caller's and outlive the struct.   Thread the loop of env.
 * Failure     registering is tried for ever; a list that cannot be read is the call's status.
 * See         cli.md 1.11; test/e2e/proxy_test.py.
 */
#ifndef PROXY_MEMBERS_H
#define PROXY_MEMBERS_H

#include "client/session.h"
#include "grpc/server.h"
#include "proxy/cluster.h"

enum { MEMBERS_RETRY_MS = 1000, MEMBERS_TIMEOUT_MS = 5000 };

struct proxy_members {
    struct proxy_cluster *cluster;
    const char *host;      /* name of this machine */
    const char *advertise; /* address that clients reach us by */
    const char *prefix;    /* "": not registered */
    int64_t ttl_s;
    struct client *client; /* of the registration; NULL: between two tries */
    struct client_session *session;
    struct env_timer retry;
    int64_t lease;
};

/* The first six fields are set; begins to register when there is a prefix. */
void members_start(struct proxy_members *m, struct grpc_server *server);
/* The key goes with its lease. */
void members_stop(struct proxy_members *m);

#endif
