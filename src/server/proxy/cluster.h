/* SPDX-License-Identifier: Apache-2.0
 *
 * The gRPC proxy's shared client for the cluster.
 *
 * With a sync interval, it periodically fetches the members' client URLs. If they change, a new
 * client takes over new calls, and the old one lives until its calls have ended.
 *
 * Ownership: the proxy owns the struct. Do not keep the `client` pointer across events.
 * Thread: main. Limit: CLUSTER_URLS_MAX endpoints.
 */
#ifndef PROXY_CLUSTER_H
#define PROXY_CLUSTER_H

#include "client/client.h"
#include "base/strv.h"

enum { CLUSTER_URLS_MAX = 256, CLUSTER_SYNC_TIMEOUT_MS = 5000 };

struct proxy_cluster {
    struct env *env;
    struct client *client; /* for new calls */
    struct slice prefix;   /* --namespace; may be empty */
    struct client_conf conf;
    struct strv endpoints;
    uint64_t sync_interval_ms; /* 0 disables auto-sync */
    struct env_timer sync;
    struct list retired;
};

/* Creates the client in the zeroed `c`. Copies the endpoints; everything else in `conf` must
 * outlive `c`. Errors: those of client_create. */
MUST_USE int cluster_open(struct proxy_cluster *c, const struct client_conf *conf,
                          uint64_t sync_interval_ms);
/* Creates a separate client for the current endpoints. The caller owns it. */
MUST_USE int cluster_dial(const struct proxy_cluster *c, struct client **out);
/* Stops auto-sync and destroys the current and retired clients. */
void cluster_close(struct proxy_cluster *c);

#endif
