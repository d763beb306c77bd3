/* SPDX-License-Identifier: Apache-2.0
 *
 * Depth-first traversal of all extents of a tree, including nested buckets.
 *
 * Used to find the free pages at open and the pages of a deleted bucket. The pager validates each
 * extent, and its keys must lie in the range that its parent assigns. Cycles end at the depth
 * limit, or when on_extent rejects an extent that it has already seen. The walk can also report the
 * items of one bucket.
 */
#ifndef BOLT_WALK_H
#define BOLT_WALK_H

#include "bolt/internal.h"

struct walk {
    struct bolt_tx *tx;
    int (*on_extent)(void *arg, const struct bolt_frame *frame);
    void *arg;
    const struct bolt_item_visitor *items; /* may be NULL */
    /* call cache_set_resident; requires the newest state, and `items` for the record bucket */
    bool sets_resident;
};

/* Calls w->on_extent for every extent from `root` down. Stops at the first error, whose message is
 * stored by db_report. */
MUST_USE int walk_tree(const struct walk *w, struct page_ref root);

#endif
