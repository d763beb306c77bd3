/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/plan: what a restore is made of: a function of names and a target.
 *
 * Problem     Every machine that restores must come to the same answer, and a point that is not
 *             there must be refused before anything is read.
 * Design      The newest complete image at or below the target, and all log objects behind it.
 *             Records come from a chain of them without a gap; each of the others may still bring
 *             users, roles and members, which have no revision.
 *
 *                 image 100   (90,120] (120,150] (150,180]        target 160: (100..160]
 *                                                ^ in part
 *
 *             Where the chain ends before the target there is a hole: a compaction had removed what
 *             was not shipped yet.  It ends with the next image.
 * Ownership   Lists and plans own their arrays.
 * Thread      any.  No I/O.
 * Limits      BACKUP_LIST_MAX names of a kind.
 * Failure     ERR_NOT_FOUND: there is no such point, and *why says what there is.
 * See         docs/backup-format.md; test/unit/backup/plan_test.c
 */
#ifndef BACKUP_PLAN_H
#define BACKUP_PLAN_H

#include "backup/name.h"
#include "backup/origin.h"
#include "backup/pack.h"

enum { BACKUP_LIST_MAX = 1 << 20 };

/* ---- what is in the store ---- */

struct backup_seen {
    struct backup_image name; /* piece: how many of them are there */
    int64_t bytes;            /* compressed */
};

/* An image: all its pieces are there. */
static inline bool backup_is_complete(const struct backup_seen *image)
{
    return image->name.piece == image->name.of;
}

/* Of one life. */
struct backup_list {
    struct backup_life life;
    struct backup_seen *images; /* by revision, time, random part */
    size_t image_count;
    size_t image_cap;
    struct backup_log *logs; /* by their end, beginning, time */
    size_t log_count;
    size_t log_cap;
    uint64_t log_bytes; /* compressed */
};

void backup_list_init(struct backup_list *l, struct backup_life life);
void backup_list_deinit(struct backup_list *l);
/* In the order of names, each once.  What is not ours, or of another life, is passed over. */
MUST_USE int backup_list_add(struct backup_list *l, const char *name, uint64_t bytes);

/* ---- what is wanted ---- */

enum backup_target_kind { BACKUP_LATEST, BACKUP_TO_REVISION, BACKUP_TO_TIME };

struct backup_target {
    enum backup_target_kind kind;
    int64_t at; /* revision, or seconds since the epoch */
    /* Not built upon this image or one behind it: it is damaged; revision 0: any. */
    struct backup_image before;
};

/* "latest", a revision, or an absolute time as 2026-12-19T22:44:03Z (also with an offset, or the
 * short form of object names). */
MUST_USE int backup_target_parse(const char *text, struct backup_target *out, struct buf *why);

/* The image that the target is built upon; NULL: none. */
const struct backup_seen *backup_list_base(const struct backup_list *l, struct backup_target t);

struct backup_part {
    struct backup_log name;
    int64_t after; /* its records above this revision are taken; INT64_MAX: none, only its rows */
};

struct backup_plan {
    struct backup_life life;
    struct backup_image image; /* piece 0 */
    struct backup_part *parts; /* in the order in which they are taken */
    size_t part_count;
    int64_t revision; /* of the restored state */
    int64_t time_s;   /* when it was so, at the latest */
    bool is_in_part;  /* a time inside the last part: backup_plan_marks decides */
    int64_t until_s;  /* that time */
};

MUST_USE int backup_plan_make(const struct backup_list *l, struct backup_target t,
                              struct backup_plan *out, struct buf *why);
void backup_plan_deinit(struct backup_plan *p);
/* With the head of the last part: the revision of a time inside it. */
void backup_plan_marks(struct backup_plan *p, const struct backup_head *last);

/* ---- which life ---- */

/* The newest point of a life; revision 0: it has none. */
struct backup_end {
    struct backup_life life;
    int64_t revision;
    int64_t time_s;
    struct backup_origin origin; /* the timeline's parent and revision bump, if has_origin */
    bool has_origin;
};

static inline bool backup_end_is_same(const struct backup_end *a, const struct backup_end *b)
{
    return a->revision == b->revision && a->time_s == b->time_s;
}

/* number 0: the life with the newest end, unless another one was written in the hour before it:
 * then a person must say which.  ERR_NOT_FOUND, ERR_INVALID. */
MUST_USE int backup_end_choose(const struct backup_end *ends, size_t count, uint32_t number,
                               size_t *out, struct buf *why);

/* Where the revisions of a restored cluster begin: above all that any client has seen of any
 * life. */
int64_t backup_fence(int64_t highest);
int64_t backup_fence_behind(const struct backup_end *ends, size_t count);

#endif
