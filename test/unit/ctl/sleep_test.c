/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of ctl_sleep, whose timer is on the stack and must not outlive the call.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../net/fake_env.h"
#include "ctl/ctl.h"

enum { SLEEP_MS = 100 };

struct loop {
    struct fake_env *f;
    uint64_t run_ms; /* the loop returns after this time, as it does after a signal */
    int stops;
};

static void loop_run(void *arg)
{
    struct loop *l = arg;
    fake_env_advance(l->f, l->run_ms);
}

static void loop_stop(void *arg)
{
    struct loop *l = arg;
    l->stops++;
}

static void check_sleep(uint64_t run_ms, int stops)
{
    struct loop l = {.f = fake_env_create(), .run_ms = run_ms};
    struct ctl c = {.env = &l.f->env, .runner = {loop_run, loop_stop, &l}};
    ctl_sleep(&c, SLEEP_MS);
    assert_int_equal(l.stops, stops);
    assert_true(list_is_empty(&l.f->timers));
    fake_env_destroy(l.f);
}

static void timer_stops_the_loop(void **state)
{
    (void)state;
    check_sleep(SLEEP_MS, 1);
}

static void interrupted_sleep_leaves_no_timer(void **state)
{
    (void)state;
    check_sleep(SLEEP_MS / 2, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(timer_stops_the_loop),
        cmocka_unit_test(interrupted_sleep_leaves_no_timer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
