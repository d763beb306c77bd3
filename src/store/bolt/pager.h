/* SPDX-License-Identifier: Apache-2.0
 *
 * Pager: resolves page references to validated frames, from the cache or the disk.
 *
 * Thread: any (see bolt.h).
 * Errors: ERR_COLD; or ERR_IO, ERR_NOMEM and ERR_CORRUPT, with a message stored by db_report.
 */
#ifndef BOLT_PAGER_H
#define BOLT_PAGER_H

#include "bolt/internal.h"

/* Returns a referenced branch or leaf extent of the tx's state. An extent read from the file is
 * verified against the checksum in `ref`, if there is one. */
MUST_USE int pager_get(struct bolt_tx *tx, struct page_ref ref, unsigned read_flags,
                       struct bolt_frame **out);
/* Like pager_get, but reads from the disk, bypassing this cache and the kernel's. Corruption is
 * recorded (corrupt_pages.h), and is an error only if the correct contents are unknown. */
MUST_USE int pager_read_direct(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out);
/* Reads the extent as a copy of the file would contain it, bypassing the page cache. Corruption is
 * recorded (corrupt_pages.h) and returned as an error even if the correct contents are known. */
MUST_USE int pager_verify(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out);
/* Reads an extent of any type without the cache, validating only its header. For the checker and
 * the stored freelist. On ERR_CORRUPT, appends the cause to `error` and records nothing. */
MUST_USE int pager_read_raw(struct bolt_tx *tx, uint64_t id, struct buf *error,
                            struct bolt_frame **out);
/* Reads exactly `len` bytes at `off`. Returns 0, ERR_IO or
 * ERR_TRUNCATED. */
MUST_USE int pager_read_bytes(struct bolt_db *db, void *dst, size_t len, uint64_t off);

#endif
