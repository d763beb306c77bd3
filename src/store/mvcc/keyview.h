/* SPDX-License-Identifier: Apache-2.0
 *
 * Uniform view of a key and its revisions, whichever way the index stores them.
 *
 * Most keys are live and have one or two revisions. A keyhistory would quadruple their size, so
 * they are packed into the leaf (packed.h). A view either points to a keyhistory or holds the few
 * revisions of a packed key inline. To change a key, modify its view and store it with
 * keytree_replace.
 *
 * Invariant W1: a view without a history has no tombstone, and version >= count > 0. The version of
 * an older revision follows from its position.
 * Ownership: the key bytes are borrowed from the index until its next change.
 * Thread: the index's. Tests: test/unit/mvcc/keyindex_test.c.
 */
#ifndef MVCC_KEYVIEW_H
#define MVCC_KEYVIEW_H

#include "base/buf.h"
#include "mvcc/keyhistory.h"

enum {
    KEYVIEW_REVS_MAX = 4,    /* a key with more revisions needs a keyhistory */
    KEYVIEW_REVS_REPACK = 2, /* compaction packs a key again when it has at most this many */
};

struct keyview {
    struct slice prefix;        /* the part of the key that is common to its leaf */
    struct slice suffix;        /* the rest of the key */
    struct keyhistory *history; /* NULL if the revisions are in `revs` */
    int64_t lease;              /* this and the next three fields are as in struct keyhistory */
    int64_t create_rev;
    int64_t version;
    uint32_t count;
    struct keyrev revs[KEYVIEW_REVS_MAX + 1]; /* one extra slot for a put in progress */
};

/* Totals of live keys. */
struct keysum {
    uint64_t count;
    uint64_t bytes;        /* encoded size in the `kvs` field of a RangeResponse */
    uint64_t key_bytes;    /* length of the keys alone */
    uint64_t stored_bytes; /* the records of all revisions, also those of deleted keys */
};

/* Returns the `count` revisions, oldest first. */
static inline const struct keyrev *keyview_revs(const struct keyview *v)
{
    return v->history != NULL ? keyhistory_revs(v->history) : v->revs;
}

/* Returns the newest revision. */
static inline const struct keyrev *keyview_last(const struct keyview *v)
{
    return keyview_revs(v) + v->count - 1;
}

/* Returns true unless the newest revision is a tombstone. */
static inline bool keyview_is_live(const struct keyview *v)
{
    return v->version > 0;
}

/* Returns the size of a record of `len` bytes in the `kvs` field, with its tag and length. */
static inline uint64_t kvs_field_bytes(uint32_t len)
{
    return 1 + varint_len(len) + (uint64_t)len;
}

/* Returns the totals for one live key with one record that is `len` bytes long. */
static inline struct keysum keysum_of(size_t key_len, uint32_t len)
{
    return (struct keysum){1, kvs_field_bytes(len), key_len, len};
}

/* Returns the totals of two disjoint sets of keys. */
static inline struct keysum keysum_add(struct keysum a, struct keysum b)
{
    return (struct keysum){a.count + b.count, a.bytes + b.bytes, a.key_bytes + b.key_bytes,
                           a.stored_bytes + b.stored_bytes};
}

/* Returns a - b, modulo 2^64. */
static inline struct keysum keysum_sub(struct keysum a, struct keysum b)
{
    return (struct keysum){a.count - b.count, a.bytes - b.bytes, a.key_bytes - b.key_bytes,
                           a.stored_bytes - b.stored_bytes};
}

/* Returns the key's contribution to the totals; only stored_bytes if it is deleted. */
struct keysum keyview_sum(const struct keyview *v);

/* ---- key ---- */

/* Returns the key as one slice. Overwrites `buf` if prefix and suffix must be joined. */
struct slice keyview_key(const struct keyview *v, struct buf *buf);
/* Replaces the contents of `buf` with the key. */
void keyview_copy_key(const struct keyview *v, struct buf *buf);
/* Compares the view's key with `key`, like memcmp. */
int keyview_compare(const struct keyview *v, struct slice key);

/* ---- revisions ---- */

/* Initializes a view of `history`. */
void keyview_from_history(struct keyview *out, struct keyhistory *history);
/* Slow path of keyview_state_at: the key has a history, or `at` precedes its newest revision. */
bool keyview_state_at_slow(const struct keyview *v, int64_t at, struct keystate *out);

/* Returns the key's state at revision `at`, or false if it did not exist then. */
static inline bool keyview_state_at(const struct keyview *v, int64_t at, struct keystate *out)
{
    if (v->history != NULL || v->revs[v->count - 1].main > at) {
        return keyview_state_at_slow(v, at, out);
    }
    const struct keyrev *last = &v->revs[v->count - 1];
    *out = (struct keystate){last->main, keyrev_sub(last), v->create_rev, v->version, last->len};
    return true;
}

/* See keyhistory_drop_count. */
uint32_t keyview_drop_count(const struct keyview *v, int64_t c);
/* See keyhistory_keep_rev. */
bool keyview_keep_rev(const struct keyview *v, int64_t at, struct keyrev *out, bool *out_any);

/* ---- changes (a newly created history belongs to the leaf that stores the view) ---- */

/* Initializes a view of a new key with one revision. Borrows `key`. */
void keyview_init(struct keyview *v, struct slice key, const struct keystate *first, int64_t lease);
/* Appends a put. */
void keyview_put(struct keyview *v, int64_t main, int64_t sub, uint32_t len, int64_t lease);
/* Appends a tombstone. The key must be live. */
void keyview_tombstone(struct keyview *v, int64_t main, int64_t sub, uint32_t len);
/* Drops the oldest n < count revisions. *out_old receives the history if the key no longer needs
 * one, otherwise NULL. Destroy it after the index has stored the view. */
void keyview_drop(struct keyview *v, uint32_t n, struct keyhistory **out_old);
/* Creates a keyhistory for the view unless it has one. */
void keyview_to_history(struct keyview *v);

#endif
