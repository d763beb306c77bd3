/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of a single member in the simulated environment: requests, limits, disk faults, restarts
 * and startup errors.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "base/limits.h"
#include "base/log.h"
#include "core/components.h"
#include "lease/lessor.h"
#include "single_member_fixture.h"

static void put_many(unsigned count, const char *value)
{
    for (unsigned i = 0; i < count; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "k%03u", i);
        assert_int_equal(mf_put(&m, key, value), 0);
    }
}

static void new_member_becomes_leader(void **state)
{
    (void)state;
    start();
    struct core *c = driver_core(m.driver);
    struct core_status st;
    core_status(c, &st);
    assert_int_equal(st.leader, core_member_id(c));
    assert_int_equal(st.rev, 1);
    assert_int_equal(core_members(c)->count, 1);
    assert_string_equal(core_members(c)->members[0].name, "m1");
    assert_int_equal(core_cluster_version(c).minor, 7);
    assert_int_equal(core_storage_version(c).minor, 7);
    verify_member();
    assert_int_equal(mf_stop(&m), 0);
}

static void reads_respect_revisions_and_compaction(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_put(&m, "a", "1"), 0);
    assert_int_equal(mf_put(&m, "a", "2"), 0);
    assert_int_equal(mf_delete(&m, "a"), 0);
    expect_get("a", 0, NULL);
    expect_get("a", 2, "1");
    expect_get("a", 3, "2");
    struct buf out = BUF_INIT;
    assert_int_equal(mf_get(&m, "a", 99, &out), ERR_RPC_FUTURE_REV);
    assert_int_equal(mf_compact(&m, 3, true), 0);
    assert_int_equal(mf_get(&m, "a", 2, &out), ERR_RPC_COMPACTED);
    assert_int_equal(mf_compact(&m, 3, false), ERR_RPC_COMPACTED);
    assert_int_equal(mf_compact(&m, 99, false), ERR_RPC_FUTURE_REV);
    buf_deinit(&out);
    verify_member();
}

static void on_log(void *arg, const struct log_line *line)
{
    struct buf *out = arg;
    if (strstr(line->msg, "scheduled compaction") != NULL) {
        buf_printf(out, "%s %lld\n", line->msg, (long long)line->fields[0].num);
    }
}

/* A compaction deletes records in batches. It resumes after a restart and logs that it does. */
static void compaction_resumes_after_a_restart(void **state)
{
    (void)state;
    struct buf logged = BUF_INIT;
    m.config.compaction_batch = 1;
    m.config.compaction_sleep_ms = 3600000;
    start();
    put_many(10, "v");
    put_many(10, "w");
    assert_int_equal(mf_compact(&m, 20, false), 0);
    mf_wait_ms(&m, 1000);
    log_sink_set(on_log, &logged);
    assert_int_equal(mf_stop(&m), 0);
    m.config.compaction_batch = 1000;
    start();
    mf_wait_ms(&m, 1000);
    log_sink_set(NULL, NULL);
    assert_string_equal(buf_cstr(&logged),
                        "resume scheduled compaction 20\nfinished scheduled compaction 20\n");
    buf_deinit(&logged);
    verify_member();
}

/* Starts a compaction of about 16 MB, and sends `ReadIndex` as a follower would, every `read_ms`
 * for 1.5 s. Returns true if the compaction has finished by then. Simulated time passes only while
 * the member waits, so this counts pauses and not the machine's speed. */
static bool compacts_between_reads(unsigned read_ms)
{
    enum { RECORDS = 2000, VALUE_BYTES = 8000, WAIT_MS = 1500 };
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    m.config.compaction_sleep_ms = LIMIT_COMPACTION_SLEEP_MS;
    start();
    for (int i = 0; i < RECORDS / 10; i++) {
        put_many(10, value);
    }
    mf_wait_ms(&m, 20000); /* the limit would otherwise follow the high write rate */
    struct core *c = driver_core(m.driver);
    const struct raft_message read = {
        .type = RAFT_MSG_READ_INDEX, .from = 2, .to = core_member_id(c)};
    assert_int_equal(mf_compact(&m, RECORDS, false), 0);
    for (unsigned ms = 0; ms < WAIT_MS; ms += read_ms) {
        (void)driver_message(m.driver, &read);
        mf_wait_ms(&m, read_ms);
    }
    return mvcc_compact_finished_rev(core_store(c)) == RECORDS;
}

static void occasional_reads_do_not_slow_a_compaction(void **state)
{
    (void)state;
    assert_true(compacts_between_reads(750));
    verify_member();
}

static void a_followers_readers_slow_a_compaction(void **state)
{
    (void)state;
    assert_false(compacts_between_reads(100));
}

static void a_small_batch_limit_applies_without_clients(void **state)
{
    (void)state;
    m.config.compaction_batch = 1;
    assert_false(compacts_between_reads(1500));
}

static uint64_t stage_count[DRIVER_STAGE_COUNT], stage_ns[DRIVER_STAGE_COUNT];

static void on_stage(void *arg, enum driver_stage stage, uint64_t ns, uint64_t count)
{
    (void)arg;
    stage_count[stage] += count;
    stage_ns[stage] += ns * count;
}

/* Each write is counted once per stage, and the stages add up to no more than its latency. */
static void latency_stages_cover_each_write(void **state)
{
    (void)state;
    struct buf out = BUF_INIT;
    start();
    put_many(5, "before anybody wanted to know");
    driver_stages_hook(m.driver, on_stage, NULL);
    sim_worker_latency_set(m.sim, ENV_THREAD_WAL, 3000000, 3000000);
    uint64_t begin = env_mono_ms(driver_env(m.driver));
    put_many(20, "v");
    assert_int_equal(mf_get(&m, "k001", 0, &out), 0); /* not a write */
    uint64_t elapsed_ms = env_mono_ms(driver_env(m.driver)) - begin, sum = 0;
    for (size_t i = 0; i < DRIVER_STAGE_COUNT; i++) {
        assert_int_equal(stage_count[i], 20);
        sum += stage_ns[i] / 1000000;
    }
    assert_in_range(stage_ns[DRIVER_STAGE_WAL] / 1000000, 20 * 3, elapsed_ms);
    assert_in_range(sum, 20 * 3, elapsed_ms);
    buf_deinit(&out);
    verify_member();
}

static void restart_replays_the_wal(void **state)
{
    (void)state;
    start();
    put_many(30, "v");
    assert_int_equal(mf_stop(&m), 0);
    start();
    expect_get("k029", 0, "v");
    put_many(5, "w");
    /* After a crash, the acknowledged writes exist only in the WAL. */
    mf_die(&m);
    start();
    expect_get("k004", 0, "w");
    expect_get("k005", 0, "v");
    verify_member();
}

static void uncached_values_are_read(void **state)
{
    (void)state;
    m.config.page_cache_bytes = 4096;
    start();
    char value[3000];
    memset(value, 'x', sizeof(value) - 1);
    value[sizeof(value) - 1] = 0;
    put_many(50, value);
    mf_wait_ms(&m, 300);
    for (unsigned i = 0; i < 50; i += 7) {
        char key[32];
        (void)snprintf(key, sizeof(key), "k%03u", i);
        expect_get(key, 0, value);
    }
    /* For prev_kv of an uncached key, apply pauses for a worker job and then resumes. */
    struct wire_put_req put = {.key = SLICE_LIT("k001"), .value = SLICE_LIT("n"), .prev_kv = true};
    struct buf body = BUF_INIT, response = BUF_INIT;
    wire_put_req_encode(&body, &put);
    assert_int_equal(mf_propose(&m, WIRE_INTERNAL_PUT, buf_slice(&body), &response), 0);
    assert_true(response.len > sizeof(value));
    buf_deinit(&body);
    buf_deinit(&response);
    verify_member();
}

static void restart_uses_the_raft_snapshot(void **state)
{
    (void)state;
    m.config.snapshot_count = 10;
    m.config.wal_segment_bytes = 4096;
    start();
    for (int i = 0; i < 8; i++) {
        put_many(10, "some value that fills the segment");
        mf_wait_ms(&m, 300);
    }
    struct core_status st;
    core_status(driver_core(m.driver), &st);
    assert_true(st.snapshot_index > 60);
    mf_die(&m);
    start();
    core_status(driver_core(m.driver), &st);
    assert_true(st.snapshot_index > 60);
    expect_get("k009", 0, "some value that fills the segment");
    verify_member();
}

static void nospace_alarm_blocks_writes_until_disarmed(void **state)
{
    (void)state;
    m.config.quota_bytes = 200000;
    start();
    char value[13000]; /* more than the reserve */
    memset(value, 'x', sizeof(value) - 1);
    value[sizeof(value) - 1] = 0;
    int err = 0;
    for (int i = 0; i < 200 && err == 0; i++) {
        err = mf_put(&m, "big", value);
        mf_wait_ms(&m, 120);
    }
    assert_int_equal(err, ERR_RPC_NO_SPACE);
    struct core *c = driver_core(m.driver);
    assert_true(apply_has_alarm(core_apply(c), SCHEMA_ALARM_NOSPACE));
    assert_int_equal(mf_put(&m, "small", "x"), ERR_RPC_NO_SPACE);
    assert_int_equal(mf_delete(&m, "big"), 0);
    assert_int_equal(mf_compact(&m, core_rev(c), true), 0);
    assert_int_equal(mf_defrag(&m), 0);
    assert_int_equal(mf_put(&m, "small", "x"), ERR_RPC_NO_SPACE);
    assert_int_equal(mf_alarm(&m, 2, core_member_id(c), SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(mf_put(&m, "small", "x"), 0);
    verify_member();
}

static void alarms_survive_a_restart(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_alarm(&m, 1, 5, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(mf_put(&m, "a", "b"), ERR_RPC_CORRUPT);
    assert_int_equal(mf_stop(&m), 0);
    start();
    assert_int_equal(mf_put(&m, "a", "b"), ERR_RPC_CORRUPT);
    assert_int_equal(mf_alarm(&m, 2, 5, SCHEMA_ALARM_CORRUPT), 0);
    assert_int_equal(mf_put(&m, "a", "b"), 0);
}

static void oversized_request_is_rejected(void **state)
{
    (void)state;
    m.config.request_bytes_max = 1000;
    start();
    char value[1200];
    memset(value, 'x', sizeof(value) - 1);
    value[sizeof(value) - 1] = 0;
    assert_int_equal(mf_put(&m, "a", value), ERR_RPC_REQUEST_TOO_LARGE);
    value[800] = 0;
    assert_int_equal(mf_put(&m, "a", value), 0);
}

static void write_times_out_on_a_disk_stall(void **state)
{
    (void)state;
    start();
    mf_wait_ms(&m, 500);
    struct async_request w;
    sim_worker_hold(m.sim, ENV_THREAD_WAL, true);
    submit_put(&w, "w", SLICE_LIT("1"), false);
    mf_wait_ms(&m, 6000);
    assert_int_equal(w.replies, 0);
    mf_wait_ms(&m, 2000);
    assert_int_equal(w.replies, 1);
    assert_int_equal(w.req.err, ERR_RPC_TIMEOUT);
    sim_worker_hold(m.sim, ENV_THREAD_WAL, false);
    mf_wait_ms(&m, 100);
    expect_get("w", 0, "1"); /* applied, although not acknowledged */
}

static void cancel_and_stop_complete_every_request(void **state)
{
    (void)state;
    start();
    mf_wait_ms(&m, 500);
    struct async_request w[3];
    sim_worker_hold(m.sim, ENV_THREAD_WAL, true);
    for (int i = 0; i < 3; i++) {
        submit_put(&w[i], "w", SLICE_LIT("1"), false);
    }
    driver_cancel(m.driver, &w[0].req);
    mf_wait_ms(&m, 10);
    assert_int_equal(w[0].replies, 1);
    assert_int_equal(w[0].req.err, ERR_RPC_CONTEXT_CANCELED);
    node_stop(m.assembly);
    mf_wait_ms(&m, 10);
    assert_int_equal(w[1].replies + w[2].replies, 0); /* accepted writes are completed */
    sim_worker_hold(m.sim, ENV_THREAD_WAL, false);
    mf_wait_ms(&m, 500);
    for (int i = 1; i < 3; i++) {
        assert_int_equal(w[i].replies, 1);
        assert_int_equal(w[i].req.err, 0);
    }
    assert_true(m.is_stopped);
}

static void failed_wal_sync_is_fatal(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_put(&m, "a", "1"), 0);
    mf_wait_ms(&m, 300);
    sim_disk_fail_match(disk, SIM_OP_BIT(SIM_OP_SYNC_DATA), "*/wal/*.wal", 1, false, ERR_IO);
    assert_int_not_equal(mf_put(&m, "b", "1"), 0);
    assert_true(m.is_failed);
    uint64_t ops = sim_disk_op_count(disk);
    sim_disk_faults_clear(disk);
    assert_int_not_equal(mf_put(&m, "c", "1"), 0);
    mf_wait_ms(&m, 3000);
    assert_true(sim_disk_op_count(disk) <= ops + 1); /* nothing is retried */
    mf_die(&m);
    start();
    expect_get("a", 0, "1");
    expect_get("c", 0, NULL);
}

static void failed_database_sync_is_fatal(void **state)
{
    (void)state;
    start();
    sim_disk_fail_match(disk, SIM_OP_BIT(SIM_OP_SYNC_DATA), "*/snap/db", 1, false, ERR_IO);
    assert_int_equal(mf_put(&m, "a", "1"), 0);
    mf_wait_ms(&m, 500);
    assert_true(m.is_failed);
    sim_disk_faults_clear(disk);
    mf_die(&m);
    start();
    expect_get("a", 0, "1");
    verify_member();
}

static void full_disk_blocks_writes_until_space_is_freed(void **state)
{
    (void)state;
    m.config.wal_segment_bytes = 16384;
    m.config.batch_interval_ms = 60000; /* keeps the database from growing */
    start();
    put_many(3, "v");
    mf_wait_ms(&m, 1000);
    /* There is no space for another WAL segment. */
    sim_disk_capacity_set(disk, sim_disk_used_bytes(disk) + 12000);
    int err = 0;
    char value[900];
    memset(value, 'x', sizeof(value) - 1);
    value[sizeof(value) - 1] = 0;
    for (int i = 0; i < 60 && err == 0; i++) {
        err = mf_put(&m, "fill", value);
        mf_wait_ms(&m, 50); /* preallocation runs in the background */
    }
    assert_int_equal(err, ERR_RPC_DISK_FULL);
    assert_false(m.is_failed);
    expect_get("k001", 0, "v");
    /* Requests that free space are still accepted. */
    assert_true(core_disk_is_full(driver_core(m.driver)));
    assert_int_equal(mf_delete(&m, "k001"), 0);
    assert_int_equal(mf_compact(&m, 3, false), 0);
    /* They are rejected too once the last segment is full. */
    for (int i = 0; i < 400 && err != 0; i++) {
        err = mf_delete(&m, "nothing of the name, which is a long one, to use up the rest of it") ==
              0;
    }
    assert_int_equal(err, 0);
    assert_false(m.is_failed);
    sim_disk_capacity_set(disk, UINT64_MAX);
    mf_wait_ms(&m, 3000);
    assert_int_equal(mf_put(&m, "again", "1"), 0);
    assert_false(core_disk_is_full(driver_core(m.driver)));
    verify_member();
}

static void read_only_member_rejects_mutations(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_put(&m, "a", "1"), 0);
    mf_stop(&m);
    m.config.is_read_only = true;
    start();
    struct mvcc_hash_value hash;
    struct buf body = BUF_INIT;
    int64_t rev = core_rev(driver_core(m.driver));
    assert_int_equal(mf_put(&m, "a", "2"), ERR_RPC_READ_ONLY);
    assert_int_equal(mf_delete(&m, "a"), ERR_RPC_READ_ONLY);
    assert_int_equal(mf_compact(&m, 1, false), ERR_RPC_READ_ONLY);
    assert_int_equal(mf_lease_grant(&m, 7, 100), ERR_RPC_READ_ONLY);
    assert_int_equal(mf_alarm(&m, 1, 5, 1), ERR_RPC_READ_ONLY);
    assert_int_equal(mf_defrag(&m), ERR_RPC_READ_ONLY);
    assert_int_equal(mf_propose(&m, WIRE_INTERNAL_AUTH_ENABLE, SLICE_NULL, NULL),
                     ERR_RPC_READ_ONLY);
    /* `endpoint health` lists the alarms, which etcd does through the Raft log. */
    wire_append_u64(&body, 2, 5);
    assert_int_equal(mf_propose(&m, WIRE_INTERNAL_ALARM, buf_slice(&body), NULL), 0);
    assert_int_equal(mf_propose(&m, WIRE_INTERNAL_AUTH_USER_LIST, SLICE_NULL, NULL), 0);
    assert_int_equal(mf_hash_kv(&m, 0, &hash), 0);
    expect_get("a", 0, "1");
    assert_int_equal(core_rev(driver_core(m.driver)), rev);
    buf_deinit(&body);
}

static void leases_survive_a_restart(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_lease_grant(&m, 7, 100), 0);
    assert_int_equal(mf_put_lease(&m, "l", "1", 7), 0);
    assert_int_equal(mf_put_lease(&m, "l", "1", 8), ERR_RPC_LEASE_NOT_FOUND);
    assert_int_equal(mf_stop(&m), 0);
    start();
    assert_true(lessor_has(core_lessor(driver_core(m.driver)), 7));
    mf_wait_ms(&m, 99000); /* the restart reset the TTL */
    expect_get("l", 0, "1");
    assert_int_equal(mf_put_lease(&m, "n", "1", 7), 0);
    mf_wait_ms(&m, 5000); /* plus two election timeouts */
    expect_get("l", 0, NULL);
    assert_int_equal(mf_put_lease(&m, "n", "1", 7), ERR_RPC_LEASE_NOT_FOUND);
}

static void hash_is_stable_across_a_restart(void **state)
{
    (void)state;
    struct mvcc_hash_value before, after;
    start();
    put_many(20, "v");
    assert_int_equal(mf_hash_kv(&m, 0, &before), 0);
    mf_die(&m);
    start();
    assert_int_equal(mf_hash_kv(&m, before.rev, &after), 0);
    assert_int_equal(before.hash, after.hash);
    assert_int_equal(mf_hash_kv(&m, 9999, &after), ERR_RPC_FUTURE_REV);
}

/* ---- startup and its errors ---- */

static void expect_start_error(const char *text)
{
    assert_int_not_equal(mf_start(&m), 0);
    if (strstr(m.text, text) == NULL) {
        fail_msg("\"%s\" is not in: %s", text, m.text);
    }
}

static void change_db(unsigned bucket, const char *key, const char *value, size_t len)
{
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct bolt_options o = {.disk = sim_disk_env(disk), .path = "d/member/snap/db"};
    assert_int_equal(bolt_db_open(&o, &db), 0);
    assert_int_equal(bolt_tx_begin(db, true, &tx), 0);
    assert_int_equal(schema_tx_put(tx, bucket, slice_cstr(key), slice_make(value, len)), 0);
    assert_int_equal(bolt_tx_commit(tx), 0);
    bolt_db_close(db);
}

/* A write that arrives during startup waits for the election instead of failing. */
static void proposals_wait_for_a_leader(void **state)
{
    (void)state;
    assert_int_equal(mf_open(&m), 0);
    struct core_status st;
    core_status(driver_core(m.driver), &st);
    assert_int_equal(st.leader, 0);
    assert_int_equal(mf_put(&m, "early", "1"), 0);
    mf_die(&m);
    assert_int_equal(mf_open(&m), 0);
    assert_int_equal(mf_put(&m, "early", "2"), 0);
    expect_get("early", 0, "2");
    verify_member();
}

/* etcd writes it at the first start, and the databases of a mixed cluster must be equal. */
static void new_database_has_an_auth_revision(void **state)
{
    (void)state;
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct auth_store *auth = auth_store_create(NULL, NULL);
    const char *bucket;
    start();
    assert_int_equal(mf_stop(&m), 0);
    struct bolt_options o = {
        .disk = sim_disk_env(disk), .path = "d/member/snap/db", .read_only = true};
    assert_int_equal(bolt_db_open(&o, &db), 0);
    assert_int_equal(bolt_tx_begin(db, false, &tx), 0);
    assert_int_equal(auth_store_load(auth, tx, &bucket), 0);
    assert_int_equal(auth_revision(auth), SCHEMA_AUTH_REVISION_FIRST);
    auth_store_destroy(auth);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
}

static void database_with_auth_enabled_opens(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_stop(&m), 0);
    change_db(SCHEMA_AUTH, SCHEMA_AUTH_ENABLED_KEY, "\x01", 1);
    start();
    assert_true(auth_is_enabled(core_auth(driver_core(m.driver))));
    assert_int_equal(mf_put(&m, "a", "1"), ERR_RPC_USER_EMPTY); /* anonymous */
    verify_member();
}

static void corrupt_users_fail_the_start(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_stop(&m), 0);
    change_db(SCHEMA_AUTH_USERS, "u", "\x0a\x05u", 3);
    expect_start_error("authUsers");
}

/* Without a quorum the member opens, waits, and then serves the requests that need none. */
static void lone_voter_waits_for_quorum(void **state)
{
    (void)state;
    start();
    assert_int_equal(mf_put(&m, "a", "1"), 0);
    uint64_t other;
    assert_int_equal(mf_member_add(&m, "http://x:1", &other), 0);
    mf_die(&m);
    assert_int_equal(mf_open(&m), 0);
    mf_wait_ms(&m, 1000);
    assert_false(m.is_ready || m.is_failed); /* still waiting for the others */
    mf_wait_ms(&m, 9000);
    assert_true(m.is_ready && !m.is_failed);
    struct core_status st;
    core_status(driver_core(m.driver), &st);
    assert_int_equal(st.leader, 0);
    assert_int_equal(mf_put(&m, "a", "2"), ERR_RPC_CONTEXT_DEADLINE);
    struct buf out = BUF_INIT;
    assert_int_equal(mf_get(&m, "a", 0, &out), ERR_RPC_TIMEOUT);
    buf_deinit(&out);
    mf_die(&m);
    /* The other members are permanently lost. */
    m.config.force_new_cluster = true;
    start();
    expect_get("a", 0, "1");
    assert_int_equal(core_members(driver_core(m.driver))->count, 1);
    assert_true(membership_is_removed(core_members(driver_core(m.driver)), other));
    assert_int_equal(mf_put(&m, "a", "2"), 0);
    verify_member();
}

static void wrong_initial_cluster_fails_the_start(void **state)
{
    (void)state;
    m.config.initial_cluster = "zz=http://127.0.0.1:2380";
    expect_start_error("couldn't find local name \"m1\" in the initial cluster configuration");
    m.config.is_existing_cluster = true;
    m.config.initial_cluster = "m1=http://127.0.0.1:2380";
    expect_start_error("cannot join without the member list of the existing cluster");
}

static void corrupt_database_fails_the_start(void **state)
{
    (void)state;
    start();
    put_many(50, "v");
    assert_int_equal(mf_stop(&m), 0);
    for (uint64_t byte = 0; byte < 3; byte++) {
        assert_int_equal(sim_disk_flip_bit(disk, "d/member/snap/db", (16 + byte) * 8), 0);
        assert_int_equal(sim_disk_flip_bit(disk, "d/member/snap/db", (4096 + 16 + byte) * 8), 0);
    }
    expect_start_error("cannot open the database");
}

static void corrupt_wal_fails_the_start(void **state)
{
    (void)state;
    start();
    put_many(50, "v");
    assert_int_equal(mf_stop(&m), 0);
    assert_int_equal(
        sim_disk_flip_bit(disk, "d/member/wal/0000000000000000-0000000000000000.wal", 300 * 8), 0);
    expect_start_error("cannot read the WAL");
}

static void missing_wal_fails_the_start(void **state)
{
    (void)state;
    start();
    put_many(3, "v");
    assert_int_equal(mf_stop(&m), 0);
    assert_int_equal(env_remove_all(sim_disk_env(disk), "d/member/wal"), 0);
    expect_start_error("there is no WAL");
}

static void data_directory_is_locked(void **state)
{
    (void)state;
    start();
    struct member_fixture second;
    member_fixture_init(&second, sim_disk_env(disk));
    assert_int_equal(mf_start(&second), ERR_LOCKED);
    assert_non_null(strstr(second.text, "in use"));
    member_fixture_deinit(&second);
    assert_int_equal(mf_put(&m, "a", "1"), 0);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(new_member_becomes_leader),
        TEST(reads_respect_revisions_and_compaction),
        TEST(restart_replays_the_wal),
        TEST(compaction_resumes_after_a_restart),
        TEST(occasional_reads_do_not_slow_a_compaction),
        TEST(a_followers_readers_slow_a_compaction),
        TEST(a_small_batch_limit_applies_without_clients),
        TEST(latency_stages_cover_each_write),
        TEST(uncached_values_are_read),
        TEST(restart_uses_the_raft_snapshot),
        TEST(nospace_alarm_blocks_writes_until_disarmed),
        TEST(alarms_survive_a_restart),
        TEST(oversized_request_is_rejected),
        TEST(write_times_out_on_a_disk_stall),
        TEST(cancel_and_stop_complete_every_request),
        TEST(failed_wal_sync_is_fatal),
        TEST(failed_database_sync_is_fatal),
        TEST(full_disk_blocks_writes_until_space_is_freed),
        TEST(read_only_member_rejects_mutations),
        TEST(leases_survive_a_restart),
        TEST(hash_is_stable_across_a_restart),
        TEST(proposals_wait_for_a_leader),
        TEST(new_database_has_an_auth_revision),
        TEST(database_with_auth_enabled_opens),
        TEST(corrupt_users_fail_the_start),
        TEST(lone_voter_waits_for_quorum),
        TEST(wrong_initial_cluster_fails_the_start),
        TEST(corrupt_database_fails_the_start),
        TEST(corrupt_wal_fails_the_start),
        TEST(missing_wal_fails_the_start),
        TEST(data_directory_is_locked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
