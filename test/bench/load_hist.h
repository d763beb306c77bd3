/* SPDX-License-Identifier: Apache-2.0
 *
 * A log-linear latency histogram of fixed size, with 128 buckets per power of two (each less than 1
 * % wide).
 */
#ifndef BENCH_LOAD_HIST_H
#define BENCH_LOAD_HIST_H

#include <stdint.h>

enum { HIST_STEP_BITS = 7, HIST_SLOTS = (64 - HIST_STEP_BITS) << HIST_STEP_BITS };

struct load_hist {
    uint64_t count;
    uint64_t sum;
    uint64_t max;
    uint64_t slots[HIST_SLOTS];
};

/* Records one latency. */
void load_hist_add(struct load_hist *h, uint64_t ns);
/* Returns the upper bound, in nanoseconds, of the bucket that holds `quantile` (0 to 1); 0 if the
 * histogram is empty. */
uint64_t load_hist_quantile(const struct load_hist *h, double quantile);

#endif
