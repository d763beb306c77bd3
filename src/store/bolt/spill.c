/* SPDX-License-Identifier: Apache-2.0
 *
 * Spilling: writes modified nodes to new extents, bottom-up, and updates bucket headers and inline
 * pages.
 *
 * Spilling a node yields a list of extents, each with its first key, page number and checksum
 * (bolt.h I6). The parent replaces the node's element with that list, so separators equal first
 * keys at every level (bolt.h I5), and is then split in turn. If the root becomes several extents,
 * new branches are added above them until one remains.
 *
 * Nodes are split as in bbolt: only with more than 4 elements and at least a page of data. The left
 * part takes at least 2 elements, grows up to page size * fill, and leaves at least 3. Leaves of a
 * packed bucket are the exception. Records of 1 to 3 KB leave a quarter of a single page empty at
 * any fill factor, so these leaves span several pages and are split where they are fullest. bbolt
 * reads any shape. A record of 8.3 KB alone would waste a third of its three pages, so up to four
 * large records share a longer leaf, as they do in bbolt.
 *
 * Invariants:
 * - S1: An extent is written once, to pages that this tx allocated.
 * - S2: Every extent that is built passes the same validation as one that is read.
 *
 * Nothing on disk has changed if spilling fails.
 */
#include "base/array.h"
#include "base/bytes.h"
#include "bolt/node.h"
#include "bolt/tree.h"

enum {
    SPLIT_LEFT_MIN = 2,
    SPLIT_COUNT_MIN = 5, /* a node with fewer elements is not split */
    INLINE_DIVISOR = 4,  /* a bucket is inlined up to a quarter of a page */
    FILL_PERCENT = 50,
    FILL_PACKED_PERCENT = 90, /* branches of a packed bucket */
    /* Limits of a packed leaf that exceeds packed_leaf_bytes_max in order to fill its pages. */
    LARGE_LEAF_COUNT_MAX = SPLIT_COUNT_MIN - 1,
    LARGE_LEAF_BYTES_MAX = 112 << 10,
};
/* Offsets in an extent are 32 bits wide, so extents must stay well below 4 GiB, however few
 * elements they have. */
#define SPLIT_BYTES_MAX ((size_t)2 << 30)

struct spilled_extent {
    struct slice key;
    struct page_ref page;
};

struct spilled_extents {
    struct spilled_extent *items;
    uint32_t len;
    uint32_t cap;
};

static void refs_push(struct spilled_extents *r, struct spilled_extent ref)
{
    ensure(ref.page.id >= 2);
    ARRAY_RESERVE(r->items, r->len, r->cap, 8);
    r->items[r->len++] = ref;
}

/* Returns the branch element that points to an extent. */
static struct element element_of(const struct spilled_extent *ref)
{
    struct element e = {.key = ref->key, .checksum = ref->page.checksum, .pages = ref->page.pages};
    e.child.id = ref->page.id;
    return e;
}

/* ---- splitting ---- */

static bool fits_unsplit(const struct bolt_node *n, uint32_t lo, size_t page_size)
{
    ensure(lo <= n->count);
    uint32_t count = n->count - lo;
    size_t size = PAGE_HEADER_BYTES;
    if (count > PAGE_COUNT_MAX) {
        return false;
    }
    for (uint32_t i = lo; i < n->count; i++) {
        size += node_element_size(n, i);
        if (size >= (count < SPLIT_COUNT_MIN ? SPLIT_BYTES_MAX : page_size)) {
            return i == lo && count == 1; /* a single element cannot be split */
        }
    }
    return true;
}

/* Scores a split point by the extent's fill in per mille. Each 4 KiB of size costs 10 points, up to
 * the usual maximum, and leaving no remainder earns 30. */
static int64_t pack_score(size_t size, size_t extent, size_t page_size, bool is_end)
{
    ensure(size <= extent);
    uint64_t cost = u64_min(extent, packed_leaf_bytes_max(page_size)) * 10 / 4096;
    return (int64_t)(size * 1000 / extent) - (int64_t)cost + (is_end ? 30 : 0);
}

static uint32_t find_split_packed(const struct bolt_node *n, uint32_t lo, size_t page_size)
{
    size_t size = PAGE_HEADER_BYTES;
    size_t extent_max = packed_leaf_bytes_max(page_size);
    int64_t best = INT64_MIN;
    bool is_full = false; /* at the best split point */
    uint32_t end = lo;
    for (uint32_t i = lo; i < n->count && i - lo < PAGE_COUNT_MAX; i++) {
        size += node_element_size(n, i);
        size_t extent = (size + page_size - 1) / page_size * page_size;
        bool may_grow = !is_full && i - lo < LARGE_LEAF_COUNT_MAX && extent <= LARGE_LEAF_BYTES_MAX;
        if (extent > extent_max && i > lo && !may_grow) {
            break;
        }
        extent_max = u64_max(extent_max, extent); /* small records may fill the last page */
        int64_t score = pack_score(size, extent, page_size, i + 1 == n->count);
        if (score >= best) {
            best = score;
            end = i + 1;
            is_full = size * 100 >= extent * PACKED_LEAF_FULL_PERCENT;
        }
    }
    ensure(end > lo);
    return end;
}

/* Returns the end of the part that starts at element `lo`. */
static uint32_t find_split(const struct bolt_bucket *b, const struct bolt_node *n, uint32_t lo)
{
    size_t page_size = b->tx->db->page_size;
    if (b->is_packed && n->is_leaf && lo < n->count) {
        return find_split_packed(n, lo, page_size);
    }
    if (fits_unsplit(n, lo, page_size)) {
        return n->count;
    }
    size_t threshold = page_size * (b->is_packed ? FILL_PACKED_PERCENT : FILL_PERCENT) / 100;
    size_t size = PAGE_HEADER_BYTES;
    uint32_t last = n->count - lo >= SPLIT_COUNT_MIN ? n->count - 3 : n->count - 1;
    uint32_t i = lo;
    for (; i < last && i - lo < PAGE_COUNT_MAX; i++) {
        size_t more = node_element_size(n, i);
        if (i - lo >= SPLIT_LEFT_MIN && size + more > threshold) {
            break;
        }
        if (i > lo && size + more > SPLIT_BYTES_MAX) {
            break;
        }
        size += more;
    }
    ensure(i > lo);
    ensure(i < n->count);
    return i;
}

/* ---- writing ---- */

static int write_part(struct bolt_bucket *b, const struct bolt_node *n, uint32_t lo, uint32_t hi,
                      struct spilled_extents *out)
{
    struct bolt_tx *tx = b->tx;
    size_t page_size = tx->db->page_size;
    size_t size = node_size(n, lo, hi);
    uint64_t pages = (size + page_size - 1) / page_size;
    struct bolt_frame *f = NULL;
    uint64_t id = 0;
    int err = tx_allocate(tx, pages, &id);
    if (err != 0) {
        return err;
    }
    f = frame_create(id, pages, (size_t)pages * page_size);
    if (f == NULL) {
        return ERR_NOMEM;
    }
    ensure(size <= f->len);
    memset(f->data, 0, PAGE_HEADER_BYTES);
    memset(f->data + size, 0, f->len - size);
    node_build(n, lo, hi, f->data, size, id, (uint32_t)(pages - 1));
    f->is_resident = db_keeps_resident(tx->db, f->data, b->is_record_bucket);
    tx_dirty_add(tx, f);
    tx_maybe_yield(tx, TX_WORK_PAGE);
    struct buf error = BUF_INIT;
    err = page_validate(f->data, f->len, id, tx->meta.hwm, &error);
    if (err != 0) {
        /* This happens only if a source page changed on disk during the tx. */
        err = db_report(tx->db, tx, err, "page %llu, about to be written: %s",
                        (unsigned long long)id, buf_cstr(&error));
        buf_deinit(&error);
        return err;
    }
    struct slice first = hi > lo ? n->elements[lo].key : SLICE_NULL;
    refs_push(out, (struct spilled_extent){first,
                                           {id, page_checksum(f->data, f->len),
                                            pages <= UINT8_MAX ? (uint8_t)pages : 0}});
    return 0;
}

static int write_node(struct bolt_bucket *b, struct bolt_node *n, struct spilled_extents *out)
{
    int err = 0;
    ensure(n->is_leaf || n->count > 0);
    if (n->id != 0) {
        err = tx_free_extent(b->tx, n->id, n->page_count);
        n->id = 0;
    }
    uint32_t lo = 0;
    while (err == 0) {
        uint32_t hi = find_split(b, n, lo);
        err = write_part(b, n, lo, hi, out);
        lo = hi;
        if (hi == n->count) {
            break;
        }
    }
    return err;
}

static int spill_node(struct bolt_bucket *b, struct bolt_node *n, unsigned depth,
                      struct spilled_extents *out);

/* Replaces each child node of `n` with the extents that it was written to. */
static int spill_children(struct bolt_bucket *b, struct bolt_node *n, unsigned depth)
{
    ensure(!n->is_leaf);
    struct bolt_node *flat = node_create(b->tx, false);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < n->count; i++) {
        struct bolt_node *child = n->elements[i].child.node;
        if (child == NULL) {
            node_insert(flat, flat->count, n->elements[i]);
            continue;
        }
        struct spilled_extents refs = {0};
        err = spill_node(b, child, depth + 1, &refs);
        for (uint32_t k = 0; err == 0 && k < refs.len; k++) {
            node_insert(flat, flat->count, element_of(&refs.items[k]));
        }
        mem_free(refs.items);
    }
    if (err == 0) {
        struct element *old = n->elements;
        n->elements = flat->elements;
        n->count = flat->count;
        n->cap = flat->cap;
        flat->elements = old;
    }
    node_destroy(flat);
    return err;
}

static int spill_node(struct bolt_bucket *b, struct bolt_node *n, unsigned depth,
                      struct spilled_extents *out)
{
    ensure(depth < BOLT_DEPTH_MAX);
    int err = n->is_leaf ? 0 : spill_children(b, n, depth);
    ensure(err != 0 || n->count > 0 || depth == 0);
    if (err != 0) {
        return err;
    }
    return write_node(b, n, out);
}

/* Adds branch levels above the extents until a single root remains. */
static int grow_root(struct bolt_bucket *b, struct spilled_extents *refs)
{
    int err = 0;
    ensure(refs->len > 0);
    while (err == 0 && refs->len > 1) {
        struct bolt_node *n = node_create(b->tx, false);
        for (uint32_t i = 0; i < refs->len; i++) {
            node_insert(n, n->count, element_of(&refs->items[i]));
        }
        refs->len = 0;
        err = write_node(b, n, refs);
    }
    return err;
}

int bucket_spill(struct bolt_bucket *b)
{
    ensure(b->root_node != NULL);
    ensure(!b->is_deleted);
    struct spilled_extents refs = {0};
    int err = spill_node(b, b->root_node, 0, &refs);
    if (err == 0) {
        err = grow_root(b, &refs);
    }
    if (err == 0) {
        ensure(refs.len == 1);
        bucket_root_set(b, refs.items[0].page);
        b->root_node = NULL;
        b->inline_page = NULL;
    }
    mem_free(refs.items);
    return err;
}

/* ---- buckets ---- */

static bool can_inline(const struct bolt_bucket *b)
{
    const struct bolt_node *n = b->root_node;
    size_t size = PAGE_HEADER_BYTES;
    size_t max = b->tx->db->page_size / INLINE_DIVISOR;
    ensure(n != NULL);
    if (b->nesting == 0 || !n->is_leaf) {
        return false;
    }
    for (uint32_t i = 0; i < n->count; i++) {
        size += node_element_size(n, i);
        if (size > max || n->elements[i].flags != 0) {
            return false;
        }
    }
    return true;
}

/* Builds the bucket's value in its parent: the header, followed by the inline page or the root's
 * checksum entry. */
static int bucket_value(struct bolt_bucket *b, bool is_inline, struct slice *out)
{
    const struct bolt_node *n = b->root_node;
    size_t suffix_bytes = is_inline ? node_size(n, 0, n->count) : PAGE_CHECKSUM_BYTES;
    uint8_t *value = arena_zalloc(&b->tx->arena, PAGE_BUCKET_HEADER_BYTES + suffix_bytes);
    ensure(b->nesting > 0);
    ensure(!is_inline || n != NULL);
    if (is_inline) {
        node_build(n, 0, n->count, value + PAGE_BUCKET_HEADER_BYTES, suffix_bytes, 0, 0);
        if (n->id != 0) {
            int err = tx_free_extent(b->tx, n->id, n->page_count);
            if (err != 0) {
                return err;
            }
        }
        b->root = 0;
        b->root_node = NULL;
        b->inline_page = value + PAGE_BUCKET_HEADER_BYTES;
    } else {
        page_ref_encode(value + PAGE_BUCKET_HEADER_BYTES, bucket_root(b));
    }
    store_le64(value, b->root);
    store_le64(value + 8, b->sequence);
    *out = slice_make(value, PAGE_BUCKET_HEADER_BYTES + suffix_bytes);
    return 0;
}

int bucket_commit(struct bolt_bucket *b)
{
    struct bolt_tx *tx = b->tx;
    ensure(tx->is_writable);
    ensure(!b->is_deleted);
    LIST_FOREACH (&tx->buckets, node) {
        struct bolt_bucket *child = LIST_ENTRY(node, struct bolt_bucket, node);
        if (child->parent == b && !child->is_deleted) {
            int err = bucket_commit(child);
            if (err != 0) {
                return err;
            }
        }
    }
    if (b->root_node == NULL) {
        return 0;
    }
    int err = bucket_rebalance(b);
    if (err != 0) {
        return err;
    }
    bool is_inline = can_inline(b);
    if (!is_inline) {
        err = bucket_spill(b);
    }
    if (err == 0 && b->nesting > 0) {
        struct slice value;
        err = bucket_value(b, is_inline, &value);
        if (err == 0) {
            err = bucket_header_put(b->parent, b->name, value);
        }
    }
    return err;
}
