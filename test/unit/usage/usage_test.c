/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of usage accounting: key extraction from requests, key groups, the heavy-hitter sketch,
 * attribution of event loop time, and the slowest requests of each minute.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "usage/key.h"
#include "usage/usage.h"
#include "wire/kv.h"

enum { NAMES = 5000, HITS = 200000, BUSY = 40 };
#define MS UINT64_C(1000000)

static void check_text(struct slice got, const char *want)
{
    assert_int_equal(got.len, strlen(want));
    assert_memory_equal(got.data, want, got.len);
}

static void test_key_is_extracted(void **state)
{
    (void)state;
    struct buf msg = BUF_INIT, op = BUF_INIT, txn = BUF_INIT;
    const struct wire_put_req put = {.key = SLICE_LIT("/a/b"), .value = SLICE_LIT("v")};
    wire_put_req_encode(&msg, &put);
    check_text(usage_key(USAGE_FORM_KEY, buf_slice(&msg)), "/a/b");
    check_text(usage_key(USAGE_FORM_KEY, slice_make(msg.data, 4)), "/a"); /* truncated */
    assert_int_equal(usage_key(USAGE_FORM_NONE, buf_slice(&msg)).len, 0);
    /* A txn with only an operation, then one that starts with a compare. */
    wire_append_message(&op, 2, buf_slice(&msg));
    wire_append_message(&txn, 2, buf_slice(&op));
    check_text(usage_key(USAGE_FORM_TXN, buf_slice(&txn)), "/a/b");
    buf_clear(&op);
    wire_append_u64(&op, 2, 2);
    wire_append_bytes(&op, 3, SLICE_LIT("/compared"));
    buf_clear(&txn);
    wire_append_message(&txn, 1, buf_slice(&op));
    wire_append_message(&txn, 2, buf_slice(&msg));
    check_text(usage_key(USAGE_FORM_TXN, buf_slice(&txn)), "/compared");
    assert_int_equal(usage_key(USAGE_FORM_TXN, SLICE_LIT("\xff\xff")).len, 0);
    buf_deinit(&msg);
    buf_deinit(&op);
    buf_deinit(&txn);
}

static void test_keys_are_grouped(void **state)
{
    static const struct {
        const char *key;
        const char *group;
        bool is_whole;
    } rows[] = {
        {"/registry/pods/default/web-1", "/registry/pods/", true},
        {"/registry/pods/", "/registry/pods/", true},
        {"/registry/x", "/registry/", false},
        {"users/17/name", "users/", false},
        {"users/a/name", "users/a/", true},
        {"job:17", "job:", false},
        {"job:mail:17", "job:mail:", false},
        {"key0000000017", "key", false},
        {"greeting", "greeting", false},
        {"17", "", false},
        {"/", "/", false},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        bool is_whole;
        check_text(usage_group(slice_cstr(rows[i].key), &is_whole), rows[i].group);
        assert_int_equal(is_whole, rows[i].is_whole);
    }
}

/* The returned row belongs to the key's own group, whichever key the connection used before. */
static void test_stale_group_hint_is_ignored(void **state)
{
    static const char letters[] = "//a:1b";
    struct usage *u = usage_create();
    struct prng prng;
    uint64_t hint = 0;
    (void)state;
    prng_init(&prng, 3);
    for (int i = 0; i < 100000; i++) {
        char key[8];
        bool is_whole;
        size_t len = 1 + (size_t)prng_below(&prng, sizeof(key));
        for (size_t k = 0; k < len; k++) {
            key[k] = letters[prng_below(&prng, sizeof(letters) - 1)];
        }
        const struct sketch_row *r = usage_group_row(u, slice_make(key, len), &hint);
        struct slice group = usage_group(slice_make(key, len), &is_whole);
        assert_true(r == NULL || slice_equal(sketch_row_name(r), group));
    }
    usage_destroy(u);
}

/* Frequent names keep their rows and exact counts among thousands of rare names. */
static void test_heavy_hitters_are_kept(void **state)
{
    struct sketch s;
    struct prng prng;
    uint64_t counts[BUSY] = {0}, ids[BUSY] = {0};
    char name[32];
    (void)state;
    sketch_init(&s, 512);
    prng_init(&prng, 7);
    for (int i = 0; i < HITS; i++) {
        bool is_busy = prng_below(&prng, 2) == 0;
        uint64_t n = prng_below(&prng, is_busy ? BUSY : NAMES) + (is_busy ? 0 : BUSY);
        (void)snprintf(name, sizeof(name), "name/%llu/", (unsigned long long)n);
        struct sketch_row *r = sketch_find(&s, slice_cstr(name));
        if (r == NULL) {
            continue;
        }
        r->work.requests++;
        assert_ptr_equal(sketch_row_of(&s, r->id), r);
        if (is_busy) {
            counts[n] = ids[n] == r->id ? counts[n] + 1 : 1;
            ids[n] = r->id;
        }
    }
    for (uint64_t n = 0; n < BUSY; n++) {
        const struct sketch_row *r = sketch_row_of(&s, ids[n]);
        assert_non_null(r);
        assert_int_equal(r->work.requests, counts[n]);
        /* tracked almost from the start */
        assert_true(counts[n] > HITS / BUSY / 2 * 9 / 10);
    }
    sketch_deinit(&s);
}

/* Names that are no longer frequent are replaced by those that are. */
static void test_idle_names_are_evicted(void **state)
{
    struct sketch s;
    char name[32];
    (void)state;
    sketch_init(&s, SKETCH_WAYS);
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < SKETCH_WAYS * SKETCH_CREDIT_MAX * 3; i++) {
            (void)snprintf(name, sizeof(name), "%d-%d", round, i % SKETCH_WAYS);
            (void)sketch_find(&s, slice_cstr(name));
        }
    }
    for (size_t i = 0; i < s.count; i++) {
        assert_int_equal(s.rows[i].name[0], '1');
    }
    sketch_deinit(&s);
}

static void test_loop_time_is_apportioned(void **state)
{
    struct usage *u = usage_create();
    const struct usage_work small = {1, 10, 10, 3 * MS}, large = {1, 0, 2 * USAGE_WEIGHT_BYTES, 0};
    uint64_t hint = 0;
    (void)state;
    struct sketch_row *a = usage_group_row(u, SLICE_LIT("/a/b/c"), &hint);
    assert_int_equal(hint, a->id);
    assert_ptr_equal(usage_group_row(u, SLICE_LIT("/a/b/d"), &hint), a);
    struct sketch_row *b = usage_group_row(u, SLICE_LIT("/a/c/d"), &hint);
    assert_ptr_not_equal(a, b);
    usage_add(a, &small, usage_weight(&small));
    usage_add(&u->methods[0], &small, usage_weight(&small));
    usage_add(b, &large, usage_weight(&large));
    usage_add(&u->methods[1], &large, usage_weight(&large));
    u->measured_ns = 3 * MS;
    usage_share(u, 1 * MS, 11 * MS); /* 8 ms of shared time, weights 1 and 3 */
    assert_int_equal(a->work.busy_ns, 5 * MS);
    assert_int_equal(b->work.busy_ns, 6 * MS);
    assert_int_equal(u->methods[0].work.busy_ns + u->methods[1].work.busy_ns, 11 * MS);
    assert_false(usage_is_due(u, 2 * MS));
    usage_share(u, 2000 * MS, 13 * MS); /* no requests: counted as the member's own time */
    assert_int_equal(u->unattributed_ns, 2 * MS);
    usage_destroy(u);
}

static void test_slowest_requests_are_kept(void **state)
{
    struct usage *u = usage_create();
    uint64_t total = 0;
    (void)state;
    usage_share(u, 1, 0);
    for (uint64_t i = 1; i <= 1000; i++) {
        uint64_t took = i * 7919 % 1000 * MS; /* a permutation of 0 to 999 ms */
        if (usage_is_slow(u, took)) {
            usage_slow_add(u, took)->end_ns = i;
        }
    }
    const struct usage_minute *m = &u->minutes[u->minute];
    assert_int_equal(m->count, USAGE_SLOW_MAX);
    for (size_t i = 0; i < m->count; i++) {
        total += m->slow[i].took_ns / MS;
    }
    assert_int_equal(total, USAGE_SLOW_MAX * (999 + 1000 - USAGE_SLOW_MAX) / 2);
    usage_share(u, 60001 * MS, 0); /* starts a new minute and keeps this one */
    assert_true(usage_is_slow(u, 1));
    assert_int_equal(u->minutes[u->minute].count, 0);
    assert_int_equal(m->count, USAGE_SLOW_MAX);
    usage_destroy(u);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_key_is_extracted),
        cmocka_unit_test(test_keys_are_grouped),
        cmocka_unit_test(test_stale_group_hint_is_ignored),
        cmocka_unit_test(test_heavy_hitters_are_kept),
        cmocka_unit_test(test_idle_names_are_evicted),
        cmocka_unit_test(test_loop_time_is_apportioned),
        cmocka_unit_test(test_slowest_requests_are_kept),
    };
    return cmocka_run_group_tests_name("usage", tests, NULL, NULL);
}
