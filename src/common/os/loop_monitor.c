/* SPDX-License-Identifier: Apache-2.0
 *
 * Latency monitor for the event loop: detects long iterations and records their cause.
 *
 * A long iteration delays heartbeats and all clients. From outside, that shows only as slow
 * requests or leader changes.
 *
 * An iteration lasts from the first callback after a poll to the next poll. Code labels each
 * section of work with env_record_lap, and the longest section labels the iteration. Iterations
 * above LIMIT_LOOP_ITERATION_MS are counted as stalls. Long ones are logged, at most once per OS_STALL_LOG_MS.
 * The log line includes the thread's CPU time. The remainder points to an overloaded machine or
 * hypervisor, which no Cairn setting can fix.
 *
 * Thread: main.
 */
#include <time.h>

#include "base/bytes.h"
#include "base/limits.h"
#include "base/log.h"
#include "os/internal.h"

enum { STALL_NS = LIMIT_LOOP_ITERATION_MS * 1000000 };
/* Any shared machine has shorter stalls. This is twice the default heartbeat interval. */
enum { LOGGED_STALL_NS = 200000000 };
/* Reading the thread's CPU time costs a system call, so it is read only after this much work or
 * this many polls. That also bounds the earlier CPU time that can be charged to a stall. */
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
    log_warn("the event loop stalled; heartbeats and client requests were delayed",
             LOG_U64("stalls", t->unlogged.stalls), LOG_NS("longest", t->unlogged.longest_ns),
             LOG_NS("cpu-time", t->unlogged.cpu_ns), LOG_STR("activity", t->unlogged.label));
    t->unlogged = (struct os_loop_stalls){0};
    t->last_log_ns = now;
}

/* Called at each poll. Returns the CPU time since the previous sample, or 0 if no sample is due.
 * The first poll always samples, so that startup is not charged to an iteration. */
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

/* Runs before the loop polls, and ends the iteration. */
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
    }
    if (ns > LOGGED_STALL_NS) {
        record_stall(&t->unlogged, ns, cpu_ns, t->longest_label);
    }
    if (t->unlogged.stalls > 0 &&
        t->section_start_ns - t->last_log_ns >= OS_STALL_LOG_MS * UINT64_C(1000000)) {
        log_stalls(t, t->section_start_ns);
    }
}

void os_loop_monitor_init(struct os_env *env)
{
    /* These cannot fail, according to libuv's documentation. */
    (void)uv_prepare_init(&env->loop, &env->monitor.prepare);
    (void)uv_prepare_start(&env->monitor.prepare, on_prepare);
    env->monitor.last_log_ns = os_mono_ns();
}

const struct os_loop_stalls *os_loop_stalls(struct env *env)
{
    return &os_env_of(env)->monitor.total;
}
