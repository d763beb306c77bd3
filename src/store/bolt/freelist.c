/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/freelist.h"

#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/buf.h"

enum { FIRST_PAGE = 2 }; /* 0 and 1 are the meta pages */

/* ---- lists ---- */

static void extent_list_push(struct extent_list *l, struct page_extent extent)
{
    ensure(extent.count > 0);
    ARRAY_RESERVE(l->extents, l->len, l->cap, 16);
    l->extents[l->len++] = extent;
    l->pages += extent.count;
}

static struct page_extent extent_list_pop(struct extent_list *l)
{
    ensure(l->len > 0);
    struct page_extent extent = l->extents[--l->len];
    l->pages -= extent.count;
    return extent;
}

static void extent_list_clear(struct extent_list *l)
{
    l->len = 0;
    l->pages = 0;
}

static void extent_list_deinit(struct extent_list *l)
{
    mem_free(l->extents);
    *l = (struct extent_list){0};
}

/* Moves the whole list to fl->recheck and leaves `l` empty. */
static void queue_recheck(struct freelist *fl, struct extent_list *l)
{
    if (l->len == 0) {
        extent_list_deinit(l);
        return;
    }
    ARRAY_RESERVE(fl->recheck, fl->recheck_len, fl->recheck_cap, 8);
    fl->recheck[fl->recheck_len++] = *l;
    *l = (struct extent_list){0};
}

/* ---- lifecycle ---- */

void freelist_init(struct freelist *fl)
{
    *fl = (struct freelist){0};
    free_extents_init(&fl->free, FIRST_PAGE);
}

static void tracked_reader_deinit(struct tracked_reader *reader)
{
    bitmap_deinit(&reader->unreachable);
    extent_list_deinit(&reader->extents);
}

void freelist_deinit(struct freelist *fl)
{
    for (size_t i = 0; i < fl->recheck_len; i++) {
        extent_list_deinit(&fl->recheck[i]);
    }
    for (size_t i = 0; i < fl->readers_len; i++) {
        tracked_reader_deinit(&fl->readers[i]);
    }
    mem_free(fl->recheck);
    mem_free(fl->readers);
    mem_free(fl->open_txids);
    extent_list_deinit(&fl->freed);
    extent_list_deinit(&fl->allocated);
    bitmap_deinit(&fl->allocated_bits);
    bitmap_deinit(&fl->pending_bits);
    bitmap_deinit(&fl->unknown);
    free_extents_deinit(&fl->free);
    *fl = (struct freelist){0};
}

void freelist_limit_set(struct freelist *fl, uint64_t limit)
{
    ensure(limit >= fl->free.limit);
    free_extents_limit_set(&fl->free, limit);
    bitmap_reserve(&fl->pending_bits, limit);
    bitmap_reserve(&fl->allocated_bits, limit);
}

void freelist_add(struct freelist *fl, uint64_t id)
{
    ensure(id >= FIRST_PAGE);
    free_extents_add(&fl->free, id, 1);
}

void freelist_unknown_set(struct freelist *fl, uint64_t free)
{
    ensure(fl->free.count == 0);
    bitmap_reserve(&fl->unknown, fl->free.limit);
    for (uint64_t id = FIRST_PAGE; id < fl->free.limit; id++) {
        bitmap_set(&fl->unknown, id);
    }
    fl->unknown_free = free;
}

bool freelist_adopt(struct freelist *fl, const struct bitmap *reached)
{
    uint64_t limit = fl->free.limit;
    if (bitmap_count_without(&fl->unknown, reached) != fl->unknown_free) {
        return false;
    }
    bitmap_subtract(&fl->unknown, reached);
    for (size_t i = 0; i < fl->readers_len; i++) {
        /* no state since opening reaches these pages */
        if (fl->readers[i].unreachable_from != 0) {
            bitmap_union(&fl->readers[i].unreachable, &fl->unknown);
        }
    }
    for (uint64_t id = bitmap_next_set(&fl->unknown, 0, limit); id < limit;) {
        uint64_t end = bitmap_next_clear(&fl->unknown, id, limit);
        free_extents_add(&fl->free, id, end - id);
        id = bitmap_next_set(&fl->unknown, end, limit);
    }
    fl->unknown_free = 0;
    bitmap_deinit(&fl->unknown);
    return true;
}

bool freelist_is_freed(const struct freelist *fl, uint64_t id)
{
    return free_extents_has(&fl->free, id) || bitmap_get(&fl->pending_bits, id);
}

/* ---- readers ---- */

void freelist_readers_set(struct freelist *fl, const struct readers *readers)
{
    fl->open_len = 0;
    for (size_t i = 0; i < readers->len; i++) {
        ARRAY_RESERVE(fl->open_txids, fl->open_len, fl->open_cap, 16);
        fl->open_txids[fl->open_len++] = readers->items[i].txid;
    }
}

static void tracked_reader_end(struct freelist *fl, struct tracked_reader *reader)
{
    queue_recheck(fl, &reader->extents);
    tracked_reader_deinit(reader);
}

/* Makes fl->readers match the open readers. Extents that waited for a closed reader are queued for
 * rechecking. */
static void sync_readers(struct freelist *fl)
{
    size_t old_len = fl->readers_len;
    struct tracked_reader *old = fl->readers;
    size_t at = 0;
    fl->readers = fl->open_len > 0 ? mem_zalloc(fl->open_len * sizeof(*fl->readers)) : NULL;
    fl->readers_len = fl->open_len;
    for (size_t i = 0; i < fl->open_len; i++) {
        while (at < old_len && old[at].txid < fl->open_txids[i]) {
            tracked_reader_end(fl, &old[at++]);
        }
        if (at < old_len && old[at].txid == fl->open_txids[i]) {
            fl->readers[i] = old[at++];
        } else {
            fl->readers[i].txid = fl->open_txids[i];
        }
    }
    while (at < old_len) {
        tracked_reader_end(fl, &old[at++]);
    }
    mem_free(old);
}

static void mark_unreachable(struct tracked_reader *reader, const struct page_extent *extent)
{
    for (uint64_t id = extent->id; id < extent->id + extent->count; id++) {
        bitmap_set(&reader->unreachable, id);
    }
}

/* A reader cannot reach extents that were freed before it began, even if they still wait for other
 * readers. */
static void mark_freed_before(struct tracked_reader *reader, const struct extent_list *l)
{
    for (size_t i = 0; i < l->len; i++) {
        if (l->extents[i].txid <= reader->txid) {
            mark_unreachable(reader, &l->extents[i]);
        }
    }
}

static void build_reader_bitmap(struct freelist *fl, struct tracked_reader *reader, uint64_t txid)
{
    bitmap_copy(&reader->unreachable, &fl->free.bits);
    reader->unreachable_from = fl->free.limit;
    for (size_t i = 0; i < fl->recheck_len; i++) {
        mark_freed_before(reader, &fl->recheck[i]);
    }
    for (size_t i = 0; i < fl->readers_len; i++) {
        mark_freed_before(reader, &fl->readers[i].extents);
    }
    /* Pages allocated by the only tx since the reader began were free in its state. */
    for (size_t i = 0; reader->txid + 1 == txid && i < fl->allocated.len; i++) {
        mark_unreachable(reader, &fl->allocated.extents[i]);
    }
}

/* Builds the missing bitmaps. Readers of the newest state, `txid`, need none, because they reach no
 * pending page. */
static void build_reader_bitmaps(struct freelist *fl, uint64_t txid)
{
    size_t map_bytes = (size_t)(fl->free.limit / 8 + 1);
    size_t bytes = 0;
    for (size_t i = 0; i < fl->readers_len && fl->readers[i].txid < txid; i++) {
        bytes += map_bytes;
        if (fl->readers[i].unreachable_from == 0 && bytes <= FREELIST_MAPS_BYTES) {
            build_reader_bitmap(fl, &fl->readers[i], txid);
        }
    }
}

static bool reaches_page(const struct tracked_reader *reader, uint64_t id)
{
    return reader->unreachable_from == 0 ||
           (id < reader->unreachable_from && !bitmap_get(&reader->unreachable, id));
}

static bool reaches(const struct tracked_reader *reader, struct page_extent extent)
{
    bool is_reached = reaches_page(reader, extent.id);
    /* The pages were allocated together, so either all or none of them were free during the
     * reader's life. */
    ensure(reaches_page(reader, extent.id + extent.count - 1) == is_reached);
    return is_reached;
}

/* ---- release ---- */

static void pending_clear(struct freelist *fl, struct page_extent extent)
{
    for (uint64_t i = extent.id; i < extent.id + extent.count; i++) {
        ensure(bitmap_get(&fl->pending_bits, i));
        bitmap_clear(&fl->pending_bits, i);
    }
    ensure(fl->pending_count >= extent.count);
    fl->pending_count -= extent.count;
}

/* Attaches the extent to the oldest reader that can reach it, or frees it. */
static void release_or_defer(struct freelist *fl, struct page_extent extent)
{
    for (size_t i = 0; i < fl->readers_len && fl->readers[i].txid < extent.txid; i++) {
        if (reaches(&fl->readers[i], extent)) {
            extent_list_push(&fl->readers[i].extents, extent);
            return;
        }
    }
    pending_clear(fl, extent);
    free_extents_add(&fl->free, extent.id, extent.count);
}

static void clear_allocated(struct freelist *fl)
{
    for (size_t i = 0; i < fl->allocated.len; i++) {
        bitmap_clear(&fl->allocated_bits, fl->allocated.extents[i].id);
    }
    extent_list_clear(&fl->allocated);
}

void freelist_release_pending(struct freelist *fl, uint64_t txid)
{
    uint64_t pages = FREELIST_RELEASE_PAGES + fl->freed.pages;
    queue_recheck(fl, &fl->freed);
    sync_readers(fl);
    build_reader_bitmaps(fl, txid);
    clear_allocated(fl);
    while (pages > 0 && fl->recheck_len > 0) {
        struct extent_list *l = &fl->recheck[fl->recheck_len - 1];
        struct page_extent extent = extent_list_pop(l);
        release_or_defer(fl, extent);
        pages -= extent.count < pages ? extent.count : pages;
        if (l->len == 0) {
            extent_list_deinit(l);
            fl->recheck_len--;
        }
    }
    ensure(fl->free.count + fl->pending_count <= fl->free.limit);
}

/* ---- allocate and free ---- */

void freelist_allocated(struct freelist *fl, uint64_t id, uint64_t count)
{
    ensure(id >= FIRST_PAGE);
    ensure(id + count <= fl->free.limit);
    extent_list_push(&fl->allocated, (struct page_extent){.id = id, .count = count});
    bitmap_set(&fl->allocated_bits, id);
}

uint64_t freelist_allocate(struct freelist *fl, uint64_t count)
{
    uint64_t id = free_extents_allocate(&fl->free, count);
    if (id != 0) {
        ensure(!bitmap_get(&fl->pending_bits, id));
        freelist_allocated(fl, id, count);
    }
    return id;
}

bool freelist_has_run(struct freelist *fl, uint64_t count, uint64_t below)
{
    uint64_t id = free_extents_find(&fl->free, count);
    return id != 0 && id + count <= below;
}

uint64_t freelist_count_below(const struct freelist *fl, uint64_t below)
{
    return bitmap_count_below(&fl->free.bits, below);
}

uint64_t freelist_trim(struct freelist *fl)
{
    uint64_t limit = free_extents_trim(&fl->free);
    ensure(limit >= FIRST_PAGE);
    return limit;
}

int freelist_free(struct freelist *fl, uint64_t txid, uint64_t id, uint64_t count)
{
    uint64_t limit = fl->free.limit;
    if (id < FIRST_PAGE || count == 0 || id >= limit || count > limit - id) {
        return ERR_CORRUPT;
    }
    for (uint64_t i = id; i < id + count; i++) {
        /* A tx can meet pages that it allocated itself only in a cyclic tree. */
        if (freelist_is_freed(fl, i) || bitmap_get(&fl->allocated_bits, i)) {
            return ERR_CORRUPT;
        }
    }
    for (uint64_t i = id; i < id + count; i++) {
        bitmap_set(&fl->pending_bits, i);
        if (bitmap_get(&fl->unknown, i)) { /* the page is now known to have been in use */
            bitmap_clear(&fl->unknown, i);
        }
    }
    fl->pending_count += count;
    ensure(fl->free.count + fl->pending_count <= limit); /* F1, F2 */
    extent_list_push(&fl->freed, (struct page_extent){id, count, txid});
    return 0;
}

void freelist_rollback(struct freelist *fl, uint64_t old_limit)
{
    for (size_t i = 0; i < fl->freed.len; i++) {
        pending_clear(fl, fl->freed.extents[i]);
    }
    extent_list_clear(&fl->freed);
    for (size_t i = 0; i < fl->allocated.len; i++) {
        struct page_extent extent = fl->allocated.extents[i];
        if (extent.id < old_limit) {
            free_extents_add(&fl->free, extent.id, extent.count);
        }
    }
    clear_allocated(fl);
    free_extents_limit_set(&fl->free, old_limit);
}

uint64_t freelist_held(const struct freelist *fl)
{
    uint64_t pages = 0;
    for (size_t i = 0; i < fl->readers_len; i++) {
        pages += fl->readers[i].extents.pages;
    }
    ensure(pages <= fl->pending_count);
    return pages;
}

/* ---- check ---- */

static uint64_t check_list(const struct freelist *fl, const struct extent_list *l)
{
    uint64_t pages = 0;
    for (size_t i = 0; i < l->len; i++) {
        ensure(bitmap_get(&fl->pending_bits, l->extents[i].id));
        ensure(bitmap_get(&fl->pending_bits, l->extents[i].id + l->extents[i].count - 1));
        pages += l->extents[i].count;
    }
    ensure(pages == l->pages);
    return pages;
}

void freelist_check(const struct freelist *fl)
{
    uint64_t pending = 0;
    free_extents_check(&fl->free);
    for (uint64_t i = 0; i < fl->free.limit; i++) {
        bool is_pending = bitmap_get(&fl->pending_bits, i);
        ensure(!is_pending || (i >= FIRST_PAGE && !free_extents_has(&fl->free, i)));
        ensure(!bitmap_get(&fl->unknown, i) || !freelist_is_freed(fl, i)); /* F5 */
        pending += is_pending;
    }
    ensure(pending == fl->pending_count);
    uint64_t listed = check_list(fl, &fl->freed);
    for (size_t i = 0; i < fl->recheck_len; i++) {
        listed += check_list(fl, &fl->recheck[i]);
    }
    for (size_t i = 0; i < fl->readers_len; i++) {
        ensure(i == 0 || fl->readers[i - 1].txid < fl->readers[i].txid);
        listed += check_list(fl, &fl->readers[i].extents);
    }
    ensure(listed == pending); /* F3 */
}
