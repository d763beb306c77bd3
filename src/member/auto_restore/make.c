/* SPDX-License-Identifier: Apache-2.0
 *
 * auto_restore/make: turns a recovery point into a staged data directory and its plan.
 */
#include <inttypes.h>

#include "auto_restore/internal.h"
#include "backup/heir.h"
#include "base/lane.h"
#include "base/log.h"

/* ---- listing the repositories ---- */

/* Raises *fence above the destination's timelines. */
static int destination_look(struct revive *v, int64_t *fence, struct buf *why)
{
    struct backup_end *ends;
    size_t count;
    int err = backup_fetch_ends(&v->destination, &ends, &count, why);
    if (err == 0) {
        int64_t above = backup_heir_fence(ends, count, 0);
        *fence = above > *fence ? above : *fence;
        v->destination_timeline = count == 0 ? 0 : ends[count - 1].life.number;
        mem_free(ends);
    }
    return err;
}

int revive_look(struct revive *v, struct buf *why)
{
    struct backup_end *ends = NULL;
    size_t count = 0;
    int64_t reserved = 0;
    int err = backup_fetch_ends(&v->fetch, &ends, &count, why);
    err = err != 0 ? err : backup_reservation_highest(&v->fetch, &reserved, why);
    int64_t fence = backup_heir_fence(ends, count, reserved);
    if (err == 0 && v->destination.store != NULL) {
        err = backup_reservation_highest(&v->destination, &reserved, why);
        fence = backup_fence(reserved) > fence ? backup_fence(reserved) : fence;
        err = err != 0 ? err : destination_look(v, &fence, why);
    }
    if (err != 0) {
        mem_free(ends);
        return err;
    }
    mem_free(v->ends);
    v->ends = ends;
    v->end_count = count;
    v->unused_fence = fence;
    v->looked_ms = env_mono_ms(v->env);
    return 0;
}

static uint64_t random_u64(const struct revive *v)
{
    uint64_t n;
    v->env->rand->ops->fill(v->env->rand, &n, sizeof(n));
    return n;
}

/* ---- the directory, on a thread: it copies and syncs the whole database ---- */

struct making {
    struct env_job job;
    struct revive *v;
    const struct restore_conf *conf;
    struct backup_origin origin;
    struct slice plan;
    struct buf why;
    int err;
    bool is_done;
};

static void make_run(struct env_job *job)
{
    struct making *m = container_of(job, struct making, job);
    const struct restore_beside *b = &m->v->o.beside;
    char *made = restore_beside_made_dir(b);
    unsigned before = lane_enter(LANE_ALL); /* nobody else has these files yet */
    m->err = restore_beside_make(b, m->conf, &m->why);
    if (m->err == 0 && (m->err = backup_origin_leave(b->disk, made, &m->origin)) != 0) {
        buf_printf(&m->why, "cannot write %s/member/" BACKUP_ORIGIN_NAME ": %s", made,
                   b->disk_error != NULL ? b->disk_error() : err_text(m->err));
    }
    m->err = m->err != 0 ? m->err : restore_beside_plan(b, m->plan, &m->why);
    (void)lane_enter(before);
    mem_free(made);
}

static void make_done(struct env_job *job)
{
    struct making *m = container_of(job, struct making, job);
    m->is_done = true;
    revive_wake(m->v);
}

static int directory_make(struct revive *v, const struct restore_conf *conf,
                          const struct backup_origin *origin)
{
    struct making m = {.job = {.run = make_run, .done = make_done},
                       .v = v,
                       .conf = conf,
                       .origin = *origin,
                       .plan = buf_slice(&v->plan),
                       .why = BUF_INIT};
    v->env->exec->ops->submit(v->env->exec, ENV_LANE_WORK, &m.job);
    while (!m.is_done) {
        revive_wait(v);
    }
    buf_append_slice(v->why, buf_slice(&m.why));
    buf_deinit(&m.why);
    return m.err;
}

/* ---- the plan ---- */

/* --initial-cluster is often as old as the cluster, so it counts only with --restore-from. */
static int members_find(struct revive *v, const char *file, struct buf *out)
{
    const char *given = v->member->initial_cluster;
    int err = 0;
    if (v->o.has_restore_from) {
        buf_append_cstr(out, given);
    } else {
        err = restore_members_read(v->env->disk, file, out, v->why);
    }
    return err != 0 ? err : restore_members_settle(out, given, v->o.without, v->why);
}

static int heir_find(struct revive *v, const char *file, const struct backup_point *p,
                     struct backup_heir *out)
{
    struct buf members = BUF_INIT;
    int err = members_find(v, file, &members);
    if (err == 0) {
        const struct backup_heir_spec spec = {p->life, p, buf_slice(&members), v->member->name};
        int64_t fence = v->o.start_revision != 0 ? v->o.start_revision : v->unused_fence;
        err = backup_heir_make(&spec, fence, out, v->why);
    }
    if (err == ERR_INVALID && !v->o.has_restore_from) {
        buf_printf(v->why,
                   ". To rename or resize the cluster to the members of ETCD_INITIAL_CLUSTER, set "
                   "ETCD_RESTORE_FROM to the URL of the repository, %s",
                   v->fetch.store->url);
    }
    if (err == 0 && v->o.is_clone) {
        /* An origin names a timeline of the same repository, and the clone writes to another. */
        out->origin = (struct backup_origin){.fence = out->fence, .time_s = p->time_s};
    }
    buf_deinit(&members);
    return err;
}

static int plan_write(struct revive *v, const struct backup_point *p, const struct backup_heir *h,
                      uint64_t state_hash)
{
    const struct rollcall_page page = {
        .name = slice_cstr(v->member->name),
        .asked = buf_slice(&v->asked),
        .life = v->made_from.life.number,
        .plan = {h->next.cluster_id, p->revision, p->time_s, buf_slice(&h->next.members),
                 state_hash},
        .fence = (uint64_t)h->fence,
        .attempt = random_u64(v),
    };
    buf_clear(&v->plan);
    rollcall_page_write(&page, &v->plan);
    int err = rollcall_page_read(buf_slice(&v->plan), &v->page);
    if (err != 0) {
        buf_append_cstr(v->why, "the restore settings are too long or contain a line break");
    }
    return err;
}

static int member_make(struct revive *v, const char *file, const struct backup_point *p)
{
    struct backup_heir heir = {0};
    uint64_t state_hash = 0;
    int err = heir_find(v, file, p, &heir);
    if (err == 0 && v->o.is_clone) {
        err = restore_state_hash(v->env->disk, file, &state_hash, v->why);
    }
    err = err != 0 ? err : plan_write(v, p, &heir, state_hash);
    if (err == 0) {
        const struct restore_conf conf = backup_heir_conf(&heir, v->member->name, file);
        err = directory_make(v, &conf, &heir.origin);
    }
    v->is_made = err == 0;
    if (err == 0) {
        log_info("restored from the backup; waiting for the others",
                 LOG_I64("revision", p->revision), LOG_I64("next-revision", heir.fence),
                 LOG_HEX("cluster-id", heir.next.cluster_id),
                 LOG_STR("members", buf_cstr(&heir.next.members)));
    }
    backup_heir_deinit(&heir);
    return err;
}

/* ---- checks ---- */

/* Only whoever restores needs it to be there. */
static int key_open(struct revive *v)
{
    if (v->key != NULL || v->o.key_file[0] == '\0') {
        return 0;
    }
    struct buf text = BUF_INIT;
    int err = cms_key_load(v->env->disk, v->o.key_file, &v->key, &text);
    if (err != 0) {
        buf_printf(v->why, "%s: %s", v->fetch.key_setting, buf_cstr(&text));
    }
    buf_deinit(&text);
    v->fetch.key = v->key;
    return err;
}

/* With --restore-from left in the settings, a second disaster would replace the clone's own data
 * with a new copy of the source. */
static int destination_check(struct revive *v)
{
    if (v->destination_timeline <= v->o.abandon) {
        return 0;
    }
    buf_printf(v->why,
               "refusing to restore from %s: ETCD_BACKUP_TO, %s, already holds a backup, which may "
               "have newer data. To restore that one, remove ETCD_RESTORE_FROM and set "
               "ETCD_RESTORE=latest. To abandon it, set ETCD_RESTORE_ABANDON=%" PRIu32,
               v->fetch.store->url, v->destination.store->url, v->destination_timeline);
    return ERR_EXISTS;
}

/* Fails before the download if the reservation cannot be written later. */
static int fence_check(struct revive *v)
{
    struct buf text = BUF_INIT;
    int err = 0;
    if (v->o.start_revision != 0 && v->o.start_revision < v->unused_fence) {
        buf_printf(v->why,
                   "ETCD_RESTORE_START_REVISION=%" PRId64 " is too low: clients may have seen such "
                   "revisions. Remove the setting, or use at least %" PRId64,
                   v->o.start_revision, v->unused_fence);
        err = ERR_EXISTS;
    } else if (v->o.start_revision == 0 && !v->is_writable) {
        err = backup_reservation_probe(revive_home(v), random_u64(v), &text);
        v->is_writable = err == 0;
        if (err != 0) {
            buf_printf(v->why,
                       "cannot record the restore in the repository: %s. A later restore could "
                       "then reuse its revisions and cluster ID. Allow writing, or set the same "
                       "ETCD_RESTORE_START_REVISION on every machine: at least %" PRId64
                       ", and above every revision of earlier restores",
                       buf_cstr(&text), v->unused_fence);
        }
    }
    buf_deinit(&text);
    return err;
}

/* A fixed point or timeline that was left in the settings must not undo the work done since. */
static int reuse_check(struct revive *v, size_t from, const struct backup_point *p)
{
    bool is_latest = v->target.kind == BACKUP_LATEST;
    if (v->o.is_clone || (is_latest && v->life == 0)) {
        return 0;
    }
    const struct backup_end *e = backup_heir_find_existing(v->ends, v->end_count, from, p,
                                                           is_latest, (uint32_t)v->o.abandon);
    if (e == NULL) {
        return 0;
    }
    buf_printf(v->why,
               "refusing ETCD_RESTORE=%s (revision %" PRId64 " of timeline %" PRIu32
               "): timeline %" PRIu32 " %s and has moved on. To restore the newest data, set "
               "ETCD_RESTORE=latest. To go back to this point and abandon that timeline, also set "
               "ETCD_RESTORE_ABANDON=%" PRIu32,
               v->o.restore, p->revision, v->ends[from].life.number, e->life.number,
               e->has_origin ? "was already restored from it"
                             : "may have been restored from it (its origin cannot be read)",
               e->life.number);
    return ERR_EXISTS;
}

/* ---- the download ---- */

static int point_fetch(struct revive *v, size_t from, struct backup_target target, const char *file,
                       struct backup_point *out)
{
    char time[BACKUP_SAID_BYTES];
    backup_time_say(v->made_from.time_s, time);
    log_warn("this member has no data; restoring it from the backup",
             LOG_STR("store", v->fetch.store->url), LOG_STR("asked", v->o.restore),
             LOG_STR("newest", time), LOG_I64("newest-revision", v->made_from.revision));
    return backup_fetch_point(&v->fetch, v->ends[from].life, target, file, out, v->why);
}

static int timeline_choose(struct revive *v, size_t *out)
{
    int err = backup_end_choose(v->ends, v->end_count, v->life, out, v->why);
    if (err != 0) {
        buf_append_cstr(v->why, "; --life 2 is ETCD_RESTORE=2:latest here");
        return err;
    }
    v->made_from = v->seen = v->ends[*out];
    v->seen_ms = v->looked_ms;
    /* The newest timeline is watched for a live cluster, even if the point lies in an ancestor. */
    return v->life == 0 ? backup_end_for_target(v->ends, v->end_count, v->target, out, v->why) : 0;
}

void revive_discard(struct revive *v)
{
    const struct restore_beside *b = &v->o.beside;
    struct buf text = BUF_INIT;
    v->is_made = false;
    if (restore_beside_clear(b, &text) != 0) {
        log_warn("cannot remove the files of a failed restore", LOG_STR("error", buf_cstr(&text)));
    } else if (!v->had_data_dir) {
        (void)b->disk->ops->rmdir(b->disk, b->data_dir);
    }
    buf_deinit(&text);
}

int revive_make(struct revive *v, struct backup_target target)
{
    struct backup_point point;
    char *file = NULL;
    size_t at = 0;
    ensure(v->setting == ROLLCALL_RESTORE);
    v->is_made = false;
    int err = key_open(v);
    err = err != 0 ? err : destination_check(v);
    err = err != 0 ? err : timeline_choose(v, &at);
    err = err != 0 ? err : fence_check(v);
    err = err != 0 ? err : restore_beside_begin(&v->o.beside, &file, v->why);
    err = err != 0 ? err : point_fetch(v, at, target, file, &point);
    err = err != 0 ? err : reuse_check(v, at, &point);
    err = err != 0 ? err : member_make(v, file, &point);
    if (err != 0) {
        revive_discard(v);
    }
    mem_free(file);
    return err;
}
