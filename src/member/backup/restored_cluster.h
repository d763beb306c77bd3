/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives the cluster that a recovery point becomes: its start revision, IDs and members.
 *
 * Machines are restored one by one, manually or automatically, and must form one cluster. That
 * cluster must start above the highest revision of every timeline and of every earlier restore.
 * Otherwise a client that resumes a watch from an old revision would miss events.
 *
 * The IDs are a function of the recovery point, the members and the start revision.
 * backup/reservation.h makes the start revision unique to one restore.
 *
 * Thread: any, without I/O. backup_restored_reserve blocks as described in backup/reservation.h.
 * See restore/new_cluster.h, docs/backup-format.md; test/unit/backup/restored_cluster_test.c.
 */
#ifndef BACKUP_RESTORED_CLUSTER_H
#define BACKUP_RESTORED_CLUSTER_H

#include "backup/timeline_origin.h"
#include "backup/reservation.h"
#include "restore/restore.h"
#include "restore/new_cluster.h"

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

/* Like backup_restored_init, but also reserves the start revision, for machines that cannot talk to
 * each other. Joins the newest reservation if it is for the same cluster and this member has not
 * used it. Otherwise creates a higher one.
 *
 * lowest   backup_restored_start_revision of the timelines, without reservations.
 * start    start revision chosen by the operator, or 0. If set, a repository that
 *          cannot be written causes only a warning.
 * claim    in: attempt; out: the other fields, for backup_reservation_release.
 *
 * Errors: those of backup_restored_init and backup/reservation.h; ERR_EXISTS if `start` is too low
 * or already used. */
MUST_USE int backup_restored_reserve(const struct backup_fetch *f,
                                     const struct backup_restored_spec *spec, int64_t lowest,
                                     int64_t start, struct backup_reservation *claim,
                                     struct backup_restored_cluster *out, struct buf *error);
/* Frees the strings of `h`. */
void backup_restored_deinit(struct backup_restored_cluster *h);

/* Returns the settings for restore_snapshot, which consumes `file`. They borrow from `h`. The
 * caller sets the disk and the directories. */
struct restore_conf backup_restored_conf(struct backup_restored_cluster *h, const char *name,
                                         const char *file);

#endif
