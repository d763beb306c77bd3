/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the WAL lifecycle (create, append, segment cut, close, reopen) and of its handling of
 * disk errors.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/prng.h"
#include "raft/raft.h"
#include "wal/internal.h"
#include "wal_fixture.h"

/* The linker wraps malloc, realloc and calloc (meson.build) so that allocations can be counted. */
static size_t alloc_count;
void *__real_malloc(size_t n);
void *__real_realloc(void *p, size_t n);
void *__real_calloc(size_t n, size_t size);
void *__wrap_malloc(size_t n);
void *__wrap_realloc(void *p, size_t n);
void *__wrap_calloc(size_t n, size_t size);

void *__wrap_malloc(size_t n)
{
    alloc_count++;
    return __real_malloc(n);
}

void *__wrap_realloc(void *p, size_t n)
{
    alloc_count++;
    return __real_realloc(p, n);
}

void *__wrap_calloc(size_t n, size_t size)
{
    alloc_count++;
    return __real_calloc(n, size);
}

static size_t count_names(struct memfs *fs, const char *suffix)
{
    size_t n = 0;
    for (size_t i = 0; i < fs->count; i++) {
        const char *p = fs->nodes[i]->path;
        size_t len = strlen(p);
        size_t m = strlen(suffix);
        n += !fs->nodes[i]->is_dir && len > m && strcmp(p + len - m, suffix) == 0 ? 1 : 0;
    }
    return n;
}

/* The expected bytes are the start of a real etcd WAL (storage-formats 3.3). */
static void create_matches_etcd_bytes(void **state)
{
    (void)state;
    static const uint8_t want[] = {
        0x04, 0, 0, 0, 0, 0, 0, 0x84, 0x08, 0x04, 0x10, 0x00, 0, 0, 0, 0, /* crc 0 */
        0x1e, 0, 0, 0, 0, 0, 0, 0x82, 0x08, 0x01, 0x10, 0xee, 0xc9, 0x80, 0x90, 0x02, 0x1a, 0x14,
        0x08, 0xcb, 0xc5, 0xcb, 0xb3, 0x98, 0x97, 0xfd, 0xb0, 0x23,
        /* metadata: node and cluster ID */
        0x10, 0xd9, 0xdd, 0xe5, 0xaf, 0xd5, 0x82, 0xe2, 0xb9, 0x2d, 0, 0, 0x0e, 0, 0, 0, 0, 0, 0,
        0x82, 0x08, 0x05, 0x10, 0xc0, 0x96, 0xe2, 0x9e, 0x02, 0x1a, 0x04, 0x08, 0x00, 0x10, 0x00, 0,
        0, /* snapshot 0 */
    };
    struct wal_fixture f;
    wal_fixture_init(&f);
    uint64_t node = 0;
    uint64_t cluster = 0;
    assert_int_equal(varint_get(want + 35, 9, &node), 9);
    assert_int_equal(varint_get(want + 45, 9, &cluster), 9);
    const struct wal_metadata m = {node, cluster};
    f.opts.segment_bytes = 4096;
    assert_int_equal(wal_create(&f.opts, &m, &f.wal), 0);
    struct memfs_node *n = memfs_find(f.fs, WAL_SEG0);
    assert_non_null(n);
    assert_int_equal(n->bytes.len, 4096); /* preallocated */
    assert_int_equal(n->mode, 0600);
    assert_memory_equal(n->bytes.data, want, sizeof(want));
    assert_int_equal(f.wal->offset, sizeof(want));
    assert_null(memfs_find(f.fs, WAL_DIR ".tmp"));
    assert_null(memfs_find(f.fs, WAL_DIR "/.touch"));
    assert_true(wal_exists(&f.fs->disk, WAL_DIR));
    struct wal *second;
    assert_int_equal(wal_create(&f.opts, &m, &second), ERR_EXISTS);
    wal_fixture_deinit(&f);
}

/* The 280-byte WAL of storage-formats 4.5. Three etcd versions have started from it. */
static const char SPEC_JSON[] =
    "{\"id\":9989940685970519503,\"peerURLs\":[\"http://127.0.0.1:21042\"],\"name\":\"n1\"}";
static const struct wal_metadata SPEC_IDS = {UINT64_C(0x8aa3661ffa7eb5cf),
                                             UINT64_C(0x3beec5db022e5356)};

static void add_hex(struct buf *b, const char *hex)
{
    for (const char *p = hex; *p != '\0'; p += 2) {
        unsigned v;
        assert_int_equal(sscanf(p, "%2x", &v), 1);
        buf_append_byte(b, (uint8_t)v);
    }
}

static void spec_wal(struct buf *b)
{
    add_hex(b, "04000000000000840804100000000000");
    add_hex(b, "1f00000000000081");
    add_hex(b, "0801109499b9fd071a1508cfebfad3ffc3d9d18a0110d6a6b991b0bbb1f73b00");
    add_hex(b, "0e000000000000820805108fd2c9ff071a04080010000000");
    add_hex(b, "6f00000000000081");
    add_hex(b, "080210d7add8d60f1a65080110011801225d0800100018cfebfad3ffc3d9d18a01224c");
    buf_append(b, SPEC_JSON, sizeof(SPEC_JSON) - 1);
    add_hex(b, "001900000000000087");
    add_hex(b, "080310caa0b1c8041a0f080110cfebfad3ffc3d9d18a01180100000000000000");
    add_hex(b, "1b00000000000085");
    add_hex(b, "080510e4f4fcbb0f1a11080110011a0b08cfebfad3ffc3d9d18a010000000000");
    assert_int_equal(b->len, 280);
}

static void reads_spec_example(void **state)
{
    (void)state;
    struct buf b = BUF_INIT;
    struct wal_fixture f;
    spec_wal(&b);
    wal_fixture_init(&f);
    memfs_mkdir(f.fs, WAL_DIR);
    memfs_put(f.fs, WAL_SEG0, buf_slice(&b));
    buf_deinit(&b);
    struct raft_snapshot_meta snap;
    assert_int_equal(wal_newest_snapshot(&f.opts, &snap), 0);
    assert_true(snap.index == 1 && snap.term == 1 && snap.conf.voters.count == 1);
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
    assert_int_equal(f.contents.count, 1);
    assert_true(f.contents.metadata.node_id == SPEC_IDS.node_id &&
                f.contents.metadata.cluster_id == SPEC_IDS.cluster_id);
    assert_true(f.contents.hard_state.commit == 1 && f.contents.hard_state.term == 1);
    struct raft_conf_change cc;
    assert_int_equal(raft_conf_change_v1_decode(f.contents.entries[0].data, &cc), 0);
    assert_true(slice_equal_cstr(cc.context, SPEC_JSON));
    assert_int_equal(wal_fixture_recover(&f, 1, 1), 0);
    assert_int_equal(f.contents.count, 0);
    assert_true(f.contents.has_snapshot);
    wal_fixture_deinit(&f);
}

static void writes_spec_example(void **state)
{
    (void)state;
    struct buf want = BUF_INIT;
    struct buf data = BUF_INIT;
    struct wal_fixture f;
    spec_wal(&want);
    wal_fixture_init(&f);
    f.opts.segment_bytes = 4096;
    assert_int_equal(wal_create(&f.opts, &SPEC_IDS, &f.wal), 0);
    const struct raft_conf_change cc = {
        .type = RAFT_CONF_ADD_NODE, .node_id = SPEC_IDS.node_id, .context = slice_cstr(SPEC_JSON)};
    raftpb_conf_change_encode(&data, &cc, RAFTPB_ZEROS);
    const struct raft_entry e = {
        .term = 1, .index = 1, .type = RAFT_ENTRY_CONF_CHANGE, .data = buf_slice(&data)};
    const struct raft_hard_state hs = {1, SPEC_IDS.node_id, 1};
    struct raft_snapshot_meta s = {.index = 1, .term = 1};
    s.conf.voters = (struct raft_ids){1, {SPEC_IDS.node_id}};
    assert_int_equal(wal_append(f.wal, &e, 1, &hs), 0);
    assert_int_equal(wal_append_snapshot(f.wal, &s), 0);
    /* The example omits auto_leave, which etcd's Raft and Cairn both write, so the last record is
     * not compared. */
    assert_int_equal(f.wal->offset, 280);
    assert_memory_equal(memfs_find(f.fs, WAL_SEG0)->bytes.data, want.data, 240);
    buf_deinit(&data);
    buf_deinit(&want);
    wal_fixture_deinit(&f);
}

static void one_write_and_one_sync_per_batch(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1 << 20);
    unsigned writes = f.fs->calls[MEMFS_WRITE];
    unsigned syncs = f.fs->calls[MEMFS_SYNC_DATA];
    wal_fixture_append(&f, 1, 100, 1, 100, 50);
    assert_int_equal(f.fs->calls[MEMFS_WRITE], writes + 1);
    assert_int_equal(f.fs->calls[MEMFS_SYNC_DATA], syncs + 1);
    assert_int_equal(wal_sync(f.wal), 0); /* nothing to do */
    assert_int_equal(f.fs->calls[MEMFS_SYNC_DATA], syncs + 1);
    for (raft_index i = 101; i <= 110; i++) { /* appends alone do not write */
        const struct raft_entry e = {.term = 1, .index = i};
        assert_int_equal(wal_append(f.wal, &e, 1, NULL), 0);
    }
    assert_int_equal(wal_sync(f.wal), 0);
    assert_int_equal(f.fs->calls[MEMFS_WRITE], writes + 2);
    wal_fixture_deinit(&f);
}

/* Compares random batches, segment sizes and encodings with a plain list of entries. */
static void append_and_reopen_match_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct prng p;
        struct wal_fixture f;
        struct raft_entry_id model[4096];
        size_t lens[4096];
        size_t n = 0;
        raft_term term = 1;
        struct raft_hard_state hs = {0, 0, 0};
        prng_init(&p, seed);
        wal_fixture_init(&f);
        f.opts.encoding = seed % 2 == 0 ? RAFTPB_SPARSE : RAFTPB_ZEROS;
        wal_fixture_create(&f, 2048 + prng_below(&p, 8192));
        for (int step = 0; step < 60; step++) {
            /* a new leader overwrites the tail */
            if (prng_chance(&p, 1, 6) && n > hs.commit) {
                term++;
                n = (size_t)(hs.commit + prng_below(&p, n - hs.commit + 1));
            }
            size_t count = prng_below(&p, 12);
            size_t len = prng_chance(&p, 1, 10) ? 3000 : prng_below(&p, 200);
            for (size_t i = 0; i < count; i++) {
                model[n + i] = (struct raft_entry_id){term, n + i + 1};
                lens[n + i] = len;
            }
            raft_index commit = count == 0 ? 0 : n + prng_below(&p, count) + 1;
            commit = commit > hs.commit ? commit : hs.commit;
            wal_fixture_append(&f, n + 1, count, term, len, commit);
            n += count;
            if (commit > 0) {
                hs = (struct raft_hard_state){term, 1, commit};
            }
            if (prng_chance(&p, 1, 8)) {
                wal_set_encoding(f.wal, prng_chance(&p, 1, 2) ? RAFTPB_SPARSE : RAFTPB_ZEROS);
                assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
            }
        }
        assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
        assert_int_equal(f.contents.count, n);
        assert_true(f.contents.hard_state.commit == hs.commit &&
                    f.contents.hard_state.term == hs.term);
        for (size_t i = 0; i < n; i++) {
            wal_fixture_expect(&f.contents, i, model[i].index, 1, model[i].term, lens[i]);
        }
        wal_fixture_deinit(&f);
    }
}

/* A touch probes the disk without changing the file, at any offset in a segment and at its end. */
static void a_touch_changes_nothing(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 16384);
    for (raft_index i = 1; i <= 200; i++) {
        struct buf before = BUF_INIT;
        wal_fixture_append(&f, i, 1, 1, 100, i);
        buf_append_slice(&before, buf_slice(&memfs_find(f.fs, WAL_SEG0)->bytes));
        unsigned syncs = f.fs->calls[MEMFS_SYNC_DATA];
        assert_int_equal(wal_touch(f.wal), 0);
        assert_int_equal(wal_sync(f.wal), 0);
        assert_in_range(f.fs->calls[MEMFS_SYNC_DATA], syncs, syncs + 1);
        assert_true(slice_equal(buf_slice(&before), buf_slice(&memfs_find(f.fs, WAL_SEG0)->bytes)));
        buf_deinit(&before);
    }
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
    wal_fixture_expect(&f.contents, 0, 1, 200, 1, 100);
    wal_fixture_deinit(&f);
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1 << 20);
    memfs_fail(f.fs, MEMFS_WRITE, 0, ERR_NO_SPACE);
    assert_int_equal(wal_touch(f.wal), 0); /* a full disk is not a failed disk */
    memfs_fail(f.fs, MEMFS_WRITE, 0, ERR_IO);
    assert_int_equal(wal_touch(f.wal), ERR_IO);
    wal_fixture_deinit(&f);
}

/* Checks the name and header of the next segment, and that the old one is truncated to its content
 * (storage-formats 3.7). */
static void cut_makes_the_next_segment(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    struct wal_prealloc_job job;
    assert_true(wal_prealloc_begin(f.wal, &job));
    assert_false(wal_prealloc_begin(f.wal, &(struct wal_prealloc_job){.err = 0}));
    wal_prealloc_run(&job);
    assert_int_equal(wal_prealloc_end(f.wal, &job), 0);
    assert_non_null(memfs_find(f.fs, WAL_DIR "/0.tmp"));
    wal_fixture_append(&f, 1, 20, 1, 100, 5);
    assert_int_equal(wal_seq(f.wal), 1);
    struct memfs_node *one = memfs_find(f.fs, WAL_DIR "/0000000000000001-0000000000000015.wal");
    assert_non_null(one);
    assert_null(memfs_find(f.fs, WAL_DIR "/0.tmp"));
    struct memfs_node *zero = memfs_find(f.fs, WAL_SEG0);
    assert_true(zero->bytes.len > 2000 && zero->bytes.len % 8 == 0);
    assert_int_equal(one->bytes.len, 1024);
    /* The first record is a CRC record with the running CRC at the end of segment 0. */
    assert_int_equal(load_le64(one->bytes.data) & 0xff, one->bytes.data[7] == 0 ? 8 : 7);
    assert_int_equal(one->bytes.data[8], 0x08);
    assert_int_equal(one->bytes.data[9], 0x04);
    assert_int_equal(f.wal->segment_count, 2);
    /* The temporary names alternate. */
    assert_true(wal_prealloc_begin(f.wal, &job));
    wal_prealloc_run(&job);
    assert_int_equal(wal_prealloc_end(f.wal, &job), 0);
    assert_non_null(memfs_find(f.fs, WAL_DIR "/1.tmp"));
    /* a clean shutdown removes the preallocated file */
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
    assert_null(memfs_find(f.fs, WAL_DIR "/1.tmp"));
    assert_int_equal(f.contents.count, 20);
    assert_true(f.contents.hard_state.commit == 5);
    wal_fixture_deinit(&f);
}

/* Data that a crash left in the preallocated file must not reappear after a shorter header. */
static void stale_preallocated_file_is_cleared(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1024);
    uint8_t junk[1024];
    memset(junk, 0xff, sizeof(junk));
    memfs_put(f.fs, WAL_DIR "/0.tmp", slice_make(junk, sizeof(junk)));
    wal_fixture_append(&f, 1, 20, 1, 100, 5);
    wal_fixture_append(&f, 21, 1, 1, 10, 21);
    assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
    assert_int_equal(f.contents.count, 21);
    wal_fixture_deinit(&f);
}

static void full_disk_postpones_the_cut(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 4096);
    f.fs->space = 3000; /* too little for a new segment, but enough to grow this one */
    struct wal_prealloc_job job;
    assert_true(wal_prealloc_begin(f.wal, &job));
    wal_prealloc_run(&job);
    assert_int_equal(wal_prealloc_end(f.wal, &job), ERR_NO_SPACE);
    assert_true(wal_is_short_of_space(f.wal));
    assert_null(memfs_find(f.fs, WAL_DIR "/0.tmp")); /* no partial file holds on to space */
    /* exceeds the segment size; the cut is postponed */
    wal_fixture_append(&f, 1, 40, 1, 100, 40);
    assert_int_equal(wal_seq(f.wal), 0);
    f.fs->space = 1 << 20;
    wal_fixture_append(&f, 41, 1, 1, 10, 41);
    assert_int_equal(wal_seq(f.wal), 1);
    assert_false(wal_is_short_of_space(f.wal));
    f.fs->space = 0;
    memfs_fail(f.fs, MEMFS_WRITE, 0, ERR_NO_SPACE);
    struct raft_entry e = {.term = 1, .index = 42};
    assert_int_equal(wal_append(f.wal, &e, 1, NULL), 0);
    assert_int_equal(wal_write(f.wal), ERR_NO_SPACE);
    /* the error is permanent */
    assert_int_equal(wal_append(f.wal, &e, 1, NULL), ERR_NO_SPACE);
    assert_int_equal(wal_sync(f.wal), ERR_NO_SPACE);
    wal_error(f.wal, &f.error);
    assert_true(strstr(buf_cstr(&f.error), "write failed") != NULL);
    wal_fixture_deinit(&f);
}

static void failed_sync_is_never_retried(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 4096);
    struct raft_entry e = {.term = 1, .index = 1};
    assert_int_equal(wal_append(f.wal, &e, 1, NULL), 0);
    memfs_fail(f.fs, MEMFS_SYNC_DATA, 0, ERR_IO);
    assert_int_equal(wal_sync(f.wal), ERR_IO);
    unsigned syncs = f.fs->calls[MEMFS_SYNC_DATA];
    assert_int_equal(wal_sync(f.wal), ERR_IO);
    assert_int_equal(wal_append(f.wal, &e, 1, NULL), ERR_IO);
    assert_int_equal(wal_close(f.wal), ERR_IO);
    f.wal = NULL;
    assert_int_equal(f.fs->calls[MEMFS_SYNC_DATA], syncs);
    wal_fixture_deinit(&f);
}

/* Fails each disk call once in turn. The WAL must not crash, and everything synced before the
 * failure must be recovered. */
static void synced_entries_survive_any_single_failure(void **state)
{
    (void)state;
    for (int op = MEMFS_OPEN; op < MEMFS_OPS; op++) {
        for (unsigned after = 0; after < 60; after++) {
            struct wal_fixture f;
            wal_fixture_init(&f);
            f.opts.segment_bytes = 1024;
            const struct wal_metadata m = {1, 2};
            memfs_fail(f.fs, (enum memfs_op)op, after, ERR_IO);
            int err = wal_create(&f.opts, &m, &f.wal);
            raft_index synced = 0;
            for (raft_index i = 1; err == 0 && i <= 30; i++) {
                struct raft_entry e = {.term = 1,
                                       .index = i,
                                       .data = SLICE_LIT("some data here, "
                                                         "and more of it")};
                const struct raft_hard_state hs = {1, 1, i};
                err = wal_append(f.wal, &e, 1, &hs);
                if (err == 0) {
                    err = wal_sync(f.wal);
                }
                synced = err == 0 ? i : synced;
            }
            f.fs->fail_op = MEMFS_NONE;
            if (wal_exists(&f.fs->disk, WAL_DIR)) {
                assert_int_equal(wal_fixture_recover(&f, 0, 0), 0);
                assert_true(f.contents.count >= synced);
            } else {
                assert_int_equal(synced, 0);
            }
            wal_fixture_deinit(&f);
        }
    }
}

static void create_failure_after_rename_leaves_nothing(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    const struct wal_metadata m = {1, 2};
    f.opts.segment_bytes = 1024;
    memfs_mkdir(f.fs, WAL_DIR);
    memfs_fail(f.fs, MEMFS_SYNC_DIR, 0, ERR_IO);
    assert_int_equal(wal_create(&f.opts, &m, &f.wal), ERR_IO);
    assert_int_equal(count_names(f.fs, ""), 0);
    assert_int_equal(wal_create(&f.opts, &m, &f.wal), 0);
    wal_fixture_deinit(&f);
}

/* The directory may be the root of a volume, or may hold unrelated files by mistake. */
static void create_removes_nothing(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    const struct wal_metadata m = {1, 2};
    f.opts.segment_bytes = 1024;
    memfs_mkdir(f.fs, WAL_DIR);
    memfs_mkdir(f.fs, WAL_DIR "/lost+found");
    memfs_put(f.fs, WAL_DIR "/letters.txt", SLICE_LIT("dear"));
    memfs_put(f.fs, WAL_DIR ".tmp/other", SLICE_LIT("dear"));
    assert_int_equal(wal_create(&f.opts, &m, &f.wal), ERR_NOT_EMPTY);
    assert_non_null(strstr(buf_cstr(&f.error), "letters.txt"));
    assert_int_equal(count_names(f.fs, ""), 2);
    assert_int_equal(f.fs->disk.ops->unlink(&f.fs->disk, WAL_DIR "/letters.txt"), 0);
    assert_int_equal(wal_create(&f.opts, &m, &f.wal), 0);
    assert_non_null(memfs_find(f.fs, WAL_DIR "/lost+found"));
    assert_non_null(memfs_find(f.fs, WAL_DIR ".tmp/other"));
    wal_fixture_deinit(&f);
}

static void large_batches_need_one_sync_each(void **state)
{
    (void)state;
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1 << 24);
    uint64_t syncs = f.fs->calls[MEMFS_SYNC_DATA];
    wal_fixture_append(&f, 1, 1000, 1, 64, 1);
    uint64_t before = wal_bytes_written(f.wal);
    wal_fixture_append(&f, 1001, 1000, 1, 64, 1001);
    assert_true(wal_bytes_written(f.wal) - before > 1000 * 64);
    assert_int_equal(f.fs->calls[MEMFS_SYNC_DATA], syncs + 2);
    wal_fixture_deinit(&f);
}

/* After a first batch has sized the WAL's buffer, a smaller batch allocates nothing. */
static void append_does_not_allocate_per_record(void **state)
{
    (void)state;
    static struct raft_entry entries[1000];
    struct wal_fixture f;
    wal_fixture_init(&f);
    wal_fixture_create(&f, 1 << 24);
    wal_fixture_append(&f, 1, 2000, 1, 64, 1);
    size_t before = alloc_count;
    struct rcbuf *data = rcbuf_from(SLICE_LIT("the payload of every entry"));
    assert_true(alloc_count > before); /* the wrappers are in effect */
    for (size_t i = 0; i < ARRAY_LEN(entries); i++) {
        entries[i] = (struct raft_entry){
            .term = 1, .index = 2001 + i, .owner = data, .data = rcbuf_slice(data)};
    }
    before = alloc_count;
    assert_int_equal(wal_append(f.wal, entries, ARRAY_LEN(entries), NULL), 0);
    assert_int_equal(wal_sync(f.wal), 0);
    assert_int_equal(alloc_count, before);
    rcbuf_unref(data);
    wal_fixture_deinit(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(create_matches_etcd_bytes),
        cmocka_unit_test(reads_spec_example),
        cmocka_unit_test(writes_spec_example),
        cmocka_unit_test(one_write_and_one_sync_per_batch),
        cmocka_unit_test(append_and_reopen_match_model),
        cmocka_unit_test(a_touch_changes_nothing),
        cmocka_unit_test(cut_makes_the_next_segment),
        cmocka_unit_test(stale_preallocated_file_is_cleared),
        cmocka_unit_test(full_disk_postpones_the_cut),
        cmocka_unit_test(failed_sync_is_never_retried),
        cmocka_unit_test(synced_entries_survive_any_single_failure),
        cmocka_unit_test(create_failure_after_rename_leaves_nothing),
        cmocka_unit_test(create_removes_nothing),
        cmocka_unit_test(large_batches_need_one_sync_each),
        cmocka_unit_test(append_does_not_allocate_per_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
