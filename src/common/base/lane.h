/* SPDX-License-Identifier: Apache-2.0
 *
 * base/lane: which thread the running code is on, so that a face can assert its caller's.
 *
 * Problem     The line "Thread" of a header is a promise of every caller. A thread sanitizer sees
 *             a broken one only when two threads meet in that moment, a test on one thread never.
 * Design      A thread knows what it is as a set of bits. Who runs code for others says so: env's
 *             two implementations, the kernel's once a thread and the simulator's around each
 *             event, where one thread plays all of them in turn. ensure_lane() is a load and a
 *             test.
 * Invariants  A thread that was told nothing is all of them: tools, unit tests, and a program
 *             before and behind its loop, when no other thread is there. So is whoever builds
 *             something that nobody else has yet (core/epoch).
 * Thread      any.
 */
#ifndef BASE_LANE_H
#define BASE_LANE_H

#include "base/assert.h"

enum lane {
    LANE_LOG = 1,       /* the log's writes and syncs; all but the last are 1 << enum env_lane */
    LANE_BACKEND = 2,   /* commits into the database file */
    LANE_WORK = 4 | 16, /* what else blocks: the lane of work, and that of backups */
    LANE_NET = 8,       /* what connections wait for, and loops that have connections only */
    LANE_LOOP = 32,     /* the main loop: raft, core, all state in memory */
    LANE_ALL = 63,
};

extern _Thread_local unsigned lane_now;

/* From here on this thread is that one; what it was before is returned, and given back behind. */
static inline unsigned lane_enter(unsigned lanes)
{
    unsigned before = lane_now;
    lane_now = lanes;
    return before;
}

/* Who computes for long calls this every tenth of a millisecond or so: whatever else became ready on
 * this core meanwhile goes first. Without it the kernel may let that wait for its next tick, 4 ms. */
void lane_give_way(void);

/* The caller is on one of these. */
#define ensure_lane(lanes) ensure((lane_now & (unsigned)(lanes)) != 0)

#endif
