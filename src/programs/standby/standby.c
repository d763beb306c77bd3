/* SPDX-License-Identifier: Apache-2.0
 *
 * The lifecycle and the health of a standby.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/log.h"
#include "standby/internal.h"
#include "tls/context.h"

enum { PROBLEM_LOG_MS = 60000, RELOAD_MS = 10000 };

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

static void save_run(struct env_job *job)
{
    const struct standby *s = container_of(job, struct standby, save);
    int err = standby_state_save(s->env->disk, s->data_dir, &s->state);
    if (err != 0) {
        log_error("cannot record that the standby has stopped; a restart checks the source again",
                  LOG_ERR(err));
    }
}

static void save_done(struct env_job *job)
{
    standby_job_end(container_of(job, struct standby, save));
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
    s->save = (struct env_job){.run = save_run, .done = save_done};
    standby_job_start(s, &s->save);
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

/* ---- health ---- */

/* Returns why the standby does not follow its source, or NULL if it does. */
static const char *problem_of(const struct standby *s)
{
    const struct poll *p = &s->poll;
    if (s->state.stopped[0] != '\0') {
        return s->state.stopped;
    }
    if (s->client == NULL) {
        return "it was started without --standby-of";
    }
    if (p->current_ms != 0 && env_mono_ms(s->env) - p->current_ms <= STANDBY_CURRENT_MS) {
        return NULL;
    }
    if (p->failure[0] != '\0' || s->follow.failure[0] != '\0') {
        return p->failure[0] != '\0' ? p->failure : s->follow.failure;
    }
    return p->source_rev == 0 ? "it has not reached the source yet" : "it is catching up";
}

static const char *upstream_problem(void *standby)
{
    return problem_of(standby);
}

static enum condition_id condition_of(const struct standby *s)
{
    return s->state.stopped[0] != '\0' ? CONDITION_STANDBY_STOPPED
                                       : CONDITION_STANDBY_NOT_FOLLOWING;
}

void standby_conditions(const struct standby *s, struct condition_set *set)
{
    const char *problem = problem_of(s);
    condition_raise_if(set, CONDITION_STANDBY, true);
    if (problem != NULL) {
        condition_raise(set, condition_of(s), "%s", problem);
    }
}

static void health_log(struct standby *s)
{
    const char *problem = problem_of(s);
    uint64_t now = env_mono_ms(s->env);
    if (problem == NULL && !s->was_following) {
        s->log_ms = 0;
        log_info("the standby follows its source", LOG_I64("revision", standby_rev(s)));
    } else if (problem != NULL && now >= s->log_ms) {
        const struct condition *c = &conditions[condition_of(s)];
        s->log_ms = now + PROBLEM_LOG_MS;
        log_error(c->summary, LOG_STR("reason", problem), LOG_STR("next", c->action),
                  LOG_I64("revision", standby_rev(s)),
                  LOG_I64("source-revision", s->poll.source_rev));
    }
    s->was_following = problem == NULL;
}

/* ---- lifecycle ---- */

static void on_tick(struct env_timer *t)
{
    struct standby *s = container_of(t, struct standby, tick);
    if (!standby_is_running(s)) {
        standby_stop(s);
        return;
    }
    poll_applied(s);
    if (s->follow.stage != FOLLOW_ENDED && env_mono_ms(s->env) >= s->denied_until_ms) {
        follow_tick(s);
        poll_tick(s);
    }
    if (s->tls != NULL && env_mono_ms(s->env) >= s->reload_ms) {
        s->reload_ms = UINT64_MAX;
        s->reload = (struct env_job){.run = reload_run, .done = reload_done};
        standby_job_start(s, &s->reload);
    }
    health_log(s);
    s->env->exec->ops->timer_start(s->env->exec, t, STANDBY_TICK_MS);
}

/* Returns 0 for a standby's directory, and for an ordinary one that is started as such. */
static int state_load(struct standby *s, bool has_source, struct buf *error)
{
    int err = standby_state_load(s->env->disk, s->data_dir, &s->state);
    if (err == ERR_NOT_FOUND && has_source) {
        buf_printf(error,
                   "%s holds the data of a member that is not a standby, and is never replaced. "
                   "Set --data-dir to an empty directory",
                   s->data_dir);
        return ERR_EXISTS;
    }
    if (err != 0 && err != ERR_NOT_FOUND) {
        buf_printf(error,
                   "cannot read member/cairn/standby in %s: %s. Check the file's permissions, or "
                   "move the directory aside to seed a new standby",
                   s->data_dir, err_text(err));
        return err;
    }
    return 0;
}

int standby_open(const struct standby_options *o, struct node_config *member, struct standby **out,
                 struct buf *error)
{
    struct standby *s = mem_alloc(sizeof(*s));
    *s = (struct standby){.env = member->env,
                          .data_dir = member->driver.data_dir,
                          .upstream = {poll_read_for_backup, upstream_problem, s},
                          .tick.fire = on_tick};
    bool has_source = o->endpoints->count > 0;
    int err = o->has_data ? state_load(s, has_source, error) : 0;
    if (err == 0 && has_source) {
        buf_clear(&s->state.source);
        strv_join(&s->state.source, o->endpoints, ",");
        err = source_open(s, o, error);
        err = err != 0 || o->has_data ? err : standby_seed(s, o, member, error);
    }
    if (err != 0 || s->state.cluster_id == 0) {
        standby_close(s);
        *out = NULL;
        return err;
    }
    s->follow.stage = has_source && s->state.stopped[0] == '\0' ? FOLLOW_WAITING : FOLLOW_ENDED;
    member->driver.is_standby = true;
    member->driver.auto_upgrade = false; /* the source's version must be able to open a restore */
    member->service.standby_source = buf_cstr(&s->state.source);
    member->service.compaction = SERVICE_COMPACT_OFF; /* it must never get ahead of the source's */
    member->backup_upstream = &s->upstream;
    *out = s;
    return 0;
}

void standby_start(struct standby *s, struct node *node)
{
    s->node = node;
    s->driver = node_parts(node)->driver;
    if (s->follow.stage != FOLLOW_ENDED) {
        /* Not following yet is expected, and is logged only if it lasts. */
        s->log_ms = env_mono_ms(s->env) + STANDBY_CURRENT_MS;
        (void)client_token_renew(s->client);
    }
    s->env->exec->ops->timer_start(s->env->exec, &s->tick, 0);
}

void standby_stop(struct standby *s)
{
    s->is_stopping = true;
    s->env->exec->ops->timer_stop(s->env->exec, &s->tick);
    follow_end(s);
    poll_end(s);
}

void standby_drain(struct standby *s, void (*on_drained)(void *arg), void *arg)
{
    standby_stop(s);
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
    buf_deinit(&s->state.source);
    mem_free(s);
}
