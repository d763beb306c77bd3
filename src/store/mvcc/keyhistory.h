/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/keyhistory: the history of one key in one small allocation.
 *
 * Problem     etcd keeps a list of generations with a list of revisions each: several hundred bytes
 *             a key. A million keys must fit into 100 MB.
 * Design      One flat array of revisions in order; a tombstone ends a generation, so generations
 *             need no list of their own. create revision and version are stored for the living
 *             (last) generation only. Every older generation starts at a revision that is in the
 *             array, so both follow from positions, but for the first one when its start was
 *             compacted: then a *base* (create revision and version of the first revision) stands
 *             before the array.
 *
 *               keyrec | [base] | rev rev rev t rev rev ... spare | key bytes
 *                                 first generation  last (living)
 *
 *             Room for revisions is a function of their number (powers of two): no field for it.
 * Invariants  I1  revisions ascend by (main, sub); no two tombstones stand side by side.
 *             I2  version > 0 exactly when the last revision is no tombstone (the key lives).
 *             I3  has_tombstone says whether there is one; without it there is no base.
 * Ownership   Functions that take and return a record may move it.
 * See         storage-formats 6.2-6.5; test/unit/mvcc/keyindex_test.c (against etcd's lists).
 */
#ifndef MVCC_KEYHISTORY_H
#define MVCC_KEYHISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/assert.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/slice.h"

enum { KEYHISTORY_KEY_MAX = (1 << 30) - 1 };
#define KEYHISTORY_SUB_MAX INT64_C(0x7fffffff)

struct keyrev {
    int64_t main;
    uint32_t sub_tombstone; /* sub * 2 + tombstone */
    uint32_t len;           /* of the stored record */
};

struct keyhistory {
    uint32_t key_len : 30;
    uint32_t has_base : 1;
    uint32_t has_tombstone : 1;
    uint32_t count;
    int64_t lease; /* of the newest put; 0 when the key is dead */
    int64_t create_rev;
    int64_t version; /* 0: dead */
    struct keyrev slots[];
};

/* What is visible of a key at a revision. */
struct keystate {
    int64_t main;
    int64_t sub;
    int64_t create_rev;
    int64_t version;
    uint32_t len;
};

static inline bool keyrev_is_tombstone(const struct keyrev *r)
{
    return (r->sub_tombstone & 1) != 0;
}

static inline int64_t keyrev_sub(const struct keyrev *r)
{
    return r->sub_tombstone >> 1;
}

static inline struct keyrev keyrev_make(int64_t main, int64_t sub, bool is_tombstone, uint32_t len)
{
    ensure(sub >= 0);
    ensure(sub <= KEYHISTORY_SUB_MAX);
    return (struct keyrev){main, (uint32_t)sub * 2 + (is_tombstone ? 1 : 0), len};
}

static inline bool keyrev_is_before(const struct keyrev *a, const struct keyrev *b)
{
    return a->main < b->main || (a->main == b->main && keyrev_sub(a) < keyrev_sub(b));
}

/* Little-endian, in the size of the struct. */
static inline void keyrev_store(const struct keyrev *r, uint8_t *out)
{
    store_le64(out, (uint64_t)r->main);
    store_le32(out + 8, r->sub_tombstone);
    store_le32(out + 12, r->len);
}

static inline struct keyrev keyrev_load(const uint8_t *p)
{
    return (struct keyrev){(int64_t)load_le64(p), load_le32(p + 8), load_le32(p + 12)};
}

static inline const struct keyrev *keyhistory_revs(const struct keyhistory *k)
{
    return k->slots + k->has_base;
}

static inline bool keyhistory_is_live(const struct keyhistory *k)
{
    return k->version > 0;
}

/* Room for count revisions. */
static inline uint32_t keyhistory_cap(uint32_t count)
{
    return count <= 1 ? 1 : (uint32_t)(1ull << (64 - __builtin_clzll((uint64_t)count - 1)));
}

static inline struct slice keyhistory_key(const struct keyhistory *k)
{
    return slice_make(k->slots + keyhistory_cap(k->count) + k->has_base, k->key_len);
}

/* A key whose name is head and tail together, with the puts of one living generation.  like: count,
 * lease, create revision and version. */
struct keyhistory *keyhistory_create(struct slice prefix, struct slice suffix,
                                     const struct keyhistory *fields, const struct keyrev *revs);
/* A key of which only a tombstone is left (restore). */
struct keyhistory *keyhistory_create_tombstone(struct slice key, int64_t main, int64_t sub,
                                               uint32_t len);
void keyhistory_destroy(struct keyhistory *k);

struct keyhistory *keyhistory_put(struct keyhistory *k, int64_t main, int64_t sub, uint32_t len,
                                  int64_t lease);
/* The key lives. */
struct keyhistory *keyhistory_tombstone(struct keyhistory *k, int64_t main, int64_t sub,
                                        uint32_t len);

/* False: the key does not exist at revision at. */
bool keyhistory_state_at(const struct keyhistory *k, int64_t at, struct keystate *out);
/* Number of leading revisions that a compaction at c drops (storage-formats 6.4). */
uint32_t keyhistory_drop_count(const struct keyhistory *k, int64_t c);
/* Drops the first n revisions; NULL when none is left. */
struct keyhistory *keyhistory_drop(struct keyhistory *k, uint32_t n);
/* The member of the keep set for revision at (6.5); false: none.  *out_any: a revision would be
 * kept by a compaction at at, tombstone or not. */
bool keyhistory_keep_rev(const struct keyhistory *k, int64_t at, struct keyrev *out, bool *out_any);

/* For a file; without the first skip bytes of the key. */
void keyhistory_save(const struct keyhistory *k, size_t prefix_len, struct buf *out);
/* The same in pieces, for a long history: its head, revisions [from, to), and the name behind all that
 * there were at the head.  More may come meanwhile, none may go. */
void keyhistory_save_header(const struct keyhistory *k, size_t prefix_len, struct buf *out);
void keyhistory_save_revs(const struct keyhistory *k, uint32_t from, uint32_t to, struct buf *out);
/* What keyhistory_save wrote, with those bytes in front; *in moves behind it.  NULL: it is damaged. */
struct keyhistory *keyhistory_load(struct slice prefix, struct slice *in);

/* I1 to I3. */
bool keyhistory_is_valid(const struct keyhistory *k);

#endif
