/* SPDX-License-Identifier: Apache-2.0
 *
 * Model-based test of bolt: random changes, commits, rollbacks, reopens and long-lived readers on a
 * simulated disk, with a tiny cache and several page sizes. Half of the opens defer the freelist
 * rebuild, which then runs in steps between the changes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/prng.h"
#include "bolt/bolt.h"
#include "bolt/shrink.h"
#include "bolt/whole_file.h"
#include "sim/world/disk.h"

enum { KEYS = 400, BUCKETS = 3, STEPS = 6000, READERS_MAX = 4 };

/* A value_len of -1 means that the key does not exist. */
struct model {
    int32_t value_len[BUCKETS][KEYS];
    uint32_t value_seed[BUCKETS][KEYS];
};

struct reader {
    struct bolt_tx *tx;
    struct model *state;
};

struct fixture {
    struct sim_disk *disk;
    struct bolt_db *db;
    struct model committed;
    struct model now;
    struct bolt_tx *tx;
    struct reader readers[READERS_MAX];
    struct prng rng;
    uint32_t page_size;
    struct bolt_scrub search;
};

static uint64_t multi_get_hits;

static const char *const names[BUCKETS] = {"alpha", "key", "tiny"};

static bool are_wanted(void *arg, const struct bolt_index_ref *index)
{
    (void)arg;
    (void)index;
    return false;
}

static void open_db(struct fixture *w)
{
    static const struct bolt_item_visitor items = {.bucket = "key", .wants_items = are_wanted};
    struct buf error = BUF_INIT;
    struct bolt_options o = {
        .disk = sim_disk_env(w->disk),
        .path = "db",
        .create = true,
        .page_cache_bytes = 64 * 1024,
        .page_size = w->page_size,
        .record_bucket = "key",
        .items = prng_chance(&w->rng, 1, 2) ? &items : NULL,
        .error = &error,
    };
    int err = bolt_db_open(&o, &w->db);
    if (err != 0) {
        fail_msg("open: %s", buf_cstr(&error));
    }
    bolt_scrub_init(&w->search);
    struct bolt_stats n;
    bolt_db_stats(w->db, &n);
    assert_false(n.has_record_mismatch); /* the stored record count matches the walk */
}

static size_t key_of(unsigned bucket, unsigned i, char out[64])
{
    /* One bucket has sequential numeric keys. The others have keys of varying length. */
    return (size_t)snprintf(out, 64, bucket == 1 ? "%08u" : "%u/some-key-%.*s", i, (int)(i % 17),
                            "abcdefghijklmnopq");
}

static void value_of(uint32_t seed, uint8_t *out, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        out[i] = (uint8_t)(seed + i * 31);
    }
}

static uint32_t random_len(struct fixture *w, unsigned bucket)
{
    if (bucket == 2) {
        return (uint32_t)prng_below(&w->rng, 12);
    }
    if (prng_chance(&w->rng, 1, 40)) {
        return (uint32_t)prng_below(&w->rng, 30000);
    }
    return (uint32_t)prng_below(&w->rng, 300);
}

static struct bolt_bucket *bucket_of(struct bolt_tx *tx, unsigned b)
{
    struct bolt_bucket *out;
    assert_int_equal(bolt_bucket_open(tx, NULL, 0, slice_cstr(names[b]), &out), 0);
    return out;
}

static void begin(struct fixture *w)
{
    if (w->tx != NULL) {
        return;
    }
    assert_int_equal(bolt_tx_begin(w->db, true, &w->tx), 0);
    for (unsigned b = 0; b < BUCKETS; b++) {
        struct bolt_bucket *bucket;
        assert_int_equal(bolt_bucket_create_if_missing(w->tx, NULL, slice_cstr(names[b]), &bucket),
                         0);
        if (b == 1) {
            bolt_bucket_pack(bucket);
        }
    }
}

static void put(struct fixture *w, unsigned b, unsigned i)
{
    char key[64];
    size_t key_len = key_of(b, i, key);
    uint32_t len = random_len(w, b), seed = (uint32_t)prng_next(&w->rng);
    uint8_t *value = malloc(len + 1);
    value_of(seed, value, len);
    assert_int_equal(
        bolt_bucket_put(bucket_of(w->tx, b), slice_make(key, key_len), slice_make(value, len)), 0);
    free(value);
    w->now.value_len[b][i] = (int32_t)len;
    w->now.value_seed[b][i] = seed;
}

static void del(struct fixture *w, unsigned b, unsigned i)
{
    char key[64];
    size_t key_len = key_of(b, i, key);
    assert_int_equal(bolt_bucket_delete_key(bucket_of(w->tx, b), slice_make(key, key_len)), 0);
    w->now.value_len[b][i] = -1;
}

/* A multi-get returns the correct value or nothing for each key. After the preceding gets, most
 * values are cached. */
static void compare_multi_get(struct bolt_bucket *bucket, unsigned b, const struct model *state)
{
    char text[BOLT_MULTI_GET_MAX][64];
    struct slice keys[BOLT_MULTI_GET_MAX];
    struct bolt_value got[BOLT_MULTI_GET_MAX];
    for (unsigned first = 0; first < KEYS; first += BOLT_MULTI_GET_MAX) {
        size_t count = KEYS - first < BOLT_MULTI_GET_MAX ? KEYS - first : BOLT_MULTI_GET_MAX;
        for (unsigned i = 0; i < count; i++) {
            keys[i] = slice_make(text[i], key_of(b, first + i, text[i]));
        }
        bolt_bucket_multi_get(bucket, keys, count, got);
        for (unsigned i = 0; i < count; i++) {
            struct bolt_value v = {.frame = NULL};
            int err = bolt_bucket_get(bucket, 0, keys[i], &v);
            assert_int_equal(err, state->value_len[b][first + i] < 0 ? ERR_NOT_FOUND : 0);
            assert_true(got[i].value.data == NULL ||
                        (err == 0 && slice_equal(got[i].value, v.value)));
            multi_get_hits += got[i].value.data != NULL;
            bolt_value_release(&v);
            bolt_value_release(&got[i]);
        }
    }
}

/* Compares a transaction with the model, using gets and cursor scans in both directions. */
static void compare(struct bolt_tx *tx, const struct model *state)
{
    for (unsigned b = 0; b < BUCKETS; b++) {
        struct bolt_bucket *bucket;
        int err = bolt_bucket_open(tx, NULL, 0, slice_cstr(names[b]), &bucket);
        if (err == ERR_NOT_FOUND) {
            continue;
        }
        assert_int_equal(err, 0);
        size_t live = 0;
        for (unsigned i = 0; i < KEYS; i++) {
            char key[64];
            size_t key_len = key_of(b, i, key);
            struct bolt_value v;
            err = bolt_bucket_get(bucket, 0, slice_make(key, key_len), &v);
            if (state->value_len[b][i] < 0) {
                assert_int_equal(err, ERR_NOT_FOUND);
                continue;
            }
            assert_int_equal(err, 0);
            assert_int_equal(v.value.len, state->value_len[b][i]);
            uint8_t *want = malloc(v.value.len + 1);
            value_of(state->value_seed[b][i], want, v.value.len);
            assert_int_equal(v.value.len == 0 ? 0 : memcmp(want, v.value.data, v.value.len), 0);
            free(want);
            bolt_value_release(&v);
            live++;
        }
        compare_multi_get(bucket, b, state);
        struct bolt_cursor c;
        struct bolt_item item;
        size_t count = 0;
        struct buf last = BUF_INIT;
        bolt_cursor_init(&c, tx, bucket, 0);
        for (err = bolt_cursor_first(&c, &item); err == 0; err = bolt_cursor_next(&c, &item)) {
            assert_true(count == 0 || slice_compare(buf_slice(&last), item.key) < 0);
            buf_clear(&last);
            buf_append_slice(&last, item.key);
            count++;
        }
        assert_int_equal(err, ERR_END);
        assert_int_equal(count, live);
        assert_int_equal(bolt_cursor_last(&c, &item), live > 0 ? 0 : ERR_END);
        assert_true(live == 0 || slice_equal(item.key, buf_slice(&last)));
        bolt_cursor_release(&c);
        buf_deinit(&last);
    }
}

static void on_problem(void *arg, const char *text)
{
    (void)arg;
    print_error("%s\n", text);
}

static void check_db(struct fixture *w)
{
    struct bolt_tx *tx;
    assert_int_equal(bolt_tx_begin(w->db, false, &tx), 0);
    assert_int_equal(bolt_check(tx, on_problem, NULL), 0);
    compare(tx, &w->committed);
    bolt_tx_rollback(tx);
}

/* Relocates pages, which must not change the visible contents. */
static void relocate_maybe(struct fixture *w)
{
    struct bolt_relocation s;
    struct bolt_stats n;
    if (!prng_chance(&w->rng, 1, 2)) {
        return;
    }
    bolt_db_stats(w->db, &n);
    bolt_relocation_init(&s, 2 + prng_below(&w->rng, n.hwm));
    int err = 0;
    for (uint64_t i = prng_below(&w->rng, 5); err == 0 && i > 0; i--) {
        err = bolt_relocation_step(w->tx, &s, 1 + prng_below(&w->rng, 50));
        assert_true(err == 0 || err == ERR_END);
    }
    bolt_relocation_deinit(&s);
    bolt_tx_allow_truncate(w->tx, prng_below(&w->rng, n.file_bytes));
}

static void end_tx(struct fixture *w, bool is_commit)
{
    if (w->tx == NULL) {
        return;
    }
    relocate_maybe(w);
    if (is_commit) {
        assert_int_equal(bolt_tx_commit(w->tx), 0);
        w->committed = w->now;
    } else {
        bolt_tx_rollback(w->tx);
        w->now = w->committed;
    }
    w->tx = NULL;
}

static void reader_step(struct fixture *w)
{
    struct reader *r = &w->readers[prng_below(&w->rng, READERS_MAX)];
    if (r->tx == NULL) {
        assert_int_equal(bolt_tx_begin(w->db, false, &r->tx), 0);
        r->state = malloc(sizeof(*r->state));
        *r->state = w->committed;
        return;
    }
    compare(r->tx, r->state);
    bolt_tx_rollback(r->tx);
    free(r->state);
    *r = (struct reader){0};
}

static void readers_end(struct fixture *w)
{
    for (int i = 0; i < READERS_MAX; i++) {
        if (w->readers[i].tx != NULL) {
            compare(w->readers[i].tx, w->readers[i].state);
            bolt_tx_rollback(w->readers[i].tx);
            free(w->readers[i].state);
            w->readers[i] = (struct reader){0};
        }
    }
}

/* Runs one step of the freelist rebuild on the newest state. */
static void rebuild_step(struct fixture *w, uint64_t bytes_max)
{
    struct bolt_tx *tx;
    assert_int_equal(bolt_tx_begin(w->db, false, &tx), 0);
    int err = bolt_scrub_step(tx, &w->search, bytes_max);
    bolt_tx_rollback(tx);
    assert_true(err == 0 || err == ERR_END);
    if (err == ERR_END) {
        bolt_scrub_deinit(&w->search);
        bolt_scrub_init(&w->search);
    }
}

static void close_db(struct fixture *w)
{
    bolt_scrub_deinit(&w->search);
    bolt_db_close(w->db);
}

static void rebuild_all(struct fixture *w)
{
    while (bolt_db_freelist_state(w->db) == BOLT_FREELIST_SCAN_NEEDED) {
        rebuild_step(w, 1 + prng_below(&w->rng, 30000));
    }
    begin(w);
    end_tx(w, true);
    assert_int_equal(bolt_db_freelist_state(w->db), BOLT_FREELIST_KNOWN);
}

static void step(struct fixture *w)
{
    unsigned b = (unsigned)prng_below(&w->rng, BUCKETS);
    unsigned i = (unsigned)prng_below(&w->rng, b == 2 ? 12 : KEYS);
    uint64_t roll = prng_below(&w->rng, 100);
    if (prng_chance(&w->rng, 1, 30)) {
        rebuild_step(w, 1 + prng_below(&w->rng, 30000));
    }
    if (roll < 55) {
        begin(w);
        put(w, b, i);
    } else if (roll < 88) {
        begin(w);
        del(w, b, i);
    } else if (roll < 94) {
        end_tx(w, true);
    } else if (roll < 95) {
        end_tx(w, false);
    } else if (roll < 99) {
        reader_step(w);
    } else if (prng_chance(&w->rng, 1, 4)) {
        end_tx(w, true);
        readers_end(w);
        check_db(w);
        close_db(w);
        open_db(w);
        check_db(w);
    }
}

/* Set BOLT_SAVE_DIR to save the files for inspection with bbolt's tools. */
static void save_maybe(struct fixture *w, uint64_t seed)
{
    const char *dir = getenv("BOLT_SAVE_DIR");
    if (dir == NULL) {
        return;
    }
    char path[512];
    struct buf bytes = BUF_INIT;
    assert_int_equal(env_read_file(sim_disk_env(w->disk), "db", 1 << 30, &bytes), 0);
    (void)snprintf(path, sizeof(path), "%s/model-%llu.db", dir, (unsigned long long)seed);
    FILE *f = fopen(path, "wb");
    assert_non_null(f);
    assert_int_equal(fwrite(bytes.data, 1, bytes.len, f), bytes.len);
    (void)fclose(f);
    buf_deinit(&bytes);
}

static void run_random(uint64_t seed, uint32_t page_size)
{
    struct fixture *w = calloc(1, sizeof(*w));
    memset(w->now.value_len, 0xff, sizeof(w->now.value_len));
    w->committed = w->now;
    w->disk = sim_disk_create();
    w->page_size = page_size;
    prng_init(&w->rng, seed);
    open_db(w);
    const char *steps = getenv("BOLT_MODEL_STEPS");
    for (long i = steps == NULL ? STEPS : atol(steps); i > 0; i--) {
        step(w);
    }
    end_tx(w, true);
    readers_end(w);
    rebuild_all(w);
    check_db(w);
    struct bolt_stats n;
    bolt_db_stats(w->db, &n);
    assert_int_equal(n.open_readers, 0);
    close_db(w);
    assert_true(multi_get_hits > 0);
    save_maybe(w, seed);
    sim_disk_destroy(w->disk);
    free(w);
}

static void matches_model_with_4k_pages(void **state)
{
    (void)state;
    run_random(1, 4096);
    run_random(2, 4096);
}

static void matches_model_with_1k_pages(void **state)
{
    (void)state;
    run_random(3, 1024);
}

static void matches_model_with_64k_pages(void **state)
{
    (void)state;
    run_random(4, 65536);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(matches_model_with_4k_pages),
        cmocka_unit_test(matches_model_with_1k_pages),
        cmocka_unit_test(matches_model_with_64k_pages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
