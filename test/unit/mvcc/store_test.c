/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the store: random puts, deletes and leases compared with the model, with restarts and
 * uncached values.
 */
#include "store_model.h"

#include <string.h>

static void check_state(struct world *w)
{
    for (int i = 0; i < WORLD_KEYS; i++) {
        struct wire_range_req req = {.key = world_key(i)};
        struct buf out = BUF_INIT;
        assert_int_equal(world_range(w, &req, 64, &out), 0);
        struct wire_range_resp resp;
        arena_reset(&w->arena);
        assert_int_equal(wire_range_resp_decode(buf_slice(&out), &w->arena, &resp), 0);
        const struct change *c = model_at(w, i, w->rev);
        assert_int_equal(resp.kv_count, c != NULL ? 1 : 0);
        assert_true(c == NULL || kv_equals_change(&resp.kvs[0], c));
        buf_deinit(&out);
    }
}

/* Prefetches a mix of existing, unknown and empty keys, which must have no visible effect. */
static void prefetch_random_keys(struct world *w)
{
    char names[MVCC_PREFETCH_KEYS_MAX][8];
    struct slice keys[MVCC_PREFETCH_KEYS_MAX];
    size_t count = prng_below(&w->prng, MVCC_PREFETCH_KEYS_MAX + 1);
    for (size_t i = 0; i < count; i++) {
        struct slice known = world_key((int)prng_below(&w->prng, WORLD_KEYS));
        size_t len = prng_below(&w->prng, known.len + 2);
        memset(names[i], 0xff, sizeof(names[i]));
        memcpy(names[i], known.data, known.len < sizeof(names[i]) ? known.len : sizeof(names[i]));
        keys[i] = slice_make(names[i], len < sizeof(names[i]) ? len : sizeof(names[i]));
    }
    mvcc_prefetch_index(w->store, keys, count);
}

static void run(uint64_t seed, unsigned uncached)
{
    struct world w;
    world_init(&w, seed);
    for (int n = 0; n < 150; n++) {
        fake_backend_uncached_set(w.backend, uncached, w.rev - 5, seed);
        prefetch_random_keys(&w);
        world_random_step(&w);
        if (n % 20 == 19) {
            world_check(&w);
            check_state(&w);
        }
        if (n % 60 == 59) {
            world_compact(&w, w.rev - (int64_t)prng_below(&w.prng, 10));
            world_check(&w);
        }
        if (n % 50 == 49) {
            world_restart(&w);
            world_check(&w);
            check_state(&w);
        }
    }
    assert_true(uncached == 0 || w.fetches > 0);
    world_deinit(&w);
}

static void test_random_cached(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        run(seed, 0);
    }
}

static void test_random_uncached(void **state)
{
    (void)state;
    for (uint64_t seed = 50; seed <= 65; seed++) {
        run(seed, 60);
        run(seed, 100);
    }
}

/* A write that needs an uncached value returns ERR_COLD and changes
 * nothing. */
static void test_cache_miss_has_no_effect(void **state)
{
    (void)state;
    struct world w;
    world_init(&w, 1);
    struct wire_put_req put = {.key = world_key(1), .value = SLICE_LIT("a")};
    assert_int_equal(world_put(&w, &put), 0);
    fake_backend_uncached_set(w.backend, 100, 2, 0);
    put.prev_kv = true;
    struct buf body = BUF_INIT;
    assert_int_equal(mvcc_apply_put(w.store, &put, &body), ERR_COLD);
    assert_int_equal(mvcc_rev(w.store), 2);
    assert_int_equal(body.len, 0);
    buf_deinit(&body);
    mvcc_check(w.store);
    /* If no client waits for the response, the previous value is not needed. */
    assert_int_equal(mvcc_apply_put(w.store, &put, NULL), 0);
    assert_int_equal(mvcc_rev(w.store), 3);
    world_deinit(&w);
}

/* A key whose lease does not exist (a corrupt lease bucket) is kept, and the caller logs it. It is
 * attached again once that lease is granted and the key is put. */
static void test_key_with_missing_lease(void **state)
{
    (void)state;
    struct world w;
    int64_t ttl;
    world_init(&w, 1);
    assert_int_equal(lessor_grant(w.lessor, 7, 10, 0, &ttl), 0);
    struct wire_put_req put = {.key = world_key(1), .value = SLICE_LIT("a"), .lease = 7};
    assert_int_equal(world_put(&w, &put), 0);
    w.rev = 2;
    uint8_t id[8] = {0, 0, 0, 0, 0, 0, 0, 7};
    backend_delete(w.backend, FAKE_LEASE, slice_make(id, 8));
    world_restart(&w);
    assert_false(lessor_has(w.lessor, 7));
    struct wire_put_req keep = {.key = world_key(1), .value = SLICE_LIT("b"), .ignore_lease = true};
    assert_int_equal(world_put(&w, &keep), 0);
    assert_int_equal(lessor_grant(w.lessor, 7, 10, 0, &ttl), 0);
    assert_int_equal(world_put(&w, &put), 0);
    assert_int_equal(lessor_key_count(w.lessor, 7), 1);
    assert_int_equal(mvcc_apply_lease_revoke(w.store, 7), 0);
    assert_int_equal(mvcc_key_count(w.store), 0);
    world_deinit(&w);
}

struct list_source {
    const struct backend_rev *revs;
    const struct wire_kv *kvs;
    size_t count;
    size_t at;
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    uint8_t value[256];
    bool is_truncated;
};

static int list_next(void *arg, struct slice *key, struct slice *value)
{
    struct list_source *l = arg;
    if (l->at == l->count) {
        return ERR_END;
    }
    *key = slice_make(l->key, backend_rev_encode(l->revs[l->at], l->key));
    wire_kv_encode(&l->kvs[l->at], l->value);
    *value = slice_make(l->value, wire_kv_size(&l->kvs[l->at]) - (l->is_truncated ? 1 : 0));
    l->at++;
    return 0;
}

static int restore_list(const struct backend_rev *revs, const struct wire_kv *kvs, size_t n,
                        bool is_truncated, int64_t finished, int64_t scheduled, int64_t *out_rev)
{
    struct world w;
    world_init(&w, 1);
    struct list_source l = {.revs = revs, .kvs = kvs, .count = n, .is_truncated = is_truncated};
    struct mvcc_source src = {list_next, &l};
    int err = mvcc_restore(w.store, &src, finished, scheduled);
    *out_rev = mvcc_rev(w.store);
    world_compact_finish(&w, 10);
    world_deinit(&w);
    return err;
}

static void test_restore_rules(void **state)
{
    (void)state;
    int64_t rev;
    struct wire_kv a = {.key = SLICE_LIT("a"), 2, 2, 1, SLICE_LIT("x"), 0};
    struct wire_kv marker = {0};
    struct backend_rev revs[] = {{2, 0, false}, {1002, 0, false}};
    struct wire_kv kvs[] = {a, marker};
    assert_int_equal(restore_list(revs, kvs, 0, false, -1, -1, &rev), 0);
    assert_int_equal(rev, 1);
    assert_int_equal(restore_list(revs, kvs, 1, false, -1, -1, &rev), 0);
    assert_int_equal(rev, 2);
    assert_int_equal(restore_list(revs, kvs, 0, false, 9, 9, &rev), 0); /* all compacted away */
    assert_int_equal(rev, 9);
    assert_int_equal(restore_list(revs, kvs, 0, false, 9, 12, &rev), 0); /* C4 */
    assert_int_equal(rev, 12);
    /* `snapshot restore --bump-revision` writes an empty record that clients never see. */
    assert_int_equal(restore_list(revs, kvs, 2, false, -1, -1, &rev), 0);
    assert_int_equal(rev, 1002);
    assert_int_equal(restore_list(revs, kvs, 1, true, -1, -1, &rev), ERR_TRUNCATED);
    struct backend_rev twice[] = {{5, 0, false}, {3, 0, false}};
    struct wire_kv late = a;
    struct wire_kv two[] = {late, late};
    assert_int_equal(restore_list(twice, two, 2, false, -1, -1, &rev), ERR_CORRUPT);
    assert_int_equal(rev, 1);
}

/* The compares of a read-only Txn take several steps, and a compaction arrives in between. */
static void compaction_waits_for_the_historical_reads_of_a_txn(void **state)
{
    (void)state;
    struct world w;
    struct buf body = BUF_INIT;
    world_init(&w, 1);
    for (int i = 0; i < 8; i++) { /* revisions 2 to 9 write four keys twice */
        const struct wire_put_req put = {.key = world_key(i % 4), .value = SLICE_LIT("v")};
        assert_int_equal(world_put(&w, &put), 0);
    }
    struct wire_compare all_exist = {.target = WIRE_COMPARE_VERSION,
                                     .result = WIRE_GREATER,
                                     .key = world_key(0),
                                     .range_end = world_key(4)};
    struct wire_op old = {.kind = WIRE_OP_RANGE,
                          .range = {.key = world_key(0), .range_end = world_key(4), .revision = 5}};
    const struct wire_txn_req req = {
        .compares = &all_exist, .compare_count = 1, .success = &old, .success_count = 1};
    struct mvcc_fetch fetch = {0};
    struct mvcc_txn *t = mvcc_txn_read_create(w.store, &req, &body, NULL);
    assert_int_equal(mvcc_txn_read_step(t, &fetch, 1), ERR_AGAIN);
    assert_int_equal(mvcc_compact(w.store, 9), 0);
    world_compact_hash(&w);
    for (int i = 0; i < 10; i++) {
        (void)mvcc_compact_step(w.store, 100, NULL);
    }
    assert_int_equal(mvcc_txn_read_step(t, &fetch, 1000), 0);
    mvcc_txn_destroy(t);
    struct wire_txn_resp resp;
    assert_int_equal(wire_txn_resp_decode(buf_slice(&body), &w.arena, &resp), 0);
    assert_int_equal(resp.responses[0].range.kv_count, 4);
    world_compact_finish(&w, 100);
    assert_int_equal(mvcc_compact_finished_rev(w.store), 9);
    buf_deinit(&body);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(compaction_waits_for_the_historical_reads_of_a_txn),
        cmocka_unit_test(test_random_cached),
        cmocka_unit_test(test_random_uncached),
        cmocka_unit_test(test_cache_miss_has_no_effect),
        cmocka_unit_test(test_key_with_missing_lease),
        cmocka_unit_test(test_restore_rules),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
