/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/http_handlers: what the proxy answers over HTTP: /metrics and /health of the cluster, /proxy/health
 * and /proxy/metrics of its own.
 *
 * Design      /metrics is a member's page, asked for anew each time, from the next member in turn.
 *             Health is a read: through the cluster's client, or, for /proxy/health, through a
 *             client of the proxy's own address.
 * Ownership   The struct is the proxy's.   Thread the loop of env.
 * Failure     every error is an HTTP answer.   See cli.md 1.11; test/e2e/proxy_test.py.
 */
#ifndef PROXY_HTTP_HANDLERS_H
#define PROXY_HTTP_HANDLERS_H

#include "grpc/server.h"
#include "proxy/cluster.h"
#include "proxy/watch.h"
#include "net/http.h"
#include "net/page_cache.h"

enum { PROXY_HTTP_HANDLERS = 5, PROXY_HTTP_HEALTH_MS = 1000, PROXY_HTTP_METRICS_MS = 5000 };
enum { PROXY_HTTP_FETCHES_MAX = 64 }; /* of /metrics at once: each takes a connection to a member */

struct proxy_http {
    struct proxy_cluster *cluster;
    struct client *self; /* to the proxy itself; NULL: none */
    struct grpc_server *grpc;
    const struct proxy_watches *watches;
    size_t next; /* member whose metrics are shown next */
    size_t fetch_count;
    struct net_page_cache own_metrics;
    struct net_http_handler handlers[PROXY_HTTP_HANDLERS];
};

/* The first four fields are set. */
void proxy_http_init(struct proxy_http *p);

#endif
