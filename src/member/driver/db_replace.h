/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/db_replace: another member's database takes the place of one that is damaged, under a log that is whole.
 *
 * Problem     What a member has promised stands in its log; its database is only what committed entries have
 *             made, and the others have that, too. Yet one bad page made it a case for a person.
 * Design      The database comes as a MsgSnap brings it, and is written down as one: term, `.snap`, the log's
 *             record with its commit index, and only then the file. Entries behind it stay, so nothing
 *             that was acknowledged is forgotten. Any member may send it, also one that does not lead: it has
 *             applied only what is committed.
 *             A member that runs on a damaged file leaves a note for its next start, which may read too little to
 *             see it.
 * Invariants  R1 the log is locked from open to close. R2 behind a crash at any point the next start succeeds,
 *             or says ERR_DATABASE again. R3 a database that knew more than the log is not replaced: then
 *             the log has lost promises. R4 where the database cannot tell that any more, the log may have been
 *             cut by the same accident: only a database will do that has all which a quorum without this member
 *             calls committed, and no second vote is given in its term.
 * Ownership   open .. close; the damaged file is kept as DB_REPLACE_OLD_FILE, until there is a newer one.
 * Thread      one at a time, while no member runs on the directory; all of it blocks.
 * See         node/db_resync.h; storage-formats 4.4; sim/corruption.c; test/e2e/db_resync_test.py
 */
#ifndef DRIVER_DB_REPLACE_H
#define DRIVER_DB_REPLACE_H

#include "driver/driver.h"
#include "wal/wal.h"

#define DB_REPLACE_OLD_FILE "member/cairn/db.damaged"

struct db_replace {
    /* To be read. */
    struct wal_metadata ids;
    raft_index min_index;  /* the log does not go back to a database before that index */
    bool is_wal_confirmed; /* by the damaged database; else R4 */
    char *snap_dir;
    /* Private. */
    struct env_disk *disk;
    const char *data_dir;
    struct wal *wal;
    struct wal_contents contents;
    raft_term min_term;
    bool is_blank; /* the start has made the file, for there was none */
};

/* text: DRIVER_TEXT_BYTES, why there is no such repair.  config outlives it. */
MUST_USE int db_replace_open(const struct driver_config *config, struct db_replace *out,
                             char *text);
/* 0: the database of this MsgSnap will do.  ERR_GAP: it is too old; ERR_MISMATCH: of another history. */
MUST_USE int db_replace_check(const struct db_replace *l, const struct raft_message *m);
/* Once, with one that fits and is there as snap_db_commit leaves it.  Log lane. */
MUST_USE int db_replace_install(struct db_replace *l, const struct raft_message *m,
                                struct slice v2_json);
void db_replace_close(struct db_replace *l);

/* Why the next start must replace the database, although it may open. Version 0.2.0 reads any note as LOST. */
enum resync_marker {
    RESYNC_MARKER_NONE,
    RESYNC_MARKER_CORRUPT, /* corrupt pages; without a replacement the rest is served */
    RESYNC_MARKER_DIVERGED, /* a majority holds other data; without a replacement nothing is served */
};
/* Writes the note durably, or removes it. Returns the disk's error. Both calls block. */
MUST_USE int resync_marker_set(struct env_disk *disk, const char *data_dir,
                               enum resync_marker marker);
enum resync_marker resync_marker_get(struct env_disk *disk, const char *data_dir);
/* There was a repair, and nobody has taken the old file away. */
bool db_replace_has_old_file(struct env_disk *disk, const char *data_dir);

#endif
