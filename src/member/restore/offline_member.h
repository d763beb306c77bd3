/* SPDX-License-Identifier: Apache-2.0
 *
 * restore/offline_member: what a stopped member's data directory holds, without changing a byte of it.
 *
 * Problem     Who has lost a quorum must know which of the disks that are left has the most, before
 *             anything is started or written.
 * Design      The database's small buckets and the log behind its newest snapshot are read as a
 *             start would; the lock of the database is held until close, so no member begins here
 *             meanwhile.
 * Ownership   struct survivor owns what it holds until offline_member_close, also after a failure.
 * Thread      any (blocking disk calls).
 * Limits      Holds the entries behind the newest snapshot in memory while it reads.
 * Failure     ERR_*, the text in reason; ERR_LOCKED: a member runs there.
 * See         test/unit/core/wal_replay_test.c, test/e2e/recover_test.py
 */
#ifndef RESTORE_OFFLINE_MEMBER_H
#define RESTORE_OFFLINE_MEMBER_H

#include "membership/member.h"

struct offline_member_dirs {
    struct env_disk *disk;
    const char *data_dir;
    const char *wal_dir; /* "": inside */
};

struct offline_member {
    struct wal_metadata ids;   /* of the member and its cluster */
    struct membership members; /* as the database knows them */
    struct raft_entry_id last; /* of the log */
    raft_index committed;      /* as far as this member was told */
    raft_index index;          /* the database holds the log up to here */
    int64_t revision;          /* there */
    uint64_t log_bytes;        /* of what may still come into the database */
    int64_t last_write_ms;     /* when the log was last written to; 0: not known */
    struct bolt_tx *lock;
};

MUST_USE int offline_member_open(const struct offline_member_dirs *dirs, struct offline_member *out,
                                 struct buf *reason);
void offline_member_close(struct offline_member *s);
/* Its name, "" when the database does not know it. */
const char *offline_member_name(const struct offline_member *s);
/* Directory of the log, freed by the caller. */
char *offline_member_wal_dir(const struct offline_member_dirs *dirs);

#endif
