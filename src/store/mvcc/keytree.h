/* SPDX-License-Identifier: Apache-2.0
 *
 * B+tree of keys and their histories.
 *
 * The tree serves two goals. A lookup among millions of keys with long common prefixes
 * ("/registry/pods/...") should touch few cache lines. A range request should know its count and
 * size without a scan.
 *
 * Nodes have 64 slots. Each node stores the length of its keys' common prefix and the next 4 bytes
 * of every key as an integer (the head). A search compares heads and reads a key only when they are
 * equal. Leaves hold the keys (keyleaf.h). Inner nodes own short separators, which need not be
 * keys, and the count and size of the live keys below each slot. An insertion at the end of a full
 * node leaves it full, so ascending keys fill nodes completely.
 *
 * Invariants:
 * - I1: keys ascend. Separator i is <= all keys below child i and > all keys below child i - 1.
 * - I2: heads, prefixes and subtree totals are up to date.
 * - I3: only the root may be an empty leaf.
 *
 * Ownership: the tree owns keys and histories. A path is valid until the next insert or remove. A
 * view's key is valid until the next change.
 * Thread: the index's. Tests: test/unit/mvcc/keytree_test.c.
 */
#ifndef MVCC_KEYTREE_H
#define MVCC_KEYTREE_H

#include "mvcc/keyleaf.h"

enum { KEYTREE_HEIGHT_MAX = 12 };

struct keytree {
    struct keynode *root;
    unsigned height; /* levels of inner nodes */
    /* All keys, including deleted ones that are not compacted yet. */
    uint64_t key_count;
    struct keysum live;
};

struct keytree_path {
    struct keynode *inner[KEYTREE_HEIGHT_MAX];
    uint8_t child[KEYTREE_HEIGHT_MAX]; /* slot taken in each inner node */
    struct keyleaf *leaf;
    unsigned at; /* position of the key in the leaf, or its insertion point */
};

/* Initializes an empty tree. */
void keytree_init(struct keytree *t);
/* Frees all nodes and histories. */
void keytree_deinit(struct keytree *t);

/* Returns the path to a key and its view, or false with the path to its insertion point. */
bool keytree_find(const struct keytree *t, struct slice key, struct keytree_path *out,
                  struct keyview *out_view);
/* Descends for all keys in lockstep, prefetching each level into the CPU cache. out[i] is the leaf
 * of keys[i] if that key exists; otherwise it may be any leaf. */
void keytree_prefetch_leaves(const struct keytree *t, const struct slice *keys, size_t count,
                             const struct keynode **out);
/* Moves to the first key >= `key`. Returns false if there is none. */
bool keytree_seek(const struct keytree *t, struct slice key, struct keytree_path *out);
/* Moves to the next key. Returns false at the end. */
bool keytree_next(const struct keytree *t, struct keytree_path *path);
/* Decodes the key at `path`. */
static inline void keytree_view(const struct keytree_path *path, struct keyview *out)
{
    keyleaf_view(path->leaf, path->at, out);
}
/* Returns true if every key in the path's leaf is < `end`. */
bool keytree_leaf_is_below(const struct keytree_path *path, struct slice end);
/* Returns the totals of all live keys < `key`. */
struct keysum keytree_rank(const struct keytree *t, struct slice key);
/* Returns the key that covers byte `offset` when the records of all keys are laid end to end.
 * Requires offset < live.stored_bytes. */
void keytree_at_byte(const struct keytree *t, uint64_t offset, struct keyview *out);

/* Inserts `v` at the path that keytree_find just returned for its key, and invalidates the path.
 * v->prefix must be empty. */
void keytree_insert(struct keytree *t, struct keytree_path *path, struct keyview *v);
/* Replaces the entry at `path` with a new view of the same key. `before` is the old entry's
 * keyview_sum. The caller owns the old history if it was replaced. */
void keytree_replace(struct keytree *t, struct keytree_path *path, struct keyview *v,
                     struct keysum before);
/* Removes the key at `path` and invalidates the path. The caller owns its history. */
void keytree_remove(struct keytree *t, struct keytree_path *path, struct keysum before);

/* Appends a leaf and takes ownership. Returns false, leaving it to the caller, unless its keys sort
 * after all others. */
bool keytree_append(struct keytree *t, struct keyleaf *leaf);

/* Asserts I1 to I3. */
void keytree_check(const struct keytree *t);

#endif
