/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the growable buffer (base/buf), the arena allocator (base/arena) and dynamic arrays
 * (base/array).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/arena.h"
#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/trim.h"
#include "base/prng.h"

/* ---- buf ---- */

static void buf_holds_what_was_appended(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    assert_string_equal(buf_cstr(&b), "");
    buf_append(&b, "ab", 2);
    buf_append_slice(&b, SLICE_NULL);
    buf_append_cstr(&b, "cd");
    buf_append_byte(&b, 0);
    buf_append_byte(&b, 'e');
    buf_printf(&b, "%d-%s", 42, "x");
    memset(buf_extend(&b, 3), '!', 3);
    buf_append_rune(&b, 0x20ac);
    buf_append_rune(&b, 0xd800);
    static const char want[] = "abcd\0e42-x!!!\xe2\x82\xac\xef\xbf\xbd";
    assert_true(slice_equal(buf_slice(&b), slice_make(want, sizeof(want) - 1)));
    assert_int_equal(buf_cstr(&b)[b.len], 0);
    assert_int_equal(b.len, sizeof(want) - 1);
    buf_consume(&b, 6);
    assert_true(slice_has_prefix(buf_slice(&b), SLICE_LIT("42-x")));
    const uint8_t *data = b.data;
    buf_clear(&b);
    assert_true(b.len == 0 && b.data == data);
    buf_deinit(&b);
    assert_true(b.data == NULL && b.cap == 0);
}

/* Covers text that exceeds the spare capacity and text that fits exactly. */
static void buf_prints_any_length(void **state)
{
    (void)state;
    char text[300];
    for (size_t len = 0; len < sizeof(text); len++) {
        struct buf b = BUF_INIT;
        memset(text, 'a' + (int)(len % 26), len);
        text[len] = 0;
        buf_append_cstr(&b, "> ");
        buf_printf(&b, "%s", text);
        assert_int_equal(b.len, len + 2);
        assert_string_equal(buf_cstr(&b) + 2, text);
        buf_deinit(&b);
    }
}

static void buf_varints_round_trip(void **state)
{
    (void)state;
    for (int bit = 0; bit < 64; bit++) {
        struct buf b = BUF_INIT;
        uint64_t v = UINT64_C(1) << bit, decoded = 0;
        buf_append_varint(&b, v);
        assert_int_equal(b.len, varint_len(v));
        assert_int_equal(varint_get(b.data, b.len, &decoded), b.len);
        assert_true(decoded == v);
        buf_deinit(&b);
    }
}

static void buf_rejects_impossible_sizes(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    buf_append_cstr(&b, "kept");
    assert_int_equal(buf_try_reserve(&b, SIZE_MAX), ERR_NOMEM);
    assert_int_equal(buf_try_reserve(&b, SIZE_MAX / 2), ERR_NOMEM);
    assert_string_equal(buf_cstr(&b), "kept");
    assert_int_equal(buf_try_reserve(&b, 100000), 0);
    assert_true(b.cap - b.len >= 100000);
    buf_deinit(&b);
}

/* ---- arena ---- */

enum { ALLOCATIONS = 3000 };

static void arena_allocations_do_not_overlap(void **state)
{
    (void)state;
    static uint8_t *at[ALLOCATIONS];
    static size_t len[ALLOCATIONS];
    struct arena a;
    struct prng p;
    prng_init(&p, 3);
    arena_init(&a, 512);
    for (int round = 0; round < 3; round++) {
        for (size_t i = 0; i < ALLOCATIONS; i++) {
            len[i] = (size_t)prng_below(&p, prng_chance(&p, 1, 50) ? 5000 : 60);
            at[i] = arena_alloc(&a, len[i]);
            assert_int_equal((uintptr_t)at[i] % 16, 0);
            memset(at[i], (int)(i & 255), len[i]);
        }
        for (size_t i = 0; i < ALLOCATIONS; i++) {
            for (size_t k = 0; k < len[i]; k++) {
                assert_int_equal(at[i][k], i & 255);
            }
        }
        arena_reset(&a);
        assert_int_equal(a.used, 0);
    }
    arena_deinit(&a);
}

static void arena_zeroes_and_copies(void **state)
{
    (void)state;
    struct arena a;
    arena_init(&a, 0);
    memset(arena_alloc(&a, 1000), 0xff, 1000);
    arena_reset(&a); /* the next allocation reuses the memory */
    const uint8_t *zeros = arena_zalloc(&a, 1000);
    for (size_t i = 0; i < 1000; i++) {
        assert_int_equal(zeros[i], 0);
    }
    assert_string_equal(arena_strndup(&a, "text and more", 4), "text");
    assert_string_equal(arena_strndup(&a, NULL, 0), "");
    assert_null(arena_try_alloc(&a, SIZE_MAX));
    arena_deinit(&a);
}

/* ---- array ---- */

static void arrays_grow_by_doubling(void **state)
{
    (void)state;
    uint64_t *items = NULL;
    size_t len = 0, cap = 0, reallocations = 0;
    for (uint64_t i = 0; i < 100000; i++) {
        size_t before = cap;
        ARRAY_RESERVE(items, len, cap, 5);
        reallocations += cap != before;
        items[len++] = i * i;
    }
    assert_int_equal(cap, 5 << 15);
    assert_int_equal(reallocations, 16);
    for (uint64_t i = 0; i < len; i++) {
        assert_true(items[i] == i * i);
    }
    mem_free(items);
}

static void array_accepts_32_bit_capacity(void **state)
{
    (void)state;
    struct {
        char *text;
        uint32_t count, cap;
    } a = {0};
    for (int i = 0; i < 100; i++) {
        ARRAY_RESERVE(a.text, a.count, a.cap, 1);
        a.text[a.count++] = (char)i;
    }
    assert_true(a.cap == 128 && a.text[99] == 99);
    mem_free(a.text);
}

static void a_queue_that_never_empties_stays_small(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    size_t offset = 0;
    uint8_t next_in = 0, next_out = 0;
    for (unsigned round = 0; round < 1000; round++) {
        for (unsigned i = 0; i < (round == 0 ? 1000000 : 1000); i++) {
            buf_append_byte(&b, next_in++);
        }
        while (b.len - offset > 1) {
            assert_int_equal(b.data[offset++], next_out++);
            buf_trim_consumed(&b, &offset);
        }
        assert_true(b.cap <= 2 * BUF_TRIM_BYTES);
    }
    buf_deinit(&b);
}

#if HAS_ASAN
#include <sanitizer/asan_interface.h>

static void stale_pointers_are_poisoned(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    const uint8_t *first = buf_extend(&b, 8);
    assert_true(b.cap > 16 && __asan_address_is_poisoned(b.data + 8));
    buf_append_byte(&b, 1);
    assert_true(__asan_address_is_poisoned(first));
    buf_reserve(&b, 10);
    first = b.data;
    (void)buf_extend(&b, 10);
    assert_false(__asan_address_is_poisoned(first));
    buf_clear(&b);
    assert_true(__asan_address_is_poisoned(first));
    buf_deinit(&b);
}
#endif

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(buf_holds_what_was_appended),
        cmocka_unit_test(buf_prints_any_length),
        cmocka_unit_test(buf_varints_round_trip),
        cmocka_unit_test(buf_rejects_impossible_sizes),
        cmocka_unit_test(a_queue_that_never_empties_stays_small),
#if HAS_ASAN
        cmocka_unit_test(stale_pointers_are_poisoned),
#endif
        cmocka_unit_test(arena_allocations_do_not_overlap),
        cmocka_unit_test(arena_zeroes_and_copies),
        cmocka_unit_test(arrays_grow_by_doubling),
        cmocka_unit_test(array_accepts_32_bit_capacity),
    };
    return cmocka_run_group_tests_name("base/buffers", tests, NULL, NULL);
}
