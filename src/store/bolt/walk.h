/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/walk: every page run of a tree, with the trees of the buckets in it.
 *
 * Problem     Opening for writing must know what is free, and deleting a bucket what it had; both
 *             must end on a damaged file.
 * Design      Depth first.  Each run passes the pager's gate, and its keys must lie in the range
 *             that its parent gives it.  on_extent refuses a run that it has seen, which ends loops.
 *             The items of one bucket can be had on the way: who opens a file needs them next.
 * Failure     ERR_CORRUPT with the text remembered; the first error ends the walk.
 */
#ifndef BOLT_WALK_H
#define BOLT_WALK_H

#include "bolt/internal.h"

struct walk {
    struct bolt_tx *tx;
    int (*on_extent)(void *arg, const struct bolt_frame *frame);
    void *arg;
    const struct bolt_item_visitor *items; /* may be NULL */
    bool
        sets_resident; /* of the newest state, and its items are the counted ones: cache_set_resident */
};

MUST_USE int walk_tree(const struct walk *w, struct page_ref root);

#endif
