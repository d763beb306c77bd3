/* SPDX-License-Identifier: Apache-2.0
 *
 * Discovers the endpoints of both proxies from DNS SRV records (--discovery-srv).
 *
 * Unless --insecure-discovery is set, an endpoint must present a TLS certificate for the domain, or
 * it is dropped with a warning. If none remains, the caller falls back to --endpoints, as in etcd.
 *
 * Thread: main; blocks, so use it only at startup. See cli.md 1.10; test/e2e/members/discovery_test.py.
 */
#ifndef CMD_PROXY_CMD_DISCOVERY_H
#define CMD_PROXY_CMD_DISCOVERY_H

#include "cmd/proxy/cmd.h"
#include "base/strv.h"
#include "proxy/gateway_targets.h"

/* The same endpoints in two forms: as URLs, and as host:port with SRV priority and weight. */
struct proxy_discovered {
    struct strv urls;
    struct proxy_targets targets;
};

/* Adds the discovered endpoints to the zeroed *out; none without --discovery-srv. `ca` is a CA
 * file, or "" for the system's.
 *
 * If the lookup fails, prints the reason to stderr and returns PROXY_RC_ERROR. */
MUST_USE int proxy_discover(struct proxy_program *p, const char *ca, struct proxy_discovered *out);
/* Frees both lists. */
void proxy_discovered_deinit(struct proxy_discovered *f);

#endif
