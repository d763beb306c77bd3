/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/walk.h"

#include "bolt/page.h"
#include "bolt/pager.h"

/* The position of a page in the tree. Its keys must be in [lo, hi); an empty bound means none. */
struct walk_position {
    struct slice lo;
    struct slice hi;
    unsigned depth;
    unsigned nesting;
    bool is_visited_bucket; /* inside the bucket of w->items */
};

static int walk_page(const struct walk *w, struct page_ref ref, struct walk_position at);

static int check_range(struct bolt_tx *tx, const struct bolt_frame *f,
                       const struct walk_position *at)
{
    uint32_t count = page_count(f->data);
    if (count == 0) {
        return 0;
    }
    if (at->lo.len > 0 && slice_compare(page_key(f->data, 0), at->lo) < 0) {
        return db_report_page(tx, f->id, "first key is below the key in its parent");
    }
    if (at->hi.len > 0 && slice_compare(page_key(f->data, count - 1), at->hi) >= 0) {
        return db_report_page(tx, f->id, "last key is not below the next key in its parent");
    }
    return 0;
}

static int walk_branch(const struct walk *w, const uint8_t *p, struct walk_position at)
{
    uint32_t count = page_count(p);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < count; i++) {
        struct walk_position child = at;
        child.lo = page_branch_key(p, i);
        child.hi = i + 1 < count ? page_branch_key(p, i + 1) : at.hi;
        child.depth++;
        err = walk_page(w, page_branch_child(p, i), child);
    }
    return err;
}

static void visit_item(const struct walk *w, const uint8_t *p, uint32_t i)
{
    bool is_bucket = page_leaf_flags(p, i) == PAGE_ELEMENT_BUCKET;
    const struct bolt_item item = {.key = page_key(p, i),
                                   .value = is_bucket ? SLICE_NULL : page_leaf_value(p, i),
                                   .is_bucket = is_bucket};
    w->items->on_item(w->items->arg, &item);
}

static int walk_bucket(const struct walk *w, const uint8_t *p, uint32_t i, unsigned nesting)
{
    struct slice value = page_leaf_value(p, i);
    struct page_ref root = page_bucket_root(value);
    bool is_visited_bucket =
        w->items != NULL && nesting == 0 && slice_equal_cstr(page_key(p, i), w->items->bucket);
    if (root.id != 0) {
        return walk_page(w, root,
                         (struct walk_position){.depth = 1,
                                                .nesting = nesting + 1,
                                                .is_visited_bucket = is_visited_bucket});
    }
    const uint8_t *inside = value.data + PAGE_BUCKET_HEADER_BYTES;
    for (uint32_t k = 0; is_visited_bucket && k < page_count(inside); k++) {
        visit_item(w, inside, k);
    }
    return 0;
}

static int walk_leaf(const struct walk *w, const uint8_t *p, const struct walk_position *at)
{
    uint32_t count = page_count(p);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < count; i++) {
        if (at->is_visited_bucket) {
            visit_item(w, p, i);
        }
        if (page_leaf_flags(p, i) == PAGE_ELEMENT_BUCKET) {
            err = walk_bucket(w, p, i, at->nesting);
        }
    }
    return err;
}

static int walk_page(const struct walk *w, struct page_ref ref, struct walk_position at)
{
    ensure(at.depth > 0);
    if (at.depth > BOLT_DEPTH_MAX || at.nesting > BOLT_NEST_MAX) {
        return db_report_page(w->tx, ref.id, "its tree is too deep or contains a cycle");
    }
    struct bolt_frame *f;
    int err = pager_get(w->tx, ref, BOLT_READ_SCAN, &f);
    if (err != 0) {
        return err;
    }
    err = w->on_extent(w->arg, f);
    if (err == 0) {
        err = check_range(w->tx, f, &at);
    }
    if (err == 0 && w->sets_resident &&
        db_keeps_resident(w->tx->db, f->data, at.is_visited_bucket)) {
        cache_set_resident(&w->tx->db->cache, f);
    }
    if (err == 0) {
        err = page_is_leaf(f->data) ? walk_leaf(w, f->data, &at) : walk_branch(w, f->data, at);
    }
    frame_unref(f);
    return err;
}

int walk_tree(const struct walk *w, struct page_ref root)
{
    return walk_page(w, root, (struct walk_position){.depth = 1});
}
