/* SPDX-License-Identifier: Apache-2.0
 *
 * Schedule of automatic compaction (--auto-compaction-*), as in etcd. It does no I/O and takes the
 * time as an argument. Private to service.
 *
 *     loop:
 *         sleep compaction_schedule_wait(r, rev) milliseconds
 *         if compaction_schedule_is_due(r, now, rev, is_leader, &target):
 *             compact to target, then compaction_schedule_done(r, now, target)
 *
 * Periodic mode samples the revision ten times per interval, which is the period or one hour,
 * whichever is shorter. It keeps one period of samples and compacts to the oldest. The first
 * compaction comes after one period, and each later one comes one interval after the last success.
 *
 * Revision mode runs every 5 minutes and keeps a fixed number of revisions.
 *
 * Source: client-api 2.1.6. Tests: test/unit/service/compaction_schedule_test.c.
 */
#ifndef SERVICE_COMPACTION_SCHEDULE_H
#define SERVICE_COMPACTION_SCHEDULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "service/service.h"

enum { COMPACTION_REVISION_INTERVAL_MS = 5 * 60 * 1000 };

struct compaction_schedule {
    enum service_compaction mode;
    int64_t keep; /* milliseconds or revisions */
    /* Sampled revisions, oldest first. The array grows on demand. */
    int64_t *samples;
    size_t sample_count;
    size_t sample_cap;
    int64_t done_rev;
    uint64_t done_ms;
    uint64_t min_interval_ms; /* required time since the last success */
};

/* Initializes the schedule. `keep` is positive: nanoseconds in periodic mode, otherwise
 * revisions. */
void compaction_schedule_init(struct compaction_schedule *r, enum service_compaction mode,
                              int64_t keep, uint64_t now_ms);
/* Frees the samples. */
void compaction_schedule_deinit(struct compaction_schedule *r);
/* Starts a round at the current revision `rev`. Returns the milliseconds to wait. */
uint64_t compaction_schedule_wait(struct compaction_schedule *r, int64_t rev);
/* Ends a round. Returns true and sets the target revision if a compaction is due. None is due
 * unless `is_leader` is set. */
bool compaction_schedule_is_due(struct compaction_schedule *r, uint64_t now_ms, int64_t rev,
                                bool is_leader, int64_t *out_rev);
/* Records that the store is compacted to `rev`, by this round or earlier. */
void compaction_schedule_done(struct compaction_schedule *r, uint64_t now_ms, int64_t rev);

#endif
