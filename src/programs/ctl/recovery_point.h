/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/recovery_point: keys as they were at a point of a backup: the one that --to means, or the last one
 * before somebody began to delete a key.
 *
 * Design      The point becomes a file in a folder of its own (utl/tmpdir) and is read from there:
 *             no server, no second terminal.  "Before it was deleted" is found in three steps:
 *
 *                 the log backwards        its newest deletion, at D
 *                 the point D - 1          with every version since the image
 *                 version by version back  as long as it is marked as being deleted (utl/kube)
 *
 * Ownership   ctl_recovery_point_deinit gives all of it back, also after a failure.
 * Thread      main; runs the loop of the backup_cmd.
 * Failure     ERR_*, the text in the backup_cmd's why.
 * See         test/e2e/backup_undo_test.py
 */
#ifndef CTL_RECOVERY_POINT_H
#define CTL_RECOVERY_POINT_H

#include "utl/backup_cmd.h"
#include "utl/tmpdir.h"
#include "mvcc/offline_reader.h"

struct ctl_recovery_point {
    int64_t revision;
    struct mvcc_offline_reader *reader;
    /* Private. */
    struct tmpdir dir;
    char *file;
    struct bolt_tx *tx;
};

/* b is open.  key empty: the point of --to. */
MUST_USE int ctl_recovery_point_open(struct ctl_recovery_point *s, struct backup_cmd *b,
                                     const char *dir, struct slice key);
void ctl_recovery_point_deinit(struct ctl_recovery_point *s);

#endif
