/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of compaction: which records are removed, incremental steps, restarts during a compaction,
 * and the order in which the meta rows are written.
 */
#include "mvcc/internal.h"
#include "store_model.h"

#include <stdio.h>
#include <string.h>

/* Counts the records that must remain after a compaction at `c` (storage-formats 6.4). */
static size_t records_wanted(const struct world *w, int64_t c)
{
    size_t n = 0;
    for (size_t i = 0; i < w->changes_len; i++) {
        const struct change *x = &w->changes[i];
        bool is_newest = model_at(w, x->key, c) == x;
        n += x->main > c || is_newest || (x->main == c && x->is_delete) ? 1 : 0;
    }
    return n;
}

static bool has_row(const struct world *w, const char *name)
{
    struct slice v;
    return fake_backend_row(w->backend, FAKE_META, slice_cstr(name), &v);
}

static void check_reads(struct world *w, int64_t from)
{
    for (int64_t rev = from < 1 ? 1 : from; rev <= w->rev; rev++) {
        struct wire_range_req req = {
            .key = world_key(0), .range_end = slice_make("", 1), .revision = rev};
        const struct change *found[WORLD_KEYS];
        size_t n = model_range(w, 0, WORLD_KEYS, rev, found);
        struct buf out = BUF_INIT;
        assert_int_equal(world_range(w, &req, 100, &out), 0);
        struct wire_range_resp resp;
        arena_reset(&w->arena);
        assert_int_equal(wire_range_resp_decode(buf_slice(&out), &w->arena, &resp), 0);
        assert_int_equal(resp.kv_count, n);
        for (size_t i = 0; i < n; i++) {
            assert_true(kv_equals_change(&resp.kvs[i], found[i]));
        }
        buf_deinit(&out);
    }
}

static int64_t pick(struct world *w)
{
    return w->compacted + 1 + (int64_t)prng_below(&w->prng, (uint64_t)(w->rev - w->compacted));
}

static void test_random_matches_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world w;
        world_init(&w, seed);
        for (int n = 0; n < 150; n++) {
            world_random_step(&w);
            if (n % 25 == 24 && w.rev > w.compacted) {
                world_compact(&w, pick(&w));
                assert_int_equal(fake_backend_record_count(w.backend),
                                 records_wanted(&w, w.compacted));
                check_reads(&w, w.compacted);
                world_check(&w);
            }
        }
        world_deinit(&w);
    }
}

/* C2: after a crash at any step, the restored store finishes the compaction. Writes continue
 * between the steps. */
static void test_restart_in_the_middle(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct world w;
        world_init(&w, seed);
        for (int n = 0; n < 100; n++) {
            world_random_step(&w);
        }
        int64_t c = pick(&w);
        assert_int_equal(mvcc_compact(w.store, c), 0);
        w.compacted = c;
        assert_true(has_row(&w, "scheduledCompactRev"));
        mvcc_compact_hash_skip(w.store);
        size_t slices = prng_below(&w.prng, 12);
        for (size_t i = 0; i < slices; i++) {
            assert_false(has_row(&w, "finishedCompactRev"));
            (void)mvcc_compact_step(w.store, 1 + prng_below(&w.prng, 6), NULL);
            if (mvcc_compact_state(w.store) == MVCC_COMPACT_IDLE) {
                break;
            }
            world_random_step(&w);
            check_reads(&w, c);
        }
        bool was_finished = mvcc_compact_state(w.store) == MVCC_COMPACT_IDLE;
        world_restart(&w);
        assert_int_equal(mvcc_compact_state(w.store),
                         was_finished ? MVCC_COMPACT_IDLE : MVCC_COMPACT_RUN);
        check_reads(&w, c);
        world_compact_finish(&w, 10);
        assert_true(has_row(&w, "finishedCompactRev"));
        assert_int_equal(fake_backend_record_count(w.backend), records_wanted(&w, c));
        struct mvcc_hash_value cached[MVCC_HASHES_MAX];
        assert_int_equal(mvcc_hash_list_cached(w.store, cached), 0);
        world_check(&w);
        world_deinit(&w);
    }
}

/* Counts the stored records above `rev`. */
static size_t records_above(const struct world *w, int64_t rev)
{
    struct fake_source f;
    struct mvcc_source records = fake_source_of(&f, w->backend);
    struct slice key;
    struct slice value;
    struct backend_rev at;
    size_t n = 0;
    while (records.next(records.arg, &key, &value) == 0) {
        assert_int_equal(backend_rev_decode(key, &at), 0);
        n += at.main > rev ? 1 : 0;
    }
    return n;
}

static void check_history(const struct world *w)
{
    int64_t rev = mvcc_history_rev(w->store);
    size_t made = 0;
    for (size_t i = 0; i < w->changes_len; i++) {
        made += w->changes[i].main > rev ? 1 : 0;
    }
    assert_int_equal(records_above(w, rev), made);
}

/* No record above mvcc_history_rev is ever missing, even during a compaction. A compaction does not
 * raise that revision until it starts removing records. */
static void test_history_rev_is_safe(void **state)
{
    (void)state;
    struct world w;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        world_init(&w, seed);
        assert_int_equal(mvcc_history_rev(w.store), -1);
        for (int round = 0; round < 4; round++) {
            for (int n = 0; n < 40 || w.rev <= w.compacted; n++) {
                world_random_step(&w);
            }
            int64_t before = mvcc_history_rev(w.store);
            w.compacted = pick(&w);
            assert_int_equal(mvcc_compact(w.store, w.compacted), 0);
            assert_int_equal(mvcc_history_rev(w.store), before);
            mvcc_compact_hash_skip(w.store);
            for (size_t i = prng_below(&w.prng, 6); i > 0; i--) {
                (void)mvcc_compact_step(w.store, 1 + prng_below(&w.prng, 6), NULL);
                assert_int_equal(mvcc_history_rev(w.store), w.compacted);
                check_history(&w);
            }
            if (prng_below(&w.prng, 2) == 0) {
                world_restart(&w);
                assert_int_equal(mvcc_history_rev(w.store), w.compacted);
            }
            check_history(&w);
            world_compact_finish(&w, 10);
            assert_int_equal(mvcc_history_rev(w.store), w.compacted);
        }
        world_deinit(&w);
    }
}

static void test_hot_key_takes_many_steps(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    struct wire_put_req put = {.key = SLICE_LIT("hot"), .value = SLICE_LIT("v")};
    for (int i = 0; i < 3000; i++) {
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
    }
    assert_int_equal(mvcc_compact(w.store, 2900), 0);
    mvcc_compact_hash_skip(w.store);
    size_t steps = 0;
    while (mvcc_compact_state(w.store) == MVCC_COMPACT_RUN) {
        assert_true(mvcc_compact_step(w.store, 1000, NULL) <= 1000);
        mvcc_check(w.store);
        steps++;
    }
    assert_true(steps >= 3);
    assert_int_equal(fake_backend_record_count(w.backend), 102);
    struct wire_range_req r = {.key = put.key, .revision = 2950};
    struct mvcc_plan plan;
    assert_int_equal(world_plan(&w, &r, &plan), 0);
    assert_int_equal(plan.items[0].main, 2950);
    mvcc_plan_end(&plan);
    world_deinit(&w);
}

/* Queuing a long history takes several steps, between which the key may change. */
static void test_long_history_is_queued_in_steps(void **state)
{
    (void)state;
    enum { PUTS = 3 * MVCC_STEP_KEYS };
    struct world w;
    world_init(&w, 1);
    struct wire_put_req put = {.key = SLICE_LIT("hot"), .value = SLICE_LIT("v")};
    for (int i = 0; i < PUTS; i++) {
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
    }
    assert_int_equal(mvcc_compact(w.store, mvcc_rev(w.store)), 0);
    mvcc_compact_hash_skip(w.store);
    size_t steps = 0;
    for (; mvcc_compact_state(w.store) == MVCC_COMPACT_RUN; steps++) {
        size_t queued = w.store->compaction.removals.len;
        (void)mvcc_compact_step(w.store, 1000, NULL);
        assert_true(w.store->compaction.removals.len <= queued + MVCC_STEP_KEYS);
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
        mvcc_check(w.store);
    }
    assert_int_equal(fake_backend_record_count(w.backend), 1 + steps);
    world_deinit(&w);
}

/* The keys' records are interleaved in the file, so each further pass would rewrite every leaf. */
static void test_large_compaction_takes_one_pass(void **state)
{
    (void)state;
    enum { KEYS = 1000, PUTS = 600000 };
    struct world w;
    world_init(&w, 1);
    for (uint32_t i = 0; i < PUTS; i++) {
        uint32_t key = i % KEYS;
        struct wire_put_req put = {.key = slice_make(&key, sizeof(key))};
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
    }
    assert_int_equal(mvcc_compact(w.store, mvcc_rev(w.store)), 0);
    mvcc_compact_hash_skip(w.store);
    for (int i = 0; i < PUTS && fake_backend_record_count(w.backend) == PUTS; i++) {
        (void)mvcc_compact_step(w.store, 1, NULL);
    }
    assert_int_equal(w.store->compaction.removals.len, PUTS - KEYS);
    world_deinit(&w);
}

/* Returns the number of records that one step removes, given a budget of `*bytes` for rewritten
 * leaves. */
static size_t removed_for(int64_t revs_per_leaf, uint64_t *bytes)
{
    struct world w;
    world_init(&w, 1);
    fake_backend_leaf_set(w.backend, revs_per_leaf);
    struct wire_put_req put = {.key = SLICE_LIT("hot"), .value = SLICE_LIT("v")};
    for (int i = 0; i < 3000; i++) {
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
    }
    assert_int_equal(mvcc_compact(w.store, 2900), 0);
    mvcc_compact_hash_skip(w.store);
    size_t removed = mvcc_compact_step(w.store, 1000, bytes);
    world_deinit(&w);
    return removed;
}

/* The cost of a step is the number of leaves that it modifies. The distance between revisions is a
 * poor measure where most records are already gone. */
static void test_budget_counts_leaves(void **state)
{
    (void)state;
    uint64_t bytes = MVCC_LEAF_BYTES - 1;
    assert_int_equal(removed_for(5, &bytes), 0);
    assert_int_equal(bytes, MVCC_LEAF_BYTES - 1);
    bytes = (uint64_t)2 * MVCC_LEAF_BYTES;
    size_t removed = removed_for(5, &bytes);
    assert_true(removed >= 15 && removed <= 25);
    assert_true(bytes < MVCC_LEAF_BYTES);
    bytes = (uint64_t)2 * MVCC_LEAF_BYTES;
    assert_int_equal(removed_for(1000, &bytes), 1000);
    assert_true(bytes > MVCC_LEAF_BYTES);
}

/* Removing large records writes almost nothing, but the backend still has to read them. */
static void test_large_records_limit_a_step(void **state)
{
    (void)state;
    enum { VALUE = 1 << 20, RECORDS_PER_STEP = MVCC_STEP_BYTES / VALUE };
    struct world w;
    world_init(&w, 1);
    uint8_t *value = mem_zalloc(VALUE);
    struct wire_put_req put = {.key = SLICE_LIT("k"), .value = slice_make(value, VALUE)};
    for (int i = 0; i < 3 * RECORDS_PER_STEP; i++) {
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
    }
    assert_int_equal(mvcc_compact(w.store, 3 * RECORDS_PER_STEP), 0);
    mvcc_compact_hash_skip(w.store);
    assert_int_equal(mvcc_compact_step(w.store, 1000, NULL), RECORDS_PER_STEP);
    mem_free(value);
    world_deinit(&w);
}

static void test_pins_delay_removal(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    struct wire_put_req put = {.key = SLICE_LIT("k"), .value = SLICE_LIT("v")};
    for (int i = 0; i < 10; i++) {
        assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
    }
    struct mvcc_hold old;
    struct mvcc_hold exact;
    struct mvcc_hold newer;
    mvcc_hold_add(w.store, &old, 5);
    mvcc_hold_add(w.store, &exact, 6);
    mvcc_hold_add(w.store, &newer, 9);
    assert_int_equal(mvcc_compact(w.store, 6), 0);
    assert_int_equal(mvcc_compact_state(w.store), MVCC_COMPACT_HASH);
    mvcc_compact_hash_skip(w.store);
    assert_int_equal(mvcc_compact_state(w.store), MVCC_COMPACT_BLOCKED);
    assert_int_equal(mvcc_compact_step(w.store, 100, NULL), 0);
    mvcc_hold_remove(&old);
    assert_int_equal(mvcc_compact_state(w.store), MVCC_COMPACT_RUN);
    assert_int_equal(mvcc_compact_step(w.store, 100, NULL), 4);
    assert_int_equal(mvcc_compact_state(w.store), MVCC_COMPACT_IDLE);
    mvcc_hold_remove(&exact);
    mvcc_hold_remove(&newer);
    world_deinit(&w);
}

static void test_revision_bounds(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    assert_int_equal(mvcc_compact(w.store, -1), ERR_RPC_COMPACTED);
    assert_int_equal(mvcc_compact(w.store, 2), ERR_RPC_FUTURE_REV);
    assert_int_equal(mvcc_compact(w.store, 0), 0);
    /* revision 0 is not hashed */
    assert_int_equal(mvcc_compact_state(w.store), MVCC_COMPACT_RUN);
    assert_int_equal(mvcc_compact(w.store, 0), ERR_RPC_COMPACTED);
    assert_int_equal(mvcc_compact(w.store, 1), 0); /* the current revision */
    world_compact_finish(&w, 10);
    assert_int_equal(mvcc_compact_finished_rev(w.store), 1);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_matches_model),
        cmocka_unit_test(test_restart_in_the_middle),
        cmocka_unit_test(test_hot_key_takes_many_steps),
        cmocka_unit_test(test_long_history_is_queued_in_steps),
        cmocka_unit_test(test_large_compaction_takes_one_pass),
        cmocka_unit_test(test_pins_delay_removal),
        cmocka_unit_test(test_budget_counts_leaves),
        cmocka_unit_test(test_revision_bounds),
        cmocka_unit_test(test_history_rev_is_safe),
        cmocka_unit_test(test_large_records_limit_a_step),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
