/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of reading entries and snapshot records from a WAL that the WAL thread has open.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "wal/internal.h"
#include "wal_fixture.h"

static void range_returns_requested_entries(void **state)
{
    (void)state;
    struct wal_fixture f;
    struct prng p;
    prng_init(&p, 3);
    wal_fixture_init(&f);
    wal_fixture_create(&f, 4096);
    for (raft_index i = 1; i <= 291; i += 10) {
        wal_fixture_append(&f, i, 10, 1, 80, i + 5);
    }
    /* The writer keeps the WAL open and locked throughout. */
    for (int i = 0; i < 200; i++) {
        raft_index lo = 1 + prng_below(&p, 300);
        raft_index hi = lo + 1 + prng_below(&p, 301 - lo);
        size_t max = prng_below(&p, 4000);
        struct wal_contents c;
        wal_contents_init(&c);
        assert_int_equal(wal_read_range(&f.opts, lo, hi, max, NULL, &c), 0);
        size_t want = max == 0 ? 1 : (max + 79) / 80;
        want = want < hi - lo ? want : (size_t)(hi - lo);
        assert_int_equal(c.count, want);
        wal_fixture_expect(&c, 0, lo, c.count, 1, 80);
        wal_contents_deinit(&c);
    }
    struct wal_contents c;
    wal_contents_init(&c);
    assert_int_equal(wal_read_range(&f.opts, 301, 302, 100, NULL, &c), ERR_NOT_FOUND);
    assert_int_equal(c.count, 0);
    wal_fixture_deinit(&f);
}

static void cursor_resumes_after_last_entry(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 64 << 10);
    for (raft_index i = 1; i <= 400; i += 10) {
        wal_fixture_append(&f, i, 10, 1, 200, i + 9);
    }
    struct wal_cursor cursor = {.seq = 0};
    struct wal_contents c;
    wal_contents_init(&c);
    raft_index lo = 1;
    while (lo <= 400) {
        size_t before = c.count;
        assert_int_equal(wal_read_range(&f.opts, lo, 401, 2000, &cursor, &c), 0);
        assert_true(c.count > before);
        lo += c.count - before;
        assert_true(cursor.next_index == lo);
    }
    assert_int_equal(c.count, 400);
    wal_fixture_expect(&c, 0, 1, 400, 1, 200);
    wal_contents_deinit(&c);
    wal_fixture_deinit(&f);
}

/* --force-new-cluster overwrites entries within a term, so only their size differs here. */
static void cursor_remembers_the_look_ahead(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 64 << 10);
    wal_fixture_append(&f, 1, 20, 1, 40, 0);
    wal_fixture_append(&f, 15, 10, 1, 50, 0);
    struct wal_cursor cursor = {.seq = 0};
    for (raft_index lo = 1; lo <= 24; lo++) {
        assert_int_equal(wal_read_range(&f.opts, lo, 25, 0, &cursor, &f.contents), 0);
        wal_fixture_expect(&f.contents, lo - 1, lo, 1, 1, lo < 15 ? 40 : 50);
        assert_int_equal(cursor.final_index, lo < 15 ? 14 : 24);
    }
    wal_fixture_deinit(&f);
}

static bool is_tenth(void *arg, const struct raft_entry *e)
{
    (void)arg;
    return e->index % 10 == 0;
}

static void replay_keeps_only_an_outline(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 64 << 10);
    wal_fixture_append(&f, 1, 20, 1, 40, 10);
    wal_fixture_append(&f, 21, 20, 2, 40, 10);
    wal_fixture_append(&f, 15, 10, 3, 40, 14);
    f.opts.keep = is_tenth;
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
    assert_int_equal(f.contents.last, 24);
    assert_int_equal(f.contents.count, 4); /* 1, 10, 15 and 20 */
    assert_null(f.contents.entries[2].owner);
    wal_fixture_expect(&f.contents, 3, 20, 1, 3, 40);
    for (raft_index i = 1; i <= 24; i++) {
        assert_int_equal(wal_contents_term(&f.contents, i, 0), i < 15 ? 1 : 3);
    }
    wal_fixture_deinit(&f);
}

/* Entries that a newer leader overwrote are never returned, wherever the reader starts. */
static void range_skips_replaced_entries(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 64 << 10);
    wal_fixture_append(&f, 1, 20, 1, 40, 10);
    wal_fixture_append(&f, 15, 10, 2, 40, 14); /* 15..24 replace 15..20 */
    wal_fixture_append(&f, 25, 3, 2, 40, 27);
    for (raft_index lo = 10; lo <= 27; lo++) {
        struct wal_contents c;
        wal_contents_init(&c);
        assert_int_equal(wal_read_range(&f.opts, lo, 28, 1 << 20, NULL, &c), 0);
        assert_int_equal(c.count, 28 - lo);
        for (size_t i = 0; i < c.count; i++) {
            wal_fixture_expect(&c, i, lo + i, 1, lo + i < 15 ? 1 : 2, 40);
        }
        wal_contents_deinit(&c);
        /* Even if the size limit is reached after one or two entries, the scan must find the
         * overwrite. */
        assert_int_equal(wal_read_range(&f.opts, lo, 28, 41, NULL, &c), 0);
        wal_fixture_expect(&c, 0, lo, 1, lo < 15 ? 1 : 2, 40);
        wal_contents_deinit(&c);
    }
    wal_fixture_deinit(&f);
}

/* A record that the WAL thread is still writing must not affect reads of earlier entries. */
static void range_ignores_later_partial_record(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 64 << 10);
    wal_fixture_append(&f, 1, 10, 1, 40, 0);
    uint64_t off = f.wal->offset;
    wal_fixture_append(&f, 11, 1, 1, 900, 0);
    struct memfs_node *n = memfs_find(f.fs, WAL_SEG0);
    n->bytes.data[off + 400] ^= 1;
    struct wal_contents c;
    wal_contents_init(&c);
    assert_int_equal(wal_read_range(&f.opts, 5, 11, 1 << 20, NULL, &c), 0);
    assert_int_equal(c.count, 6);
    wal_contents_deinit(&c);
    assert_int_equal(wal_read_range(&f.opts, 11, 12, 1 << 20, NULL, &c), ERR_CHECKSUM);
    wal_fixture_deinit(&f);
}

static void big_records_cross_chunks(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 8 << 20);
    raft_index i = 1;
    for (; i <= 8; i++) {
        wal_fixture_append(&f, i, 1, 1, 700000, i);
    }
    wal_fixture_append(&f, i, 1, 1, 3000000, i);
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
    assert_int_equal(f.contents.count, 9);
    wal_fixture_expect(&f.contents, 0, 1, 8, 1, 700000);
    wal_fixture_expect(&f.contents, 8, 9, 1, 1, 3000000);
    wal_fixture_deinit(&f);
}

/* Small entries share read buffers, so there are far fewer buffers than entries. */
static void entries_share_buffers(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 8 << 20);
    wal_fixture_append(&f, 1, 20000, 1, 60, 20000);
    struct wal_contents c;
    wal_contents_init(&c);
    assert_int_equal(wal_read_range(&f.opts, 1, 20001, SIZE_MAX, NULL, &c), 0);
    assert_int_equal(c.count, 20000);
    size_t owners = 0;
    for (size_t i = 0; i < c.count; i++) {
        owners += i == 0 || c.entries[i].owner != c.entries[i - 1].owner ? 1 : 0;
    }
    assert_true(owners <= 4);
    wal_contents_deinit(&c);
    wal_fixture_deinit(&f);
}

static void snapshots_above_the_commit_are_left_out(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    struct raft_snapshot_meta s = {.term = 1};
    s.conf.voters = (struct raft_ids){1, {1}};
    wal_fixture_append(&f, 1, 20, 1, 60, 12);
    for (raft_index i = 5; i <= 20; i += 5) {
        s.index = i;
        s.term = i > 12 ? 2 : 1; /* from a new leader, whose hard state follows later */
        assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    }
    struct raft_snapshot_meta newest;
    assert_int_equal(wal_newest_snapshot(&f.opts, &newest), 0);
    assert_int_equal(newest.index, 10);
    wal_fixture_append(&f, 21, 1, 1, 60, 20);
    assert_int_equal(wal_newest_snapshot(&f.opts, &newest), 0);
    assert_int_equal(newest.index, 20);
    assert_int_equal(newest.conf.voters.count, 1);
    wal_fixture_deinit(&f);
}

/* A later record may have a lower index, if a local snapshot was saved while the leader's arrived.
 * The highest index wins, even from an older segment. */
static void highest_snapshot_is_found_over_segments(void **state)
{
    (void)state;
    struct wal_fixture f;
    struct raft_snapshot_meta newest;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    struct raft_snapshot_meta s = {.term = 1, .index = 19};
    s.conf.voters = (struct raft_ids){1, {1}};
    wal_fixture_append(&f, 1, 20, 1, 60, 20);
    assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    uint64_t seq = wal_seq(f.wal);
    wal_fixture_append(&f, 21, 40, 1, 60, 60);
    assert_true(wal_seq(f.wal) > seq);
    s.index = 12;
    assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    assert_int_equal(wal_newest_snapshot(&f.opts, &newest), 0);
    assert_int_equal(newest.index, 19);
    wal_fixture_deinit(&f);
}

/* Segments before the one with the newest snapshot are not read, so corruption in them is
 * harmless. */
static void old_segments_are_not_read(void **state)
{
    (void)state;
    struct wal_fixture f;
    struct raft_snapshot_meta newest;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    for (raft_index i = 1; i < 60; i += 20) {
        wal_fixture_append(&f, i, 20, 1, 60, i + 19);
    }
    assert_true(wal_seq(f.wal) > 1);
    struct raft_snapshot_meta s = {.term = 1, .index = 60};
    s.conf.voters = (struct raft_ids){1, {1}};
    assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    for (size_t i = 0; i < f.fs->count; i++) {
        struct memfs_node *n = f.fs->nodes[i];
        if (strstr(n->path, "/0000000000000000-") != NULL) {
            memset(n->bytes.data + 100, 0x55, 100);
        }
    }
    assert_int_equal(wal_newest_snapshot(&f.opts, &newest), 0);
    assert_int_equal(newest.index, 60);
    wal_fixture_deinit(&f);
}

static void local_snapshot_advances_commit(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    struct raft_snapshot_meta s = {.term = 1, .index = 15};
    s.conf.voters = (struct raft_ids){1, {1}};
    wal_fixture_append(&f, 1, 20, 1, 60, 12);
    assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    struct raft_snapshot_meta newest;
    assert_int_equal(wal_newest_snapshot(&f.opts, &newest), 0);
    assert_int_equal(newest.index, 15);
    wal_fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(range_returns_requested_entries),
        cmocka_unit_test(cursor_resumes_after_last_entry),
        cmocka_unit_test(cursor_remembers_the_look_ahead),
        cmocka_unit_test(replay_keeps_only_an_outline),
        cmocka_unit_test(range_skips_replaced_entries),
        cmocka_unit_test(range_ignores_later_partial_record),
        cmocka_unit_test(big_records_cross_chunks),
        cmocka_unit_test(entries_share_buffers),
        cmocka_unit_test(snapshots_above_the_commit_are_left_out),
        cmocka_unit_test(highest_snapshot_is_found_over_segments),
        cmocka_unit_test(old_segments_are_not_read),
        cmocka_unit_test(local_snapshot_advances_commit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
