/* SPDX-License-Identifier: Apache-2.0 */
#include "lease/lease_keys.h"

#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/buf.h"

enum { BLOCK_MIN_BYTES = 48 };

struct slot {
    uint32_t offset; /* into `data` */
    uint32_t len;
};

struct lease_block {
    uint32_t refs; /* changed only on the main thread */
    uint32_t count;
    uint32_t cap;   /* size of `data` in bytes */
    uint32_t first; /* offset of the lowest key byte */
    uint32_t live;  /* bytes used by the slots and keys that are present */
    _Alignas(struct slot) uint8_t data[];
};

/* ---- blocks ---- */

static struct slot *slots_of(const struct lease_block *b)
{
    return (struct slot *)(uintptr_t)b->data;
}

static struct slice key_of(const struct lease_block *b, size_t i)
{
    const struct slot *s = &slots_of(b)[i];
    ensure(i < b->count);
    return slice_make(b->data + s->offset, s->len);
}

static struct lease_block *block_create(size_t cap)
{
    cap = cap < BLOCK_MIN_BYTES ? BLOCK_MIN_BYTES : cap;
    ensure(cap <= UINT32_MAX);
    struct lease_block *b = mem_alloc(sizeof(*b) + cap);
    *b = (struct lease_block){.refs = 1, .cap = (uint32_t)cap, .first = (uint32_t)cap};
    return b;
}

static void block_unref(struct lease_block *b)
{
    ensure(b->refs > 0);
    if (--b->refs == 0) {
        mem_free(b);
    }
}

static bool block_has_space(const struct lease_block *b, size_t len)
{
    return (b->count + 1) * sizeof(struct slot) + len <= b->first;
}

static void block_put(struct lease_block *b, size_t i, struct slice key)
{
    struct slot *s = slots_of(b);
    ensure(i <= b->count && block_has_space(b, key.len));
    memmove(s + i + 1, s + i, (b->count - i) * sizeof(*s));
    b->first -= (uint32_t)key.len;
    s[i] = (struct slot){.offset = b->first, .len = (uint32_t)key.len};
    if (key.len > 0) {
        memcpy(b->data + b->first, key.data, key.len);
    }
    b->count++;
    b->live += (uint32_t)(sizeof(*s) + key.len);
}

/* Copies keys [lo, hi) to a new block with `extra_bytes` of free space. */
static struct lease_block *block_copy_range(const struct lease_block *b, size_t lo, size_t hi,
                                            size_t extra_bytes)
{
    size_t bytes = extra_bytes;
    for (size_t i = lo; i < hi; i++) {
        bytes += sizeof(struct slot) + key_of(b, i).len;
    }
    struct lease_block *part = block_create(bytes);
    for (size_t i = lo; i < hi; i++) {
        block_put(part, part->count, key_of(b, i));
    }
    return part;
}

/* Returns the number of keys below `key`. `*out_found` is true if the next one equals it. */
static size_t block_find(const struct lease_block *b, struct slice key, bool *out_found)
{
    size_t lo = 0, hi = b->count;
    *out_found = false;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        int order = slice_compare(key_of(b, mid), key);
        if (order == 0) {
            *out_found = true;
            return mid;
        }
        if (order < 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo;
}

/* ---- the key set ---- */

void lease_keys_init(struct lease_keys *k)
{
    *k = (struct lease_keys){0};
}

void lease_keys_deinit(struct lease_keys *k)
{
    for (size_t i = 0; i < k->block_count; i++) {
        block_unref(k->blocks[i]);
    }
    mem_free(k->blocks);
    *k = (struct lease_keys){0};
}

/* Returns the last block that starts at or before `key`, or else the first block. */
static size_t find_block(const struct lease_keys *k, struct slice key)
{
    size_t lo = 0, hi = k->block_count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (slice_compare(key_of(k->blocks[mid], 0), key) <= 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo == 0 ? 0 : lo - 1;
}

static void insert_block(struct lease_keys *k, size_t at, struct lease_block *b)
{
    ensure(at <= k->block_count);
    ARRAY_RESERVE(k->blocks, k->block_count, k->block_cap, 1);
    memmove(k->blocks + at + 1, k->blocks + at, (k->block_count - at) * sizeof(*k->blocks));
    k->blocks[at] = b;
    k->block_count++;
}

static void replace_block(struct lease_keys *k, size_t at, struct lease_block *b)
{
    block_unref(k->blocks[at]);
    k->blocks[at] = b;
}

/* Grows, copies or splits block `*at` so that a key of `len` bytes can be inserted into an unshared
 * block. Updates `*at` and `*slot` to the insert position. */
static void prepare_insert(struct lease_keys *k, size_t *at, size_t *slot, size_t len)
{
    struct lease_block *b = k->blocks[*at];
    size_t needed = sizeof(struct slot) + len;
    if (b->live + needed <= LEASE_BLOCK_BYTES) {
        size_t extra_bytes = b->live + needed; /* double the size to amortize the copies */
        extra_bytes = 2 * extra_bytes > LEASE_BLOCK_BYTES ? LEASE_BLOCK_BYTES - b->live
                                                          : extra_bytes + needed;
        replace_block(k, *at, block_copy_range(b, 0, b->count, extra_bytes));
    } else if (*slot == b->count) { /* keys usually arrive in order */
        insert_block(k, ++*at, block_create(needed));
        *slot = 0;
    } else if (*slot == 0) {
        insert_block(k, *at, block_create(needed));
    } else {
        size_t half = b->count / 2, cut = half == 0 ? 1 : half;
        bool is_right = *slot > cut;
        insert_block(k, *at + 1, block_copy_range(b, cut, b->count, is_right ? needed : 0));
        replace_block(k, *at, block_copy_range(b, 0, cut, is_right ? 0 : needed));
        *at += is_right;
        *slot -= is_right ? cut : 0;
    }
}

void lease_keys_add(struct lease_keys *k, struct slice key)
{
    bool is_found = false;
    ensure(key.len <= UINT32_MAX / 2);
    if (k->block_count == 0) {
        insert_block(k, 0, block_create(sizeof(struct slot) + key.len));
    }
    size_t at = k->count == 0 ? 0 : find_block(k, key);
    size_t slot = block_find(k->blocks[at], key, &is_found);
    ensure(!is_found);
    if (k->blocks[at]->refs > 1 || !block_has_space(k->blocks[at], key.len)) {
        prepare_insert(k, &at, &slot, key.len);
    }
    block_put(k->blocks[at], slot, key);
    k->count++;
    k->bytes += key.len;
    k->cursor_block = k->keys_before_cursor = 0;
}

static void remove_block(struct lease_keys *k, size_t at)
{
    block_unref(k->blocks[at]);
    k->block_count--;
    memmove(k->blocks + at, k->blocks + at + 1, (k->block_count - at) * sizeof(*k->blocks));
}

bool lease_keys_remove(struct lease_keys *k, struct slice key)
{
    bool is_found = false;
    size_t at = k->count == 0 ? 0 : find_block(k, key);
    size_t slot = k->count == 0 ? 0 : block_find(k->blocks[at], key, &is_found);
    if (!is_found) {
        return false;
    }
    k->count--;
    k->bytes -= key.len;
    k->cursor_block = k->keys_before_cursor = 0;
    struct lease_block *b = k->blocks[at];
    if (b->count == 1) {
        remove_block(k, at);
        return true;
    }
    if (b->refs > 1 || b->live < b->cap / 4) { /* shared, or mostly empty */
        b = block_copy_range(b, 0, b->count, 0);
        replace_block(k, at, b);
    }
    struct slot *s = slots_of(b);
    b->live -= (uint32_t)sizeof(*s) + s[slot].len;
    b->count--;
    memmove(s + slot, s + slot + 1, (b->count - slot) * sizeof(*s));
    return true;
}

struct slice lease_keys_at(struct lease_keys *k, size_t i)
{
    ensure(i < k->count);
    const struct lease_block *last = k->blocks[k->block_count - 1];
    if (i == k->count - 1) { /* authorization alternates between the first and the last key */
        return key_of(last, last->count - 1);
    }
    while (i < k->keys_before_cursor) {
        k->keys_before_cursor -= k->blocks[--k->cursor_block]->count;
    }
    while (i >= k->keys_before_cursor + k->blocks[k->cursor_block]->count) {
        k->keys_before_cursor += k->blocks[k->cursor_block++]->count;
    }
    return key_of(k->blocks[k->cursor_block], i - k->keys_before_cursor);
}

void lease_keys_check(const struct lease_keys *k)
{
    struct slice last = SLICE_NULL;
    size_t count = 0, bytes = 0;
    for (size_t i = 0; i < k->block_count; i++) {
        const struct lease_block *b = k->blocks[i];
        ensure(b->count > 0); /* Y2 */
        for (size_t n = 0; n < b->count; n++) {
            ensure(count == 0 || slice_compare(last, key_of(b, n)) < 0); /* Y1 */
            last = key_of(b, n);
            count++;
            bytes += last.len;
        }
    }
    ensure(count == k->count && bytes == k->bytes); /* Y3 */
}

/* ---- copies ---- */

void lease_keys_copy(const struct lease_keys *k, struct lease_copy *out)
{
    *out = (struct lease_copy){.block_count = k->block_count};
    out->blocks = mem_alloc_array(k->block_count, sizeof(struct lease_block *));
    for (size_t i = 0; i < k->block_count; i++) {
        out->blocks[i] = k->blocks[i];
        out->blocks[i]->refs++;
    }
}

bool lease_copy_next(struct lease_copy *c, struct slice *out_key)
{
    if (c->block_index < c->block_count && c->slot == c->blocks[c->block_index]->count) {
        c->block_index++;
        c->slot = 0;
    }
    if (c->block_index == c->block_count) {
        return false;
    }
    *out_key = key_of(c->blocks[c->block_index], c->slot++);
    return true;
}

void lease_copy_release(struct lease_copy *c)
{
    for (size_t i = 0; i < c->block_count; i++) {
        block_unref(c->blocks[i]);
    }
    mem_free(c->blocks);
    *c = (struct lease_copy){.block_count = 0};
}
