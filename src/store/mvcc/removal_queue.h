/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/removal_queue (private): revisions that left the index and are still in the file, given back in
 * order.
 *
 * Problem     The index gives what a compaction drops in key order, but the file is in revision
 *             order: removed as they come, a thousand records touch a thousand pages, each batch
 *             rewrites half of the file, and a compaction costs the square of its size.
 * Design      Sorted runs and a heap of their heads: no step is longer than the sort of one run, however much
 *             there is. Each has memory of its own: one array for all was copied when it grew, 4 ms.
 * Invariants  G1 every run but the last is sorted; after removal_queue_sort the last one too.
 * Limits      REMOVAL_QUEUE_MAX revisions (8 MiB); who has more goes round again.
 * Thread      core.   See test/unit/mvcc/removal_queue_test.c.
 */
#ifndef MVCC_REMOVAL_QUEUE_H
#define MVCC_REMOVAL_QUEUE_H

#include "base/heap.h"
#include "mvcc/keyhistory.h"

enum {
    REMOVAL_QUEUE_RUN_LEN = 1024, /* is sorted in a tenth of a millisecond */
    REMOVAL_QUEUE_RUNS_MAX = 512,
    REMOVAL_QUEUE_MAX = REMOVAL_QUEUE_RUN_LEN * REMOVAL_QUEUE_RUNS_MAX,
};

struct removal_queue {
    size_t len;        /* of all runs, as added */
    struct heap heads; /* the least of each run that has something left */
    struct removal_queue_run {
        struct heap_node node;
        struct keyrev *revs; /* REMOVAL_QUEUE_RUN_LEN; NULL: none, or all are taken */
        uint32_t at;
        uint32_t len;
    } runs[REMOVAL_QUEUE_RUNS_MAX];
};

void removal_queue_deinit(struct removal_queue *q);
/* How many more there is room for. */
size_t removal_queue_capacity_left(const struct removal_queue *q);
/* removal_queue_capacity_left > 0, and nothing was taken since it was empty. */
void removal_queue_add(struct removal_queue *q, const struct keyrev *rev);
/* After the last removal_queue_add, before the first removal_queue_pop. */
void removal_queue_sort(struct removal_queue *q);
/* The least that is left; false: nothing is, and the memory is given back. */
bool removal_queue_pop(struct removal_queue *q, struct keyrev *out);

#endif
