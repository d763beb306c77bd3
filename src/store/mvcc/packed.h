/* SPDX-License-Identifier: Apache-2.0
 *
 * Compact encoding of a live key with few revisions: its suffix plus about 10 bytes.
 *
 * The goal is ten million keys in 500 MB, using the same bytes in memory and in the index file.
 * Each field uses as few bytes as possible, and the last two bytes hold the widths. Fields are
 * decoded backward from the end, with one load and one mask each. The suffix is compared from the
 * start without decoding anything.
 *
 *   suffix | older revisions (16 each, oldest first) | lease (8) | sub | version - 1 |
 *   main - create revision | main | length of the newest record | flags
 *
 *   flags  0-1  width of the length - 1     8-9    width of version - 1: 0, 1, 2, 4
 *          2-4  width of main               10-11  width of sub: 0, 1, 2, 4
 *          5-7  width of main - create      12     has a lease
 *                                           13-15  number of older revisions
 *
 * All fields are little-endian. A count of 7 older revisions marks a pointer entry: the preceding 8
 * bytes point to a keyhistory. Functions identify an entry by `end`, the address just past it.
 *
 * Invariant P1: the 8 bytes after an entry are readable.
 * Entries from a file must pass packed_is_valid before any other use.
 * Tests: test/unit/mvcc/packed_test.c.
 */
#ifndef MVCC_PACKED_H
#define MVCC_PACKED_H

#include "base/bytes.h"
#include "mvcc/keyview.h"

enum {
    PACKED_FLAGS_BYTES = 2,
    PACKED_FIELDS_MAX = PACKED_FLAGS_BYTES + 4 + 7 + 7 + 4 + 4 + 8 + (KEYVIEW_REVS_MAX - 1) * 16,
    PACKED_PADDING = 8, /* P1 */
    PACKED_KEY_MAX = 512,
    PACKED_IS_POINTER = 7 << 13,
    PACKED_HAS_HISTORY = 7 << 13, /* more than one revision, or deleted */
    /* pointer entries must be checked individually */
    PACKED_MAY_HAVE_LEASE = 1 << 12 | PACKED_HAS_HISTORY,
};

extern const uint64_t packed_masks[9]; /* packed_masks[n] selects the low n bytes */

/* Returns true if the entry points to a keyhistory. */
static inline bool packed_is_pointer(const uint8_t *end)
{
    return load_le16(end - PACKED_FLAGS_BYTES) == PACKED_IS_POINTER;
}

/* Returns true if the entry has older revisions or points to a keyhistory. */
static inline bool packed_has_history(const uint8_t *end)
{
    return (load_le16(end - PACKED_FLAGS_BYTES) & PACKED_HAS_HISTORY) != 0;
}

/* Maps a 2-bit width code to 0, 1, 2 or 4 bytes. */
static inline unsigned packed_width(unsigned code)
{
    return (1u << (code & 3)) >> 1;
}

/* Returns the length of the key's newest record. */
static inline uint32_t packed_record_len(const uint8_t *end)
{
    unsigned width = (load_le16(end - PACKED_FLAGS_BYTES) & 3) + 1u;
    return load_le32(end - PACKED_FLAGS_BYTES - width) & (uint32_t)packed_masks[width];
}

/* Returns the size of the entry without its suffix. */
static inline size_t packed_fields_bytes(const uint8_t *end)
{
    unsigned flags = load_le16(end - PACKED_FLAGS_BYTES);
    return PACKED_FLAGS_BYTES + 1u + (flags & 3) + (flags >> 2 & 7) + (flags >> 5 & 7) +
           packed_width(flags >> 8) + packed_width(flags >> 10) + (flags >> 12 & 1) * 8 +
           (size_t)(flags >> 13) * sizeof(struct keyrev);
}

/* Moves *p back by `width` bytes and returns the integer there. */
static inline uint64_t packed_read_back(const uint8_t **p, unsigned width)
{
    *p -= width;
    return load_le64(*p) & packed_masks[width];
}

/* Decodes the `count` older revisions that end at `p`. Returns their start. */
const uint8_t *packed_decode_older(const uint8_t *p, unsigned count, struct keyrev *out);

/* Decodes everything except the key. Returns the start of the fields. */
static inline const uint8_t *packed_decode(const uint8_t *end, struct keyview *out)
{
    const uint8_t *p = end - PACKED_FLAGS_BYTES;
    unsigned flags = load_le16(p);
    unsigned older = flags >> 13;
    struct keyrev *last = &out->revs[older];
    last->len = (uint32_t)packed_read_back(&p, (flags & 3) + 1);
    last->main = (int64_t)packed_read_back(&p, flags >> 2 & 7);
    out->create_rev = last->main - (int64_t)packed_read_back(&p, flags >> 5 & 7);
    out->version = (int64_t)packed_read_back(&p, packed_width(flags >> 8)) + 1;
    last->sub_tombstone = (uint32_t)packed_read_back(&p, packed_width(flags >> 10)) * 2;
    out->lease = (int64_t)packed_read_back(&p, (flags >> 12 & 1) * 8);
    out->history = NULL;
    out->count = older + 1;
    return older == 0 ? p : packed_decode_older(p, older, out->revs);
}

/* Returns true if the view's key and revisions can be packed. */
bool packed_fits(const struct keyview *v);
/* Encodes the fields of a view that fits and returns their size. May overwrite PACKED_PADDING more
 * bytes. */
size_t packed_encode(const struct keyview *v, uint8_t *out);
/* Validates an untrusted entry of a leaf whose prefix is `prefix_len` bytes long. Requires P1. */
bool packed_is_valid(struct slice entry, size_t prefix_len);

#endif
