/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the login queue: fairness, eviction and the rate limit.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "service/login_queue.h"

static struct login_queue q;
static struct login_job flood[LOGIN_WAITING_MAX], other, third;
static const struct login_source success = {0};

static int setup(void **state)
{
    (void)state;
    login_queue_init(&q);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (struct login_job *job; (job = login_queue_any(&q)) != NULL;) {
        login_queue_remove(&q, job);
    }
    login_queue_deinit(&q);
    return 0;
}

static struct login_job *push(struct login_job *job, uint64_t client, uint64_t conn)
{
    return login_queue_push(&q, job, (struct login_source){.client = client, .conn = conn});
}

static void run(struct login_job *want, uint64_t now_ms, struct login_source result)
{
    assert_ptr_equal(login_queue_pop(&q, now_ms), want);
    login_queue_done(want, result, now_ms);
}

static void a_full_queue_admits_another_connection(void **state)
{
    (void)state;
    for (size_t i = 0; i < LOGIN_WAITING_MAX; i++) {
        assert_null(push(&flood[i], 1, 1));
    }
    assert_ptr_equal(push(&third, 1, 1), &third);
    assert_ptr_equal(push(&other, 1, 2), &flood[LOGIN_WAITING_MAX - 1]);
    run(&flood[0], 0, success);
    run(&other, 0, success);
    run(&flood[1], 0, success);
}

static void many_connections_are_one_client(void **state)
{
    (void)state;
    for (size_t i = 0; i < LOGIN_WAITING_MAX; i++) {
        assert_null(push(&flood[i], 1, i));
    }
    assert_ptr_equal(login_queue_pop(&q, 0), &flood[0]);
    assert_null(login_queue_pop(&q, 0)); /* one job at a time */
    assert_null(push(&other, 2, 0));
    struct login_job *evicted = push(&third, 3, 0);
    assert_true(evicted != NULL && evicted != &other && evicted != &third);
    run(&other, 0, success);
    run(&third, 0, success);
    login_queue_done(&flood[0], success, 0);
}

static void failed_logins_are_rate_limited(void **state)
{
    (void)state;
    const struct login_source failure = {.client = 1, .conn = 1, .has_failed = true};
    assert_null(push(&flood[0], 1, 1));
    assert_null(push(&flood[1], 1, 1));
    run(&flood[0], 1000, failure);
    assert_null(login_queue_pop(&q, 1000 + LOGIN_RETRY_MS - 1));
    assert_null(push(&other, 1, 2)); /* the same address, but no failure */
    run(&other, 1000, success);
    run(&flood[1], 1000 + LOGIN_RETRY_MS, failure);
    assert_null(login_queue_pop(&q, 1000 + LOGIN_RETRY_MS)); /* an empty queue keeps the delay */
    assert_null(login_queue_push(&q, &flood[2], failure));
    assert_null(login_queue_pop(&q, 1000 + LOGIN_RETRY_MS));
}

static void reconnecting_does_not_avoid_the_delay(void **state)
{
    (void)state;
    struct login_source guess = {.client = 1, .conn = 1, .account = 7};
    assert_null(login_queue_push(&q, &flood[0], guess));
    run(&flood[0], 1000, (struct login_source){.client = 1, .conn = 1, .has_failed = true});
    guess.conn = 2;
    assert_null(login_queue_push(&q, &flood[1], guess));
    assert_null(login_queue_pop(&q, 1000 + LOGIN_RETRY_MS - 1));
    /* Neither another account at this address nor this account at another address waits. */
    assert_null(login_queue_push(&q, &other, (struct login_source){.client = 1, .account = 9}));
    run(&other, 1000, success);
    assert_null(login_queue_push(&q, &third, (struct login_source){.client = 2, .account = 7}));
    run(&third, 1000, success);
    guess.conn = 3;
    assert_null(login_queue_push(&q, &flood[2], guess));
    run(&flood[1], 1000 + LOGIN_RETRY_MS, success); /* later connections do not overtake */
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_full_queue_admits_another_connection),
        TEST(many_connections_are_one_client),
        TEST(failed_logins_are_rate_limited),
        TEST(reconnecting_does_not_avoid_the_delay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
