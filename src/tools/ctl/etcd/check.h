/* SPDX-License-Identifier: Apache-2.0
 *
 * Latency statistics and memory measurement for `check perf` and `check datascale`.
 *
 * Thread: main.
 */
#ifndef CTL_ETCD_CHECK_H
#define CTL_ETCD_CHECK_H

#include "ctl/ctl.h"

struct ctl_check_stats {
    uint64_t count; /* successful requests */
    double seconds; /* duration of the whole run */
    double sum;     /* of the latencies, in seconds */
    double sum_squares;
    double slowest;
};

/* Records the latency of a successful request. */
void ctl_check_record_latency(struct ctl_check_stats *s, double seconds);
/* Appends the result lines of `check perf` for a target of `rate` writes per second. Returns false
 * for FAIL, which `has_failed` (some requests failed) forces. */
bool ctl_check_verdict(const struct ctl_check_stats *s, size_t rate, bool has_failed,
                       struct buf *out);
/* Returns process_resident_memory_bytes of the first endpoint. Returns 0 on failure, and prints
 * the reason unless the endpoint is missing or invalid. */
double ctl_check_resident_bytes(struct ctl *c);

#endif
