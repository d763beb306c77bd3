/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces a standby's `member` directory with a new one, for a reseed or a promotion.
 *
 *     build    member.new/...     while the old member serves
 *     commit   member.new/plan    the commit point
 *     finish   member -> member.old-REVISION, then the staged member -> member
 *
 * Only the newest old directory is kept. `finish` runs at every start, so a normal switch and crash recovery share one path.
 *
 * Invariant S6: until the plan is durable, the directory is the old standby's. Afterward, every
 * start completes the switch.
 *
 * Thread: any, one at a time; all functions block on the disk.
 * Errors: ERR_*, with a message appended to `error`. See test/crash/standby_switch_crash.c.
 */
#ifndef STANDBY_SWITCH_H
#define STANDBY_SWITCH_H

#include <stdatomic.h>

#include "backup/repository/types.h"
#include "backup/datadir/staging.h"
#include "bolt/bolt.h"
#include "standby/state.h"

#define STANDBY_OLD_PREFIX "member.old-"

/* Free space that a copy of a database must leave, for the WALs of the old and the new member. */
enum { STANDBY_RESERVE_BYTES = 256 << 20 };

struct standby_switch {
    struct restore_staging staging;
    /* The new cluster. Without `tx`, conf.file is a synced database, which the build consumes. */
    struct restore_conf conf;
    struct bolt_tx *tx;            /* the database to copy, for a promotion; borrowed */
    struct standby_state state;    /* of the new member; the build counts its placeholder leases */
    int64_t old_rev;               /* of the old member; 0: there is none */
    int64_t min_rev;               /* conf.file must have reached this revision */
    const char *backlog;           /* a synced file that becomes DATA_DIR_BACKLOG; or NULL */
    struct backup_timeline parent; /* of the old member's backup; number 0: none */
    _Atomic uint64_t copied_bytes; /* output: progress */
    _Atomic bool is_canceled;      /* ends a copy with ERR_CLOSED */
};

/* Builds the new member in the staging directory. With state.start_rev, its revision is bumped to
 * that and marked as compacted. After an error, call restore_staging_clear. */
MUST_USE int standby_switch_build(struct standby_switch *w, struct buf *error);
/* Commits the switch. After an error it may still be committed, unless restore_staging_clear then
 * succeeds. */
MUST_USE int standby_switch_commit(const struct standby_switch *w, struct buf *error);
/* Completes a committed switch, if there is one. Never moves a member that is running or is not a
 * standby. Sets *out_has_switched if it installed a member. */
MUST_USE int standby_switch_finish(const struct restore_staging *staging, bool *out_has_switched,
                                   struct buf *error);
/* Fails unless a copy of the member's database fits on the disk. If necessary, it first removes the
 * old directories, which the switch would do anyway. */
MUST_USE int standby_switch_make_room(struct env_disk *disk, const char *data_dir,
                                      struct buf *error);

#endif
