/* SPDX-License-Identifier: Apache-2.0
 *
 * The gRPC proxy of `grpc-proxy start`, which clients use like a member.
 *
 * One port serves gRPC and HTTP. Most calls are relayed (relay.h), watches are coalesced (watch.h,
 * upstream.h), and MemberList returns the proxies (members.h).
 *
 * Ownership: everything that the options point to outlives the proxy. Thread: main.
 * See cli.md 1.11; test/e2e/protocol/proxy_test.py.
 */
#ifndef PROXY_PROXY_H
#define PROXY_PROXY_H

#include "client/client.h"
#include "grpc/server.h"
#include "metrics/metrics.h"

enum {
    PROXY_GRACE_MS = 1000,      /* time for in-flight calls to finish at shutdown */
    PROXY_RECV_BYTES = 4 << 20, /* maximum request size, as in etcd */
};

struct proxy;

struct proxy_options {
    struct env *env;
    const char *listen_addr;
    const char *metrics_addr; /* host:port of an extra HTTP-only listener, or NULL */
    bool is_metrics_secure;
    const struct net_tls_factory *tls;         /* for listen_addr; NULL = plaintext */
    const struct net_tls_factory *metrics_tls; /* for metrics_addr, if is_metrics_secure */
    metrics_collect_fn on_scrape;              /* adds to /proxy/metrics; may be NULL */
    void *scrape_arg;
    struct grpc_server_options grpc; /* keepalive and stream limits */
    uint64_t connections_max;        /* 0 = LIMIT_CONNECTIONS */
    struct client_conf cluster;      /* client configuration for the cluster */
    uint64_t sync_interval_ms;       /* endpoint auto-sync; 0 disables it */
    struct slice prefix;             /* --namespace */
    const char *host;                /* this machine's host name */
    const char *advertise;           /* --advertise-client-url; "" makes /proxy/health fail */
    const struct net_tls_factory *self_tls;
    const char *resolver_prefix; /* "" disables registration */
    int64_t resolver_ttl_s;
};

/* Starts the proxy. On failure, *out_addr is the address that it could not listen on, or NULL if a
 * client could not be created. */
MUST_USE int proxy_create(const struct proxy_options *o, struct proxy **out, const char **out_addr);
/* Ends all watches and stops the listeners. Calls on_stopped(arg) when all connections have
 * closed. */
void proxy_stop(struct proxy *p, void (*on_stopped)(void *arg), void *arg);
/* Frees the proxy. Call it after on_stopped. */
void proxy_destroy(struct proxy *p);

#endif
