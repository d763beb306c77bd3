/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that a listing has everything that its target needs, and little else. Each timeline has
 * more than a page of segments per day.
 */
#include "backup/repository/lister.h"
#include "sim/world/bucket.h"
#include "test/unit/objstore/bed.h"

enum { DAYS = 12, PER_DAY = 1440, STEP_S = BACKUP_DAY_S / PER_DAY, PIECES = 3 };
#define START_S INT64_C(1766232000)

static const struct backup_timeline timeline = {1, 7};
static struct bed *bed;
static struct sim_bucket *bucket;
static struct backup_lister lister;

static int setup(void **state)
{
    (void)state;
    bed = bed_create();
    bucket = sim_bucket_create(sim_of(bed->env), 7);
    bed->store = sim_bucket_open(bucket, bed->env, true);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    backup_lister_deinit(&lister);
    bed_destroy(bed);
    sim_bucket_destroy(bucket);
    return 0;
}

static void base_add(int64_t revision, int64_t time_s, uint32_t pieces)
{
    char name[BACKUP_NAME_BYTES];
    for (uint32_t i = 1; i <= pieces; i++) {
        backup_base_name(&timeline, &(struct backup_base){revision, time_s, 1, i, PIECES}, name);
        sim_bucket_add_empty(bucket, name);
    }
}

/* Each segment has `writes` revisions. On the days 4 and 5, the clock is wrong by error_s. */
static void history_add(int64_t writes, int64_t error_s)
{
    char name[BACKUP_NAME_BYTES];
    for (int64_t i = 0; i < DAYS * PER_DAY; i++) {
        int64_t day = i / PER_DAY;
        int64_t time_s = START_S + i * STEP_S + (day == 4 || day == 5 ? error_s : 0);
        const struct backup_segment segment = {1 + (i + 1) * writes, 1 + i * writes, time_s + 1};
        base_add(segment.from, time_s, i % PER_DAY == 0 ? PIECES : 0);
        backup_segment_name(&timeline, &segment, name);
        sim_bucket_add_empty(bucket, name);
    }
}

static void on_done(struct backup_lister *l)
{
    *(bool *)l->arg = true;
}

static const struct backup_list *list(enum backup_target_kind kind, int64_t at)
{
    static bool is_done;
    is_done = false;
    backup_lister_deinit(&lister);
    lister = (struct backup_lister){.store = bed->store,
                                    .timeline = timeline,
                                    .target = {kind, at},
                                    .on_done = on_done,
                                    .arg = &is_done};
    backup_lister_start(&lister);
    sim_advance_ms(sim_of(bed->env), 1000);
    assert_true(is_done);
    assert_int_equal(lister.call.err, 0);
    return &lister.list;
}

static size_t count_at(const struct backup_list *l, int64_t time_s)
{
    size_t count = 0;
    for (size_t i = 0; i < l->segment_count; i++) {
        count += l->segments[i].time_s == time_s ? 1 : 0;
    }
    return count;
}

static void a_revision_lists_one_interval_and_all_records(void **state)
{
    (void)state;
    char name[BACKUP_NAME_BYTES];
    history_add(1, 0);
    base_add(3 * PER_DAY + 10, START_S + 3 * BACKUP_DAY_S + 10 * STEP_S, PIECES - 1);
    backup_distrust_name(&(struct backup_distrust){timeline, 5, 1, 2, START_S}, name);
    sim_bucket_add_empty(bucket, name);
    for (int64_t revision = 1; revision <= DAYS * PER_DAY; revision += PER_DAY / 4) {
        struct backup_plan plan;
        struct buf error = BUF_INIT;
        const struct backup_list *l = list(BACKUP_TO_REVISION, revision);
        assert_int_equal(backup_plan_make(l, lister.target, &plan, &error), 0);
        assert_int_equal(plan.base.revision, (revision - 1) / PER_DAY * PER_DAY + 1);
        assert_int_equal(plan.base.piece_count, PIECES);
        assert_in_range(l->segment_count, 1, PER_DAY + LIMIT_OBJECT_NAMES);
        assert_int_equal(l->distrust_count, 1);
        backup_plan_deinit(&plan);
    }
}

/* A time that the wrong clock has repeated must be found twice, or the restore could be late. */
static void a_time_lists_every_segment_that_claims_it(void **state)
{
    static const int64_t errors_h[] = {0, 5, -5, 72, -72, 17520, -17520};
    for (size_t e = 0; e < ARRAY_LEN(errors_h); e++) {
        history_add(1, errors_h[e] * 3600);
        for (int64_t hour = 0; hour < DAYS * 24; hour += 7) {
            int64_t time_s = START_S + hour * 3600 + 1;
            int64_t other = hour - errors_h[e];
            size_t claims =
                (hour < 96 || hour >= 144 ? 1U : 0U) + (other >= 96 && other < 144 ? 1U : 0U);
            const struct backup_list *l = list(BACKUP_TO_TIME, time_s);
            assert_int_equal(count_at(l, time_s), claims);
            assert_true(errors_h[e] != 0 || l->segment_count <= 4 * PER_DAY);
        }
        assert_int_equal(teardown(state), 0);
        assert_int_equal(setup(state), 0);
    }
}

static void an_idle_cluster_is_listed_by_time_unless_its_clock_went_backward(void **state)
{
    (void)state;
    char name[BACKUP_NAME_BYTES];
    int64_t time_s = START_S + 5 * BACKUP_DAY_S / 2 + 1;
    history_add(0, 0);
    assert_int_equal(list(BACKUP_LATEST, 0)->segment_count, PER_DAY + 3600 / STEP_S);
    assert_int_equal(count_at(list(BACKUP_TO_TIME, time_s), time_s), 1);
    assert_true(lister.list.segment_count <= 3 * PER_DAY);
    backup_unordered_name(&timeline, 1, name);
    sim_bucket_add_empty(bucket, name);
    assert_int_equal(list(BACKUP_LATEST, 0)->segment_count, DAYS * PER_DAY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_revision_lists_one_interval_and_all_records, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_time_lists_every_segment_that_claims_it, setup, teardown),
        cmocka_unit_test_setup_teardown(
            an_idle_cluster_is_listed_by_time_unless_its_clock_went_backward, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
