/* SPDX-License-Identifier: Apache-2.0
 *
 * Schedule of automatic compaction (--auto-compaction-*), as in etcd. It does no I/O and takes the
 * time as an argument. Private to service.
 *
 *     loop:
 *         sleep retention_wait(r, rev) milliseconds
 *         if retention_is_due(r, now, rev, is_leader, &target):
 *             compact to target, then retention_done(r, now, target)
 *
 * Periodic mode samples the revision ten times per interval, which is the period or one hour,
 * whichever is shorter. It keeps one period of samples and compacts to the oldest. The first
 * compaction comes after one period, and each later one comes one interval after the last success.
 *
 * Revision mode runs every 5 minutes and keeps a fixed number of revisions.
 *
 * Source: client-api 2.1.6. Tests: test/unit/service/retention_test.c.
 */
#ifndef SERVICE_RETENTION_H
#define SERVICE_RETENTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "service/service.h"

enum { RETENTION_REVISION_MS = 5 * 60 * 1000 };

struct retention {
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
void retention_init(struct retention *r, enum service_compaction mode, int64_t keep,
                    uint64_t now_ms);
/* Frees the samples. */
void retention_deinit(struct retention *r);
/* Starts a round at the current revision `rev`. Returns the milliseconds to wait. */
uint64_t retention_wait(struct retention *r, int64_t rev);
/* Ends a round. Returns true and sets the target revision if a compaction is due. None is due
 * unless `is_leader` is set. */
bool retention_is_due(struct retention *r, uint64_t now_ms, int64_t rev, bool is_leader,
                      int64_t *out_rev);
/* Records that the store is compacted to `rev`, by this round or earlier. */
void retention_done(struct retention *r, uint64_t now_ms, int64_t rev);

#endif
