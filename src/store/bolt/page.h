/* SPDX-License-Identifier: Apache-2.0
 *
 * On-disk layout of tree pages: accessors, search, validation and building.
 *
 * Offsets in a page are untrusted input. page_validate checks them once, after which all accessors
 * are safe without further checks. Loads use memcpy, so the page of an inline bucket may be
 * unaligned.
 *
 *     extent:          0 id u64 | 8 flags u16 | 10 count u16 | 12 overflow u32 |
 *                      16 elements (16 bytes each)
 *     branch element:  0 pos u32 | 4 ksize u32 | 8 child u64
 *     leaf element:    0 flags u32 | 4 pos u32 | 8 ksize u32 | 12 vsize u32
 *     bucket value:    0 root u64 (0: inline) | 8 sequence u64 |
 *                      16 inline page, or the root's checksum entry
 *     checksum entry:  0 checksum u32 | 4 pages u8 (0: more than 255)
 *
 * `pos` is relative to the start of its element. Branches written by Cairn have one checksum entry
 * per child between the elements and the keys. Other writers put the first key directly after the
 * elements, which distinguishes the two layouts.
 *
 * Thread: any; all functions are pure.
 * See storage-formats.md 1.1, 1.3, 1.4; test/unit/bolt/page_test.c; test/fuzz/bolt_page_fuzz.c.
 */
#ifndef BOLT_PAGE_H
#define BOLT_PAGE_H

#include "base/bytes.h"
#include "base/slice.h"
#include "base/buf.h"
#include "base/err.h"

enum {
    PAGE_HEADER_BYTES = 16,
    PAGE_ELEMENT_BYTES = 16,
    PAGE_COUNT_MAX = 65534,
    PAGE_BUCKET_HEADER_BYTES = 16,
    PAGE_CHECKSUM_BYTES = 5,
};

enum page_flag {
    PAGE_BRANCH = 0x01,
    PAGE_LEAF = 0x02,
    PAGE_META = 0x04,
    PAGE_FREELIST = 0x10,
};

enum { PAGE_ELEMENT_BUCKET = 1 };

/* A parent's reference to an extent. */
struct page_ref {
    uint64_t id;
    uint32_t checksum; /* page_checksum of the whole extent; 0: none is stored */
    uint8_t pages;     /* 0: unknown, or more than 255 */
};

/* Returns the CRC-32C of an extent, with 0 mapped to 1. */
uint32_t page_checksum(const uint8_t *extent, size_t len);

/* Writes the checksum entry of `ref` at `p`. */
static inline void page_ref_encode(uint8_t *p, struct page_ref ref)
{
    store_le32(p, ref.checksum);
    p[4] = ref.pages;
}

/* Reads the checksum entry at `p` for page `id`. */
static inline struct page_ref page_ref_decode(const uint8_t *p, uint64_t id)
{
    return (struct page_ref){id, load_le32(p), p[4]};
}

/* ---- header ---- */

/* Returns the page's own number. */
static inline uint64_t page_id(const uint8_t *p)
{
    return load_le64(p);
}

/* Returns the page type (enum page_flag). */
static inline unsigned page_flags(const uint8_t *p)
{
    return load_le16(p + 8);
}

/* Returns the number of elements. */
static inline uint32_t page_count(const uint8_t *p)
{
    return load_le16(p + 10);
}

/* Returns the number of pages in the extent after the first. */
static inline uint32_t page_overflow(const uint8_t *p)
{
    return load_le32(p + 12);
}

/* Returns true for a leaf page. */
static inline bool page_is_leaf(const uint8_t *p)
{
    return (page_flags(p) & PAGE_LEAF) != 0;
}

/* Writes the page header. */
void page_header_put(uint8_t *p, uint64_t id, unsigned flags, uint32_t count, uint32_t overflow);

/* ---- elements (the page must be validated, and i < count) ---- */

/* Returns the header of element `i`. */
static inline const uint8_t *page_element(const uint8_t *p, uint32_t i)
{
    return p + PAGE_HEADER_BYTES + (size_t)i * PAGE_ELEMENT_BYTES;
}

/* Returns the key of branch element `i`. */
static inline struct slice page_branch_key(const uint8_t *p, uint32_t i)
{
    const uint8_t *e = page_element(p, i);
    return slice_make(e + load_le32(e), load_le32(e + 4));
}

/* Returns the reference to child `i`, with its checksum if the branch stores one. */
static inline struct page_ref page_branch_child(const uint8_t *p, uint32_t i)
{
    const uint8_t *checksums = page_element(p, page_count(p));
    uint32_t first = load_le32(page_element(p, 0)); /* offset of the first key */
    uint64_t id = load_le64(page_element(p, i) + 8);
    if (first != page_count(p) * (PAGE_ELEMENT_BYTES + PAGE_CHECKSUM_BYTES)) {
        return (struct page_ref){.id = id};
    }
    return page_ref_decode(checksums + (size_t)i * PAGE_CHECKSUM_BYTES, id);
}

/* Returns PAGE_ELEMENT_BUCKET or 0. */
static inline uint32_t page_leaf_flags(const uint8_t *p, uint32_t i)
{
    return load_le32(page_element(p, i));
}

/* Returns the key of leaf element `i`. */
static inline struct slice page_leaf_key(const uint8_t *p, uint32_t i)
{
    const uint8_t *e = page_element(p, i);
    return slice_make(e + load_le32(e + 4), load_le32(e + 8));
}

/* Returns the value of leaf element `i`. */
static inline struct slice page_leaf_value(const uint8_t *p, uint32_t i)
{
    const uint8_t *e = page_element(p, i);
    return slice_make(e + load_le32(e + 4) + load_le32(e + 8), load_le32(e + 12));
}

/* Returns key `i` of a leaf or branch. */
static inline struct slice page_key(const uint8_t *p, uint32_t i)
{
    return page_is_leaf(p) ? page_leaf_key(p, i) : page_branch_key(p, i);
}

/* Returns the first element with a key >= `key`, or the count if there is none. Sets *out_exact if
 * the keys are equal. */
uint32_t page_leaf_search(const uint8_t *p, struct slice key, bool *out_exact);
/* Prefetches the leaf's first and last key into the CPU cache. Keys are far apart, because each
 * precedes its value. */
void page_leaf_prefetch_ends(const uint8_t *p);
/* Prefetches the keys around the estimated position of `key`. Call it after
 * page_leaf_prefetch_ends. */
void page_leaf_prefetch(const uint8_t *p, struct slice key);
/* Returns the child that covers `key`: the last element with a key <= `key`, or 0. The branch must
 * not be empty. */
uint32_t page_branch_search(const uint8_t *p, struct slice key);
/* Returns true if child `i` covers `key`. Cheaper than a search when consecutive lookups use nearby
 * keys. */
bool page_branch_covers(const uint8_t *p, uint32_t i, struct slice key);

/* ---- validation ---- */

/* Checks the page number, the type, and that the extent ends below `hwm`. Needs PAGE_HEADER_BYTES
 * at `p`. Like the next three functions, returns 0 or ERR_CORRUPT. `error` may be NULL. */
MUST_USE int page_validate_header(const uint8_t *p, uint64_t id, uint64_t hwm, struct buf *error);
/* Checks element bounds, bucket values and inline buckets in an extent of `len` bytes. */
MUST_USE int page_validate_elements(const uint8_t *p, size_t len, struct buf *error);
/* Checks that keys are strictly ascending, also in inline buckets. */
MUST_USE int page_validate_order(const uint8_t *p, struct buf *error);
/* Runs all three checks on a branch or leaf extent. */
MUST_USE int page_validate(const uint8_t *p, size_t len, uint64_t id, uint64_t hwm,
                           struct buf *error);
/* Writes bbolt's name of a page type: "branch", "leaf", "meta", "freelist" or "unknown<XX>". */
void page_type_text(unsigned flags, char out[16]);

/* ---- bucket values (validated) ---- */

/* Returns the reference to the bucket's root. Its id is 0 for an inline bucket. */
static inline struct page_ref page_bucket_root(struct slice value)
{
    uint64_t id = load_le64(value.data);
    if (id == 0 || value.len != PAGE_BUCKET_HEADER_BYTES + PAGE_CHECKSUM_BYTES) {
        return (struct page_ref){.id = id};
    }
    return page_ref_decode(value.data + PAGE_BUCKET_HEADER_BYTES, id);
}

/* Returns the bucket's sequence number. */
static inline uint64_t page_bucket_sequence(struct slice value)
{
    return load_le64(value.data + 8);
}

/* ---- building ---- */

struct page_builder {
    uint8_t *page;
    size_t len;      /* of the extent or inline page */
    size_t data_off; /* offset of the next key */
    uint32_t next;
    bool has_checksums;
};

/* Starts a page in `len` bytes of zeroed memory. Exactly `count` elements must follow. */
void page_build_start(struct page_builder *b, uint8_t *page, size_t len, uint64_t id, bool is_leaf,
                      uint32_t count, uint32_t overflow);
/* Reserves the checksum entries of a branch. Call it directly after page_build_start. */
void page_build_reserve_checksums(struct page_builder *b);
/* Appends a branch element. */
void page_build_branch(struct page_builder *b, struct slice key, struct page_ref child);
/* Appends a leaf element. */
void page_build_leaf(struct page_builder *b, uint32_t flags, struct slice key, struct slice value);

#endif
