/* SPDX-License-Identifier: Apache-2.0
 *
 * The first revision and the IDs of a restored cluster: reservations under repository faults, and
 * the detection of a recovery point that was restored before.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "backup/recovery/restored_cluster.h"
#include "backup/recovery/fetch_internal.h"
#include "base/err.h"
#include "base/prng.h"
#include "sim/bucket.h"

#define G INT64_C(1000000000)
#define MEMBERS "m0=http://m0:2380,m1=http://m1:2380,m2=http://m2:2380"

enum { MACHINES = 3, SEEDS = 200, STEPS = 12 };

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

static void earlier_restore_of_a_point_is_found(void **state)
{
    (void)state;
    static const struct {
        const char *what;
        int64_t revision, time_s;
        bool is_latest, has_origin;
        uint32_t abandoned;
        bool is_found;
    } rows[] = {
        {"the same point", 90, 40, false, true, 0, true},
        {"another point", 80, 30, false, true, 0, false},
        {"latest, with an upload that arrived after the restore", 100, 50, true, true, 0, true},
        {"latest of a timeline that outlived a drill", 100, 900, true, true, 0, false},
        {"the origin is missing", 80, 30, false, false, 0, true},
        {"an older timeline is abandoned", 90, 40, false, true, 1, true},
        {"the timeline is abandoned", 90, 40, false, true, 2, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct backup_timeline_info ends[] = {
            {.timeline = {1, 7}, .revision = 100, .time_s = 50},
            {.timeline = {2, 8},
             .revision = 2 * G,
             .time_s = 200,
             .origin = {.parent = {1, 7}, .revision = 90},
             .has_origin = rows[i].has_origin},
        };
        const struct backup_point p = {.revision = rows[i].revision, .time_s = rows[i].time_s};
        const struct backup_timeline_info *e =
            backup_restored_find_existing(ends, 2, 0, &p, rows[i].is_latest, rows[i].abandoned);
        if (e != (rows[i].is_found ? &ends[1] : NULL)) {
            fail_msg("%s", rows[i].what);
        }
    }
}

/* ---- reservations ---- */

struct fixture {
    struct env *env;
    struct sim_bucket *bucket;
    struct backup_fetch fetch;
    struct backup_reservation reservation; /* of the last restore */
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

static int restore(struct fixture *b, unsigned machine, int64_t revision, int64_t start)
{
    static const char *const names[MACHINES] = {"m0", "m1", "m2"};
    const struct backup_point point = {.revision = revision, .last_record = revision};
    const struct backup_restored_spec spec = {{1, 7}, &point, SLICE_LIT(MEMBERS), names[machine]};
    struct backup_restored_cluster cluster = {0};
    struct buf error = BUF_INIT;
    int err = backup_restored_init(&spec, start, &cluster, &error);
    if (err == 0) {
        b->reservation = (struct backup_reservation){.start_revision = start,
                                                     .cluster_id = cluster.cluster.cluster_id,
                                                     .member = spec.name,
                                                     .attempt = ++b->attempts};
        err = backup_reservation_claim(&b->fetch, &b->reservation, &error);
    }
    backup_restored_deinit(&cluster);
    buf_deinit(&error);
    return err;
}

static void machines_share_a_reservation_and_restores_do_not(void **state)
{
    (void)state;
    struct fixture b;
    fixture_open(&b, 1);
    assert_int_equal(restore(&b, 0, 100, 2 * G), 0);
    assert_int_equal(restore(&b, 1, 100, 2 * G), 0);
    backup_reservation_release(&b.fetch, &b.reservation); /* its disk was full */
    assert_int_equal(restore(&b, 1, 100, 2 * G), 0);
    assert_int_equal(restore(&b, 1, 100, 2 * G), ERR_LOCKED); /* a second restore */
    assert_int_equal(restore(&b, 2, 90, 2 * G), ERR_EXISTS);  /* another point */
    assert_int_equal(restore(&b, 2, 90, 4 * G), 0);
    assert_int_equal(restore(&b, 2, 90, backup_restored_start_revision(NULL, 0, BACKUP_REV_MAX)),
                     ERR_CORRUPT);
    fixture_close(&b);
}

/* Lost responses, late writes and incomplete listings never hand out a member or revision twice. */
static void reservations_are_unique_under_repository_faults(void **state)
{
    (void)state;
    static const struct sim_bucket_faults bad = {
        .rejected = 50, .lost = 100, .late = 100, .late_ms = 60000, .list_lag_ms = 600000};
    unsigned successes = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct backup_reservation done[STEPS];
        size_t count = 0;
        struct prng prng;
        struct fixture b;
        prng_init(&prng, seed);
        fixture_open(&b, seed);
        sim_bucket_faults_set(b.bucket, &bad);
        for (unsigned step = 0; step < STEPS; step++) {
            unsigned machine = (unsigned)prng_below(&prng, MACHINES);
            int64_t start = 2 * G * (1 + (int64_t)prng_below(&prng, 3));
            if (restore(&b, machine, prng_chance(&prng, 1, 4) ? 90 : 100, start) != 0) {
                continue;
            }
            for (size_t i = 0; i < count; i++) {
                bool is_same_cluster = done[i].cluster_id == b.reservation.cluster_id;
                assert_true(is_same_cluster ==
                            (done[i].start_revision == b.reservation.start_revision));
                assert_false(is_same_cluster && strcmp(done[i].member, b.reservation.member) == 0);
            }
            done[count++] = b.reservation;
            successes++;
        }
        fixture_close(&b);
    }
    assert_true(successes > SEEDS * MACHINES);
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
    assert_int_equal(backup_reservation_highest(&b.fetch, NULL, &highest, &error), 0);
    b.fetch.call.timeout_ms = 1000;
    assert_int_equal(backup_reservation_highest(&b.fetch, NULL, &highest, &error), ERR_NET);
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
        cmocka_unit_test(earlier_restore_of_a_point_is_found),
        cmocka_unit_test(machines_share_a_reservation_and_restores_do_not),
        cmocka_unit_test(reservations_are_unique_under_repository_faults),
        cmocka_unit_test(listings_use_the_timeout_of_the_fetch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
