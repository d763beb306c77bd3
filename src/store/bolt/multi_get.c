/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up several keys at once in the page cache, with software prefetching.
 *
 * A large range request reads a thousand records from all over the file. Separate lookups would
 * each stall on about six CPU cache misses. Here all keys descend together, one level at a time,
 * and the next page of each is prefetched while the others are processed. The cache is locked
 * during the descent, so only the leaves need references.
 */
#include "bolt/internal.h"

enum {
    LINE_BYTES = 64,
    PREFETCH_KEYS_AHEAD = 3, /* nearby keys are often requested next, and values lie between them */
    HEAD_BYTES = 4 * LINE_BYTES, /* the start of a page, where its element headers are */
    /* the start of a value; further prefetches would only queue up */
    VALUE_BYTES = 2 * LINE_BYTES,
};

/* Looks up a frame and prefetches it without reading it. */
static struct bolt_frame *prefetch_frame(const struct bolt_tx *tx, uint64_t id)
{
    struct bolt_frame *f = cache_lookup_locked(&tx->db->cache, id);
    if (f != NULL) {
        __builtin_prefetch(f, 1);
        bytes_prefetch(f->data, HEAD_BYTES);
    }
    return f;
}

/* Only a corrupt tree refers to an extent beyond this state's high-water mark (see pager_get). */
static bool is_usable(const struct bolt_tx *tx, const struct bolt_frame *f)
{
    return f != NULL && f->id < tx->meta.hwm && f->page_count <= tx->meta.hwm - f->id;
}

/* Advances all keys by one level. Returns false once each has reached a leaf or an uncached page
 * (NULL). */
static bool step_down(const struct bolt_tx *tx, const struct slice *keys, size_t count,
                      struct bolt_frame **at)
{
    /* The previous key's step, which a nearby key usually shares. */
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

/* The last of consecutive keys in a leaf holds the reference for all of them, because each atomic
 * increment stalls on memory. */
static bool is_last_in_leaf(struct bolt_frame *const *at, size_t count, size_t i)
{
    return i + 1 == count || at[i + 1] != at[i];
}

static void ref_leaves(const struct bolt_bucket *b, const struct slice *keys, size_t count,
                       struct bolt_frame **at)
{
    struct cache *cache = &b->tx->db->cache;
    struct bolt_frame *root = prefetch_frame(b->tx, b->root);
    for (size_t i = 0; i < count; i++) {
        at[i] = root;
    }
    for (unsigned depth = 1; step_down(b->tx, keys, count, at); depth++) {
        if (depth == BOLT_DEPTH_MAX) { /* a retry with bolt_bucket_get reports the error */
            memset(at, 0, count * sizeof(*at));
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (at[i] != NULL && is_last_in_leaf(at, count, i)) {
            page_leaf_prefetch_ends(cache_ref_locked(cache, at[i])->data);
        }
    }
}

/* Finds `key` and stores its index in *k, or returns false. If `is_same_leaf`, *k is the previous
 * key's index on entry. */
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
        ref_leaves(b, keys, count, at);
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
