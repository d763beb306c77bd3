/* SPDX-License-Identifier: Apache-2.0
 *
 * Intrusive binary min-heap for timers, deadlines and leases.
 *
 * These are rescheduled or canceled far more often than they expire, so each node stores its
 * position and needs no search. Keys are stored in the slot array, so comparisons do not touch the
 * owning structs. Equal keys are ordered by `tie`; make (key, tie) unique to get a deterministic
 * order. The array never shrinks.
 *
 * Invariants:
 * - I1 No slot i sorts before its parent, (i - 1) / 2.
 * - I2 slots[n->position - 1].node == n.
 *
 * The caller owns the nodes and must remove a node before freeing it. Aborts when out of memory.
 * Thread: one at a time.
 */
#ifndef BASE_HEAP_H
#define BASE_HEAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Embedded in the element. A zeroed node is in no heap. */
struct heap_node {
    size_t position; /* slot index + 1, or 0 */
};

struct heap_slot {
    uint64_t key;
    uint64_t tie;
    struct heap_node *node;
};

/* A zeroed heap is empty. If len > 0, slots[0] is the minimum. */
struct heap {
    struct heap_slot *slots;
    size_t len;
    size_t cap;
};

/* Removes all nodes and keeps the memory. */
void heap_clear(struct heap *h);
/* Removes all nodes and frees the memory. */
void heap_deinit(struct heap *h);
/* Inserts `n`, or changes its key if it is already in the heap. */
void heap_put(struct heap *h, struct heap_node *n, uint64_t key, uint64_t tie);
/* Removes `n`. Does nothing if it is in no heap. */
void heap_remove(struct heap *h, struct heap_node *n);
/* Asserts I1 and I2 for all slots. */
void heap_check(const struct heap *h);

/* Returns whether `n` is in a heap. */
static inline bool heap_contains(const struct heap_node *n)
{
    return n->position != 0;
}

#endif
