/* SPDX-License-Identifier: Apache-2.0
 *
 * Returns unused memory to the system, and keeps the process below --memory-limit.
 *
 * After a burst of large responses, the allocator retains hundreds of megabytes, and a container
 * that exceeds its limit is killed. Client buffers are bounded by a fraction of the limit from the
 * start (http/client_quota.h). In addition, the process checks its size once per second:
 * - If it has grown and is mostly idle, free memory is trimmed.
 * - If it is above the limit, free memory is trimmed at once. If that is not enough, the page cache
 *   shrinks and backpressure starts. Clients with large buffers get no new watches or large
 *   responses, and those that do not read their responses are disconnected, the largest first.
 *
 * Keys, their index and the write buffer are never evicted. The default limit is three quarters of
 * the memory of the machine or the cgroup.
 *
 * Thread: main; a worker trims. See docs/how-to/hardware-and-tuning.md;
 * test/e2e/limits/memory_test.py.
 */
#ifndef PROCESS_MEMORY_H
#define PROCESS_MEMORY_H

#include "env/env.h"

struct node_parts;

struct server_memory {
    struct env *env; /* NULL: not started */
    const struct node_parts *parts;
    struct env_timer timer;
    struct env_job job;
    uint64_t limit;
    uint64_t low_bytes; /* smallest process size since the last trim */
    uint64_t cpu_ns;    /* at the last check */
    uint64_t last_log_ms;
    uint64_t trimmed_ms;
    bool is_running;  /* the job is running */
    bool has_trimmed; /* a trim has run recently, and no later check was below the limit */
    bool is_under_pressure;
    void (*on_stopped)(void *arg); /* NULL: not stopping */
    void *arg;
};

/* Starts the periodic check. `limit` is in bytes. `parts` is borrowed until on_stopped. */
void server_memory_start(struct server_memory *m, struct env *env, const struct node_parts *parts,
                         uint64_t limit);
/* Stops the check. Calls on_stopped(arg) once when no job runs, possibly before returning. May be
 * called on a zeroed struct that was never started. */
void server_memory_stop(struct server_memory *m, void (*on_stopped)(void *arg), void *arg);

#endif
