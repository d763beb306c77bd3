/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/top: who costs a cluster what, out of what its members have counted.
 *
 * Design      Members only count up; two looks at one member make rates (top_add). Rows of several
 *             members that mean the same are one row. A member that was started anew between the
 *             looks has no rates yet.
 * Ownership   Names are copied; top_deinit frees them.   Thread  any.
 * Limits      Members tell at most some hundred rows each.
 * See         api/top.proto; top_cmd.c, which asks; test/unit/ctl/top_test.c
 */
#ifndef CTL_TOP_H
#define CTL_TOP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/top.pb-c.h"

enum { TOP_COLUMNS_MIN = 80, TOP_COLUMNS_MAX = 120, TOP_STAGES = 5 };

enum top_order { TOP_BY_CPU, TOP_BY_REQUESTS, TOP_BY_RECEIVED, TOP_BY_SENT };

/* A second. */
struct top_row {
    char *name;
    double cpu; /* of a processor core */
    double requests;
    double received;
    double sent;
    const Cairnpb__TopClient *client; /* of clients; lives as long as the look */
};

struct top_rows {
    struct top_row *items;
    size_t count;
    size_t cap;
};

struct top_member {
    const char *endpoint; /* the caller's */
    uint64_t id;
    double cpu;
};

/* The longest ones of all members, the slowest first. */
struct top_slow {
    const Cairnpb__TopSlow *request; /* lives as long as the look */
    const char *endpoint;
};

struct top {
    struct top_rows methods, clients, prefixes;
    struct top_member *members;
    size_t member_count;
    struct top_slow *slow;
    size_t slow_count;
    const Cairnpb__TopResponse *sizes; /* all members hold the same keys: of one of them */
};

void top_init(struct top *t);
void top_deinit(struct top *t);
/* What one member did between the looks; both live until top_deinit. */
void top_add(struct top *t, const char *endpoint, const Cairnpb__TopResponse *before,
             const Cairnpb__TopResponse *now);
/* After the last member. */
void top_sort(struct top *t, enum top_order order);

/* Tables for people, in so many columns, with at most so many rows each. */
void top_print(const struct top *t, unsigned columns, size_t rows, struct buf *out);
/* All of it as one object in one line. */
void top_print_json(const struct top *t, struct buf *out);

#endif
