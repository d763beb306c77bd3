/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/pager.h"

#include "bolt/page.h"
#include "base/error_text.h"

enum read_mode {
    READ_BLOCKING,
    READ_NONBLOCKING,
    READ_DIRECT, /* drops the kernel's cached copy first */
};

static int read_bytes(struct bolt_db *db, enum read_mode mode, void *dst, size_t len, uint64_t off)
{
    struct env_file *f = db->file;
    size_t n = 0;
    if (mode == READ_NONBLOCKING) {
        int err =
            f->ops->read_cached != NULL ? f->ops->read_cached(f, dst, len, off, &n) : ERR_COLD;
        if (err == 0 && n < len) {
            return ERR_COLD;
        }
        return err;
    }
    if (mode == READ_DIRECT && f->ops->drop_cache != NULL) {
        f->ops->drop_cache(f, off, len);
    }
    int err = f->ops->read_at(f, dst, len, off, &n);
    if (err == 0 && n < len) {
        return ERR_TRUNCATED;
    }
    return err;
}

int pager_read_bytes(struct bolt_db *db, void *dst, size_t len, uint64_t off)
{
    return read_bytes(db, READ_BLOCKING, dst, len, off);
}

static int frame_alloc(struct bolt_tx *tx, uint64_t id, uint64_t pages, struct bolt_frame **out)
{
    uint64_t page_size = tx->db->page_size;
    ensure(pages > 0);
    if (pages > (SIZE_MAX / 2) / page_size) {
        return ERR_NOMEM;
    }
    struct bolt_frame *f = frame_create(id, pages, (size_t)(pages * page_size));
    if (f == NULL) {
        return ERR_NOMEM;
    }
    *out = f;
    return 0;
}

/* Validates the header of the first page, which is already read, and then reads the overflow
 * pages. */
static int read_overflow(struct bolt_tx *tx, enum read_mode mode, struct bolt_frame *first,
                         struct buf *error, struct bolt_frame **out)
{
    struct bolt_db *db = tx->db;
    ensure(first->page_count == 1);
    int err = page_validate_header(first->data, first->id, tx->meta.hwm, error);
    if (err != 0) {
        return err;
    }
    uint64_t pages = (uint64_t)page_overflow(first->data) + 1;
    if (pages == 1) {
        *out = frame_ref(first);
        return 0;
    }
    struct bolt_frame *f = NULL;
    err = frame_alloc(tx, first->id, pages, &f);
    if (err != 0) {
        return err;
    }
    memcpy(f->data, first->data, first->len);
    err = read_bytes(db, mode, f->data + first->len, f->len - first->len,
                     first->id * db->page_size + first->len);
    if (err != 0) {
        frame_unref(f);
        return err;
    }
    *out = f;
    return 0;
}

/* Reads an extent whose length is known with a single call. */
static int read_known_length(struct bolt_tx *tx, enum read_mode mode, struct page_ref ref,
                             struct buf *error, struct bolt_frame **out)
{
    struct bolt_frame *f = NULL;
    int err = ref.pages <= tx->meta.hwm - ref.id
                  ? frame_alloc(tx, ref.id, ref.pages, &f)
                  : error_append(error, ERR_CORRUPT, "%u pages reach beyond the high-water mark",
                                 ref.pages);
    if (err == 0) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): error_append never returns 0. */
        err = read_bytes(tx->db, mode, f->data, f->len, ref.id * tx->db->page_size);
    }
    if (err == 0) {
        err = page_validate_header(f->data, ref.id, tx->meta.hwm, error);
    }
    if (err == 0 && page_overflow(f->data) + 1 != ref.pages) {
        err = error_append(error, ERR_CORRUPT, "has %u overflow pages instead of %u",
                           page_overflow(f->data), ref.pages - 1u);
    }
    if (err != 0) {
        frame_unref(f);
        return err;
    }
    *out = f;
    return 0;
}

static int read_unknown_length(struct bolt_tx *tx, enum read_mode mode, uint64_t id,
                               struct buf *error, struct bolt_frame **out)
{
    struct bolt_frame *first = NULL;
    int err = frame_alloc(tx, id, 1, &first);
    if (err != 0) {
        return err;
    }
    err = read_bytes(tx->db, mode, first->data, first->len, id * tx->db->page_size);
    if (err == 0) {
        err = read_overflow(tx, mode, first, error, out);
    }
    frame_unref(first);
    return err;
}

static int read_raw(struct bolt_tx *tx, enum read_mode mode, struct page_ref ref, struct buf *error,
                    struct bolt_frame **out)
{
    if (ref.id < 2 || ref.id >= tx->meta.hwm) {
        return error_append(error, ERR_CORRUPT, "out of bounds (%llu)",
                            (unsigned long long)tx->meta.hwm);
    }
    int err = ref.pages > 0 ? read_known_length(tx, mode, ref, error, out)
                            : read_unknown_length(tx, mode, ref.id, error, out);
    return err == ERR_TRUNCATED ? error_append(error, ERR_CORRUPT, "beyond the end of the file")
                                : err;
}

int pager_read_raw(struct bolt_tx *tx, uint64_t id, struct buf *error, struct bolt_frame **out)
{
    return read_raw(tx, READ_BLOCKING, (struct page_ref){.id = id}, error, out);
}

/* ---- verification ---- */

/* The checksum covers the whole extent, including unused bytes. */
static int verify_checksum(const struct bolt_frame *f, uint32_t checksum, struct buf *error)
{
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): error_append never returns 0. */
    uint32_t found = checksum != 0 ? page_checksum(f->data, f->len) : 0;
    if (found != checksum) {
        return error_append(error, ERR_CORRUPT, "checksum mismatch (%08x instead of %08x)", found,
                            checksum);
    }
    return 0;
}

static int verify_extent(const struct bolt_frame *f, uint32_t checksum, struct buf *error)
{
    int err = verify_checksum(f, checksum, error);
    if (err == 0) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): error_append never returns 0. */
        err = page_validate_elements(f->data, f->len, error);
    }
    if (err != 0) {
        return err;
    }
    return page_validate_order(f->data, error);
}

static int read_valid(struct bolt_tx *tx, enum read_mode mode, struct page_ref ref,
                      struct buf *error, struct bolt_frame **out)
{
    struct bolt_frame *f = NULL;
    int err = read_raw(tx, mode, ref, error, &f);
    if (err != 0) {
        return err;
    }
    err = verify_extent(f, ref.checksum, error);
    if (err != 0) {
        frame_unref(f);
        return err;
    }
    corrupt_pages_forget(&tx->db->corrupt_pages, ref.id);
    *out = f;
    return 0;
}

static int report_read(struct bolt_tx *tx, uint64_t id, int err, struct buf *error)
{
    ensure(err != 0);
    ensure(err != ERR_COLD);
    if (err == ERR_CORRUPT) {
        return db_report_page(tx, id, buf_cstr(error));
    }
    return db_report(tx->db, tx, err, "page %llu: %s", (unsigned long long)id, err_text(err));
}

/* Handles a corrupt or unreadable extent. Records it, and returns its correct contents if the
 * corruption table or the cache has them. The table then keeps them, so they cannot be evicted. */
static int recover(struct bolt_tx *tx, struct page_ref ref, int err, struct buf *error,
                   struct bolt_frame **out)
{
    struct bolt_db *db = tx->db;
    struct bolt_frame *f = NULL;
    if (err != ERR_CORRUPT && err != ERR_IO) {
        return report_read(tx, ref.id, err, error);
    }
    if (!corrupt_pages_find(&db->corrupt_pages, ref, &f)) {
        f = cache_get(&db->cache, ref.id);
        if (f != NULL && ref.checksum != 0 && page_checksum(f->data, f->len) != ref.checksum) {
            frame_unref(f);
            f = NULL;
        }
        (void)report_read(tx, ref.id, err, error);
        corrupt_pages_add(&db->corrupt_pages, ref, frame_ref(f));
    }
    *out = f;
    return f != NULL ? 0 : report_read(tx, ref.id, err, error);
}

int pager_read_direct(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out)
{
    struct buf error = BUF_INIT;
    if (ref.id < 2 || ref.id >= tx->meta.hwm) {
        return db_report_page(tx, ref.id, "referenced, but out of bounds");
    }
    int err = read_valid(tx, READ_DIRECT, ref, &error, out);
    if (err != 0) {
        err = recover(tx, ref, err, &error, out);
        buf_deinit(&error);
    }
    return err;
}

int pager_verify(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out)
{
    struct buf error = BUF_INIT;
    struct bolt_frame *known;
    int err = read_valid(tx, READ_BLOCKING, ref, &error, out);
    if (err != 0 && recover(tx, ref, err, &error, &known) == 0) {
        frame_unref(known);
    }
    buf_deinit(&error);
    return err;
}

/* Background work touches each page only once, so it must not raise the cache limit permanently. */
static enum cache_use cache_use(const struct bolt_tx *tx, enum read_mode mode, unsigned read_flags)
{
    if ((read_flags & BOLT_READ_SCAN) != 0) {
        return CACHE_SCAN;
    }
    if (tx->is_low_priority) {
        return CACHE_TEMPORARY;
    }
    return mode == READ_NONBLOCKING ? CACHE_CHEAP_READ : CACHE_DISK_READ;
}

/* Waits neither for the disk nor for the cache mutex. If the mutex is busy, a private copy from the
 * kernel's page cache costs only microseconds. */
static int get_nonblocking(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out)
{
    struct bolt_db *db = tx->db;
    struct bolt_frame *f = NULL;
    bool is_cache_available = cache_try_get(&db->cache, ref.id, &f);
    if (f == NULL) {
        if (read_valid(tx, READ_NONBLOCKING, ref, NULL, &f) != 0) {
            return ERR_COLD; /* the blocking retry diagnoses the cause */
        }
        f = is_cache_available ? cache_insert(&db->cache, f, CACHE_CHEAP_READ) : f;
    }
    *out = f;
    return 0;
}

static int get_blocking(struct bolt_tx *tx, struct page_ref ref, unsigned read_flags,
                        struct bolt_frame **out)
{
    struct buf error = BUF_INIT;
    struct cache *cache = &tx->db->cache;
    *out = cache_get(cache, ref.id);
    if (*out != NULL) {
        return 0;
    }
    enum read_mode mode = tx->is_low_priority ? READ_BLOCKING : READ_NONBLOCKING;
    struct bolt_frame *f;
    int err = read_valid(tx, mode, ref, mode == READ_BLOCKING ? &error : NULL, &f);
    if (err != 0 && mode == READ_NONBLOCKING) {
        mode = READ_BLOCKING;
        err = read_valid(tx, mode, ref, &error, &f);
    }
    if (err != 0) {
        err = recover(tx, ref, err, &error, out);
        buf_deinit(&error);
        return err;
    }
    *out = cache_insert(cache, f, cache_use(tx, mode, read_flags));
    return 0;
}

int pager_get(struct bolt_tx *tx, struct page_ref ref, unsigned read_flags, struct bolt_frame **out)
{
    struct bolt_frame *f = NULL;
    if (ref.id < 2 || ref.id >= tx->meta.hwm) {
        return db_report_page(tx, ref.id, "referenced, but out of bounds");
    }
    int err = (read_flags & BOLT_READ_CACHED) != 0 ? get_nonblocking(tx, ref, &f)
                                                   : get_blocking(tx, ref, read_flags, &f);
    if (err != 0) {
        return err;
    }
    /* Only a corrupt tree can refer to a newer, longer extent with this page number. */
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): report_read never returns 0. */
    if (f->page_count > tx->meta.hwm - ref.id) {
        frame_unref(f);
        return db_report_page(tx, ref.id, "reaches beyond the high-water mark");
    }
    ensure(f->id == ref.id);
    *out = f;
    return 0;
}
