/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the timeline that a restore uses, and the revision at which a restored cluster starts.
 *
 * Timelines are ordered by ancestry and by the order of their creation, never by the time of their
 * newest object. The newest timeline is the default only if every other one is related to it and
 * had ended when it began. Otherwise the operator must choose.
 *
 * The functions for other modules are declared in backup/fetch.h and backup/restored_cluster.h.
 *
 * Thread: any. No I/O.
 * See docs/reference/backup-format.md; test/unit/backup/restore_plan_test.c.
 */
#ifndef BACKUP_TIMELINE_H
#define BACKUP_TIMELINE_H

#include "backup/fetch.h"
#include "backup/timeline_origin.h"
#include "backup/restore_plan.h"

/* Verifies and parses the origin object of info->timeline. A corrupt one leaves has_origin
 * false. */
void backup_timeline_set_origin(struct backup_timeline_info *info, const struct backup_trust *trust,
                                struct slice object);
/* Sets the first and last revision and time of `info` from a listing of its timeline. */
void backup_timeline_set_bounds(struct backup_timeline_info *info, const struct backup_list *l);

/* Returns the parent of `info` among `timelines`, or NULL if it has none in this repository. */
const struct backup_timeline_info *
backup_timeline_parent(const struct backup_timeline_info *timelines, size_t count,
                       const struct backup_timeline_info *info);
/* Returns true if `info` is `ancestor` or descends from it. Both point into `timelines`. */
bool backup_timeline_descends(const struct backup_timeline_info *timelines, size_t count,
                              const struct backup_timeline_info *info,
                              const struct backup_timeline_info *ancestor);

/* Returns backup_bump_revision of the highest revision of all timelines. */
int64_t backup_bump_above_timelines(const struct backup_timeline_info *timelines, size_t count);

#endif
