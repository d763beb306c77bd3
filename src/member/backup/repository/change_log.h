/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and reads the segments of the change log. A segment holds all changes of the revisions
 * (from, to].
 *
 * The records of the bucket `key` are sorted by revision and have equal bytes on every member.
 * Scanning a read transaction from a revision on therefore yields the increment, on any member and
 * without a hook or queue in the write path. A segment also holds the leases that its records use.
 * Alarms, compactions and the consistent index describe a member or a file and are never included.
 *
 * Users, roles, members and versions (the "state") and the list of all leases have no history, so
 * the database shows them only as of its newest revision. A segment holds each as a whole if it
 * changed since this uploader last sent it. A partial segment, which leaves a backlog, holds no
 * lease list, and the state only if its last time mark proves that the users were the same then.
 *
 * Invariants:
 * - I1: A segment holds only whole revisions.
 * - I2: The caller ensures that no record in the range was compacted (mvcc_history_rev <= from).
 *
 * Thread: any. Blocks on the disk.
 * See docs/reference/backup-format.md; test/unit/backup/db_builder_test.c,
 * test/fuzz/backup_object_fuzz.c.
 */
#ifndef BACKUP_REPOSITORY_CHANGE_LOG_H
#define BACKUP_REPOSITORY_CHANGE_LOG_H

#include "backend/backend.h"
#include "backup/repository/object_format.h"
#include "backup/repository/seal.h"
#include "base/hash.h"
#include "schema/schema.h"

enum {
    /* At this compressed size, a segment ends with the current revision. */
    BACKUP_SEGMENT_BYTES = 4 << 20,
    /* Largest record that a reader accepts. */
    BACKUP_RECORD_BYTES_MAX = 1 << 30,
};

/* Identifies the state and the lease list. All zero: unknown. */
struct backup_state_hashes {
    uint8_t state[SHA256_BYTES];
    uint64_t leases;
};

struct backup_segment_writer {
    /* In. */
    struct backend_view *view; /* borrowed */
    int64_t newest;            /* the view has all records up to this revision */
    int64_t now_s;             /* when `newest` was the cluster's revision */
    /* In: the digest up to digest_to, which is at most header.from. Out: up to header.to. */
    struct backup_digest digest;
    int64_t digest_to;
    /* In: `from`, the IDs and the candidate time marks. Out: the complete header. */
    struct backup_header header;
    /* In: what the repository holds. Out: what it holds with this segment. */
    struct backup_state_hashes hashes;
    /* In: the view has revisions above `newest`. Out: above header.to. */
    bool is_partial;
    /* Out. */
    struct backup_segment name;
    struct rcbuf *object; /* the caller owns this reference */
    uint64_t records;
};

/* Builds the segment after m->header.from. It ends at m->newest, or earlier if it reaches
 * BACKUP_SEGMENT_BYTES. Returns ERR_TOO_LARGE if one revision exceeds the maximum object size, or
 * an error of the database. */
MUST_USE int backup_segment_write(struct backup_segment_writer *m);

/* Computes the fingerprint of a revision: the first 4 bytes of the SHA-256 of the keys and values
 * of its records. */
MUST_USE int backup_fingerprint(struct backend_view *view, int64_t rev, uint32_t *out);
/* Fingerprint of a revision without records. */
#define BACKUP_FINGERPRINT_EMPTY UINT32_C(0xe3b0c442)

/* Returns one record's term of a backup_digest. The function is part of the backup format. */
uint64_t backup_record_hash(struct backend_rev rev, struct slice value);
/* Adds the hashes of the records in (from, to] to *sum.  Reads the disk. */
MUST_USE int backup_digest_add(struct backend_view *view, int64_t from, int64_t to, uint64_t *sum);
/* Sets *out to the backup_auth_version of a database.  Reads the disk. */
MUST_USE int backup_auth_version_read(struct bolt_tx *tx, uint64_t *out);

/* Callbacks for the content of a segment, in stored order. Slices are valid only during the call. A
 * nonzero result stops the read. */
struct backup_segment_reader {
    /* Receives the records of (from, to] in ascending order. `value` is an encoded KeyValue. */
    int (*on_record)(void *arg, struct backend_rev rev, struct slice value);
    /* Receives the rows of the buckets lease, auth, authUsers, authRoles, members and cluster, and
     * storageVersion of meta. If NULL, rows are validated and skipped. */
    int (*on_row)(void *arg, unsigned bucket, struct slice key, struct slice value);
    void *arg;
    /* Receives the valid list of all leases, for backup_lease_list_next. May be NULL. */
    void (*on_lease_list)(void *arg, struct slice list);
};

/* Consumes the next lease of *list. `lease` holds the previous one, and begins zeroed. Returns
 * ERR_END after the last, or ERR_MALFORMED. */
MUST_USE int backup_lease_list_next(struct slice *list, struct schema_lease *lease);

/* Decompresses and parses a segment, given the results of backup_header_read. Returns 0, a
 * callback's nonzero result, or ERR_CORRUPT, ERR_MALFORMED or ERR_NOMEM. */
MUST_USE int backup_segment_read(const struct backup_header *header, struct slice content,
                                 const struct backup_segment_reader *r);

/* Returns true if a segment with has_state replaces this bucket (enum schema_bucket) as a whole. */
bool backup_is_state_bucket(unsigned bucket);

#endif
