/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the WatchRequest decoder (wire/watch_req). Watch behavior is tested in
 * test/e2e/protocol/watch_test.py.
 */
#include "wire/watch_req.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/err.h"

static struct wire_watch_req decode(const char *bytes, size_t len)
{
    struct wire_watch_req r = {.kind = WIRE_WATCH_NONE};
    assert_int_equal(wire_watch_req_decode(slice_make(bytes, len), &r), 0);
    return r;
}

#define DECODE(literal) decode(literal, sizeof(literal) - 1)

static void create_has_all_fields(void **state)
{
    (void)state;
    struct wire_watch_req r =
        DECODE("\x0a\x14\x0a\x01k\x12\x01l\x18\x05\x20\x01\x28\x00\x30\x01\x38\x09"
               "\x40\x01\x28\x07");
    assert_int_equal(r.kind, WIRE_WATCH_CREATE);
    assert_true(slice_equal_cstr(r.key, "k") && slice_equal_cstr(r.range_end, "l"));
    assert_true(r.start_rev == 5 && r.watch_id == 9);
    assert_true(r.progress_notify && r.prev_kv && r.fragment && r.no_put && !r.no_delete);
}

static void filters_may_be_packed(void **state)
{
    (void)state;
    struct wire_watch_req r = DECODE("\x0a\x05\x2a\x03\x01\x09\x00");
    assert_true(r.no_put && r.no_delete);
    struct wire_watch_req untouched = {.kind = WIRE_WATCH_PROGRESS};
    assert_int_equal(wire_watch_req_decode(slice_make("\x0a\x03\x2a\x01\x80", 5), &untouched),
                     ERR_MALFORMED);
    assert_int_equal(untouched.kind, WIRE_WATCH_PROGRESS);
}

static void last_oneof_member_wins(void **state)
{
    (void)state;
    struct wire_watch_req r = DECODE("\x0a\x03\x0a\x01k\x12\x02\x08\x03");
    assert_true(r.kind == WIRE_WATCH_CANCEL && r.watch_id == 3 && r.key.len == 0);
    r = DECODE("\x0a\x03\x0a\x01k\x0a\x02\x38\x02");
    assert_true(r.kind == WIRE_WATCH_CREATE && r.watch_id == 2 && slice_equal_cstr(r.key, "k"));
    r = DECODE("\x1a\x00");
    assert_int_equal(r.kind, WIRE_WATCH_PROGRESS);
    r = DECODE("");
    assert_int_equal(r.kind, WIRE_WATCH_NONE);
}

static void truncated_input_is_rejected(void **state)
{
    (void)state;
    struct wire_watch_req r;
    assert_int_not_equal(wire_watch_req_decode(slice_make("\x0a\x03\x0a\x01", 4), &r), 0);
    assert_int_not_equal(wire_watch_req_decode(slice_make("\x12\x01\x08", 3), &r), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(create_has_all_fields),
        cmocka_unit_test(filters_may_be_packed),
        cmocka_unit_test(last_oneof_member_wins),
        cmocka_unit_test(truncated_input_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
