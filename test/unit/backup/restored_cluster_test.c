/* SPDX-License-Identifier: Apache-2.0
 *
 * The first revision of a restored cluster, and its reservation under repository faults.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "backup/reader/restored_cluster.h"
#include "backup/reader/fetch_internal.h"
#include "base/err.h"
#include "sim/world/bucket.h"

#define G INT64_C(1000000000)

enum { SEEDS = 200, STEPS = 12 };

static void first_revision_exceeds_all_timelines(void **state)
{
    (void)state;
    const struct backup_timeline_info ends[] = {
        {.timeline = {1, 7}, .revision = 100},
        {.timeline = {2, 8},
         .origin = {.start_revision = 2 * G},
         .has_origin = true}, /* no base backup yet */
    };
    assert_int_equal(backup_restored_start_revision(ends, 1, 0), 2 * G);
    assert_int_equal(backup_restored_start_revision(ends, 1, 2 * G), 4 * G);
    assert_int_equal(backup_restored_start_revision(ends, 2, 0), 4 * G);
    assert_int_equal(backup_restored_start_revision(ends, 2, 6 * G), 8 * G);
}

/* ---- reservations ---- */

struct fixture {
    struct env *env;
    struct sim_bucket *bucket;
    struct backup_fetch fetch;
    uint64_t attempts;
};

static void wait_run(void *arg)
{
    sim_advance_ms(sim_of(arg), 500);
}

static void wait_stop(void *arg)
{
    (void)arg;
}

static void fixture_open(struct fixture *b, uint64_t seed)
{
    *b = (struct fixture){.env = sim_env_create(seed)};
    b->bucket = sim_bucket_create(sim_of(b->env), seed);
    b->fetch = (struct backup_fetch){.store = sim_bucket_open(b->bucket, b->env, false),
                                     .wait = {wait_run, wait_stop, NULL, b->env}};
}

static void fixture_close(struct fixture *b)
{
    objstore_close(b->fetch.store);
    sim_bucket_destroy(b->bucket);
    sim_env_destroy(b->env);
}

/* Returns the start revision that a new restore has reserved, or 0. */
static int64_t reserve(struct fixture *b)
{
    struct buf error = BUF_INIT;
    int64_t revision = 0;
    int err = backup_reservation_highest(&b->fetch, &revision, &error);
    revision = backup_restored_start_revision(NULL, 0, revision);
    if (err == 0) {
        err = backup_reservation_claim(&b->fetch, revision, ++b->attempts, &error);
    }
    assert_true((err == 0) == (error.len == 0));
    buf_deinit(&error);
    return err == 0 ? revision : 0;
}

static void a_revision_belongs_to_one_cluster(void **state)
{
    (void)state;
    const struct backup_point point = {.last_record = 100};
    struct buf error = BUF_INIT;
    struct fixture b;
    uint64_t bump;
    fixture_open(&b, 1);
    assert_int_equal(reserve(&b), 2 * G);
    assert_int_equal(backup_reservation_claim(&b.fetch, 2 * G, 1, &error), 0);
    assert_int_equal(backup_reservation_claim(&b.fetch, 2 * G, 2, &error), ERR_EXISTS);
    sim_bucket_add_empty(b.bucket, "restore-0000000006000000000-08a9a207b54f3c13"); /* of 0.4.0 */
    assert_int_equal(reserve(&b), 8 * G);
    assert_int_equal(backup_restored_bump(&point, 2 * G, &bump, &error), 0);
    assert_int_equal(bump, 2 * G - 100);
    assert_int_equal(backup_restored_bump(&point, 100, &bump, &error), ERR_CORRUPT);
    assert_int_equal(backup_restored_bump(&point, BACKUP_REV_MAX, &bump, &error), ERR_CORRUPT);
    buf_deinit(&error);
    fixture_close(&b);
}

/* Lost responses, late writes and incomplete listings never hand out a revision twice. */
static void reservations_are_unique_under_repository_faults(void **state)
{
    (void)state;
    static const struct sim_bucket_faults bad = {
        .rejected = 50, .lost = 100, .late = 100, .late_ms = 60000, .list_lag_ms = 600000};
    unsigned successes = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        int64_t last = 0;
        struct fixture b;
        fixture_open(&b, seed);
        sim_bucket_faults_set(b.bucket, &bad);
        for (unsigned step = 0; step < STEPS; step++) {
            int64_t revision = reserve(&b);
            if (revision != 0) {
                assert_true(revision > last);
                last = revision;
                successes++;
            }
            sim_advance_ms(sim_of(b.env), bad.list_lag_ms / 3);
        }
        fixture_close(&b);
    }
    assert_true(successes > SEEDS * 2);
}

/* The repository responds within the default timeout, but not within the caller's. */
static void listings_use_the_timeout_of_the_fetch(void **state)
{
    (void)state;
    static const struct sim_bucket_faults slow = {.latency_min_ms = 2000, .latency_max_ms = 2000};
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    struct backup_timeline_info *timelines;
    struct backup_list list;
    struct buf error = BUF_INIT;
    struct fixture b;
    size_t count;
    int64_t highest;
    fixture_open(&b, 1);
    sim_bucket_faults_set(b.bucket, &slow);
    assert_int_equal(backup_reservation_highest(&b.fetch, &highest, &error), 0);
    b.fetch.call.timeout_ms = 1000;
    assert_int_equal(backup_reservation_highest(&b.fetch, &highest, &error), ERR_NET);
    assert_int_equal(backup_fetch_timelines(&b.fetch, &timelines, &count, &error), ERR_NET);
    assert_int_equal(
        backup_fetch_list(&b.fetch, (struct backup_timeline){1, 7}, latest, &list, &error),
        ERR_NET);
    buf_deinit(&error);
    fixture_close(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(first_revision_exceeds_all_timelines),
        cmocka_unit_test(a_revision_belongs_to_one_cluster),
        cmocka_unit_test(reservations_are_unique_under_repository_faults),
        cmocka_unit_test(listings_use_the_timeout_of_the_fetch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
