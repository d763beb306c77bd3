/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the backend's segments, batches and views: when changes are committed, and what readers
 * see.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "backend/backend.h"
#include "backend/internal.h"
#include "backend/write_buffer.h"
#include "base/limits.h"
#include "bolt/page.h"
#include "bolt/whole_file.h"
#include "sim/world/disk.h"

static const char *const buckets[] = {"key", "meta", "users"};

struct fixture {
    struct sim_disk *disk;
    struct backend *b;
    uint64_t last_index; /* last index passed to on_batch */
};

static void on_batch(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term)
{
    struct fixture *f = arg;
    char text[32];
    (void)term;
    f->last_index = index;
    size_t n = (size_t)snprintf(text, sizeof(text), "%llu", (unsigned long long)index);
    backend_batch_put(batch, 1, SLICE_LIT("index"), slice_make(text, n));
}

static void open_backend(struct fixture *f)
{
    struct backend_options o = {
        .disk = sim_disk_env(f->disk),
        .path = "db",
        .bucket_names = buckets,
        .bucket_count = ARRAY_LEN(buckets),
        .compaction_end_key = "finished",
        .compaction_end_bucket = 1,
        .on_batch = on_batch,
        .on_batch_arg = f,
    };
    assert_int_equal(backend_open(&o, &f->b), 0);
}

static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof(*f));
    f->disk = sim_disk_create();
    open_backend(f);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    backend_close(f->b);
    sim_disk_destroy(f->disk);
    mem_free(f);
    return 0;
}

static struct backend_rev rev(int64_t main)
{
    return (struct backend_rev){main, 0, false};
}

static void record(struct fixture *f, int64_t main, const char *text)
{
    memcpy(backend_record_add(f->b, rev(main), strlen(text)), text, strlen(text));
}

static int commit(struct fixture *f, uint64_t durable, uint64_t now)
{
    struct backend_batch *batch = backend_batch_prepare(f->b, durable, now, true);
    if (batch == NULL) {
        return ERR_AGAIN;
    }
    int err = backend_batch_commit(batch);
    return backend_batch_finish(f->b, batch, err);
}

static void expect(struct fixture *f, int64_t main, const char *text)
{
    struct backend_record r;
    int err = backend_record_get(f->b, rev(main), &r);
    if (err == ERR_COLD) {
        struct backend_view *v = backend_view_acquire(f->b);
        err = backend_view_record_get(v, rev(main), &r);
        backend_view_release(v);
    }
    if (text == NULL) {
        assert_int_equal(err, ERR_NOT_FOUND);
        return;
    }
    assert_int_equal(err, 0);
    assert_true(slice_equal_cstr(r.value, text));
    backend_record_release(&r);
}

static void reads_from_write_buffer_and_file(void **state)
{
    struct fixture *f = *state;
    record(f, 2, "two");
    record(f, 3, "three");
    expect(f, 2, "two");
    backend_seal(f->b, 5, 1, 100);
    assert_int_equal(commit(f, 5, 100), 0);
    assert_int_equal(backend_committed_index(f->b), 5);
    assert_int_equal(f->b->write_buffer.bytes, 0);
    expect(f, 2, "two");
    expect(f, 3, "three");
    expect(f, 4, NULL);
    backend_record_remove(f->b, rev(2), 0);
    backend_seal(f->b, 6, 1, 100);
    assert_int_equal(commit(f, 6, 100), 0);
    expect(f, 2, NULL);
    backend_check(f->b);
}

static void leaves_cover_all_records(void **state)
{
    enum { RECORDS = 3000, BYTES = 300, AT_ONCE = 7 };
    struct fixture *f = *state;
    struct backend_leaf leaves[AT_ONCE];
    char text[BYTES + 1];
    memset(text, 'x', BYTES);
    text[BYTES] = 0;
    for (int64_t i = 2; i < RECORDS + 2; i++) {
        record(f, i, text);
    }
    /* still in the write buffer */
    assert_int_equal(backend_leaves(f->b, rev(2), leaves, AT_ONCE), 0);
    backend_seal(f->b, 5, 1, 100);
    assert_int_equal(commit(f, 5, 100), 0);
    uint64_t sum = 0;
    int64_t next = 2;
    while (next < RECORDS + 2) {
        expect(f, next, text); /* loads its branch page into the cache */
        size_t n = backend_leaves(f->b, rev(next), leaves, AT_ONCE);
        assert_in_range(n, 1, AT_ONCE);
        for (size_t i = 0; i < n; i++) {
            assert_true(leaves[i].end > next);
            sum += leaves[i].bytes;
            next = leaves[i].end;
        }
    }
    assert_true(next == INT64_MAX);
    assert_in_range(sum, RECORDS * BYTES, backend_size_in_use_bytes(f->b));
}

/* A file may contain records with revision 0, although etcd never writes them. Compaction removes
 * them. */
static void record_of_revision_0_is_removed(void **state)
{
    struct fixture *f = *state;
    backend_record_remove(f->b, rev(0), 0);
    backend_seal(f->b, 1, 1, 1);
    assert_int_equal(commit(f, 1, 1), 0);
    expect(f, 0, NULL);
}

static void commit_stops_at_the_durable_index(void **state)
{
    struct fixture *f = *state;
    record(f, 2, "a");
    backend_seal(f->b, 10, 1, 1);
    record(f, 3, "b");
    backend_seal(f->b, 11, 1, 1);
    record(f, 4, "c");
    backend_seal(f->b, 12, 1, 1);
    assert_int_equal(commit(f, 9, 1), ERR_AGAIN);
    assert_int_equal(commit(f, 11, 1), 0);
    assert_int_equal(f->last_index, 11);
    assert_int_equal(backend_committed_index(f->b), 11);
    expect(f, 4, "c"); /* still in the write buffer */
    assert_true(f->b->write_buffer.bytes > 0);
    assert_int_equal(commit(f, 12, 1), 0);
    expect(f, 4, "c");
}

static void batch_is_due_by_time_or_op_count(void **state)
{
    struct fixture *f = *state;
    record(f, 2, "a");
    backend_seal(f->b, 1, 1, 1000);
    assert_null(backend_batch_prepare(f->b, 1, 1000 + LIMIT_BATCH_INTERVAL_MS - 1, false));
    assert_int_equal(backend_due_ms(f->b), 1000 + LIMIT_BATCH_INTERVAL_MS);
    struct backend_batch *batch =
        backend_batch_prepare(f->b, 1, 1000 + LIMIT_BATCH_INTERVAL_MS, false);
    assert_non_null(batch);
    assert_true(backend_is_busy(f->b));
    assert_null(backend_batch_prepare(f->b, 1, 5000, true)); /* one batch at a time */
    assert_int_equal(backend_batch_finish(f->b, batch, backend_batch_commit(batch)), 0);
    assert_int_equal(backend_due_ms(f->b), UINT64_MAX);
    for (int64_t i = 0; i < LIMIT_BATCH_OPS; i++) {
        record(f, 10 + i, "x");
    }
    backend_seal(f->b, 2, 1, 2000);
    batch = backend_batch_prepare(f->b, 2, 2000, false);
    assert_non_null(batch);
    assert_int_equal(backend_batch_finish(f->b, batch, backend_batch_commit(batch)), 0);
}

static void empty_segment_advances_the_index(void **state)
{
    struct fixture *f = *state;
    backend_seal(f->b, 7, 2, 1);
    assert_true(backend_is_dirty(f->b));
    assert_int_equal(commit(f, 7, 1), 0);
    assert_int_equal(f->last_index, 7);
    assert_false(backend_is_dirty(f->b));
    assert_int_equal(commit(f, 7, 1), ERR_AGAIN);
}

static void view_is_a_stable_snapshot(void **state)
{
    struct fixture *f = *state;
    struct backend_record r;
    record(f, 2, "a");
    backend_seal(f->b, 1, 1, 1);
    assert_int_equal(commit(f, 1, 1), 0);
    assert_false(backend_has_readers(f->b));
    struct backend_view *v = backend_view_acquire(f->b);
    assert_true(backend_has_readers(f->b)); /* even for the newest view */
    for (int64_t i = 3; i < 40; i++) {
        record(f, i, "later");
        backend_record_remove(f->b, rev(i - 1), 0);
        backend_seal(f->b, (uint64_t)i, 1, 1);
        assert_int_equal(commit(f, (uint64_t)i, 1), 0);
    }
    assert_int_equal(backend_view_index(v), 1);
    assert_int_equal(backend_view_record_get(v, rev(2), &r), 0);
    assert_true(slice_equal_cstr(r.value, "a"));
    backend_record_release(&r);
    assert_int_equal(backend_view_record_get(v, rev(5), &r), ERR_NOT_FOUND);
    assert_true(backend_has_readers(f->b));
    backend_view_release(v);
    expect(f, 2, NULL);
    assert_int_equal(backend_open_views(f->b), 1);
    assert_false(backend_has_readers(f->b));
}

static void put_and_delete_in_other_buckets(void **state)
{
    struct fixture *f = *state;
    struct backend_record r;
    backend_put(f->b, 1, SLICE_LIT("k"), SLICE_LIT("v1"));
    backend_put(f->b, 1, SLICE_LIT("k"), SLICE_LIT("v2"));
    backend_put(f->b, 1, SLICE_LIT("gone"), SLICE_LIT("x"));
    backend_delete(f->b, 1, SLICE_LIT("gone"));
    backend_seal(f->b, 1, 1, 1);
    assert_int_equal(commit(f, 1, 1), 0);
    struct backend_view *v = backend_view_acquire(f->b);
    assert_int_equal(backend_view_get(v, 1, SLICE_LIT("k"), &r), 0);
    assert_true(slice_equal_cstr(r.value, "v2"));
    backend_record_release(&r);
    assert_int_equal(backend_view_get(v, 1, SLICE_LIT("gone"), &r), ERR_NOT_FOUND);
    assert_int_equal(backend_view_get(v, 1, SLICE_LIT("index"), &r), 0);
    assert_true(slice_equal_cstr(r.value, "1"));
    backend_record_release(&r);
    backend_view_release(v);
}

static void write_buffer_fills_by_op_count(void **state)
{
    struct fixture *f = *state;
    int64_t i = 2;
    for (; !backend_is_full(f->b); i++) {
        assert_true(i < (int64_t)LIMIT_BATCH_OPS * (LIMIT_WRITE_BUFFER_BATCHES + 1));
        record(f, i, "x");
    }
    backend_seal(f->b, 1, 1, 1);
    assert_int_equal(commit(f, 1, 1), 0);
    assert_false(backend_is_full(f->b));
    expect(f, i - 1, "x");
}

/* Clients must not have to wait until a compaction's removals are committed. */
static void compaction_does_not_block_clients(void **state)
{
    struct fixture *f = *state;
    int64_t i = 2;
    for (; !backend_compaction_must_wait(f->b); i++) {
        assert_true(i < (int64_t)LIMIT_BATCH_OPS * LIMIT_WRITE_BUFFER_BATCHES / 4);
        backend_record_remove(f->b, rev(i), 0);
    }
    for (int64_t end = i + (int64_t)LIMIT_BATCH_OPS * LIMIT_WRITE_BUFFER_BATCHES / 2; i < end;
         i++) {
        record(f, i, "x");
    }
    assert_false(backend_is_full(f->b));
    backend_seal(f->b, 1, 1, 1);
    assert_int_equal(commit(f, 1, 1), 0);
    assert_false(backend_compaction_must_wait(f->b));
}

static void clients_do_not_block_compaction(void **state)
{
    struct fixture *f = *state;
    for (int64_t i = 2; !backend_is_full(f->b); i++) {
        record(f, i, "x");
    }
    assert_false(backend_compaction_must_wait(f->b));
}

/* A commit keeps in memory every leaf that it removes records from. Without a limit, that once came
 * to 5,000 leaves of 1 MB. */
static void large_leaves_limit_removals_per_commit(void **state)
{
    enum { LEAF = 1 << 20, LEAVES_MAX = LIMIT_COMMIT_LEAVES_BYTES / LEAF };
    struct fixture *f = *state;
    for (int64_t i = 2; i < 2 + 2 * LEAVES_MAX; i++) {
        record(f, i, "x");
    }
    backend_seal(f->b, 1, 1, 1);
    assert_int_equal(commit(f, 1, 1), 0);
    for (int64_t round = 0; round < 2; round++) {
        for (int64_t i = 0; i < LEAVES_MAX; i++) {
            assert_false(backend_compaction_must_wait(f->b));
            backend_record_remove(f->b, rev(2 + round * LEAVES_MAX + i), LEAF);
        }
        assert_true(backend_compaction_must_wait(f->b));
        assert_false(backend_is_full(f->b));
        backend_seal(f->b, 1, 1, 1);
        assert_int_equal(commit(f, 1, 1), 0);
    }
}

static void write_buffer_fills_by_bytes(void **state)
{
    struct fixture *f = *state;
    for (int64_t i = 2; !backend_is_full(f->b); i++) {
        assert_true(i < 100);
        memset(backend_record_add(f->b, rev(i), 1 << 20), 'x', 1 << 20);
    }
    assert_true(f->b->write_buffer.bytes >= LIMIT_WRITE_BUFFER_BYTES);
    backend_seal(f->b, 1, 1, 1);
    assert_int_equal(commit(f, 1, 1), 0);
    assert_int_equal(f->b->write_buffer.bytes, 0);
}

/* Changes must become committable as soon as their own index is durable, however many empty
 * segments follow. Otherwise a lagging WAL would never reach them. */
static void empty_segments_do_not_delay_changes(void **state)
{
    struct fixture *f = *state;
    record(f, 2, "a");
    backend_seal(f->b, 10, 1, 1);
    for (uint64_t i = 11; i < 30; i++) {
        backend_seal(f->b, i, 1, 1);
        backend_check(f->b);
    }
    assert_int_equal(commit(f, 10, 1000), 0);
    assert_int_equal(f->last_index, 10);
    assert_int_equal(f->b->write_buffer.bytes, 0);
    assert_int_equal(commit(f, 28, 1000), ERR_AGAIN);
    assert_int_equal(commit(f, 29, 1000), 0);
    assert_int_equal(f->last_index, 29);
    assert_false(backend_is_dirty(f->b));
}

static void commit_failure_is_permanent(void **state)
{
    struct fixture *f = *state;
    record(f, 2, "a");
    backend_seal(f->b, 1, 1, 1);
    sim_disk_fail_match(f->disk, SIM_OP_BIT(SIM_OP_SYNC_DATA), "db", 1, false, ERR_IO);
    assert_int_equal(commit(f, 1, 1), ERR_IO);
    sim_disk_faults_clear(f->disk);
    record(f, 3, "b");
    backend_seal(f->b, 2, 1, 1);
    assert_int_equal(commit(f, 2, 1), ERR_IO);
    expect(f, 2, "a"); /* still served from the write buffer */
}

/* ---- corrupt leaves ---- */

enum { RECORDS = 300, PAGE = 4096 };

static void corrupt_a_leaf(struct fixture *f)
{
    static const uint8_t zeros[PAGE];
    const struct slice nothing = slice_make(zeros, PAGE);
    struct env_disk *d = sim_disk_env(f->disk);
    struct env_file *file;
    struct buf all = BUF_INIT;
    assert_int_equal(env_read_file(d, "db", 1 << 28, &all), 0);
    assert_int_equal(d->ops->open(d, "db", ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &file), 0);
    bool is_corrupted = false;
    for (size_t at = 2 * PAGE; at < all.len && !is_corrupted; at += PAGE) {
        const uint8_t *page = all.data + at;
        if (page_flags(page) == PAGE_LEAF && page_count(page) > 2 &&
            page_key(page, 0).len == BACKEND_REV_BYTES) {
            assert_int_equal(file->ops->write_at(file, &nothing, 1, at), 0);
            is_corrupted = true;
        }
    }
    file->ops->close(file);
    buf_deinit(&all);
}

/* Repairs the leaf from its original records, omitting the first `skip` of them. */
static int repair_leaf(struct fixture *f, const struct bolt_missing_page *l, size_t skip)
{
    static uint8_t keys[RECORDS][BACKEND_TOMBSTONE_BYTES];
    struct bolt_item items[RECORDS];
    size_t count = 0;
    for (int64_t i = 0; i < RECORDS; i++) {
        struct slice key = slice_make(keys[i], backend_rev_encode(rev(i + 2), keys[i]));
        if (slice_compare(key, buf_slice(&l->from)) >= 0 &&
            (l->to.len == 0 || slice_compare(key, buf_slice(&l->to)) < 0)) {
            items[count++] = (struct bolt_item){.key = key, .value = SLICE_LIT("a record")};
        }
    }
    assert_true(count > skip);
    return backend_page_repair(f->b, l, items + skip, count - skip);
}

static void fill_and_corrupt_a_leaf(struct fixture *f, struct bolt_missing_page *out)
{
    struct bolt_scrub s;
    for (int64_t i = 0; i < RECORDS; i++) {
        record(f, i + 2, "a record");
    }
    backend_seal(f->b, 5, 1, 100);
    assert_int_equal(commit(f, 5, 100), 0);
    corrupt_a_leaf(f);
    for (int i = 0; i < 3; i++) {
        backend_shrink_cache(f->b); /* recently used pages survive two shrinks */
    }
    struct backend_view *v = backend_view_acquire(f->b);
    bolt_scrub_init(&s);
    while (bolt_scrub_step(backend_view_tx(v), &s, PAGE) != ERR_END) {
    }
    bolt_scrub_deinit(&s);
    size_t found = bolt_missing_pages_find(backend_view_tx(v), out, 1);
    backend_view_release(v);
    assert_int_equal(found, 1);
}

static bool has_finished_key(struct fixture *f, const char *bucket_name)
{
    struct backend_view *v = backend_view_acquire(f->b);
    struct bolt_bucket *bucket;
    struct bolt_value value = {0};
    assert_int_equal(
        bolt_bucket_open(backend_view_tx(v), NULL, 0, slice_cstr(bucket_name), &bucket), 0);
    int err = bolt_bucket_get(bucket, 0, SLICE_LIT("finished"), &value);
    bolt_value_release(&value);
    backend_view_release(v);
    return err == 0;
}

/* The last record stands for a tombstone: removing it before the first one would revive the key. */
static void a_compaction_waits_at_a_corrupt_page(void **state)
{
    struct fixture *f = *state;
    struct bolt_missing_page missing;
    struct backend_rev first;
    fill_and_corrupt_a_leaf(f, &missing);
    assert_true(missing.to.len > 0);
    assert_int_equal(backend_rev_decode(buf_slice(&missing.from), &first), 0);
    backend_record_remove(f->b, first, 0);
    backend_record_remove(f->b, rev(RECORDS + 1), 0);
    backend_put(f->b, 1, SLICE_LIT("finished"), SLICE_LIT("yes"));
    backend_put(f->b, 2, SLICE_LIT("finished"), SLICE_LIT("a user with the marker's name"));
    record(f, RECORDS + 2, "later");
    backend_seal(f->b, 6, 1, 200);
    assert_int_equal(commit(f, 6, 200), 0);
    expect(f, RECORDS + 1, "a record");
    expect(f, RECORDS + 2, "later");
    assert_false(has_finished_key(f, "meta"));
    assert_true(has_finished_key(f, "users"));
    assert_true(backend_has_deferred_removals(f->b) && backend_compaction_must_wait(f->b));

    assert_int_equal(repair_leaf(f, &missing, 1), ERR_MISMATCH);
    assert_int_equal(repair_leaf(f, &missing, 0), 0);
    backend_seal(f->b, 7, 1, 300);
    assert_int_equal(commit(f, 7, 300), 0);
    expect(f, first.main, NULL);
    expect(f, RECORDS + 1, NULL);
    assert_true(has_finished_key(f, "meta"));
    assert_false(backend_has_deferred_removals(f->b) || backend_compaction_must_wait(f->b));
    bolt_missing_page_deinit(&missing);
}

static void revision_key_encoding(void **state)
{
    (void)state;
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    struct backend_rev out, t = {0x0102030405060708, 9, true};
    assert_int_equal(backend_rev_encode(t, key), 18);
    static const uint8_t want[] = {1, 2, 3, 4, 5, 6, 7, 8, '_', 0, 0, 0, 0, 0, 0, 0, 9, 't'};
    assert_memory_equal(key, want, sizeof(want));
    assert_int_equal(backend_rev_decode(slice_make(key, 18), &out), 0);
    assert_true(out.main == t.main && out.sub == 9 && out.is_tombstone);
    assert_int_equal(backend_rev_decode(slice_make(key, 17), &out), 0);
    assert_false(out.is_tombstone);
    assert_int_equal(backend_rev_decode(slice_make(key, 16), &out), ERR_MALFORMED);
    key[17] = 'x';
    assert_int_equal(backend_rev_decode(slice_make(key, 18), &out), ERR_MALFORMED);
    key[8] = '-';
    assert_int_equal(backend_rev_decode(slice_make(key, 17), &out), ERR_MALFORMED);
    key[8] = '_';
    key[0] = 0x80;
    assert_int_equal(backend_rev_decode(slice_make(key, 17), &out), ERR_MALFORMED);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(reads_from_write_buffer_and_file),  TEST(leaves_cover_all_records),
        TEST(record_of_revision_0_is_removed),   TEST(commit_stops_at_the_durable_index),
        TEST(batch_is_due_by_time_or_op_count),  TEST(empty_segment_advances_the_index),
        TEST(view_is_a_stable_snapshot),         TEST(put_and_delete_in_other_buckets),
        TEST(write_buffer_fills_by_op_count),    TEST(compaction_does_not_block_clients),
        TEST(clients_do_not_block_compaction),   TEST(large_leaves_limit_removals_per_commit),
        TEST(write_buffer_fills_by_bytes),       TEST(empty_segments_do_not_delay_changes),
        TEST(commit_failure_is_permanent),       TEST(a_compaction_waits_at_a_corrupt_page),
        cmocka_unit_test(revision_key_encoding),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
