/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the free pages of a file that was opened for writing.
 *
 * The file stores no freelist, and visiting every used page of an 8 GB file would delay the first
 * request. There are therefore two methods:
 * - If the caller needs all records anyway, one walk at open delivers them, finds the free pages
 *   and validates the structure.
 * - Otherwise nothing is read at open. No existing page is reused until the first scrub, which runs
 *   in the background, has visited all used pages.
 *
 *     SCAN_NEEDED -> (bolt_scrub_step ...) -> SCAN_DONE -> (next write tx) -> KNOWN
 *          ^---------- SCAN_FAILED <------------/
 *
 * The scan keeps no read tx open. A page of unknown status is never allocated, so either every
 * state since opening reaches it or none does, and each step may use the newest state. Pages freed
 * in the meantime are known and are reused as usual.
 *
 * Invariants:
 * - N1: Unknown pages become free only if all used pages were visited and the remaining count
 *   equals the one in the meta page (ext.free).
 * - N2: Only files last written by Cairn may skip the walk. Files from etcd are always walked.
 *
 * A corrupt branch hides used pages. The count then differs, no page is adopted, and the next scrub
 * tries again. If the count differs without corruption, the pages stay unused and the next start
 * walks the file.
 *
 * Thread: freelist_rebuild runs in bolt_db_open, the scan on a worker thread, and
 * freelist_scan_adopt on the write tx's thread.
 * See test/unit/bolt/freelist_rebuild_test.c.
 */
#ifndef BOLT_FREELIST_REBUILD_H
#define BOLT_FREELIST_REBUILD_H

#include "bolt/internal.h"

/* Walks the file now, or prepares the deferred scan. The scan is deferred only if o->items is set
 * and declines the records, force_freelist_scan is off, the meta page has a count of free pages and
 * no stored freelist, and the disk has 1 GiB plus a tenth of the file size free. */
MUST_USE int freelist_rebuild(struct bolt_db *db, const struct bolt_options *o);

/* Called when a scrub starts. Returns true if this scrub must also find the free pages. */
bool freelist_scan_begin(struct bolt_tx *tx);
/* Called for each later step. Returns false if this database has no scan running. */
bool freelist_scan_resume(struct bolt_tx *tx);
/* Marks an extent as used. With `scan_nested`, also marks the trees of the buckets in it. */
MUST_USE int freelist_scan_mark(struct bolt_tx *tx, const struct bolt_frame *f, bool scan_nested);
/* Marks an unreadable extent as used. */
void freelist_scan_mark_missing(struct bolt_tx *tx, struct page_ref ref);
/* Ends a complete scan. */
void freelist_scan_finish(struct bolt_db *db, bool has_corruption);
/* Ends a scan that cannot continue. */
void freelist_scan_abort(struct bolt_db *db);

/* Adds the result of a finished scan to the freelist. Called when a write tx begins. */
void freelist_scan_adopt(struct bolt_db *db);

#endif
