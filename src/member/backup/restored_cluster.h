/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/restored_cluster: the cluster that a recovery point becomes: its first revision, IDs and members.
 *
 * Problem     Machines are restored one by one, manually or automatically, and must form one
 *             cluster.  That cluster must start above the highest revision of every timeline and of
 *             every earlier restore.  Otherwise a client that resumes a watch would miss events.
 * Design      The IDs are a function of the recovery point, the members and the first revision (the
 *             "fence").  backup/reservation.h makes the first revision unique to one restore.
 * Ownership   backup_restored_deinit; a restore_conf borrows from the heir.
 * Thread      any, without I/O; backup_restored_reserve as in backup/reservation.h.
 * See         restore/new_cluster.h, docs/backup-format.md; test/unit/backup/restored_cluster_test.c
 */
#ifndef BACKUP_RESTORED_CLUSTER_H
#define BACKUP_RESTORED_CLUSTER_H

#include "backup/timeline_origin.h"
#include "backup/reservation.h"
#include "restore/restore.h"
#include "restore/new_cluster.h"

struct backup_restored_cluster {
    struct restore_new_cluster cluster;
    struct backup_origin origin; /* for its data directory: backup_origin_save */
    int64_t start_revision;      /* its first revision */
    uint64_t bump;               /* from the file's newest record to the fence */
};

/* What is restored, and as which member.  Everything is borrowed. */
struct backup_restored_spec {
    struct backup_timeline from; /* timeline of the point */
    const struct backup_point *point;
    struct slice members; /* in the format of --initial-cluster */
    const char *name;     /* of this member */
};

/* Returns the lowest first revision that is safely above these timelines and above the reservation
 * at `reserved` (0: none). */
int64_t backup_restored_start_revision(const struct backup_timeline_info *timelines, size_t count,
                                       int64_t reserved);

/* Returns a timeline that shows that restoring `point` of ends[from] would undo later work, or NULL.
 * That is a timeline restored from the same revision, a later one whose origin is unknown, or, if
 * is_latest, a child that was written after the point.  Timelines with a number up to `abandoned`
 * are ignored.  Of several, the one with the highest number is returned. */
const struct backup_timeline_info *
backup_restored_find_existing(const struct backup_timeline_info *timelines, size_t count,
                              size_t from, const struct backup_point *point, bool is_latest,
                              uint32_t abandoned);

/* Computes the cluster that starts at revision `fence`.  Reserves nothing.
 * ERR_INVALID: spec->name is not a member.  ERR_CORRUPT: the fence is out of range. */
MUST_USE int backup_restored_init(const struct backup_restored_spec *spec, int64_t start_revision,
                                  struct backup_restored_cluster *out, struct buf *why);

/* backup_restored_init with a reservation, for machines that cannot talk to each other.  Joins the
 * newest reservation if it is for the same cluster and this member has not used it; otherwise
 * creates a higher one.
 *
 * lowest   backup_restored_start_revision of the repository's timelines, without reservations.
 * start    first revision chosen by the operator, or 0.  With it, a repository that cannot be
 *          written is only a warning.
 * claim    in: attempt; out: the rest, for backup_reservation_release.
 *
 * Errors: as backup_restored_init and backup/reservation.h; ERR_EXISTS if `start` is already used. */
MUST_USE int backup_restored_reserve(const struct backup_fetch *f,
                                     const struct backup_restored_spec *spec, int64_t lowest,
                                     int64_t start, struct backup_reservation *claim,
                                     struct backup_restored_cluster *out, struct buf *why);
void backup_restored_deinit(struct backup_restored_cluster *h);

/* Settings for restore_snapshot of the point's file, which that call consumes.  The caller sets the
 * disk and the directories. */
struct restore_conf backup_restored_conf(struct backup_restored_cluster *h, const char *name,
                                         const char *file);

#endif
