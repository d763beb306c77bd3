/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the state of a stopped member from its data directory, without modifying it.
 *
 * After quorum is lost, the operator must find the most up-to-date of the remaining disks before
 * anything is started or written. The small buckets of the database and the WAL after its newest
 * snapshot are read as a start would read them. The WAL entries are held in memory meanwhile. The
 * database stays locked until close, so that no member can start on the directory.
 *
 * Thread: any; blocks on the disk.
 * See test/unit/core/wal_replay_test.c; test/e2e/restore/quorum_loss_test.py.
 */
#ifndef BACKUP_DATADIR_OFFLINE_MEMBER_H
#define BACKUP_DATADIR_OFFLINE_MEMBER_H

#include "membership/member.h"

struct offline_member_dirs {
    struct env_disk *disk;
    const char *data_dir;
    const char *wal_dir; /* "": inside the data directory */
};

struct offline_member {
    struct wal_metadata ids;   /* member and cluster ID */
    struct membership members; /* at `index` (membership/replay.h) */
    struct raft_entry_id last; /* last entry of the WAL */
    raft_index committed;      /* the highest commit index that this member knew */
    raft_index index;          /* the database's consistent index */
    int64_t revision;          /* the revision at `index` */
    uint64_t log_bytes;        /* payload of the WAL entries after the newest snapshot */
    int64_t last_write_ms;     /* modification time of the WAL; 0: unknown */
    bool may_lack_writes;      /* the end of the WAL is or was damaged */
    struct bolt_tx *lock;
};

/* Reads the directory into `out`. Returns 0, or ERR_* with a message appended to `error`;
 * ERR_LOCKED means that a member is running on it. Call offline_member_close even after a
 * failure. */
MUST_USE int offline_member_open(const struct offline_member_dirs *dirs, struct offline_member *out,
                                 struct buf *error);
/* Unlocks the database and frees `s`'s contents. */
void offline_member_close(struct offline_member *s);
/* Returns the member's name, or "" if it is not in the member list. */
const char *offline_member_name(const struct offline_member *s);
/* Returns the path of the WAL directory. The caller frees it. */
char *offline_member_wal_dir(const struct offline_member_dirs *dirs);

/* Makes `to` a copy-on-write clone of `from`, like os_file_clone. */
typedef int offline_clone_fn(struct env_file *from, struct env_file *to);
/* Copies the files that a stopped member needs to start into the data directory `to`, with the WAL
 * inside it. Tries `clone` first, unless it is NULL. Otherwise returns ERR_NO_SPACE unless the files
 * and `extra_bytes` fit. */
MUST_USE int offline_member_copy(struct env *env, const struct offline_member_dirs *from,
                                 const char *to, uint64_t extra_bytes, offline_clone_fn *clone,
                                 struct buf *error);

#define OFFLINE_MEMBER_CORRUPT_ADVICE                                                              \
    "\n`cairnutl recover DATA_DIR FILE` tries to rebuild the data. See docs/how-to/rescue.md"

#endif
