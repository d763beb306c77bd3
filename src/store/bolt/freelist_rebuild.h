/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/freelist_rebuild: which pages of a file that was opened for writing are free.
 *
 * Problem     The file does not say (a list in it would have to be right after any crash), and to reach
 *             all pages that are used reads 8 GB before the first request is answered.
 * Design      Who opens the file needs all records, or does not. If he does, one walk over all trees gives
 *             them and finds the free pages; it also proves the structure before anything is changed. If
 *             he does not, nothing is looked at: no page that was there is written until the first scrub,
 *             beside the work of others, has reached all that are used.
 *
 *               WANTED -> (bolt_scrub_step ...) -> FOUND -> (the next write tx has them) -> KNOWN
 *                  ^------------ FAILED <----/
 *
 *             No state is held for that. A page whose use is not known is never taken, so it is reached by
 *             all states since the opening, or by none: each step may look at the newest. What is freed
 *             meanwhile is known by that, and used again as ever.
 * Invariants  N1 a page becomes free only when all that are used were reached, and their number is what the
 *             last commit had (words.free). N2 only files that we wrote last are opened so: etcd's are
 *             walked.
 * Thread      freelist_rebuild: who opens. The search: a work thread; db.mutex guards its end. freelist_scan_adopt: the
 *             write tx's.
 * Failure     A branch that is lost hides pages: their number tells, none is adopted, and the next scrub
 *             tries again. A wrong number without damage: they stay as they are, and the next start walks.
 * See         test/unit/bolt/freelist_rebuild_test.c
 */
#ifndef BOLT_FREELIST_REBUILD_H
#define BOLT_FREELIST_REBUILD_H

#include "bolt/internal.h"

/* At open: a walk, or what is needed for a later search. */
MUST_USE int freelist_rebuild(struct bolt_db *db, const struct bolt_options *o);

/* A scrub begins at the beginning: does it find free pages, too? */
bool freelist_scan_begin(struct bolt_tx *tx);
/* It goes on; false: not in this database. */
bool freelist_scan_resume(struct bolt_tx *tx);
/* This run is used; scan_nested: and what buckets in it have. */
MUST_USE int freelist_scan_mark(struct bolt_tx *tx, const struct bolt_frame *f, bool scan_nested);
/* So is this one, whose contents are lost. */
void freelist_scan_mark_missing(struct bolt_tx *tx, struct page_ref ref);
/* It is through. */
void freelist_scan_finish(struct bolt_db *db, bool has_corruption);
/* It cannot go on. */
void freelist_scan_abort(struct bolt_db *db);

/* A write tx begins: what was found is free. */
void freelist_scan_adopt(struct bolt_db *db);

#endif
