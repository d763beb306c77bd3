/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/revset (private): very many revisions, added in any order and asked for in theirs.
 *
 * Problem     A hash must know of each old record whether a key still has it, and the index tells that
 *             in the order of the keys. One array of them, and its sort, took 3 GB for 100 million keys;
 *             and the main loop stood still whenever it grew.
 * Design      Sorted runs of differences, as varints: 3 to 4 bytes a revision. A heap of their heads merges them.
 * Ownership   Zeroed: empty.  revset_deinit makes it so again.
 * Thread      any, one at a time.  Failure: aborts when memory ends.
 * See         test/unit/mvcc/revset_test.c
 */
#ifndef MVCC_REVSET_H
#define MVCC_REVSET_H

#include "base/heap.h"

enum { REVSET_RUN = 2048 }; /* is sorted in a quarter of a millisecond */

struct revset {
    struct revset_rev *unsorted; /* REVSET_RUN, in no run yet */
    size_t unsorted_len;
    struct heap runs; /* by the least revision that each has left */
};

void revset_deinit(struct revset *s);
/* Neither is negative.  Not after revset_has. */
void revset_add(struct revset *s, int64_t main, int64_t sub);
/* Is it there?  What is below it is forgotten. */
bool revset_has(struct revset *s, int64_t main, int64_t sub);

#endif
