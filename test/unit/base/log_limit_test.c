/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the per-client rate limit on log lines (base/log_limit).
 */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>

#include "base/log_limit.h"

static void add_lines(void *arg, const char *client, uint64_t lines)
{
    (void)client;
    *(uint64_t *)arg += lines;
}

static uint64_t reported(struct log_limit *l)
{
    uint64_t lines = 0;
    log_limit_report(l, add_lines, &lines);
    return lines;
}

static void test_each_client_has_its_own_budget(void **state)
{
    struct log_limit l = {.client_max = 2, .total_max = 100};
    (void)state;
    assert_true(log_limit_admit(&l, "10.0.0.1:1", SLICE_NULL, 1, 0));
    assert_true(log_limit_admit(&l, "10.0.0.1:2", SLICE_NULL, 1, 0));
    assert_false(log_limit_admit(&l, "10.0.0.1:3", SLICE_NULL, 1, LOG_LIMIT_WINDOW_MS - 1));
    assert_true(log_limit_admit(&l, "10.0.0.1:3", SLICE_LIT("alice"), 2, 0));
    assert_false(log_limit_admit(&l, "10.0.0.1:3", SLICE_LIT("alice"), 1, 0));
    assert_true(log_limit_admit(&l, "10.0.0.1:4", SLICE_NULL, 1, LOG_LIMIT_WINDOW_MS));
    assert_int_equal(reported(&l), 2); /* counts survive the end of the window */
    assert_int_equal(reported(&l), 0);
}

static void test_many_addresses_are_bounded_and_counted(void **state)
{
    enum { ADDRESSES = 1000, ROUNDS = 20, TOTAL = 30 };
    struct log_limit l = {.client_max = 10, .total_max = TOTAL};
    uint64_t admitted = 0;
    (void)state;
    for (int i = 0; i < ADDRESSES * ROUNDS; i++) {
        char address[32];
        (void)snprintf(address, sizeof(address), "[fd00::%x]:1", i / ROUNDS);
        admitted += log_limit_admit(&l, address, SLICE_NULL, 1, 0);
    }
    assert_in_range(admitted, LOG_LIMIT_CLIENTS, TOTAL + LOG_LIMIT_CLIENTS + 1);
    assert_int_equal(admitted + reported(&l), ADDRESSES * ROUNDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_client_has_its_own_budget),
        cmocka_unit_test(test_many_addresses_are_bounded_and_counted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
