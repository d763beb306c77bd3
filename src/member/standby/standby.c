/* SPDX-License-Identifier: Apache-2.0
 *
 * The lifecycle of a standby, and the operations that its parts share.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/log.h"
#include "base/thread_role.h"
#include "schema/compat_pin.h"
#include "standby/internal.h"

int64_t standby_rev(const struct standby *s)
{
    return core_rev(driver_core(s->driver));
}

int64_t standby_compact_rev(const struct standby *s)
{
    struct core_status status;
    core_status(driver_core(s->driver), &status);
    return status.compact_rev;
}

bool standby_is_running(const struct standby *s)
{
    return s->node != NULL && !s->is_stopping && node_stage(s->node) == NODE_SERVING;
}

void standby_wake(struct standby *s)
{
    if (s->node != NULL && !s->is_stopping) {
        s->env->exec->ops->timer_start(s->env->exec, &s->tick, 0);
    }
}

int64_t standby_wall_ms(const struct standby *s)
{
    return s->env->clock->ops->wall_ns(s->env->clock) / 1000000;
}

void standby_vreason(char out[STANDBY_REASON_BYTES], const char *format, va_list args)
{
    (void)vsnprintf(out, STANDBY_REASON_BYTES, format, args);
    for (char *c = out; *c != '\0'; c++) {
        *c = (char)((unsigned char)*c < ' ' ? ' ' : *c);
    }
}

void standby_reason(char out[STANDBY_REASON_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    standby_vreason(out, format, args);
    va_end(args);
}

/* ---- requests to the member ---- */

static void on_reply(struct core_request *r)
{
    container_of(r, struct standby_request, as.req)->is_busy = false;
    standby_wake(r->user);
}

void standby_submit(struct standby *s, struct standby_request *r)
{
    ensure(!r->is_busy);
    r->is_busy = true;
    r->as.req.on_reply = on_reply;
    r->as.req.user = s;
    driver_submit(s->driver, &r->as.req);
}

void standby_propose(struct standby *s, struct standby_request *r, const struct wire_standby *entry)
{
    struct buf body = BUF_INIT;
    wire_standby_encode(&body, entry);
    core_request_init(&r->as.req, CORE_PROPOSE);
    r->as.proposal.which = WIRE_INTERNAL_STANDBY;
    r->as.proposal.body = buf_slice(&body);
    standby_submit(s, r);
    buf_deinit(&body);
}

/* ---- jobs ---- */

/* With the last job, it ends standby_drain, so `s` may be freed afterward. */
static void job_end(struct standby *s)
{
    ensure(s->job_count > 0);
    if (--s->job_count == 0 && s->on_drained != NULL) {
        s->on_drained(s->drained_arg);
    }
}

static void job_run(struct env_job *job)
{
    struct standby_job *j = container_of(job, struct standby_job, job);
    unsigned before = thread_role_set(THREAD_ALL); /* no other thread writes to a job's files */
    j->err = j->run(j->standby, &j->error);
    (void)thread_role_set(before);
}

static void save_continue(struct standby *s);

static void job_done(struct env_job *job)
{
    struct standby_job *j = container_of(job, struct standby_job, job);
    j->is_busy = false;
    save_continue(j->standby);
    standby_wake(j->standby);
    job_end(j->standby);
}

void standby_job_run(struct standby *s, struct standby_job *j,
                     int (*run)(struct standby *s, struct buf *error))
{
    ensure(!j->is_busy);
    buf_clear(&j->error);
    j->job = (struct env_job){.run = job_run, .done = job_done};
    j->standby = s;
    j->run = run;
    j->is_busy = true;
    s->job_count++;
    s->env->exec->ops->submit(s->env->exec, ENV_THREAD_WORKER, &j->job);
}

static int save_run(struct standby *s, struct buf *error)
{
    (void)error;
    int err = standby_state_save(s->env->disk, s->data_dir, &s->saved);
    if (err != 0) {
        log_error("cannot record the standby's state; a restart forgets that it has stopped or "
                  "differs from its source",
                  LOG_ERR(err));
    }
    return err;
}

static void save_continue(struct standby *s)
{
    if (s->is_dirty && !s->save.is_busy) {
        s->is_dirty = false;
        s->saved = s->state; /* shares `source`, which never changes */
        standby_job_run(s, &s->save, save_run);
    }
}

void standby_save(struct standby *s)
{
    s->is_dirty = s->node != NULL; /* a seed writes the file with the new member */
    save_continue(s);
}

void standby_give_up(struct standby *s, const char *format, ...)
{
    va_list args;
    if (s->follow.stage == FOLLOW_ENDED) {
        return;
    }
    va_start(args, format);
    standby_vreason(s->state.stopped, format, args);
    va_end(args);
    standby_follow_end(s);
    standby_poll_end(s);
    s->log_ms = 0;
    standby_save(s);
}

void standby_distrust(struct standby *s, int64_t trusted_rev, const char *reason)
{
    const struct condition *c = &conditions[CONDITION_STANDBY_DIFFERS];
    if (s->state.difference[0] == '\0' || trusted_rev < s->state.trusted_rev) {
        s->state.trusted_rev = trusted_rev;
    }
    standby_reason(s->state.difference, "%s", reason);
    log_error(c->summary, LOG_STR("reason", reason), LOG_STR("next", c->action));
    standby_save(s);
}

/* ---- lifecycle ---- */

static void on_tick(struct env_timer *t)
{
    struct standby *s = container_of(t, struct standby, tick);
    if (!standby_is_running(s)) {
        standby_stop(s);
        return;
    }
    s->env->exec->ops->timer_start(s->env->exec, t, STANDBY_TICK_MS);
    standby_poll_applied(s);
    if (s->follow.stage != FOLLOW_ENDED && env_mono_ms(s->env) >= s->denied_until_ms) {
        standby_poll_tick(s);
        standby_follow_tick(s); /* may end the polls */
    }
    standby_download_tick(s);
    standby_leases_tick(s);
    standby_users_tick(s);
    standby_verify_tick(s);
    standby_status_log(s);
    standby_replace_tick(s); /* last, because it may stop the member */
}

static int state_load(struct standby *s, struct buf *error)
{
    int err = standby_state_load(s->env->disk, s->data_dir, DATA_DIR_STANDBY, &s->state);
    if (err != 0) {
        buf_printf(error,
                   "cannot read member/cairn/standby in %s: %s. Check the file's permissions, or "
                   "move the directory aside to seed a new standby",
                   s->data_dir, err_text(err));
    }
    return err;
}

/* A pin would raise the version at once. */
static int pin_check(const struct standby *s, struct buf *error)
{
    const struct compat_rules *pin = s->member->driver.pin;
    char *db = data_dir_path(s->data_dir, DATA_DIR_DB);
    struct semver version =
        pin == NULL ? (struct semver){0} : compat_db_version_read(s->env->disk, db).version;
    mem_free(db);
    if (pin == NULL || semver_is_undecided(version) || pin->version.minor <= version.minor) {
        return 0;
    }
    buf_printf(error,
               "it has the source's version 3.%u, which could not open a backup of version 3.%u. "
               "Remove --compatibility-version",
               (unsigned)version.minor, (unsigned)pin->version.minor);
    return ERR_UNSUPPORTED;
}

/* The file only informs the status, so an error must not stop the member. */
static void promoted_open(struct standby *s, bool has_source)
{
    s->is_promoted = true;
    s->follow.stage = FOLLOW_ENDED;
    int err = standby_state_load(s->env->disk, s->data_dir, DATA_DIR_PROMOTED, &s->state);
    if (err != 0) {
        log_warn("cannot read member/cairn/promoted", LOG_ERR(err));
    }
    if (has_source) {
        log_warn(
            "this member was promoted and ignores --standby-of. Remove the flag: with an empty "
            "data directory, it would become a standby again");
    }
}

int standby_open(const struct standby_options *o, struct node_config *member, struct standby **out,
                 struct buf *error)
{
    struct standby *s = mem_zalloc(sizeof(*s));
    bool has_source = o->endpoints->count > 0;
    s->env = member->env;
    s->member = member;
    s->data_dir = member->driver.data_dir;
    s->upstream =
        (struct backup_upstream){standby_poll_read_for_backup, standby_status_backup_problem,
                                 standby_status_staleness, standby_status_trusted_rev, s};
    s->service =
        (struct service_standby){standby_poll_read_for_clients, standby_status_handle, s, false};
    s->tick.fire = on_tick;
    s->verify.interval_s = o->verify_interval_s;
    s->snapshot_interval_s = o->snapshot_interval_s;
    if (standby_state_exists(s->env->disk, s->data_dir, DATA_DIR_PROMOTED)) {
        promoted_open(s, has_source);
        member->service.standby = &s->service;
        *out = s;
        return 0;
    }
    int err = o->has_data ? state_load(s, error) : 0;
    if (err == 0 && o->has_data) {
        err = pin_check(s, error);
    }
    if (err == 0 && has_source) {
        buf_clear(&s->state.source);
        strv_join(&s->state.source, o->endpoints, ",");
        err = standby_source_open(s, o, error);
        if (err == 0 && !o->has_data) {
            err = standby_seed(s, o, error);
        }
    }
    if (err != 0) {
        standby_close(s);
        *out = NULL;
        return err;
    }
    s->follow.stage = has_source && s->state.stopped[0] == '\0' ? FOLLOW_WAITING : FOLLOW_ENDED;
    s->follow.has_backlog = standby_state_exists(s->env->disk, s->data_dir, DATA_DIR_BACKLOG);
    s->service.withholds_keys = s->state.has_stale_users;
    member->peer_urls.count = 0; /* that port has no users, and serves all data */
    member->rejects_other_sites = member->driver.is_standby = true;
    member->driver.auto_upgrade = false; /* the source's version must be able to open a restore */
    member->service.standby = &s->service;
    member->service.standby_source = buf_cstr(&s->state.source);
    member->service.compaction = SERVICE_COMPACT_OFF; /* it must never get ahead of the source's */
    member->backup_upstream = &s->upstream;
    *out = s;
    return 0;
}

void standby_start(struct standby *s, struct node *node, void (*on_restart)(void *arg), void *arg)
{
    /* Only now is the directory locked, so no other process is writing this file. */
    char *leftover = data_dir_path(s->data_dir, DATA_DIR_NEW_BACKLOG);
    (void)s->env->disk->ops->unlink(s->env->disk, leftover);
    mem_free(leftover);
    s->on_restart = on_restart;
    s->restart_arg = arg;
    s->start_ms = env_mono_ms(s->env);
    s->env->rand->ops->fill(s->env->rand, &s->start_id, sizeof(s->start_id));
    s->node = node;
    s->driver = node_parts(node)->driver;
    if (s->follow.stage != FOLLOW_ENDED) {
        /* Not following yet is expected, and is logged only if it lasts. */
        s->log_ms = env_mono_ms(s->env) + STANDBY_CURRENT_MS;
        (void)client_token_renew(s->client);
    }
    if (!s->is_promoted) {
        standby_wake(s);
    }
}

void standby_stop(struct standby *s)
{
    s->is_stopping = true;
    s->env->exec->ops->timer_stop(s->env->exec, &s->tick);
    standby_follow_end(s);
    standby_poll_end(s);
    standby_download_cancel(s);
    standby_leases_end(s);
    standby_source_request_end(&s->users.status);
    standby_source_request_end(&s->verify.call);
    atomic_store(&s->replace.to.is_canceled, true);
}

void standby_drain(struct standby *s, void (*on_drained)(void *arg), void *arg)
{
    const struct standby_request *view = &s->replace.request;
    standby_stop(s);
    if (s->replace.stage == REPLACE_VIEWING && view->as.req.err == 0) {
        backend_view_release(view->as.view.view);
    }
    s->on_drained = on_drained;
    s->drained_arg = arg;
    s->job_count++;
    job_end(s);
}

void standby_close(struct standby *s)
{
    if (s == NULL) {
        return;
    }
    ensure(s->job_count == 0 && s->follow.entry_count == 0);
    standby_source_request_end(&s->leases.list);
    standby_source_disconnect(&s->verify.client);
    standby_source_disconnect(&s->client);
    struct buf *bufs[] = {&s->state.source,      &s->save.error,      &s->leases.job.error,
                          &s->follow.backlog,    &s->users.job.error, &s->users.exported,
                          &s->replace.job.error, &s->replace.token,   &s->replace.cluster};
    for (size_t i = 0; i < ARRAY_LEN(bufs); i++) {
        buf_deinit(bufs[i]);
    }
    standby_download_deinit(&s->download);
    strv_deinit(&s->endpoints);
    mem_free(s->user);
    mem_free(s->password);
    mem_free(s->leases.ids);
    mem_free(s);
}
