/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the database file of one revision from a base backup and the segments after it.
 *
 * Keeping every version is often too expensive: a day of Kubernetes node leases is 26 GB of
 * versions of 5,000 keys. Keeping an arbitrary subset is wrong, because etcd counts a key's
 * versions by the records that it finds. The builder therefore produces what a compaction at
 * `history_from` would leave:
 *
 * - Above history_from, every record is stored.
 * - At or below it, only the newest record of a changed key is stored, and the key's records in the
 *   base backup are removed. The file then records a scheduled compaction.
 * - Users, roles, members and versions are replaced as a whole from the segment with the highest
 *   Raft index.
 * - So are the leases. Those that live keys use are added, with BACKUP_LEASE_TTL_S if no object
 *   has their TTL.
 * - Alarms are removed, because they refer to members of the old cluster.
 *
 * Call backup_builder_open, backup_builder_add for each segment in plan order, then
 * backup_builder_finish and backup_builder_close. On error the reason is appended to `error`,
 * and the file is unusable.
 *
 * Memory: 16 MiB per transaction, a page cache, and a map of all keys in the change log.
 * Thread: any, one at a time. Blocks on the disk.
 * See docs/reference/backup-format.md; test/unit/backup/db_builder_test.c.
 */
#ifndef BACKUP_READER_DB_BUILDER_H
#define BACKUP_READER_DB_BUILDER_H

#include "backup/reader/fetch.h"
#include "backup/repository/restore_plan.h"
#include "env/env.h"

enum { BACKUP_LEASE_TTL_S = 60 };

struct backup_builder;

struct backup_builder_options {
    struct env_disk *disk;
    const char *path; /* the base backup without its checksum; modified in place */
    /* Revision, Raft index and time of the base backup. */
    int64_t base_revision;
    uint64_t base_index;
    int64_t revision;     /* of the result */
    int64_t history_from; /* keep all versions above this; equal to `revision` for no history */
    struct backup_overrides overrides;
};

/* Opens the database at o->path. The options are copied, but o->disk must outlive the builder.
 * Returns 0 or an error of the database or disk. */
MUST_USE int backup_builder_open(const struct backup_builder_options *o,
                                 struct backup_builder **out, struct buf *error);
/* Applies a verified, decrypted segment. Returns ERR_CORRUPT if it is invalid or contradicts an
 * earlier segment, ERR_VERSION if its format is too new, another error of backup_header_read or
 * backup_segment_read, or an error of the database or disk. */
MUST_USE int backup_builder_add(struct backup_builder *b, const struct backup_plan_segment *part,
                                struct slice object, struct buf *error);
/* Sets *out to the backup_auth_version of the users and roles that the file has now. */
MUST_USE int backup_builder_auth_version(struct backup_builder *b, uint64_t *out,
                                         struct buf *error);
/* Completes, commits and closes the database. Does not sync the file.
 * *out_last is the main revision of the newest remaining record. */
MUST_USE int backup_builder_finish(struct backup_builder *b, int64_t *out_last, struct buf *error);
/* Reopens the unchanged file of a finished build without history, and raises its target to
 * `revision`. Further segments must not overlap the earlier ones. Returns ERR_MISMATCH if the result
 * could differ from that of one build, or an error of backup_builder_open. */
MUST_USE int backup_builder_resume(struct backup_builder *b, const char *path, int64_t revision,
                                   struct buf *error);
/* Frees `b`, and abandons the build unless it is finished. */
void backup_builder_close(struct backup_builder *b);

#endif
