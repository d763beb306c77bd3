/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/free_extents.h"

#include "base/assert.h"
#include "base/buf.h"

void free_extents_init(struct free_extents *r, uint64_t first)
{
    *r = (struct free_extents){.first = first, .failed_count = UINT64_MAX};
}

void free_extents_deinit(struct free_extents *r)
{
    bitmap_deinit(&r->bits);
    mem_free(r->blocks);
    *r = (struct free_extents){0};
}

void free_extents_limit_set(struct free_extents *r, uint64_t limit)
{
    size_t need = (size_t)(limit / FREE_BLOCK_PAGES + 1);
    ensure(limit >= r->limit || bitmap_next_set(&r->bits, limit, r->limit) == r->limit);
    bitmap_reserve(&r->bits, limit);
    if (need > r->block_count) {
        r->blocks = mem_realloc(r->blocks, need * sizeof(*r->blocks));
        for (size_t i = r->block_count; i < need; i++) {
            r->blocks[i] = (struct free_block){0};
        }
        r->block_count = need;
    }
    r->limit = limit;
}

void free_extents_add(struct free_extents *r, uint64_t id, uint64_t count)
{
    ensure(count > 0);
    ensure(id + count <= r->limit);
    for (uint64_t i = id; i < id + count; i++) {
        ensure(!bitmap_get(&r->bits, i));
        bitmap_set(&r->bits, i);
    }
    for (uint64_t b = id / FREE_BLOCK_PAGES; b <= (id + count - 1) / FREE_BLOCK_PAGES; b++) {
        r->blocks[b].head = FREE_BLOCK_UNKNOWN;
    }
    r->count += count;
    r->failed_count = UINT64_MAX;
    r->first = id < r->first ? id : r->first;
}

/* ---- allocation ---- */

/* Computes the summary of block `b` from its bits. */
static struct free_block summarize_block(const struct free_extents *r, uint64_t b)
{
    uint64_t begin = b * FREE_BLOCK_PAGES;
    uint64_t end = begin + FREE_BLOCK_PAGES;
    struct free_block k = {0};
    for (uint64_t at = bitmap_next_set(&r->bits, begin, end); at < end;) {
        uint64_t extent_end = bitmap_next_clear(&r->bits, at, end);
        uint16_t extent = (uint16_t)(extent_end - at);
        k.head = at == begin ? extent : k.head;
        k.tail = extent_end == end ? extent : 0;
        k.longest = extent > k.longest ? extent : k.longest;
        at = bitmap_next_set(&r->bits, extent_end, end);
    }
    return k;
}

/* Returns the first extent of `count` free pages inside block `b`, or 0. */
static uint64_t find_inside(const struct free_extents *r, uint64_t b, uint64_t count)
{
    uint64_t at = b * FREE_BLOCK_PAGES;
    uint64_t end = at + FREE_BLOCK_PAGES;
    at = r->first > at ? r->first : at;
    for (;;) {
        at = bitmap_next_set(&r->bits, at, end);
        if (end - at < count) {
            return 0;
        }
        uint64_t extent_end = bitmap_next_clear(&r->bits, at, at + count);
        if (extent_end - at == count) {
            return at;
        }
        at = extent_end;
    }
}

static uint64_t find(struct free_extents *r, uint64_t count)
{
    uint64_t before = 0; /* free pages immediately before the block */
    for (uint64_t b = r->first / FREE_BLOCK_PAGES; b * FREE_BLOCK_PAGES < r->limit; b++) {
        struct free_block *k = &r->blocks[b];
        if (k->head == FREE_BLOCK_UNKNOWN) {
            *k = summarize_block(r, b);
            r->block_scans++;
        }
        if (before + k->head >= count) {
            return b * FREE_BLOCK_PAGES - before;
        }
        if (k->longest >= count) {
            uint64_t at = find_inside(r, b, count);
            r->block_scans++;
            if (at != 0) {
                return at;
            }
            *k = summarize_block(r, b); /* allocations have made the bound too high */
        }
        before = k->head == FREE_BLOCK_PAGES ? before + FREE_BLOCK_PAGES : k->tail;
    }
    return 0;
}

/* Updates the summary of block `b` after pages [id, end) were allocated. */
static void update_summary(struct free_extents *r, uint64_t b, uint64_t id, uint64_t end)
{
    struct free_block *k = &r->blocks[b];
    uint64_t begin = b * FREE_BLOCK_PAGES;
    uint64_t head = id > begin ? id - begin : 0;
    uint64_t tail = end < begin + FREE_BLOCK_PAGES ? begin + FREE_BLOCK_PAGES - end : 0;
    if (k->head == FREE_BLOCK_UNKNOWN) {
        return;
    }
    k->head = head < k->head ? (uint16_t)head : k->head;
    k->tail = tail < k->tail ? (uint16_t)tail : k->tail;
}

static void remove_pages(struct free_extents *r, uint64_t id, uint64_t count)
{
    for (uint64_t i = id; i < id + count; i++) {
        ensure(bitmap_get(&r->bits, i));
        bitmap_clear(&r->bits, i);
    }
    for (uint64_t b = id / FREE_BLOCK_PAGES; b <= (id + count - 1) / FREE_BLOCK_PAGES; b++) {
        update_summary(r, b, id, id + count);
    }
    r->count -= count;
}

uint64_t free_extents_find(struct free_extents *r, uint64_t count)
{
    ensure(count > 0);
    if (count > r->count || count >= r->failed_count) {
        return 0;
    }
    uint64_t id = find(r, count);
    if (id == 0) {
        r->failed_count = count;
    }
    return id;
}

uint64_t free_extents_allocate(struct free_extents *r, uint64_t count)
{
    uint64_t id = free_extents_find(r, count);
    if (id != 0) {
        remove_pages(r, id, count);
        r->first = count == 1 ? id + 1 : r->first; /* it was the lowest free page */
    }
    return id;
}

uint64_t free_extents_trim(struct free_extents *r)
{
    uint64_t end = bitmap_run_start(&r->bits, r->limit);
    if (end < r->limit) {
        remove_pages(r, end, r->limit - end);
        r->limit = end;
    }
    return end;
}

void free_extents_check(const struct free_extents *r)
{
    uint64_t count = 0;
    ensure(bitmap_next_set(&r->bits, 0, r->first) == r->first);
    for (uint64_t i = r->first; i < r->limit; i++) {
        count += bitmap_get(&r->bits, i);
    }
    ensure(count == r->count);
    for (uint64_t b = 0; b < r->block_count; b++) {
        const struct free_block *k = &r->blocks[b];
        struct free_block real = summarize_block(r, b);
        ensure(k->head == FREE_BLOCK_UNKNOWN || k->head == real.head);
        ensure(k->head == FREE_BLOCK_UNKNOWN || k->tail == real.tail);
        ensure(k->head == FREE_BLOCK_UNKNOWN || k->longest >= real.longest);
    }
}
