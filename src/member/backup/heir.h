/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/heir: the cluster that a recovery point becomes: its first revision, IDs and members.
 *
 * Problem     Machines are restored one by one, manually or automatically, and must form one
 *             cluster.  That cluster must start above the highest revision of every timeline and of
 *             every earlier restore.  Otherwise a client that resumes a watch would miss events.
 * Design      The IDs are a function of the recovery point, the members and the first revision (the
 *             "fence").  backup/reservation.h makes the first revision unique to one restore.
 * Ownership   backup_heir_deinit; a restore_conf borrows from the heir.
 * Thread      any, without I/O; backup_heir_reserve as in backup/reservation.h.
 * See         restore/successor.h, docs/backup-format.md; test/unit/backup/heir_test.c
 */
#ifndef BACKUP_HEIR_H
#define BACKUP_HEIR_H

#include "backup/origin.h"
#include "backup/reservation.h"
#include "restore/restore.h"
#include "restore/successor.h"

struct backup_heir {
    struct restore_successor next;
    struct backup_origin origin; /* for its data directory: backup_origin_leave */
    int64_t fence;               /* its first revision */
    uint64_t bump;               /* from the file's newest record to the fence */
};

/* What is restored, and as which member.  Everything is borrowed. */
struct backup_heir_spec {
    struct backup_life from; /* timeline of the point */
    const struct backup_point *point;
    struct slice members; /* in the format of --initial-cluster */
    const char *name;     /* of this member */
};

/* Returns the lowest first revision that is safely above these timelines and above the reservation
 * at `reserved` (0: none). */
int64_t backup_heir_fence(const struct backup_end *ends, size_t count, int64_t reserved);

/* Returns a timeline that shows that restoring `point` of ends[from] would undo later work, or NULL.
 * That is a timeline restored from the same revision, a later one whose origin is unknown, or, if
 * is_latest, a child that was written after the point.  Timelines with a number up to `abandoned`
 * are ignored.  Of several, the one with the highest number is returned. */
const struct backup_end *backup_heir_find_existing(const struct backup_end *ends, size_t count,
                                                   size_t from, const struct backup_point *point,
                                                   bool is_latest, uint32_t abandoned);

/* Computes the cluster that starts at revision `fence`.  Reserves nothing.
 * ERR_INVALID: spec->name is not a member.  ERR_CORRUPT: the fence is out of range. */
MUST_USE int backup_heir_make(const struct backup_heir_spec *spec, int64_t fence,
                              struct backup_heir *out, struct buf *why);

/* backup_heir_make with a reservation, for machines that cannot talk to each other.  Joins the
 * newest reservation if it is for the same cluster and this member has not used it; otherwise
 * creates a higher one.
 *
 * lowest   backup_heir_fence of the repository's timelines, without reservations.
 * start    first revision chosen by the operator, or 0.  With it, a repository that cannot be
 *          written is only a warning.
 * claim    in: attempt; out: the rest, for backup_reservation_release.
 *
 * Errors: as backup_heir_make and backup/reservation.h; ERR_EXISTS if `start` is already used. */
MUST_USE int backup_heir_reserve(const struct backup_fetch *f, const struct backup_heir_spec *spec,
                                 int64_t lowest, int64_t start, struct backup_reservation *claim,
                                 struct backup_heir *out, struct buf *why);
void backup_heir_deinit(struct backup_heir *h);

/* Settings for restore_snapshot of the point's file, which that call consumes.  The caller sets the
 * disk and the directories. */
struct restore_conf backup_heir_conf(struct backup_heir *h, const char *name, const char *file);

#endif
