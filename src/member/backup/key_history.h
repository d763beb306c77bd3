/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/key_history: what was written to one key, newest first, out of the log of a backup.
 *
 * Problem     "When was it deleted?" is asked of a week of log, and mostly about the last hour.
 * Design      Objects are read from the end backwards, image by image, until the caller has what he
 *             wants.  Overlapping ones are read once for each revision.
 * Ownership   Versions are borrowed for the call.
 * Thread      as of fetch.h.
 * Failure     ERR_*, the text in why.
 * See         test/e2e/backup_undo_test.py
 */
#ifndef BACKUP_KEY_HISTORY_H
#define BACKUP_KEY_HISTORY_H

#include "backend/backend.h"
#include "backup/fetch.h"

struct backup_key_version {
    struct backend_rev rev; /* is_tombstone: the key was deleted */
    int64_t time_s;         /* it was written then or just before */
    struct slice record;    /* a KeyValue */
};

/* Until each returns what is not 0, which is returned.  What was written before the first image is
 * not there. */
MUST_USE int backup_key_history(struct backup_fetch *f, struct backup_timeline timeline,
                                struct slice key,
                                int (*callback)(void *arg, const struct backup_key_version *v),
                                void *arg, struct buf *why);

#endif
