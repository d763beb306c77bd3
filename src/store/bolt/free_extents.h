/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/free_extents: which pages are free, and where the first run of n of them begins.
 *
 * Problem     A large file that has lived has a million holes of one page; a run of two must be
 *             found without a look at each of them.
 * Design      One bit a page, and three numbers for each block of 4,096 pages: how many are free at
 *             its beginning, how many at its end, and a bound for the longest run inside. A search
 *             goes over the blocks, adding up what ends in one and begins in the next, and looks
 *             into a block only when its bound promises enough. Taking pages keeps begin and end
 *             exact and the bound a bound; a look that finds less than promised sets it right. What
 *             became free makes its block unknown until the next look.
 * Invariants  R1 nothing is free below `first`, nor at or above `limit`. R2 of a block that is
 *             known head and tail are exact, and no run inside is longer than `longest`.
 * Thread      the write tx's.
 * See         test/unit/bolt/free_extents_test.c
 */
#ifndef BOLT_FREE_EXTENTS_H
#define BOLT_FREE_EXTENTS_H

#include "bolt/bitmap.h"

enum { FREE_BLOCK_PAGES = 4096, FREE_BLOCK_UNKNOWN = UINT16_MAX };

struct free_block {
    uint16_t head; /* FREE_BLOCK_UNKNOWN: pages became free since the last look */
    uint16_t tail;
    uint16_t longest;
};

struct free_extents {
    struct bitmap bits;
    struct free_block *blocks;
    size_t block_count;
    uint64_t limit; /* pages known: [0, limit) */
    uint64_t count;
    uint64_t first;
    uint64_t failed_count; /* no run of that many pages since the last add */
    uint64_t block_scans;  /* blocks whose bits were gone through, ever: for tests */
};

void free_extents_init(struct free_extents *r, uint64_t first);
void free_extents_deinit(struct free_extents *r);
/* What is taken away by a lower limit is not free. */
void free_extents_limit_set(struct free_extents *r, uint64_t limit);
static inline bool free_extents_has(const struct free_extents *r, uint64_t id)
{
    return bitmap_get(&r->bits, id);
}
/* The run, none of it free, becomes free. */
void free_extents_add(struct free_extents *r, uint64_t id, uint64_t count);
/* Takes the lowest run of count pages and returns where it begins; 0: there is none. */
uint64_t free_extents_allocate(struct free_extents *r, uint64_t count);
/* Where free_extents_allocate would begin. */
uint64_t free_extents_find(struct free_extents *r, uint64_t count);
/* Free pages at the end are known no more; returns the new limit. */
uint64_t free_extents_trim(struct free_extents *r);
void free_extents_check(const struct free_extents *r);

#endif
