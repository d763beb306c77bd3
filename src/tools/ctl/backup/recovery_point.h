/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a recovery point of a backup for reading: the one that --to selects, or the last one before
 * the deletion of a key or a prefix began.
 *
 * The point is restored to a file in a temporary directory (utl/tmpdir) and read from there,
 * without a server. The point before a deletion is found in three steps:
 *
 * 1. Search the change log backward for the key's newest deletion, at revision D.
 * 2. Restore revision D - 1, with every version since the base backup.
 * 3. Step back through the key's versions while Kubernetes marks it as being deleted (kube/state).
 *
 * For a prefix, the point is the revision before the newest deletion of any of its keys. If another
 * deletion came shortly before that, the keys were deleted one by one or several times. Only the user
 * knows where the mistake began, so the error names the revisions to choose from.
 *
 * Thread: main. Tests: test/e2e/backup/backup_undo_test.py.
 */
#ifndef CTL_BACKUP_RECOVERY_POINT_H
#define CTL_BACKUP_RECOVERY_POINT_H

#include "ctl/backup/backup_cmd.h"
#include "utl/source.h"

/* Restores and opens the point, using the temporary directory `dir`. `b` must be open, and its
 * event loop is run. An empty `deleted.key` selects the point of --to. On failure, returns ERR_* with
 * the text in the error buffer of `b`. With a key, ERR_NOT_FOUND can mean that the log has no deletion,
 * ERR_UNSUPPORTED means that Kubernetes encrypts its value, and ERR_INVALID that a prefix has
 * several deletions to choose from. Call source_close in any case. */
MUST_USE int ctl_recovery_point_open(struct source *s, struct backup_cmd *b, const char *dir,
                                     struct backup_key_query deleted);
/* Like ctl_recovery_point_open, for a revision of the timeline that `b` has chosen. */
MUST_USE int ctl_recovery_point_open_at(struct source *s, struct backup_cmd *b, const char *dir,
                                        int64_t revision);
/* Lowers s->revision until Kubernetes had not begun to delete `key`. Returns ERR_AGAIN, without a text,
 * if that revision is compacted in `s`. */
MUST_USE int ctl_recovery_point_before_terminating(struct source *s, struct slice key,
                                                   struct buf *error);

#endif
