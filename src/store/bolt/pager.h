/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/pager: page numbers to validated frames: cache first, then the disk.
 *
 * Thread      any (see bolt.h).
 * Failure     ERR_COLD, ERR_IO, ERR_NOMEM, ERR_CORRUPT with the text remembered.
 */
#ifndef BOLT_PAGER_H
#define BOLT_PAGER_H

#include "bolt/internal.h"

/* A pinned branch or leaf run of the state that tx shows: what ref vouches for, if it does. */
MUST_USE int pager_pin(struct bolt_tx *tx, struct page_ref ref, unsigned read_flags,
                       struct bolt_frame **out);
/* The same as the disk has it now, past all memory.  What it does not give back as it was written is
 * remembered (corrupt_pages.h), and is an error only where its contents are not known otherwise. */
MUST_USE int pager_read_direct(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out);
/* Reads the run as a copy of the file would contain it, bypassing the page cache. Corruption is recorded
 * (corrupt_pages.h) and returned as an error even if the correct contents are known. */
MUST_USE int pager_verify(struct bolt_tx *tx, struct page_ref ref, struct bolt_frame **out);
/* Without the cache and with the header validated only: any type; for the checker and the stored
 * freelist.  On ERR_CORRUPT why says it and nothing is remembered. */
MUST_USE int pager_read_raw(struct bolt_tx *tx, uint64_t id, struct bolt_error *detail,
                            struct bolt_frame **out);
/* Exactly len bytes at off, gently (env_read_background); ERR_IO, ERR_TRUNCATED. */
MUST_USE int pager_read_bytes(struct bolt_db *db, void *dst, size_t len, uint64_t off);

#endif
