/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds paths in a member's data directory.
 *
 * member/snap and member/wal have etcd's layout (storage-formats). etcd ignores the other entries.
 * The names are part of the on-disk format and must not change.
 *
 * Ownership: the caller frees each returned path with mem_free.
 * Thread: any. No function accesses the disk or can fail.
 */
#ifndef ENV_DATA_DIR_H
#define ENV_DATA_DIR_H

/* The directory `member` of a removed member is renamed to this prefix and a number. */
#define DATA_DIR_REMOVED_PREFIX "member.removed-"
/* All entries of `cairnctl restore` in the data directory begin with this. */
#define DATA_DIR_RESTORE_PREFIX "restore."

enum data_dir_entry {
    DATA_DIR_MEMBER,           /* member: contains all other entries */
    DATA_DIR_SNAP,             /* member/snap: Raft snapshots and the database */
    DATA_DIR_DB,               /* member/snap/db: the database */
    DATA_DIR_DEFAULT_WAL,      /* member/wal: the WAL, unless --wal-dir is set; see data_dir_wal */
    DATA_DIR_SEPARATE_WAL,     /* member/separate-wal: --wal-dir of data that is set aside */
    DATA_DIR_ORIGIN,           /* member/origin: the backup that the member was restored from */
    DATA_DIR_REPLACEMENT,      /* member/replacement: the clusters that a restore has replaced */
    DATA_DIR_QUOTA,            /* member/cairn/quota: the quota that Cairn 0.4.0 has stored */
    DATA_DIR_RESYNC_MARKER,    /* member/cairn/repair-wanted: the database must be replaced */
    DATA_DIR_REMOVED,          /* member/cairn/removed: it never served, and is to be set aside */
    DATA_DIR_STANDBY,          /* member/cairn/standby: marks a standby, and names its source */
    DATA_DIR_PROMOTED,         /* member/cairn/promoted: the member was a standby */
    DATA_DIR_SOURCE_COPY,      /* member/snap/tmp.source: a snapshot of a standby's source */
    DATA_DIR_BACKLOG,          /* member/cairn/backlog: the source's revisions during a download */
    DATA_DIR_NEW_BACKLOG,      /* restore.backlog: the same, until the new member is built */
    DATA_DIR_OLD_DB,           /* member/cairn/db.damaged: the database that a resync replaced */
    DATA_DIR_BACKUP_TIMELINES, /* member/backup-timelines: those that the cluster wrote */
    DATA_DIR_BACKUP_FINGERPRINTS, /* member/backup-fingerprints: of a restored snapshot */
};

/* Returns the path of `entry` in `data_dir`. */
char *data_dir_path(const char *data_dir, enum data_dir_entry entry);
/* Returns the WAL directory: `wal_dir_flag` (--wal-dir), or DATA_DIR_DEFAULT_WAL if that is NULL or
 * empty. */
char *data_dir_wal(const char *data_dir, const char *wal_dir_flag);

/* Returns the path of `entry`, for callers that know only the DATA_DIR_SNAP directory. `entry` is
 * not DATA_DIR_MEMBER. */
char *data_dir_path_from_snap(const char *snap_dir, enum data_dir_entry entry);
/* Returns the path of the database, from the same directory. */
char *data_dir_db_from_snap(const char *snap_dir);
/* Returns the path of member/cairn, which holds the index files, from the same directory. */
char *data_dir_cairn_from_snap(const char *snap_dir);

#endif
