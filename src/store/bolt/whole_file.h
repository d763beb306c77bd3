/* SPDX-License-Identifier: Apache-2.0
 *
 * Operations that read a whole file: scrubbing, page repair, the consistency check and copies.
 *
 * All of them block on the disk. Ownership and errors are as in bolt.h. See test/unit/bolt.
 */
#ifndef BOLT_WHOLE_FILE_H
#define BOLT_WHOLE_FILE_H

#include "bolt/bolt.h"

/* ---- scrubbing and repair ---- */

/* One scrub: reads all reachable pages from the disk and records corruption (bolt_corruption)
 * before a client needs the data. Each step may use a newer tx; the position is kept by key. Only
 * the counters are public. */
struct bolt_scrub {
    uint64_t bytes;         /* read so far */
    uint64_t corrupt_count; /* corrupt extents whose contents are unknown */
    /* this scrub finds the free pages (bolt_db_freelist_state), and may use cached pages */
    bool rebuilds_freelist;
    bool is_for_copy;     /* private, like is_complete; used by bolt_copy_read_verified */
    bool uses_page_cache; /* private */
    bool is_complete;
    struct bolt_bucket_iter iter;
};

/* Starts a scrub at the first bucket. */
void bolt_scrub_init(struct bolt_scrub *s);
/* Frees the scrub's position. */
void bolt_scrub_deinit(struct bolt_scrub *s);
/* Continues the scrub for about `bytes_max` bytes. Returns 0, ERR_END when it is complete, or an
 * error. Corrupt extents are counted and skipped. Thread: worker pool. */
MUST_USE int bolt_scrub_step(struct bolt_tx *tx, struct bolt_scrub *s, uint64_t bytes_max);
/* Runs a complete scrub of a file that was just received. It reads through the kernel's page cache,
 * because it tests the sender's data and not this disk. Returns ERR_CORRUPT if the contents of an
 * extent are missing; bolt_tx_error names it. Thread: worker pool. */
MUST_USE int bolt_scrub_all(struct bolt_tx *tx);

/* A corrupt leaf of the record bucket whose contents are unknown. It held all records with keys in
 * [from, to). */
struct bolt_missing_page {
    uint64_t page;
    uint32_t checksum; /* private, like `pages` */
    uint8_t pages;
    struct buf from;
    struct buf to; /* empty: no upper bound */
};

/* Frees the key range. */
void bolt_missing_page_deinit(struct bolt_missing_page *missing);
/* Fills `out` with the first missing leaves, at most `max`, and returns their number. The caller
 * deinitializes each. Reads all branch pages. Requires bolt_options.record_bucket. Thread: any that
 * may block. */
size_t bolt_missing_pages_find(struct bolt_tx *tx, struct bolt_missing_page *out, size_t max);
/* Rebuilds a corrupt leaf from `items`, all records of its range in key order, which are copied. On
 * success, reads are served from the rebuilt page, and the next relocation pass writes it to a new
 * place.
 *
 * Returns ERR_MISMATCH if the page does not match the checksum recorded when it was written,
 * ERR_MALFORMED or ERR_TOO_LARGE if the items cannot have been in this leaf, or ERR_NOMEM. Thread:
 * any. */
MUST_USE int bolt_page_repair(struct bolt_db *db, const struct bolt_missing_page *missing,
                              const struct bolt_item *items, size_t count);

/* ---- checking and copying ---- */

/* Returns the size that the newest valid meta page in `head`, the start of a file, requires of that
 * file. Returns 0 if there is no such page. Does no I/O. */
uint64_t bolt_required_bytes(struct slice head);

/* Checks the file's consistency like bbolt's Tx.Check, and calls on_problem (may be NULL) with
 * bbolt's message for each problem. Read tx only. Returns 0 if there is none, ERR_CORRUPT if there
 * are problems, or another error if the check could not run. Leaked pages ("unreachable unfreed")
 * are detected only if the file has a stored freelist, or if the db is writable, its free pages are
 * known, the tx shows the newest state and no write tx is open. */
MUST_USE int bolt_check(struct bolt_tx *tx, void (*on_problem)(void *arg, const char *text),
                        void *arg);

/* Reads bytes [off, off + len) of the file as this read tx sees it, in the format of `snapshot
 * save`: bolt_tx_size_bytes long, with the tx's txid T in meta page 0 and T-1 in meta page 1. The
 * range must be within that size. Safe during concurrent commits. */
MUST_USE int bolt_copy_read(struct bolt_tx *tx, uint64_t off, void *dst, size_t len);
/* Like bolt_copy_read, for a copy that is read from start to end and leaves this process. Each call
 * also verifies about `len` bytes of the tree against their checksums, and the call for the last
 * byte verifies the rest, so a copy with a corrupt page is never completed.
 *
 * `progress` comes from bolt_scrub_init and is the same for all calls of one copy.
 *
 * On ERR_CORRUPT or ERR_IO, the page is recorded in bolt_corruption and named by bolt_tx_error.
 * Thread: worker pool. */
MUST_USE int bolt_copy_read_verified(struct bolt_tx *tx, struct bolt_scrub *progress, uint64_t off,
                                     void *dst, size_t len);

/* Key and value bytes after which bolt_compact_to commits. */
#define BOLT_COMPACT_BYTES (16u << 20)
/* Copies all buckets of the read tx `src` in key order into the empty database `dst`, with full
 * leaves. Commits after every `pairs_per_commit` pairs or BOLT_COMPACT_BYTES. Blocks. */
MUST_USE int bolt_compact_to(struct bolt_tx *src, struct bolt_db *dst, uint32_t pairs_per_commit);

#endif
