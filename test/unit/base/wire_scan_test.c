/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the protobuf field scanner: field values, and the results of its two step functions.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/wire_scan.h"

static int scan_all(struct slice in, bool (*next)(struct wire_scan *s))
{
    struct wire_scan s;
    for (wire_scan_init(&s, in); next(&s);) {
    }
    assert_false(next(&s)); /* a finished or failed scan does not resume */
    return s.err;
}

static void reads_each_wire_type(void **state)
{
    (void)state;
    bool (*const steps[])(struct wire_scan *) = {wire_scan_next, wire_scan_next_strict};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        struct wire_scan s;
        wire_scan_init(&s, SLICE_LIT("\x08\xac\x02\x12\x02xy\x1d\1\0\0\2\x81\x01\1\0\0\0\0\0\0\2"));
        assert_true(steps[i](&s) && s.field == 1 && s.type == WIRE_VARINT && s.number == 300);
        assert_true(steps[i](&s) && s.field == 2 && s.type == WIRE_LEN);
        assert_true(slice_equal_cstr(s.bytes, "xy"));
        assert_true(steps[i](&s) && s.field == 3 && s.type == WIRE_I32 && s.number == 0x02000001);
        assert_true(steps[i](&s) && s.field == 16 && s.type == WIRE_I64);
        assert_int_equal(s.number, UINT64_C(0x0200000000000001));
        assert_true(!steps[i](&s) && s.err == 0);
    }
}

static void strict_step_reports_only_malformed(void **state)
{
    (void)state;
    const struct {
        struct slice in;
        int err; /* of wire_scan_next */
    } cases[] = {
        {SLICE_LIT("\x0b\x08\x01\x0c"), 0},                     /* group */
        {SLICE_LIT("\x0b\x08\x01"), ERR_TRUNCATED},             /* group without an end */
        {SLICE_LIT("\x0b\x14"), ERR_MALFORMED},                 /* end of another group */
        {SLICE_LIT("\x0c"), ERR_MALFORMED},                     /* end without a start */
        {SLICE_LIT("\x08"), ERR_TRUNCATED},                     /* no value */
        {SLICE_LIT("\x08\x80"), ERR_TRUNCATED},                 /* partial varint */
        {SLICE_LIT("\x0a\x02x"), ERR_TRUNCATED},                /* partial bytes */
        {SLICE_LIT("\x0dxyz"), ERR_TRUNCATED},                  /* partial I32 */
        {SLICE_LIT("\0\0\x08\x01"), ERR_MALFORMED},             /* field 0 */
        {SLICE_LIT("\x80\x80\x80\x80\x10\x01"), ERR_MALFORMED}, /* field 2^29 */
        {SLICE_LIT("\x0e\x01"), ERR_MALFORMED},                 /* wire type 6 */
        {SLICE_LIT("\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02"), ERR_MALFORMED}, /* 65 bits */
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_int_equal(scan_all(cases[i].in, wire_scan_next), cases[i].err);
        assert_int_equal(scan_all(cases[i].in, wire_scan_next_strict), ERR_MALFORMED);
    }
}

static void group_depth_is_limited(void **state)
{
    (void)state;
    enum { DEPTH = WIRE_GROUP_DEPTH_MAX + 1 };
    uint8_t in[2 * DEPTH];
    memset(in, 0x0b, DEPTH);
    memset(in + DEPTH, 0x0c, DEPTH);
    assert_int_equal(scan_all(slice_make(in + 1, sizeof(in) - 2), wire_scan_next), 0);
    assert_int_equal(scan_all(slice_make(in, sizeof(in)), wire_scan_next), ERR_LIMIT);
}

static void unexpected_type_ends_the_scan(void **state)
{
    (void)state;
    struct wire_scan s;
    uint64_t number = 7;
    struct slice bytes = SLICE_NULL;
    wire_scan_init(&s, SLICE_LIT("\x0a\x01x\x08\x01"));
    assert_true(wire_scan_next_strict(&s));
    wire_expect_u64(&s, &number);
    assert_true(number == 7 && !wire_scan_next_strict(&s) && s.err == ERR_MALFORMED);
    wire_scan_init(&s, SLICE_LIT("\x08\x01\x0a\x01x"));
    assert_true(wire_scan_next_strict(&s));
    wire_expect_bytes(&s, &bytes);
    assert_true(bytes.data == NULL && !wire_scan_next_strict(&s) && s.err == ERR_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_each_wire_type),
        cmocka_unit_test(strict_step_reports_only_malformed),
        cmocka_unit_test(group_depth_is_limited),
        cmocka_unit_test(unexpected_type_ends_the_scan),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
