/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the auto-compaction schedule in simulated time, compared with a direct model of etcd's
 * periodic compactor.
 */
#include "service/compaction_schedule.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MINUTE_MS UINT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define NS(ms) ((int64_t)(ms)*1000000)

enum { SAMPLES_MAX = 4096, ROUNDS = 2000 };

/* One revision per second. */
static int64_t rev_at(uint64_t now_ms)
{
    return (int64_t)(now_ms / 1000) + 1;
}

static void first_compaction_waits_one_period(void **state)
{
    (void)state;
    struct compaction_schedule r;
    uint64_t now = 5000;
    int64_t to = 0, first = rev_at(now);
    compaction_schedule_init(&r, SERVICE_COMPACT_PERIODIC, NS(HOUR_MS), now);
    for (int i = 0; i < 9; i++) {
        uint64_t wait = compaction_schedule_wait(&r, rev_at(now));
        assert_int_equal(wait, 6 * MINUTE_MS);
        now += wait;
        assert_false(compaction_schedule_is_due(&r, now, rev_at(now), true, &to));
    }
    now += compaction_schedule_wait(&r, rev_at(now));
    assert_true(compaction_schedule_is_due(&r, now, rev_at(now), true, &to));
    assert_int_equal(to, first);
    compaction_schedule_deinit(&r);
}

/* etcd's algorithm: it keeps a list of sampled revisions and compacts to the one from a period
 * ago. */
struct model {
    int64_t samples[SAMPLES_MAX];
    size_t count;
    uint64_t last_ms;
    int64_t last_rev;
    bool is_first;
};

static bool model_due(struct model *m, uint64_t period, uint64_t now, int64_t *to)
{
    uint64_t interval = period > HOUR_MS ? HOUR_MS : period;
    size_t kept = (size_t)(period / (interval / 10)) + 1;
    *to = m->samples[m->count > kept ? m->count - kept : 0];
    if (now - m->last_ms < (m->is_first ? period : interval) || *to == m->last_rev) {
        return false;
    }
    m->is_first = false;
    return true;
}

static void compare_with_model(uint64_t period, unsigned fail_each, unsigned follow_each)
{
    static struct model m;
    struct compaction_schedule r;
    uint64_t now = 1000;
    unsigned attempts = 0;
    m = (struct model){.last_ms = now, .is_first = true};
    compaction_schedule_init(&r, SERVICE_COMPACT_PERIODIC, NS(period), now);
    for (unsigned i = 1; i <= ROUNDS; i++) {
        int64_t to = 0, want = 0;
        m.samples[m.count++] = rev_at(now);
        now += compaction_schedule_wait(&r, rev_at(now));
        bool is_leader = follow_each == 0 || i % follow_each != 0;
        bool is_due = compaction_schedule_is_due(&r, now, rev_at(now), is_leader, &to);
        assert_int_equal(is_due, is_leader && model_due(&m, period, now, &want));
        if (!is_due) {
            continue;
        }
        assert_int_equal(to, want);
        now += 7; /* the duration of the compaction */
        if (fail_each == 0 || ++attempts % fail_each != 0) {
            compaction_schedule_done(&r, now, to);
            m.last_ms = now;
            m.last_rev = to;
        }
    }
    compaction_schedule_deinit(&r);
}

static void periodic_mode_matches_etcd(void **state)
{
    (void)state;
    static const uint64_t periods[] = {100,         5000,         59 * MINUTE_MS, HOUR_MS,
                                       2 * HOUR_MS, 24 * HOUR_MS, 150 * HOUR_MS};
    for (size_t i = 0; i < sizeof(periods) / sizeof(*periods); i++) {
        compare_with_model(periods[i], 0, 0);
        compare_with_model(periods[i], 3, 0);
        compare_with_model(periods[i], 0, 4);
        compare_with_model(periods[i], 2, 3);
    }
}

/* A retention of 24 h compacts once per hour. The target is one sample older than 24 h, because the
 * newest sample is taken 6 minutes before the check. */
static void long_periods_compact_hourly(void **state)
{
    (void)state;
    struct compaction_schedule r;
    uint64_t now = 0, last = 0;
    int64_t to;
    compaction_schedule_init(&r, SERVICE_COMPACT_PERIODIC, NS(24 * HOUR_MS), now);
    for (unsigned i = 0; i < 24 * 10 * 5; i++) {
        now += compaction_schedule_wait(&r, rev_at(now));
        if (compaction_schedule_is_due(&r, now, rev_at(now), true, &to)) {
            uint64_t more = last == 0 ? 0 : 6 * MINUTE_MS;
            assert_int_equal(to, rev_at(now - 24 * HOUR_MS - more));
            assert_true(last == 0 ? now == 24 * HOUR_MS : now - last == HOUR_MS);
            compaction_schedule_done(&r, now, to);
            last = now;
        }
    }
    assert_int_not_equal(last, 0);
    compaction_schedule_deinit(&r);
}

static void idle_store_is_compacted_once(void **state)
{
    (void)state;
    struct compaction_schedule r;
    uint64_t now = 0;
    unsigned count = 0;
    int64_t to;
    compaction_schedule_init(&r, SERVICE_COMPACT_PERIODIC, NS(5000), now);
    for (unsigned i = 0; i < 100; i++) {
        now += compaction_schedule_wait(&r, 9);
        if (compaction_schedule_is_due(&r, now, 9, true, &to)) {
            compaction_schedule_done(&r, now, to);
            count++;
        }
    }
    assert_int_equal(count, 1);
    compaction_schedule_deinit(&r);
}

/* A period below the timer resolution becomes ten intervals of 1 ms, which avoids a division by
 * zero. */
static void tiny_period_is_rounded_up(void **state)
{
    (void)state;
    struct compaction_schedule r;
    compaction_schedule_init(&r, SERVICE_COMPACT_PERIODIC, 1, 0);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(compaction_schedule_wait(&r, i), 1);
    }
    compaction_schedule_deinit(&r);
}

static void revision_mode_keeps_the_last_revisions(void **state)
{
    (void)state;
    struct compaction_schedule r;
    int64_t to = 0;
    compaction_schedule_init(&r, SERVICE_COMPACT_REVISION, 1000, 0);
    assert_int_equal(compaction_schedule_wait(&r, 5), 5 * MINUTE_MS);
    assert_false(compaction_schedule_is_due(&r, 5 * MINUTE_MS, 1000, true, &to));
    assert_false(compaction_schedule_is_due(&r, 5 * MINUTE_MS, 1500, false, &to));
    assert_true(compaction_schedule_is_due(&r, 5 * MINUTE_MS, 1500, true, &to));
    assert_int_equal(to, 500);
    /* retries a failure */
    assert_true(compaction_schedule_is_due(&r, 10 * MINUTE_MS, 1500, true, &to));
    compaction_schedule_done(&r, 10 * MINUTE_MS, to);
    assert_false(compaction_schedule_is_due(&r, 15 * MINUTE_MS, 1500, true, &to));
    assert_true(compaction_schedule_is_due(&r, 15 * MINUTE_MS, 1501, true, &to));
    assert_int_equal(to, 501);
    compaction_schedule_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(first_compaction_waits_one_period),
        cmocka_unit_test(periodic_mode_matches_etcd),
        cmocka_unit_test(long_periods_compact_hourly),
        cmocka_unit_test(idle_store_is_compacted_once),
        cmocka_unit_test(tiny_period_is_rounded_up),
        cmocka_unit_test(revision_mode_keeps_the_last_revisions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
