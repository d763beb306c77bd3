/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of how long a leader keeps its log for the recipient of a snapshot.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster_fixture.h"
#include "core/internal.h"
#include "replica/internal.h"

static struct cluster_fixture f;

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

static void write_for(unsigned leader, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        for (unsigned k = 0; k < 10; k++) {
            assert_int_equal(cf_put(&f, leader, "k", "v"), 0);
        }
        cf_run(&f, 1000);
    }
}

static bool has_installed(struct cluster_fixture *fixture)
{
    return fixture->members[(cf_leader(fixture) + 1) % 3].snapshots_installed > 0;
}

/* A follower receives a snapshot in 4 s, and then acknowledges nothing for `stalled_s` while the
 * writes go on. Returns the number of snapshots that it needs. */
static unsigned snapshots_for_stall(unsigned stalled_s)
{
    cf_init(&f, 3, 5);
    for (unsigned i = 0; i < f.count; i++) {
        f.members[i].config.snapshot_count = 20;
        f.members[i].config.snapshot_catchup = 5;
        f.members[i].config.wal_segment_bytes = 16384;
    }
    cf_start_all(&f);
    f.snapshot_ms = 4000;
    unsigned leader = cf_wait_leader(&f), late = (leader + 1) % 3;
    cf_isolate(&f, late, true);
    write_for(leader, 10);
    cf_isolate(&f, late, false);
    assert_true(cf_run_until(&f, has_installed, 10000));
    cf_isolate(&f, late, true);
    write_for(leader, stalled_s);
    /* a restart of the leader would not have to load the entries that it holds */
    const struct core *c = driver_core(f.members[leader].driver);
    assert_true(replica_snapshot_index(c->replica) + 50 > state_machine_applied(c->machine));
    cf_isolate(&f, late, false);
    cf_check_equal(&f);
    return f.members[late].snapshots_installed;
}

static void log_is_held_longer_after_a_long_transfer(void **state)
{
    (void)state;
    assert_int_equal(snapshots_for_stall(50), 1);
}

static void log_is_not_held_forever(void **state)
{
    (void)state;
    assert_int_equal(snapshots_for_stall(80), 2);
}

static void log_is_released_without_further_writes(void **state)
{
    (void)state;
    assert_int_equal(snapshots_for_stall(10), 1);
    assert_int_equal(cf_put(&f, cf_leader(&f), "k", "v"), 0);
    const struct core *c = driver_core(f.members[cf_leader(&f)].driver);
    assert_true(raft_log_first_index(c->replica->raft) + 100 < state_machine_applied(c->machine));
    cf_run(&f, CORE_SEND_HOLD_MS);
    assert_true(raft_log_first_index(c->replica->raft) + 10 > state_machine_applied(c->machine));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(log_is_held_longer_after_a_long_transfer, teardown),
        cmocka_unit_test_teardown(log_is_not_held_forever, teardown),
        cmocka_unit_test_teardown(log_is_released_without_further_writes, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
