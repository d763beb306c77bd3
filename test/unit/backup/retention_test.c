/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the retention policy: parsing, 500 days of base backups, and clock jumps.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/repository/retention.h"
#include "base/err.h"
#include "base/prng.h"

enum { DAY_S = 24 * 3600, YEAR_DAYS = 500 };
static const int64_t noon_s = INT64_C(1766232000); /* 2025-12-20 12:00, a Saturday */
static const struct backup_timeline timeline_name = {1, 7};

static void policy_is_parsed(void **state)
{
    static const struct {
        const char *text;
        struct backup_retention want;
    } good[] = {
        {"7d,30d,12w,12m", {7 * DAY_S, 30, 12, 12}},
        {"1d", {DAY_S, 0, 0, 0}},
        {"3d,12m", {3 * DAY_S, 0, 0, 12}},
        {"all", {0, 0, 0, 0}},
    };
    static const char *const bad[] = {"",       "0d",     "7",      "7d,",       "7w",
                                      "d",      "7d 30d", "-7d",    "7d,12m,1w", "7d,1d,1d",
                                      "7d,,1w", "7days",  "999999d"};
    (void)state;
    struct backup_retention k;
    struct buf error = BUF_INIT;
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        assert_int_equal(backup_retention_parse(good[i].text, &k, &error), 0);
        assert_int_equal(k.points_s, good[i].want.points_s);
        assert_int_equal(k.days, good[i].want.days);
        assert_int_equal(k.weeks, good[i].want.weeks);
        assert_int_equal(k.months, good[i].want.months);
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        if (backup_retention_parse(bad[i], &k, &error) != ERR_INVALID) {
            fail_msg("%s", bad[i]);
        }
    }
    buf_deinit(&error);
}

static void base_add(struct backup_list *l, int64_t rev, int64_t time_s, uint32_t pieces,
                     uint32_t of)
{
    for (uint32_t p = 1; p <= pieces; p++) {
        char name[BACKUP_NAME_BYTES];
        const struct backup_base i = {rev, time_s, 9, p, of};
        backup_base_name(&timeline_name, &i, name);
        assert_int_equal(backup_list_add(l, name, 1), 0);
    }
}

/* An older timeline ends with its fourth base backup, and its child is two days old. */
static void apply(const struct backup_retention *k, const struct backup_list *l, int64_t now_s,
                  bool is_newest, bool *out_expired, int64_t *out_log_to)
{
    const struct backup_age child = {.time_s = now_s - 2 * DAY_S, .age_s = 2 * DAY_S};
    struct backup_expiry e;
    backup_retention_apply(k, l, now_s, is_newest ? NULL : &child, child.time_s, &e);
    memcpy(out_expired, e.bases, l->base_count);
    *out_log_to = e.log_to;
    backup_expiry_deinit(&e);
}

/* The member and the repository share a clock that is wrong from day 200 to day 219. */
static void a_shared_wrong_clock_neither_hastens_nor_stops_retention(void **state)
{
    static const int64_t errors_days[] = {730, -730, 100, -100};
    const struct backup_retention k = {7 * DAY_S, 30, 12, 12};
    (void)state;
    for (size_t e = 0; e < ARRAY_LEN(errors_days); e++) {
        struct backup_list l;
        backup_list_init(&l, timeline_name);
        for (int64_t day = 1; day <= 270; day++) {
            bool expired[YEAR_DAYS];
            int64_t log_to;
            int64_t now_s = noon_s + (day + (day >= 200 && day < 220 ? errors_days[e] : 0)) * DAY_S;
            base_add(&l, day, now_s, 1, 1);
            apply(&k, &l, now_s, true, expired, &log_to);
            assert_true(day < 9 || (log_to >= day - 8 && log_to <= day - 7));
            for (size_t i = l.base_count; i-- > 0;) {
                if (expired[i]) {
                    assert_true(l.bases[i].name.revision <= day - 30);
                    backup_list_replace_base(&l, i, NULL, 0);
                }
            }
            assert_true(l.bases[0].name.revision <= 11); /* the end of the first month */
        }
        assert_in_range(l.base_count, 40, 55);
        backup_list_deinit(&l);
    }
}

/* Makes one base backup per day for 500 days and checks which remain, by age in days. */
static void daily_weekly_and_monthly_backups_are_kept(void **state)
{
    (void)state;
    struct backup_list l;
    struct backup_retention k;
    struct buf error = BUF_INIT;
    bool expired[YEAR_DAYS];
    int64_t log_to;
    assert_int_equal(backup_retention_parse("7d,30d,12w,12m", &k, &error), 0);
    backup_list_init(&l, timeline_name);
    for (int i = 0; i < YEAR_DAYS; i++) {
        base_add(&l, i + 1, noon_s - (int64_t)(YEAR_DAYS - 1 - i) * DAY_S, 2, 2);
    }
    apply(&k, &l, noon_s, true, expired, &log_to);
    /* 7 days old; its change log covers the window */
    assert_int_equal(log_to, YEAR_DAYS - 7);
    size_t left = 0;
    for (int i = 0; i < YEAR_DAYS; i++) {
        int age = YEAR_DAYS - 1 - i;
        left += expired[i] ? 0 : 1;
        assert_true(age >= 30 || !expired[i]);
        assert_true(age < 12 * 31 || expired[i]);
        if (age >= 30 && age < 84) { /* Sundays and the last day of a month */
            char text[BACKUP_TIME_BYTES];
            backup_time_compact(l.bases[i].name.time_s + DAY_S, text);
            assert_true(expired[i] == (age % 7 != 6 && memcmp(text + 6, "01", 2) != 0));
        }
    }
    assert_in_range(left, 30 + 7 + 9, 30 + 8 + 13);
    /* A window of 0 keeps everything. */
    k.points_s = 0;
    apply(&k, &l, noon_s, true, expired, &log_to);
    assert_int_equal(log_to, 0);
    assert_null(memchr(expired, true, sizeof(expired)));
    backup_list_deinit(&l);
    buf_deinit(&error);
}

static void incomplete_base_backups_do_not_count(void **state)
{
    (void)state;
    const struct backup_retention k = {DAY_S, 0, 0, 0};
    struct backup_list l;
    bool expired[5];
    int64_t log_to;
    backup_list_init(&l, timeline_name);
    base_add(&l, 10, noon_s - 5 * DAY_S, 1, 3); /* abandoned */
    base_add(&l, 20, noon_s - 4 * DAY_S, 3, 3);
    base_add(&l, 30, noon_s - 3 * DAY_S, 2, 3);
    base_add(&l, 40, noon_s - 2 * DAY_S, 3, 3);
    base_add(&l, 50, noon_s, 1, 3); /* may still be uploading */
    apply(&k, &l, noon_s, true, expired, &log_to);
    /* keeps the two newest complete */
    const bool want[] = {true, false, true, false, false};
    assert_memory_equal(expired, want, sizeof(want));
    assert_int_equal(log_to, 20);
    /* In an older timeline, even the two newest complete base backups expire. */
    apply(&k, &l, noon_s, false, expired, &log_to);
    const bool ended[] = {true, true, true, true, false};
    assert_memory_equal(expired, ended, sizeof(ended));
    assert_true(log_to == INT64_MAX);
    backup_list_deinit(&l);
}

/* Invariant I1 holds for arbitrary timestamps: the two newest complete base backups are kept. */
static void two_newest_survive_any_clock(void **state)
{
    (void)state;
    struct prng p;
    prng_init(&p, 3);
    for (int round = 0; round < 5000; round++) {
        const struct backup_retention k = {(int64_t)(1 + prng_below(&p, 9)) * DAY_S,
                                           (uint32_t)prng_below(&p, 3), (uint32_t)prng_below(&p, 3),
                                           (uint32_t)prng_below(&p, 3)};
        struct backup_list l;
        bool expired[8];
        int64_t log_to;
        size_t complete = 0;
        backup_list_init(&l, timeline_name);
        for (int i = 0; i < 8; i++) {
            base_add(&l, i + 1, (int64_t)prng_below(&p, 400) * DAY_S, 1,
                     prng_below(&p, 4) == 0 ? 2 : 1);
        }
        apply(&k, &l, (int64_t)prng_below(&p, 4000) * DAY_S, true, expired, &log_to);
        for (size_t i = l.base_count; i > 0 && complete < 2; i--) {
            if (l.bases[i - 1].name.piece == l.bases[i - 1].name.piece_count) {
                complete++;
                assert_false(expired[i - 1]);
                assert_true(log_to <= l.bases[i - 1].name.revision);
            }
        }
        backup_list_deinit(&l);
    }
}

static void corrected_jumps_do_not_use_up_periods(void **state)
{
    (void)state;
    const struct backup_retention k = {.points_s = 7 * DAY_S, .weeks = 12};
    struct backup_list l;
    bool expired[YEAR_DAYS];
    int64_t log_to;
    backup_list_init(&l, timeline_name);
    for (int64_t day = 1; day <= 60; day++) {
        base_add(&l, day, noon_s + (day + (day % 10 == 0 ? 730 : 0)) * DAY_S, 1, 1);
    }
    apply(&k, &l, l.bases[l.base_count - 1].name.time_s, true, expired, &log_to);
    assert_non_null(memchr(expired, false, 7)); /* one of the first week stays */
    backup_list_deinit(&l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(corrected_jumps_do_not_use_up_periods),
        cmocka_unit_test(policy_is_parsed),
        cmocka_unit_test(daily_weekly_and_monthly_backups_are_kept),
        cmocka_unit_test(incomplete_base_backups_do_not_count),
        cmocka_unit_test(a_shared_wrong_clock_neither_hastens_nor_stops_retention),
        cmocka_unit_test(two_newest_survive_any_clock),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
