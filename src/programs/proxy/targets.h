/* SPDX-License-Identifier: Apache-2.0
 *
 * proxy/targets: which endpoint takes the next connection.
 *
 * Design      Of those that are not left out, the ones with the lowest priority number count.  With
 *             weights (SRV records) the choice is drawn by weight, and one of weight 0 has a chance
 *             of one in a hundred; without weights they take turns.
 * Ownership   The struct owns its texts.   Thread any, one at a time.
 * See         cli.md 1.10; test/unit/proxy/targets_test.c.
 */
#ifndef PROXY_TARGETS_H
#define PROXY_TARGETS_H

#include "env/env.h"

struct proxy_target {
    char *addr; /* "host:port" */
    uint16_t priority;
    uint16_t weight;
    bool is_inactive; /* a connect has failed */
};

struct proxy_targets {
    struct proxy_target *items;
    size_t count;
    size_t next; /* whose turn it is */
};

void proxy_targets_add(struct proxy_targets *t, struct slice addr, uint16_t priority,
                       uint16_t weight);
void proxy_targets_deinit(struct proxy_targets *t);
/* NULL: all are left out. */
struct proxy_target *proxy_targets_pick(struct proxy_targets *t, struct env_rand *rand);

#endif
