/* SPDX-License-Identifier: Apache-2.0 */
#include "tracing/context.h"

#include "base/hex.h"

/* Offsets in "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01". */
enum { AT_TRACE_ID = 3, AT_PARENT_ID = 36, AT_FLAGS = 53, TRACEPARENT_BYTES = 55 };
enum { VERSION_INVALID = 0xff, FLAGS_KNOWN = TRACE_FLAG_SAMPLED | TRACE_FLAG_RANDOM };

/* The specification allows only lowercase digits. */
static bool parse_hex(const uint8_t *p, size_t len, uint64_t *out)
{
    for (size_t i = 0; i < len; i++) {
        if (p[i] >= 'A' && p[i] <= 'F') {
            return false;
        }
    }
    return hex_parse(slice_make(p, len), out) == 0;
}

int trace_context_parse(struct slice traceparent, struct trace_context *out)
{
    const uint8_t *p = traceparent.data;
    struct trace_context c = {0};
    uint64_t version = 0, flags = 0;
    if (traceparent.len < TRACEPARENT_BYTES || p[AT_TRACE_ID - 1] != '-' ||
        p[AT_PARENT_ID - 1] != '-' || p[AT_FLAGS - 1] != '-') {
        return ERR_MALFORMED;
    }
    if (!parse_hex(p, 2, &version) || !parse_hex(p + AT_TRACE_ID, 16, &c.trace_id[0]) ||
        !parse_hex(p + AT_TRACE_ID + 16, 16, &c.trace_id[1]) ||
        !parse_hex(p + AT_PARENT_ID, 16, &c.parent_id) || !parse_hex(p + AT_FLAGS, 2, &flags)) {
        return ERR_MALFORMED;
    }
    /* Only later versions may add fields and flags. */
    bool has_more = traceparent.len > TRACEPARENT_BYTES;
    if (version == VERSION_INVALID || (version == 0 && (has_more || flags > FLAGS_KNOWN)) ||
        (has_more && p[TRACEPARENT_BYTES] != '-')) {
        return ERR_MALFORMED;
    }
    if ((c.trace_id[0] == 0 && c.trace_id[1] == 0) || c.parent_id == 0) {
        return ERR_MALFORMED;
    }
    c.flags = (uint8_t)(flags & FLAGS_KNOWN);
    *out = c;
    return 0;
}

uint64_t trace_id_next(struct prng *random)
{
    return 1 + prng_below(random, UINT64_MAX);
}

struct trace_context trace_context_of_call(struct slice traceparent, uint32_t rate,
                                           struct prng *random)
{
    struct trace_context c = {0};
    ensure(rate <= TRACE_RATE_MAX);
    if (trace_context_parse(traceparent, &c) == 0) {
        return c;
    }
    c.trace_id[0] = trace_id_next(random);
    c.trace_id[1] = prng_next(random);
    /* As in OpenTelemetry's TraceIdRatioBased sampler, the low half of the ID decides. */
    bool is_sampled =
        rate == TRACE_RATE_MAX || c.trace_id[1] < rate * (UINT64_MAX / TRACE_RATE_MAX);
    c.flags = is_sampled ? TRACE_FLAG_SAMPLED : 0;
    return c;
}

struct slice trace_state_filter(struct slice tracestate)
{
    if (tracestate.len > TRACE_STATE_BYTES_MAX) {
        return SLICE_NULL;
    }
    for (size_t i = 0; i < tracestate.len; i++) {
        if (tracestate.data[i] < ' ' || tracestate.data[i] > '~') {
            return SLICE_NULL;
        }
    }
    return tracestate;
}
