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
 * Limit: REMOVAL_QUEUE_MAX revisions (256 MiB), which is five minutes of 55,000 writes per second. A
 * larger compaction drains and refills the queue, and rewrites most leaves once for each filling.
 * Thread: main. Tests: test/unit/mvcc/removal_queue_test.c.
 */
#ifndef MVCC_REMOVAL_QUEUE_H
#define MVCC_REMOVAL_QUEUE_H

#include "base/heap.h"
#include "mvcc/keyhistory.h"

enum {
    REMOVAL_QUEUE_RUN_LEN = 1024, /* sorting one run takes about 0.1 ms */
    REMOVAL_QUEUE_MAX = 16 << 20,
};

/* A zeroed queue is empty. */
struct removal_queue {
    size_t len;                     /* revisions added, over all runs */
    struct heap heads;              /* the sorted runs, by their smallest remaining revision */
    struct removal_queue_run *open; /* the run being filled, or NULL */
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
