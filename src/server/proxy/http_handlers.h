/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP endpoints of the gRPC proxy.
 *
 *   /metrics        a member's metrics, fetched per request, round-robin
 *   /health         a read through the cluster client
 *   /proxy/metrics  the proxy's own metrics
 *   /proxy/health   a read through the proxy's advertised address
 *   any other path  404
 *
 * Ownership: the proxy owns the struct. Thread: main.
 * See cli.md 1.11; test/e2e/protocol/proxy_test.py.
 */
#ifndef PROXY_HTTP_HANDLERS_H
#define PROXY_HTTP_HANDLERS_H

#include "grpc/server.h"
#include "metrics/metrics.h"
#include "proxy/cluster.h"
#include "proxy/watch.h"
#include "net/http.h"
#include "net/response_cache.h"

enum { PROXY_HTTP_HANDLERS = 5, PROXY_HTTP_HEALTH_MS = 1000, PROXY_HTTP_METRICS_MS = 5000 };
/* concurrent /metrics requests; each opens a connection to a member */
enum { PROXY_HTTP_FETCHES_MAX = 64 };

struct proxy_http {
    struct proxy_cluster *cluster;
    struct client *self; /* client for the proxy's own address; may be NULL */
    struct grpc_server *grpc;
    const struct proxy_watches *watches;
    metrics_collect_fn on_scrape; /* adds to /proxy/metrics; may be NULL */
    void *scrape_arg;
    size_t next; /* round-robin position for /metrics */
    size_t fetch_count;
    struct net_response_cache own_metrics;
    struct net_http_handler handlers[PROXY_HTTP_HANDLERS];
};

/* Fills in `handlers`. Set `cluster`, `self`, `grpc` and `watches` before a request arrives.
 * `p` must start zeroed. The owner frees `own_metrics` with net_response_cache_deinit. */
void proxy_http_init(struct proxy_http *p);

#endif
