/* SPDX-License-Identifier: Apache-2.0
 *
 * An automatic restore: stages the backup, waits at the barrier and activates the member.
 */
#include "backup/recovery/restored_cluster.h"
#include "base/backoff.h"
#include "base/log.h"
#include "env/data_dir.h"
#include "startup/internal.h"

enum {
    RETRY_MIN_MS = 10000,
    RETRY_MAX_MS = 600000,
    /* A running cluster uploads at least every 3 intervals. */
    QUIET_INTERVALS = 8,
    QUIET_MAX_MS = 600000,
};

void startup_on_progress(void *arg, size_t done, size_t count)
{
    struct startup *st = arg;
    st->objects_done = done;
    st->objects_total = count;
    buf_clear(&st->status);
    buf_printf(&st->status, "restoring from the backup, %zu of %zu objects", done, count);
    if (startup_status_report(st, "")) {
        log_info("restoring from the backup", LOG_U64("objects", done),
                 LOG_U64("total-objects", count));
    }
}

static void success_report(const struct startup *st)
{
    const struct restore_barrier_plan *p = &st->staged.plan;
    int64_t now_s = st->env->clock->ops->wall_ns(st->env->clock) / 1000000000;
    char time[BACKUP_RFC3339_BYTES];
    if (startup_is_bootstrapping(st)) {
        log_info("created a new cluster", LOG_HEX("cluster-id", p->cluster_id),
                 LOG_SLICE("members", p->members));
        return;
    }
    backup_time_rfc3339(p->time_s, time);
    log_info("restore completed", LOG_I64("revision", p->revision), LOG_STR("time", time),
             LOG_I64("age-seconds", now_s - p->time_s), LOG_U64("timeline", st->staged.timeline),
             LOG_U64("next-revision", st->staged.start_revision),
             LOG_HEX("cluster-id", p->cluster_id), LOG_SLICE("members", p->members));
}

/* ---- staging ---- */

/* With --join the machine keeps waiting, because it can still join later. Retries back off: the
 * download may take long, and its failure may be permanent. */
static void failure_record(struct startup *st, struct buf *reason)
{
    uint64_t wait_ms = backoff_ms(++st->failures, RETRY_MIN_MS, RETRY_MAX_MS);
    st->retry_at_ms = st->facts.has_join_list ? env_mono_ms(st->env) + wait_ms : UINT64_MAX;
    buf_clear(&st->failure);
    buf_append_slice(&st->failure, buf_slice(reason));
    buf_clear(reason);
}

int startup_staging_ended(struct startup *st, int err)
{
    st->reported_ms = 0;
    st->is_resumed = st->facts.is_plan_current = true;
    if (err != 0 && st->facts.has_join_list) {
        failure_record(st, st->error);
        return 0;
    }
    return err;
}

int startup_restore(struct startup *st)
{
    st->is_restoring = true;
    int err = startup_listen(st);
    return err != 0 ? err : startup_staging_ended(st, startup_stage(st, st->target));
}

int startup_plan_resume(struct startup *st)
{
    st->is_resumed = st->facts.is_plan_current = true;
    st->is_restoring = !startup_is_bootstrapping(st);
    st->nonce = st->is_restoring ? st->nonce : st->staged.nonce;
    /* An earlier start may have built the member with another pin. */
    char *dir = restore_staging_data_dir(&st->staging);
    char *file = data_dir_path(dir, DATA_DIR_DB);
    int err = startup_pin_check(st, file);
    mem_free(file);
    mem_free(dir);
    return err;
}

/* ---- waiting for the peers ---- */

/* Returns the timeline that the old cluster would upload to now, or NULL.  A running cluster starts
 * a new one when it cannot prove that it continues the previous one. */
static const struct backup_timeline_info *old_cluster_end(const struct startup *st)
{
    const struct backup_timeline_info *found = NULL;
    for (size_t i = 0; i < st->timeline_count; i++) {
        const struct backup_timeline_info *e = &st->timelines[i];
        if (found == NULL
                ? e->timeline.number == st->staged.timeline
                : e->timeline.cluster_id == found->timeline.cluster_id && e->revision > 0) {
            found = e;
        }
    }
    return found;
}

/* Checks whether the old cluster still uploads.  Returns true if `latest` is a newer point now. */
static bool is_outdated(struct startup *st)
{
    struct buf error = BUF_INIT;
    uint64_t now = env_mono_ms(st->env);
    if (st->last_end_ms != 0 && now - st->listed_ms < STARTUP_LIST_PERIOD_MS) {
        return false;
    }
    if (startup_list(st, &error) != 0) {
        log_warn("cannot read the backup repository; the restore waits until it is available",
                 LOG_STR("error", buf_cstr(&error)));
        st->last_end_ms = st->listed_ms = now;
    }
    buf_deinit(&error);
    const struct backup_timeline_info *e = old_cluster_end(st);
    if (e == NULL) {
        /* The repository is probably unmounted. An empty directory does not show that the old
         * cluster has stopped. */
        log_warn("the restored timeline is missing from the repository; the restore waits until it "
                 "is available. Check the mount",
                 LOG_STR("repository", st->fetch.store->url),
                 LOG_U64("timeline", st->staged.timeline));
        st->last_end_ms = st->listed_ms;
        return false;
    }
    if (st->last_end_ms == 0 || !backup_timeline_same_end(e, &st->last_end)) {
        st->last_end = *e;
        st->last_end_ms = st->listed_ms;
    }
    if (st->target.kind != BACKUP_LATEST || st->is_clone) {
        return false;
    }
    return e->timeline.number == st->staged.timeline
               ? restore_barrier_is_outdated(&st->staged.plan, &st->end_at_download, e)
               : st->timeline == 0;
}

struct restore_barrier startup_barrier_of(const struct startup *st,
                                          struct restore_barrier_peer peers[BARRIER_MEMBERS_MAX])
{
    ensure(st->peer_count <= BARRIER_MEMBERS_MAX && st->requests_in_flight == 0);
    /* The source of a clone keeps running, so there is no quiet period to wait for. */
    uint64_t quiet_min =
        st->is_clone ? 0 : st->options.config->backup_interval_ms * QUIET_INTERVALS;
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct startup_peer *o = &st->peers[i];
        peers[i] = (struct restore_barrier_peer){.name = o->name,
                                                 .url = o->urls.items[0],
                                                 .role = o->role,
                                                 .state = o->state,
                                                 .plan = o->status.plan,
                                                 .objects_done = o->status.objects_done,
                                                 .objects_total = o->status.objects_total};
        if (o->state == BARRIER_PEER_RUNNING) {
            peers[i].plan.cluster_id = o->live.cluster_id;
            peers[i].has_seen_us_serve = o->live.is_published;
        }
    }
    return (struct restore_barrier){
        .plan = st->staged.plan,
        .peers = peers,
        .count = st->peer_count,
        .quiet_ms = st->last_end_ms == 0 ? 0 : st->listed_ms - st->last_end_ms,
        .quiet_min_ms = quiet_min > QUIET_MAX_MS ? QUIET_MAX_MS : quiet_min,
    };
}

/* Returns 0, ERR_EXISTS if another restore has used the plan's revisions, or ERR_AGAIN. */
static int reserve(struct startup *st, struct buf *error)
{
    ensure(st->is_staged); /* I2: a restore that has failed reserves nothing */
    const struct backup_reservation r = {(int64_t)st->staged.start_revision,
                                         st->staged.plan.cluster_id, st->member->name,
                                         st->staged.attempt};
    buf_append_cstr(error, "cannot record the restore in the repository: ");
    int err = backup_reservation_claim(startup_reservation_repo(st), &r, error);
    err = err == ERR_LOCKED ? ERR_EXISTS : err;
    if (err != 0 && err != ERR_EXISTS && st->options.start_revision == r.start_revision) {
        log_warn("the restore is not recorded in the repository; use a higher "
                 "CAIRN_RESTORE_START_REVISION for the next restore",
                 LOG_STR("error", buf_cstr(error)));
        return 0;
    }
    return err == 0 || err == ERR_EXISTS ? err : ERR_AGAIN;
}

/* Discards the staged member. The decision then runs again, and usually has better advice than
 * `error`. */
static int abandon_restore(struct startup *st, struct buf *error)
{
    /* With --join, the machine continues with the running members, which its list may lack. */
    buf_clear(&st->backup_members);
    buf_append_slice(&st->backup_members,
                     st->facts.has_join_list ? st->staged.plan.members : SLICE_NULL);
    startup_discard(st);
    failure_record(st, error);
    return 0;
}

/* Restores again. Returns ERR_AGAIN when the new plan is staged. */
static int rebuild(struct startup *st, struct buf *error, struct backup_target target)
{
    log_warn("restarting the restore", LOG_STR("reason", buf_cstr(error)));
    int err = startup_stage(st, target);
    return err == 0 ? ERR_AGAIN : err == ERR_AGAIN ? ERR_IO : err;
}

/* Plans differ although the settings are equal if the repository changed between two machines'
 * downloads.  The machine with the older view restores again. */
static int reconcile(struct startup *st, const struct restore_barrier *r, struct buf *error)
{
    if (!restore_barrier_is_split(r)) {
        return ERR_AGAIN;
    }
    if (st->options.start_revision == 0 &&
        st->min_start_revision > (int64_t)st->staged.start_revision) {
        buf_clear(error);
        buf_append_cstr(error, "another restore has used the planned revisions");
        return rebuild(st, error, st->target);
    }
    const struct restore_barrier_plan *newer = restore_barrier_newer_plan(r);
    if (!st->is_clone || st->target.kind != BACKUP_LATEST || newer == NULL) {
        return ERR_AGAIN;
    }
    /* `latest` of a running source keeps moving, so take the peer's revision.  If only users or
     * leases differ, a revision cannot select them, and `latest` is fetched again. */
    const struct backup_target exact = {.kind = BACKUP_TO_REVISION, .at = newer->revision};
    buf_clear(error);
    buf_append_cstr(error, "another machine has restored a newer recovery point");
    return rebuild(st, error, newer->revision > r->plan.revision ? exact : st->target);
}

static int barrier_step(struct startup *st, struct buf *error)
{
    ensure(st->is_staged && st->net != NULL);
    struct restore_barrier_peer peers[BARRIER_MEMBERS_MAX];
    /* A plan that is resumed without --restore has no target to rebuild from. */
    bool can_rebuild = st->facts.mode == STARTUP_MODE_RESTORE;
    bool was_overtaken = is_outdated(st);
    startup_poll_peers(st);
    const struct restore_barrier r = startup_barrier_of(st, peers);
    enum restore_barrier_decision decision = restore_barrier_evaluate(&r, error);
    if (decision == BARRIER_REFUSE) {
        return abandon_restore(st, error);
    }
    if (decision == BARRIER_PROCEED) {
        int err = reserve(st, error);
        if (err == ERR_EXISTS) {
            int64_t above =
                backup_bump_revision((int64_t)st->staged.start_revision); /* listings may lag */
            st->min_start_revision =
                above > st->min_start_revision ? above : st->min_start_revision;
            return can_rebuild ? rebuild(st, error, st->target) : abandon_restore(st, error);
        }
        return err;
    }
    if (can_rebuild && was_overtaken) {
        buf_clear(error);
        buf_append_cstr(error, "the old cluster has written to the backup since the restore began");
        return rebuild(st, error, st->target);
    }
    return can_rebuild ? reconcile(st, &r, error) : ERR_AGAIN;
}

int startup_restore_step(struct startup *st, struct buf *error)
{
    int err = barrier_step(st, error);
    return err != 0 && !st->is_staged ? startup_staging_ended(st, err) : err;
}

/* ---- activation ---- */

int startup_activate(struct startup *st)
{
    ensure(st->is_staged);
    startup_stop_listening(st);
    if (startup_has_data(startup_inspect(&st->staging))) {
        return 0; /* a volume was mounted during the last poll */
    }
    int err = startup_leftovers_remove(&st->staging, st->error);
    err = err != 0 ? err : restore_staging_install(&st->staging, st->error);
    if (err == 0) {
        success_report(st);
        st->is_staged = false;
        st->facts.state = STARTUP_MEMBER;
        *st->result = (struct startup_result){.has_data = true,
                                              .is_restored = true,
                                              .cluster_id = st->staged.plan.cluster_id,
                                              .revision = st->staged.plan.revision,
                                              .start_revision = (int64_t)st->staged.start_revision};
    }
    return err;
}
