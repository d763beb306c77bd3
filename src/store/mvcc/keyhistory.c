/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/keyhistory.h"

#include "base/assert.h"
#include "base/buf.h"

_Static_assert(sizeof(struct keyrev) == 16, "a base has the size of one revision");
_Static_assert(sizeof(struct keyhistory) == 40, "about 100 bytes per key");

/* Create revision and version of the first revision. Stored in slots[0]. */
struct keybase {
    int64_t create_rev;
    int64_t version;
};

_Static_assert(sizeof(struct keybase) == sizeof(struct keyrev), "");

static struct keybase base_get(const struct keyhistory *k)
{
    struct keybase b;
    memcpy(&b, &k->slots[0], sizeof(b));
    return b;
}

static size_t slots_of(uint32_t count, bool has_base)
{
    return (size_t)keyhistory_cap(count) + (has_base ? 1 : 0);
}

static size_t history_size(uint32_t count, bool has_base, size_t key_len)
{
    return sizeof(struct keyhistory) + slots_of(count, has_base) * sizeof(struct keyrev) + key_len;
}

static struct keyhistory *history_alloc(uint32_t count, bool has_base, size_t key_len)
{
    ensure(count > 0);
    struct keyhistory *k = mem_alloc(history_size(count, has_base, key_len));
    k->count = count;
    k->has_base = has_base ? 1 : 0;
    return k;
}

/* Stores the key after the slots. `count` and `has_base` must be set. */
static void key_set(struct keyhistory *k, struct slice prefix, struct slice suffix)
{
    uint8_t *key = (uint8_t *)(k->slots + slots_of(k->count, k->has_base != 0));
    ensure(prefix.len + suffix.len == k->key_len);
    if (prefix.len > 0) {
        memcpy(key, prefix.data, prefix.len);
    }
    if (suffix.len > 0) {
        memcpy(key + prefix.len, suffix.data, suffix.len);
    }
}

struct keyhistory *keyhistory_create(struct slice prefix, struct slice suffix,
                                     const struct keyhistory *fields, const struct keyrev *revs)
{
    size_t len = prefix.len + suffix.len;
    ensure(len <= KEYHISTORY_KEY_MAX);
    ensure(fields->version >= fields->count);
    struct keyhistory *k = history_alloc(fields->count, false, len);
    k->key_len = (uint32_t)len & KEYHISTORY_KEY_MAX;
    k->has_tombstone = 0;
    k->lease = fields->lease;
    k->create_rev = fields->create_rev;
    k->version = fields->version;
    memcpy(k->slots, revs, fields->count * sizeof(*revs));
    k->stored_bytes = keyrevs_bytes(revs, k->count);
    key_set(k, prefix, suffix);
    return k;
}

struct keyhistory *keyhistory_create_tombstone(struct slice key, int64_t main, int64_t sub,
                                               uint32_t len)
{
    ensure(key.len <= KEYHISTORY_KEY_MAX);
    struct keyhistory *k = history_alloc(1, false, key.len);
    k->key_len = (uint32_t)key.len & KEYHISTORY_KEY_MAX;
    k->has_tombstone = 1;
    k->lease = 0;
    k->create_rev = 0;
    k->version = 0;
    k->slots[0] = keyrev_make(main, sub, true, len);
    k->stored_bytes = len;
    key_set(k, SLICE_NULL, key);
    return k;
}

void keyhistory_destroy(struct keyhistory *k)
{
    mem_free(k);
}

/* Drops the revisions before `from`, resizes for `new_count` revisions and sets or clears the base.
 * Works in place, so that compacting a million keys does not fragment the heap. */
static struct keyhistory *history_reshape(struct keyhistory *k, uint32_t from, uint32_t new_count,
                                          const struct keybase *base)
{
    ensure(from < k->count);
    ensure(new_count >= k->count - from);
    uint32_t keep = k->count - from;
    size_t key_at = slots_of(k->count, k->has_base != 0);
    size_t key_to = slots_of(new_count, base != NULL);
    size_t revs_at = (size_t)k->has_base + from;
    size_t revs_to = base != NULL ? 1 : 0;
    size_t size = history_size(new_count, base != NULL, k->key_len);
    if (key_to > key_at) {
        k = mem_realloc(k, size);
        memmove(k->slots + key_to, k->slots + key_at, k->key_len);
    }
    memmove(k->slots + revs_to, k->slots + revs_at, keep * sizeof(struct keyrev));
    if (base != NULL) {
        memcpy(&k->slots[0], base, sizeof(*base));
    }
    if (key_to < key_at) {
        memmove(k->slots + key_to, k->slots + key_at, k->key_len);
        k = mem_realloc(k, size);
    }
    k->count = new_count;
    k->has_base = base != NULL ? 1 : 0;
    return k;
}

static struct keyhistory *history_append(struct keyhistory *k, struct keyrev rev)
{
    uint32_t n = k->count;
    ensure(n < UINT32_MAX / 2);
    ensure(keyrev_is_before(keyhistory_revs(k) + n - 1, &rev));
    if (n < keyhistory_cap(n)) {
        k->count = n + 1;
    } else {
        struct keybase base = base_get(k);
        k = history_reshape(k, 0, n + 1, k->has_base ? &base : NULL);
    }
    k->slots[k->has_base + n] = rev;
    k->stored_bytes += rev.len;
    return k;
}

struct keyhistory *keyhistory_put(struct keyhistory *k, int64_t main, int64_t sub, uint32_t len,
                                  int64_t lease)
{
    ensure(k->version >= 0);
    k = history_append(k, keyrev_make(main, sub, false, len));
    if (k->version == 0) {
        k->create_rev = main;
    }
    k->version++;
    k->lease = lease;
    return k;
}

struct keyhistory *keyhistory_tombstone(struct keyhistory *k, int64_t main, int64_t sub,
                                        uint32_t len)
{
    ensure(k->version > 0);
    if (!k->has_tombstone) {
        /* The first generation ends. Save a base if its positions do not imply create revision and
         * version. */
        struct keybase base = {k->create_rev, k->version - ((int64_t)k->count - 1)};
        if (base.create_rev != k->slots[0].main || base.version != 1) {
            k = history_reshape(k, 0, k->count, &base);
        }
        k->has_tombstone = 1;
    }
    k = history_append(k, keyrev_make(main, sub, true, len));
    k->version = 0;
    k->create_rev = 0;
    k->lease = 0;
    return k;
}

/* Returns the number of revisions with main <= at. */
static uint32_t revs_up_to(const struct keyhistory *k, int64_t at)
{
    const struct keyrev *revs = keyhistory_revs(k);
    ensure(k->count > 0);
    if (revs[k->count - 1].main <= at) {
        return k->count;
    }
    uint32_t lo = 0;
    uint32_t hi = k->count - 1;
    while (lo < hi) {
        uint32_t mid = lo + (hi - lo) / 2;
        if (revs[mid].main <= at) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo;
}

/* Returns the create revision and version of the put at index i. */
static struct keybase origin_of(const struct keyhistory *k, uint32_t i)
{
    const struct keyrev *revs = keyhistory_revs(k);
    uint32_t newer = k->count - 1 - i;
    ensure(i < k->count);
    /* The live generation consists of at most the last `version` revisions. */
    if (k->version > (int64_t)newer) {
        return (struct keybase){k->create_rev, k->version - (int64_t)newer};
    }
    uint32_t start = i;
    while (start > 0 && !keyrev_is_tombstone(&revs[start - 1])) {
        start--;
    }
    if (start == 0 && k->has_base) {
        struct keybase base = base_get(k);
        return (struct keybase){base.create_rev, base.version + (int64_t)i};
    }
    return (struct keybase){revs[start].main, (int64_t)(i - start) + 1};
}

bool keyhistory_state_at(const struct keyhistory *k, int64_t at, struct keystate *out)
{
    uint32_t n = revs_up_to(k, at);
    if (n == 0) {
        return false;
    }
    const struct keyrev *r = keyhistory_revs(k) + n - 1;
    ensure(r->main <= at);
    if (keyrev_is_tombstone(r)) {
        return false;
    }
    struct keybase origin =
        n == k->count ? (struct keybase){k->create_rev, k->version} : origin_of(k, n - 1);
    *out = (struct keystate){r->main, keyrev_sub(r), origin.create_rev, origin.version, r->len};
    return true;
}

uint32_t keyhistory_drop_count(const struct keyhistory *k, int64_t c)
{
    uint32_t n = revs_up_to(k, c);
    if (n == 0) {
        return 0;
    }
    const struct keyrev *revs = keyhistory_revs(k);
    /* A tombstone exactly at c is kept, as in etcd. */
    uint32_t at_c = n;
    while (at_c > 0 && revs[at_c - 1].main == c) {
        at_c--;
    }
    for (uint32_t i = at_c; i < n; i++) {
        if (keyrev_is_tombstone(&revs[i])) {
            return i;
        }
    }
    return keyrev_is_tombstone(&revs[n - 1]) ? n : n - 1;
}

struct keyhistory *keyhistory_drop(struct keyhistory *k, uint32_t n)
{
    ensure(n <= k->count);
    if (n == k->count) {
        keyhistory_destroy(k);
        return NULL;
    }
    if (n == 0) {
        return k;
    }
    const struct keyrev *revs = keyhistory_revs(k);
    bool has_tombstone = false;
    for (uint32_t i = n; i < k->count && k->has_tombstone; i++) {
        has_tombstone = has_tombstone || keyrev_is_tombstone(&revs[i]);
    }
    struct keybase base = {0, 0};
    bool needs_base = false;
    if (has_tombstone && !keyrev_is_tombstone(&revs[n])) {
        base = origin_of(k, n);
        needs_base = base.create_rev != revs[n].main || base.version != 1;
    }
    k->stored_bytes -= keyrevs_bytes(revs, n);
    k = history_reshape(k, n, k->count - n, needs_base ? &base : NULL);
    k->has_tombstone = has_tombstone ? 1 : 0;
    return k;
}

bool keyhistory_keep_rev(const struct keyhistory *k, int64_t at, struct keyrev *out, bool *out_any)
{
    uint32_t drop = keyhistory_drop_count(k, at);
    ensure(drop <= k->count);
    if (drop == k->count) {
        return false;
    }
    const struct keyrev *r = keyhistory_revs(k) + drop;
    if (r->main > at) {
        return false;
    }
    *out_any = true;
    *out = *r;
    return !keyrev_is_tombstone(r);
}

bool keyhistory_is_valid(const struct keyhistory *k)
{
    const struct keyrev *revs = keyhistory_revs(k);
    const struct keyrev *last = &revs[k->count - 1];
    int64_t puts = 0; /* since the last tombstone */
    bool has_tombstone = false;
    for (uint32_t i = 0; i < k->count; i++) {
        bool is_tombstone = keyrev_is_tombstone(&revs[i]);
        if (i > 0 && (!keyrev_is_before(&revs[i - 1], &revs[i]) ||
                      (is_tombstone && keyrev_is_tombstone(&revs[i - 1])))) {
            return false;
        }
        has_tombstone = has_tombstone || is_tombstone;
        puts = is_tombstone ? 0 : puts + 1;
    }
    struct keybase base = k->has_base ? base_get(k) : (struct keybase){0, 1};
    if (base.version < 1 || base.create_rev < 0 || base.create_rev > revs[0].main) {
        return false;
    }
    bool is_version_right = has_tombstone ? k->version == puts : k->version >= puts;
    return is_version_right && revs[0].main >= 0 && has_tombstone == (k->has_tombstone != 0) &&
           (has_tombstone || !k->has_base) &&
           (k->version > 0 || (k->lease == 0 && k->create_rev == 0)) &&
           k->create_rev <= (has_tombstone ? last : revs)->main && k->create_rev >= 0;
}

/* ---- index file format ---- */

/* count u32 | flags u8 | lease i64 | create revision i64 | version i64 | suffix length u32 | [base]
 * | revisions | key suffix */
enum { SAVED_HEADER_BYTES = 33, HAS_BASE = 1, HAS_TOMBSTONE = 2 };

void keyhistory_save_header(const struct keyhistory *k, size_t prefix_len, struct buf *out)
{
    ensure(prefix_len <= k->key_len);
    uint8_t *p = buf_extend(out, SAVED_HEADER_BYTES);
    store_le32(p, k->count);
    p[4] = (uint8_t)((k->has_base ? HAS_BASE : 0) | (k->has_tombstone ? HAS_TOMBSTONE : 0));
    store_le64(p + 5, (uint64_t)k->lease);
    store_le64(p + 13, (uint64_t)k->create_rev);
    store_le64(p + 21, (uint64_t)k->version);
    store_le32(p + 29, k->key_len - (uint32_t)prefix_len);
    if (k->has_base) {
        struct keybase base = base_get(k);
        p = buf_extend(out, sizeof(base));
        store_le64(p, (uint64_t)base.create_rev);
        store_le64(p + 8, (uint64_t)base.version);
    }
}

void keyhistory_save_revs(const struct keyhistory *k, uint32_t from, uint32_t to, struct buf *out)
{
    ensure(from <= to && to <= k->count);
    uint8_t *p = buf_extend(out, (size_t)(to - from) * sizeof(struct keyrev));
    for (uint32_t i = from; i < to; i++, p += sizeof(struct keyrev)) {
        keyrev_store(keyhistory_revs(k) + i, p);
    }
}

void keyhistory_save(const struct keyhistory *k, size_t prefix_len, struct buf *out)
{
    keyhistory_save_header(k, prefix_len, out);
    keyhistory_save_revs(k, 0, k->count, out);
    buf_append_slice(out, slice_skip(keyhistory_key(k), prefix_len));
}

struct keyhistory *keyhistory_load(struct slice prefix, struct slice *in)
{
    if (in->len < SAVED_HEADER_BYTES) {
        return NULL;
    }
    const uint8_t *p = in->data;
    uint64_t count = load_le32(p);
    uint64_t suffix_len = load_le32(p + 29);
    bool has_base = (p[4] & HAS_BASE) != 0;
    uint64_t len = SAVED_HEADER_BYTES + (count + has_base) * sizeof(struct keyrev) + suffix_len;
    if (count == 0 || len > in->len || prefix.len + suffix_len > KEYHISTORY_KEY_MAX) {
        return NULL;
    }
    struct keyhistory *k =
        history_alloc((uint32_t)count, has_base, prefix.len + (size_t)suffix_len);
    k->key_len = (uint32_t)(prefix.len + suffix_len) & KEYHISTORY_KEY_MAX;
    k->has_tombstone = (p[4] & HAS_TOMBSTONE) != 0;
    k->lease = (int64_t)load_le64(p + 5);
    k->create_rev = (int64_t)load_le64(p + 13);
    k->version = (int64_t)load_le64(p + 21);
    p += SAVED_HEADER_BYTES;
    if (has_base) {
        struct keybase base = {(int64_t)load_le64(p), (int64_t)load_le64(p + 8)};
        memcpy(&k->slots[0], &base, sizeof(base));
        p += sizeof(base);
    }
    for (uint64_t i = 0; i < count; i++, p += sizeof(struct keyrev)) {
        k->slots[i + has_base] = keyrev_load(p);
    }
    k->stored_bytes = keyrevs_bytes(keyhistory_revs(k), k->count);
    key_set(k, prefix, slice_make(p, (size_t)suffix_len));
    if (!keyhistory_is_valid(k)) {
        keyhistory_destroy(k);
        return NULL;
    }
    *in = slice_skip(*in, (size_t)len);
    return k;
}
