/* SPDX-License-Identifier: Apache-2.0
 *
 * Set of free pages with a fast first-fit search for n consecutive pages.
 *
 * A large, old file may have a million single-page gaps, and a search for two pages must not visit
 * each of them. Besides one bit per page, each block of 4,096 pages therefore has a summary: the
 * free pages at its start, those at its end, and an upper bound for its longest extent. A search
 * adds up free pages across block boundaries, and scans a block only if its bound is large enough.
 * Allocation keeps head and tail exact and the bound valid; a scan that finds less tightens the
 * bound. Freeing pages invalidates the summary until the next search.
 *
 * Invariants:
 * - R1: No page below `first`, or at or above `limit`, is free.
 * - R2: In a valid summary, head and tail are exact and no extent is longer than `longest`.
 *
 * Thread: the write tx's. See test/unit/bolt/free_extents_test.c.
 */
#ifndef BOLT_FREE_EXTENTS_H
#define BOLT_FREE_EXTENTS_H

#include "bolt/bitmap.h"

enum { FREE_BLOCK_PAGES = 4096, FREE_BLOCK_UNKNOWN = UINT16_MAX };

struct free_block {
    uint16_t head; /* FREE_BLOCK_UNKNOWN: the summary must be recomputed */
    uint16_t tail;
    uint16_t longest;
};

struct free_extents {
    struct bitmap bits;
    struct free_block *blocks;
    size_t block_count;
    uint64_t limit; /* the set covers pages [0, limit) */
    uint64_t count;
    uint64_t first;
    uint64_t failed_count; /* smallest size for which a search has failed since the last add */
    uint64_t block_scans;  /* number of block scans, for tests */
};

/* Initializes an empty set. `first` is the lowest page that can be free. */
void free_extents_init(struct free_extents *r, uint64_t first);
/* Frees the set. */
void free_extents_deinit(struct free_extents *r);
/* Sets the number of pages. Pages removed by a lower limit must not be free. */
void free_extents_limit_set(struct free_extents *r, uint64_t limit);
/* Returns true if page `id` is free. */
static inline bool free_extents_has(const struct free_extents *r, uint64_t id)
{
    return bitmap_get(&r->bits, id);
}
/* Adds pages [id, id + count), none of which may be free already. */
void free_extents_add(struct free_extents *r, uint64_t id, uint64_t count);
/* Removes the lowest `count` consecutive free pages and returns the first, or 0 if there are
 * none. */
uint64_t free_extents_allocate(struct free_extents *r, uint64_t count);
/* Returns what free_extents_allocate would return, without allocating. */
uint64_t free_extents_find(struct free_extents *r, uint64_t count);
/* Removes the free pages at the end and returns the new limit. */
uint64_t free_extents_trim(struct free_extents *r);
/* Asserts the invariants. */
void free_extents_check(const struct free_extents *r);

#endif
