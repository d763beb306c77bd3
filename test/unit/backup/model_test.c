/* SPDX-License-Identifier: Apache-2.0
 *
 * Restores by revision, by time and to `latest` from tampered repositories. No result may be wrong,
 * and the oracle must justify every rejection. See model.h.
 *
 * usage: backup_model_test [WORLDS [FIRST_SEED]]
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "model.h"
#include "mvcc/hash.h"

enum {
    RESTORES_PER_WORLD = 80,
    CONTINUATIONS_PER_WORLD = 20,
    USERS_SLACK_MS = (MODEL_INTERVAL_S + 3) * 1000,
    TEN_MINUTES_MS = 600000,
};

static uint64_t world_count = 14;
static uint64_t first_seed = 1;

static struct {
    size_t exact[3]; /* by target kind */
    size_t rejected[3];
    size_t tampered;
    size_t continued;
    size_t not_continued;
    size_t green;
    size_t not_green;
} totals;

struct trial {
    struct model_world *w;
    struct model_copy *copy;
    uint32_t number; /* --timeline, or 0 */
    struct backup_target target;
    /* The result. */
    int err;
    uint32_t timeline; /* the chosen timeline; 0: none */
    struct model_state got;
    struct buf why;
};

static void trial_run(struct trial *t)
{
    struct sim_disk *disk = sim_disk_create();
    struct backup_fetch f = model_fetch(t->w, &t->copy->store);
    struct backup_timeline_info *ends;
    struct backup_point p;
    size_t count;
    size_t at;
    f.wait = model_copy_wait(t->copy);
    f.disk = sim_disk_env(disk);
    assert_int_equal(backup_fetch_timelines(&f, &ends, &count, &t->why), 0);
    t->err = backup_timeline_choose(ends, count, t->number, &at, &t->why);
    if (t->err == 0 && t->number == 0) {
        t->err = backup_timeline_for_target(ends, count, t->target, &at, &t->why);
    }
    if (t->err == 0) {
        t->timeline = ends[at].timeline.number;
        t->err = backup_fetch_point(&f, ends[at].timeline, t->target, "point", &p, &t->why);
    }
    assert_int_equal(env_exists(f.disk, "point"), t->err == 0);
    assert_true(t->err == 0 || t->why.len > 0);
    if (t->err == 0) {
        model_file_read(f.disk, "point", &t->got);
        t->got.revision = p.revision;
    }
    mem_free(ends);
    backup_fetch_deinit(&f);
    sim_disk_destroy(disk);
}

static void trial_fail(struct trial *t, const char *what)
{
    for (size_t i = 0; i < t->copy->count; i++) {
        const struct model_object *o = &t->copy->objects[i];
        if (o->is_tampered || getenv("MODEL_VERBOSE") != NULL) {
            print_error("%s %s\n", o->is_tampered ? "tampered" : "        ", o->name);
        }
    }
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(t->target.at, time);
    fail_msg("BROKEN seed %" PRIu64 ": %s; kind %d at %" PRId64
             " (%s), --timeline %u, timeline %u, got "
             "revision %" PRId64 ": %s",
             t->w->seed, what, t->target.kind, t->target.at, time, t->number, t->timeline,
             t->got.revision, buf_cstr(&t->why));
}

/* ---- inventory of a copy, from object names ---- */

struct inventory {
    bool is_tampered;         /* any object of this timeline */
    bool is_origin_tampered;  /* the origin of any timeline, including a forged one */
    int64_t tampered_highest; /* highest revision of a tampered object */
    int64_t intact_highest;   /* highest revision of an intact segment */
    int64_t base;             /* the newest base backup at or below the revision; 0: none */
    int64_t reach;            /* the change log is contiguous from `base` to this revision */
};

static struct inventory inventory_of(const struct model_copy *c, uint32_t timeline,
                                     int64_t revision)
{
    struct inventory inv = {0};
    for (size_t i = 0; i < c->count; i++) {
        const struct model_object *o = &c->objects[i];
        uint32_t number = (uint32_t)strtoul(o->name, NULL, 10);
        struct backup_timeline timeline_name;
        struct backup_base image = {0};
        struct backup_segment log = {0};
        bool is_base = backup_base_parse(o->name, &timeline_name, &image);
        bool is_log = !is_base && backup_segment_parse(o->name, &timeline_name, &log);
        inv.is_origin_tampered |= o->is_tampered && strstr(o->name, "/origin") != NULL;
        if (number != timeline) {
            continue;
        }
        int64_t at = is_base ? image.revision : log.to;
        inv.is_tampered |= o->is_tampered;
        if (o->is_tampered) {
            inv.tampered_highest = at > inv.tampered_highest ? at : inv.tampered_highest;
        } else if (is_base && image.piece == image.piece_count && at <= revision) {
            inv.base = inv.reach = at;
        } else if (is_log) {
            inv.intact_highest = at;
            inv.reach = inv.base != 0 && log.from <= inv.reach && at > inv.reach ? at : inv.reach;
        }
    }
    return inv;
}

static bool is_tampered(const struct model_copy *c)
{
    for (size_t i = 0; i < c->count; i++) {
        if (c->objects[i].is_tampered) {
            return true;
        }
    }
    return false;
}

/* ---- checking a result ---- */

static int64_t end_ms(const struct model_world *w, size_t i)
{
    return i + 1 < w->state_count ? w->states[i + 1].begin_ms : INT64_MAX / 2;
}

static bool overlaps(const struct model_world *w, size_t i, int64_t from_ms, int64_t to_ms)
{
    return w->states[i].begin_ms <= to_ms && end_ms(w, i) >= from_ms;
}

static bool had_users(const struct model_world *w, uint64_t users, int64_t from_ms, int64_t to_ms)
{
    for (size_t i = 0; i < w->state_count; i++) {
        if (w->states[i].users == users && overlaps(w, i, from_ms - USERS_SLACK_MS, to_ms)) {
            return true;
        }
    }
    return false;
}

static bool is_unmarked(const struct model_world *w, int64_t time_s)
{
    for (size_t i = 0; i < w->unmarked_count; i++) {
        if (time_s >= w->unmarked[i].begin_s && time_s <= w->unmarked[i].end_s) {
            return true;
        }
    }
    return false;
}

/* Returns the actual time at which state `i` must have been current. If the marks of the requested
 * time were lost, those of a clock that was ahead can be the only ones, and the result is early.
 * Source: docs/reference/backup-format.md, "Wrong clocks". */
static int64_t expected_ms(const struct trial *t, size_t i)
{
    int64_t at_ms = t->target.at * 1000, skew_ms = t->w->states[i].skew_ms;
    bool may_be_early = skew_ms > 0 && is_unmarked(t->w, t->target.at);
    return may_be_early && !overlaps(t->w, i, at_ms - 3000, at_ms) ? at_ms - skew_ms : at_ms;
}

/* Guarantees 1 and 3: the timeline had this state, at the requested time. */
static void result_check(struct trial *t)
{
    const struct model_world *w = t->w;
    bool is_timed = t->target.kind == BACKUP_TO_TIME;
    bool has_keys = false;
    bool has_users = false;
    for (size_t i = 0; i < w->state_count; i++) {
        const struct model_state *s = &w->states[i];
        int64_t at_ms = expected_ms(t, i);
        if (s->revision == t->got.revision && s->keys == t->got.keys &&
            (s->timelines >> t->timeline & 1) != 0 &&
            (!is_timed || overlaps(w, i, at_ms - 3000, at_ms))) {
            has_keys = true;
            has_users |= is_timed ? had_users(w, t->got.users, at_ms, at_ms)
                                  : had_users(w, t->got.users, s->begin_ms, end_ms(w, i));
        }
    }
    if (!has_keys || (t->target.kind == BACKUP_TO_REVISION && t->got.revision != t->target.at)) {
        trial_fail(t, "wrong data");
    }
    if (!has_users) {
        trial_fail(t, "wrong users");
    }
}

/* `latest` may only miss objects at the very end that were removed. */
static void latest_check(struct trial *t)
{
    const struct model_state *now = &t->w->states[t->w->state_count - 1];
    uint32_t own = model_timeline(t->w);
    struct inventory inv = inventory_of(t->copy, t->timeline, INT64_MAX);
    if (t->got.revision < inv.intact_highest) {
        trial_fail(t, "an older point than the newest");
    }
    if (t->number == 0 && t->timeline != own && inventory_of(t->copy, own, 0).intact_highest > 0) {
        trial_fail(t, "an older timeline");
    }
    if (t->number == 0 && t->w->is_unrelated && !is_tampered(t->copy) && t->timeline > 1) {
        trial_fail(t, "one of two unrelated timelines");
    }
    if (t->timeline == own && inv.tampered_highest < now->revision &&
        (t->got.keys != now->keys || t->got.users != now->users)) {
        trial_fail(t, "not the current state");
    }
}

/* ---- justifying a rejection ---- */

static bool is_marked(const struct model_world *w, int64_t time_s)
{
    return !is_unmarked(w, time_s) && !w->had_skew;
}

/* Returns the state at the target time if the repository must have time marks for it, else NULL. */
static const struct model_state *marked_state(const struct trial *t)
{
    const struct model_world *w = t->w;
    int64_t at_ms = t->target.at * 1000;
    if (!is_marked(w, t->target.at) || at_ms > model_now_ms(w) - 20000) {
        return NULL;
    }
    for (size_t i = 0; i < w->state_count; i++) {
        if (overlaps(w, i, at_ms, at_ms)) {
            return &w->states[i];
        }
    }
    return NULL;
}

/* Returns true if one timeline ends below the revision, and a later one begins above it. */
static bool is_between_timelines(const struct trial *t, int64_t revision)
{
    bool has_ended = false;
    for (uint32_t number = 1; number <= model_timeline(t->w); number++) {
        struct inventory all = inventory_of(t->copy, number, INT64_MAX);
        if (has_ended && all.base != 0 && inventory_of(t->copy, number, revision).base == 0) {
            return true;
        }
        has_ended |= all.intact_highest < revision && all.base < revision;
    }
    return false;
}

/* Returns true if a rollback or restore has discarded the state at the target time. */
static bool is_abandoned(const struct trial *t)
{
    const struct model_state *wanted = marked_state(t);
    const struct model_state *s = &t->w->states[t->w->state_count - 1];
    while (s != wanted && s != &t->w->states[s->parent]) {
        s = &t->w->states[s->parent];
    }
    return wanted != NULL && s != wanted;
}

static bool rejection_is_justified(struct trial *t)
{
    const struct model_world *w = t->w;
    if (t->timeline == 0) {
        struct inventory inv = inventory_of(t->copy, t->number, INT64_MAX);
        bool is_between =
            (t->target.kind == BACKUP_TO_TIME &&
             (!is_marked(w, t->target.at) || is_abandoned(t))) ||
            (t->target.kind == BACKUP_TO_REVISION && is_between_timelines(t, t->target.at));
        return t->number == 0
                   ? is_between || w->may_be_unrelated || w->had_skew || is_tampered(t->copy)
                   : inv.is_tampered || inv.intact_highest == 0;
    }
    int64_t revision = t->target.kind == BACKUP_LATEST ? INT64_MAX : t->target.at;
    if (t->target.kind == BACKUP_TO_TIME) {
        const struct model_state *s = marked_state(t);
        /* An abandoned branch is only restored if its timeline is named. */
        if (s == NULL || (s->timelines >> t->timeline & 1) == 0) {
            return true;
        }
        revision = s->revision;
    }
    struct inventory inv = inventory_of(t->copy, t->timeline, revision);
    if (inv.is_origin_tampered || (inv.is_tampered && inv.tampered_highest >= inv.base) ||
        (inv.is_tampered && t->target.kind == BACKUP_TO_TIME)) {
        return true;
    }
    if (w->had_interruption && strstr(buf_cstr(&t->why), "users and roles") != NULL) {
        return true;
    }
    /* A child's first base backup may have the revision of a time before the child began. */
    if (t->target.kind == BACKUP_TO_TIME && t->timeline > 1 && t->number != 0) {
        return true;
    }
    return inv.base == 0 || inv.reach < (revision == INT64_MAX ? inv.intact_highest : revision);
}

static void trial_check(struct trial *t)
{
    trial_run(t);
    totals.tampered += is_tampered(t->copy) ? 1 : 0;
    if (t->err != 0) {
        totals.rejected[t->target.kind]++;
        if (!rejection_is_justified(t)) {
            trial_fail(t, "unjustified refusal");
        }
        return;
    }
    totals.exact[t->target.kind]++;
    result_check(t);
    if (t->target.kind == BACKUP_LATEST) {
        latest_check(t);
    }
}

/* ---- trials ---- */

static void trial_draw(struct model_world *w, const struct model_copy *original)
{
    struct model_copy copy;
    struct trial t = {.w = w, .copy = &copy};
    const struct model_state *s = &w->states[prng_below(&w->prng, w->state_count)];
    int64_t begin_s = w->states[0].begin_ms / 1000 - 5;
    uint64_t span_s = (uint64_t)(model_now_ms(w) / 1000 - begin_s) + 5;
    model_copy_clone(&copy, original);
    for (uint64_t n = prng_below(&w->prng, 3) * prng_below(&w->prng, 3); n > 0; n--) {
        model_copy_tamper(&copy, w, true);
    }
    t.target.kind = (enum backup_target_kind)prng_below(&w->prng, 3);
    t.target.at = t.target.kind == BACKUP_TO_REVISION ? s->revision
                  : prng_below(&w->prng, 2) == 0
                      ? s->begin_ms / 1000 + (int64_t)prng_below(&w->prng, 4)
                      : begin_s + (int64_t)prng_below(&w->prng, span_s);
    if (prng_below(&w->prng, 2) == 0) {
        bool is_own = t.target.kind != BACKUP_LATEST && s->timelines != 0;
        t.number = is_own ? (uint32_t)__builtin_ctzll(s->timelines)
                          : 1 + (uint32_t)prng_below(&w->prng, model_timeline(w));
    }
    trial_check(&t);
    buf_deinit(&t.why);
    model_copy_free(&copy);
}

/* ---- continuing `latest` ---- */

static uint32_t file_hash(struct env_disk *disk, const char *path)
{
    struct bolt_tx *tx;
    struct mvcc_file_status status;
    assert_int_equal(bolt_open_readonly(disk, path, NULL, &tx), 0);
    assert_int_equal(bolt_check(tx, NULL, NULL), 0);
    assert_int_equal(mvcc_file_status(tx, &status), 0);
    bolt_close_readonly(tx);
    return status.hash;
}

static bool latest_read(struct backup_fetch *f, uint32_t number, bool continues, const char *path,
                        struct backup_point *out)
{
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    struct backup_timeline_info *ends;
    struct buf why = BUF_INIT;
    size_t count, at;
    assert_int_equal(backup_fetch_timelines(f, &ends, &count, &why), 0);
    int err = continues ? backup_fetch_continue(f, ends, count, number, path, out, &why)
                        : backup_fetch_target(f, ends, count, number, latest, path, &at, out, &why);
    mem_free(ends);
    buf_deinit(&why);
    return err == 0;
}

/* Hides a run of objects during the first read. All buckets must then equal those of a full read. */
static void continuation_check(struct model_world *w, const struct model_copy *original)
{
    struct model_copy copy;
    struct backup_point continued, full;
    struct sim_disk *disk = sim_disk_create();
    model_copy_clone(&copy, original);
    struct backup_fetch f = model_fetch(w, &copy.store);
    f.wait = model_copy_wait(&copy);
    f.disk = sim_disk_env(disk);
    f.keeps_replay = true;
    if (prng_below(&w->prng, 3) == 0) {
        model_copy_tamper(&copy, w, false);
    }
    size_t first = prng_below(&w->prng, copy.count);
    size_t end = prng_below(&w->prng, 4) == 0 ? first + 1 : copy.count;
    uint32_t number = first % 4 == 0 ? 0 : (uint32_t)strtoul(copy.objects[first].name, NULL, 10);
    for (size_t i = first; i < end; i++) {
        copy.objects[i].is_hidden = true;
    }
    bool has_file = latest_read(&f, number, false, "continued", &continued);
    for (size_t i = first; i < end; i++) {
        copy.objects[i].is_hidden = false;
    }
    if (has_file && latest_read(&f, number, true, "continued", &continued)) {
        assert_true(latest_read(&f, number, false, "full", &full));
        assert_int_equal(continued.revision, full.revision);
        assert_int_equal(continued.time_s, full.time_s);
        assert_int_equal(continued.last_record, full.last_record);
        assert_int_equal(file_hash(f.disk, "continued"), file_hash(f.disk, "full"));
        totals.continued++;
    } else if (has_file) {
        totals.not_continued++;
    }
    backup_fetch_deinit(&f);
    sim_disk_destroy(disk);
    model_copy_free(&copy);
}

/* ---- the status ---- */

/* Guarantee 6: ten minutes after any tampering, a green status means that `latest` is correct. */
static void status_check(struct model_world *w)
{
    struct backup_agent_status *status = mem_alloc(sizeof(*status));
    struct model_copy copy;
    struct trial t = {.w = w, .copy = &copy, .target = {.kind = BACKUP_LATEST}};
    model_copy_load(&copy, w);
    for (uint64_t n = 1 + prng_below(&w->prng, 4); n > 0; n--) {
        model_copy_tamper(&copy, w, false);
    }
    model_copy_apply(&copy, w);
    model_copy_free(&copy);
    if (prng_below(&w->prng, 2) == 0) {
        model_write(w);
    }
    model_wait_ms(w, TEN_MINUTES_MS);
    assert_true(backup_agent_evaluate(&w->uploaders[0].backup, status));
    bool is_green = status->status.severity <= BACKUP_NOTE;
    totals.green += is_green ? 1 : 0;
    totals.not_green += is_green ? 0 : 1;
    model_copy_load(&copy, w);
    trial_run(&t);
    const struct model_state *now = &w->states[w->state_count - 1];
    if (is_green && (t.err != 0 || t.got.keys != now->keys || t.got.users != now->users)) {
        trial_fail(&t, "the status is green, but `latest` is not the current state");
    }
    buf_deinit(&t.why);
    model_copy_free(&copy);
    mem_free(status);
}

/* Adds a segment far beyond the current revision. Unlike most tampering, a new base backup does not
 * repair this. */
static void far_object_add(struct model_world *w)
{
    const struct backup_timeline timeline_name = {model_timeline(w),
                                                  core_cluster_id(driver_core(w->member.driver))};
    const int64_t revision = w->states[w->state_count - 1].revision + 1000;
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(&timeline_name,
                        &(struct backup_segment){.to = revision, .from = revision - 1}, name);
    sim_bucket_add_empty(w->bucket, name);
}

static void restores_are_exact_or_rejected(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + world_count; seed++) {
        struct model_world *w = model_world_run(seed);
        struct model_copy original;
        model_copy_load(&original, w);
        for (int i = 0; i < RESTORES_PER_WORLD; i++) {
            trial_draw(w, &original);
        }
        if (seed % 3 == 0) {
            far_object_add(w);
        }
        status_check(w);
        status_check(w);
        for (int i = 0; i < CONTINUATIONS_PER_WORLD; i++) {
            continuation_check(w, &original);
        }
        model_copy_free(&original);
        model_world_free(w);
    }
    print_message("%" PRIu64 " restores, %zu from a tampered repository; none wrong\n"
                  "exact / refused with a reason: latest %zu / %zu, revision %zu / %zu, time %zu / "
                  "%zu\nstatus after damage: %zu green and restorable, %zu not green\n",
                  world_count * RESTORES_PER_WORLD, totals.tampered, totals.exact[0],
                  totals.rejected[0], totals.exact[1], totals.rejected[1], totals.exact[2],
                  totals.rejected[2], totals.green, totals.not_green);
    print_message("`latest` continued exactly / needed a full read: %zu / %zu\n", totals.continued,
                  totals.not_continued);
    assert_true(world_count < 10 || (totals.continued > world_count && totals.not_continued > 0));
    for (size_t kind = 0; world_count >= 10 && kind < 3; kind++) {
        assert_true(totals.exact[kind] > 5 * world_count && totals.rejected[kind] > 0);
    }
}

static void discard(void *arg, const struct log_line *line)
{
    (void)arg;
    (void)line;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(restores_are_exact_or_rejected)};
    world_count = argc > 1 ? strtoull(argv[1], NULL, 10) : world_count;
    first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : first_seed;
    if (getenv("MODEL_VERBOSE") == NULL) {
        log_sink_set(discard, NULL);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
