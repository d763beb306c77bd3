/* SPDX-License-Identifier: Apache-2.0
 *
 * The TCP proxy of `gateway start`: forwards each connection to one endpoint.
 *
 * A client connection and its endpoint connection form a pair:
 *
 *   accepted, paused -> connecting -> forwarding -> both closed
 *                        ^-- next target --'
 *
 * While more than TCPPROXY_QUEUE_BYTES wait for one side, the other side is not read. A half-close
 * is forwarded. A target that fails to connect is deactivated and probed every retry_delay_ms. If
 * no target is active, the client's connection is closed.
 *
 * Invariants:
 * - I1: there are at most connections_max pairs, plus one during an eviction. Above the limit, the
 *   newest pair of the address with the most pairs (http/client_quota.h) is closed. That may be the
 *   pair that was just accepted, unless it is the only one of its address.
 * - I2: a pair lives until both connections have had their on_close.
 *
 * Thread: main. See cli.md 1.10; test/unit/proxy/tcpproxy_test.c, test/e2e/protocol/proxy_test.py.
 */
#ifndef PROXY_TCPPROXY_H
#define PROXY_TCPPROXY_H

#include "proxy/gateway_targets.h"

enum {
    TCPPROXY_QUEUE_BYTES = 256 << 10,
    TCPPROXY_CONNECT_MS = 10000,
    TCPPROXY_FLUSH_MS = 5000,
};

struct tcpproxy;

struct tcpproxy_options {
    struct env *env;
    const char *listen_addr;
    const struct proxy_targets *targets;
    uint64_t retry_delay_ms;
    uint32_t connections_max; /* client connections; 0 = LIMIT_CONNECTIONS / 2 */
};

/* Starts listening. Copies the targets. Returns the listener's error on failure. */
MUST_USE int tcpproxy_create(const struct tcpproxy_options *opts, struct tcpproxy **out);
/* Returns the number of client connections. */
size_t tcpproxy_count(const struct tcpproxy *f);
/* Stops accepting and reading, flushes the received data for at most TCPPROXY_FLUSH_MS, and then
 * calls on_stopped(arg), possibly before returning. */
void tcpproxy_stop(struct tcpproxy *f, void (*on_stopped)(void *arg), void *arg);
/* Frees the proxy. Call it after on_stopped. */
void tcpproxy_destroy(struct tcpproxy *f);

#endif
