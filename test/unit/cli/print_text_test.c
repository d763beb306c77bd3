/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the text helpers of the command-line tools: quoting, width, hex output and parse errors.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cli/print_text.h"

static void check_quote_rune(uint32_t rune, const char *want)
{
    struct buf out = BUF_INIT;
    text_quote_rune(&out, rune);
    assert_string_equal(buf_cstr(&out), want);
    buf_deinit(&out);
}

static void quotes_one_character(void **state)
{
    (void)state;
    check_quote_rune('x', "'x'");
    check_quote_rune('\'', "'\\''");
    check_quote_rune('"', "'\"'");
    check_quote_rune('\\', "'\\\\'");
    check_quote_rune('\n', "'\\n'");
    check_quote_rune(0xe9, "'\xc3\xa9'");
}

static void counts_characters(void **state)
{
    (void)state;
    assert_int_equal(text_width(slice_cstr("a\xc3\xa9\xe6\x97\xa5")), 3);
    assert_int_equal(text_width(slice_cstr("\xff\xfe")), 2);
}

static void writes_hex(void **state)
{
    (void)state;
    struct buf out = BUF_INIT;
    text_hex_bytes(&out, slice_make("f\0\xff", 3));
    assert_string_equal(buf_cstr(&out), "\\x66\\x00\\xff");
    buf_deinit(&out);
}

static void parse_errors_match_go(void **state)
{
    (void)state;
    struct buf error = BUF_INIT;
    int64_t n = 7;
    bool b = true;
    assert_int_equal(text_parse_i64(slice_cstr("zz"), 16, &n, &error), ERR_INVALID);
    assert_string_equal(buf_cstr(&error), "strconv.ParseInt: parsing \"zz\": invalid syntax");
    assert_int_equal(n, 7);
    buf_clear(&error);
    assert_int_equal(text_parse_bool(slice_cstr("maybe"), &b, &error), ERR_INVALID);
    assert_string_equal(buf_cstr(&error), "strconv.ParseBool: parsing \"maybe\": invalid syntax");
    buf_clear(&error);
    assert_int_equal(text_parse_duration(slice_cstr("5"), &n, &error), ERR_INVALID);
    assert_string_equal(buf_cstr(&error), "time: missing unit in duration \"5\"");
    buf_deinit(&error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quotes_one_character),
        cmocka_unit_test(counts_characters),
        cmocka_unit_test(writes_hex),
        cmocka_unit_test(parse_errors_match_go),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
