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

#include "base/limits.h"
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

/* Only the old leader has the entry. It proposes the write again once that is known. */
static void a_deposed_leader_repeats_its_lost_write(void **state)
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
    assert_int_equal(q.req.err, 0);
    assert_int_equal(q.req.header_rev, 3);
    cf_check_equal(&f);
}

static unsigned start_three(void)
{
    cf_init(&f, 3, 7);
    cf_start_all(&f);
    assert_int_equal(cf_put(&f, 0, "k", "v"), 0);
    cf_settle(&f);
    cf_run(&f, 200); /* for a heartbeat */
    return cf_wait_leader(&f);
}

static bool all_have_an_uncommitted_entry(struct cluster_fixture *fixture)
{
    bool have = true;
    for (unsigned i = 0; i < fixture->count; i++) {
        struct core_status st = cf_status(fixture, i);
        have = have && st.raft.last_index > st.committed;
    }
    return have;
}

/* The first write commits under the next leader, and those that follow it to the old one are lost. */
static void forwarded_writes_are_applied_once_and_in_order(void **state)
{
    (void)state;
    static struct cf_request q[100];
    unsigned leader = start_three(), follower = (leader + 1) % 3, other = (leader + 2) % 3;
    cf_put_begin(&f, follower, &q[0], "k", "v");
    assert_true(cf_run_until(&f, all_have_an_uncommitted_entry, 100));
    f.is_cut[follower][leader] = f.is_cut[other][leader] = true; /* silently, unlike cf_cut */
    for (unsigned i = 1; i < ARRAY_LEN(q); i++) {
        cf_put_begin(&f, follower, &q[i], "k", "v");
        cf_run(&f, 40);
    }
    cf_run(&f, 2000);
    for (unsigned i = 0; i < ARRAY_LEN(q); i++) {
        assert_true(q[i].is_done);
        assert_int_equal(q[i].req.err, 0);
        assert_int_equal(q[i].req.header_rev, 3 + i);
    }
    assert_int_equal(cf_status(&f, follower).rev, 2 + ARRAY_LEN(q));
}

static void a_write_is_repeated_if_a_new_leader_fails_at_once(void **state)
{
    (void)state;
    unsigned old = start_three(), next = (old + 1) % 3, follower = (old + 2) % 3;
    struct cf_request q;
    assert_int_equal(cf_transfer(&f, old, f.members[next].id), 0);
    cf_run(&f, 2);
    assert_int_equal(cf_status(&f, follower).leader, f.members[next].id);
    f.is_cut[next][old] = f.is_cut[next][follower] = true;
    f.is_cut[old][next] = f.is_cut[follower][next] = true;
    cf_put_begin(&f, follower, &q, "k", "v");
    cf_run(&f, 5000);
    assert_true(q.is_done);
    assert_int_equal(q.req.err, 0);
}

static void a_canceled_write_is_not_repeated(void **state)
{
    (void)state;
    static char large[LIMIT_LARGE_REQUEST_BYTES + 1];
    struct cf_request q[2];
    unsigned leader = start_three(), follower = (leader + 1) % 3;
    memset(large, 'v', sizeof(large) - 1);
    f.is_cut[follower][leader] = true;
    cf_put_begin(&f, follower, &q[0], "small", "v");
    cf_put_begin(&f, follower, &q[1], "large", large);
    cf_run(&f, 10);
    cf_isolate(&f, leader, true);
    driver_cancel(f.members[follower].driver, &q[0].req);
    driver_cancel(f.members[follower].driver, &q[1].req);
    cf_run(&f, 5000);
    assert_true(q[0].is_done && q[1].is_done);
    assert_int_equal(cf_status(&f, follower).rev, 2);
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
    cf_run(&f, 200);
    unsigned leader = cf_wait_leader(&f), a = (leader + 1) % 3, b = (leader + 2) % 3;
    struct cf_request q;
    cf_put_begin(&f, leader, &q, "replicated", "v");
    assert_true(cf_run_until(&f, all_have_an_uncommitted_entry, 100));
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
    assert_int_equal(cf_status(&f, leader).rev, 202);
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
        cmocka_unit_test_teardown(a_deposed_leader_repeats_its_lost_write, teardown),
        cmocka_unit_test_teardown(forwarded_writes_are_applied_once_and_in_order, teardown),
        cmocka_unit_test_teardown(a_write_is_repeated_if_a_new_leader_fails_at_once, teardown),
        cmocka_unit_test_teardown(a_canceled_write_is_not_repeated, teardown),
        cmocka_unit_test_teardown(a_write_after_a_disconnect_goes_to_the_next_leader, teardown),
        cmocka_unit_test_teardown(a_write_inside_a_snapshot_is_not_reported_lost, teardown),
        cmocka_unit_test_teardown(a_forgotten_leader_is_expected_back_for_one_election_timeout,
                                  teardown),
        cmocka_unit_test_teardown(a_stopped_member_does_not_follow_a_busy_leader, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
