/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that the assembler passes on only whole, consecutive revisions.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "standby/assemble.h"
#include "wire/response.h"

static int on_overlap(void *arg, uint64_t digest)
{
    buf_append_cstr(arg, digest == 0 ? "empty " : "overlap ");
    return 0;
}

static int on_revision(void *arg, int64_t revision, struct buf *body)
{
    struct wire_standby entry;
    struct wire_scan s;
    int count = 0;
    assert_int_equal(wire_standby_decode(buf_slice(body), &entry), 0);
    assert_int_equal(entry.revision, revision);
    for (wire_scan_init(&s, entry.events); wire_scan_next(&s);) {
        count++;
    }
    buf_printf(arg, "%dx%d ", (int)revision, count);
    return 0;
}

static void event_append(struct buf *response, int64_t revision)
{
    struct buf event = BUF_INIT;
    wire_append_kv(&event, 2, &(struct wire_kv){.key = SLICE_LIT("key"), .mod_revision = revision});
    wire_append_message(response, WIRE_WATCH_EVENTS, buf_slice(&event));
    buf_deinit(&event);
}

/* In `script`, a digit is an event of that revision, '+' ends a fragment and '.' a response. The
 * standby has revision 3. */
static void check(const char *script, const char *expected, int expected_err)
{
    struct buf out = BUF_INIT, response = BUF_INIT;
    struct assembler a = {.overlap_rev = 3,
                          .bytes_max = 60,
                          .on_overlap = on_overlap,
                          .on_revision = on_revision,
                          .arg = &out};
    int err = 0;
    for (const char *p = script; err == 0 && *p != '\0'; p++) {
        if (*p == '+' || *p == '.') {
            err = standby_assembler_add(&a, buf_slice(&response), *p == '+');
            buf_clear(&response);
        } else {
            event_append(&response, *p - '0');
        }
    }
    assert_string_equal(buf_cstr(&out), expected);
    assert_int_equal(err, expected_err);
    standby_assembler_deinit(&a);
    buf_deinit(&out);
    buf_deinit(&response);
}

static void test_whole_revisions(void **state)
{
    (void)state;
    check(".33445.6.", "overlap 4x2 5x1 6x1 ", 0);
    check("3+34+4+45.", "overlap 4x3 5x1 ", 0);
    check("344+.", "overlap ", 0); /* a response without events does not end a revision */
    check("4.", "empty 4x1 ", 0);
}

static void test_gaps_and_duplicates(void **state)
{
    (void)state;
    check("2.", "", ERR_RPC_REVISION_NOT_NEXT);
    check("5.", "empty ", ERR_RPC_REVISION_NOT_NEXT);
    check("34.6.", "overlap 4x1 ", ERR_RPC_REVISION_NOT_NEXT);
    check("34.4.", "overlap 4x1 ", ERR_RPC_REVISION_NOT_NEXT);
    check("3454.", "overlap 4x1 ", ERR_RPC_REVISION_NOT_NEXT);
}

static void test_size_limit_excludes_the_overlap(void **state)
{
    (void)state;
    check("333333333+4.5555+5555.", "overlap 4x1 ", ERR_TOO_LARGE);
}

static void test_digest_covers_every_field(void **state)
{
    const struct slice a = SLICE_LIT("a"), b = SLICE_LIT("b");
    const struct wire_kv kvs[] = {{a, 2, 3, 1, a, 0}, {b, 2, 3, 1, a, 0}, {a, 3, 3, 1, a, 0},
                                  {a, 2, 3, 2, a, 0}, {a, 2, 3, 1, b, 0}, {a, 2, 3, 1, a, 7}};
    uint64_t first = standby_assembler_digest(0, false, &kvs[0]);
    (void)state;
    for (size_t i = 1; i < ARRAY_LEN(kvs); i++) {
        assert_true(standby_assembler_digest(0, false, &kvs[i]) != first);
    }
    assert_true(standby_assembler_digest(0, true, &kvs[0]) != first);
    assert_true(standby_assembler_digest(first, false, &kvs[0]) != first);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_whole_revisions),
        cmocka_unit_test(test_gaps_and_duplicates),
        cmocka_unit_test(test_size_limit_excludes_the_overlap),
        cmocka_unit_test(test_digest_covers_every_field),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
