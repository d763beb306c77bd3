/* SPDX-License-Identifier: Apache-2.0
 *
 * The union of a user's read or write permissions, as sorted, disjoint key intervals. Private to
 * auth.
 *
 * A request for [a, c) is permitted by [a, b) and [b, c) together, and a user may have thousands of
 * permissions. Overlapping and adjacent intervals are therefore merged once, after which each check
 * is one binary search.
 *
 * Invariant I1: after a merge, lo < hi in each interval and hi < lo of the next. Only the last
 * interval may be unbounded.
 *
 * Keys are borrowed and must be followed by a NUL byte (see auth_slice_dup), because the interval
 * of a single key ends at key + "\0".
 *
 * Thread: main.
 * See client-api 2.6.4; test/unit/auth/ranges_test.c.
 */
#ifndef AUTH_RANGES_H
#define AUTH_RANGES_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/slice.h"

struct auth_range {
    struct slice lo;
    struct slice hi; /* exclusive */
    bool is_open;    /* no upper bound; `hi` is unused */
};

struct auth_ranges {
    struct auth_range *items;
    size_t count;
    size_t cap;
};

/* Removes all intervals and keeps the memory. */
void auth_ranges_clear(struct auth_ranges *r);
/* Frees the intervals. */
void auth_ranges_deinit(struct auth_ranges *r);
/* Adds a permission. An empty `range_end` means the single key, and "\0" means no upper bound.
 * Empty ranges and empty keys are ignored. */
void auth_ranges_add(struct auth_ranges *r, struct slice key, struct slice range_end);
/* Sorts and merges the intervals. Call after adding and before checking. */
void auth_ranges_merge(struct auth_ranges *r);
/* Returns true if one interval contains the whole range. `range_end` is interpreted as in
 * auth_ranges_add(). If it is not above `key`, only `key` is checked. */
bool auth_ranges_covers(const struct auth_ranges *r, struct slice key, struct slice range_end);
/* Asserts I1. */
void auth_ranges_check(const struct auth_ranges *r);

#endif
