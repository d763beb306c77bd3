/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the revision set against an array of flags, with sizes below one run and at run
 * boundaries, and with extreme revisions.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/array.h"
#include "base/buf.h"
#include "base/prng.h"
#include "mvcc/revset.h"

enum { MAINS = 20000, SUBS = 3, ALL = MAINS * SUBS };

/* Lookups advance by up to `stride_max` revisions, because a hash never looks up records that are
 * absent from the file. */
static void round_trip(struct prng *prng, size_t count, uint64_t stride_max)
{
    struct revset s = {.unsorted = NULL};
    bool *has = mem_zalloc(ALL * sizeof(*has));
    for (size_t i = 0; i < count; i++) {
        int64_t at = (int64_t)prng_below(prng, ALL);
        has[at] = true;
        revset_add(&s, at / SUBS, at % SUBS);
    }
    for (int64_t at = 0; at < ALL; at += 1 + (int64_t)prng_below(prng, stride_max)) {
        assert_int_equal(revset_has(&s, at / SUBS, at % SUBS), has[at]);
    }
    revset_deinit(&s);
    mem_free(has);
}

static void test_lookups_match_model(void **state)
{
    (void)state;
    static const size_t counts[] = {0, 1, 100, REVSET_RUN - 1, REVSET_RUN, REVSET_RUN + 1, ALL};
    struct prng prng;
    prng_init(&prng, 7);
    for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
        round_trip(&prng, counts[i], 1);
        round_trip(&prng, counts[i], 50);
    }
}

static void test_extreme_revisions(void **state)
{
    (void)state;
    struct revset s = {.unsorted = NULL};
    revset_add(&s, INT64_MAX, INT64_MAX);
    revset_add(&s, 0, 0);
    assert_false(revset_has(&s, -1, 0));
    assert_true(revset_has(&s, 0, 0));
    assert_false(revset_has(&s, INT64_MAX, 0));
    assert_true(revset_has(&s, INT64_MAX, INT64_MAX));
    revset_deinit(&s);
}

static void test_reuse_after_deinit(void **state)
{
    (void)state;
    struct revset s = {.unsorted = NULL};
    for (int64_t i = 0; i < ALL; i++) {
        revset_add(&s, i, 0);
    }
    revset_deinit(&s);
    revset_add(&s, 2, 0);
    assert_false(revset_has(&s, 1, 0));
    assert_true(revset_has(&s, 2, 0));
    revset_deinit(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lookups_match_model),
        cmocka_unit_test(test_extreme_revisions),
        cmocka_unit_test(test_reuse_after_deinit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
