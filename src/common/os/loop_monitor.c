/* SPDX-License-Identifier: Apache-2.0
 *
 * os/loop_monitor: the witness of the main loop: which turns were long, and what they did.
 *
 * Problem     Whatever runs long on the loop keeps everybody waiting, heartbeats first. Nobody
 *             sees it from outside: the clients of somebody else are slow, or the leader changes.
 * Design      A turn lasts from the first callback behind the poll to the next poll. Whoever has
 *             done a piece of work says what it was (spent); the longest piece names the turn.
 *             Long turns are counted, and told in one line a minute, with how long the thread computed:
 *             the rest is a machine that has too much to do, or its host, which no setting of ours mends.
 * Thread      main loop.
 * Limits      LIMIT_LOOP_ITERATION_MS, OS_STALL_LOG_MS.
 */
#include <time.h>

#include "base/bytes.h"
#include "base/limits.h"
#include "base/log.h"
#include "os/internal.h"

enum { STALL_NS = LIMIT_LOOP_ITERATION_MS * 1000000 };
/* The thread's own time costs a system call: it is asked for behind so much work, or so many polls, which
 * cost something too.  A long turn is charged with that much at most. */
enum { CPU_SAMPLE_NS = 1000000, CPU_SAMPLE_POLLS = 16 };

void os_loop_monitor_begin(struct os_env *env)
{
    struct os_loop_monitor *t = &env->monitor;
    if (t->start_ns == 0) {
        t->start_ns = os_mono_ns();
        t->section_start_ns = t->lap_start_ns = t->start_ns;
        t->longest_ns = 0;
    }
}

struct env_lap os_loop_monitor_sample(struct os_env *env, const char *label)
{
    struct os_loop_monitor *t = &env->monitor;
    os_loop_monitor_begin(env);
    uint64_t now = os_mono_ns(), ns = now - t->section_start_ns;
    const struct env_lap lap = {now, now - t->lap_start_ns};
    t->lap_start_ns = now;
    if (label == NULL) {
        return lap;
    }
    t->section_start_ns = now;
    if (ns > t->longest_ns) {
        t->longest_ns = ns;
        t->longest_label = label;
    }
    return lap;
}

uint64_t os_loop_monitor_busy_ns(const struct os_env *env)
{
    const struct os_loop_monitor *t = &env->monitor;
    return t->busy_ns + (t->start_ns == 0 ? 0 : os_mono_ns() - t->start_ns);
}

static void log_stalls(struct os_loop_monitor *t, uint64_t now)
{
    log_warn("the main loop was held up; heartbeats and all clients had to wait",
             LOG_U64("turns", t->unlogged.stalls), LOG_NS("longest", t->unlogged.longest_ns),
             LOG_NS("computed", t->unlogged.cpu_ns), LOG_STR("most-of-it", t->unlogged.label));
    t->unlogged = (struct os_loop_stalls){0};
    t->last_log_ns = now;
}

/* At each poll: what the thread has computed since the last look; 0: it is not time for one.  The first
 * poll has one: the start is no turn. */
static uint64_t sample_cpu_time(struct os_loop_monitor *t)
{
    struct timespec ts;
    if (t->polls_left-- > 0 && t->busy_ns - t->cpu_sampled_at_ns < CPU_SAMPLE_NS) {
        return 0;
    }
    t->polls_left = CPU_SAMPLE_POLLS;
    ensure(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts) == 0);
    uint64_t before = t->cpu_ns;
    t->cpu_ns = (uint64_t)ts.tv_sec * 1000000000 + (uint64_t)ts.tv_nsec;
    t->cpu_sampled_at_ns = t->busy_ns;
    return t->cpu_ns - before;
}

static void record_stall(struct os_loop_stalls *s, uint64_t ns, uint64_t cpu_ns, const char *label)
{
    s->stalls++;
    s->busy_stalls += cpu_ns > STALL_NS;
    if (ns > s->longest_ns) {
        s->longest_ns = ns;
        s->cpu_ns = cpu_ns;
        s->label = label;
    }
}

/* Before it sleeps. */
static void on_prepare(uv_prepare_t *prepare)
{
    struct os_env *env = container_of(prepare, struct os_env, monitor.prepare);
    struct os_loop_monitor *t = &env->monitor;
    if (t->start_ns == 0) {
        (void)sample_cpu_time(t);
        return;
    }
    os_loop_monitor_sample(env, "other work");
    uint64_t ns = t->section_start_ns - t->start_ns;
    t->start_ns = 0;
    t->busy_ns += ns;
    uint64_t cpu_ns = u64_min(sample_cpu_time(t), ns);
    if (ns > STALL_NS) {
        record_stall(&t->total, ns, cpu_ns, t->longest_label);
        record_stall(&t->unlogged, ns, cpu_ns, t->longest_label);
    }
    if (t->unlogged.stalls > 0 &&
        t->section_start_ns - t->last_log_ns >= OS_STALL_LOG_MS * UINT64_C(1000000)) {
        log_stalls(t, t->section_start_ns);
    }
}

void os_loop_monitor_init(struct os_env *env)
{
    /* These cannot fail (libuv's documentation). */
    (void)uv_prepare_init(&env->loop, &env->monitor.prepare);
    (void)uv_prepare_start(&env->monitor.prepare, on_prepare);
    env->monitor.last_log_ns = os_mono_ns();
}

const struct os_loop_stalls *os_loop_stalls(struct env *env)
{
    return &os_env_of(env)->monitor.total;
}
