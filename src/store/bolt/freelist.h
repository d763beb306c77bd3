/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/freelist: which pages may be written, and which must wait for readers.
 *
 * Problem     A page freed by transaction X is still read by every older reader; one pinned
 *             snapshot must not keep everything that was written *and* freed during its life, nor
 *             may it cost memory for each page written meanwhile, or a long pause when it ends.
 * Design      Two bits a page: free, pending. What a tx freed is looked at when the next one
 *             begins: a run goes to the oldest reader that may reach it, and waits there until that
 *             one has ended; then it is looked at again. Runs that nobody reaches are free.
 *             Which pages does a reader not reach? All that are free, at any time in its life. So a
 *             reader that is there when its state is not the newest any more gets one copy of the
 *             free bits, and that answers for the rest of its life.
 *             Runs are taken first-fit from low numbers, so that the end of the file empties.
 *             Of a file that was opened without a look at its pages all are unknown at first, but for
 *             their number: they are not taken, and what a tx frees is known from then on. When those that
 *             are used have been reached, the others are free (freelist_rebuild.h).
 * Invariants  F1 free and pending are disjoint; 0 and 1 are neither. F2 counts equal the bits. F3
 *             each pending run is in exactly one list: freed, loose, or that of a reader that was
 *             open when the last tx began. F4 a page that an open reader reaches is never free. F5 an unknown
 *             page is neither free nor pending, and was not taken since the opening.
 * Thread      the write tx's, and who has the db's mutex while there is none.
 * Limits      Copies take at most FREELIST_MAPS_BYTES, the oldest readers first; one without
 *             reaches everything. A tx gives back FREELIST_RELEASE_PAGES and as many as the one
 *             before has freed, the rest waits for the next.
 * Failure     freeing a page that is free already means a damaged file: ERR_CORRUPT.
 * See         storage-formats.md 1.5, 1.7; test/unit/bolt/freelist_test.c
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
    uint64_t txid; /* that freed it */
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
    struct bitmap unreachable;  /* pages that it does not reach */
    uint64_t unreachable_from;  /* nor those from here on; 0: it has no copy */
    struct extent_list extents; /* wait for it */
};

struct freelist {
    struct free_extents free;
    struct bitmap unknown; /* free or used */
    uint64_t unknown_free; /* so many of them are free */
    struct bitmap pending_bits;
    uint64_t pending_count;
    struct extent_list freed;     /* by the tx under way, or by the last one */
    struct extent_list allocated; /* the same */
    struct bitmap allocated_bits;
    struct extent_list *recheck; /* lists to be looked at */
    size_t recheck_len;
    size_t recheck_cap;
    struct tracked_reader *readers; /* txid ascending */
    size_t readers_len;
    uint64_t *open_txids; /* txids of the readers, as they were last told */
    size_t open_len;
    size_t open_cap;
};

void freelist_init(struct freelist *fl);
void freelist_deinit(struct freelist *fl);
/* Pages [0, limit) exist; it falls by freelist_trim only. */
void freelist_limit_set(struct freelist *fl, uint64_t limit);
/* At open: page id is free. */
void freelist_add(struct freelist *fl, uint64_t id);
/* At open, instead: so many are, which ones nobody knows yet. */
void freelist_unknown_set(struct freelist *fl, uint64_t free);
/* All used ones were reached, in whatever states since the opening: the others are free.  False: their
 * number is wrong, and nothing is changed. When a write tx begins, first. */
MUST_USE bool freelist_adopt(struct freelist *fl, const struct bitmap *reached);
/* Free pages, those that are not known yet included. */
static inline uint64_t freelist_count(const struct freelist *fl)
{
    uint64_t rest = fl->free.limit - fl->free.count - fl->pending_count;
    return fl->free.count +
           (fl->unknown_free < rest ? fl->unknown_free : rest); /* a file may lie */
}

/* When a write tx begins, in this order.  First, with the db's mutex: who is reading. */
void freelist_readers_set(struct freelist *fl, const struct readers *readers);
/* Then without it: pending runs that nobody can reach become free.  txid: the newest state. */
void freelist_release_pending(struct freelist *fl, uint64_t txid);
/* First page of count free ones in a row, or 0. */
uint64_t freelist_allocate(struct freelist *fl, uint64_t count);
/* Is there such a run below the page? */
bool freelist_has_run(struct freelist *fl, uint64_t count, uint64_t below);
uint64_t freelist_count_below(const struct freelist *fl, uint64_t below);
/* The free pages at the end leave the file: returns the new limit.  Last before a commit. */
uint64_t freelist_trim(struct freelist *fl);
/* A run taken above the old hwm. */
void freelist_allocated(struct freelist *fl, uint64_t id, uint64_t count);
/* txid freed the run; ERR_CORRUPT when a page of it is unknown, free, pending already, or taken by
 * the same tx. */
MUST_USE int freelist_free(struct freelist *fl, uint64_t txid, uint64_t id, uint64_t count);
/* Undoes what the tx under way took and freed; pages from old_limit on are forgotten. */
void freelist_rollback(struct freelist *fl, uint64_t old_limit);
/* Pending pages that wait for a reader who was open when the last write tx began. */
uint64_t freelist_held(const struct freelist *fl);
/* Free or pending. */
bool freelist_is_freed(const struct freelist *fl, uint64_t id);
void freelist_check(const struct freelist *fl);

#endif
