/* SPDX-License-Identifier: Apache-2.0
 *
 * Selects the parts of the change log that must be listed for a target.
 *
 * The base backups are the index of the change log. Each has a revision and a time, and at most a
 * day of segments lies between two of them. Segment names sort by revision, so a listing can start
 * at one base backup and stop at the next. Its cost does not depend on the age of the repository.
 *
 * The segments of an idle cluster all have one revision, and sort by time. A range uses that order
 * unless the list has an `unordered` record for the revision.
 *
 * Thread: any. No I/O.
 * See docs/reference/backup-format.md; test/unit/backup/lister_test.c.
 */
#ifndef BACKUP_REPOSITORY_LOG_RANGE_H
#define BACKUP_REPOSITORY_LOG_RANGE_H

#include "backup/repository/restore_plan.h"

struct backup_log_range {
    struct backup_segment start; /* the range has the names after this one */
    int64_t last_revision;       /* INT64_MAX: up to the end of the log */
    int64_t last_s;              /* of the segments without records at last_revision */
};

/* Writes the ranges for `target` to `out`, which has room for l->base_count + 1, in name order.
 * Returns their number, at least 1. They may overlap.
 *
 * A time whose revision is not known yet gets the ranges in which its marks can be. Any other target
 * gets one range, which starts `earlier_bases` base backups before the one that it is built on. */
size_t backup_log_ranges(const struct backup_list *l, struct backup_target target,
                         size_t earlier_bases, struct backup_log_range *out);

/* Returns true if `segment` and all later names are outside the range. */
bool backup_log_range_ends_before(const struct backup_log_range *range,
                                  const struct backup_segment *segment);

#endif
