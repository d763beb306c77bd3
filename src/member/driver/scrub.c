/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/scrub: all of the database file is read every few days, and damage is told.
 *
 * Problem     What a disk has lost shows when somebody asks for it, which may be when the other members
 *             have lost it, too.
 * Design      A step of STEP_BYTES by a work thread, then a pause, so that one way over the file takes
 *             the time that was set: 14 KB a second of 8 GB in a week. Each step reads the newest state, so
 *             nothing is held. What is found and can be mended is written anew by ordinary commits
 *             (backend/space).
 *             Behind a start that has read almost nothing the first way over the file also finds its free
 *             pages (bolt_db_free): without pauses but for as long as each step took, so that the disk is
 *             others' for half of the time, and less when upkeep has to yield (base/pace); when much of the
 *             file is free, all the time is taken.
 *             A disk that has lost one page has often lost more, and a week is long enough for the others'
 *             to lose them, too: when damage is found, by whomever, one such way begins at once.
 * Invariants  One step runs at a time; a stop waits for it.
 */
#include "base/bytes.h"
#include "base/lane.h"
#include "base/log.h"
#include "driver/internal.h"

enum {
    STEP_BYTES = 256 << 10,
    FIND_BYTES = 1 << 20,    /* a step that finds free pages */
    PIECE_BYTES = 64 << 10,  /* least of a step */
    FIND_AGAIN_SHARE = 1000, /* of scrub_ms, when damage has hidden some: 10 minutes of a week */
    FIND_AGAIN_MS = 600000,  /* without that */
    CROWDED_MS = 1000,       /* between two steps, while what is found could not be remembered */
    HOPE_MS = 30000,         /* that what is lost comes back from the other members */
    LOST_TRIES = HOPE_MS / DRIVER_LOST_PAUSE_MS,
};

static void sound_alarm(struct driver *d);

static void tell_damage(struct driver *d)
{
    struct backend *b = core_backend(d->core);
    const struct bolt_damage found = backend_damage(b);
    if (found.found == d->scrub.told) {
        return;
    }
    d->stats.damaged_runs += found.found - d->scrub.told;
    d->scrub.told = found.found;
    char text[BOLT_ERROR_TEXT_BYTES];
    backend_error_text(b, text, sizeof(text));
    log_error("the disk does not return the database as it was written",
              LOG_U64("damaged-page-runs", found.found), LOG_U64("of-them-lost", found.lost),
              LOG_STR("last", text));
    sound_alarm(d);
}

static void tell_lost(struct driver *d)
{
    struct scrub_job *s = &d->scrub;
    uint64_t lost = backend_damage(core_backend(d->core)).lost, now = env_mono_ms(d->env);
    if (d->stats.lost_runs == 0 || lost < d->stats.lost_runs) {
        s->hope_ms = now;
    }
    if (lost == 0 && d->stats.lost_runs > 0) {
        log_info("nothing of the database is lost any more");
        s->is_past_hope = false;
    } else if (!s->is_past_hope && now - s->hope_ms >= HOPE_MS) {
        log_error(
            "what the disk has lost has not come back: restart this member, and it gets another "
            "member's database; if it is the only one, restore a backup",
            LOG_U64("lost-page-runs", lost));
        s->is_past_hope = true;
    }
    d->stats.lost_runs = lost;
}

void driver_scrub_look(struct driver *d)
{
    ensure_lane(LANE_LOOP);
    tell_damage(d);
    tell_lost(d);
}

bool driver_is_damaged(const struct driver *d)
{
    return d->scrub.is_past_hope;
}

bool driver_waits_for_page(const struct driver *d, int err, unsigned tries)
{
    return err == ERR_CORRUPT && tries < LOST_TRIES && !d->is_stopping && !d->is_failed &&
           core_members(d->core)->count > 1 && backend_damage(core_backend(d->core)).found > 0;
}

static void tell_free(struct driver *d)
{
    bool is_wrong = backend_free(core_backend(d->core)) == BOLT_FREE_WRONG;
    if (is_wrong && !d->scrub.has_told_free) {
        log_error(
            "the database has other free pages than were written: they are not used, and the next "
            "start reads all of it");
    }
    d->scrub.has_told_free = is_wrong;
}

static void scrub_run(struct env_job *job)
{
    struct scrub_job *s = container_of(job, struct scrub_job, job);
    s->err = bolt_scrub_step(backend_view_tx(s->view), &s->at, s->step_bytes);
}

/* Free pages are not known yet, and the file has grown by them. */
static bool is_urgent(const struct backend *b)
{
    return backend_free(b) == BOLT_FREE_WANTED &&
           backend_size_bytes(b) > backend_used_bytes(b) / 2 * 3;
}

/* *out_ms: until the next step; false: there is none. */
static bool pause_of(const struct driver *d, uint64_t *out_ms)
{
    const struct backend *b = core_backend(d->core);
    switch (backend_free(b)) {
    case BOLT_FREE_WANTED: *out_ms = is_urgent(b) ? 0 : d->scrub.took_ms; return true;
    case BOLT_FREE_FAILED:
        *out_ms = d->config.scrub_ms > 0 ? d->config.scrub_ms / FIND_AGAIN_SHARE : FIND_AGAIN_MS;
        return true;
    case BOLT_FREE_KNOWN:
    case BOLT_FREE_FOUND:
    case BOLT_FREE_WRONG: break;
    }
    *out_ms = d->config.scrub_ms / (backend_used_bytes(b) / STEP_BYTES + 1) + 1;
    if (d->scrub.is_alarmed) {
        *out_ms = u64_min(*out_ms, backend_damage(b).is_crowded ? CROWDED_MS : d->scrub.took_ms);
    }
    return d->config.scrub_ms > 0;
}

static void begin_anew(struct driver *d)
{
    bolt_scrub_deinit(&d->scrub.at);
    bolt_scrub_init(&d->scrub.at);
}

static void rest(struct driver *d)
{
    uint64_t ms;
    if (backend_free(core_backend(d->core)) == BOLT_FREE_FAILED && d->scrub.at.bytes > 0) {
        begin_anew(d); /* only a whole way finds them */
    }
    if (pause_of(d, &ms)) {
        d->env->exec->ops->timer_start(d->env->exec, &d->scrub.pause, ms);
    }
}

static bool finds_free(const struct backend *b)
{
    return backend_free(b) == BOLT_FREE_WANTED || backend_free(b) == BOLT_FREE_FAILED;
}

/* Now, or when the step is over. */
static void begin_anew_soon(struct driver *d)
{
    d->scrub.is_old = d->scrub.view != NULL;
    if (!d->scrub.is_old) {
        begin_anew(d);
    }
}

/* A way that finds free pages goes on, and that one follows it. */
static void sound_alarm(struct driver *d)
{
    struct scrub_job *s = &d->scrub;
    if (s->is_alarmed || d->config.scrub_ms == 0) {
        return;
    }
    s->is_alarmed = true;
    if (!finds_free(core_backend(d->core))) {
        begin_anew_soon(d);
    }
    if (s->pause.is_active) {
        rest(d);
    }
}

static void scrub_done(struct env_job *job)
{
    struct driver *d = container_of(job, struct driver, scrub.job);
    struct scrub_job *s = &d->scrub;
    ensure(s->view != NULL);
    tell_damage(d);
    backend_view_unpin(s->view);
    s->view = NULL;
    s->took_ms = env_mono_ms(d->env) - s->began_ms;
    tell_free(d);
    if (s->err == ERR_END && s->at.finds_free) {
        log_info("found the free pages of the database", LOG_U64("bytes-read", s->at.bytes),
                 LOG_U64("lost-page-runs", s->at.damaged));
    } else if (s->err == ERR_END) {
        log_info("read all of the database to see whether the disk still has it",
                 LOG_U64("bytes", s->at.bytes), LOG_U64("lost-page-runs", s->at.damaged));
        d->stats.scrubbed_ms = env_mono_ms(d->env);
        s->is_alarmed = s->is_alarmed && s->is_old;
    } else if (s->err != 0) {
        log_warn("failed to read all of the database to see whether the disk still has it",
                 LOG_U64("bytes-read", s->at.bytes), LOG_ERR(s->err));
        s->is_alarmed = false; /* or it would run up to the same place without rest */
    }
    if (s->err != 0 || s->is_old) {
        begin_anew(d);
        s->is_old = false;
    }
    if (!d->is_stopping && !d->is_failed) {
        rest(d);
    }
    driver_schedule(d);
}

/* 0: others need the disk.  Who only looks whether it is all there does not ask for it: the pauses are long,
 * and shorter steps in them would take longer than the time that was set. */
static uint64_t step_bytes(struct driver *d)
{
    const struct backend *b = core_backend(d->core);
    if (!finds_free(b) && !d->scrub.is_alarmed) {
        return STEP_BYTES;
    }
    uint64_t most = d->config.find_step_bytes != 0 ? d->config.find_step_bytes : FIND_BYTES;
    most = finds_free(b) ? most : STEP_BYTES;
    uint64_t piece = most < PIECE_BYTES ? most : PIECE_BYTES;
    struct pace *pace = is_urgent(b) ? NULL : &d->pace;
    return pace_take(pace, PACE_SCRUB, most / piece, piece, env_mono_ms(d->env)) * piece;
}

static void on_pause_over(struct env_timer *t)
{
    struct driver *d = container_of(t, struct driver, scrub.pause);
    struct scrub_job *s = &d->scrub;
    if (d->is_stopping || d->is_failed) {
        return;
    }
    ensure(s->view == NULL);
    s->step_bytes = step_bytes(d);
    if (s->step_bytes == 0) {
        d->env->exec->ops->timer_start(d->env->exec, &s->pause, PACE_STEP_MS);
        return;
    }
    s->view = backend_view_pin(core_backend(d->core));
    s->began_ms = env_mono_ms(d->env);
    s->job.run = scrub_run;
    s->job.done = scrub_done;
    d->env->exec->ops->submit(d->env->exec, ENV_LANE_WORK, &s->job);
}

void driver_scrub_start(struct driver *d)
{
    rest(d);
}

void driver_scrub_opened(struct driver *d)
{
    begin_anew_soon(d);
    d->scrub.told = 0;
    tell_damage(d);
}

void driver_scrub_init(struct driver *d)
{
    bolt_scrub_init(&d->scrub.at);
    d->scrub.pause.fire = on_pause_over;
}

void driver_scrub_end(struct driver *d)
{
    d->env->exec->ops->timer_stop(d->env->exec, &d->scrub.pause);
}

void driver_scrub_deinit(struct driver *d)
{
    if (d->scrub.view != NULL) { /* a power cut */
        backend_view_unpin(d->scrub.view);
    }
    bolt_scrub_deinit(&d->scrub.at);
}
