/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS configuration of `grpc-proxy start`, for clients and for the cluster.
 *
 * Errors: functions return PROXY_RC_ERROR after writing etcd's message to stderr or the log.
 * Ownership: the struct starts zeroed and outlives the proxy.
 * Thread: main. Certificate files are reloaded on the worker pool (certificates/server_tls.h).
 * See cli.md 1.11; test/e2e/protocol/proxy_test.py.
 */
#ifndef CMD_PROXY_CMD_TLS_H
#define CMD_PROXY_CMD_TLS_H

#include "metrics/metrics.h"
#include "cmd/proxy/cmd.h"
#include "certificates/server_tls.h"

struct proxy_tls {
    /* three contexts: listener, self-check client, cluster client */
    struct server_tls files;
    struct server_tls_watch watch;
    struct net_tls_profile clients, metrics, self, cluster;
    char *auto_cert, *auto_key; /* paths of the --auto-tls files */
};

/* Validates the flags for TLS versions, cipher suites and certificate validity. Call it first. */
MUST_USE int proxy_tls_check(struct proxy_program *p);
/* Sets up the listener's TLS from --cert-file or --auto-tls. Without either, the listener is
 * plaintext. */
MUST_USE int proxy_tls_open_clients(struct proxy_tls *t, struct proxy_program *p);
/* Sets up TLS for the cluster if a TLS flag is set or the first endpoint is https (`is_https`).
 * Rejects a certificate with a common name. */
MUST_USE int proxy_tls_open_cluster(struct proxy_tls *t, struct proxy_program *p, bool is_https);
/* Sets the certificate expiry metrics. `arg` is the struct proxy_tls. */
void proxy_tls_collect(void *arg, struct metrics *m);
/* Frees all contexts. */
void proxy_tls_close(struct proxy_tls *t);

/* Returns the profile's factory, or NULL for plaintext. */
const struct net_tls_factory *proxy_tls_factory(const struct net_tls_profile *s);

#endif
