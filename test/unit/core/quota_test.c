/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the database quota: which writes are rejected near it, which alarms clear automatically,
 * and raising it. Also covers a disk that has space for the WAL but not for the
 * database.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "single_member_fixture.h"

enum { QUOTA = 1 << 20, VALUE = 4000 };

static char value[VALUE + 1];

static void start_small(void)
{
    memset(value, 'x', VALUE);
    m.config.quota_bytes = QUOTA;
    m.config.batch_interval_ms = 10;
    start();
}

static struct core *core(void)
{
    return driver_core(m.driver);
}

static size_t alarms(void)
{
    return apply_alarm_count(core_apply(core()));
}

static void key_name(char key[16], int i)
{
    (void)snprintf(key, 16, "k%04d", i);
}

/* Puts new keys until one is rejected. Returns the number of keys. */
static int fill(void)
{
    char key[16];
    for (int i = 0; i < 2 * QUOTA / VALUE; i++) {
        key_name(key, i);
        int err = mf_put(&m, key, value);
        if (err != 0) {
            assert_int_equal(err, ERR_RPC_NO_SPACE);
            return i;
        }
    }
    fail_msg("no put was rejected");
    return 0;
}

/* Fills the reserve with puts of compact_rev_key, the only key that may use all of it. */
static void fill_to_alarm(void)
{
    int err = 0;
    for (int i = 0; err == 0 && i < QUOTA / 64; i++) {
        err = mf_put(&m, "compact_rev_key", "a number");
    }
    assert_int_equal(err, ERR_RPC_NO_SPACE);
    assert_int_equal(alarms(), 1);
}

static void compact_all(void)
{
    assert_int_equal(mf_compact(&m, core_rev(core()), true), 0);
}

static void new_keys_are_rejected_first(void **state)
{
    (void)state;
    start_small();
    int count = fill();
    /* a reserve remains for the writes below */
    assert_in_range(core_used_bytes(core()), QUOTA, QUOTA + QUOTA / 32);
    assert_true(core_is_at_quota(core()));
    assert_int_equal(alarms(), 0);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(mf_put(&m, "k0001", value + VALUE - 300), 0);
    }
    assert_int_equal(mf_put(&m, "compact_rev_key", "123"), 0);
    assert_int_equal(mf_lease_grant(&m, 7, 100), 0);
    assert_int_equal(mf_delete(&m, "k0002"), 0);
    assert_int_equal(mf_put(&m, "k0002", "x"), ERR_RPC_NO_SPACE); /* a new key again */
    assert_int_equal(alarms(), 0);
    for (int i = 0; i < count / 2; i++) {
        char key[16];
        key_name(key, i);
        assert_int_equal(mf_delete(&m, key), 0);
    }
    compact_all();
    assert_int_equal(mf_put(&m, "new", value), 0);
    verify_member();
}

/* Each update adds a version until the next compaction. Large updates leave space for small ones,
 * and small ones leave space for the write that starts a compaction. An alarm would block that
 * write forever. */
static void updates_leave_space_for_compaction(void **state)
{
    (void)state;
    start_small();
    (void)fill();
    int small = 0, large = 0;
    while (mf_put(&m, "k0000", value) == 0 && large < QUOTA / VALUE) {
        large++;
    }
    while (mf_put(&m, "k0001", "heartbeat") == 0 && small < QUOTA) {
        small++;
    }
    assert_true(large < QUOTA / 64 / VALUE);
    assert_in_range(small, 100, QUOTA / 16 / 10);
    assert_int_equal(alarms(), 0);
    assert_int_equal(mf_put(&m, "compact_rev_key", "123"), 0);
    compact_all();
    mf_wait_ms(&m, 100);
    assert_int_equal(mf_put(&m, "k0001", "heartbeat"), 0);
    assert_int_equal(alarms(), 0);
    verify_member();
}

static void automatic_alarm_clears_when_space_is_freed(void **state)
{
    (void)state;
    start_small();
    (void)fill();
    fill_to_alarm();
    assert_int_equal(mf_put(&m, "k0001", "x"), ERR_RPC_NO_SPACE);
    mf_wait_ms(&m, 15000);
    assert_int_equal(alarms(), 1); /* no space yet */
    mf_die(&m);
    start(); /* remembers that the alarm is automatic */
    assert_int_equal(alarms(), 1);
    for (int i = 0; i < 80; i++) {
        char key[16];
        key_name(key, i);
        assert_int_equal(mf_delete(&m, key), 0);
    }
    compact_all();
    mf_wait_ms(&m, 5000);
    assert_int_equal(alarms(), 1); /* delayed to avoid flapping */
    mf_wait_ms(&m, 10000);
    assert_int_equal(alarms(), 0);
    assert_int_equal(mf_put(&m, "new", value), 0);
}

static void manual_alarm_is_not_cleared(void **state)
{
    (void)state;
    start_small();
    assert_int_equal(mf_alarm(&m, 1, core_member_id(core()), SCHEMA_ALARM_NOSPACE), 0);
    assert_int_equal(mf_alarm(&m, 1, 77, SCHEMA_ALARM_NOSPACE), 0);
    mf_wait_ms(&m, 30000);
    assert_int_equal(alarms(), 2);
    assert_int_equal(mf_put(&m, "a", "b"), ERR_RPC_NO_SPACE);
}

/* etcd's own tests use a quota of a few pages and expect the alarm. */
static void write_above_the_reserve_raises_the_alarm(void **state)
{
    (void)state;
    start_small();
    assert_int_equal(mf_stop(&m), 0);
    m.config.quota_bytes = 13 * 4096;
    start();
    (void)fill();
    assert_int_equal(alarms(), 1);
    mf_wait_ms(&m, 30000);
    assert_int_equal(alarms(), 1);
}

static void raised_quota_clears_the_alarm(void **state)
{
    (void)state;
    start_small();
    (void)fill();
    fill_to_alarm();
    assert_int_equal(mf_stop(&m), 0);
    m.config.quota_bytes = 2 * QUOTA;
    start();
    mf_wait_ms(&m, 12000);
    assert_int_equal(alarms(), 0);
    assert_int_equal(mf_put(&m, "new", value), 0);
}

/* ---- the warning ---- */

static void on_log(void *arg, const struct log_line *line)
{
    struct buf *out = arg;
    for (size_t i = 0;
         strstr(line->msg, "approaching its storage quota") != NULL && i < line->count; i++) {
        const struct log_field *f = &line->fields[i];
        if (strcmp(f->key, "time-to-quota") == 0) {
            buf_printf(out, "%s; ", (const char *)f->ptr);
        } else if (strcmp(f->key, "largest-prefixes") == 0) {
            buf_append(out, f->ptr, (size_t)f->num);
            buf_append_byte(out, '\n');
        }
    }
}

static void warning_precedes_a_full_quota(void **state)
{
    (void)state;
    struct buf logged = BUF_INIT;
    start_small();
    mf_wait_ms(&m, 1000);
    char key[40];
    for (int i = 0; i < QUOTA / 5 * 4 / VALUE; i++) {
        mf_wait_ms(&m, 10000);
        (void)snprintf(key, sizeof(key), "/registry/%s/ns/%d", i % 4 == 0 ? "pods" : "events", i);
        assert_int_equal(mf_put(&m, key, value), 0);
        log_sink_set(on_log, &logged);
    }
    mf_wait_ms(&m, 1000);
    log_sink_set(NULL, NULL);
    const char *text = buf_cstr(&logged);
    assert_non_null(strstr(text, "about 0 h; /registry/events/ "));
    assert_non_null(strstr(text, ", /registry/pods/ "));
    assert_ptr_equal(strchr(text, '\n'), text + logged.len - 1); /* at most one per hour */
    buf_deinit(&logged);
}

/* ---- the disk ---- */

/* Fills the disk. The WAL segment is preallocated, so only the database runs out of space. */
static void fill_disk(void)
{
    m.config.wal_segment_bytes = 1 << 20;
    m.config.batch_interval_ms = 10;
    memset(value, 'x', VALUE);
    start();
    assert_int_equal(mf_put(&m, "a", "1"), 0);
    mf_wait_ms(&m, 2000); /* the next segment is preallocated too */
    sim_disk_capacity_set(disk, sim_disk_used_bytes(disk) + VALUE);
    int err = 0;
    for (int i = 0; i < 100 && err == 0; i++) {
        err = mf_put(&m, "fill", value);
        mf_wait_ms(&m, 50);
    }
    assert_int_equal(err, ERR_RPC_DISK_FULL);
    assert_false(m.is_failed);
    assert_true(core_disk_is_full(core()));
}

static void commit_waits_for_disk_space(void **state)
{
    (void)state;
    fill_disk();
    expect_get("a", 0, "1");
    assert_int_equal(mf_delete(&m, "a"), 0); /* the WAL has space */
    mf_wait_ms(&m, 40000);
    assert_int_equal(core_disk_stall_ms(core()), 0); /* a full disk is not a stall */
    sim_disk_capacity_set(disk, UINT64_MAX);
    mf_wait_ms(&m, 3000);
    assert_false(core_disk_is_full(core()));
    assert_int_equal(mf_put(&m, "b", "2"), 0);
    verify_member();
    assert_int_equal(mf_stop(&m), 0);
    start();
    expect_get("a", 0, NULL);
    expect_get("fill", 0, value);
}

static void member_with_a_full_disk_can_stop(void **state)
{
    (void)state;
    fill_disk();
    assert_int_equal(mf_stop(&m), ERR_CLOSED); /* the last batch is only in the WAL */
    sim_disk_capacity_set(disk, UINT64_MAX);
    start();
    expect_get("fill", 0, value);
    mf_die(&m);
    start();
    verify_member();
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(new_keys_are_rejected_first),        TEST(automatic_alarm_clears_when_space_is_freed),
        TEST(manual_alarm_is_not_cleared),        TEST(write_above_the_reserve_raises_the_alarm),
        TEST(raised_quota_clears_the_alarm),      TEST(warning_precedes_a_full_quota),
        TEST(commit_waits_for_disk_space),        TEST(member_with_a_full_disk_can_stop),
        TEST(updates_leave_space_for_compaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
