/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens, creates and closes a database file, and provides its statistics and error messages.
 */
#include "bolt/internal.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/error_text.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "bolt/freelist_rebuild.h"
#include "bolt/page.h"
#include "bolt/pager.h"

enum {
    DB_FILE_MODE = 0600,
    PROBE_BYTES = 4096,
    PROBE_COUNT = 15, /* meta page 1 is probed at offsets 1024 << i */
    NEW_FILE_PAGES = 4,
};

/* ---- errors ---- */

int db_report(struct bolt_db *db, struct bolt_tx *tx, int err, const char *fmt, ...)
{
    char text[BOLT_ERROR_TEXT_BYTES];
    va_list ap;
    ensure(err != 0);
    va_start(ap, fmt);
    (void)vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    (void)pthread_mutex_lock(&db->mutex);
    (void)snprintf(db->error, sizeof(db->error), "%.100s: %.200s", db->path, text);
    (void)pthread_mutex_unlock(&db->mutex);
    if (tx != NULL) {
        (void)pthread_mutex_lock(&tx->mutex);
        (void)snprintf(tx->error, sizeof(tx->error), "%.100s: %.200s", db->path, text);
        (void)pthread_mutex_unlock(&tx->mutex);
    }
    return err;
}

int db_report_page(struct bolt_tx *tx, uint64_t id, const char *what)
{
    return db_report(tx->db, tx, ERR_CORRUPT, "page %llu (offset %llu): %s", (unsigned long long)id,
                     (unsigned long long)id * tx->db->page_size, what);
}

void db_fail(struct bolt_db *db, int err)
{
    ensure(err != 0);
    (void)pthread_mutex_lock(&db->mutex);
    if (db->failed == 0) {
        db->failed = err;
    }
    (void)pthread_mutex_unlock(&db->mutex);
}

void bolt_db_error(struct bolt_db *db, struct buf *error)
{
    (void)pthread_mutex_lock(&db->mutex);
    buf_append_cstr(error, db->error);
    (void)pthread_mutex_unlock(&db->mutex);
}

/* ---- creating ---- */

/* Builds an empty database (storage-formats 1.2): two meta pages, an empty freelist and an empty
 * leaf. */
static void new_file_build(uint8_t *pages, uint32_t page_size)
{
    ensure(meta_page_size_is_usable(page_size));
    for (uint64_t id = 0; id < 2; id++) {
        struct meta m = {
            .page_size = page_size, .root = 3, .freelist = 2, .hwm = NEW_FILE_PAGES, .txid = id};
        meta_encode(&m, id, pages + id * page_size);
    }
    page_header_put(pages + (size_t)2 * page_size, 2, PAGE_FREELIST, 0, 0);
    page_header_put(pages + (size_t)3 * page_size, 3, PAGE_LEAF, 0, 0);
}

static int write_new(struct bolt_db *db, const char *path, uint32_t page_size)
{
    struct env_file *f;
    unsigned flags = ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC;
    int err = db->disk->ops->open(db->disk, path, flags, DB_FILE_MODE, &f);
    if (err != 0) {
        return err;
    }
    size_t len = (size_t)NEW_FILE_PAGES * page_size;
    uint8_t *pages = mem_zalloc(len);
    new_file_build(pages, page_size);
    struct slice all = slice_make(pages, len);
    err = f->ops->write_at(f, &all, 1, 0);
    if (err == 0 && !db->no_sync) {
        err = f->ops->sync(f);
    }
    mem_free(pages);
    f->ops->close(f);
    return err;
}

/* Writes the file under a temporary name, which startup deletes, and then renames it. A crash never
 * leaves a partial database (storage-formats 8, case B6). */
static int create_file(struct bolt_db *db, uint32_t page_size)
{
    if (!meta_page_size_is_usable(page_size)) {
        return ERR_INVALID;
    }
    struct buf tmp = BUF_INIT;
    buf_printf(&tmp, "%s.tmp.new", db->path);
    int err = write_new(db, buf_cstr(&tmp), page_size);
    if (err == 0) {
        err = db->disk->ops->rename(db->disk, buf_cstr(&tmp), db->path);
    }
    if (err == 0 && !db->no_sync) {
        char *dir = env_path_dir(db->path);
        err = db->disk->ops->sync_dir(db->disk, dir);
        mem_free(dir);
    } else if (err != 0) {
        (void)db->disk->ops->unlink(db->disk, buf_cstr(&tmp));
    }
    buf_deinit(&tmp);
    return err;
}

/* ---- opening ---- */

static int open_file(struct bolt_db *db, const struct bolt_options *o)
{
    struct env_disk *d = db->disk;
    unsigned flags = ENV_OPEN_READ | (o->read_only ? 0u : (unsigned)ENV_OPEN_WRITE);
    uint32_t page_size = o->page_size == 0 ? BOLT_PAGE_SIZE_DEFAULT : o->page_size;
    bool can_create = o->create && !o->read_only;
    ensure(db->file == NULL);
    int err = d->ops->open(d, db->path, flags, DB_FILE_MODE, &db->file);
    if (err == 0) {
        err = db->file->ops->size(db->file, &db->file_bytes);
    }
    if (err == ERR_NOT_FOUND && can_create) {
        err = create_file(db, page_size);
    } else if (err == 0 && db->file_bytes == 0 && can_create) {
        db->file->ops->close(db->file);
        db->file = NULL;
        err = create_file(db, page_size);
    } else {
        return err;
    }
    if (err == 0) {
        err = d->ops->open(d, db->path, flags, DB_FILE_MODE, &db->file);
    }
    return err;
}

static int lock_file(struct bolt_db *db, const struct bolt_options *o)
{
    enum env_lock kind = o->read_only ? ENV_LOCK_FLOCK_SH : ENV_LOCK_FLOCK_EX;
    ensure(db->file != NULL);
    int err = db->file->ops->lock(db->file, kind);
    for (unsigned attempt = 1; err == ERR_LOCKED && o->on_lock_wait != NULL; attempt++) {
        int wait = o->on_lock_wait(o->on_lock_wait_arg, attempt);
        if (wait != 0) {
            return wait;
        }
        err = db->file->ops->lock(db->file, kind);
    }
    return err;
}

/* Finds the page size in the first valid meta page, probing the same offsets as bbolt. */
static int find_page_size(struct bolt_db *db, uint32_t *out)
{
    uint8_t page[PROBE_BYTES];
    struct meta m;
    int first_err = ERR_TRUNCATED;
    for (unsigned i = 0; i <= PROBE_COUNT; i++) {
        uint64_t off = i == 0 ? 0 : UINT64_C(1024) << (i - 1);
        if (i > 0 && (db->file_bytes < 1024 || off >= db->file_bytes - 1024)) {
            break;
        }
        size_t n = 0;
        int err = db->file->ops->read_at(db->file, page, sizeof(page), off, &n);
        if (err != 0) {
            return err;
        }
        err = n >= META_PAGE_BYTES ? meta_decode(page, &m) : ERR_TRUNCATED;
        if (err == 0) {
            *out = m.page_size;
            return 0;
        }
        first_err = i == 0 ? err : first_err;
    }
    return first_err;
}

static int read_metas(struct bolt_db *db)
{
    uint8_t page[2][META_EXT_BYTES];
    ensure(meta_page_size_is_usable(db->page_size));
    for (unsigned i = 0; i < 2; i++) {
        int err = pager_read_bytes(db, page[i], sizeof(page[i]), (uint64_t)i * db->page_size);
        if (err == ERR_TRUNCATED) {
            return db_report(db, NULL, ERR_CORRUPT, "file size too small %llu",
                             (unsigned long long)db->file_bytes);
        }
        if (err != 0) {
            return err;
        }
    }
    int err = meta_choose(page[0], page[1], &db->meta);
    if (err != 0) {
        return db_report(db, NULL, err, "both meta pages are invalid: %s", meta_error_text(err));
    }
    err = meta_extension_load(page[0], page[1], &db->meta);
    if (err != 0) {
        return db_report(db, NULL, err,
                         "the meta page of transaction %llu fails its checksum, so the root page "
                         "cannot be verified",
                         (unsigned long long)db->meta.txid);
    }
    struct buf error = BUF_INIT;
    err = meta_validate(&db->meta, db->file_bytes, &error);
    if (err == 0 && db->meta.page_size != db->page_size) {
        err = error_append(&error, ERR_CORRUPT, "the meta pages have different page sizes");
    }
    err = err == 0 ? 0 : db_report(db, NULL, err, "%s", buf_cstr(&error));
    buf_deinit(&error);
    return err;
}

static int load_meta(struct bolt_db *db)
{
    int err = db->file->ops->size(db->file, &db->file_bytes);
    if (err != 0) {
        return err;
    }
    uint32_t page_size;
    err = find_page_size(db, &page_size);
    if (err == ERR_TRUNCATED) {
        return db_report(db, NULL, ERR_CORRUPT, "file size too small %llu",
                         (unsigned long long)db->file_bytes);
    }
    if (err != 0) {
        return db_report(db, NULL, err, "%s", meta_error_text(err));
    }
    if (!meta_page_size_is_usable(page_size)) {
        return db_report(db, NULL, ERR_CORRUPT, "invalid page size %u", page_size);
    }
    db->page_size = page_size;
    return read_metas(db);
}

static void db_free(struct bolt_db *db)
{
    if (db->file != NULL) {
        db->file->ops->close(db->file);
    }
    corrupt_pages_deinit(&db->corrupt_pages);
    cache_deinit(&db->cache);
    freelist_deinit(&db->freelist);
    bitmap_deinit(&db->freelist_scan.reached);
    readers_deinit(&db->readers);
    (void)pthread_mutex_destroy(&db->mutex);
    mem_free(db->path);
    mem_free(db->record_bucket);
    mem_free(db);
}

static int report_open_failure(const struct bolt_db *db, int err, struct buf *error)
{
    return db->error[0] != 0 ? error_append(error, err, "%s", db->error)
                             : error_append(error, err, "%s: %s", db->path, err_text(err));
}

int bolt_db_open(const struct bolt_options *o, struct bolt_db **out)
{
    assert_thread(THREAD_BACKEND | THREAD_WORKER | THREAD_WAL); /* may read the whole file */
    struct bolt_db *db = mem_zalloc(sizeof(*db));
    db->disk = o->disk;
    db->path = mem_strdup(o->path);
    db->is_read_only = o->read_only;
    db->no_sync = o->no_sync;
    db->record_bucket = o->record_bucket != NULL ? mem_strdup(o->record_bucket) : NULL;
    cache_init(&db->cache, o->page_cache_bytes == 0 ? LIMIT_PAGE_CACHE_BYTES : o->page_cache_bytes);
    corrupt_pages_init(&db->corrupt_pages);
    freelist_init(&db->freelist);
    ensure(pthread_mutex_init(&db->mutex, NULL) == 0);
    int err = open_file(db, o);
    if (err == 0) {
        err = lock_file(db, o);
    }
    if (err == 0) {
        err = load_meta(db);
    }
    if (err == 0 && !db->is_read_only) {
        err = freelist_rebuild(db, o);
    }
    if (err != 0) {
        err = report_open_failure(db, err, o->error);
        db_free(db);
        return err;
    }
    *out = db;
    return 0;
}

void bolt_db_close(struct bolt_db *db)
{
    ensure(!db->has_writer);
    ensure(readers_open(&db->readers) == 0);
    db_free(db);
}

/* ---- statistics ---- */

void bolt_db_stats(struct bolt_db *db, struct bolt_stats *out)
{
    *out = (struct bolt_stats){.page_size = db->page_size};
    (void)pthread_mutex_lock(&db->mutex);
    out->txid = db->meta.txid;
    out->hwm = db->meta.hwm;
    out->free_pages = db->published_free_pages;
    out->pending_pages = db->published_pending_pages;
    out->held_pages = db->published_held_pages;
    out->file_bytes = db->file_bytes;
    out->has_record_mismatch = db->has_record_mismatch;
    out->open_readers = readers_open(&db->readers);
    (void)pthread_mutex_unlock(&db->mutex);
    out->size_bytes = out->hwm * db->page_size;
    ensure(out->free_pages <= out->hwm);
    out->in_use_bytes = out->size_bytes - out->free_pages * db->page_size;
    cache_stats(&db->cache, &out->cache_bytes, &out->cache_hits, &out->cache_misses);
}

void bolt_db_shrink_cache(struct bolt_db *db)
{
    cache_shrink(&db->cache);
}

uint64_t bolt_db_size_bytes(struct bolt_db *db)
{
    (void)pthread_mutex_lock(&db->mutex);
    uint64_t hwm = db->meta.hwm;
    (void)pthread_mutex_unlock(&db->mutex);
    return hwm * db->page_size;
}

uint64_t bolt_db_file_bytes(struct bolt_db *db)
{
    (void)pthread_mutex_lock(&db->mutex);
    uint64_t bytes = db->file_bytes;
    (void)pthread_mutex_unlock(&db->mutex);
    return bytes;
}

int bolt_db_check_file(struct bolt_db *db)
{
    struct env_file *f = db->file;
    uint64_t size;
    if (f->ops->check_path == NULL) {
        return 0;
    }
    int err = f->ops->check_path(f, db->path);
    if (err == ERR_NOT_FOUND || err == ERR_EXISTS) {
        return err;
    }
    return f->ops->size(f, &size) == 0 && size < bolt_db_file_bytes(db) ? ERR_TRUNCATED : 0;
}

struct bolt_corruption bolt_db_corruption(const struct bolt_db *db)
{
    const struct corrupt_pages *d = &db->corrupt_pages;
    return (struct bolt_corruption){.detected = d->detected,
                                    .repairable = d->repairable,
                                    .missing = d->missing,
                                    .oldest_missing = d->oldest_missing,
                                    .is_nearly_full = d->len > CORRUPT_PAGES_MAX / 2};
}

uint64_t bolt_db_in_use_bytes(struct bolt_db *db)
{
    struct bolt_stats n;
    bolt_db_stats(db, &n);
    return n.in_use_bytes;
}

uint32_t bolt_db_page_size(const struct bolt_db *db)
{
    return db->page_size;
}
