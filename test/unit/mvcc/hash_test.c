/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of HashKV: the test vector of storage-formats 6.5, and random histories compared with a
 * naive implementation.
 */
#include "store_model.h"

#include <string.h>

#include "base/hash.h"

/* ---- test vector ---- */

static void put(struct world *w, const char *key, const char *value)
{
    struct wire_put_req r = {.key = slice_cstr(key), .value = slice_cstr(value)};
    assert_int_equal(mvcc_apply_put(w->store, &r, NULL), 0);
}

static void del(struct world *w, const char *key)
{
    struct wire_delete_req r = {.key = slice_cstr(key)};
    assert_int_equal(world_delete(w, &r), 0);
}

static void expect(struct world *w, int64_t rev, uint32_t hash, int64_t compact_rev)
{
    struct mvcc_hash_value v = world_hash(w, rev);
    assert_int_equal(v.hash, hash);
    assert_int_equal(v.compact_rev, compact_rev);
    assert_int_equal(v.rev, rev == 0 ? mvcc_rev(w->store) : rev);
}

static void test_hashes_match_vector(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    expect(&w, 0, 1084519789u, -1); /* empty store */
    put(&w, "foo", "1");
    put(&w, "foo", "2");
    put(&w, "bar", "1");
    del(&w, "bar");
    put(&w, "baz", "1");
    put(&w, "foo", "3");
    del(&w, "foo");
    put(&w, "q", "1");
    put(&w, "foo", "4");
    put(&w, "bar", "9");
    w.rev = 11;
    expect(&w, 5, 3223888553u, -1);
    expect(&w, 8, 4040846227u, -1);
    expect(&w, 9, 799022201u, -1);
    expect(&w, 11, 162030792u, -1);
    expect(&w, 0, 162030792u, -1);
    world_compact(&w, 8);
    expect(&w, 8, 4040846227u, -1); /* from the cache */
    expect(&w, 9, 1833930795u, 8);
    expect(&w, 10, 3766724399u, 8);
    expect(&w, 11, 437712208u, 8);
    assert_int_equal(fake_backend_record_count(w.backend), 5);
    world_restart(&w);
    expect(&w, 8, 1645425002u, 8);
    expect(&w, 9, 1833930795u, 8);
    struct mvcc_hash_value v;
    struct mvcc_hash *h;
    assert_int_equal(mvcc_hash_begin(w.store, 7, &v, &h), ERR_RPC_COMPACTED);
    assert_int_equal(mvcc_hash_begin(w.store, 12, &v, &h), ERR_RPC_FUTURE_REV);
    world_deinit(&w);
}

/* A revision without live keys has two possible hashes: the one that a compaction at that
 * revision computes, and the regular one. Both match etcd 3.5.33 and 3.7.1. Members must not
 * compare them. */
static void test_vector_without_live_keys(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    put(&w, "a", "1");
    put(&w, "b", "1");
    del(&w, "a");
    del(&w, "b");
    put(&w, "a", "2");
    del(&w, "a");
    put(&w, "a", "3");
    w.rev = 8;
    expect(&w, 5, 1785112597u, -1);
    assert_false(world_hash(&w, 5).depends_on_compaction); /* nothing was ever removed */
    world_compact(&w, 3);
    expect(&w, 4, 3397199720u, 3);
    expect(&w, 5, 1785112597u, 3);
    expect(&w, 7, 3399429178u, 3);
    assert_false(world_hash(&w, 4).depends_on_compaction);
    assert_true(world_hash(&w, 5).depends_on_compaction);
    world_compact(&w, 5);
    expect(&w, 5, 1579692566u, 3);
    expect(&w, 7, 2397368493u, 5);
    assert_true(world_hash(&w, 5).depends_on_compaction);
    world_compact(&w, 7);
    expect(&w, 7, 2397368493u, 5);
    expect(&w, 8, 1133977154u, 7);
    assert_false(world_hash(&w, 8).depends_on_compaction);
    world_deinit(&w);
}

/* ---- naive implementation ---- */

/* Returns whether `c` is in the keep set at `rev` (storage-formats 6.5). */
static bool is_kept(const struct world *w, const struct change *c, int64_t rev)
{
    const struct change *newest = model_at(w, c->key, rev);
    return newest == c;
}

/* With `has_tombstones`, computes the hash as a compaction at `rev` does, which keeps tombstones at
 * exactly that revision. */
static uint32_t naive_hash(const struct world *w, int64_t rev, int64_t compact_rev,
                           bool has_tombstones)
{
    bool is_keep_empty = true;
    for (int i = 0; i < WORLD_KEYS; i++) {
        is_keep_empty = is_keep_empty && model_at(w, i, rev) == NULL;
    }
    for (size_t i = 0; has_tombstones && i < w->changes_len; i++) {
        is_keep_empty = is_keep_empty && !(w->changes[i].main == rev && w->changes[i].is_delete);
    }
    uint32_t crc = crc32c(0, "key", 3);
    for (size_t i = 0; i < w->changes_len; i++) {
        const struct change *c = &w->changes[i];
        /* A record survives compaction if it is above compact_rev, visible at compact_rev, or a
         * tombstone at exactly compact_rev. */
        bool is_stored = c->main > compact_rev || is_kept(w, c, compact_rev) ||
                         (c->main == compact_rev && c->is_delete);
        if (!is_stored || c->main > rev || (c->main == compact_rev && c->is_delete) ||
            (c->main <= compact_rev && !is_keep_empty && !is_kept(w, c, rev))) {
            continue;
        }
        uint8_t key[BACKEND_TOMBSTONE_BYTES];
        uint8_t value[256];
        struct wire_kv kv = {world_key(c->key), c->create_rev,        c->is_delete ? 0 : c->main,
                             c->version,        slice_cstr(c->value), c->lease};
        size_t n = backend_rev_encode((struct backend_rev){c->main, c->sub, c->is_delete}, key);
        wire_kv_encode(&kv, value);
        crc = crc32c(crc, key, n);
        crc = crc32c(crc, value, wire_kv_size(&kv));
    }
    return crc;
}

static void test_random_matches_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 25; seed++) {
        struct world w;
        world_init(&w, seed);
        for (int n = 0; n < 120; n++) {
            world_random_step(&w);
            if (n % 40 == 39) {
                int64_t c =
                    w.compacted + 1 + (int64_t)prng_below(&w.prng, (uint64_t)(w.rev - w.compacted));
                uint32_t before = naive_hash(&w, c, w.compacted, true);
                int64_t prev = w.compacted;
                world_compact(&w, c);
                struct mvcc_hash_value v = world_hash(&w, c);
                if (c > 0) {
                    assert_int_equal(v.hash, before);
                    assert_int_equal(v.compact_rev, prev);
                }
            }
            int64_t lo = w.compacted < 1 ? 1 : w.compacted + 1;
            if (n % 3 == 0 && lo <= w.rev) {
                int64_t rev = lo + (int64_t)prng_below(&w.prng, (uint64_t)(w.rev - lo) + 1);
                assert_int_equal(world_hash(&w, rev).hash, naive_hash(&w, rev, w.compacted, false));
            }
        }
        world_deinit(&w);
    }
}

/* HashKV is the same before, during and after the removal of records. Compaction pauses while a
 * hash is being prepared. */
static void test_hash_is_stable_during_compaction(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 3);
    for (int n = 0; n < 150; n++) {
        world_random_step(&w);
    }
    int64_t c = w.rev - 20;
    assert_int_equal(mvcc_compact(w.store, c), 0);
    w.compacted = c;
    uint32_t want = naive_hash(&w, w.rev, c, false);
    struct mvcc_hash *mine = mvcc_compact_hash_begin(w.store);
    assert_int_equal(world_hash(&w, w.rev).hash, want);
    mvcc_hash_end(mine, false); /* failed: no hash, but compaction continues */
    while (mvcc_compact_state(w.store) != MVCC_COMPACT_IDLE) {
        struct mvcc_hash_value v;
        struct mvcc_hash *h;
        assert_int_equal(world_hash(&w, w.rev).hash, want);
        assert_int_equal(mvcc_hash_begin(w.store, 0, &v, &h), 0);
        assert_int_equal(mvcc_compact_state(w.store), MVCC_COMPACT_BLOCKED);
        assert_int_equal(mvcc_compact_step(w.store, 5, NULL), 0);
        mvcc_hash_end(h, false);
        (void)mvcc_compact_step(w.store, 5, NULL);
    }
    assert_int_equal(world_hash(&w, w.rev).hash, want);
    struct mvcc_hash_value cached[MVCC_HASHES_MAX];
    assert_int_equal(mvcc_hash_list_cached(w.store, cached), 0);
    world_deinit(&w);
}

/* As above, with all keys deleted. */
static void test_hash_is_stable_without_live_keys(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 4);
    for (int n = 0; n < 60; n++) {
        world_random_step(&w);
    }
    int64_t c = w.rev;
    const struct wire_delete_req all = {.key = SLICE_LIT("\0"), .range_end = SLICE_LIT("\0")};
    assert_int_equal(world_delete(&w, &all), 0);
    assert_int_equal(mvcc_compact(w.store, c), 0);
    mvcc_compact_hash_skip(w.store);
    struct mvcc_hash_value begun = world_hash(&w, 0);
    world_compact_finish(&w, 10);
    assert_int_equal(world_hash(&w, 0).hash, begun.hash);
    world_deinit(&w);
}

/* With three queued compactions, the last one has the same hash as if they had run one after
 * another. */
static void test_queued_compaction(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 5);
    for (int n = 0; n < 150; n++) {
        world_random_step(&w);
    }
    uint32_t want = naive_hash(&w, w.rev - 5, w.rev - 15, true);
    for (int64_t back = 25; back > 0; back -= 10) {
        assert_int_equal(mvcc_compact(w.store, w.rev - back), 0);
    }
    w.compacted = w.rev - 5;
    world_compact_finish(&w, 10);
    assert_int_equal(world_hash(&w, w.rev - 5).hash, want);
    assert_int_equal(world_hash(&w, w.rev - 5).compact_rev, w.rev - 15);
    world_deinit(&w);
}

static void test_compaction_hashes_are_cached(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 3);
    assert_int_equal(mvcc_compact(w.store, 0), 0); /* allowed once, never cached */
    world_compact_finish(&w, 10);
    w.compacted = 0;
    for (int i = 0; i < 15; i++) {
        put(&w, "a", "b");
        w.rev++;
        world_compact(&w, w.rev);
    }
    struct mvcc_hash_value cached[MVCC_HASHES_MAX];
    assert_int_equal(mvcc_hash_list_cached(w.store, cached), MVCC_HASHES_MAX);
    assert_int_equal(cached[0].rev, 7);
    assert_int_equal(cached[9].rev, 16);
    assert_int_equal(cached[9].compact_rev, 15);
    /* A compaction that is queued after another one also gets its hash. */
    put(&w, "a", "b");
    assert_int_equal(mvcc_compact(w.store, 17), 0);
    put(&w, "a", "b");
    assert_int_equal(mvcc_compact(w.store, 18), 0);
    assert_true(mvcc_compact_hash_is_pending(w.store, 18));
    mvcc_compact_hash_skip(w.store);
    world_compact_finish(&w, 10);
    assert_int_equal(mvcc_compact_finished_rev(w.store), 18);
    assert_int_equal(mvcc_hash_list_cached(w.store, cached), MVCC_HASHES_MAX);
    assert_int_equal(cached[9].rev, 18);
    assert_int_equal(cached[9].compact_rev, 17);
    assert_false(mvcc_compact_hash_is_pending(w.store, 18));
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hashes_match_vector),
        cmocka_unit_test(test_vector_without_live_keys),
        cmocka_unit_test(test_random_matches_model),
        cmocka_unit_test(test_hash_is_stable_during_compaction),
        cmocka_unit_test(test_hash_is_stable_without_live_keys),
        cmocka_unit_test(test_compaction_hashes_are_cached),
        cmocka_unit_test(test_queued_compaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
