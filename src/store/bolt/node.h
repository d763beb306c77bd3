/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes: the in-memory form of the pages that a write transaction modifies.
 *
 * A batch often changes a thousand records on a few pages, so pages are rebuilt only once, at
 * commit. Every page on the path from a changed leaf to its root becomes a node. A branch element
 * points to its child's node if there is one, and otherwise to the child's page. A node owns only
 * its element array. Keys and values stay in the referenced frame, the tx's arena or the caller's
 * memory.
 *
 * Separator keys may be stale during the tx, but are never above their child's first key, except
 * for child 0. Spilling corrects them.
 *
 * Invariants:
 * - N1: Keys are strictly ascending.
 * - N2: A node is referenced by exactly one branch element or bucket.
 *
 * Ownership: tx.nodes owns all nodes until the tx ends. Thread: the write tx's.
 */
#ifndef BOLT_NODE_H
#define BOLT_NODE_H

#include "bolt/internal.h"
#include "bolt/page.h"

enum { PACKED_LEAF_FULL_PERCENT = 96 }; /* a fuller leaf is not worth a longer extent */

/* Returns the usual maximum size of a packed leaf. Large records can exceed it (spill.c). */
static inline size_t packed_leaf_bytes_max(size_t page_size)
{
    enum { BYTES = 16 << 10 };
    return page_size > BYTES ? page_size : BYTES;
}

struct element {
    struct slice key;
    union {
        struct slice value; /* leaf */
        struct {
            uint64_t id; /* the child's page, if `node` is NULL */
            struct bolt_node *node;
        } child; /* branch */
    };
    union {
        uint32_t flags;    /* leaf: PAGE_ELEMENT_BUCKET or 0 */
        uint32_t checksum; /* branch: the child's checksum, as in page_ref */
    };
    uint8_t pages; /* branch: the child's length, as in page_ref */
};

struct bolt_node {
    struct list_node link; /* in tx.nodes */
    /* the source page, referenced because keys and values point into it */
    struct bolt_frame *frame;
    uint64_t id; /* the page that it replaces; 0: none */
    uint64_t page_count;
    bool is_leaf;
    bool is_unbalanced; /* elements were removed, so rebalancing must examine it */
    uint32_t count;
    uint32_t cap;
    struct element *elements;
};

/* Creates an empty node. */
struct bolt_node *node_create(struct bolt_tx *tx, bool is_leaf);
/* Creates a node from a page, taking over the reference to `frame`. */
struct bolt_node *node_from_frame(struct bolt_tx *tx, struct bolt_frame *frame);
/* Creates a leaf node from the page of an inline bucket. */
struct bolt_node *node_from_inline(struct bolt_tx *tx, const uint8_t *page);
/* Removes the node from its tx and frees it. */
void node_destroy(struct bolt_node *n);

/* Like page_leaf_search, for a node. */
uint32_t node_leaf_search(const struct bolt_node *n, struct slice key, bool *out_exact);
/* Like page_branch_search, for a node. */
uint32_t node_branch_search(const struct bolt_node *n, struct slice key);
/* Inserts `e` at index `at`. */
void node_insert(struct bolt_node *n, uint32_t at, struct element e);
/* Removes element `at` and marks the node as unbalanced. */
void node_remove(struct bolt_node *n, uint32_t at);
/* Returns the size in bytes of a page with elements [lo, hi). */
size_t node_size(const struct bolt_node *n, uint32_t lo, uint32_t hi);
/* Returns the bytes that element `i` takes in a page. */
static inline size_t node_element_size(const struct bolt_node *n, uint32_t i)
{
    const struct element *e = &n->elements[i];
    return PAGE_ELEMENT_BYTES + e->key.len + (n->is_leaf ? e->value.len : PAGE_CHECKSUM_BYTES);
}
/* Returns the page reference of a branch element whose child is not a node. */
static inline struct page_ref element_ref(const struct element *e)
{
    return (struct page_ref){e->child.id, e->checksum, e->pages};
}
/* Serializes elements [lo, hi) into `page`. */
void node_build(const struct bolt_node *n, uint32_t lo, uint32_t hi, uint8_t *page, size_t len,
                uint64_t id, uint32_t overflow);
/* Returns child `i` as a node, loading its page if necessary. */
MUST_USE int node_child(struct bolt_tx *tx, struct bolt_node *n, uint32_t i,
                        struct bolt_node **out);
/* Asserts N1 for the node and its descendants. */
void node_check(const struct bolt_node *n);

/* Merges the bucket's underfull nodes with their siblings (rebalance.c). */
MUST_USE int bucket_rebalance(struct bolt_bucket *b);
/* Writes the bucket's nodes to new extents in tx.dirty and updates its root (spill.c). */
MUST_USE int bucket_spill(struct bolt_bucket *b);
/* Rebalances and spills the buckets nested in `b`, and then `b` itself (spill.c). */
MUST_USE int bucket_commit(struct bolt_bucket *b);

#endif
