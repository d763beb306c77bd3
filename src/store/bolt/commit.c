/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/commit: a write tx goes to the disk (storage-formats 1.6, steps 4 to 6).
 *
 * Problem     A power cut may come between any two writes, and the disk may turn their order
 *             round: the file must show the old state or the new one, whole.
 * Order       grow + fsync, data pages, fdatasync, meta page, fdatasync. The meta page that is
 *             replaced is never the one that rules. Then the file may be cut: behind what both meta
 *             pages name, for the older one is the spare.
 * Invariants  M1 no page below 2 is written but by write_meta. M2 the meta written is one txid
 *             above the published one, so it goes into the other of the two.
 * Failure     What is on the disk after an error is not known: the db takes no further write tx
 *             (db_fail).  But for one: no room for a data page. No state names what
 *             was written then, and the next try writes the same bytes to the same places.
 * See         test/crash, whose mutant META_FIRST breaks the order and must be caught.
 */
#include <stdlib.h>

#include "base/bytes.h"
#include "bolt/node.h"
#include "bolt/page.h"

/* The log's next sync waits behind all that is in the disk's queue (env/io_priority), and each place costs there,
 * however little is written to it: so a sync comes behind a few of them.  A large commit has larger steps, or it would
 * not end on a disk whose syncs are slow; one of upkeep, which nobody waits for, only when it is very large. */
enum {
    WRITE_PARTS_MAX = 256,
    STEP_CALLS_MIN = 2,
    STEP_CALLS = 8,
    STEP_BYTES_MIN = 32 << 10,
    STEP_BYTES = 256 << 10,
    STEPS = 8,
    STEPS_MAX = 64,
    STEPS_LOW_PRIORITY = 160,
    URGENT_BYTES = 1 << 20
};
#define GROW_STEP_BYTES (UINT64_C(16) << 20)
#define GROW_SMALL_BYTES (UINT64_C(32) << 10)
/* Less is not worth the beginning, but for a tenth. */
#define TRUNCATE_MIN_BYTES (UINT64_C(64) << 20)

/* Small files double, large ones grow by steps, as bbolt's do. */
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

/* Of a call that puts bytes into the file and syncs nothing. */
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

/* What is written between two syncs. */
struct write_step {
    uint64_t calls_max;
    uint64_t bytes_max;
    uint64_t calls;
    uint64_t bytes;
};

static uint64_t step_size(const struct bolt_tx *tx, uint64_t total, uint64_t minimum,
                          uint64_t preferred)
{
    if (tx->sync_often) {
        return u64_max(minimum, total / STEPS_LOW_PRIORITY);
    }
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
    return (struct write_step){.calls_max = step_size(tx, d->len, STEP_CALLS_MIN, STEP_CALLS),
                               .bytes_max = step_size(tx, bytes, STEP_BYTES_MIN, STEP_BYTES)};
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

/* Neighbouring runs leave in one call. */
static int write_pages(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    struct dirty_list *d = &tx->dirty;
    if (d->len > 1) {
        qsort(d->frames, d->len, sizeof(struct bolt_frame *), by_id);
    }
    struct slice parts[WRITE_PARTS_MAX];
    struct write_step step = plan_steps(tx);
    for (size_t i = 0; i < d->len;) {
        size_t n = 0;
        uint64_t bytes = 0;
        uint64_t first = d->frames[i]->id;
        uint64_t next = first;
        ensure(first >= 2);
        ensure(first < tx->meta.hwm); /* never a meta page */
        while (i < d->len && n < WRITE_PARTS_MAX && step.bytes + bytes < step.bytes_max &&
               d->frames[i]->id == next) {
            bytes += d->frames[i]->len;
            parts[n++] = slice_make(d->frames[i]->data, d->frames[i]->len);
            next += d->frames[i]->page_count;
            i++;
        }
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
    ensure(tx->meta.txid == db->meta.txid + 1); /* the page that rules stays whole */
    meta_encode(&tx->meta, id, page);
    meta_ext_encode(&tx->meta.ext, page);
    struct slice part = slice_make(page, db->page_size);
    int err = db->file->ops->write_at(db->file, &part, 1, id * db->page_size);
    mem_free(page);
    return err == 0 ? sync_data(tx) : err;
}

/* The new contents, for readers of the state to come; older ones cannot reach these numbers. */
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
#ifdef CAIRN_MUTANT_META_FIRST /* test/crash proves that the order matters */
    err = err == 0 ? write_meta(tx) : err;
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

/* What the file keeps behind its pages: growing again a little must cost no sync. */
static uint64_t kept_size(uint64_t need)
{
    uint64_t spare = u64_min(need / 4, GROW_STEP_BYTES / 2);
    return grown_size(need + spare);
}

/* In steps: where the file system tells the disk what is free, the log's next sync stands behind that. */
static void truncate_to(struct bolt_tx *tx, uint64_t size)
{
    struct bolt_db *db = tx->db;
    while (db->file_bytes > size) {
        uint64_t next = db->file_bytes - u64_min(db->file_bytes - size,
                                                 io_priority_chunk_size(&db->disk->io_priority));
        yield_to_wal(tx);
        if (db->file->ops->truncate(db->file, next) != 0) {
            return; /* it stays as long as it is */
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
