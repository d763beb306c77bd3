/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns a recovery point into a staged data directory and its plan.
 *
 * Invariants: a plan is published (is_staged) only after it is on disk. The restored cluster starts
 * above all records of the point, and not below min_start_revision.
 */
#include <inttypes.h>

#include "startup/internal.h"
#include "backup/recovery/restored_cluster.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "membership/initial_cluster.h"
#include "schema/compat_pin.h"

/* ---- listing the repositories ---- */

/* Raises *start_revision above the destination's timelines. */
static int destination_list(struct startup *st, int64_t *start_revision, struct buf *error)
{
    struct backup_timeline_info *timelines;
    size_t count;
    int err = backup_fetch_timelines(&st->destination, &timelines, &count, error);
    if (err == 0) {
        int64_t above = backup_restored_start_revision(timelines, count, 0);
        *start_revision = above > *start_revision ? above : *start_revision;
        st->destination_timeline = count == 0 ? 0 : timelines[count - 1].timeline.number;
        mem_free(timelines);
    }
    return err;
}

int startup_list(struct startup *st, struct buf *error)
{
    struct backup_timeline_info *timelines = NULL;
    size_t count = 0;
    int64_t reserved = 0;
    int err = backup_fetch_timelines(&st->fetch, &timelines, &count, error);
    err = err != 0 ? err : backup_reservation_highest(&st->fetch, NULL, &reserved, error);
    int64_t start_revision = backup_restored_start_revision(timelines, count, reserved);
    if (err == 0 && st->destination.store != NULL) {
        err = backup_reservation_highest(&st->destination, NULL, &reserved, error);
        start_revision = backup_bump_revision(reserved) > start_revision
                             ? backup_bump_revision(reserved)
                             : start_revision;
        err = err != 0 ? err : destination_list(st, &start_revision, error);
    }
    if (err != 0) {
        mem_free(timelines);
        return err;
    }
    mem_free(st->timelines);
    st->timelines = timelines;
    st->timeline_count = count;
    st->min_start_revision = start_revision;
    st->listed_ms = env_mono_ms(st->env);
    return 0;
}

/* ---- building the directory on the worker pool ---- */

struct stage_job {
    struct env_job job;
    struct startup *st;
    const struct restore_conf *conf;
    const struct backup_origin *origin; /* NULL: none */
    struct slice plan;
    struct buf error;
    int err;
    bool is_done;
};

static void stage_run(struct env_job *job)
{
    struct stage_job *m = container_of(job, struct stage_job, job);
    assert_thread(THREAD_WORKER);
    const struct restore_staging *b = &m->st->staging;
    char *staged_dir = restore_staging_data_dir(b);
    unsigned before = thread_role_set(THREAD_ALL); /* no other thread uses these files yet */
    m->err = restore_staging_build(b, m->conf, &m->error);
    if (m->err == 0 && m->origin != NULL &&
        (m->err = backup_origin_save(b->disk, staged_dir, m->origin)) != 0) {
        buf_printf(&m->error, "cannot write %s/member/origin: ", staged_dir);
        if (b->append_errno != NULL) {
            b->append_errno(&m->error);
        } else {
            buf_append_cstr(&m->error, err_text(m->err));
        }
    }
    m->err = m->err != 0 ? m->err : restore_staging_write_plan(b, m->plan, &m->error);
    (void)thread_role_set(before);
    mem_free(staged_dir);
}

static void stage_done(struct env_job *job)
{
    struct stage_job *m = container_of(job, struct stage_job, job);
    ensure(!m->is_done);
    m->is_done = true;
    startup_wake(m->st);
}

int startup_directory_build(struct startup *st, const struct restore_conf *conf,
                            const struct backup_origin *origin)
{
    ensure(!st->is_staged);
    struct stage_job m = {.job = {.run = stage_run, .done = stage_done},
                          .st = st,
                          .conf = conf,
                          .origin = origin,
                          .plan = buf_slice(&st->plan),
                          .error = BUF_INIT};
    st->env->exec->ops->submit(st->env->exec, ENV_THREAD_WORKER, &m.job);
    while (!m.is_done) {
        startup_wait(st);
    }
    buf_append_slice(st->error, buf_slice(&m.error));
    buf_deinit(&m.error);
    return m.err;
}

/* ---- the plan ---- */

/* --initial-cluster is often as old as the cluster, so it defines the members only with
 * --restore-from. */
static int members_find(struct startup *st, const char *file, struct buf *out)
{
    const char *given = st->member->initial_cluster;
    int err = 0;
    if (st->has_restore_from) {
        buf_append_cstr(out, given);
    } else {
        err = restore_members_read(st->env->disk, file, out, st->error);
    }
    if (err == 0 && st->facts.has_join_list &&
        initial_cluster_overlap(buf_cstr(out), given) == INITIAL_OVERLAP_NONE) {
        buf_printf(st->error,
                   "the backup belongs to other machines, %s. If their cluster is another one, set "
                   "CAIRN_BACKUP_TO to a repository of this cluster's own",
                   buf_cstr(out));
        err = ERR_INVALID;
    }
    return err != 0 ? err : restore_members_resolve(out, given, st->options.without, st->error);
}

static int cluster_derive(struct startup *st, const char *file, const struct backup_point *p,
                          struct backup_restored_cluster *out)
{
    struct buf members = BUF_INIT;
    int err = members_find(st, file, &members);
    if (err == 0) {
        const struct backup_restored_spec spec = {p->timeline, p, buf_slice(&members),
                                                  st->member->name};
        int64_t start_revision =
            st->options.start_revision != 0 ? st->options.start_revision : st->min_start_revision;
        err = backup_restored_init(&spec, start_revision, out, st->error);
    }
    if (err == ERR_INVALID && st->member->is_existing_cluster && !st->facts.has_join_list) {
        buf_append_cstr(st->error, ". " STARTUP_JOIN_ADVICE);
    }
    if (err == ERR_INVALID && !st->has_restore_from) {
        buf_printf(st->error,
                   ". To move, rename or resize the cluster to the members of %s, set "
                   "CAIRN_RESTORE_FROM to the URL of the repository, %s",
                   st->facts.has_join_list ? "CAIRN_JOIN" : "ETCD_INITIAL_CLUSTER",
                   st->fetch.store->url);
    }
    if (err == 0 && st->is_clone) {
        /* An origin names a timeline of the same repository, and the clone writes to another. */
        out->origin =
            (struct backup_origin){.start_revision = out->start_revision, .time_s = p->time_s};
    }
    buf_deinit(&members);
    return err;
}

int startup_plan_set(struct startup *st, const struct restore_barrier_status *status)
{
    ensure(!st->is_staged); /* st->staged borrows from the buffer that is rewritten */
    buf_clear(&st->plan);
    restore_barrier_status_encode(status, &st->plan);
    int err = restore_barrier_status_decode(buf_slice(&st->plan), &st->staged);
    if (err != 0) {
        buf_append_cstr(st->error, "the restore settings are too long or contain a line break");
    }
    return err;
}

static int plan_write(struct startup *st, const struct backup_point *p,
                      const struct backup_restored_cluster *h, uint64_t state_hash)
{
    ensure(h->start_revision > p->last_record && h->start_revision >= st->min_start_revision);
    const struct restore_barrier_status status = {
        .name = slice_cstr(st->member->name),
        .settings = buf_slice(&st->settings),
        .timeline = st->end_at_download.timeline.number,
        .plan = {h->cluster.cluster_id, p->revision, p->time_s, buf_slice(&h->cluster.members),
                 state_hash},
        .start_revision = (uint64_t)h->start_revision,
        .attempt = startup_random(st),
    };
    return startup_plan_set(st, &status);
}

static int member_stage(struct startup *st, const char *file, const struct backup_point *p)
{
    struct backup_restored_cluster cluster = {0};
    uint64_t state_hash = 0;
    int err = cluster_derive(st, file, p, &cluster);
    if (err == 0 && st->is_clone) {
        err = restore_state_hash(st->env->disk, file, &state_hash, st->error);
    }
    err = err != 0 ? err : plan_write(st, p, &cluster, state_hash);
    if (err == 0) {
        const struct restore_staging *s = &st->staging;
        struct restore_conf conf =
            restore_conf_make(s->disk, s->append_errno, st->member->pin, st->member->name);
        backup_restored_apply(&cluster, file, &conf);
        err = startup_directory_build(st, &conf, &cluster.origin);
    }
    st->is_staged = err == 0;
    if (err == 0) {
        log_info("restored from the backup; waiting for the other members",
                 LOG_I64("revision", p->revision), LOG_I64("next-revision", cluster.start_revision),
                 LOG_HEX("cluster-id", cluster.cluster.cluster_id),
                 LOG_STR("members", buf_cstr(&cluster.cluster.members)));
    }
    backup_restored_deinit(&cluster);
    return err;
}

/* ---- checks ---- */

/* Loads the decryption key. It is loaded late, because only a restore needs the file to exist. */
static int key_open(struct startup *st)
{
    if (st->key != NULL || st->options.key_file[0] == '\0') {
        return 0;
    }
    struct buf text = BUF_INIT;
    int err = cms_key_load(st->env->disk, st->options.key_file, &st->key, &text);
    if (err != 0) {
        buf_printf(st->error, "%s: %s", st->fetch.key_setting, buf_cstr(&text));
    }
    buf_deinit(&text);
    st->fetch.key = st->key;
    return err;
}

/* With --restore-from left in the settings, a second disaster would replace the clone's own data
 * with a new copy of the source. */
static int destination_check(struct startup *st)
{
    if (st->destination_timeline <= st->options.abandon) {
        return 0;
    }
    buf_printf(st->error,
               "refusing to restore from %s: CAIRN_BACKUP_TO, %s, already contains a backup, which "
               "may have newer data. To restore that one, remove CAIRN_RESTORE_FROM and set "
               "CAIRN_RESTORE=latest. To abandon it, set CAIRN_RESTORE_ABANDON=%" PRIu32,
               st->fetch.store->url, st->destination.store->url, st->destination_timeline);
    return ERR_EXISTS;
}

/* Fails before the download if the reservation cannot be written later. */
static int start_revision_check(struct startup *st)
{
    struct buf text = BUF_INIT;
    int err = 0;
    if (st->options.start_revision != 0 && st->options.start_revision < st->min_start_revision) {
        buf_printf(st->error,
                   "CAIRN_RESTORE_START_REVISION=%" PRId64
                   " is too low: clients may have seen such revisions. Remove the setting, or use "
                   "at least %" PRId64,
                   st->options.start_revision, st->min_start_revision);
        err = ERR_EXISTS;
    } else if (st->options.start_revision == 0 && !st->is_writable) {
        err = backup_reservation_probe(startup_reservation_repo(st), startup_random(st), &text);
        st->is_writable = err == 0;
        if (err != 0) {
            buf_printf(st->error,
                       "cannot record the restore in the repository: %s. A later restore could "
                       "then reuse its revisions and cluster ID. Grant write access, or set the "
                       "same CAIRN_RESTORE_START_REVISION on every machine: at least %" PRId64
                       ", and above every revision of earlier restores",
                       buf_cstr(&text), st->min_start_revision);
        }
    }
    buf_deinit(&text);
    return err;
}

/* The backup may still end with the very data that an administrator has replaced. */
static int manual_restore_check(struct startup *st)
{
    int64_t reserved = 0;
    if (st->is_clone) {
        return 0;
    }
    int err =
        backup_reservation_highest(&st->fetch, BACKUP_RESERVATION_MANUAL, &reserved, st->error);
    for (size_t i = 0; i < st->timeline_count; i++) {
        reserved = st->timelines[i].first_revision >= reserved ? 0 : reserved;
    }
    if (err == 0 && reserved != 0) {
        buf_printf(st->error,
                   "`cairnctl restore` has reserved revision %" PRId64
                   " for a cluster that has no backup yet, so the backup may hold data "
                   "that was replaced on purpose. Run `cairnctl restore` on one machine, with the "
                   "earlier source or --to latest",
                   reserved);
        err = ERR_EXISTS;
    }
    return err;
}

/* A fixed point or timeline that was left in the settings must not undo the work done since. */
static int reuse_check(struct startup *st, size_t from, const struct backup_point *p)
{
    bool is_latest = st->target.kind == BACKUP_LATEST;
    if (st->is_clone || (is_latest && st->timeline == 0)) {
        return 0;
    }
    const struct backup_timeline_info *e = backup_restored_find_existing(
        st->timelines, st->timeline_count, from, p, is_latest, (uint32_t)st->options.abandon);
    if (e == NULL) {
        return 0;
    }
    buf_printf(
        st->error,
        "refusing CAIRN_RESTORE=%s (revision %" PRId64 " of timeline %" PRIu32
        "): timeline %" PRIu32
        " %s and has newer writes. To restore the newest data, set CAIRN_RESTORE=latest. To return "
        "to this recovery point and abandon that timeline, also set CAIRN_RESTORE_ABANDON=%" PRIu32,
        st->options.restore, p->revision, st->timelines[from].timeline.number, e->timeline.number,
        e->has_origin ? "was already restored from it"
                      : "may have been restored from it (its origin cannot be read)",
        e->timeline.number);
    return ERR_EXISTS;
}

int startup_pin_check(struct startup *st, const char *file)
{
    return compat_pin_check_snapshot(st->member->pin,
                                     compat_db_version_read(st->env->disk, file).version,
                                     "the backup", st->error);
}

/* ---- the download ---- */

/* Returns `err`. If the target was not found, the error names the other timelines that have it. */
static int timeline_suggest(struct startup *st, size_t tried, struct backup_target target, int err)
{
    if (err == ERR_NOT_FOUND) {
        backup_timeline_suggest(st->timelines, st->timeline_count, tried, target, "CAIRN_RESTORE",
                                st->error);
    }
    return err;
}

static int point_fetch(struct startup *st, size_t from, struct backup_target target,
                       const char *file, struct backup_point *out)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(st->end_at_download.time_s, time);
    log_warn("this member has no data; restoring it from the backup",
             LOG_STR("repository", st->fetch.store->url), LOG_STR("target", st->options.restore),
             LOG_STR("newest-time", time),
             LOG_I64("newest-revision", st->end_at_download.revision));
    int err =
        backup_fetch_point(&st->fetch, st->timelines[from].timeline, target, file, out, st->error);
    return timeline_suggest(st, from, target, err);
}

static int timeline_choose(struct startup *st, size_t *out)
{
    int err =
        backup_timeline_choose(st->timelines, st->timeline_count, st->timeline, out, st->error);
    if (err != 0) {
        buf_append_cstr(st->error, ". On a server, put the timeline number in CAIRN_RESTORE, as in "
                                   "CAIRN_RESTORE=2:latest");
        return err;
    }
    st->end_at_download = st->last_end = st->timelines[*out];
    st->last_end_ms = st->listed_ms;
    /* The newest timeline is watched for a live cluster, even if the point lies in an ancestor. */
    if (st->timeline == 0) {
        err = backup_timeline_for_target(st->timelines, st->timeline_count, st->target, out,
                                         st->error);
    }
    return timeline_suggest(st, *out, st->target, err);
}

int startup_staging_begin(struct startup *st, char **out_file)
{
    int err = startup_leftovers_remove(&st->staging, st->error);
    return err != 0 ? err : restore_staging_begin(&st->staging, out_file, st->error);
}

void startup_discard(struct startup *st)
{
    const struct restore_staging *b = &st->staging;
    struct buf text = BUF_INIT;
    st->is_staged = false;
    if (restore_staging_clear(b, &text) != 0) {
        log_warn("cannot remove the files of a failed restore", LOG_STR("error", buf_cstr(&text)));
    } else if (!st->had_data_dir) {
        (void)b->disk->ops->rmdir(b->disk, b->data_dir);
    }
    buf_deinit(&text);
}

int startup_stage(struct startup *st, struct backup_target target)
{
    struct backup_point point;
    char *file = NULL;
    size_t at = 0;
    ensure(st->facts.mode == STARTUP_MODE_RESTORE);
    st->is_staged = false;
    int err = key_open(st);
    err = err != 0 ? err : destination_check(st);
    err = err != 0 ? err : manual_restore_check(st);
    err = err != 0 ? err : timeline_choose(st, &at);
    err = err != 0 ? err : start_revision_check(st);
    err = err != 0 ? err : startup_staging_begin(st, &file);
    err = err != 0 ? err : point_fetch(st, at, target, file, &point);
    err = err != 0 ? err : reuse_check(st, at, &point);
    err = err != 0 ? err : startup_pin_check(st, file);
    err = err != 0 ? err : member_stage(st, file, &point);
    if (err != 0) {
        startup_discard(st);
    }
    mem_free(file);
    return err;
}
