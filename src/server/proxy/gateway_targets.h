/* SPDX-License-Identifier: Apache-2.0
 *
 * Selects the gateway endpoint for the next connection.
 *
 * Only the active targets with the lowest priority number are eligible. Without weights, they are
 * used round-robin. With SRV weights, the choice is random by weight, and the targets of weight 0
 * share a 1 % chance.
 *
 * Ownership: the list owns its strings; a zeroed list is empty. Thread: any, one at a time.
 * See cli.md 1.10; test/unit/proxy/gateway_targets_test.c.
 */
#ifndef PROXY_GATEWAY_TARGETS_H
#define PROXY_GATEWAY_TARGETS_H

#include "env/env.h"

struct proxy_target {
    char *addr; /* "host:port" */
    uint16_t priority;
    uint16_t weight;
    bool is_inactive; /* set by the caller after a failed connect */
};

struct proxy_targets {
    struct proxy_target *items;
    size_t count;
    size_t next; /* round-robin position */
};

/* Appends a target, copying `addr`. Invalidates pointers to targets. */
void proxy_targets_add(struct proxy_targets *t, struct slice addr, uint16_t priority,
                       uint16_t weight);
/* Frees all targets and leaves the list empty. */
void proxy_targets_deinit(struct proxy_targets *t);
/* Returns the next target, or NULL if all are inactive. */
struct proxy_target *proxy_targets_pick(struct proxy_targets *t, struct env_rand *rand);

#endif
