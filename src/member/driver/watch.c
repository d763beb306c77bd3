/* SPDX-License-Identifier: Apache-2.0
 *
 * Delivers watch events at the end of each loop iteration, and reads history for unsynced watchers
 * on the worker pool.
 *
 * A chunk of history costs the main thread about 0.1 ms, and a watcher that lags far needs the next
 * one at once. Without pacing, writes would wait for history half of the time. While the store is
 * changing, there is therefore a pause before each chunk, whether it comes from disk or from
 * memory. The worker reads during the pause: on a busy member, every wait costs a whole loop
 * iteration, and a watcher must get more revisions per iteration than the writers add.
 *
 * Invariants: one chunk is read at a time. The events of an iteration are delivered at its end.
 */
#include "base/err.h"
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "core/db_access.h"
#include "driver/internal.h"

enum {
    WATCH_PAUSE_MS = 1,
    WATCH_CHANGING_MS = 5, /* the store counts as changing for this long after a write */
};

struct watchable_store *driver_watch_hub(struct driver *d)
{
    return d->watch.hub;
}

void driver_watch_kick(struct driver *d)
{
    driver_schedule(d);
}

static void watch_run(struct env_job *job)
{
    assert_thread(THREAD_WORKER);
    FAILPOINT(beforeSyncWatchers);
    watch_job_run(container_of(job, struct watch_work, job)->read);
}

static void watch_retry(struct env_timer *t)
{
    struct driver *d = container_of(t, struct driver, watch.retry);
    d->watch.tries++;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WORKER, &d->watch.job);
}

static void watch_done(struct env_job *job)
{
    struct driver *d = container_of(job, struct driver, watch.job);
    ensure(d->watch.read != NULL);
    if (driver_waits_for_page(d, watch_job_err(d->watch.read), d->watch.tries)) {
        d->watch.retry.fire = watch_retry;
        d->env->exec->ops->timer_start(d->env->exec, &d->watch.retry, DRIVER_REPAIR_WAIT_MS);
        return;
    }
    d->watch.tries = 0;
    watchable_job_done(d->watch.hub, d->watch.read);
    d->watch.read = NULL;
    driver_schedule(d);
}

/* ---- pacing ---- */

static void on_pause_over(struct env_timer *t)
{
    struct driver *d = container_of(t, struct driver, watch.pause);
    ensure(d->watch.is_pausing);
    d->watch.is_pausing = false;
    driver_schedule(d);
}

void driver_watch_init(struct driver *d)
{
    ensure(d->watch.hub == NULL);
    d->watch.hub = watchable_create();
    d->watch.pause.fire = on_pause_over;
}

void driver_watch_end(struct driver *d)
{
    d->env->exec->ops->timer_stop(d->env->exec, &d->watch.pause);
}

static void note_change(struct driver *d)
{
    int64_t rev = watchable_store_rev(d->watch.hub);
    if (rev != d->watch.rev) {
        d->watch.rev = rev;
        d->watch.changed_ms = env_mono_ms(d->env);
    }
}

static bool is_changing(const struct driver *d)
{
    return env_mono_ms(d->env) <= d->watch.changed_ms + WATCH_CHANGING_MS;
}

static void read_next(struct driver *d)
{
    ensure(d->watch.read == NULL); /* one at a time */
    d->watch.read = watchable_start_job(d->watch.hub);
    d->watch.job.run = watch_run;
    d->watch.job.done = watch_done;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WORKER, &d->watch.job);
}

/* Processes one chunk and then pauses, so that writers get at least every other millisecond. */
static int catch_up(struct driver *d)
{
    if (d->watch.is_pausing) {
        return 0;
    }
    int err = watchable_catch_up(d->watch.hub);
    bool has_more = err == ERR_AGAIN;
    if ((err == 0 || has_more) && watchable_wants_job(d->watch.hub)) {
        read_next(d);
        has_more = true;
    }
    if (has_more && is_changing(d)) {
        d->watch.is_pausing = true;
        d->env->exec->ops->timer_start(d->env->exec, &d->watch.pause, WATCH_PAUSE_MS);
        return 0;
    }
    return err;
}

int driver_watch_flush(struct driver *d)
{
    assert_thread(THREAD_MAIN);
    if (d->is_failed) {
        return 0;
    }
    /* Enabling authentication does not change its revision. */
    uint64_t auth_state = 2 * core_auth_revision(d->core) + core_auth_is_enabled(d->core);
    if (auth_state != d->watch.auth_state && d->config.on_auth_changed != NULL) {
        d->watch.auth_state = auth_state;
        d->config.on_auth_changed(d->config.arg);
    }
    /* always: collected events must not outlive the iteration */
    watchable_flush(d->watch.hub);
    note_change(d);
    return d->is_stopping ? 0 : catch_up(d);
}
