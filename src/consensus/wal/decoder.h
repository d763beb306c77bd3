/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads records from consecutive WAL segments and verifies their rolling CRC. Private to wal.
 *
 * Startup scans hundreds of megabytes, so records are not copied. The decoder reads
 * reference-counted chunks, and a record's data points into the current one. The data is valid
 * until the next call, or for as long as the caller holds a reference to `d->chunk`. A record that
 * crosses the end of a chunk is moved to the next chunk.
 *
 * A torn write can be repaired, but corruption cannot. A record counts as torn if it extends past
 * the end of its file, or if it is invalid, is in the last segment and its part of some sector is
 * all zeros (storage-formats 3.10).
 *
 * Invariants:
 * D1  valid_off is the end of the last complete record and a multiple of 8.
 * D2  A chunk with outside references is never modified.
 * D3  Every length from the file is checked against the file size before use.
 */
#ifndef WAL_DECODER_H
#define WAL_DECODER_H

#include "wal/name.h"
#include "wal/record.h"

/* An open segment. */
struct wal_source {
    struct env_file *file;
    struct wal_name name;
    uint64_t size; /* bytes, at the time of opening */
};

enum { WAL_CHUNK_BYTES = 1 << 20 };

struct wal_decoder {
    const struct wal_source *sources;
    size_t count;
    size_t source_index; /* segment being read */
    uint64_t valid_off;  /* end of the last complete record in that segment */
    uint32_t crc;
    struct rcbuf *chunk;
    size_t begin;     /* chunk[begin] is the byte at valid_off */
    struct buf error; /* see wal_decoder_error */
};

/* Starts at the beginning of `sources`, which the caller owns. */
void wal_decoder_init(struct wal_decoder *d, const struct wal_source *sources, size_t count);
/* Appends the message for the failure of wal_decoder_next, if it has one. `error` may be NULL. */
void wal_decoder_error(const struct wal_decoder *d, struct buf *error);
/* Starts at offset `off` of the first segment instead. `crc` is the rolling CRC there. */
void wal_decoder_seek(struct wal_decoder *d, uint64_t off, uint32_t crc);
/* Releases the current chunk. */
void wal_decoder_deinit(struct wal_decoder *d);
/* Reads the next record. Returns ERR_END after the last one, ERR_TRUNCATED where etcd reports
 * "unexpected EOF", ERR_CHECKSUM, ERR_MALFORMED, ERR_NOMEM or a disk error. */
MUST_USE int wal_decoder_next(struct wal_decoder *d, struct wal_record *out);

/* Opens the segments from names->items[first] on and returns a new array. With `write`, they are
 * opened read-write and locked. */
MUST_USE int wal_sources_open(struct env_disk *disk, const char *dir, const struct wal_names *names,
                              size_t first, bool write, struct wal_source **out, size_t *out_count,
                              struct buf *error);
/* Closes the segments and frees the array. */
void wal_sources_close(struct wal_source *sources, size_t count);

#endif
