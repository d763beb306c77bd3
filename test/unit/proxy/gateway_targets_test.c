/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the proxy's target selection: round-robin, priorities and weights.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "base/prng.h"
#include "proxy/gateway_targets.h"

static struct prng prng;

static void fill(struct env_rand *r, void *out, size_t len)
{
    (void)r;
    assert_int_equal(len, sizeof(uint64_t));
    uint64_t drawn = prng_next(&prng);
    memcpy(out, &drawn, sizeof(drawn));
}

static const struct env_rand_ops rand_ops = {fill};
static struct env_rand fake_rand = {&rand_ops};

static void add(struct proxy_targets *t, const char *addr, uint16_t priority, uint16_t weight)
{
    proxy_targets_add(t, slice_cstr(addr), priority, weight);
}

static void assert_next(struct proxy_targets *t, const char *addr)
{
    assert_string_equal(proxy_targets_pick(t, &fake_rand)->addr, addr);
}

static void unweighted_targets_are_picked_round_robin(void **state)
{
    (void)state;
    struct proxy_targets t = {0};
    assert_null(proxy_targets_pick(&t, &fake_rand));
    add(&t, "a:1", 0, 0);
    add(&t, "b:1", 0, 0);
    add(&t, "c:1", 0, 0);
    assert_next(&t, "a:1");
    assert_next(&t, "b:1");
    assert_next(&t, "c:1");
    t.items[0].is_inactive = true;
    assert_next(&t, "b:1");
    assert_next(&t, "c:1");
    assert_next(&t, "b:1");
    t.items[1].is_inactive = t.items[2].is_inactive = true;
    assert_null(proxy_targets_pick(&t, &fake_rand));
    t.items[0].is_inactive = false;
    assert_next(&t, "a:1");
    proxy_targets_deinit(&t);
}

static void the_lowest_priority_number_comes_first(void **state)
{
    (void)state;
    struct proxy_targets t = {0};
    add(&t, "far:1", 20, 100);
    add(&t, "near:1", 10, 0);
    for (int i = 0; i < 5; i++) {
        assert_next(&t, "near:1");
    }
    t.items[1].is_inactive = true;
    assert_next(&t, "far:1");
    proxy_targets_deinit(&t);
}

static void weights_share_the_connections(void **state)
{
    (void)state;
    struct proxy_targets t = {0};
    unsigned count[4] = {0};
    enum { DRAWS = 100000 };
    prng_init(&prng, 1);
    add(&t, "out:1", 1, 60000);
    add(&t, "heavy:1", 1, 60000);
    add(&t, "none:1", 1, 0);
    add(&t, "light:1", 1, 20000);
    t.items[0].is_inactive = true;
    for (int i = 0; i < DRAWS; i++) {
        count[proxy_targets_pick(&t, &fake_rand) - t.items]++;
    }
    assert_int_equal(count[0], 0);
    /* 99 % of the picks follow the weights, 3 to 1. The rest go to the unweighted target. */
    assert_in_range(count[1], 73000, 75500);
    assert_in_range(count[3], 23500, 26000);
    assert_in_range(count[2], 800, 1200);
    proxy_targets_deinit(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unweighted_targets_are_picked_round_robin),
        cmocka_unit_test(the_lowest_priority_number_comes_first),
        cmocka_unit_test(weights_share_the_connections),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
