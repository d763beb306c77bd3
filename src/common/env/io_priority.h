/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives WAL writes priority over background I/O on the same disk.
 *
 * Clients wait for every WAL sync, and so for all I/O that is queued before it. The WAL thread
 * marks the start and end of each job with an atomic increment. Background work splits its I/O into
 * small chunks, so that the WAL waits for at most one chunk. Database commits and the index file
 * writer also wait between chunks for the WAL job in progress to finish.
 *
 * Invariant W1: a background writer waits for at most one WAL job, so a busy WAL cannot starve it.
 *
 * Used by bolt/commit.c and mvcc/index_file.c.
 * See test/unit/env/io_priority_test.c.
 */
#ifndef ENV_IO_PRIORITY_H
#define ENV_IO_PRIORITY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

/* One per disk. A zeroed struct is ready for use. */
struct io_priority {
    /* incremented at the start and end of a WAL job; odd while one runs */
    _Atomic uint32_t wal_seq;
    _Atomic uint32_t waiters;
    pthread_mutex_t mutex;
    pthread_cond_t wal_done;
};

/* Marks the start of a WAL job. Thread: WAL. */
void io_priority_wal_begin(struct io_priority *w);
/* Marks the end of the WAL job and wakes the waiting writers. Thread: WAL. */
void io_priority_wal_end(struct io_priority *w);
/* Blocks until the WAL job in progress, if any, has finished. Thread: any except the WAL thread. */
void io_priority_yield(struct io_priority *w);

#endif
