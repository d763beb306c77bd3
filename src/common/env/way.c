/* SPDX-License-Identifier: Apache-2.0 */
#include "env/way.h"

#include "base/assert.h"
#include "base/bytes.h"

enum {
    NS_A_BYTE = 4,  /* 250 MB a second: what a modest disk writes */
    LOG_TIMES = 16, /* what the log writes in one job */
    FALL_PART = 4,  /* Quickly down, ... */
    RISE_PART =
        16, /* ... slowly up: a sync that has waited for a step must not make the next one larger. */
};

void env_way_take(struct env_way *w)
{
    uint32_t before = atomic_fetch_add(&w->jobs, 1);
    ensure(before % 2 == 0);
}

/* Who waits has said so before he looks at jobs, and jobs change here before anybody looks who waits. */
void env_way_leave(struct env_way *w)
{
    uint32_t before = atomic_fetch_add(&w->jobs, 1);
    ensure(before % 2 == 1);
    if (atomic_load(&w->waiting) > 0) {
        (void)pthread_mutex_lock(&w->mutex);
        (void)pthread_cond_broadcast(&w->is_free);
        (void)pthread_mutex_unlock(&w->mutex);
    }
}

void env_way_give(struct env_way *w)
{
    uint32_t job = atomic_load(&w->jobs);
    if (job % 2 == 0) {
        return;
    }
    (void)pthread_mutex_lock(&w->mutex);
    atomic_fetch_add(&w->waiting, 1);
    while (atomic_load(&w->jobs) == job) {
        (void)pthread_cond_wait(&w->is_free, &w->mutex);
    }
    atomic_fetch_sub(&w->waiting, 1);
    (void)pthread_mutex_unlock(&w->mutex);
}

void env_way_synced(struct env_way *w, uint64_t bytes, uint64_t ns)
{
    uint64_t want = u64_max(ns / NS_A_BYTE, bytes * LOG_TIMES);
    uint64_t step = atomic_load_explicit(&w->step_bytes, memory_order_relaxed);
    if (step == 0) {
        step = want;
    } else if (want < step) {
        step -= (step - want) / FALL_PART;
    } else {
        step += u64_min(want - step, step) / RISE_PART;
    }
    step = u64_min(u64_max(step, ENV_WAY_STEP_LEAST), ENV_WAY_STEP_MOST);
    atomic_store_explicit(&w->step_bytes, (uint32_t)step, memory_order_relaxed);
}

void env_way_idle(struct env_way *w)
{
    atomic_store_explicit(&w->step_bytes, 0, memory_order_relaxed);
}

size_t env_way_step(const struct env_way *w)
{
    size_t step = atomic_load_explicit(&w->step_bytes, memory_order_relaxed);
    return step == 0 ? ENV_WAY_STEP_MOST : step - step % ENV_WAY_STEP_LEAST;
}
