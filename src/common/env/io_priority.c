/* SPDX-License-Identifier: Apache-2.0 */
#include "env/io_priority.h"

#include "base/assert.h"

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
