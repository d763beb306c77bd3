/* SPDX-License-Identifier: Apache-2.0
 *
 * The registry's data structures, shared by metrics.c and text.c.
 */
#ifndef METRICS_INTERNAL_H
#define METRICS_INTERNAL_H

#include "base/arena.h"
#include "metrics/metrics.h"

struct metric_node {
    struct metric_series series;
    char *values[METRICS_LABELS_MAX];
    bool is_stale; /* omitted from the output (metrics_mark_stale) */
};

struct metric_family {
    struct metric_node **nodes; /* sorted by label values */
    size_t count;
    size_t cap;
    struct metric_node *unlabeled; /* the only series of a family without labels */
    /* shared by all series beyond METRICS_SERIES_MAX; not exported */
    struct metric_node *overflow;
    const double *bounds;
    size_t bound_count;
    bool is_hidden; /* omitted from the output (metrics_hide) */
};

struct metrics_collector {
    metrics_collect_fn fn;
    void *arg;
};

struct metrics {
    struct arena arena;
    struct metric_family families[METRIC_COUNT];
    struct metrics_collector collectors[METRICS_COLLECTORS_MAX];
    size_t collector_count;
};

/* Returns the family's HELP text. */
const char *metrics_help(enum metric_id id);

#endif
