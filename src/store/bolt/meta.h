/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/meta: the two meta pages: which state of the file rules.
 *
 *   in the page:  16 magic u32 | 20 version u32 | 24 pageSize u32 | 28 flags u32 | 32 root u64 |
 *                 40 root sequence u64 | 48 freelist u64 | 56 hwm u64 | 64 txid u64 |
 *                 72 FNV-1a 64 of bytes 16..71
 *
 * Behind that, in the same sector, stands what only Cairn knows of a state (struct words). bbolt writes
 * meta pages whole, with zeros there: the first commit of an etcd takes these words away by itself,
 * so they never speak of a state that is not ours.
 *
 *   in the page:  80 magic u32 | 84 flags u32 | 88 index id, 16 bytes | 104 index revision i64 |
 *                 112 records u64 | 120 sum of the records u64 | 128 sum of the root's page run u32 |
 *                 132 its pages u8 | 133 zeros | 136 pages that no tree reaches u64 | 144 zeros |
 *                 156 CRC-32C of bytes 0..155
 *
 * Thread      any; pure functions of the bytes.
 * See         storage-formats.md 1.2; test/unit/bolt/corruption_test.c
 */
#ifndef BOLT_META_H
#define BOLT_META_H

#include "base/slice.h"
#include "bolt/bolt.h"
#include "bolt/error.h"

enum {
    META_OFFSET = 16,            /* behind the page header */
    META_CHECKSUMMED_BYTES = 56, /* that the checksum covers */
    META_PAGE_BYTES = 80,        /* of a page that say something to bbolt */
    META_EXT_BYTES = 160,        /* ... and to us */
};
#define META_MAGIC 0xED0CDAEDu
#define META_VERSION 2u
#define META_NO_FREELIST UINT64_MAX
#define META_TXID_MAX (UINT64_MAX / 2) /* txids only rise, and never wrap */

struct free_count {
    bool is_known;
    uint64_t pages;
};

/* All zeros: nothing is known. */
struct meta_ext {
    struct bolt_index_ref index;          /* the file of the key index that belongs to the state */
    struct bolt_rolling_checksum records; /* of the bucket that is counted */
    uint32_t root_checksum;               /* as of page_ref, of the root bucket's run */
    uint8_t root_pages;
    struct free_count free; /* pages that no tree reaches */
};

struct meta {
    uint32_t page_size;
    uint32_t flags;
    uint64_t root;
    uint64_t sequence;
    uint64_t freelist; /* page, or META_NO_FREELIST */
    uint64_t hwm;
    uint64_t txid;
    struct meta_ext ext; /* by meta_ext_decode only */
};

/* page holds at least META_PAGE_BYTES. ERR_CORRUPT (magic), ERR_VERSION, ERR_CHECKSUM. */
MUST_USE int meta_decode(const uint8_t *page, struct meta *out);
/* Magic, version and checksum aside: what a raw txid is compared by. */
uint64_t meta_raw_txid(const uint8_t *page);
/* Writes header and meta of page id; the rest of the page is the caller's. */
void meta_encode(const struct meta *m, uint64_t id, uint8_t *page);
/* The rule of 1.2 over both pages; the error is that of page 0. */
MUST_USE int meta_choose(const uint8_t *page0, const uint8_t *page1, struct meta *out);
/* Fields that the checksum cannot vouch for: page size, root, freelist and hwm against the file. */
MUST_USE int meta_validate(const struct meta *m, uint64_t file_bytes, struct bolt_error *detail);
/* A power of two in BOLT_PAGE_SIZE_MIN .. BOLT_PAGE_SIZE_MAX. */
bool meta_page_size_is_usable(uint32_t page_size);
/* Both of a page of at least META_EXT_BYTES, with its meta in it. Words that are not there, or not
 * those of this very meta, are none. */
void meta_ext_encode(const struct meta_ext *w, uint8_t *page);
void meta_ext_decode(const uint8_t *page, struct meta_ext *out);
/* Sets m->words from the page that meta_choose took `m` from. Each page holds META_EXT_BYTES.
 * An extension of all zeros is absent (bbolt wrote the page). Returns ERR_CORRUPT if any other
 * extension fails its checksum, because the root page could then not be verified. */
MUST_USE int meta_extension_load(const uint8_t *page0, const uint8_t *page1, struct meta *m);
/* bbolt's words for an error of meta_decode. */
const char *meta_error_text(int err);

#endif
