/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that a member corrects what old etcd releases leave in a database: stale members, a wrong
 * term and a lagging index. test/interop/old_etcd_test.py has the same cases with real etcd.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster_fixture.h"
#include "core/internal.h"
#include "driver/db_repair.h"
#include "snap/snap.h"
#include "wal/wal.h"

#define SNAP_DIR "d/member/snap"
#define DB_PATH SNAP_DIR "/db"

static struct cluster_fixture f;
static unsigned corrections;

static void count_corrections(void *arg, const struct log_line *line)
{
    (void)arg;
    corrections += strcmp(line->msg, DB_REPAIR_MESSAGE) == 0;
}

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

static void put_keys(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        assert_int_equal(cf_put(&f, cf_wait_leader(&f), "key", "value"), 0);
    }
    cf_settle(&f);
}

/* Runs three members and stops them. Returns the last status of member 0. */
static struct core_status run_and_stop(uint64_t snapshot_count)
{
    cf_init(&f, 3, 1);
    corrections = 0;
    for (unsigned i = 0; i < f.count; i++) {
        f.members[i].config.snapshot_count = snapshot_count;
        f.members[i].config.pin = compat_rules(COMPAT_3_5);
    }
    cf_start_all(&f);
    put_keys(20);
    cf_run(&f, 1000);
    struct core_status st = cf_status(&f, 0);
    for (unsigned i = 0; i < f.count; i++) {
        cf_kill(&f, i, SIM_CRASH_KEEP_ALL);
    }
    return st;
}

/* ---- member 0's files ---- */

static struct env_disk *disk(void)
{
    return sim_disk_env(f.members[0].disk);
}

static struct membership stored_members(struct schema_boot *out_schema)
{
    struct bolt_tx *tx;
    struct membership ms;
    assert_int_equal(bolt_open_readonly(disk(), DB_PATH, NULL, &tx), 0);
    assert_int_equal(schema_boot_load(tx, out_schema), 0);
    assert_int_equal(membership_load(&ms, out_schema), 0);
    bolt_close_readonly(tx);
    return ms;
}

/* Sets one number in the meta bucket, unless `key` is NULL, and shows the other members as learners
 * without names if `is_stale` is set. */
static void tamper(const char *key, uint64_t number, bool is_stale)
{
    struct schema_boot schema;
    struct membership ms = stored_members(&schema);
    for (size_t i = 0; is_stale && i < ms.count; i++) {
        if (ms.members[i].id != f.members[0].id) {
            ms.members[i].is_learner = true;
            ms.members[i].name[0] = 0;
        }
    }
    struct bolt_db *db;
    struct bolt_tx *tx;
    uint8_t bytes[8];
    store_be64(bytes, number);
    assert_int_equal(bolt_db_open(&(struct bolt_options){.disk = disk(), .path = DB_PATH}, &db), 0);
    assert_int_equal(bolt_tx_begin(db, true, &tx), 0);
    assert_int_equal(membership_tx_replace(tx, &ms), 0);
    if (key != NULL) {
        assert_int_equal(schema_tx_put(tx, SCHEMA_META, slice_cstr(key), slice_make(bytes, 8)), 0);
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
    bolt_db_close(db);
    membership_deinit(&ms);
    schema_boot_deinit(&schema);
}

/* Appends a snapshot record to the WAL. */
static void record_snapshot(const struct raft_snapshot_meta *meta)
{
    const struct wal_options o = {.disk = disk(), .dir = "d/member/wal", .segment_bytes = 1 << 20};
    struct wal *wal;
    struct wal_contents contents;
    wal_contents_init(&contents);
    assert_int_equal(wal_recover(&o, (struct raft_entry_id){0}, &wal, &contents), 0);
    const struct raft_hard_state hard = {contents.hard_state.term, 0, meta->index};
    assert_int_equal(wal_append(wal, NULL, 0, &hard), 0);
    assert_int_equal(wal_append_snapshot(wal, meta), 0);
    assert_int_equal(wal_close(wal), 0);
    wal_contents_deinit(&contents);
}

/* Describes member 0's database as a Raft snapshot. */
static struct raft_snapshot_meta describe(struct buf *v2_json)
{
    struct schema_boot schema;
    struct membership ms = stored_members(&schema);
    struct raft_snapshot_meta meta = {.index = schema.consistent_index, .term = schema.term};
    assert_int_equal(membership_conf_state(&ms, &meta.conf), 0);
    v2store_encode(v2_json, &ms, schema.cluster_version);
    membership_deinit(&ms);
    schema_boot_deinit(&schema);
    return meta;
}

static void expect_database(const struct raft_snapshot_meta *want, struct buf *want_json)
{
    struct buf json = BUF_INIT;
    struct raft_snapshot_meta got = describe(&json);
    assert_int_equal(got.index, want->index);
    assert_int_equal(got.term, want->term);
    assert_string_equal(buf_cstr(&json), buf_cstr(want_json));
    buf_deinit(&json);
}

static raft_term last_term(void)
{
    const struct raft *raft = replica_raft(driver_core(f.members[0].driver)->replica);
    raft_term term = 0;
    assert_int_equal(raft_log_term(raft, raft_log_last_index(raft), &term), 0);
    return term;
}

/* ---- startup ---- */

static void stale_learners_do_not_make_a_member_the_only_voter(void **state)
{
    (void)state;
    const uint64_t snapshot_counts[] = {10000, 5};
    for (size_t i = 0; i < ARRAY_LEN(snapshot_counts); i++) {
        struct buf json = BUF_INIT;
        if (i > 0) {
            cf_deinit(&f);
        }
        (void)run_and_stop(snapshot_counts[i]);
        const struct raft_snapshot_meta meta = describe(&json);
        tamper(NULL, 0, true);
        assert_int_equal(cf_start(&f, 0), 0);
        assert_int_equal(corrections, 2);
        cf_run(&f, 10000);
        assert_int_equal(cf_leader(&f), CF_MEMBERS_MAX);
        /* The correction is durable although nothing was applied. */
        cf_kill(&f, 0, SIM_CRASH_LOSE_ALL);
        expect_database(&meta, &json);
        cf_start_all(&f);
        cf_check_equal(&f);
        assert_int_equal(corrections, 2);
        buf_deinit(&json);
    }
}

static void snapshot_has_the_term_of_the_log(void **state)
{
    (void)state;
    const raft_term stored_terms[] = {0, 1, 1000};
    for (size_t i = 0; i < ARRAY_LEN(stored_terms); i++) {
        if (i > 0) {
            cf_deinit(&f);
        }
        raft_term term = run_and_stop(10000).raft.hard.term;
        tamper(SCHEMA_META_TERM, stored_terms[i], false);
        f.members[0].config.snapshot_count = 5;
        assert_int_equal(cf_start(&f, 0), 0);
        cf_run(&f, 1000);
        cf_stop(&f, 0);
        struct raft_snapshot_meta snap;
        const struct wal_options o = {.disk = disk(), .dir = "d/member/wal"};
        assert_int_equal(wal_newest_snapshot(&o, &snap), 0);
        assert_true(snap.index > 20);
        assert_int_equal(snap.term, term);
    }
}

static void snapshot_without_term_from_0_2_0_is_completed(void **state)
{
    (void)state;
    struct buf json = BUF_INIT;
    raft_term term = run_and_stop(10000).raft.hard.term;
    struct raft_snapshot_meta meta = describe(&json);
    meta.term = 0;
    assert_int_equal(snap_save(disk(), SNAP_DIR, buf_slice(&json), &meta, RAFTPB_ZEROS), 0);
    record_snapshot(&meta);
    tamper(SCHEMA_META_TERM, 0, false);
    assert_int_equal(cf_start(&f, 0), 0);
    assert_int_equal(cf_status(&f, 0).raft.last_index, meta.index);
    assert_int_equal(last_term(), term);
    cf_start_all(&f);
    put_keys(1);
    cf_check_equal(&f);
    buf_deinit(&json);
}

static void unknown_voter_is_refused_without_a_change(void **state)
{
    (void)state;
    struct buf json = BUF_INIT;
    (void)run_and_stop(10000);
    struct raft_snapshot_meta meta = describe(&json);
    meta.conf.voters.ids[meta.conf.voters.count++] = UINT64_MAX;
    assert_int_equal(snap_save(disk(), SNAP_DIR, buf_slice(&json), &meta, RAFTPB_ZEROS), 0);
    record_snapshot(&meta);
    tamper(NULL, 0, true);
    buf_clear(&json);
    meta = describe(&json);
    assert_int_equal(cf_start(&f, 0), ERR_MISMATCH);
    assert_non_null(strstr(f.members[0].text, "member ffffffffffffffff is in Raft's"));
    expect_database(&meta, &json);
    buf_deinit(&json);
}

/* ---- received snapshots ---- */

/* Treats member 0's database as one that etcd 3.5.`patch` has sent. */
static int prepare(const struct raft_snapshot_meta *meta, const struct buf *json, uint32_t patch)
{
    const struct semver sender = {3, 5, patch};
    return driver_snapshot_prepare(disk(), DB_PATH, meta, buf_slice(json), sender);
}

static void received_database_is_corrected(void **state)
{
    (void)state;
    struct buf json = BUF_INIT;
    (void)run_and_stop(10000);
    const struct raft_snapshot_meta meta = describe(&json);
    assert_int_equal(prepare(&meta, &json, 4), 0);
    assert_int_equal(corrections, 0);
    tamper(SCHEMA_META_TERM, 0, true);
    tamper(SCHEMA_META_CONSISTENT_INDEX, meta.index - 3, false);
    assert_int_equal(prepare(&meta, &json, 4), 0);
    expect_database(&meta, &json);
    tamper(SCHEMA_META_CONSISTENT_INDEX, meta.index + 1, false);
    assert_int_equal(prepare(&meta, &json, 4), ERR_MISMATCH);
    buf_deinit(&json);
}

static void index_may_lag_only_before_3_5_5(void **state)
{
    (void)state;
    struct buf json = BUF_INIT;
    (void)run_and_stop(10000);
    const struct raft_snapshot_meta meta = describe(&json);
    tamper(SCHEMA_META_CONSISTENT_INDEX, meta.index - 1, false);
    assert_int_equal(prepare(&meta, &json, 5), ERR_MISMATCH);
    buf_deinit(&json);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(stale_learners_do_not_make_a_member_the_only_voter, teardown),
        cmocka_unit_test_teardown(snapshot_has_the_term_of_the_log, teardown),
        cmocka_unit_test_teardown(snapshot_without_term_from_0_2_0_is_completed, teardown),
        cmocka_unit_test_teardown(unknown_voter_is_refused_without_a_change, teardown),
        cmocka_unit_test_teardown(received_database_is_corrected, teardown),
        cmocka_unit_test_teardown(index_may_lag_only_before_3_5_5, teardown),
    };
    log_sink_set(count_corrections, NULL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
