/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/corrupt_pages: page runs that the disk does not give back as they were written.
 *
 * Problem     Nothing of such a run may be used, but the tree above and below it is whole, and what was
 *             in it is often still known: the cache has it, or another member does.
 * Design      An entry a run, with its contents if they are known. Reads are served from them; a sweep
 *             has a commit write the run anew, elsewhere (relocate.c). When nothing reaches the old pages any
 *             more, the entry goes.
 * Invariants  G1 the contents of an entry match the checksum in the run's parent. Contents are never
 *             derived from that checksum: it could not verify them afterwards. G2 mendable counts the
 *             entries with contents that no commit has written anew yet.
 * Ownership   The contents are a pinned frame.
 * Thread      any; a mutex of its own, asked for only where something is damaged.
 * Limits      CORRUPT_PAGES_MAX runs are remembered; more are found again when they are read again.
 */
#ifndef BOLT_CORRUPT_PAGES_H
#define BOLT_CORRUPT_PAGES_H

#include <stdatomic.h>

#include "bolt/cache.h"
#include "bolt/freelist.h"
#include "bolt/page.h"

enum { CORRUPT_PAGES_MAX = 1024 };

struct corrupt_pages {
    pthread_mutex_t mutex;
    struct list items;
    struct map by_id;
    atomic_size_t len;
    atomic_size_t repairable;
    atomic_size_t missing;
    atomic_size_t detected; /* ever */
};

void corrupt_pages_init(struct corrupt_pages *d);
/* Before the cache's. */
void corrupt_pages_deinit(struct corrupt_pages *d);
/* Takes the reference to good; NULL: its contents are not known. */
void corrupt_pages_add(struct corrupt_pages *d, struct page_ref ref, struct bolt_frame *contents);
/* Is this run known to be damaged?  *out: its contents, pinned, or NULL. */
bool corrupt_pages_find(struct corrupt_pages *d, struct page_ref ref, struct bolt_frame **out);
/* Nobody knows what was in it. */
bool corrupt_pages_is_missing(struct corrupt_pages *d, uint64_t id);
/* Is this one to be written anew? */
bool corrupt_pages_is_repairable(struct corrupt_pages *d, uint64_t id);
/* The disk did give it: an error that went by. */
void corrupt_pages_forget(struct corrupt_pages *d, uint64_t id);
/* Behind a commit. */
void corrupt_pages_on_commit(struct corrupt_pages *d, const struct freelist *f);

static inline bool corrupt_pages_is_empty(const struct corrupt_pages *d)
{
    return atomic_load_explicit(&d->len, memory_order_relaxed) == 0;
}

#endif
