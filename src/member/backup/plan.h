/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/plan: selects the objects that a restore reads, from their names.
 *
 * Design      The newest complete base backup at or before the target, and all log objects between
 *             the two:
 *
 *                 base 100   (90,120] (120,150] (150,180]        target 160: (100..160]
 *                                                ^ in part
 *
 *             Names are only an index.  A plan rejects what is certainly missing before anything
 *             is downloaded; backup/seal and backup/chain verify the rest.  `latest` means the
 *             highest revision that any name claims, so a gap is an error and not an earlier point.
 * Ownership   Lists and plans own their arrays.
 * Thread      any.  No I/O.
 * Limits      BACKUP_LIST_MAX names of a kind.
 * Failure     ERR_NOT_FOUND: there is no such point, and *why says what there is.
 * See         docs/backup-format.md; test/unit/backup/plan_test.c
 */
#ifndef BACKUP_PLAN_H
#define BACKUP_PLAN_H

#include "backup/object_name.h"
#include "backup/object_format.h"

enum { BACKUP_LIST_MAX = 1 << 20 };

/* ---- what is in the store ---- */

struct backup_listed_base {
    struct backup_base name; /* piece: how many of them are there */
    int64_t bytes;           /* compressed */
    bool is_rejected;        /* it failed verification */
};

/* An image: all its pieces are there. */
static inline bool backup_is_complete(const struct backup_listed_base *base)
{
    return base->name.piece == base->name.piece_count;
}

static inline bool backup_is_usable(const struct backup_listed_base *base)
{
    return backup_is_complete(base) && !base->is_rejected;
}

/* True if no recovery point from `image` on needs the log object. */
static inline bool backup_segment_precedes(const struct backup_segment *segment,
                                           const struct backup_base *base)
{
    return segment->to < base->revision ||
           (segment->to == base->revision && segment->time_s <= base->time_s);
}

/* Of one life. */
struct backup_list {
    struct backup_timeline timeline;
    struct backup_listed_base *bases; /* by revision, time, random part */
    size_t base_count;
    size_t base_cap;
    struct backup_segment *segments; /* by their end, beginning, time */
    size_t segment_count;
    size_t segment_cap;
    uint64_t log_bytes; /* compressed */
};

void backup_list_init(struct backup_list *l, struct backup_timeline timeline);
void backup_list_deinit(struct backup_list *l);
/* In the order of names, each once.  What is not ours, or of another life, is passed over. */
MUST_USE int backup_list_add(struct backup_list *l, const char *name, uint64_t bytes);

/* ---- what is wanted ---- */

enum backup_target_kind { BACKUP_LATEST, BACKUP_TO_REVISION, BACKUP_TO_TIME };

struct backup_target {
    enum backup_target_kind kind;
    int64_t at; /* revision, or seconds since the epoch */
    /* Not built upon this image or one behind it: it is damaged; revision 0: any. */
    struct backup_base before_base;
    /* A time is planned after backup/time_marks has resolved it. */
    int64_t revision; /* at that time */
    struct backup_segment
        mark_object; /* that records it; to 0: a base backup has exactly that time */
};

/* "latest", a revision, or an absolute time as 2026-12-19T22:44:03Z (also with an offset, or the
 * short form of object names). */
MUST_USE int backup_target_parse(const char *text, struct backup_target *out, struct buf *why);

/* The image that the target is built upon; NULL: none. */
const struct backup_listed_base *backup_list_base(const struct backup_list *l,
                                                  struct backup_target t);

struct backup_plan_segment {
    struct backup_segment name;
    int64_t after;         /* its records above this revision are applied; INT64_MAX: none */
    int64_t overlap_after; /* later parts repeat only revisions above this one */
    bool skips_state;      /* its users, roles and members are newer than the target */
};

struct backup_plan {
    enum backup_target_kind kind;
    struct backup_timeline timeline;
    struct backup_base base;           /* piece 0 */
    struct backup_plan_segment *parts; /* in name order */
    size_t part_count;
    int64_t revision; /* of the restored state */
    int64_t time_s;   /* when it was so, at the latest */
    bool has_mark_object;
    struct backup_segment mark_object; /* of a time target */
};

/* Free a plan with backup_plan_deinit.  ERR_NOT_FOUND: `why` names the nearest recovery points. */
MUST_USE int backup_plan_make(const struct backup_list *l, struct backup_target t,
                              struct backup_plan *out, struct buf *why);
void backup_plan_deinit(struct backup_plan *p);

/* Appends "revision 6 of 2026-12-19T22:44:03Z". */
void backup_point_describe(struct buf *out, int64_t revision, int64_t time_s);

#endif
