/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives WAL writes priority over background I/O on the same disk.
 *
 * Clients wait for every WAL sync, and so for all I/O that is queued before it. The WAL thread
 * marks the start and end of each job with an atomic increment. Background work splits its I/O into
 * chunks of 64 to 512 KiB, so that the WAL waits for at most one chunk. Database commits and the
 * index file writer also wait between chunks for the WAL job in progress to finish.
 *
 * The chunk size adapts so that a chunk takes about as long as one WAL sync. Clients then lose the
 * same fraction of time on every disk, and slow disks are not flooded with syncs. Chunks are larger
 * while the WAL grows quickly, because the next segment must be preallocated in time.
 *
 * Invariant W1: a background writer waits for at most one WAL job, so a busy WAL cannot starve it.
 *
 * Used by bolt/commit.c, mvcc/index_file.c, wal/cut.c, os/disk.c and env/fs_util.c.
 * See test/unit/env/io_priority_test.c.
 */
#ifndef ENV_IO_PRIORITY_H
#define ENV_IO_PRIORITY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum { IO_PRIORITY_CHUNK_MIN = 64 << 10, IO_PRIORITY_CHUNK_MAX = 512 << 10 };

/* One per disk. A zeroed struct is ready for use. */
struct io_priority {
    /* incremented at the start and end of a WAL job; odd while one runs */
    _Atomic uint32_t wal_seq;
    _Atomic uint32_t waiters;
    _Atomic uint32_t chunk_bytes; /* not rounded; 0 while the WAL is idle */
    pthread_mutex_t mutex;
    pthread_cond_t wal_done;
};

/* Marks the start of a WAL job. Thread: WAL. */
void io_priority_wal_begin(struct io_priority *w);
/* Marks the end of the WAL job and wakes the waiting writers. Thread: WAL. */
void io_priority_wal_end(struct io_priority *w);
/* Blocks until the WAL job in progress, if any, has finished. Thread: any except the WAL thread. */
void io_priority_yield(struct io_priority *w);
/* Adapts the chunk size to a WAL sync that made `bytes` durable in `ns` nanoseconds. Thread:
 * WAL. */
void io_priority_on_wal_sync(struct io_priority *w, uint64_t bytes, uint64_t ns);
/* Selects the largest chunk size until the next sync. Call it when the WAL is idle, or when its
 * sync latency does not reflect this disk. Thread: WAL. */
void io_priority_on_wal_idle(struct io_priority *w);
/* Returns the chunk size for background I/O in bytes: a multiple of IO_PRIORITY_CHUNK_MIN, or the
 * maximum if no WAL is active. Thread: any. */
size_t io_priority_chunk_size(const struct io_priority *w);

#endif
