/* SPDX-License-Identifier: Apache-2.0
 *
 * server/memory: see memory.h.
 */
#include "server/memory.h"

#include "node/node.h"
#include "base/limits.h"
#include "base/log.h"
#include "os/os.h"

enum {
    LOOK_MS = 1000,
    GROWN_BYTES = 4 << 20,             /* since the last time: worth to give back */
    QUIET_NS = LOOK_MS * 1000000 / 20, /* of processor time between two looks */
    LARGE_BYTES = 32 << 20,            /* from here on a few megabytes ahead are bearable */
    TELL_MS = 60000,
};

static void press(struct server_memory *m, bool is_pressed, uint64_t own)
{
    uint64_t now_ms = env_mono_ms(m->env);
    if (is_pressed && (m->told_ms == 0 || now_ms >= m->told_ms + TELL_MS)) {
        m->told_ms = now_ms;
        log_warn("memory is above its limit: clients that hold much get no more",
                 LOG_U64("bytes", own), LOG_U64("memory-limit", m->limit));
    }
    m->is_pressed = is_pressed;
    net_server_press(m->parts->net, is_pressed);
}

/* After what was free has gone back. */
static void judge(struct server_memory *m, uint64_t own)
{
    if (own > m->limit && m->is_tried) {
        core_shrink(driver_core(m->parts->driver));
        press(m, true, own);
    } else if (m->is_pressed && own < m->limit - m->limit / 8) {
        press(m, false, own);
    }
    m->is_tried = m->is_tried && own > m->limit;
}

static void job_run(struct env_job *job)
{
    if (container_of(job, struct server_memory, job)->is_fetching) {
        os_memory_fetch_ahead();
    } else {
        os_memory_give_back();
    }
}

static void job_done(struct env_job *job)
{
    struct server_memory *m = container_of(job, struct server_memory, job);
    m->is_running = false;
    if (!m->is_fetching) {
        m->is_tried = true;
        m->least = os_memory_own();
    }
    if (m->on_stopped != NULL) {
        m->on_stopped(m->arg);
    }
}

static void job_start(struct server_memory *m, bool is_fetching)
{
    m->is_running = true;
    m->is_fetching = is_fetching;
    m->env->exec->ops->submit(m->env->exec, ENV_LANE_WORK, &m->job);
}

static void on_timer(struct env_timer *t)
{
    struct server_memory *m = container_of(t, struct server_memory, timer);
    uint64_t own = os_memory_own(), cpu_ns = os_cpu_ns();
    bool is_quiet = cpu_ns - m->cpu_ns < QUIET_NS;
    m->cpu_ns = cpu_ns;
    m->least = own < m->least ? own : m->least;
    bool has_grown = own > m->least + GROWN_BYTES, is_high = own > m->limit;
    if (!m->is_running && ((has_grown && (is_quiet || is_high)) || (is_high && !m->is_tried))) {
        job_start(m, false);
    } else if (!m->is_running) {
        judge(m, own);
        if (!is_quiet && own > LARGE_BYTES && own < m->limit / 2) {
            job_start(m, true);
        }
    }
    m->env->exec->ops->timer_start(m->env->exec, &m->timer, LOOK_MS);
}

void server_memory_start(struct server_memory *m, struct env *env,
                         const struct assembly_parts *parts, uint64_t limit)
{
    *m = (struct server_memory){
        .env = env,
        .parts = parts,
        .timer.fire = on_timer,
        .job = {.run = job_run, .done = job_done},
        .limit = limit,
        .least = os_memory_own(),
    };
    env->exec->ops->timer_start(env->exec, &m->timer, LOOK_MS);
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
