/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/keyview (private): a key and its history as a value, in whichever form the index keeps it.
 *
 * Problem     Most keys have one revision or two and live: a record of their own costs them four
 *             times what they say. Who asks for a history must not see which form it has.
 * Design      The index fills a view. Behind it is a record (keyhistory.h), or no more than a few
 *             revisions of one living generation, which are in the view itself. What is asked of a
 *             history is asked of a view; a change makes the view what the key is to be, and the
 *             tree takes it back (keytree_replace).
 * Invariants  W1 without a record there is no tombstone, version >= count > 0, and create revision
 *             and version of an older revision follow from its place.
 * Ownership   The bytes of the key are borrowed from the index until its next change.
 * Thread      as the index.
 * See         test/unit/mvcc/keyindex_test.c
 */
#ifndef MVCC_KEYVIEW_H
#define MVCC_KEYVIEW_H

#include "base/buf.h"
#include "mvcc/keyhistory.h"

enum {
    KEYVIEW_REVS_MAX = 4,    /* more make a record */
    KEYVIEW_REVS_REPACK = 2, /* a record with no more becomes none again */
};

struct keyview {
    struct slice prefix;        /* the key: what it shares with its neighbours, ... */
    struct slice suffix;        /* ... and the rest */
    struct keyhistory *history; /* or NULL: revs */
    int64_t lease;              /* as in struct keyrec */
    int64_t create_rev;
    int64_t version;
    uint32_t count;
    struct keyrev revs[KEYVIEW_REVS_MAX + 1]; /* one more, for a change under way */
};

/* Living keys and their bytes as field kvs of a RangeResponse. */
struct keysum {
    uint64_t count;
    uint64_t bytes;
};

static inline const struct keyrev *keyview_revs(const struct keyview *v)
{
    return v->history != NULL ? keyhistory_revs(v->history) : v->revs;
}

static inline const struct keyrev *keyview_last(const struct keyview *v)
{
    return keyview_revs(v) + v->count - 1;
}

static inline bool keyview_is_live(const struct keyview *v)
{
    return v->version > 0;
}

/* What the sums of the index count for a living key whose newest record is so long. */
static inline struct keysum keysum_of(uint32_t len)
{
    return (struct keysum){1, 1 + varint_len(len) + (uint64_t)len};
}

struct keysum keyview_sum(const struct keyview *v);

/* ---- the key ---- */

/* In one piece: where it lies, or in buf, which is overwritten. */
struct slice keyview_key(const struct keyview *v, struct buf *buf);
/* buf becomes the key. */
void keyview_copy_key(const struct keyview *v, struct buf *buf);
int keyview_compare(const struct keyview *v, struct slice key);

/* ---- its history: as the functions of keyhistory.h with these names ---- */

void keyview_from_history(struct keyview *out, struct keyhistory *history);
/* keyview_state_at where it is not simply the newest revision. */
bool keyview_state_at_slow(const struct keyview *v, int64_t at, struct keystate *out);

static inline bool keyview_state_at(const struct keyview *v, int64_t at, struct keystate *out)
{
    const struct keyrev *last = &v->revs[v->count - 1];
    if (v->history != NULL || last->main > at) {
        return keyview_state_at_slow(v, at, out);
    }
    *out = (struct keystate){last->main, keyrev_sub(last), v->create_rev, v->version, last->len};
    return true;
}

uint32_t keyview_drop_count(const struct keyview *v, int64_t c);
bool keyview_keep_rev(const struct keyview *v, int64_t at, struct keyrev *out, bool *out_any);

/* ---- changes of the value; a record that it makes belongs to whoever takes the view ---- */

void keyview_init(struct keyview *v, struct slice key, const struct keystate *first, int64_t lease);
void keyview_put(struct keyview *v, int64_t main, int64_t sub, uint32_t len, int64_t lease);
/* The key lives. */
void keyview_tombstone(struct keyview *v, int64_t main, int64_t sub, uint32_t len);
/* n < count.  *out_old: a record that is not needed any more, to be destroyed when the index has
 * taken the view; or NULL. */
void keyview_drop(struct keyview *v, uint32_t n, struct keyhistory **out_old);
/* It becomes a record, if it is none. */
void keyview_to_history(struct keyview *v);

#endif
