/* SPDX-License-Identifier: Apache-2.0
 *
 * The retention policy: decides from object names and the time which backups have expired.
 *
 * "7d,30d,12w,12m" keeps every recovery point for 7 days. Beyond that window it keeps the last base
 * backup of each day for 30 days, of each week for 12 weeks, and of each month for 12 months:
 *
 *     base   base  | base  log log log base log log ...  now
 *     one per day  | the last base backup before the window, and all later segments
 *
 * A backup expires only if both its timestamp and its counted age say so. The counted age follows
 * the base backups from the newest to the oldest, and a clock jump or an outage between two of them
 * counts as one day. That protects a repository which shares a wrong clock with the members. A
 * timestamp in the future is ignored, so that it does not stop retention.
 *
 * Invariant I1: the newest timeline keeps its BACKUP_RETAINED_BASES_MIN newest complete base
 * backups and all segments after the older one, whatever the time. A clock that jumps by years thus
 * cannot expire everything.
 *
 * Thread: any. No I/O.
 * See docs/how-to/continuous-backup.md; test/unit/backup/retention_test.c.
 */
#ifndef BACKUP_REPOSITORY_RETENTION_H
#define BACKUP_REPOSITORY_RETENTION_H

#include "backup/repository/restore_plan.h"

enum {
    BACKUP_RETAINED_BASES_MIN = 2,
    BACKUP_ABANDONED_S = BACKUP_DAY_S, /* an incomplete base backup expires at this age */
};

enum backup_period { BACKUP_BY_DAY, BACKUP_BY_WEEK, BACKUP_BY_MONTH, BACKUP_PERIODS };

/* The counted age of a base backup. */
struct backup_age {
    int64_t time_s; /* its timestamp */
    int64_t age_s;
    uint32_t periods[BACKUP_PERIODS]; /* later days, weeks and months that have a backup */
};

/* What has expired in one timeline. */
struct backup_expiry {
    bool *bases;              /* true for each base backup of the list that is to be deleted */
    int64_t log_to;           /* segments below this revision; 0: none; INT64_MAX: all */
    int64_t log_before_s;     /* and those that end at it, if they are older than this */
    size_t log_base;          /* the base backup that replaces them; base_count: none */
    struct backup_age oldest; /* the count continues from here in the parent timeline */
};

/* Applies the policy to one timeline. Free *out with backup_expiry_deinit.
 *
 * l      lists all base backups of the timeline, and the records of its change log.
 * now_s  by the repository's clock.
 * child  `oldest` of the child timeline, or NULL for the newest timeline.
 * end_s  with `child`: the time of this timeline's last object.
 *
 * A rejected base backup never expires. */
void backup_retention_apply(const struct backup_retention *k, const struct backup_list *l,
                            int64_t now_s, const struct backup_age *child, int64_t end_s,
                            struct backup_expiry *out);
/* Returns true if the segment has expired. */
bool backup_expiry_has_segment(const struct backup_expiry *e, const struct backup_segment *segment);
/* Frees the array. Safe on a zeroed struct. */
void backup_expiry_deinit(struct backup_expiry *e);

#endif
