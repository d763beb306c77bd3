/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/keyleaf (private): a leaf of the index: up to 64 keys in one piece of memory.
 *
 * Problem     A leaf of pointers costs a cache miss for each key that is looked at, and each key an
 *             allocation.
 * Design      What all keys share stands once, then an entry a key (packed.h), in order and without
 *             gaps: a change moves what is behind it, a kilobyte at most. A key with a longer
 *             history is an entry that points to its record (keyhistory.h).
 *
 *               node: skip count heads | at[] | shared bytes | entry entry entry ...  | spare
 *
 * Invariants  L1 keys ascend; each begins with the shared bytes; heads are the 4 bytes behind them.
 *             L2 entry i ends where i + 1 begins, the last one at used.
 * Ownership   Owns its records. Whatever may grow or shrink a leaf gives back where it is then.
 * Thread      as the index.
 * See         test/unit/mvcc/keytree_test.c
 */
#ifndef MVCC_KEYLEAF_H
#define MVCC_KEYLEAF_H

#include "mvcc/packed.h"

enum { KEYTREE_FANOUT = 64, KEYNODE_HEAD_BYTES = 4 };

/* What leaves and inner nodes begin with. */
struct keynode {
    uint32_t prefix_len; /* bytes that all keys of the node share (inner: separators 1..count-1) */
    uint16_t count;
    bool is_leaf;
    uint32_t heads[KEYTREE_FANOUT];
};

struct keyleaf {
    struct keynode node;
    uint16_t used; /* of data */
    uint16_t cap;  /* besides what may be read behind the last entry */
    uint16_t offsets[KEYTREE_FANOUT];
    uint8_t data[];
};

/* What any search looks at: with the shared bytes, if they are as many as usual. */
enum { KEYLEAF_HEAD_BYTES = sizeof(struct keyleaf) + 64 };

/* ---- heads: the first bytes behind what is shared, as a number ---- */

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

/* The first of len heads that is >= head: no branch depends on the data. */
static inline unsigned keyheads_lower_bound(const uint32_t *heads, unsigned len, uint32_t head)
{
    const uint32_t *at = heads;
    ensure(len <= KEYTREE_FANOUT);
    while (len > 1) {
        unsigned half = len / 2;
        at += half & (0u - (at[half - 1] < head)); /* a choice would become a branch */
        len -= half;
    }
    return (unsigned)(at - heads) + (len == 1 && *at < head ? 1 : 0);
}

static inline uint32_t common_prefix_len(struct slice a, struct slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    size_t i = 0;
    while (i < n && a.data[i] == b.data[i]) {
        i++;
    }
    return (uint32_t)i;
}

/* ---- looking ---- */

/* Where the entry ends. */
static inline const uint8_t *keyleaf_entry_end(const struct keyleaf *l, unsigned i)
{
    return l->data + (i + 1u < l->node.count ? l->offsets[i + 1] : l->used);
}

/* Of an entry that is one. */
static inline struct keyhistory *keyleaf_history(const uint8_t *end)
{
    struct keyhistory *history;
    memcpy(&history, end - PACKED_FLAGS_BYTES - sizeof(history), sizeof(history));
    return history;
}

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

/* The position of the key and what stands there, or false. */
bool keyleaf_find(const struct keyleaf *l, struct slice key, unsigned *out_at, struct keyview *out);
/* The first position whose key is >= key. */
unsigned keyleaf_lower_bound(const struct keyleaf *l, struct slice key);
/* The first position >= i whose entry has one of these bits; the count: there is none. */
unsigned keyleaf_next_flagged(const struct keyleaf *l, unsigned i, unsigned bits);
/* Over the living keys of [0, end). */
struct keysum keyleaf_sum(const struct keyleaf *l, unsigned end);

/* ---- changes: the view says what the key at i is to be; its record is the leaf's then ---- */

struct keyleaf *keyleaf_create(void);
/* With its records. */
void keyleaf_destroy(struct keyleaf *l);
/* There is room for one more key. */
struct keyleaf *keyleaf_insert(struct keyleaf *l, unsigned i, struct keyview *v);
/* The same key; the record that it had is the caller's. */
struct keyleaf *keyleaf_replace(struct keyleaf *l, unsigned i, struct keyview *v);
/* So is the record of a key that leaves. */
void keyleaf_remove(struct keyleaf *l, unsigned i);
/* Moves [from, count) into a new leaf. */
struct keyleaf *keyleaf_split(struct keyleaf *l, unsigned from, struct keyleaf **out_right);
/* The keys of both, right behind left. */
struct keyleaf *keyleaf_merge(struct keyleaf *left, struct keyleaf *right);

/* The keys of [from, to), for a file. */
void keyleaf_save(const struct keyleaf *l, unsigned from, unsigned to, struct buf *out);
/* The first position >= i whose key has more than so many revisions; the count: there is none. */
unsigned keyleaf_next_long_history(const struct keyleaf *l, unsigned i, uint32_t revs);
/* A leaf of one key, as far as the head of its record (keyhistory_save_header). */
void keyleaf_save_long_header(const struct keyhistory *history, struct buf *out);
/* What keyleaf_save wrote; *in moves behind it.  NULL: it is damaged. */
struct keyleaf *keyleaf_load(struct slice *in);

/* Walks the invariants. */
void keyleaf_check(const struct keyleaf *l);

#endif
