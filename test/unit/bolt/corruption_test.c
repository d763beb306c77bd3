/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of bolt with bit flips, truncated files and I/O errors. Every call must return a result or
 * an error with a message. It must never crash, hang or read out of bounds (these tests also run
 * under ASan).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/prng.h"
#include "bolt/bolt.h"
#include "bolt/internal.h"
#include "bolt/whole_file.h"
#include "sim/world/disk.h"

enum { FLIPS = 1000 };

static int open_at(struct sim_disk *d, bool read_only, struct bolt_db **out, struct buf *error)
{
    struct bolt_options o = {.disk = sim_disk_env(d),
                             .path = "db",
                             .create = !read_only,
                             .read_only = read_only,
                             .error = error};
    return bolt_db_open(&o, out);
}

static int fill(struct bolt_db *db, unsigned from, unsigned to)
{
    struct bolt_tx *tx;
    struct bolt_bucket *b;
    int err = bolt_tx_begin(db, true, &tx);
    if (err != 0) {
        return err;
    }
    err = bolt_bucket_create_if_missing(tx, NULL, SLICE_LIT("key"), &b);
    for (unsigned i = from; err == 0 && i < to; i++) {
        char key[32], value[200];
        size_t n = (size_t)snprintf(key, sizeof(key), "key-%05u", i);
        size_t m = (size_t)snprintf(value, sizeof(value), "%*u", (int)(i % 150) + 1, i);
        err = bolt_bucket_put(b, slice_make(key, n), slice_make(value, m));
    }
    if (err == 0) {
        err = bolt_bucket_create_if_missing(tx, NULL, SLICE_LIT("meta"), &b);
    }
    if (err == 0) {
        err = bolt_bucket_put(b, SLICE_LIT("x"), SLICE_LIT("y"));
    }
    if (err != 0) {
        bolt_tx_rollback(tx);
        return err;
    }
    return bolt_tx_commit(tx);
}

static struct sim_disk *make_file(void)
{
    struct sim_disk *d = sim_disk_create();
    struct bolt_db *db;
    assert_int_equal(open_at(d, false, &db, NULL), 0);
    for (unsigned i = 0; i < 5; i++) {
        assert_int_equal(fill(db, i * 100, i * 100 + 300), 0);
    }
    bolt_db_close(db);
    return d;
}

static void walk_all(struct bolt_db *db)
{
    struct bolt_tx *tx;
    assert_int_equal(bolt_tx_begin(db, false, &tx), 0);
    (void)!bolt_check(tx, NULL, NULL);
    struct bolt_bucket *b;
    struct bolt_cursor c;
    struct bolt_item item;
    if (bolt_bucket_open(tx, NULL, 0, SLICE_LIT("key"), &b) == 0) {
        size_t count = 0;
        bolt_cursor_init(&c, tx, b, 0);
        for (int err = bolt_cursor_first(&c, &item); err == 0 && count < 100000; count++) {
            err = bolt_cursor_next(&c, &item);
        }
        bolt_cursor_release(&c);
        assert_true(count < 100000);
        struct bolt_value v = {0};
        if (bolt_bucket_get(b, 0, SLICE_LIT("key-00123"), &v) == 0) {
            bolt_value_release(&v);
        }
    }
    bolt_tx_rollback(tx);
}

static void open_and_exercise(struct sim_disk *d, unsigned *rejected)
{
    struct bolt_db *db;
    if (open_at(d, true, &db, NULL) == 0) {
        walk_all(db);
        bolt_db_close(db);
    }
    struct buf error = BUF_INIT;
    if (open_at(d, false, &db, &error) != 0) {
        assert_true(error.len > 0);
        buf_deinit(&error);
        (*rejected)++;
        return;
    }
    walk_all(db);
    (void)!fill(db, 1000, 1050); /* may fail, but must not abort */
    bolt_db_close(db);
}

static void bit_flips_do_not_crash(void **state)
{
    (void)state;
    struct sim_disk *good = make_file();
    struct env_stat st;
    assert_int_equal(sim_disk_env(good)->ops->stat(sim_disk_env(good), "db", &st), 0);
    struct prng rng;
    prng_init(&rng, 7);
    unsigned rejected = 0;
    for (int i = 0; i < FLIPS; i++) {
        struct sim_disk *d = sim_disk_clone(good);
        assert_int_equal(sim_disk_flip_bit(d, "db", prng_below(&rng, st.size * 8)), 0);
        open_and_exercise(d, &rejected);
        sim_disk_destroy(d);
    }
    /* The other flips hit free pages; see checksum_test.c. */
    assert_true(rejected > 0 && rejected < FLIPS);
    sim_disk_destroy(good);
}

static void truncation_does_not_crash(void **state)
{
    (void)state;
    struct sim_disk *good = make_file();
    struct env_disk *e = sim_disk_env(good);
    struct env_stat st;
    assert_int_equal(e->ops->stat(e, "db", &st), 0);
    unsigned rejected = 0, count = 0;
    for (uint64_t size = 0; size < st.size; size += 1531, count++) {
        struct sim_disk *d = sim_disk_clone(good);
        struct env_file *f;
        assert_int_equal(sim_disk_env(d)->ops->open(sim_disk_env(d), "db",
                                                    ENV_OPEN_READ | ENV_OPEN_WRITE, 0, &f),
                         0);
        assert_int_equal(f->ops->truncate(f, size), 0);
        f->ops->close(f);
        open_and_exercise(d, &rejected);
        sim_disk_destroy(d);
    }
    assert_true(rejected > count / 2);
    sim_disk_destroy(good);
}

static void write_error_is_permanent(void **state)
{
    (void)state;
    for (uint64_t nth = 1; nth < 12; nth++) {
        struct sim_disk *d = make_file();
        struct bolt_db *db;
        assert_int_equal(open_at(d, false, &db, NULL), 0);
        sim_disk_fail_match(d, SIM_OP_BIT(SIM_OP_WRITE) | SIM_OP_ANY_SYNC, "db", nth, false,
                            ERR_IO);
        int err = fill(db, 0, 400);
        sim_disk_faults_clear(d);
        if (err != 0) {
            assert_int_equal(err, ERR_IO);
            assert_int_equal(fill(db, 0, 10), ERR_IO);
            assert_int_equal(db->failed, ERR_IO);
            walk_all(db);
        }
        bolt_db_close(db);
        /* The disk holds either the complete old state or the complete new one. */
        unsigned rejected = 0;
        open_and_exercise(d, &rejected);
        assert_int_equal(rejected, 0);
        sim_disk_destroy(d);
    }
}

static void read_error_is_transient(void **state)
{
    (void)state;
    for (uint64_t nth = 1; nth < 60; nth++) {
        struct sim_disk *d = make_file();
        struct bolt_db *db;
        sim_disk_fail_match(d, SIM_OP_BIT(SIM_OP_READ), "db", nth, false, ERR_IO);
        if (open_at(d, false, &db, NULL) == 0) {
            walk_all(db);
            (void)!fill(db, 0, 50);
            sim_disk_faults_clear(d);
            assert_int_equal(db->failed, 0);
            assert_int_equal(fill(db, 0, 50), 0);
            bolt_db_close(db);
        }
        sim_disk_destroy(d);
    }
}

static void cache_only_read_reports_miss(void **state)
{
    (void)state;
    struct sim_disk *d = make_file();
    struct bolt_db *db;
    struct bolt_tx *tx;
    struct bolt_bucket *b;
    struct bolt_value v;
    assert_int_equal(open_at(d, true, &db, NULL), 0);
    assert_int_equal(bolt_tx_begin(db, false, &tx), 0);
    assert_int_equal(bolt_bucket_open(tx, NULL, BOLT_READ_CACHED, SLICE_LIT("key"), &b), ERR_COLD);
    assert_int_equal(bolt_bucket_open(tx, NULL, 0, SLICE_LIT("key"), &b), 0);
    assert_int_equal(bolt_bucket_get(b, BOLT_READ_CACHED, SLICE_LIT("key-00100"), &v), ERR_COLD);
    assert_int_equal(bolt_bucket_get(b, 0, SLICE_LIT("key-00100"), &v), 0);
    bolt_value_release(&v);
    assert_int_equal(bolt_bucket_get(b, BOLT_READ_CACHED, SLICE_LIT("key-00100"), &v), 0);
    bolt_value_release(&v);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    sim_disk_destroy(d);
}

static void copy_has_two_metas(void **state)
{
    (void)state;
    struct sim_disk *d = make_file();
    struct bolt_db *db;
    struct bolt_tx *tx;
    assert_int_equal(open_at(d, false, &db, NULL), 0);
    assert_int_equal(bolt_tx_begin(db, false, &tx), 0);
    size_t size = (size_t)bolt_tx_size_bytes(tx);
    uint8_t *copy = mem_alloc(size);
    assert_int_equal(bolt_copy_read(tx, 0, copy, size), 0);
    assert_int_equal(copy[64], tx->meta.txid);            /* meta 0: T */
    assert_int_equal(copy[4096 + 64], tx->meta.txid - 1); /* meta 1: T - 1 */
    struct env_disk *e = sim_disk_env(d);
    assert_int_equal(env_write_file(e, "copy", slice_make(copy, size), 0600), 0);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
    assert_int_equal(e->ops->rename(e, "copy", "db"), 0);
    unsigned rejected = 0;
    open_and_exercise(d, &rejected);
    assert_int_equal(rejected, 0);
    mem_free(copy);
    sim_disk_destroy(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bit_flips_do_not_crash),       cmocka_unit_test(truncation_does_not_crash),
        cmocka_unit_test(read_error_is_transient),      cmocka_unit_test(write_error_is_permanent),
        cmocka_unit_test(cache_only_read_reports_miss), cmocka_unit_test(copy_has_two_metas),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
