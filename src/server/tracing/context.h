/* SPDX-License-Identifier: Apache-2.0
 *
 * W3C trace context: the headers that a caller sends, and the sampling decision.
 *
 * Thread: any. Source: www.w3.org/TR/trace-context, and etcd's choice of OpenTelemetry sampler.
 */
#ifndef TRACING_CONTEXT_H
#define TRACING_CONTEXT_H

#include "base/assert.h"
#include "base/err.h"
#include "base/prng.h"
#include "base/slice.h"

enum {
    TRACE_FLAG_SAMPLED = 1,
    TRACE_FLAG_RANDOM = 2,
    TRACE_STATE_BYTES_MAX = 512,
    TRACE_RATE_MAX = 1000000, /* the sampling rate that selects every trace */
};

struct trace_context {
    uint64_t trace_id[2]; /* the high half first; not both 0 */
    uint64_t parent_id;   /* the caller's span; 0: the trace starts here */
    uint8_t flags;        /* TRACE_FLAG_* */
};

/* Parses the value of a traceparent header. Returns 0 or ERR_MALFORMED. */
MUST_USE int trace_context_parse(struct slice traceparent, struct trace_context *out);

/* Returns the context of a call. `traceparent` is its header, and may be empty.
 *
 * With a valid header, the caller's sampling decision applies at any rate. Otherwise a new trace
 * starts with an ID from `random`, and `rate` in TRACE_RATE_MAX such traces are sampled. */
struct trace_context trace_context_of_call(struct slice traceparent, uint32_t rate,
                                           struct prng *random);

/* Returns the value of a tracestate header if it is printable ASCII and at most
 * TRACE_STATE_BYTES_MAX long. Otherwise returns an empty slice. */
struct slice trace_state_filter(struct slice tracestate);

/* Returns a random ID, which is never 0. */
uint64_t trace_id_next(struct prng *random);

#endif
