/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of packed index entries: every history that fits round-trips, and invalid encodings are
 * rejected.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "mvcc/packed.h"

enum { NAME = 7, ENTRY = NAME + PACKED_FIELDS_MAX + PACKED_PADDING };

/* Returns a number of up to `bits` bits, with every magnitude equally likely. */
static int64_t random_number(struct prng *p, unsigned bits)
{
    return (int64_t)(prng_next(p) >> (64 - bits) >> prng_below(p, bits));
}

static void view_random(struct prng *p, struct keyview *v)
{
    int64_t main = random_number(p, 54);
    struct keystate first = {main, random_number(p, 31), 0, 1 + random_number(p, 31),
                             (uint32_t)random_number(p, 32)};
    first.create_rev = (int64_t)prng_below(p, (uint64_t)main + 1);
    keyview_init(v, SLICE_LIT("a key"), &first, prng_chance(p, 1, 2) ? random_number(p, 63) : 0);
    for (uint64_t more = prng_below(p, KEYVIEW_REVS_MAX); more > 0; more--) {
        main += 1 + random_number(p, 40);
        keyview_put(v, main, random_number(p, 31), (uint32_t)random_number(p, 32), v->lease);
    }
}

static size_t entry_make(const struct keyview *v, uint8_t out[ENTRY])
{
    memcpy(out, "/tail/x", NAME);
    return NAME + packed_encode(v, out + NAME);
}

static bool is_same(const struct keyview *a, const struct keyview *b)
{
    return a->count == b->count && a->lease == b->lease && a->create_rev == b->create_rev &&
           a->version == b->version && memcmp(a->revs, b->revs, a->count * sizeof(*a->revs)) == 0;
}

static void test_round_trip(void **state)
{
    struct prng p;
    (void)state;
    prng_init(&p, 1);
    for (int i = 0; i < 20000; i++) {
        uint8_t entry[ENTRY];
        struct keyview v;
        struct keyview back = {.prefix = SLICE_NULL, .suffix = SLICE_NULL};
        view_random(&p, &v);
        assert_true(packed_fits(&v));
        size_t len = entry_make(&v, entry);
        assert_ptr_equal(packed_decode(entry + len, &back), entry + NAME);
        assert_true(is_same(&v, &back));
        assert_int_equal(packed_fields_bytes(entry + len), len - NAME);
        assert_int_equal(packed_record_len(entry + len), keyview_last(&v)->len);
        assert_false(packed_is_pointer(entry + len));
        assert_true(packed_is_valid(slice_make(entry, len), 0));
        assert_true(packed_is_valid(slice_make(entry, len), PACKED_KEY_MAX - NAME));
        assert_false(packed_is_valid(slice_make(entry, len), PACKED_KEY_MAX));
        assert_false(packed_is_valid(slice_make(entry + NAME + 1, len - NAME - 1), 0));
    }
}

/* After a bit flip, an entry is either invalid or a different entry that also round-trips. */
static void test_bit_flips_are_safe(void **state)
{
    struct prng p;
    (void)state;
    prng_init(&p, 2);
    for (int i = 0; i < 20000; i++) {
        uint8_t entry[ENTRY] = {0};
        uint8_t again[ENTRY] = {0};
        struct keyview v;
        view_random(&p, &v);
        size_t len = entry_make(&v, entry);
        entry[prng_below(&p, len)] ^= (uint8_t)(1u << prng_below(&p, 8));
        if (!packed_is_valid(slice_make(entry, len), 0)) {
            continue;
        }
        struct keyview back = {.prefix = SLICE_NULL, .suffix = SLICE_NULL};
        const uint8_t *fields = packed_decode(entry + len, &back);
        struct keyview twice = {.prefix = SLICE_NULL, .suffix = SLICE_NULL};
        assert_in_range(fields - entry, 0, len);
        assert_true(packed_fits(&back));
        (void)packed_decode(again + packed_encode(&back, again), &twice);
        assert_true(is_same(&back, &twice));
    }
}

static void test_unpackable_histories(void **state)
{
    (void)state;
    struct keyview v;
    struct keystate s = {INT64_MAX - 1, 0, INT64_MAX - 2, 1, 10};
    keyview_init(&v, SLICE_LIT("k"), &s, 0);
    assert_false(packed_fits(&v));
    s = (struct keystate){9, 0, 1, INT64_C(1) << 33, 10};
    keyview_init(&v, SLICE_LIT("k"), &s, 0);
    assert_false(packed_fits(&v));
    s.version = 1;
    keyview_init(&v, SLICE_LIT("k"), &s, 0);
    assert_true(packed_fits(&v));
    keyview_tombstone(&v, 10, 0, 3);
    assert_false(packed_fits(&v));
    keyhistory_destroy(v.history);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_round_trip),
        cmocka_unit_test(test_bit_flips_are_safe),
        cmocka_unit_test(test_unpackable_histories),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
