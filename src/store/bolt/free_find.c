/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/free_find.h"

#include "bolt/pager.h"
#include "bolt/walk.h"

/* So much is left on the disk, and a tenth of the file: else a file that does not know its free pages
 * could find no room to write, though half of it is free. */
#define LATE_ROOM_BYTES (UINT64_C(1) << 30)

/* ---- by a walk: all pages below hwm that no tree reaches ---- */

struct rebuild {
    struct bolt_tx *tx;
    struct bits used;
    struct bolt_records records;    /* of the counted bucket */
    const struct bolt_items *items; /* who wants them, too; may be NULL */
};

static void count_item(void *arg, const struct bolt_item *item)
{
    struct rebuild *r = arg;
    if (!item->is_bucket) {
        bolt_records_add(&r->records, item->key, item->value);
    }
    if (r->items != NULL) {
        r->items->on_item(r->items->arg, item);
    }
}

/* What the walk found is the truth from now on; whether it is what was written is another matter. */
static void compare_records(struct bolt_db *db, const struct bolt_records *found)
{
    const struct bolt_records *want = &db->meta.words.records;
    ensure(found->is_known);
    db->has_lost_records =
        want->is_known && (want->count != found->count || want->sum != found->sum);
    db->meta.words.records = *found;
}

static int mark_run(void *arg, const struct bolt_frame *f)
{
    struct rebuild *r = arg;
    ensure(f->id + f->page_count <= r->tx->meta.hwm);
    for (uint64_t id = f->id; id < f->id + f->page_count; id++) {
        if (bits_get(&r->used, id)) {
            return db_report_page(r->tx, id, "multiple references");
        }
        bits_set(&r->used, id);
    }
    return 0;
}

/* The stored list is not trusted, but its pages are left alone until a commit has replaced it. */
static int mark_freelist(struct rebuild *r)
{
    struct bolt_db *db = r->tx->db;
    struct why why;
    struct bolt_frame *f;
    if (db->meta.freelist == META_NO_FREELIST) {
        return 0;
    }
    int err = pager_read_raw(r->tx, db->meta.freelist, &why, &f);
    if (err == 0 && page_flags(f->data) != PAGE_FREELIST) {
        frame_unpin(f);
        err = why_set(&why, "is no freelist page");
    }
    if (err == ERR_CORRUPT) {
        return db_report_page(r->tx, db->meta.freelist, why.text);
    }
    if (err != 0) {
        return err;
    }
    err = mark_run(r, f);
    db->freelist_run_pages = f->page_count;
    frame_unpin(f);
    return err;
}

static int walk_all(struct bolt_db *db, const struct bolt_items *items)
{
    struct bolt_tx *tx;
    ensure(!db->is_read_only);
    int err = bolt_tx_begin(db, false, &tx);
    if (err != 0) {
        return err;
    }
    struct rebuild r = {.tx = tx, .records.is_known = true, .items = items};
    const struct bolt_items counted = {.bucket = db->counted, .on_item = count_item, .arg = &r};
    ensure(items == NULL || db->counted == NULL || strcmp(items->bucket, db->counted) == 0);
    bits_reserve(&r.used, db->meta.hwm);
    const struct walk walk = {.tx = tx,
                              .on_run = mark_run,
                              .arg = &r,
                              .items = db->counted != NULL ? &counted : items,
                              .holds = true};
    err = walk_tree(&walk, bucket_root(&tx->root));
    if (err == 0) {
        err = mark_freelist(&r);
    }
    bolt_tx_rollback(tx);
    if (err == 0) {
        freelist_limit_set(&db->freelist, db->meta.hwm);
        for (uint64_t id = 2; id < db->meta.hwm; id++) {
            if (!bits_get(&r.used, id)) {
                freelist_add(&db->freelist, id);
            }
        }
        db->free_pages_seen = freelist_count(&db->freelist);
        if (db->counted != NULL) {
            compare_records(db, &r.records);
        }
    }
    bits_deinit(&r.used);
    return err;
}

/* ---- later ---- */

static bool has_room(const struct bolt_db *db)
{
    uint64_t room;
    return db->disk->ops->room == NULL || (db->disk->ops->room(db->disk, db->path, &room) == 0 &&
                                           room >= LATE_ROOM_BYTES + db->file_bytes / 10);
}

int free_find(struct bolt_db *db, const struct bolt_options *o)
{
    const struct bolt_items *items = o->items;
    const struct words *words = &db->meta.words;
    bool are_wanted = items != NULL &&
                      (items->are_wanted == NULL || items->are_wanted(items->arg, &words->index));
    if (items == NULL || are_wanted || o->finds_free || !words->free.is_known ||
        db->meta.freelist != META_NO_FREELIST || !has_room(db)) {
        return walk_all(db, are_wanted ? items : NULL);
    }
    freelist_limit_set(&db->freelist, db->meta.hwm);
    freelist_unknown_set(&db->freelist, words->free.pages);
    db->free_pages_seen = freelist_count(&db->freelist);
    atomic_store(&db->free_search.state, BOLT_FREE_WANTED);
    return 0;
}

bool free_search_begin(struct bolt_tx *tx)
{
    struct free_search *s = &tx->db->free_search;
    enum bolt_free state = atomic_load(&s->state);
    if (state != BOLT_FREE_WANTED && state != BOLT_FREE_FAILED) {
        return false;
    }
    bits_deinit(&s->reached);
    s->is_begun = true;
    atomic_store(&s->state, BOLT_FREE_WANTED);
    return free_search_goes_on(tx);
}

bool free_search_goes_on(struct bolt_tx *tx)
{
    struct free_search *s = &tx->db->free_search;
    if (s->is_begun) {
        bits_reserve(&s->reached, tx->meta.hwm);
    }
    return s->is_begun;
}

static int reach_run(void *arg, const struct bolt_frame *f)
{
    struct free_search *s = arg;
    for (uint64_t id = f->id; id < f->id + f->page_count; id++) {
        bits_set(&s->reached, id);
    }
    return 0;
}

/* Buckets in buckets, which no etcd has, in one piece. */
static int reach_inner(struct bolt_tx *tx, const uint8_t *p)
{
    int err = 0;
    const struct walk walk = {.tx = tx, .on_run = reach_run, .arg = &tx->db->free_search};
    for (uint32_t i = 0; err == 0 && i < page_count(p); i++) {
        if (page_leaf_flags(p, i) == PAGE_ELEMENT_BUCKET) {
            struct page_ref root = page_bucket_root(page_leaf_value(p, i));
            err = root.id != 0 ? walk_tree(&walk, root) : 0;
        }
    }
    return err;
}

int free_search_reach(struct bolt_tx *tx, const struct bolt_frame *f, bool has_inner)
{
    (void)reach_run(&tx->db->free_search, f);
    return has_inner && page_is_leaf(f->data) ? reach_inner(tx, f->data) : 0;
}

void free_search_lost(struct bolt_tx *tx, struct page_ref ref)
{
    for (uint64_t id = ref.id; id < ref.id + ref.pages && id < tx->meta.hwm; id++) {
        bits_set(&tx->db->free_search.reached, id);
    }
}

static void search_end(struct free_search *s, enum bolt_free state)
{
    ensure(s->is_begun);
    s->is_begun = false;
    atomic_store(&s->state, state);
}

void free_search_end(struct bolt_db *db, bool has_damage)
{
    db->free_search.has_damage = has_damage;
    search_end(&db->free_search, BOLT_FREE_FOUND);
}

void free_search_give_up(struct bolt_db *db)
{
    search_end(&db->free_search, BOLT_FREE_FAILED);
}

void free_adopt(struct bolt_db *db)
{
    struct free_search *s = &db->free_search;
    if (atomic_load(&s->state) != BOLT_FREE_FOUND) {
        return;
    }
    enum bolt_free state = s->has_damage ? BOLT_FREE_FAILED : BOLT_FREE_WRONG;
    state = freelist_adopt(&db->freelist, &s->reached) ? BOLT_FREE_KNOWN : state;
    bits_deinit(&s->reached);
    atomic_store(&s->state, state);
}

enum bolt_free bolt_db_free(const struct bolt_db *db)
{
    return atomic_load(&db->free_search.state);
}
