/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of timeline origins: their JSON encoding and the ancestry of timelines.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/repository/timeline.h"
#include "backup/repository/timeline_origin.h"
#include "backup/reader/restored_cluster.h"
#include "base/err.h"

static void origin_round_trips_as_json(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    struct backup_origin got;
    const struct backup_origin o = {{1, 0x9f2c41d07be6a855}, 48, 2000000000, 1766232000, 0xabc};
    backup_origin_write(&o, &b);
    assert_string_equal(buf_cstr(&b),
                        "{\"format\":1,\"parent\":\"0001-9f2c41d07be6a855\",\"revision\":48,"
                        "\"fence\":2000000000,\"time\":1766232000,\"member\":\"abc\"}\n");
    assert_int_equal(backup_origin_parse(buf_slice(&b), &got), 0);
    assert_true(got.parent.number == 1 && got.parent.cluster_id == o.parent.cluster_id);
    assert_true(got.revision == 48 && got.start_revision == o.start_revision &&
                got.time_s == o.time_s);
    assert_true(got.member_id == 0xabc);
    buf_clear(&b);
    backup_origin_write(&(struct backup_origin){0}, &b);
    assert_string_equal(buf_cstr(&b), "{\"format\":1}\n");
    assert_int_equal(backup_origin_parse(buf_slice(&b), &got), 0);
    assert_int_equal(got.parent.number, 0);
    static const char *const bad[] = {"",
                                      "{",
                                      "{\"parent\":\"1-9f2c41d07be6a855\"}",
                                      "{\"parent\":\"0001-9f2c41d07be6a855/x\"}",
                                      "{\"revision\":-1}",
                                      "{\"fence\":9007199254740993}",
                                      "{\"member\":\"x\"}"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_not_equal(backup_origin_parse(slice_cstr(bad[i]), &got), 0);
    }
    uint64_t id;
    buf_clear(&b);
    backup_about_write(0x5be0, &b);
    assert_int_equal(backup_about_parse(buf_slice(&b), &id), 0);
    assert_int_equal(id, 0x5be0);
    assert_int_equal(backup_about_parse(SLICE_LIT("{\"format\":1}"), &id), ERR_MALFORMED);
    buf_deinit(&b);
}

static void ancestry_follows_parents(void **state)
{
    (void)state;
    /* 1 -> 2 (the same cluster was rolled back) -> 4 -> 5. 3 is unrelated. 6 and 7 are a forged
     * cycle. */
    const struct backup_timeline names[][2] = {
        {{1, 10}, {0}},     {{2, 10}, {1, 10}}, {{3, 30}, {0}},     {{4, 40}, {2, 10}},
        {{5, 50}, {4, 40}}, {{6, 60}, {7, 70}}, {{7, 70}, {6, 60}},
    };
    struct backup_timeline_info all[ARRAY_LEN(names)];
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        all[i] = (struct backup_timeline_info){
            .timeline = names[i][0], .has_origin = true, .origin.parent = names[i][1]};
    }
    static const char table[7][8] = {
        /* 'x': timeline i descends from timeline j */
        "-------", "x------", "-------", "xx-----", "xx-x---", "-------", "-----x-",
    };
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        for (size_t j = 0; j < ARRAY_LEN(all); j++) {
            if (i != j) {
                bool got = backup_timeline_descends(all, ARRAY_LEN(all), &all[i], &all[j]);
                assert_int_equal(got, table[i][j] == 'x');
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(origin_round_trips_as_json),
        cmocka_unit_test(ancestry_follows_parents),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
