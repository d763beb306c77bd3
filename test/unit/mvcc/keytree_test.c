/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the key tree with sequential and random insertion orders, and of its memory use per key.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/buf.h"
#include "base/prng.h"
#include "mvcc/keyindex.h"

/* Generates keys with long shared prefixes, keys with zero bytes, and keys that are prefixes of
 * others. */
static struct slice key_of(uint32_t i, char buf[64])
{
    int n = 0;
    switch (i % 4) {
    case 0: n = snprintf(buf, 64, "/registry/pods/default/pod-%06u", i); break;
    case 1: n = snprintf(buf, 64, "/registry/%u/x", i); break;
    case 2: n = snprintf(buf, 64, "%u", i); break;
    default:
        n = snprintf(buf, 64, "/registry/pods/default/%u", i / 64);
        memset(buf + n, 0, i % 16);
        n += (int)(i % 16);
        buf[n++] = (char)(i / 16 % 4);
        break;
    }
    return slice_make(buf, (size_t)n);
}

static void tree_put(struct keyindex *x, struct slice key, int64_t main)
{
    struct keyindex_pos pos;
    keyindex_find(x, key, &pos);
    keyindex_put(x, &pos, key, main, 0, 50, 0);
}

static bool tree_remove(struct keyindex *x, struct slice key)
{
    struct keyindex_pos pos;
    keyindex_find(x, key, &pos);
    if (!pos.is_found) {
        return false;
    }
    assert_false(keyindex_drop(x, &pos, pos.view.count));
    return true;
}

static void shuffle(uint32_t *a, uint32_t n, struct prng *p)
{
    for (uint32_t i = n; i > 1; i--) {
        uint32_t j = (uint32_t)prng_below(p, i);
        uint32_t t = a[i - 1];
        a[i - 1] = a[j];
        a[j] = t;
    }
}

static void run_orders(uint64_t seed, bool is_shuffled, uint32_t n)
{
    struct prng p;
    prng_init(&p, seed);
    uint32_t *order = mem_alloc_array(n, sizeof(*order));
    for (uint32_t i = 0; i < n; i++) {
        order[i] = i;
    }
    if (is_shuffled) {
        shuffle(order, n, &p);
    }
    struct keyindex x;
    keyindex_init(&x);
    char b[64];
    for (uint32_t i = 0; i < n; i++) {
        tree_put(&x, key_of(order[i], b), (int64_t)i + 2);
        if (i % 997 == 0) {
            keyindex_check(&x);
        }
    }
    keyindex_check(&x);
    struct keystate s;
    for (uint32_t i = 0; i < n; i++) {
        assert_true(keyindex_get(&x, key_of(i, b), KEYINDEX_NEWEST, &s));
    }
    shuffle(order, n, &p);
    uint64_t left = x.tree.key_count;
    for (uint32_t i = 0; i < n; i++) {
        struct slice key = key_of(order[i], b);
        left -= tree_remove(&x, key) ? 1 : 0;
        assert_false(keyindex_get(&x, key, KEYINDEX_NEWEST, &s));
        assert_int_equal(x.tree.key_count, left);
        if (i % 997 == 0) {
            keyindex_check(&x);
        }
    }
    assert_int_equal(left, 0);
    assert_int_equal(x.tree.height, 0);
    keyindex_check(&x);
    keyindex_deinit(&x);
    mem_free(order);
}

static void test_insert_and_remove_in_any_order(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed < 4; seed++) {
        run_orders(seed, true, 9000);
        run_orders(seed, false, 9000);
    }
    run_orders(9, true, 200);
}

/* Uses keys that are too long to be packed in a leaf, and that share more than a leaf's maximum
 * prefix. */
static void test_long_keys(void **state)
{
    (void)state;
    enum { LONG = 700, KEYS = 600 };
    struct keyindex x;
    struct keystate s;
    char b[LONG + 16];
    keyindex_init(&x);
    memset(b, 'n', sizeof(b));
    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < KEYS; i++) {
            uint32_t k = i * 7919 % KEYS;
            size_t at = k % 3 == 0 ? 10 : LONG;
            int n = snprintf(b + at, sizeof(b) - at, "%05u", k);
            struct slice key = slice_make(b, at + (size_t)n);
            if (round == 0) {
                tree_put(&x, key, (int64_t)i + 2);
            } else {
                assert_int_equal(keyindex_get(&x, key, KEYINDEX_NEWEST, &s), round == 1);
                assert_int_equal(tree_remove(&x, key), round == 1);
            }
            memset(b + at, 'n', (size_t)n + 1);
        }
        keyindex_check(&x);
    }
    assert_int_equal(x.tree.key_count, 0);
    keyindex_deinit(&x);
}

static double now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* Generates a 49-byte key like those of Kubernetes pods. */
static struct slice pod_name(uint32_t i, char b[64])
{
    uint32_t mix = i * 2654435761u;
    int n = snprintf(b, 64, "/registry/pods/team-%03u/service-%02u-%08x-%05x", i % 500,
                     i / 500 % 40, i / 20000 * 2654435761u, mix & 0xfffff);
    return slice_make(b, (size_t)n);
}

static size_t memory_used(void)
{
    struct mallinfo2 m = mallinfo2();
    return m.uordblks + m.hblkhd;
}

static void test_memory_per_key(void **state)
{
    (void)state;
    const char *env = getenv("KEYINDEX_KEYS"); /* 1000000 for the figure in the README */
    uint32_t n = env != NULL ? (uint32_t)atoi(env) : 50000;
    uint32_t *order = mem_alloc_array(n, sizeof(*order));
    for (uint32_t i = 0; i < n; i++) {
        order[i] = i;
    }
    struct prng p;
    prng_init(&p, 7);
    shuffle(order, n, &p);
    size_t before = memory_used();
    struct keyindex x;
    keyindex_init(&x);
    char b[64];
    double t0 = now_s();
    for (uint32_t i = 0; i < n; i++) {
        tree_put(&x, pod_name(order[i], b), (int64_t)i + 2);
    }
    double t1 = now_s();
    size_t used = memory_used() - before;
    struct keystate s;
    shuffle(order, n, &p);
    double t2 = now_s();
    for (uint32_t i = 0; i < n; i++) {
        assert_true(keyindex_get(&x, pod_name(order[i], b), KEYINDEX_NEWEST, &s));
    }
    double t3 = now_s();
    print_message("%u keys: %.1f bytes per key (49-byte key included), insert %.0f ns, get %.0f ns "
                  "(thread CPU time, including key formatting)\n",
                  n, (double)used / n, (t1 - t0) * 1e9 / n, (t3 - t2) * 1e9 / n);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
    if (used > 0) { /* 0 with a different allocator */
        assert_true(used / n <= 50);
    }
#endif
    keyindex_deinit(&x);
    mem_free(order);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_insert_and_remove_in_any_order),
        cmocka_unit_test(test_long_keys),
        cmocka_unit_test(test_memory_per_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
