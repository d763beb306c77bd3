/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the proposal queue: fairness when one client submits more than the disk can write.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "single_member_fixture.h"

enum { LARGE = 1 << 20, BACKLOG = 100, GREEDY = 1, OTHER = 2, THIRD = 3 };

static struct async_request backlog[BACKLOG];
static uint8_t large[LARGE];

static void put_large(struct async_request *w, uint64_t client)
{
    submit_put_of(w, client, "large", slice_make(large, LARGE), false);
}

/* Blocks the WAL thread and submits a large backlog from one client. */
static void start_with_backlog(void)
{
    start();
    mf_wait_ms(&m, 300);
    sim_worker_hold(m.sim, ENV_THREAD_WAL, true);
    for (size_t i = 0; i < BACKLOG; i++) {
        put_large(&backlog[i], GREEDY);
    }
    mf_wait_ms(&m, 10);
}

static void wal_resume(void)
{
    sim_worker_hold(m.sim, ENV_THREAD_WAL, false);
}

/* Expects success and ascending revisions. Returns the last revision. */
static int64_t expect_in_order(struct async_request *w, size_t count)
{
    int64_t last = 0;
    for (size_t i = 0; i < count; i++) {
        expect_reply(&w[i], 0);
        assert_true(w[i].req.header_rev > last);
        last = w[i].req.header_rev;
    }
    return last;
}

static void other_clients_overtake_a_backlog(void **state)
{
    (void)state;
    enum { MORE = 5 };
    struct async_request small, some[MORE];
    start_with_backlog();
    submit_put_of(&small, OTHER, "small", SLICE_LIT("1"), false);
    for (size_t i = 0; i < MORE; i++) {
        put_large(&some[i], THIRD);
    }
    wal_resume();
    (void)expect_in_order(backlog, BACKLOG);
    expect_reply(&small, 0);
    /* Entries already in the log come first. The clients are then served round-robin. */
    assert_in_range(small.req.header_rev, 2, BACKLOG / 4);
    assert_in_range(expect_in_order(some, MORE), 2, BACKLOG / 4 + 2 * MORE);
    verify_member();
}

static void a_client_keeps_its_order(void **state)
{
    (void)state;
    struct async_request small, other;
    start_with_backlog();
    submit_put_of(&small, GREEDY, "small", SLICE_LIT("1"), false);
    submit_put_of(&other, OTHER, "small", SLICE_LIT("2"), false);
    wal_resume();
    int64_t last = expect_in_order(backlog, BACKLOG);
    expect_reply(&small, 0);
    expect_reply(&other, 0);
    assert_true(small.req.header_rev > last);
    assert_true(other.req.header_rev < last);
}

/* Canceled entries that are already in the log stay in memory, so canceling admits no new ones. */
static void cancel_drops_all_but_appended_proposals(void **state)
{
    (void)state;
    size_t left = 0;
    struct async_request other;
    start_with_backlog();
    for (int round = 0; round < 3; round++) {
        for (size_t i = 0; i < BACKLOG; i++) {
            driver_cancel(m.driver, &backlog[i].req);
        }
        mf_wait_ms(&m, 10);
        for (size_t i = 0; i < BACKLOG; i++) {
            left += backlog[i].replies == 0;
        }
        assert_in_range(left, 1, BACKLOG / 4);
        if (round < 2) { /* the client resubmits at once */
            left = 0;
            for (size_t i = BACKLOG / 4; i < BACKLOG; i++) {
                assert_int_equal(backlog[i].req.err, ERR_RPC_CONTEXT_CANCELED);
                put_large(&backlog[i], GREEDY);
            }
            mf_wait_ms(&m, 10);
        }
    }
    submit_put_of(&other, OTHER, "small", SLICE_LIT("1"), false);
    wal_resume();
    expect_reply(&other, 0);
    assert_int_equal(core_rev(driver_core(m.driver)), 2 + (int64_t)left);
    for (size_t i = 0; i < BACKLOG; i++) {
        assert_int_equal(wait_for(&backlog[i]), i < left ? 0 : ERR_RPC_CONTEXT_CANCELED);
    }
    verify_member();
}

static void stop_drains_the_queue(void **state)
{
    (void)state;
    start_with_backlog();
    node_stop(m.assembly);
    wal_resume();
    mf_wait_ms(&m, 20000);
    assert_true(m.is_stopped);
    (void)expect_in_order(backlog, BACKLOG); /* accepted writes are completed */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(other_clients_overtake_a_backlog, setup, teardown),
        cmocka_unit_test_setup_teardown(a_client_keeps_its_order, setup, teardown),
        cmocka_unit_test_setup_teardown(cancel_drops_all_but_appended_proposals, setup, teardown),
        cmocka_unit_test_setup_teardown(stop_drains_the_queue, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
