/* SPDX-License-Identifier: Apache-2.0
 *
 * Freelist: tracks which pages may be reused and which must wait for readers.
 *
 * A page freed by a transaction may still be read by older readers. A long-lived reader must not
 * retain pages that were both written and freed during its life, cost memory for each such page, or
 * cause a long pause when it ends.
 *
 * Each page has a free bit and a pending bit. Extents freed by a tx are examined when the next tx
 * begins. An extent is attached to the oldest reader that can reach it, and examined again when
 * that reader ends. It becomes free once no reader can reach it.
 *
 * A reader cannot reach a page that was free at any time during its life. When a newer tx has
 * committed, the reader therefore gets one copy of the free bitmap, which stays valid for as long
 * as it is open.
 *
 * Allocation is first-fit from low page numbers, so that the end of the file empties. If the file
 * was opened without walking its B+trees, all pages start as unknown and only the number of free
 * ones is known. Unknown pages are never allocated (freelist_rebuild.h).
 *
 * Invariants:
 * - F1: Free and pending are disjoint. Pages 0 and 1 are neither.
 * - F2: The counts match the bitmaps.
 * - F3: Each pending extent is in exactly one list: `freed`, `recheck`, or that of a reader that
 *   was open when the last tx began.
 * - F4: A page that an open reader can reach is never free.
 * - F5: An unknown page is neither free nor pending, and was not allocated since opening.
 *
 * Thread: the write tx's, or the holder of the db mutex while there is no write tx.
 * Limits: bitmap copies use at most FREELIST_MAPS_BYTES, oldest readers first; a reader without one
 * is assumed to reach every page. A tx examines FREELIST_RELEASE_PAGES plus as many pages as the
 * previous tx freed, and leaves the rest to the next.
 * See storage-formats.md 1.5, 1.7; test/unit/bolt/freelist_test.c.
 */
#ifndef BOLT_FREELIST_H
#define BOLT_FREELIST_H

#include "base/err.h"
#include "bolt/free_extents.h"
#include "bolt/readers.h"

enum {
    FREELIST_MAPS_BYTES = 64 << 20, /* 256 readers at 8 GiB, 20 at 100 GiB */
    FREELIST_RELEASE_PAGES = 4096,
};

struct page_extent {
    uint64_t id;
    uint64_t count;
    uint64_t txid; /* of the tx that freed it */
};

struct extent_list {
    struct page_extent *extents;
    size_t len;
    size_t cap;
    uint64_t pages;
};

/* A reader that was open when the last write tx began. */
struct tracked_reader {
    uint64_t txid;
    struct bitmap unreachable;  /* pages that it cannot reach */
    uint64_t unreachable_from;  /* it reaches no page from here on; 0: it has no bitmap */
    struct extent_list extents; /* pending extents that wait for it */
};

struct freelist {
    struct free_extents free;
    struct bitmap unknown; /* pages that may be either free or used */
    uint64_t unknown_free; /* number of unknown pages that are free */
    struct bitmap pending_bits;
    uint64_t pending_count;
    struct extent_list freed;     /* by the current write tx, or the last one */
    struct extent_list allocated; /* by the current write tx, or the last one */
    struct bitmap allocated_bits;
    struct extent_list *recheck; /* lists of pending extents that must be examined */
    size_t recheck_len;
    size_t recheck_cap;
    struct tracked_reader *readers; /* in ascending txid order */
    size_t readers_len;
    uint64_t *open_txids; /* from the last freelist_readers_set */
    size_t open_len;
    size_t open_cap;
};

/* Initializes an empty freelist. */
void freelist_init(struct freelist *fl);
/* Frees the freelist. */
void freelist_deinit(struct freelist *fl);
/* Raises the number of pages to `limit`. */
void freelist_limit_set(struct freelist *fl, uint64_t limit);
/* Marks page `id` as free. Used at open. */
void freelist_add(struct freelist *fl, uint64_t id);
/* Marks all pages as unknown, of which `free` are free. Used at open instead of freelist_add. */
void freelist_unknown_set(struct freelist *fl, uint64_t free);
/* Frees all unknown pages that are not in `reached`. Returns false and changes nothing if their
 * number is not the expected one. Call it when a write tx begins, before
 * freelist_release_pending. */
MUST_USE bool freelist_adopt(struct freelist *fl, const struct bitmap *reached);
/* Returns the number of free pages, including those that are still unknown. */
static inline uint64_t freelist_count(const struct freelist *fl)
{
    uint64_t rest = fl->free.limit - fl->free.count - fl->pending_count;
    /* the count from the file may be wrong */
    return fl->free.count + (fl->unknown_free < rest ? fl->unknown_free : rest);
}

/* Records the open readers. Call it with the db mutex held when a write tx begins. */
void freelist_readers_set(struct freelist *fl, const struct readers *readers);
/* Frees the pending extents that no reader can reach. Call it after freelist_readers_set, without
 * the mutex. `txid` is that of the newest state. */
void freelist_release_pending(struct freelist *fl, uint64_t txid);
/* Allocates `count` consecutive free pages and returns the first, or 0 if there are none. */
uint64_t freelist_allocate(struct freelist *fl, uint64_t count);
/* Returns true if there are `count` consecutive free pages below page `below`. */
bool freelist_has_run(struct freelist *fl, uint64_t count, uint64_t below);
/* Counts the free pages below page `below`. */
uint64_t freelist_count_below(const struct freelist *fl, uint64_t below);
/* Drops the free pages at the end and returns the new limit. Call it last before a commit. */
uint64_t freelist_trim(struct freelist *fl);
/* Records an extent that was allocated above the old high-water mark. */
void freelist_allocated(struct freelist *fl, uint64_t id, uint64_t count);
/* Makes an extent pending on behalf of tx `txid`. Returns ERR_CORRUPT if a page is out of range,
 * already free or pending, or allocated by the same tx. */
MUST_USE int freelist_free(struct freelist *fl, uint64_t txid, uint64_t id, uint64_t count);
/* Undoes the current tx's allocations and frees, and restores the limit to `old_limit`. */
void freelist_rollback(struct freelist *fl, uint64_t old_limit);
/* Returns the number of pending pages that wait for a reader. */
uint64_t freelist_held(const struct freelist *fl);
/* Returns true if the page is free or pending. */
bool freelist_is_freed(const struct freelist *fl, uint64_t id);
/* Asserts the invariants. */
void freelist_check(const struct freelist *fl);

#endif
