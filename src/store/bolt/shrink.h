/* SPDX-License-Identifier: Apache-2.0
 *
 * Shrinks an open file, and sets the priority of the commits that do it. Only `backend` uses this.
 *
 * Thread: the one that owns the write tx. Errors are as in bolt.h. See test/unit/bolt.
 */
#ifndef BOLT_SHRINK_H
#define BOLT_SHRINK_H

#include "bolt/bolt.h"

/* The most that one commit truncates. The next commit waits for the truncation, about 1 ms on a
 * file system that issues discards. */
#define BOLT_TRUNCATE_STEP_BYTES (UINT64_C(512) << 10)

/* Allows the commit to truncate the file, but not below `keep_bytes`. Without this call, a commit
 * drops free pages at the end from size_bytes but leaves the file length unchanged. Use
 * `keep_bytes` to retain space that will be needed again. */
void bolt_tx_allow_truncate(struct bolt_tx *tx, uint64_t keep_bytes);
/* Makes the commit finish quickly: it does not yield to WAL writes. */
void bolt_tx_set_urgent(struct bolt_tx *tx);
/* Makes a write tx yield the CPU about once per page. */
void bolt_tx_set_low_priority(struct bolt_tx *tx);

/* One relocation pass over all top-level buckets. It moves extents at pages >= `target` into free
 * pages below, so that the file can be truncated, and rewrites repairable corrupt extents. Nested
 * buckets are not moved. Only `moved` is public. */
struct bolt_relocation {
    uint64_t target;
    uint64_t moved; /* pages moved so far */
    struct bolt_bucket_iter iter;
};

/* Starts a pass. `target` is the page number at which the file should end. */
void bolt_relocation_init(struct bolt_relocation *s, uint64_t target);
/* Frees the pass's position. */
void bolt_relocation_deinit(struct bolt_relocation *s);
/* Continues the pass for about `pages_max` pages. Call it in a write tx, immediately before the
 * commit. Returns 0, ERR_END when the pass is complete, or a read error, after which the tx can
 * still be committed. */
MUST_USE int bolt_relocation_step(struct bolt_tx *tx, struct bolt_relocation *s,
                                  uint64_t pages_max);

#endif
