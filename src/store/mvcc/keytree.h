/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/keytree: B+tree of keys with their histories, in key order.
 *
 * Problem     A lookup among millions of keys should touch few cache lines although keys share long
 *             prefixes ("/registry/pods/..."), and a list must know count and bytes of what it
 *             will send before it walks anything.
 * Design      Nodes of 64. Each node knows how many leading bytes all its keys share (skip) and
 *             holds the 4 bytes behind them of every key as a number (head), so a search compares
 *             numbers in a row and looks at a key only for equal heads. Leaves hold the keys
 *             themselves (keyleaf.h); inner nodes own short separators, which need not be keys.
 *             Every inner slot holds count and bytes of the living keys below it. A node that is
 *             split by an insertion at its end stays full: keys that arrive in order fill the nodes.
 * Invariants  I1 keys ascend; separator i <= every key below child i, > every key below child i-1.
 *             I2 heads are right, what is skipped is shared; sums equal the sums of what is below.
 *             I3 only the root may be an empty leaf.
 * Ownership   Owns keys and histories. A path is valid until the tree changes shape (insert,
 *             remove); keytree_replace keeps it valid. A view's key is valid until the next change.
 * Thread      main loop.
 * See         test/unit/mvcc/keytree_test.c.
 */
#ifndef MVCC_KEYTREE_H
#define MVCC_KEYTREE_H

#include "mvcc/keyleaf.h"

enum { KEYTREE_HEIGHT_MAX = 12 };

struct keytree {
    struct keynode *root;
    unsigned height; /* inner nodes above a leaf */
    uint64_t key_count;
    struct keysum live;
};

struct keytree_path {
    struct keynode *inner[KEYTREE_HEIGHT_MAX];
    uint8_t child[KEYTREE_HEIGHT_MAX]; /* slot taken */
    struct keyleaf *leaf;
    unsigned at; /* position in leaf: of the key, or where it belongs */
};

void keytree_init(struct keytree *t);
void keytree_deinit(struct keytree *t);

/* The way to a key and what stands there; false: the way to where it belongs. */
bool keytree_find(const struct keytree *t, struct slice key, struct keytree_path *out,
                  struct keyview *out_view);
/* The leaves where keys are that are there; another key may belong to another one.  All go down together, so
 * that what each needs next is on its way from memory: in the end the head of its leaf. */
void keytree_prefetch_leaves(const struct keytree *t, const struct slice *keys, size_t count,
                             const struct keynode **out);
/* To the first key >= key; false: there is none. */
bool keytree_seek(const struct keytree *t, struct slice key, struct keytree_path *out);
bool keytree_next(const struct keytree *t, struct keytree_path *path);
/* What stands at a path that leads to a key. */
static inline void keytree_view(const struct keytree_path *path, struct keyview *out)
{
    keyleaf_view(path->leaf, path->at, out);
}
/* Every key in the leaf of path is below end. */
bool keytree_leaf_is_below(const struct keytree_path *path, struct slice end);
/* Sum over the living keys < key. */
struct keysum keytree_rank(const struct keytree *t, struct slice key);
/* The living key in whose record byte number offset of all of them lies; offset < live.bytes. */
void keytree_at_byte(const struct keytree *t, uint64_t offset, struct keyview *out);

/* Inserts at a path that keytree_find just made for this key, which is in one piece; the path is
 * not valid any more. */
void keytree_insert(struct keytree *t, struct keytree_path *path, struct keyview *v);
/* What stands at path becomes v (same key); before: keyview_sum of the old one, whose record is the
 * caller's if it is another. */
void keytree_replace(struct keytree *t, struct keytree_path *path, struct keyview *v,
                     struct keysum before);
/* The key at path leaves, its record is the caller's; the path is not valid any more. */
void keytree_remove(struct keytree *t, struct keytree_path *path, struct keysum before);

/* A leaf that comes behind all keys; false: it does not, and is the caller's. */
bool keytree_append(struct keytree *t, struct keyleaf *leaf);

void keytree_check(const struct keytree *t);

#endif
