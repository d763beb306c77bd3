/* SPDX-License-Identifier: Apache-2.0
 *
 * base/heap: what is due first: a binary heap of nodes that are embedded in their owners.
 *
 * Problem     Timers, deadlines and leases are moved and taken out far more often than they come to
 *             the top: that must cost no search.
 * Design      One array; a slot holds the key beside the node, so that comparing touches no owner,
 *             and the node knows its slot.  Equal keys go by `tie`: whoever needs the same order in
 *             every run makes (key, tie) unique.  The array grows and never shrinks: a warm heap
 *             costs no malloc.
 * Invariants  I1 no slot is before the one at (i - 1) / 2.  I2 slots[n->at - 1].node == n.
 * Ownership   Nodes are the owner's; one must be taken out before its memory goes.
 * Thread      any, one at a time.  Failure: aborts when memory ends.
 */
#ifndef BASE_HEAP_H
#define BASE_HEAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Zeroed: in no heap. */
struct heap_node {
    size_t position; /* its slot + 1 */
};

struct heap_slot {
    uint64_t key;
    uint64_t tie;
    struct heap_node *node;
};

/* Zeroed: empty.  The first one is slots[0], if len > 0. */
struct heap {
    struct heap_slot *slots;
    size_t len;
    size_t cap;
};

/* Lets go of all nodes and keeps the memory. */
void heap_clear(struct heap *h);
void heap_deinit(struct heap *h);
/* Puts n in, or moves it when it is in. */
void heap_put(struct heap *h, struct heap_node *n, uint64_t key, uint64_t tie);
/* Nothing when it is not in. */
void heap_remove(struct heap *h, struct heap_node *n);
/* Asserts I1 and I2 of all slots. */
void heap_check(const struct heap *h);

static inline bool heap_contains(const struct heap_node *n)
{
    return n->position != 0;
}

#endif
