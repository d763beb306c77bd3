/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the page cache. Pages referenced by a large transaction must not cause a full CLOCK
 * sweep per insertion, and the cache must return to its previous size afterwards.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "bolt/cache.h"

enum { PAGE_BYTES = 4096, REFERENCED = 4096, MORE = 4096, BATCH = 1000 };

static struct bolt_frame *insert_for(struct cache *c, uint64_t id, enum cache_use use)
{
    struct bolt_frame *f = frame_create(id, 1, PAGE_BYTES);
    assert_non_null(f);
    return cache_insert(c, f, use);
}

static struct bolt_frame *insert(struct cache *c, uint64_t id)
{
    return insert_for(c, id, CACHE_CHEAP_READ);
}

static void test_referenced_pages_may_exceed_the_bound(void **state)
{
    (void)state;
    static struct bolt_frame *referenced[REFERENCED];
    struct cache c;
    size_t limit;
    cache_init(&c, CACHE_INITIAL_LIMIT_BYTES);
    limit = c.steps;
    for (uint64_t i = 0; i < REFERENCED; i++) {
        referenced[i] = insert(&c, i + 1);
    }
    cache_check(&c);
    assert_true(c.bytes > c.limit); /* no referenced page was evicted */
    assert_true(c.steps < limit / 8);
    for (size_t i = 0; i < REFERENCED; i++) {
        frame_unref(referenced[i]);
    }
    for (uint64_t i = 0; i < MORE; i++) {
        frame_unref(insert(&c, REFERENCED + i + 1));
    }
    cache_check(&c);
    assert_true(c.bytes <= c.limit);
    cache_deinit(&c);
}

/* After a list, every page is recently used, and the hand needs three rounds to find a victim. */
static void test_recently_used_pages_keep_the_bound(void **state)
{
    (void)state;
    struct cache c;
    cache_init(&c, (size_t)MORE * PAGE_BYTES);
    for (uint64_t id = 1; id < 3 * (uint64_t)MORE; id++) {
        frame_unref(insert(&c, id));
        frame_unref(cache_get(&c, id));
        assert_true(c.bytes < c.budget + c.budget / 20);
    }
    cache_deinit(&c);
}

/* A compaction reads every page once. Afterwards the cache must use no more memory than before. */
static void test_temporary_growth_is_released(void **state)
{
    (void)state;
    struct cache c;
    cache_init(&c, (size_t)REFERENCED * PAGE_BYTES);
    for (uint64_t i = 0; i < BATCH; i++) {
        frame_unref(insert(&c, i + 1));
    }
    size_t before = c.limit;
    for (uint64_t i = 0; i < BATCH; i++) {
        frame_unref(insert_for(&c, REFERENCED + i, CACHE_TEMPORARY));
    }
    assert_non_null(cache_lookup_locked(&c, REFERENCED)); /* requested again soon */
    assert_true(c.limit > before && c.temporary_bytes == c.limit - before);
    cache_release_temporary(&c);
    cache_check(&c);
    assert_true(c.limit == before && c.bytes <= before && c.temporary_bytes == 0);
    cache_release_temporary(&c); /* nothing left to release */
    assert_true(c.limit == before);
    cache_deinit(&c);
}

static bool is_cached(struct cache *c, uint64_t id)
{
    struct bolt_frame *f = cache_get(c, id);
    frame_unref(f);
    return f != NULL;
}

static void flood_cache(struct cache *c, uint64_t from)
{
    for (uint64_t i = 0; i < MORE; i++) {
        frame_unref(insert(c, from + i));
    }
    cache_check(c);
    assert_true(c->bytes + c->resident_bytes <= c->budget);
}

static void test_held_pages_stay_until_released(void **state)
{
    (void)state;
    struct cache c;
    cache_init(&c, CACHE_INITIAL_LIMIT_BYTES);
    for (uint64_t id = 1; id <= BATCH; id++) { /* scanned pages fit at first, later not */
        struct bolt_frame *f = insert_for(&c, id, CACHE_SCAN);
        cache_set_resident(&c, f);
        frame_unref(f);
        if (id == 10) {
            flood_cache(&c, BATCH + 1);
        }
    }
    size_t limit = CACHE_INITIAL_LIMIT_BYTES / CACHE_RESIDENT_DIVISOR;
    assert_in_range(c.resident_bytes, limit - 2 * (size_t)PAGE_BYTES, limit);
    cache_clear_resident(&c, 2);
    flood_cache(&c, BATCH + MORE + 1);
    cache_shrink(&c);
    assert_true(is_cached(&c, 1) && !is_cached(&c, 2) && is_cached(&c, 11) &&
                !is_cached(&c, BATCH));
    cache_deinit(&c);
}

static void test_scan_evicts_nothing(void **state)
{
    (void)state;
    struct cache c;
    cache_init(&c, CACHE_INITIAL_LIMIT_BYTES);
    for (uint64_t id = 1; id <= 10; id++) {
        struct bolt_frame *f = insert(&c, id);
        cache_set_resident(&c, f);
        frame_unref(f);
    }
    flood_cache(&c, BATCH);
    size_t frames = c.frames.len;
    for (uint64_t i = 0; i < MORE; i++) {
        frame_unref(insert_for(&c, BATCH + MORE + i, CACHE_SCAN));
        assert_null(cache_lookup_locked(&c, BATCH + MORE + i));
    }
    assert_int_equal(c.frames.len, frames);
    cache_deinit(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_referenced_pages_may_exceed_the_bound),
        cmocka_unit_test(test_recently_used_pages_keep_the_bound),
        cmocka_unit_test(test_temporary_growth_is_released),
        cmocka_unit_test(test_held_pages_stay_until_released),
        cmocka_unit_test(test_scan_evicts_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
