/* SPDX-License-Identifier: Apache-2.0
 *
 * Bucket handles and the operations on buckets and keys.
 *
 * A tx creates one handle per (parent, name) and keeps it in tx.buckets, so all changes to a bucket
 * use the same nodes. A read tx may be shared by threads: it only appends to that list, under
 * tx.mutex, and never modifies a handle.
 *
 * Invariants:
 * - H1: There is one live handle per (parent, name).
 * - H2: The handles of a deleted bucket and of those nested in it are marked and must not be used
 *   (asserted).
 */
#include "base/array.h"
#include "bolt/pager.h"
#include "bolt/tree.h"
#include "bolt/walk.h"

void bolt_value_release(struct bolt_value *v)
{
    frame_unref(v->frame);
    *v = (struct bolt_value){0};
}

/* ---- handles ---- */

void tx_bucket_init(struct bolt_tx *tx, struct bolt_bucket *b)
{
    *b = (struct bolt_bucket){.tx = tx};
    list_node_init(&b->node);
}

static struct bolt_bucket *parent_of(struct bolt_tx *tx, struct bolt_bucket *parent)
{
    ensure(parent == NULL || parent->tx == tx);
    return parent != NULL ? parent : &tx->root;
}

/* The caller holds tx.mutex. */
static struct bolt_bucket *handle_find(struct bolt_tx *tx, const struct bolt_bucket *parent,
                                       struct slice name)
{
    LIST_FOREACH (&tx->buckets, n) {
        struct bolt_bucket *b = LIST_ENTRY(n, struct bolt_bucket, node);
        if (b->parent == parent && !b->is_deleted && slice_equal(b->name, name)) {
            return b;
        }
    }
    return NULL;
}

static bool is_record_bucket(const struct bolt_bucket *parent, struct slice name)
{
    const char *record_bucket = parent->tx->db->record_bucket;
    return record_bucket != NULL && parent->nesting == 0 && slice_equal_cstr(name, record_bucket);
}

/* Takes over the reference to `frame`. */
static struct bolt_bucket *handle_create(struct bolt_bucket *parent, struct slice name,
                                         struct slice value, struct bolt_frame *frame)
{
    ensure(parent->nesting < BOLT_NEST_MAX);
    struct bolt_bucket *b = mem_alloc(sizeof(*b) + name.len);
    uint8_t *copy = (uint8_t *)(b + 1);
    tx_bucket_init(parent->tx, b);
    memcpy(copy, name.data, name.len);
    b->name = slice_make(copy, name.len);
    b->parent = parent;
    b->nesting = parent->nesting + 1;
    b->is_record_bucket = is_record_bucket(parent, name);
    bucket_from_value(b, value, frame);
    return b;
}

static void handle_destroy(struct bolt_bucket *b)
{
    ensure(b->root_node == NULL);
    frame_unref(b->inline_frame);
    mem_free(b);
}

/* Adds `b` to the tx. If another thread added the same bucket first, frees `b` and returns that
 * handle. */
static struct bolt_bucket *handle_publish(struct bolt_tx *tx, struct bolt_bucket *b)
{
    ensure(b->tx == tx);
    ensure(!b->is_deleted);
    (void)pthread_mutex_lock(&tx->mutex);
    struct bolt_bucket *existing = handle_find(tx, b->parent, b->name);
    if (existing == NULL) {
        list_push_back(&tx->buckets, &b->node);
    }
    (void)pthread_mutex_unlock(&tx->mutex);
    if (existing != NULL) {
        handle_destroy(b);
        return existing;
    }
    return b;
}

int bolt_bucket_open(struct bolt_tx *tx, struct bolt_bucket *parent, unsigned read_flags,
                     struct slice name, struct bolt_bucket **out)
{
    parent = parent_of(tx, parent);
    (void)pthread_mutex_lock(&tx->mutex);
    struct bolt_bucket *b = handle_find(tx, parent, name);
    (void)pthread_mutex_unlock(&tx->mutex);
    if (b != NULL) {
        *out = b;
        return 0;
    }
    if (parent->nesting >= BOLT_NEST_MAX) {
        return ERR_LIMIT;
    }
    struct tree_entry found;
    int err = tree_find(parent, read_flags, name, &found);
    if (err != 0) {
        return err;
    }
    if (found.flags != PAGE_ELEMENT_BUCKET) {
        frame_unref(found.frame);
        return ERR_INVALID;
    }
    *out = handle_publish(tx, handle_create(parent, name, found.value, found.frame));
    return 0;
}

int bolt_bucket_create(struct bolt_tx *tx, struct bolt_bucket *parent, struct slice name,
                       struct bolt_bucket **out)
{
    ensure(tx->is_writable);
    parent = parent_of(tx, parent);
    if (name.len == 0) {
        return ERR_INVALID;
    }
    if (name.len > BOLT_KEY_BYTES_MAX) {
        return ERR_TOO_LARGE;
    }
    if (parent->nesting >= BOLT_NEST_MAX) {
        return ERR_LIMIT;
    }
    struct bolt_node *n;
    int err = bucket_leaf_node(parent, name, &n);
    if (err != 0) {
        return err;
    }
    bool is_exact;
    uint32_t i = node_leaf_search(n, name, &is_exact);
    if (is_exact) {
        return n->elements[i].flags == PAGE_ELEMENT_BUCKET ? ERR_EXISTS : ERR_INVALID;
    }
    size_t len = PAGE_BUCKET_HEADER_BYTES + PAGE_HEADER_BYTES;
    uint8_t *value = arena_zalloc(&tx->arena, len);
    page_header_put(value + PAGE_BUCKET_HEADER_BYTES, 0, PAGE_LEAF, 0, 0);
    struct bolt_bucket *b = handle_create(parent, name, slice_make(value, len), NULL);
    list_push_back(&tx->buckets, &b->node);
    err = bucket_header_put(parent, b->name, slice_make(value, len));
    if (err == 0) {
        if (b->is_record_bucket) {
            tx->meta.ext.records = (struct bolt_rolling_checksum){.is_known = true};
        }
        *out = b;
    }
    return err;
}

int bolt_bucket_create_if_missing(struct bolt_tx *tx, struct bolt_bucket *parent, struct slice name,
                                  struct bolt_bucket **out)
{
    int err = bolt_bucket_open(tx, parent, 0, name, out);
    return err == ERR_NOT_FOUND ? bolt_bucket_create(tx, parent, name, out) : err;
}

/* ---- deleting a bucket ---- */

/* A bucket's extents. All are collected before any is freed, so that a read error leaves the tx
 * unchanged. */
struct extents_to_free {
    struct bolt_tx *tx;
    struct page_extent *extents;
    size_t len;
    size_t cap;
};

static int collect_extent(void *arg, const struct bolt_frame *frame)
{
    struct extents_to_free *d = arg;
    ensure(d->tx->is_writable);
    /* Skip a nested bucket that this tx has already deleted. The tree on disk still contains it. */
    if (bitmap_get(&d->tx->db->freelist.pending_bits, frame->id)) {
        return 0;
    }
    ARRAY_RESERVE(d->extents, d->len, d->cap, 16);
    d->extents[d->len++] = (struct page_extent){.id = frame->id, .count = frame->page_count};
    return 0;
}

static int free_collected(struct extents_to_free *d)
{
    int err = 0;
    ensure(d->tx->is_writable);
    for (size_t i = 0; err == 0 && i < d->len; i++) {
        err = tx_free_extent(d->tx, d->extents[i].id, d->extents[i].count);
    }
    return err;
}

static bool is_inside(const struct bolt_bucket *b, const struct bolt_bucket *outer)
{
    for (; b != NULL; b = b->parent) {
        if (b == outer) {
            return true;
        }
    }
    return false;
}

int bolt_bucket_delete(struct bolt_tx *tx, struct bolt_bucket *parent, struct slice name)
{
    ensure(tx->is_writable);
    struct bolt_bucket *b;
    int err = bolt_bucket_open(tx, parent, 0, name, &b);
    if (err != 0) {
        return err;
    }
    struct bolt_node *n;
    err = bucket_leaf_node(b->parent, name, &n);
    /* The tree on disk is complete until the commit, whatever nodes exist, so free that tree. */
    struct extents_to_free to_free = {.tx = tx};
    if (err == 0 && b->root != 0) {
        const struct walk walk = {.tx = tx, .on_extent = collect_extent, .arg = &to_free};
        err = walk_tree(&walk, bucket_root(b));
    }
    if (err == 0) {
        err = free_collected(&to_free);
    }
    mem_free(to_free.extents);
    if (err != 0) {
        return err;
    }
    bool is_exact;
    uint32_t i = node_leaf_search(n, name, &is_exact);
    ensure(is_exact);
    node_remove(n, i);
    b->parent->generation++;
    if (b->is_record_bucket) {
        tx->meta.ext.records = (struct bolt_rolling_checksum){0};
    }
    LIST_FOREACH (&tx->buckets, node) {
        struct bolt_bucket *inner = LIST_ENTRY(node, struct bolt_bucket, node);
        if (is_inside(inner, b)) {
            inner->is_deleted = true;
        }
    }
    return 0;
}

/* ---- keys ---- */

int bolt_bucket_get(struct bolt_bucket *b, unsigned read_flags, struct slice key,
                    struct bolt_value *out)
{
    struct tree_entry found;
    ensure(b->tx != NULL);
    int err = tree_find(b, read_flags, key, &found);
    if (err != 0) {
        return err;
    }
    if (found.flags != 0) {
        frame_unref(found.frame);
        return ERR_NOT_FOUND;
    }
    *out = (struct bolt_value){found.value, found.frame};
    return 0;
}

static struct slice copy_to_arena(struct bolt_tx *tx, struct slice s)
{
    ensure(tx->is_writable);
    if (s.len == 0) {
        return SLICE_NULL;
    }
    uint8_t *copy = arena_alloc(&tx->arena, s.len);
    memcpy(copy, s.data, s.len);
    return slice_make(copy, s.len);
}

static void checksum_add(struct bolt_bucket *b, struct slice key, struct slice value)
{
    if (b->is_record_bucket && b->tx->meta.ext.records.is_known) {
        bolt_rolling_checksum_add(&b->tx->meta.ext.records, key, value);
    }
}

static void checksum_remove(struct bolt_bucket *b, const struct element *e)
{
    if (b->is_record_bucket && b->tx->meta.ext.records.is_known) {
        bolt_rolling_checksum_remove(&b->tx->meta.ext.records, e->key, e->value);
    }
}

static int put(struct bolt_bucket *b, struct slice key, struct slice value, bool is_ref)
{
    ensure(b->nesting > 0);
    ensure(b->tx->is_writable);
    if (key.len == 0) {
        return ERR_INVALID;
    }
    if (key.len > BOLT_KEY_BYTES_MAX || value.len > BOLT_VALUE_BYTES_MAX) {
        return ERR_TOO_LARGE;
    }
    struct bolt_node *n;
    int err = bucket_leaf_node(b, key, &n);
    if (err != 0) {
        return err;
    }
    bool is_exact;
    uint32_t i = node_leaf_search(n, key, &is_exact);
    if (is_exact && n->elements[i].flags != 0) {
        return ERR_INVALID;
    }
    if (!is_ref) {
        value = copy_to_arena(b->tx, value);
    }
    checksum_add(b, key, value);
    if (is_exact) {
        checksum_remove(b, &n->elements[i]);
        n->elements[i].value = value;
    } else {
        key = is_ref ? key : copy_to_arena(b->tx, key);
        node_insert(n, i, (struct element){.key = key, .value = value});
    }
    b->generation++;
    return 0;
}

int bolt_bucket_put(struct bolt_bucket *b, struct slice key, struct slice value)
{
    return put(b, key, value, false);
}

int bolt_bucket_put_ref(struct bolt_bucket *b, struct slice key, struct slice value)
{
    return put(b, key, value, true);
}

int bolt_bucket_delete_key(struct bolt_bucket *b, struct slice key)
{
    ensure(b->tx->is_writable);
    ensure(b->nesting > 0);
    /* Look the key up first. A missing key must not create nodes, because they would be written. */
    struct tree_entry found;
    int err = tree_find(b, 0, key, &found);
    if (err != 0) {
        return err == ERR_NOT_FOUND ? 0 : err;
    }
    frame_unref(found.frame);
    if (found.flags != 0) {
        return ERR_INVALID;
    }
    if (found.node == NULL) { /* once per leaf, because a compaction deletes in key order */
        bool is_exact = false;
        err = bucket_leaf_node(b, key, &found.node);
        found.index = err == 0 ? node_leaf_search(found.node, key, &is_exact) : 0;
        if (!is_exact) {
            return err;
        }
    }
    checksum_remove(b, &found.node->elements[found.index]);
    node_remove(found.node, found.index);
    b->generation++;
    tx_maybe_yield(b->tx, TX_WORK_ELEMENT);
    return 0;
}

void bolt_bucket_pack(struct bolt_bucket *b)
{
    ensure(b->tx->is_writable);
    b->is_packed = true;
}

uint64_t bolt_bucket_sequence(const struct bolt_bucket *b)
{
    ensure(!b->is_deleted);
    return b->sequence;
}

int bolt_bucket_sequence_set(struct bolt_bucket *b, uint64_t sequence)
{
    ensure(b->tx->is_writable);
    ensure(b->nesting > 0);
    /* Create a node, so that the commit rewrites the bucket header. */
    struct bolt_node *n;
    int err = bucket_leaf_node(b, SLICE_NULL, &n);
    if (err == 0) {
        b->sequence = sequence;
    }
    return err;
}
