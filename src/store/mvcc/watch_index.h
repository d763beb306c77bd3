/* SPDX-License-Identifier: Apache-2.0
 *
 * Interval tree that finds the synced watchers of a key.
 *
 * It is a treap of the distinct intervals of synced watchers, augmented with the largest end in
 * each subtree. Watchers of the same interval share a node. The interval of an unsynced watcher is
 * not in the tree, so it costs writes nothing. Priorities come from a seeded generator, which keeps
 * the tree deterministic.
 *
 * Invariants:
 * - X1: an interval without synced watchers is not in the tree.
 * - X2: max_end is the interval with the largest end in the subtree.
 * - X3: an interval that still lists watchers from before watch_index_clear is never reinserted; a
 *   copy is.
 *
 * Ownership: each watcher holds a reference to its interval; the tree holds none.
 * Thread: main. Tests: test/unit/mvcc/watch_test.c.
 */
#ifndef MVCC_WATCH_INDEX_H
#define MVCC_WATCH_INDEX_H

#include "base/list.h"
#include "base/prng.h"
#include "base/slice.h"

struct watch_interval {
    struct watch_interval *left;
    struct watch_interval *right;
    const struct watch_interval *max_end; /* the interval with the largest end in this subtree */
    struct list watchers;
    uint64_t generation; /* equals the index's generation while it is in the tree */
    uint32_t refs;
    uint32_t priority;
    uint32_t key_len;
    uint32_t end_len;
    bool is_single;
    bool is_open_end;
    uint8_t bytes[]; /* key, then end */
};

struct watch_index {
    struct watch_interval *root;
    struct prng prng;
    uint64_t generation;
    size_t count;
};

/* Initializes an empty tree. */
void watch_index_init(struct watch_index *x);
/* Creates the interval [key, end) outside the tree. The caller owns one reference. */
struct watch_interval *watch_interval_create(struct watch_index *x, struct slice key,
                                             struct slice end, bool is_single, bool is_open_end);
/* Releases a reference and frees the interval with the last one. */
void watch_interval_unref(struct watch_interval *i);
/* Returns true if `key` is in the interval. */
bool watch_interval_contains(const struct watch_interval *i, struct slice key);
/* Returns true if the interval contains no key of [min_key, max_key]. */
bool watch_interval_is_disjoint(const struct watch_interval *i, struct slice min_key,
                                struct slice max_key);

/* Ensures that the tree has an interval equal to `i`, and returns it. The caller's reference moves
 * to the result, whose watcher list it must join immediately. */
struct watch_interval *watch_index_join(struct watch_index *x, struct watch_interval *i);
/* Removes `i` from the tree if its last watcher has left. */
void watch_index_leave(struct watch_index *x, struct watch_interval *i);
/* Empties the tree in O(1). Watchers stay in the lists of their intervals. */
void watch_index_clear(struct watch_index *x);
/* Returns true if `i` is in the tree. */
static inline bool watch_index_contains(const struct watch_index *x, const struct watch_interval *i)
{
    return i->generation == x->generation;
}
/* Calls `fn` in order for each interval that contains `key`. Stops and returns false if `fn`
 * does. */
bool watch_index_find(const struct watch_index *x, struct slice key,
                      bool (*fn)(void *arg, struct watch_interval *i), void *arg);
/* Asserts X1, X2 and the treap order. */
void watch_index_check(const struct watch_index *x);

#endif
