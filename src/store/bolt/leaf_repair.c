/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds corrupt leaves whose contents are unknown, and rebuilds them from a peer's records.
 *
 * Peers have the same records, but a different page layout. The parent branch gives the key range
 * of the leaf. Serializing the records of that range as a commit does reproduces the page byte for
 * byte, which the parent's checksum confirms. One response is therefore enough, and a wrong one is
 * rejected. Agreement between peers proves nothing: they may all lag, or all have compacted records
 * that this member still needs.
 *
 * Branch pages cannot be repaired this way, so the cache keeps them resident (cache.h). A branch
 * that was already corrupt at startup stays so until the member's database is replaced.
 */
#include "bolt/pager.h"
#include "bolt/bucket_iter.h"

struct search {
    struct bolt_tx *tx;
    struct bolt_missing_page *out;
    size_t count;
    size_t max;
};

void bolt_missing_page_deinit(struct bolt_missing_page *missing)
{
    buf_deinit(&missing->from);
    buf_deinit(&missing->to);
}

static void add_result(struct search *s, struct page_ref ref, struct slice from, struct slice to)
{
    struct bolt_missing_page *missing = &s->out[s->count++];
    *missing =
        (struct bolt_missing_page){.page = ref.id, .checksum = ref.checksum, .pages = ref.pages};
    bucket_iter_save_key(&missing->from, from);
    bucket_iter_save_key(&missing->to, to);
}

static struct slice child_upper_bound(const uint8_t *p, uint32_t i, struct slice hi)
{
    return i + 1 < page_count(p) ? page_branch_key(p, i + 1) : hi;
}

/* Returns the number of levels below the page, or -1 if no leaf is readable. All leaves have the
 * same depth, so any readable one is enough. */
static int height_of(struct bolt_tx *tx, const uint8_t *p, unsigned depth)
{
    if (page_is_leaf(p)) {
        return 0;
    }
    int below = -1;
    for (uint32_t i = page_count(p); i-- > 0 && below < 0 && depth < BOLT_DEPTH_MAX;) {
        struct bolt_frame *f; /* start at the end, where pages are most likely cached */
        if (pager_get(tx, page_branch_child(p, i), BOLT_READ_SCAN, &f) == 0) {
            below = height_of(tx, f->data, depth + 1);
            frame_unref(f);
        }
    }
    return below < 0 ? -1 : below + 1;
}

static void search(struct search *s, const uint8_t *p, struct slice hi, int height)
{
    if (height <= 0 || page_is_leaf(p)) {
        return;
    }
    for (uint32_t i = 0; i < page_count(p) && s->count < s->max; i++) {
        struct page_ref ref = page_branch_child(p, i);
        struct bolt_frame *f;
        if (height > 1 && pager_get(s->tx, ref, BOLT_READ_SCAN, &f) == 0) {
            search(s, f->data, child_upper_bound(p, i, hi), height - 1);
            frame_unref(f);
        } else if (height == 1 && ref.pages > 0 &&
                   corrupt_pages_is_missing(&s->tx->db->corrupt_pages, ref.id)) {
            add_result(s, ref, page_branch_key(p, i), child_upper_bound(p, i, hi));
        }
    }
}

size_t bolt_missing_pages_find(struct bolt_tx *tx, struct bolt_missing_page *out, size_t max)
{
    struct search s = {.tx = tx, .out = out, .max = max};
    struct bolt_bucket *b;
    struct bolt_frame *f;
    ensure(tx->db->record_bucket != NULL);
    if (bolt_bucket_open(tx, NULL, 0, slice_cstr(tx->db->record_bucket), &b) == 0 && b->root != 0 &&
        pager_get(tx, bucket_root(b), BOLT_READ_SCAN, &f) == 0) {
        search(&s, f->data, SLICE_NULL, height_of(tx, f->data, 1));
        frame_unref(f);
    }
    return s.count;
}

/* Checks that the items are sorted, lie in the leaf's range and fit in its extent. */
static int check_items(const struct bolt_missing_page *missing, const struct bolt_item *items,
                       size_t count, size_t capacity)
{
    size_t size = PAGE_HEADER_BYTES;
    struct slice to = buf_slice(&missing->to);
    for (size_t i = 0; i < count; i++) {
        struct slice before = i > 0 ? items[i - 1].key : buf_slice(&missing->from);
        int order = slice_compare(before, items[i].key);
        bool is_in_order = order < 0 || (i == 0 && order == 0);
        if (!is_in_order || (to.len > 0 && slice_compare(items[i].key, to) >= 0) ||
            items[i].key.len == 0 || items[i].key.len > BOLT_KEY_BYTES_MAX) {
            return ERR_MALFORMED;
        }
        size += PAGE_ELEMENT_BYTES + items[i].key.len + items[i].value.len;
        if (size > capacity || i >= PAGE_COUNT_MAX) {
            return ERR_TOO_LARGE;
        }
    }
    return 0;
}

int bolt_page_repair(struct bolt_db *db, const struct bolt_missing_page *missing,
                     const struct bolt_item *items, size_t count)
{
    struct page_ref ref = {missing->page, missing->checksum, missing->pages};
    size_t len = (size_t)missing->pages * db->page_size;
    ensure(missing->pages > 0);
    int err = check_items(missing, items, count, len);
    struct bolt_frame *f = err == 0 ? frame_create(missing->page, missing->pages, len) : NULL;
    if (f == NULL) {
        if (err != 0) {
            return err;
        }
        return ERR_NOMEM;
    }
    struct page_builder b;
    memset(f->data, 0, len);
    page_build_start(&b, f->data, len, missing->page, true, (uint32_t)count, missing->pages - 1u);
    for (size_t i = 0; i < count; i++) {
        page_build_leaf(&b, 0, items[i].key, items[i].value);
    }
    if (page_checksum(f->data, len) != missing->checksum) {
        frame_unref(f);
        return ERR_MISMATCH;
    }
    corrupt_pages_add(&db->corrupt_pages, ref, f);
    return 0;
}
