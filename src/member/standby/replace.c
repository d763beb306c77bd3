/* SPDX-License-Identifier: Apache-2.0
 *
 * The state machine that replaces the standby's member (switch.h), for a reseed or a promotion.
 *
 * Each kind passes through its stages of the table below, in order. A failure leads to CLEARING, and
 * from there to IDLE. A planned promotion keeps following until it commits, and fails as soon as the
 * source has another write. The expiry of a lease is not a write.
 */
#include <inttypes.h>

#include "backup/repository/timeline.h"
#include "base/error_text.h"
#include "base/log.h"
#include "core/conditions.h"
#include "core/db_access.h"
#include "standby/internal.h"

enum { TOKEN_BYTES = 16, QUIET_MS = 5000, STALL_MS = 15000, RESEED_RETRY_MS = 10000 };
enum { SPACE_RETRY_MS = 5000 }; /* the member retries a write that found no space every second */
enum { RESEED = 1 << REPLACE_RESEED, PLANNED = 1 << REPLACE_PLANNED, FORCED = 1 << REPLACE_FORCED };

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
void standby_replace_prepare(struct standby *s, int64_t old_rev)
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
                  .highest_rev = s->state.highest_rev,
                  .snapshot_s = s->state.snapshot_s},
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

static char *failure_of(struct replace *r, enum replace_kind kind)
{
    return kind == REPLACE_RESEED ? r->failure : r->promotion_failure;
}

/* Records a failure, unless `cause` is empty. */
static void fail(struct standby *s, const char *what, const char *cause)
{
    struct replace *r = &s->replace;
    if (cause[0] != '\0' && !r->has_failed) {
        r->has_failed = true;
        standby_reason(failure_of(r, r->kind), "%s%s", what, cause);
        log_error(r->kind == REPLACE_RESEED ? "cannot reseed the standby; it keeps its data"
                                            : "cannot promote the standby",
                  LOG_STR("reason", failure_of(r, r->kind)));
    }
}

/* ---- the stages ---- */

static int prune_run(struct standby *s, struct buf *error)
{
    return standby_switch_make_room(s->env->disk, s->data_dir, error);
}

/* A proposal that has timed out may still be applied, so the log must be applied too. After pruning,
 * the member rejects requests until it has noticed the free space. */
static bool is_drained(struct standby *s)
{
    struct core *core = driver_core(s->driver);
    struct core_log_positions log = core_log_positions(core);
    uint64_t waited_ms = env_mono_ms(s->env) - s->replace.stage_ms;
    if (waited_ms >= STALL_MS) {
        fail(s, "", "the standby cannot store its last revisions. Run `cairnctl doctor`");
    }
    bool has_pruned = s->replace.kind != REPLACE_RESEED;
    if (has_pruned && waited_ms < SPACE_RETRY_MS &&
        (core_is_short_of_space(core) || core_is_commit_blocked(core))) {
        return false;
    }
    return s->follow.entry_count == 0 && s->users.stage <= USERS_CHECKING &&
           log.applied == log.last;
}

static void download_enter(struct standby *s)
{
    standby_download_start(s, NULL, true, s->replace.is_automatic);
}

static bool is_downloaded(struct standby *s)
{
    fail(s, "", s->download.failure);
    return s->download.stage == DOWNLOAD_IDLE;
}

/* Only its keys show that a lease has not expired or been revoked since the last comparison. */
static void revoke_enter(struct standby *s)
{
    standby_leases_drop_unused(s, &s->replace.request);
}

static void read_enter(struct standby *s)
{
    s->poll.read_ms = 0;
}

static bool is_current(struct standby *s)
{
    return s->poll.current_ms >
           s->replace.stage_ms + (s->replace.stage == REPLACE_QUIET ? QUIET_MS : 0);
}

static bool is_verified(struct standby *s)
{
    const struct verify *v = &s->verify;
    if (v->stage == VERIFY_IDLE && !(v->has_copied && v->is_equal)) {
        fail(s, "the standby differs from its source: ", s->state.difference);
        fail(s, "cannot verify the standby: ", v->failure);
        ensure(s->replace.has_failed);
    }
    return v->stage == VERIFY_IDLE;
}

static void view_enter(struct standby *s)
{
    s->replace.copies = s->copies;
    standby_replace_prepare(s, standby_rev(s));
    core_request_init(&s->replace.request.as.req, CORE_VIEW);
    standby_submit(s, &s->replace.request);
}

static void build_enter(struct standby *s)
{
    struct replace *r = &s->replace;
    if (r->kind == REPLACE_RESEED) {
        standby_replace_prepare(s, standby_rev(s));
        r->to.conf.file = s->download.snapshot.path;
        r->to.backlog = s->download.backlog.path;
        r->to.min_rev = r->min_rev;
        return;
    }
    r->to.tx = backend_view_tx(r->request.as.view.view);
    r->total_bytes = bolt_tx_size_bytes(r->to.tx);
    r->to.state.last_rev = r->to.old_rev;
    if (r->kind == REPLACE_FORCED) { /* S7 */
        r->to.state.start_rev = backup_bump_revision(
            s->state.highest_rev > r->to.old_rev ? s->state.highest_rev : r->to.old_rev);
    }
}

static int build_run(struct standby *s, struct buf *error)
{
    int err = standby_switch_build(&s->replace.to, error);
    if (s->replace.to.tx != NULL) {
        backend_view_release(s->replace.request.as.view.view);
    }
    return err;
}

/* Grants of leases and changes of users create no revision, so they are compared once more. */
static void compare_enter(struct standby *s)
{
    s->users.copy.due_ms = s->leases.copy.due_ms = 0;
}

static bool is_compared(struct standby *s)
{
    const struct copy *users = &s->users.copy, *leases = &s->leases.copy;
    fail(s, "cannot confirm the source's users: ", users->problem);
    fail(s, "cannot confirm the source's leases: ", leases->problem);
    if (s->copies != s->replace.copies) {
        fail(s, "the source still takes writes: ",
             "its leases or users changed. Stop its clients, and try again");
    }
    return u64_min(users->matched_ms, leases->matched_ms) >= s->replace.stage_ms;
}

static int commit_run(struct standby *s, struct buf *error)
{
    return standby_switch_commit(&s->replace.to, error);
}

static void restart_enter(struct standby *s)
{
    log_info(s->replace.kind == REPLACE_RESEED ? "restarting with the reseeded data"
                                               : "restarting as a promoted member",
             LOG_I64("previous-revision", s->replace.to.old_rev));
    s->on_restart(s->restart_arg);
}

static int clear_run(struct standby *s, struct buf *error)
{
    const struct restore_staging staging = {s->env->disk, NULL, s->data_dir, "", true, NULL};
    if (s->replace.kind == REPLACE_RESEED) {
        standby_download_remove(s);
    }
    return restore_staging_clear(&staging, error);
}

static void idle_enter(struct standby *s)
{
    if (s->replace.cause[0] == '\0' && standby_follow_is_off(s)) {
        standby_follow_resume(s);
    }
}

/* A stage ends when its job and its request have ended, and is_done agrees. Only a stage with
 * is_done can be interrupted. */
static const struct stage {
    unsigned kinds;
    const char *text;
    void (*enter)(struct standby *s);
    int (*job)(struct standby *s, struct buf *error);
    bool (*is_done)(struct standby *s);
} stages[] = {
    [REPLACE_IDLE] = {0, "starting", idle_enter, NULL, NULL},
    [REPLACE_PRUNING] = {PLANNED | FORCED, "checking the free space", NULL, prune_run, NULL},
    [REPLACE_DRAINING] = {RESEED | FORCED, "storing the last revisions", standby_follow_suspend,
                          NULL, is_drained},
    [REPLACE_DOWNLOADING] = {RESEED, "downloading the source's snapshot", download_enter, NULL,
                             is_downloaded},
    [REPLACE_REVOKING] = {FORCED, "removing leases without keys", revoke_enter, NULL, NULL},
    [REPLACE_CATCHING_UP] = {PLANNED, "waiting for the last revision", read_enter, NULL,
                             is_current},
    [REPLACE_QUIET] = {PLANNED, "waiting for 5 s without a write on the source", NULL, NULL,
                       is_current},
    [REPLACE_VERIFYING] = {PLANNED, "comparing the standby with the source", standby_verify_start,
                           NULL, is_verified},
    [REPLACE_VIEWING] = {PLANNED | FORCED, "storing the last revisions", view_enter, NULL, NULL},
    [REPLACE_BUILDING] = {RESEED | PLANNED | FORCED, "building the new data directory", build_enter,
                          build_run, NULL},
    [REPLACE_COMPARING] = {PLANNED, "checking the source again", compare_enter, NULL, is_compared},
    [REPLACE_CONFIRMING] = {PLANNED, "checking the source again", read_enter, NULL, is_current},
    [REPLACE_COMMITTING] = {RESEED | PLANNED | FORCED, "restarting", standby_follow_suspend,
                            commit_run, NULL},
    [REPLACE_RESTARTING] = {RESEED | PLANNED | FORCED, "restarting", restart_enter, NULL, NULL},
    [REPLACE_CLEARING] = {0, "cleaning up", NULL, clear_run, NULL},
};

/* ---- transitions ---- */

static enum replace_stage stage_next(const struct replace *r)
{
    /* If the plan may have survived, only the next start can tell what the member is (S6). */
    if (r->stage == REPLACE_CLEARING) {
        return r->may_be_committed && r->job.err != 0 ? REPLACE_RESTARTING : REPLACE_IDLE;
    }
    unsigned next = r->stage;
    do {
        ensure(++next <= REPLACE_RESTARTING);
    } while ((stages[next].kinds & (1u << r->kind)) == 0);
    return r->has_failed ? REPLACE_CLEARING : (enum replace_stage)next;
}

/* The only function that changes the stage. */
static void advance(struct standby *s)
{
    struct replace *r = &s->replace;
    enum replace_stage next = stage_next(r);
    ensure(!r->job.is_busy && !r->request.is_busy);
    ensure(next != REPLACE_RESTARTING || standby_follow_is_off(s));
    ensure(next != REPLACE_COMMITTING || (r->stage >= REPLACE_BUILDING && !r->has_failed)); /* S6 */
    r->may_be_committed = r->stage == REPLACE_COMMITTING;
    r->job.err = r->request.as.req.err = 0;
    r->stage = next;
    r->stage_ms = r->progress_ms = env_mono_ms(s->env);
    standby_wake(s);
    if (stages[next].enter != NULL) {
        stages[next].enter(s);
    }
    if (stages[next].job != NULL) {
        standby_job_run(s, &r->job, stages[next].job);
    }
}

bool standby_replace_is_promoting(const struct standby *s)
{
    return s->replace.wants_force ||
           (s->replace.stage != REPLACE_IDLE && s->replace.kind != REPLACE_RESEED);
}

/* A standby enforces no quota, but the promoted member does, and must accept new keys. */
static bool fits_quota(const struct standby *s)
{
    int64_t quota = driver_quota_bytes(s->driver);
    return quota < 0 || core_used_bytes(driver_core(s->driver)) < (uint64_t)quota;
}

void standby_replace_start(struct standby *s, enum replace_kind kind)
{
    struct replace *r = &s->replace;
    bool has_newer_data =
        r->kind == REPLACE_RESEED && r->stage >= REPLACE_BUILDING && !r->has_failed;
    if (kind == REPLACE_RESEED && s->client == NULL) {
        standby_reason(r->failure, "it was started without --standby-of");
    } else if (r->stage == REPLACE_IDLE && kind != REPLACE_RESEED && !fits_quota(s)) {
        r->wants_force = false;
        standby_reason(r->promotion_failure,
                       "its quota leaves no space for writes. Restart the standby with "
                       "--quota-backend-bytes=%" PRIu64 " or more, and try again",
                       2 * core_used_bytes(driver_core(s->driver)));
    } else if (r->stage == REPLACE_IDLE) {
        log_info(kind == REPLACE_RESEED ? "reseeding the standby" : "promoting the standby",
                 LOG_BOOL("force", kind == REPLACE_FORCED));
        r->kind = kind;
        r->has_failed = r->wants_force = false;
        r->min_rev = s->state.stopped[0] != '\0' ? 0 : standby_rev(s);
        failure_of(r, kind)[0] = '\0';
        advance(s);
    } else if (kind == REPLACE_FORCED && r->kind != kind && !has_newer_data) {
        r->wants_force = true;
    } else if ((kind == REPLACE_RESEED) != (r->kind == REPLACE_RESEED)) {
        standby_reason(failure_of(r, kind),
                       "a reseed and a promotion cannot run together. Try again later");
    }
}

/* Fails a planned promotion unless the standby can still have every write of the source. */
static void source_assess(struct standby *s)
{
    struct replace *r = &s->replace;
    const char *problem = standby_status_problem(s);
    uint64_t now = env_mono_ms(s->env),
             writes = core_op_counts(driver_core(s->driver))->copied_writes;
    r->progress_ms = problem == NULL || r->progress_rev != standby_rev(s) ? now : r->progress_ms;
    r->progress_rev = standby_rev(s);
    r->writes = r->stage == REPLACE_CATCHING_UP ? writes : r->writes;
    if (problem != NULL && (standby_follow_is_off(s) || now - r->progress_ms >= STALL_MS)) {
        fail(s, "the standby does not follow its source: ", problem);
    } else if (writes != r->writes) {
        fail(s, "the source still takes writes: ",
             "its keys changed. Stop its clients, and try again");
    }
}

static bool stage_has_ended(struct standby *s)
{
    struct replace *r = &s->replace;
    if (r->job.err != 0) {
        fail(s, "", error_cstr(&r->job.error, r->job.err));
    } else if (r->request.as.req.err != 0) {
        fail(s, "cannot use the standby's database: ", err_text(r->request.as.req.err));
    }
    if (stages[r->stage].is_done == NULL) {
        return true;
    }
    if (r->wants_force) {
        fail(s, "", "a forced promotion has taken over");
        standby_download_cancel(s);
    } else if (r->kind == REPLACE_PLANNED) {
        source_assess(s);
    }
    return stages[r->stage].is_done(s) || (r->has_failed && r->stage != REPLACE_DOWNLOADING);
}

/* The repository may be unreachable when the next member needs its parent timeline. */
static void timeline_record(struct standby *s)
{
    uint32_t number = backup_agent_timeline(node_parts(s->node)->backup);
    if (number != 0 && number != s->state.timeline) {
        s->state.timeline = number;
        standby_save(s);
    }
}

void standby_replace_tick(struct standby *s)
{
    struct replace *r = &s->replace;
    timeline_record(s);
    if (r->stage != REPLACE_IDLE) {
        if (r->stage != REPLACE_RESTARTING && !r->job.is_busy && !r->request.is_busy &&
            stage_has_ended(s)) {
            advance(s);
        }
    } else if (r->wants_force) {
        standby_replace_start(s, REPLACE_FORCED);
    } else if (r->cause[0] != '\0' && s->follow.stage != FOLLOW_ENDED &&
               standby_download_is_allowed(s) &&
               s->poll.source_ms > r->stage_ms + (r->has_failed ? RESEED_RETRY_MS : 0)) {
        r->is_automatic = true;
        standby_replace_start(s, REPLACE_RESEED);
    }
}

void standby_replace_describe(const struct standby *s, struct buf *out)
{
    const struct replace *r = &s->replace;
    buf_append_cstr(out, stages[r->stage].text);
    if (r->stage == REPLACE_DOWNLOADING) {
        buf_printf(out, ", %" PRIu64 " of %" PRIu64 " MiB", s->download.bytes >> 20,
                   s->download.total_bytes >> 20);
    } else if (r->stage == REPLACE_BUILDING && r->kind != REPLACE_RESEED) {
        buf_printf(out, ", %" PRIu64 " of %" PRIu64 " MiB", atomic_load(&r->to.copied_bytes) >> 20,
                   r->total_bytes >> 20);
    }
}
