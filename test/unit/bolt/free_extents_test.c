/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the free extent set against a page-by-page search. Allocation must find the lowest
 * extent, also across block boundaries, without visiting every free extent.
 */
#include "fixture.h"

#include "bolt/free_extents.h"

enum { PAGES = 5 * FREE_BLOCK_PAGES + 100, STEPS = 30000 };

/* Returns the start of the first `count` consecutive free pages, or 0 if there are none. */
static uint64_t lowest_extent(const bool *is_free, uint64_t count)
{
    uint64_t run = 0;
    for (uint64_t i = 0; i < PAGES; i++) {
        run = is_free[i] ? run + 1 : 0;
        if (run == count) {
            return i + 1 - count;
        }
    }
    return 0;
}

static void set(bool *is_free, uint64_t id, uint64_t count, bool value)
{
    for (uint64_t i = id; i < id + count; i++) {
        assert_int_equal(is_free[i], !value);
        is_free[i] = value;
    }
}

/* Frees some used pages at a random position. */
static void add_some(struct free_extents *r, struct prng *rng, bool *is_free)
{
    uint64_t max = prng_chance(rng, 1, 50) ? 2 * FREE_BLOCK_PAGES : 20;
    uint64_t id = 2 + prng_below(rng, PAGES - 2);
    uint64_t end = id + 1 + prng_below(rng, max);
    while (id < PAGES && is_free[id]) {
        id++;
    }
    uint64_t count = 0;
    while (id + count < end && id + count < PAGES && !is_free[id + count]) {
        count++;
    }
    if (count > 0) {
        free_extents_add(r, id, count);
        set(is_free, id, count, true);
    }
}

/* Trims the free pages at the end, then adds them back as used pages. */
static void trim(struct free_extents *r, bool *is_free)
{
    uint64_t end = PAGES;
    while (is_free[end - 1]) {
        is_free[--end] = false;
    }
    assert_int_equal(free_extents_trim(r), end);
    free_extents_check(r);
    free_extents_limit_set(r, PAGES);
}

static void lowest_extent_is_allocated(void **state)
{
    (void)state;
    static bool is_free[PAGES];
    uint64_t found = 0, across_blocks = 0;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct free_extents r;
        struct prng rng;
        prng_init(&rng, seed);
        memset(is_free, 0, sizeof(is_free));
        free_extents_init(&r, 2);
        free_extents_limit_set(&r, PAGES);
        for (int i = 0; i < STEPS; i++) {
            if (prng_chance(&rng, 1, 500)) {
                trim(&r, is_free);
            }
            if (prng_chance(&rng, 1, 3)) {
                add_some(&r, &rng, is_free);
                continue;
            }
            uint64_t max = prng_chance(&rng, 1, 20) ? 2 * FREE_BLOCK_PAGES : 8;
            uint64_t count = 1 + prng_below(&rng, max);
            uint64_t id = free_extents_allocate(&r, count);
            assert_int_equal(id, lowest_extent(is_free, count));
            if (id != 0) {
                set(is_free, id, count, false);
                found++;
                across_blocks += id / FREE_BLOCK_PAGES != (id + count - 1) / FREE_BLOCK_PAGES;
            }
            if (i % 1000 == 0) {
                free_extents_check(&r);
            }
        }
        free_extents_check(&r);
        free_extents_deinit(&r);
    }
    assert_true(found > 10000);
    assert_true(across_blocks > 10);
}

/* 8 GiB of pages, where every tenth page is free and two-page extents exist only at the end. */
static void search_skips_small_extents(void **state)
{
    (void)state;
    enum { LIMIT = 512 * FREE_BLOCK_PAGES, PAIRS = 200 };
    struct free_extents r;
    free_extents_init(&r, 2);
    free_extents_limit_set(&r, LIMIT);
    for (uint64_t id = 10; id < LIMIT - 1000; id += 10) {
        free_extents_add(&r, id, 1);
    }
    for (uint64_t i = 0; i < PAIRS; i++) {
        free_extents_add(&r, LIMIT - 4 * PAIRS + 3 * i, 2);
    }
    for (uint64_t i = 0; i < PAIRS; i++) {
        assert_int_equal(free_extents_allocate(&r, 2), LIMIT - 4 * PAIRS + 3 * i);
    }
    /* each block once, then only the matching one */
    assert_in_range(r.block_scans, 512, 512 + PAIRS);
    assert_int_equal(free_extents_allocate(&r, 2), 0);
    assert_int_equal(free_extents_allocate(&r, 1), 10);
    free_extents_check(&r);
    free_extents_deinit(&r);
}

/* Rolling back a transaction lowers the limit again. */
static void limit_can_be_lowered(void **state)
{
    (void)state;
    struct free_extents r;
    free_extents_init(&r, 2);
    free_extents_limit_set(&r, 10);
    free_extents_add(&r, 8, 2);
    free_extents_limit_set(&r, 2 * FREE_BLOCK_PAGES);
    assert_int_equal(free_extents_allocate(&r, 3), 0);
    assert_int_equal(free_extents_allocate(&r, 2), 8);
    free_extents_limit_set(&r, 10);
    free_extents_add(&r, 8, 2);
    free_extents_check(&r);
    assert_int_equal(free_extents_allocate(&r, 2), 8);
    free_extents_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lowest_extent_is_allocated),
        cmocka_unit_test(search_skips_small_extents),
        cmocka_unit_test(limit_can_be_lowered),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
