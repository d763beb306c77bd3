/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/tcpproxy: the TCP forwarder (`gateway start`): every connection goes on to one endpoint.
 *
 * Problem     One side is slow, goes away, or only stops sending; memory must stay bounded, and the
 *             other side must see exactly what happened.
 * Design      A pair is two connections, each the other's source:
 *
 *                 accepted, not read -> connecting to a target -> joined -> both closed
 *                                        ^-- the next target -'
 *
 *             What comes on one side is written to the other; while more than TCPPROXY_QUEUE_BYTES
 *             wait there, the first is not read.  The end of input is passed on as such.  A target
 *             whose connect fails is left out until a connect succeeds, tried every retry_delay_ms.
 * Invariants  I1  at most connections_max pairs, plus one while an eviction is in progress. Above the
 *                 limit, the newest pair of an address that exceeds its fair share (http/client_quota.h)
 *                 is closed. That may be the pair that was just accepted.
 *             I2  a pair lives until both connections have had their on_close.
 * Ownership   Targets are copied.   Thread the loop of env.
 * Failure     tcpproxy_create: ERR_* of listening.  Without any target a connection is closed.
 * See         cli.md 1.10; test/unit/proxy/tcpproxy_test.c, test/e2e/proxy_test.py.
 */
#ifndef PROXY_TCPPROXY_H
#define PROXY_TCPPROXY_H

#include "proxy/targets.h"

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
    uint32_t connections_max; /* 0: LIMIT_CONNECTIONS / 2, as each takes two */
};

MUST_USE int tcpproxy_create(const struct tcpproxy_options *opts, struct tcpproxy **out);
size_t tcpproxy_count(const struct tcpproxy *f); /* connections */
/* Nothing is accepted or read any more; what was received is passed on, then on_stopped(arg),
 * also from inside this call. */
void tcpproxy_stop(struct tcpproxy *f, void (*on_stopped)(void *arg), void *arg);
/* After on_stopped. */
void tcpproxy_destroy(struct tcpproxy *f);

#endif
