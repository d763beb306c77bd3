/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of page relocation. After most records are deleted, the pages at the end of the file are
 * moved forward and the file is truncated. The contents must stay the same for every reader and
 * after every commit.
 */
#include "fixture.h"

#include "base/bytes.h"
#include "bolt/pager.h"

enum { RECORDS = 1500, PAGES_PER_STEP = 64, COMMITS_MAX = 400, EXTENT_PAGES = 320 };
enum { TRUNCATE_STEPS = (64 << 20) / BOLT_TRUNCATE_STEP_BYTES };

static struct slice key_of(unsigned i, char out[18])
{
    return slice_make(out, (size_t)snprintf(out, 18, "%016u_", i));
}

static void fill(struct bolt_db *db, uint32_t len_max)
{
    uint8_t *value = calloc(1, len_max);
    struct prng rng;
    char key[18];
    prng_init(&rng, 3);
    for (unsigned i = 0; i < RECORDS;) {
        struct bolt_tx *tx = fixture_begin(db, true);
        struct bolt_bucket *b = fixture_bucket(tx, "key", true);
        struct bolt_bucket *other = fixture_bucket(tx, "lease", true);
        bolt_bucket_pack(b);
        for (unsigned end = i + 100; i < end; i++) {
            uint32_t len = 1 + (uint32_t)prng_below(&rng, len_max);
            value[0] = (uint8_t)i;
            assert_int_equal(bolt_bucket_put(b, key_of(i, key), slice_make(value, len)), 0);
            assert_int_equal(bolt_bucket_put(other, key_of(i, key), slice_make(value, 40)), 0);
        }
        assert_int_equal(bolt_tx_commit(tx), 0);
    }
    free(value);
}

static void remove_most(struct bolt_db *db)
{
    char key[18];
    struct bolt_tx *tx = fixture_begin(db, true);
    struct bolt_bucket *b = fixture_bucket(tx, "key", false);
    bolt_bucket_pack(b);
    for (unsigned i = 0; i < RECORDS; i++) {
        /* keep the last ones, at the end of the file */
        if (i % 8 != 0 && i < RECORDS - 20) {
            assert_int_equal(bolt_bucket_delete_key(b, key_of(i, key)), 0);
        }
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
}

/* Commits and checks the file size. The older meta page is the fallback if the newer one becomes
 * corrupt, so the file must still contain the pages of both states. */
static void commit(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    uint64_t size;
    uint64_t before = db->file_bytes;
    bolt_tx_allow_truncate(tx, 0);
    assert_int_equal(bolt_tx_commit(tx), 0);
    assert_true(db->file_bytes + BOLT_TRUNCATE_STEP_BYTES >= before);
    assert_int_equal(db->file->ops->size(db->file, &size), 0);
    assert_int_equal(size, db->file_bytes);
    for (uint64_t i = 0; i < 2; i++) {
        uint8_t page[META_PAGE_BYTES];
        struct meta m;
        assert_int_equal(pager_read_bytes(db, page, sizeof(page), i * db->page_size), 0);
        assert_int_equal(meta_decode(page, &m), 0);
        assert_true(m.hwm * db->page_size <= size);
    }
}

/* Empty commits release pending pages and let the file be truncated. */
static void commit_empty(struct bolt_db *db, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        commit(fixture_begin(db, true));
    }
}

static uint64_t pages_in_use(struct bolt_db *db)
{
    struct bolt_stats n;
    bolt_db_stats(db, &n);
    return n.in_use_bytes / db->page_size;
}

/* Runs a complete relocation pass, one step per commit. Returns the number of pages moved. */
static uint64_t relocate_all(struct bolt_db *db, uint64_t target)
{
    struct bolt_relocation s;
    int err = 0;
    bolt_relocation_init(&s, target);
    for (unsigned i = 0; err == 0; i++) {
        struct bolt_tx *tx = fixture_begin(db, true);
        bolt_bucket_pack(fixture_bucket(tx, "key", false));
        uint64_t before = s.moved;
        err = bolt_relocation_step(tx, &s, PAGES_PER_STEP);
        assert_true(err == 0 || err == ERR_END);
        /* the last extent may exceed the limit */
        assert_true(s.moved - before < PAGES_PER_STEP + EXTENT_PAGES);
        commit(tx);
        fixture_check_clean(db);
        assert_true(i < COMMITS_MAX);
    }
    assert_int_equal(err, ERR_END);
    uint64_t moved = s.moved;
    bolt_relocation_deinit(&s);
    return moved;
}

static void dump(struct bolt_db *db, struct buf *out)
{
    struct bolt_tx *tx = fixture_begin(db, false);
    buf_clear(out);
    fixture_dump(tx, NULL, out);
    bolt_tx_rollback(tx);
}

static void relocation_shrinks_the_file(void **state)
{
    (void)state;
    static const uint32_t lens[] = {300, 3000, 60000};
    for (size_t i = 0; i < sizeof(lens) / sizeof(lens[0]); i++) {
        struct sim_disk *d = sim_disk_create();
        struct bolt_db *db = fixture_db(d, 0);
        struct buf before = BUF_INIT;
        struct buf after = BUF_INIT;
        fill(db, lens[i]);
        remove_most(db);
        commit_empty(db, 2);
        dump(db, &before);
        uint64_t hwm = db->meta.hwm;
        uint64_t bytes = db->file_bytes;
        uint64_t target = pages_in_use(db) * 21 / 20 + 64;
        uint64_t moved = relocate_all(db, target);
        commit_empty(db, TRUNCATE_STEPS);
        print_message("records to %u bytes: %llu pages, %llu in use, %llu after %llu moved; file "
                      "%llu -> %llu KB\n",
                      lens[i], (unsigned long long)hwm, (unsigned long long)pages_in_use(db),
                      (unsigned long long)db->meta.hwm, (unsigned long long)moved,
                      (unsigned long long)bytes / 1024, (unsigned long long)db->file_bytes / 1024);
        assert_true(db->meta.hwm <= target + 64);
        assert_true(db->file_bytes <= db->meta.hwm * db->page_size * 5 / 2 + (32 << 10));
        dump(db, &after);
        assert_true(slice_equal(buf_slice(&before), buf_slice(&after)));
        fixture_check_clean(db);
        assert_int_equal(relocate_all(db, target + 64), 0); /* nothing is left to move */
        bolt_db_close(db);
        db = fixture_db(d, 0);
        fixture_check_clean(db);
        bolt_db_close(db);
        buf_deinit(&before);
        buf_deinit(&after);
        sim_disk_destroy(d);
    }
}

static void put_some(struct bolt_db *db, unsigned from, unsigned count, uint32_t len)
{
    uint8_t *value = calloc(1, len);
    char key[18];
    struct bolt_tx *tx = fixture_begin(db, true);
    struct bolt_bucket *b = fixture_bucket(tx, "key", true);
    for (unsigned i = from; i < from + count; i++) {
        assert_int_equal(bolt_bucket_put(b, key_of(i, key), slice_make(value, len)), 0);
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
    free(value);
}

/* Regression test: the free space before the target is too small for the extent, but there is
 * enough after the target. With such values, a member's file stayed four times the size of its
 * contents. */
static void large_extent_at_the_end_is_moved(void **state)
{
    (void)state;
    enum { LONG_PAGES = 150, SHORT = 1000 }; /* two large values share one leaf extent */
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db = fixture_db(d, 0);
    put_some(db, 0, SHORT, 1000);
    uint64_t start = db->meta.hwm;
    put_some(db, SHORT, 4 * SHORT, 1000);
    put_some(db, 5 * SHORT, 2, LONG_PAGES * 4096 - 2048);
    uint64_t hwm = db->meta.hwm;
    struct bolt_tx *tx = fixture_begin(db, true);
    char key[18];
    for (unsigned i = SHORT; i < 5 * SHORT; i++) {
        assert_int_equal(bolt_bucket_delete_key(fixture_bucket(tx, "key", false), key_of(i, key)),
                         0);
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
    commit_empty(db, 2);
    assert_true(hwm > start * 3);
    (void)relocate_all(db, start + LONG_PAGES / 2);
    commit_empty(db, 2);
    assert_true(db->meta.hwm <= start + LONG_PAGES / 2 + EXTENT_PAGES);
    fixture_check_clean(db);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

/* A reader of an old state can still read all of it, also as a raw copy of the file. */
static void reader_prevents_truncation(void **state)
{
    (void)state;
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db = fixture_db(d, 0);
    struct buf before = BUF_INIT;
    struct buf after = BUF_INIT;
    fill(db, 60000);
    struct bolt_tx *reader = fixture_begin(db, false);
    uint64_t size = bolt_tx_size_bytes(reader);
    fixture_dump(reader, NULL, &before);
    remove_most(db);
    commit_empty(db, 2);
    (void)relocate_all(db, pages_in_use(db) * 21 / 20 + 64);
    commit_empty(db, 2);
    fixture_dump(reader, NULL, &after);
    assert_true(slice_equal(buf_slice(&before), buf_slice(&after)));
    assert_true(db->file_bytes >= size);
    uint8_t page[4096];
    assert_int_equal(bolt_copy_read(reader, size - sizeof(page), page, sizeof(page)), 0);
    bolt_tx_rollback(reader);
    commit_empty(db, 5); /* pages are released in batches */
    (void)relocate_all(db, pages_in_use(db) * 21 / 20 + 64);
    commit_empty(db, TRUNCATE_STEPS);
    assert_true(db->meta.hwm * db->page_size < size / 3);
    assert_true(db->file_bytes < size / 2);
    fixture_check_clean(db);
    bolt_db_close(db);
    buf_deinit(&before);
    buf_deinit(&after);
    sim_disk_destroy(d);
}

/* ---- reads and truncations ---- */

/* Records the calls on the database file. */
static struct {
    const struct env_file_ops *real;
    struct env_file_ops ops;
    unsigned reads;
    uint64_t largest_truncation;
} spy;

static int spy_read(struct env_file *f, void *dst, size_t len, uint64_t off, size_t *out_n)
{
    spy.reads++;
    return spy.real->read_at(f, dst, len, off, out_n);
}

static int spy_truncate(struct env_file *f, uint64_t size)
{
    uint64_t before;
    assert_int_equal(spy.real->size(f, &before), 0);
    spy.largest_truncation = u64_max(spy.largest_truncation, before > size ? before - size : 0);
    return spy.real->truncate(f, size);
}

/* Opens a spied-on database with an empty cache. */
static struct bolt_db *spied_db(struct sim_disk *d)
{
    struct bolt_db *db = fixture_db(d, 4096);
    fill(db, 6000);
    cache_shrink(&db->cache);
    memset(&spy, 0, sizeof(spy));
    spy.real = db->file->ops;
    spy.ops = *spy.real;
    spy.ops.read_at = spy.ops.read_cached = spy_read;
    spy.ops.truncate = spy_truncate;
    db->file->ops = &spy.ops;
    return db;
}

static void file_is_truncated_in_chunks(void **state)
{
    (void)state;
    char key[18];
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db = spied_db(d);
    struct bolt_tx *tx = fixture_begin(db, true);
    bolt_tx_set_low_priority(tx);
    struct bolt_bucket *b = fixture_bucket(tx, "key", false);
    for (unsigned i = RECORDS / 8; i < RECORDS; i++) {
        assert_int_equal(bolt_bucket_delete_key(b, key_of(i, key)), 0);
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
    assert_true(spy.reads > RECORDS / 10);
    commit_empty(db, 3);
    (void)relocate_all(db, pages_in_use(db) + 64);
    commit_empty(db, 5);
    assert_int_equal(spy.largest_truncation, ENV_BACKGROUND_CHUNK_BYTES);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

/* During compaction, the main thread makes this call for every few leaves. */
static void listing_leaves_does_not_read_them(void **state)
{
    (void)state;
    enum { AT_ONCE = 4 };
    char key[18];
    struct bolt_leaf leaves[AT_ONCE];
    struct bolt_cursor c;
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db = spied_db(d);
    struct bolt_tx *tx = fixture_begin(db, false);
    bolt_cursor_init(&c, tx, fixture_bucket(tx, "key", false), BOLT_READ_CACHED);
    spy.reads = 0;
    for (unsigned i = 0; i < RECORDS; i++) {
        assert_in_range(bolt_cursor_leaves(&c, key_of(i, key), leaves, AT_ONCE), 1, AT_ONCE);
        assert_true(leaves[0].end.len == 0 || slice_compare(key_of(i, key), leaves[0].end) < 0);
    }
    assert_int_equal(bolt_cursor_leaves(&c, key_of(RECORDS, key), leaves, AT_ONCE), 0);
    assert_in_range(spy.reads, 1, RECORDS / 100); /* branches, and the last leaf */
    bolt_cursor_release(&c);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(relocation_shrinks_the_file),
                                       cmocka_unit_test(large_extent_at_the_end_is_moved),
                                       cmocka_unit_test(reader_prevents_truncation),
                                       cmocka_unit_test(file_is_truncated_in_chunks),
                                       cmocka_unit_test(listing_leaves_does_not_read_them)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
