/* SPDX-License-Identifier: Apache-2.0
 *
 * Cursors: ordered iteration over one bucket.
 *
 * A cursor is the path from the root to an element, with one referenced page per level. A move
 * within a leaf changes only the last level. A move to another leaf works on a copy of the path, so
 * an error such as ERR_COLD leaves the position unchanged. If a write tx has modified the bucket
 * since the last move (`generation`), the cursor seeks its key again; key bytes stay valid until
 * the tx ends.
 *
 * Invariants:
 * - K1: Every page entered lies in the key range that its parent assigns. Keys are therefore
 *   monotonic, and iteration over a corrupt tree terminates.
 * - K2: Each level holds one reference, which is released exactly once.
 */
#include "bolt/tree.h"

struct cursor_path {
    unsigned depth;
    struct bolt_cursor_level levels[BOLT_DEPTH_MAX];
};

/* ---- paths ---- */

static void path_release(struct cursor_path *path)
{
    ensure(path->depth <= BOLT_DEPTH_MAX);
    for (unsigned i = 0; i < path->depth; i++) {
        frame_unref(path->levels[i].frame);
    }
    path->depth = 0;
}

static struct page_node level_page_node(const struct bolt_cursor_level *l)
{
    return (struct page_node){l->page, l->frame, l->node};
}

static struct bolt_cursor_level *path_last(struct cursor_path *path)
{
    ensure(path->depth > 0);
    return &path->levels[path->depth - 1];
}

static int check_range(const struct bolt_cursor *c, const struct page_node *p, struct slice lo,
                       struct slice limit)
{
    uint32_t count = page_node_count(p);
    /* A node's keys may lie outside its parent's separators until it is spilled. */
    if (p->node != NULL || p->frame == NULL || count == 0) {
        return 0;
    }
    if (lo.len > 0 && slice_compare(page_key(p->page, 0), lo) < 0) {
        return db_report_page(c->tx, p->frame->id, "first key is below the key in its parent");
    }
    if (limit.len > 0 && slice_compare(page_key(p->page, count - 1), limit) >= 0) {
        return db_report_page(c->tx, p->frame->id,
                              "last key is not below the next key in its parent");
    }
    return 0;
}

/* Pushes the child that the last level selects, with index 0. */
static int path_enter(const struct bolt_cursor *c, struct cursor_path *path)
{
    struct bolt_cursor_level *l = path_last(path);
    struct page_node at = level_page_node(l);
    ensure(l->index < page_node_count(&at));
    struct page_node child;
    if (path->depth >= BOLT_DEPTH_MAX) {
        return tree_report_depth(c->bucket);
    }
    int err = page_node_child(c->bucket, &at, l->index, c->read_flags, &child);
    if (err != 0) {
        return err;
    }
    struct slice limit =
        l->index + 1 < page_node_count(&at) ? page_node_key(&at, l->index + 1) : l->limit;
    err = check_range(c, &child, page_node_key(&at, l->index), limit);
    if (err != 0) {
        page_node_release(&child);
        return err;
    }
    path->levels[path->depth++] =
        (struct bolt_cursor_level){child.page, child.frame, child.node, 0, limit};
    return 0;
}

static int path_start(const struct bolt_cursor *c, struct cursor_path *path)
{
    struct page_node root;
    ensure(c->bucket != NULL);
    path->depth = 0;
    int err = page_node_root(c->bucket, c->read_flags, &root);
    if (err == 0) {
        path->levels[path->depth++] =
            (struct bolt_cursor_level){root.page, root.frame, root.node, 0, SLICE_NULL};
    }
    return err;
}

static bool path_at_leaf(struct cursor_path *path)
{
    struct page_node at = level_page_node(path_last(path));
    return page_node_is_leaf(&at);
}

static uint32_t path_count(struct cursor_path *path)
{
    struct page_node at = level_page_node(path_last(path));
    return page_node_count(&at);
}

/* Descends from the last level to the first or last element of the first or last leaf. */
static int path_descend(const struct bolt_cursor *c, struct cursor_path *path, bool is_last)
{
    int err = 0;
    for (;;) {
        uint32_t count = path_count(path);
        path_last(path)->index = is_last && count > 0 ? count - 1 : 0;
        if (path_at_leaf(path)) {
            return 0;
        }
        err = path_enter(c, path);
        if (err != 0) {
            return err;
        }
    }
}

static void path_pop(struct cursor_path *path)
{
    frame_unref(path_last(path)->frame);
    path->depth--;
}

/* Moves to the first element of the next non-empty leaf. Returns ERR_END if there is none. */
static int path_next_leaf(const struct bolt_cursor *c, struct cursor_path *path)
{
    ensure(path_at_leaf(path));
    do {
        path_pop(path);
        while (path->depth > 0 && path_last(path)->index + 1 >= path_count(path)) {
            path_pop(path);
        }
        if (path->depth == 0) {
            return ERR_END;
        }
        path_last(path)->index++;
        int err = path_enter(c, path);
        if (err == 0) {
            err = path_descend(c, path, false);
        }
        if (err != 0) {
            return err;
        }
    } while (path_count(path) == 0);
    return 0;
}

static int path_prev_leaf(const struct bolt_cursor *c, struct cursor_path *path)
{
    ensure(path_at_leaf(path));
    do {
        path_pop(path);
        while (path->depth > 0 && path_last(path)->index == 0) {
            path_pop(path);
        }
        if (path->depth == 0) {
            return ERR_END;
        }
        path_last(path)->index--;
        int err = path_enter(c, path);
        if (err == 0) {
            err = path_descend(c, path, true);
        }
        if (err != 0) {
            return err;
        }
    } while (path_count(path) == 0);
    return 0;
}

/* Descends towards `key`, and stops at a leaf or at the branch at `depth`. */
static int path_descend_to(const struct bolt_cursor *c, struct cursor_path *path, struct slice key,
                           unsigned depth)
{
    int err = path_start(c, path);
    while (err == 0 && !path_at_leaf(path)) {
        struct page_node at = level_page_node(path_last(path));
        path_last(path)->index = page_node_branch_search(&at, key);
        if (path->depth == depth) {
            break;
        }
        err = path_enter(c, path);
    }
    return err;
}

static int path_seek(const struct bolt_cursor *c, struct cursor_path *path, struct slice key)
{
    int err = path_descend_to(c, path, key, BOLT_DEPTH_MAX + 1);
    if (err != 0) {
        return err;
    }
    struct page_node at = level_page_node(path_last(path));
    bool is_exact;
    path_last(path)->index = page_node_leaf_search(&at, key, &is_exact);
    return path_last(path)->index < page_node_count(&at) ? 0 : path_next_leaf(c, path);
}

/* ---- cursor ---- */

void bolt_cursor_init(struct bolt_cursor *c, struct bolt_tx *tx, struct bolt_bucket *bucket,
                      unsigned read_flags)
{
    c->tx = tx;
    c->bucket = bucket != NULL ? bucket : &tx->root;
    ensure(c->bucket->tx == tx);
    c->read_flags = read_flags;
    c->depth = 0;
    c->generation = 0;
    c->key = SLICE_NULL;
}

void bolt_cursor_release(struct bolt_cursor *c)
{
    for (unsigned i = 0; i < c->depth; i++) {
        frame_unref(c->levels[i].frame);
    }
    c->depth = 0;
    c->key = SLICE_NULL;
}

static void fill_item(struct bolt_cursor *c, struct bolt_item *out)
{
    ensure(c->depth > 0);
    const struct bolt_cursor_level *l = &c->levels[c->depth - 1];
    struct page_node at = level_page_node(l);
    ensure(l->index < page_node_count(&at));
    c->key = page_node_key(&at, l->index);
    *out = (struct bolt_item){.key = c->key,
                              .is_bucket = page_node_flags(&at, l->index) == PAGE_ELEMENT_BUCKET};
    if (!out->is_bucket) {
        out->value = page_node_value(&at, l->index);
    }
}

static void cursor_set_path(struct bolt_cursor *c, const struct cursor_path *path)
{
    ensure(path->depth > 0);
    bolt_cursor_release(c);
    c->depth = path->depth;
    memcpy(c->levels, path->levels, path->depth * sizeof(path->levels[0]));
    c->generation = c->bucket->generation;
}

/* If `err` is 0, makes `path` the cursor's position. Otherwise releases it and leaves the cursor
 * unchanged. */
static int finish_move(struct bolt_cursor *c, struct cursor_path *path, int err,
                       struct bolt_item *out)
{
    if (err != 0) {
        path_release(path);
        return err;
    }
    cursor_set_path(c, path);
    fill_item(c, out);
    return 0;
}

int bolt_cursor_first(struct bolt_cursor *c, struct bolt_item *out)
{
    struct cursor_path path;
    int err = path_start(c, &path);
    if (err == 0) {
        err = path_descend(c, &path, false);
    }
    if (err == 0 && path_count(&path) == 0) {
        err = path_next_leaf(c, &path);
    }
    return finish_move(c, &path, err, out);
}

int bolt_cursor_last(struct bolt_cursor *c, struct bolt_item *out)
{
    struct cursor_path path;
    int err = path_start(c, &path);
    if (err == 0) {
        err = path_descend(c, &path, true);
    }
    if (err == 0 && path_count(&path) == 0) {
        err = path_prev_leaf(c, &path);
    }
    return finish_move(c, &path, err, out);
}

int bolt_cursor_seek(struct bolt_cursor *c, struct slice key, struct bolt_item *out)
{
    struct cursor_path path;
    int err = path_seek(c, &path, key);
    return finish_move(c, &path, err, out);
}

/* Copies the cursor's path with new references to its frames. */
static void path_copy(const struct bolt_cursor *c, struct cursor_path *path)
{
    ensure(c->depth <= BOLT_DEPTH_MAX);
    path->depth = c->depth;
    memcpy(path->levels, c->levels, c->depth * sizeof(path->levels[0]));
    for (unsigned i = 0; i < path->depth; i++) {
        (void)frame_ref(path->levels[i].frame);
    }
}

static bool is_stale(const struct bolt_cursor *c)
{
    return c->generation != c->bucket->generation;
}

int bolt_cursor_next(struct bolt_cursor *c, struct bolt_item *out)
{
    ensure(c->depth > 0);
    struct cursor_path path;
    int err;
    if (is_stale(c)) {
        struct slice key = c->key;
        err = path_seek(c, &path, key);
        if (err == 0) {
            struct page_node at = level_page_node(path_last(&path));
            /* If the key was deleted, the seek has already reached its successor. */
            if (!slice_equal(page_node_key(&at, path_last(&path)->index), key)) {
                return finish_move(c, &path, 0, out);
            }
            if (++path_last(&path)->index >= path_count(&path)) {
                err = path_next_leaf(c, &path);
            }
        }
        return finish_move(c, &path, err, out);
    }
    struct bolt_cursor_level *l = &c->levels[c->depth - 1];
    struct page_node at = level_page_node(l);
    if (l->index + 1 < page_node_count(&at)) {
        l->index++;
        fill_item(c, out);
        return 0;
    }
    path_copy(c, &path);
    return finish_move(c, &path, path_next_leaf(c, &path), out);
}

size_t bolt_cursor_leaves(struct bolt_cursor *c, struct slice key, struct bolt_leaf *out,
                          size_t max)
{
    uint64_t page_size = c->tx->db->page_size;
    struct bolt_item last;
    struct cursor_path path;
    ensure(!c->tx->is_writable);
    ensure(max > 0);
    /* Find the tree's depth at the last leaf, which is normally cached because new keys go
     * there. */
    if (bolt_cursor_last(c, &last) != 0 || slice_compare(key, last.key) > 0) {
        return 0;
    }
    if (c->depth == 1) {
        out[0] = (struct bolt_leaf){.bytes = page_size};
        return 1;
    }
    if (path_descend_to(c, &path, key, c->depth - 1) != 0 || path_at_leaf(&path)) {
        path_release(&path);
        return 0;
    }
    cursor_set_path(c, &path);
    const struct bolt_cursor_level *l = &c->levels[c->depth - 1];
    uint32_t count = page_count(l->page);
    size_t n = 0;
    for (uint32_t i = l->index; i < count && n < max; i++) {
        unsigned pages = page_branch_child(l->page, i).pages;
        out[n++] = (struct bolt_leaf){
            .end = i + 1 < count ? page_branch_key(l->page, i + 1) : l->limit,
            .bytes = (pages > 0 ? pages : 1) * page_size,
        };
    }
    return n;
}
