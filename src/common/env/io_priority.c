/* SPDX-License-Identifier: Apache-2.0 */
#include "env/io_priority.h"

#include "base/assert.h"
#include "base/bytes.h"

enum {
    NS_PER_BYTE = 4,       /* 250 MB/s, the throughput of a modest disk */
    WAL_BYTES_FACTOR = 16, /* a chunk is at least this multiple of the bytes of one WAL job */
    DECREASE_DIVISOR = 4,  /* the chunk size decreases quickly */
    /* It increases slowly, because a sync that a chunk delayed must not enlarge the next chunk. */
    INCREASE_DIVISOR = 16,
};

void io_priority_wal_begin(struct io_priority *w)
{
    uint32_t before = atomic_fetch_add(&w->wal_seq, 1);
    ensure(before % 2 == 0);
}

/* No wakeup is lost: a waiter increments `waiters` before it rereads wal_seq, and this function
 * increments wal_seq before it reads `waiters`. */
void io_priority_wal_end(struct io_priority *w)
{
    uint32_t before = atomic_fetch_add(&w->wal_seq, 1);
    ensure(before % 2 == 1);
    if (atomic_load(&w->waiters) > 0) {
        (void)pthread_mutex_lock(&w->mutex);
        (void)pthread_cond_broadcast(&w->wal_done);
        (void)pthread_mutex_unlock(&w->mutex);
    }
}

void io_priority_yield(struct io_priority *w)
{
    uint32_t job = atomic_load(&w->wal_seq);
    if (job % 2 == 0) {
        return;
    }
    (void)pthread_mutex_lock(&w->mutex);
    atomic_fetch_add(&w->waiters, 1);
    while (atomic_load(&w->wal_seq) == job) {
        (void)pthread_cond_wait(&w->wal_done, &w->mutex);
    }
    atomic_fetch_sub(&w->waiters, 1);
    (void)pthread_mutex_unlock(&w->mutex);
}

void io_priority_on_wal_sync(struct io_priority *w, uint64_t bytes, uint64_t ns)
{
    uint64_t target = u64_max(ns / NS_PER_BYTE, bytes * WAL_BYTES_FACTOR);
    uint64_t chunk = atomic_load_explicit(&w->chunk_bytes, memory_order_relaxed);
    if (chunk == 0) {
        chunk = target;
    } else if (target < chunk) {
        chunk -= (chunk - target) / DECREASE_DIVISOR;
    } else {
        chunk += u64_min(target - chunk, chunk) / INCREASE_DIVISOR;
    }
    chunk = u64_min(u64_max(chunk, IO_PRIORITY_CHUNK_MIN), IO_PRIORITY_CHUNK_MAX);
    atomic_store_explicit(&w->chunk_bytes, (uint32_t)chunk, memory_order_relaxed);
}

void io_priority_on_wal_idle(struct io_priority *w)
{
    atomic_store_explicit(&w->chunk_bytes, 0, memory_order_relaxed);
}

size_t io_priority_chunk_size(const struct io_priority *w)
{
    size_t chunk = atomic_load_explicit(&w->chunk_bytes, memory_order_relaxed);
    return chunk == 0 ? IO_PRIORITY_CHUNK_MAX : chunk - chunk % IO_PRIORITY_CHUNK_MIN;
}
