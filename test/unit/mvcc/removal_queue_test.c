/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the compaction removal queue against a sorted array, with sizes below one run, at run
 * boundaries and of many runs.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/prng.h"
#include "mvcc/removal_queue.h"

static int compare(const void *a, const void *b)
{
    const struct keyrev *x = a, *y = b;
    if (x->main != y->main) {
        return x->main < y->main ? -1 : 1;
    }
    return x->sub_tombstone < y->sub_tombstone ? -1 : x->sub_tombstone > y->sub_tombstone;
}

static struct keyrev random_rev(struct prng *prng)
{
    return (struct keyrev){.main = (int64_t)prng_below(prng, 1000000),
                           .sub_tombstone = (uint32_t)prng_below(prng, 8)};
}

static void round_trip(struct removal_queue *g, struct prng *prng, size_t count)
{
    struct keyrev *model = mem_alloc_array(count + 1, sizeof(*model));
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(removal_queue_capacity_left(g), REMOVAL_QUEUE_MAX - i);
        model[i] = random_rev(prng);
        removal_queue_add(g, &model[i]);
    }
    removal_queue_sort(g);
    if (count > 0) {
        qsort(model, count, sizeof(*model), compare);
    }
    struct keyrev rev;
    for (size_t i = 0; i < count; i++) {
        assert_true(removal_queue_pop(g, &rev));
        assert_int_equal(compare(&rev, &model[i]), 0);
    }
    assert_false(removal_queue_pop(g, &rev));
    assert_null(g->open);
    assert_null(g->heads.slots);
    assert_int_equal(removal_queue_capacity_left(g), REMOVAL_QUEUE_MAX);
    mem_free(model);
}

static void test_revisions_come_out_sorted(void **state)
{
    (void)state;
    static const size_t counts[] = {0,
                                    1,
                                    2,
                                    100,
                                    REMOVAL_QUEUE_RUN_LEN,
                                    REMOVAL_QUEUE_RUN_LEN - 1,
                                    REMOVAL_QUEUE_RUN_LEN + 1,
                                    3 * REMOVAL_QUEUE_RUN_LEN,
                                    600 * REMOVAL_QUEUE_RUN_LEN + 7};
    struct removal_queue g = {0};
    struct prng prng;
    prng_init(&prng, 7);
    for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
        round_trip(&g, &prng, counts[i]);
    }
    removal_queue_deinit(&g);
}

static void test_deinit_discards_entries(void **state)
{
    (void)state;
    struct removal_queue g = {0};
    struct prng prng;
    prng_init(&prng, 8);
    for (size_t i = 0; i < 3000; i++) {
        struct keyrev rev = random_rev(&prng);
        removal_queue_add(&g, &rev);
    }
    removal_queue_deinit(&g);
    assert_int_equal(removal_queue_capacity_left(&g), REMOVAL_QUEUE_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_revisions_come_out_sorted),
        cmocka_unit_test(test_deinit_discards_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
