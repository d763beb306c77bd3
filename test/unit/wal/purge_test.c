/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of how old WAL segments are purged or recycled as the preallocated segment.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "wal/internal.h"
#include "wal_fixture.h"

enum { SEGMENT = 1024, KEPT = 2, BATCH = 10, LEN = 120 }; /* a batch fills a segment */

#define REUSED WAL_DIR "/reused.tmp"

static size_t segments_on_disk(struct memfs *fs)
{
    size_t n = 0;
    for (size_t i = 0; i < fs->count; i++) {
        n += strstr(fs->nodes[i]->path, ".wal") != NULL ? 1 : 0;
    }
    return n;
}

static void purge_stops_at_locked_segment(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    for (raft_index i = 1; i <= 91; i += 10) {
        wal_fixture_append(&f, i, 10, 1, 120, i + 9);
    }
    size_t all = f.wal->segment_count; /* first indexes in hex: 0, b, 15, 1f, ... */
    assert_int_equal(segments_on_disk(f.fs), all);
    assert_int_equal(wal_purge(&f.fs->disk, WAL_DIR, 2), 0);
    assert_int_equal(segments_on_disk(f.fs), all); /* all are locked */
    wal_release_to(f.wal, 35);
    /* The segment that starts at 31 (0x1f) holds index 35, so it and all later ones stay. */
    assert_int_equal(f.wal->segment_count, all - 3);
    assert_int_equal(wal_purge(&f.fs->disk, WAL_DIR, 0), 0);
    assert_int_equal(segments_on_disk(f.fs), all);
    assert_int_equal(wal_purge(&f.fs->disk, WAL_DIR, (unsigned)all - 1), 0);
    assert_int_equal(segments_on_disk(f.fs), all - 1);
    memfs_put(f.fs, WAL_DIR "/0-of-last-year.wal", SLICE_LIT("not a log's name"));
    assert_int_equal(wal_purge(&f.fs->disk, WAL_DIR, 2), 0);
    assert_non_null(memfs_find(f.fs, WAL_DIR "/0-of-last-year.wal"));
    assert_int_equal(segments_on_disk(f.fs), all - 3 + 1);
    wal_release_to(f.wal, 100000);
    assert_int_equal(f.wal->segment_count, 1);
    struct wal_contents c;
    wal_contents_init(&c);
    assert_int_equal(wal_read_range(&f.opts, 20, 30, 100, NULL, &c), ERR_NOT_FOUND);
    struct raft_snapshot_meta s = {.index = 35, .term = 1};
    s.conf.voters = (struct raft_ids){1, {1}};
    assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    assert_int_equal(wal_fixture_recover(&f, 35, 1), 0);
    assert_int_equal(f.contents.count, 65);
    wal_fixture_deinit(&f);
}

/* Creates three segments, of which the first is obsolete, and no preallocated segment. */
static void with_an_old_segment(struct wal_fixture *f)
{
    wal_fixture_init(f);
    f->opts.zero_segments = true;
    f->opts.max_segments = KEPT;
    wal_fixture_create(f, SEGMENT);
    wal_fixture_append(f, 1, BATCH, 1, LEN, 10);
    wal_fixture_append(f, 11, BATCH, 1, LEN, 20);
    struct raft_snapshot_meta s = {.index = 15, .term = 1, .conf.voters = {1, {1}}};
    assert_int_equal(wal_append_snapshot(f->wal, &s), 0);
    wal_release_to(f->wal, s.index);
    assert_int_equal(segments_on_disk(f->fs), KEPT + 1);
}

static struct memfs_node *preallocate(struct wal_fixture *f)
{
    static const uint8_t zeros[SEGMENT];
    struct wal_prealloc_job job;
    assert_true(wal_prealloc_begin(f->wal, &job));
    wal_prealloc_run(&job);
    struct memfs_node *segment = memfs_find(f->fs, job.path);
    assert_int_equal(wal_prealloc_end(f->wal, &job), 0);
    assert_true(slice_equal(buf_slice(&segment->bytes), slice_make(zeros, SEGMENT)));
    assert_null(memfs_find(f->fs, REUSED));
    return segment;
}

/* Appends into the preallocated segment, then reopens the WAL, verifies it and frees the
 * fixture. */
static void append_and_verify(struct wal_fixture *f)
{
    wal_fixture_append(f, 21, BATCH, 1, LEN, 30);
    wal_fixture_append(f, 31, 1, 1, LEN, 31);
    assert_int_equal(wal_fixture_recover(f, 15, 1), 0);
    assert_int_equal(f->contents.count, 16);
    wal_fixture_expect(&f->contents, 0, 16, 16, 1, LEN);
    wal_fixture_deinit(f);
}

static void oldest_segment_is_recycled(void **state)
{
    (void)state;
    struct wal_fixture f;
    with_an_old_segment(&f);
    const struct memfs_node *oldest = memfs_find(f.fs, WAL_SEG0);
    f.fs->space = 0; /* recycling needs no free space */
    memfs_put(f.fs, REUSED, SLICE_LIT("left by a crash"));
    assert_ptr_equal(preallocate(&f), oldest);
    assert_int_equal(segments_on_disk(f.fs), KEPT);
    f.fs->space = 1 << 20;
    append_and_verify(&f);
}

/* A shutdown interrupts the zeroing of a recycled segment. Its old records must not end up in the
 * preallocated segment. */
static void a_closing_wal_writes_no_zeros(void **state)
{
    (void)state;
    struct wal_fixture f;
    with_an_old_segment(&f);
    wal_prepare_close(f.wal);
    unsigned writes = f.fs->calls[MEMFS_WRITE];
    preallocate(&f);
    assert_int_equal(f.fs->calls[MEMFS_WRITE], writes);
    append_and_verify(&f);
}

static void needed_and_retained_segments_are_not_recycled(void **state)
{
    (void)state;
    struct wal_fixture f;
    with_an_old_segment(&f);
    preallocate(&f);
    wal_fixture_append(&f, 21, BATCH, 1, LEN, 30);
    preallocate(&f); /* the oldest segment holds the snapshot */
    assert_int_equal(segments_on_disk(f.fs), KEPT + 1);
    wal_fixture_deinit(&f);

    /* 0 keeps all; then more than exist */
    for (unsigned kept = 0; kept <= KEPT + 2; kept += KEPT + 2) {
        with_an_old_segment(&f);
        f.opts.max_segments = kept;
        assert_int_equal(wal_fixture_recover(&f, 15, 1), 0);
        wal_fixture_append(&f, 21, BATCH, 1, LEN, 30);
        preallocate(&f);
        assert_non_null(memfs_find(f.fs, WAL_SEG0));
        wal_fixture_deinit(&f);
    }
}

static void nothing_is_recycled_before_first_sync(void **state)
{
    (void)state;
    struct wal_fixture f;
    with_an_old_segment(&f);
    assert_int_equal(wal_fixture_recover(&f, 15, 1), 0);
    preallocate(&f);
    assert_non_null(memfs_find(f.fs, WAL_SEG0));
    append_and_verify(&f);
}

static void preallocation_survives_any_single_failure(void **state)
{
    (void)state;
    for (enum memfs_op op = MEMFS_OPEN; op < MEMFS_OPS; op++) {
        bool has_failed = true;
        for (unsigned after = 0; has_failed; after++) {
            struct wal_fixture f;
            with_an_old_segment(&f);
            memfs_fail(f.fs, op, after, ERR_IO);
            preallocate(&f);
            has_failed = f.fs->fail_op == MEMFS_NONE;
            f.fs->fail_op = MEMFS_NONE;
            append_and_verify(&f);
        }
    }
}

static struct wal_fixture *racing_fixture;
static const struct env_disk_ops *memfs_ops;

/* Recycles the first segment right after the reader has opened it. */
static int open_and_reuse(struct env_disk *d, const char *path, unsigned flags, uint32_t mode,
                          struct env_file **out)
{
    int err = memfs_ops->open(d, path, flags, mode, out);
    d->ops = memfs_ops;
    preallocate(racing_fixture);
    return err;
}

static void reader_detects_recycled_segment(void **state)
{
    (void)state;
    struct wal_fixture f;
    with_an_old_segment(&f);
    /* Position the cursor in the first segment. After recycling, the reader must not mistake that
     * segment's end for the end of the log. */
    struct wal_contents c;
    struct wal_cursor cursor = {.next_index = 0};
    wal_contents_init(&c);
    assert_int_equal(wal_read_range(&f.opts, 1, 3, 1000, &cursor, &c), 0);
    struct env_disk_ops ops = *f.fs->disk.ops;
    ops.open = open_and_reuse;
    racing_fixture = &f;
    memfs_ops = f.fs->disk.ops;
    f.fs->disk.ops = &ops;
    assert_int_equal(wal_read_range(&f.opts, 3, 15, 10000, &cursor, &c), ERR_NOT_FOUND);
    assert_int_equal(c.count, 2);
    wal_contents_deinit(&c);
    wal_fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(purge_stops_at_locked_segment),
        cmocka_unit_test(oldest_segment_is_recycled),
        cmocka_unit_test(needed_and_retained_segments_are_not_recycled),
        cmocka_unit_test(nothing_is_recycled_before_first_sync),
        cmocka_unit_test(preallocation_survives_any_single_failure),
        cmocka_unit_test(reader_detects_recycled_segment),
        cmocka_unit_test(a_closing_wal_writes_no_zeros),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
