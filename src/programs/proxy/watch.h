/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/watch: the Watch streams of clients: ids, answers, and room; what they watch is the
 * upstream's.
 *
 * Design      Streams with the same token and wish for a leader share an upstream (upstream.h). A
 *             stream that is full gets no more events; its watches go on from where they were when
 *             it has room, so a slow client costs the others nothing.
 * Ownership   The struct is the proxy's.   Thread the loop of env.
 * Limits      LIMIT_WATCHES over all streams.
 * See         client-api 2.2; test/unit/proxy/upstream_test.c, test/e2e/proxy_test.py.
 */
#ifndef PROXY_WATCH_H
#define PROXY_WATCH_H

#include "base/map.h"
#include "grpc/server.h"
#include "proxy/cluster.h"

struct proxy_watches {
    struct proxy_cluster *cluster;
    struct list upstreams;
    struct map by_identity; /* the same upstreams */
    uint64_t seed;
    struct list deferred; /* streams with something left for the end of this turn */
    bool is_deferred;
    size_t count;           /* watches of clients */
    uint64_t events_shared; /* of upstreams that are gone */
};

struct proxy_watches_stats {
    size_t watches; /* of clients */
    size_t feeds;   /* of the cluster */
    uint64_t events_shared;
};

void proxy_watches_init(struct proxy_watches *w, struct proxy_cluster *cluster,
                        struct grpc_server *server);
struct proxy_watches_stats proxy_watches_count(const struct proxy_watches *w);
/* Ends all streams: UNAVAILABLE. */
void proxy_watches_stop(struct proxy_watches *w);

#endif
