/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes and prints the tables of `cairnctl top`: a cluster's load by method, client and key
 * prefix. It does no I/O.
 *
 * Members report monotonic counters (api/top.proto), at most a few hundred rows each. top_add turns
 * two samples of a member into rates, and merges rows with the same name across members. A member
 * that restarted between the samples contributes no rates.
 *
 * Call top_init, top_add for each member, top_sort, a print function, and top_deinit.
 *
 * Thread: any. Tests: test/unit/ctl/top_test.c.
 */
#ifndef CTL_CLUSTER_TOP_H
#define CTL_CLUSTER_TOP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/top.pb-c.h"

enum { TOP_COLUMNS_MIN = 80, TOP_COLUMNS_MAX = 120, TOP_STAGES = 5 };

enum top_order { TOP_BY_CPU, TOP_BY_REQUESTS, TOP_BY_RECEIVED, TOP_BY_SENT };

/* Rates per second. `received` and `sent` are in bytes. */
struct top_row {
    char *name;
    double cpu; /* fraction of one core */
    double requests;
    double received;
    double sent;
    const Cairnpb__TopClient *client; /* client rows only; points into the sample */
};

struct top_rows {
    struct top_row *items;
    size_t count;
    size_t cap;
};

struct top_member {
    const char *endpoint; /* borrowed */
    uint64_t id;
    double cpu;
};

/* One slow request. top_sort puts the slowest first. */
struct top_slow {
    const Cairnpb__TopSlow *request; /* points into the sample */
    const char *endpoint;
};

struct top {
    struct top_rows methods, clients, prefixes;
    struct top_member *members;
    size_t member_count;
    struct top_slow *slow;
    size_t slow_count;
    const Cairnpb__TopResponse *sizes; /* from one member, since all hold the same keys */
};

/* Initializes empty tables. */
void top_init(struct top *t);
/* Frees the tables. */
void top_deinit(struct top *t);
/* Adds one member's activity between two samples. `endpoint` and both samples must live until
 * top_deinit. */
void top_add(struct top *t, const char *endpoint, const Cairnpb__TopResponse *before,
             const Cairnpb__TopResponse *now);
/* Sorts the tables. Call it after the last top_add. */
void top_sort(struct top *t, enum top_order order);

/* Appends the tables as text with at most `rows` rows each. `columns` is clamped to
 * TOP_COLUMNS_MIN..TOP_COLUMNS_MAX. */
void top_print(const struct top *t, unsigned columns, size_t rows, struct buf *out);
/* Appends all rows as one line of JSON. */
void top_print_json(const struct top *t, struct buf *out);
/* Appends only the tables of the largest prefixes, namespaces and keys. */
void top_print_sizes(const Cairnpb__TopResponse *sample, unsigned columns, size_t rows,
                     struct buf *out);

#endif
