/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of merged permission ranges against a naive model. In the model, a request is covered if
 * every interval between two adjacent range boundaries lies within some permission.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "auth/ranges.h"
#include "auth/record.h"
#include "base/prng.h"

enum { PERMS_MAX = 8, ENDS_MAX = 2 * PERMS_MAX + 4, KEY_MAX = 3, ROUNDS = 20000 };

/* ---- the model ---- */

struct span {
    struct slice key; /* followed by a zero byte */
    struct slice range_end;
};

static bool is_open(struct slice s)
{
    return s.len == 1 && s.data[0] == 0;
}

/* Returns the exclusive end of the interval. Its data is NULL if the interval is unbounded. */
static struct slice end_of(const struct span *s)
{
    if (s->range_end.len == 0) {
        return slice_make(s->key.data, s->key.len + 1);
    }
    return is_open(s->range_end) ? SLICE_NULL : s->range_end;
}

static bool contains(const struct span *s, struct slice at)
{
    struct slice end = end_of(s);
    return slice_compare(s->key, at) <= 0 && (end.data == NULL || slice_compare(at, end) < 0);
}

static bool any_contains(const struct span *perms, size_t count, struct slice at)
{
    for (size_t i = 0; i < count; i++) {
        if (contains(&perms[i], at)) {
            return true;
        }
    }
    return false;
}

static bool has_open_end(const struct span *perms, size_t count, struct slice from)
{
    for (size_t i = 0; i < count; i++) {
        if (is_open(perms[i].range_end) && slice_compare(perms[i].key, from) <= 0) {
            return true;
        }
    }
    return false;
}

/* Coverage can only change at a range boundary, so checking the boundaries is sufficient. */
static bool model_covers(const struct span *perms, size_t count, const struct span *q)
{
    struct slice end = end_of(q);
    if (end.data != NULL && slice_compare(q->key, end) >= 0) {
        /* empty range: the start key decides, as in etcd */
        return any_contains(perms, count, q->key);
    }
    struct slice last = q->key;
    bool is_covered = any_contains(perms, count, q->key);
    for (size_t i = 0; i < 2 * count; i++) {
        const struct span *p = &perms[i / 2];
        struct slice at = i % 2 == 0 ? p->key : end_of(p);
        if (at.data != NULL && contains(q, at)) {
            is_covered = is_covered && any_contains(perms, count, at);
            last = slice_compare(at, last) > 0 ? at : last;
        }
    }
    return is_covered && (end.data != NULL || has_open_end(perms, count, last));
}

/* ---- random input ---- */

static struct slice random_key(struct prng *p)
{
    static const uint8_t bytes[] = {0, 'a', 'b', 'c', 0xff};
    uint8_t text[KEY_MAX];
    size_t len = 1 + prng_below(p, KEY_MAX);
    for (size_t i = 0; i < len; i++) {
        text[i] = bytes[prng_below(p, sizeof(bytes))];
    }
    return auth_slice_dup(slice_make(text, len));
}

static struct span random_span(struct prng *p)
{
    struct span s = {.key = random_key(p)};
    switch (prng_below(p, 4)) {
    case 0: s.range_end = auth_slice_dup(SLICE_NULL); break;
    case 1: s.range_end = auth_slice_dup(SLICE_LIT("\0")); break;
    default: s.range_end = random_key(p); break;
    }
    return s;
}

static void span_free(struct span *s)
{
    auth_slice_free(&s->key);
    auth_slice_free(&s->range_end);
}

static void random_ranges_match_model(void **state)
{
    (void)state;
    struct prng p;
    struct auth_ranges r = {.count = 0};
    size_t covered = 0;
    prng_init(&p, 7);
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct span perms[PERMS_MAX], q = random_span(&p);
        size_t count = prng_below(&p, PERMS_MAX + 1);
        auth_ranges_clear(&r);
        for (size_t i = 0; i < count; i++) {
            perms[i] = random_span(&p);
            auth_ranges_add(&r, perms[i].key, perms[i].range_end);
        }
        auth_ranges_merge(&r);
        auth_ranges_check(&r);
        bool want = model_covers(perms, count, &q);
        assert_int_equal(auth_ranges_covers(&r, q.key, q.range_end), want);
        covered += want;
        for (size_t i = 0; i < count; i++) {
            span_free(&perms[i]);
        }
        span_free(&q);
    }
    assert_true(covered > ROUNDS / 10 && covered < ROUNDS - ROUNDS / 10);
    auth_ranges_deinit(&r);
}

/* ---- typical permissions ---- */

static void adjacent_ranges_are_merged(void **state)
{
    (void)state;
    struct auth_ranges r = {.count = 0};
    auth_ranges_add(&r, SLICE_LIT("b"), SLICE_LIT("c"));
    auth_ranges_add(&r, SLICE_LIT("a"), SLICE_LIT("b"));
    auth_ranges_add(&r, SLICE_LIT("x"), SLICE_LIT("\0"));
    auth_ranges_add(&r, SLICE_LIT("k"), SLICE_NULL);
    auth_ranges_add(&r, SLICE_LIT("z"), SLICE_LIT("y")); /* empty range */
    auth_ranges_add(&r, SLICE_LIT(""), SLICE_LIT("\0"));
    auth_ranges_merge(&r);
    auth_ranges_check(&r);
    assert_int_equal(r.count, 3);
    static const struct {
        const char *key;
        const char *end; /* "0" means unbounded */
        bool is_covered;
    } cases[] = {
        {"a", "c", true},  {"a", "c0", false}, {"a", "", true},   {"c", "", false},
        {"k", "", true},   {"k", "l", false},  {"k0", "", false}, {"y", "0", true},
        {"a", "0", false}, {"x", "zz", true},  {"w", "z", false}, {"", "", false},
        {"b", "a", true},  {"d", "a", false},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct slice end = slice_cstr(cases[i].end);
        end = slice_equal_cstr(end, "0") ? SLICE_LIT("\0") : end;
        assert_int_equal(auth_ranges_covers(&r, slice_cstr(cases[i].key), end),
                         cases[i].is_covered);
    }
    auth_ranges_clear(&r);
    auth_ranges_merge(&r);
    assert_false(auth_ranges_covers(&r, SLICE_LIT("a"), SLICE_NULL));
    auth_ranges_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_ranges_match_model),
        cmocka_unit_test(adjacent_ranges_are_merged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
