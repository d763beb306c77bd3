/* SPDX-License-Identifier: Apache-2.0
 *
 * The start revision of a restored cluster.
 *
 * That cluster must start above the highest revision of every timeline and of every earlier restore.
 * Otherwise a client that resumes a watch from an old revision would miss events. A reservation in
 * the repository makes the start revision unique to one restore.
 *
 * Thread: functions that take a struct backup_fetch block as described in backup/reader/fetch.h,
 * and append the repository's error to `error`. The others run on any thread.
 * See docs/reference/backup-format.md; test/unit/backup/restored_cluster_test.c.
 */
#ifndef BACKUP_READER_RESTORED_CLUSTER_H
#define BACKUP_READER_RESTORED_CLUSTER_H

#include "backup/reader/fetch.h"

/* ---- reservations ---- */

#define BACKUP_RESERVATION_PREFIX "restore-"

/* Sets *out_start_revision to the highest reserved start revision, or 0 if there is none. */
MUST_USE int backup_reservation_highest(const struct backup_fetch *f, int64_t *out_start_revision,
                                        struct buf *error);

/* Checks write access by creating an empty object named after `random` and removing it again. */
MUST_USE int backup_reservation_probe(const struct backup_fetch *f, uint64_t random,
                                      struct buf *error);

/* Reserves the revisions from `start_revision` on for this cluster. Idempotent. Returns ERR_EXISTS if
 * another cluster has them. */
MUST_USE int backup_reservation_claim(const struct backup_fetch *f, int64_t start_revision,
                                      uint64_t cluster_id, struct buf *error);

/* Appends to out_name the first object, valid or not, that shows that the repository is in use.
 * Ignores `about` and `probe`, which members write before their cluster has a quorum. */
MUST_USE int backup_repository_first_object(const struct backup_fetch *f, struct buf *out_name,
                                            struct buf *error);

/* ---- the new cluster ---- */

/* Returns the lowest start revision that is safely above these timelines and above the reservation
 * at `reserved` (0: none). */
int64_t backup_restored_start_revision(const struct backup_timeline_info *timelines, size_t count,
                                       int64_t reserved);

/* Reads the reservations, and sets *out to backup_restored_start_revision. */
MUST_USE int backup_restored_start_read(const struct backup_fetch *f,
                                        const struct backup_timeline_info *timelines, size_t count,
                                        int64_t *out, struct buf *error);

/* Sets *out_bump to the revision bump that takes `point` to `start_revision`. Returns ERR_CORRUPT if
 * that revision is out of range. */
MUST_USE int backup_restored_bump(const struct backup_point *point, int64_t start_revision,
                                  uint64_t *out_bump, struct buf *error);

#endif
