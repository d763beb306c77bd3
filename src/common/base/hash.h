/* SPDX-License-Identifier: Apache-2.0
 *
 * Checksums and hashes used by the file formats (storage-formats, top table).
 *
 * CRC-32C comes from ISA-L, and SHA from OpenSSL. Thread: any.
 */
#ifndef BASE_HASH_H
#define BASE_HASH_H

#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

enum { SHA256_BYTES = 32, SHA1_BYTES = 20 };

/* Returns the CRC-32C of `data`. Pass 0 as `crc` to start, or an earlier result to continue. */
uint32_t crc32c(uint32_t crc, const void *data, size_t len);
#define FNV1A64_EMPTY UINT64_C(0xcbf29ce484222325) /* hash of the empty string */
/* Returns the 64-bit FNV-1a hash of `data`. */
uint64_t fnv1a64(const void *data, size_t len);
/* Continues FNV-1a. `h` is the hash of the preceding bytes. */
uint64_t fnv1a64_update(uint64_t h, const void *data, size_t len);
/* Writes the SHA-1 digest of `data` to `out`. */
void sha1(const void *data, size_t len, uint8_t out[SHA1_BYTES]);

struct sha256; /* incremental SHA-256 state */
/* Starts a SHA-256 computation. sha256_finish frees it. */
struct sha256 *sha256_create(void);
/* Adds `data` to the hash. On long input it calls thread_yield every 16 KiB. */
void sha256_update(struct sha256 *s, const void *data, size_t len);
/* Writes the digest to `out` and frees `s`. */
void sha256_finish(struct sha256 *s, uint8_t out[SHA256_BYTES]);

struct gmac;
/* Starts AES-128-GMAC with a key and nonce of zeros. That is a checksum against accidents, not against forgery. It is several
 * times as fast as SHA-256, and unrelated to CRC-32C. gmac_finish frees it. */
struct gmac *gmac_create(void);
/* Adds at most INT32_MAX bytes. */
void gmac_update(struct gmac *g, const void *data, size_t len);
/* Returns the first 8 bytes of the tag as a little-endian number, and frees `g`. */
uint64_t gmac_finish(struct gmac *g);

#endif
