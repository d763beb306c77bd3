/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the index file. A file written while the store changes, plus the newer records, must
 * reproduce the store's index. A file with any corrupt byte must be rejected entirely.
 */
#include "store_model.h"

#include <stdio.h>

#include "lib/memfs.h"
#include "mvcc/index_file.h"
#include "mvcc/internal.h"

enum { KEYS = 3000, BLOCK = 2000 };

static const uint8_t ID[BOLT_INDEX_ID_BYTES] = "fifteen letters";

static void change(struct world *w, uint64_t i)
{
    char name[64];
    int n = snprintf(name, sizeof(name), "/registry/pods/team-%02u/pod-%05u", (unsigned)(i % 20),
                     (unsigned)i);
    struct slice key = slice_make(name, (size_t)n);
    if (prng_chance(&w->prng, 1, 6)) {
        struct wire_delete_req req = {.key = key};
        assert_int_equal(world_delete(w, &req), 0);
    } else {
        struct wire_put_req req = {.key = key, .value = SLICE_LIT("value")};
        assert_int_equal(mvcc_apply_put(w->store, &req, NULL), 0);
    }
}

static void changes(struct world *w, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        change(w, prng_below(&w->prng, KEYS));
    }
}

static void compact(struct world *w, int64_t rev)
{
    assert_int_equal(mvcc_compact(w->store, rev), 0);
    world_compact_finish(w, KEYS);
}

static struct bolt_index_ref file_write(struct world *w, struct memfs *fs, unsigned changes_between)
{
    struct mvcc_index_file *f = mvcc_index_file_begin(w->store, &fs->disk, "/member/cairn", ID);
    struct bolt_index_ref index = mvcc_index_file_id(f);
    while (!mvcc_index_file_is_done(f)) {
        if (mvcc_index_file_pack(f, w->store, BLOCK)) {
            assert_int_equal(mvcc_index_file_write(f), 0);
        }
        changes(w, changes_between);
    }
    mvcc_index_file_end(f);
    return index;
}

/* Updates the loaded index as startup does (applies the compaction, replays newer records), and
 * compares it with the store's. */
static void expect_store(struct world *w, struct keyindex *x, const struct bolt_index_ref *index)
{
    struct fake_source all;
    struct mvcc_source src = fake_source_of(&all, w->backend);
    struct slice key;
    struct slice value;
    struct backend_rev rev = {0};
    int64_t last_main = index->rev;
    keyindex_compact(x, mvcc_compact_finished_rev(w->store));
    for (struct fake_source next = all; rev.main <= index->rev;) {
        struct mvcc_source peek = {src.next, &next};
        all = next;
        if (peek.next(peek.arg, &key, &value) != 0) {
            break;
        }
        assert_int_equal(backend_rev_decode(key, &rev), 0);
    }
    assert_int_equal(mvcc_rebuild_from(x, &src, true, &last_main), 0);
    keyindex_check(x);
    assert_true(keyindex_equal(x, &w->store->index, -1));
}

static void test_file_plus_newer_records_equal_index(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct world w;
        struct keyindex x;
        struct memfs *fs = memfs_create();
        world_init(&w, seed);
        keyindex_init(&x);
        changes(&w, 6000);
        if (seed % 2 == 0) {
            compact(&w, mvcc_rev(w.store) - 100);
        }
        struct bolt_index_ref index = file_write(&w, fs, seed < 4 ? 40 : 0);
        changes(&w, 500);
        if (seed % 3 == 0) {
            compact(&w, index.rev); /* X1 */
        }
        assert_int_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &index, &x), 0);
        expect_store(&w, &x, &index);
        keyindex_deinit(&x);
        world_deinit(&w);
        memfs_destroy(fs);
    }
}

/* Keys with very long histories are written in several pieces, and gain revisions in between. */
static void test_long_histories(void **state)
{
    (void)state;
    static const char *const names[] = {"/a", "/registry/pods/team-07/pod-00007", "/z"};
    struct world w;
    struct keyindex x;
    struct memfs *fs = memfs_create();
    world_init(&w, 12);
    keyindex_init(&x);
    changes(&w, 1000);
    for (unsigned i = 0; i < 5 * MVCC_INDEX_LONG_REVS / 2; i++) {
        struct wire_put_req req = {.key = slice_cstr(names[i % 2 * 2]), .value = SLICE_LIT("v")};
        assert_int_equal(mvcc_apply_put(w.store, &req, NULL), 0);
        req.key = slice_cstr(names[1]);
        assert_int_equal(mvcc_apply_put(w.store, &req, NULL), 0);
    }
    struct mvcc_index_file *f = mvcc_index_file_begin(w.store, &fs->disk, "/member/cairn", ID);
    struct bolt_index_ref index = mvcc_index_file_id(f);
    unsigned waits = 0;
    while (!mvcc_index_file_is_done(f)) {
        if (mvcc_index_file_pack(f, w.store, BLOCK)) {
            assert_int_equal(mvcc_index_file_write(f), 0);
        } else {
            waits++;
        }
        for (size_t i = 0; i < 3; i++) {
            struct wire_delete_req req = {.key = slice_cstr(names[i])};
            struct wire_put_req again = {.key = req.key, .value = SLICE_LIT("again")};
            assert_int_equal(mvcc_apply_delete(w.store, &req, NULL), 0);
            assert_int_equal(mvcc_apply_put(w.store, &again, NULL), 0);
        }
    }
    mvcc_index_file_end(f);
    assert_true(waits >= 6);
    assert_int_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &index, &x), 0);
    expect_store(&w, &x, &index);
    keyindex_deinit(&x);
    world_deinit(&w);
    memfs_destroy(fs);
}

static struct memfs_node *find_index_file(struct memfs *fs)
{
    return memfs_find(fs, "/member/cairn/index-6669667465656e206c65747465727300");
}

static void test_corrupt_file_is_rejected(void **state)
{
    (void)state;
    struct world w;
    struct keyindex x;
    struct memfs *fs = memfs_create();
    world_init(&w, 9);
    keyindex_init(&x);
    changes(&w, 300);
    struct bolt_index_ref index = file_write(&w, fs, 0);
    struct buf *bytes = &find_index_file(fs)->bytes;
    for (size_t i = 0; i < bytes->len; i++) {
        bytes->data[i] ^= 0x10;
        assert_int_not_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &index, &x), 0);
        assert_int_equal(x.tree.key_count, 0);
        bytes->data[i] ^= 0x10;
    }
    size_t len = bytes->len;
    for (bytes->len = 0; bytes->len < len; bytes->len += 7) {
        assert_int_not_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &index, &x), 0);
    }
    bytes->len = len;
    struct bolt_index_ref other = index;
    other.rev++;
    assert_int_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &other, &x), ERR_VERSION);
    other.id[3]++;
    assert_int_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &other, &x), ERR_NOT_FOUND);
    mvcc_index_file_prune(&fs->disk, "/member/cairn", &index);
    assert_int_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &index, &x), 0);
    mvcc_index_file_prune(&fs->disk, "/member/cairn", &other);
    assert_null(find_index_file(fs));
    keyindex_deinit(&x);
    world_deinit(&w);
    memfs_destroy(fs);
}

/* After any I/O error no file exists, and the next attempt succeeds. */
static void test_write_error_leaves_no_file(void **state)
{
    (void)state;
    static const enum memfs_op ops[] = {MEMFS_OPEN, MEMFS_WRITE, MEMFS_SYNC, MEMFS_RENAME};
    struct world w;
    struct keyindex x;
    struct memfs *fs = memfs_create();
    world_init(&w, 10);
    keyindex_init(&x);
    changes(&w, 500);
    for (size_t i = 0; i < sizeof(ops) / sizeof(ops[0]); i++) {
        struct mvcc_index_file *f = mvcc_index_file_begin(w.store, &fs->disk, "/member/cairn", ID);
        int err = 0;
        memfs_fail(fs, ops[i], ops[i] == MEMFS_WRITE ? 2 : 0, ERR_NO_SPACE);
        while (err == 0) {
            assert_false(mvcc_index_file_is_done(f));
            assert_true(mvcc_index_file_pack(f, w.store, BLOCK));
            err = mvcc_index_file_write(f);
        }
        assert_int_equal(err, ERR_NO_SPACE);
        assert_null(find_index_file(fs));
        mvcc_index_file_end(f);
    }
    struct bolt_index_ref index = file_write(&w, fs, 0);
    assert_int_equal(mvcc_index_file_load(&fs->disk, "/member/cairn", &index, &x), 0);
    keyindex_deinit(&x);
    world_deinit(&w);
    memfs_destroy(fs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_file_plus_newer_records_equal_index),
        cmocka_unit_test(test_long_histories),
        cmocka_unit_test(test_corrupt_file_is_rejected),
        cmocka_unit_test(test_write_error_leaves_no_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
