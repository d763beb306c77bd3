/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/tree: one step of a way down a bucket's tree, whatever it is made of: a page in a pinned
 * frame, an inline page, or a node of the write tx.
 *
 * Problem     The same search runs over three forms of a page, on threads that may and that may
 *             not wait for the disk.
 * Design      struct place is one of the three; its accessors choose by `node`. Who goes down
 *             holds one place at a time and gives the parent back when it has the child.
 * Invariants  T1 either page or node is set; frame is set when page lies in one. T2 an element is
 *             asked for below the count (asserted).
 * Ownership   a place holds its pin until page_node_release.
 * Thread      as the tx.
 */
#ifndef BOLT_TREE_H
#define BOLT_TREE_H

#include "bolt/node.h"

struct page_node {
    const uint8_t *page;
    struct bolt_frame *frame;
    struct bolt_node *node; /* in place of page */
};

MUST_USE int page_node_root(const struct bolt_bucket *b, unsigned read_flags,
                            struct page_node *out);
MUST_USE int page_node_child(const struct bolt_bucket *b, const struct page_node *p, uint32_t i,
                             unsigned read_flags, struct page_node *out);
static inline void page_node_release(struct page_node *p)
{
    frame_unpin(p->frame);
    p->frame = NULL;
}

static inline bool page_node_is_leaf(const struct page_node *p)
{
    return p->node != NULL ? p->node->is_leaf : page_is_leaf(p->page);
}

static inline uint32_t page_node_count(const struct page_node *p)
{
    return p->node != NULL ? p->node->count : page_count(p->page);
}

static inline struct slice page_node_key(const struct page_node *p, uint32_t i)
{
    return p->node != NULL ? p->node->elements[i].key : page_key(p->page, i);
}

/* Leaf only. */
struct slice page_node_value(const struct page_node *p, uint32_t i);
uint32_t page_node_flags(const struct page_node *p, uint32_t i);
uint32_t page_node_leaf_search(const struct page_node *p, struct slice key, bool *out_exact);
uint32_t page_node_branch_search(const struct page_node *p, struct slice key);
/* "tree deeper than ..." */
int tree_report_depth(const struct bolt_bucket *b);

/* What lies under a key: value borrowed from frame (pinned), or from the write tx. */
struct tree_entry {
    struct slice value;
    uint32_t flags;
    struct bolt_frame *frame;
    struct bolt_node *node; /* its leaf, if the write tx has made a node of that */
    uint32_t index;         /* there */
};

/* ERR_NOT_FOUND, ERR_COLD ... */
MUST_USE int tree_find(const struct bolt_bucket *b, unsigned read_flags, struct slice key,
                       struct tree_entry *out);

/* Fills a bucket from the value of its element; nothing is owned by it but frame (taken). */
void bucket_from_value(struct bolt_bucket *b, struct slice value, struct bolt_frame *frame);

/* Write tx: the leaf node that key belongs to, with all nodes above it. */
MUST_USE int bucket_leaf_node(struct bolt_bucket *b, struct slice key, struct bolt_node **out);
/* Puts the header of bucket `name` into b; memory of both lives as long as the tx. */
MUST_USE int bucket_header_put(struct bolt_bucket *b, struct slice name, struct slice value);

#endif
