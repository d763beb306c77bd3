/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/repair: another member's database takes the place of one that is damaged, under a log that is whole.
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
 * Ownership   open .. close; the damaged file is kept as REPAIR_KEPT, until there is a newer one.
 * Thread      one at a time, while no member runs on the directory; all of it blocks.
 * See         node/repair.h; storage-formats 4.4; sim/rot.c; test/e2e/repair_test.py
 */
#ifndef DRIVER_REPAIR_H
#define DRIVER_REPAIR_H

#include "driver/driver.h"
#include "wal/wal.h"

#define REPAIR_KEPT "member/cairn/db.damaged"

struct repair_log {
    /* To be read. */
    struct wal_metadata ids;
    raft_index least;    /* the log does not go back to a database before that index */
    bool is_vouched_for; /* by the damaged database; else R4 */
    char *snap_dir;
    /* Private. */
    struct env_disk *disk;
    const char *data_dir;
    struct wal *wal;
    struct wal_contents contents;
    raft_term least_term;
    bool is_blank; /* the start has made the file, for there was none */
};

/* text: DRIVER_TEXT_BYTES, why there is no such repair.  config outlives it. */
MUST_USE int repair_log_open(const struct driver_config *config, struct repair_log *out,
                             char *text);
/* 0: the database of this MsgSnap will do.  ERR_GAP: it is too old; ERR_MISMATCH: of another history. */
MUST_USE int repair_log_fits(const struct repair_log *l, const struct raft_message *m);
/* Once, with one that fits and is there as snap_db_commit leaves it.  Log lane. */
MUST_USE int repair_log_install(struct repair_log *l, const struct raft_message *m,
                                struct slice v2_json);
void repair_log_close(struct repair_log *l);

/* Why the next start must replace the database, although it may open. Version 0.2.0 reads any note as LOST. */
enum repair_note {
    REPAIR_NOTE_NONE,
    REPAIR_NOTE_LOST,     /* corrupt pages; without a replacement the rest is served */
    REPAIR_NOTE_DIVERGED, /* a majority holds other data; without a replacement nothing is served */
};
/* Writes the note durably, or removes it. Returns the disk's error. Both calls block. */
MUST_USE int repair_note_set(struct env_disk *disk, const char *data_dir, enum repair_note note);
enum repair_note repair_note_get(struct env_disk *disk, const char *data_dir);
/* There was a repair, and nobody has taken the old file away. */
bool repair_has_kept(struct env_disk *disk, const char *data_dir);

#endif
