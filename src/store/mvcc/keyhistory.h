/* SPDX-License-Identifier: Apache-2.0
 *
 * The revision history of one key, in a single allocation. Corresponds to etcd's keyIndex.
 *
 * etcd keeps a list of generations with a list of revisions each, several hundred bytes per key.
 * Here the history is one sorted array in which a tombstone ends a generation. Create revision and
 * version are stored for the live (last) generation only. For an older generation they follow from
 * array positions. The exception is a partly compacted first generation: its create revision and
 * first version are stored in a *base* before the array.
 *
 *   keyhistory | [base] | rev rev rev tombstone rev rev ... free | key bytes
 *                         first generation      live generation
 *
 * The capacity is the revision count rounded up to a power of two, so it needs no field.
 *
 * Invariants:
 * - I1: revisions ascend by (main, sub), and no two tombstones are adjacent.
 * - I2: version > 0 exactly when the last revision is not a tombstone.
 * - I3: has_tombstone is set exactly when there is one. Without one there is no base.
 *
 * Ownership: functions that take and return a history may reallocate it.
 * See storage-formats 6.2-6.5; test/unit/mvcc/keyindex_test.c (compares with etcd's lists).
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
    uint32_t len;           /* bytes of the stored record */
};

struct keyhistory {
    uint32_t key_len : 30;
    uint32_t has_base : 1;
    uint32_t has_tombstone : 1;
    uint32_t count;
    int64_t lease; /* of the newest put; 0 if the key is deleted */
    int64_t create_rev;
    int64_t version;       /* 0 if the key is deleted */
    uint64_t stored_bytes; /* see keyrevs_bytes */
    struct keyrev slots[];
};

/* A key as seen at some revision. (main, sub) locates its record, which is `len` bytes long. */
struct keystate {
    int64_t main;
    int64_t sub;
    int64_t create_rev;
    int64_t version;
    uint32_t len;
};

/* Returns true if the revision is a deletion. */
static inline bool keyrev_is_tombstone(const struct keyrev *r)
{
    return (r->sub_tombstone & 1) != 0;
}

/* Returns the sub-revision. */
static inline int64_t keyrev_sub(const struct keyrev *r)
{
    return r->sub_tombstone >> 1;
}

/* Builds a revision whose record is `len` bytes long. */
static inline struct keyrev keyrev_make(int64_t main, int64_t sub, bool is_tombstone, uint32_t len)
{
    ensure(sub >= 0);
    ensure(sub <= KEYHISTORY_SUB_MAX);
    return (struct keyrev){main, (uint32_t)sub * 2 + (is_tombstone ? 1 : 0), len};
}

/* Orders revisions by (main, sub). */
static inline bool keyrev_is_before(const struct keyrev *a, const struct keyrev *b)
{
    return a->main < b->main || (a->main == b->main && keyrev_sub(a) < keyrev_sub(b));
}

/* Returns the size of the records of these revisions. */
static inline uint64_t keyrevs_bytes(const struct keyrev *revs, uint32_t count)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += revs[i].len;
    }
    return bytes;
}

/* Writes the revision as 16 little-endian bytes. */
static inline void keyrev_store(const struct keyrev *r, uint8_t *out)
{
    store_le64(out, (uint64_t)r->main);
    store_le32(out + 8, r->sub_tombstone);
    store_le32(out + 12, r->len);
}

/* Reads what keyrev_store wrote. */
static inline struct keyrev keyrev_load(const uint8_t *p)
{
    return (struct keyrev){(int64_t)load_le64(p), load_le32(p + 8), load_le32(p + 12)};
}

/* Returns the `count` revisions, oldest first. */
static inline const struct keyrev *keyhistory_revs(const struct keyhistory *k)
{
    return k->slots + k->has_base;
}

/* Returns true unless the newest revision is a tombstone. */
static inline bool keyhistory_is_live(const struct keyhistory *k)
{
    return k->version > 0;
}

/* Returns the array capacity for `count` revisions. */
static inline uint32_t keyhistory_cap(uint32_t count)
{
    return count <= 1 ? 1 : (uint32_t)(1ull << (64 - __builtin_clzll((uint64_t)count - 1)));
}

/* Returns the key bytes, which are stored after the array. */
static inline struct slice keyhistory_key(const struct keyhistory *k)
{
    return slice_make(k->slots + keyhistory_cap(k->count) + k->has_base, k->key_len);
}

/* Creates a history for the key prefix + suffix from the puts of one live generation. Count, lease,
 * create revision and version are copied from `fields`. */
struct keyhistory *keyhistory_create(struct slice prefix, struct slice suffix,
                                     const struct keyhistory *fields, const struct keyrev *revs);
/* Creates a history that holds only a tombstone. Used by restore. */
struct keyhistory *keyhistory_create_tombstone(struct slice key, int64_t main, int64_t sub,
                                               uint32_t len);
/* Frees the history, which may be NULL. */
void keyhistory_destroy(struct keyhistory *k);

/* Appends a put. Starts a new generation if the key is deleted. */
struct keyhistory *keyhistory_put(struct keyhistory *k, int64_t main, int64_t sub, uint32_t len,
                                  int64_t lease);
/* Appends a tombstone. The key must be live. */
struct keyhistory *keyhistory_tombstone(struct keyhistory *k, int64_t main, int64_t sub,
                                        uint32_t len);

/* Returns the key's state at revision `at`, or false if it did not exist then. */
bool keyhistory_state_at(const struct keyhistory *k, int64_t at, struct keystate *out);
/* Returns how many of the oldest revisions a compaction at `c` drops (storage-formats 6.4). */
uint32_t keyhistory_drop_count(const struct keyhistory *k, int64_t c);
/* Drops the oldest `n` revisions. Frees the history and returns NULL if none is left. */
struct keyhistory *keyhistory_drop(struct keyhistory *k, uint32_t n);
/* Returns the key's member of the HashKV keep set at `at` (storage-formats 6.5), or false if it has
 * none. Sets *out_any if a compaction at `at` would keep a revision <= `at`, even a tombstone. */
bool keyhistory_keep_rev(const struct keyhistory *k, int64_t at, struct keyrev *out, bool *out_any);

/* Appends the history in the index file format, omitting the first `prefix_len` key bytes. */
void keyhistory_save(const struct keyhistory *k, size_t prefix_len, struct buf *out);
/* Starts saving a long history in pieces: this header, then all revisions that it counts, then the
 * key. Revisions may be appended in between, but not dropped. */
void keyhistory_save_header(const struct keyhistory *k, size_t prefix_len, struct buf *out);
/* Appends revisions [from, to). */
void keyhistory_save_revs(const struct keyhistory *k, uint32_t from, uint32_t to, struct buf *out);
/* Parses what keyhistory_save wrote, prepends `prefix` to the key and advances *in. Returns NULL if
 * it is corrupt. */
struct keyhistory *keyhistory_load(struct slice prefix, struct slice *in);

/* Returns true if I1 to I3 hold. */
bool keyhistory_is_valid(const struct keyhistory *k);

#endif
