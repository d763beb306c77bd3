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

enum { BACKUP_RETAINED_BASES_MIN = 2 };

/* Applies the policy to one timeline.
 *
 * l            lists all base backups of the timeline.
 * now_s        by the repository's clock.
 * out_expired  array of l->base_count; true for each base backup to delete.
 * out_log_to   segments up to this revision have expired; 0: none; INT64_MAX: all.
 *
 * An incomplete base backup expires after one day. A rejected one never expires. */
void backup_retention_apply(const struct backup_retention *k, const struct backup_list *l,
                            int64_t now_s, bool is_newest_timeline, bool *out_expired,
                            int64_t *out_log_to);

#endif
