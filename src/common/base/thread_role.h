/* SPDX-License-Identifier: Apache-2.0
 *
 * Thread roles, which let a function assert the thread that calls it.
 *
 * The threading model is described in env/env.h. A thread sanitizer finds a call from the wrong
 * thread only if two threads actually race, and a single-threaded test never does. assert_thread
 * finds it on the first call, for one load and one test.
 *
 * Each thread has a bit set of roles. The os module sets it once per thread. The simulator runs all
 * roles on one thread and sets it around each event.
 *
 * The default is THREAD_ALL. It applies to tools, to unit tests, and to a program before and after
 * its event loop. Code that builds an object which no other thread can see yet sets it too
 * (state_machine/db_generation.h).
 */
#ifndef BASE_THREAD_ROLE_H
#define BASE_THREAD_ROLE_H

#include "base/assert.h"

/* Except for THREAD_MAIN, the bits are 1 << enum env_thread. */
enum thread_role {
    THREAD_WAL = 1,         /* WAL writes and syncs */
    THREAD_BACKEND = 2,     /* commits to the database file */
    THREAD_WORKER = 4 | 16, /* other blocking work: the worker pool and the backup thread */
    THREAD_NET = 8,         /* TLS handshakes, large sends, and auxiliary event loops */
    THREAD_MAIN = 32,       /* the event loop: Raft, the core and all in-memory state */
    THREAD_ALL = 63,
};

extern _Thread_local unsigned thread_role_current;

/* Sets the calling thread's roles. Returns the previous ones, so that the caller can restore
 * them. */
static inline unsigned thread_role_set(unsigned roles)
{
    unsigned previous = thread_role_current;
    thread_role_current = roles;
    return previous;
}

/* Yields the CPU to other runnable threads. Long computations call it about every 0.1 ms. Otherwise
 * a thread that wakes up on this core may wait for the next scheduler tick, 4 ms. */
void thread_yield(void);

/* Asserts that the calling thread has at least one of these roles. */
#define assert_thread(lanes) ensure((thread_role_current & (unsigned)(lanes)) != 0)

#endif
