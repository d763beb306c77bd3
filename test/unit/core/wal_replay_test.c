/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of disaster recovery after quorum loss: inspecting the surviving disks offline and
 * replaying the WAL of the most recent one.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "cluster_fixture.h"
#include "driver/wal_replay.h"
#include "backup/datadir/offline_member.h"

enum { RUN_MS = 100000, PUTS = 60, SEEDS = 25 };

static struct cluster_fixture f;

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

static void start(unsigned count, uint64_t seed)
{
    cf_init(&f, count, seed);
    cf_start_all(&f);
}

static int inspect(struct sim_disk *disk, struct offline_member *out, struct buf *error)
{
    const struct offline_member_dirs place = {sim_disk_env(disk), "d", ""};
    return offline_member_open(&place, out, error);
}

static void inspect_ok(struct sim_disk *disk, struct offline_member *out)
{
    struct buf error = BUF_INIT;
    uint64_t changes = sim_disk_op_count(disk);
    if (inspect(disk, out, &error) != 0) {
        fail_msg("%s", buf_cstr(&error));
    }
    assert_int_equal(sim_disk_op_count(disk), changes);
    buf_deinit(&error);
}

/* ---- WAL replay ---- */

struct loop {
    bool is_over;
};

static bool is_over(void *arg)
{
    return ((struct loop *)arg)->is_over;
}

static void loop_run(void *arg)
{
    struct loop *l = arg;
    bool is_done = sim_run_until(f.sim, is_over, l, RUN_MS);
    assert_true(is_done);
}

static void loop_stop(void *arg)
{
    ((struct loop *)arg)->is_over = true;
}

/* Replays the WAL on a copy of member i's disk. The caller destroys the returned copy. */
static struct sim_disk *replay_copy(unsigned i, struct wal_replay_result *out)
{
    struct sim_disk *copy = sim_disk_clone(f.members[i].disk);
    struct env env = *sim_host_env(f.members[i].host);
    struct loop loop = {false};
    struct buf error = BUF_INIT;
    env.disk = sim_disk_env(copy);
    const struct wal_replay_config conf = {.env = &env,
                                           .data_dir = "d",
                                           .name = f.members[i].name,
                                           .wait = {loop_run, loop_stop, NULL, &loop}};
    if (wal_replay_run(&conf, out, &error) != 0) {
        fail_msg("%s", buf_cstr(&error));
    }
    return copy;
}

struct wanted {
    const char *key;
    bool is_found;
};

static int on_record(void *arg, struct slice key, struct slice value)
{
    struct wanted *w = arg;
    struct wire_kv kv;
    (void)key;
    int err = wire_kv_decode(value, &kv);
    w->is_found = w->is_found || (err == 0 && slice_equal_cstr(kv.key, w->key));
    return err;
}

static bool has_key(struct sim_disk *disk, const char *key)
{
    struct wanted w = {key, false};
    struct bolt_tx *tx;
    assert_int_equal(bolt_open_readonly(sim_disk_env(disk), "d/member/snap/db", NULL, &tx), 0);
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_KEY, on_record, &w), 0);
    bolt_close_readonly(tx);
    return w.is_found;
}

/* ---- tests ---- */

/* --force-new-cluster discards the entries after the commit index. The replay keeps and reports
 * them. */
static void uncommitted_entries_are_kept(void **state)
{
    (void)state;
    start(3, 7);
    unsigned leader = cf_wait_leader(&f);
    assert_int_equal(cf_put(&f, leader, "certain", "1"), 0);
    cf_settle(&f);
    int64_t rev = cf_status(&f, leader).rev;
    struct cf_request late[3];
    cf_isolate(&f, leader, true);
    for (unsigned i = 0; i < ARRAY_LEN(late); i++) {
        cf_put_begin(&f, leader, &late[i], "possible", "1");
    }
    cf_run(&f, 200);
    for (unsigned i = 0; i < 3; i++) {
        cf_kill(&f, i, SIM_CRASH_KEEP_ALL);
    }
    struct offline_member best, other;
    inspect_ok(f.members[leader].disk, &best);
    inspect_ok(f.members[(leader + 1) % 3].disk, &other);
    assert_true(best.last.index >= best.committed + ARRAY_LEN(late));
    assert_true(best.last.index > other.last.index);
    assert_string_equal(offline_member_name(&best), f.members[leader].name);
    assert_int_equal(best.ids.node_id, f.members[leader].id);
    assert_int_equal(best.members.count, 3);
    assert_true(best.last_write_ms > 0);
    struct wal_replay_result got;
    struct sim_disk *copy = replay_copy(leader, &got);
    assert_int_equal(got.committed.index, best.committed);
    assert_int_equal(got.committed.revision, rev);
    assert_int_equal(got.all.index, best.last.index);
    assert_int_equal(got.all.revision, rev + (int64_t)ARRAY_LEN(late));
    assert_true(has_key(copy, "certain") && has_key(copy, "possible"));
    sim_disk_destroy(copy);
    offline_member_close(&best);
    offline_member_close(&other);
}

static void single_voter_log_is_all_committed(void **state)
{
    (void)state;
    start(1, 7);
    assert_int_equal(cf_put(&f, 0, "a", "1"), 0);
    assert_int_equal(cf_put(&f, 0, "b", "1"), 0);
    int64_t rev = cf_status(&f, 0).rev;
    cf_kill(&f, 0, SIM_CRASH_KEEP_ALL);
    struct wal_replay_result got;
    struct sim_disk *copy = replay_copy(0, &got);
    assert_int_equal(got.all.revision, rev);
    assert_int_equal(got.committed.revision, rev);
    assert_true(has_key(copy, "b"));
    struct offline_member after;
    inspect_ok(copy, &after);
    assert_string_equal(offline_member_name(&after), "m1");
    offline_member_close(&after);
    sim_disk_destroy(copy);
}

/* Writes run over a faulty network, the members lose power one by one, and one of three disks is
 * lost. The remaining member with the highest term and index must have every acknowledged write.
 * `recover` tells operators to choose by this rule. */
static void check_most_recent_member(uint64_t seed)
{
    struct cf_request puts[PUTS];
    char keys[PUTS][16];
    start(3, seed);
    f.delay_max_ms = 1 + prng_below(&f.prng, 20);
    f.drop_per_1000 = (uint32_t)prng_below(&f.prng, 100);
    for (unsigned i = 0; i < PUTS; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "k%u", i);
        cf_put_begin(&f, (unsigned)prng_below(&f.prng, 3), &puts[i], keys[i], "v");
        if (prng_below(&f.prng, 10) == 0) {
            cf_isolate(&f, (unsigned)prng_below(&f.prng, 3), prng_below(&f.prng, 2) == 0);
        }
        cf_run(&f, prng_below(&f.prng, 60));
    }
    unsigned lost = (unsigned)prng_below(&f.prng, 3);
    for (unsigned i = 0; i < 3; i++) {
        cf_kill(&f, (lost + i) % 3, SIM_CRASH_RANDOM);
    }
    struct offline_member a, b;
    unsigned best = (lost + 1) % 3;
    inspect_ok(f.members[(lost + 1) % 3].disk, &a);
    inspect_ok(f.members[(lost + 2) % 3].disk, &b);
    if (b.last.term > a.last.term || (b.last.term == a.last.term && b.last.index > a.last.index)) {
        best = (lost + 2) % 3;
    }
    offline_member_close(&a);
    offline_member_close(&b);
    struct wal_replay_result got;
    struct sim_disk *copy = replay_copy(best, &got);
    assert_true(got.committed.revision <= got.all.revision);
    for (unsigned i = 0; i < PUTS; i++) {
        assert_true(puts[i].is_done);
        if (puts[i].req.err == 0 && !has_key(copy, keys[i])) {
            fail_msg("seed %llu: acknowledged key %s was lost", (unsigned long long)seed, keys[i]);
        }
    }
    sim_disk_destroy(copy);
}

static void acknowledged_writes_are_kept(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        check_most_recent_member(seed);
        if (seed < SEEDS) {
            cf_deinit(&f);
        }
    }
}

static void expect_open_error(struct sim_disk *disk, int want, const char *text)
{
    struct offline_member s;
    struct buf error = BUF_INIT;
    assert_int_equal(inspect(disk, &s, &error), want);
    if (strstr(buf_cstr(&error), text) == NULL) {
        fail_msg("\"%s\" is not in: %s", text, buf_cstr(&error));
    }
    offline_member_close(&s);
    buf_deinit(&error);
}

static void unusable_data_directory_is_rejected(void **state)
{
    (void)state;
    static const char segment[] = "d/member/wal/0000000000000000-0000000000000000.wal";
    start(1, 7);
    struct sim_disk *disk = f.members[0].disk;
    struct env_disk *env = sim_disk_env(disk);
    assert_int_equal(cf_put(&f, 0, "a", "1"), 0);
    expect_open_error(disk, ERR_LOCKED, "d is in use by a running member");
    cf_stop(&f, 0);
    assert_int_equal(sim_disk_flip_bit(disk, segment, 300 * 8), 0);
    expect_open_error(disk, ERR_CHECKSUM, "cannot read the WAL in d/member/wal");
    assert_int_equal(env->ops->rename(env, "d/member/wal", "d/member/gone"), 0);
    expect_open_error(disk, ERR_NOT_FOUND, "Set --wal-dir to its directory");
    assert_int_equal(sim_disk_flip_bit(disk, "d/member/snap/db", 16 * 8), 0);
    assert_int_equal(sim_disk_flip_bit(disk, "d/member/snap/db", (4096 + 16) * 8), 0);
    expect_open_error(disk, ERR_CORRUPT, "cannot read the database d/member/snap/db");
    assert_int_equal(env->ops->unlink(env, "d/member/snap/db"), 0);
    expect_open_error(disk, ERR_INVALID, "d is not a member's data directory");
    assert_int_equal(env->ops->rename(env, "d", "e"), 0);
    expect_open_error(disk, ERR_NOT_FOUND, "cannot read d: ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(uncommitted_entries_are_kept, teardown),
        cmocka_unit_test_teardown(single_voter_log_is_all_committed, teardown),
        cmocka_unit_test_teardown(acknowledged_writes_are_kept, teardown),
        cmocka_unit_test_teardown(unusable_data_directory_is_rejected, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
