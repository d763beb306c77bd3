/* SPDX-License-Identifier: Apache-2.0
 *
 * os/turns: a long turn is counted, the longest piece names it, and who waits has not computed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "os/impl.h"
#include "test/unit/os/tests.h"

enum { WAIT_MS = 200, TRIES = 20 };

static uint64_t much_ns; /* of the last long_turn(), by the clock of the turns */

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

static void long_turn(void *arg)
{
    struct env *env = arg;
    env_spent(env, "little");
    compute(4000 * (uint64_t)LIMIT_LOOP_TURN_MS);
    much_ns = env_spent(env, "much").took_ns;
    env_spent(env, "little");
    os_loop_stop(env);
}

static void waiting_turn(void *arg)
{
    struct env *env = arg;
    env_spent(env, "little");
    assert_int_equal(usleep(WAIT_MS * 1000), 0);
    env_spent(env, "waiting");
    os_loop_stop(env);
}

static void stop(void *arg)
{
    os_loop_stop(arg);
}

/* First so many polls between which the thread computes, as the kernel does for it. */
static struct env *behind(unsigned polls, void (*turn)(void *arg))
{
    struct env *env;
    assert_int_equal(os_env_create(NULL, &env), 0);
    assert_int_equal(os_turns_stats(env)->long_turns, 0);
    for (unsigned i = 0; i < polls; i++) {
        (void)uv_run(&os_env_of(env)->loop, UV_RUN_NOWAIT);
        compute(100);
    }
    env->exec->ops->defer(env->exec, turn, env);
    os_loop_run(env);
    env->exec->ops->defer(env->exec, stop, env); /* it is over before the next one sleeps */
    os_loop_run(env);
    return env;
}

static void test_long_turn(void **state)
{
    (void)state;
    struct env *env = behind(0, long_turn);
    /* A busy machine may have stopped the thread in another piece, for longer. */
    for (unsigned i = 0; i < TRIES && os_turns_stats(env)->longest_ns >= 2 * much_ns; i++) {
        os_env_destroy(env);
        env = behind(0, long_turn);
    }
    const struct os_turns_stats *st = os_turns_stats(env);
    assert_true(st->long_turns >= 1);
    assert_true(st->busy_turns >= 1);
    assert_true(st->longest_ns >= much_ns);
    assert_string_equal(st->what, "much");
    os_env_destroy(env);
}

static void test_waiting_is_not_computing(void **state)
{
    (void)state;
    struct env *env = behind(2000, waiting_turn);
    const struct os_turns_stats *st = os_turns_stats(env);
    assert_true(st->long_turns >= 1);
    assert_true(st->computed_ns + WAIT_MS * UINT64_C(1000000) / 2 < st->longest_ns);
    os_env_destroy(env);
}

int os_turns_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_turn),
        cmocka_unit_test(test_waiting_is_not_computing),
    };
    return cmocka_run_group_tests_name("os turns", tests, NULL, NULL);
}
