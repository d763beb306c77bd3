/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of writes that are in flight when the leader stops or is partitioned.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

static struct cluster_fixture f;

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

/* Every write that any member accepted succeeds, including those that arrive during the
 * transfer. */
static void graceful_stop_completes_accepted_writes(void **state)
{
    (void)state;
    cf_init(&f, 3, 7);
    cf_start_all(&f);
    assert_int_equal(cf_put(&f, 0, "k", "v"), 0);
    unsigned leader = cf_wait_leader(&f);
    struct cf_request q[60];
    for (unsigned i = 0; i < ARRAY_LEN(q); i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "s%u", i);
        if (i == 20) {
            driver_prepare_stop(f.members[leader].driver);
        }
        cf_put_begin(&f, i % 3, &q[i], key, "v");
        cf_run(&f, i % 2);
    }
    cf_stop(&f, leader);
    cf_run(&f, 500);
    for (unsigned i = 0; i < ARRAY_LEN(q); i++) {
        assert_true(q[i].is_done);
        assert_int_equal(q[i].req.err, 0);
    }
    assert_int_equal(cf_start(&f, leader), 0);
    cf_check_equal(&f);
}

/* Only the old leader has the entry. The write fails as soon as that is known, not after the 7 s
 * timeout. */
static void lost_write_fails_before_its_timeout(void **state)
{
    (void)state;
    cf_init(&f, 3, 7);
    cf_start_all(&f);
    assert_int_equal(cf_put(&f, 0, "k", "v"), 0);
    unsigned leader = cf_wait_leader(&f);
    cf_isolate(&f, leader, true);
    struct cf_request q;
    cf_put_begin(&f, leader, &q, "lost", "v");
    cf_run(&f, 3000);
    assert_false(q.is_done);
    cf_isolate(&f, leader, false);
    cf_run(&f, 1000);
    assert_true(q.is_done);
    assert_int_equal(q.req.err, ERR_RPC_TIMEOUT_LEADER_FAIL);
    cf_check_equal(&f);
}

static unsigned start_three(void)
{
    cf_init(&f, 3, 7);
    cf_start_all(&f);
    assert_int_equal(cf_put(&f, 0, "k", "v"), 0);
    cf_settle(&f);
    return cf_wait_leader(&f);
}

/* The follower cannot know that the write was lost, even if the old leader's connections closed. */
static void a_forwarded_write_waits_for_its_timeout(void **state)
{
    (void)state;
    for (int appears_dead = 0; appears_dead <= 1; appears_dead++) {
        if (appears_dead) {
            cf_deinit(&f);
        }
        unsigned leader = start_three(), follower = (leader + 1) % 3;
        struct cf_request q;
        f.is_cut[follower][leader] = true; /* drops silently, unlike cf_cut */
        cf_put_begin(&f, follower, &q, "forwarded", "v");
        cf_run(&f, 10);
        cf_isolate(&f, leader, true);
        if (appears_dead) {
            driver_peer_down(f.members[follower].driver, f.members[leader].id);
        }
        cf_run(&f, 6800);
        assert_int_not_equal(cf_leader(&f), leader);
        assert_false(q.is_done);
        cf_run(&f, 400);
        assert_true(q.is_done);
        assert_int_equal(q.req.err, ERR_RPC_TIMEOUT_LEADER_FAIL);
    }
}

static void a_write_after_a_disconnect_goes_to_the_next_leader(void **state)
{
    (void)state;
    unsigned leader = start_three(), follower = (leader + 1) % 3;
    struct cf_request q;
    cf_isolate(&f, leader, true);
    cf_put_begin(&f, follower, &q, "held", "v");
    cf_run(&f, 100);
    driver_peer_down(f.members[follower].driver, f.members[leader].id);
    cf_run(&f, 4000);
    assert_true(q.is_done);
    assert_int_equal(q.req.err, 0);
}

/* The old leader's write commits under the next leader and comes back inside a snapshot. A later
 * term must not report it as lost. */
static void a_write_inside_a_snapshot_is_not_reported_lost(void **state)
{
    (void)state;
    cf_init(&f, 3, 7);
    for (unsigned i = 0; i < 3; i++) {
        f.members[i].config.snapshot_count = 5;
        f.members[i].config.snapshot_catchup = 1;
        f.members[i].config.wal_segment_bytes = 4096;
        f.members[i].config.max_wals = 1;
    }
    cf_start_all(&f);
    cf_settle(&f);
    unsigned leader = cf_wait_leader(&f), a = (leader + 1) % 3, b = (leader + 2) % 3;
    struct cf_request q;
    f.is_cut[a][leader] = f.is_cut[b][leader] = true;
    cf_put_begin(&f, leader, &q, "replicated", "v");
    cf_run(&f, 20);
    cf_isolate(&f, leader, true);
    cf_run(&f, 2500);
    for (unsigned i = 0; i < 200; i++) {
        assert_int_equal(cf_put(&f, a, "k", "v"), 0);
    }
    cf_isolate(&f, leader, false);
    cf_run(&f, 500);
    assert_int_equal(f.members[leader].snapshots_installed, 1);
    unsigned second = cf_leader(&f);
    assert_int_equal(cf_transfer(&f, second, f.members[second == a ? b : a].id), 0);
    cf_run(&f, 200);
    assert_false(q.is_done);
    cf_run(&f, 7000);
    assert_true(q.is_done);
}

static void a_forgotten_leader_is_expected_back_for_one_election_timeout(void **state)
{
    (void)state;
    unsigned leader = start_three(), follower = (leader + 1) % 3;
    cf_isolate(&f, follower, true);
    driver_peer_down(f.members[follower].driver, f.members[leader].id);
    cf_run(&f, 700);
    assert_int_equal(cf_status(&f, follower).leader, 0);
    assert_true(cf_status(&f, follower).is_replacing_leader);
    cf_run(&f, 500);
    assert_false(cf_status(&f, follower).is_replacing_leader);
}

/* A stop completes when the WAL and the database are idle, so the member must not accept more
 * entries. */
static void a_stopped_member_does_not_follow_a_busy_leader(void **state)
{
    (void)state;
    static struct cf_request q[100];
    unsigned leader = start_three(), follower = (leader + 1) % 3;
    raft_index at_stop = 0;
    for (unsigned i = 0; i < ARRAY_LEN(q); i++) {
        if (i == 50) {
            driver_stop(f.members[follower].driver);
        }
        cf_put_begin(&f, leader, &q[i], "k", "v");
        cf_run(&f, 1);
        at_stop = i == 50 ? cf_status(&f, follower).raft.last_index : at_stop;
    }
    cf_run(&f, 500);
    assert_true(f.members[follower].is_stopped);
    assert_int_equal(cf_status(&f, follower).raft.last_index, at_stop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(graceful_stop_completes_accepted_writes, teardown),
        cmocka_unit_test_teardown(lost_write_fails_before_its_timeout, teardown),
        cmocka_unit_test_teardown(a_forwarded_write_waits_for_its_timeout, teardown),
        cmocka_unit_test_teardown(a_write_after_a_disconnect_goes_to_the_next_leader, teardown),
        cmocka_unit_test_teardown(a_write_inside_a_snapshot_is_not_reported_lost, teardown),
        cmocka_unit_test_teardown(a_forgotten_leader_is_expected_back_for_one_election_timeout,
                                  teardown),
        cmocka_unit_test_teardown(a_stopped_member_does_not_follow_a_busy_leader, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
