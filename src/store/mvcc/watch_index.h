/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/watch_index (private): which live watchers look at a key.
 *
 * Problem     Ten thousand watchers of one prefix, or a hundred thousand of one key each: a change
 *             must find its own without asking all.
 * Design      A treap over the distinct intervals of live watchers, each with the largest end
 *             below it; the live ones hang on their interval.  Who is not live costs a change
 *             nothing: his interval is in no tree, and only says what he looks at.  Priorities come
 *             from a seeded generator: the same calls give the same tree.
 * Invariants  X1 an interval without live watchers is not in the tree.  X2 top is the largest end
 *             of the subtree.  X3 an interval whose list has watchers of an emptied tree does not
 *             come into another one: a copy does.
 * Ownership   Each watcher has a reference to its interval, the tree has none.
 * Thread      core.   See test/unit/mvcc/watch_test.c.
 */
#ifndef MVCC_WATCH_INDEX_H
#define MVCC_WATCH_INDEX_H

#include "base/list.h"
#include "base/prng.h"
#include "base/slice.h"

struct watch_interval {
    struct watch_interval *left;
    struct watch_interval *right;
    const struct watch_interval *max_end; /* whose end is the largest of this subtree */
    struct list watchers;
    uint64_t generation; /* of the tree that it is in; another one: in none */
    uint32_t refs;
    uint32_t priority;
    uint32_t key_len;
    uint32_t end_len;
    bool is_single;
    bool is_open_end;
    uint8_t bytes[]; /* key, end */
};

struct watch_index {
    struct watch_interval *root;
    struct prng prng;
    uint64_t generation;
    size_t count;
};

void watch_index_init(struct watch_index *x);
/* The interval [key, end), in no tree; the caller has a reference. */
struct watch_interval *watch_interval_create(struct watch_index *x, struct slice key,
                                             struct slice end, bool is_single, bool is_open_end);
void watch_interval_unref(struct watch_interval *i);
bool watch_interval_contains(const struct watch_interval *i, struct slice key);
/* No key of [least, most] is in it. */
bool watch_interval_is_disjoint(const struct watch_interval *i, struct slice min_key,
                                struct slice max_key);

/* Somebody who looks at i becomes live: what his reference is to from now on, and whose list he
 * must enter at once. */
struct watch_interval *watch_index_join(struct watch_index *x, struct watch_interval *i);
/* Somebody has left the list of i. */
void watch_index_leave(struct watch_index *x, struct watch_interval *i);
/* All leave at once, though they stay in their lists for now. */
void watch_index_clear(struct watch_index *x);
static inline bool watch_index_contains(const struct watch_index *x, const struct watch_interval *i)
{
    return i->generation == x->generation;
}
/* Every interval with the key in it, in order, until fn says false: then so does this. */
bool watch_index_find(const struct watch_index *x, struct slice key,
                      bool (*fn)(void *arg, struct watch_interval *i), void *arg);
void watch_index_check(const struct watch_index *x);

#endif
