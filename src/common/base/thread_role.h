/* SPDX-License-Identifier: Apache-2.0
 *
 * base/thread_role: which thread the running code is on, so that a face can assert its caller's.
 *
 * Problem     The line "Thread" of a header is a promise of every caller. A thread sanitizer sees
 *             a broken one only when two threads meet in that moment, a test on one thread never.
 * Design      A thread knows what it is as a set of bits. Who runs code for others says so: env's
 *             two implementations, the kernel's once a thread and the simulator's around each
 *             event, where one thread plays all of them in turn. assert_thread() is a load and a
 *             test.
 * Invariants  A thread that was told nothing is all of them: tools, unit tests, and a program
 *             before and behind its loop, when no other thread is there. So is whoever builds
 *             something that nobody else has yet (core/epoch).
 * Thread      any.
 */
#ifndef BASE_THREAD_ROLE_H
#define BASE_THREAD_ROLE_H

#include "base/assert.h"

enum thread_role {
    THREAD_WAL = 1,     /* the log's writes and syncs; all but the last are 1 << enum env_thread */
    THREAD_BACKEND = 2, /* commits into the database file */
    THREAD_WORKER = 4 | 16, /* what else blocks: the lane of work, and that of backups */
    THREAD_NET = 8,         /* what connections wait for, and loops that have connections only */
    THREAD_MAIN = 32,       /* the main loop: raft, core, all state in memory */
    THREAD_ALL = 63,
};

extern _Thread_local unsigned thread_role_current;

/* From here on this thread is that one; what it was before is returned, and given back behind. */
static inline unsigned thread_role_set(unsigned roles)
{
    unsigned previous = thread_role_current;
    thread_role_current = roles;
    return previous;
}

/* Who computes for long calls this every tenth of a millisecond or so: whatever else became ready on
 * this core meanwhile goes first. Without it the kernel may let that wait for its next tick, 4 ms. */
void thread_yield(void);

/* The caller is on one of these. */
#define assert_thread(lanes) ensure((thread_role_current & (unsigned)(lanes)) != 0)

#endif
