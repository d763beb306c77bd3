/* SPDX-License-Identifier: Apache-2.0
 *
 * Whose data is on this disk? Compares the member that the WAL and the database name with the list
 * of --join.
 *
 * Thread: any; the functions block on the disk. See docs/internals/startup.md.
 */
#ifndef STARTUP_IDENTITY_H
#define STARTUP_IDENTITY_H

#include "backup/datadir/staging.h"

enum startup_identity {
    STARTUP_IDENTITY_UNKNOWN, /* unreadable, in use, or it has not received the member list */
    STARTUP_IDENTITY_OWN,
    STARTUP_IDENTITY_OTHER_ENTRY, /* its peer URL or its name is that of another listed machine */
    STARTUP_IDENTITY_MOVED,       /* its peer URL is not listed */
    STARTUP_IDENTITY_UNLISTED,    /* not OWN, and it has never served */
    STARTUP_IDENTITY_REMOVED,     /* startup_removal_record has marked it */
};

/* Identifies the data of the machine `name`. `list` is --join in the format of --initial-cluster.
 * Appends the stored member as NAME=URL to `stored`, if it is known. Changes nothing. */
enum startup_identity startup_identify(const struct restore_staging *dirs, const char *name,
                                       const char *list, struct buf *stored);

/* Call it after a member with --join has stopped because it was removed. Logs what happens next.
 *
 * Returns true if the member was a voter that never served, such as one that was restored after
 * the others had replaced it. It is then marked, and its next start sets it aside and joins. */
bool startup_removal_record(const struct restore_staging *dirs);

/* Moves the directory `member`, together with its WAL, to `prefix`, the lowest unused number and
 * `suffix` in the data directory. Call it again after a crash. */
MUST_USE int startup_set_aside(const struct restore_staging *dirs, const char *prefix,
                               const char *suffix, struct buf *error);

#endif
