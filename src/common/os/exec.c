/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements env_exec on the libuv loop: job submission and completion, timers and deferred calls.
 *
 * A loop iteration runs expired timers, then ready descriptors (sockets, and the eventfd for
 * completed jobs), then deferred calls. An idle handle is active while calls are deferred, so that
 * the loop does not sleep.
 *
 * Thread: main (asserted).
 */
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/array.h"
#include "os/internal.h"

enum { DEFERRED_MIN = 32 };

/* ---- deferred calls ---- */

static void on_idle(uv_idle_t *idle)
{
    /* an active idle handle keeps the poll from sleeping; there is nothing to do */
    (void)idle;
}

static void on_check(uv_check_t *check)
{
    struct os_exec *x = container_of(check, struct os_exec, check);
    if (x->deferred.len == 0) {
        return;
    }
    os_loop_monitor_begin(os_env_of_exec(&x->base));
    /* Calls deferred from now on run in the next iteration. */
    struct os_deferred_list batch = x->deferred;
    x->deferred = x->running;
    x->deferred.len = 0;
    x->running = batch;
    for (size_t i = 0; i < batch.len; i++) {
        batch.items[i].fn(batch.items[i].arg);
    }
    if (x->deferred.len == 0) {
        uv_idle_stop(&x->idle);
    }
}

static void exec_defer(struct env_exec *e, void (*fn)(void *arg), void *arg)
{
    struct os_exec *x = container_of(e, struct os_exec, base);
    os_assert_owner(os_env_of_exec(e));
    struct os_deferred_list *l = &x->deferred;
    ARRAY_RESERVE(l->items, l->len, l->cap, DEFERRED_MIN);
    l->items[l->len++] = (struct os_deferred){fn, arg};
    if (!uv_is_active((uv_handle_t *)&x->idle)) {
        uv_idle_start(&x->idle, on_idle);
    }
}

/* ---- jobs ---- */

/* Completions use an eventfd instead of uv_async. With uv_async, the loop spins while another
 * thread is inside uv_async_send. On a busy machine that thread may get no CPU, which stalled
 * members with a higher-priority loop for minutes. */
static void on_done(uv_poll_t *poll, int status, int events)
{
    struct os_exec *x = container_of(poll, struct os_exec, done_poll);
    struct list ready;
    uint64_t count;
    (void)status, (void)events;
    os_loop_monitor_begin(os_env_of_exec(&x->base));
    list_init(&ready);
    /* Reset the eventfd before taking the jobs, so that a later completion wakes the loop again. */
    (void)!read(x->done_fd, &count, sizeof(count));
    pthread_mutex_lock(&x->done.mutex);
    list_splice_back(&ready, &x->done.jobs);
    pthread_mutex_unlock(&x->done.mutex);
    for (struct list_node *node; (node = list_first(&ready)) != NULL;) {
        list_remove(node);
        struct env_job *job = LIST_ENTRY(node, struct env_job, node);
        job->done(job);
    }
    os_loop_monitor_sample(os_env_of_exec(&x->base), "completing background jobs");
}

/* With no_workers: runs one job on this thread. */
static void inline_run(void *arg)
{
    struct os_exec *x = arg;
    struct list_node *node = list_first(&x->inline_jobs);
    if (node == NULL) {
        return;
    }
    list_remove(node);
    struct env_job *job = LIST_ENTRY(node, struct env_job, node);
    job->run(job);
    job->done(job);
}

static void exec_submit(struct env_exec *e, enum env_thread thread, struct env_job *job)
{
    struct os_exec *x = container_of(e, struct os_exec, base);
    os_assert_owner(os_env_of_exec(e));
    ensure((unsigned)thread < ENV_THREAD_COUNT);
    if (x->has_workers) {
        os_worker_submit(&x->queues[thread], job);
    } else {
        list_push_back(&x->inline_jobs, &job->node);
        exec_defer(e, inline_run, x);
    }
}

/* ---- timers ---- */

static void on_timer(uv_timer_t *timer);

static void timer_arm(struct os_exec *x, uint64_t now_ns)
{
    uint64_t next = timer_heap_next_ns(&x->timers);
    if (next >= x->timer_armed_ns) {
        return; /* at worst the libuv timer fires early and is rearmed */
    }
    /* libuv counts whole milliseconds from a rounded-down time. Add one, or it fires early. */
    uint64_t wait_ms = next <= now_ns ? 0 : (next - now_ns) / 1000000 + 1;
    /* libuv's cached time dates from the start of this iteration, but the delay counts from now. */
    uv_update_time(x->timer.loop);
    (void)uv_timer_start(&x->timer, on_timer, wait_ms, 0);
    x->timer_armed_ns = next;
}

static void timers_rearm(void *arg)
{
    struct os_exec *x = arg;
    x->timer_armed_ns = UINT64_MAX;
    timer_arm(x, os_mono_ns());
}

static void on_timer(uv_timer_t *timer)
{
    struct os_exec *x = container_of(timer, struct os_exec, timer);
    x->timer_armed_ns = 0; /* prevents the callbacks below from rearming it */
    os_loop_monitor_begin(os_env_of_exec(&x->base));
    uint64_t now_ns = os_mono_ns(), seq_end = x->timers.next_seq;
    for (struct env_timer *t; (t = timer_heap_pop(&x->timers, now_ns, seq_end)) != NULL;) {
        t->fire(t);
    }
    os_loop_monitor_sample(os_env_of_exec(&x->base), "timers");
    /* If a timer is already due again, rearm only after polling the sockets. libuv would run it
     * immediately, and a timer that keeps restarting itself would starve all I/O. */
    if (timer_heap_next_ns(&x->timers) <= os_mono_ns()) {
        exec_defer(&x->base, timers_rearm, x);
    } else {
        timers_rearm(x);
    }
}

static void exec_timer_start(struct env_exec *e, struct env_timer *t, uint64_t delay_ms)
{
    struct os_exec *x = container_of(e, struct os_exec, base);
    os_assert_owner(os_env_of_exec(e));
    uint64_t now_ns = os_mono_ns();
    uint64_t delay_ns = delay_ms > UINT64_MAX / 2000000 ? UINT64_MAX / 2 : delay_ms * 1000000;
    timer_heap_start(&x->timers, t, now_ns + delay_ns);
    timer_arm(x, now_ns);
}

static void exec_timer_stop(struct env_exec *e, struct env_timer *t)
{
    os_assert_owner(os_env_of_exec(e));
    timer_heap_stop(&container_of(e, struct os_exec, base)->timers, t);
}

static struct env_lap exec_lap(struct env_exec *e, const char *label)
{
    return os_loop_monitor_sample(os_env_of_exec(e), label);
}

static uint64_t exec_busy_ns(struct env_exec *e)
{
    return os_loop_monitor_busy_ns(os_env_of_exec(e));
}

static const struct env_exec_ops exec_ops = {
    .submit = exec_submit,
    .timer_start = exec_timer_start,
    .timer_stop = exec_timer_stop,
    .defer = exec_defer,
    .lap = exec_lap,
    .busy_ns = exec_busy_ns,
};

/* ---- lifecycle ---- */

int os_exec_init(struct os_env *env, const struct os_options *opts)
{
    struct os_exec *x = &env->exec;
    x->base.ops = &exec_ops;
    x->has_workers = !opts->no_workers;
    x->timer_armed_ns = UINT64_MAX;
    timer_heap_init(&x->timers);
    list_init(&x->inline_jobs);
    list_init(&x->done.jobs);
    pthread_mutex_init(&x->done.mutex, NULL);
    for (size_t i = 0; i < OS_THREAD_COUNT; i++) {
        x->queues[i].env = env;
        list_init(&x->queues[i].jobs);
        pthread_mutex_init(&x->queues[i].mutex, NULL);
        pthread_cond_init(&x->queues[i].wake, NULL);
    }
    x->done_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (x->done_fd < 0) {
        return os_fail();
    }
    int rc = uv_poll_init(&env->loop, &x->done_poll, x->done_fd);
    if (rc != 0) {
        return os_fail_with(-rc);
    }
    rc = uv_poll_start(&x->done_poll, UV_READABLE, on_done);
    if (rc != 0) {
        return os_fail_with(-rc);
    }
    /* These cannot fail, according to libuv's documentation. */
    (void)uv_timer_init(&env->loop, &x->timer);
    (void)uv_idle_init(&env->loop, &x->idle);
    (void)uv_check_init(&env->loop, &x->check);
    (void)uv_check_start(&x->check, on_check);
    unsigned work = opts->work_threads == 0 ? OS_WORK_THREADS_DEFAULT : opts->work_threads;
    work = work < OS_WORK_THREADS_MAX ? work : OS_WORK_THREADS_MAX;
    return x->has_workers ? os_workers_start(env, work) : 0;
}

void os_exec_stop(struct os_env *env)
{
    struct os_exec *x = &env->exec;
    x->is_abandoned = !os_workers_stop(env);
    for (struct list_node *node; (node = list_first(&x->inline_jobs)) != NULL;) {
        list_remove(node);
        struct env_job *job = LIST_ENTRY(node, struct env_job, node);
        job->run(job);
    }
    x->deferred.len = 0;
}

void os_exec_deinit(struct os_env *env)
{
    struct os_exec *x = &env->exec;
    timer_heap_deinit(&x->timers);
    mem_free(x->deferred.items);
    mem_free(x->running.items);
    if (x->done_fd >= 0) {
        (void)close(x->done_fd);
    }
    if (x->is_abandoned) {
        return;
    }
    pthread_mutex_destroy(&x->done.mutex);
    for (size_t i = 0; i < OS_THREAD_COUNT; i++) {
        pthread_mutex_destroy(&x->queues[i].mutex);
        pthread_cond_destroy(&x->queues[i].wake);
    }
}
