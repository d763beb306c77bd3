/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the versions of one key from the change log, newest first.
 *
 * A user who asks when a key was deleted usually needs only the last hour of a week of log.
 * Segments are therefore read backward from the end, one base backup interval at a time, until the
 * caller stops. A revision that overlapping segments share is reported once.
 *
 * Thread: as in backup/fetch.h; the call blocks.
 * See test/e2e/backup_undo_test.py.
 */
#ifndef BACKUP_KEY_HISTORY_H
#define BACKUP_KEY_HISTORY_H

#include "backend/backend.h"
#include "backup/fetch.h"

struct backup_key_version {
    struct backend_rev rev; /* is_tombstone: the key was deleted */
    int64_t time_s;         /* at or shortly after the write */
    struct slice record;    /* an encoded KeyValue */
};

/* Calls `callback` for each version of `key` since the first base backup. The version is valid only
 * during the callback. A nonzero result stops the scan and is returned.
 * Errors: ERR_NOT_FOUND at a gap in the change log, or those of backup_fetch_object, with the
 * reason in `error`. */
MUST_USE int backup_key_history(struct backup_fetch *f, struct backup_timeline timeline,
                                struct slice key,
                                int (*callback)(void *arg, const struct backup_key_version *v),
                                void *arg, struct buf *error);

#endif
