/* SPDX-License-Identifier: Apache-2.0
 *
 * env/way: on one disk the log goes first.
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
 * See         bolt/commit.c, mvcc/index_file.c, wal/cut.c, env_read_gently; test/unit/env/way_test.c
 */
#ifndef ENV_WAY_H
#define ENV_WAY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum { ENV_WAY_STEP_LEAST = 64 << 10, ENV_WAY_STEP_MOST = 512 << 10 };

/* Zeros are one that nobody has taken. */
struct env_way {
    _Atomic uint32_t jobs; /* begun and ended: odd, one is under way */
    _Atomic uint32_t waiting;
    _Atomic uint32_t step_bytes; /* not rounded; 0: no log is at work */
    pthread_mutex_t mutex;
    pthread_cond_t is_free;
};

void env_way_take(struct env_way *w);
void env_way_leave(struct env_way *w);
void env_way_give(struct env_way *w);
/* The log has made so many bytes durable, and its sync took so long. */
void env_way_synced(struct env_way *w, uint64_t bytes, uint64_t ns);
/* Until the next sync there is nobody to be careful of: nobody writes, or syncs say nothing of this disk. */
void env_way_idle(struct env_way *w);
/* What others ask of the disk at once: a multiple of the least; the most where there is no log. */
size_t env_way_step(const struct env_way *w);

#endif
