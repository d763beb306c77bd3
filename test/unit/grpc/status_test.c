/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the gRPC header codecs (grpc/status): timeouts, status messages, binary metadata and
 * status codes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/base64.h"
#include "base/prng.h"
#include "grpc/status.h"

static void parses_timeouts(void **state)
{
    (void)state;
    static const struct {
        const char *in;
        uint64_t ns;
        const char *error; /* NULL if the input is valid */
    } rows[] = {
        {"1n", 1, NULL},
        {"250u", 250000, NULL},
        {"100m", 100000000, NULL},
        {"5S", 5000000000, NULL},
        {"2M", 120000000000, NULL},
        {"1H", 3600000000000, NULL},
        {"0S", 0, NULL},
        {"99999999H", UINT64_MAX, NULL},
        {"", 0, "transport: timeout string is too short: \"\""},
        {"S", 0, "transport: timeout string is too short: \"S\""},
        {"123456789S", 0, "transport: timeout string is too long: \"123456789S\""},
        {"12x", 0, "transport: timeout unit is not recognized: \"12x\""},
        {"1-S", 0, "strconv.ParseUint: parsing \"1-\": invalid syntax"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct buf error = BUF_INIT;
        uint64_t ns = 0;
        int err = grpc_timeout_parse(slice_cstr(rows[i].in), &ns, &error);
        assert_int_equal(err, rows[i].error == NULL ? 0 : ERR_MALFORMED);
        assert_int_equal(ns, rows[i].ns);
        assert_string_equal(buf_cstr(&error), rows[i].error == NULL ? "" : rows[i].error);
        buf_deinit(&error);
    }
}

static void formatted_timeouts_round_up(void **state)
{
    (void)state;
    struct prng r;
    prng_init(&r, 1);
    for (int i = 0; i < 10000; i++) {
        uint64_t ms = prng_next(&r) >> (prng_below(&r, 44) + 20);
        char text[GRPC_TIMEOUT_BYTES];
        struct buf error = BUF_INIT;
        uint64_t ns = 0;
        grpc_timeout_format(text, ms);
        assert_int_equal(grpc_timeout_parse(slice_cstr(text), &ns, &error), 0);
        assert_true(ns / 1000000 >= ms);
        assert_true(ns / 1000000 - ms <= ms / 1000 + 1);
        buf_deinit(&error);
    }
}

static void percent_encodes_messages(void **state)
{
    (void)state;
    struct buf out = BUF_INIT;
    grpc_message_encode(&out, SLICE_LIT("a b%\n\xc3\xa9~\x7f"));
    assert_string_equal(buf_cstr(&out), "a b%25%0A%C3%A9~%7F");
    struct buf decoded = BUF_INIT;
    grpc_message_decode(&decoded, buf_slice(&out));
    assert_string_equal(buf_cstr(&decoded), "a b%\n\xc3\xa9~\x7f");
    buf_clear(&decoded);
    grpc_message_decode(&decoded, SLICE_LIT("100% %zz %4"));
    assert_string_equal(buf_cstr(&decoded), "100% %zz %4");
    buf_deinit(&out);
    buf_deinit(&decoded);
}

static void messages_round_trip(void **state)
{
    (void)state;
    struct prng r;
    prng_init(&r, 2);
    for (int i = 0; i < 2000; i++) {
        uint8_t raw[64];
        size_t len = prng_below(&r, sizeof(raw));
        for (size_t k = 0; k < len; k++) {
            raw[k] = (uint8_t)prng_next(&r);
        }
        struct buf wire = BUF_INIT;
        struct buf decoded = BUF_INIT;
        size_t bad_at = 0;
        grpc_message_encode(&wire, slice_make(raw, len));
        grpc_message_decode(&decoded, buf_slice(&wire));
        assert_true(slice_equal(buf_slice(&decoded), slice_make(raw, len)));
        buf_clear(&wire);
        buf_clear(&decoded);
        base64_encode(&wire, slice_make(raw, len), BASE64_RAW);
        assert_int_equal(grpc_base64_decode(&decoded, buf_slice(&wire), &bad_at), 0);
        assert_true(slice_equal(buf_slice(&decoded), slice_make(raw, len)));
        buf_deinit(&wire);
        buf_deinit(&decoded);
    }
}

static void decodes_padded_and_unpadded_base64(void **state)
{
    (void)state;
    static const struct {
        const char *in, *out; /* `out` is NULL if the input is malformed */
    } rows[] = {{"", ""},         {"Zg==", "f"},  {"Zg", "f"},     {"Zm8=", "fo"}, {"Zm8", "fo"},
                {"Zm9v", "foo"},  {"Z", NULL},    {"Zm9v=", NULL}, {"Z===", NULL}, {"Zm 9", NULL},
                {"Zg==Zg", NULL}, {"Zm-_", NULL}, {"=", NULL}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct buf out = BUF_INIT;
        size_t bad_at = 0;
        int err = grpc_base64_decode(&out, slice_cstr(rows[i].in), &bad_at);
        assert_int_equal(err, rows[i].out == NULL ? ERR_MALFORMED : 0);
        assert_string_equal(buf_cstr(&out), rows[i].out == NULL ? "" : rows[i].out);
        buf_deinit(&out);
    }
}

static void parses_status_codes(void **state)
{
    (void)state;
    assert_int_equal(grpc_code_parse(SLICE_LIT("0")), GRPC_OK);
    assert_int_equal(grpc_code_parse(SLICE_LIT("16")), GRPC_UNAUTHENTICATED);
    assert_int_equal(grpc_code_parse(SLICE_LIT("17")), GRPC_UNKNOWN);
    assert_int_equal(grpc_code_parse(SLICE_LIT("x")), GRPC_UNKNOWN);
    assert_int_equal(grpc_code_parse(SLICE_LIT("")), GRPC_UNKNOWN);
    assert_int_equal(grpc_code_parse(SLICE_LIT("100")), GRPC_UNKNOWN);
    assert_int_equal(grpc_code_from_http(503), GRPC_UNAVAILABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(parses_timeouts),
        cmocka_unit_test(formatted_timeouts_round_up),
        cmocka_unit_test(percent_encodes_messages),
        cmocka_unit_test(messages_round_trip),
        cmocka_unit_test(decodes_padded_and_unpadded_base64),
        cmocka_unit_test(parses_status_codes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
