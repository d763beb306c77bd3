/* SPDX-License-Identifier: Apache-2.0
 *
 * Staging directory that holds a completely restored member until the other machines are ready.
 *
 * In a bootstrap or a restore, a machine must not become a member before all have agreed, and
 * it may be killed at any time. It must then resume or start over, and never join with partial
 * data. Everything is therefore built in member.new and installed with one rename.
 *
 *     begin       member.new/                  empty; leftovers are removed
 *                 member.new/point.db          written by the caller from the backup
 *     build       member.new/made/member/...   by restore_snapshot
 *     write_plan  member.new/plan              written last and synced
 *     install     the WAL is copied, if it has its own directory
 *                 made/member -> member        then member.new is removed
 *
 * Invariants:
 * - I1: If the plan exists, the staged member is complete.
 * - I2: `member` appears complete or not at all.
 *
 * Ownership: the struct borrows its strings. member.new is not removed if it contains other names
 * than those above.
 * Thread: any, one at a time; all functions block on the disk.
 * Errors: ERR_*, with a message appended to `error`.
 * See test/crash/staging_crash.c.
 */
#ifndef BACKUP_DATADIR_STAGING_H
#define BACKUP_DATADIR_STAGING_H

#include "backup/datadir/restore.h"
#include "membership/machine_status.h"

enum { RESTORE_PLAN_BYTES_MAX = 1 << 20 };
#define RESTORE_STAGING_DIR "member.new"
/* The plan of a standby's reseed or promotion is this prefix and the old revision. */
#define RESTORE_PLAN_STANDBY_SWITCH "standby-switch "

struct restore_staging {
    struct env_disk *disk;
    void (*append_errno)(struct buf *error); /* as in restore_conf */
    const char *data_dir;
    const char *wal_dir; /* "": inside the data directory */
    bool keeps_member;   /* begin leaves `member` alone; the caller moves it before install */
    const char *name;    /* of the staging directory; NULL: RESTORE_STAGING_DIR */
};

/* Measures the room for a new member beside the old data. The directory need not exist. */
struct restore_space restore_staging_space(const struct restore_staging *b);
/* Returns true if a complete member is staged, and appends its plan to *plan. */
bool restore_staging_is_ready(const struct restore_staging *b, struct buf *plan);
/* Like restore_staging_is_ready, for a caller that must not take a read error as "no". Returns 0,
 * ERR_NOT_FOUND if no complete member is staged, or the read error. */
MUST_USE int restore_staging_read_plan(const struct restore_staging *b, struct buf *plan);
/* Returns true if a complete member is staged, and the WAL in wal_dir is the copy that an
 * interrupted restore_staging_install made of it. Any other WAL is a member's data. */
bool restore_staging_owns_wal(const struct restore_staging *b);
/* Removes what an interrupted or finished restore left. Succeeds if there is nothing. Returns
 * ERR_EXISTS if the directory contains foreign files. */
MUST_USE int restore_staging_clear(const struct restore_staging *b, struct buf *error);
/* Creates an empty staging directory and removes an empty `member` directory. Fails if `member` has
 * files or is a mount point. Sets *out_file to the path to which the caller must write the
 * database; the caller frees it. */
MUST_USE int restore_staging_begin(const struct restore_staging *b, char **out_file,
                                   struct buf *error);
/* Runs restore_snapshot into the staging directory and then removes conf->file. The disk and
 * directories in `conf` are ignored. May take minutes. */
MUST_USE int restore_staging_build(const struct restore_staging *b, const struct restore_conf *conf,
                                   struct buf *error);
/* Returns the path of the staged data directory. The caller frees it. */
char *restore_staging_data_dir(const struct restore_staging *b);
/* Writes the caller's plan, at most RESTORE_PLAN_BYTES_MAX, which marks the member as ready. Call
 * it after all other changes to the staged directory. */
MUST_USE int restore_staging_write_plan(const struct restore_staging *b, struct slice plan,
                                        struct buf *error);
/* Moves the staged member into the data directory. Never replaces a member's files. After a crash or an error, call it again if
 * restore_staging_is_ready is still true. Otherwise the member is in place, and only
 * restore_staging_clear remains to be called. */
MUST_USE int restore_staging_install(const struct restore_staging *b, struct buf *error);
/* Copies the segment `name` to another directory, atomically and durably. Returns a disk error. */
MUST_USE int restore_wal_copy(struct env_disk *disk, const char *from_dir, const char *to_dir,
                              const char *name);

#endif
