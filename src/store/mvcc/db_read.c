/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads from a database transaction: records, compact revisions, whole-file hashes and digests.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "base/hash.h"
#include "mvcc/digest.h"
#include "mvcc/internal.h"
#include "schema/schema.h"

static struct slice bucket_name(enum schema_bucket bucket)
{
    return slice_cstr(SCHEMA_BUCKET_NAMES[bucket]);
}

/* ---- records ---- */

struct mvcc_tx_source {
    struct bolt_cursor cursor;
    int64_t from; /* first revision to return; 0 = all */
    struct mvcc_written read;
    bool is_started;
};

int mvcc_tx_source_open(struct bolt_tx *tx, struct mvcc_tx_source **out)
{
    struct bolt_bucket *bucket;
    int err = bolt_bucket_open(tx, NULL, BOLT_READ_SCAN, bucket_name(SCHEMA_KEY), &bucket);
    if (err != 0) {
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    }
    struct mvcc_tx_source *s = mem_zalloc(sizeof(*s));
    bolt_cursor_init(&s->cursor, tx, bucket, BOLT_READ_SCAN);
    *out = s;
    return 0;
}

static int tx_source_first(struct mvcc_tx_source *s, struct bolt_item *item)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    if (s->from == 0) {
        return bolt_cursor_first(&s->cursor, item);
    }
    size_t len = backend_rev_encode((struct backend_rev){.main = s->from}, key);
    return bolt_cursor_seek(&s->cursor, slice_make(key, len), item);
}

static int tx_source_next(void *arg, struct slice *key, struct slice *value)
{
    struct mvcc_tx_source *s = arg;
    struct bolt_item item;
    int err = s->is_started ? bolt_cursor_next(&s->cursor, &item) : tx_source_first(s, &item);
    if (err != 0) {
        return err;
    }
    s->is_started = true;
    s->read.records++;
    s->read.bytes += item.value.len;
    *key = item.key;
    *value = item.value;
    return item.is_bucket ? ERR_CORRUPT : 0;
}

struct mvcc_source mvcc_tx_source_of(struct mvcc_tx_source *src)
{
    ensure(src != NULL);
    return (struct mvcc_source){tx_source_next, src};
}

void mvcc_tx_source_close(struct mvcc_tx_source *src)
{
    if (src != NULL) {
        bolt_cursor_release(&src->cursor);
        mem_free(src);
    }
}

/* ---- meta ---- */

/* Reads the revision stored under `name`, or -1 if it is absent. */
static int meta_rev(struct bolt_bucket *meta, const char *name, int64_t *out)
{
    struct bolt_value v;
    int err = bolt_bucket_get(meta, 0, slice_cstr(name), &v);
    if (err == ERR_NOT_FOUND) {
        *out = -1;
        return 0;
    }
    if (err != 0) {
        return err;
    }
    struct backend_rev rev;
    err = backend_rev_decode(v.value, &rev);
    bolt_value_release(&v);
    if (err == 0 && rev.main == INT64_MAX) {
        err = ERR_CORRUPT; /* no revision could follow */
    }
    if (err == 0) {
        *out = rev.main;
    }
    return err;
}

static int meta_read(struct bolt_tx *tx, int64_t *finished, int64_t *scheduled)
{
    struct bolt_bucket *meta;
    int err = bolt_bucket_open(tx, NULL, 0, bucket_name(SCHEMA_META), &meta);
    if (err != 0) {
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    }
    err = meta_rev(meta, SCHEMA_META_FINISHED_COMPACT, finished);
    if (err != 0) {
        return err;
    }
    return meta_rev(meta, SCHEMA_META_SCHEDULED_COMPACT, scheduled);
}

/* Adds the records at and above revision `from` to the loader's index. */
static int records_read(struct mvcc_loader *r, struct bolt_tx *tx, int64_t from)
{
    struct mvcc_tx_source *src;
    int err = mvcc_tx_source_open(tx, &src);
    if (err != 0) {
        return err;
    }
    src->from = from;
    struct mvcc_source records = mvcc_tx_source_of(src);
    err = mvcc_rebuild_from(&r->index, &records, from > 0, &r->rebuild.last_main);
    r->replayed = src->read;
    mvcc_tx_source_close(src);
    return err;
}

/* Updates a loaded index file: drops compacted revisions and replays newer records. Falls back to a
 * full rebuild on error. */
static int replay_after_index_file(struct mvcc_loader *r, struct bolt_tx *tx, int64_t finished)
{
    if (finished > 0) {
        keyindex_compact(&r->index, finished);
    }
    int err = records_read(r, tx, r->loaded.rev + 1);
    if (err == 0) {
        return 0;
    }
    r->load_err = err;
    r->loaded.rev = 0;
    r->rebuild.last_main = 1;
    keyindex_deinit(&r->index);
    keyindex_init(&r->index);
    return records_read(r, tx, 0);
}

int mvcc_restore_tx(struct mvcc_store *s, struct bolt_tx *tx, struct mvcc_loader *loader)
{
    int64_t finished;
    int64_t scheduled;
    int err = meta_read(tx, &finished, &scheduled);
    if (err == 0 && loader->loaded.rev > 0) {
        err = replay_after_index_file(loader, tx, finished);
    }
    if (err != 0) {
        return err;
    }
    return mvcc_restore_from_loader(s, loader, finished, scheduled);
}

/* ---- HashKV of a file ---- */

static int hash_all_records(struct mvcc_hash *h, struct bolt_tx *tx)
{
    struct mvcc_tx_source *src;
    int err = mvcc_tx_source_open(tx, &src);
    if (err != 0) {
        return err;
    }
    struct mvcc_source records = mvcc_tx_source_of(src);
    err = mvcc_hash_run(h, &records, SIZE_MAX);
    mvcc_tx_source_close(src);
    return err;
}

int mvcc_restore_file(struct mvcc_store *s, struct bolt_tx *tx)
{
    int64_t finished;
    int64_t scheduled;
    struct mvcc_tx_source *src;
    int err = meta_read(tx, &finished, &scheduled);
    if (err != 0) {
        return err;
    }
    err = mvcc_tx_source_open(tx, &src);
    if (err != 0) {
        return err;
    }
    struct mvcc_source records = mvcc_tx_source_of(src);
    err = mvcc_rebuild_from(&s->index, &records, false, &s->current_rev);
    mvcc_tx_source_close(src);
    s->compact_rev = finished > scheduled ? finished : scheduled;
    s->current_rev = s->current_rev > s->compact_rev ? s->current_rev : s->compact_rev;
    return err;
}

int mvcc_hash_file(struct bolt_tx *tx, int64_t rev, int64_t compact_rev,
                   struct mvcc_hash_value *out, int64_t *out_current)
{
    struct mvcc_options opts = {0};
    struct mvcc_store *s = mvcc_create(&opts);
    struct mvcc_hash *h = NULL;
    int err = mvcc_restore_file(s, tx);
    s->compact_rev = compact_rev > s->compact_rev ? compact_rev : s->compact_rev;
    s->current_rev = s->current_rev > s->compact_rev ? s->current_rev : s->compact_rev;
    if (err == 0) {
        err = mvcc_hash_begin(s, rev, out, &h);
    }
    if (err == 0) {
        err = mvcc_hash_collect(h, SIZE_MAX);
        if (err == 0) {
            err = hash_all_records(h, tx);
        }
        if (err == 0) {
            *out = mvcc_hash_result(h);
            *out_current = s->current_rev;
        }
        mvcc_hash_end(h, false);
    }
    mvcc_destroy(s);
    return err;
}

/* ---- hash over all buckets ---- */

struct db_hasher {
    struct bolt_tx *tx;
    bool skips_volatile; /* set for Maintenance.Hash */
    uint32_t crc;
    uint64_t pairs;
};

static bool is_volatile(struct slice bucket, struct slice key)
{
    return slice_equal(bucket, bucket_name(SCHEMA_META)) &&
           (slice_equal_cstr(key, SCHEMA_META_CONSISTENT_INDEX) ||
            slice_equal_cstr(key, SCHEMA_META_TERM) ||
            slice_equal_cstr(key, SCHEMA_META_STORAGE_VERSION));
}

static int bucket_hash(struct db_hasher *w, struct slice name)
{
    struct bolt_bucket *bucket;
    int err = bolt_bucket_open(w->tx, NULL, BOLT_READ_SCAN, name, &bucket);
    if (err != 0) {
        return err;
    }
    w->crc = crc32c(w->crc, name.data, name.len);
    struct bolt_cursor c;
    struct bolt_item item;
    bolt_cursor_init(&c, w->tx, bucket, BOLT_READ_SCAN);
    err = bolt_cursor_first(&c, &item);
    while (err == 0) {
        if (!w->skips_volatile || !is_volatile(name, item.key)) {
            w->crc = crc32c(w->crc, item.key.data, item.key.len);
            w->crc = crc32c(w->crc, item.value.data, item.value.len);
        }
        w->pairs++;
        err = bolt_cursor_next(&c, &item);
    }
    bolt_cursor_release(&c);
    return err == ERR_END ? 0 : err;
}

static int hash_all_buckets(struct db_hasher *w)
{
    struct bolt_cursor c;
    struct bolt_item item;
    bolt_cursor_init(&c, w->tx, NULL, 0);
    int err = bolt_cursor_first(&c, &item);
    while (err == 0) {
        err = item.is_bucket ? bucket_hash(w, item.key) : ERR_CORRUPT;
        if (err == 0) {
            err = bolt_cursor_next(&c, &item);
        }
    }
    bolt_cursor_release(&c);
    return err == ERR_END ? 0 : err;
}

int mvcc_hash_all(struct bolt_tx *tx, uint32_t *out)
{
    struct db_hasher w = {.tx = tx, .skips_volatile = true};
    int err = hash_all_buckets(&w);
    if (err == 0) {
        *out = w.crc;
    }
    return err;
}

static int file_index_build(struct bolt_tx *tx, struct keyindex *x, int64_t *last_main)
{
    struct mvcc_tx_source *src;
    int err = mvcc_tx_source_open(tx, &src);
    if (err != 0) {
        return err;
    }
    struct mvcc_source records = mvcc_tx_source_of(src);
    err = mvcc_rebuild_from(x, &records, false, last_main);
    mvcc_tx_source_close(src);
    return err;
}

int mvcc_file_status(struct bolt_tx *tx, struct mvcc_file_status *out)
{
    struct db_hasher w = {.tx = tx};
    int err = hash_all_buckets(&w);
    if (err != 0) {
        return err;
    }
    struct keyindex x;
    keyindex_init(&x);
    int64_t last_main = 0;
    err = file_index_build(tx, &x, &last_main);
    if (err == 0) {
        struct keystate ignored;
        *out = (struct mvcc_file_status){w.crc, last_main, x.tree.live.count, w.pairs,
                                         keyindex_get(&x, SLICE_LIT(""), last_main, &ignored)};
    }
    keyindex_deinit(&x);
    return err;
}

int mvcc_file_each_key(struct bolt_tx *tx, int (*visit)(void *arg, const struct wire_kv *kv),
                       void *arg)
{
    struct mvcc_tx_source *src;
    int err = mvcc_tx_source_open(tx, &src);
    if (err != 0) {
        return err;
    }
    const struct mvcc_source records = mvcc_tx_source_of(src);
    struct slice name, value;
    struct keyindex x;
    int64_t last_main = 0;
    keyindex_init(&x);
    err = file_index_build(tx, &x, &last_main);
    while (err == 0 && (err = records.next(records.arg, &name, &value)) == 0) {
        struct backend_rev rev;
        struct wire_kv kv;
        struct keystate current;
        if (backend_rev_decode(name, &rev) != 0 || wire_kv_decode(value, &kv) != 0) {
            err = ERR_MALFORMED;
        } else if (kv.key.len > 0 && /* the record of a revision bump has no key */
                   keyindex_get(&x, kv.key, last_main, &current) && current.main == rev.main &&
                   current.sub == rev.sub) {
            err = visit(arg, &kv);
        }
    }
    keyindex_deinit(&x);
    mvcc_tx_source_close(src);
    return err == ERR_END ? 0 : err;
}

/* ---- digests ---- */

static int newest_rev(struct bolt_cursor *c, int64_t *out)
{
    struct bolt_item item;
    struct backend_rev rev = {.main = 0};
    int err = bolt_cursor_last(c, &item);
    if (err == 0) {
        err = backend_rev_decode(item.key, &rev);
    }
    *out = rev.main;
    return err == ERR_END ? 0 : err;
}

/* Returns the number of bytes hashed. One of `gmac` and `sha` is NULL. */
static size_t digest_add(struct gmac *gmac, const struct bolt_item *item)
{
    uint8_t lengths[8];
    store_le32(lengths, (uint32_t)item->key.len);
    store_le32(lengths + 4, (uint32_t)item->value.len);
    const struct slice parts[] = {slice_make(lengths, sizeof(lengths)), item->key, item->value};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        gmac_update(gmac, parts[i].data, parts[i].len);
    }
    return sizeof(lengths) + item->key.len + item->value.len;
}

static int digest_chunk(struct bolt_cursor *c, struct backend_rev from, int64_t last_rev,
                        int64_t compact_rev, struct mvcc_digest *out)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    struct gmac *gmac = gmac_create();
    struct bolt_item item;
    size_t bytes = 0;
    int err = bolt_cursor_seek(c, slice_make(key, backend_rev_encode(from, key)), &item);
    for (; err == 0; err = bolt_cursor_next(c, &item)) {
        struct backend_rev rev;
        err = backend_rev_decode(item.key, &rev);
        if (err != 0 || rev.main > last_rev) {
            break;
        }
        if (bytes >= MVCC_DIGEST_BYTES) {
            out->next = (struct backend_rev){.main = rev.main, .sub = rev.sub};
            break;
        }
        bytes += rev.is_tombstone && rev.main <= compact_rev ? 0 : digest_add(gmac, &item);
    }
    out->hash = gmac_finish(gmac);
    return err == ERR_END ? 0 : err;
}

int mvcc_digest_read(struct bolt_tx *tx, struct backend_rev from, int64_t last_rev,
                     struct mvcc_digest *out)
{
    const unsigned flags = BOLT_READ_SCAN;
    struct mvcc_digest d = {.hash = 0};
    struct bolt_bucket *records;
    struct bolt_cursor c;
    int64_t finished, scheduled;
    int err = meta_read(tx, &finished, &scheduled);
    if (err != 0) {
        return err;
    }
    err = bolt_bucket_open(tx, NULL, flags, bucket_name(SCHEMA_KEY), &records);
    if (err != 0) {
        return err;
    }
    int64_t compact_rev = scheduled > finished ? scheduled : finished;
    if (from.main <= compact_rev) {
        d.compaction = finished == compact_rev ? compact_rev : MVCC_DIGEST_COMPACTING;
    }
    bolt_cursor_init(&c, tx, records, flags);
    err = newest_rev(&c, &d.rev);
    if (err == 0) {
        err = digest_chunk(&c, from, last_rev, compact_rev, &d);
    }
    bolt_cursor_release(&c);
    d.rev =
        d.rev > compact_rev ? d.rev : compact_rev; /* the newest record may have been a tombstone */
    if (err == 0) {
        *out = d;
    }
    return err;
}
