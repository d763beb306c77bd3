/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/salvage.h"

#include <inttypes.h>

#include "base/error_text.h"
#include "bolt/meta.h"
#include "bolt/page.h"

enum { META_PAGES = 2, PROBED_PAGES = 64, PROBED_PAGE_SIZE_MAX = 64 << 10 };

/* An unreadable sector is one more kind of damage. */
static bool read_exactly(const struct bolt_salvage *s, void *to, size_t len, uint64_t offset)
{
    size_t n = 0;
    return s->file->ops->read_at(s->file, to, len, offset, &n) == 0 && n == len;
}

/* ---- opening ---- */

/* Every page starts with its own number. */
static uint32_t page_size_detect(const struct bolt_salvage *s)
{
    uint8_t head[META_PAGE_BYTES];
    struct meta meta;
    if (read_exactly(s, head, sizeof(head), 0) && meta_decode(head, &meta) == 0 &&
        meta_page_size_is_usable(meta.page_size)) {
        return meta.page_size;
    }
    for (uint64_t id = 1; id < PROBED_PAGES; id++) {
        for (uint32_t size = BOLT_PAGE_SIZE_DEFAULT; size <= PROBED_PAGE_SIZE_MAX; size *= 2) {
            if (read_exactly(s, head, sizeof(head), id * size) && page_id(head) == id) {
                return size;
            }
        }
    }
    return BOLT_PAGE_SIZE_DEFAULT;
}

static struct bolt_tree root_find(const struct bolt_salvage *s)
{
    uint8_t first[META_EXT_BYTES], second[META_EXT_BYTES];
    struct meta meta;
    if (!read_exactly(s, first, sizeof(first), 0) ||
        !read_exactly(s, second, sizeof(second), s->page_size) ||
        meta_choose(first, second, &meta) != 0 || meta_extension_load(first, second, &meta) != 0) {
        return (struct bolt_tree){0};
    }
    return (struct bolt_tree){.page = meta.root, .checksum = meta.ext.root_checksum};
}

int bolt_salvage_open(struct bolt_salvage *s, struct env_disk *disk, const char *path)
{
    struct env_file *file;
    uint64_t size;
    *s = (struct bolt_salvage){.page_size = BOLT_PAGE_SIZE_DEFAULT};
    int err = disk->ops->open(disk, path, ENV_OPEN_READ, 0, &file);
    if (err != 0) {
        return err;
    }
    s->file = file;
    err = file->ops->lock(file, ENV_LOCK_FLOCK_SH);
    if (err != 0) {
        return err;
    }
    err = file->ops->size(file, &size);
    if (err != 0) {
        return err;
    }
    s->page_size = page_size_detect(s);
    s->pages = size / s->page_size;
    s->root = root_find(s);
    return 0;
}

void bolt_salvage_close(struct bolt_salvage *s)
{
    if (s->file != NULL) {
        s->file->ops->close(s->file);
    }
    *s = (struct bolt_salvage){0};
}

/* ---- walking a tree ---- */

struct tree_walk {
    struct bolt_salvage *file;
    bolt_salvage_item_fn *on_item;
    void *arg;
    struct buf last_key;
    struct buf *error;
};

static int fault(const struct tree_walk *w, uint64_t page, const char *what)
{
    return error_append(w->error, ERR_CORRUPT, "page %" PRIu64 " %s", page, what);
}

static int extent_read(const struct tree_walk *w, struct page_ref ref, struct buf *out)
{
    struct bolt_salvage *s = w->file;
    uint8_t head[PAGE_HEADER_BYTES];
    s->pages_read++;
    if (ref.id >= s->pages) {
        return fault(w, ref.id, "is beyond the end of the file");
    }
    if (!read_exactly(s, head, sizeof(head), ref.id * s->page_size) ||
        page_validate_header(head, ref.id, s->pages, NULL) != 0) {
        return fault(w, ref.id, "has no valid header");
    }
    size_t len = ((size_t)page_overflow(head) + 1) * s->page_size;
    s->pages_read += page_overflow(head);
    if (buf_try_reserve(out, len) != 0 || !read_exactly(s, out->data, len, ref.id * s->page_size) ||
        page_validate(out->data, len, ref.id, s->pages, NULL) != 0) {
        return fault(w, ref.id, "is invalid");
    }
    if (ref.checksum == 0) {
        s->unchecked_extents++;
    } else if (ref.checksum != page_checksum(out->data, len)) {
        return fault(w, ref.id, "does not match its checksum");
    }
    return 0;
}

static struct bolt_tree tree_of(struct slice bucket_value)
{
    const struct page_ref top = page_bucket_root(bucket_value);
    return (struct bolt_tree){top.id, top.checksum,
                              top.id == 0 ? slice_skip(bucket_value, PAGE_BUCKET_HEADER_BYTES)
                                          : SLICE_NULL};
}

static int leaf_walk(struct tree_walk *w, const uint8_t *page)
{
    for (uint32_t i = 0; i < page_count(page); i++) {
        struct slice key = page_leaf_key(page, i), value = page_leaf_value(page, i);
        /* This also ends a walk that reaches a page twice. */
        if (slice_compare(key, buf_slice(&w->last_key)) <= 0) {
            return fault(w, page_id(page), "overlaps the page before it");
        }
        buf_clear(&w->last_key);
        buf_append_slice(&w->last_key, key);
        bool is_bucket = (page_leaf_flags(page, i) & PAGE_ELEMENT_BUCKET) != 0;
        const struct bolt_tree bucket = is_bucket ? tree_of(value) : (struct bolt_tree){0};
        int err = w->on_item(w->arg, key, value, is_bucket ? &bucket : NULL);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

static int extent_walk(struct tree_walk *w, struct page_ref ref, struct slice first_key,
                       unsigned depth)
{
    struct buf extent = BUF_INIT;
    int err = extent_read(w, ref, &extent);
    const uint8_t *page = extent.data;
    if (err != 0 || page == NULL) {
        goto out;
    }
    if (depth > 0 && (page_count(page) == 0 || !slice_equal(page_key(page, 0), first_key))) {
        err = fault(w, ref.id, "does not start at its parent's key");
    } else if (page_is_leaf(page)) {
        err = leaf_walk(w, page);
    } else if (depth == BOLT_DEPTH_MAX) {
        err = fault(w, ref.id, "is part of a cycle");
    } else {
        for (uint32_t i = 0; err == 0 && i < page_count(page); i++) {
            err = extent_walk(w, page_branch_child(page, i), page_branch_key(page, i), depth + 1);
        }
    }
out:
    buf_deinit(&extent);
    return err;
}

int bolt_salvage_walk(struct bolt_salvage *s, struct bolt_tree tree, bolt_salvage_item_fn *on_item,
                      void *arg, struct buf *error)
{
    struct tree_walk w = {.file = s, .on_item = on_item, .arg = arg, .error = error};
    int err = 0;
    if (tree.page != 0) {
        err = extent_walk(&w, (struct page_ref){tree.page, tree.checksum, 0}, SLICE_NULL, 0);
    } else if (tree.inline_page.len > 0) {
        err = leaf_walk(&w, tree.inline_page.data);
    }
    buf_deinit(&w.last_key);
    return err;
}

/* ---- scanning the file ---- */

/* Fills in element e->position of an unvalidated page. Returns false if its key is not inside. */
static bool element_read(struct slice page, struct bolt_element *e)
{
    uint64_t at = PAGE_HEADER_BYTES + (uint64_t)e->position * PAGE_ELEMENT_BYTES;
    if (e->position >= page_count(page.data) || at + PAGE_ELEMENT_BYTES > page.len) {
        return false;
    }
    bool is_leaf = page_is_leaf(page.data);
    const uint8_t *fields = page.data + at + (is_leaf ? sizeof(uint32_t) : 0);
    uint64_t key_at = at + load_le32(fields), value_at = key_at + load_le32(fields + 4);
    if (value_at > page.len) {
        return false;
    }
    e->key = page_key(page.data, e->position);
    if (!is_leaf) {
        e->child = load_le64(fields + 8);
        return e->child != 0;
    }
    e->is_bucket = (page_leaf_flags(page.data, e->position) & PAGE_ELEMENT_BUCKET) != 0;
    e->value_len = load_le32(fields + 8);
    e->value_start = slice_make(page.data + value_at, u64_min(e->value_len, page.len - value_at));
    return true;
}

void bolt_salvage_scan(struct bolt_salvage *s,
                       void (*on_element)(void *arg, const struct bolt_element *e), void *arg)
{
    uint8_t *page = mem_alloc(s->page_size);
    for (uint64_t id = META_PAGES; id < s->pages; id++) {
        s->pages_read++;
        if (!read_exactly(s, page, s->page_size, id * s->page_size) || page_id(page) != id ||
            (page_flags(page) != PAGE_LEAF && page_flags(page) != PAGE_BRANCH)) {
            continue;
        }
        struct bolt_element e = {.page = id};
        for (; element_read(slice_make(page, s->page_size), &e); e.position++) {
            on_element(arg, &e);
        }
    }
    mem_free(page);
}

bool bolt_salvage_is_branch(struct bolt_salvage *s, uint64_t page)
{
    uint8_t head[PAGE_HEADER_BYTES];
    return page < s->pages && read_exactly(s, head, sizeof(head), page * s->page_size) &&
           page_id(head) == page && page_flags(head) == PAGE_BRANCH;
}
