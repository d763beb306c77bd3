/* SPDX-License-Identifier: Apache-2.0
 *
 * Rebalances a tree after deletions: removes empty nodes and merges underfull ones with a sibling.
 *
 * A compaction empties most pages of a file, and without merging many would hold a single record.
 * The tree is processed bottom-up. A child that lost elements is underfull if its size is <= page
 * size * fill / 2, or if it has at most 1 element (leaf) or 2 elements (branch). A leaf of a packed
 * bucket is underfull below 80 % of its extent, or below 96 % if its records are larger than a
 * page. An underfull child merges with its left sibling, or
 * with its right sibling if it is the first. Spilling splits a result that is too large. A root
 * branch with one child is replaced by that child.
 *
 * Keys and values that a merged node borrowed stay valid through the frame of the removed node.
 * Reading a sibling can fail; nothing on disk has changed at that point.
 */
#include "bolt/node.h"
#include "bolt/pager.h"

enum { UNDERFULL_PERCENT = 25, UNDERFULL_PACKED_PERCENT = 45, UNDERFULL_LEAF_PERCENT = 80 };

static bool is_packed_leaf_underfull(const struct bolt_node *n, size_t page_size)
{
    size_t size = node_size(n, 0, n->count);
    size_t extent = (size + page_size - 1) / page_size * page_size;
    bool has_large_records = size > n->count * page_size;
    return size * 100 <
           extent * (has_large_records ? PACKED_LEAF_FULL_PERCENT : UNDERFULL_LEAF_PERCENT);
}

static bool is_underfull(const struct bolt_bucket *b, const struct bolt_node *n)
{
    size_t page_size = b->tx->db->page_size;
    if (b->is_packed && n->is_leaf) {
        return is_packed_leaf_underfull(n, page_size);
    }
    if (n->count <= (n->is_leaf ? 1u : 2u)) {
        return true;
    }
    size_t threshold =
        page_size * (b->is_packed ? UNDERFULL_PACKED_PERCENT : UNDERFULL_PERCENT) / 100;
    size_t size = PAGE_HEADER_BYTES;
    for (uint32_t i = 0; i < n->count; i++) {
        size += node_element_size(n, i);
        if (size > threshold) {
            return false;
        }
    }
    return true;
}

/* Frees the node's page. Its frame stays referenced, because keys and values may point into it. */
static int drop_page(struct bolt_tx *tx, struct bolt_node *n)
{
    ensure(n->id == 0 || n->page_count > 0);
    if (n->id == 0) {
        return 0;
    }
    uint64_t id = n->id;
    n->id = 0;
    return tx_free_extent(tx, id, n->page_count);
}

/* Merges children `left` and `left + 1` of `n`. Sets *out_done to false if they cannot be
 * merged. */
static int merge_siblings(struct bolt_tx *tx, struct bolt_node *n, uint32_t left, bool *out_done)
{
    struct bolt_node *a;
    struct bolt_node *b;
    ensure(left + 1 < n->count);
    int err = node_child(tx, n, left, &a);
    if (err == 0) {
        err = node_child(tx, n, left + 1, &b);
    }
    if (err != 0) { /* a corrupt sibling only postpones the merge */
        *out_done = false;
        return err == ERR_CORRUPT ? 0 : err;
    }
    *out_done = a->is_leaf == b->is_leaf || a->count == 0;
    if (!*out_done) {
        return 0;
    }
    /* bbolt itself writes neither empty leaves nor trees of uneven depth */
    if (a->count == 0) {
        b->is_unbalanced = true;
        node_remove(n, left);
        return drop_page(tx, a);
    }
    for (uint32_t i = 0; i < b->count; i++) {
        node_insert(a, a->count, b->elements[i]);
    }
    b->count = 0;
    a->is_unbalanced = true; /* may still be underfull */
    err = drop_page(tx, b);
    node_remove(n, left + 1);
    return err;
}

static int rebalance_node(struct bolt_bucket *b, struct bolt_node *n, unsigned depth);

static int rebalance_children(struct bolt_bucket *b, struct bolt_node *n, unsigned depth)
{
    int err = 0;
    ensure(!n->is_leaf);
    for (uint32_t i = 0; err == 0 && i < n->count; i++) {
        struct bolt_node *child = n->elements[i].child.node;
        if (child != NULL && !child->is_leaf) {
            err = rebalance_node(b, child, depth + 1);
        }
    }
    return err;
}

static int rebalance_node(struct bolt_bucket *b, struct bolt_node *n, unsigned depth)
{
    ensure(!n->is_leaf);
    ensure(depth < BOLT_DEPTH_MAX);
    int err = rebalance_children(b, n, depth);
    /* Each iteration either advances or removes an element from `n`, so the loop terminates. */
    uint32_t i = 0;
    while (err == 0 && i < n->count) {
        struct bolt_node *child = n->elements[i].child.node;
        /* An empty leaf may also come from a file that bbolt did not write. */
        if (child == NULL || (!child->is_unbalanced && child->count > 0)) {
            i++;
            continue;
        }
        child->is_unbalanced = false;
        tx_maybe_yield(b->tx, TX_WORK_ELEMENT);
        if (child->count == 0) {
            err = drop_page(b->tx, child);
            node_remove(n, i);
        } else if (n->count > 1 && is_underfull(b, child)) {
            bool is_done;
            uint32_t left = i > 0 ? i - 1 : 0;
            err = merge_siblings(b->tx, n, left, &is_done);
            i = err == 0 && is_done ? left : i + 1;
        } else {
            i++;
        }
    }
    return err;
}

static int collapse_root(struct bolt_bucket *b)
{
    for (;;) {
        struct bolt_node *root = b->root_node;
        ensure(root != NULL);
        if (root->is_leaf || root->count > 1) {
            return 0;
        }
        struct bolt_node *child = NULL;
        int err = 0;
        if (root->count == 0) {
            child = node_create(b->tx, true);
        } else {
            err = node_child(b->tx, root, 0, &child);
        }
        if (err == 0) {
            err = drop_page(b->tx, root);
        }
        if (err != 0) {
            return err;
        }
        b->root_node = child;
    }
}

int bucket_rebalance(struct bolt_bucket *b)
{
    ensure(b->root_node != NULL);
    ensure(!b->is_deleted);
    int err = 0;
    if (!b->root_node->is_leaf) {
        err = rebalance_node(b, b->root_node, 0);
    }
    if (err != 0) {
        return err;
    }
    return collapse_root(b);
}
