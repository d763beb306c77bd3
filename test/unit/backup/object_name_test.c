/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of object names in a repository: formatting, parsing and the rejection of near misses.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/repository/object_name.h"
#include "objstore/objstore.h"

#define TIMELINE "0001-9f2c41d07be6a855/"
#define BASE_DIR TIMELINE "image/0000000000047900112-20261219T180000Z-77aa01bc/"
#define BASE BASE_DIR "00017-of-00512.zst"
#define SEGMENT TIMELINE "log/0000000000048211934-0000000000048209871-20261219T224403Z-5be0a1c2.zst"

static void valid_names_are_parsed(void **state)
{
    (void)state;
    char text[BACKUP_NAME_BYTES];
    struct backup_timeline timeline;
    struct backup_base base;
    struct backup_segment log;
    assert_true(backup_base_parse(BASE, &timeline, &base));
    assert_int_equal(timeline.number, 1);
    assert_true(timeline.cluster_id == UINT64_C(0x9f2c41d07be6a855));
    assert_int_equal(base.revision, 47900112);
    assert_int_equal(base.time_s, 1797703200);
    assert_int_equal(base.random, 0x77aa01bc);
    assert_int_equal(base.piece, 17);
    assert_int_equal(base.piece_count, 512);
    assert_true(backup_segment_parse(SEGMENT, &timeline, &log));
    assert_int_equal(log.to, 48211934);
    assert_int_equal(log.from, 48209871);
    assert_int_equal(log.fingerprint, 0x5be0a1c2);
    assert_true(objstore_name_is_valid(BASE) && objstore_name_is_valid(SEGMENT));
    backup_log_records_start(&timeline, text);
    assert_true(strcmp(text, SEGMENT) > 0);
    assert_true(backup_timeline_parse(TIMELINE, &timeline));
    backup_timeline_name(&timeline, text);
    assert_int_equal(strncmp(text, TIMELINE, strlen(text)), 0);
}

static void verification_result_names_round_trip(void **state)
{
    (void)state;
    static const char *const good[] = {
        TIMELINE "check/0000000000048180002-20261219T211000Z-equal",
        TIMELINE "check/0000000000048180002-20261219T211000Z-differs",
        TIMELINE "check/0000000000048180002-20261219T211000Z-intact",
    };
    static const enum backup_verify_outcome found[] = {BACKUP_EQUAL, BACKUP_DIFFERS, BACKUP_INTACT};
    static const char *const bad[] = {
        TIMELINE "check/0000000000048180002-20261219T211000Z-",
        TIMELINE "check/0000000000048180002-20261219T211000Z-equal.tmp",
        TIMELINE "check/0000000000048180002-20261219T211000Z-unequal",
        TIMELINE "check/48180002-20261219T211000Z-equal",
        TIMELINE "log/0000000000048180002-20261219T211000Z-equal",
        SEGMENT,
    };
    struct backup_timeline timeline;
    struct backup_verify_record r;
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        char text[BACKUP_NAME_BYTES];
        assert_true(backup_verify_record_parse(good[i], &timeline, &r));
        assert_true(r.revision == 48180002 && r.outcome == found[i]);
        backup_verify_record_name(&timeline, &r, text);
        assert_string_equal(text, good[i]);
        assert_true(objstore_name_is_valid(text));
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_false(backup_verify_record_parse(bad[i], &timeline, &r));
    }
}

static void malformed_names_are_rejected(void **state)
{
    (void)state;
    static const char *const names[] = {
        "",
        "about",
        TIMELINE,
        TIMELINE "log/",
        TIMELINE "origin",
        "0000-9f2c41d07be6a855/log/0000000000000000002-0000000000000000001-20261219T224403Z-"
        "5be0a1c2.zst",
        "0001-9F2C41D07BE6A855/log/0000000000000000002-0000000000000000001-20261219T224403Z-"
        "5be0a1c2.zst",
        SEGMENT ".tmp",
        TIMELINE "log/2-1-20261219T224403Z-5be0a1c2.zst",
        TIMELINE "log/0000000000000000001-0000000000000000002-20261219T224403Z-5be0a1c2.zst",
        /* above 2^53 */
        TIMELINE "log/0009007199254740993-0000000000000000001-20261219T224403Z-5be0a1c2.zst",
        TIMELINE "log/9999999999999999999-0000000000000000001-20261219T224403Z-5be0a1c2.zst",
        /* dates and times out of range */
        TIMELINE "log/0000000000000000002-0000000000000000001-20260631T224403Z-5be0a1c2.zst",
        TIMELINE "log/0000000000000000002-0000000000000000001-20261319T224403Z-5be0a1c2.zst",
        TIMELINE "log/0000000000000000002-0000000000000000001-20261219T244403Z-5be0a1c2.zst",
        TIMELINE "log/0000000000000000002-0000000000000000001-20261219T226003Z-5be0a1c2.zst",
        TIMELINE "log/0000000000000000002-0000000000000000001-19691219T224403Z-5be0a1c2.zst",
        /* no database has revision 0 */
        TIMELINE "image/0000000000000000000-20261219T180000Z-77aa01bc/00001-of-00001.zst",
        BASE_DIR,
        BASE_DIR "00000-of-00512.zst",
        BASE_DIR "00513-of-00512.zst",
        BASE_DIR "00001-of-00512.zst/",
        BASE_DIR "1-of-2.zst",
    };
    struct backup_timeline timeline;
    struct backup_base base;
    struct backup_segment log;
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (backup_segment_parse(names[i], &timeline, &log) ||
            backup_base_parse(names[i], &timeline, &base)) {
            fail_msg("accepted: %s", names[i]);
        }
    }
    assert_false(backup_timeline_parse("0001-9f2c41d07be6a855", &timeline));
    assert_false(backup_timeline_parse("0001-9f2c41d07be6a855//", &timeline));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(valid_names_are_parsed),
        cmocka_unit_test(verification_result_names_round_trip),
        cmocka_unit_test(malformed_names_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
