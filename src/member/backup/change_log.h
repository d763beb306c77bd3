/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/change_log: an object with all changes of the revisions (from, to], out of the database file.
 *
 * Problem     What was written must be in the store seconds later, from whichever member, and
 *             nothing of it may wait or grow in the write path.
 * Design      The records of the bucket `key` stand in the order of revisions, with equal bytes on
 *             every member: reading a view from a revision on *is* the increment.  With them go the
 *             leases that they name; and users, roles, members and versions as a whole when they
 *             are not those that this shipper has sent last.  Never: alarms, compactions, raft's
 *             index: they speak of members, or of a file.
 * Invariants  I1 only whole revisions. I2 the caller has made sure that none of them was removed
 *             (mvcc_history_rev <= from).
 * Thread      any (reads the disk).
 * Limits      BACKUP_SEGMENT_BYTES compressed: then the object ends with the revision, and the next one
 *             goes on.  BACKUP_RECORD_BYTES_MAX of a record read back.
 * Failure     ERR_TOO_LARGE: one revision alone is more than an object holds.
 * See         docs/backup-format.md; test/unit/backup/db_builder_test.c, test/fuzz/backup_object_fuzz.c
 */
#ifndef BACKUP_CHANGE_LOG_H
#define BACKUP_CHANGE_LOG_H

#include "backend/backend.h"
#include "backup/object_format.h"
#include "backup/seal.h"
#include "base/hash.h"

enum {
    BACKUP_SEGMENT_BYTES = 4 << 20,
    BACKUP_RECORD_BYTES_MAX = 1 << 30,
};

struct backup_segment_writer {
    /* In. */
    struct backend_view *view; /* borrowed */
    int64_t newest;            /* the view has all records up to it */
    int64_t now_s;             /* when `newest` was the cluster's revision */
    /* In: up to digest_to, which is head.from or below.  Out: up to head.to. */
    struct backup_digest digest;
    int64_t digest_to;
    /* In: from, the ids, and marks that may be taken.  Out: all of it. */
    struct backup_header header;
    /* In: of the users, roles, members and versions that the store has.  Out: of those now. */
    uint8_t state_hash[SHA256_BYTES];
    /* Out. */
    struct backup_segment name;
    struct rcbuf *object; /* a reference for the caller */
    uint64_t records;
};

MUST_USE int backup_segment_write(struct backup_segment_writer *m);

/* The first 4 bytes of SHA-256 over keys and values of the records of rev. */
MUST_USE int backup_fingerprint(struct backend_view *view, int64_t rev, uint32_t *out);
#define BACKUP_FINGERPRINT_EMPTY UINT32_C(0xe3b0c442) /* of a revision without records */

/* One record's term of a backup_digest.  Part of the format. */
uint64_t backup_record_hash(struct backend_rev rev, struct slice value);
/* Adds the hashes of the records in (from, to] to *sum.  Reads the disk. */
MUST_USE int backup_digest_add(struct backend_view *view, int64_t from, int64_t to, uint64_t *sum);
/* Sets *out to the backup_auth_version of a database.  Reads the disk. */
MUST_USE int backup_auth_version_read(struct bolt_tx *tx, uint64_t *out);

/* What is in an object, in its order; slices live for the call.  What is not 0 ends it. */
struct backup_segment_reader {
    /* Ascending, of the revisions (from, to] only; value: a whole KeyValue. */
    int (*on_record)(void *arg, struct backend_rev rev, struct slice value);
    /* Of the buckets lease, auth, authUsers, authRoles, members, cluster; or storageVersion of
     * meta.  NULL: passed over, when they are well formed. */
    int (*on_row)(void *arg, unsigned bucket, struct slice key, struct slice value);
    void *arg;
};

MUST_USE int backup_segment_read(const struct backup_header *header, struct slice content,
                                 const struct backup_segment_reader *r);

/* Of a log object's rows: is it one of those that stand for all of their bucket? */
bool backup_is_state_bucket(unsigned bucket);

#endif
