/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives the cluster that a recovery point becomes: its start revision, IDs and members.
 *
 * Machines are restored one by one, manually or automatically, and must form one cluster. That
 * cluster must start above the highest revision of every timeline and of every earlier restore.
 * Otherwise a client that resumes a watch from an old revision would miss events.
 *
 * The IDs are a function of the recovery point, the members and the start revision.
 * A reservation in the repository makes the start revision unique to one restore.
 *
 * Thread: functions that take a struct backup_fetch block as described in backup/recovery/fetch.h,
 * and append the repository's error to `error`. The others run on any thread.
 * See backup/restore/new_cluster.h, docs/reference/backup-format.md;
 * test/unit/backup/restored_cluster_test.c.
 */
#ifndef BACKUP_RECOVERY_RESTORED_CLUSTER_H
#define BACKUP_RECOVERY_RESTORED_CLUSTER_H

#include "backup/recovery/fetch.h"
#include "backup/restore/restore.h"
#include "backup/restore/new_cluster.h"

/* ---- reservations ---- */

#define BACKUP_RESERVATION_PREFIX "restore-"
/* The member that `cairnctl restore` reserves. No entry of --join has this name. */
#define BACKUP_RESERVATION_MANUAL "cairnctl restore"

/* A restore's claim on a start revision and a member, stored in the repository. The first writer
 * wins: a start revision belongs to one cluster ID, and each member of that cluster is restored
 * once. */
struct backup_reservation {
    int64_t start_revision; /* first revision of the restored cluster */
    uint64_t cluster_id;    /* of the restored cluster */
    const char *member;     /* name of the member; borrowed */
    uint64_t attempt;       /* random; differs for each data directory that is built */
};

/* Writes the name of the object that reserves the revisions from `start_revision` on. */
void backup_reservation_name(int64_t start_revision, char out[BACKUP_NAME_BYTES]);

/* Sets *out_start_revision to the highest reserved start revision, or 0 if there is no
 * reservation. Unless `member` is NULL, only reservations of that member count. */
MUST_USE int backup_reservation_highest(const struct backup_fetch *f, const char *member,
                                        int64_t *out_start_revision, struct buf *error);

/* Checks write access by creating an empty object named after `random` and removing it again. */
MUST_USE int backup_reservation_probe(const struct backup_fetch *f, uint64_t random,
                                      struct buf *error);

/* Reserves r->start_revision for r->cluster_id, and r->member in that cluster for r->attempt.
 * Idempotent. Returns ERR_EXISTS if another cluster has the revision, and ERR_LOCKED if another
 * attempt has the member. */
MUST_USE int backup_reservation_claim(const struct backup_fetch *f,
                                      const struct backup_reservation *r, struct buf *error);

/* Releases the member of a successful claim whose data directory was never completed, so that a
 * retry joins the same cluster.  Best effort: without it, the retry is refused.
 * Returns true if the member is no longer reserved. */
bool backup_reservation_release(const struct backup_fetch *f, const struct backup_reservation *r);

/* Appends to out_name the first object, valid or not, that shows that the repository is in use.
 * Ignores `about` and `probe`, which members write before their cluster has a quorum. */
MUST_USE int backup_repository_first_object(const struct backup_fetch *f, struct buf *out_name,
                                            struct buf *error);

/* ---- the new cluster ---- */

struct backup_restored_cluster {
    struct restore_new_cluster cluster;
    struct backup_origin origin; /* to save in the data directory with backup_origin_save */
    int64_t start_revision;      /* first revision of the new cluster */
    uint64_t bump;               /* start_revision minus the file's newest record */
};

/* The recovery point to restore and the member to create. All pointers are borrowed. */
struct backup_restored_spec {
    struct backup_timeline from; /* timeline of the point */
    const struct backup_point *point;
    struct slice members; /* in the format of --initial-cluster */
    const char *name;     /* of this member */
};

/* Returns the lowest start revision that is safely above these timelines and above the reservation
 * at `reserved` (0: none). */
int64_t backup_restored_start_revision(const struct backup_timeline_info *timelines, size_t count,
                                       int64_t reserved);

/* Returns a timeline that shows that restoring `point` of timelines[from] would undo later work, or
 * NULL. That is a timeline restored from the same revision, a later one whose origin is unknown,
 * or, if is_latest, a child that was written after the point. Timelines with a number up to
 * `abandoned` are ignored. Of several, the one with the highest number is returned. */
const struct backup_timeline_info *
backup_restored_find_existing(const struct backup_timeline_info *timelines, size_t count,
                              size_t from, const struct backup_point *point, bool is_latest,
                              uint32_t abandoned);

/* Computes the cluster that starts at `start_revision`. Reserves nothing. Free *out with
 * backup_restored_deinit.
 * Errors: ERR_INVALID (spec->name is not a member), ERR_CORRUPT (the start revision is out of
 * range). */
MUST_USE int backup_restored_init(const struct backup_restored_spec *spec, int64_t start_revision,
                                  struct backup_restored_cluster *out, struct buf *error);

/* Frees the strings of `h`. */
void backup_restored_deinit(struct backup_restored_cluster *h);

/* Sets the cluster and the source in `conf`, for restore_snapshot, which consumes `file`. The values
 * borrow from `h`. */
void backup_restored_apply(struct backup_restored_cluster *h, const char *file,
                           struct restore_conf *conf);

#endif
