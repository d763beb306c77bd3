/* SPDX-License-Identifier: Apache-2.0
 *
 * Trims memory and enforces the memory limit. memory.h describes the design.
 */
#include "process/memory.h"

#include "node/node.h"
#include "base/limits.h"
#include "base/log.h"
#include "os/os.h"

enum {
    CHECK_MS = 1000,
    GROWN_BYTES = 4 << 20,              /* growth that is worth a trim */
    QUIET_NS = CHECK_MS * 1000000 / 20, /* less CPU time per check counts as idle */
    TRIM_AGAIN_MS = 5000,               /* while above the limit */
    LOG_INTERVAL_MS = 60000,
};

static void set_pressure(struct server_memory *m, bool is_under_pressure, uint64_t bytes)
{
    uint64_t now_ms = env_mono_ms(m->env);
    if (is_under_pressure && (m->last_log_ms == 0 || now_ms >= m->last_log_ms + LOG_INTERVAL_MS)) {
        m->last_log_ms = now_ms;
        log_warn(
            "memory usage exceeds the limit; rejecting requests from the clients that use the most",
            LOG_U64("bytes", bytes), LOG_U64("memory-limit", m->limit));
    }
    m->is_under_pressure = is_under_pressure;
    net_server_set_memory_pressure(m->parts->net, is_under_pressure);
}

/* Starts backpressure if a trim was not enough, and ends it below 7/8 of the limit. */
static void update_pressure(struct server_memory *m, uint64_t bytes)
{
    if (bytes > m->limit && m->has_trimmed) {
        core_shrink_caches(driver_core(m->parts->driver));
        set_pressure(m, true, bytes);
    } else if (m->is_under_pressure && bytes < m->limit - m->limit / 8) {
        set_pressure(m, false, bytes);
    }
    /* Memory that is freed later does not shrink the process without another trim. */
    m->has_trimmed =
        m->has_trimmed && bytes > m->limit && env_mono_ms(m->env) < m->trimmed_ms + TRIM_AGAIN_MS;
}

static void job_run(struct env_job *job)
{
    (void)job;
    os_memory_trim();
}

static void job_done(struct env_job *job)
{
    struct server_memory *m = container_of(job, struct server_memory, job);
    m->is_running = false;
    m->has_trimmed = true;
    m->trimmed_ms = env_mono_ms(m->env);
    m->low_bytes = os_memory_anonymous();
    if (m->on_stopped != NULL) {
        m->on_stopped(m->arg);
    }
}

static void on_timer(struct env_timer *t)
{
    struct server_memory *m = container_of(t, struct server_memory, timer);
    uint64_t bytes = os_memory_anonymous(), cpu_ns = os_cpu_ns();
    bool is_quiet = cpu_ns - m->cpu_ns < QUIET_NS;
    m->cpu_ns = cpu_ns;
    m->low_bytes = bytes < m->low_bytes ? bytes : m->low_bytes;
    bool has_grown = bytes > m->low_bytes + GROWN_BYTES, is_high = bytes > m->limit;
    if (!m->is_running && ((has_grown && (is_quiet || is_high)) || (is_high && !m->has_trimmed))) {
        m->is_running = true;
        m->env->exec->ops->submit(m->env->exec, ENV_THREAD_WORKER, &m->job);
    } else if (!m->is_running) {
        update_pressure(m, bytes);
    }
    m->env->exec->ops->timer_start(m->env->exec, &m->timer, CHECK_MS);
}

void server_memory_start(struct server_memory *m, struct env *env, const struct node_parts *parts,
                         uint64_t limit)
{
    *m = (struct server_memory){
        .env = env,
        .parts = parts,
        .timer.fire = on_timer,
        .job = {.run = job_run, .done = job_done},
        .limit = limit,
        .low_bytes = os_memory_anonymous(),
    };
    env->exec->ops->timer_start(env->exec, &m->timer, CHECK_MS);
}

void server_memory_stop(struct server_memory *m, void (*on_stopped)(void *arg), void *arg)
{
    m->on_stopped = on_stopped;
    m->arg = arg;
    if (m->env != NULL) {
        m->env->exec->ops->timer_stop(m->env->exec, &m->timer);
    }
    if (!m->is_running) {
        on_stopped(arg);
    }
}
