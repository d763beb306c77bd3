/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients' Watch streams in the gRPC proxy: watch IDs, responses and flow control.
 *
 * Streams with the same credentials and require-leader setting share an upstream (upstream.h). A
 * full stream receives no events. Its watches resume from where they stopped once it is writable,
 * so a slow client does not delay others.
 *
 * Ownership: the proxy owns the struct. Thread: main. Limit: LIMIT_WATCHES over all streams.
 * See client-api 2.2; test/unit/proxy/upstream_test.c, test/e2e/protocol/proxy_test.py.
 */
#ifndef PROXY_WATCH_H
#define PROXY_WATCH_H

#include "base/map.h"
#include "grpc/server.h"
#include "proxy/cluster.h"

struct proxy_watches {
    struct proxy_cluster *cluster;
    struct list upstreams;
    struct map by_identity; /* the upstreams by hash of their identity */
    struct list deferred;   /* streams with work for the end of this loop iteration */
    bool is_deferred;
    size_t count;           /* client watches */
    uint64_t events_shared; /* total of the upstreams that were freed */
};

struct proxy_watches_stats {
    size_t watches; /* client watches */
    size_t feeds;   /* watches on the cluster */
    uint64_t events_shared;
};

/* Initializes the zeroed `w` and adds the Watch method to `server`. */
void proxy_watches_init(struct proxy_watches *w, struct proxy_cluster *cluster,
                        struct grpc_server *server);
/* Returns the current counters, for metrics. */
struct proxy_watches_stats proxy_watches_count(const struct proxy_watches *w);
/* Ends all streams with UNAVAILABLE. */
void proxy_watches_stop(struct proxy_watches *w);

#endif
