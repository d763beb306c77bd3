/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a transaction to disk (storage-formats 1.6, steps 4 to 6).
 *
 * Power may fail between any two writes and the disk may reorder them, yet the file must show
 * either the old or the new state. The order is therefore: grow and fsync, data pages, fdatasync,
 * meta page, fdatasync. The current meta page is never overwritten. Truncation comes last and keeps
 * the pages of both meta pages, because the older one is the fallback.
 *
 * Invariants:
 * - M1: Only write_meta writes pages 0 and 1.
 * - M2: The new txid is one above the published one, so it goes to the other meta page.
 * - M3: No page is written twice, and truncation removes no page of either meta page.
 *
 * After an error the contents of the disk are unknown, and the db accepts no further write tx
 * (db_fail). The exception is a full disk while data pages are written: no state refers to them,
 * and a retry writes the same bytes to the same offsets.
 *
 * The mutant META_FIRST in test/crash breaks the order and must be detected.
 */
#include <stdlib.h>

#include "base/bytes.h"
#include "bolt/node.h"
#include "bolt/page.h"

/* A WAL sync waits for everything in the disk's queue (env/io_priority.h), and each separate write
 * adds latency however small it is. Data pages are therefore written in steps of a few writes, each
 * followed by a sync. Large commits use larger steps, so that they finish on slow disks. */
enum {
    WRITE_PARTS_MAX = 256,
    STEP_CALLS_MIN = 2,
    STEP_CALLS = 8,
    STEP_BYTES_MIN = 32 << 10,
    STEP_BYTES = 256 << 10,
    STEPS = 8,
    STEPS_MAX = 64,
    URGENT_BYTES = 1 << 20
};
#define GROW_STEP_BYTES (UINT64_C(16) << 20)
#define GROW_SMALL_BYTES (UINT64_C(32) << 10)
/* Truncation starts only if it gains this much, or a tenth of the file. */
#define TRUNCATE_MIN_BYTES (UINT64_C(64) << 20)

/* As in bbolt, small files double and large files grow in fixed steps. */
static uint64_t grown_size(uint64_t need)
{
    if (need > GROW_STEP_BYTES) {
        return need + GROW_STEP_BYTES;
    }
    uint64_t size = GROW_SMALL_BYTES;
    while (size < need) {
        size *= 2;
    }
    ensure(size >= need);
    return size;
}

/* Maps ERR_NO_SPACE to ERR_AGAIN. Valid only for calls that do not sync. */
static int retry_if_no_space(int err)
{
    return err == ERR_NO_SPACE ? ERR_AGAIN : err;
}

static void file_bytes_set(struct bolt_db *db, uint64_t size)
{
    (void)pthread_mutex_lock(&db->mutex);
    db->file_bytes = size;
    (void)pthread_mutex_unlock(&db->mutex);
}

static int grow(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    uint64_t need = (tx->meta.hwm + 1) * db->page_size;
    ensure(tx->meta.hwm > 2);
    if (need <= db->file_bytes) {
        return 0;
    }
    uint64_t size = grown_size(need);
    int err = retry_if_no_space(db->file->ops->truncate(db->file, size));
    if (err == 0 && !db->no_sync) {
        err = db->file->ops->sync(db->file);
    }
    if (err == 0) {
        file_bytes_set(db, size);
    }
    return err;
}

static int by_id(const void *a, const void *b)
{
    const struct bolt_frame *const *fa = a;
    const struct bolt_frame *const *fb = b;
    return (*fa)->id < (*fb)->id ? -1 : (*fa)->id > (*fb)->id;
}

static void yield_to_wal(const struct bolt_tx *tx)
{
    if (!tx->is_urgent) {
        io_priority_yield(&tx->db->disk->io_priority);
    }
}

static int sync_data(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    yield_to_wal(tx);
    return db->no_sync ? 0 : db->file->ops->sync_data(db->file);
}

/* Limits and counters of the writes between two syncs. */
struct write_step {
    uint64_t calls_max;
    uint64_t bytes_max;
    uint64_t calls;
    uint64_t bytes;
};

static uint64_t step_size(uint64_t total, uint64_t minimum, uint64_t preferred)
{
    uint64_t step = u64_max(minimum, total / STEPS);
    return step < preferred ? step : u64_max(preferred, total / STEPS_MAX);
}

static struct write_step plan_steps(const struct bolt_tx *tx)
{
    const struct dirty_list *d = &tx->dirty;
    uint64_t bytes = 0;
    if (tx->is_urgent) {
        return (struct write_step){.calls_max = UINT64_MAX, .bytes_max = URGENT_BYTES};
    }
    for (size_t i = 0; i < d->len; i++) {
        bytes += d->frames[i]->len;
    }
    return (struct write_step){.calls_max = step_size(d->len, STEP_CALLS_MIN, STEP_CALLS),
                               .bytes_max = step_size(bytes, STEP_BYTES_MIN, STEP_BYTES)};
}

static int step_add(struct bolt_tx *tx, struct write_step *s, uint64_t bytes)
{
    s->calls++;
    s->bytes += bytes;
    if (s->calls < s->calls_max && s->bytes < s->bytes_max) {
        return 0;
    }
    s->calls = s->bytes = 0;
    return sync_data(tx);
}

/* Writes the dirty extents in page order, with one call for adjacent extents. */
static int write_pages(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    struct dirty_list *d = &tx->dirty;
    if (d->len > 1) {
        qsort(d->frames, d->len, sizeof(struct bolt_frame *), by_id);
    }
    struct slice parts[WRITE_PARTS_MAX];
    struct write_step step = plan_steps(tx);
    uint64_t next = 0; /* the page after the last one written */
    for (size_t i = 0; i < d->len;) {
        size_t n = 0;
        uint64_t bytes = 0;
        uint64_t first = d->frames[i]->id;
        ensure(first >= 2);    /* M1 */
        ensure(first >= next); /* M3 */
        next = first;
        while (i < d->len && n < WRITE_PARTS_MAX && step.bytes + bytes < step.bytes_max &&
               d->frames[i]->id == next) {
            bytes += d->frames[i]->len;
            parts[n++] = slice_make(d->frames[i]->data, d->frames[i]->len);
            next += d->frames[i]->page_count;
            i++;
        }
        ensure(next <= tx->meta.hwm);
        ensure(bytes == (next - first) * db->page_size); /* or later extents would be misplaced */
        int err = db->file->ops->write_at(db->file, parts, n, first * db->page_size);
        if (err != 0) {
            return retry_if_no_space(err);
        }
        err = step_add(tx, &step, bytes);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static int write_meta(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    uint64_t id = tx->meta.txid % 2;
    uint8_t *page = mem_zalloc(db->page_size);
    ensure(tx->meta.txid == db->meta.txid + 1); /* M2: the current meta page stays intact */
    meta_encode(&tx->meta, id, page);
    meta_ext_encode(&tx->meta.ext, page);
    struct slice part = slice_make(page, db->page_size);
    int err = db->file->ops->write_at(db->file, &part, 1, id * db->page_size);
    mem_free(page);
    if (err != 0) {
        return err;
    }
    return sync_data(tx);
}

/* Caches the written extents for readers of the new state. Older readers cannot reach these
 * pages. */
static void fill_cache(struct bolt_tx *tx)
{
    for (size_t i = 0; i < tx->dirty.len; i++) {
        cache_replace(&tx->db->cache, tx->dirty.frames[i]);
        tx_maybe_yield(tx, TX_WORK_ELEMENT);
    }
    tx->dirty.len = 0;
}

int tx_write_out(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    ensure(tx->is_writable);
    int err = grow(tx);
#ifdef CAIRN_MUTANT_META_FIRST /* test/crash verifies that the wrong order is detected */
    if (err == 0) {
        err = write_meta(tx);
    }
#endif
    if (err == 0) {
        err = write_pages(tx);
    }
    if (err == 0) {
        err = sync_data(tx);
    }
#ifndef CAIRN_MUTANT_META_FIRST
    if (err == 0) {
        err = write_meta(tx);
    }
#endif
    if (err != 0) {
        (void)!db_report(db, tx, err, "writing transaction %llu: %s",
                         (unsigned long long)tx->meta.txid,
                         err_text(err == ERR_AGAIN ? ERR_NO_SPACE : err));
        return err;
    }
    fill_cache(tx);
    return 0;
}

/* Returns the file size to keep for `need` bytes. The slack avoids a sync when the file grows
 * slightly again. */
static uint64_t kept_size(uint64_t need)
{
    uint64_t spare = u64_min(need / 4, GROW_STEP_BYTES / 2);
    return grown_size(need + spare);
}

/* Truncates in steps, because on a file system that issues discards the next WAL sync waits for
 * them. */
static void truncate_to(struct bolt_tx *tx, uint64_t size)
{
    struct bolt_db *db = tx->db;
    ensure(size >= u64_max(tx->meta.hwm, db->meta.hwm) * db->page_size); /* M3 */
    while (db->file_bytes > size) {
        uint64_t next = db->file_bytes - u64_min(db->file_bytes - size, ENV_BACKGROUND_CHUNK_BYTES);
        yield_to_wal(tx);
        if (db->file->ops->truncate(db->file, next) != 0) {
            return; /* a longer file is harmless */
        }
        file_bytes_set(db, next);
    }
}

void tx_truncate(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    if (tx->keep_bytes >= db->file_bytes) {
        return;
    }
    uint64_t pages = tx->meta.hwm > tx->hwm_before ? tx->meta.hwm : tx->hwm_before;
    (void)pthread_mutex_lock(&db->mutex);
    uint64_t reader_pages = readers_hwm(&db->readers);
    (void)pthread_mutex_unlock(&db->mutex);
    pages = reader_pages > pages ? reader_pages : pages;
    uint64_t need = (pages + 1) * db->page_size;
    uint64_t size = kept_size(need > tx->keep_bytes ? need : tx->keep_bytes);
    uint64_t gain = db->file_bytes > size ? db->file_bytes - size : 0;
    bool is_worthwhile =
        db->is_truncating || gain >= TRUNCATE_MIN_BYTES || gain >= db->file_bytes / 10;
    db->is_truncating = gain > BOLT_TRUNCATE_STEP_BYTES && is_worthwhile;
    if (gain == 0 || !is_worthwhile) {
        return;
    }
    size = gain > BOLT_TRUNCATE_STEP_BYTES ? db->file_bytes - BOLT_TRUNCATE_STEP_BYTES : size;
    truncate_to(tx, size);
}
