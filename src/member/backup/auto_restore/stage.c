/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns a recovery point into a staged data directory and its plan.
 *
 * Invariants: a plan is published (is_staged) only after it is on disk. The restored cluster starts
 * above all records of the point, and not below min_start_revision.
 */
#include <inttypes.h>

#include "backup/auto_restore/internal.h"
#include "backup/recovery/restored_cluster.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "schema/compat_pin.h"

/* ---- listing the repositories ---- */

/* Raises *start_revision above the destination's timelines. */
static int destination_list(struct auto_restore *ar, int64_t *start_revision, struct buf *error)
{
    struct backup_timeline_info *timelines;
    size_t count;
    int err = backup_fetch_timelines(&ar->destination, &timelines, &count, error);
    if (err == 0) {
        int64_t above = backup_restored_start_revision(timelines, count, 0);
        *start_revision = above > *start_revision ? above : *start_revision;
        ar->destination_timeline = count == 0 ? 0 : timelines[count - 1].timeline.number;
        mem_free(timelines);
    }
    return err;
}

int auto_restore_list(struct auto_restore *ar, struct buf *error)
{
    struct backup_timeline_info *timelines = NULL;
    size_t count = 0;
    int64_t reserved = 0;
    int err = backup_fetch_timelines(&ar->fetch, &timelines, &count, error);
    err = err != 0 ? err : backup_reservation_highest(&ar->fetch, &reserved, error);
    int64_t start_revision = backup_restored_start_revision(timelines, count, reserved);
    if (err == 0 && ar->destination.store != NULL) {
        err = backup_reservation_highest(&ar->destination, &reserved, error);
        start_revision = backup_bump_revision(reserved) > start_revision
                             ? backup_bump_revision(reserved)
                             : start_revision;
        err = err != 0 ? err : destination_list(ar, &start_revision, error);
    }
    if (err != 0) {
        mem_free(timelines);
        return err;
    }
    mem_free(ar->timelines);
    ar->timelines = timelines;
    ar->timeline_count = count;
    ar->min_start_revision = start_revision;
    ar->listed_ms = env_mono_ms(ar->env);
    return 0;
}

/* ---- building the directory on the worker pool ---- */

struct stage_job {
    struct env_job job;
    struct auto_restore *ar;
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
    const struct restore_staging *b = &m->ar->options.staging;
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
    auto_restore_wake(m->ar);
}

int auto_restore_directory_build(struct auto_restore *ar, const struct restore_conf *conf,
                                 const struct backup_origin *origin)
{
    ensure(!ar->is_staged);
    struct stage_job m = {.job = {.run = stage_run, .done = stage_done},
                          .ar = ar,
                          .conf = conf,
                          .origin = origin,
                          .plan = buf_slice(&ar->plan),
                          .error = BUF_INIT};
    ar->env->exec->ops->submit(ar->env->exec, ENV_THREAD_WORKER, &m.job);
    while (!m.is_done) {
        auto_restore_wait(ar);
    }
    buf_append_slice(ar->error, buf_slice(&m.error));
    buf_deinit(&m.error);
    return m.err;
}

/* ---- the plan ---- */

/* --initial-cluster is often as old as the cluster, so it defines the members only with
 * --restore-from. */
static int members_find(struct auto_restore *ar, const char *file, struct buf *out)
{
    const char *given = ar->member->initial_cluster;
    int err = 0;
    if (ar->options.has_restore_from) {
        buf_append_cstr(out, given);
    } else {
        err = restore_members_read(ar->env->disk, file, out, ar->error);
    }
    return err != 0 ? err : restore_members_resolve(out, given, ar->options.without, ar->error);
}

static int cluster_derive(struct auto_restore *ar, const char *file, const struct backup_point *p,
                          struct backup_restored_cluster *out)
{
    struct buf members = BUF_INIT;
    int err = members_find(ar, file, &members);
    if (err == 0) {
        const struct backup_restored_spec spec = {p->timeline, p, buf_slice(&members),
                                                  ar->member->name};
        int64_t start_revision =
            ar->options.start_revision != 0 ? ar->options.start_revision : ar->min_start_revision;
        err = backup_restored_init(&spec, start_revision, out, ar->error);
    }
    if (err == ERR_INVALID && ar->member->is_join && !ar->options.config->has_join) {
        buf_append_cstr(ar->error, ". " RESTORE_JOIN_ADVICE);
    }
    if (err == ERR_INVALID && !ar->options.has_restore_from) {
        buf_printf(ar->error,
                   ". To rename or resize the cluster to the members of ETCD_INITIAL_CLUSTER, set "
                   "CAIRN_RESTORE_FROM to the URL of the repository, %s",
                   ar->fetch.store->url);
    }
    if (err == 0 && ar->options.is_clone) {
        /* An origin names a timeline of the same repository, and the clone writes to another. */
        out->origin =
            (struct backup_origin){.start_revision = out->start_revision, .time_s = p->time_s};
    }
    buf_deinit(&members);
    return err;
}

int auto_restore_plan_set(struct auto_restore *ar, const struct restore_barrier_status *status)
{
    ensure(!ar->is_staged); /* ar->staged borrows from the buffer that is rewritten */
    buf_clear(&ar->plan);
    restore_barrier_status_encode(status, &ar->plan);
    int err = restore_barrier_status_decode(buf_slice(&ar->plan), &ar->staged);
    if (err != 0) {
        buf_append_cstr(ar->error, "the restore settings are too long or contain a line break");
    }
    return err;
}

static int plan_write(struct auto_restore *ar, const struct backup_point *p,
                      const struct backup_restored_cluster *h, uint64_t state_hash)
{
    ensure(h->start_revision > p->last_record && h->start_revision >= ar->min_start_revision);
    const struct restore_barrier_status status = {
        .name = slice_cstr(ar->member->name),
        .settings = buf_slice(&ar->settings),
        .timeline = ar->end_at_download.timeline.number,
        .plan = {h->cluster.cluster_id, p->revision, p->time_s, buf_slice(&h->cluster.members),
                 state_hash},
        .start_revision = (uint64_t)h->start_revision,
        .attempt = auto_restore_random(ar),
    };
    return auto_restore_plan_set(ar, &status);
}

static int member_stage(struct auto_restore *ar, const char *file, const struct backup_point *p)
{
    struct backup_restored_cluster cluster = {0};
    uint64_t state_hash = 0;
    int err = cluster_derive(ar, file, p, &cluster);
    if (err == 0 && ar->options.is_clone) {
        err = restore_state_hash(ar->env->disk, file, &state_hash, ar->error);
    }
    err = err != 0 ? err : plan_write(ar, p, &cluster, state_hash);
    if (err == 0) {
        const struct restore_staging *s = &ar->options.staging;
        struct restore_conf conf =
            restore_conf_make(s->disk, s->append_errno, ar->member->pin, ar->member->name);
        backup_restored_apply(&cluster, file, &conf);
        err = auto_restore_directory_build(ar, &conf, &cluster.origin);
    }
    ar->is_staged = err == 0;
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
static int key_open(struct auto_restore *ar)
{
    if (ar->key != NULL || ar->options.key_file[0] == '\0') {
        return 0;
    }
    struct buf text = BUF_INIT;
    int err = cms_key_load(ar->env->disk, ar->options.key_file, &ar->key, &text);
    if (err != 0) {
        buf_printf(ar->error, "%s: %s", ar->fetch.key_setting, buf_cstr(&text));
    }
    buf_deinit(&text);
    ar->fetch.key = ar->key;
    return err;
}

/* With --restore-from left in the settings, a second disaster would replace the clone's own data
 * with a new copy of the source. */
static int destination_check(struct auto_restore *ar)
{
    if (ar->destination_timeline <= ar->options.abandon) {
        return 0;
    }
    buf_printf(ar->error,
               "refusing to restore from %s: CAIRN_BACKUP_TO, %s, already contains a backup, which "
               "may have newer data. To restore that one, remove CAIRN_RESTORE_FROM and set "
               "CAIRN_RESTORE=latest. To abandon it, set CAIRN_RESTORE_ABANDON=%" PRIu32,
               ar->fetch.store->url, ar->destination.store->url, ar->destination_timeline);
    return ERR_EXISTS;
}

/* Fails before the download if the reservation cannot be written later. */
static int start_revision_check(struct auto_restore *ar)
{
    struct buf text = BUF_INIT;
    int err = 0;
    if (ar->options.start_revision != 0 && ar->options.start_revision < ar->min_start_revision) {
        buf_printf(ar->error,
                   "CAIRN_RESTORE_START_REVISION=%" PRId64
                   " is too low: clients may have seen such revisions. Remove the setting, or use "
                   "at least %" PRId64,
                   ar->options.start_revision, ar->min_start_revision);
        err = ERR_EXISTS;
    } else if (ar->options.start_revision == 0 && !ar->is_writable) {
        err = backup_reservation_probe(auto_restore_reservation_repo(ar), auto_restore_random(ar),
                                       &text);
        ar->is_writable = err == 0;
        if (err != 0) {
            buf_printf(ar->error,
                       "cannot record the restore in the repository: %s. A later restore could "
                       "then reuse its revisions and cluster ID. Grant write access, or set the "
                       "same CAIRN_RESTORE_START_REVISION on every machine: at least %" PRId64
                       ", and above every revision of earlier restores",
                       buf_cstr(&text), ar->min_start_revision);
        }
    }
    buf_deinit(&text);
    return err;
}

/* A fixed point or timeline that was left in the settings must not undo the work done since. */
static int reuse_check(struct auto_restore *ar, size_t from, const struct backup_point *p)
{
    bool is_latest = ar->target.kind == BACKUP_LATEST;
    if (ar->options.is_clone || (is_latest && ar->timeline == 0)) {
        return 0;
    }
    const struct backup_timeline_info *e = backup_restored_find_existing(
        ar->timelines, ar->timeline_count, from, p, is_latest, (uint32_t)ar->options.abandon);
    if (e == NULL) {
        return 0;
    }
    buf_printf(
        ar->error,
        "refusing CAIRN_RESTORE=%s (revision %" PRId64 " of timeline %" PRIu32
        "): timeline %" PRIu32
        " %s and has newer writes. To restore the newest data, set CAIRN_RESTORE=latest. To return "
        "to this recovery point and abandon that timeline, also set CAIRN_RESTORE_ABANDON=%" PRIu32,
        ar->options.restore, p->revision, ar->timelines[from].timeline.number, e->timeline.number,
        e->has_origin ? "was already restored from it"
                      : "may have been restored from it (its origin cannot be read)",
        e->timeline.number);
    return ERR_EXISTS;
}

int auto_restore_pin_check(struct auto_restore *ar, const char *file)
{
    return compat_pin_check_snapshot(ar->member->pin,
                                     compat_db_version_read(ar->env->disk, file).version,
                                     "the backup", ar->error);
}

/* ---- the download ---- */

/* Returns `err`. If the target was not found, the error names the other timelines that have it. */
static int timeline_suggest(struct auto_restore *ar, size_t tried, struct backup_target target,
                            int err)
{
    if (err == ERR_NOT_FOUND) {
        backup_timeline_suggest(ar->timelines, ar->timeline_count, tried, target, "CAIRN_RESTORE",
                                ar->error);
    }
    return err;
}

static int point_fetch(struct auto_restore *ar, size_t from, struct backup_target target,
                       const char *file, struct backup_point *out)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(ar->end_at_download.time_s, time);
    log_warn("this member has no data; restoring it from the backup",
             LOG_STR("repository", ar->fetch.store->url), LOG_STR("target", ar->options.restore),
             LOG_STR("newest-time", time),
             LOG_I64("newest-revision", ar->end_at_download.revision));
    int err =
        backup_fetch_point(&ar->fetch, ar->timelines[from].timeline, target, file, out, ar->error);
    return timeline_suggest(ar, from, target, err);
}

static int timeline_choose(struct auto_restore *ar, size_t *out)
{
    int err =
        backup_timeline_choose(ar->timelines, ar->timeline_count, ar->timeline, out, ar->error);
    if (err != 0) {
        buf_append_cstr(ar->error, ". On a server, put the timeline number in CAIRN_RESTORE, as in "
                                   "CAIRN_RESTORE=2:latest");
        return err;
    }
    ar->end_at_download = ar->last_end = ar->timelines[*out];
    ar->last_end_ms = ar->listed_ms;
    /* The newest timeline is watched for a live cluster, even if the point lies in an ancestor. */
    if (ar->timeline == 0) {
        err = backup_timeline_for_target(ar->timelines, ar->timeline_count, ar->target, out,
                                         ar->error);
    }
    return timeline_suggest(ar, *out, ar->target, err);
}

void auto_restore_discard(struct auto_restore *ar)
{
    const struct restore_staging *b = &ar->options.staging;
    struct buf text = BUF_INIT;
    ar->is_staged = false;
    if (restore_staging_clear(b, &text) != 0) {
        log_warn("cannot remove the files of a failed restore", LOG_STR("error", buf_cstr(&text)));
    } else if (!ar->had_data_dir) {
        (void)b->disk->ops->rmdir(b->disk, b->data_dir);
    }
    buf_deinit(&text);
}

int auto_restore_stage(struct auto_restore *ar, struct backup_target target)
{
    struct backup_point point;
    char *file = NULL;
    size_t at = 0;
    ensure(ar->mode == RESTORE_MODE_RESTORE);
    ar->is_staged = false;
    int err = key_open(ar);
    err = err != 0 ? err : destination_check(ar);
    err = err != 0 ? err : timeline_choose(ar, &at);
    err = err != 0 ? err : start_revision_check(ar);
    err = err != 0 ? err : restore_staging_begin(&ar->options.staging, &file, ar->error);
    err = err != 0 ? err : point_fetch(ar, at, target, file, &point);
    err = err != 0 ? err : reuse_check(ar, at, &point);
    err = err != 0 ? err : auto_restore_pin_check(ar, file);
    err = err != 0 ? err : member_stage(ar, file, &point);
    if (err != 0) {
        auto_restore_discard(ar);
    }
    mem_free(file);
    return err;
}
