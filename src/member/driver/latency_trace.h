/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/latency_trace: how far the log was, and when: tells later where the time of a slow write went.
 *
 * Problem     Which request will have been slow is known at its end; noting the time of each step
 *             of each request would cost all of them.
 * Design      A ring of moments, one a turn of the driver at most. The time at which an entry
 *             reached a stage is that of the first mark that is at or behind it.
 * Thread      main loop.   Time comes as an argument.
 * Limits      LATENCY_TRACE_SAMPLES moments, LATENCY_TRACE_MIN_NS apart under load: a second at least.
 */
#ifndef DRIVER_LATENCY_TRACE_H
#define DRIVER_LATENCY_TRACE_H

#include "core/core.h"

enum { LATENCY_TRACE_SAMPLES = 2048, LATENCY_TRACE_MIN_NS = 500000 };

struct latency_sample {
    uint64_t ns;
    struct core_log_positions positions;
};

struct latency_trace {
    uint64_t count; /* ever made: the last ones are there */
    struct latency_sample ring[LATENCY_TRACE_SAMPLES];
};

void latency_trace_add(struct latency_trace *trace, uint64_t now_ns,
                       struct core_log_positions positions);
/* Each field: when the entry was so far; 0: before the first mark, or not yet. */
struct core_log_positions latency_trace_lookup(const struct latency_trace *trace, uint64_t index);

#endif
