/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/freelist_rebuild.h"

#include "bolt/pager.h"
#include "bolt/walk.h"
#include "base/error_text.h"

/* The scan is deferred only if the disk has this much free space plus a tenth of the file.
 * Otherwise the file could fill the disk while it has many unknown free pages. */
#define DEFERRED_SCAN_FREE_BYTES (UINT64_C(1) << 30)

/* ---- walk at open: every page below the high-water mark that no tree reaches is free ---- */

struct rebuild {
    struct bolt_tx *tx;
    struct bitmap used;
    struct bolt_rolling_checksum records;  /* of the record bucket */
    const struct bolt_item_visitor *items; /* the caller's visitor; may be NULL */
};

static void count_item(void *arg, const struct bolt_item *item)
{
    struct rebuild *r = arg;
    if (!item->is_bucket) {
        bolt_rolling_checksum_add(&r->records, item->key, item->value);
    }
    if (r->items != NULL) {
        r->items->on_item(r->items->arg, item);
    }
}

/* Records whether the checksum from the walk differs from the stored one, and uses the former from
 * now on. */
static void compare_records(struct bolt_db *db, const struct bolt_rolling_checksum *found)
{
    const struct bolt_rolling_checksum *want = &db->meta.ext.records;
    ensure(found->is_known);
    db->has_record_mismatch =
        want->is_known && (want->count != found->count || want->sum != found->sum);
    db->meta.ext.records = *found;
}

static int mark_extent(void *arg, const struct bolt_frame *f)
{
    struct rebuild *r = arg;
    ensure(f->id + f->page_count <= r->tx->meta.hwm);
    for (uint64_t id = f->id; id < f->id + f->page_count; id++) {
        if (bitmap_get(&r->used, id)) {
            return db_report_page(r->tx, id, "multiple references");
        }
        bitmap_set(&r->used, id);
    }
    return 0;
}

/* The contents of a stored freelist are not trusted, but its own pages stay in use until a commit
 * replaces it. */
static int mark_freelist(struct rebuild *r)
{
    struct bolt_db *db = r->tx->db;
    struct buf error = BUF_INIT;
    struct bolt_frame *f;
    if (db->meta.freelist == META_NO_FREELIST) {
        return 0;
    }
    int err = pager_read_raw(r->tx, db->meta.freelist, &error, &f);
    if (err == 0 && page_flags(f->data) != PAGE_FREELIST) {
        frame_unref(f);
        err = error_append(&error, ERR_CORRUPT, "is not a freelist page");
    }
    if (err == ERR_CORRUPT) {
        err = db_report_page(r->tx, db->meta.freelist, buf_cstr(&error));
    }
    buf_deinit(&error);
    if (err != 0) {
        return err;
    }
    err = mark_extent(r, f);
    db->stored_freelist_pages = f->page_count;
    frame_unref(f);
    return err;
}

static int walk_all(struct bolt_db *db, const struct bolt_item_visitor *items)
{
    struct bolt_tx *tx;
    ensure(!db->is_read_only);
    int err = bolt_tx_begin(db, false, &tx);
    if (err != 0) {
        return err;
    }
    struct rebuild r = {.tx = tx, .records.is_known = true, .items = items};
    const struct bolt_item_visitor counting_visitor = {
        .bucket = db->record_bucket, .on_item = count_item, .arg = &r};
    ensure(items == NULL || db->record_bucket == NULL ||
           strcmp(items->bucket, db->record_bucket) == 0);
    bitmap_reserve(&r.used, db->meta.hwm);
    const struct walk walk = {.tx = tx,
                              .on_extent = mark_extent,
                              .arg = &r,
                              .items = db->record_bucket != NULL ? &counting_visitor : items,
                              .sets_resident = true};
    err = walk_tree(&walk, bucket_root(&tx->root));
    if (err == 0) {
        err = mark_freelist(&r);
    }
    bolt_tx_rollback(tx);
    if (err == 0) {
        freelist_limit_set(&db->freelist, db->meta.hwm);
        for (uint64_t id = 2; id < db->meta.hwm; id++) {
            if (!bitmap_get(&r.used, id)) {
                freelist_add(&db->freelist, id);
            }
        }
        db->published_free_pages = freelist_count(&db->freelist);
        if (db->record_bucket != NULL) {
            compare_records(db, &r.records);
        }
    }
    bitmap_deinit(&r.used);
    return err;
}

/* ---- deferred scan ---- */

static bool has_disk_space(const struct bolt_db *db)
{
    uint64_t free_bytes;
    return db->disk->ops->free_space == NULL ||
           (db->disk->ops->free_space(db->disk, db->path, &free_bytes) == 0 &&
            free_bytes >= DEFERRED_SCAN_FREE_BYTES + db->file_bytes / 10);
}

int freelist_rebuild(struct bolt_db *db, const struct bolt_options *o)
{
    const struct bolt_item_visitor *items = o->items;
    const struct meta_ext *ext = &db->meta.ext;
    bool wants_items = items != NULL &&
                       (items->wants_items == NULL || items->wants_items(items->arg, &ext->index));
    if (items == NULL || wants_items || o->force_freelist_scan || !ext->free.is_known ||
        db->meta.freelist != META_NO_FREELIST || !has_disk_space(db)) {
        return walk_all(db, wants_items ? items : NULL);
    }
    freelist_limit_set(&db->freelist, db->meta.hwm);
    freelist_unknown_set(&db->freelist, ext->free.pages);
    db->published_free_pages = freelist_count(&db->freelist);
    atomic_store(&db->freelist_scan.state, BOLT_FREELIST_SCAN_NEEDED);
    return 0;
}

bool freelist_scan_begin(struct bolt_tx *tx)
{
    struct freelist_scan *s = &tx->db->freelist_scan;
    enum bolt_freelist_state state = atomic_load(&s->state);
    if (state != BOLT_FREELIST_SCAN_NEEDED && state != BOLT_FREELIST_SCAN_FAILED) {
        return false;
    }
    bitmap_deinit(&s->reached);
    s->is_running = true;
    atomic_store(&s->state, BOLT_FREELIST_SCAN_NEEDED);
    return freelist_scan_resume(tx);
}

bool freelist_scan_resume(struct bolt_tx *tx)
{
    struct freelist_scan *s = &tx->db->freelist_scan;
    if (s->is_running) {
        bitmap_reserve(&s->reached, tx->meta.hwm);
    }
    return s->is_running;
}

static int mark_reached(void *arg, const struct bolt_frame *f)
{
    struct freelist_scan *s = arg;
    for (uint64_t id = f->id; id < f->id + f->page_count; id++) {
        bitmap_set(&s->reached, id);
    }
    return 0;
}

/* Marks nested buckets in a single step. etcd has none. */
static int mark_nested_buckets(struct bolt_tx *tx, const uint8_t *p)
{
    int err = 0;
    const struct walk walk = {.tx = tx, .on_extent = mark_reached, .arg = &tx->db->freelist_scan};
    for (uint32_t i = 0; err == 0 && i < page_count(p); i++) {
        if (page_leaf_flags(p, i) == PAGE_ELEMENT_BUCKET) {
            struct page_ref root = page_bucket_root(page_leaf_value(p, i));
            err = root.id != 0 ? walk_tree(&walk, root) : 0;
        }
    }
    return err;
}

int freelist_scan_mark(struct bolt_tx *tx, const struct bolt_frame *f, bool scan_nested)
{
    (void)mark_reached(&tx->db->freelist_scan, f);
    return scan_nested && page_is_leaf(f->data) ? mark_nested_buckets(tx, f->data) : 0;
}

void freelist_scan_mark_missing(struct bolt_tx *tx, struct page_ref ref)
{
    for (uint64_t id = ref.id; id < ref.id + ref.pages && id < tx->meta.hwm; id++) {
        bitmap_set(&tx->db->freelist_scan.reached, id);
    }
}

static void scan_end(struct freelist_scan *s, enum bolt_freelist_state state)
{
    ensure(s->is_running);
    s->is_running = false;
    atomic_store(&s->state, state);
}

void freelist_scan_finish(struct bolt_db *db, bool has_corruption)
{
    db->freelist_scan.has_corruption = has_corruption;
    scan_end(&db->freelist_scan, BOLT_FREELIST_SCAN_DONE);
}

void freelist_scan_abort(struct bolt_db *db)
{
    scan_end(&db->freelist_scan, BOLT_FREELIST_SCAN_FAILED);
}

void freelist_scan_adopt(struct bolt_db *db)
{
    struct freelist_scan *s = &db->freelist_scan;
    if (atomic_load(&s->state) != BOLT_FREELIST_SCAN_DONE) {
        return;
    }
    enum bolt_freelist_state state =
        s->has_corruption ? BOLT_FREELIST_SCAN_FAILED : BOLT_FREELIST_MISMATCH;
    state = freelist_adopt(&db->freelist, &s->reached) ? BOLT_FREELIST_KNOWN : state;
    bitmap_deinit(&s->reached);
    atomic_store(&s->state, state);
}

enum bolt_freelist_state bolt_db_freelist_state(const struct bolt_db *db)
{
    return atomic_load(&db->freelist_scan.state);
}
