/* SPDX-License-Identifier: Apache-2.0
 *
 * A running member's part of `cairnctl restore`: it polls the restore marker, and reports the facts
 * that the command checks before its question.
 *
 * Invariant: at most one job runs, and the node ends only after it.
 */
#include "base/limits.h"
#include "base/log.h"
#include "node/internal.h"

struct restore_machine node_restore_machine(const struct node_config *c, struct restore_space space)
{
    int64_t quota = c->driver.quota_bytes == 0 ? LIMIT_QUOTA_BYTES_DEFAULT : c->driver.quota_bytes;
    return (struct restore_machine){
        .data_dir = slice_cstr(c->real_data_dir != NULL ? c->real_data_dir : c->driver.data_dir),
        .join_list = slice_cstr(c->has_join_list ? c->driver.initial_cluster : ""),
        .has_standby_source = c->has_standby_source,
        .quota_bytes = quota < 0 ? UINT64_MAX : (uint64_t)quota,
        .space = space};
}

/* An unreadable marker stops nothing. The command fails on it too, and so does the next start. */
static void poll_run(struct env_job *job)
{
    struct node *n = container_of(job, struct node, marker_watch.job);
    const struct restore_staging dirs = {.disk = n->config.env->disk,
                                         .data_dir = n->config.driver.data_dir,
                                         .wal_dir = n->config.driver.wal_dir};
    struct restore_markers markers;
    struct buf ignored = BUF_INIT;
    if (restore_markers_load(&dirs, &markers, &ignored) == 0) {
        n->marker_watch.found_id = restore_markers_current(&markers).cluster_id;
    }
    n->marker_watch.found_space = restore_staging_space(&dirs);
    buf_deinit(&ignored);
}

/* A member that has lost its files also obeys a new marker for its own cluster. `rejoin` asks
 * before it writes one. */
static bool must_leave(const struct node *n)
{
    const struct marker_watch *w = &n->marker_watch;
    if (w->found_id == 0 || w->found_id == w->known_id) {
        return false;
    }
    return w->found_id != core_cluster_id(driver_core(n->parts.driver)) ||
           driver_lost_files(n->parts.driver) != NULL;
}

static void poll_done(struct env_job *job)
{
    struct node *n = container_of(job, struct node, marker_watch.job);
    struct marker_watch *w = &n->marker_watch;
    struct env_exec *exec = n->config.env->exec;
    w->is_busy = false;
    if (n->stage >= NODE_DRAINING) {
        node_maybe_end(n);
        return;
    }
    if (must_leave(n)) {
        log_warn("this machine takes part in a restore; stopping its old member",
                 LOG_HEX("restore-id", w->found_id));
        n->config.events->on_marked(n->config.arg);
        return;
    }
    w->known_id = w->found_id;
    w->space = w->found_space;
    exec->ops->timer_start(exec, &w->timer, NODE_MARKER_POLL_MS);
}

static void poll_start(struct node *n)
{
    struct env_exec *exec = n->config.env->exec;
    ensure(!n->marker_watch.is_busy && n->stage < NODE_DRAINING);
    n->marker_watch.is_busy = true;
    exec->ops->submit(exec, ENV_THREAD_WORKER, &n->marker_watch.job);
}

static void on_timer(struct env_timer *timer)
{
    poll_start(container_of(timer, struct node, marker_watch.timer));
}

void node_marker_watch_start(struct node *n)
{
    uint64_t id = restore_markers_current(&n->config.markers).cluster_id;
    n->marker_watch = (struct marker_watch){.timer.fire = on_timer,
                                            .job = {.run = poll_run, .done = poll_done},
                                            .known_id = id,
                                            .found_id = id};
    if (n->config.has_join_list) {
        poll_start(n);
    }
}

void node_marker_watch_stop(struct node *n)
{
    struct env_exec *exec = n->config.env->exec;
    exec->ops->timer_stop(exec, &n->marker_watch.timer);
}
