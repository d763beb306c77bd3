/* SPDX-License-Identifier: Apache-2.0
 *
 * restore/staging: a restored member that is whole and waits beside its place until the others are
 * as far.
 *
 * Problem     A machine that comes back by itself must not be a member before all of them have
 *             agreed, and can be killed at any time until then: afterwards it goes on or begins
 *             anew, and never takes part with half of something.
 * Design      Everything is made in a folder of our own; what makes it a member is one rename.
 *
 *                 begin  member.new/                 empty: what a killed one left is gone
 *                        member.new/point.db         the caller's, while the backup is read
 *                 make   member.new/made/member/...  by restore_snapshot
 *                 plan   member.new/plan             written last, and synced: it waits
 *                 take   (a log that lives elsewhere, copied there)
 *                        made/member -> member       the last step; the rest is removed
 *
 * Invariants  I1 with a plan the member beside it is whole. I2 member appears whole or not at all.
 * Ownership   The struct borrows its texts.  Nothing in member.new is removed but what has our
 *             names.
 * Thread      any, one at a time (blocking disk calls).
 * Limits      RESTORE_PLAN_BYTES_MAX.
 * Failure     ERR_*, the text in reason.
 * See         test/crash/staging_crash.c
 */
#ifndef RESTORE_STAGING_H
#define RESTORE_STAGING_H

#include "restore/restore.h"

enum { RESTORE_PLAN_BYTES_MAX = 1 << 20 };
#define RESTORE_STAGING_DIR "member.new"

struct restore_staging {
    struct env_disk *disk;
    const char *(*disk_error)(void); /* as restore_conf */
    const char *data_dir;
    const char *wal_dir; /* "": inside */
};

/* True: one waits; its plan is appended to *plan. */
bool restore_staging_is_ready(const struct restore_staging *b, struct buf *plan);
/* Takes away whatever a killed restore, or one that is over, has left; nothing there is fine. */
MUST_USE int restore_staging_clear(const struct restore_staging *b, struct buf *reason);
/* An empty folder.  out_file: where the caller puts the database; freed by him. */
MUST_USE int restore_staging_begin(const struct restore_staging *b, char **out_file,
                                   struct buf *reason);
/* conf: its directories are set here, and its file is removed behind it.  Long. */
MUST_USE int restore_staging_build(const struct restore_staging *b, const struct restore_conf *conf,
                                   struct buf *reason);
/* The data directory that it stands in for now; freed by the caller. */
char *restore_staging_data_dir(const struct restore_staging *b);
/* Behind everything that is made there: from now on it waits. */
MUST_USE int restore_staging_write_plan(const struct restore_staging *b, struct slice plan,
                                        struct buf *reason);
/* The member is in its place.  Killed or failed in between: once more. */
MUST_USE int restore_staging_install(const struct restore_staging *b, struct buf *reason);

#endif
