/* SPDX-License-Identifier: Apache-2.0
 *
 * Descends a bucket's tree, whether a level is a page in a frame, an inline page or a node.
 *
 * struct page_node wraps these three forms, like bbolt's pageNode. A descent holds one at a time,
 * and releases the parent once it has the child.
 *
 * Invariants:
 * - T1: Either `page` or `node` is set. `frame` is set if the page is in a frame.
 * - T2: Element indexes are below the count (asserted).
 *
 * Ownership: a page_node holds its reference until page_node_release. Thread: the tx's.
 */
#ifndef BOLT_TREE_H
#define BOLT_TREE_H

#include "bolt/node.h"

struct page_node {
    const uint8_t *page;
    struct bolt_frame *frame;
    struct bolt_node *node; /* replaces `page` */
};

/* Returns the root of the bucket's tree. */
MUST_USE int page_node_root(const struct bolt_bucket *b, unsigned read_flags,
                            struct page_node *out);
/* Returns child `i` of the branch `p`. */
MUST_USE int page_node_child(const struct bolt_bucket *b, const struct page_node *p, uint32_t i,
                             unsigned read_flags, struct page_node *out);
/* Releases the frame, if there is one. */
static inline void page_node_release(struct page_node *p)
{
    frame_unref(p->frame);
    p->frame = NULL;
}

/* Returns true for a leaf. */
static inline bool page_node_is_leaf(const struct page_node *p)
{
    return p->node != NULL ? p->node->is_leaf : page_is_leaf(p->page);
}

/* Returns the number of elements. */
static inline uint32_t page_node_count(const struct page_node *p)
{
    return p->node != NULL ? p->node->count : page_count(p->page);
}

/* Returns the key of element `i`. */
static inline struct slice page_node_key(const struct page_node *p, uint32_t i)
{
    return p->node != NULL ? p->node->elements[i].key : page_key(p->page, i);
}

/* Returns the value of leaf element `i`. */
struct slice page_node_value(const struct page_node *p, uint32_t i);
/* Returns the flags of leaf element `i`. */
uint32_t page_node_flags(const struct page_node *p, uint32_t i);
/* See page_leaf_search. */
uint32_t page_node_leaf_search(const struct page_node *p, struct slice key, bool *out_exact);
/* See page_branch_search. */
uint32_t page_node_branch_search(const struct page_node *p, struct slice key);
/* Reports a tree that is too deep or cyclic, and returns ERR_CORRUPT. */
int tree_report_depth(const struct bolt_bucket *b);

/* The result of a lookup. `value` is borrowed from the referenced `frame` or from the write tx. */
struct tree_entry {
    struct slice value;
    uint32_t flags;
    struct bolt_frame *frame;
    struct bolt_node *node; /* the leaf, if the write tx has a node for it */
    uint32_t index;         /* position in the leaf */
};

/* Looks up `key`. The caller releases out->frame. Returns 0, ERR_NOT_FOUND, ERR_COLD or a read
 * error. */
MUST_USE int tree_find(const struct bolt_bucket *b, unsigned read_flags, struct slice key,
                       struct tree_entry *out);

/* Initializes a bucket handle from its stored value, taking over the reference to `frame`. */
void bucket_from_value(struct bolt_bucket *b, struct slice value, struct bolt_frame *frame);

/* Returns the leaf node that covers `key`, creating nodes for the whole path. Write tx only. */
MUST_USE int bucket_leaf_node(struct bolt_bucket *b, struct slice key, struct bolt_node **out);
/* Stores the header of the nested bucket `name` in `b`. Both slices must stay valid until the tx
 * ends. */
MUST_USE int bucket_header_put(struct bolt_bucket *b, struct slice name, struct slice value);

#endif
