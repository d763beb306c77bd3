/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the event loop and workers (os/exec, os/workers, os/env): job order, timers, deferred
 * calls, signals, clocks and randomness.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/internal.h"
#include "test/unit/os/tests.h"

enum { JOBS = 2000 };

/* Returns the calling thread's time slice from the kernel's struct sched_attr, or 0. */
static uint64_t thread_slice_ns(void)
{
    uint64_t attr[6] = {0};
    return syscall(SYS_sched_getattr, 0, attr, sizeof(attr), 0) == 0 ? attr[3] : 0;
}

static struct env *env;

static int setup(void **state)
{
    (void)state;
    return os_env_create(NULL, &env);
}

static int setup_without_workers(void **state)
{
    (void)state;
    struct os_options opts = {.no_workers = true};
    return os_env_create(&opts, &env);
}

static int teardown(void **state)
{
    (void)state;
    os_env_destroy(env);
    return 0;
}

struct counted_job {
    struct env_job job;
    int number;
    bool ran_on_worker;
};

static struct counted_job jobs[JOBS];
static int run_order[JOBS];
static int run_count, done_count, done_target;
static pthread_t main_thread;

static void job_run(struct env_job *job)
{
    struct counted_job *j = container_of(job, struct counted_job, job);
    j->ran_on_worker = !pthread_equal(pthread_self(), main_thread);
    run_order[run_count++] = j->number; /* one thread per worker, so there is no race */
}

static void job_run_nothing(struct env_job *job)
{
    container_of(job, struct counted_job, job)->ran_on_worker = true;
}

static void job_done(struct env_job *job)
{
    (void)job;
    assert_true(pthread_equal(pthread_self(), main_thread));
    if (++done_count == done_target) {
        os_loop_stop(env);
    }
}

static void submit_all(enum env_thread worker, void (*run)(struct env_job *job))
{
    main_thread = pthread_self();
    run_count = done_count = 0;
    done_target = JOBS;
    for (int i = 0; i < JOBS; i++) {
        jobs[i] = (struct counted_job){.job = {.run = run, .done = job_done}, .number = i};
        env->exec->ops->submit(env->exec, worker, &jobs[i].job);
    }
    os_loop_run(env);
    assert_int_equal(done_count, JOBS);
}

static void worker_runs_jobs_in_order(void **state)
{
    (void)state;
    submit_all(ENV_THREAD_WAL, job_run);
    for (int i = 0; i < JOBS; i++) {
        assert_int_equal(run_order[i], i);
        assert_true(jobs[i].ran_on_worker);
    }
    submit_all(ENV_THREAD_BACKEND, job_run);
    submit_all(ENV_THREAD_BACKUP, job_run);
    submit_all(ENV_THREAD_WORKER, job_run_nothing);
}

static uint64_t slices[ENV_THREAD_COUNT];

static void slice_run(struct env_job *job)
{
    struct counted_job *j = container_of(job, struct counted_job, job);
    slices[j->number] = thread_slice_ns();
}

/* Threads that wake for every write get a short scheduler time slice, so they do not wait for the
 * full slices of others. CPU-bound threads keep the longer one. */
static void main_and_wal_threads_have_short_time_slices(void **state)
{
    (void)state;
    uint64_t own = thread_slice_ns();
    if (own != OS_SLICE_SHORT_NS) {
        print_message(
            "skipped: no scheduler time slices here (Linux before 6.12, or idle priority)\n");
        skip();
    }
    main_thread = pthread_self();
    done_count = 0;
    done_target = 3;
    const enum env_thread workers[] = {ENV_THREAD_WAL, ENV_THREAD_BACKEND, ENV_THREAD_WORKER};
    for (int i = 0; i < done_target; i++) {
        jobs[i] = (struct counted_job){.job = {.run = slice_run, .done = job_done},
                                       .number = (int)workers[i]};
        env->exec->ops->submit(env->exec, workers[i], &jobs[i].job);
    }
    os_loop_run(env);
    assert_int_equal(slices[ENV_THREAD_WAL], own);
    assert_true(slices[ENV_THREAD_BACKEND] > own);
    assert_true(slices[ENV_THREAD_WORKER] > own);
}

static void without_workers_jobs_run_on_the_loop(void **state)
{
    (void)state;
    submit_all(ENV_THREAD_WAL, job_run);
    assert_int_equal(run_order[JOBS - 1], JOBS - 1);
    assert_false(jobs[0].ran_on_worker);
}

static int ping_count;

static void ping_done(struct env_job *job)
{
    if (++ping_count == 500) {
        os_loop_stop(env);
    } else {
        env->exec->ops->submit(env->exec, ENV_THREAD_WAL, job);
    }
}

static void job_can_be_resubmitted_from_its_completion(void **state)
{
    (void)state;
    ping_count = 0;
    struct counted_job j = {.job = {.run = job_run_nothing, .done = ping_done}};
    env->exec->ops->submit(env->exec, ENV_THREAD_WAL, &j.job);
    os_loop_run(env);
    assert_int_equal(ping_count, 500);
}

static void queued_jobs_run_before_shutdown(void **state)
{
    (void)state;
    struct env *own;
    assert_int_equal(os_env_create(NULL, &own), 0);
    run_count = 0;
    for (int i = 0; i < 100; i++) {
        jobs[i] = (struct counted_job){.job = {.run = job_run, .done = job_done}, .number = i};
        own->exec->ops->submit(own->exec, ENV_THREAD_WAL, &jobs[i].job);
    }
    os_env_destroy(own);
    assert_int_equal(run_count, 100);
}

static int hang_pipe[2];

static void job_hang(struct env_job *job)
{
    char byte;
    container_of(job, struct counted_job, job)->ran_on_worker = true;
    assert_int_equal(read(hang_pipe[0], &byte, 1), 1);
}

static void hung_backup_job_blocks_nothing_else(void **state)
{
    (void)state;
    struct env *own;
    assert_int_equal(pipe(hang_pipe), 0);
    assert_int_equal(os_env_create(NULL, &own), 0);
    /* the thread may access them after the test has ended */
    static struct counted_job hangs, waits;
    hangs = (struct counted_job){.job = {.run = job_hang, .done = job_done}};
    waits = (struct counted_job){.job = {.run = job_run_nothing, .done = job_done}};
    own->exec->ops->submit(own->exec, ENV_THREAD_BACKUP, &hangs.job);
    own->exec->ops->submit(own->exec, ENV_THREAD_BACKUP, &waits.job);
    struct env *other = env;
    env = own;
    submit_all(ENV_THREAD_WAL, job_run);
    submit_all(ENV_THREAD_WORKER, job_run_nothing);
    env = other;
    os_env_destroy(own); /* the test passes if this returns */
    assert_int_equal(write(hang_pipe[1], "x", 1), 1);
    assert_false(waits.ran_on_worker);
}

/* ---- timers ---- */

struct named_timer {
    struct env_timer timer;
    char name;
};

static char fired[64];

static void timer_fire(struct env_timer *t)
{
    char name[2] = {container_of(t, struct named_timer, timer)->name, 0};
    assert_false(t->is_active);
    strcat(fired, name);
    if (name[0] == 'z') {
        os_loop_stop(env);
    }
}

static void timers_fire_in_the_order_of_their_deadlines(void **state)
{
    (void)state;
    struct named_timer t[6];
    fired[0] = 0;
    for (int i = 0; i < 6; i++) {
        t[i] = (struct named_timer){.timer = {.fire = timer_fire}, .name = (char)('a' + i)};
    }
    t[5].name = 'z';
    struct env_exec *x = env->exec;
    uint64_t begin = env_mono_ms(env);
    x->ops->timer_start(x, &t[0].timer, 20);
    x->ops->timer_start(x, &t[1].timer, 10);
    x->ops->timer_start(x, &t[2].timer, 5);
    x->ops->timer_start(x, &t[3].timer, 0);
    x->ops->timer_start(x, &t[4].timer, 1);
    x->ops->timer_start(x, &t[5].timer, 30);
    x->ops->timer_stop(x, &t[1].timer);
    x->ops->timer_stop(x, &t[1].timer);
    x->ops->timer_start(x, &t[2].timer, 25); /* reschedules it */
    os_loop_run(env);
    assert_string_equal(fired, "deacz");
    assert_true(env_mono_ms(env) - begin >= 30);
    assert_true(env_mono_ms(env) - begin < 5000);
    x->ops->timer_start(x, &t[0].timer, UINT64_MAX); /* effectively never */
    assert_true(t[0].timer.is_active);
}

/* ---- deferred calls ---- */

static void deferred_stop(void *arg)
{
    strcat(fired, arg);
    os_loop_stop(env);
}

static void deferred_again(void *arg)
{
    strcat(fired, arg);
    env->exec->ops->defer(env->exec, deferred_stop, "2");
}

static void defer_from_timer(struct env_timer *t)
{
    (void)t;
    env->exec->ops->defer(env->exec, deferred_again, "1");
    strcat(fired, "t");
}

static void deferred_calls_run_at_end_of_iteration(void **state)
{
    (void)state;
    fired[0] = 0;
    struct env_timer t = {.fire = defer_from_timer};
    struct named_timer u = {.timer = {.fire = timer_fire}, .name = 'u'};
    env->exec->ops->timer_start(env->exec, &t, 0);
    env->exec->ops->timer_start(env->exec, &u.timer, 0);
    uint64_t begin = env_mono_ms(env);
    os_loop_run(env);
    assert_string_equal(fired, "tu12");
    /* the loop did not sleep with work pending */
    assert_true(env_mono_ms(env) - begin < 1000);
}

enum { AGAIN_MAX = 1000 };

static int again_count;

static void timer_again(struct env_timer *t)
{
    if (++again_count < AGAIN_MAX) {
        env->exec->ops->timer_start(env->exec, t, 0);
    }
}

static void stop_now(void *arg)
{
    os_loop_stop(arg);
}

static void rearming_timer_does_not_starve_the_loop(void **state)
{
    (void)state;
    again_count = 0;
    struct env_timer t = {.fire = timer_again};
    env->exec->ops->timer_start(env->exec, &t, 0);
    env->exec->ops->defer(env->exec, stop_now, env);
    os_loop_run(env);
    assert_in_range(again_count, 0, 2);
    os_loop_run_for(env, 1); /* the timer keeps firing */
    assert_true(again_count > 1);
    env->exec->ops->timer_stop(env->exec, &t);
}

/* ---- signals, stop, clock, rand ---- */

static int signal_seen;

static void on_signal(void *arg, int signo)
{
    signal_seen = signo;
    os_loop_stop(arg);
}

static void signals_arrive_on_the_loop(void **state)
{
    (void)state;
    assert_int_equal(os_signal_watch(env, SIGUSR1, on_signal, env), 0);
    assert_int_equal(os_signal_watch(env, SIGUSR1, on_signal, env), 0);
    kill(getpid(), SIGUSR1);
    os_loop_run(env);
    assert_int_equal(signal_seen, SIGUSR1);
    os_signal_unwatch(env, SIGUSR1);
    os_signal_unwatch(env, SIGUSR1);
    assert_int_equal(os_signal_watch(env, SIGUSR2, on_signal, env), 0);
    raise(SIGUSR2);
    os_loop_run(env);
    assert_int_equal(signal_seen, SIGUSR2);
}

static void die_by_signal_sets_wait_status(void **state)
{
    (void)state;
    pid_t pid = fork();
    if (pid == 0) {
        os_die_by_signal(SIGTERM);
    }
    int status = 0;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM);
}

static void *stop_from_other_thread(void *arg)
{
    os_loop_stop_async(arg);
    return NULL;
}

static void the_loop_stops_from_another_thread_and_by_time(void **state)
{
    (void)state;
    pthread_t t;
    pthread_create(&t, NULL, stop_from_other_thread, env);
    os_loop_run(env);
    pthread_join(t, NULL);
    uint64_t begin = env_mono_ms(env);
    os_loop_run_for(env, 20);
    assert_true(env_mono_ms(env) - begin >= 19);
}

static void clocks_and_randomness_are_plausible(void **state)
{
    (void)state;
    uint64_t a = env->clock->ops->mono_ns(env->clock), b = env->clock->ops->mono_ns(env->clock);
    assert_true(b >= a);
    assert_true(env->clock->ops->wall_ns(env->clock) > INT64_C(1600000000) * 1000000000);
    uint8_t x[32] = {0}, y[32] = {0};
    env->rand->ops->fill(env->rand, x, sizeof(x));
    env->rand->ops->fill(env->rand, y, sizeof(y));
    assert_memory_not_equal(x, y, sizeof(x));
}

int os_exec_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(worker_runs_jobs_in_order, setup, teardown),
        cmocka_unit_test_setup_teardown(main_and_wal_threads_have_short_time_slices, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(without_workers_jobs_run_on_the_loop, setup_without_workers,
                                        teardown),
        cmocka_unit_test_setup_teardown(job_can_be_resubmitted_from_its_completion, setup,
                                        teardown),
        cmocka_unit_test(queued_jobs_run_before_shutdown),
        cmocka_unit_test(hung_backup_job_blocks_nothing_else),
        cmocka_unit_test_setup_teardown(timers_fire_in_the_order_of_their_deadlines, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(deferred_calls_run_at_end_of_iteration, setup, teardown),
        cmocka_unit_test_setup_teardown(rearming_timer_does_not_starve_the_loop, setup, teardown),
        cmocka_unit_test_setup_teardown(signals_arrive_on_the_loop, setup, teardown),
        cmocka_unit_test(die_by_signal_sets_wait_status),
        cmocka_unit_test_setup_teardown(the_loop_stops_from_another_thread_and_by_time, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(clocks_and_randomness_are_plausible, setup, teardown),
    };
    return cmocka_run_group_tests_name("os/exec", tests, NULL, NULL);
}
