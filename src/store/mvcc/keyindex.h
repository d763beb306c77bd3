/* SPDX-License-Identifier: Apache-2.0
 *
 * The key index: maps each key to its revisions. Corresponds to etcd's treeIndex.
 *
 * This is the interface that the store uses; keytree.h provides ordering and totals. The index
 * holds the lease of the newest revision only. The store's own changes are checked by assertions,
 * while records from a file that break the same rules return KEYINDEX_INVALID.
 *
 * Invariants: see keyhistory.h and keytree.h.
 * Ownership: keys are copied in. A returned key slice is valid until the index changes. A position
 * is valid until a key is inserted or removed.
 * Thread: one at a time; main once the store owns the index. See storage-formats 6.2-6.5;
 * test/unit/mvcc/keyindex_test.c.
 */
#ifndef MVCC_KEYINDEX_H
#define MVCC_KEYINDEX_H

#include "mvcc/keytree.h"

struct keyindex {
    struct keytree tree;
};

/* Initializes an empty index. */
void keyindex_init(struct keyindex *x);
/* Frees all keys. */
void keyindex_deinit(struct keyindex *x);

#define KEYINDEX_NEWEST INT64_MAX

/* The keys that a request selects (client-api 2.0.7). */
struct keyrange {
    struct slice key;
    struct slice end;
    bool is_single;
    bool is_open_end;
};

/* Interprets range_end: empty selects one key, "\0" selects all keys >= key. Borrows both. */
struct keyrange keyrange_make(struct slice key, struct slice range_end);

/* Returns the key's state at revision `at`, or false if it did not exist then. */
bool keyindex_get(const struct keyindex *x, struct slice key, int64_t at, struct keystate *out);

struct keyindex_pos {
    struct keytree_path path;
    bool is_found;       /* the position holds a key, live or deleted */
    struct keyview view; /* set if is_found; valid until any key changes */
};

/* Finds the key's position, or the position where it would be inserted. */
void keyindex_find(const struct keyindex *x, struct slice key, struct keyindex_pos *out);
/* Moves to the first key >= `key`, including deleted keys. Returns false if there is none. */
bool keyindex_seek(const struct keyindex *x, struct slice key, struct keyindex_pos *out);
/* Moves to the next key, including deleted keys. Returns false at the end. */
bool keyindex_next(const struct keyindex *x, struct keyindex_pos *pos);
enum keyindex_kind {
    KEYINDEX_HISTORY, /* keys that compaction may affect: several revisions, or deleted */
    KEYINDEX_LEASED,  /* keys that may have a lease (a superset) */
};
/* Advances `pos` to the first key of `kind` at or after it, without decoding the keys in between.
 * Also stops at the end of the index or after `leaves_max` leaves. Returns the number of leaves
 * passed. */
unsigned keyindex_skip(const struct keyindex *x, struct keyindex_pos *pos, enum keyindex_kind kind,
                       unsigned leaves_max);
/* Gives the key at `pos` a keyhistory, so that view.suffix is the whole key. */
void keyindex_to_history(struct keyindex *x, struct keyindex_pos *pos);
/* Adds a put at (main, sub) with a record of `len` bytes. `pos` comes from keyindex_find. */
void keyindex_put(struct keyindex *x, struct keyindex_pos *pos, struct slice key, int64_t main,
                  int64_t sub, uint32_t len, int64_t lease);
/* Adds a tombstone to a live key. `pos` stays valid for keyindex_next. */
void keyindex_tombstone(struct keyindex *x, struct keyindex_pos *pos, int64_t main, int64_t sub,
                        uint32_t len);
/* Returns true if the index has this revision of the key or a later one. */
bool keyindex_has_rev(const struct keyindex *x, struct slice key, int64_t main, int64_t sub);

/* Result of restoring a record. Records must arrive in revision order (storage-formats 6.3). */
enum keyindex_restored { KEYINDEX_RESTORED, KEYINDEX_IGNORED, KEYINDEX_INVALID };
/* Restores a put record. */
enum keyindex_restored keyindex_restore_put(struct keyindex *x, struct slice key,
                                            const struct keystate *state, int64_t lease);
/* Restores a tombstone record. A tombstone directly after another is ignored. */
enum keyindex_restored keyindex_restore_tombstone(struct keyindex *x, struct slice key,
                                                  int64_t main, int64_t sub, uint32_t len);

struct keyindex_iter {
    const struct keyindex *x;
    struct keytree_path path; /* the next key to visit */
    bool has_next;
    struct slice end; /* borrowed */
    bool is_open_end;
    bool is_leaf_inside; /* the whole current leaf is below `end` */
    int64_t at;
};

/* Starts an ordered scan of the keys in [from, end) that exist at revision `at`. */
void keyindex_iter_init(struct keyindex_iter *it, const struct keyindex *x, struct slice from,
                        struct slice end, bool is_open_end, int64_t at);
/* Returns the next key that exists at the iterator's revision, or false at the end. */
bool keyindex_iter_next(struct keyindex_iter *it, struct keyview *key, struct keystate *out);
/* Returns the next key of the interval, whether or not it exists at that revision. */
bool keyindex_iter_next_entry(struct keyindex_iter *it, struct keyview *key);
/* Copies the next key to visit into `key`, for resuming later. That key may lie beyond `end`.
 * Returns false if there is none. */
bool keyindex_iter_save(const struct keyindex_iter *it, struct buf *key);

/* Returns the count and size of the live keys in an interval, in O(log n). Returns zeros for a
 * single key; see mvcc_write_range_sum. */
struct keysum keyindex_sum(const struct keyindex *x, const struct keyrange *r);
/* Returns the number of index entries that a scan of the interval visits: live keys and deleted
 * keys that are not compacted yet. Costs one step per leaf, and stops once the count exceeds `max`.
 * `r` must not be a single key. */
uint64_t keyindex_span(const struct keyindex *x, const struct keyrange *r, uint64_t max);

/* Drops the oldest `n` revisions of the key at `pos`. If none is left, removes the key, which
 * invalidates `pos` and all iterators, and returns false. */
bool keyindex_drop(struct keyindex *x, struct keyindex_pos *pos, uint32_t n);

/* Asserts all invariants. */
void keyindex_check(const struct keyindex *x);
/* Compacts every key to revision `c`. Used when the records are already removed. */
void keyindex_compact(struct keyindex *x, int64_t c);
/* Returns true if both indexes would be equal after compaction to `c` (c < 0: without
 * compaction). */
bool keyindex_equal(const struct keyindex *a, const struct keyindex *b, int64_t c);

#endif
