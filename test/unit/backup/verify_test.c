/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of backup verification, the quorum hash and the presence check, with a real member.
 *
 * Verification confirms that the backup matches the member regardless of compactions, and detects
 * corrupt objects and differing contents. The uploader replaces objects that are deleted from the
 * repository.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "backup/uploader/agent_internal.h"
#include "backup/reader/fetch.h"
#include "backup/reader/fetch_internal.h"
#include "backup/uploader/internal.h"
#include "base/err.h"
#include "base/prng.h"
#include "member_fixture.h"
#include "sim/world/bucket.h"

enum { INTERVAL_MS = 4000, IDLE_MS = 4 * INTERVAL_MS, NAMES_MAX = 256, PIECE_BYTES = 16384 };

struct world {
    struct prng prng;
    struct sim_disk *disk;
    struct sim_disk *restore_disk; /* recovery points are built here */
    struct member_fixture m;
    struct sim_bucket *bucket;
    struct backup_agent backup;
    struct objstore *reliable_store;
    struct backup_fetch fetch;
    bool is_stopped;
};

static void wait_run(void *arg)
{
    mf_wait_ms(&((struct world *)arg)->m, 1);
}

static void wait_stop(void *arg)
{
    (void)arg;
}

static struct world *world_open(uint64_t seed)
{
    struct world *w = mem_zalloc(sizeof(*w));
    prng_init(&w->prng, seed);
    w->disk = sim_disk_create();
    w->restore_disk = sim_disk_create();
    member_fixture_init(&w->m, sim_disk_env(w->disk));
    w->bucket = sim_bucket_create(sim_of(w->m.sim), seed);
    w->reliable_store = sim_bucket_open(w->bucket, w->m.sim, true);
    w->fetch = (struct backup_fetch){.disk = sim_disk_env(w->restore_disk),
                                     .store = w->reliable_store,
                                     .wait = {wait_run, wait_stop, NULL, w}};
    assert_int_equal(mf_start(&w->m), 0);
    struct objstore *store = sim_bucket_open(w->bucket, &w->m.env, false);
    w->backup.options.piece_bytes = PIECE_BYTES;
    w->backup.options.driver = w->m.driver;
    w->backup.options.interval_ms = INTERVAL_MS;
    backup_agent_init(&w->backup, store);
    backup_agent_start(&w->backup);
    return w;
}

static void on_stopped(void *arg)
{
    ((struct world *)arg)->is_stopped = true;
}

static bool is_stopped(void *arg)
{
    return ((struct world *)arg)->is_stopped;
}

static void world_close(struct world *w)
{
    backup_agent_prepare_stop(&w->backup);
    backup_agent_stop(&w->backup, on_stopped, w);
    assert_true(sim_run_until(sim_of(w->m.sim), is_stopped, w, 10000));
    backup_agent_deinit(&w->backup);
    assert_int_equal(mf_stop(&w->m), 0);
    backup_fetch_deinit(&w->fetch);
    objstore_close(w->reliable_store);
    sim_bucket_destroy(w->bucket);
    member_fixture_deinit(&w->m);
    sim_disk_destroy(w->disk);
    sim_disk_destroy(w->restore_disk);
    mem_free(w);
}

static void write_some(struct world *w, int count)
{
    char key[16];
    assert_int_equal(mf_put(&w->m, "k0", "x"), 0);
    for (int i = 0; i < count; i++) {
        (void)snprintf(key, sizeof(key), "k%d", 1 + (int)prng_below(&w->prng, 8));
        if (prng_below(&w->prng, 3) > 0) {
            assert_int_equal(mf_put(&w->m, key, "value"), 0);
        } else {
            assert_int_equal(mf_delete(&w->m, key), 0);
        }
    }
}

static void compact_some(struct world *w)
{
    struct buf all = BUF_INIT;
    int64_t rev;
    assert_int_equal(mf_dump(&w->m, &all, &rev), 0);
    buf_deinit(&all);
    (void)!mf_compact(&w->m, rev - (int64_t)prng_below(&w->prng, 10), true);
}

static struct backup_timeline timeline_of(struct world *w)
{
    return (struct backup_timeline){1, core_cluster_id(driver_core(w->m.driver))};
}

static int verify(struct world *w, struct backup_verify_result *out, struct buf *error)
{
    return backup_verify(&w->fetch, timeline_of(w), "trial", out, error);
}

static void assert_verified(struct world *w)
{
    struct backup_verify_result v;
    struct buf error = BUF_INIT;
    int err = verify(w, &v, &error);
    if (err != 0 || v.outcome != BACKUP_EQUAL) {
        fail_msg("%s: %s", err_text(err), buf_cstr(&error));
    }
    assert_true(v.quorum_hash.revision > 0);
    buf_deinit(&error);
    assert_false(env_exists(w->fetch.disk, "trial"));
}

static void assert_differs(struct world *w, const char *want)
{
    struct backup_verify_result v;
    struct buf error = BUF_INIT;
    assert_int_equal(verify(w, &v, &error), 0);
    if (v.outcome != BACKUP_DIFFERS || strstr(buf_cstr(&error), want) == NULL) {
        fail_msg("%d %s", v.outcome, buf_cstr(&error));
    }
    buf_deinit(&error);
    assert_false(env_exists(w->fetch.disk, "trial"));
}

/* ---- object names in the repository ---- */

struct names {
    char *all[NAMES_MAX];
    size_t count;
};

static void on_listed(struct objstore_call *c)
{
    *(bool *)c->arg = true;
}

static void call_wait(struct world *w, const bool *is_done)
{
    while (!*is_done) {
        mf_wait_ms(&w->m, 1);
    }
}

static void names_list(struct world *w, const char *dir, struct names *out)
{
    bool is_done = false;
    struct objstore_call c = {.on_done = on_listed, .arg = &is_done};
    char timeline[BACKUP_NAME_BYTES];
    char prefix[BACKUP_NAME_BYTES + 8];
    struct backup_timeline timeline_id = timeline_of(w);
    backup_timeline_name(&timeline_id, timeline);
    (void)snprintf(prefix, sizeof(prefix), "%s/%s", timeline, dir);
    objstore_list(w->reliable_store, prefix, NULL, false, &c);
    call_wait(w, &is_done);
    assert_int_equal(c.err, 0);
    assert_true(c.count <= NAMES_MAX);
    for (out->count = 0; out->count < c.count; out->count++) {
        out->all[out->count] = mem_strdup(c.entries[out->count].name);
    }
    objstore_call_deinit(&c);
}

static void names_free(struct names *n)
{
    for (size_t i = 0; i < n->count; i++) {
        mem_free(n->all[i]);
    }
}

static void name_remove(struct world *w, const char *name)
{
    bool is_done = false;
    struct objstore_call c = {.on_done = on_listed, .arg = &is_done};
    objstore_remove(w->reliable_store, name, &c);
    call_wait(w, &is_done);
    assert_int_equal(c.err, 0);
    objstore_call_deinit(&c);
}

/* Returns true if both names are pieces of the same base backup. */
static bool is_same_base_backup(const char *a, const char *b)
{
    size_t dir_len = (size_t)(strrchr(a, '/') - a);
    return strncmp(a, b, dir_len) == 0;
}

/* ---- tests ---- */

static void quorum_hash_needs_a_majority_of_all_members(void **state)
{
    (void)state;
    const struct member_hash a = {.compact_rev = 3, .hash = 7};
    const struct member_hash other = {.compact_rev = 3, .hash = 8};
    const struct member_hash later = {.compact_rev = 4, .hash = 7};
    const struct {
        struct member_hash reported[5];
        size_t count, members;
        bool want;
    } rows[] = {
        {{a}, 1, 1, true},         {{a}, 1, 2, false},
        {{a, a}, 2, 3, true},      {{other, a, a}, 3, 3, true},
        {{a, other}, 2, 3, false}, {{a, later}, 2, 3, false},
        {{a, a}, 2, 4, false},     {{later, a, other, a, a}, 5, 5, true},
        {{{0}}, 0, 1, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct member_hash *got =
            member_hash_majority(rows[i].reported, rows[i].count, rows[i].members);
        assert_int_equal(got != NULL, rows[i].want);
        assert_true(got == NULL || (got->hash == a.hash && got->compact_rev == 3));
    }
}

static void two_verifications_can_publish_in_the_same_second(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    const struct backup_verify_result v = {.outcome = BACKUP_INTACT, .revision = 5};
    struct buf error = BUF_INIT;
    for (int i = 0; i < 4; i++) { /* the first lacks the repository's time */
        assert_int_equal(backup_verify_publish(&w->fetch, timeline_of(w), &v, 1000, &error), 0);
    }
    assert_int_equal(error.len, 0);
    buf_deinit(&error);
    world_close(w);
}

static void backup_matches_the_member_despite_compactions(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 16; seed++) {
        struct world *w = world_open(seed);
        for (int i = 0; i < 4; i++) {
            write_some(w, 10);
            if (prng_below(&w->prng, 2) == 0) {
                compact_some(w);
            }
            mf_wait_ms(&w->m, prng_below(&w->prng, 3000));
        }
        mf_wait_ms(&w->m, 2 * IDLE_MS);
        assert_verified(w);
        write_some(w, 10); /* newer than the quorum hash */
        compact_some(w);
        mf_wait_ms(&w->m, IDLE_MS);
        assert_verified(w);
        backup_uploader_force_base(w->backup.uploader);
        compact_some(w);
        mf_wait_ms(&w->m, IDLE_MS);
        assert_verified(w);
        world_close(w);
    }
}

/* HashKV has special cases for a store without live keys and for the compacted revision. */
static void a_compacted_store_without_keys_is_verified(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    struct backup_uploader_position position;
    assert_int_equal(mf_put(&w->m, "k1", "x"), 0);
    assert_int_equal(mf_delete(&w->m, "k1"), 0);
    mf_wait_ms(&w->m, IDLE_MS);
    assert_int_equal(mf_compact(&w->m, 3, true), 0);
    backup_uploader_force_base(w->backup.uploader);
    mf_wait_ms(&w->m, IDLE_MS);
    assert_true(backup_uploader_get_position(w->backup.uploader, &position));
    assert_verified(w);
    world_close(w);
}

static bool confirm_a_wrong_hash(void *arg, int64_t revision)
{
    const struct backup_agent *b = arg;
    backup_uploader_hash_done(b->uploader, &(struct backup_quorum_hash){revision, -1, 7});
    return true;
}

static bool confirm_nothing(void *arg, int64_t revision)
{
    (void)revision;
    backup_uploader_hash_done(((struct backup_agent *)arg)->uploader, NULL);
    return true;
}

static void no_piece_is_uploaded_without_a_majority(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    struct backup_uploader_stats st;
    struct names bases;
    w->backup.uploader->options.source.compare_hash = confirm_nothing;
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * BACKUP_PROBE_PERIOD_MS);
    names_list(w, "image", &bases);
    assert_int_equal(bases.count, 0);
    assert_int_equal(w->backup.monitor.probe.timeline_count, 0);
    backup_uploader_stats(w->backup.uploader, &st);
    assert_true(!st.has_point && strstr(st.base_error, "no majority") != NULL);
    world_close(w);
}

static void hash_mismatch_is_detected(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    assert_verified(w);
    /* The second base backup is verified, although the first one has a hash too. */
    w->backup.uploader->options.source.compare_hash = confirm_a_wrong_hash;
    backup_uploader_force_base(w->backup.uploader);
    mf_wait_ms(&w->m, IDLE_MS);
    assert_differs(w, "a majority of the members had");
    world_close(w);
}

static void corrupt_segment_is_detected(void **state)
{
    (void)state;
    struct world *w = world_open(2);
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    const struct sim_bucket_faults corrupting = {.corrupted = 1000};
    backup_monitor_stop(&w->backup.monitor); /* it would start a new base backup */
    sim_bucket_faults_set(w->bucket, &corrupting);
    write_some(w, 10);
    mf_wait_ms(&w->m, IDLE_MS);
    assert_differs(w, "/log/");
    world_close(w);
}

/* Removes a segment in the middle of the change log, and then the only base backup. */
static void missing_object_is_reported(void **state)
{
    (void)state;
    struct world *w = world_open(5);
    struct names logs;
    struct names bases;
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    for (int i = 0; i < 4; i++) {
        write_some(w, 3);
        mf_wait_ms(&w->m, IDLE_MS);
    }
    names_list(w, "log", &logs);
    size_t i = logs.count - 2;
    struct backup_timeline timeline;
    struct backup_segment log = {0};
    while (i > 0 && backup_segment_parse(logs.all[i], &timeline, &log) && log.from == log.to) {
        i--; /* skip segments without writes */
    }
    name_remove(w, logs.all[i]);
    assert_differs(w, "the change log has a gap");
    names_list(w, "image", &bases);
    name_remove(w, bases.all[0]);
    struct backup_verify_result v;
    struct buf error = BUF_INIT;
    assert_int_equal(verify(w, &v, &error), ERR_NOT_FOUND);
    buf_deinit(&error);
    names_free(&logs);
    names_free(&bases);
    world_close(w);
}

static int restore_latest(struct world *w, struct backup_point *out, struct buf *error)
{
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    int err = backup_fetch_point(&w->fetch, timeline_of(w), latest, "point", out, error);
    assert_int_equal(env_exists(w->fetch.disk, "point"), err == 0);
    if (err == 0) {
        assert_int_equal(w->fetch.disk->ops->unlink(w->fetch.disk, "point"), 0);
    }
    return err;
}

/* The newest base backup is corrupt. The previous one plus more of the change log yields the same
 * recovery point. */
static void restore_skips_a_corrupt_base_backup(void **state)
{
    (void)state;
    struct world *w = world_open(6);
    const struct sim_bucket_faults corrupting = {.corrupted = 1000};
    struct backup_point p;
    struct backup_uploader_position claim;
    struct buf error = BUF_INIT;
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    backup_uploader_force_base(w->backup.uploader);
    sim_bucket_faults_set(w->bucket, &corrupting);
    mf_wait_ms(&w->m, 1500); /* no writes, so only the base backup is uploaded */
    sim_bucket_faults_set(w->bucket, &(struct sim_bucket_faults){0});
    write_some(w, 3);
    mf_wait_ms(&w->m, IDLE_MS);
    struct names bases;
    names_list(w, "image", &bases);
    assert_false(is_same_base_backup(bases.all[0], bases.all[bases.count - 1]));
    names_free(&bases);
    w->fetch.is_verifying = true;
    assert_int_not_equal(restore_latest(w, &p, &error), 0);
    w->fetch.is_verifying = false;
    buf_clear(&error);
    if (restore_latest(w, &p, &error) != 0) {
        fail_msg("%s", buf_cstr(&error));
    }
    assert_true(backup_uploader_get_position(w->backup.uploader, &claim) &&
                p.revision == claim.revision);
    buf_deinit(&error);
    world_close(w);
}

static void verification_result_with_a_future_time_is_ignored(void **state)
{
    (void)state;
    struct world *w = world_open(9);
    const struct backup_timeline timeline = timeline_of(w);
    char name[BACKUP_NAME_BYTES];
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    int64_t now_s = sim_bucket_now_ms(w->bucket) / 1000;
    const struct backup_verify_record results[] = {{2, now_s + 7200, BACKUP_EQUAL},
                                                   {3, now_s, BACKUP_DIFFERS}};
    for (size_t i = 0; i < ARRAY_LEN(results); i++) {
        backup_verify_record_name(&timeline, &results[i], name);
        sim_bucket_add_empty(w->bucket, name);
    }
    backup_monitor_refresh(&w->backup.monitor, true);
    mf_wait_ms(&w->m, 3000);
    assert_true(w->backup.monitor.presence_check.has_failed);
    world_close(w);
}

static void restore_retries_lost_responses(void **state)
{
    (void)state;
    struct world *w = world_open(8);
    const struct sim_bucket_faults bad = {.lost = 200, .latency_max_ms = 10};
    struct backup_point p;
    struct buf error = BUF_INIT;
    for (int i = 0; i < 10; i++) {
        write_some(w, 3);
        mf_wait_ms(&w->m, INTERVAL_MS);
    }
    struct objstore *reliable = w->fetch.store;
    w->fetch.store = sim_bucket_open(w->bucket, w->m.sim, false);
    sim_bucket_faults_set(w->bucket, &bad);
    while (restore_latest(w, &p, &error) != 0) { /* listings are not retried */
        assert_null(strstr(buf_cstr(&error), ".zst"));
        buf_clear(&error);
    }
    sim_bucket_faults_set(w->bucket, &(struct sim_bucket_faults){0});
    objstore_close(w->fetch.store);
    w->fetch.store = reliable;
    buf_deinit(&error);
    world_close(w);
}

static int report_1_mb_free(const char *path, uint64_t *out_bytes)
{
    (void)path;
    *out_bytes = 1000000;
    return 0;
}

static void restore_rejects_a_disk_that_is_too_small(void **state)
{
    (void)state;
    struct world *w = world_open(7);
    struct backup_point p;
    struct buf error = BUF_INIT;
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    w->fetch.disk_free = report_1_mb_free;
    assert_int_equal(restore_latest(w, &p, &error), ERR_NO_SPACE);
    assert_non_null(strstr(buf_cstr(&error), "has 1 MB free"));
    w->fetch.disk_free = NULL;
    buf_clear(&error);
    assert_int_equal(restore_latest(w, &p, &error), 0);
    buf_deinit(&error);
    world_close(w);
}

static void deleted_objects_trigger_a_new_base_backup(void **state)
{
    (void)state;
    static const char *const dirs[] = {"image", "log"};
    for (size_t i = 0; i < ARRAY_LEN(dirs); i++) {
        struct world *w = world_open(3 + i);
        struct names before;
        struct names after;
        struct names left;
        write_some(w, 10);
        mf_wait_ms(&w->m, 2 * IDLE_MS);
        write_some(w, 10);
        mf_wait_ms(&w->m, 2 * PRESENCE_CHECK_SETTLE_MS); /* the presence check has run and passed */
        names_list(w, "image", &before);
        assert_true(is_same_base_backup(before.all[0], before.all[before.count - 1]));
        names_list(w, dirs[i], &left);
        for (size_t n = 0; n < left.count; n++) {
            name_remove(w, left.all[n]);
        }
        mf_wait_ms(&w->m, PRESENCE_CHECK_PERIOD_MS + 2 * PRESENCE_CHECK_SETTLE_MS);
        names_list(w, "image", &after);
        assert_true(after.count > 0);
        assert_false(is_same_base_backup(after.all[after.count - 1], before.all[0]));
        struct backup_point p;
        struct buf error = BUF_INIT;
        write_some(w, 3);
        mf_wait_ms(&w->m, IDLE_MS);
        assert_int_equal(restore_latest(w, &p, &error), 0);
        struct backup_uploader_position claim;
        assert_true(backup_uploader_get_position(w->backup.uploader, &claim) &&
                    p.revision == claim.revision);
        names_free(&before);
        names_free(&after);
        names_free(&left);
        world_close(w);
    }
}

static bool is_reported_unrestorable(struct world *w)
{
    static struct backup_agent_status status;
    assert_true(backup_agent_evaluate(&w->backup, &status));
    return backup_status_has_finding(&status.status, BACKUP_CAUSE_UNRESTORABLE);
}

/* A new base backup cannot close a gap above the cluster's revision, so the finding stays. */
static void the_status_reports_a_gap_in_the_log(void **state)
{
    (void)state;
    struct world *w = world_open(3);
    struct backup_uploader_position at;
    char name[BACKUP_NAME_BYTES];
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * PRESENCE_CHECK_SETTLE_MS);
    assert_false(is_reported_unrestorable(w));
    assert_true(backup_uploader_get_position(w->backup.uploader, &at));
    const struct backup_segment far = {.from = at.revision + 999, .to = at.revision + 1000};
    backup_segment_name(&at.timeline, &far, name);
    sim_bucket_add_empty(w->bucket, name);
    mf_wait_ms(&w->m, PRESENCE_CHECK_PERIOD_MS + 2 * PRESENCE_CHECK_SETTLE_MS);
    assert_true(is_reported_unrestorable(w));
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quorum_hash_needs_a_majority_of_all_members),
        cmocka_unit_test(two_verifications_can_publish_in_the_same_second),
        cmocka_unit_test(backup_matches_the_member_despite_compactions),
        cmocka_unit_test(a_compacted_store_without_keys_is_verified),
        cmocka_unit_test(no_piece_is_uploaded_without_a_majority),
        cmocka_unit_test(hash_mismatch_is_detected),
        cmocka_unit_test(corrupt_segment_is_detected),
        cmocka_unit_test(missing_object_is_reported),
        cmocka_unit_test(restore_skips_a_corrupt_base_backup),
        cmocka_unit_test(verification_result_with_a_future_time_is_ignored),
        cmocka_unit_test(restore_retries_lost_responses),
        cmocka_unit_test(restore_rejects_a_disk_that_is_too_small),
        cmocka_unit_test(deleted_objects_trigger_a_new_base_backup),
        cmocka_unit_test(the_status_reports_a_gap_in_the_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
