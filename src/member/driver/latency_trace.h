/* SPDX-License-Identifier: Apache-2.0
 *
 * Records the log positions over time, so that the latency of a slow write can be broken down
 * afterwards.
 *
 * A request is known to be slow only when it ends, and timestamping every stage of every request
 * would slow down all of them. Instead, a ring buffer holds at most one sample per Ready. An entry
 * reached a stage at the time of the first sample whose position is at or past its index.
 *
 * Under load, samples are merged until they are about LATENCY_TRACE_MIN_NS apart, so the ring
 * covers at least half a second. Zero-initialize the struct.
 *
 * Thread: main.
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
    uint64_t count; /* total samples added; the ring holds the newest */
    struct latency_sample ring[LATENCY_TRACE_SAMPLES];
};

/* Records the positions at the monotonic time `now_ns`, unless they are unchanged. */
void latency_trace_add(struct latency_trace *trace, uint64_t now_ns,
                       struct core_log_positions positions);
/* Returns, in each field, the time in ns at which the entry `index` reached that stage. A field is
 * 0 if that has not happened. If the entry is older than the ring, `last` is 0 too, and the other
 * times may be too late. */
struct core_log_positions latency_trace_lookup(const struct latency_trace *trace, uint64_t index);

#endif
