/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/damage: page runs that the disk does not give back as they were written.
 *
 * Problem     Nothing of such a run may be used, but the tree above and below it is whole, and what was
 *             in it is often still known: the cache has it, or another member does.
 * Design      An entry a run, with its contents if they are known. Reads are served from them; a sweep
 *             has a commit write the run anew, elsewhere (move.c). When nothing reaches the old pages any
 *             more, the entry goes.
 * Invariants  G1 the contents of an entry match the checksum in the run's parent. Contents are never
 *             derived from that checksum: it could not verify them afterwards. G2 mendable counts the
 *             entries with contents that no commit has written anew yet.
 * Ownership   The contents are a pinned frame.
 * Thread      any; a mutex of its own, asked for only where something is damaged.
 * Limits      DAMAGE_MAX runs are remembered; more are found again when they are read again.
 */
#ifndef BOLT_DAMAGE_H
#define BOLT_DAMAGE_H

#include <stdatomic.h>

#include "bolt/cache.h"
#include "bolt/freelist.h"
#include "bolt/page.h"

enum { DAMAGE_MAX = 1024 };

struct damage {
    pthread_mutex_t mutex;
    struct list items;
    struct map by_id;
    atomic_size_t len;
    atomic_size_t mendable;
    atomic_size_t lost;
    atomic_size_t found; /* ever */
};

void damage_init(struct damage *d);
/* Before the cache's. */
void damage_deinit(struct damage *d);
/* Takes the reference to good; NULL: its contents are not known. */
void damage_add(struct damage *d, struct page_ref ref, struct bolt_frame *good);
/* Is this run known to be damaged?  *out: its contents, pinned, or NULL. */
bool damage_find(struct damage *d, struct page_ref ref, struct bolt_frame **out);
/* Nobody knows what was in it. */
bool damage_is_lost(struct damage *d, uint64_t id);
/* Is this one to be written anew? */
bool damage_is_mendable(struct damage *d, uint64_t id);
/* The disk did give it: an error that went by. */
void damage_forget(struct damage *d, uint64_t id);
/* Behind a commit. */
void damage_settle(struct damage *d, const struct freelist *f);

static inline bool damage_is_none(const struct damage *d)
{
    return atomic_load_explicit(&d->len, memory_order_relaxed) == 0;
}

#endif
