/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/proxy: the gRPC proxy (`grpc-proxy start`): clients speak to it as to a member.
 *
 * Design      One port for gRPC and pages.  Most calls are relayed (relay.h), watches are shared
 *             (watch.h, upstream.h), `member list` tells of the proxies (members.h).
 * Ownership   Options are the caller's and outlive the proxy.   Thread the loop of env.
 * Failure     proxy_create: ERR_*, with *out_addr the address that cannot be listened on, or NULL
 *             when it is the endpoints that are wrong.
 * See         cli.md 1.11; test/e2e/proxy_test.py.
 */
#ifndef PROXY_PROXY_H
#define PROXY_PROXY_H

#include "client/client.h"
#include "grpc/server.h"

enum {
    PROXY_GRACE_MS = 1000,      /* for calls under way when it stops */
    PROXY_RECV_BYTES = 4 << 20, /* a request, as etcd's */
};

struct proxy;

struct proxy_options {
    struct env *env;
    const char *listen_addr;
    const char *metrics_addr; /* host:port for pages alone; NULL: none */
    bool is_metrics_secure;
    const struct net_tls_factory *tls;         /* of the listener; NULL: plain text */
    const struct net_tls_factory *metrics_tls; /* the same for pages alone */
    struct grpc_server_options grpc;           /* keepalive, streams */
    uint64_t connections_max;                  /* 0: LIMIT_CONNECTIONS */
    struct client_conf cluster;                /* the members */
    uint64_t sync_interval_ms;                 /* of their endpoints; 0: never */
    struct slice prefix;                       /* --namespace */
    const char *host;                          /* name of this machine */
    const char *advertise;                     /* "": no check of ourselves */
    const struct net_tls_factory *self_tls;
    const char *resolver_prefix; /* "": not registered */
    int64_t resolver_ttl_s;
};

MUST_USE int proxy_create(const struct proxy_options *o, struct proxy **out, const char **out_addr);
/* on_stopped(arg) when all connections have ended. */
void proxy_stop(struct proxy *p, void (*on_stopped)(void *arg), void *arg);
void proxy_destroy(struct proxy *p);

#endif
