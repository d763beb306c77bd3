/* SPDX-License-Identifier: Apache-2.0
 *
 * Records in the repository which revisions and member IDs a restore has used.
 *
 * A restored cluster may never upload anything, for example because its credentials are wrong.
 * Without a record, the next restore would see the same repository and reuse the same revisions and
 * cluster ID. Before a restored member can start, the restore therefore creates two objects:
 *
 *     restore-0000000002000000000                   the cluster ID that owns the
 *                                                   revisions from there on
 *     restore-0000000002000000000-08a9a207b54f3c13  one member of that cluster (hash of
 *                                                   its name); holds a random number
 *
 * Objects are never overwritten, so the first writer wins. The random number lets a writer
 * recognize its own object after a lost response or a restart. The objects are in the repository's
 * root, because a directory that root creates in a manual restore would not be writable for the
 * service user. They are not authenticated: a forged one can raise the start revision of a restore,
 * but cannot change its data.
 *
 * Invariants:
 * - I1: A start revision belongs to at most one cluster ID.
 * - I2: Each member of that cluster is restored at most once.
 *
 * Errors: those of objstore/objstore.h, with the text appended to `error`. ERR_NET and ERR_IO are
 * tried up to five times.
 * Thread: as in backup/fetch.h; the calls block.
 * See docs/backup-format.md; test/e2e/restore_guard_test.py; sim/disaster_recovery.c.
 */
#ifndef BACKUP_RESERVATION_H
#define BACKUP_RESERVATION_H

#include "backup/fetch.h"

#define BACKUP_RESERVATION_PREFIX "restore-"

struct backup_reservation {
    int64_t start_revision; /* first revision of the restored cluster */
    uint64_t cluster_id;    /* of the restored cluster */
    const char *member;     /* name of the member; borrowed */
    uint64_t attempt;       /* random; differs for each data directory that is built */
};

/* Writes the name of the object that reserves the revisions from `start_revision` on. */
void backup_reservation_name(int64_t start_revision, char out[BACKUP_NAME_BYTES]);

/* Sets *out_start_revision to the highest reserved start revision, or 0 if there is no
 * reservation. */
MUST_USE int backup_reservation_highest(const struct backup_fetch *f, int64_t *out_start_revision,
                                        struct buf *error);

/* Checks write access by creating an empty object named after `random` and removing it again. */
MUST_USE int backup_reservation_probe(const struct backup_fetch *f, uint64_t random,
                                      struct buf *error);

/* Reserves r->start_revision for r->cluster_id, and r->member in that cluster for r->attempt.
 * Idempotent. Returns ERR_EXISTS if another cluster has the revision or another attempt has the
 * member. */
MUST_USE int backup_reservation_claim(const struct backup_fetch *f,
                                      const struct backup_reservation *r, struct buf *error);

/* Releases the member of a successful claim whose data directory was never completed, so that a
 * retry joins the same cluster.  Best effort: without it, the retry creates a new cluster ID. */
void backup_reservation_release(const struct backup_fetch *f, const struct backup_reservation *r);

/* Appends to out_name the first object, valid or not, that shows that the repository is in use.
 * Ignores `about` and `probe`, which members write before their cluster has a quorum. */
MUST_USE int backup_repository_first_object(const struct backup_fetch *f, struct buf *out_name,
                                            struct buf *error);

#endif
