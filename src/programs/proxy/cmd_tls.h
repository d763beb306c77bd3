/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/cmd_tls: TLS of `grpc-proxy start`, towards clients and towards the cluster.
 *
 * Ownership   The struct outlives the proxy.   Thread main; files are looked at again on a work
 *             thread (server/tls.h).
 * Failure     PROXY_RC_ERROR with etcd's text on the program's stderr, or in the log.
 * See         cli.md 1.11; test/e2e/proxy_test.py.
 */
#ifndef PROXY_CMD_TLS_H
#define PROXY_CMD_TLS_H

#include "proxy/cmd.h"
#include "server/tls.h"

struct proxy_tls {
    struct server_tls files; /* contexts: clients, ourselves, cluster */
    struct server_tls_watch watch;
    struct net_tls_profile clients, metrics, self, cluster;
    char *auto_cert, *auto_key; /* --auto-tls */
};

/* Before anything else: versions, suites, validity. */
MUST_USE int proxy_tls_check(struct proxy_program *p);
MUST_USE int proxy_tls_open_clients(struct proxy_tls *t, struct proxy_program *p);
/* is_https: the first endpoint says https. */
MUST_USE int proxy_tls_open_cluster(struct proxy_tls *t, struct proxy_program *p, bool is_https);
void proxy_tls_close(struct proxy_tls *t);

/* NULL: plain text. */
const struct net_tls_factory *proxy_tls_factory(const struct net_tls_profile *s);

#endif
