/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the largest-prefix statistics against sums over all keys, and of the check whether a
 * write increases the size of the live data.
 */
#include "store_model.h"

#include <stdio.h>
#include <string.h>

enum { KEYS = 3000, GROUPS = 40 };

/* ---- largest prefixes ---- */

static void put(struct world *w, const char *key, size_t len)
{
    static char value[4000];
    memset(value, 'x', sizeof(value));
    const struct wire_put_req req = {.key = slice_cstr(key), .value = slice_make(value, len)};
    assert_true(len <= sizeof(value));
    assert_int_equal(world_put(w, &req), 0);
}

static uint64_t bytes_below(struct world *w, const char *prefix, uint64_t *keys)
{
    struct mvcc_plan plan;
    char end[64];
    (void)snprintf(end, sizeof(end), "%s", prefix);
    end[strlen(end) - 1]++;
    const struct wire_range_req req = {.key = slice_cstr(prefix), .range_end = slice_cstr(end)};
    assert_int_equal(world_plan(w, &req, &plan), 0);
    uint64_t bytes = plan.kvs_bytes;
    *keys = (uint64_t)plan.count;
    mvcc_plan_end(&plan);
    return bytes;
}

static void expect_prefix(struct world *w, const char *prefix, const struct mvcc_usage *largest,
                          size_t count)
{
    uint64_t keys, bytes = bytes_below(w, prefix, &keys);
    for (size_t i = 0; i < count; i++) {
        if (slice_equal_cstr(largest[i].name, prefix)) {
            assert_int_equal(largest[i].bytes, bytes);
            assert_int_equal(largest[i].keys, keys);
            return;
        }
    }
    /* only small prefixes may be omitted */
    assert_true(bytes < mvcc_live_bytes(w->store) / 100);
}

static void test_largest_prefixes(void **state)
{
    (void)state;
    struct world w;
    char key[64];
    struct buf texts = BUF_INIT, more = BUF_INIT;
    struct mvcc_usage largest[MVCC_LARGEST_MAX];
    world_init(&w, 1);
    assert_int_equal(mvcc_largest(w.store, MVCC_BY_PREFIX, &texts, largest, 5), 0);
    for (int i = 0; i < KEYS; i++) {
        /* skewed toward low groups */
        uint64_t g = prng_below(&w.prng, 1 + prng_below(&w.prng, GROUPS));
        (void)snprintf(key, sizeof(key), "/registry/g%02d/default/%d", (int)g, i);
        put(&w, key, prng_below(&w.prng, 900));
    }
    for (int i = 0; i < KEYS / 10; i++) { /* keys with fewer path components */
        (void)snprintf(key, sizeof(key), "/flat/%d", i);
        put(&w, key, 1000);
    }
    put(&w, "compact_rev_key", 10);
    size_t count = mvcc_largest(w.store, MVCC_BY_PREFIX, &texts, largest, MVCC_LARGEST_MAX);
    for (size_t i = 1; i < count; i++) {
        assert_true(largest[i - 1].stored_bytes >= largest[i].stored_bytes);
    }
    expect_prefix(&w, "/flat/", largest, count);
    for (int g = 0; g < GROUPS; g++) {
        (void)snprintf(key, sizeof(key), "/registry/g%02d/", g);
        expect_prefix(&w, key, largest, count);
    }
    struct mvcc_usage few[3];
    assert_int_equal(mvcc_largest(w.store, MVCC_BY_PREFIX, &more, few, 3), 3);
    for (size_t i = 0; i < 3; i++) {
        assert_true(slice_equal(few[i].name, largest[i].name));
    }
    buf_deinit(&texts);
    buf_deinit(&more);
    world_deinit(&w);
}

/* Covers a store with a single key that consists only of slashes, and a very long first
 * component. */
static void test_unusual_keys(void **state)
{
    (void)state;
    struct world w;
    char key[600];
    struct buf texts = BUF_INIT;
    struct mvcc_usage largest[5];
    world_init(&w, 2);
    put(&w, "////", 10);
    assert_int_equal(mvcc_largest(w.store, MVCC_BY_PREFIX, &texts, largest, 5), 1);
    assert_true(slice_equal_cstr(largest[0].name, "///"));
    memset(key, 'a', sizeof(key) - 1);
    key[sizeof(key) - 1] = 0;
    key[500] = '/';
    put(&w, key, 1000);
    assert_int_equal(mvcc_largest(w.store, MVCC_BY_PREFIX, &texts, largest, 5), 2);
    /* a '/' that deep is ignored: the prefix is empty */
    assert_int_equal(largest[0].name.len, 0);
    assert_int_equal(largest[0].keys, 2);
    buf_deinit(&texts);
    world_deinit(&w);
}

/* ---- growth ---- */

static bool grows(struct world *w, const char *key, size_t len)
{
    static const char value[4000];
    const struct wire_put_req req = {.key = slice_cstr(key), .value = slice_make(value, len)};
    return mvcc_put_grows(w->store, &req, 512);
}

static void test_put_growth(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 3);
    assert_true(grows(&w, "node", 0));
    assert_false(grows(&w, "compact_rev_key", 10));
    assert_true(grows(&w, "compact_rev_key", 1000));
    put(&w, "node", 1000);
    assert_false(grows(&w, "node", 1500));
    assert_true(grows(&w, "node", 1600));
    const struct wire_put_req same = {.key = SLICE_LIT("node"), .ignore_value = true};
    assert_false(mvcc_put_grows(w.store, &same, 0));
    assert_true(mvcc_put_grows(w.store, &same, MVCC_ANY_PUT_GROWS));
    world_deinit(&w);
}

/* Uses Kubernetes-style txns, which create or update a key depending on a compare. */
static void test_txn_growth(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 4);
    put(&w, "node", 1000);
    struct wire_op update = {.kind = WIRE_OP_PUT,
                             .put = {.key = SLICE_LIT("node"), .value = SLICE_LIT("x")}};
    struct wire_op create = {.kind = WIRE_OP_PUT,
                             .put = {.key = SLICE_LIT("new"), .value = SLICE_LIT("x")}};
    struct wire_op get = {.kind = WIRE_OP_RANGE, .range = {.key = SLICE_LIT("node")}};
    struct wire_compare is_there = {.target = WIRE_COMPARE_VERSION,
                                    .result = 1, /* GREATER */
                                    .key = SLICE_LIT("node"),
                                    .operand_field = 4};
    struct wire_txn_req txn = {.compares = &is_there,
                               .compare_count = 1,
                               .success = &update,
                               .success_count = 1,
                               .failure = &create,
                               .failure_count = 1};
    assert_false(mvcc_txn_grows(w.store, &txn, 512));
    txn.success = &create;
    txn.failure = &get;
    assert_true(mvcc_txn_grows(w.store, &txn, 512));
    struct wire_op nested = {.kind = WIRE_OP_TXN, .txn = &txn};
    const struct wire_txn_req outer = {.success = &nested, .success_count = 1};
    assert_true(mvcc_txn_grows(w.store, &outer, 512));
    /* A value compare hides the branch. It must not be a way around the quota. */
    struct wire_compare value = {.target = WIRE_COMPARE_VALUE, .key = SLICE_LIT("node")};
    txn.compares = &value;
    assert_true(mvcc_txn_grows(w.store, &txn, 512));
    txn.success = &update;
    assert_false(mvcc_txn_grows(w.store, &txn, 512));
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_largest_prefixes),
        cmocka_unit_test(test_unusual_keys),
        cmocka_unit_test(test_put_growth),
        cmocka_unit_test(test_txn_growth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
