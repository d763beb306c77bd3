/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/cache.h"

#include <stddef.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/thread_role.h"

enum { USAGE_MAX = 2, CLOCK_STEPS_MAX = 128, SHRINK_STEPS = 4096, RELEASE_STEPS = 64 };
/* The number of steps per eviction that still counts as efficient, and the minimum number of steps
 * per call. The minimum outpaces insertion, because an unreferenced frame is evicted on the hand's
 * third visit. */
enum { CLOCK_STEPS_PER_VICTIM = 8, CLOCK_STEPS_MIN = USAGE_MAX + 2 };

/* ---- frames ---- */

struct bolt_frame *frame_create(uint64_t id, uint64_t page_count, size_t len)
{
    ensure(len > 0);
    ensure(page_count > 0);
    if (len > SIZE_MAX / 2) {
        return NULL;
    }
    struct bolt_frame *f = mem_try_alloc(sizeof(*f) + len);
    if (f == NULL) {
        return NULL;
    }
    atomic_init(&f->refs, 1);
    atomic_init(&f->usage, 1);
    f->is_cached = f->is_resident = false;
    f->id = id;
    f->page_count = page_count;
    f->len = len;
    list_node_init(&f->node);
    return f;
}

void frame_unref(struct bolt_frame *f)
{
    if (f == NULL) {
        return;
    }
    unsigned before = atomic_fetch_sub_explicit(&f->refs, 1, memory_order_acq_rel);
    ensure(before > 0);
    if (before == 1) {
        ensure(!f->is_cached);
        mem_free(f);
    }
}

static size_t frame_cost(const struct bolt_frame *f)
{
    return sizeof(*f) + f->len;
}

/* ---- cache ---- */

void cache_init(struct cache *c, size_t budget_bytes)
{
    ensure(budget_bytes > 0);
    *c = (struct cache){.budget = budget_bytes, .steps = CLOCK_STEPS_MAX};
    c->limit = budget_bytes < CACHE_INITIAL_LIMIT_BYTES ? budget_bytes : CACHE_INITIAL_LIMIT_BYTES;
    ensure(pthread_mutex_init(&c->mutex, NULL) == 0);
    map_init(&c->frames);
    list_init(&c->clock);
    list_init(&c->resident);
}

/* Removes `f`. The caller receives the cache's reference and drops it after unlocking. */
static void detach(struct cache *c, struct bolt_frame *f)
{
    ensure(f->is_cached);
    ensure(map_remove(&c->frames, f->id) == f);
    list_remove(&f->node);
    size_t *bytes = f->is_resident ? &c->resident_bytes : &c->bytes;
    ensure(*bytes >= frame_cost(f));
    *bytes -= frame_cost(f);
    f->is_cached = f->is_resident = false;
}

static bool can_be_resident(const struct cache *c, const struct bolt_frame *f)
{
    return c->resident_bytes + frame_cost(f) <= c->budget / CACHE_RESIDENT_DIVISOR;
}

static void attach(struct cache *c, struct bolt_frame *f)
{
    ensure(!f->is_cached);
    ensure(map_put(&c->frames, f->id, f) == NULL);
    f->is_resident = f->is_resident && can_be_resident(c, f);
    list_push_back(f->is_resident ? &c->resident : &c->clock, &f->node);
    *(f->is_resident ? &c->resident_bytes : &c->bytes) += frame_cost(f);
    f->is_cached = true;
}

void cache_deinit(struct cache *c)
{
    list_splice_back(&c->clock, &c->resident);
    while (!list_is_empty(&c->clock)) {
        struct bolt_frame *f = LIST_ENTRY(list_first(&c->clock), struct bolt_frame, node);
        detach(c, f);
        frame_unref(f);
    }
    ensure(c->bytes == 0 && c->resident_bytes == 0);
    map_deinit(&c->frames);
    (void)pthread_mutex_destroy(&c->mutex);
}

/* Advances the hand by one frame. Returns the frame if it was evicted, otherwise NULL. */
static struct bolt_frame *clock_step(struct cache *c)
{
    struct bolt_frame *f = LIST_ENTRY(list_first(&c->clock), struct bolt_frame, node);
    unsigned usage = atomic_load_explicit(&f->usage, memory_order_relaxed);
    ensure(f->is_cached);
    /* While the mutex is held, no thread can obtain a frame that only the cache references. */
    if (usage == 0 && atomic_load_explicit(&f->refs, memory_order_acquire) == 1) {
        detach(c, f);
        return f;
    }
    if (usage > 0) {
        atomic_store_explicit(&f->usage, (unsigned char)(usage - 1), memory_order_relaxed);
    }
    list_remove(&f->node);
    list_push_back(&c->clock, &f->node);
    return NULL;
}

/* Returns the capacity for frames that are not resident. */
static size_t clock_capacity(const struct cache *c)
{
    return (size_t)u64_min(c->limit, c->budget - c->resident_bytes);
}

/* Evicts frames until `need` bytes fit, as far as references allow. The caller frees the victims
 * after unlocking. A write tx references every page that it touches, possibly more than the limit,
 * and a full round of the hand per page would then be quadratic. The steps per call are therefore
 * bounded, and reduced while most frames are referenced. */
static void evict(struct cache *c, size_t need, struct list *victims)
{
    size_t steps_max = c->frames.len * (USAGE_MAX + 1);
    size_t steps = 0;
    size_t found = 0, referenced = 0;
    ensure(c->limit <= c->budget);
    steps_max = steps_max < c->steps ? steps_max : c->steps;
    while (c->bytes + need > clock_capacity(c) && steps < steps_max && c->bytes > 0) {
        const struct bolt_frame *next = LIST_ENTRY(list_first(&c->clock), struct bolt_frame, node);
        referenced += atomic_load_explicit(&next->refs, memory_order_relaxed) > 1 ? 1 : 0;
        struct bolt_frame *f = clock_step(c);
        if (f != NULL) {
            list_push_back(victims, &f->node);
            found++;
        }
        steps++;
    }
    if (2 * referenced > steps && steps > found * CLOCK_STEPS_PER_VICTIM) {
        c->steps = c->steps / 2 < CLOCK_STEPS_MIN ? CLOCK_STEPS_MIN : c->steps / 2;
    } else if (steps > 0 && c->steps < CLOCK_STEPS_MAX) {
        c->steps *= 2;
    }
}

/* Raises the limit if a frame of `size` bytes does not fit, because a larger cache might have
 * avoided the read. */
static void limit_raise(struct cache *c, size_t size, enum cache_use use)
{
    size_t left = c->budget - c->limit;
    ensure(c->limit <= c->budget);
    if (c->bytes + size > c->limit) {
        size_t more = size < left ? size : left;
        c->limit += more;
        c->temporary_bytes += use == CACHE_TEMPORARY ? more : 0;
    }
}

static void victims_free(struct list *victims)
{
    LIST_FOREACH (victims, n) {
        list_remove(n);
        frame_unref(LIST_ENTRY(n, struct bolt_frame, node));
    }
}

bool cache_try_lock(struct cache *c)
{
    return pthread_mutex_trylock(&c->mutex) == 0;
}

void cache_unlock(struct cache *c)
{
    (void)pthread_mutex_unlock(&c->mutex);
}

struct bolt_frame *cache_lookup_locked(const struct cache *c, uint64_t id)
{
    return map_get(&c->frames, id);
}

struct bolt_frame *cache_ref_locked(struct cache *c, struct bolt_frame *f)
{
    ensure(f->is_cached);
    c->hits++;
    atomic_store_explicit(&f->usage, USAGE_MAX, memory_order_relaxed);
    return frame_ref(f);
}

/* Called with the mutex held; releases it. */
static struct bolt_frame *ref_and_unlock(struct cache *c, uint64_t id)
{
    struct bolt_frame *f = cache_lookup_locked(c, id);
    if (f != NULL) {
        ensure(f->id == id);
        (void)cache_ref_locked(c, f);
    } else {
        c->misses++;
    }
    cache_unlock(c);
    return f;
}

struct bolt_frame *cache_get(struct cache *c, uint64_t id)
{
    (void)pthread_mutex_lock(&c->mutex);
    return ref_and_unlock(c, id);
}

bool cache_try_get(struct cache *c, uint64_t id, struct bolt_frame **out)
{
    if (!cache_try_lock(c)) {
        return false;
    }
    *out = ref_and_unlock(c, id);
    return true;
}

struct bolt_frame *cache_insert(struct cache *c, struct bolt_frame *f, enum cache_use use)
{
    struct list victims;
    ensure(!f->is_cached);
    list_init(&victims);
    if (use != CACHE_CHEAP_READ) {
        (void)pthread_mutex_lock(&c->mutex);
    } else if (pthread_mutex_trylock(&c->mutex) != 0) {
        return f;
    }
    struct bolt_frame *existing = map_get(&c->frames, f->id);
    if (existing != NULL) {
        frame_ref(existing);
    } else if (use != CACHE_SCAN || c->bytes + frame_cost(f) <= clock_capacity(c)) {
        if (use != CACHE_SCAN) {
            limit_raise(c, frame_cost(f), use);
        }
        evict(c, frame_cost(f), &victims);
        attach(c, f);
        existing = frame_ref(f);
    }
    (void)pthread_mutex_unlock(&c->mutex);
    victims_free(&victims);
    if (existing == NULL) {
        return f; /* not cached; the caller has the only reference */
    }
    if (existing != f) {
        frame_unref(f);
    }
    return existing;
}

void cache_replace(struct cache *c, struct bolt_frame *f)
{
    struct list victims;
    list_init(&victims);
    (void)pthread_mutex_lock(&c->mutex);
    struct bolt_frame *old = map_get(&c->frames, f->id);
    if (old != NULL) {
        ensure(old != f);
        detach(c, old);
        list_push_back(&victims, &old->node);
    }
    evict(c, frame_cost(f), &victims);
    attach(c, f);
    (void)pthread_mutex_unlock(&c->mutex);
    victims_free(&victims);
}

void cache_set_resident(struct cache *c, struct bolt_frame *f)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct bolt_frame *existing = map_get(&c->frames, f->id);
    f = existing != NULL ? existing : f;
    if (!f->is_resident && can_be_resident(c, f)) {
        if (existing != NULL) {
            detach(c, existing);
        } else {
            frame_ref(f);
        }
        f->is_resident = true;
        attach(c, f);
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void cache_clear_resident(struct cache *c, uint64_t id)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct bolt_frame *f = map_get(&c->frames, id);
    if (f != NULL && f->is_resident) {
        detach(c, f);
        attach(c, f);
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

/* Lowers the limit and evicts down to `target_bytes`, in at most `steps` steps. Returns true if the
 * target was reached; otherwise later insertions evict the rest. Called with the mutex held;
 * releases it. */
static bool limit_lower(struct cache *c, size_t limit, size_t target_bytes, unsigned steps)
{
    struct list victims;
    ensure(limit <= c->limit);
    list_init(&victims);
    c->limit = limit;
    c->temporary_bytes = 0;
    for (unsigned i = 0; i < steps && c->bytes > target_bytes; i++) {
        struct bolt_frame *f = clock_step(c);
        if (f != NULL) {
            list_push_back(&victims, &f->node);
        }
    }
    bool is_done = c->bytes <= target_bytes;
    (void)pthread_mutex_unlock(&c->mutex);
    victims_free(&victims);
    return is_done;
}

void cache_shrink(struct cache *c)
{
    (void)pthread_mutex_lock(&c->mutex);
    (void)limit_lower(c, (size_t)u64_min(c->budget, CACHE_INITIAL_LIMIT_BYTES), 0, SHRINK_STEPS);
}

void cache_release_temporary(struct cache *c)
{
    for (unsigned steps = 0; steps < SHRINK_STEPS; steps += RELEASE_STEPS) {
        (void)pthread_mutex_lock(&c->mutex);
        ensure(c->temporary_bytes < c->limit);
        size_t limit = c->limit - c->temporary_bytes;
        if (limit_lower(c, limit, limit, RELEASE_STEPS)) {
            return;
        }
        thread_yield();
    }
}

void cache_stats(struct cache *c, size_t *out_bytes, uint64_t *out_hits, uint64_t *out_misses)
{
    (void)pthread_mutex_lock(&c->mutex);
    *out_bytes = c->bytes + c->resident_bytes;
    *out_hits = c->hits;
    *out_misses = c->misses;
    (void)pthread_mutex_unlock(&c->mutex);
}

/* Checks one list and returns the number of its frames. */
static size_t list_check_frames(struct cache *c, const struct list *l, size_t want_bytes)
{
    size_t bytes = 0;
    size_t count = 0;
    LIST_FOREACH (l, n) {
        struct bolt_frame *f = LIST_ENTRY(n, struct bolt_frame, node);
        ensure(f->is_cached);
        ensure(f->is_resident == (l == &c->resident));
        ensure(atomic_load(&f->refs) >= 1);
        ensure(map_get(&c->frames, f->id) == f);
        bytes += frame_cost(f);
        count++;
    }
    ensure(bytes == want_bytes);
    return count;
}

void cache_check(struct cache *c)
{
    (void)pthread_mutex_lock(&c->mutex);
    size_t count = list_check_frames(c, &c->clock, c->bytes);
    ensure(count + list_check_frames(c, &c->resident, c->resident_bytes) == c->frames.len);
    (void)pthread_mutex_unlock(&c->mutex);
}
