/* SPDX-License-Identifier: Apache-2.0
 *
 * Prefetches the index entries of several keys into the CPU cache.
 *
 * A lookup misses the cache at each stage: leaf, entry, history, key bytes and newest revision.
 * Here all keys advance one stage at a time, so their misses overlap. The search is approximate
 * (keytree_prefetch_leaves), and no result depends on it.
 */
#include "base/thread_role.h"
#include "mvcc/internal.h"

/* of a history from its newest revision, where the next one is appended */
enum { REV_BYTES = 128 };
/* after an entry that will grow; the hardware prefetcher handles the rest */
enum { MOVED_BYTES = 256 };

/* Returns the end of the key's likely entry, or NULL. */
static const uint8_t *entry_end(const struct keynode *n, struct slice key)
{
    const struct keyleaf *l = (const struct keyleaf *)(const void *)n;
    unsigned i = keyheads_lower_bound(n->heads, n->count, keyhead_of(key, n->prefix_len));
    return i < n->count ? keyleaf_entry_end(l, i) : NULL;
}

void keyindex_prefetch(const struct keyindex *x, const struct slice *keys, size_t count)
{
    const struct keynode *leaves[MVCC_PREFETCH_KEYS_MAX];
    const uint8_t *ends[MVCC_PREFETCH_KEYS_MAX];
    const struct keyhistory *histories[MVCC_PREFETCH_KEYS_MAX];
    ensure(count <= MVCC_PREFETCH_KEYS_MAX);
    keytree_prefetch_leaves(&x->tree, keys, count, leaves);
    for (size_t i = 0; i < count; i++) {
        ends[i] = entry_end(leaves[i], keys[i]);
        if (ends[i] != NULL) {
            bytes_prefetch(ends[i] - PACKED_FLAGS_BYTES, 1);
        }
    }
    for (size_t i = 0; i < count; i++) {
        histories[i] = NULL;
        if (ends[i] != NULL && packed_is_pointer(ends[i])) {
            histories[i] = keyleaf_history(ends[i]);
            bytes_prefetch(histories[i], 1);
        } else if (ends[i] != NULL) {
            bytes_prefetch(ends[i], MOVED_BYTES);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (histories[i] != NULL) {
            bytes_prefetch(keyhistory_revs(histories[i]) + histories[i]->count - 1, REV_BYTES);
            bytes_prefetch(keyhistory_key(histories[i]).data, 1);
        }
    }
}

void mvcc_prefetch_index(const struct mvcc_store *s, const struct slice *keys, size_t count)
{
    assert_thread(THREAD_MAIN);
    keyindex_prefetch(&s->index, keys, count);
}
