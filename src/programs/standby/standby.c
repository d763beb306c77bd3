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
#include "tls/context.h"

enum { RELOAD_MS = 10000 };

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

void standby_reason(char out[STANDBY_REASON_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(out, STANDBY_REASON_BYTES, format, args);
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

void standby_job_start(struct standby *s, struct env_job *job)
{
    s->job_count++;
    s->env->exec->ops->submit(s->env->exec, ENV_THREAD_WORKER, job);
}

void standby_job_end(struct standby *s)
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
    standby_job_end(j->standby);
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
    standby_job_start(s, &j->job);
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
    s->is_dirty = true;
    save_continue(s);
}

void standby_give_up(struct standby *s, const char *format, ...)
{
    va_list args;
    if (s->follow.stage == FOLLOW_ENDED) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(s->state.stopped, sizeof(s->state.stopped), format, args);
    va_end(args);
    follow_end(s);
    poll_end(s);
    s->log_ms = 0;
    standby_save(s);
}

static void reload_run(struct env_job *job)
{
    const struct standby *s = container_of(job, struct standby, reload);
    struct buf error = BUF_INIT;
    bool has_changed;
    if (tls_context_reload(s->tls, false, &has_changed, &error) != 0) {
        log_warn("cannot reload the TLS files for the source; the previous ones stay in use",
                 LOG_STR("error", buf_cstr(&error)));
    }
    buf_deinit(&error);
}

static void reload_done(struct env_job *job)
{
    struct standby *s = container_of(job, struct standby, reload);
    s->reload_ms = env_mono_ms(s->env) + RELOAD_MS;
    standby_job_end(s);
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
    poll_applied(s);
    if (s->follow.stage != FOLLOW_ENDED && env_mono_ms(s->env) >= s->denied_until_ms) {
        follow_tick(s);
        poll_tick(s);
    }
    download_tick(s);
    leases_tick(s);
    users_tick(s);
    verify_tick(s);
    if (s->tls != NULL && env_mono_ms(s->env) >= s->reload_ms) {
        s->reload_ms = UINT64_MAX;
        s->reload = (struct env_job){.run = reload_run, .done = reload_done};
        standby_job_start(s, &s->reload);
    }
    status_log(s);
    replace_tick(s); /* last, because it may stop the member */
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
        (struct backup_upstream){poll_read_for_backup, status_backup_problem, status_staleness, s};
    s->service = (struct service_standby){poll_read_for_clients, status_handle, s};
    s->tick.fire = on_tick;
    s->verify.interval_s = o->verify_interval_s;
    if (standby_state_exists(s->env->disk, s->data_dir, DATA_DIR_PROMOTED)) {
        promoted_open(s, has_source);
        member->service.standby = &s->service;
        *out = s;
        return 0;
    }
    int err = o->has_data ? state_load(s, error) : 0;
    err = err == 0 && o->has_data ? pin_check(s, error) : err;
    if (err == 0 && has_source) {
        buf_clear(&s->state.source);
        strv_join(&s->state.source, o->endpoints, ",");
        err = source_open(s, o, error);
        err = err != 0 || o->has_data ? err : standby_seed(s, o, error);
    }
    if (err != 0) {
        standby_close(s);
        *out = NULL;
        return err;
    }
    s->follow.stage = has_source && s->state.stopped[0] == '\0' ? FOLLOW_WAITING : FOLLOW_ENDED;
    member->driver.is_standby = true;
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
    follow_end(s);
    poll_end(s);
    download_cancel(s);
    leases_end(s);
    source_request_end(&s->users.status);
    source_request_end(&s->verify.call);
    atomic_store(&s->replace.to.is_canceled, true);
}

void standby_drain(struct standby *s, void (*on_drained)(void *arg), void *arg)
{
    const struct standby_request *view = &s->replace.view;
    standby_stop(s);
    if (s->replace.stage == PROMOTE_VIEWING && view->as.req.err == 0) {
        backend_view_release(view->as.view.view);
    }
    s->on_drained = on_drained;
    s->drained_arg = arg;
    s->job_count++;
    standby_job_end(s);
}

void standby_close(struct standby *s)
{
    if (s == NULL) {
        return;
    }
    ensure(s->job_count == 0 && s->follow.entry_count == 0);
    if (s->client != NULL) {
        client_destroy(s->client);
    }
    struct buf *bufs[] = {&s->state.source,         &s->save.error,      &s->leases.job.error,
                          &s->leases.list.response, &s->users.job.error, &s->users.exported,
                          &s->replace.job.error,    &s->replace.token,   &s->replace.cluster};
    for (size_t i = 0; i < ARRAY_LEN(bufs); i++) {
        buf_deinit(bufs[i]);
    }
    download_deinit(&s->download);
    mem_free(s->leases.ids);
    mem_free(s);
}
