/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the timeline that a restore uses, and the revision at which a restored cluster starts.
 *
 * Timelines are ordered by ancestry and by the order of their creation, never by the time of their
 * newest object. The newest timeline is the default only if every other one is related to it and
 * had ended when it began. One exception uses that time: a restored cluster that has outlived the
 * clusters that it replaced is the default. Otherwise the operator must choose.
 *
 * Thread: any. No I/O.
 * See docs/reference/backup-format.md; test/unit/backup/restore_plan_test.c.
 */
#ifndef BACKUP_REPOSITORY_TIMELINE_H
#define BACKUP_REPOSITORY_TIMELINE_H

#include "backup/repository/timeline_origin.h"
#include "backup/repository/restore_plan.h"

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

/* Sets *out to the index of timeline `number`, or of the default timeline if `number` is 0.
 * `timelines` is in name order.
 * Errors: ERR_NOT_FOUND (no such timeline with data), ERR_INVALID (the choice is ambiguous).
 * `error` lists the timelines. */
MUST_USE int backup_timeline_choose(const struct backup_timeline_info *timelines, size_t count,
                                    uint32_t number, size_t *out, struct buf *error);
/* Returns ERR_INVALID, and lists the timelines in `error`, if a cluster uploaded writes after a
 * restore had replaced it. The default timelines[chosen] then has only one of two histories, so a
 * person must choose what `latest` restores. */
MUST_USE int backup_timeline_check_sole_history(const struct backup_timeline_info *timelines,
                                                size_t count, size_t chosen, struct buf *error);
/* Chooses the timeline for a restore of `latest`: backup_timeline_choose and, if `number` is 0,
 * backup_timeline_check_sole_history. Errors: theirs. */
MUST_USE int backup_timeline_choose_latest(const struct backup_timeline_info *timelines,
                                           size_t count, uint32_t number, size_t *out,
                                           struct buf *error);
/* Moves *chosen to an ancestor if `target` lies before the start of that timeline.
 * ERR_NOT_FOUND: the target is between a timeline and its parent.
 * ERR_INVALID: a clock was wrong, and a timeline and its parent both claim the time. */
MUST_USE int backup_timeline_for_target(const struct backup_timeline_info *timelines, size_t count,
                                        struct backup_target target, size_t *chosen,
                                        struct buf *error);
/* Call after a restore of `target` failed with ERR_NOT_FOUND. Appends a sentence to `error` for
 * each timeline other than timelines[tried] whose range contains `target`, such as one that a later
 * restore abandoned. Appends nothing if there is no such timeline. */
void backup_timeline_suggest(const struct backup_timeline_info *timelines, size_t count,
                             size_t tried, struct backup_target target, struct buf *error);

#define BACKUP_BUMP_STEP INT64_C(1000000000)

/* Returns the start revision of a restored cluster: the second multiple of 1,000,000,000 above
 * `highest`. The margin covers revisions that clients saw but that were never uploaded. Source:
 * etcdutl's --bump-revision. */
int64_t backup_bump_revision(int64_t highest);
/* Returns backup_bump_revision of the highest revision of all timelines. */
int64_t backup_bump_above_timelines(const struct backup_timeline_info *timelines, size_t count);

#endif
