/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the key index with random histories, compared with a model of etcd's generations
 * (index_model.h).
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "index_model.h"
#include "mvcc/keyindex.h"

enum { KEYS = 24 };

struct fixture {
    struct keyindex x;
    struct model_key *keys; /* KEYS entries, in key order */
    struct prng prng;
    int64_t rev;
    int64_t compacted;
};

static struct slice key_name(int i, char buf[32])
{
    int n = snprintf(buf, 32, "/registry/pods/k%03d", i);
    return slice_make(buf, (size_t)n);
}

static void fixture_init(struct fixture *f, uint64_t seed)
{
    keyindex_init(&f->x);
    f->keys = mem_zalloc(KEYS * sizeof(*f->keys));
    prng_init(&f->prng, seed);
    f->rev = 1;
    f->compacted = -1;
}

static void fixture_deinit(struct fixture *f)
{
    keyindex_deinit(&f->x);
    mem_free(f->keys);
}

static void put(struct fixture *f, int i, int64_t sub)
{
    char name[32];
    struct slice key = key_name(i, name);
    struct model_rev rev = {f->rev, sub, (uint32_t)prng_below(&f->prng, 300),
                            (int64_t)prng_below(&f->prng, 3)};
    struct keyindex_pos pos;
    keyindex_find(&f->x, key, &pos);
    keyindex_put(&f->x, &pos, key, rev.main, rev.sub, rev.len, rev.lease);
    model_put(&f->keys[i], rev);
}

static void tombstone(struct fixture *f, int i, int64_t sub)
{
    char name[32];
    struct slice key = key_name(i, name);
    struct model_rev rev = {f->rev, sub, (uint32_t)key.len + 2, 0};
    struct keyindex_pos pos;
    keyindex_find(&f->x, key, &pos);
    assert_true(pos.is_found);
    keyindex_tombstone(&f->x, &pos, rev.main, rev.sub, rev.len);
    model_tombstone(&f->keys[i], rev);
}

/* Applies one transaction on distinct keys. Sometimes it puts a key and then deletes it. */
static void step(struct fixture *f)
{
    f->rev++;
    int64_t sub = 0;
    int changes = 1 + (int)prng_below(&f->prng, 3);
    int first = (int)prng_below(&f->prng, KEYS);
    for (int c = 0; c < changes; c++) {
        int i = (first + c * 5) % KEYS;
        if (model_is_live(&f->keys[i]) && prng_chance(&f->prng, 2, 5)) {
            tombstone(f, i, sub++);
        } else {
            put(f, i, sub++);
            if (prng_chance(&f->prng, 1, 8)) {
                tombstone(f, i, sub++);
            }
        }
    }
}

static void check_get(struct fixture *f, int i, int64_t at)
{
    char name[32];
    struct keystate got;
    struct model_state want;
    bool has = model_get(&f->keys[i], at, &want);
    assert_int_equal(keyindex_get(&f->x, key_name(i, name), at, &got), has);
    if (has) {
        assert_int_equal(got.main, want.main);
        assert_int_equal(got.sub, want.sub);
        assert_int_equal(got.create_rev, want.create_rev);
        assert_int_equal(got.version, want.version);
        assert_int_equal(got.len, want.len);
    }
}

static void check_range(struct fixture *f, int from, int to, int64_t at)
{
    char a[32];
    char b[32];
    struct keyrange r = keyrange_make(key_name(from, a), key_name(to, b));
    struct keyindex_iter it;
    keyindex_iter_init(&it, &f->x, r.key, r.end, r.is_open_end, at);
    struct keyview key;
    struct keystate got;
    struct keysum sum = {0};
    for (int i = from; i < to; i++) {
        struct model_state want;
        if (!model_get(&f->keys[i], at, &want)) {
            continue;
        }
        char name[32];
        assert_true(keyindex_iter_next(&it, &key, &got));
        assert_int_equal(keyview_compare(&key, key_name(i, name)), 0);
        assert_int_equal(got.main, want.main);
        sum.count++;
        sum.key_bytes += key_name(i, name).len;
        sum.bytes += 1 + varint_len(want.len) + want.len;
    }
    assert_false(keyindex_iter_next(&it, &key, &got));
    if (at >= f->rev) {
        struct keysum s = keyindex_sum(&f->x, &r);
        assert_int_equal(s.count, sum.count);
        assert_int_equal(s.bytes, sum.bytes);
        assert_int_equal(s.key_bytes, sum.key_bytes);
    }
}

static void check_lease(struct fixture *f, int i)
{
    char name[32];
    struct keyindex_pos pos;
    struct model_state want;
    keyindex_find(&f->x, key_name(i, name), &pos);
    if (model_get(&f->keys[i], f->rev, &want)) {
        assert_int_equal(pos.view.lease, want.lease);
    } else if (pos.is_found) {
        assert_int_equal(pos.view.lease, 0);
    }
}

static void check_all(struct fixture *f)
{
    keyindex_check(&f->x);
    int64_t from = f->compacted > 0 ? f->compacted : 1;
    for (int i = 0; i < KEYS; i++) {
        for (int64_t at = from; at <= f->rev; at++) {
            check_get(f, i, at);
        }
        check_lease(f, i);
    }
    for (int n = 0; n < 4; n++) {
        int a = (int)prng_below(&f->prng, KEYS);
        int b = (int)prng_below(&f->prng, KEYS);
        int64_t at = from + (int64_t)prng_below(&f->prng, (uint64_t)(f->rev - from) + 1);
        check_range(f, a, b, n == 0 ? f->rev : at);
    }
}

static void check_keep(struct fixture *f, int64_t at)
{
    for (int i = 0; i < KEYS; i++) {
        char name[32];
        struct keyindex_pos pos;
        keyindex_find(&f->x, key_name(i, name), &pos);
        struct model_rev want;
        bool has = model_keep(&f->keys[i], at, &want);
        struct keyrev got;
        bool any = false;
        if (!pos.is_found) {
            assert_false(has);
            continue;
        }
        assert_int_equal(keyview_keep_rev(&pos.view, at, &got, &any), has);
        if (has) {
            assert_int_equal(got.main, want.main);
            assert_int_equal(keyrev_sub(&got), want.sub);
        }
    }
}

static void compact(struct fixture *f, int64_t at)
{
    keyindex_compact(&f->x, at);
    for (int i = 0; i < KEYS; i++) {
        model_compact(&f->keys[i], at);
    }
    f->compacted = at;
}

static void test_random_histories(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct fixture f;
        fixture_init(&f, seed);
        for (int n = 0; n < 60; n++) {
            step(&f);
            if (n % 12 == 11) {
                int64_t lo = f.compacted < 1 ? 1 : f.compacted + 1;
                int64_t at = lo + (int64_t)prng_below(&f.prng, (uint64_t)(f.rev - lo) + 1);
                check_keep(&f, at);
                compact(&f, at);
            }
            check_all(&f);
        }
        fixture_deinit(&f);
    }
}

/* Sorts by revision. Replaying the remaining records in this order must rebuild an identical
 * index. */
static int rev_order(const void *a, const void *b)
{
    const struct model_rev *x = a;
    const struct model_rev *y = b;
    if (x->main != y->main) {
        return x->main < y->main ? -1 : 1;
    }
    return x->sub < y->sub ? -1 : (x->sub > y->sub ? 1 : 0);
}

struct row {
    struct model_rev rev;
    int key;
    int gen;
    int idx;
    bool is_tombstone;
};

static size_t rows_collect(const struct fixture *f, struct row *rows)
{
    size_t n = 0;
    for (int i = 0; i < KEYS; i++) {
        const struct model_key *k = &f->keys[i];
        for (int g = 0; g < k->gens; g++) {
            for (int r = 0; r < k->gen[g].count; r++) {
                bool is_tombstone = g < k->gens - 1 && r == k->gen[g].count - 1;
                rows[n++] = (struct row){k->gen[g].revs[r], i, g, r, is_tombstone};
            }
        }
    }
    qsort(rows, n, sizeof(*rows), rev_order);
    return n;
}

static void test_restore_rebuilds_same_index(void **state)
{
    (void)state;
    struct row *rows = mem_alloc(sizeof(*rows) * 4096);
    for (uint64_t seed = 100; seed < 130; seed++) {
        struct fixture f;
        fixture_init(&f, seed);
        for (int n = 0; n < 80; n++) {
            step(&f);
            if (n % 30 == 29) {
                compact(&f, f.rev - (int64_t)prng_below(&f.prng, 10));
            }
        }
        struct keyindex y;
        keyindex_init(&y);
        size_t count = rows_collect(&f, rows);
        for (size_t r = 0; r < count; r++) {
            char name[32];
            struct slice key = key_name(rows[r].key, name);
            const struct model_rev *v = &rows[r].rev;
            if (rows[r].is_tombstone) {
                assert_int_equal(keyindex_restore_tombstone(&y, key, v->main, v->sub, v->len),
                                 KEYINDEX_RESTORED);
                continue;
            }
            const struct model_gen *g = &f.keys[rows[r].key].gen[rows[r].gen];
            struct keystate s = {v->main, v->sub, g->create_rev,
                                 g->version - (g->count - rows[r].idx - 1), v->len};
            assert_int_equal(keyindex_restore_put(&y, key, &s, v->lease), KEYINDEX_RESTORED);
        }
        keyindex_check(&y);
        assert_true(keyindex_equal(&f.x, &y, -1));
        keyindex_deinit(&y);
        fixture_deinit(&f);
    }
    mem_free(rows);
}

static void test_restore_rejects_bad_records(void **state)
{
    (void)state;
    struct keyindex x;
    keyindex_init(&x);
    struct slice k = SLICE_LIT("k");
    struct keystate s = {5, 0, 9, 1, 10};
    /* create_rev > main */
    assert_int_equal(keyindex_restore_put(&x, k, &s, 0), KEYINDEX_INVALID);
    s.create_rev = 2;
    assert_int_equal(keyindex_restore_put(&x, k, &s, 0), KEYINDEX_RESTORED);
    assert_int_equal(keyindex_restore_put(&x, k, &s, 0), KEYINDEX_INVALID); /* same revision */
    assert_int_equal(keyindex_restore_tombstone(&x, k, 4, 0, 3), KEYINDEX_INVALID);
    assert_int_equal(keyindex_restore_tombstone(&x, k, 6, 0, 3), KEYINDEX_RESTORED);
    assert_int_equal(keyindex_restore_tombstone(&x, k, 7, 0, 3), KEYINDEX_IGNORED);
    struct keystate marker = {1000, 0, 0, 0, 0};
    assert_int_equal(keyindex_restore_put(&x, SLICE_NULL, &marker, 0), KEYINDEX_RESTORED);
    keyindex_check(&x);
    keyindex_deinit(&x);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test(test_restore_rebuilds_same_index),
        cmocka_unit_test(test_restore_rejects_bad_records),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
