/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/cluster: the members behind the proxy, for everything in this folder that asks them.
 *
 * Design      One client for all.  With a sync interval the members are asked for their client URLs
 *             now and then; when these change, a new client takes the new calls and the old one
 *             lives until its own have ended.
 * Ownership   The struct is the proxy's; who keeps `client` over an event may find another one.
 * Thread      the loop of env.   Limits CLUSTER_URLS_MAX.
 * Failure     cluster_open: as client_create.
 */
#ifndef PROXY_CLUSTER_H
#define PROXY_CLUSTER_H

#include "client/client.h"
#include "base/strv.h"

enum { CLUSTER_URLS_MAX = 256, CLUSTER_SYNC_TIMEOUT_MS = 5000 };

struct proxy_cluster {
    struct env *env;
    struct client *client; /* for new calls */
    struct slice prefix;   /* --namespace; empty: none */
    struct client_conf conf;
    struct strv endpoints;
    uint64_t sync_interval_ms; /* 0: never */
    struct env_timer sync;
    struct list retired;
};

/* conf: its endpoints are copied, the rest stays the caller's. */
MUST_USE int cluster_open(struct proxy_cluster *c, const struct client_conf *conf,
                          uint64_t sync_interval_ms);
/* A client of one's own to the same members. */
MUST_USE int cluster_dial(const struct proxy_cluster *c, struct client **out);
void cluster_close(struct proxy_cluster *c);

#endif
