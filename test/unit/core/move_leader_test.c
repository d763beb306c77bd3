/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of leadership transfers that end without the transferee as the leader.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster_fixture.h"

static struct cluster_fixture f;
static struct cf_request q; /* the transfer; it must outlive a failed test */

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

static void start(void)
{
    cf_init(&f, 3, 7);
    cf_start_all(&f);
}

static void transfer_begin(unsigned from, unsigned to)
{
    cf_request_init(&q, CORE_TRANSFER_LEADER);
    q.as.transfer.member_id = f.members[to].id;
    cf_submit(&f, from, &q);
}

static void transfer_fails_if_a_third_member_wins(void **state)
{
    (void)state;
    start();
    unsigned leader = cf_wait_leader(&f), to = (leader + 1) % 3, third = (leader + 2) % 3;
    cf_isolate(&f, to, true);
    transfer_begin(leader, to);
    assert_int_equal(cf_transfer(&f, leader, f.members[third].id), 0);
    assert_true(q.is_done);
    assert_int_equal(q.req.err, ERR_RPC_TIMEOUT_LEADER_TRANSFER);
}

/* The transferee's vote request deposes the leader, but no member can win the election. */
static void transfer_fails_if_no_member_wins(void **state)
{
    (void)state;
    start();
    assert_int_equal(cf_put(&f, 0, "a", "1"), 0);
    cf_settle(&f);
    unsigned leader = cf_wait_leader(&f), to = (leader + 1) % 3;
    cf_isolate(&f, (leader + 2) % 3, true);
    transfer_begin(leader, to);
    for (unsigned ms = 0; ms < 1000 && cf_status(&f, leader).leader != 0; ms++) {
        cf_run(&f, 1);
    }
    cf_isolate(&f, to, true);
    assert_false(q.is_done);
    cf_run(&f, 8000);
    assert_true(q.is_done);
    assert_int_equal(q.req.err, ERR_RPC_TIMEOUT_LEADER_TRANSFER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(transfer_fails_if_a_third_member_wins, teardown),
        cmocka_unit_test_teardown(transfer_fails_if_no_member_wins, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
