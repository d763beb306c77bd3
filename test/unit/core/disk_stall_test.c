/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of disk stall detection and the resulting leadership transfer, in a simulated cluster.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/limits.h"
#include "cluster_fixture.h"

static struct cluster_fixture f;

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

static void start(unsigned count)
{
    cf_init(&f, count, 7);
    cf_start_all(&f);
    assert_int_equal(cf_put(&f, 0, "k", "v"), 0);
}

static void disk_stall_transfers_leadership(void **state)
{
    (void)state;
    start(3);
    unsigned leader = cf_wait_leader(&f);
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, true);
    struct cf_request q;
    cf_put_begin(&f, leader, &q, "a", "1");
    cf_run(&f, 4000);
    assert_int_not_equal(cf_leader(&f), leader);
    assert_int_equal(cf_put(&f, cf_leader(&f), "b", "1"), 0);
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, false);
    cf_check_equal(&f);
    assert_true(q.is_done && q.req.err == 0);
}

static void expect_hung_leader_replaced_in_one_election(uint64_t write_ns)
{
    static struct cf_request puts[150];
    start(3);
    unsigned leader = cf_wait_leader(&f);
    uint64_t term = cf_status(&f, leader).raft.hard.term;
    for (unsigned i = 0; i < 3; i++) {
        sim_worker_latency_set(sim_host_env(f.members[i].host), ENV_THREAD_WAL, write_ns, write_ns);
    }
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, true);
    for (size_t i = 0; i < ARRAY_LEN(puts); i++) {
        cf_put_begin(&f, (leader + 1) % 3, &puts[i], "a", "1");
        cf_run(&f, 300);
    }
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, false);
    assert_true(cf_leader(&f) < 3 && cf_leader(&f) != leader);
    assert_int_equal(cf_status(&f, cf_leader(&f)).raft.hard.term, term + 1);
    for (unsigned i = 0; i < 3; i++) {
        sim_worker_latency_set(sim_host_env(f.members[i].host), ENV_THREAD_WAL, 0, 0);
    }
    cf_run(&f, 10000);
    cf_check_equal(&f);
}

/* The transfer takes longer than an election timeout. If the leader accepts writes again before the
 * transferee has asked for votes, the transferee falls behind and loses the election. */
static void a_hung_leader_is_replaced_by_a_slow_follower(void **state)
{
    (void)state;
    for (uint64_t write_ms = 400; write_ms < 2200; write_ms += 100) {
        expect_hung_leader_replaced_in_one_election(write_ms * 1000000);
        cf_deinit(&f);
    }
    expect_hung_leader_replaced_in_one_election(2200 * 1000000ULL);
}

/* Without writes, the leader must probe its disk. */
static void disk_stall_of_an_idle_leader_transfers_leadership(void **state)
{
    (void)state;
    start(3);
    cf_run(&f, 1000);
    unsigned leader = cf_wait_leader(&f);
    uint64_t before = cf_status(&f, leader).applied;
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, true);
    cf_run(&f, LIMIT_DISK_IDLE_MS + 4000);
    assert_true(core_disk_stall_ms(driver_core(f.members[leader].driver)) > 0);
    assert_int_not_equal(cf_leader(&f), leader);
    assert_int_equal(cf_put(&f, cf_leader(&f), "b", "1"), 0);
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, false);
    cf_check_equal(&f);
    cf_run(&f, 200); /* a tick */
    assert_int_equal(core_disk_stall_ms(driver_core(f.members[leader].driver)), 0);
    /* The trial of the other disks, the new term's entry and the put. The probe appended nothing. */
    assert_int_equal(cf_status(&f, leader).applied, before + 3);
}

/* A suspended or migrated machine cannot tell how long the disk took. */
static void process_pause_is_not_a_disk_stall(void **state)
{
    (void)state;
    start(1);
    struct cf_request q;
    struct core *c = driver_core(f.members[0].driver);
    sim_worker_hold(sim_host_env(f.members[0].host), ENV_THREAD_WAL, true);
    cf_put_begin(&f, 0, &q, "a", "1");
    cf_run(&f, 300);
    sim_host_pause(f.members[0].host, true);
    cf_run(&f, 6000);
    sim_host_pause(f.members[0].host, false);
    cf_run(&f, 500);
    assert_int_equal(core_disk_stall_ms(c), 0);
    cf_run(&f, 3000); /* a real stall */
    assert_true(core_disk_stall_ms(c) > 0);
    sim_worker_hold(sim_host_env(f.members[0].host), ENV_THREAD_WAL, false);
    cf_run(&f, 200);
    assert_int_equal(core_disk_stall_ms(c), 0);
}

#define TEST(fn) cmocka_unit_test_teardown(fn, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(disk_stall_transfers_leadership),
        TEST(a_hung_leader_is_replaced_by_a_slow_follower),
        TEST(disk_stall_of_an_idle_leader_transfers_leadership),
        TEST(process_pause_is_not_a_disk_stall),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
