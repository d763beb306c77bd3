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

enum { WAIT_MS = 200 };

static void compute(uint64_t us)
{
    clock_t end = clock() + (clock_t)us * (CLOCKS_PER_SEC / 1000000);
    while (clock() < end) {
    }
}

static void long_turn(void *arg)
{
    struct env *env = arg;
    env_spent(env, "little");
    compute(4000 * (uint64_t)LIMIT_LOOP_TURN_MS);
    env_spent(env, "much");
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
    const struct os_turns_stats *st = os_turns_stats(env);
    assert_true(st->long_turns >= 1);
    assert_true(st->busy_turns >= 1);
    assert_true(st->longest_ns >= 4 * (uint64_t)LIMIT_LOOP_TURN_MS * 1000000);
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
