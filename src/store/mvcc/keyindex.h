/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/keyindex: which revisions of which keys exist: lookups, ranges, changes, compaction.
 *
 * Problem     etcd's treeIndex is a B-tree of keys with lists of generations; the rules which of
 *             them live, at which revision, are easy to get almost right.
 * Design      keytree (order, sums) of keys and their histories; this file is what the store
 *             calls. Lease is known for the newest revision only: nobody needs it for older ones.
 *             Records of a file pass the same rules as errors (KEYINDEX_INVALID) that changes of
 *             our own pass as assertions.
 * Invariants  see keyhistory.h and keytree.h.
 * Ownership   Keys are copied in; slices handed out are valid until the next change of that key. A
 *             position is valid until the next insertion or removal of a key.
 * Thread      main loop.
 * See         storage-formats 6.2-6.5; test/unit/mvcc/keyindex_test.c.
 */
#ifndef MVCC_KEYINDEX_H
#define MVCC_KEYINDEX_H

#include "mvcc/keytree.h"

struct keyindex {
    struct keytree tree;
};

void keyindex_init(struct keyindex *x);
void keyindex_deinit(struct keyindex *x);

#define KEYINDEX_NEWEST INT64_MAX

/* Which keys a request means (client-api 2.0.7). */
struct keyrange {
    struct slice key;
    struct slice end;
    bool is_single;
    bool is_open_end;
};

struct keyrange keyrange_make(struct slice key, struct slice range_end);

/* False: not there at revision at. */
bool keyindex_get(const struct keyindex *x, struct slice key, int64_t at, struct keystate *out);

struct keyindex_pos {
    struct keytree_path path;
    bool is_found;       /* the index has the key */
    struct keyview view; /* then: what it has, until the next change of any key */
};

/* For a change. */
void keyindex_find(const struct keyindex *x, struct slice key, struct keyindex_pos *out);
/* All keys, dead ones too, from the first one >= key on; false: none is left. */
bool keyindex_seek(const struct keyindex *x, struct slice key, struct keyindex_pos *out);
bool keyindex_next(const struct keyindex *x, struct keyindex_pos *pos);
enum keyindex_kind {
    KEYINDEX_HISTORY, /* more than one revision, or dead: the others have nothing to drop */
    KEYINDEX_LEASED,  /* and some others */
};
/* Passes keys from pos on that are not of the kind, at next to no cost; returns how many leaves it has left behind.
 * It stands at one then, or where it has passed so many, or the keys end. */
unsigned keyindex_skip(const struct keyindex *x, struct keyindex_pos *pos, enum keyindex_kind kind,
                       unsigned leaves_max);
/* The key at pos gets a record, so that its name is in one piece (view.tail). */
void keyindex_to_history(struct keyindex *x, struct keyindex_pos *pos);
void keyindex_put(struct keyindex *x, struct keyindex_pos *pos, struct slice key, int64_t main,
                  int64_t sub, uint32_t len, int64_t lease);
/* The key lives. The way of pos stays valid, for keyindex_next. */
void keyindex_tombstone(struct keyindex *x, struct keyindex_pos *pos, int64_t main, int64_t sub,
                        uint32_t len);
/* It has that revision of the key, or a later one. */
bool keyindex_has_rev(const struct keyindex *x, struct slice key, int64_t main, int64_t sub);

/* One record of the file, in order (storage-formats 6.3). */
enum keyindex_restored { KEYINDEX_RESTORED, KEYINDEX_IGNORED, KEYINDEX_INVALID };
enum keyindex_restored keyindex_restore_put(struct keyindex *x, struct slice key,
                                            const struct keystate *state, int64_t lease);
enum keyindex_restored keyindex_restore_tombstone(struct keyindex *x, struct slice key,
                                                  int64_t main, int64_t sub, uint32_t len);

struct keyindex_iter {
    const struct keyindex *x;
    struct keytree_path path; /* to the next one to look at */
    bool has_next;
    struct slice end; /* borrowed */
    bool is_open_end;
    bool is_leaf_inside; /* the whole leaf lies below end */
    int64_t at;
};

/* Goes over the keys of an interval that exist at revision at, in order. */
void keyindex_iter_init(struct keyindex_iter *it, const struct keyindex *x, struct slice from,
                        struct slice end, bool is_open_end, int64_t at);
/* The next key; false: none is left. */
bool keyindex_iter_next(struct keyindex_iter *it, struct keyview *key, struct keystate *out);
/* The next key of the interval whether it exists at the revision or not. */
bool keyindex_iter_next_entry(struct keyindex_iter *it, struct keyview *key);
/* Where to go on later: the key that would be looked at next; false: there is none. */
bool keyindex_iter_save(const struct keyindex_iter *it, struct buf *key);

/* Count and bytes at the newest revision, without a walk. */
struct keysum keyindex_sum(const struct keyindex *x, const struct keyrange *r);
/* Returns the number of index entries that a walk over the interval visits: live keys and deleted
 * keys that are not compacted yet. Costs one step per leaf, and stops once the count exceeds `max`. */
uint64_t keyindex_span(const struct keyindex *x, const struct keyrange *r, uint64_t max);

/* Compaction of one key: drops its first n revisions; the key leaves when none is left (then pos
 * and iterators are not valid any more). */
bool keyindex_drop(struct keyindex *x, struct keyindex_pos *pos, uint32_t n);

void keyindex_check(const struct keyindex *x);
/* Drops what a compaction at c drops of all keys: their records are gone. */
void keyindex_compact(struct keyindex *x, int64_t c);
/* Do both say the same of every revision that a compaction at c leaves?  c < 0: of all. */
bool keyindex_equal(const struct keyindex *a, const struct keyindex *b, int64_t c);

#endif
