/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of WAL corruption handling (storage-formats 3.10). A torn tail is removed and reported,
 * other corruption is rejected, and no input causes a crash.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/prng.h"
#include "wal/internal.h"
#include "wal_fixture.h"

enum { LAST_RECORD_BYTES = 3044, ENTRIES = 10 };

/* Writes ten entries. The last record is about 3 KB, as in the specification's test matrix. */
static uint64_t make_wal(struct wal_fixture *f)
{
    wal_fixture_init(f);
    wal_fixture_create(f, 64 << 10);
    wal_fixture_append(f, 1, ENTRIES - 1, 1, 50, ENTRIES - 1);
    uint64_t off = f->wal->offset;
    wal_fixture_append(f, ENTRIES, 1, 1, 3000, 0);
    wal_fixture_close(f);
    return off; /* offset of the last record's length field */
}

static struct buf *segment(struct wal_fixture *f)
{
    return &memfs_find(f->fs, WAL_SEG0)->bytes;
}

static void expect_repaired(struct wal_fixture *f)
{
    assert_int_equal(wal_fixture_recover(f, 0, 0), 0);
    assert_int_equal(f->contents.count, ENTRIES - 1);
    wal_fixture_expect(&f->contents, 0, 1, ENTRIES - 1, 1, 50);
    assert_non_null(memfs_find(f->fs, WAL_SEG0 ".broken"));
    wal_fixture_append(f, ENTRIES, 3, 2, 60, ENTRIES); /* the repaired WAL accepts appends */
    assert_int_equal(wal_fixture_recover(f, 0, 0), 0);
    assert_int_equal(f->contents.count, ENTRIES + 2);
    wal_fixture_deinit(f);
}

static void repairs_truncated_record(void **state)
{
    (void)state;
    struct wal_fixture f;
    uint64_t off = make_wal(&f);
    segment(&f)->len = off + 1500;
    expect_repaired(&f);
}

static void repairs_truncated_length_field(void **state)
{
    (void)state;
    struct wal_fixture f;
    uint64_t off = make_wal(&f);
    segment(&f)->len = off + 5;
    expect_repaired(&f);
}

static void repairs_zeroed_sector(void **state)
{
    (void)state;
    struct wal_fixture f;
    uint64_t off = make_wal(&f);
    memset(segment(&f)->data + (off / 512 + 2) * 512, 0, 512);
    expect_repaired(&f);
}

static void repairs_zeroed_tail(void **state)
{
    (void)state;
    struct wal_fixture f;
    uint64_t off = make_wal(&f);
    memset(segment(&f)->data + off + 1500, 0, 2000);
    expect_repaired(&f);
}

static void repairs_length_beyond_file(void **state)
{
    (void)state;
    static const uint64_t lengths[] = {UINT64_C(1) << 40, UINT64_MAX};
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        struct wal_fixture f;
        uint64_t off = make_wal(&f);
        store_le64(segment(&f)->data + off, lengths[i]);
        expect_repaired(&f);
    }
}

static void corruption_inside_a_sector_is_rejected(void **state)
{
    (void)state;
    for (int kind = 0; kind < 2; kind++) {
        struct wal_fixture f;
        uint64_t off = make_wal(&f);
        if (kind == 0) {
            memset(segment(&f)->data + (off / 512 + 2) * 512 + 50, 0, 400);
        } else {
            segment(&f)->data[off + 700] ^= 4;
        }
        assert_int_equal(wal_fixture_recover(&f, 0, 0), ERR_CHECKSUM);
        assert_true(strstr(buf_cstr(&f.error),
                           "walpb: crc mismatch: in file "
                           "'0000000000000000-0000000000000000.wal' at position: ") != NULL);
        assert_null(memfs_find(f.fs, WAL_SEG0 ".broken"));
        wal_fixture_deinit(&f);
    }
}

static void garbage_after_a_zero_length_is_zeroed(void **state)
{
    (void)state;
    struct wal_fixture f;
    uint64_t off = make_wal(&f);
    store_le64(segment(&f)->data + off, 0);
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
    assert_int_equal(f.contents.count, ENTRIES - 1);
    assert_int_equal(segment(&f)->len, 64 << 10);
    for (uint64_t i = off; i < segment(&f)->len; i++) {
        assert_int_equal(segment(&f)->data[i], 0);
    }
    wal_fixture_deinit(&f);
}

/* Writes `batches` separately synced groups of 8 entries with a hard state each. Returns the end of
 * the records, and the start of the last group in *out_last. */
static uint64_t make_marked_wal(struct wal_fixture *f, size_t batches, uint64_t *out_last)
{
    wal_fixture_init(f);
    f->opts.marks_syncs = true;
    wal_fixture_create(f, 64 << 10);
    for (size_t i = 0; i < batches; i++) {
        *out_last = f->wal->offset;
        wal_fixture_append(f, 1 + i * 8, 8, 1, 300, (i + 1) * 8);
    }
    uint64_t end = f->wal->offset;
    wal_fixture_close(f);
    return end;
}

/* Asserts that readers and writers reject the WAL, and that it stays unchanged. */
static void expect_rejected(struct wal_fixture *f, const char *message)
{
    struct buf before = BUF_INIT;
    struct wal *reader;
    buf_append_slice(&before, buf_slice(segment(f)));
    assert_int_equal(wal_fixture_recover(f, 0, 0), ERR_CORRUPT);
    assert_non_null(strstr(buf_cstr(&f->error), message));
    assert_true(slice_equal(buf_slice(&before), buf_slice(segment(f))));
    assert_int_equal(wal_open(&f->opts, (struct raft_entry_id){0, 0}, false, &reader), 0);
    assert_int_equal(wal_read_all(reader, &f->contents), ERR_CORRUPT);
    assert_int_equal(wal_close(reader), 0);
    buf_deinit(&before);
    wal_fixture_deinit(f);
}

static void any_lost_sector_before_a_sync_mark_is_corruption(void **state)
{
    (void)state;
    struct wal_fixture f;
    uint64_t last = UINT64_MAX;
    for (uint64_t off = 512; off + 512 <= last; off += 512) {
        (void)make_marked_wal(&f, 4, &last);
        memset(segment(&f)->data + off, 0, 512);
        expect_rejected(&f, "although it had been synced");
    }
}

static void a_damaged_length_before_a_sync_mark_is_corruption(void **state)
{
    (void)state;
    static const uint64_t lengths[] = {0, 32 << 10, UINT64_C(1) << 40};
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        struct wal_fixture f;
        uint64_t second, last;
        (void)make_marked_wal(&f, 2, &second);
        wal_fixture_deinit(&f);
        (void)make_marked_wal(&f, 3, &last);
        store_le64(segment(&f)->data + second, lengths[i]);
        expect_rejected(&f, "although it had been synced");
    }
}

static void a_lost_segment_header_is_corruption(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    wal_fixture_append(&f, 1, 15, 1, 70, 5);
    wal_fixture_close(&f);
    memset(memfs_find(f.fs, WAL_DIR "/0000000000000001-0000000000000010.wal")->bytes.data, 0, 512);
    expect_rejected(&f, "although it had been synced");
}

static void an_unreadable_applied_entry_is_corruption(void **state)
{
    (void)state;
    struct wal_fixture f;
    uint64_t last;
    (void)make_marked_wal(&f, 2, &last);
    memset(segment(&f)->data + (last / 512 + 1) * 512, 0, 512);
    f.opts.applied = 16;
    expect_rejected(&f, "the database has applied");
}

/* A power cut keeps any subset of the sectors of the last write, including its hard state. */
static void any_tear_of_the_last_write_is_repaired(void **state)
{
    (void)state;
    size_t ambiguous = 0;
    for (unsigned lost = 1; lost < 1 << 6; lost++) {
        struct wal_fixture f;
        struct buf before = BUF_INIT;
        uint64_t last, end = make_marked_wal(&f, 2, &last);
        for (uint64_t at = last; at < end; at++) {
            segment(&f)->data[at] &= (lost >> (at / 512 - last / 512) & 1) != 0 ? 0 : 0xff;
        }
        buf_append_slice(&before, buf_slice(segment(&f)));
        f.opts.applied = 8;
        assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
        assert_true(f.contents.count >= 8);
        struct memfs_node *saved = memfs_find(f.fs, WAL_SEG0 ".removed-1");
        assert_int_equal(f.contents.may_lack_records, saved != NULL);
        if (saved != NULL) {
            ambiguous++;
            assert_memory_equal(saved->bytes.data, before.data + f.wal->offset, saved->bytes.len);
        }
        wal_fixture_append(&f, f.contents.count + 1, 1, 2, 10, 0);
        assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
        assert_int_equal(f.contents.may_lack_records, saved != NULL);
        buf_deinit(&before);
        wal_fixture_deinit(&f);
    }
    assert_in_range(ambiguous, 32, 62);
}

static void a_wal_inside_a_torn_value_is_no_sync_mark(void **state)
{
    (void)state;
    struct wal_fixture inner, f;
    uint64_t last, end = make_marked_wal(&inner, 4, &last);
    for (size_t shift = 0; shift < 8; shift++) {
        (void)make_marked_wal(&f, 1, &last);
        assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
        uint64_t off = f.wal->offset;
        const struct raft_entry e = {
            .term = 1, .index = 9, .data = slice_make(segment(&inner)->data + shift, end)};
        assert_int_equal(wal_append(f.wal, &e, 1, NULL), 0);
        wal_fixture_close(&f);
        memset(segment(&f)->data + (off / 512 + 1) * 512, 0, 512);
        assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
        assert_int_equal(f.contents.count, 8);
        wal_fixture_deinit(&f);
    }
    wal_fixture_deinit(&inner);
}

static void corruption_before_last_record_is_rejected(void **state)
{
    (void)state;
    struct wal_fixture f;
    (void)make_wal(&f);
    segment(&f)->data[200] ^= 1;
    assert_int_equal(wal_fixture_recover(&f, 0, 0), ERR_CHECKSUM);
    wal_fixture_deinit(&f);
}

/* Only the last segment may be torn. */
static void torn_earlier_segment_is_rejected(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    wal_fixture_append(&f, 1, 20, 1, 100, 20);
    wal_fixture_append(&f, 21, 5, 1, 100, 25);
    wal_fixture_close(&f);
    segment(&f)->len -= 20;
    assert_int_equal(wal_fixture_recover(&f, 0, 0), ERR_TRUNCATED);
    assert_true(f.error.len > 0);
    wal_fixture_deinit(&f);
}

/* At any length of the last segment, recovery returns a prefix of the entries or fails cleanly. */
static void any_truncation_yields_a_prefix(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 2048);
    wal_fixture_append(&f, 1, 12, 1, 30, 12);
    uint64_t end = f.wal->offset;
    wal_fixture_close(&f);
    for (uint64_t len = 0; len <= end; len++) {
        struct wal_fixture g = {.fs = memfs_clone(f.fs)};
        g.opts = f.opts;
        g.opts.disk = &g.fs->disk;
        segment(&g)->len = len;
        int err = wal_fixture_recover(&g, 0, 0);
        if (err == 0) {
            wal_fixture_expect(&g.contents, 0, 1, g.contents.count, 1, 30);
            assert_true(len < end || g.contents.count == 12);
        } else {
            assert_true(len < 60); /* the metadata record is incomplete */
        }
        wal_fixture_deinit(&g);
    }
    wal_fixture_deinit(&f);
}

static void bit_flips_never_yield_wrong_entries(void **state)
{
    (void)state;
    struct wal_fixture f;
    struct prng p;
    prng_init(&p, 42);
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    wal_fixture_append(&f, 1, 15, 1, 70, 5);
    wal_fixture_append(&f, 16, 6, 1, 30, 20);
    uint64_t end = f.wal->offset;
    wal_fixture_close(&f);
    static const char *const names[] = {WAL_SEG0, WAL_DIR "/0000000000000001-0000000000000010.wal"};
    for (int i = 0; i < 1000; i++) {
        struct wal_fixture g = {.fs = memfs_clone(f.fs)};
        g.opts = f.opts;
        g.opts.disk = &g.fs->disk;
        struct memfs_node *n = memfs_find(g.fs, names[i % 2]);
        uint64_t size = i % 2 == 1 ? end : n->bytes.len;
        for (uint64_t k = 1 + prng_below(&p, 3); k > 0; k--) {
            uint64_t at = prng_below(&p, size);
            n->bytes.data[at] = (uint8_t)(n->bytes.data[at] ^ (1 << prng_below(&p, 8)));
        }
        int err = wal_fixture_recover(&g, 0, 0);
        if (err == 0) {
            /* The recovered entries must be a prefix of those written. */
            for (size_t k = 0; k < g.contents.count; k++) {
                wal_fixture_expect(&g.contents, k, k + 1, 1, 1, k < 15 ? 70 : 30);
            }
        }
        struct wal_cursor c = {.seq = 0};
        struct wal_contents out;
        struct raft_snapshot_meta snap;
        wal_contents_init(&out);
        if (wal_read_range(&g.opts, 3, 18, 1 << 20, &c, &out) == 0) {
            wal_fixture_expect(&out, 0, 3, out.count < 13 ? out.count : 13, 1, 70);
        }
        wal_contents_deinit(&out);
        (void)!wal_newest_snapshot(&g.opts, &snap);
        wal_fixture_deinit(&g);
    }
    wal_fixture_deinit(&f);
}

static void detects_gap_and_snapshot_mismatch(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 64 << 10);
    wal_fixture_append(&f, 1, 3, 1, 10, 3);
    /* Entry 4 is missing. A snapshot record at 4 allows the log to continue at 5. */
    struct raft_snapshot_meta at_four = {.index = 4, .term = 1, .conf.voters = {1, {1}}};
    assert_int_equal(wal_append_snapshot(f.wal, &at_four), 0);
    wal_fixture_append(&f, 5, 1, 1, 10, 3);
    wal_fixture_close(&f);
    assert_int_equal(wal_fixture_recover(&f, 0, 0), ERR_GAP);
    assert_true(strstr(buf_cstr(&f.error),
                       "wal: slice bounds out of range, snapshot[Index: 0, Term: 0], "
                       "current entry[Index: 5, Term: 1], len(ents): 3") != NULL);
    wal_fixture_deinit(&f);

    wal_fixture_init(&f);
    wal_fixture_create(&f, 64 << 10);
    wal_fixture_append(&f, 1, 3, 1, 10, 3);
    struct raft_snapshot_meta s = {.index = 3, .term = 1};
    s.conf.voters = (struct raft_ids){1, {1}};
    assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    wal_fixture_close(&f);
    assert_int_equal(wal_fixture_recover(&f, 3, 2), ERR_MISMATCH);
    assert_string_equal(buf_cstr(&f.error), "wal: snapshot mismatch");
    assert_int_equal(wal_fixture_recover(&f, 3, 1), 0);
    assert_true(f.contents.has_snapshot);
    /* A missing snapshot record is tolerated when opening for writing, but is an error when
     * reading. */
    assert_int_equal(wal_fixture_recover(&f, 2, 1), 0);
    assert_false(f.contents.has_snapshot);
    assert_int_equal(f.contents.count, 1);
    struct wal *r;
    wal_fixture_close(&f);
    assert_int_equal(wal_open(&f.opts, (struct raft_entry_id){1, 2}, false, &r), 0);
    assert_int_equal(wal_read_all(r, &f.contents), ERR_NOT_FOUND);
    assert_int_equal(f.contents.count, 1);
    struct buf error = BUF_INIT;
    wal_error(r, &error);
    assert_string_equal(buf_cstr(&error), "wal: snapshot not found");
    buf_deinit(&error);
    assert_int_equal(wal_close(r), 0);
    wal_fixture_deinit(&f);
}

static void open_selects_segments_by_snapshot(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    for (raft_index i = 1; i <= 91; i += 10) {
        wal_fixture_append(&f, i, 10, 1, 120, i);
    }
    assert_true(f.wal->segment_count > 4);
    struct wal *other;
    assert_int_equal(wal_open(&f.opts, (struct raft_entry_id){0, 0}, true, &other), ERR_LOCKED);
    wal_fixture_close(&f);
    assert_int_equal(wal_fixture_recover(&f, 55, 1), 0);
    assert_int_equal(f.contents.count, 45);
    assert_true(f.wal->segment_count < 9);
    wal_fixture_close(&f);
    /* A gap in the segment sequence. */
    assert_int_equal(
        f.opts.disk->ops->unlink(f.opts.disk, WAL_DIR "/0000000000000003-000000000000001f.wal"), 0);
    assert_int_equal(wal_fixture_recover(&f, 0, 0), ERR_GAP);
    assert_string_equal(buf_cstr(&f.error), "wal: file sequence numbers (starting from 0) do not "
                                            "increase continuously");
    assert_int_equal(wal_fixture_recover(&f, 55, 1), 0);
    wal_fixture_close(&f);
    assert_int_equal(f.opts.disk->ops->unlink(f.opts.disk, WAL_SEG0), 0);
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0 + ERR_NOT_FOUND);
    assert_string_equal(buf_cstr(&f.error),
                        "wal: file not found which matches the snapshot index '0'");
    wal_fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repairs_truncated_record),
        cmocka_unit_test(repairs_truncated_length_field),
        cmocka_unit_test(repairs_zeroed_sector),
        cmocka_unit_test(repairs_zeroed_tail),
        cmocka_unit_test(repairs_length_beyond_file),
        cmocka_unit_test(corruption_inside_a_sector_is_rejected),
        cmocka_unit_test(garbage_after_a_zero_length_is_zeroed),
        cmocka_unit_test(any_lost_sector_before_a_sync_mark_is_corruption),
        cmocka_unit_test(a_damaged_length_before_a_sync_mark_is_corruption),
        cmocka_unit_test(a_lost_segment_header_is_corruption),
        cmocka_unit_test(an_unreadable_applied_entry_is_corruption),
        cmocka_unit_test(any_tear_of_the_last_write_is_repaired),
        cmocka_unit_test(a_wal_inside_a_torn_value_is_no_sync_mark),
        cmocka_unit_test(corruption_before_last_record_is_rejected),
        cmocka_unit_test(torn_earlier_segment_is_rejected),
        cmocka_unit_test(any_truncation_yields_a_prefix),
        cmocka_unit_test(bit_flips_never_yield_wrong_entries),
        cmocka_unit_test(detects_gap_and_snapshot_mismatch),
        cmocka_unit_test(open_selects_segments_by_snapshot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
