/* SPDX-License-Identifier: Apache-2.0
 *
 * Cluster tests of data integrity: page repair with lagging or compacted peers, the divergence
 * check, leaders with corrupt files, and the compaction hash.
 */
#include "cluster.h"

#include "apply/apply.h"
#include "core/components.h"
#include "integrity/divergence_check.h"
#include "base/log.h"
#include "core/conditions.h"
#include "mvcc/hash.h"

#define WAL_DIR "d/member/wal"

enum { KEYS = 200, VALUE_BYTES = 1000, TARGET = 50, MINUTE_MS = 60000, SAMPLE_BYTES = 32 };

static void fill(struct cluster *c, unsigned first, unsigned count, size_t len)
{
    for (unsigned key = first; key < first + count; key++) {
        cluster_write(c, key, len);
    }
}

static struct cluster *filled(struct cluster *c)
{
    cluster_start(c);
    fill(c, 0, KEYS, VALUE_BYTES);
    cluster_settle(c);
    return c;
}

static void zero(uint8_t *bytes)
{
    memset(bytes, 0, SAMPLE_BYTES);
}

static void forge_elsewhere(uint8_t *bytes)
{
    forge_keeping_crc(bytes + 8);
}

/* Changes the key's current value wherever the file holds it. */
static void change_value(struct cluster *c, struct test_node *n, const char *path, unsigned key,
                         void (*change)(uint8_t *bytes))
{
    struct buf file = BUF_INIT, value = BUF_INIT;
    unsigned count = 0;
    node_file_read(n, path, &file);
    cluster_value(cluster_written(c, key, c->rev), &value);
    for (uint8_t *at; (at = memmem(file.data, file.len, value.data, SAMPLE_BYTES)) != NULL;
         count++) {
        change(at);
        node_file_write(n, path, (uint64_t)(at - file.data), slice_make(at, SAMPLE_BYTES));
    }
    assert_true(count > 0);
    buf_deinit(&file);
    buf_deinit(&value);
    if (n->member != NULL) {
        node_evict(n);
    }
}

static int keep_last_segment(void *arg, const char *name)
{
    struct buf *last = arg;
    if (strstr(name, ".wal") != NULL && strcmp(name, buf_cstr(last)) > 0) {
        buf_clear(last);
        buf_append_cstr(last, name);
    }
    return 0;
}

static void corrupt_wal(struct cluster *c, struct test_node *n)
{
    struct env_disk *disk = n->config.env->disk;
    struct buf name = BUF_INIT;
    assert_int_equal(disk->ops->list(disk, WAL_DIR, keep_last_segment, &name), 0);
    char *path = env_path_join(WAL_DIR, buf_cstr(&name));
    change_value(c, n, path, TARGET, zero);
    mem_free(path);
    buf_deinit(&name);
}

static struct bolt_corruption corruption_of(const struct test_node *n)
{
    return backend_corruption(core_backend(node_core(n)));
}

static const struct divergence_check *compare_of(const struct test_node *n)
{
    return node_parts(n->member)->divergence;
}

static void expect_all_keys(struct cluster *c, struct test_node *n)
{
    cluster_settle(c);
    for (unsigned key = 0; key < KEYS; key++) {
        assert_true(test_node_read(c, n, key));
    }
}

static void expect_no_divergence(struct cluster *c)
{
    sim_advance_ms(c->sim, 2 * MINUTE_MS);
    for (const struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        assert_true(compare_of(n)->passes > 0);
        assert_false(compare_of(n)->is_disputed || core_is_diverged(node_core(n)));
    }
}

struct log_count {
    const char *text; /* part of the message, or of a field */
    unsigned lines;
};

static void count_lines(void *arg, const struct log_line *line)
{
    struct log_count *count = arg;
    bool has_text = strstr(line->msg, count->text) != NULL;
    for (size_t i = 0; i < line->count; i++) {
        const struct log_field *f = &line->fields[i];
        has_text |= strcmp(f->key, "error") == 0 && f->kind == LOG_KIND_STR &&
                    strstr(f->ptr, count->text) != NULL;
    }
    count->lines += has_text;
}

static unsigned lines_during(struct cluster *c, uint64_t ms, const char *text)
{
    struct log_count count = {.text = text};
    log_sink_set(count_lines, &count);
    sim_advance_ms(c->sim, ms);
    log_sink_set(NULL, NULL);
    return count.lines;
}

/* ---- page repair ---- */

static void peers_that_have_compacted_do_not_repair_a_page(void **state)
{
    (void)state;
    struct cluster *c = filled(cluster_create(3, 1));
    struct test_node *n = cluster_follower(c, 0);
    sim_host_pause(n->host, true);
    change_value(c, n, CLUSTER_DB, TARGET, zero);
    cluster_swap(c, TARGET, VALUE_BYTES);
    cluster_compact(c);
    sim_advance_ms(c->sim, 2000);
    sim_host_pause(n->host, false);
    sim_advance_ms(c->sim, 20000);
    assert_int_equal(corruption_of(n).missing, 1);
    /* it applied neither branch of the txn */
    assert_int_equal(core_rev(node_core(n)), c->rev - 1);
    test_node_stop(c, n);
    test_node_start(c, n);
    assert_int_equal(n->resyncs, 1);
    expect_all_keys(c, n);
    expect_no_divergence(c);
    cluster_destroy(c);
}

static void lagging_peers_do_not_repair_a_page(void **state)
{
    (void)state;
    struct cluster *c = cluster_create(5, 1);
    cluster_start(c);
    cluster_move_leader(c, &c->nodes[0]);
    for (size_t i = 1; i <= 2; i++) {
        sim_worker_hold(sim_host_env(c->nodes[i].host), ENV_THREAD_WAL, true);
    }
    fill(c, 0, KEYS, VALUE_BYTES);
    sim_advance_ms(c->sim, 1000);
    struct test_node *n = &c->nodes[4];
    change_value(c, n, CLUSTER_DB, TARGET, zero);
    sim_net_cut(c->sim, "m5", "m1", true);
    sim_net_cut(c->sim, "m5", "m4", true);
    assert_false(test_node_read(c, n, TARGET));
    sim_advance_ms(c->sim, 20000);
    assert_int_equal(corruption_of(n).missing, 1);
    sim_net_cut(c->sim, "m5", "m1", false);
    sim_net_cut(c->sim, "m5", "m4", false);
    for (size_t i = 1; i <= 2; i++) {
        sim_worker_hold(sim_host_env(c->nodes[i].host), ENV_THREAD_WAL, false);
    }
    sim_advance_ms(c->sim, 30000);
    expect_all_keys(c, n);
    expect_no_divergence(c);
    cluster_destroy(c);
}

/* ---- the divergence check ---- */

static bool is_diverged(void *arg)
{
    return core_is_diverged(node_core(arg));
}

static void only_the_contradicted_member_stops_until_its_database_is_replaced(void **state)
{
    (void)state;
    struct cluster *c = filled(cluster_create(3, 1));
    struct test_node *n = cluster_leader(c);
    fill(c, KEYS, 3, 700000); /* the difference lies in a later chunk, below a compaction */
    cluster_write(c, TARGET, VALUE_BYTES);
    cluster_write(c, 0, 0);
    cluster_compact(c);
    expect_no_divergence(c);
    change_value(c, n, CLUSTER_DB, TARGET, forge_keeping_crc);
    assert_true(sim_run_until(c->sim, is_diverged, n, 2 * MINUTE_MS));
    sim_advance_ms(c->sim, 2 * MINUTE_MS);
    assert_ptr_not_equal(cluster_leader(c), n);
    for (const struct test_node *other = c->nodes; other < c->nodes + c->count; other++) {
        assert_true(core_is_diverged(node_core(other)) == (other == n));
        assert_false(compare_of(other)->is_disputed);
        assert_false(apply_has_alarm(core_apply(node_core(other)), SCHEMA_ALARM_CORRUPT));
    }
    assert_int_equal(driver_serve_resync(node_parts(n->member)->driver,
                                         core_member_id(node_core(cluster_leader(c))), 0),
                     ERR_RPC_DAMAGED);
    cluster_write(c, 1, VALUE_BYTES);
    test_node_stop(c, n);
    assert_int_equal(test_node_open(n), 0); /* without a resync */
    assert_true(is_diverged(n));
    test_node_stop(c, n);
    test_node_start(c, n);
    expect_all_keys(c, n);
    expect_no_divergence(c);
    cluster_destroy(c);
}

static void no_member_stops_without_a_majority(void **state)
{
    (void)state;
    struct cluster *c = filled(cluster_create(3, 1));
    struct test_node *a = cluster_follower(c, 0), *b = cluster_follower(c, 1),
                     *leader = cluster_leader(c);
    test_node_stop(c, b);
    change_value(c, a, CLUSTER_DB, TARGET, forge_keeping_crc);
    sim_advance_ms(c->sim, 2 * MINUTE_MS);
    assert_true(compare_of(a)->is_disputed && compare_of(leader)->is_disputed);
    change_value(c, b, CLUSTER_DB, TARGET, forge_elsewhere); /* now all three differ */
    test_node_start(c, b);
    sim_advance_ms(c->sim, 2 * MINUTE_MS);
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        assert_true(compare_of(n)->is_disputed && !is_diverged(n));
    }
    cluster_destroy(c);
}

static void a_repair_starts_a_pass_at_a_bounded_rate(void **state)
{
    (void)state;
    enum { MIB = 8 };
    struct cluster *c = cluster_create(3, 1);
    struct test_node *n = &c->nodes[0];
    n->config.divergence_pause_ms = 60 * MINUTE_MS;
    filled(c);
    fill(c, KEYS, MIB, 1 << 20);
    cluster_settle(c);
    change_value(c, n, CLUSTER_DB, TARGET, zero);
    assert_false(test_node_read(c, n, TARGET));
    for (int i = 0; i < 1000 && corruption_of(n).missing > 0; i++) {
        sim_advance_ms(c->sim, 10);
    }
    sim_advance_ms(c->sim, (MIB - 1) * DIVERGENCE_CHECK_CHUNK_MS);
    assert_int_equal(compare_of(n)->passes, 0);
    sim_advance_ms(c->sim, 2000);
    assert_int_equal(compare_of(n)->passes, 1);
    cluster_destroy(c);
}

/* ---- a follower that needs a snapshot or old entries ---- */

/* Returns a stopped follower that the leader's log in memory no longer reaches. */
static struct test_node *lagging_follower(struct cluster *c, uint64_t snapshot_count)
{
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        n->config.allows_insecure_extensions = false; /* no page repair */
        n->config.driver.snapshot_count = snapshot_count;
        n->config.driver.snapshot_catchup = 1;
        n->config.driver.log_bytes_max = 4096;
    }
    cluster_start(c);
    struct test_node *lagging = cluster_follower(c, 0);
    test_node_stop(c, lagging);
    fill(c, 0, KEYS, VALUE_BYTES);
    cluster_settle(c);
    return lagging;
}

static void a_leader_with_an_unread_corrupt_page_transfers_leadership(void **state)
{
    (void)state;
    struct cluster *c = cluster_create(3, 1);
    struct test_node *lagging = lagging_follower(c, 20), *leader = cluster_leader(c);
    change_value(c, leader, CLUSTER_DB, TARGET, zero);
    test_node_start(c, lagging);
    assert_in_range(lines_during(c, 20000, "sending database snapshot"), 2, 8);
    assert_int_equal(corruption_of(leader).missing, 1);
    assert_ptr_not_equal(cluster_leader(c), leader);
    assert_int_equal(core_rev(node_core(lagging)), c->rev);
    expect_all_keys(c, lagging);
    cluster_destroy(c);
}

static void a_rejected_snapshot_is_logged_with_its_reason_and_backs_off(void **state)
{
    (void)state;
    struct cluster *c = cluster_create(3, 1);
    struct test_node *lagging = lagging_follower(c, 20);
    test_node_start(c, lagging);
    sim_disk_fail_match(sim_host_disk(lagging->host), SIM_OP_BIT(SIM_OP_WRITE), "*/snap/tmp*", 1,
                        true, ERR_NO_SPACE);
    assert_in_range(lines_during(c, 20000, "failed to save KV snapshot"), 3, 8);
    sim_disk_faults_clear(sim_host_disk(lagging->host));
    expect_all_keys(c, lagging);
    cluster_destroy(c);
}

static void a_leader_with_a_corrupt_wal_transfers_leadership(void **state)
{
    (void)state;
    struct cluster *c = cluster_create(3, 1);
    struct test_node *lagging = lagging_follower(c, 0), *leader = cluster_leader(c);
    corrupt_wal(c, leader);
    test_node_start(c, lagging);
    assert_in_range(lines_during(c, 20000, "failed to read old entries"), 1, 4);
    assert_true(core_is_wal_corrupt(node_core(leader)));
    assert_ptr_not_equal(cluster_leader(c), leader);
    expect_all_keys(c, lagging);
    cluster_destroy(c);
}

static bool has_corrupt_wal(void *arg)
{
    return core_is_wal_corrupt(node_core(arg));
}

static void a_transfer_after_a_wal_failure_is_retried(void **state)
{
    (void)state;
    struct cluster *c = cluster_create(3, 1);
    struct test_node *lagging = lagging_follower(c, 0), *leader = cluster_leader(c);
    struct test_node *other = cluster_follower(c, cluster_follower(c, 0) == lagging ? 1 : 0);
    corrupt_wal(c, leader);
    test_node_start(c, lagging);
    assert_true(sim_run_until(c->sim, has_corrupt_wal, leader, CLUSTER_WAIT_MS));
    test_node_stop(c, other); /* the first transferee */
    sim_advance_ms(c->sim, 20000);
    assert_ptr_equal(cluster_leader(c), lagging);
    cluster_destroy(c);
}

/* Leaves `free_bytes` on the member's disk. */
static void fill_disk(struct test_node *n, uint64_t free_bytes)
{
    struct sim_disk *disk = sim_host_disk(n->host);
    sim_disk_capacity_set(disk, sim_disk_used_bytes(disk) + free_bytes);
}

static bool has_full_disk(void *arg)
{
    return core_disk_is_full(node_core(arg));
}

/* In one of the two runs, the paused follower is the first transferee. */
static void a_transfer_after_the_disk_fills_is_retried(void **state)
{
    (void)state;
    for (size_t nth = 0; nth < 2; nth++) {
        struct cluster *c = filled(cluster_create(3, 1));
        struct test_node *leader = cluster_leader(c);
        struct test_node *paused = cluster_follower(c, nth), *other = cluster_follower(c, 1 - nth);
        fill_disk(leader, CLUSTER_PAGE);
        assert_true(sim_run_until(c->sim, has_full_disk, leader, CLUSTER_WAIT_MS));
        sim_host_pause(paused->host, true);
        sim_advance_ms(c->sim, 20000);
        assert_ptr_equal(cluster_leader(c), other);
        sim_host_pause(paused->host, false);
        cluster_destroy(c);
    }
}

static void leadership_settles_when_all_disks_are_full(void **state)
{
    (void)state;
    struct cluster *c = filled(cluster_create(3, 1));
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        fill_disk(n, CLUSTER_PAGE);
    }
    assert_in_range(lines_during(c, MINUTE_MS, "the disk of this leader is full"), 1, 3);
    assert_int_equal(lines_during(c, MINUTE_MS, "the disk of this leader is full"), 0);
    cluster_destroy(c);
}

static void a_follower_catches_up_when_every_wal_is_corrupt(void **state)
{
    (void)state;
    struct cluster *c = cluster_create(3, 1);
    struct test_node *lagging = lagging_follower(c, 0);
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        if (n != lagging) {
            corrupt_wal(c, n);
        }
    }
    test_node_start(c, lagging);
    assert_in_range(lines_during(c, MINUTE_MS, "transferring leadership"), 1, 4);
    expect_all_keys(c, lagging);
    cluster_destroy(c);
}

static void leadership_transfers_back_off_when_all_members_are_corrupt(void **state)
{
    (void)state;
    struct cluster *c = cluster_create(3, 1);
    filled(c);
    for (struct test_node *n = c->nodes; n < c->nodes + c->count; n++) {
        change_value(c, n, CLUSTER_DB, TARGET, zero);
        assert_false(test_node_read(c, n, TARGET));
    }
    sim_advance_ms(c->sim, 2 * MINUTE_MS);
    assert_in_range(lines_during(c, MINUTE_MS, "transferring leadership"), 0, 3);
    cluster_write(c, KEYS, VALUE_BYTES);
    cluster_destroy(c);
}

/* ---- the hash of a compaction ---- */

/* Starts a compaction of 12 MiB. The first member may use 1 MiB/s. */
static struct cluster *compacting(void)
{
    struct cluster *c = cluster_create(3, 1);
    c->nodes[0].config.driver.background_io_bytes = 1 << 20;
    filled(c);
    fill(c, KEYS, 60, 100 << 10);
    fill(c, KEYS, 6, 1 << 20);
    cluster_settle(c);
    cluster_compact(c);
    return c;
}

static bool is_hashing(const struct test_node *n)
{
    return mvcc_compact_state(core_store(node_core(n))) == MVCC_COMPACT_HASH;
}

static void the_hash_of_a_compaction_is_rate_limited(void **state)
{
    (void)state;
    struct cluster *c = compacting();
    struct test_node *n = &c->nodes[0];
    struct mvcc_hash_value want, cached[MVCC_HASHES_MAX];
    struct backend_view *view = backend_view_acquire(core_backend(node_core(n)));
    int64_t newest;
    assert_int_equal(mvcc_hash_file(backend_view_tx(view), c->rev, -1, &want, &newest), 0);
    backend_view_release(view);
    for (unsigned second = 0; second < 14; second++) {
        cluster_write(c, second, 1 << 20); /* newer records must not prolong the scan */
        assert_true(is_hashing(n) || second > 8);
        sim_advance_ms(c->sim, 1000);
    }
    for (n = c->nodes; n < c->nodes + c->count; n++) {
        assert_int_equal(mvcc_hash_list_cached(core_store(node_core(n)), cached), 1);
        assert_int_equal(cached[0].hash, want.hash);
    }
    cluster_destroy(c);
}

static void a_stop_does_not_wait_for_the_hash_of_a_compaction(void **state)
{
    (void)state;
    struct cluster *c = compacting();
    struct test_node *n = &c->nodes[0];
    sim_advance_ms(c->sim, 2000);
    assert_true(is_hashing(n));
    uint64_t before_ms = env_mono_ms(n->config.env);
    test_node_stop(c, n);
    assert_true(env_mono_ms(n->config.env) - before_ms < 3000); /* simulated time */
    test_node_start(c, n);
    expect_all_keys(c, n);
    cluster_destroy(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(peers_that_have_compacted_do_not_repair_a_page),
        cmocka_unit_test(lagging_peers_do_not_repair_a_page),
        cmocka_unit_test(only_the_contradicted_member_stops_until_its_database_is_replaced),
        cmocka_unit_test(no_member_stops_without_a_majority),
        cmocka_unit_test(a_repair_starts_a_pass_at_a_bounded_rate),
        cmocka_unit_test(a_leader_with_an_unread_corrupt_page_transfers_leadership),
        cmocka_unit_test(a_rejected_snapshot_is_logged_with_its_reason_and_backs_off),
        cmocka_unit_test(a_leader_with_a_corrupt_wal_transfers_leadership),
        cmocka_unit_test(a_transfer_after_a_wal_failure_is_retried),
        cmocka_unit_test(a_transfer_after_the_disk_fills_is_retried),
        cmocka_unit_test(leadership_settles_when_all_disks_are_full),
        cmocka_unit_test(a_follower_catches_up_when_every_wal_is_corrupt),
        cmocka_unit_test(leadership_transfers_back_off_when_all_members_are_corrupt),
        cmocka_unit_test(the_hash_of_a_compaction_is_rate_limited),
        cmocka_unit_test(a_stop_does_not_wait_for_the_hash_of_a_compaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
