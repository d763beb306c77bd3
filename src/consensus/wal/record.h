/* SPDX-License-Identifier: Apache-2.0
 *
 * Framing and checksum of one WAL record (storage-formats 3.2-3.3). Private to wal.
 *
 *     0        8                           8+n     8+n+pad (multiple of 8)
 *     | length | 08 type 10 crc 1a len data | zeros |
 *
 * `length` is little-endian. Its low 56 bits are n. Its top byte is 0x80 | pad if n is not a
 * multiple of 8. `crc` is a rolling CRC-32C over the data of all records up to and including this
 * one.
 *
 * A *sync mark* states that all earlier bytes of the segment were durable before it was written. It
 * is a CRC record, which etcd accepts anywhere and whose data etcd ignores. Its data is the low 32
 * bits of its own offset, so that a copy of a WAL inside a client's value is not taken for a mark.
 */
#ifndef WAL_RECORD_H
#define WAL_RECORD_H

#include "base/buf.h"

enum wal_record_type {
    WAL_RECORD_METADATA = 1,
    WAL_RECORD_ENTRY = 2,
    WAL_RECORD_STATE = 3,
    WAL_RECORD_CRC = 4,
    WAL_RECORD_SNAPSHOT = 5,
};

enum { WAL_FRAME_BYTES = 8, WAL_SECTOR_BYTES = 512 };

struct wal_record {
    uint64_t type;
    uint32_t crc;
    struct slice data;
};

/* Splits a length field into the record size and the padding, in bytes. */
void wal_frame_decode(uint64_t field, uint64_t *out_len, uint64_t *out_pad);
/* Returns the length field for a record of `len` bytes. */
uint64_t wal_frame_encode(size_t len);

/* Appends a record whose data is `head` followed by `tail`, and updates `*rolling_crc`. */
void wal_record_put(struct buf *out, enum wal_record_type type, struct slice head,
                    struct slice tail, uint32_t *rolling_crc);
/* Appends the CRC record that starts a segment. */
void wal_record_put_crc(struct buf *out, uint32_t rolling_crc);
/* Appends a sync mark that will be written at `off` of its segment. */
void wal_record_put_sync_mark(struct buf *out, uint32_t rolling_crc, uint64_t off);

enum wal_record_kind { WAL_NO_RECORD, WAL_OTHER_RECORD, WAL_SYNC_MARK };
enum { WAL_RECOGNIZE_BYTES = 32 };

/* Returns what starts at `bytes`, which are at `off` of their segment. Reads at most
 * WAL_RECOGNIZE_BYTES, and checks only that the frame and the record's header agree. Sets *out_crc
 * to a record's stored CRC. */
enum wal_record_kind wal_record_recognize(struct slice bytes, uint64_t off, uint32_t *out_crc);

/* Decodes a walpb.Record without its frame. `out->data` points into `in`. Returns 0 or
 * ERR_MALFORMED. */
MUST_USE int wal_record_parse(struct slice in, struct wal_record *out);

/* Returns true if the part of `data` in any one sector is all zeros, which indicates a torn write.
 * `off` is the file offset of `data`. */
bool wal_record_is_torn(struct slice data, uint64_t off);

#endif
