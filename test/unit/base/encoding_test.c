/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of base/utf8, base/hex and base/base64 for the cases that the Go-generated vectors of
 * gocompat_test.c do not cover.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/base64.h"
#include "base/err.h"
#include "base/gocompat.h"
#include "base/hex.h"
#include "base/utf8.h"

/* ---- UTF-8 ---- */

static void utf8_round_trips_every_code_point(void **state)
{
    (void)state;
    for (uint32_t r = 0; r <= 0x110000; r++) {
        uint8_t b[UTF8_BYTES_MAX];
        uint32_t decoded;
        size_t n = utf8_encode(b, r);
        bool is_rune = r <= 0x10ffff && !utf16_is_surrogate(r);
        assert_int_equal(utf8_decode(b, n, &decoded), n);
        assert_int_equal(decoded, is_rune ? r : (uint32_t)UTF8_ERROR_RUNE);
        assert_int_equal(n > 1 ? utf8_decode(b, n - 1, &decoded) : 0, 0);
    }
}

static void invalid_utf8_is_rejected(void **state)
{
    (void)state;
    static const char *const bad[] = {"\x80",
                                      "\xbf",
                                      "\xc0\x80",
                                      "\xc1\xbf",
                                      "\xe0\x9f\xbf",
                                      "\xc3",
                                      "\xe2\x82",
                                      "\xf0\x8f\xbf\xbf",
                                      "\xf4\x90\x80\x80",
                                      "\xf5\x80\x80\x80",
                                      "\xc3\x28",
                                      "\xed\xa0\x80",
                                      "\xed\xbf\xbf",
                                      "\xff",
                                      "a\xff"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_false(utf8_valid((const uint8_t *)bad[i], strlen(bad[i])));
    }
    assert_true(utf8_valid((const uint8_t *)"a\0\xf4\x8f\xbf\xbf", 6));
    assert_true(utf8_valid(NULL, 0));
}

static void combines_surrogate_pairs(void **state)
{
    (void)state;
    assert_int_equal(utf16_decode_pair(0xd83d, 0xde00), 0x1f600);
    assert_int_equal(utf16_decode_pair(0xd800, 0xdc00), 0x10000);
    assert_int_equal(utf16_decode_pair(0xdbff, 0xdfff), 0x10ffff);
    assert_int_equal(utf16_decode_pair(0xdc00, 0xdc00), UTF8_ERROR_RUNE);
    assert_int_equal(utf16_decode_pair(0xd800, 0xd800), UTF8_ERROR_RUNE);
    assert_int_equal(utf16_decode_pair('a', 0xdc00), UTF8_ERROR_RUNE);
}

static void trims_unicode_whitespace(void **state)
{
    (void)state;
    static const char *const with[] = {" 1",
                                       "1 ",
                                       "\t1",
                                       "1\n",
                                       "1\xc2\xa0",
                                       "\xe2\x80\xa8 1",
                                       "1\xe3\x80\x80",
                                       " \v\f1\r\xc2\x85"};
    static const char *const without[] = {"", "1", "1 2", "\xe2\x82\xac", "1\xff", "\xa0"};
    for (size_t i = 0; i < ARRAY_LEN(with); i++) {
        assert_true(slice_equal_cstr(gocompat_trim(slice_cstr(with[i])), "1"));
    }
    for (size_t i = 0; i < ARRAY_LEN(without); i++) {
        assert_true(slice_equal_cstr(gocompat_trim(slice_cstr(without[i])), without[i]));
    }
    assert_int_equal(gocompat_trim(SLICE_LIT(" \n ")).len, 0);
    assert_int_equal(gocompat_trim(SLICE_NULL).len, 0);
}

/* ---- hex ---- */

static void parses_hex(void **state)
{
    (void)state;
    uint64_t v = 7;
    static const char *const bad[] = {"", "g", "0x1", " 1", "1 ", "-1", "10000000000000000"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(hex_parse(slice_cstr(bad[i]), &v), ERR_MALFORMED);
    }
    assert_true(v == 7);
    assert_int_equal(hex_parse(SLICE_LIT("00fFfFffFFffffffFF"), &v), 0);
    assert_true(v == UINT64_MAX);
    for (int c = 0; c < 256; c++) {
        char text[2] = {(char)c, 0};
        const char *digits = "0123456789abcdef0123456789ABCDEF";
        const char *at = c == 0 ? NULL : strstr(digits, text);
        assert_int_equal(hex_value((uint8_t)c), at == NULL ? -1 : (at - digits) % 16);
    }
    assert_int_equal(hex_percent(SLICE_LIT("%4a/")), 'J');
    assert_int_equal(hex_percent(SLICE_LIT("%4")), -1);
    assert_int_equal(hex_percent(SLICE_LIT("%4x")), -1);
    assert_int_equal(hex_percent(SLICE_LIT("44a")), -1);
    assert_int_equal(hex_percent(SLICE_NULL), -1);
}

/* ---- base64 ---- */

/* `bad_at` is the offset that Go's CorruptInputError reports. */
static void decodes_base64_variants(void **state)
{
    (void)state;
    static const struct {
        unsigned form;
        const char *in, *out; /* `out` is NULL if the input is rejected */
        size_t bad_at;
    } rows[] = {
        {BASE64_STD, "", "", 0},
        {BASE64_STD, "Zm9v", "foo", 0},
        {BASE64_STD, "Zg==", "f", 0},
        {BASE64_STD, "Zm8=", "fo", 0},
        {BASE64_STD, "Zm\r\n9v", "foo", 0},
        {BASE64_STD, "Zg=\n=\n", "f", 0},
        {BASE64_STD, "Zh==", "f", 0},
        {BASE64_STD, "Zg", NULL, 0},
        {BASE64_STD, "Zg=", NULL, 3},
        {BASE64_STD, "Z", NULL, 0},
        {BASE64_STD, "=", NULL, 0},
        {BASE64_STD, "Z===", NULL, 1},
        {BASE64_STD, "Zg==x", NULL, 4},
        {BASE64_STD, "Zg=x", NULL, 2},
        {BASE64_STD, "_-8=", NULL, 0},
        {BASE64_STD, "not base64!!", NULL, 3},
        {BASE64_RAW, "Zg", "f", 0},
        {BASE64_RAW, "Zm8", "fo", 0},
        {BASE64_RAW, "Zg=", NULL, 2},
        {BASE64_RAW, "Z", NULL, 0},
        {BASE64_URL, "_-8=", "\xff\xef", 0},
        {BASE64_URL, "+-8=", NULL, 0},
        {BASE64_URL | BASE64_RAW, "-_8", "\xfb\xff", 0},
        {BASE64_STD | BASE64_ONE_LINE, "Zm9v\n", NULL, 4},
        {BASE64_STD | BASE64_ONE_LINE, "Zg=\n=", NULL, 2},
        {BASE64_RAW | BASE64_ONE_LINE, "\nZg", NULL, 0},
    };
    struct buf out = BUF_INIT;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        size_t bad_at = 0;
        buf_clear(&out);
        buf_append_byte(&out, '>');
        int err = base64_decode(&out, slice_cstr(rows[i].in), rows[i].form, &bad_at);
        assert_int_equal(err, rows[i].out == NULL ? ERR_MALFORMED : 0);
        assert_string_equal(buf_cstr(&out) + 1, rows[i].out == NULL ? "" : rows[i].out);
        assert_int_equal(bad_at, rows[i].bad_at);
    }
    buf_deinit(&out);
}

/* Covers every variant and length, and checks that the output uses only the variant's alphabet. */
static void base64_round_trips(void **state)
{
    (void)state;
    uint8_t bytes[70];
    for (size_t i = 0; i < sizeof(bytes); i++) {
        bytes[i] = (uint8_t)(i * 37 + 11);
    }
    for (size_t i = 0; i < 8 * sizeof(bytes); i++) {
        struct buf text = BUF_INIT, decoded = BUF_INIT;
        unsigned form = i % 8;
        size_t len = i / 8;
        base64_encode(&text, slice_make(bytes, len), form);
        assert_int_equal(text.len,
                         (form & BASE64_RAW) != 0 ? (len * 4 + 2) / 3 : (len + 2) / 3 * 4);
        assert_null(strpbrk(buf_cstr(&text), (form & BASE64_URL) != 0 ? "+/" : "-_"));
        assert_int_equal(base64_decode(&decoded, buf_slice(&text), form, NULL), 0);
        assert_true(slice_equal(buf_slice(&decoded), slice_make(bytes, len)));
        buf_deinit(&text);
        buf_deinit(&decoded);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(utf8_round_trips_every_code_point),
        cmocka_unit_test(invalid_utf8_is_rejected),
        cmocka_unit_test(combines_surrogate_pairs),
        cmocka_unit_test(trims_unicode_whitespace),
        cmocka_unit_test(parses_hex),
        cmocka_unit_test(decodes_base64_variants),
        cmocka_unit_test(base64_round_trips),
    };
    return cmocka_run_group_tests_name("base/encoding", tests, NULL, NULL);
}
