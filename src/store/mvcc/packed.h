/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/packed (private): a living key with few revisions in some 10 bytes and the rest of its name.
 *
 * Problem     Ten million keys in 500 MB, names included; and the same bytes must do in a file.
 * Design      The rest of the name, then fields as narrow as they can be; the last two bytes say how
 *             narrow. So an entry is read from its end, where one field is a load and a mask, and a
 *             name is compared where it begins, without a look at the fields.
 *
 *               name | older revisions (16 each), oldest first | lease (8) | sub | version - 1 |
 *               distance to the create revision | main | len of the newest record | bits
 *
 *               bits  0-1   bytes of len - 1        8-9    version - 1: 0 1 2 4 bytes
 *                     2-4   bytes of main           10-11  sub: 0 1 2 4 bytes
 *                     5-7   bytes of the distance   12     there is a lease
 *                                                   13-15  older revisions
 *
 *             All little-endian. 7 older revisions mean that the key has a record of its own, to
 *             which the 8 bytes before point.
 * Invariants  P1 8 bytes behind an entry can be read, whoever they belong to.
 * Failure     Bytes of a file are validated before anything else looks at them.
 * See         test/unit/mvcc/packed_test.c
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
    PACKED_HAS_HISTORY = 7 << 13,                         /* more than one revision, or dead */
    PACKED_MAY_HAVE_LEASE = 1 << 12 | PACKED_HAS_HISTORY, /* a record says it itself */
};

extern const uint64_t packed_masks[9]; /* by number of bytes */

/* Here and below: end is where the entry ends. */
static inline bool packed_is_pointer(const uint8_t *end)
{
    return load_le16(end - PACKED_FLAGS_BYTES) == PACKED_IS_POINTER;
}

/* Of a code of two bits: 0 1 2 4. */
static inline unsigned packed_width(unsigned code)
{
    return (1u << (code & 3)) >> 1;
}

/* Length of the newest record. */
static inline uint32_t packed_record_len(const uint8_t *end)
{
    unsigned width = (load_le16(end - PACKED_FLAGS_BYTES) & 3) + 1u;
    return load_le32(end - PACKED_FLAGS_BYTES - width) & (uint32_t)packed_masks[width];
}

static inline size_t packed_fields_bytes(const uint8_t *end)
{
    unsigned flags = load_le16(end - PACKED_FLAGS_BYTES);
    return PACKED_FLAGS_BYTES + 1u + (flags & 3) + (flags >> 2 & 7) + (flags >> 5 & 7) +
           packed_width(flags >> 8) + packed_width(flags >> 10) + (flags >> 12 & 1) * 8 +
           (size_t)(flags >> 13) * sizeof(struct keyrev);
}

static inline uint64_t packed_read_back(const uint8_t **p, unsigned width)
{
    *p -= width;
    return load_le64(*p) & packed_masks[width];
}

/* The older revisions of an entry whose other fields begin at p. */
const uint8_t *packed_decode_older(const uint8_t *p, unsigned count, struct keyrev *out);

/* All of a view but its key; returns where the fields begin. */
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

/* Whether this form is for that history, and a name so long. */
bool packed_fits(const struct keyview *v);
/* The fields of an entry; returns their number of bytes, PACKED_PADDING more may be touched.  The view
 * fits. */
size_t packed_encode(const struct keyview *v, uint8_t *out);
/* False: bytes that are no entry.  They lie where those of P1 can be read; skip: what its name
 * shares. */
bool packed_is_valid(struct slice entry, size_t prefix_len);

#endif
