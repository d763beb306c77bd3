/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of repository maintenance on a simulated bucket.
 *
 * The repository probe identifies the repository and its timelines. Pruning deletes expired objects
 * and leaves the rest restorable.
 */
#include <stdio.h>

#include "backup/repository/object_format.h"
#include "backup/uploader/repo_probe.h"
#include "backup/uploader/prune.h"
#include "base/err.h"
#include "sim/world/bucket.h"
#include "test/unit/objstore/bed.h"

enum { DAY_S = 24 * 3600, PIECES = 3 };
#define NOW_S INT64_C(1766232000)

static struct bed *bed;
static struct sim_bucket *bucket;
static struct backup_probe probes[2];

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
    bed_destroy(bed);
    sim_bucket_destroy(bucket);
    return 0;
}

/* ---- repository probe ---- */

static void probes_run(struct sim *sim, uint64_t ms)
{
    for (uint64_t at = 0; at < ms; at += 100) {
        for (size_t i = 0; i < ARRAY_LEN(probes) && probes[i].store != NULL; i++) {
            backup_probe_step(&probes[i]);
        }
        sim_advance_ms(sim, 100);
    }
}

static struct backup_probe *probe_start(size_t i, uint64_t cluster_id)
{
    static const struct backup_trust no_keys;
    probes[i] = (struct backup_probe){.trust = &no_keys,
                                      .env = bed->env,
                                      .store = sim_bucket_open(bucket, bed->env, false),
                                      .cluster_id = cluster_id};
    return &probes[i];
}

static void probe_stop(struct backup_probe *s)
{
    backup_probe_stop(s);
    objstore_close(s->store);
    s->store = NULL;
}

static void origin_put(struct backup_timeline timeline, struct backup_timeline parent)
{
    char name[BACKUP_NAME_BYTES];
    char path[BACKUP_NAME_BYTES + 8];
    struct buf text = BUF_INIT;
    backup_timeline_name(&timeline, name);
    (void)snprintf(path, sizeof(path), "%s/" BACKUP_ORIGIN_NAME, name);
    backup_origin_write(&(struct backup_origin){.parent = parent, .time_s = NOW_S}, &text);
    assert_int_equal(bed_put(bed, path, buf_cstr(&text)), 0);
    buf_deinit(&text);
}

static void probe_identifies_the_repository_and_detects_outages(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    struct backup_probe *a = probe_start(0, 7), *b = probe_start(1, 7);
    probes_run(sim, 1000);
    assert_true(a->has_listed && a->repo_id != 0 && a->repo_id == b->repo_id);
    assert_null(backup_probe_own_timeline(a));
    sim_bucket_cut(a->store, true); /* only this machine loses access */
    probes_run(sim, BACKUP_PROBE_PERIOD_MS + BACKUP_PROBE_RETRY_MS + 1000);
    assert_true(a->is_failing && !b->is_failing);
    sim_bucket_cut(a->store, false);
    probes_run(sim, 2 * BACKUP_PROBE_RETRY_MS + 1000);
    assert_false(a->is_failing);
    probe_stop(a);
    probe_stop(b);
}

static void probe_detects_a_superseded_timeline(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    const struct backup_timeline old = {1, 5}, own = {2, 7}, child = {3, 8}, unrelated = {4, 9};
    origin_put(old, (struct backup_timeline){0});
    origin_put(own, old);
    struct backup_probe *s = probe_start(0, own.cluster_id);
    probes_run(sim, 1000);
    assert_int_equal(backup_probe_own_timeline(s)->timeline.number, own.number);
    assert_true(!s->is_superseded);
    origin_put(unrelated, (struct backup_timeline){0});
    probes_run(sim, BACKUP_PROBE_PERIOD_MS + 1000);
    assert_true(!s->is_superseded);
    assert_int_equal(s->logged_timeline, unrelated.number);
    origin_put(child, own);
    probes_run(sim, BACKUP_PROBE_PERIOD_MS + 1000);
    assert_true(s->is_superseded);
    probe_stop(s);
    const struct backup_trust with_key = {.key_count = 1}; /* makes the child a forgery */
    s = probe_start(0, own.cluster_id);
    s->trust = &with_key;
    probes_run(sim, 1000);
    assert_true(s->has_listed && !s->is_superseded);
    probe_stop(s);
}

/* In a file repository, a timeline's directory appears before its origin. */
static void probe_reads_a_missing_origin_again(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    const struct backup_timeline own = {1, 7}, child = {2, 8};
    char name[BACKUP_NAME_BYTES];
    origin_put(own, (struct backup_timeline){0});
    backup_timeline_path(&child, "other", name);
    assert_int_equal(bed_put(bed, name, "x"), 0);
    struct backup_probe *s = probe_start(0, own.cluster_id);
    probes_run(sim, 1000);
    assert_int_equal(s->timeline_count, 2);
    assert_false(s->is_superseded);
    origin_put(child, own);
    probes_run(sim, BACKUP_PROBE_PERIOD_MS + 1000);
    assert_true(s->is_superseded);
    probe_stop(s);
}

static void probe_caches_origins_until_the_repository_is_replaced(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    const struct backup_timeline own = {1, 7}, other = {2, 8};
    char name[BACKUP_NAME_BYTES];
    origin_put(own, (struct backup_timeline){0});
    origin_put(other, (struct backup_timeline){0});
    struct backup_probe *s = probe_start(0, own.cluster_id);
    probes_run(sim, 1000);
    backup_timeline_path(&other, BACKUP_ORIGIN_NAME, name);
    assert_int_equal(bed_remove(bed, name), 0);
    origin_put(other, own);
    probes_run(sim, 2 * BACKUP_PROBE_PERIOD_MS + 1000);
    assert_false(s->is_superseded);
    assert_int_equal(bed_remove(bed, BACKUP_ABOUT_NAME), 0);
    probes_run(sim, BACKUP_PROBE_PERIOD_MS + 1000);
    assert_int_equal(s->swaps, 1);
    assert_true(s->is_superseded);
    probe_stop(s);
}

/* ---- pruning ---- */

static const struct backup_trust trust = {.keys = {{7}}, .key_count = 1};

static void on_put(struct objstore_call *c)
{
    assert_int_equal(c->err, 0);
}

static void body_put(const char *name, struct rcbuf *body)
{
    struct objstore_call c = {.on_done = on_put};
    objstore_put(bed->store, name, body, &c);
    sim_advance_ms(sim_of(bed->env), 1);
    rcbuf_unref(body);
}

static void put(const char *name)
{
    assert_int_equal(bed_put(bed, name, "x"), 0);
}

static uint64_t timeline_create(struct backup_timeline timeline, struct backup_timeline parent,
                                int days_ago)
{
    char name[BACKUP_NAME_BYTES];
    struct buf text = BUF_INIT;
    const struct backup_origin origin = {
        .parent = parent, .time_s = NOW_S - (int64_t)days_ago * DAY_S, .nonce = 1};
    backup_timeline_path(&timeline, BACKUP_ORIGIN_NAME, name);
    backup_origin_write_sealed(&origin, &trust, timeline, &text);
    assert_int_equal(bed_put(bed, name, buf_cstr(&text)), 0);
    uint64_t id = backup_timeline_id(buf_slice(&text));
    buf_deinit(&text);
    return id;
}

static void piece_put(const char *name, uint64_t timeline_id, const struct backup_trust *signer)
{
    static struct backup_header head = {.kind = BACKUP_KIND_BASE};
    struct backup_seal seal = {.timeline_id = timeline_id};
    struct backup_packer *pack = backup_packer_create(1);
    struct rcbuf *object;
    assert_int_equal(backup_packer_finish(pack, &head, &object), 0);
    backup_packer_destroy(pack);
    backup_seal_attach(signer, name, &seal, &object);
    body_put(name, object);
}

/* Stores one base backup per day and one segment per hour. */
static void history_put(struct backup_timeline timeline, uint64_t id, int64_t rev, int days,
                        int days_ago)
{
    char name[BACKUP_NAME_BYTES];
    for (int h = 0; h < days * 24; h++) {
        int64_t time_s = NOW_S - (int64_t)days_ago * DAY_S - (int64_t)(days * 24 - h) * 3600;
        for (uint32_t p = 1; h % 24 == 0 && p <= PIECES; p++) {
            const struct backup_base i = {rev + h, time_s, 1, p, PIECES};
            backup_base_name(&timeline, &i, name);
            piece_put(name, id, &trust);
        }
        const struct backup_segment l = {rev + h + 1, rev + h, time_s + 1800, 2};
        backup_segment_name(&timeline, &l, name);
        put(name);
    }
}

/* Expects `base_count` complete base backups and a contiguous change log from `from` to `to`. */
static void expect_remaining(struct backup_timeline timeline, size_t base_count, int64_t from,
                             int64_t to)
{
    char text[BACKUP_NAME_BYTES], prefix[BACKUP_NAME_BYTES + 8];
    struct backup_list l;
    backup_list_init(&l, timeline);
    backup_timeline_name(&timeline, text);
    for (int log = 0; log < 2; log++) {
        (void)snprintf(prefix, sizeof(prefix), "%s/%s", text, log == 1 ? "log" : "image");
        assert_int_equal(bed_list(bed, prefix, NULL, false), 0);
        for (size_t i = 0; i < bed->call.count; i++) {
            assert_int_equal(backup_list_add(&l, bed->call.entries[i].name, 1), 0);
        }
    }
    assert_int_equal(l.base_count, base_count);
    assert_int_equal(l.segment_count, to - from);
    for (size_t i = 0; i < l.segment_count; i++) {
        assert_int_equal(l.segments[i].from, from + (int64_t)i);
    }
    for (size_t i = 0; i < l.base_count; i++) {
        assert_int_equal(l.bases[i].name.piece, l.bases[i].name.piece_count);
    }
    backup_list_deinit(&l);
}

static struct backup_repo repo;

static struct backup_prune *prune_open(void)
{
    struct backup_prune *s = mem_zalloc(sizeof(*s));
    repo = (struct backup_repo){bed->env, sim_bucket_open(bucket, bed->env, false), trust};
    s->repo = &repo;
    s->retention = (struct backup_retention){3 * DAY_S, 6, 0, 0};
    return s;
}

static void prune_run(struct backup_prune *s, uint64_t id, int64_t now_s)
{
    backup_prune_start(s, id, now_s);
    sim_advance_ms(sim_of(bed->env), 60000);
    assert_false(s->is_busy);
}

static void prune_close(struct backup_prune *s)
{
    backup_prune_stop(s);
    objstore_close(repo.store);
    mem_free(s);
}

static const struct backup_timeline none = {0}, first = {1, 5}, second = {2, 7};

static void prune_is_rate_limited_and_safe_to_interrupt(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    struct backup_prune *s = prune_open();
    history_put(first, timeline_create(first, none, 12), 1, 4, 8);
    uint64_t id = timeline_create(second, first, 8);
    history_put(second, id, 1000, 8, 0);
    /* Pruning may be interrupted any number of times. At most one base backup is left
     * incomplete. */
    uint64_t removed = 0;
    for (int i = 0; i < 4; i++) {
        backup_prune_start(s, id, NOW_S);
        sim_advance_ms(sim, 3000);
        /* 10 per second */
        assert_in_range(s->removed - removed, 20, 31);
        removed = s->removed;
        backup_prune_stop(s);
    }
    prune_run(s, id, NOW_S);
    expect_remaining(second, 5, 1000 + 5 * 24, 1000 + 8 * 24);
    expect_remaining(first, 0, 0, 0);
    /* Nothing is deleted while the newest timeline has too few base backups. */
    const struct backup_timeline newest = {3, 9};
    id = timeline_create(newest, second, 0);
    history_put(newest, id, 5000, 1, 0);
    prune_run(s, id, NOW_S + 1000 * (int64_t)DAY_S);
    expect_remaining(second, 5, 1000 + 5 * 24, 1000 + 8 * 24);
    prune_close(s);
}

/* Empty files, and well-formed base backups without the key, all named as if they were newer. */
static void forged_base_backups_justify_no_deletion(void **state)
{
    (void)state;
    struct backup_prune *s = prune_open();
    char name[BACKUP_NAME_BYTES];
    uint64_t id = timeline_create(first, none, 30);
    history_put(first, id, 1, 2, 20);
    for (int i = 0; i < 8; i++) {
        const struct backup_base forged = {100 + i, NOW_S - (10 - i) * DAY_S, 1, 1, 1};
        backup_base_name(&first, &forged, name);
        if (i % 2 == 0) {
            body_put(name, rcbuf_from(SLICE_NULL));
        } else {
            piece_put(name, id, &(struct backup_trust){0});
        }
    }
    prune_run(s, id, NOW_S);
    assert_int_equal(s->removed, 0);
    prune_close(s);
}

/* The base backup at the start of the window is corrupt, so the previous one and its change log are
 * kept. */
static void a_corrupt_base_backup_keeps_its_predecessor(void **state)
{
    (void)state;
    struct backup_prune *s = prune_open();
    char name[BACKUP_NAME_BYTES];
    uint64_t id = timeline_create(first, none, 8);
    history_put(first, id, 1000, 8, 0);
    const struct backup_base base = {1000 + 5 * 24, NOW_S - 3 * DAY_S, 1, 2, PIECES};
    backup_base_name(&first, &base, name);
    assert_int_equal(bed_remove(bed, name), 0);
    put(name);
    prune_run(s, id, NOW_S);
    expect_remaining(first, 6, 1000 + 4 * 24, 1000 + 8 * 24); /* its day does not count */
    prune_close(s);
}

static void active_or_unrelated_timelines_are_kept(void **state)
{
    for (int is_drill = 0; is_drill < 2; is_drill++) {
        struct backup_prune *s = prune_open();
        const struct backup_timeline own = {2, first.cluster_id};
        history_put(first, timeline_create(first, none, 12), 1, 4, 8);
        uint64_t id = timeline_create(own, is_drill ? first : none, 10);
        history_put(own, id, 1000, 8, 0);
        prune_run(s, id, NOW_S);
        expect_remaining(own, 5, 1000 + 5 * 24, 1000 + 8 * 24);
        expect_remaining(first, 4, 1, 1 + 4 * 24);
        prune_close(s);
        assert_int_equal(teardown(state) + setup(state), 0);
    }
}

static void a_clock_far_ahead_expires_nothing_more(void **state)
{
    (void)state;
    struct backup_prune *s = prune_open();
    uint64_t id = timeline_create(first, none, 8);
    history_put(first, id, 1000, 8, 0);
    prune_run(s, id, NOW_S + 1000 * (int64_t)DAY_S);
    expect_remaining(first, 5, 1000 + 5 * 24, 1000 + 8 * 24);
    prune_close(s);
}

static void base_backups_with_wrong_times_expire_nothing(void **state)
{
    static const int64_t offsets_s[] = {-400 * (int64_t)DAY_S, 400 * (int64_t)DAY_S};
    for (size_t i = 0; i < ARRAY_LEN(offsets_s); i++) {
        struct backup_prune *s = prune_open();
        char name[BACKUP_NAME_BYTES];
        s->retention.points_s = 7 * DAY_S;
        uint64_t id = timeline_create(first, none, 3);
        history_put(first, id, 1000, 3, 0);
        for (int n = 0; n < 3; n++) {
            const struct backup_base image = {1000 + 3 * 24, NOW_S + offsets_s[i] + n, 1, 1, 1};
            backup_base_name(&first, &image, name);
            piece_put(name, id, &trust);
        }
        prune_run(s, id, offsets_s[i] > 0 ? NOW_S + offsets_s[i] : NOW_S);
        assert_int_equal(s->removed, 0);
        prune_close(s);
        assert_int_equal(teardown(state) + setup(state), 0);
    }
}

static void clock_skew_ends_a_run_and_prevents_the_next(void **state)
{
    (void)state;
    struct backup_prune *s = prune_open();
    uint64_t id = timeline_create(first, none, 8);
    history_put(first, id, 1000, 8, 0);
    backup_prune_start(s, id, NOW_S);
    sim_advance_ms(sim_of(bed->env), 1050);
    uint64_t removed = s->removed;
    repo.clock_skew_s = 2 * BACKUP_CLOCK_TOLERANCE_S;
    prune_run(s, id, NOW_S);
    prune_run(s, id, NOW_S);
    assert_true(removed > 0 && s->removed == removed);
    repo.clock_skew_s = 0;
    prune_run(s, id, NOW_S);
    expect_remaining(first, 5, 1000 + 5 * 24, 1000 + 8 * 24);
    prune_close(s);
}

static void two_failed_runs_are_a_problem_until_one_succeeds(void **state)
{
    (void)state;
    struct backup_prune *s = prune_open();
    uint64_t id = timeline_create(first, none, 8);
    history_put(first, id, 1000, 8, 0);
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.rejected = 1000});
    prune_run(s, id, NOW_S);
    prune_run(s, id, NOW_S);
    assert_string_not_equal(s->problem, "");
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){0});
    prune_run(s, id, NOW_S);
    assert_string_equal(s->problem, "");
    prune_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(probe_identifies_the_repository_and_detects_outages, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(probe_detects_a_superseded_timeline, setup, teardown),
        cmocka_unit_test_setup_teardown(probe_reads_a_missing_origin_again, setup, teardown),
        cmocka_unit_test_setup_teardown(probe_caches_origins_until_the_repository_is_replaced,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(base_backups_with_wrong_times_expire_nothing, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(prune_is_rate_limited_and_safe_to_interrupt, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(forged_base_backups_justify_no_deletion, setup, teardown),
        cmocka_unit_test_setup_teardown(a_corrupt_base_backup_keeps_its_predecessor, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(active_or_unrelated_timelines_are_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(a_clock_far_ahead_expires_nothing_more, setup, teardown),
        cmocka_unit_test_setup_teardown(clock_skew_ends_a_run_and_prevents_the_next, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(two_failed_runs_are_a_problem_until_one_succeeds, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
