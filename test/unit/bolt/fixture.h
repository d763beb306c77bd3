/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared helpers of the bolt tests: a database named "db" on a simulated disk.
 */
#ifndef TEST_UNIT_BOLT_FIXTURE_H
#define TEST_UNIT_BOLT_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/prng.h"
#include "bolt/bolt.h"
#include "bolt/internal.h"
#include "bolt/shrink.h"
#include "bolt/whole_file.h"
#include "sim/world/disk.h"

/* Opens the database, creating it unless `read_only`. `error` may be NULL. */
static inline int fixture_open(struct sim_disk *d, bool read_only, uint32_t page_size,
                               struct buf *error, struct bolt_db **out)
{
    struct bolt_options o = {.disk = sim_disk_env(d),
                             .path = "db",
                             .create = !read_only,
                             .read_only = read_only,
                             .page_size = page_size,
                             .page_cache_bytes = 64 * 1024,
                             .record_bucket = "key",
                             .error = error};
    return bolt_db_open(&o, out);
}

/* Opens or creates the database for writing. Fails the test on error. */
static inline struct bolt_db *fixture_db(struct sim_disk *d, uint32_t page_size)
{
    struct bolt_db *db = NULL;
    struct buf error = BUF_INIT;
    if (fixture_open(d, false, page_size, &error, &db) != 0) {
        fail_msg("open: %s", buf_cstr(&error));
    }
    return db;
}

/* Begins a transaction. */
static inline struct bolt_tx *fixture_begin(struct bolt_db *db, bool is_writable)
{
    struct bolt_tx *tx = NULL;
    assert_int_equal(bolt_tx_begin(db, is_writable, &tx), 0);
    return tx;
}

/* Opens a top-level bucket. If `is_new`, creates it when it is missing. */
static inline struct bolt_bucket *fixture_bucket(struct bolt_tx *tx, const char *name, bool is_new)
{
    struct bolt_bucket *b = NULL;
    assert_int_equal(is_new ? bolt_bucket_create_if_missing(tx, NULL, slice_cstr(name), &b)
                            : bolt_bucket_open(tx, NULL, 0, slice_cstr(name), &b),
                     0);
    return b;
}

/* bolt_check callback: appends each problem as a line to the buffer `arg`. */
static inline void fixture_problem(void *arg, const char *text)
{
    struct buf *out = arg;
    buf_printf(out, "%s\n", text);
}

/* Runs bolt_check, appends its report to `out` and returns its result. */
static inline int fixture_check(struct bolt_db *db, struct buf *out)
{
    struct bolt_tx *tx = fixture_begin(db, false);
    int err = bolt_check(tx, fixture_problem, out);
    bolt_tx_rollback(tx);
    return err;
}

/* Asserts that the file and the page cache are consistent. */
static inline void fixture_check_clean(struct bolt_db *db)
{
    struct buf text = BUF_INIT;
    if (fixture_check(db, &text) != 0) {
        fail_msg("check: %s", buf_cstr(&text));
    }
    cache_check(&db->cache);
    buf_deinit(&text);
}

/* Appends the contents of bucket `b` (NULL: the root) to `out` as text, recursively and in key
 * order, for comparing states. */
static inline void fixture_dump(struct bolt_tx *tx, struct bolt_bucket *b, struct buf *out)
{
    struct bolt_cursor c;
    struct bolt_item item;
    bolt_cursor_init(&c, tx, b, 0);
    int err = bolt_cursor_first(&c, &item);
    for (; err == 0; err = bolt_cursor_next(&c, &item)) {
        buf_append_slice(out, item.key);
        if (item.is_bucket) {
            struct bolt_bucket *child;
            assert_int_equal(bolt_bucket_open(tx, b, 0, item.key, &child), 0);
            buf_printf(out, "#%llu{", (unsigned long long)bolt_bucket_sequence(child));
            fixture_dump(tx, child, out);
            buf_append_cstr(out, "}");
        } else {
            buf_append_cstr(out, "=");
            buf_append_slice(out, item.value);
            buf_append_cstr(out, ";");
        }
    }
    assert_int_equal(err, ERR_END);
    bolt_cursor_release(&c);
}

#endif
