/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the uploader with a real member and a faulty repository.
 *
 * The member writes, compacts, defragments and restarts. Every recovery point in the repository
 * must equal the member's state at that revision, and the newest one must be recent while the
 * repository is healthy.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "backup/reader/fetch.h"
#include "backup/uploader/internal.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "base/prng.h"
#include "member_fixture.h"
#include "core/components.h"
#include "env/data_dir.h"
#include "schema/schema.h"
#include "backup/uploader/agent_internal.h"
#include "backup/reader/fetch_internal.h"
#include "bolt/whole_file.h"
#include "sim/world/bucket.h"

enum { KEYS = 9, STATES_MAX = 4096, INTERVAL_MS = 4000, POINTS = 10 };
enum { PIECE_BYTES = 4096, STEP_MS = 100 };

struct world {
    struct prng prng;
    struct sim_disk *disk;
    struct member_fixture m;
    struct sim_bucket *bucket;
    struct backup_agent backup;
    bool is_stopped;
    struct buf states[STATES_MAX]; /* by revision: "key=value\n" */
    int64_t rev;
    struct objstore *reliable_store;
    bool never_restarts; /* the member is never restarted */
    bool has_compacted;
    bool copies; /* base backups are uploaded from a copy of the database file */
    int64_t base_age_s;
    uint32_t piece_bytes;
    struct backup_retention retention;
    size_t points;
    size_t gaps;
};

static uint64_t random_below(struct world *w, uint64_t n)
{
    return prng_below(&w->prng, n);
}

/* ---- the member ---- */

static void backup_begin(struct world *w)
{
    w->backup = (struct backup_agent){0};
    struct objstore *store = sim_bucket_open(w->bucket, &w->m.env, false);
    w->backup.options.base_age_s = w->base_age_s;
    w->backup.options.retention = w->retention;
    w->backup.options.piece_bytes = w->piece_bytes;
    w->backup.options.driver = w->m.driver;
    w->backup.options.interval_ms = INTERVAL_MS;
    backup_agent_init(&w->backup, store);
    w->backup.uploader->must_copy = w->copies;
    backup_agent_start(&w->backup);
}

static void on_stopped(void *arg)
{
    struct world *w = arg;
    w->is_stopped = true;
}

static bool is_stopped(void *arg)
{
    return ((struct world *)arg)->is_stopped;
}

/* The temporary copy exists only during an upload. */
static void check_no_copy(struct world *w)
{
    struct env_disk *disk = w->m.env.disk;
    char *path = env_path_join(driver_snap_dir(w->m.driver), UPLOADER_COPY_NAME);
    mf_wait_ms(&w->m, 100);
    assert_false(env_exists(disk, path));
    mem_free(path);
}

static void backup_end(struct world *w)
{
    struct backup_uploader_stats st;
    w->is_stopped = false;
    backup_agent_prepare_stop(&w->backup);
    backup_agent_stop(&w->backup, on_stopped, w);
    /* A hanging repository does not delay the shutdown. */
    assert_true(sim_run_until(sim_of(w->m.sim), is_stopped, w, 4000));
    backup_uploader_stats(w->backup.uploader, &st);
    w->gaps += st.gaps + (st.timeline_note[0] != '\0' ? 1 : 0);
    assert_true(!w->copies || w->backup.uploader->must_copy); /* no copy has failed */
    backup_agent_deinit(&w->backup);
    check_no_copy(w);
}

static void state_record(struct world *w)
{
    int64_t rev;
    struct buf now = BUF_INIT;
    assert_int_equal(mf_dump(&w->m, &now, &rev), 0);
    assert_true(rev < STATES_MAX);
    buf_deinit(&w->states[rev]);
    w->states[rev] = now;
    w->rev = rev;
}

static void write_random(struct world *w)
{
    char key[8];
    char value[16];
    (void)snprintf(key, sizeof(key), "k%llu", (unsigned long long)random_below(w, KEYS));
    (void)snprintf(value, sizeof(value), "%llu", (unsigned long long)random_below(w, 100000));
    assert_int_equal(random_below(w, 4) > 0 ? mf_put(&w->m, key, value) : mf_delete(&w->m, key), 0);
    state_record(w);
}

static void step(struct world *w)
{
    uint64_t what = random_below(w, 100);
    if (what < 75) {
        write_random(w);
    } else if (what < 90) {
        mf_wait_ms(&w->m, random_below(w, 6000));
    } else if (what < 97) {
        int64_t at = w->rev - (int64_t)random_below(w, 20);
        w->has_compacted = true;
        (void)!mf_compact(&w->m, at, random_below(w, 2) == 0);
    } else if (what < 98) {
        assert_int_equal(mf_defrag(&w->m), 0);
    } else if (!w->never_restarts) {
        backup_end(w);
        assert_int_equal(mf_stop(&w->m), 0);
        assert_int_equal(mf_start(&w->m), 0);
        backup_begin(w);
    }
}

/* ---- checking recovery points ---- */

static void wait_run(void *arg)
{
    struct world *w = arg;
    mf_wait_ms(&w->m, 1);
}

static void wait_stop(void *arg)
{
    (void)arg;
}

struct dump {
    struct buf values[KEYS];
};

static int on_record(void *arg, struct slice key, struct slice value)
{
    struct dump *d = arg;
    struct backend_rev rev;
    struct wire_kv kv;
    assert_int_equal(backend_rev_decode(key, &rev), 0);
    assert_int_equal(wire_kv_decode(value, &kv), 0);
    struct buf *b = &d->values[kv.key.data[1] - '0'];
    buf_clear(b);
    if (!rev.is_tombstone) {
        buf_append_slice(b, kv.key);
        buf_append_byte(b, '=');
        buf_append_slice(b, kv.value);
        buf_append_byte(b, '\n');
    }
    return 0;
}

static void check_file(struct world *w, struct env_disk *disk, int64_t rev)
{
    struct dump d = {0};
    struct buf all = BUF_INIT;
    struct bolt_db *db;
    struct bolt_tx *tx;
    const struct bolt_options bo = {.disk = disk, .path = "point", .read_only = true};
    assert_int_equal(bolt_db_open(&bo, &db), 0);
    assert_int_equal(bolt_tx_begin(db, false, &tx), 0);
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_KEY, on_record, &d), 0);
    for (int i = 0; i < KEYS; i++) {
        buf_append_slice(&all, buf_slice(&d.values[i]));
        buf_deinit(&d.values[i]);
    }
    if (!slice_equal(buf_slice(&all), buf_slice(&w->states[rev]))) {
        fail_msg("revision %lld:\n%s--- was:\n%s", (long long)rev, buf_cstr(&all),
                 buf_cstr(&w->states[rev]));
    }
    buf_deinit(&all);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
}

/* Returns false if the recovery point does not exist. Fails the test if its contents are wrong. */
static bool check_point(struct world *w, struct backup_fetch *f, struct backup_timeline timeline,
                        struct backup_target target, int64_t *out_rev)
{
    struct sim_disk *restore_disk = sim_disk_create();
    struct backup_point p;
    struct buf error = BUF_INIT;
    f->disk = sim_disk_env(restore_disk);
    int err = backup_fetch_point(f, timeline, target, "point", &p, &error);
    if (err == 0) {
        assert_true(target.kind != BACKUP_TO_REVISION || p.revision == target.at);
        check_file(w, f->disk, p.revision);
        *out_rev = p.revision;
        w->points++;
    } else if (err != ERR_NOT_FOUND) {
        fail_msg("%s", buf_cstr(&error));
    }
    buf_deinit(&error);
    sim_disk_destroy(restore_disk);
    return err == 0;
}

static void check_all(struct world *w)
{
    struct backup_fetch f = {.store = w->reliable_store, .wait = {wait_run, wait_stop, NULL, w}};
    struct backup_timeline_info *ends = NULL;
    size_t count = 0;
    struct buf error = BUF_INIT;
    int64_t got;
    assert_int_equal(backup_fetch_timelines(&f, &ends, &count, &error), 0);
    size_t newest;
    /* The timelines form one chain. A new one begins only if a compaction removed the proof of
     * continuity. */
    assert_int_equal(backup_timeline_choose(ends, count, 0, &newest, &error), 0);
    assert_true(count == 1 || (w->has_compacted && !w->never_restarts));
    bool has_newest = check_point(w, &f, ends[newest].timeline, (struct backup_target){0}, &got);
    assert_true(has_newest && got == w->rev);
    for (int i = 0; i < POINTS; i++) {
        struct backup_target t = {.kind = BACKUP_TO_REVISION,
                                  .at = 1 + (int64_t)random_below(w, (uint64_t)w->rev)};
        size_t at = newest;
        int err = backup_timeline_for_target(ends, count, t, &at, &error);
        if (err == 0) {
            (void)check_point(w, &f, ends[at].timeline, t, &got);
        } else {
            assert_int_equal(err, ERR_NOT_FOUND); /* between two timelines */
        }
    }
    mem_free(ends);
    buf_deinit(&error);
    backup_fetch_deinit(&f);
}

/* ---- tests ---- */

static struct world *world_open(uint64_t seed)
{
    struct world *w = mem_zalloc(sizeof(*w));
    w->copies = seed % 3 == 0;
    w->base_age_s = w->copies ? 60 : 0;
    prng_init(&w->prng, seed);
    w->disk = sim_disk_create();
    member_fixture_init(&w->m, sim_disk_env(w->disk));
    w->bucket = sim_bucket_create(sim_of(w->m.sim), seed);
    w->reliable_store = sim_bucket_open(w->bucket, w->m.sim, true);
    assert_int_equal(mf_start(&w->m), 0);
    w->rev = 1;
    backup_begin(w);
    return w;
}

static void world_close(struct world *w)
{
    assert_int_equal(mf_stop(&w->m), 0);
    objstore_close(w->reliable_store);
    sim_bucket_destroy(w->bucket);
    member_fixture_deinit(&w->m);
    sim_disk_destroy(w->disk);
    for (size_t i = 0; i < STATES_MAX; i++) {
        buf_deinit(&w->states[i]);
    }
    mem_free(w);
}

/* Waits for one upload interval, the database commit and the repository calls. */
static void settle(struct world *w, uint64_t more_ms)
{
    mf_wait_ms(&w->m, INTERVAL_MS + 1000 + more_ms);
}

static void points_are_exact_with_a_healthy_repository(void **state)
{
    (void)state;
    size_t points = 0;
    size_t gaps = 0;
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct world *w = world_open(seed);
        w->never_restarts = seed % 2 == 0;
        mf_wait_ms(&w->m, 5000);
        for (int i = 0; i < 250; i++) {
            step(w);
        }
        write_random(w);
        settle(w, 0);
        check_all(w);
        backup_end(w);
        points += w->points;
        gaps += w->gaps;
        /* Compactions wait for the upload while the repository is healthy. */
        assert_true(!w->never_restarts || w->gaps == 0);
        world_close(w);
    }
    print_message("%zu points, %zu gaps\n", points, gaps);
    assert_true(points > 100);
}

static void points_are_exact_with_a_faulty_repository(void **state)
{
    (void)state;
    const struct sim_bucket_faults bad = {.rejected = 60,
                                          .lost = 40,
                                          .late = 40,
                                          .late_ms = 60000,
                                          .latency_min_ms = 1,
                                          .latency_max_ms = 900,
                                          .list_lag_ms = 5000};
    size_t points = 0;
    size_t gaps = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world *w = world_open(seed);
        sim_bucket_faults_set(w->bucket, &bad);
        for (int i = 0; i < 250; i++) {
            step(w);
            if (random_below(w, 30) == 0) {
                sim_bucket_down_set(w->bucket, random_below(w, 2) == 0);
            }
        }
        sim_bucket_down_set(w->bucket, false);
        sim_bucket_faults_set(w->bucket, &(struct sim_bucket_faults){0});
        write_random(w);
        settle(w, 150000); /* a hung call, the backoff after it, and a base backup */
        check_all(w);
        backup_end(w);
        points += w->points;
        gaps += w->gaps;
        world_close(w);
    }
    print_message("%zu points, %zu gaps\n", points, gaps);
    assert_true(points > 40 && gaps > 10);
}

static void check_end(struct world *w, const struct backup_timeline_info *end, uint32_t number,
                      int64_t rev)
{
    assert_int_equal(end->timeline.number, number);
    assert_int_equal(end->revision, rev);
    assert_true(end->timeline.cluster_id == core_cluster_id(driver_core(w->m.driver)));
}

/* Rolls the disk back and makes `more` different writes, either fewer or more than the backup has.
 * Both timelines must remain restorable. */
static void check_rollback(uint64_t seed, int more)
{
    struct world *w = world_open(seed);
    struct backup_fetch f = {.store = w->reliable_store, .wait = {wait_run, wait_stop, NULL, w}};
    struct backup_timeline_info *ends = NULL;
    size_t count = 0;
    int64_t got;
    struct buf error = BUF_INIT;
    write_random(w);
    settle(w, 0);
    backup_end(w);
    assert_int_equal(mf_stop(&w->m), 0);
    struct sim_disk *old = sim_disk_clone(w->disk);
    assert_int_equal(mf_start(&w->m), 0);
    backup_begin(w);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(mf_put(&w->m, "k1", "new"), 0);
    }
    state_record(w);
    int64_t first = w->rev;
    settle(w, 0);
    backup_end(w);
    assert_int_equal(mf_stop(&w->m), 0);
    w->m.env.disk = sim_disk_env(old);
    assert_int_equal(mf_start(&w->m), 0);
    for (int i = 0; i < more; i++) {
        assert_int_equal(mf_put(&w->m, "k2", "other"), 0);
    }
    w->rev = STATES_MAX;
    state_record(w);
    backup_begin(w);
    settle(w, 5000);
    assert_int_equal(backup_fetch_timelines(&f, &ends, &count, &error), 0);
    assert_int_equal(count, 2);
    check_end(w, &ends[0], 1, first);
    check_end(w, &ends[1], 2, w->rev);
    assert_true(check_point(w, &f, ends[0].timeline, (struct backup_target){0}, &got));
    assert_true(check_point(w, &f, ends[1].timeline, (struct backup_target){0}, &got));
    mem_free(ends);
    backup_fetch_deinit(&f);
    backup_end(w);
    world_close(w);
    sim_disk_destroy(old);
}

/* The member stops while the last piece is in flight. The pruning that follows a base backup must
 * not start. */
static void stop_during_a_base_backup_starts_no_prune(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    const struct sim_bucket_faults slow = {.latency_min_ms = 300, .latency_max_ms = 300};
    write_random(w);
    settle(w, 0);
    sim_bucket_faults_set(w->bucket, &slow);
    w->retention = (struct backup_retention){.points_s = 1};
    w->base_age_s = 1;
    for (uint64_t i = 0; i < 40; i++) {
        backup_end(w);
        assert_false(w->backup.prune.is_busy);
        backup_begin(w);
        mf_wait_ms(&w->m, 5000 + 37 * i);
    }
    backup_end(w);
    world_close(w);
}

static void put_kilobytes(struct world *w, int count)
{
    char value[1000] = "";
    memset(value, 'v', sizeof(value) - 1);
    for (int i = 0; i < count; i++) {
        assert_int_equal(mf_put(&w->m, "k1", value), 0);
    }
}

/* Nothing is restorable before the first base backup completes, so its pieces are uploaded without
 * pauses. The statistics report the progress. */
static void first_base_backup_is_not_throttled(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    struct backup_uploader_stats st = {0};
    uint32_t pieces = 0;
    uint64_t steps = 0;
    backup_end(w); /* before the first upload */
    put_kilobytes(w, 400);
    state_record(w);
    w->piece_bytes = PIECE_BYTES;
    const struct sim_bucket_faults none = {.latency_min_ms = 1, .latency_max_ms = 20};
    sim_bucket_faults_set(w->bucket, &none);
    sim_worker_latency_set(w->m.sim, ENV_THREAD_WORKER, 20000000, 20000000); /* 20 ms per piece */
    backup_begin(w);
    while (st.bases == 0) {
        mf_wait_ms(&w->m, STEP_MS);
        backup_uploader_stats(w->backup.uploader, &st);
        assert_true(st.pieces <= st.pieces_total && (st.pieces_total == 0 || st.pieces >= pieces));
        pieces = st.pieces_total == 0 ? pieces : st.pieces;
        steps += st.pieces_total == 0 ? 0 : 1;
        assert_true(st.has_point == (st.bases > 0));
    }
    print_message("%u pieces, %llu ms\n", pieces, (unsigned long long)steps * STEP_MS);
    assert_true(pieces > 50 && steps * STEP_MS < (uint64_t)pieces * STEP_MS);
    assert_int_equal(st.pieces_total, 0);
    assert_true(st.point_s > 0); /* from the base backup; there is no segment yet */
    sim_worker_latency_set(w->m.sim, ENV_THREAD_WORKER, 0, 0);
    settle(w, 0);
    check_all(w);
    backup_end(w);
    world_close(w);
}

/* Each segment takes longer than the interval, so the next one is always due (R6). */
static void slow_segments_do_not_starve_a_base_backup(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    const struct sim_bucket_faults slow = {.latency_min_ms = INTERVAL_MS,
                                           .latency_max_ms = INTERVAL_MS};
    struct backup_uploader_stats st = {0};
    backup_end(w); /* before the first upload */
    w->piece_bytes = PIECE_BYTES;
    sim_bucket_faults_set(w->bucket, &slow);
    backup_begin(w);
    for (int i = 0; i < 1000 && !st.has_point; i++) {
        write_random(w);
        mf_wait_ms(&w->m, INTERVAL_MS / 4);
        backup_uploader_stats(w->backup.uploader, &st);
    }
    assert_true(st.has_point);
    settle(w, 10 * (uint64_t)INTERVAL_MS);
    check_all(w);
    backup_end(w);
    world_close(w);
}

static bool always(void *arg)
{
    (void)arg;
    return true;
}

/* Runs a base backup that takes longer than its timeout, while clients write `written_kb`. Returns
 * true if it was abandoned in favor of a copy. */
static bool long_base_backup_needs_copy(int written_kb, bool is_short_of_space)
{
    struct world *w = world_open(1);
    const struct sim_bucket_faults slow = {.latency_min_ms = INTERVAL_MS,
                                           .latency_max_ms = INTERVAL_MS};
    backup_end(w); /* before the first upload */
    put_kilobytes(w, 1000);
    w->piece_bytes = PIECE_BYTES;
    sim_bucket_faults_set(w->bucket, &slow);
    backup_begin(w);
    mf_wait_ms(&w->m, UPLOADER_BASE_TIMEOUT_MS / 2);
    assert_true(w->backup.uploader->base.is_open);
    if (is_short_of_space) {
        w->backup.uploader->options.source.is_short_of_space = always;
    }
    put_kilobytes(w, written_kb);
    mf_wait_ms(&w->m, UPLOADER_BASE_TIMEOUT_MS);
    assert_int_equal(w->backup.uploader->stats.bases, 0);
    bool must_copy = w->backup.uploader->must_copy;
    backup_end(w);
    world_close(w);
    return must_copy;
}

static void long_base_backup_is_abandoned_only_if_the_file_grows(void **state)
{
    (void)state;
    assert_false(long_base_backup_needs_copy(30, false));
    assert_true(long_base_backup_needs_copy(500, false));
    assert_true(long_base_backup_needs_copy(30, true));
}

/* The next uploader continues from the repository listing. */
static void takeover_needs_no_base_backup(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    write_random(w);
    settle(w, 0);
    uint64_t bases = 0;
    for (int i = 0; i < 6; i++) {
        struct backup_uploader_stats st;
        backup_uploader_stats(w->backup.uploader, &st);
        bases += st.bases;
        assert_true(st.has_point && st.revision == w->rev);
        backup_end(w);
        backup_begin(w);
        write_random(w);
        settle(w, 0);
    }
    assert_int_equal(bases, 1);
    check_all(w);
    backup_end(w);
    world_close(w);
}

/* A key is deleted and its tombstone is compacted before the next uploader starts. Continuing the
 * change log would resurrect the key. */
static void compacted_deletion_between_uploaders_starts_a_timeline(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    int64_t got;
    assert_int_equal(mf_put(&w->m, "k1", "alive"), 0);
    state_record(w);
    settle(w, 0);
    sim_bucket_down_set(w->bucket, true);
    assert_int_equal(mf_delete(&w->m, "k1"), 0);
    state_record(w);
    backup_end(w);
    assert_int_equal(mf_put(&w->m, "k2", "later"), 0);
    state_record(w);
    assert_int_equal(mf_compact(&w->m, w->rev, true), 0);
    sim_bucket_down_set(w->bucket, false);
    backup_begin(w);
    settle(w, 5000);
    struct backup_uploader_stats st;
    backup_uploader_stats(w->backup.uploader, &st);
    assert_non_null(strstr(st.timeline_note, "compaction"));
    struct backup_fetch f = {.store = w->reliable_store, .wait = {wait_run, wait_stop, NULL, w}};
    const struct backup_timeline timeline = {2, core_cluster_id(driver_core(w->m.driver))};
    assert_true(check_point(w, &f, timeline, (struct backup_target){0}, &got) && got == w->rev);
    /* There is no recovery point between the two timelines. */
    assert_false(
        check_point(w, &f, timeline, (struct backup_target){BACKUP_TO_REVISION, w->rev - 1}, &got));
    backup_fetch_deinit(&f);
    backup_end(w);
    world_close(w);
}

/* Writes incompressible values. */
static void fill(struct world *w, int count)
{
    char value[1000];
    for (int i = 0; i < count; i++) {
        for (size_t k = 0; k < sizeof(value) - 1; k++) {
            value[k] = (char)('!' + random_below(w, 90));
        }
        value[sizeof(value) - 1] = '\0';
        assert_int_equal(mf_put(&w->m, "k0", value), 0);
    }
    state_record(w);
}

static struct backup_uploader_stats stats_of(const struct world *w)
{
    struct backup_uploader_stats st;
    backup_uploader_stats(w->backup.uploader, &st);
    return st;
}

/* Flips one bit in each database page on disk. The page cache keeps the intact pages. */
static void bits_flip(struct world *w)
{
    struct buf file = BUF_INIT;
    char *path = env_path_join(driver_snap_dir(w->m.driver), "db");
    assert_int_equal(env_read_file(sim_disk_env(w->disk), path, SIZE_MAX, &file), 0);
    for (size_t at = 2 * BOLT_PAGE_SIZE_DEFAULT; at < file.len; at += BOLT_PAGE_SIZE_DEFAULT) {
        assert_int_equal(sim_disk_flip_bit(w->disk, path, (at + 100) * 8), 0);
    }
    buf_deinit(&file);
    mem_free(path);
}

static void scrub_all(struct world *w)
{
    struct bolt_scrub scrub;
    struct backend_view *view = backend_view_acquire(core_backend(driver_core(w->m.driver)));
    unsigned before = thread_role_set(THREAD_WORKER);
    bolt_scrub_init(&scrub);
    assert_int_equal(bolt_scrub_step(backend_view_tx(view), &scrub, UINT64_MAX), ERR_END);
    bolt_scrub_deinit(&scrub);
    (void)thread_role_set(before);
    backend_view_release(view);
}

/* The previous base backup may contain the corruption. */
static void repaired_corruption_triggers_a_base_backup(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    fill(w, 20);
    settle(w, 0);
    assert_int_equal(stats_of(w).bases, 1);
    bits_flip(w);
    settle(w, 20000);
    assert_int_equal(stats_of(w).bases, 1); /* not detected yet */
    scrub_all(w);
    assert_true(backend_corruption(core_backend(driver_core(w->m.driver))).detected > 0);
    settle(w, 20000);
    assert_int_equal(stats_of(w).bases, 2);
    settle(w, 20000);
    assert_int_equal(stats_of(w).bases, 2);
    check_all(w);
    backup_end(w);
    world_close(w);
}

/* A repository that is too small for another base backup may still hold months of change log. The
 * change log continues, and the base backup follows once there is space. */
static void change_log_continues_without_space_for_a_base_backup(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    fill(w, 300);
    settle(w, 10000);
    backup_end(w);
    w->piece_bytes = PIECE_BYTES;
    w->base_age_s = 60;
    struct sim_bucket_faults full = {.capacity_bytes = sim_bucket_bytes(w->bucket) + 120000};
    sim_bucket_faults_set(w->bucket, &full);
    backup_begin(w);
    for (int i = 0; i < 30; i++) {
        write_random(w);
        mf_wait_ms(&w->m, 20000);
        assert_int_equal(stats_of(w).revision, w->rev);
    }
    assert_int_equal(stats_of(w).bases, 0);
    assert_true(stats_of(w).failures > 0);
    /* the failed base backups were removed */
    assert_true(sim_bucket_bytes(w->bucket) < full.capacity_bytes - 40000);
    sim_bucket_faults_set(w->bucket, &(struct sim_bucket_faults){0});
    mf_wait_ms(&w->m, UPLOADER_NO_SPACE_MAX_MS + 60000);
    assert_true(stats_of(w).bases > 0);
    check_all(w);
    backup_end(w);
    world_close(w);
}

/* Pruning normally follows a base backup. If there is no space for one, pruning must come first. */
static void full_repository_is_pruned_first(void **state)
{
    (void)state;
    enum { WINDOW_S = 1200 }; /* all steps together stay within the clock tolerance */
    struct world *w = world_open(1);
    backup_end(w);
    fill(w, 100);
    w->retention = (struct backup_retention){.points_s = WINDOW_S};
    w->base_age_s = WINDOW_S / 6;
    backup_begin(w);
    int64_t clock_ms = 0;
    for (uint64_t bases = 1; bases <= 4; bases++) {
        write_random(w);
        settle(w, 10000);
        assert_int_equal(stats_of(w).bases, bases);
        clock_ms += WINDOW_S * 1000 / 5;
        sim_bucket_clock_set(w->bucket, clock_ms);
    }
    struct sim_bucket_faults full = {.capacity_bytes = sim_bucket_bytes(w->bucket) + 20000};
    sim_bucket_faults_set(w->bucket, &full);
    sim_bucket_clock_set(w->bucket, clock_ms + 2 * WINDOW_S * 1000);
    write_random(w);
    mf_wait_ms(&w->m, UPLOADER_NO_SPACE_MAX_MS + 60000);
    assert_true(stats_of(w).bases > 4);
    write_random(w);
    settle(w, 0);
    check_all(w);
    backup_end(w);
    world_close(w);
}

static int on_user(void *arg, struct slice name, struct slice user)
{
    (void)user;
    buf_append_slice(arg, name);
    return 0;
}

/* A user change has no revision, so the revision alone does not show that an upload is due. */
static void stop_uploads_user_changes(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    struct sim_disk *restore_disk = sim_disk_create();
    struct backup_fetch f = {.disk = sim_disk_env(restore_disk),
                             .store = w->reliable_store,
                             .wait = {wait_run, wait_stop, NULL, w}};
    struct backup_point p;
    struct buf body = BUF_INIT, why = BUF_INIT, users = BUF_INIT;
    const struct backup_timeline timeline = {1, core_cluster_id(driver_core(w->m.driver))};
    write_random(w);
    settle(w, 0);
    wire_append_bytes(&body, 1, SLICE_LIT("ann")); /* name, password */
    wire_append_bytes(&body, 2, SLICE_LIT("secret"));
    assert_int_equal(mf_propose(&w->m, WIRE_INTERNAL_AUTH_USER_ADD, buf_slice(&body), NULL), 0);
    mf_wait_ms(&w->m, 500); /* committed to the file */
    backup_end(w);
    assert_int_equal(backup_fetch_point(&f, timeline, (struct backup_target){0}, "point", &p, &why),
                     0);
    struct bolt_tx *tx;
    assert_int_equal(bolt_open_readonly(f.disk, "point", NULL, &tx), 0);
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_AUTH_USERS, on_user, &users), 0);
    bolt_close_readonly(tx);
    assert_string_equal(buf_cstr(&users), "ann");
    backup_fetch_deinit(&f);
    buf_deinit(&body);
    buf_deinit(&why);
    buf_deinit(&users);
    sim_disk_destroy(restore_disk);
    world_close(w);
}

/* The directory of a timeline appears in listings before its origin object exists. */
static void timeline_being_created_is_joined(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    const struct backup_timeline timeline = {1, core_cluster_id(driver_core(w->m.driver))};
    const struct backup_origin origin = {.time_s = sim_bucket_now_ms(w->bucket) / 1000, .nonce = 1};
    struct backup_fetch f = {.store = w->reliable_store, .wait = {wait_run, wait_stop, NULL, w}};
    struct buf text = BUF_INIT, why = BUF_INIT;
    char name[BACKUP_NAME_BYTES];
    backup_timeline_path(&timeline, "unfinished", name);
    sim_bucket_add_empty(w->bucket, name);
    write_random(w);
    mf_wait_ms(&w->m, 5000);
    backup_timeline_path(&timeline, BACKUP_ORIGIN_NAME, name);
    backup_origin_write_sealed(&origin, &f.trust, timeline, &text);
    assert_int_equal(backup_fetch_put(&f, name, buf_slice(&text), &why), 0);
    settle(w, 0);
    check_all(w);
    buf_deinit(&text);
    backup_fetch_deinit(&f);
    backup_end(w);
    world_close(w);
}

static void on_call_done(struct objstore_call *call)
{
    (void)call;
}

/* Removes the first segment of the repository. Returns its contents, and its name in `name`. */
static struct rcbuf *segment_take(struct world *w, struct backup_fetch *f, char *name)
{
    const struct backup_timeline timeline = {1, core_cluster_id(driver_core(w->m.driver))};
    struct objstore_call call = {.on_done = on_call_done};
    struct backup_list list;
    struct buf error = BUF_INIT;
    assert_int_equal(backup_fetch_list(f, timeline, (struct backup_target){0}, &list, &error), 0);
    assert_true(list.segment_count > 0);
    backup_segment_name(&timeline, &list.segments[0], name);
    backup_list_deinit(&list);
    objstore_get(w->reliable_store, name, &call);
    mf_wait_ms(&w->m, 500);
    assert_int_equal(call.err, 0);
    struct rcbuf *bytes = rcbuf_ref(call.bytes);
    objstore_remove(w->reliable_store, name, &call);
    mf_wait_ms(&w->m, 500);
    assert_int_equal(call.err, 0);
    objstore_call_deinit(&call);
    return bytes;
}

/* Another member has stored the first base backup, but not yet the first segment. Without a segment
 * there is nothing to compare, and a second timeline would be unrelated to the first. */
static void timeline_awaiting_its_first_segment_is_joined(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    struct backup_fetch f = {.store = w->reliable_store, .wait = {wait_run, wait_stop, NULL, w}};
    struct buf error = BUF_INIT;
    char name[BACKUP_NAME_BYTES];
    write_random(w);
    settle(w, 0);
    backup_end(w);
    struct rcbuf *segment = segment_take(w, &f, name);
    char final_name[BACKUP_NAME_BYTES];
    rcbuf_unref(segment_take(w, &f, final_name)); /* from the shutdown */
    char *known = data_dir_path_from_snap(driver_snap_dir(w->m.driver), DATA_DIR_BACKUP_TIMELINES);
    assert_int_equal(w->m.env.disk->ops->unlink(w->m.env.disk, known), 0);
    backup_begin(w);
    mf_wait_ms(&w->m, 5000);
    assert_int_equal(backup_fetch_put(&f, name, rcbuf_slice(segment), &error), 0);
    write_random(w);
    settle(w, 0);
    check_all(w);
    mem_free(known);
    rcbuf_unref(segment);
    backup_fetch_deinit(&f);
    backup_end(w);
    world_close(w);
}

static void rollback_starts_a_new_timeline(void **state)
{
    (void)state;
    check_rollback(1, 3);
    check_rollback(2, 40);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(points_are_exact_with_a_healthy_repository),
        cmocka_unit_test(points_are_exact_with_a_faulty_repository),
        cmocka_unit_test(stop_uploads_user_changes),
        cmocka_unit_test(stop_during_a_base_backup_starts_no_prune),
        cmocka_unit_test(first_base_backup_is_not_throttled),
        cmocka_unit_test(slow_segments_do_not_starve_a_base_backup),
        cmocka_unit_test(long_base_backup_is_abandoned_only_if_the_file_grows),
        cmocka_unit_test(takeover_needs_no_base_backup),
        cmocka_unit_test(compacted_deletion_between_uploaders_starts_a_timeline),
        cmocka_unit_test(repaired_corruption_triggers_a_base_backup),
        cmocka_unit_test(change_log_continues_without_space_for_a_base_backup),
        cmocka_unit_test(full_repository_is_pruned_first),
        cmocka_unit_test(timeline_being_created_is_joined),
        cmocka_unit_test(timeline_awaiting_its_first_segment_is_joined),
        cmocka_unit_test(rollback_starts_a_new_timeline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
