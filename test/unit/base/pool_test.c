/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the block allocator (base/pool): content integrity under random use, block reuse and
 * locality.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/prng.h"
#include "base/pool.h"

static void blocks_keep_their_contents(void **state)
{
    (void)state;
    enum { SLOTS = 64, STEPS = 20000 };
    struct pool *p = pool_create();
    struct prng r;
    prng_init(&r, 7);
    struct {
        uint8_t *ptr;
        size_t len;
        uint8_t fill;
    } slot[SLOTS] = {0};
    for (int i = 0; i < STEPS; i++) {
        size_t k = prng_below(&r, SLOTS);
        for (size_t b = 0; b < slot[k].len; b++) {
            assert_int_equal(slot[k].ptr[b], slot[k].fill);
        }
        size_t size = prng_below(&r, prng_chance(&r, 1, 10) ? 70000 : 1500);
        pool_free(p, slot[k].ptr);
        if (prng_chance(&r, 1, 3)) {
            slot[k].ptr = NULL;
            slot[k].len = 0;
            continue;
        }
        slot[k].ptr = pool_alloc(p, size);
        assert_non_null(slot[k].ptr);
        assert_int_equal((uintptr_t)slot[k].ptr % 16, 0);
        slot[k].len = size;
        slot[k].fill = (uint8_t)i;
        memset(slot[k].ptr, slot[k].fill, size);
    }
    for (size_t k = 0; k < SLOTS; k++) {
        pool_free(p, slot[k].ptr);
    }
    pool_destroy(p);
}

static void reuses_the_same_block(void **state)
{
    (void)state;
    struct pool *p = pool_create();
    void *a = pool_alloc(p, 100);
    pool_free(p, a);
    void *b = pool_alloc(p, 120);
    assert_true(HAS_ASAN || a == b); /* same size class */
    uint8_t *z = pool_zalloc(p, 64);
    for (int i = 0; i < 64; i++) {
        assert_int_equal(z[i], 0);
    }
    pool_free(p, b);
    pool_free(p, z);
    pool_free(p, NULL);
    pool_destroy(p);
}

/* Allocates more than the slabs hold, interleaved with ordinary heap allocations, then frees twice
 * the amount that the pool retains. */
static void small_blocks_are_contiguous(void **state)
{
    (void)state;
    enum { SIZE = 1000, COUNT = 2 * POOL_KEEP_BYTES / SIZE, NEAR = 1100 };
    static uint8_t *blocks[COUNT], *others[COUNT];
    struct pool *p = pool_create();
    for (unsigned round = 0; round < 2; round++) {
        int adjacent = 0;
        for (size_t i = 0; i < COUNT; i++) {
            blocks[i] = pool_alloc(p, SIZE);
            others[i] = mem_alloc(SIZE);
            memset(blocks[i], (int)i, SIZE);
            adjacent += i > 0 && (uintptr_t)blocks[i] - (uintptr_t)blocks[i - 1] < NEAR;
        }
        assert_true(HAS_ASAN || round > 0 || adjacent >= POOL_SLAB_TOTAL_BYTES / NEAR);
        for (size_t i = COUNT; i-- > 0;) {
            assert_int_equal(blocks[i][0], (uint8_t)i);
            assert_int_equal(blocks[i][SIZE - 1], (uint8_t)i);
            pool_free(p, blocks[i]);
            mem_free(others[i]);
        }
    }
    pool_destroy(p);
}

static void rejects_impossible_sizes(void **state)
{
    (void)state;
    struct pool *p = pool_create();
    assert_null(pool_alloc(p, SIZE_MAX - 8));
    pool_destroy(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(blocks_keep_their_contents),
        cmocka_unit_test(reuses_the_same_block),
        cmocka_unit_test(small_blocks_are_contiguous),
        cmocka_unit_test(rejects_impossible_sizes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
