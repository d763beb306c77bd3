/* SPDX-License-Identifier: Apache-2.0
 *
 * Queue of revisions that compaction has dropped from the index but not yet from the file.
 *
 * The index yields revisions in key order, but the file is in revision order. Removing them
 * unsorted would touch one page per record and make compaction quadratic. The queue returns them in
 * revision order.
 *
 * It consists of sorted runs and a heap of their heads, so no call costs more than sorting one run.
 * Each run has its own allocation, because growing a single array blocked the main thread for 4 ms.
 *
 * Invariant G1: every run except the last is sorted; after removal_queue_sort the last one is too.
 * Limit: REMOVAL_QUEUE_MAX revisions (8 MiB). A larger compaction drains and refills the queue.
 * Thread: main. Tests: test/unit/mvcc/removal_queue_test.c.
 */
#ifndef MVCC_REMOVAL_QUEUE_H
#define MVCC_REMOVAL_QUEUE_H

#include "base/heap.h"
#include "mvcc/keyhistory.h"

enum {
    REMOVAL_QUEUE_RUN_LEN = 1024, /* sorting one run takes about 0.1 ms */
    REMOVAL_QUEUE_RUNS_MAX = 512,
    REMOVAL_QUEUE_MAX = REMOVAL_QUEUE_RUN_LEN * REMOVAL_QUEUE_RUNS_MAX,
};

struct removal_queue {
    size_t len;        /* revisions added, over all runs */
    struct heap heads; /* the smallest remaining revision of each run */
    struct removal_queue_run {
        struct heap_node node;
        struct keyrev *revs; /* REMOVAL_QUEUE_RUN_LEN slots; NULL if unused or drained */
        uint32_t at;
        uint32_t len;
    } runs[REMOVAL_QUEUE_RUNS_MAX];
};

/* Frees all memory and leaves the queue empty and reusable. */
void removal_queue_deinit(struct removal_queue *q);
/* Returns how many more revisions can be added. */
size_t removal_queue_capacity_left(const struct removal_queue *q);
/* Adds a revision. The queue must have capacity left and must not be draining. */
void removal_queue_add(struct removal_queue *q, const struct keyrev *rev);
/* Prepares for draining. Call between the last add and the first pop. */
void removal_queue_sort(struct removal_queue *q);
/* Pops the smallest revision. Returns false and frees the memory when none is left. */
bool removal_queue_pop(struct removal_queue *q, struct keyrev *out);

#endif
