/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of a replaced cluster: the record, every row of the decision, and the choice of a timeline.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "backup/repository/timeline.h"
#include "backup/datadir/replacement.h"
#include "base/err.h"

/* Cluster b began at revision 0x100 and time 0x50, and has replaced a. Then c has replaced both. */
#define RECORD_B "b 100 50 7 1 a m1=u1,m2=u2"
#define RECORD_C "c 200 60 7 2 b a m1=u1,m2=u2"

static void every_row_is_reached(void **state)
{
    (void)state;
    static const struct {
        enum replacement_row row;
        uint64_t cluster_id, revision; /* revision 0: it has no data */
        const char *machine, *own, *offered;
        bool is_no_member, is_unlisted, is_removed;
    } cases[] = {
        {REPLACEMENT_NO_RECORD, 0xa, 5, "m2=u2", "", ""},
        {REPLACEMENT_NO_RECORD, 0xa, 5, "m2=u2", "", "b 100 50 7 2 a m2=u2"},
        {REPLACEMENT_COPY, 0xb, 0, "m9=u9", "", RECORD_B},
        {REPLACEMENT_OTHER_CLUSTERS, 0xb, 0x100, "m2=u2", RECORD_B, RECORD_B},
        {REPLACEMENT_OTHER_CLUSTERS, 0xb, 0x100, "m2=u2", RECORD_C, RECORD_B},
        {REPLACEMENT_OTHER_CLUSTERS, 0xf, 5, "m2=u2", "", RECORD_B},
        {REPLACEMENT_OTHER_MACHINES, 0xa, 5, "m2=u", "", RECORD_B},
        {REPLACEMENT_OTHER_MACHINES, 0xa, 5, "m1=u2", "", RECORD_B},
        {REPLACEMENT_RETIRED_RESPONDER, 0xa, 5, "m2=u2", "", RECORD_B, true, true},
        {REPLACEMENT_RETIRED_RESPONDER, 0xa, 5, "m2=u2", "", RECORD_B, true, false, true},
        {REPLACEMENT_STOP, 0xa, 5, "m2=u2", "", RECORD_B, false, false, true},
        {REPLACEMENT_NO_DATA_YET, 0xa, 0, "m2=u2", "", RECORD_B},
        {REPLACEMENT_NOT_BELOW, 0xa, 0x100, "m2=u2", "", RECORD_B},
        {REPLACEMENT_CREATED_LATER, 0xa, 5, "m2=u2", "a 0 51 7 0 ", RECORD_B},
        {REPLACEMENT_ALREADY_STOPPED, 0xa, 5, "m2=u2", RECORD_B, RECORD_B},
        {REPLACEMENT_ALREADY_STOPPED, 0xa, 5, "m2=u2", RECORD_C, RECORD_B},
        {REPLACEMENT_STOP, 0xa, 0xff, "m2=u2", "", RECORD_B},
        {REPLACEMENT_STOP, 0xa, 5, "m2=u2", "", RECORD_B, true, false},
        {REPLACEMENT_STOP, 0xa, 5, "m2=u2", "", RECORD_B, false, true},
        {REPLACEMENT_STOP, 0xa, 5, "m2=u2", "a 0 4f 7 0 ", RECORD_B},
        {REPLACEMENT_STOP, 0xa, 5, "m2=u2", RECORD_B, RECORD_C},
        {REPLACEMENT_STOP, 0xb, 0x100, "m2=u2", "b 100 fff 7 0 ", RECORD_C}, /* a clock was ahead */
    };
    unsigned reached = 0;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct replacement_record own, offered;
        (void)replacement_decode(slice_cstr(cases[i].own), &own);
        (void)replacement_decode(slice_cstr(cases[i].offered), &offered);
        const struct replacement_facts f = {.cluster_id = cases[i].cluster_id,
                                            .machine = cases[i].machine,
                                            .has_data = cases[i].revision > 0,
                                            .revision = cases[i].revision,
                                            .own = &own,
                                            .offered = &offered,
                                            .is_coordinator_removed = cases[i].is_removed,
                                            .is_responder_a_member = !cases[i].is_no_member,
                                            .is_listed_by_responder = !cases[i].is_unlisted};
        if (replacement_decide(&f) != cases[i].row) {
            fail_msg("case %zu gives row %d", i, replacement_decide(&f));
        }
        reached |= 1U << cases[i].row;
    }
    assert_int_equal(reached, (2U << REPLACEMENT_STOP) - 1);
}

static void records_merge_and_stay_bounded(void **state)
{
    (void)state;
    struct replacement_record r, other;
    struct buf text = BUF_INIT;
    assert_true(replacement_decode(SLICE_LIT("d 300 1 7 1 a m2=u2,m3=u3"), &r));
    assert_true(replacement_decode(SLICE_LIT(RECORD_C), &other));
    replacement_merge(&r, &other);
    replacement_encode(&r, &text);
    assert_string_equal(buf_cstr(&text), "d 300 61 7 3 a c b m2=u2,m3=u3,m1=u1");
    for (unsigned i = 0; i < 2000; i++) {
        char machine[32];
        (void)snprintf(machine, sizeof(machine), "m%u=url", i);
        replacement_add_cluster(&r, UINT64_MAX - i);
        replacement_add_machine(&r, slice_cstr(machine));
    }
    buf_clear(&text);
    replacement_encode(&r, &text);
    assert_true(replacement_decode(buf_slice(&text), &other));
    assert_memory_equal(&r, &other, sizeof(r));
    buf_deinit(&text);
}

/* Timeline 2 was restored at time 100, when timeline 1 had revision 10. It ends at time 500. */
static void latest_is_ambiguous_only_after_late_writes(void **state)
{
    (void)state;
    static const struct {
        int64_t old_revision, old_end_s;
        int64_t third_begin_s; /* of a new timeline of the old cluster; 0: none */
        uint32_t chosen;       /* 0: there is no default */
        bool is_sole;
    } cases[] = {{10, 90, 0, 2, true},   {10, 300, 0, 2, true}, {11, 300, 0, 2, false},
                 {11, 495, 0, 0},        {10, 600, 0, 0},       {10, 90, 300, 2, false},
                 {10, 90, 600, 3, false}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct backup_timeline_info all[] = {
            {{1, 0xa}, cases[i].old_revision, cases[i].old_end_s},
            {{2, 0xb},
             2 * BACKUP_BUMP_STEP,
             500,
             {.parent = {1, 0xa},
              .start_revision = 2 * BACKUP_BUMP_STEP,
              .time_s = 100,
              .parent_end_revision = 10,
              .parent_end_s = 90},
             true},
            {{3, 0xa},
             20,
             cases[i].third_begin_s + 50,
             {.parent = {1, 0xa}, .time_s = cases[i].third_begin_s, .is_same_cluster = true},
             true}};
        size_t count = cases[i].third_begin_s != 0 ? 3 : 2, at = 0;
        struct buf error = BUF_INIT;
        int err = backup_timeline_choose(all, count, 0, &at, &error);
        assert_int_equal(err == 0, error.len == 0);
        assert_int_equal(err == 0 ? at + 1 : 0, cases[i].chosen);
        assert_int_equal(err == 0 &&
                             backup_timeline_check_sole_history(all, count, at, &error) == 0,
                         cases[i].is_sole);
        buf_deinit(&error);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_row_is_reached),
        cmocka_unit_test(records_merge_and_stay_bounded),
        cmocka_unit_test(latest_is_ambiguous_only_after_late_writes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
