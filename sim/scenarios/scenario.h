/* SPDX-License-Identifier: Apache-2.0
 *
 * Named scenarios, each aimed at the conditions of a past bug in etcd or Cairn, or at one
 * documented guarantee.
 *
 * A scenario fixes some run options, such as cluster size, faults and workload. The seed chooses
 * the rest. scenario.c lists them.
 */
#ifndef SIM_SCENARIOS_SCENARIO_H
#define SIM_SCENARIOS_SCENARIO_H

#include "sim/run.h"

struct scenario {
    const char *name;
    const char *description; /* the bug or document that it covers */
    uint32_t faults;
    unsigned members; /* 0: chosen by the seed */
    void (*tune)(struct run_options *o);
};

/* Returns the number of scenarios. */
size_t scenario_count(void);
/* Returns scenario `i`. */
const struct scenario *scenario_at(size_t i);
/* Returns the scenario with this name, or NULL. */
const struct scenario *scenario_find(const char *name);
/* Derives options from `seed` and applies the scenario's overrides. */
void scenario_options(const struct scenario *s, uint64_t seed, struct run_options *o);

#endif
