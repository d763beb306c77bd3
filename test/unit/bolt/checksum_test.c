/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of page and record checksums. Bit flips and lost, torn or misdirected writes must be
 * detected when the page is read, and corrupt data must never be returned.
 */
#include "fixture.h"

#include "bolt/walk.h"
#include "base/arena.h"
#include "bolt/internal.h"

enum { PAGE = 4096, KEYS = 900, ROUNDS = 6, FLIPS = 1000 };

/* Writes records of several sizes, to produce overflow pages, branches and inline buckets. */
static void change(struct bolt_db *db, unsigned round)
{
    struct bolt_tx *tx = fixture_begin(db, true);
    struct bolt_bucket *b = fixture_bucket(tx, "key", true);
    struct bolt_bucket *small = fixture_bucket(tx, "meta", true);
    static uint8_t value[9000];
    bolt_bucket_pack(b);
    for (unsigned i = round % 7; i < KEYS; i += round == 0 ? 1 : 5) {
        char key[32];
        size_t n = (size_t)snprintf(key, sizeof(key), "key-%05u", i);
        memset(value, (int)('a' + round), sizeof(value));
        size_t len = i % 97 == 0 ? sizeof(value) : 10 + (i * 7 + round) % 400;
        assert_int_equal(bolt_bucket_put(b, slice_make(key, n), slice_make(value, len)), 0);
    }
    value[0] = (uint8_t)round;
    assert_int_equal(bolt_bucket_put(small, SLICE_LIT("round"), slice_make(value, 1)), 0);
    assert_int_equal(bolt_tx_commit(tx), 0);
}

static struct sim_disk *make_file(unsigned rounds)
{
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db = fixture_db(d, PAGE);
    for (unsigned i = 0; i < rounds; i++) {
        change(db, i);
    }
    bolt_db_close(db);
    return d;
}

static void load(struct sim_disk *d, struct buf *out)
{
    buf_clear(out);
    assert_int_equal(env_read_file(sim_disk_env(d), "db", 1 << 28, out), 0);
}

static void store(struct sim_disk *d, uint64_t off, const uint8_t *bytes, size_t len)
{
    struct env_file *f;
    struct env_disk *e = sim_disk_env(d);
    struct slice part = slice_make(bytes, len);
    assert_int_equal(e->ops->open(e, "db", ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f), 0);
    assert_int_equal(f->ops->write_at(f, &part, 1, off), 0);
    f->ops->close(f);
}

struct extents {
    struct bitmap first; /* first page of each reachable extent */
    struct bitmap any;
};

static int on_extent(void *arg, const struct bolt_frame *f)
{
    struct extents *r = arg;
    bitmap_set(&r->first, f->id);
    for (uint64_t i = 0; i < f->page_count; i++) {
        bitmap_set(&r->any, f->id + i);
    }
    return 0;
}

static uint64_t find_extents(struct sim_disk *d, struct extents *out)
{
    struct bolt_db *db;
    assert_int_equal(fixture_open(d, true, 0, NULL, &db), 0);
    struct bolt_tx *tx = fixture_begin(db, false);
    uint64_t hwm = tx->meta.hwm;
    *out = (struct extents){0};
    bitmap_reserve(&out->first, hwm);
    bitmap_reserve(&out->any, hwm);
    const struct walk w = {.tx = tx, .on_extent = on_extent, .arg = out};
    assert_int_equal(walk_tree(&w, bucket_root(&tx->root)), 0);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    return hwm;
}

static void extents_free(struct extents *r)
{
    bitmap_deinit(&r->first);
    bitmap_deinit(&r->any);
}

static struct bolt_stats stats(struct bolt_db *db)
{
    struct bolt_stats n;
    bolt_db_stats(db, &n);
    return n;
}

/* Opening for writing must fail. A reader must get either the correct data or an error. */
static void expect_detected(struct sim_disk *d, const struct buf *want, uint64_t page)
{
    struct buf error = BUF_INIT;
    char name[32];
    struct bolt_db *db;
    (void)snprintf(name, sizeof(name), "db: page %llu ", (unsigned long long)page);
    assert_int_equal(fixture_open(d, false, 0, &error, &db), ERR_CORRUPT);
    if (strncmp(buf_cstr(&error), name, strlen(name)) != 0) {
        fail_msg("page %llu: %s", (unsigned long long)page, buf_cstr(&error));
    }
    buf_deinit(&error);
    assert_int_equal(fixture_open(d, true, 0, NULL, &db), 0);
    struct bolt_tx *tx = fixture_begin(db, false);
    struct bolt_bucket *b;
    if (bolt_bucket_open(tx, NULL, 0, SLICE_LIT("key"), &b) == 0) {
        struct bolt_cursor c;
        struct bolt_item item;
        size_t at = 0;
        bolt_cursor_init(&c, tx, b, 0);
        int err = bolt_cursor_first(&c, &item);
        for (; err == 0; err = bolt_cursor_next(&c, &item)) {
            assert_true(at + item.key.len + item.value.len <= want->len);
            assert_memory_equal(want->data + at, item.key.data, item.key.len);
            at += item.key.len;
            assert_memory_equal(want->data + at, item.value.data, item.value.len);
            at += item.value.len;
        }
        assert_true(err == ERR_CORRUPT || at == want->len);
        bolt_cursor_release(&c);
    }
    bolt_tx_rollback(tx);
    bolt_db_close(db);
}

static void records_of(struct sim_disk *d, struct buf *out)
{
    struct bolt_db *db;
    struct bolt_item item;
    struct bolt_cursor c;
    assert_int_equal(fixture_open(d, true, 0, NULL, &db), 0);
    struct bolt_tx *tx = fixture_begin(db, false);
    bolt_cursor_init(&c, tx, fixture_bucket(tx, "key", false), 0);
    for (int err = bolt_cursor_first(&c, &item); err == 0; err = bolt_cursor_next(&c, &item)) {
        buf_append_slice(out, item.key);
        buf_append_slice(out, item.value);
    }
    bolt_cursor_release(&c);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
}

/* Returns the first page of the extent that contains `page`. */
static uint64_t extent_of(const struct extents *r, uint64_t page)
{
    while (!bitmap_get(&r->first, page)) {
        page--;
    }
    return page;
}

static void relocate_all(struct bolt_db *db)
{
    struct bolt_relocation sweep;
    bolt_relocation_init(&sweep, UINT64_MAX);
    for (int err = 0; err != ERR_END;) {
        struct bolt_tx *tx = fixture_begin(db, true);
        err = bolt_relocation_step(tx, &sweep, 100);
        assert_true(err == 0 || err == ERR_END);
        assert_int_equal(bolt_tx_commit(tx), 0);
    }
    bolt_relocation_deinit(&sweep);
    assert_int_equal(bolt_db_corruption(db).repairable, 0);
}

/* Asserts that the file opens without corruption and contains all records. */
static void expect_intact(struct sim_disk *d, const struct buf *want)
{
    struct bolt_db *db = fixture_db(d, PAGE);
    assert_int_equal(bolt_db_corruption(db).detected, 0);
    assert_false(stats(db).has_record_mismatch);
    fixture_check_clean(db);
    bolt_db_close(db);
    struct buf found = BUF_INIT;
    records_of(d, &found);
    assert_int_equal(found.len, want->len);
    assert_memory_equal(found.data, want->data, want->len);
    buf_deinit(&found);
}

/* A checksum could locate a single flipped bit, but could not verify the correction afterwards. */
static void bit_flips_are_detected(void **state)
{
    (void)state;
    struct sim_disk *good = make_file(ROUNDS);
    struct extents extents;
    struct buf want = BUF_INIT;
    uint64_t hwm = find_extents(good, &extents);
    struct prng rng;
    prng_init(&rng, 11);
    records_of(good, &want);
    for (unsigned i = 0; i < FLIPS;) {
        uint64_t page = 2 + prng_below(&rng, hwm - 2);
        if (!bitmap_get(&extents.any, page)) {
            continue;
        }
        struct sim_disk *d = sim_disk_clone(good);
        /* Every eighth flip hits the page header. */
        uint64_t bit = page * PAGE * 8 + prng_below(&rng, i % 8 == 0 ? 16 * 8 : PAGE * 8);
        assert_int_equal(sim_disk_flip_bit(d, "db", bit), 0);
        expect_detected(d, &want, extent_of(&extents, page));
        sim_disk_destroy(d);
        i++;
    }
    extents_free(&extents);
    buf_deinit(&want);
    sim_disk_destroy(good);
}

/* For each page that the last commit wrote, reverts all or half of the write. */
static void lost_and_torn_writes_are_detected(void **state)
{
    (void)state;
    struct buf old = BUF_INIT, now = BUF_INIT, want = BUF_INIT;
    unsigned count = 0;
    for (unsigned rounds = 2; rounds <= ROUNDS; rounds++) {
        struct sim_disk *before = make_file(rounds - 1);
        struct sim_disk *good = make_file(rounds);
        struct extents extents;
        uint64_t hwm = find_extents(good, &extents);
        load(before, &old);
        load(good, &now);
        buf_clear(&want);
        records_of(good, &want);
        for (uint64_t page = 2; page < hwm && (page + 1) * PAGE <= old.len; page++) {
            size_t at = (size_t)page * PAGE;
            if (!bitmap_get(&extents.any, page) ||
                memcmp(old.data + at, now.data + at, PAGE) == 0) {
                continue;
            }
            size_t half = memcmp(old.data + at, now.data + at, PAGE / 2) != 0 ? 0 : PAGE / 2;
            size_t len = count % 2 == 0 ? PAGE : PAGE / 2; /* lost, torn */
            struct sim_disk *d = sim_disk_clone(good);
            store(d, at + (len == PAGE ? 0 : half), old.data + at + (len == PAGE ? 0 : half), len);
            expect_detected(d, &want, extent_of(&extents, page));
            sim_disk_destroy(d);
            count++;
        }
        extents_free(&extents);
        sim_disk_destroy(before);
        sim_disk_destroy(good);
    }
    print_message("%u lost and torn writes\n", count);
    assert_true(count > 100);
    buf_deinit(&old);
    buf_deinit(&now);
    buf_deinit(&want);
}

/* The worst case of a misdirected write: a valid page lands on another page and carries that page's
 * ID. */
static void misdirected_writes_are_detected(void **state)
{
    (void)state;
    struct sim_disk *good = make_file(ROUNDS);
    struct extents extents;
    struct buf bytes = BUF_INIT, want = BUF_INIT;
    uint64_t hwm = find_extents(good, &extents);
    struct prng rng;
    prng_init(&rng, 12);
    load(good, &bytes);
    records_of(good, &want);
    for (unsigned i = 0; i < 100;) {
        uint64_t from = 2 + prng_below(&rng, hwm - 2), to = 2 + prng_below(&rng, hwm - 2);
        if (from == to || !bitmap_get(&extents.first, from) || !bitmap_get(&extents.first, to)) {
            continue;
        }
        struct sim_disk *d = sim_disk_clone(good);
        uint8_t page[PAGE];
        memcpy(page, bytes.data + from * PAGE, PAGE);
        store_le64(page, to);
        store_le32(page + 12, load_le32(bytes.data + to * PAGE + 12));
        store(d, to * PAGE, page, PAGE);
        expect_detected(d, &want, to);
        sim_disk_destroy(d);
        i++;
    }
    extents_free(&extents);
    buf_deinit(&bytes);
    buf_deinit(&want);
    sim_disk_destroy(good);
}

/* Scrubs the whole file, optionally between commits. Returns the number of extents that could not
 * be repaired. */
static uint64_t scrub(struct bolt_db *db, uint64_t bytes_max, bool is_changing)
{
    struct bolt_scrub s;
    int err = 0;
    bolt_scrub_init(&s);
    for (unsigned i = 0; err == 0; i++) {
        struct bolt_tx *tx = fixture_begin(db, false);
        err = bolt_scrub_step(tx, &s, bytes_max);
        bolt_tx_rollback(tx);
        if (is_changing && i % 3 == 0) {
            change(db, i % ROUNDS);
        }
    }
    assert_int_equal(err, ERR_END);
    assert_true(is_changing || s.corrupt_count > 0 || s.bytes >= bolt_db_in_use_bytes(db) * 9 / 10);
    uint64_t corrupt = s.corrupt_count;
    bolt_scrub_deinit(&s);
    return corrupt;
}

/* The cache hides on-disk corruption from readers, but not from the scrubber. Cached pages are used
 * for repair. */
static void scrub_finds_corrupt_pages(void **state)
{
    (void)state;
    struct sim_disk *d = make_file(ROUNDS);
    struct extents extents;
    struct buf want = BUF_INIT;
    uint64_t hwm = find_extents(d, &extents);
    records_of(d, &want);
    struct bolt_options o = {.disk = sim_disk_env(d),
                             .path = "db",
                             .page_cache_bytes = 64 << 20,
                             .record_bucket = "key"};
    struct bolt_db *db;
    assert_int_equal(bolt_db_open(&o, &db), 0);
    assert_int_equal(scrub(db, 20000, false), 0);
    uint64_t lost = 0;
    static const uint8_t zeros[PAGE];
    for (uint64_t page = 2; page < hwm; page++) {
        if (bitmap_get(&extents.first, page) && page % 3 == 0) {
            store(d, page * PAGE, zeros, PAGE);
            lost++;
        }
    }
    assert_true(lost > 20);
    uint64_t unrepairable = scrub(db, 50000, false); /* not all of them are cached */
    assert_int_equal(bolt_db_corruption(db).detected, lost);
    assert_int_equal(bolt_db_corruption(db).repairable, lost - unrepairable);
    print_message("%d extents corrupt, %d of them cached\n", (int)lost, (int)(lost - unrepairable));
    bolt_db_close(db);
    extents_free(&extents);
    buf_deinit(&want);
    sim_disk_destroy(d);

    d = make_file(ROUNDS);
    db = fixture_db(d, PAGE);
    assert_int_equal(scrub(db, 5000, true), 0);
    assert_int_equal(bolt_db_corruption(db).detected, 0);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

struct copy {
    struct bolt_item *items;
    size_t count;
    struct arena arena;
};

/* Copies the records in the missing leaf's key range, as a peer would return them. */
static void fetch_from_peer(struct bolt_db *db, const struct bolt_missing_page *l, struct copy *out)
{
    struct bolt_tx *tx = fixture_begin(db, false);
    struct bolt_cursor c;
    struct bolt_item item;
    *out = (struct copy){.items = mem_alloc_array(KEYS, sizeof(item))};
    arena_init(&out->arena, 0);
    bolt_cursor_init(&c, tx, fixture_bucket(tx, "key", false), 0);
    int err = bolt_cursor_seek(&c, buf_slice(&l->from), &item);
    while (err == 0 && (l->to.len == 0 || slice_compare(item.key, buf_slice(&l->to)) < 0)) {
        struct bolt_item *i = &out->items[out->count++];
        i->key = slice_make(arena_strndup(&out->arena, item.key.data, item.key.len), item.key.len);
        i->value =
            slice_make(arena_strndup(&out->arena, item.value.data, item.value.len), item.value.len);
        err = bolt_cursor_next(&c, &item);
    }
    bolt_cursor_release(&c);
    bolt_tx_rollback(tx);
}

static void copy_free(struct copy *c)
{
    arena_deinit(&c->arena);
    mem_free(c->items);
}

static void repair_all(struct bolt_db *db, struct bolt_db *other)
{
    struct bolt_missing_page lost[16];
    struct bolt_tx *tx = fixture_begin(db, false);
    for (size_t n; (n = bolt_missing_pages_find(tx, lost, 16)) > 0;) {
        for (size_t i = 0; i < n; i++) {
            struct copy c;
            fetch_from_peer(other, &lost[i], &c);
            if (c.count > 1) {
                assert_int_equal(bolt_page_repair(db, &lost[i], c.items, c.count - 1),
                                 ERR_MISMATCH);
                struct bolt_item twice[2] = {c.items[1], c.items[0]};
                assert_int_equal(bolt_page_repair(db, &lost[i], twice, 2), ERR_MALFORMED);
            }
            assert_int_equal(bolt_page_repair(db, &lost[i], c.items, c.count), 0);
            copy_free(&c);
            bolt_missing_page_deinit(&lost[i]);
        }
    }
    bolt_tx_rollback(tx);
}

/* Leaves become corrupt while the database is open. They are rebuilt from a database with a
 * different page layout. */
static void corrupt_leaves_are_repaired_from_a_peer(void **state)
{
    (void)state;
    struct sim_disk *d = make_file(ROUNDS), *peer_disk = make_file(0);
    struct buf want = BUF_INIT;
    struct extents extents;
    uint64_t hwm = find_extents(d, &extents);
    records_of(d, &want);
    struct bolt_db *db = fixture_db(d, PAGE), *other = fixture_db(peer_disk, PAGE);
    for (unsigned i = 0; i < ROUNDS; i++) {
        change(other, i);
    }
    struct buf bytes = BUF_INIT;
    load(d, &bytes);
    for (uint64_t page = 2; page < hwm; page++) {
        static const uint8_t zeros[PAGE];
        const uint8_t *p = bytes.data + page * PAGE;
        if (!bitmap_get(&extents.first, page) || !page_is_leaf(p) || page % 2 != 0) {
            continue;
        }
        if (page_count(p) > 0 && slice_has_prefix(page_key(p, 0), SLICE_LIT("key-"))) {
            store(d, page * PAGE, zeros, PAGE);
        }
    }
    buf_deinit(&bytes);
    bolt_db_shrink_cache(db);
    bolt_db_shrink_cache(db);
    bolt_db_shrink_cache(db);
    uint64_t lost = scrub(db, 50000, false);
    assert_true(lost > 10);
    assert_int_equal(bolt_db_corruption(db).missing, lost);
    repair_all(db, other);
    print_message("%d leaves repaired\n", (int)lost);
    assert_int_equal(bolt_db_corruption(db).missing, 0);
    relocate_all(db);
    bolt_db_close(db);
    bolt_db_close(other);
    expect_intact(d, &want);
    extents_free(&extents);
    buf_deinit(&want);
    sim_disk_destroy(d);
    sim_disk_destroy(peer_disk);
}

static struct bolt_rolling_checksum records(struct bolt_db *db)
{
    struct bolt_tx *tx = fixture_begin(db, false);
    struct bolt_rolling_checksum r = tx->meta.ext.records;
    bolt_tx_rollback(tx);
    return r;
}

/* Modifies the extension of the current meta page. If `is_foreign`, erases it, as a commit by bbolt
 * would. */
static void edit_meta_ext(struct sim_disk *d, void (*edit)(struct meta_ext *w), bool is_foreign)
{
    struct buf bytes = BUF_INIT;
    struct meta m;
    load(d, &bytes);
    assert_int_equal(meta_choose(bytes.data, bytes.data + PAGE, &m), 0);
    uint8_t *page = bytes.data + m.txid % 2 * PAGE;
    struct meta_ext w;
    meta_ext_decode(page, &w);
    assert_true(w.root_checksum != 0);
    if (is_foreign) {
        memset(page + META_PAGE_BYTES, 0, PAGE - META_PAGE_BYTES);
    } else {
        edit(&w);
        meta_ext_encode(&w, page);
    }
    store(d, m.txid % 2 * PAGE, page, PAGE);
    buf_deinit(&bytes);
}

static void lose_one(struct meta_ext *w)
{
    w->records.count++;
    w->records.sum += 7;
}

/* The record count kept by commits must match the file. A mismatch is reported, and the count is
 * reset. */
static void record_count_mismatch_is_reported(void **state)
{
    (void)state;
    struct sim_disk *d = make_file(3);
    struct bolt_db *db = fixture_db(d, PAGE);
    struct bolt_rolling_checksum r = records(db);
    assert_true(r.is_known);
    assert_int_equal(r.count, KEYS);
    assert_false(stats(db).has_record_mismatch);
    bolt_db_close(db);

    edit_meta_ext(d, lose_one, false);
    db = fixture_db(d, PAGE);
    assert_true(stats(db).has_record_mismatch);
    assert_int_equal(records(db).sum, r.sum);
    change(db, 4);
    bolt_db_close(db);
    db = fixture_db(d, PAGE);
    assert_false(stats(db).has_record_mismatch);
    bolt_db_close(db);

    edit_meta_ext(d, NULL, true); /* another program's commit */
    db = fixture_db(d, PAGE);
    assert_false(stats(db).has_record_mismatch);
    assert_int_equal(records(db).count, KEYS);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

/* A commit refers to an index file only if that same transaction set the reference. */
static void index_reference_lasts_one_commit(void **state)
{
    (void)state;
    struct sim_disk *d = make_file(1);
    struct bolt_db *db = fixture_db(d, PAGE);
    const struct bolt_index_ref index = {.id = "fifteen letters", .rev = 77};
    struct bolt_tx *tx = fixture_begin(db, true);
    assert_int_equal(bolt_tx_index(tx).rev, 0);
    bolt_tx_index_set(tx, &index);
    assert_int_equal(bolt_tx_commit(tx), 0);
    bolt_db_close(db);
    db = fixture_db(d, PAGE);
    tx = fixture_begin(db, false);
    struct bolt_index_ref found = bolt_tx_index(tx);
    assert_int_equal(found.rev, 77);
    assert_memory_equal(found.id, index.id, sizeof(index.id));
    bolt_tx_rollback(tx);
    change(db, 2);
    tx = fixture_begin(db, false);
    assert_int_equal(bolt_tx_index(tx).rev, 0);
    assert_int_equal(bolt_tx_index(tx).id[0], 0);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

/* After a bit flip in the extension or in its meta page, the extension decodes as empty. */
static void corrupt_meta_extension_is_not_decoded(void **state)
{
    (void)state;
    uint8_t page[META_EXT_BYTES] = {0}, bad[META_EXT_BYTES];
    const struct meta m = {
        .page_size = PAGE, .root = 3, .freelist = META_NO_FREELIST, .hwm = 9, .txid = 8};
    const struct meta_ext w = {
        .index = {"an index", -5}, .records = {true, 3, 4}, .root_checksum = 5};
    struct meta_ext got;
    meta_encode(&m, 0, page);
    meta_ext_encode(&w, page);
    meta_ext_decode(page, &got);
    assert_memory_equal(got.index.id, w.index.id, sizeof(w.index.id));
    assert_int_equal(got.index.rev, -5);
    assert_true(got.records.is_known);
    assert_int_equal(got.records.count, 3);
    assert_int_equal(got.records.sum, 4);
    assert_int_equal(got.root_checksum, 5);
    for (size_t bit = 0; bit < sizeof(page) * 8; bit++) {
        memcpy(bad, page, sizeof(page));
        bad[bit / 8] ^= (uint8_t)(1u << bit % 8);
        meta_ext_decode(bad, &got);
        assert_int_equal(got.root_checksum, 0);
        assert_false(got.records.is_known);
    }
}

/* Opens the file and returns the checksum that its root page is verified with. */
static uint32_t root_checksum(struct sim_disk *d)
{
    struct bolt_db *db;
    assert_int_equal(fixture_open(d, true, 0, NULL, &db), 0);
    struct bolt_tx *tx = fixture_begin(db, false);
    uint32_t checksum = tx->meta.ext.root_checksum;
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    return checksum;
}

static void no_flip_in_a_meta_page_leaves_the_root_unverified(void **state)
{
    (void)state;
    for (unsigned rounds = 2; rounds <= 3; rounds++) { /* each page is the current one once */
        struct sim_disk *d = make_file(rounds);
        struct buf bytes = BUF_INIT;
        struct meta m;
        struct bolt_db *db;
        load(d, &bytes);
        assert_int_equal(meta_choose(bytes.data, bytes.data + PAGE, &m), 0);
        uint64_t current = m.txid % 2 * PAGE, older = PAGE - current;
        uint32_t want = root_checksum(d);
        assert_true(want != 0);
        for (uint64_t bit = 0; bit < META_EXT_BYTES * 8; bit++) {
            assert_int_equal(sim_disk_flip_bit(d, "db", current * 8 + bit), 0);
            if (bit / 8 >= META_OFFSET && bit / 8 < META_PAGE_BYTES) {
                assert_true(root_checksum(d) != 0); /* the older state, as in bbolt */
            } else {
                assert_int_equal(fixture_open(d, bit % 2 == 0, 0, NULL, &db), ERR_CORRUPT);
            }
            store(d, 0, bytes.data, (size_t)2 * PAGE);
            assert_int_equal(sim_disk_flip_bit(d, "db", older * 8 + bit), 0);
            assert_int_equal(root_checksum(d), want);
            store(d, 0, bytes.data, (size_t)2 * PAGE);
        }
        store_le64(bytes.data + older, current / PAGE); /* bbolt surgery revert-meta-page */
        store(d, current, bytes.data + older, PAGE);
        assert_true(root_checksum(d) != 0);
        buf_deinit(&bytes);
        sim_disk_destroy(d);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bit_flips_are_detected),
        cmocka_unit_test(lost_and_torn_writes_are_detected),
        cmocka_unit_test(misdirected_writes_are_detected),
        cmocka_unit_test(record_count_mismatch_is_reported),
        cmocka_unit_test(scrub_finds_corrupt_pages),
        cmocka_unit_test(corrupt_leaves_are_repaired_from_a_peer),
        cmocka_unit_test(index_reference_lasts_one_commit),
        cmocka_unit_test(corrupt_meta_extension_is_not_decoded),
        cmocka_unit_test(no_flip_in_a_meta_page_leaves_the_root_unverified),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
