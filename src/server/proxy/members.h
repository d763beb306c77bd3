/* SPDX-License-Identifier: Apache-2.0
 *
 * MemberList through the proxy, which returns proxies rather than members.
 *
 * With --resolver-prefix, each proxy registers a leased key PREFIX/ADDRESS, and the list is read
 * from those keys. Without it, the list holds only this proxy. Registration is retried forever,
 * MEMBERS_RETRY_MS after each failure or lost lease. It uses its own client, so that endpoint
 * auto-sync does not interrupt it.
 *
 * Ownership: the strings outlive the struct. Thread: main.
 * See cli.md 1.11; test/e2e/protocol/proxy_test.py.
 */
#ifndef PROXY_MEMBERS_H
#define PROXY_MEMBERS_H

#include "client/session.h"
#include "grpc/server.h"
#include "proxy/cluster.h"

enum { MEMBERS_RETRY_MS = 1000, MEMBERS_TIMEOUT_MS = 5000 };

struct proxy_members {
    struct proxy_cluster *cluster;
    const char *host;      /* this machine's host name */
    const char *advertise; /* --advertise-client-url */
    const char *prefix;    /* --resolver-prefix; "" disables registration */
    int64_t ttl_s;
    struct client *client; /* used for registration; may be NULL between attempts */
    struct client_session *session;
    struct env_timer retry;
    int64_t lease;
};

/* Adds MemberList to `server` and starts registering. Set the fields up to ttl_s first, and zero
 * the rest. */
void members_start(struct proxy_members *m, struct grpc_server *server);
/* Stops registering. The key expires with its lease. */
void members_stop(struct proxy_members *m);

#endif
