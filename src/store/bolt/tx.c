/* SPDX-License-Identifier: Apache-2.0
 *
 * Transaction lifecycle, and page allocation for write transactions.
 *
 * Before tx_write_out only memory has changed, so a rollback just returns the allocated pages. A
 * failure after that point disables writing for the db. Readers see the new state at a single
 * point, in publish.
 *
 * Invariants:
 * - X1: There is one write tx at a time, with the txid after the published one.
 * - X2: The high-water mark falls only by free pages, immediately before a commit.
 * - X3: Every allocated page is below the high-water mark and is not a meta page.
 */

#include "base/array.h"
#include "base/thread_role.h"
#include "bolt/freelist_rebuild.h"
#include "bolt/node.h"
#include "bolt/page.h"

static struct bolt_tx *tx_create(struct bolt_db *db, bool is_writable)
{
    struct bolt_tx *tx = mem_zalloc(sizeof(*tx));
    tx->db = db;
    tx->is_writable = is_writable;
    ensure(pthread_mutex_init(&tx->mutex, NULL) == 0);
    list_init(&tx->buckets);
    list_init(&tx->nodes);
    arena_init(&tx->arena, 0);
    return tx;
}

/* The caller holds the db mutex. */
static int begin_write(struct bolt_db *db, struct bolt_tx *tx)
{
    assert_thread(THREAD_BACKEND | THREAD_WORKER | THREAD_WAL);
    if (db->is_read_only) {
        return ERR_ACCESS;
    }
    if (db->failed != 0) {
        return db->failed;
    }
    if (db->has_writer) {
        return ERR_BUSY;
    }
    db->has_writer = true;
    freelist_readers_set(&db->freelist, &db->readers);
    tx->meta = db->meta;
    tx->meta.txid++;
    tx->meta.ext.index = (struct bolt_index_ref){.rev = 0};
    if (db->record_bucket == NULL) {
        tx->meta.ext.records = (struct bolt_rolling_checksum){.is_known = false};
    }
    tx->hwm_before = db->meta.hwm;
    tx->keep_bytes = UINT64_MAX;
    return 0;
}

int bolt_tx_begin(struct bolt_db *db, bool is_writable, struct bolt_tx **out)
{
    struct bolt_tx *tx = tx_create(db, is_writable);
    int err = 0;
    (void)pthread_mutex_lock(&db->mutex);
    if (is_writable) {
        err = begin_write(db, tx);
    } else {
        tx->meta = db->meta;
        readers_add(&db->readers, tx->meta.txid, tx->meta.hwm);
    }
    (void)pthread_mutex_unlock(&db->mutex);
    if (err != 0) {
        (void)pthread_mutex_destroy(&tx->mutex);
        mem_free(tx);
        return err;
    }
    if (is_writable) {
        freelist_scan_adopt(db);
        freelist_release_pending(&db->freelist, tx->meta.txid - 1);
    }
    tx_bucket_init(tx, &tx->root);
    const struct meta_ext *ext = &tx->meta.ext;
    bucket_root_set(&tx->root,
                    (struct page_ref){tx->meta.root, ext->root_checksum, ext->root_pages});
    tx->root.sequence = tx->meta.sequence;
    *out = tx;
    return 0;
}

static void tx_free(struct bolt_tx *tx)
{
    ensure(tx->dirty.len <= tx->dirty.cap);
    LIST_FOREACH (&tx->buckets, n) {
        struct bolt_bucket *b = LIST_ENTRY(n, struct bolt_bucket, node);
        list_remove(n);
        frame_unref(b->inline_frame);
        mem_free(b);
    }
    LIST_FOREACH (&tx->nodes, n) {
        node_destroy(LIST_ENTRY(n, struct bolt_node, link));
        tx_maybe_yield(tx, TX_WORK_ELEMENT);
    }
    for (size_t i = 0; i < tx->dirty.len; i++) {
        frame_unref(tx->dirty.frames[i]);
    }
    mem_free(tx->dirty.frames);
    if (tx->is_low_priority) {
        cache_release_temporary(&tx->db->cache);
    }
    arena_deinit(&tx->arena);
    (void)pthread_mutex_destroy(&tx->mutex);
    mem_free(tx);
}

void bolt_tx_rollback(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    if (tx->is_writable) {
        freelist_rollback(&db->freelist, tx->hwm_before);
    }
    (void)pthread_mutex_lock(&db->mutex);
    ensure(!tx->is_writable || db->has_writer);
    if (tx->is_writable) {
        db->has_writer = false;
    } else {
        readers_remove(&db->readers, tx->meta.txid);
    }
    (void)pthread_mutex_unlock(&db->mutex);
    tx_free(tx);
}

int bolt_open_readonly(struct env_disk *disk, const char *path, struct buf *error,
                       struct bolt_tx **out)
{
    const struct bolt_options o = {.disk = disk, .path = path, .read_only = true, .error = error};
    struct bolt_db *db;
    int err = bolt_db_open(&o, &db);
    if (err != 0) {
        return err;
    }
    err = bolt_tx_begin(db, false, out);
    if (err != 0) {
        bolt_db_close(db);
    }
    return err;
}

void bolt_close_readonly(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    bolt_tx_rollback(tx);
    bolt_db_close(db);
}

static void publish(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    ensure(db->has_writer);
    ensure(tx->meta.txid == db->meta.txid + 1);
    (void)pthread_mutex_lock(&db->mutex);
    db->meta = tx->meta;
    db->published_free_pages = freelist_count(&db->freelist);
    db->published_pending_pages = db->freelist.pending_count;
    db->published_held_pages = freelist_held(&db->freelist);
    db->stored_freelist_pages = 0;
    db->has_writer = false;
    (void)pthread_mutex_unlock(&db->mutex);
}

void bolt_tx_set_urgent(struct bolt_tx *tx)
{
    ensure(tx->is_writable);
    tx->is_urgent = true;
}

void bolt_tx_set_low_priority(struct bolt_tx *tx)
{
    ensure(tx->is_writable);
    tx->is_low_priority = true;
}

void tx_maybe_yield(struct bolt_tx *tx, enum tx_work work)
{
    tx->work += work;
    if (tx->is_low_priority && tx->work >= TX_WORK_PER_YIELD) {
        tx->work = 0;
        thread_yield();
    }
}

void bolt_tx_allow_truncate(struct bolt_tx *tx, uint64_t keep_bytes)
{
    ensure(tx->is_writable);
    tx->keep_bytes = keep_bytes;
}

/* Prepares the dirty extents and the meta page, without writing anything. */
static int spill(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    int err = bucket_commit(&tx->root);
    if (err == 0 && tx->meta.freelist != META_NO_FREELIST) {
        err = tx_free_extent(tx, tx->meta.freelist, db->stored_freelist_pages);
        tx->meta.freelist = META_NO_FREELIST;
    }
    if (err != 0) {
        return err;
    }
    tx->meta.root = tx->root.root;
    tx->meta.ext.root_checksum = tx->root.root_checksum;
    tx->meta.ext.root_pages = tx->root.root_pages;
    tx->meta.hwm = freelist_trim(&db->freelist);
    tx->meta.ext.free =
        (struct free_count){bolt_db_freelist_state(db) != BOLT_FREELIST_MISMATCH,
                            freelist_count(&db->freelist) + db->freelist.pending_count};
    ensure(tx->meta.root >= 2);
    ensure(tx->meta.root < tx->meta.hwm);
    tx->is_spilled = true;
    return 0;
}

/* The contents of the disk are now unknown, so no write is attempted again. */
static void fail_commit(struct bolt_tx *tx, int err)
{
    db_fail(tx->db, err);
    bolt_tx_rollback(tx);
}

void bolt_tx_abort_commit(struct bolt_tx *tx)
{
    ensure(tx->is_spilled);
    fail_commit(tx, ERR_NO_SPACE);
}

int bolt_tx_try_commit(struct bolt_tx *tx)
{
    ensure(tx->is_writable);
    int err = tx->is_spilled ? 0 : spill(tx);
    if (err != 0) {
        bolt_tx_rollback(tx); /* nothing was written */
        return err;
    }
    err = tx_write_out(tx);
    if (err == ERR_AGAIN) {
        return err;
    }
    if (err != 0) {
        fail_commit(tx, err);
        return err;
    }
    tx_truncate(tx);
    corrupt_pages_on_commit(&tx->db->corrupt_pages, &tx->db->freelist);
    publish(tx);
    tx_free(tx);
    return 0;
}

int bolt_tx_commit(struct bolt_tx *tx)
{
    int err = bolt_tx_try_commit(tx);
    if (err == ERR_AGAIN) {
        bolt_tx_abort_commit(tx);
        err = ERR_NO_SPACE;
    }
    return err;
}

int bolt_tx_commit_twice(struct bolt_tx *tx)
{
    struct bolt_db *db = tx->db;
    int err = bolt_tx_commit(tx);
    if (err == 0) {
        err = bolt_tx_begin(db, true, &tx);
    }
    if (err != 0) {
        return err;
    }
    return bolt_tx_commit(tx);
}

struct bolt_index_ref bolt_tx_index(const struct bolt_tx *tx)
{
    return tx->meta.ext.index;
}

void bolt_tx_index_set(struct bolt_tx *tx, const struct bolt_index_ref *index)
{
    ensure(tx->is_writable);
    tx->meta.ext.index = *index;
}

uint64_t bolt_tx_size_bytes(const struct bolt_tx *tx)
{
    ensure(tx->meta.hwm > 2);
    return tx->meta.hwm * tx->db->page_size;
}

struct bolt_corruption bolt_tx_corruption(const struct bolt_tx *tx)
{
    return bolt_db_corruption(tx->db);
}

void bolt_tx_error(struct bolt_tx *tx, struct buf *error)
{
    (void)pthread_mutex_lock(&tx->mutex);
    buf_append_cstr(error, tx->error);
    (void)pthread_mutex_unlock(&tx->mutex);
}

/* ---- pages ---- */

int tx_allocate(struct bolt_tx *tx, uint64_t count, uint64_t *out_id)
{
    struct freelist *fl = &tx->db->freelist;
    ensure(count > 0);
    uint64_t id = freelist_allocate(fl, count);
    ensure(tx->is_writable);
    if (id == 0) {
        id = tx->meta.hwm;
        if (count > UINT64_MAX / tx->db->page_size - id) {
            return ERR_TOO_LARGE;
        }
        tx->meta.hwm += count;
        freelist_limit_set(fl, tx->meta.hwm);
        freelist_allocated(fl, id, count);
    }
    ensure(id >= 2);
    ensure(id + count <= tx->meta.hwm);
    *out_id = id;
    return 0;
}

int tx_free_extent(struct bolt_tx *tx, uint64_t id, uint64_t count)
{
    ensure(tx->is_writable);
    cache_clear_resident(&tx->db->cache, id);
    int err = freelist_free(&tx->db->freelist, tx->meta.txid, id, count);
    return err == 0 ? 0 : db_report_page(tx, id, "already freed");
}

void tx_dirty_add(struct bolt_tx *tx, struct bolt_frame *f)
{
    struct dirty_list *d = &tx->dirty;
    ensure(!f->is_cached);
    ensure(f->id >= 2);
    ARRAY_RESERVE(d->frames, d->len, d->cap, 64);
    d->frames[d->len++] = f;
}
