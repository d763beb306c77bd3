/* SPDX-License-Identifier: Apache-2.0
 *
 * Page cache: validated extents in memory, keyed by their first page number.
 *
 * A frame is a reference-counted extent. The cache holds one reference. Taking a reference needs
 * the cache mutex; dropping one does not. Eviction uses the CLOCK algorithm: a hit sets `usage`,
 * and the hand decrements it and evicts unreferenced frames at 0. Frames loaded by a scan are kept
 * only if there is free space.
 *
 * The size limit starts low and rises towards the budget as pages have to be read again, so a
 * write-only workload does not fill memory. A page number has only one live content at a time
 * (bolt.h I1, I2). A newly written extent therefore just replaces the frame with its number, and
 * existing references keep the old frame alive.
 *
 * Resident frames are exempt from eviction while the newest state contains their page. They are the
 * branch pages and everything outside the bucket of key-value records (etcd's `key` bucket). They
 * are few (about one branch page per MiB of data), every lookup needs them, and no peer can repair
 * them if the disk corrupts them.
 *
 * Invariants:
 * - C1: `bytes` is the total of the frames on the clock, `resident_bytes` that of the others.
 * - C2: Every cached frame has refs >= 1.
 *
 * Ownership: frame_create, cache_insert and cache_get each give the caller one reference.
 * Thread: any.
 * Limits: the limit is exceeded while the hand finds only referenced or recently used frames. At
 * most budget / CACHE_RESIDENT_DIVISOR is resident; further frames go on the clock.
 */
#ifndef BOLT_CACHE_H
#define BOLT_CACHE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/list.h"
#include "base/map.h"
#include "base/slice.h"

struct bolt_frame {
    atomic_uint refs;
    atomic_uchar usage;
    bool is_cached;      /* guarded by the cache mutex */
    bool is_resident;    /* guarded by the cache mutex; set before insertion to request residency */
    uint64_t id;         /* first page */
    uint64_t page_count; /* pages in the extent */
    size_t len;          /* bytes in the extent */
    struct list_node node; /* in cache.clock or cache.resident; guarded by the cache mutex */
    _Alignas(16) uint8_t data[];
};

enum cache_use {
    CACHE_SCAN, /* kept only if there is free space */
    /* needed again soon, then never: raises the limit until cache_release_temporary */
    CACHE_TEMPORARY,
    /* read from the kernel's page cache: like CACHE_DISK_READ, but not
     * inserted if another thread holds the mutex */
    CACHE_CHEAP_READ,
    /* read from the disk: raises the limit by the frame's size if the cache is full */
    CACHE_DISK_READ,
};

enum { CACHE_INITIAL_LIMIT_BYTES = 2 << 20, CACHE_RESIDENT_DIVISOR = 4 };

struct cache {
    pthread_mutex_t mutex;
    struct map frames;
    struct list clock; /* the hand is at the first frame */
    struct list resident;
    size_t resident_bytes;
    size_t bytes;
    size_t limit;           /* current limit of `bytes` */
    size_t temporary_bytes; /* the part of `limit` that cache_release_temporary takes back */
    size_t budget;          /* upper bound of `limit` */
    size_t steps;           /* maximum steps of the hand in the next eviction */
    uint64_t hits;
    uint64_t misses;
};

/* Allocates a frame with uninitialized data. Returns NULL if memory is exhausted. */
MUST_USE struct bolt_frame *frame_create(uint64_t id, uint64_t page_count, size_t len);
/* Drops a reference. Accepts NULL. */
void frame_unref(struct bolt_frame *f);

/* Adds a reference and returns `f`. Accepts NULL. */
static inline struct bolt_frame *frame_ref(struct bolt_frame *f)
{
    if (f != NULL) {
        atomic_fetch_add_explicit(&f->refs, 1, memory_order_relaxed);
    }
    return f;
}

/* Initializes an empty cache. */
void cache_init(struct cache *c, size_t budget_bytes);
/* Frees the cache. All references must have been released. */
void cache_deinit(struct cache *c);
/* Returns a new reference to the frame of page `id`, or NULL. */
struct bolt_frame *cache_get(struct cache *c, uint64_t id);
/* Like cache_get, but returns false instead of waiting for the mutex, whose holder may have been
 * descheduled. */
bool cache_try_get(struct cache *c, uint64_t id, struct bolt_frame **out);
/* Locks the cache for several lookups, or returns false if it is busy. No frame is evicted until
 * cache_unlock, so only frames that the caller keeps need a reference. */
bool cache_try_lock(struct cache *c);
/* Unlocks the cache after cache_try_lock. */
void cache_unlock(struct cache *c);
/* Returns the frame of page `id` without a reference, or NULL. The cache must be locked. */
struct bolt_frame *cache_lookup_locked(const struct cache *c, uint64_t id);
/* Takes a reference to `f` and counts a hit. The cache must be locked. */
struct bolt_frame *cache_ref_locked(struct cache *c, struct bolt_frame *f);
/* Inserts `f`, taking over the reference. Returns a referenced frame of that page: `f`, or one that
 * another thread inserted first. */
struct bolt_frame *cache_insert(struct cache *c, struct bolt_frame *f, enum cache_use use);
/* Installs `f` as the new content of its page, taking over the reference. */
void cache_replace(struct cache *c, struct bolt_frame *f);
/* Makes `f`, a referenced frame of the newest state, resident if there is space. */
void cache_set_resident(struct cache *c, struct bolt_frame *f);
/* Makes page `id` evictable again. Called when a write tx frees it. */
void cache_clear_resident(struct cache *c, uint64_t id);
/* Resets the limit to its initial value and evicts a bounded number of unreferenced frames. */
void cache_shrink(struct cache *c);
/* Takes back the space added for CACHE_TEMPORARY frames, evicting in small steps and yielding the
 * CPU in between. */
void cache_release_temporary(struct cache *c);
/* Returns the total size and the hit and miss counts. */
void cache_stats(struct cache *c, size_t *out_bytes, uint64_t *out_hits, uint64_t *out_misses);
/* Asserts the invariants. For tests. */
void cache_check(struct cache *c);

#endif
