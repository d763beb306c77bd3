/* SPDX-License-Identifier: Apache-2.0
 *
 * Names of objects: written, read back, and everything that is nearly one of them refused.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/name.h"
#include "objstore/objstore.h"

#define LIFE "0001-9f2c41d07be6a855/"
#define IMAGE_DIR LIFE "image/0000000000047900112-20261219T180000Z-77aa01bc/"
#define IMAGE IMAGE_DIR "00017-of-00512.zst"
#define LOG LIFE "log/0000000000048211934-0000000000048209871-20261219T224403Z-5be0a1c2.zst"

static void test_known(void **state)
{
    (void)state;
    char text[BACKUP_NAME_BYTES];
    struct backup_life life;
    struct backup_image image;
    struct backup_log log;
    assert_true(backup_image_parse(IMAGE, &life, &image));
    assert_int_equal(life.number, 1);
    assert_true(life.cluster_id == UINT64_C(0x9f2c41d07be6a855));
    assert_int_equal(image.revision, 47900112);
    assert_int_equal(image.time_s, 1797703200);
    assert_int_equal(image.random, 0x77aa01bc);
    assert_int_equal(image.piece, 17);
    assert_int_equal(image.of, 512);
    assert_true(backup_log_parse(LOG, &life, &log));
    assert_int_equal(log.to, 48211934);
    assert_int_equal(log.from, 48209871);
    assert_int_equal(log.print, 0x5be0a1c2);
    assert_true(object_name_is_valid(IMAGE) && object_name_is_valid(LOG));
    /* What a list goes on behind lies before the objects that end there. */
    backup_log_before(&life, log.to, text);
    assert_true(object_name_is_valid(text) && strcmp(text, LOG) < 0);
    backup_log_before(&life, log.to + 1, text);
    assert_true(strcmp(text, LOG) > 0);
    assert_true(backup_life_parse(LIFE, &life));
    backup_life_name(&life, text);
    assert_int_equal(strncmp(text, LIFE, strlen(text)), 0);
}

static void test_results(void **state)
{
    (void)state;
    static const char *const good[] = {
        LIFE "check/0000000000048180002-20261219T211000Z-equal",
        LIFE "check/0000000000048180002-20261219T211000Z-differs",
        LIFE "check/0000000000048180002-20261219T211000Z-intact",
    };
    static const enum backup_found found[] = {BACKUP_EQUAL, BACKUP_DIFFERS, BACKUP_INTACT};
    static const char *const bad[] = {
        LIFE "check/0000000000048180002-20261219T211000Z-",
        LIFE "check/0000000000048180002-20261219T211000Z-equal.tmp",
        LIFE "check/0000000000048180002-20261219T211000Z-unequal",
        LIFE "check/48180002-20261219T211000Z-equal",
        LIFE "log/0000000000048180002-20261219T211000Z-equal",
        LOG,
    };
    struct backup_life life;
    struct backup_result r;
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        char text[BACKUP_NAME_BYTES];
        assert_true(backup_result_parse(good[i], &life, &r));
        assert_true(r.revision == 48180002 && r.found == found[i]);
        backup_result_name(&life, &r, text);
        assert_string_equal(text, good[i]);
        assert_true(object_name_is_valid(text));
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_false(backup_result_parse(bad[i], &life, &r));
    }
}

static void test_strangers(void **state)
{
    (void)state;
    static const char *const names[] = {
        "",
        "about",
        LIFE,
        LIFE "log/",
        LIFE "origin",
        "0000-9f2c41d07be6a855/log/0000000000000000002-0000000000000000001-20261219T224403Z-"
        "5be0a1c2.zst",
        "0001-9F2C41D07BE6A855/log/0000000000000000002-0000000000000000001-20261219T224403Z-"
        "5be0a1c2.zst",
        LOG ".tmp",
        LIFE "log/2-1-20261219T224403Z-5be0a1c2.zst",
        LIFE "log/0000000000000000001-0000000000000000002-20261219T224403Z-5be0a1c2.zst",
        /* above 2^53 */
        LIFE "log/0009007199254740993-0000000000000000001-20261219T224403Z-5be0a1c2.zst",
        LIFE "log/9999999999999999999-0000000000000000001-20261219T224403Z-5be0a1c2.zst",
        /* days and hours that there are none of */
        LIFE "log/0000000000000000002-0000000000000000001-20260631T224403Z-5be0a1c2.zst",
        LIFE "log/0000000000000000002-0000000000000000001-20261319T224403Z-5be0a1c2.zst",
        LIFE "log/0000000000000000002-0000000000000000001-20261219T244403Z-5be0a1c2.zst",
        LIFE "log/0000000000000000002-0000000000000000001-20261219T226003Z-5be0a1c2.zst",
        LIFE "log/0000000000000000002-0000000000000000001-19691219T224403Z-5be0a1c2.zst",
        IMAGE_DIR,
        IMAGE_DIR "00000-of-00512.zst",
        IMAGE_DIR "00513-of-00512.zst",
        IMAGE_DIR "00001-of-00512.zst/",
        IMAGE_DIR "1-of-2.zst",
    };
    struct backup_life life;
    struct backup_image image;
    struct backup_log log;
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (backup_log_parse(names[i], &life, &log) ||
            backup_image_parse(names[i], &life, &image)) {
            fail_msg("taken: %s", names[i]);
        }
    }
    assert_false(backup_life_parse("0001-9f2c41d07be6a855", &life));
    assert_false(backup_life_parse("0001-9f2c41d07be6a855//", &life));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known),
        cmocka_unit_test(test_results),
        cmocka_unit_test(test_strangers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
