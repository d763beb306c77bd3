/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/reader/restored_cluster.h"
#include "backup/repository/timeline.h"

#include <inttypes.h>

#include "base/err.h"

static int64_t max_i64(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

int64_t backup_restored_start_revision(const struct backup_timeline_info *timelines, size_t count,
                                       int64_t reserved)
{
    int64_t used = reserved;
    /* A restored cluster may have served clients without completing a base backup. */
    for (size_t i = 0; i < count; i++) {
        used = max_i64(used, timelines[i].has_origin ? timelines[i].origin.start_revision : 0);
    }
    return max_i64(backup_bump_above_timelines(timelines, count), backup_bump_revision(used));
}

int backup_restored_start_read(const struct backup_fetch *f,
                               const struct backup_timeline_info *timelines, size_t count,
                               int64_t *out, struct buf *error)
{
    int64_t reserved;
    int err = backup_reservation_highest(f, &reserved, error);
    if (err != 0) {
        return err;
    }
    *out = backup_restored_start_revision(timelines, count, reserved);
    return 0;
}

int backup_restored_bump(const struct backup_point *point, int64_t start_revision,
                         uint64_t *out_bump, struct buf *error)
{
    if (point->last_record >= start_revision) {
        buf_append_cstr(error,
                        "the backup contains higher revisions than its object names show; it "
                        "was not written by this cluster");
        return ERR_CORRUPT;
    }
    if (start_revision > BACKUP_REV_MAX / 2) {
        buf_printf(error,
                   "the restored cluster would start at revision %" PRId64
                   ", which is too high. Check the repository for forged timelines and forged "
                   "\"" BACKUP_RESERVATION_PREFIX "\" objects",
                   start_revision);
        return ERR_CORRUPT;
    }
    *out_bump = (uint64_t)(start_revision - point->last_record);
    return 0;
}
