/* SPDX-License-Identifier: Apache-2.0
 *
 * Sparse copy-on-write contents of a simulated file.
 *
 * Data is stored in reference-counted 4 KiB chunks that copies share. Regions never written take no
 * chunks.
 *
 * Thread: single-threaded.
 */
#ifndef SIM_WORLD_BLOB_H
#define SIM_WORLD_BLOB_H

#include <stddef.h>
#include <stdint.h>

struct blob_chunk;

struct blob {
    uint64_t size;
    struct blob_chunk **chunks; /* NULL entries and chunks past chunk_count read as zeros */
    size_t chunk_count;
};

/* Initializes an empty blob. */
void blob_init(struct blob *b);
/* Releases the chunks and leaves the blob empty. */
void blob_deinit(struct blob *b);
/* Initializes `out` as a copy of `b`. Release it with blob_deinit. */
void blob_copy(struct blob *out, const struct blob *b);
/* Writes `len` bytes at offset `off`, extending the blob if needed. */
void blob_write(struct blob *b, const void *data, size_t len, uint64_t off);
/* Returns the number of bytes read, which is less than `len` at the end of the blob. */
size_t blob_read(const struct blob *b, void *dst, size_t len, uint64_t off);
/* Truncates the blob or extends it with zeros. */
void blob_resize(struct blob *b, uint64_t size);

#endif
