/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/page.h"

#include <stdio.h>

#include "base/error_text.h"
#include "base/hash.h"
#include "bolt/bolt.h"

_Static_assert(PAGE_HEADER_BYTES == 16 && PAGE_ELEMENT_BYTES == 16, "fixed by the format");

enum { ELEMENT_FLAGS_KNOWN = PAGE_ELEMENT_BUCKET };

void page_header_put(uint8_t *p, uint64_t id, unsigned flags, uint32_t count, uint32_t overflow)
{
    ensure(count <= PAGE_COUNT_MAX + 1);
    store_le64(p, id);
    store_le16(p + 8, (uint16_t)flags);
    store_le16(p + 10, (uint16_t)count);
    store_le32(p + 12, overflow);
}

uint32_t page_checksum(const uint8_t *extent, size_t len)
{
    uint32_t checksum = crc32c(0, extent, len);
    return checksum != 0 ? checksum : 1;
}

/* ---- search ---- */

/* Returns the first 8 bytes of a key as a big-endian number, padded with zeros. A smaller prefix
 * implies a smaller key; equal prefixes imply nothing. */
static uint64_t key_prefix(struct slice key)
{
    if (key.len >= 8) {
        return load_be64(key.data);
    }
    uint8_t b[8] = {0};
    if (key.len > 0) {
        memcpy(b, key.data, key.len);
    }
    return load_be64(b);
}

static int prefix_compare(struct slice a, struct slice b, uint64_t b_prefix)
{
    uint64_t a_prefix = key_prefix(a);
    if (a_prefix != b_prefix) {
        return a_prefix < b_prefix ? -1 : 1;
    }
    return slice_compare(a, b);
}

/* Estimates a key's index, assuming evenly spaced keys. Revisions nearly are. */
static uint32_t interpolate(uint64_t first, uint64_t last, uint64_t prefix, uint32_t count)
{
    if (prefix <= first || count < 2) {
        return 0;
    }
    if (prefix >= last) {
        return count - 1;
    }
    return (uint32_t)((double)(prefix - first) / (double)(last - first) * (double)(count - 1));
}

static inline uint32_t page_interpolate(const uint8_t *p, uint64_t prefix)
{
    uint32_t count = page_count(p);
    return interpolate(key_prefix(page_key(p, 0)), key_prefix(page_key(p, count - 1)), prefix,
                       count);
}

struct bounds {
    uint32_t lo; /* all elements before it precede the search key */
    uint32_t hi; /* no element from here on precedes it */
};

/* Returns true if key `i` is < `key`, or <= `key` with `or_equal`. */
static bool is_before(const uint8_t *p, uint32_t i, struct slice key, uint64_t prefix,
                      bool or_equal)
{
    int c = prefix_compare(page_key(p, i), key, prefix);
    return c < 0 || (or_equal && c == 0);
}

/* Returns the first element that is not before `key`. Interpolates, gallops from the estimate, and
 * then bisects. */
static uint32_t page_lower_bound(const uint8_t *p, struct slice key, bool or_equal)
{
    struct bounds b = {0, page_count(p)};
    if (b.hi == 0) {
        return 0;
    }
    uint64_t prefix = key_prefix(key);
    uint32_t at = page_interpolate(p, prefix);
    ensure(at < b.hi);
    for (uint32_t step = 1; b.lo < b.hi; step *= 2) {
        if (is_before(p, at, key, prefix, or_equal)) {
            b.lo = at + 1;
            at = b.hi - b.lo > step ? b.lo + step - 1 : b.lo + (b.hi - b.lo) / 2;
        } else {
            b.hi = at;
            at = b.hi - b.lo > step ? b.hi - step : b.lo + (b.hi - b.lo) / 2;
        }
    }
    return b.lo;
}

uint32_t page_leaf_search(const uint8_t *p, struct slice key, bool *out_exact)
{
    uint32_t i = page_lower_bound(p, key, false);
    ensure(i <= page_count(p));
    *out_exact = i < page_count(p) && slice_equal(page_leaf_key(p, i), key);
    return i;
}

void page_leaf_prefetch_ends(const uint8_t *p)
{
    if (page_count(p) > 0) {
        __builtin_prefetch(page_leaf_key(p, 0).data);
        __builtin_prefetch(page_leaf_key(p, page_count(p) - 1).data);
    }
}

void page_leaf_prefetch(const uint8_t *p, struct slice key)
{
    uint32_t at = page_count(p) > 0 ? page_interpolate(p, key_prefix(key)) : 0;
    for (uint32_t i = at > 0 ? at - 1 : 0; i <= at + 1 && i < page_count(p); i++) {
        __builtin_prefetch(page_leaf_key(p, i).data);
    }
}

uint32_t page_branch_search(const uint8_t *p, struct slice key)
{
    ensure(page_count(p) > 0);
    uint32_t i = page_lower_bound(p, key, true);
    return i == 0 ? 0 : i - 1;
}

bool page_branch_covers(const uint8_t *p, uint32_t i, struct slice key)
{
    uint64_t prefix = key_prefix(key);
    return (i == 0 || prefix_compare(page_branch_key(p, i), key, prefix) <= 0) &&
           (i + 1 == page_count(p) || prefix_compare(page_branch_key(p, i + 1), key, prefix) > 0);
}

/* ---- validation ---- */

void page_type_text(unsigned flags, char out[16])
{
    switch (flags) {
    case PAGE_BRANCH: (void)snprintf(out, 16, "branch"); break;
    case PAGE_LEAF: (void)snprintf(out, 16, "leaf"); break;
    case PAGE_META: (void)snprintf(out, 16, "meta"); break;
    case PAGE_FREELIST: (void)snprintf(out, 16, "freelist"); break;
    default: (void)snprintf(out, 16, "unknown<%02x>", flags & 0xffff); break;
    }
}

int page_validate_header(const uint8_t *p, uint64_t id, uint64_t hwm, struct buf *error)
{
    unsigned flags = page_flags(p);
    if (page_id(p) != id) {
        return error_append(error, ERR_CORRUPT, "header has page ID %llu",
                            (unsigned long long)page_id(p));
    }
    if (flags != PAGE_BRANCH && flags != PAGE_LEAF && flags != PAGE_META &&
        flags != PAGE_FREELIST) {
        return error_append(error, ERR_CORRUPT, "unknown type, flags 0x%x", flags);
    }
    if (id >= hwm || page_overflow(p) >= hwm - id) {
        return error_append(error, ERR_CORRUPT,
                            "%u overflow pages reach beyond the high-water mark %llu",
                            page_overflow(p), (unsigned long long)hwm);
    }
    return 0;
}

static int validate_leaf_bounds(const uint8_t *p, size_t len, bool is_inline, struct buf *error);

static int validate_inline(struct slice page, struct buf *error)
{
    if (page.len < PAGE_HEADER_BYTES) {
        return error_append(error, ERR_CORRUPT, "inline bucket of %zu bytes", page.len);
    }
    if (page_flags(page.data) != PAGE_LEAF) {
        return error_append(error, ERR_CORRUPT, "inline bucket is not a leaf, flags 0x%x",
                            page_flags(page.data));
    }
    return validate_leaf_bounds(page.data, page.len, true, error);
}

static int validate_bucket_value(struct slice value, struct buf *error)
{
    if (value.len < PAGE_BUCKET_HEADER_BYTES) {
        return error_append(error, ERR_CORRUPT, "bucket header of %zu bytes", value.len);
    }
    if (page_bucket_root(value).id != 0) {
        return 0;
    }
    return validate_inline(slice_skip(value, PAGE_BUCKET_HEADER_BYTES), error);
}

static int validate_count(const uint8_t *p, size_t len, struct buf *error)
{
    uint32_t count = page_count(p);
    if (count > PAGE_COUNT_MAX || (len - PAGE_HEADER_BYTES) / PAGE_ELEMENT_BYTES < count) {
        return error_append(error, ERR_CORRUPT, "%u elements do not fit", count);
    }
    return 0;
}

/* Rejects overlapping elements, because rewriting such a page could make it grow without bound. */
static int validate_total(uint64_t total, size_t len, struct buf *error)
{
    return total <= len ? 0
                        : error_append(error, ERR_CORRUPT, "elements of %llu bytes overlap",
                                       (unsigned long long)total);
}

static int validate_leaf_bounds(const uint8_t *p, size_t len, bool is_inline, struct buf *error)
{
    int err = validate_count(p, len, error);
    uint32_t count = page_count(p);
    uint64_t total = PAGE_HEADER_BYTES;
    for (uint32_t i = 0; err == 0 && i < count; i++) {
        const uint8_t *e = page_element(p, i);
        size_t available = len - (size_t)(e - p);
        uint64_t pos = load_le32(e + 4);
        uint64_t ksize = load_le32(e + 8);
        uint64_t vsize = load_le32(e + 12);
        uint32_t flags = load_le32(e);
        if (ksize == 0 || ksize > BOLT_KEY_BYTES_MAX) {
            return error_append(error, ERR_CORRUPT, "element %u has a key of %llu bytes", i,
                                (unsigned long long)ksize);
        }
        if (pos < PAGE_ELEMENT_BYTES || pos + ksize + vsize > available) {
            return error_append(error, ERR_CORRUPT, "element %u lies outside the page", i);
        }
        total += PAGE_ELEMENT_BYTES + ksize + vsize;
        if ((flags & ~(uint32_t)ELEMENT_FLAGS_KNOWN) != 0 || (is_inline && flags != 0)) {
            return error_append(error, ERR_CORRUPT, "element %u has flags 0x%x", i, flags);
        }
        if (flags == PAGE_ELEMENT_BUCKET) {
            err = validate_bucket_value(slice_make(e + pos + ksize, (size_t)vsize), error);
        }
    }
    if (err != 0) {
        return err;
    }
    return validate_total(total, len, error);
}

static int validate_branch_bounds(const uint8_t *p, size_t len, struct buf *error)
{
    int err = validate_count(p, len, error);
    if (err != 0) {
        return err;
    }
    uint32_t count = page_count(p);
    if (count == 0) {
        return error_append(error, ERR_CORRUPT, "branch without elements");
    }
    uint64_t total = PAGE_HEADER_BYTES;
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *e = page_element(p, i);
        size_t available = len - (size_t)(e - p);
        uint64_t pos = load_le32(e);
        uint64_t ksize = load_le32(e + 4);
        if (ksize == 0 || ksize > BOLT_KEY_BYTES_MAX) {
            return error_append(error, ERR_CORRUPT, "element %u has a key of %llu bytes", i,
                                (unsigned long long)ksize);
        }
        if (pos < PAGE_ELEMENT_BYTES || pos + ksize > available) {
            return error_append(error, ERR_CORRUPT, "element %u lies outside the page", i);
        }
        total += PAGE_ELEMENT_BYTES + ksize;
    }
    return validate_total(total, len, error);
}

int page_validate_elements(const uint8_t *p, size_t len, struct buf *error)
{
    ensure(len >= PAGE_HEADER_BYTES);
    switch (page_flags(p)) {
    case PAGE_LEAF: return validate_leaf_bounds(p, len, false, error);
    case PAGE_BRANCH: return validate_branch_bounds(p, len, error);
    default: {
        char type[16];
        page_type_text(page_flags(p), type);
        return error_append(error, ERR_CORRUPT, "found a %s page instead of a branch or leaf page",
                            type);
    }
    }
}

int page_validate_order(const uint8_t *p, struct buf *error)
{
    uint32_t count = page_count(p);
    bool is_leaf = page_is_leaf(p);
    struct slice prev = SLICE_NULL;
    for (uint32_t i = 0; i < count; i++) {
        struct slice key = is_leaf ? page_leaf_key(p, i) : page_branch_key(p, i);
        if (i > 0 && slice_compare(prev, key) >= 0) {
            return error_append(error, ERR_CORRUPT, "key %u is not above the key before it", i);
        }
        prev = key;
        if (is_leaf && page_leaf_flags(p, i) == PAGE_ELEMENT_BUCKET) {
            struct slice value = page_leaf_value(p, i);
            if (page_bucket_root(value).id == 0) {
                int err = page_validate_order(value.data + PAGE_BUCKET_HEADER_BYTES, error);
                if (err != 0) {
                    return err;
                }
            }
        }
    }
    return 0;
}

int page_validate(const uint8_t *p, size_t len, uint64_t id, uint64_t hwm, struct buf *error)
{
    int err = page_validate_header(p, id, hwm, error);
    if (err == 0) {
        err = page_validate_elements(p, len, error);
    }
    if (err != 0) {
        return err;
    }
    return page_validate_order(p, error);
}

/* ---- building ---- */

void page_build_start(struct page_builder *b, uint8_t *page, size_t len, uint64_t id, bool is_leaf,
                      uint32_t count, uint32_t overflow)
{
    ensure(count <= PAGE_COUNT_MAX);
    page_header_put(page, id, is_leaf ? PAGE_LEAF : PAGE_BRANCH, count, overflow);
    *b = (struct page_builder){
        .page = page,
        .len = len,
        .data_off = PAGE_HEADER_BYTES + (size_t)count * PAGE_ELEMENT_BYTES,
    };
    ensure(b->data_off <= len);
}

static uint8_t *build_element(struct page_builder *b, size_t bytes, uint32_t *out_pos)
{
    ensure(b->next < page_count(b->page));
    ensure(bytes <= b->len - b->data_off);
    size_t at = PAGE_HEADER_BYTES + (size_t)b->next * PAGE_ELEMENT_BYTES;
    ensure(b->data_off - at <= UINT32_MAX);
    *out_pos = (uint32_t)(b->data_off - at);
    b->next++;
    return b->page + at;
}

static void build_bytes(struct page_builder *b, struct slice s)
{
    ensure(s.len <= b->len - b->data_off);
    if (s.len > 0) {
        memcpy(b->page + b->data_off, s.data, s.len);
        b->data_off += s.len;
    }
}

void page_build_reserve_checksums(struct page_builder *b)
{
    size_t bytes = (size_t)page_count(b->page) * PAGE_CHECKSUM_BYTES;
    ensure(b->next == 0);
    ensure(!page_is_leaf(b->page));
    ensure(bytes <= b->len - b->data_off);
    b->data_off += bytes;
    b->has_checksums = true;
}

void page_build_branch(struct page_builder *b, struct slice key, struct page_ref child)
{
    uint32_t pos;
    uint32_t i = b->next;
    uint8_t *e = build_element(b, key.len, &pos);
    ensure(key.len > 0);
    ensure(key.len <= BOLT_KEY_BYTES_MAX);
    store_le32(e, pos);
    store_le32(e + 4, (uint32_t)key.len);
    store_le64(e + 8, child.id);
    if (b->has_checksums) {
        uint8_t *checksums =
            b->page + PAGE_HEADER_BYTES + (size_t)page_count(b->page) * PAGE_ELEMENT_BYTES;
        page_ref_encode(checksums + (size_t)i * PAGE_CHECKSUM_BYTES, child);
    }
    build_bytes(b, key);
}

void page_build_leaf(struct page_builder *b, uint32_t flags, struct slice key, struct slice value)
{
    uint32_t pos;
    uint8_t *e = build_element(b, key.len + value.len, &pos);
    ensure(key.len > 0);
    ensure(key.len <= BOLT_KEY_BYTES_MAX);
    store_le32(e, flags);
    store_le32(e + 4, pos);
    store_le32(e + 8, (uint32_t)key.len);
    store_le32(e + 12, (uint32_t)value.len);
    build_bytes(b, key);
    build_bytes(b, value);
}
