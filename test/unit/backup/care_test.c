/* SPDX-License-Identifier: Apache-2.0
 *
 * What looks after a store, beside one that lies: the survey (which place it is, whose histories
 * are in it) and the sweep (what is old goes, what is left is whole).
 */
#include <stdio.h>

#include "backup/pack.h"
#include "backup/survey.h"
#include "backup/sweep.h"
#include "base/err.h"
#include "sim/bucket.h"
#include "test/unit/objstore/bed.h"

enum { DAY_S = 24 * 3600, PIECES = 3 };
#define NOW_S INT64_C(1766232000)

static struct bed *bed;
static struct sim_bucket *bucket;
static struct backup_survey eyes[2];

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

/* ---- survey ---- */

static struct backup_survey *look(size_t i, uint64_t cluster_id)
{
    eyes[i] = (struct backup_survey){.env = bed->env,
                                     .store = sim_bucket_open(bucket, bed->env, false),
                                     .cluster_id = cluster_id};
    backup_survey_start(&eyes[i]);
    return &eyes[i];
}

static void look_end(struct backup_survey *s)
{
    backup_survey_stop(s);
    object_close(s->store);
}

static void origin_put(struct backup_life life, struct backup_life parent)
{
    char name[BACKUP_NAME_BYTES];
    char path[BACKUP_NAME_BYTES + 8];
    struct buf text = BUF_INIT;
    backup_life_name(&life, name);
    (void)snprintf(path, sizeof(path), "%s/" BACKUP_ORIGIN_NAME, name);
    backup_origin_write(&(struct backup_origin){.parent = parent, .time_s = NOW_S}, &text);
    assert_int_equal(bed_put(bed, path, buf_cstr(&text)), 0);
    buf_deinit(&text);
}

static void test_place(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    struct backup_survey *a = look(0, 7), *b = look(1, 7);
    sim_advance_ms(sim, 1000);
    assert_true(a->has_looked && a->store_id != 0 && a->store_id == b->store_id);
    assert_int_equal(backup_survey_own(a).number, 0);
    sim_bucket_cut(a->store, true); /* the route of one machine */
    sim_advance_ms(sim, SURVEY_EACH_MS + SURVEY_RETRY_MS + 1000);
    assert_true(a->is_failing && !b->is_failing);
    sim_bucket_cut(a->store, false);
    sim_advance_ms(sim, 2 * SURVEY_RETRY_MS + 1000);
    assert_false(a->is_failing);
    look_end(a);
    look_end(b);
}

static void test_lives(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    const struct backup_life old = {1, 5}, own = {2, 7}, child = {3, 8}, stranger = {4, 9};
    origin_put(old, (struct backup_life){0});
    origin_put(own, old);
    struct backup_survey *s = look(0, own.cluster_id);
    sim_advance_ms(sim, 1000);
    assert_int_equal(backup_survey_own(s).number, own.number);
    assert_true(!s->is_superseded);
    origin_put(stranger, (struct backup_life){0});
    sim_advance_ms(sim, SURVEY_EACH_MS + 1000);
    assert_true(!s->is_superseded);
    assert_int_equal(s->told, stranger.number);
    origin_put(child, own);
    sim_advance_ms(sim, SURVEY_EACH_MS + 1000);
    assert_true(s->is_superseded);
    look_end(s);
}

/* ---- sweep ---- */

static const struct backup_trust trust = {.keys = {{7}}, .key_count = 1};

static void on_put(struct object_call *c)
{
    assert_int_equal(c->err, 0);
}

static void body_put(const char *name, struct rcbuf *body)
{
    struct object_call c = {.on_done = on_put};
    object_put(bed->store, name, body, &c);
    sim_advance_ms(sim_of(bed->env), 1);
    rcbuf_unref(body);
}

static void put(const char *name)
{
    assert_int_equal(bed_put(bed, name, "x"), 0);
}

static uint64_t timeline_create(struct backup_life life, struct backup_life parent, int days_ago)
{
    char name[BACKUP_NAME_BYTES];
    struct buf text = BUF_INIT;
    const struct backup_origin origin = {
        .parent = parent, .time_s = NOW_S - (int64_t)days_ago * DAY_S, .nonce = 1};
    backup_life_under(&life, BACKUP_ORIGIN_NAME, name);
    backup_origin_write_sealed(&origin, &trust, life, &text);
    assert_int_equal(bed_put(bed, name, buf_cstr(&text)), 0);
    uint64_t id = backup_timeline_id(buf_slice(&text));
    buf_deinit(&text);
    return id;
}

static void piece_put(const char *name, uint64_t timeline_id, const struct backup_trust *signer)
{
    static struct backup_head head = {.kind = BACKUP_KIND_IMAGE};
    struct backup_seal seal = {.timeline_id = timeline_id};
    struct backup_pack *pack = backup_pack_create(1);
    struct rcbuf *object;
    assert_int_equal(backup_pack_finish(pack, &head, &object), 0);
    backup_pack_destroy(pack);
    backup_seal_attach(signer, name, &seal, &object);
    body_put(name, object);
}

/* An image a day, and a log object every hour. */
static void history(struct backup_life life, uint64_t id, int64_t rev, int days, int days_ago)
{
    char name[BACKUP_NAME_BYTES];
    for (int h = 0; h < days * 24; h++) {
        int64_t time_s = NOW_S - (int64_t)days_ago * DAY_S - (int64_t)(days * 24 - h) * 3600;
        for (uint32_t p = 1; h % 24 == 0 && p <= PIECES; p++) {
            const struct backup_image i = {rev + h, time_s, 1, p, PIECES};
            backup_image_name(&life, &i, name);
            piece_put(name, id, &trust);
        }
        const struct backup_log l = {rev + h + 1, rev + h, time_s + 1800, 2};
        backup_log_name(&life, &l, name);
        put(name);
    }
}

/* Complete images; all points between the oldest log object that is left and the newest. */
static void judge(struct backup_life life, size_t images, int64_t from, int64_t to)
{
    char text[BACKUP_NAME_BYTES], under[BACKUP_NAME_BYTES + 8];
    struct backup_list l;
    backup_list_init(&l, life);
    backup_life_name(&life, text);
    for (int log = 0; log < 2; log++) {
        (void)snprintf(under, sizeof(under), "%s/%s", text, log == 1 ? "log" : "image");
        assert_int_equal(bed_list(bed, under, NULL, false), 0);
        for (size_t i = 0; i < bed->call.count; i++) {
            assert_int_equal(backup_list_add(&l, bed->call.names[i].name, 1), 0);
        }
    }
    assert_int_equal(l.image_count, images);
    assert_int_equal(l.log_count, to - from);
    for (size_t i = 0; i < l.log_count; i++) {
        assert_int_equal(l.logs[i].from, from + (int64_t)i);
    }
    for (size_t i = 0; i < l.image_count; i++) {
        assert_int_equal(l.images[i].name.piece, l.images[i].name.of);
    }
    backup_list_deinit(&l);
}

static struct backup_repo repo;

static struct backup_sweep *sweep_open(void)
{
    struct backup_sweep *s = mem_zalloc(sizeof(*s));
    repo = (struct backup_repo){bed->env, sim_bucket_open(bucket, bed->env, false), trust};
    s->repo = &repo;
    s->keep = (struct backup_keep){3 * DAY_S, 6, 0, 0};
    return s;
}

static void sweep_run(struct backup_sweep *s, uint64_t id, int64_t now_s)
{
    backup_sweep_start(s, id, now_s);
    sim_advance_ms(sim_of(bed->env), 60000);
    assert_false(s->is_busy);
}

static void sweep_close(struct backup_sweep *s)
{
    backup_sweep_stop(s);
    object_close(repo.store);
    mem_free(s);
}

static const struct backup_life none = {0}, first = {1, 5}, second = {2, 7};

static void test_sweep(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    struct backup_sweep *s = sweep_open();
    history(first, timeline_create(first, none, 12), 1, 4, 8);
    uint64_t id = timeline_create(second, first, 8);
    history(second, id, 1000, 8, 0);
    /* Cut off in the middle, as often as one likes: what is left is whole but for one image. */
    uint64_t removed = 0;
    for (int i = 0; i < 4; i++) {
        backup_sweep_start(s, id, NOW_S);
        sim_advance_ms(sim, 3000);
        assert_true(s->removed - removed >= 20 && s->removed - removed <= 30); /* ten a second */
        removed = s->removed;
        backup_sweep_stop(s);
    }
    sweep_run(s, id, NOW_S);
    judge(second, 5, 1000 + 5 * 24, 1000 + 8 * 24);
    judge(first, 0, 0, 0);
    /* Nothing goes while the newest life has nothing to stand on. */
    const struct backup_life young = {3, 9};
    id = timeline_create(young, second, 0);
    history(young, id, 5000, 1, 0);
    sweep_run(s, id, NOW_S + 1000 * (int64_t)DAY_S);
    judge(second, 5, 1000 + 5 * 24, 1000 + 8 * 24);
    sweep_close(s);
}

/* Empty files, and well-formed base backups without the key, all named as if they were newer. */
static void forged_base_backups_justify_no_deletion(void **state)
{
    (void)state;
    struct backup_sweep *s = sweep_open();
    char name[BACKUP_NAME_BYTES];
    uint64_t id = timeline_create(first, none, 30);
    history(first, id, 1, 2, 20);
    for (int i = 0; i < 8; i++) {
        const struct backup_image forged = {100 + i, NOW_S - (10 - i) * DAY_S, 1, 1, 1};
        backup_image_name(&first, &forged, name);
        if (i % 2 == 0) {
            body_put(name, rcbuf_from(SLICE_NULL));
        } else {
            piece_put(name, id, &(struct backup_trust){0});
        }
    }
    sweep_run(s, id, NOW_S);
    assert_int_equal(s->removed, 0);
    sweep_close(s);
}

/* The base backup at the start of the window is corrupt, so the one before it stays with its log. */
static void a_corrupt_base_backup_keeps_its_predecessor(void **state)
{
    (void)state;
    struct backup_sweep *s = sweep_open();
    char name[BACKUP_NAME_BYTES];
    uint64_t id = timeline_create(first, none, 8);
    history(first, id, 1000, 8, 0);
    const struct backup_image base = {1000 + 5 * 24, NOW_S - 3 * DAY_S, 1, 2, PIECES};
    backup_image_name(&first, &base, name);
    assert_int_equal(bed_remove(bed, name), 0);
    put(name);
    sweep_run(s, id, NOW_S);
    judge(first, 5, 1000 + 4 * 24, 1000 + 8 * 24);
    sweep_close(s);
}

static void other_timelines_in_use_or_unrelated_stay(void **state)
{
    for (int is_drill = 0; is_drill < 2; is_drill++) {
        struct backup_sweep *s = sweep_open();
        const struct backup_life own = {2, first.cluster_id};
        history(first, timeline_create(first, none, 12), 1, 4, 8);
        uint64_t id = timeline_create(own, is_drill ? first : none, 10);
        history(own, id, 1000, 8, 0);
        sweep_run(s, id, NOW_S);
        judge(own, 5, 1000 + 5 * 24, 1000 + 8 * 24);
        judge(first, 4, 1, 1 + 4 * 24);
        sweep_close(s);
        assert_int_equal(teardown(state) + setup(state), 0);
    }
}

static void a_clock_far_ahead_expires_nothing_more(void **state)
{
    (void)state;
    struct backup_sweep *s = sweep_open();
    uint64_t id = timeline_create(first, none, 8);
    history(first, id, 1000, 8, 0);
    sweep_run(s, id, NOW_S + 1000 * (int64_t)DAY_S);
    judge(first, 5, 1000 + 5 * 24, 1000 + 8 * 24);
    sweep_close(s);
}

static void base_backups_with_wrong_times_expire_nothing(void **state)
{
    static const int64_t offsets_s[] = {-400 * (int64_t)DAY_S, 400 * (int64_t)DAY_S};
    for (size_t i = 0; i < ARRAY_LEN(offsets_s); i++) {
        struct backup_sweep *s = sweep_open();
        char name[BACKUP_NAME_BYTES];
        s->keep.points_s = 7 * DAY_S;
        uint64_t id = timeline_create(first, none, 3);
        history(first, id, 1000, 3, 0);
        for (int n = 0; n < 3; n++) {
            const struct backup_image image = {1000 + 3 * 24, NOW_S + offsets_s[i] + n, 1, 1, 1};
            backup_image_name(&first, &image, name);
            piece_put(name, id, &trust);
        }
        sweep_run(s, id, offsets_s[i] > 0 ? NOW_S + offsets_s[i] : NOW_S);
        assert_int_equal(s->removed, 0);
        sweep_close(s);
        assert_int_equal(teardown(state) + setup(state), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_place, setup, teardown),
        cmocka_unit_test_setup_teardown(test_lives, setup, teardown),
        cmocka_unit_test_setup_teardown(base_backups_with_wrong_times_expire_nothing, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_sweep, setup, teardown),
        cmocka_unit_test_setup_teardown(forged_base_backups_justify_no_deletion, setup, teardown),
        cmocka_unit_test_setup_teardown(a_corrupt_base_backup_keeps_its_predecessor, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(other_timelines_in_use_or_unrelated_stay, setup, teardown),
        cmocka_unit_test_setup_teardown(a_clock_far_ahead_expires_nothing_more, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
