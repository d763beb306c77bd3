/* SPDX-License-Identifier: Apache-2.0
 *
 * Parser for the /metrics response of a Cairn or etcd member (Prometheus text format 0.0.4).
 *
 * Lines that are not valid samples are skipped. Returned slices point into `body`.
 *
 * Thread: any. Tests: test/fuzz/metrics_parse_fuzz.c.
 */
#ifndef METRICS_PARSE_H
#define METRICS_PARSE_H

#include <stdbool.h>

#include "base/slice.h"

enum { METRICS_BUCKETS_MAX = 64 };

struct metrics_sample {
    struct slice name;
    struct slice labels; /* raw text between the braces */
    double value;
};

/* Parses the next sample and advances *body past it. Returns false if no sample is left. */
bool metrics_parse_next(struct slice *body, struct metrics_sample *out);
/* Returns the largest value among the samples named `name`, or NAN if there is none. */
double metrics_parse_max(struct slice body, const char *name);
/* Estimates the quantile `q` (0 to 1) of a histogram like Prometheus's histogram_quantile, from at
 * most METRICS_BUCKETS_MAX buckets.
 *
 * The `outliers` largest observations never decide the result. Without that, the p99 of fewer than
 * 100 observations would be their maximum.
 *
 * Returns the largest result among the series that have at least `count_min` observations, or NAN
 * if there is none. */
double metrics_parse_quantile(struct slice body, const char *family, double q, double count_min,
                              double outliers);

#endif
