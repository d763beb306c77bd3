/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash-safe handling of the directories that a restore fills.
 *
 * A restore takes minutes and may be killed at any time. A server must never mistake what is left
 * for an empty or partial cluster. The directories may be symbolic links or mount points, so they
 * are neither replaced nor emptied.
 *
 * First, a reservation file on which neither Cairn nor etcd starts takes the database's path. It
 * appears together with all missing parent directories, by one rename. A second rename installs the
 * database once the WAL and snapshot are complete.
 *
 *     reserve  member/snap/db        the reservation file
 *              db.tmp.restored, the .snap file and the WAL are written
 *     finish   member/snap/db        the database
 *
 * Only files and directories that the restore created are ever removed.
 *
 * Thread: any; all functions block on the disk.
 * Errors: ERR_*, with a message appended to `error`.
 * See test/crash/restore_crash.c.
 */
#ifndef BACKUP_DATADIR_TARGET_DIR_H
#define BACKUP_DATADIR_TARGET_DIR_H

#include "backup/datadir/restore.h"
#include "raft/types.h"

struct restore_target_dir {
    struct env_disk *disk;
    void (*append_errno)(struct buf *error);
    char *data_dir;
    char *wal_dir;
    char *snap_dir;
    char *db_path;
    char *tmp_db_path; /* the database's path until finish */
    /* length of the prefix of db_path that names the first entry created by reserve; 0: none */
    size_t created_len;
    size_t wal_created_len; /* the same for wal_dir, which is created with the WAL */
    bool has_wal;
};

/* Derives the paths from `conf`. Does not touch the disk. */
void restore_target_dir_init(struct restore_target_dir *p, const struct restore_conf *conf);
/* Frees the paths. */
void restore_target_dir_deinit(struct restore_target_dir *p);
/* Checks that the data and WAL directories are missing, or contain only empty directories with the
 * expected names and lost+found. First removes the temporary tree of an interrupted reserve.
 * Returns 0, ERR_NOT_EMPTY (data directory) or ERR_EXISTS (WAL directory). */
MUST_USE int restore_target_dir_check(struct restore_target_dir *p, struct buf *error);
/* Creates the reservation file and its missing parent directories. */
MUST_USE int restore_target_dir_reserve(struct restore_target_dir *p, struct buf *error);
/* Call before wal_create, so that a rollback can remove the WAL directory. */
void restore_target_dir_wal_begin(struct restore_target_dir *p);
/* Call after wal_create succeeded, so that a rollback removes the segment. */
void restore_target_dir_wal_created(struct restore_target_dir *p);
/* Replaces the reservation with the database at tmp_db_path. All files must be durable. */
MUST_USE int restore_target_dir_finish(struct restore_target_dir *p, struct buf *error);
/* Removes everything that the restore created, including the .snap file of `term` and `index`. Does
 * nothing once finish has renamed the database. */
void restore_target_dir_rollback(struct restore_target_dir *p, raft_term term, raft_index index);

/* Appends "op path: cause" to `error` and returns `err`. */
int restore_target_dir_fail(const struct restore_target_dir *p, struct buf *error, int err,
                            const char *op, const char *path);

#endif
