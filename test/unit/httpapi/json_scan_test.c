/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the JSON scanner. The error messages are those of Go 1.26's encoding/json.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "httpapi/json_scan.h"

struct row {
    const char *in;
    enum json_scan_result result;
    const char *out; /* the value or the error */
};

static const struct row rows[] = {
    {"", JSON_SCAN_EMPTY, ""},
    {" \r\n\t", JSON_SCAN_EMPTY, ""},
    {"{}", JSON_SCAN_VALUE, "{}"},
    {"  {} x", JSON_SCAN_VALUE, "{}"},
    {"{\"a\":[1,{},[],\"x\\n\\u00fF\",true,false,null,-0.5e+10]}", JSON_SCAN_VALUE,
     "{\"a\":[1,{},[],\"x\\n\\u00fF\",true,false,null,-0.5e+10]}"},
    {"{\"}\":\"{\"}{", JSON_SCAN_VALUE, "{\"}\":\"{\"}"},
    {"12", JSON_SCAN_VALUE, "12"},
    {"01", JSON_SCAN_VALUE, "0"},
    {"3x", JSON_SCAN_VALUE, "3"},
    {"\"a\"x", JSON_SCAN_VALUE, "\"a\""},
    {"true", JSON_SCAN_VALUE, "true"},
    {"null ", JSON_SCAN_VALUE, "null"},
    {"{", JSON_SCAN_ERROR, "unexpected EOF"},
    {"-", JSON_SCAN_ERROR, "unexpected EOF"},
    {"1.", JSON_SCAN_ERROR, "unexpected EOF"},
    {"tru", JSON_SCAN_ERROR, "unexpected EOF"},
    {"\"", JSON_SCAN_ERROR, "unexpected EOF"},
    {"{\"a\"", JSON_SCAN_ERROR, "unexpected EOF"},
    {"x", JSON_SCAN_ERROR, "invalid character 'x' looking for beginning of value"},
    {"{,", JSON_SCAN_ERROR, "invalid character ',' looking for beginning of object key string"},
    {"{\"a\" 1", JSON_SCAN_ERROR, "invalid character '1' after object key"},
    {"{\"a\":1 \"", JSON_SCAN_ERROR, "invalid character '\"' after object key:value pair"},
    {"{\"a\":1,}", JSON_SCAN_ERROR,
     "invalid character '}' looking for beginning of object key string"},
    {"[1 2", JSON_SCAN_ERROR, "invalid character '2' after array element"},
    {"[1,]", JSON_SCAN_ERROR, "invalid character ']' looking for beginning of value"},
    {"nul!", JSON_SCAN_ERROR, "invalid character '!' in literal null (expecting 'l')"},
    {"faLse", JSON_SCAN_ERROR, "invalid character 'L' in literal false (expecting 'l')"},
    {"tx", JSON_SCAN_ERROR, "invalid character 'x' in literal true (expecting 'r')"},
    {"-x", JSON_SCAN_ERROR, "invalid character 'x' in numeric literal"},
    {"1.x", JSON_SCAN_ERROR, "invalid character 'x' after decimal point in numeric literal"},
    {"1ex", JSON_SCAN_ERROR, "invalid character 'x' in exponent of numeric literal"},
    {"1e+x", JSON_SCAN_ERROR, "invalid character 'x' in exponent of numeric literal"},
    {"\"\n", JSON_SCAN_ERROR, "invalid character '\\n' in string literal"},
    {"\"\x01", JSON_SCAN_ERROR, "invalid character '\\x01' in string literal"},
    {"\"\\q", JSON_SCAN_ERROR, "invalid character 'q' in string escape code"},
    {"\"\\u00g", JSON_SCAN_ERROR, "invalid character 'g' in \\u hexadecimal character escape"},
    {"'", JSON_SCAN_ERROR, "invalid character '\\'' looking for beginning of value"},
    {"\\", JSON_SCAN_ERROR, "invalid character '\\\\' looking for beginning of value"},
    {"\x7f", JSON_SCAN_ERROR, "invalid character '\\x7f' looking for beginning of value"},
    {"\x85", JSON_SCAN_ERROR, "invalid character '\\u0085' looking for beginning of value"},
    {"\xad", JSON_SCAN_ERROR, "invalid character '\\u00ad' looking for beginning of value"},
    {"\xff", JSON_SCAN_ERROR, "invalid character '\xc3\xbf' looking for beginning of value"},
};

static void expect(struct json_scan *s, const struct row *r, enum json_scan_result got)
{
    assert_int_equal(got, r->result);
    if (got == JSON_SCAN_VALUE) {
        struct slice value = slice_make(r->in + s->start, s->offset - s->start);
        assert_true(slice_equal_cstr(value, r->out));
    } else if (got == JSON_SCAN_ERROR) {
        assert_string_equal(s->error, r->out);
    }
}

static void values_and_errors_match_go(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct json_scan s;
        json_scan_init(&s);
        expect(&s, &rows[i], json_scan_next(&s, slice_cstr(rows[i].in), true));
        json_scan_deinit(&s);
    }
}

/* Feeds one byte at a time and signals the end of input last. */
static void incremental_scan_gives_the_same_result(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct json_scan s;
        enum json_scan_result got = JSON_SCAN_MORE;
        size_t len = strlen(rows[i].in);
        json_scan_init(&s);
        for (size_t n = 0; got == JSON_SCAN_MORE && n <= len; n++) {
            got = json_scan_next(&s, slice_make(rows[i].in, n), false);
        }
        if (got == JSON_SCAN_MORE) {
            got = json_scan_next(&s, slice_make(rows[i].in, len), true);
        }
        expect(&s, &rows[i], got);
        json_scan_deinit(&s);
    }
}

static void consecutive_values_are_scanned(void **state)
{
    (void)state;
    const char *in = "{\"a\":1}[2] {}";
    struct json_scan s;
    size_t at = 0;
    const char *const want[] = {"{\"a\":1}", "[2]", "{}"};
    json_scan_init(&s);
    for (size_t i = 0; i < ARRAY_LEN(want); i++) {
        assert_int_equal(json_scan_next(&s, slice_cstr(in + at), true), JSON_SCAN_VALUE);
        assert_true(slice_equal_cstr(slice_make(in + at + s.start, s.offset - s.start), want[i]));
        at += s.offset;
        json_scan_reset(&s);
    }
    assert_int_equal(json_scan_next(&s, slice_cstr(in + at), true), JSON_SCAN_EMPTY);
    json_scan_deinit(&s);
}

static void nesting_depth_is_limited(void **state)
{
    (void)state;
    static char in[JSON_SCAN_DEPTH_MAX + 2];
    struct json_scan s;
    memset(in, '[', sizeof(in));
    json_scan_init(&s);
    assert_int_equal(json_scan_next(&s, slice_make(in, JSON_SCAN_DEPTH_MAX), false),
                     JSON_SCAN_MORE);
    assert_int_equal(json_scan_next(&s, slice_make(in, sizeof(in)), false), JSON_SCAN_ERROR);
    assert_string_equal(s.error, "invalid character '[' exceeded max depth");
    json_scan_deinit(&s);
}

static void trailing_data_is_rejected(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {" 1 ", ""},
        {"{}", ""},
        {"", "unexpected end of JSON input"},
        {"[", "unexpected end of JSON input"},
        {"-", "invalid character ' ' in numeric literal"},
        {"1 x", "invalid character 'x' after top-level value"},
        {"1x", "invalid character 'x' after top-level value"},
        {"abc", "invalid character 'a' looking for beginning of value"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct buf error = BUF_INIT;
        assert_int_equal(json_validate(slice_cstr(cases[i][0]), &error),
                         cases[i][1][0] == '\0' ? 0 : ERR_MALFORMED);
        assert_string_equal(buf_cstr(&error), cases[i][1]);
        buf_deinit(&error);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_and_errors_match_go),
        cmocka_unit_test(incremental_scan_gives_the_same_result),
        cmocka_unit_test(consecutive_values_are_scanned),
        cmocka_unit_test(nesting_depth_is_limited),
        cmocka_unit_test(trailing_data_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
