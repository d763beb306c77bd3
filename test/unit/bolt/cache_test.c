/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/cache on its own: what a large transaction pins does not cost a round of the hand for each
 * page, and behind it the cache is as small as ever.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "bolt/cache.h"

enum { PAGE_BYTES = 4096, PINNED = 4096, MORE = 4096, BATCH = 1000 };

static struct bolt_frame *insert_for(struct cache *c, uint64_t id, enum cache_use use)
{
    struct bolt_frame *f = frame_create(id, 1, PAGE_BYTES);
    assert_non_null(f);
    return cache_insert(c, f, use);
}

static struct bolt_frame *insert(struct cache *c, uint64_t id)
{
    return insert_for(c, id, CACHE_KEEP);
}

static void test_more_is_pinned_than_there_is_room_for(void **state)
{
    (void)state;
    static struct bolt_frame *pinned[PINNED];
    struct cache c;
    size_t most;
    cache_init(&c, CACHE_BOUND_FIRST_BYTES);
    most = c.steps;
    for (uint64_t i = 0; i < PINNED; i++) {
        pinned[i] = insert(&c, i + 1);
    }
    cache_check(&c);
    assert_true(c.bytes > c.bound); /* all of them stay */
    assert_true(c.steps < most / 8);
    for (size_t i = 0; i < PINNED; i++) {
        frame_unpin(pinned[i]);
    }
    for (uint64_t i = 0; i < MORE; i++) {
        frame_unpin(insert(&c, PINNED + i + 1));
    }
    cache_check(&c);
    assert_true(c.bytes <= c.bound);
    cache_deinit(&c);
}

/* A compaction reads all pages once: as much memory afterwards as before. */
static void test_what_was_lent_comes_back(void **state)
{
    (void)state;
    struct cache c;
    cache_init(&c, (size_t)PINNED * PAGE_BYTES);
    for (uint64_t i = 0; i < BATCH; i++) {
        frame_unpin(insert(&c, i + 1));
    }
    size_t before = c.bound;
    for (uint64_t i = 0; i < BATCH; i++) {
        frame_unpin(insert_for(&c, PINNED + i, CACHE_LENT));
    }
    assert_non_null(cache_look(&c, PINNED)); /* asked for again soon */
    assert_true(c.bound > before && c.lent == c.bound - before);
    cache_settle(&c);
    cache_check(&c);
    assert_true(c.bound == before && c.bytes <= before && c.lent == 0);
    cache_settle(&c); /* nothing was lent */
    assert_true(c.bound == before);
    cache_deinit(&c);
}

static bool has(struct cache *c, uint64_t id)
{
    struct bolt_frame *f = cache_pin(c, id);
    frame_unpin(f);
    return f != NULL;
}

static void crowd(struct cache *c, uint64_t from)
{
    for (uint64_t i = 0; i < MORE; i++) {
        frame_unpin(insert(c, from + i));
    }
    cache_check(c);
    assert_true(c->bytes + c->held_bytes <= c->budget);
}

static void test_what_is_held_stays_until_it_is_let_go(void **state)
{
    (void)state;
    struct cache c;
    cache_init(&c, CACHE_BOUND_FIRST_BYTES);
    for (uint64_t id = 1; id <= BATCH; id++) { /* at first there is room for a scan's, then not */
        struct bolt_frame *f = insert_for(&c, id, CACHE_SCAN);
        cache_hold(&c, f);
        frame_unpin(f);
        if (id == 10) {
            crowd(&c, BATCH + 1);
        }
    }
    size_t most = CACHE_BOUND_FIRST_BYTES / CACHE_HELD_PART;
    assert_in_range(c.held_bytes, most - 2 * (size_t)PAGE_BYTES, most);
    cache_let_go(&c, 2);
    crowd(&c, BATCH + MORE + 1);
    cache_shrink(&c);
    assert_true(has(&c, 1) && !has(&c, 2) && has(&c, 11) && !has(&c, BATCH));
    cache_deinit(&c);
}

static void test_a_scan_drives_nothing_out(void **state)
{
    (void)state;
    struct cache c;
    cache_init(&c, CACHE_BOUND_FIRST_BYTES);
    for (uint64_t id = 1; id <= 10; id++) {
        struct bolt_frame *f = insert(&c, id);
        cache_hold(&c, f);
        frame_unpin(f);
    }
    crowd(&c, BATCH);
    size_t frames = c.frames.len;
    for (uint64_t i = 0; i < MORE; i++) {
        frame_unpin(insert_for(&c, BATCH + MORE + i, CACHE_SCAN));
        assert_null(cache_look(&c, BATCH + MORE + i));
    }
    assert_int_equal(c.frames.len, frames);
    cache_deinit(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_more_is_pinned_than_there_is_room_for),
        cmocka_unit_test(test_what_was_lent_comes_back),
        cmocka_unit_test(test_what_is_held_stays_until_it_is_let_go),
        cmocka_unit_test(test_a_scan_drives_nothing_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
