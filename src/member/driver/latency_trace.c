/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/latency_trace.h"

static bool is_equal(const struct core_log_positions *a, const struct core_log_positions *b)
{
    return a->last == b->last && a->durable == b->durable && a->committed == b->committed &&
           a->applied == b->applied;
}

void latency_trace_add(struct latency_trace *trace, uint64_t now_ns,
                       struct core_log_positions positions)
{
    struct latency_sample *last = &trace->ring[(trace->count - 1) % LATENCY_TRACE_SAMPLES];
    if (trace->count > 0 && is_equal(&last->positions, &positions)) {
        return;
    }
    /* The second newest sample is still recent, so overwrite the newest one. */
    const struct latency_sample *older = &trace->ring[(trace->count - 2) % LATENCY_TRACE_SAMPLES];
    if (trace->count > 1 && now_ns - older->ns < LATENCY_TRACE_MIN_NS) {
        *last = (struct latency_sample){now_ns, positions};
        return;
    }
    trace->ring[trace->count++ % LATENCY_TRACE_SAMPLES] =
        (struct latency_sample){now_ns, positions};
}

/* Walks backward from the newest sample and keeps, per stage, the oldest time that covers the
 * entry. */
struct core_log_positions latency_trace_lookup(const struct latency_trace *trace, uint64_t index)
{
    struct core_log_positions times = {0};
    uint64_t left = trace->count < LATENCY_TRACE_SAMPLES ? trace->count : LATENCY_TRACE_SAMPLES;
    for (uint64_t i = trace->count; left > 0; left--) {
        const struct latency_sample *sample = &trace->ring[--i % LATENCY_TRACE_SAMPLES];
        if (sample->positions.last < index) {
            return times;
        }
        times.last = sample->ns;
        times.durable = sample->positions.durable >= index ? sample->ns : times.durable;
        times.committed = sample->positions.committed >= index ? sample->ns : times.committed;
        times.applied = sample->positions.applied >= index ? sample->ns : times.applied;
    }
    times.last = 0; /* the entry may be older than the ring */
    return times;
}
