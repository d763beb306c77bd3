/* SPDX-License-Identifier: Apache-2.0
 *
 * A member that ships also proves and looks after what it has shipped: a check of the store finds
 * what the member had, whatever was compacted; it finds damage, and other contents; and what
 * somebody removes is replaced.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "node/backup.h"
#include "backup/check.h"
#include "base/err.h"
#include "base/prng.h"
#include "member_fixture.h"
#include "sim/bucket.h"

enum { INTERVAL_MS = 4000, IDLE_MS = 4 * INTERVAL_MS, NAMES_MAX = 256, PIECE_BYTES = 16384 };

struct world {
    struct prng prng;
    struct sim_disk *disk;
    struct sim_disk *place; /* where points are built */
    struct member_fixture m;
    struct sim_bucket *bucket;
    struct assembly_backup backup;
    struct object_store *eye;
    struct backup_fetch fetch;
    bool is_stopped;
};

static void eye_run(void *arg)
{
    mf_wait_ms(&((struct world *)arg)->m, 1);
}

static void eye_stop(void *arg)
{
    (void)arg;
}

static struct world *world_open(uint64_t seed)
{
    struct world *w = mem_zalloc(sizeof(*w));
    prng_init(&w->prng, seed);
    w->disk = sim_disk_create();
    w->place = sim_disk_create();
    member_fixture_init(&w->m, sim_disk_env(w->disk));
    w->bucket = sim_bucket_create(sim_of(w->m.sim), seed);
    w->eye = sim_bucket_open(w->bucket, w->m.sim, true);
    w->fetch = (struct backup_fetch){
        .disk = sim_disk_env(w->place), .store = w->eye, .wait = {eye_run, eye_stop, NULL, w}};
    assert_int_equal(mf_start(&w->m), 0);
    struct object_store *store = sim_bucket_open(w->bucket, &w->m.env, false);
    w->backup.piece_bytes = PIECE_BYTES;
    assembly_backup_begin(&w->backup, store, INTERVAL_MS, w->m.driver);
    assembly_backup_start(&w->backup);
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
    assembly_backup_leave(&w->backup);
    assembly_backup_stop(&w->backup, on_stopped, w);
    assert_true(sim_run_until(sim_of(w->m.sim), is_stopped, w, 10000));
    assembly_backup_close(&w->backup);
    assert_int_equal(mf_stop(&w->m), 0);
    backup_fetch_deinit(&w->fetch);
    object_close(w->eye);
    sim_bucket_destroy(w->bucket);
    member_fixture_deinit(&w->m);
    sim_disk_destroy(w->disk);
    sim_disk_destroy(w->place);
    mem_free(w);
}

/* Of one key k0 always lives: without any there is nothing that members could compare. */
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

static struct backup_life life_of(struct world *w)
{
    return (struct backup_life){1, core_cluster_id(driver_core(w->m.driver))};
}

static int check(struct world *w, struct backup_verdict *out, struct buf *why)
{
    return backup_check(&w->fetch, life_of(w), "trial", out, why);
}

static void assert_equal(struct world *w)
{
    struct backup_verdict v;
    struct buf why = BUF_INIT;
    int err = check(w, &v, &why);
    if (err != 0 || v.found != BACKUP_EQUAL) {
        fail_msg("%s: %s", err_text(err), buf_cstr(&why));
    }
    assert_true(v.proof.revision > 1);
    buf_deinit(&why);
    assert_false(env_exists(w->fetch.disk, "trial"));
}

static void assert_differs(struct world *w, const char *want)
{
    struct backup_verdict v;
    struct buf why = BUF_INIT;
    assert_int_equal(check(w, &v, &why), 0);
    if (v.found != BACKUP_DIFFERS || strstr(buf_cstr(&why), want) == NULL) {
        fail_msg("%d %s", v.found, buf_cstr(&why));
    }
    buf_deinit(&why);
    assert_false(env_exists(w->fetch.disk, "trial"));
}

/* ---- names of the store ---- */

struct names {
    char *all[NAMES_MAX];
    size_t count;
};

static void on_listed(struct object_call *c)
{
    *(bool *)c->arg = true;
}

static void call_wait(struct world *w, const bool *is_done)
{
    while (!*is_done) {
        mf_wait_ms(&w->m, 1);
    }
}

static void names_list(struct world *w, const char *folder, struct names *out)
{
    bool is_done = false;
    struct object_call c = {.on_done = on_listed, .arg = &is_done};
    char life[BACKUP_NAME_BYTES];
    char under[BACKUP_NAME_BYTES + 8];
    struct backup_life l = life_of(w);
    backup_life_name(&l, life);
    (void)snprintf(under, sizeof(under), "%s/%s", life, folder);
    object_list(w->eye, under, NULL, false, &c);
    call_wait(w, &is_done);
    assert_int_equal(c.err, 0);
    assert_true(c.count <= NAMES_MAX);
    for (out->count = 0; out->count < c.count; out->count++) {
        out->all[out->count] = mem_strdup(c.names[out->count].name);
    }
    object_call_deinit(&c);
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
    struct object_call c = {.on_done = on_listed, .arg = &is_done};
    object_remove(w->eye, name, &c);
    call_wait(w, &is_done);
    assert_int_equal(c.err, 0);
    object_call_deinit(&c);
}

/* Pieces of one image. */
static bool is_same_image(const char *a, const char *b)
{
    size_t folder = (size_t)(strrchr(a, '/') - a);
    return strncmp(a, b, folder) == 0;
}

/* ---- tests ---- */

static void a_majority_is_more_than_half_of_all(void **state)
{
    (void)state;
    const struct backup_proof a = {10, 3, 7};
    const struct backup_proof other = {10, 3, 8};
    const struct backup_proof later = {10, 4, 7};
    const struct {
        struct backup_proof said[5];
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
        struct backup_proof got;
        bool is_judged = backup_proof_judge(rows[i].said, rows[i].count, rows[i].members, &got);
        assert_int_equal(is_judged, rows[i].want);
        assert_true(!is_judged || (got.hash == a.hash && got.compact_revision == 3));
    }
}

static void what_is_stored_is_what_the_member_had(void **state)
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
        assert_equal(w);
        write_some(w, 10); /* behind the proof */
        compact_some(w);
        mf_wait_ms(&w->m, IDLE_MS);
        assert_equal(w);
        world_close(w);
    }
}

static void other_contents_are_found(void **state)
{
    (void)state;
    struct world *w = world_open(1);
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    assert_equal(w);
    struct mvcc_hash_value h;
    struct backup_ship_claim claim;
    assert_true(backup_ship_claims(w->backup.ship, &claim));
    assert_int_equal(mf_hash_kv(&w->m, claim.revision, &h), 0);
    const struct backup_proof wrong = {claim.revision, h.compact_rev, h.hash + 1};
    backup_ship_prove(w->backup.ship, &wrong);
    mf_wait_ms(&w->m, IDLE_MS);
    assert_differs(w, "a majority of the members had");
    world_close(w);
}

static void damage_is_found(void **state)
{
    (void)state;
    struct world *w = world_open(2);
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    const struct sim_bucket_faults rot = {.rotten = 1000};
    sim_bucket_faults_set(w->bucket, &rot);
    write_some(w, 10);
    mf_wait_ms(&w->m, IDLE_MS);
    assert_differs(w, "/log/");
    world_close(w);
}

/* One of the log, not its last one; and the only image. */
static void a_missing_object_is_named(void **state)
{
    (void)state;
    struct world *w = world_open(5);
    struct names logs;
    struct names images;
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    for (int i = 0; i < 4; i++) {
        write_some(w, 3);
        mf_wait_ms(&w->m, IDLE_MS);
    }
    names_list(w, "log", &logs);
    size_t i = logs.count - 2;
    struct backup_life life;
    struct backup_log log = {0};
    while (i > 0 && backup_log_parse(logs.all[i], &life, &log) && log.from == log.to) {
        i--; /* they say that nothing was written */
    }
    name_remove(w, logs.all[i]);
    assert_differs(w, "the change log has a gap");
    names_list(w, "image", &images);
    name_remove(w, images.all[0]);
    struct backup_verdict v;
    struct buf why = BUF_INIT;
    assert_int_equal(check(w, &v, &why), ERR_NOT_FOUND);
    buf_deinit(&why);
    names_free(&logs);
    names_free(&images);
    world_close(w);
}

static int point_get(struct world *w, struct backup_point *out, struct buf *why)
{
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    int err = backup_fetch_point(&w->fetch, life_of(w), latest, "point", out, why);
    assert_int_equal(env_exists(w->fetch.disk, "point"), err == 0);
    if (err == 0) {
        assert_int_equal(w->fetch.disk->ops->unlink(w->fetch.disk, "point"), 0);
    }
    return err;
}

/* The newest image: the one before it, and more of the log, give the same point. */
static void a_damaged_image_is_passed_over(void **state)
{
    (void)state;
    struct world *w = world_open(6);
    const struct sim_bucket_faults rot = {.rotten = 1000};
    struct backup_point p;
    struct backup_ship_claim claim;
    struct buf why = BUF_INIT;
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    backup_ship_renew(w->backup.ship);
    sim_bucket_faults_set(w->bucket, &rot);
    mf_wait_ms(&w->m, 1500); /* nothing is written: only the image is sent */
    sim_bucket_faults_set(w->bucket, &(struct sim_bucket_faults){0});
    write_some(w, 3);
    mf_wait_ms(&w->m, IDLE_MS);
    struct names images;
    names_list(w, "image", &images);
    assert_false(is_same_image(images.all[0], images.all[images.count - 1]));
    names_free(&images);
    w->fetch.is_check = true;
    assert_int_not_equal(point_get(w, &p, &why), 0);
    w->fetch.is_check = false;
    buf_clear(&why);
    if (point_get(w, &p, &why) != 0) {
        fail_msg("%s", buf_cstr(&why));
    }
    assert_true(backup_ship_claims(w->backup.ship, &claim) && p.revision == claim.revision);
    buf_deinit(&why);
    world_close(w);
}

static void a_result_from_the_future_is_ignored(void **state)
{
    (void)state;
    struct world *w = world_open(9);
    const struct backup_life life = life_of(w);
    char name[BACKUP_NAME_BYTES];
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    int64_t now_s = sim_bucket_now_ms(w->bucket) / 1000;
    const struct backup_result results[] = {{2, now_s + 7200, BACKUP_EQUAL},
                                            {3, now_s, BACKUP_DIFFERS}};
    for (size_t i = 0; i < ARRAY_LEN(results); i++) {
        backup_result_name(&life, &results[i], name);
        sim_bucket_lay(w->bucket, name);
    }
    backup_audit_hurry(&w->backup.audit);
    mf_wait_ms(&w->m, 3000);
    assert_true(w->backup.audit.has_failed);
    world_close(w);
}

static void a_lost_answer_costs_no_restore(void **state)
{
    (void)state;
    struct world *w = world_open(8);
    const struct sim_bucket_faults bad = {.lost = 200, .answer_max_ms = 10};
    struct backup_point p;
    struct buf why = BUF_INIT;
    for (int i = 0; i < 10; i++) {
        write_some(w, 3);
        mf_wait_ms(&w->m, INTERVAL_MS);
    }
    struct object_store *honest = w->fetch.store;
    w->fetch.store = sim_bucket_open(w->bucket, w->m.sim, false);
    sim_bucket_faults_set(w->bucket, &bad);
    while (point_get(w, &p, &why) != 0) { /* lists are not asked twice */
        assert_null(strstr(buf_cstr(&why), ".zst"));
        buf_clear(&why);
    }
    sim_bucket_faults_set(w->bucket, &(struct sim_bucket_faults){0});
    object_close(w->fetch.store);
    w->fetch.store = honest;
    buf_deinit(&why);
    world_close(w);
}

static int little_room(const char *path, uint64_t *out_bytes)
{
    (void)path;
    *out_bytes = 1000000;
    return 0;
}

static void a_small_disk_is_refused_before_anything_is_read(void **state)
{
    (void)state;
    struct world *w = world_open(7);
    struct backup_point p;
    struct buf why = BUF_INIT;
    write_some(w, 10);
    mf_wait_ms(&w->m, 2 * IDLE_MS);
    w->fetch.disk_free = little_room;
    assert_int_equal(point_get(w, &p, &why), ERR_NO_SPACE);
    assert_non_null(strstr(buf_cstr(&why), "has 1 MB free"));
    w->fetch.disk_free = NULL;
    buf_clear(&why);
    assert_int_equal(point_get(w, &p, &why), 0);
    buf_deinit(&why);
    world_close(w);
}

static void what_is_removed_is_replaced(void **state)
{
    (void)state;
    static const char *const folders[] = {"image", "log"};
    for (size_t i = 0; i < ARRAY_LEN(folders); i++) {
        struct world *w = world_open(3 + i);
        struct names before;
        struct names after;
        struct names left;
        write_some(w, 10);
        mf_wait_ms(&w->m, 2 * IDLE_MS);
        write_some(w, 10);
        mf_wait_ms(&w->m, 2 * AUDIT_SETTLE_MS); /* it has looked, and all was there */
        names_list(w, "image", &before);
        assert_true(is_same_image(before.all[0], before.all[before.count - 1]));
        names_list(w, folders[i], &left);
        for (size_t n = 0; n < left.count; n++) {
            name_remove(w, left.all[n]);
        }
        mf_wait_ms(&w->m, AUDIT_EACH_MS + 2 * AUDIT_SETTLE_MS);
        names_list(w, "image", &after);
        assert_true(after.count > 0);
        assert_false(is_same_image(after.all[after.count - 1], before.all[0]));
        struct backup_point p;
        struct buf why = BUF_INIT;
        write_some(w, 3);
        mf_wait_ms(&w->m, IDLE_MS);
        assert_int_equal(point_get(w, &p, &why), 0);
        struct backup_ship_claim claim;
        assert_true(backup_ship_claims(w->backup.ship, &claim) && p.revision == claim.revision);
        names_free(&before);
        names_free(&after);
        names_free(&left);
        world_close(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_majority_is_more_than_half_of_all),
        cmocka_unit_test(what_is_stored_is_what_the_member_had),
        cmocka_unit_test(other_contents_are_found),
        cmocka_unit_test(damage_is_found),
        cmocka_unit_test(a_missing_object_is_named),
        cmocka_unit_test(a_damaged_image_is_passed_over),
        cmocka_unit_test(a_result_from_the_future_is_ignored),
        cmocka_unit_test(a_lost_answer_costs_no_restore),
        cmocka_unit_test(a_small_disk_is_refused_before_anything_is_read),
        cmocka_unit_test(what_is_removed_is_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
