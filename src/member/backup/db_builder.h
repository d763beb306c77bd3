/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/db_builder: an image and the log behind it become the database file of one revision.
 *
 * Problem     A day of node leases is 26 GB of versions of 5,000 keys.  And a file that has some
 *             versions of a key and not others is read wrongly: etcd counts versions by the records
 *             it finds.
 * Design      Above keep_from every record enters, below it only the newest of a key, alone: what
 *             the image had of that key goes.  That is what a compaction at keep_from leaves, and
 *             the file says that there was one.  Users, roles, members and versions come whole,
 *             from the object with the highest raft index.  A lease that a living key names and
 *             nobody knows gets a minute.  Alarms go: they are of members that there are no more.
 *
 *                 open -> add, each part in the order of the plan -> finish
 *
 * Ownership   Options are borrowed for the call of open, but for the disk.
 * Thread      any, one at a time (blocking disk calls).
 * Limits      BUILD_TX_BYTES a transaction; a map of the keys in the log.
 * Failure     ERR_*, the text in why; the file is then good for nothing.
 * See         docs/backup-format.md; test/unit/backup/db_builder_test.c
 */
#ifndef BACKUP_DB_BUILDER_H
#define BACKUP_DB_BUILDER_H

#include "backup/plan.h"
#include "env/env.h"

enum { BACKUP_LEASE_TTL_S = 60 };

struct backup_builder;

/* Of a point that is only looked at. */
struct backup_overrides {
    bool no_leases; /* nothing expires */
    bool no_auth;   /* nobody has to log in */
};

struct backup_builder_options {
    struct env_disk *disk;
    const char *path; /* the image's database, without its checksum; changed in place */
    int64_t base_revision;
    uint64_t base_index;
    int64_t base_time_s;
    int64_t revision;     /* of the result */
    int64_t history_from; /* history from there on; revision: none */
    struct backup_overrides overrides;
};

MUST_USE int backup_builder_open(const struct backup_builder_options *o,
                                 struct backup_builder **out, struct buf *why);
/* Applies a verified, decrypted log object.  ERR_CORRUPT also if it contradicts an earlier one. */
MUST_USE int backup_builder_add(struct backup_builder *b, const struct backup_plan_segment *part,
                                struct slice object, struct buf *why);
/* Sets *out to the backup_auth_version of the users and roles that the file has now. */
MUST_USE int backup_builder_auth_version(struct backup_builder *b, uint64_t *out, struct buf *why);
/* Nothing is synced: who wants to keep the file does it.  out_last: main revision of the newest
 * record that is left. */
MUST_USE int backup_builder_finish(struct backup_builder *b, int64_t *out_last, struct buf *why);
/* Also in place of finish. */
void backup_builder_close(struct backup_builder *b);

#endif
