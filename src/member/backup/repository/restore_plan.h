/* SPDX-License-Identifier: Apache-2.0
 *
 * Selects the objects that a restore reads, from their names alone.
 *
 * A plan is the newest complete base backup at or before the target, and all segments between the
 * two:
 *
 *     base 100   (90,120] (120,150] (150,180]        target 160: (100..160]
 *                                    ^ in part
 *
 * Names are only an index. A plan rejects what is certainly missing before anything is downloaded;
 * seal.h and chain.h verify the rest. `latest` means the highest revision that any name
 * claims, so a gap is an error and does not select an earlier point.
 *
 * Lists and plans own their arrays.
 * Thread: any. No I/O.
 * See docs/reference/backup-format.md; test/unit/backup/restore_plan_test.c.
 */
#ifndef BACKUP_REPOSITORY_RESTORE_PLAN_H
#define BACKUP_REPOSITORY_RESTORE_PLAN_H

#include "backup/repository/object_name.h"
#include "backup/repository/object_format.h"

enum { BACKUP_LIST_MAX = 1 << 20 };

/* ---- listings ---- */

/* Returns true if the base backup is complete and was not rejected. */
static inline bool backup_is_usable(const struct backup_listed_base *base)
{
    return backup_is_complete(base) && !base->is_rejected;
}

/* Returns true if no recovery point from `base` on needs the segment. */
static inline bool backup_segment_precedes(const struct backup_segment *segment,
                                           const struct backup_base *base)
{
    return segment->to < base->revision ||
           (segment->to == base->revision && segment->time_s <= base->time_s);
}

/* Initializes an empty list. Free it with backup_list_deinit (backup/repository/types.h). */
void backup_list_init(struct backup_list *l, struct backup_timeline timeline);
/* Adds an object of stored size `bytes`, or the directory of a base backup.
 * Names must be added in order, each once. Unknown names and
 * those of other timelines are skipped. Returns ERR_LIMIT beyond BACKUP_LIST_MAX of a kind. */
MUST_USE int backup_list_add(struct backup_list *l, const char *name, uint64_t bytes);
/* Replaces base backup `index` with copies of `count` others, which may be 0. */
void backup_list_replace_base(struct backup_list *l, size_t index,
                              const struct backup_listed_base *bases, size_t count);
/* Returns true if the clock went backward at `revision`, so that the names of its segments without
 * records are not in the order of their upload. */
bool backup_list_is_unordered(const struct backup_list *l, int64_t revision);

/* Returns the distrust record that covers `base`, which `member_id` uploaded, or NULL. */
const struct backup_distrust *backup_base_distrust(const struct backup_list *l, uint64_t member_id,
                                                   const struct backup_base *base);
/* The same for the records of `segment` up to `revision`. */
const struct backup_distrust *backup_segment_distrust(const struct backup_list *l,
                                                      uint64_t member_id,
                                                      const struct backup_segment *segment,
                                                      int64_t revision);
/* Returns true if a member with wrong data may have uploaded `base`, or a segment between it and
 * `revision`. Names do not show the uploader. */
bool backup_list_lacks_trusted_base(const struct backup_list *l, const struct backup_base *base,
                                    int64_t revision);

/* ---- plans ---- */

/* Returns the usable base backup that a restore of `t` starts from, or NULL. */
const struct backup_listed_base *backup_list_base(const struct backup_list *l,
                                                  struct backup_target t);

/* A segment of a plan, and which part of it is applied. */
struct backup_plan_segment {
    struct backup_segment name;
    int64_t after;         /* its records above this revision are applied; INT64_MAX: none */
    int64_t overlap_after; /* later segments repeat only revisions above this one */
    bool skips_state;      /* its users, roles and members are newer than the target */
    bool skips_lease_list; /* its list of leases is */
};

struct backup_plan {
    enum backup_target_kind kind;
    struct backup_timeline timeline;
    struct backup_base base;           /* base.piece is 0 */
    uint64_t base_bytes;               /* its stored size */
    struct backup_plan_segment *parts; /* in name order */
    size_t part_count;
    int64_t revision; /* of the restored state */
    int64_t time_s;   /* a time at which that state had been reached */
    bool has_mark_object;
    struct backup_segment mark_object; /* of a time target */
};

/* Plans the restore of `t`. Free *out with backup_plan_deinit. Returns ERR_NOT_FOUND if the point
 * is not in the list; `error` then names the nearest recovery points. For a time target,
 * t.revision must already be set (backup_fetch_point does that). */
MUST_USE int backup_plan_make(const struct backup_list *l, struct backup_target t,
                              struct backup_plan *out, struct buf *error);
/* Frees the plan's segments. Safe on a zeroed struct. */
void backup_plan_deinit(struct backup_plan *p);

/* Appends "revision 6 of 2026-12-19T22:44:03Z". */
void backup_point_describe(struct buf *out, int64_t revision, int64_t time_s);

#endif
