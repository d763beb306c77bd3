/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of --leader-priority. Times are simulated.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/internal.h"
#include "cluster_fixture.h"

static struct cluster_fixture f;

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

static void start(uint64_t seed, int a, int b, int c)
{
    const int priorities[] = {a, b, c};
    cf_init(&f, 3, seed);
    for (unsigned i = 0; i < 3; i++) {
        f.members[i].config.leader_priority_offset = priorities[i] - CORE_LEADER_PRIORITY_DEFAULT;
    }
    cf_start_all(&f);
}

static bool first_leads(struct cluster_fixture *fixture)
{
    return cf_leader(fixture) == 0;
}

static void leadership_returns_without_a_failed_write(void **state)
{
    (void)state;
    static struct cf_request q[500];
    start(1, 9, 5, 1);
    assert_true(cf_run_until(&f, first_leads, 10000));
    cf_run(&f, 500);
    cf_kill(&f, 0, SIM_CRASH_KEEP_ALL);
    cf_run(&f, 10000);
    assert_int_equal(cf_leader(&f), 1);
    assert_int_equal(cf_start(&f, 0), 0);
    for (unsigned i = 0; i < ARRAY_LEN(q); i++) {
        cf_put_begin(&f, 1 + i % 2, &q[i], "k", "v");
        cf_run(&f, 20);
    }
    assert_int_equal(cf_leader(&f), 0);
    cf_run(&f, 100);
    for (unsigned i = 0; i < ARRAY_LEN(q); i++) {
        assert_true(q[i].is_done);
        assert_int_equal(q[i].req.err, 0);
    }
    assert_int_equal(cf_status(&f, 0).rev, 1 + ARRAY_LEN(q));
}

/* It crashes whenever it leads, and restarts at once. Each turn would renew all leases. */
static void a_flapping_member_returns_ever_more_rarely(void **state)
{
    (void)state;
    uint64_t last_ms = 0;
    start(2, 9, 1, 1);
    assert_true(cf_run_until(&f, first_leads, 10000));
    for (unsigned returns = 0; returns < 4; returns++) {
        cf_run(&f, 500);
        cf_kill(&f, 0, SIM_CRASH_KEEP_ALL);
        cf_run(&f, 3000);
        assert_int_equal(cf_start(&f, 0), 0);
        assert_true(cf_run_until(&f, first_leads, 500000));
        uint64_t now_ms = sim_now_ns(f.sim) / 1000000,
                 hold_ms = returns == 0 ? 0 : UINT64_C(60000) << returns;
        assert_in_range(now_ms - last_ms, hold_ms, hold_ms + 30000);
        last_ms = now_ms;
    }
    cf_run(&f, 600000); /* a long turn ends the series */
    cf_kill(&f, 0, SIM_CRASH_KEEP_ALL);
    cf_run(&f, 3000);
    assert_int_equal(cf_start(&f, 0), 0);
    assert_true(cf_run_until(&f, first_leads, 10000));
}

static void priority_zero_does_not_keep_returning_to_a_flapping_member(void **state)
{
    (void)state;
    unsigned turns = 0;
    start(2, 9, 0, 0);
    for (; turns < 10 && cf_run_until(&f, first_leads, 120000); turns++) {
        cf_run(&f, 500);
        cf_kill(&f, 0, SIM_CRASH_KEEP_ALL);
        cf_run(&f, 3000);
        assert_int_equal(cf_start(&f, 0), 0);
    }
    assert_in_range(turns, 3, 4);
}

static void a_member_that_keeps_disconnecting_is_not_preferred(void **state)
{
    (void)state;
    start(3, 9, 1, 1);
    cf_isolate(&f, 0, true);
    cf_run(&f, 5000);
    raft_term term = cf_status(&f, 1).raft.hard.term;
    for (int i = 0; i < 20; i++) {
        cf_isolate(&f, 0, false);
        cf_run(&f, 4000);
        cf_isolate(&f, 0, true);
        cf_run(&f, 700);
    }
    assert_int_equal(cf_status(&f, 1).raft.hard.term, term);
}

static void priority_zero_hands_leadership_on_at_once(void **state)
{
    (void)state;
    start(4, 0, 1, 1);
    for (int i = 0; i < 5; i++) {
        cf_run(&f, 1000);
        assert_int_equal(cf_transfer(&f, cf_wait_leader(&f), f.members[0].id), 0);
        cf_run(&f, 500);
        assert_in_range(cf_leader(&f), 1, 2);
    }
}

static void a_shared_problem_causes_no_transfer(void **state)
{
    (void)state;
    start(1, 1, 1, 1);
    unsigned leader = cf_wait_leader(&f);
    uint64_t term = core_term(driver_core(f.members[leader].driver));
    for (unsigned k = 1; k <= 3; k++) {
        struct core_integrity *x = &driver_core(f.members[(leader + k) % 3].driver)->integrity;
        x->is_wal_corrupt = x->has_wal_failure = true;
        cf_run(&f, 500);
    }
    cf_run(&f, 10000);
    assert_int_equal(core_term(driver_core(f.members[leader].driver)), term);
    driver_core(f.members[(leader + 1) % 3].driver)->integrity.is_wal_corrupt = false;
    cf_run(&f, 1000);
    assert_int_equal(cf_leader(&f), (leader + 1) % 3);
}

static void priority_zero_leads_if_no_other_member_can(void **state)
{
    (void)state;
    start(5, 0, 0, 1);
    cf_run(&f, 2000);
    assert_int_equal(cf_leader(&f), 2);
    cf_kill(&f, 2, SIM_CRASH_KEEP_ALL);
    cf_run(&f, 5000);
    raft_term term = cf_status(&f, 0).raft.hard.term;
    cf_run(&f, 70000);
    assert_int_equal(cf_put(&f, 0, "k", "v"), 0);
    assert_int_equal(cf_status(&f, 0).raft.hard.term, term);
}

static void a_stopping_member_is_not_preferred(void **state)
{
    (void)state;
    start(6, 9, 0, 0);
    assert_true(cf_run_until(&f, first_leads, 10000));
    cf_run(&f, 500);
    driver_prepare_stop(f.members[0].driver);
    cf_run(&f, 1000);
    for (int i = 0; i < 100; i++) {
        cf_run(&f, 100);
        assert_int_equal(cf_status(&f, cf_leader(&f)).raft.transferee, 0);
    }
}

static void a_member_that_reaches_fewer_voters_is_not_preferred(void **state)
{
    (void)state;
    start(7, 9, 5, 1);
    cf_isolate(&f, 0, true);
    cf_run(&f, 10000);
    driver_peer_down(f.members[0].driver, f.members[2].id);
    cf_cut(&f, 0, 1, false);
    cf_run(&f, 80000);
    assert_int_equal(cf_leader(&f), 1);
    cf_cut(&f, 0, 2, false);
    assert_true(cf_run_until(&f, first_leads, 10000));
}

static void a_stopping_leader_picks_the_highest_priority(void **state)
{
    (void)state;
    for (unsigned next = 1; next <= 2; next++) {
        start(8, 9, next == 1 ? 5 : 1, next == 2 ? 5 : 1);
        assert_true(cf_run_until(&f, first_leads, 10000));
        cf_run(&f, 500);
        cf_stop(&f, 0);
        assert_int_equal(cf_wait_leader(&f), next);
        if (next == 1) {
            cf_deinit(&f);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(leadership_returns_without_a_failed_write, teardown),
        cmocka_unit_test_teardown(a_flapping_member_returns_ever_more_rarely, teardown),
        cmocka_unit_test_teardown(priority_zero_does_not_keep_returning_to_a_flapping_member,
                                  teardown),
        cmocka_unit_test_teardown(a_member_that_keeps_disconnecting_is_not_preferred, teardown),
        cmocka_unit_test_teardown(priority_zero_hands_leadership_on_at_once, teardown),
        cmocka_unit_test_teardown(a_shared_problem_causes_no_transfer, teardown),
        cmocka_unit_test_teardown(priority_zero_leads_if_no_other_member_can, teardown),
        cmocka_unit_test_teardown(a_stopping_member_is_not_preferred, teardown),
        cmocka_unit_test_teardown(a_member_that_reaches_fewer_voters_is_not_preferred, teardown),
        cmocka_unit_test_teardown(a_stopping_leader_picks_the_highest_priority, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
