/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when to replace the standby's member (switch.h), for a reseed or a promotion.
 *
 *     reseed    PRUNING -> CHECKING -> DOWNLOADING -> CONFIRMING -> BUILDING -> COMMITTING
 *     planned   QUIET -> VERIFYING -> VIEWING -> BUILDING -> CONFIRMING -> COMMITTING
 *     forced    DRAINING -> VIEWING -> BUILDING -> COMMITTING
 *
 * RESTARTING follows a commit. After a failure, CLEARING removes what was built.
 *
 * A planned promotion keeps following until it commits, and fails as soon as the source has another
 * revision. A snapshot names no cluster, so a reseed reads from the source before and after it.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "backup/repository/timeline.h"
#include "base/backoff.h"
#include "base/log.h"
#include "standby/internal.h"

enum {
    TOKEN_BYTES = 16,
    QUIET_MS = 5000,
    SOURCE_WAIT_MS = 15000, /* for a read on the source, or for the next revision */
    RESEED_PAUSE_MS = 5000,
    RESEED_PAUSE_MAX_MS = 600000,
};

static void stage_set(struct standby *s, enum replace_stage stage)
{
    s->replace.stage = stage;
    s->replace.stage_ms = env_mono_ms(s->env);
    standby_wake(s);
}

static void job_start(struct standby *s, enum replace_stage stage,
                      int (*run)(struct standby *s, struct buf *error))
{
    stage_set(s, stage);
    standby_job_run(s, &s->replace.job, run);
}

bool replace_is_promoting(const struct standby *s)
{
    return s->replace.wants_force ||
           (s->replace.stage != REPLACE_IDLE && s->replace.kind != REPLACE_RESEED);
}

/* A running member ignores --initial-cluster, so that may be out of date. */
static void cluster_format(const struct driver_config *dc, struct buf *out)
{
    struct strv urls = {0};
    strv_split(&urls, dc->advertise_peer_urls, ',');
    buf_clear(out);
    for (size_t i = 0; i < urls.count; i++) {
        buf_printf(out, "%s%s=%s", i > 0 ? "," : "", dc->name, urls.items[i]);
    }
    strv_deinit(&urls);
}

/* The random token gives the member a cluster ID that no other cluster has. */
void replace_prepare(struct standby *s, int64_t old_rev)
{
    struct replace *r = &s->replace;
    const struct driver_config *dc = &s->member->driver;
    void (*append_errno)(struct buf * error) =
        s->member->host == NULL ? NULL : s->member->host->append_errno;
    uint8_t random[TOKEN_BYTES];
    s->env->rand->ops->fill(s->env->rand, random, sizeof(random));
    buf_clear(&r->token);
    buf_append_hex(&r->token, slice_make(random, sizeof(random)));
    r->to = (struct standby_switch){
        .staging = {s->env->disk, append_errno, s->data_dir, "", .keeps_member = old_rev != 0},
        .conf = restore_conf_make(s->env->disk, append_errno, dc->pin, dc->name),
        .state = {.cluster_id = s->state.cluster_id,
                  .source = s->state.source,
                  .highest_rev = s->state.highest_rev},
        .old_rev = old_rev};
    cluster_format(dc, &r->cluster);
    r->to.conf.initial_cluster = buf_cstr(&r->cluster);
    r->to.conf.initial_cluster_token = buf_cstr(&r->token);
    r->to.conf.initial_advertise_peer_urls = dc->advertise_peer_urls;
    if (old_rev != 0) {
        r->to.parent = (struct backup_timeline){(uint32_t)s->state.timeline,
                                                core_cluster_id(driver_core(s->driver))};
    }
}

/* ---- jobs ---- */

static int prune_run(struct standby *s, struct buf *error)
{
    (void)error;
    standby_switch_prune(s->env->disk, s->data_dir, s->replace.prune_ms);
    return 0;
}

static int build_run(struct standby *s, struct buf *error)
{
    struct replace *r = &s->replace;
    if (r->kind == REPLACE_FORCED && r->cause[0] != '\0' && s->download.path != NULL) {
        (void)env_remove_large(s->env->disk, s->download.path); /* of an abandoned reseed */
    }
    int err = standby_switch_build(&r->to, error);
    if (r->to.tx != NULL) {
        backend_view_release(r->view.as.view.view);
    }
    return err;
}

static int commit_run(struct standby *s, struct buf *error)
{
    return standby_switch_commit(&s->replace.to, error);
}

static int clear_run(struct standby *s, struct buf *error)
{
    const struct restore_staging staging = {s->env->disk, NULL, s->data_dir, "", true, NULL};
    if (s->replace.kind == REPLACE_RESEED && s->download.path != NULL) {
        (void)env_remove_large(s->env->disk, s->download.path);
    }
    return restore_staging_clear(&staging, error);
}

/* ---- failures ---- */

PRINTF_LIKE(2, 3) static void fail(struct standby *s, const char *format, ...)
{
    struct replace *r = &s->replace;
    bool is_reseed = r->kind == REPLACE_RESEED;
    char *failure = is_reseed ? r->failure : r->promotion_failure;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(failure, STANDBY_REASON_BYTES, format, args);
    va_end(args);
    log_error(is_reseed ? "cannot reseed the standby; it keeps its data and tries again"
                        : "cannot promote the standby",
              LOG_STR("reason", failure));
    r->may_be_committed = r->stage == REPLACE_COMMITTING;
    r->reseed_ms =
        env_mono_ms(s->env) + backoff_ms(++r->reseeds, RESEED_PAUSE_MS, RESEED_PAUSE_MAX_MS);
    job_start(s, REPLACE_CLEARING, clear_run);
}

/* If the plan may have survived, only the next start can tell what the member is (S6). */
static void on_cleared(struct standby *s)
{
    struct replace *r = &s->replace;
    if (r->job.err != 0 && r->may_be_committed) {
        stage_set(s, REPLACE_RESTARTING);
        s->on_restart(s->restart_arg);
        return;
    }
    stage_set(s, REPLACE_IDLE);
    if (r->cause[0] == '\0' && follow_is_off(s)) {
        follow_resume(s);
    }
}

/* Returns true once the source has responded to a read that began after `ms`. */
static bool has_source_responded(struct standby *s, uint64_t ms)
{
    if (s->follow.stage != FOLLOW_ENDED && poll_has_read_after(s, ms)) {
        return true;
    }
    if (s->follow.stage == FOLLOW_ENDED || env_mono_ms(s->env) - ms >= SOURCE_WAIT_MS) {
        fail(s, "%s",
             s->follow.stage == FOLLOW_ENDED ? status_problem(s)
             : s->poll.failure[0] != '\0'    ? s->poll.failure
                                             : "the source does not respond");
    }
    return false;
}

/* ---- a reseed ---- */

void replace_reseed(struct standby *s, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(s->replace.cause, sizeof(s->replace.cause), format, args);
    va_end(args);
    follow_suspend(s);
    standby_save(s); /* a forced promotion needs the source's highest revision */
    s->log_ms = 0;
}

static void reseed_start_if_due(struct standby *s)
{
    struct replace *r = &s->replace;
    bool is_idle =
        s->users.stage == USERS_IDLE && !s->download.is_active && s->follow.entry_count == 0;
    if (r->cause[0] != '\0' && s->follow.stage != FOLLOW_ENDED && is_idle &&
        env_mono_ms(s->env) >= r->reseed_ms) {
        r->kind = REPLACE_RESEED;
        r->prune_ms = standby_wall_ms(s);
        job_start(s, RESEED_PRUNING, prune_run);
    }
}

static void reseed_continue(struct standby *s)
{
    struct replace *r = &s->replace;
    if (r->stage == RESEED_PRUNING) {
        stage_set(s, RESEED_CHECKING);
    } else if (r->stage == RESEED_CHECKING && has_source_responded(s, r->stage_ms)) {
        log_info("reseeding the standby", LOG_STR("reason", r->cause));
        stage_set(s, RESEED_DOWNLOADING);
        download_start_copy(s);
    } else if (r->stage == RESEED_DOWNLOADING && !s->download.is_active && s->download.err != 0) {
        fail(s, "%s", s->download.failure);
    } else if (r->stage == RESEED_DOWNLOADING && !s->download.is_active) {
        stage_set(s, RESEED_CONFIRMING);
    } else if (r->stage == RESEED_CONFIRMING && has_source_responded(s, r->stage_ms)) {
        replace_prepare(s, standby_rev(s));
        r->to.conf.file = s->download.path;
        job_start(s, REPLACE_BUILDING, build_run);
    }
}

/* ---- a promotion ---- */

static void promotion_start(struct standby *s, bool is_forced)
{
    struct replace *r = &s->replace;
    r->wants_force = false;
    log_info("promoting the standby", LOG_BOOL("force", is_forced));
    r->kind = is_forced ? REPLACE_FORCED : REPLACE_PLANNED;
    r->promotion_failure[0] = '\0';
    r->quiet_rev = 0;
    r->progress_ms = env_mono_ms(s->env);
    stage_set(s, is_forced ? PROMOTE_DRAINING : PROMOTE_QUIET);
    if (is_forced) {
        follow_suspend(s);
        download_cancel(s);
    }
}

void replace_promote(struct standby *s, bool is_forced)
{
    struct replace *r = &s->replace;
    bool is_reseed_built =
        r->kind == REPLACE_RESEED && r->stage >= REPLACE_BUILDING && r->stage != REPLACE_CLEARING;
    if (r->stage == REPLACE_IDLE) {
        promotion_start(s, is_forced);
    } else if (is_forced && r->kind != REPLACE_FORCED && !is_reseed_built) {
        r->wants_force = true;
        standby_wake(s);
    } else if (r->kind == REPLACE_RESEED) {
        standby_reason(r->promotion_failure, "the standby is being reseeded. Try again afterward");
    }
}

/* Fails a planned promotion unless the standby can still have everything that the source has. */
static bool is_source_quiet(struct standby *s)
{
    const struct replace *r = &s->replace;
    int64_t newest = s->poll.source_rev > standby_rev(s) ? s->poll.source_rev : standby_rev(s);
    if (follow_is_off(s)) {
        fail(s, "the standby does not follow its source: %s", status_problem(s));
    } else if (newest != r->quiet_rev) {
        fail(s,
             "the source still takes writes: its revision rose from %" PRId64 " to %" PRId64
             ". Stop its clients, wait until their leases have expired, and try again",
             r->quiet_rev, newest);
    }
    return r->stage != REPLACE_CLEARING;
}

static void quiet_continue(struct standby *s)
{
    struct replace *r = &s->replace;
    uint64_t now = env_mono_ms(s->env);
    if (r->quiet_rev == 0 && has_source_responded(s, r->stage_ms)) {
        r->quiet_rev = s->poll.source_rev;
        r->quiet_ms = now;
    }
    if (r->quiet_rev == 0 || !is_source_quiet(s)) {
        return;
    }
    const char *problem = status_problem(s);
    if (problem == NULL || r->progress_rev != standby_rev(s)) {
        r->progress_rev = standby_rev(s);
        r->progress_ms = now;
    }
    if (s->poll.current_ms >= r->quiet_ms + QUIET_MS && s->verify.stage == VERIFY_IDLE) {
        stage_set(s, PROMOTE_VERIFYING);
        verify_start(s);
    } else if (now - r->progress_ms >= SOURCE_WAIT_MS) {
        fail(s, "the standby does not follow its source: %s", problem);
    }
}

static void view_start(struct standby *s)
{
    struct replace *r = &s->replace;
    replace_prepare(s, standby_rev(s));
    r->to.state.last_rev = r->to.old_rev;
    r->copies = s->copies;
    if (r->kind == REPLACE_FORCED) { /* S7 */
        r->to.state.start_rev = backup_bump_revision(
            s->state.highest_rev > r->to.old_rev ? s->state.highest_rev : r->to.old_rev);
    }
    stage_set(s, PROMOTE_VIEWING);
    core_request_init(&r->view.as.req, CORE_VIEW);
    standby_submit(s, &r->view);
}

static void on_verified(struct standby *s)
{
    if (s->verify.failure[0] != '\0') {
        fail(s, "cannot verify the standby: %s", s->verify.failure);
    } else if (s->state.difference[0] != '\0') {
        fail(s, "the standby differs from its source: %s", s->state.difference);
    } else {
        view_start(s);
    }
}

static void on_view(struct standby *s)
{
    struct replace *r = &s->replace;
    if (r->view.as.req.err != 0) {
        fail(s, "cannot read the standby's database: %s", err_text(r->view.as.req.err));
        return;
    }
    r->to.tx = backend_view_tx(r->view.as.view.view);
    r->total_bytes = bolt_tx_size_bytes(r->to.tx);
    job_start(s, REPLACE_BUILDING, build_run);
}

/* A proposal that has timed out may still be applied, so the log must be applied too. */
static bool is_drained(struct standby *s)
{
    struct core_log_positions log = core_log_positions(driver_core(s->driver));
    return s->follow.entry_count == 0 && !s->download.is_active && log.applied == log.last;
}

static void commit_start(struct standby *s)
{
    follow_suspend(s);
    job_start(s, REPLACE_COMMITTING, commit_run);
}

static bool is_compared(const struct copy *c, bool is_idle, uint64_t since_ms)
{
    return is_idle && c->start_ms >= since_ms;
}

/* Grants of leases and changes of users create no revision, so they are compared once more too. */
static void confirm_continue(struct standby *s)
{
    struct replace *r = &s->replace;
    const struct copy *users = &s->users.copy, *leases = &s->leases.copy;
    if (!is_compared(users, s->users.stage == USERS_IDLE, r->stage_ms) ||
        !is_compared(leases, s->leases.stage == LEASES_IDLE, r->stage_ms)) {
        r->progress_ms = env_mono_ms(s->env); /* the last read on the source follows them */
        if (r->progress_ms - r->stage_ms >= SOURCE_WAIT_MS &&
            (!s->follow.is_verified || s->poll.failure[0] != '\0')) {
            fail(s, "the connection to the source was lost");
        }
    } else if (users->problem[0] != '\0' || leases->problem[0] != '\0') {
        fail(s, "cannot confirm the source's users and leases: %s",
             users->problem[0] != '\0' ? users->problem : leases->problem);
    } else if (s->copies != r->copies) {
        fail(s, "the source still takes writes: its leases or users changed. Stop its clients, and "
                "try again");
    } else if (has_source_responded(s, r->progress_ms)) {
        commit_start(s);
    }
}

static void promotion_continue(struct standby *s)
{
    struct replace *r = &s->replace;
    if (r->stage == PROMOTE_QUIET) {
        quiet_continue(s);
    } else if (r->stage == PROMOTE_VERIFYING && is_source_quiet(s) &&
               s->verify.stage == VERIFY_IDLE) {
        on_verified(s);
    } else if (r->stage == PROMOTE_DRAINING && is_drained(s)) {
        view_start(s);
    } else if (r->stage == PROMOTE_DRAINING &&
               env_mono_ms(s->env) - r->stage_ms >= SOURCE_WAIT_MS) {
        fail(s, "the standby cannot store its last revisions. Run `cairnctl doctor`");
    } else if (r->stage == PROMOTE_VIEWING && !r->view.is_busy) {
        on_view(s);
    } else if (r->stage == PROMOTE_CONFIRMING && is_source_quiet(s)) {
        confirm_continue(s);
    }
}

/* ---- both ---- */

/* The repository may be unreachable when the next member needs its parent timeline. */
static void timeline_record(struct standby *s)
{
    uint32_t number = backup_agent_timeline(node_parts(s->node)->backup);
    if (number != 0 && number != s->state.timeline) {
        s->state.timeline = number;
        standby_save(s);
    }
}

void replace_tick(struct standby *s)
{
    struct replace *r = &s->replace;
    timeline_record(s);
    if (r->job.is_busy || r->stage == REPLACE_RESTARTING) {
        return;
    }
    if (r->wants_force && (r->stage <= PROMOTE_VERIFYING || r->stage == PROMOTE_CONFIRMING)) {
        promotion_start(s, true); /* it takes over from whatever waits for the source */
    } else if (r->stage == REPLACE_IDLE) {
        reseed_start_if_due(s);
    } else if (r->stage == REPLACE_CLEARING) {
        on_cleared(s);
    } else if ((r->stage == REPLACE_BUILDING || r->stage == REPLACE_COMMITTING) &&
               r->job.err != 0) {
        fail(s, "%s", buf_cstr(&r->job.error));
    } else if (r->stage == REPLACE_BUILDING && r->kind == REPLACE_PLANNED) {
        stage_set(s, PROMOTE_CONFIRMING);
        s->users.copy.due_ms = s->leases.copy.due_ms = 0;
    } else if (r->stage == REPLACE_BUILDING) {
        commit_start(s);
    } else if (r->stage == REPLACE_COMMITTING) {
        log_info(r->kind == REPLACE_RESEED ? "restarting with the reseeded data"
                                           : "restarting as a promoted member",
                 LOG_I64("previous-revision", r->to.old_rev));
        stage_set(s, REPLACE_RESTARTING);
        s->on_restart(s->restart_arg);
    } else {
        (r->kind == REPLACE_RESEED ? reseed_continue : promotion_continue)(s);
    }
}

void replace_describe(const struct standby *s, struct buf *out)
{
    static const char *const texts[] = {
        [REPLACE_IDLE] = "starting",
        [RESEED_PRUNING] = "removing old directories",
        [RESEED_CHECKING] = "checking the source",
        [RESEED_DOWNLOADING] = "downloading the source's snapshot",
        [RESEED_CONFIRMING] = "checking the source",
        [PROMOTE_QUIET] =
            "waiting for the last revision, and for 5 s without a write on the source",
        [PROMOTE_VERIFYING] = "comparing the standby with the source",
        [PROMOTE_DRAINING] = "storing the last revisions",
        [PROMOTE_VIEWING] = "storing the last revisions",
        [REPLACE_BUILDING] = "building the new data directory",
        [PROMOTE_CONFIRMING] = "checking the source's revision again",
        [REPLACE_COMMITTING] = "restarting",
        [REPLACE_CLEARING] = "cleaning up",
        [REPLACE_RESTARTING] = "restarting",
    };
    const struct replace *r = &s->replace;
    buf_append_cstr(out, texts[r->stage]);
    if (r->stage == RESEED_DOWNLOADING) {
        buf_printf(out, ", %" PRIu64 " of %" PRIu64 " MiB", s->download.bytes >> 20,
                   s->download.total_bytes >> 20);
    } else if (r->stage == REPLACE_BUILDING && r->kind != REPLACE_RESEED) {
        buf_printf(out, ", %" PRIu64 " of %" PRIu64 " MiB", atomic_load(&r->to.copied_bytes) >> 20,
                   r->total_bytes >> 20);
    }
}
