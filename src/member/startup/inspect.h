/* SPDX-License-Identifier: Apache-2.0
 *
 * The only definition of "this machine has data".
 *
 * A database that has never applied an entry is not data, because every start creates one before it
 * reads the WAL. A database that cannot be read counts as data.
 *
 * Thread: any; the functions block on the disk. See docs/internals/startup.md.
 */
#ifndef STARTUP_INSPECT_H
#define STARTUP_INSPECT_H

#include "backup/datadir/staging.h"

enum startup_state {
    STARTUP_EMPTY,
    STARTUP_STAGED, /* a restored or bootstrapped member waits in the staging directory */
    /* The following states have data. */
    STARTUP_MEMBER,
    STARTUP_STANDBY, /* also a promoted one, and one in the middle of a switch */
    STARTUP_WAL_ONLY,
    STARTUP_DATABASE_ONLY,
};

/* Returns true if a machine in this state must never be treated as a new one. */
static inline bool startup_has_data(enum startup_state state)
{
    return state >= STARTUP_MEMBER;
}

/* Returns the state of the data and WAL directories. Changes nothing. */
enum startup_state startup_inspect(const struct restore_staging *dirs);

/* Removes the files that a failed start has left in `member`, so that a staged member can take its
 * place. Fails, with a message in `error`, if the database is in use or has entries or keys. */
MUST_USE int startup_leftovers_remove(const struct restore_staging *dirs, struct buf *error);

#endif
