/* SPDX-License-Identifier: Apache-2.0
 *
 * The two meta pages, which select the current state of the file.
 *
 * bbolt's part, by byte offset in the page:
 *
 *     16 magic u32      20 version u32    24 pageSize u32    28 flags u32
 *     32 root u64       40 root sequence u64                 48 freelist u64
 *     56 hwm u64        64 txid u64       72 FNV-1a 64 of bytes 16..71
 *
 * Cairn's extension (struct meta_ext) follows in the same sector. bbolt writes whole meta pages
 * with zeros there, so an extension never describes a state that etcd committed.
 *
 *     80 magic u32              84 flags u32            88 index ID, 16 bytes
 *     104 index revision i64    112 record count u64    120 record sum u64
 *     128 root checksum u32     132 root pages u8       133 zeros
 *     136 unreachable pages u64 144 zeros               156 CRC-32C of bytes 0..155
 *
 * Thread: any; all functions are pure.
 * See storage-formats.md 1.2; test/unit/bolt/corruption_test.c.
 */
#ifndef BOLT_META_H
#define BOLT_META_H

#include "base/slice.h"
#include "bolt/bolt.h"
#include "base/buf.h"
#include "base/err.h"

enum {
    META_OFFSET = 16,            /* after the page header */
    META_CHECKSUMMED_BYTES = 56, /* covered by bbolt's checksum */
    META_PAGE_BYTES = 80,        /* bytes of the page that bbolt uses */
    META_EXT_BYTES = 160,        /* the same, including the extension */
};
#define META_MAGIC 0xED0CDAEDu
#define META_VERSION 2u
#define META_NO_FREELIST UINT64_MAX
#define META_TXID_MAX (UINT64_MAX / 2) /* txids only increase and must not wrap */

/* Count and checksum of all records of a bucket. `sum` adds up a hash of each record, so files with
 * the same records have the same sum, whatever their layout or write order. */
struct bolt_rolling_checksum {
    bool is_known;
    uint64_t count;
    uint64_t sum;
};

/* Adds a record to the checksum. */
void bolt_rolling_checksum_add(struct bolt_rolling_checksum *r, struct slice key,
                               struct slice value);
/* Removes a record that was added before. */
void bolt_rolling_checksum_remove(struct bolt_rolling_checksum *r, struct slice key,
                                  struct slice value);

struct free_count {
    bool is_known;
    uint64_t pages;
};

/* Cairn's extension of the meta page. All zeros if it is absent. */
struct meta_ext {
    struct bolt_index_ref index;          /* the key index file that belongs to this state */
    struct bolt_rolling_checksum records; /* rolling checksum of the record bucket */
    uint32_t root_checksum; /* of the root bucket's extent; as in page_ref, like root_pages */
    uint8_t root_pages;
    struct free_count free; /* pages that no tree reaches */
};

struct meta {
    uint32_t page_size;
    uint32_t flags;
    uint64_t root;
    uint64_t sequence;
    uint64_t freelist; /* page number, or META_NO_FREELIST */
    uint64_t hwm;
    uint64_t txid;
    struct meta_ext ext; /* not set by meta_decode */
};

/* Decodes a page of at least META_PAGE_BYTES. Returns 0, ERR_CORRUPT (wrong magic), ERR_VERSION or
 * ERR_CHECKSUM. */
MUST_USE int meta_decode(const uint8_t *page, struct meta *out);
/* Returns the txid field without validating the page. */
uint64_t meta_raw_txid(const uint8_t *page);
/* Writes the page header and meta fields of page `id`. Leaves the rest of the page unchanged. */
void meta_encode(const struct meta *m, uint64_t id, uint8_t *page);
/* Decodes the valid page with the higher txid (storage-formats 1.2). If both are invalid, returns
 * the error of page 0. */
MUST_USE int meta_choose(const uint8_t *page0, const uint8_t *page1, struct meta *out);
/* Checks the page size, root, txid, freelist and high-water mark against each other and the file
 * length. Returns 0 or ERR_CORRUPT.
 * `error` may be NULL. */
MUST_USE int meta_validate(const struct meta *m, uint64_t file_bytes, struct buf *error);
/* Returns true for a power of two from BOLT_PAGE_SIZE_MIN to BOLT_PAGE_SIZE_MAX. */
bool meta_page_size_is_usable(uint32_t page_size);
/* Writes the extension into a page of at least META_EXT_BYTES. Call it after meta_encode. */
void meta_ext_encode(const struct meta_ext *w, uint8_t *page);
/* Reads the extension. Sets `out` to zeros if it is absent or fails its checksum. */
void meta_ext_decode(const uint8_t *page, struct meta_ext *out);
/* Sets m->ext from the page that meta_choose took `m` from. Each page holds META_EXT_BYTES. An
 * extension of all zeros is absent (bbolt wrote the page). Returns ERR_CORRUPT if any other
 * extension fails its checksum, because the root page could then not be verified. */
MUST_USE int meta_extension_load(const uint8_t *page0, const uint8_t *page1, struct meta *m);
/* Returns bbolt's message for an error of meta_decode. */
const char *meta_error_text(int err);

#endif
