/* SPDX-License-Identifier: Apache-2.0
 *
 * A leaf of the key index: up to 64 keys in one allocation.
 *
 * A leaf of pointers would cost one allocation and one cache miss per key. This leaf stores the
 * common prefix once, followed by the entries (packed.h) in key order without gaps. A change shifts
 * the later entries, typically up to 1 KiB. An entry that cannot be packed points to a keyhistory.
 *
 *   prefix_len count heads[] | offsets[] | prefix | entry entry ... | free space
 *
 * A key's *head* is the 4 bytes after the common prefix, as a big-endian integer.
 *
 * Invariants:
 * - L1: keys ascend, each starts with the prefix, and heads[] matches them.
 * - L2: entry i ends where entry i + 1 starts; the last one ends at `used`.
 *
 * Ownership: a leaf owns its histories. Functions that may reallocate a leaf return its new
 * address.
 * Thread: the index's. Tests: test/unit/mvcc/keytree_test.c.
 */
#ifndef MVCC_KEYLEAF_H
#define MVCC_KEYLEAF_H

#include "mvcc/packed.h"

enum { KEYTREE_FANOUT = 64, KEYNODE_HEAD_BYTES = 4 };

/* Common header of leaves and inner nodes. */
struct keynode {
    uint32_t prefix_len; /* length of the common prefix (inner nodes: of separators 1..count-1) */
    uint16_t count;
    bool is_leaf;
    uint32_t heads[KEYTREE_FANOUT];
};

struct keyleaf {
    struct keynode node;
    uint16_t used; /* bytes of `data` in use */
    uint16_t cap;  /* bytes allocated for `data`, excluding PACKED_PADDING */
    uint16_t offsets[KEYTREE_FANOUT];
    uint8_t data[];
};

/* Bytes that a search reads first: the struct and a prefix of typical length. */
enum { KEYLEAF_HEAD_BYTES = sizeof(struct keyleaf) + 64 };

/* ---- heads ---- */

/* Returns the 4 bytes of `key` after the prefix as an integer, padded with zeros. */
static inline uint32_t keyhead_of(struct slice key, size_t prefix_len)
{
    if (key.len >= prefix_len + KEYNODE_HEAD_BYTES) {
        return load_be32(key.data + prefix_len);
    }
    if (key.len <= prefix_len) {
        return 0;
    }
    uint8_t b[KEYNODE_HEAD_BYTES] = {0};
    memcpy(b, key.data + prefix_len, key.len - prefix_len);
    return load_be32(b);
}

/* Returns the index of the first head >= `head`, by branchless binary search. */
static inline unsigned keyheads_lower_bound(const uint32_t *heads, unsigned len, uint32_t head)
{
    const uint32_t *at = heads;
    ensure(len <= KEYTREE_FANOUT);
    while (len > 1) {
        unsigned half = len / 2;
        /* a conditional would compile to a branch */
        at += half & (0u - (at[half - 1] < head));
        len -= half;
    }
    return (unsigned)(at - heads) + (len == 1 && *at < head ? 1 : 0);
}

/* Returns the length of the longest common prefix. */
static inline uint32_t common_prefix_len(struct slice a, struct slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    size_t i = 0;
    while (i < n && a.data[i] == b.data[i]) {
        i++;
    }
    return (uint32_t)i;
}

/* ---- lookup ---- */

/* Returns a pointer just past entry i. */
static inline const uint8_t *keyleaf_entry_end(const struct keyleaf *l, unsigned i)
{
    return l->data + (i + 1u < l->node.count ? l->offsets[i + 1] : l->used);
}

/* Returns the keyhistory that the entry ending at `end` points to. */
static inline struct keyhistory *keyleaf_history(const uint8_t *end)
{
    struct keyhistory *history;
    memcpy(&history, end - PACKED_FLAGS_BYTES - sizeof(history), sizeof(history));
    return history;
}

/* Decodes entry i. */
static inline void keyleaf_view(const struct keyleaf *l, unsigned i, struct keyview *out)
{
    const uint8_t *suffix = l->data + l->offsets[i];
    const uint8_t *end = keyleaf_entry_end(l, i);
    ensure(i < l->node.count);
    if (packed_is_pointer(end)) {
        keyview_from_history(out, keyleaf_history(end));
        return;
    }
    const uint8_t *fields = packed_decode(end, out);
    out->prefix = slice_make(l->data, l->node.prefix_len);
    out->suffix = slice_make(suffix, (size_t)(fields - suffix));
}

/* Returns true with the key's position and view if the leaf contains it. */
bool keyleaf_find(const struct keyleaf *l, struct slice key, unsigned *out_at, struct keyview *out);
/* Returns the first position whose key is >= `key`. */
unsigned keyleaf_lower_bound(const struct keyleaf *l, struct slice key);
/* Returns the first position >= i whose entry has any of the flags in `bits`, or the count. */
unsigned keyleaf_next_flagged(const struct keyleaf *l, unsigned i, unsigned bits);
/* Returns the totals of the live keys at positions [0, end). */
struct keysum keyleaf_sum(const struct keyleaf *l, unsigned end);

/* ---- changes (the leaf takes ownership of the view's history) ---- */

/* Allocates an empty leaf. */
struct keyleaf *keyleaf_create(void);
/* Frees the leaf and its histories. */
void keyleaf_destroy(struct keyleaf *l);
/* Inserts a key at position i. The leaf must not be full. */
struct keyleaf *keyleaf_insert(struct keyleaf *l, unsigned i, struct keyview *v);
/* Replaces entry i with a new view of the same key. The caller owns the previous history. */
struct keyleaf *keyleaf_replace(struct keyleaf *l, unsigned i, struct keyview *v);
/* Removes entry i. The caller owns its history. */
void keyleaf_remove(struct keyleaf *l, unsigned i);
/* Moves entries [from, count) into a new leaf, *out_right. Returns the left leaf. */
struct keyleaf *keyleaf_split(struct keyleaf *l, unsigned from, struct keyleaf **out_right);
/* Concatenates two adjacent leaves into a new one and frees both. */
struct keyleaf *keyleaf_merge(struct keyleaf *left, struct keyleaf *right);

/* Appends entries [from, to) in the index file format. */
void keyleaf_save(const struct keyleaf *l, unsigned from, unsigned to, struct buf *out);
/* Returns the first position >= i whose key has more than `revs` revisions, or the count. */
unsigned keyleaf_next_long_history(const struct keyleaf *l, unsigned i, uint32_t revs);
/* Appends the start of a one-key leaf, up to and including keyhistory_save_header. */
void keyleaf_save_long_header(const struct keyhistory *history, struct buf *out);
/* Parses what keyleaf_save wrote and advances *in. Returns NULL if it is corrupt. */
struct keyleaf *keyleaf_load(struct slice *in);

/* Asserts L1 and L2. */
void keyleaf_check(const struct keyleaf *l);

#endif
