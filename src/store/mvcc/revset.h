/* SPDX-License-Identifier: Apache-2.0
 *
 * Compact set of revisions that is filled in any order and queried in ascending order.
 *
 * It holds HashKV's keep set, which the index yields in key order. The set stores sorted runs of
 * varint deltas, 3 to 4 bytes per revision, and merges them through a heap. A plain sorted array
 * took 3 GB for 100 million keys and blocked the main thread whenever it grew.
 *
 * A zeroed struct is an empty set. Allocation failure aborts.
 * Thread: any, one at a time. Tests: test/unit/mvcc/revset_test.c.
 */
#ifndef MVCC_REVSET_H
#define MVCC_REVSET_H

#include "base/heap.h"

enum { REVSET_RUN = 2048 }; /* sorting one run takes about 0.25 ms */

struct revset {
    struct revset_rev *unsorted; /* up to REVSET_RUN revisions that are not in a run yet */
    size_t unsorted_len;
    struct heap runs; /* ordered by each run's smallest remaining revision */
};

/* Frees all memory and leaves the set empty. */
void revset_deinit(struct revset *s);
/* Adds a revision; both parts must be >= 0. Not allowed after revset_has. */
void revset_add(struct revset *s, int64_t main, int64_t sub);
/* Returns true if the set contains the revision. Discards all smaller ones. */
bool revset_has(struct revset *s, int64_t main, int64_t sub);

#endif
