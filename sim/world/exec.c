/* SPDX-License-Identifier: Apache-2.0
 *
 * The env_exec of a simulated host: worker queues, timers and deferred calls.
 *
 * In FIFO order, deferred calls run after ITERATION_EVENTS events, or earlier when no other event
 * of the main loop is ready. In SEED order the next event is chosen at random, and jobs of the
 * worker pool overtake each other as they would on real threads.
 */
#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/thread_role.h"
#include "sim/world/internal.h"

enum { ITERATION_EVENTS = 64, DEFERRED_MIN = 16 };

enum ready {
    READY_TIMER,
    READY_NET,
    READY_DONE,
    READY_DEFERRED,
    READY_WORKERS, /* plus the worker's number */
    READY_COUNT = READY_WORKERS + ENV_THREAD_COUNT,
};

/* ---- env_exec operations ---- */

/* A worker runs one job at a time. Chooses when the next one finishes. */
static void schedule_next_job(struct sim_host *h, enum env_thread worker)
{
    struct sim_exec *x = &h->exec;
    uint64_t min = x->job_min_ns[worker], max = x->job_max_ns[worker];
    x->due_ns[worker] =
        h->sim->now_ns + (max > min ? min + prng_below(&h->sim->prng, max - min + 1) : min);
}

static void exec_submit(struct env_exec *e, enum env_thread worker, struct env_job *job)
{
    struct sim_host *h = sim_host_of_exec(e);
    ensure((unsigned)worker < ENV_THREAD_COUNT);
    if (h->exec.waiting[worker]++ == 0) {
        schedule_next_job(h, worker);
    }
    list_push_back(&h->exec.queues[worker], &job->node);
}

static void exec_timer_start(struct env_exec *e, struct env_timer *t, uint64_t delay_ms)
{
    struct sim_host *h = sim_host_of_exec(e);
    uint64_t delay_ns = delay_ms > UINT64_MAX / 2000000 ? UINT64_MAX / 2 : delay_ms * 1000000;
    /* must not fire early by the host's drifting clock */
    if (h->drift_ppm != 0 && delay_ms < UINT32_MAX) {
        delay_ns = delay_ns / (uint64_t)(1000000 + h->drift_ppm) * 1000000 + 2000000;
    }
    timer_heap_start(&h->exec.timers, t, h->sim->now_ns + delay_ns);
}

static void exec_timer_stop(struct env_exec *e, struct env_timer *t)
{
    timer_heap_stop(&sim_host_of_exec(e)->exec.timers, t);
}

static void exec_defer(struct env_exec *e, void (*fn)(void *arg), void *arg)
{
    struct sim_deferred_list *l = &sim_host_of_exec(e)->exec.deferred;
    ARRAY_RESERVE(l->at, l->len, l->cap, DEFERRED_MIN);
    l->at[l->len++] = (struct sim_deferred){fn, arg};
}

static const struct env_exec_ops exec_ops = {exec_submit, exec_timer_start, exec_timer_stop,
                                             exec_defer};

/* ---- lifecycle ---- */

static void queues_init(struct sim_exec *x)
{
    timer_heap_init(&x->timers);
    list_init(&x->done);
    for (size_t i = 0; i < ENV_THREAD_COUNT; i++) {
        list_init(&x->queues[i]);
        x->is_held[i] = false;
        x->waiting[i] = 0;
    }
    x->events_left = ITERATION_EVENTS;
    x->reset_count++;
}

void sim_exec_init(struct sim_host *h)
{
    h->exec.base.ops = &exec_ops;
    queues_init(&h->exec);
}

void sim_exec_reset(struct sim_host *h)
{
    timer_heap_deinit(&h->exec.timers);
    queues_init(&h->exec);
    h->exec.deferred.len = 0;
    h->exec.running.len = 0;
}

void sim_exec_deinit(struct sim_host *h)
{
    sim_exec_reset(h);
    mem_free(h->exec.deferred.at);
    mem_free(h->exec.running.at);
}

/* ---- steps ---- */

static void run_deferred(struct sim_exec *x)
{
    struct sim_deferred_list now = x->deferred;
    x->deferred = x->running;
    x->deferred.len = 0;
    x->running = now;
    x->events_left = ITERATION_EVENTS;
    /* Use running.len, not now.len: a callback that crashes this host must end the loop. */
    for (size_t i = 0; i < x->running.len; i++) {
        now.at[i].fn(now.at[i].arg);
    }
    x->running.len = 0;
}

static struct list_node *job_dequeue(struct sim_host *h, enum env_thread worker)
{
    struct list *jobs = &h->exec.queues[worker];
    struct list_node *node = list_first(jobs);
    if (worker == ENV_THREAD_WORKER && h->sim->order == SIM_ORDER_SEED) {
        size_t count = 0;
        LIST_FOREACH (jobs, n) {
            count++;
        }
        for (uint64_t skip = prng_below(&h->sim->prng, count); skip > 0; skip--) {
            node = node->next;
        }
    }
    list_remove(node);
    return node;
}

static void run_job(struct sim_host *h, enum env_thread worker)
{
    struct sim_exec *x = &h->exec;
    struct list_node *node = job_dequeue(h, worker);
    struct env_job *job = LIST_ENTRY(node, struct env_job, node);
    unsigned reset_count = x->reset_count;
    if (--x->waiting[worker] > 0) {
        schedule_next_job(h, worker);
    }
    job->run(job);
    if (x->reset_count == reset_count) { /* otherwise the host crashed during the job */
        list_push_back(&x->done, node);
    }
}

static void run_done(struct sim_exec *x)
{
    struct list_node *node = list_first(&x->done);
    list_remove(node);
    struct env_job *job = LIST_ENTRY(node, struct env_job, node);
    job->done(job);
}

static void run_timer(struct sim_host *h)
{
    struct env_timer *t = timer_heap_pop(&h->exec.timers, h->sim->now_ns, h->exec.timers.next_seq);
    ensure(t != NULL);
    t->fire(t);
}

static bool is_ready(struct sim_host *h, enum ready r)
{
    struct sim_exec *x = &h->exec;
    switch (r) {
    case READY_TIMER: return timer_heap_next_ns(&x->timers) <= h->sim->now_ns;
    case READY_NET: return sim_net_is_ready(h);
    case READY_DONE: return !list_is_empty(&x->done);
    case READY_DEFERRED: return x->deferred.len > 0;
    case READY_WORKERS:
    case READY_COUNT:
    default: {
        size_t worker = (size_t)r - READY_WORKERS;
        return !x->is_held[worker] && !list_is_empty(&x->queues[worker]) &&
               x->due_ns[worker] <= h->sim->now_ns;
    }
    }
}

static void run_ready(struct sim_host *h, enum ready r)
{
    struct sim_exec *x = &h->exec;
    unsigned before =
        thread_role_set(r < READY_WORKERS ? (unsigned)THREAD_MAIN : 1U << (r - READY_WORKERS));
    if (r < READY_DEFERRED && x->events_left > 0) {
        x->events_left--;
    }
    switch (r) {
    case READY_TIMER: run_timer(h); break;
    case READY_NET: ensure(sim_net_step(h)); break;
    case READY_DONE: run_done(x); break;
    case READY_DEFERRED: run_deferred(x); break;
    case READY_WORKERS:
    case READY_COUNT:
    default: run_job(h, (enum env_thread)(r - READY_WORKERS)); break;
    }
    (void)thread_role_set(before);
}

/* Runs the iteration's events, then its deferred calls, then worker jobs. */
static bool step_fifo(struct sim_host *h)
{
    if (h->exec.events_left == 0 && h->exec.deferred.len > 0) {
        run_ready(h, READY_DEFERRED);
        return true;
    }
    for (int r = READY_TIMER; r < READY_COUNT; r++) {
        if (is_ready(h, (enum ready)r)) {
            run_ready(h, (enum ready)r);
            return true;
        }
    }
    return false;
}

static bool step_seed(struct sim_host *h)
{
    enum ready found[READY_COUNT];
    size_t count = 0;
    for (int r = READY_TIMER; r < READY_COUNT; r++) {
        if (is_ready(h, (enum ready)r)) {
            found[count++] = (enum ready)r;
        }
    }
    if (count == 0) {
        return false;
    }
    run_ready(h, found[prng_below(&h->sim->prng, count)]);
    return true;
}

bool sim_exec_step(struct sim_host *h)
{
    return h->sim->order == SIM_ORDER_SEED ? step_seed(h) : step_fifo(h);
}

uint64_t sim_exec_next_ns(const struct sim_host *h)
{
    const struct sim_exec *x = &h->exec;
    uint64_t next = timer_heap_next_ns(&x->timers);
    for (size_t i = 0; i < ENV_THREAD_COUNT; i++) {
        if (!x->is_held[i] && x->waiting[i] > 0 && x->due_ns[i] < next) {
            next = x->due_ns[i];
        }
    }
    return next;
}

bool sim_exec_is_idle(const struct sim_host *h)
{
    const struct sim_exec *x = &h->exec;
    bool has_jobs = !list_is_empty(&x->done);
    for (size_t i = 0; i < ENV_THREAD_COUNT; i++) {
        has_jobs |= x->waiting[i] > 0;
    }
    return !has_jobs && x->deferred.len == 0 && list_is_empty(&h->net.conns);
}

void sim_worker_latency_set(struct env *env, enum env_thread worker, uint64_t min_ns,
                            uint64_t max_ns)
{
    struct sim_exec *x = &sim_host_of(env)->exec;
    x->job_min_ns[worker] = min_ns;
    x->job_max_ns[worker] = max_ns;
}

/* ---- test controls ---- */

void sim_worker_hold(struct env *env, enum env_thread worker, bool is_held)
{
    sim_host_of(env)->exec.is_held[worker] = is_held;
}

size_t sim_worker_jobs(const struct env *env, enum env_thread worker)
{
    return sim_host_of((struct env *)(uintptr_t)env)->exec.waiting[worker];
}
