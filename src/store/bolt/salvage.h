/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a damaged database file, for offline recovery. It needs no valid meta page, starts a walk at
 * any page, and also reads free pages, which hold earlier copies of the trees.
 *
 * Thread: any, one at a time; blocks. See test/fuzz/rescue_fuzz.c.
 */
#ifndef BOLT_SALVAGE_H
#define BOLT_SALVAGE_H

#include "bolt/bolt.h"

/* A bucket's tree. All zeros is an empty one. */
struct bolt_tree {
    uint64_t page;     /* of its top; 0: it is inline */
    uint32_t checksum; /* of the top extent; 0: none */
    struct slice inline_page;
};

struct bolt_salvage {
    struct env_file *file;
    uint32_t page_size;
    uint64_t pages;        /* in the file */
    struct bolt_tree root; /* of the newest valid meta page; page 0: neither is valid */
    uint64_t pages_read;
    uint64_t unchecked_extents; /* those that walks have read without a checksum */
};

/* Opens the file read-only, with a shared lock. Returns ERR_LOCKED or a disk error; `s` then has no
 * pages. Always call bolt_salvage_close. */
MUST_USE int bolt_salvage_open(struct bolt_salvage *s, struct env_disk *disk, const char *path);
/* Closes the file. `s` may be zeroed. */
void bolt_salvage_close(struct bolt_salvage *s);

/* Receives an item, which is valid during the call. `bucket` is its tree if it is a bucket, and
 * otherwise NULL. A nonzero result ends the walk. The callback may start another walk. */
typedef int bolt_salvage_item_fn(void *arg, struct slice key, struct slice value,
                                 const struct bolt_tree *bucket);

/* Reports the items of `tree` in key order, up to its first fault: an invalid page, a wrong checksum,
 * keys out of order, or a child that does not start at its parent's key. Returns ERR_CORRUPT then,
 * and names the page in `error`, which may be NULL. Otherwise returns 0 or the callback's result. */
MUST_USE int bolt_salvage_walk(struct bolt_salvage *s, struct bolt_tree tree,
                               bolt_salvage_item_fn *on_item, void *arg, struct buf *error);

/* An element of a branch or leaf page. */
struct bolt_element {
    uint64_t page;
    uint32_t position; /* in the page, from 0 */
    uint64_t child;    /* 0 in a leaf */
    bool is_bucket;
    struct slice key;
    struct slice value_start; /* the part of the value that lies in `page` */
    size_t value_len;
};

/* Reports the elements of every readable page, in file order, whether it is in use or free. Overflow
 * pages are ignored, because nothing shows whether they have been reused. */
void bolt_salvage_scan(struct bolt_salvage *s,
                       void (*on_element)(void *arg, const struct bolt_element *e), void *arg);
/* Returns true if `page` is a branch page. */
bool bolt_salvage_is_branch(struct bolt_salvage *s, uint64_t page);

#endif
