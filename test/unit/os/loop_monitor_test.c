/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the loop monitor: a long iteration is counted and attributed to its longest section, and
 * blocked time does not count as CPU time.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "os/internal.h"
#include "test/unit/os/tests.h"

enum { WAIT_MS = 200, TRIES = 20 };

/* from the last long_iteration(), measured by the monitor's clock */
static uint64_t longest_section_ns;

static uint64_t thread_us(void)
{
    struct timespec ts;
    assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts), 0);
    return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

static void compute(uint64_t us)
{
    uint64_t end = thread_us() + us;
    while (thread_us() < end) {
    }
}

static void long_iteration(void *arg)
{
    struct env *env = arg;
    env_record_lap(env, "little");
    compute(4000 * (uint64_t)LIMIT_LOOP_ITERATION_MS);
    longest_section_ns = env_record_lap(env, "much").elapsed_ns;
    env_record_lap(env, "little");
    os_loop_stop(env);
}

static void blocking_iteration(void *arg)
{
    struct env *env = arg;
    env_record_lap(env, "little");
    assert_int_equal(usleep(WAIT_MS * 1000), 0);
    env_record_lap(env, "waiting");
    os_loop_stop(env);
}

static void loop_stop(void *arg)
{
    os_loop_stop(arg);
}

/* Polls `polls` times with some CPU use in between, which stands in for time spent in the kernel,
 * and then runs `iteration`. */
static struct env *run_after_polls(unsigned polls, void (*iteration)(void *arg))
{
    struct env *env;
    assert_int_equal(os_env_create(NULL, &env), 0);
    assert_int_equal(os_loop_stalls(env)->stalls, 0);
    for (unsigned i = 0; i < polls; i++) {
        (void)uv_run(&os_env_of(env)->loop, UV_RUN_NOWAIT);
        compute(100);
    }
    env->exec->ops->defer(env->exec, iteration, env);
    os_loop_run(env);
    /* the iteration is recorded before the next one sleeps */
    env->exec->ops->defer(env->exec, loop_stop, env);
    os_loop_run(env);
    return env;
}

static void test_long_iteration_is_attributed(void **state)
{
    (void)state;
    struct env *env = run_after_polls(0, long_iteration);
    /* On a busy machine the thread may have been preempted for longer in another section, so
     * retry. */
    for (unsigned i = 0; i < TRIES && os_loop_stalls(env)->longest_ns >= 2 * longest_section_ns;
         i++) {
        os_env_destroy(env);
        env = run_after_polls(0, long_iteration);
    }
    const struct os_loop_stalls *st = os_loop_stalls(env);
    assert_true(st->stalls >= 1);
    assert_true(st->busy_stalls >= 1);
    assert_true(st->longest_ns >= longest_section_ns);
    assert_string_equal(st->label, "much");
    os_env_destroy(env);
}

static void test_blocking_is_not_cpu_time(void **state)
{
    (void)state;
    struct env *env = run_after_polls(2000, blocking_iteration);
    const struct os_loop_stalls *st = os_loop_stalls(env);
    assert_true(st->stalls >= 1);
    assert_true(st->cpu_ns + WAIT_MS * UINT64_C(1000000) / 2 < st->longest_ns);
    os_env_destroy(env);
}

int os_loop_monitor_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_iteration_is_attributed),
        cmocka_unit_test(test_blocking_is_not_cpu_time),
    };
    return cmocka_run_group_tests_name("os/loop_monitor", tests, NULL, NULL);
}
