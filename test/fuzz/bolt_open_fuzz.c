/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes a whole bolt file.
 *
 * The file is opened read-only, read-write, and with a deferred freelist rebuild. It is then
 * traversed, checked, copied, compacted and modified. If the last byte is odd, the meta page
 * checksums are corrected first, so that the meta fields are exercised too.
 */
#include "base/bytes.h"
#include "base/hash.h"
#include "bolt/internal.h"
#include "bolt/whole_file.h"
#include "sim/world/disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void walk(struct bolt_tx *tx, struct bolt_bucket *bucket, int depth)
{
    struct bolt_cursor c;
    struct bolt_item item;
    bolt_cursor_init(&c, tx, bucket, 0);
    for (int err = bolt_cursor_first(&c, &item); err == 0; err = bolt_cursor_next(&c, &item)) {
        struct bolt_bucket *child;
        if (item.is_bucket && depth < 4 && bolt_bucket_open(tx, bucket, 0, item.key, &child) == 0) {
            walk(tx, child, depth + 1);
        }
    }
    bolt_cursor_release(&c);
}

static void copy(struct bolt_tx *tx)
{
    static uint8_t chunk[1 << 16];
    uint64_t size = bolt_tx_size_bytes(tx);
    for (uint64_t off = 0; off < size; off += sizeof(chunk)) {
        if (bolt_copy_read(tx, off, chunk, (size_t)u64_min(size - off, sizeof(chunk))) != 0) {
            return;
        }
    }
}

static void read_all(struct bolt_db *db)
{
    struct bolt_tx *tx;
    if (bolt_tx_begin(db, false, &tx) != 0) {
        return;
    }
    (void)!bolt_check(tx, NULL, NULL);
    walk(tx, NULL, 0);
    copy(tx);
    bolt_tx_rollback(tx);
}

/* Deletes every third top-level bucket and empties the others. */
static int shrink(struct bolt_tx *tx)
{
    struct bolt_cursor roots, c;
    struct bolt_item bucket, item;
    unsigned count = 0;
    bolt_cursor_init(&roots, tx, NULL, 0);
    int err = bolt_cursor_first(&roots, &bucket);
    for (; err == 0; err = bolt_cursor_next(&roots, &bucket)) {
        struct bolt_bucket *b;
        if (!bucket.is_bucket) {
            continue;
        }
        if (++count % 3 == 0) {
            err = bolt_bucket_delete(tx, NULL, bucket.key);
        } else if ((err = bolt_bucket_open(tx, NULL, 0, bucket.key, &b)) == 0) {
            bolt_cursor_init(&c, tx, b, 0);
            for (err = bolt_cursor_first(&c, &item); err == 0; err = bolt_cursor_next(&c, &item)) {
                err = item.is_bucket ? bolt_bucket_delete(tx, b, item.key)
                                     : bolt_bucket_delete_key(b, item.key);
                if (err != 0) {
                    break;
                }
            }
            bolt_cursor_release(&c);
        }
        if (err != 0 && err != ERR_END) {
            break;
        }
    }
    bolt_cursor_release(&roots);
    return err == ERR_END ? 0 : err;
}

static int grow(struct bolt_tx *tx)
{
    struct bolt_bucket *b;
    int err = bolt_bucket_create_if_missing(tx, NULL, SLICE_LIT("key"), &b);
    if (err == 0) {
        err = bolt_bucket_put(b, SLICE_LIT("a"), SLICE_LIT("b"));
    }
    if (err != 0) {
        return err;
    }
    return bolt_bucket_sequence_set(b, 1);
}

static void change(struct bolt_db *db, int (*fn)(struct bolt_tx *tx))
{
    struct bolt_tx *tx;
    if (bolt_tx_begin(db, true, &tx) != 0) {
        return;
    }
    if (fn(tx) == 0) {
        (void)!bolt_tx_commit(tx);
    } else {
        bolt_tx_rollback(tx);
    }
}

static void compact(struct bolt_db *db, struct env_disk *e)
{
    struct bolt_options o = {.disk = e, .path = "to", .create = true, .page_size = 1024};
    struct bolt_db *to;
    struct bolt_tx *tx;
    if (bolt_db_open(&o, &to) != 0) {
        return;
    }
    if (bolt_tx_begin(db, false, &tx) == 0) {
        (void)!bolt_compact_to(tx, to, 16);
        bolt_tx_rollback(tx);
    }
    bolt_db_close(to);
}

static bool are_wanted(void *arg, const struct bolt_index_ref *named)
{
    (void)arg;
    (void)named;
    return false;
}

static void rebuild_freelist(struct bolt_db *db)
{
    struct bolt_scrub s;
    struct bolt_tx *tx;
    if (bolt_tx_begin(db, false, &tx) == 0) {
        bolt_scrub_init(&s);
        (void)!bolt_scrub_step(tx, &s, UINT64_MAX);
        bolt_scrub_deinit(&s);
        bolt_tx_rollback(tx);
    }
}

static void write_file(struct env_disk *e, const uint8_t *data, size_t size)
{
    struct buf file = BUF_INIT;
    buf_append(&file, data, size);
    if (size >= 4096 && data[size - 1] % 2 == 1) {
        uint32_t page_size = load_le32(file.data + 24);
        for (uint64_t at = 0; at + 80 <= size && at <= page_size; at += page_size) {
            store_le64(file.data + at + 72, fnv1a64(file.data + at + 16, 56));
            if (at + 160 <= size && load_le32(file.data + at + 80) != 0) { /* our extension */
                store_le32(file.data + at + 156, crc32c(0, file.data + at, 156));
            }
            if (page_size == 0) {
                break;
            }
        }
    }
    (void)!env_write_file(e, "db", buf_slice(&file), 0600);
    buf_deinit(&file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim_disk *d = sim_disk_create();
    struct env_disk *e = sim_disk_env(d);
    struct bolt_db *db;
    write_file(e, data, size);
    static const struct bolt_item_visitor deferred = {.bucket = "key", .wants_items = are_wanted};
    for (int i = 0; i < 3; i++) {
        struct bolt_options o = {.disk = e,
                                 .path = "db",
                                 .read_only = i == 0,
                                 .items = i == 2 ? &deferred : NULL,
                                 .page_cache_bytes = 32768};
        if (bolt_db_open(&o, &db) == 0) {
            read_all(db);
            compact(db, e);
            if (i > 0) {
                change(db, grow);
                rebuild_freelist(db);
                change(db, shrink);
                read_all(db);
            }
            bolt_db_close(db);
        }
    }
    sim_disk_destroy(d);
    return 0;
}
