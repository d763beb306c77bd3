/* SPDX-License-Identifier: Apache-2.0
 *
 * env/io_priority: on one disk the log goes first.
 *
 * Problem     A client waits for each sync of the log, and a disk does one thing after the other: what stands
 *             in its queue before the log's write, and again before its sync, is what the client waits for.
 * Design      The log says when it is at work (take, leave), which costs it two additions. Whoever writes much
 *             does so in small steps, and before each of them lets the log end what it is at (give). The log
 *             waits for one step at most, and never for a lock.
 *             How small follows from the log's own syncs: a step takes the disk about as long as one of them,
 *             so a client loses the same part of his time on every disk, and slow ones are not drowned in
 *             syncs. Beside a log that grows fast it is larger, for the next segment must be ready in time.
 * Invariants  W1 who gives way does so for one job of the log: a log that is always at work holds nobody up
 *             for longer than that.
 * Thread      take, leave, synced, idle: the log's lane; give: any other; step: any.
 * See         bolt/commit.c, mvcc/index_file.c, wal/cut.c, env_read_background; test/unit/env/io_priority_test.c
 */
#ifndef ENV_IO_PRIORITY_H
#define ENV_IO_PRIORITY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum { IO_PRIORITY_CHUNK_MIN = 64 << 10, IO_PRIORITY_CHUNK_MAX = 512 << 10 };

/* Zeros are one that nobody has taken. */
struct io_priority {
    _Atomic uint32_t wal_seq; /* begun and ended: odd, one is under way */
    _Atomic uint32_t waiters;
    _Atomic uint32_t chunk_bytes; /* not rounded; 0: no log is at work */
    pthread_mutex_t mutex;
    pthread_cond_t wal_done;
};

void io_priority_wal_begin(struct io_priority *w);
void io_priority_wal_end(struct io_priority *w);
void io_priority_yield(struct io_priority *w);
/* The log has made so many bytes durable, and its sync took so long. */
void io_priority_on_wal_sync(struct io_priority *w, uint64_t bytes, uint64_t ns);
/* Until the next sync there is nobody to be careful of: nobody writes, or syncs say nothing of this disk. */
void io_priority_on_wal_idle(struct io_priority *w);
/* What others ask of the disk at once: a multiple of the least; the most where there is no log. */
size_t io_priority_chunk_size(const struct io_priority *w);

#endif
