/* SPDX-License-Identifier: Apache-2.0
 *
 * Table of the extents that are corrupt or unreadable on disk.
 *
 * No byte of such an extent may be used, but its correct contents are often known from the cache or
 * from a peer. An entry then holds them as a referenced frame and serves reads until a relocation
 * pass (relocate.c) rewrites the extent elsewhere. The entry is removed when no reader can reach
 * the old pages.
 *
 * Invariants:
 * - G1: The contents of an entry match the checksum in the extent's parent. Contents are never
 *   derived from that checksum, because it could not verify them afterwards.
 * - G2: `repairable` counts the entries with contents that no commit has rewritten yet.
 *
 * Thread: any. The table has its own mutex, which lookups take only if the table is not empty.
 * Limits: CORRUPT_PAGES_MAX entries. Further extents are detected again when they are next read.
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
    atomic_size_t detected;          /* total since opening */
    _Atomic uint64_t oldest_missing; /* page ID; 0: none */
};

/* Initializes an empty table. */
void corrupt_pages_init(struct corrupt_pages *d);
/* Frees the table. Call it before cache_deinit. */
void corrupt_pages_deinit(struct corrupt_pages *d);
/* Records a corrupt extent. Takes over the reference to `contents`, which is NULL if they are
 * unknown. */
void corrupt_pages_add(struct corrupt_pages *d, struct page_ref ref, struct bolt_frame *contents);
/* Returns true if the extent is known to be corrupt. Sets *out to its referenced contents, or
 * NULL. */
bool corrupt_pages_find(struct corrupt_pages *d, struct page_ref ref, struct bolt_frame **out);
/* Returns true if the extent is corrupt and its contents are unknown. */
bool corrupt_pages_is_missing(struct corrupt_pages *d, uint64_t id);
/* Returns true if the extent is corrupt, its contents are known, and it still has to be
 * rewritten. */
bool corrupt_pages_is_repairable(struct corrupt_pages *d, uint64_t id);
/* Removes an entry without contents after a successful read: the error was transient. */
void corrupt_pages_forget(struct corrupt_pages *d, uint64_t id);
/* Updates or removes the entries whose pages have been freed. Called after each commit. */
void corrupt_pages_on_commit(struct corrupt_pages *d, const struct freelist *f);

/* Returns true if no extent is known to be corrupt. Lock-free. */
static inline bool corrupt_pages_is_empty(const struct corrupt_pages *d)
{
    return atomic_load_explicit(&d->len, memory_order_relaxed) == 0;
}

#endif
