/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/pager.h"

#include "bolt/page.h"

/* How the bytes of a page may come. */
enum wait {
    WAIT_FOR_DISK,
    WAIT_GENTLY, /* upkeep */
    DO_NOT_WAIT,
    PAST_MEMORY, /* as they are on the disk */
};

static int read_bytes(struct bolt_db *db, enum wait wait, void *dst, size_t len, uint64_t off)
{
    struct env_file *f = db->file;
    size_t n = 0;
    if (wait == DO_NOT_WAIT) {
        int err = f->ops->read_now != NULL ? f->ops->read_now(f, dst, len, off, &n) : ERR_COLD;
        return err == 0 && n < len ? ERR_COLD : err;
    }
    if (wait == PAST_MEMORY && f->ops->forget != NULL) {
        f->ops->forget(f, off, len);
    }
    int err = wait == WAIT_FOR_DISK ? f->ops->read_at(f, dst, len, off, &n)
                                    : env_read_gently(db->disk, f, dst, len, off, &n);
    return err == 0 && n < len ? ERR_TRUNCATED : err;
}

int pager_read_bytes(struct bolt_db *db, void *dst, size_t len, uint64_t off)
{
    return read_bytes(db, WAIT_GENTLY, dst, len, off);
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

/* The first page is read: validates the header, then reads the rest of the run behind it. */
static int read_rest(struct bolt_tx *tx, enum wait wait, struct bolt_frame *first, struct why *why,
                     struct bolt_frame **out)
{
    struct bolt_db *db = tx->db;
    ensure(first->page_count == 1);
    int err = page_validate_header(first->data, first->id, tx->meta.hwm, why);
    if (err != 0) {
        return err;
    }
    uint64_t pages = (uint64_t)page_overflow(first->data) + 1;
    if (pages == 1) {
        *out = frame_pin(first);
        return 0;
    }
    struct bolt_frame *f = NULL;
    err = frame_alloc(tx, first->id, pages, &f);
    if (err != 0) {
        return err;
    }
    memcpy(f->data, first->data, first->len);
    err = read_bytes(db, wait, f->data + first->len, f->len - first->len,
                     first->id * db->page_size + first->len);
    if (err != 0) {
        frame_unpin(f);
        return err;
    }
    *out = f;
    return 0;
}

/* Its length is known, so one call gets all of it. */
static int read_known(struct bolt_tx *tx, enum wait wait, struct page_ref ref, struct why *why,
                      struct bolt_frame **out)
{
    struct bolt_frame *f = NULL;
    int err = ref.pages <= tx->meta.hwm - ref.id
                  ? frame_alloc(tx, ref.id, ref.pages, &f)
                  : why_set(why, "%u pages reach beyond the high-water mark", ref.pages);
    if (err == 0) {
        err = read_bytes(tx->db, wait, f->data, f->len, ref.id * tx->db->page_size);
    }
    if (err == 0) {
        err = page_validate_header(f->data, ref.id, tx->meta.hwm, why);
    }
    if (err == 0 && page_overflow(f->data) + 1 != ref.pages) {
        err = why_set(why, "has %u overflow pages instead of %u", page_overflow(f->data),
                      ref.pages - 1u);
    }
    if (err != 0) {
        frame_unpin(f);
        return err;
    }
    *out = f;
    return 0;
}

static int read_unknown(struct bolt_tx *tx, enum wait wait, uint64_t id, struct why *why,
                        struct bolt_frame **out)
{
    struct bolt_frame *first = NULL;
    int err = frame_alloc(tx, id, 1, &first);
    if (err != 0) {
        return err;
    }
    err = read_bytes(tx->db, wait, first->data, first->len, id * tx->db->page_size);
    if (err == 0) {
        err = read_rest(tx, wait, first, why, out);
    }
    frame_unpin(first);
    return err;
}

static int read_raw(struct bolt_tx *tx, enum wait wait, struct page_ref ref, struct why *why,
                    struct bolt_frame **out)
{
    why->text[0] = '\0';
    if (ref.id < 2 || ref.id >= tx->meta.hwm) {
        return why_set(why, "out of bounds (%llu)", (unsigned long long)tx->meta.hwm);
    }
    int err = ref.pages > 0 ? read_known(tx, wait, ref, why, out)
                            : read_unknown(tx, wait, ref.id, why, out);
    return err == ERR_TRUNCATED ? why_set(why, "behind the end of the file") : err;
}

int pager_read_raw(struct bolt_tx *tx, uint64_t id, struct why *why, struct bolt_frame **out)
{
    return read_raw(tx, WAIT_FOR_DISK, (struct page_ref){.id = id}, why, out);
}

/* ---- what is on the disk against what was written ---- */

/* The whole run, so that no byte of it is believed that was not written there. */
static int check_sum(const struct bolt_frame *f, uint32_t sum, struct why *why)
{
    uint32_t found = sum != 0 ? page_sum(f->data, f->len) : 0;
    if (found != sum) {
        return why_set(why, "is not what was written there (checksum %08x instead of %08x)", found,
                       sum);
    }
    return 0;
}

static int check_run(const struct bolt_frame *f, uint32_t sum, struct why *why)
{
    int err = check_sum(f, sum, why);
    if (err == 0) {
        err = page_validate_elements(f->data, f->len, why);
    }
    return err == 0 ? page_validate_order(f->data, why) : err;
}

static int read_valid(struct bolt_tx *tx, enum wait wait, struct page_ref ref, struct why *why,
                      struct bolt_frame **out)
{
    struct bolt_frame *f = NULL;
    int err = read_raw(tx, wait, ref, why, &f);
    if (err != 0) {
        return err;
    }
    err = check_run(f, ref.sum, why);
    if (err != 0) {
        frame_unpin(f);
        return err;
    }
    damage_forget(&tx->db->damage, ref.id);
    *out = f;
    return 0;
}

static int report_read(struct bolt_tx *tx, uint64_t id, int err, const struct why *why)
{
    ensure(err != 0);
    ensure(err != ERR_COLD);
    if (err == ERR_CORRUPT) {
        return db_report_page(tx, id, why->text);
    }
    return db_report(tx->db, tx, err, "page %llu: %s", (unsigned long long)id, err_text(err));
}

/* The disk has given something else, or nothing: what should be there may be known all the same. Then it
 * is kept with the damage, not by the cache. */
static int recover(struct bolt_tx *tx, struct page_ref ref, int err, const struct why *why,
                   struct bolt_frame **out)
{
    struct bolt_db *db = tx->db;
    struct bolt_frame *f = NULL;
    if (err != ERR_CORRUPT && err != ERR_IO) {
        return report_read(tx, ref.id, err, why);
    }
    if (!damage_find(&db->damage, ref, &f)) {
        f = cache_pin(&db->cache, ref.id);
        if (f != NULL && ref.sum != 0 && page_sum(f->data, f->len) != ref.sum) {
            frame_unpin(f);
            f = NULL;
        }
        (void)report_read(tx, ref.id, err, why);
        damage_add(&db->damage, ref, frame_pin(f));
    }
    *out = f;
    return f != NULL ? 0 : report_read(tx, ref.id, err, why);
}

int pager_look(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out)
{
    struct why why;
    if (ref.id < 2 || ref.id >= tx->meta.hwm) {
        return db_report_page(tx, ref.id, "referenced, but out of bounds");
    }
    int err = read_valid(tx, PAST_MEMORY, ref, &why, out);
    return err != 0 ? recover(tx, ref, err, &why, out) : 0;
}

int pager_verify(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out)
{
    struct why why;
    struct bolt_frame *known;
    int err = read_valid(tx, WAIT_GENTLY, ref, &why, out);
    if (err != 0 && recover(tx, ref, err, &why, &known) == 0) {
        frame_unpin(known);
    }
    return err;
}

/* Upkeep changes a page and does not come back: clients would pay for the memory of all that it has read. */
static enum cache_use cache_use(const struct bolt_tx *tx, enum wait wait, unsigned read_flags)
{
    if ((read_flags & BOLT_READ_SCAN) != 0) {
        return CACHE_SCAN;
    }
    if (tx->is_gentle) {
        return CACHE_LENT;
    }
    return wait == DO_NOT_WAIT ? CACHE_KEEP : CACHE_KEEP_MORE;
}

/* Who may not wait for the disk does not wait for another thread either: a copy of his own from the
 * kernel's memory costs some microseconds. */
static int pin_now(struct bolt_tx *tx, struct page_ref ref, unsigned read_flags,
                   struct bolt_frame **out)
{
    struct bolt_db *db = tx->db;
    struct why why;
    struct bolt_frame *f = NULL;
    bool is_free = cache_try_pin(&db->cache, ref.id, &f);
    if (f == NULL) {
        if ((read_flags & BOLT_READ_GENTLE) != 0) {
            env_expect_only(db->disk, db->file, ref.id * db->page_size,
                            (ref.pages > 0 ? ref.pages : 1u) * (size_t)db->page_size);
        }
        if (read_valid(tx, DO_NOT_WAIT, ref, &why, &f) != 0) {
            return ERR_COLD; /* who may wait finds out what is wrong */
        }
        f = is_free ? cache_insert(&db->cache, f, CACHE_KEEP) : f;
    }
    *out = f;
    return 0;
}

static int pin_waiting(struct bolt_tx *tx, struct page_ref ref, unsigned read_flags,
                       struct bolt_frame **out)
{
    struct why why;
    struct cache *cache = &tx->db->cache;
    *out = cache_pin(cache, ref.id);
    if (*out != NULL) {
        return 0;
    }
    bool is_gentle = tx->is_gentle || (read_flags & BOLT_READ_GENTLE) != 0;
    enum wait wait = is_gentle ? WAIT_GENTLY : DO_NOT_WAIT;
    struct bolt_frame *f;
    int err = read_valid(tx, wait, ref, &why, &f);
    if (err != 0 && !is_gentle) {
        wait = WAIT_FOR_DISK;
        err = read_valid(tx, wait, ref, &why, &f);
    }
    if (err != 0) {
        return recover(tx, ref, err, &why, out);
    }
    *out = cache_insert(cache, f, cache_use(tx, wait, read_flags));
    return 0;
}

int pager_pin(struct bolt_tx *tx, struct page_ref ref, unsigned read_flags, struct bolt_frame **out)
{
    struct bolt_frame *f = NULL;
    if (ref.id < 2 || ref.id >= tx->meta.hwm) {
        return db_report_page(tx, ref.id, "referenced, but out of bounds");
    }
    int err = (read_flags & BOLT_READ_CACHED) != 0 ? pin_now(tx, ref, read_flags, &f)
                                                   : pin_waiting(tx, ref, read_flags, &f);
    if (err != 0) {
        return err;
    }
    /* A newer, longer run under that number can be met only by a damaged tree. */
    if (f->page_count > tx->meta.hwm - ref.id) {
        frame_unpin(f);
        return db_report_page(tx, ref.id, "reaches beyond the high-water mark");
    }
    ensure(f->id == ref.id);
    *out = f;
    return 0;
}
