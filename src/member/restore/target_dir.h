/* SPDX-License-Identifier: Apache-2.0
 *
 * restore/target_dir: the directories that a restore fills.
 *
 * Problem     A restore takes minutes and can be killed at any time; what it leaves must never be
 *             something that a server takes for an empty or a half cluster.  And the directories
 *             may be links or roots of volumes, which are neither replaced nor emptied.
 * Design      The place of the database is taken by a file on which neither this server nor any
 *             etcd starts.  All that is missing above it appears with it, by one rename; the
 *             database, when log and snapshot are whole, by another:
 *
 *                 reserve  member/snap/db        the reservation: refused by everybody
 *                          db.tmp.restored, .snap, the log
 *                 finish   member/snap/db        the database
 *
 * Ownership   Only what reserve and the restore behind it made is ever removed, by its name.
 * Thread      any (blocking disk calls).
 * Failure     ERR_*, the text in reason.
 * See         test/crash/restore_crash.c
 */
#ifndef RESTORE_TARGET_DIR_H
#define RESTORE_TARGET_DIR_H

#include "restore/restore.h"
#include "raft/types.h"

struct restore_target_dir {
    struct env_disk *disk;
    const char *(*disk_error)(void);
    char *data_dir;
    char *wal_dir;
    char *snap_dir;
    char *db_path;
    char *tmp_db_path;      /* of the database until finish */
    size_t created_len;     /* db_path from there on was made by reserve; 0: nothing was */
    size_t wal_created_len; /* the same of wal_dir, made with the log */
    bool has_wal;
};

void restore_target_dir_init(struct restore_target_dir *p, const struct restore_conf *conf);
void restore_target_dir_deinit(struct restore_target_dir *p);
/* Both are free: missing, or with nothing in them but empty directories of the right names and what
 * a file system has in its root. */
MUST_USE int restore_target_dir_check(struct restore_target_dir *p, struct buf *reason);
MUST_USE int restore_target_dir_reserve(struct restore_target_dir *p, struct buf *reason);
/* Before and behind wal_create, so that its directory and segment can be taken back. */
void restore_target_dir_wal_begin(struct restore_target_dir *p);
void restore_target_dir_wal_created(struct restore_target_dir *p);
/* Everything is there and durable, the database under tmp_db_path. */
MUST_USE int restore_target_dir_finish(struct restore_target_dir *p, struct buf *reason);
/* Instead of finish: takes back what was made, the snapshot of this term and index included. */
void restore_target_dir_rollback(struct restore_target_dir *p, raft_term term, raft_index index);

/* "op path: why" into reason; returns err. */
int restore_target_dir_fail(const struct restore_target_dir *p, struct buf *reason, int err,
                            const char *op, const char *path);

#endif
