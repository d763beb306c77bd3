/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces a corrupt database with a copy from another member, and keeps the intact WAL. This is
 * the disk half of a database resync; integrity/db_resync.h is the network half.
 *
 * A member's votes and acknowledgments are in its WAL. Its database is only the result of committed
 * entries, which the other members have too. Any of them may send it, not only the leader.
 *
 * The copy is recorded like a snapshot from the leader: the `.snap` file, the term, the WAL's
 * snapshot record, and only then the database file. Later WAL entries are kept, so no acknowledged
 * entry is lost. The corrupt file is kept as member/cairn/db.damaged until the next resync.
 *
 * Invariants:
 * - R1 The WAL is locked from open to close.
 * - R2 After a crash at any point, the next start succeeds or returns ERR_DATABASE again.
 * - R3 A database that is ahead of the WAL is not replaced, because the WAL has then lost
 *   acknowledged entries.
 * - R4 If the database is too corrupt to check R3, the same fault may have truncated the WAL. The
 *   copy must then hold everything that a quorum without this member has committed, and this member
 *   does not vote again in the sender's term.
 *
 * Thread: one at a time, while no member runs on the directory. All functions block. See
 * storage-formats 4.4; sim/scenarios/corruption.c; test/e2e/storage/db_resync_test.py.
 */
#ifndef INTEGRITY_CORRUPT_DB_REPLACE_H
#define INTEGRITY_CORRUPT_DB_REPLACE_H

#include "driver/driver.h"
#include "wal/wal.h"

struct db_replace {
    /* Read-only for the caller. */
    struct wal_metadata ids;
    raft_index min_index;  /* the WAL cannot continue a database older than this */
    bool is_wal_confirmed; /* R3 could be checked; otherwise R4 applies */
    char *snap_dir;
    /* Private. */
    struct env_disk *disk;
    const char *data_dir;
    struct wal *wal;
    struct wal_contents contents;
    raft_term min_term;
    bool is_blank; /* the database was missing, and startup created an empty one */
};

/* Locks and reads the WAL. `config` must outlive `out`. Call db_replace_close only after a success.
 * On failure, `error` explains why a resync is impossible: ERR_NOT_FOUND for a single member,
 * ERR_CORRUPT for R3, or the WAL's error. */
MUST_USE int db_replace_open(const struct driver_config *config, struct db_replace *out,
                             struct buf *error);
/* Returns 0 if the database of the MsgSnap `m` can be used. Returns ERR_GAP if it is too old,
 * ERR_MISMATCH if it has a different history, or ERR_MALFORMED. */
MUST_USE int db_replace_check(const struct db_replace *l, const struct raft_message *m);
/* Installs the database of `m`, which must have passed db_replace_check and been stored by
 * snap_db_commit. Removes the resync marker. Call it at most once. Returns 0, the disk's error, or
 * the error of reading the received database. Thread: WAL. */
MUST_USE int db_replace_install(struct db_replace *l, const struct raft_message *m,
                                struct slice v2_json);
/* Closes the WAL and frees the contents of `l`. */
void db_replace_close(struct db_replace *l);

#endif
