/* SPDX-License-Identifier: Apache-2.0
 *
 * metrics/parse: the page from the other side: samples of a member's /metrics, ours or etcd's.
 *
 * Ownership   Slices point into the page.   Thread any.
 * Limits      METRICS_BUCKETS_MAX buckets of a histogram; further ones are not looked at.
 * Failure     Lines that are no samples are passed over; what is not there is NAN.
 * See         Prometheus' text format 0.0.4; test/fuzz/metrics_parse_fuzz.c
 */
#ifndef METRICS_PARSE_H
#define METRICS_PARSE_H

#include <stdbool.h>

#include "base/slice.h"

enum { METRICS_BUCKETS_MAX = 64 };

struct metrics_sample {
    struct slice name;
    struct slice labels; /* between the braces, as they are written */
    double value;
};

/* Takes the next sample from the front of *page; false: there is none left. */
bool metrics_parse_next(struct slice *body, struct metrics_sample *out);
/* The largest value among the samples of this name; NAN: there is none. */
double metrics_parse_max(struct slice body, const char *name);
/* The quantile q of a histogram, as Prometheus reckons it; of several series the largest.  NAN when
 * no series has at least count_min observations. */
double metrics_parse_quantile(struct slice body, const char *family, double q, double count_min);

#endif
