/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the background freelist rebuild. A file opened without walking its pages must report the
 * same free space. No existing page may be overwritten before the rebuild ends, and all free pages
 * must be known afterwards. model_test.c interleaves the rebuild with random changes.
 */
#include "fixture.h"

#include "bolt/freelist_rebuild.h"
#include "bolt/pager.h"
#include "bolt/walk.h"

enum { PAGE = 4096, KEYS = 4000 };

static bool are_wanted(void *arg, const struct bolt_index_ref *index)
{
    (void)arg;
    (void)index;
    return false;
}

static struct bolt_db *open_lazily(struct sim_disk *d)
{
    static const struct bolt_item_visitor items = {.bucket = "key", .wants_items = are_wanted};
    const struct bolt_options o = {
        .disk = sim_disk_env(d), .path = "db", .record_bucket = "key", .items = &items};
    struct bolt_db *db;
    assert_int_equal(bolt_db_open(&o, &db), 0);
    return db;
}

static void put(struct bolt_db *db, unsigned from, unsigned to, size_t len)
{
    static const uint8_t value[3000];
    struct bolt_tx *tx = fixture_begin(db, true);
    struct bolt_bucket *b = fixture_bucket(tx, "key", true);
    for (unsigned i = from; i < to; i++) {
        char key[32];
        size_t n = (size_t)snprintf(key, sizeof(key), "key-%05u", i);
        struct slice k = slice_make(key, n);
        assert_int_equal(len == 0 ? bolt_bucket_delete_key(b, k)
                                  : bolt_bucket_put(b, k, slice_make(value, len)),
                         0);
    }
    assert_int_equal(bolt_tx_commit(tx), 0);
}

/* Creates a file in which half of the pages are free. */
static struct sim_disk *make_file(void)
{
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db = fixture_db(d, PAGE);
    put(db, 0, KEYS, 300);
    put(db, KEYS / 4, KEYS / 4 * 3, 0);
    put(db, 0, 10, 2000);
    bolt_db_close(db);
    return d;
}

static struct bolt_stats stats(struct bolt_db *db)
{
    struct bolt_stats n;
    bolt_db_stats(db, &n);
    return n;
}

static enum bolt_freelist_state rebuild(struct bolt_db *db)
{
    struct bolt_scrub s;
    int err = 0;
    bolt_scrub_init(&s);
    for (unsigned i = 0; err == 0; i++) {
        struct bolt_tx *tx = fixture_begin(db, false);
        err = bolt_scrub_step(tx, &s, 20000);
        assert_true(s.rebuilds_freelist);
        bolt_tx_rollback(tx);
        put(db, i * 3, i * 3 + 2, i % 3 * 100);
    }
    assert_int_equal(err, ERR_END);
    bolt_scrub_deinit(&s);
    return bolt_db_freelist_state(db);
}

static void test_free_pages_are_found(void **state)
{
    (void)state;
    struct sim_disk *d = make_file();
    struct bolt_db *db = fixture_db(d, PAGE);
    struct bolt_stats walked = stats(db);
    bolt_db_close(db);
    db = open_lazily(d);
    assert_int_equal(bolt_db_freelist_state(db), BOLT_FREELIST_SCAN_NEEDED);
    struct bolt_stats lazy = stats(db);
    assert_int_equal(lazy.free_pages, walked.free_pages);
    assert_true(lazy.free_pages > lazy.hwm / 3);
    assert_int_equal(freelist_has_run(&db->freelist, 1, lazy.hwm), 0);
    struct bolt_tx *old = fixture_begin(db, false); /* begins before the rebuild */
    struct buf before = BUF_INIT, after = BUF_INIT;
    fixture_dump(old, NULL, &before);
    assert_int_equal(rebuild(db), BOLT_FREELIST_KNOWN);
    fixture_check_clean(db);
    put(db, KEYS / 4, KEYS / 2, 200); /* reuses free pages */
    put(db, 0, 5, 100);
    assert_true(stats(db).hwm <= lazy.hwm + lazy.hwm / 10);
    fixture_dump(old, NULL, &after);
    assert_true(slice_equal(buf_slice(&before), buf_slice(&after)));
    bolt_tx_rollback(old);
    freelist_check(&db->freelist);
    fixture_check_clean(db);
    buf_deinit(&before);
    buf_deinit(&after);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

static void set_meta_free_count(struct sim_disk *d, const struct free_count *free)
{
    struct env_file *f;
    struct env_disk *e = sim_disk_env(d);
    assert_int_equal(e->ops->open(e, "db", ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f), 0);
    for (uint64_t i = 0; i < 2; i++) {
        uint8_t page[META_EXT_BYTES];
        struct meta_ext w;
        size_t n;
        assert_int_equal(f->ops->read_at(f, page, sizeof(page), i * PAGE, &n), 0);
        meta_ext_decode(page, &w);
        w.free = *free;
        meta_ext_encode(&w, page);
        struct slice part = slice_make(page, sizeof(page));
        assert_int_equal(f->ops->write_at(f, &part, 1, i * PAGE), 0);
    }
    f->ops->close(f);
}

/* Open walks the tree if the meta page has no free page count or the disk is nearly full. The
 * rebuild detects a wrong count. */
static void test_open_falls_back_to_a_full_walk(void **state)
{
    (void)state;
    struct sim_disk *d = make_file();
    struct bolt_db *db;
    sim_disk_capacity_set(d, sim_disk_used_bytes(d) + (1 << 29));
    db = open_lazily(d);
    assert_int_equal(bolt_db_freelist_state(db), BOLT_FREELIST_KNOWN);
    struct free_count right = {true, stats(db).free_pages};
    bolt_db_close(db);
    sim_disk_capacity_set(d, UINT64_MAX);
    set_meta_free_count(d, &(struct free_count){.is_known = false});
    db = open_lazily(d);
    assert_int_equal(bolt_db_freelist_state(db), BOLT_FREELIST_KNOWN);
    bolt_db_close(db);
    right.pages++;
    set_meta_free_count(d, &right);
    db = open_lazily(d);
    assert_int_equal(rebuild(db), BOLT_FREELIST_MISMATCH);
    put(db, 0, KEYS, 200);
    assert_int_equal(bolt_db_freelist_state(db), BOLT_FREELIST_MISMATCH);
    bolt_db_close(db);
    db = open_lazily(d);
    assert_int_equal(bolt_db_freelist_state(db), BOLT_FREELIST_KNOWN);
    fixture_check_clean(db);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

struct pages {
    uint64_t leaf;
    uint64_t branch; /* below the root of its bucket */
};

static int on_extent(void *arg, const struct bolt_frame *f)
{
    struct pages *p = arg;
    if (page_is_leaf(f->data)) {
        p->leaf = f->id; /* any leaf will do */
    } else if (p->branch == 0) {
        p->branch = f->id;
    }
    return 0;
}

static void corrupt_page(struct sim_disk *d, uint64_t page)
{
    static const uint8_t other[PAGE] = "something else";
    struct env_file *f;
    struct env_disk *e = sim_disk_env(d);
    struct slice part = slice_make(other, sizeof(other));
    assert_int_equal(e->ops->open(e, "db", ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f), 0);
    assert_int_equal(f->ops->write_at(f, &part, 1, page * PAGE), 0);
    f->ops->close(f);
}

static enum bolt_freelist_state rebuild_with_corrupt_page(struct sim_disk *d)
{
    struct bolt_db *db = open_lazily(d);
    struct bolt_scrub s;
    bolt_scrub_init(&s);
    struct bolt_tx *tx = fixture_begin(db, false);
    assert_int_equal(bolt_scrub_step(tx, &s, UINT64_MAX), ERR_END);
    assert_int_equal(s.corrupt_count, 1);
    bolt_tx_rollback(tx);
    bolt_scrub_deinit(&s);
    assert_int_equal(bolt_db_freelist_state(db), BOLT_FREELIST_SCAN_DONE);
    tx = fixture_begin(db, true);
    enum bolt_freelist_state free = bolt_db_freelist_state(db);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    return free;
}

/* A corrupt leaf hides no other pages, but a corrupt branch does. */
static void test_corrupt_branch_fails_the_rebuild(void **state)
{
    (void)state;
    struct sim_disk *d = make_file();
    struct pages pages = {0};
    struct bolt_db *db = fixture_db(d, PAGE);
    struct bolt_tx *tx = fixture_begin(db, false);
    const struct walk w = {.tx = tx, .on_extent = on_extent, .arg = &pages};
    assert_int_equal(walk_tree(&w, bucket_root(&tx->root)), 0);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    corrupt_page(d, pages.leaf);
    assert_int_equal(rebuild_with_corrupt_page(d), BOLT_FREELIST_KNOWN);
    sim_disk_destroy(d);
    d = make_file();
    corrupt_page(d, pages.branch);
    assert_int_equal(rebuild_with_corrupt_page(d), BOLT_FREELIST_SCAN_FAILED);
    sim_disk_destroy(d);
}

static int count_held(void *arg, const struct bolt_frame *f)
{
    bool is_records = page_is_leaf(f->data) && page_leaf_flags(f->data, 0) == 0;
    assert_int_equal(f->is_resident, !is_records);
    *(size_t *)arg += f->is_resident ? sizeof(*f) + f->len : 0;
    return 0;
}

static void expect_held(struct bolt_db *db)
{
    size_t bytes = 0;
    const struct walk w = {.tx = fixture_begin(db, false), .on_extent = count_held, .arg = &bytes};
    bolt_db_shrink_cache(db);
    assert_int_equal(walk_tree(&w, bucket_root(&w.tx->root)), 0);
    assert_true(bytes > 4 * (size_t)PAGE);
    assert_int_equal(bytes, db->cache.resident_bytes); /* no pages of older states */
    bolt_tx_rollback(w.tx);
}

/* Pages that cannot be repaired from a peer stay in memory, however the file was opened. */
static void test_branches_are_held(void **state)
{
    (void)state;
    struct sim_disk *d = make_file();
    const struct bolt_options walked = {
        .disk = sim_disk_env(d), .path = "db", .record_bucket = "key"};
    struct bolt_db *db;
    assert_int_equal(bolt_db_open(&walked, &db), 0);
    expect_held(db);
    put(db, KEYS / 8, KEYS / 2, 200);
    put(db, 0, KEYS / 4, 0);
    expect_held(db);
    bolt_db_close(db);
    db = open_lazily(d);
    assert_int_equal(rebuild(db), BOLT_FREELIST_KNOWN);
    expect_held(db);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_free_pages_are_found),
        cmocka_unit_test(test_open_falls_back_to_a_full_walk),
        cmocka_unit_test(test_corrupt_branch_fails_the_rebuild),
        cmocka_unit_test(test_branches_are_held),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
