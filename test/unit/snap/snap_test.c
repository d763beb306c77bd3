/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the snapshot directory: saving, loading and purging .snap files, and receiving a
 * database.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash.h"
#include "base/prng.h"
#include "memfs.h"
#include "snap/snap.h"

#define DIR "/snap"

static struct raft_snapshot_meta meta(raft_term term, raft_index index)
{
    struct raft_snapshot_meta m = {.index = index, .term = term};
    m.conf.voters = (struct raft_ids){2, {5, UINT64_C(0xffffffffffffffff)}};
    return m;
}

static struct memfs *make_fs(void)
{
    struct memfs *fs = memfs_create();
    memfs_mkdir(fs, DIR);
    return fs;
}

static void save(struct memfs *fs, raft_term term, raft_index index)
{
    struct raft_snapshot_meta m = meta(term, index);
    struct buf data = BUF_INIT;
    buf_printf(&data, "{\"n\":%u}", (unsigned)index);
    assert_int_equal(snap_save(&fs->disk, DIR, buf_slice(&data), &m, RAFTPB_ZEROS), 0);
    buf_deinit(&data);
}

static void saves_file_in_etcd_format(void **state)
{
    (void)state;
    struct memfs *fs = make_fs();
    save(fs, 3, 23);
    struct memfs_node *n = memfs_find(fs, DIR "/0000000000000003-0000000000000017.snap");
    assert_non_null(n);
    assert_int_equal(n->mode, 0666); /* before the umask, as in etcd */
    assert_int_equal(n->bytes.data[0], 0x08);
    assert_null(memfs_find(fs, DIR "/tmp.0000000000000003-0000000000000017.snap"));
    assert_true(fs->calls[MEMFS_SYNC] == 1 && fs->calls[MEMFS_SYNC_DIR] == 1);
    struct snap_file s;
    snap_file_init(&s);
    assert_int_equal(snap_read(&fs->disk, n->path, &s), 0);
    assert_true(slice_equal_cstr(buf_slice(&s.data), "{\"n\":23}"));
    struct raft_snapshot_meta want = meta(3, 23);
    assert_memory_equal(&s.meta, &want, sizeof(want));
    snap_file_deinit(&s);
    memfs_destroy(fs);
}

/* Loads the snapshot of a WAL record without a ConfState. Returns true if its file was used. */
static bool load(struct memfs *fs, raft_term term, raft_index index)
{
    const struct raft_snapshot_meta record = {.term = term, .index = index};
    struct snap_file s;
    snap_file_init(&s);
    snap_load(&fs->disk, DIR, &record, &s);
    assert_true(s.meta.term == term && s.meta.index == index);
    bool has_file = s.data.len > 0;
    assert_int_equal(s.meta.conf.voters.count > 0, has_file);
    snap_file_deinit(&s);
    return has_file;
}

static void loads_the_file_of_a_wal_record(void **state)
{
    (void)state;
    struct memfs *fs = make_fs();
    assert_false(load(fs, 0, 0));
    save(fs, 1, 10);
    save(fs, 1, 20);
    assert_true(load(fs, 1, 10));
    assert_true(load(fs, 1, 20));
    assert_false(load(fs, 2, 20));
    memfs_fail(fs, MEMFS_READ, 0, ERR_IO);
    assert_false(load(fs, 1, 20));
    assert_true(load(fs, 1, 20));
    memfs_find(fs, DIR "/0000000000000001-0000000000000014.snap")->bytes.data[20] ^= 1;
    assert_false(load(fs, 1, 20));
    assert_int_equal(fs->disk.ops->rename(&fs->disk, DIR "/0000000000000001-000000000000000a.snap",
                                          DIR "/0000000000000001-000000000000000b.snap"),
                     0);
    assert_false(load(fs, 1, 11));
    memfs_destroy(fs);
}

static void failed_save_leaves_no_file(void **state)
{
    (void)state;
    static const enum memfs_op ops[] = {MEMFS_OPEN, MEMFS_WRITE, MEMFS_SYNC, MEMFS_RENAME};
    for (size_t i = 0; i < ARRAY_LEN(ops); i++) {
        struct memfs *fs = make_fs();
        struct raft_snapshot_meta m = meta(1, 1);
        memfs_fail(fs, ops[i], 0, ERR_NO_SPACE);
        assert_int_equal(snap_save(&fs->disk, DIR, SLICE_LIT("{}"), &m, RAFTPB_SPARSE),
                         ERR_NO_SPACE);
        assert_int_equal(fs->count, 2); /* "/" and the directory */
        memfs_destroy(fs);
    }
}

static void detects_truncation_and_corruption(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    struct raft_snapshot_meta m = meta(1, 1);
    struct snap_file s;
    snap_file_init(&s);
    snap_encode(&b, SLICE_LIT("{\"a\":1}"), &m, RAFTPB_ZEROS);
    assert_int_equal(snap_decode(buf_slice(&b), &s), 0);
    for (size_t i = 0; i < b.len; i++) {
        assert_int_not_equal(snap_decode(slice_make(b.data, i), &s), 0);
        b.data[i] ^= 0x10;
        /* Varint bits above the 32 of the CRC are ignored, so some flips are harmless. */
        if (snap_decode(buf_slice(&b), &s) == 0) {
            assert_memory_equal(&s.meta, &m, sizeof(m));
            assert_true(slice_equal_cstr(buf_slice(&s.data), "{\"a\":1}"));
        }
        b.data[i] ^= 0x10;
    }
    assert_int_equal(snap_decode(SLICE_NULL, &s), ERR_TRUNCATED);
    buf_deinit(&b);
    snap_file_deinit(&s);
}

/* Decodes a valid file with `suffix` appended. */
static int decode_with_suffix(struct slice suffix)
{
    struct buf b = BUF_INIT;
    struct raft_snapshot_meta m = meta(1, 1);
    struct snap_file s;
    snap_file_init(&s);
    snap_encode(&b, SLICE_LIT("{}"), &m, RAFTPB_ZEROS);
    buf_append_slice(&b, suffix);
    int err = snap_decode(buf_slice(&b), &s);
    buf_deinit(&b);
    snap_file_deinit(&s);
    return err;
}

/* As in etcd, unknown fields are skipped and field number 0 is invalid. */
static void skips_unknown_fields_and_rejects_field_zero(void **state)
{
    (void)state;
    assert_int_equal(decode_with_suffix(SLICE_LIT("\x18\x01")), 0);
    assert_int_equal(decode_with_suffix(SLICE_LIT("\x1a\x01z")), 0);
    assert_int_equal(decode_with_suffix(SLICE_LIT("\x1dwxyz")), 0);
    assert_int_equal(decode_with_suffix(SLICE_LIT("\x19stuvwxyz")), 0);
    assert_int_equal(decode_with_suffix(SLICE_LIT("\x1dxyz")), ERR_MALFORMED);
    assert_int_equal(decode_with_suffix(SLICE_LIT("\0\0")), ERR_MALFORMED);
}

static void cleanup_removes_only_own_files(void **state)
{
    (void)state;
    struct memfs *fs = make_fs();
    static const char *const names[] = {"tmp123",
                                        "tmp.0000000000000001-0000000000000002.snap",
                                        "tmp",
                                        "tmp.mine.snap",
                                        "db.tmp.mine",
                                        "db.tmp.77",
                                        "tmp.image",
                                        "tmp.check",
                                        "db",
                                        "0000000000000005.snap.db",
                                        "000000000000000a.snap.db",
                                        "zz.snap.db",
                                        "x.snap.broken",
                                        "tmp-letters",
                                        "db.tmpl",
                                        "before-the-upgrade.snap"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        char *p = env_path_join(DIR, names[i]);
        memfs_put(fs, p, SLICE_LIT("x"));
        mem_free(p);
    }
    assert_int_equal(snap_clean(&fs->disk, DIR), 0);
    assert_null(memfs_find(fs, DIR "/tmp123"));
    assert_null(memfs_find(fs, DIR "/tmp.0000000000000001-0000000000000002.snap"));
    assert_non_null(memfs_find(fs, DIR "/tmp"));
    assert_non_null(memfs_find(fs, DIR "/tmp.mine.snap"));
    assert_non_null(memfs_find(fs, DIR "/db.tmp.mine"));
    assert_null(memfs_find(fs, DIR "/db.tmp.77"));
    assert_null(memfs_find(fs, DIR "/tmp.image"));
    assert_null(memfs_find(fs, DIR "/tmp.check"));
    assert_non_null(memfs_find(fs, DIR "/db"));
    assert_int_equal(snap_release_dbs(&fs->disk, DIR, 10), 0);
    assert_null(memfs_find(fs, DIR "/0000000000000005.snap.db"));
    assert_non_null(memfs_find(fs, DIR "/000000000000000a.snap.db"));
    assert_non_null(memfs_find(fs, DIR "/zz.snap.db"));
    for (raft_index i = 1; i <= 7; i++) {
        save(fs, 1, i);
    }
    assert_int_equal(snap_purge(&fs->disk, DIR, 5), 0);
    assert_null(memfs_find(fs, DIR "/0000000000000001-0000000000000002.snap"));
    assert_non_null(memfs_find(fs, DIR "/0000000000000001-0000000000000003.snap"));
    assert_int_equal(snap_purge(&fs->disk, DIR, 0), 0);
    assert_non_null(memfs_find(fs, DIR "/000000000000000a.snap.db"));
    /* Files whose names do not match our patterns are left alone. */
    assert_int_equal(snap_purge(&fs->disk, DIR, 1), 0);
    assert_non_null(memfs_find(fs, DIR "/0000000000000001-0000000000000007.snap"));
    assert_non_null(memfs_find(fs, DIR "/before-the-upgrade.snap"));
    assert_non_null(memfs_find(fs, DIR "/tmp-letters"));
    assert_non_null(memfs_find(fs, DIR "/db.tmpl"));
    memfs_destroy(fs);
}

static void received_database_is_committed_atomically(void **state)
{
    (void)state;
    struct memfs *fs = make_fs();
    struct snap_db_writer w;
    assert_int_equal(snap_db_begin(&w, &fs->disk, DIR, 12345), 0);
    assert_non_null(memfs_find(fs, DIR "/tmp12345"));
    assert_int_equal(snap_db_write(&w, SLICE_LIT("abc")), 0);
    assert_int_equal(snap_db_write(&w, SLICE_LIT("def")), 0);
    assert_int_equal(snap_db_commit(&w, 0x1f), 0);
    struct memfs_node *n = memfs_find(fs, DIR "/000000000000001f.snap.db");
    assert_true(n != NULL && n->bytes.len == 6 && n->mode == 0600);
    /* A second database with the same index is discarded. */
    assert_int_equal(snap_db_begin(&w, &fs->disk, DIR, 9), 0);
    assert_int_equal(snap_db_write(&w, SLICE_LIT("other")), 0);
    assert_int_equal(snap_db_commit(&w, 0x1f), 0);
    assert_int_equal(memfs_find(fs, DIR "/000000000000001f.snap.db")->bytes.len, 6);
    assert_null(memfs_find(fs, DIR "/tmp9"));
    /* An aborted transfer, then a failed one. */
    assert_int_equal(snap_db_begin(&w, &fs->disk, DIR, 10), 0);
    snap_db_abort(&w);
    snap_db_abort(&w);
    assert_null(memfs_find(fs, DIR "/tmp10"));
    assert_int_equal(snap_db_begin(&w, &fs->disk, DIR, 11), 0);
    memfs_fail(fs, MEMFS_WRITE, 0, ERR_NO_SPACE);
    assert_int_equal(snap_db_write(&w, SLICE_LIT("x")), ERR_NO_SPACE);
    assert_int_equal(snap_db_write(&w, SLICE_LIT("x")), ERR_NO_SPACE);
    assert_int_equal(snap_db_commit(&w, 0x20), ERR_NO_SPACE);
    assert_null(memfs_find(fs, DIR "/tmp11"));
    assert_int_equal(snap_db_install(&fs->disk, DIR, 0x20), ERR_NOT_FOUND);
    assert_int_equal(snap_db_install(&fs->disk, DIR, 0x1f), 0);
    assert_int_equal(memfs_find(fs, DIR "/db")->bytes.len, 6);
    memfs_destroy(fs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(saves_file_in_etcd_format),
        cmocka_unit_test(loads_the_file_of_a_wal_record),
        cmocka_unit_test(failed_save_leaves_no_file),
        cmocka_unit_test(detects_truncation_and_corruption),
        cmocka_unit_test(skips_unknown_fields_and_rejects_field_zero),
        cmocka_unit_test(cleanup_removes_only_own_files),
        cmocka_unit_test(received_database_is_committed_atomically),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
