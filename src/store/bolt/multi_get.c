/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/multi_get: several keys at once, as far as their pages are in the cache.
 *
 * Problem     A list reads a thousand records that lie anywhere in the file. Looked up one after the
 *             other, each waits for memory half a dozen times: for every page and key on its way.
 * Design      All go down together, a level at a time, and what the next look needs comes from memory
 *             while the others are looked at. As long as we are in the cache no frame leaves it, so only
 *             leaves are pinned.
 */
#include "bolt/internal.h"

enum {
    LINE_BYTES = 64,
    PREFETCH_KEYS_AHEAD = 3,      /* keys: a neighbour is often next, and a value lies between */
    HEAD_BYTES = 4 * LINE_BYTES,  /* of a page: where its keys are */
    VALUE_BYTES = 2 * LINE_BYTES, /* of a value; more at once would only queue */
};

/* Not looked at yet, but on its way. */
static struct bolt_frame *prefetch_frame(const struct bolt_tx *tx, uint64_t id)
{
    struct bolt_frame *f = cache_lookup_locked(&tx->db->cache, id);
    if (f != NULL) {
        __builtin_prefetch(f, 1);
        bytes_prefetch(f->data, HEAD_BYTES);
    }
    return f;
}

/* A longer run than this state has is met by a damaged tree only (pager_pin). */
static bool is_usable(const struct bolt_tx *tx, const struct bolt_frame *f)
{
    return f != NULL && f->id < tx->meta.hwm && f->page_count <= tx->meta.hwm - f->id;
}

/* One level further; false: all have ended, at a leaf or where a page is not here (NULL). */
static bool step_down(const struct bolt_tx *tx, const struct slice *keys, size_t count,
                      struct bolt_frame **at)
{
    /* The way of the key before: a neighbour goes it, too. */
    const struct bolt_frame *from = NULL;
    struct bolt_frame *to = NULL;
    uint32_t child = 0;
    for (size_t i = 0; i < count; i++) {
        if (at[i] != NULL && at[i] == from && page_branch_covers(from->data, child, keys[i])) {
            at[i] = to;
        } else if (!is_usable(tx, at[i])) {
            at[i] = NULL;
        } else if (!page_is_leaf(at[i]->data)) {
            from = at[i];
            child = page_branch_search(from->data, keys[i]);
            at[i] = to = prefetch_frame(tx, page_branch_child(from->data, child).id);
        }
    }
    return from != NULL;
}

/* Of those in its leaf: it has the pin for all of them, since a locked instruction waits for memory. */
static bool is_last_in_leaf(struct bolt_frame *const *at, size_t count, size_t i)
{
    return i + 1 == count || at[i + 1] != at[i];
}

static void pin_leaves(const struct bolt_bucket *b, const struct slice *keys, size_t count,
                       struct bolt_frame **at)
{
    struct cache *cache = &b->tx->db->cache;
    struct bolt_frame *root = prefetch_frame(b->tx, b->root);
    for (size_t i = 0; i < count; i++) {
        at[i] = root;
    }
    for (unsigned depth = 1; step_down(b->tx, keys, count, at); depth++) {
        if (depth == BOLT_DEPTH_MAX) { /* whoever asks again is told */
            memset(at, 0, count * sizeof(*at));
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (at[i] != NULL && is_last_in_leaf(at, count, i)) {
            page_leaf_prefetch_ends(cache_pin_locked(cache, at[i])->data);
        }
    }
}

/* Where it is in its leaf; false: not there.  *k: where the key before it was, if it is the same leaf. */
static bool find_in_leaf(const uint8_t *leaf, struct slice key, bool is_same_leaf, uint32_t *k)
{
    bool is_exact =
        is_same_leaf && *k + 1 < page_count(leaf) && slice_equal(page_leaf_key(leaf, *k + 1), key);
    *k = is_exact ? *k + 1 : page_leaf_search(leaf, key, &is_exact);
    if (*k + PREFETCH_KEYS_AHEAD < page_count(leaf)) {
        __builtin_prefetch(page_leaf_key(leaf, *k + PREFETCH_KEYS_AHEAD).data);
    }
    return is_exact && page_leaf_flags(leaf, *k) == 0;
}

void bolt_bucket_multi_get(const struct bolt_bucket *b, const struct slice *keys, size_t count,
                           struct bolt_value *out)
{
    struct bolt_frame *at[BOLT_MULTI_GET_MAX] = {0};
    struct cache *cache = &b->tx->db->cache;
    ensure(!b->tx->is_writable);
    ensure(count <= BOLT_MULTI_GET_MAX);
    if (b->root != 0 && cache_try_lock(cache)) {
        pin_leaves(b, keys, count, at);
        cache_unlock(cache);
    }
    for (size_t i = 0; i < count && count > 1; i++) {
        if (at[i] != NULL && (i == 0 || at[i] != at[i - 1])) {
            page_leaf_prefetch(at[i]->data, keys[i]);
        }
    }
    uint32_t k = 0;
    for (size_t i = 0; i < count; i++) {
        bool is_same_leaf = i > 0 && at[i] == at[i - 1];
        out[i] = (struct bolt_value){.frame = is_last_in_leaf(at, count, i) ? at[i] : NULL};
        if (at[i] != NULL && find_in_leaf(at[i]->data, keys[i], is_same_leaf, &k)) {
            struct slice v = out[i].value = page_leaf_value(at[i]->data, k);
            bytes_prefetch(v.data, v.len < VALUE_BYTES ? v.len : (size_t)VALUE_BYTES);
        }
    }
}
