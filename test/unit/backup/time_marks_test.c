/* SPDX-License-Identifier: Apache-2.0
 *
 * Table-driven tests of time marks, which resolve a time to a revision.
 *
 * "10-20@105 100=10 103=20" is a segment of the revisions (10, 20] with second 105 in its name and
 * two marks. "/3" after a mark is its auth version.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "backup/repository/time_marks.h"
#include "base/err.h"

enum { OBJECTS_MAX = 8, REJECTED = 0 };

static const struct row {
    const char *what;
    const char *objects[OBJECTS_MAX];
    int64_t time_s;
    int64_t revision;
    bool has_other_timelines;
    bool has_clock_skew;
} rows[] = {
    {"on a mark", {"10-20@104 100=10 101=12 102=15 103=20"}, 102, 15},
    {"before the first", {"10-20@104 100=10 103=20"}, 99, REJECTED},
    {"at the end", {"10-20@104 100=10 103=20"}, 104, 20},
    {"after the end", {"10-20@104 100=10 103=20"}, 105, REJECTED},
    {"a forged mark of revision 0", {"10-20@104 100=0 101=12 103=20"}, 100, REJECTED},
    {"idle", {"10-10@900 100=10 900=10"}, 500, 10},
    {"a user changed while no marks were taken", {"10-10@900 100=10/1 900=10/3"}, 500, REJECTED},
    {"marks are missing", {"10-20@200 100=10 200=20"}, 150, REJECTED},
    {"within the precision", {"10-20@200 100=10 200=20"}, 102, 10},
    {"down, without writes", {"5-10@100 100=10", "10-20@900 899=10 900=20"}, 500, 10},
    {"down or a jump, and other timelines",
     {"5-10@100 100=10", "10-10@900 899=10 900=10"},
     110,
     REJECTED,
     true},
    {"a restart, and other timelines",
     {"5-10@100 100=10", "10-10@130 129=10 130=10"},
     110,
     10,
     true},
    {"idle, and other timelines", {"10-10@900 100=10 900=10"}, 500, 10, true},
    {"idle by a wrong clock, and other timelines",
     {"10-10@900 100=10 900=10"},
     500,
     REJECTED,
     true,
     true},
    {"down, with writes", {"5-10@100 100=10", "10-20@900 899=12 900=20"}, 500, REJECTED},
    {"a paused uploader",
     {"5-10@100 100=10", "10-10@125 100=10", "10-20@112 100=10 110=15 111=20",
      "20-20@124 111=20 124=20"},
     115,
     20},
    {"a clock was ahead, then writes",
     {"5-10@100 100=10", "10-10@7305 7304=10 7305=10", "10-20@112 110=10 111=20",
      "20-30@116 111=20 115=30", "30-40@120 115=30 116=31 119=40", "40-40@132 119=40 132=40"},
     116,
     31},
    {"a clock was ahead, and the time is after the end",
     {"5-10@100 100=10", "10-10@7305 7304=10 7305=10", "10-20@112 110=10 111=20"},
     500,
     REJECTED},
    {"two states claim one time",
     {"5-10@102 100=5 101=10", "10-20@160 159=10 160=20", "20-30@102 100=25 101=30"},
     100,
     REJECTED},
    {"a clock was behind while the cluster was down",
     {"5-10@100 100=10", "10-20@204 200=10 203=20", "20-30@152 150=25 151=30",
      "30-30@220 210=30 220=30"},
     150,
     REJECTED},
    {"one start with a clock that was behind",
     {"5-10@5004 5000=5 5004=10", "10-20@5008 5004=10 5005=12 5006=14 5008=20",
      "20-30@5012 5008=20 5012=30", "30-40@1420 1418=30 1420=40", "40-50@5030 5028=40 5030=50"},
     5005,
     12},
    {"a clock that was ahead does not claim a time after the end",
     {"5-10@100 100=10", "10-12@162 160=10 161=11 162=12", "12-20@112 110=12 111=20",
      "20-30@116 111=20 115=30"},
     161,
     REJECTED},
};

static void object_parse(const char *text, struct backup_segment *log, struct backup_header *head)
{
    char *at;
    *log = (struct backup_segment){.from = strtoll(text, &at, 10)};
    log->to = strtoll(at + 1, &at, 10);
    log->time_s = strtoll(at + 1, &at, 10);
    for (head->mark_count = 0; *at != '\0'; head->mark_count++) {
        head->marks[head->mark_count].time_s = strtoll(at, &at, 10);
        head->marks[head->mark_count].revision = strtoll(at + 1, &at, 10);
        head->marks[head->mark_count].auth_version = *at == '/' ? strtoull(at + 1, &at, 10) : 0;
    }
}

static void times_resolve_or_are_rejected(void **state)
{
    (void)state;
    static struct backup_header head;
    for (const struct row *r = rows; r < rows + ARRAY_LEN(rows); r++) {
        struct backup_segment logs[OBJECTS_MAX];
        struct backup_list list = {.segments = logs};
        struct backup_time_search search = {.time_s = r->time_s,
                                            .has_other_timelines = r->has_other_timelines};
        struct backup_located_mark found;
        struct buf error = BUF_INIT;
        head.has_clock_skew = r->has_clock_skew;
        for (; r->objects[list.segment_count] != NULL; list.segment_count++) {
            object_parse(r->objects[list.segment_count], &logs[list.segment_count], &head);
        }
        for (size_t i = 0; i < list.segment_count; i++) {
            object_parse(r->objects[i], &logs[i], &head);
            if (backup_time_is_near(&list, i, r->time_s)) {
                backup_time_search_add(&search, &logs[i], &head);
            }
        }
        int err = backup_time_search_finish(&search, &list, &found, &error);
        if ((err == 0 ? found.mark.revision : REJECTED) != r->revision) {
            fail_msg("%s: %d %s", r->what, err == 0 ? (int)found.mark.revision : 0,
                     buf_cstr(&error));
        }
        assert_true(err != 0 || found.mark.revision > 0);
        assert_true(err == 0 || strstr(buf_cstr(&error), "revision") != NULL);
        buf_deinit(&error);
    }
}

/* After a long outage the marks do not fit into one segment. None may be lost at a boundary. */
static void a_backlog_is_split_without_losing_marks(void **state)
{
    (void)state;
    enum { SECONDS = 3000 };
    static struct backup_header head;
    struct backup_mark_history history = {0};
    uint64_t sent_ms = 1000;
    int64_t next_s = 1;
    for (int64_t s = 1; s <= SECONDS; s++) {
        backup_marks_add(&history, (struct backup_sample){(uint64_t)s * 1000, 10 * s, 1});
    }
    for (head.from = 10; head.from < 10 * SECONDS;) {
        int64_t newest = 10 * SECONDS;
        sent_ms = backup_marks_fill(&history, sent_ms, 0, &newest, &head);
        assert_int_equal(head.marks[0].time_s, next_s);
        next_s = head.marks[head.mark_count - 1].time_s;
        assert_int_equal(next_s - head.marks[0].time_s + 1, head.mark_count);
        assert_int_equal(newest, 10 * next_s);
        head.from = newest;
    }
    for (int64_t s = 1; s <= 2 * BACKUP_MARK_HISTORY_MAX; s++) {
        backup_marks_add(&history,
                         (struct backup_sample){(uint64_t)(SECONDS + s) * 1000, 99999 + s, 1});
        assert_true(history.count <= BACKUP_MARK_HISTORY_MAX);
    }
    backup_marks_deinit(&history);
}

static void a_takeover_after_a_jump_ahead_repeats_no_old_marks(void **state)
{
    (void)state;
    const uint64_t hour_ms = 3600 * 1000;
    struct backup_mark_history h = {0};
    for (uint64_t hour = 1; hour <= 6; hour++) {
        backup_marks_add(&h, (struct backup_sample){hour * hour_ms, (int64_t)hour});
    }
    assert_int_equal(backup_marks_resume_ms(&h, 4 * hour_ms, 5), 4 * hour_ms);
    assert_int_equal(backup_marks_resume_ms(&h, hour_ms, 5), 5 * hour_ms);
    backup_marks_deinit(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_takeover_after_a_jump_ahead_repeats_no_old_marks),
        cmocka_unit_test(times_resolve_or_are_rejected),
        cmocka_unit_test(a_backlog_is_split_without_losing_marks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
