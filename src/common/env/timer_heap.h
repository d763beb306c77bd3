/* SPDX-License-Identifier: Apache-2.0
 *
 * Timer queue, ordered by deadline and then by start order.
 *
 * The os module and the simulator both use it, so timers with equal deadlines fire in the same
 * order in both. The caller owns the timers and may free one only after it has fired or been
 * stopped.
 *
 * Thread: one.
 */
#ifndef ENV_TIMER_HEAP_H
#define ENV_TIMER_HEAP_H

#include "env/env.h"

struct timer_heap {
    struct heap heap;
    uint64_t next_seq; /* sequence number of the next start; breaks ties */
};

/* Initializes an empty queue. */
void timer_heap_init(struct timer_heap *h);
/* Frees the queue and marks the remaining timers inactive. */
void timer_heap_deinit(struct timer_heap *h);
/* Starts `t`, or reschedules it if it is active. */
void timer_heap_start(struct timer_heap *h, struct env_timer *t, uint64_t deadline_ns);
/* Stops `t`. Does nothing if it is inactive. */
void timer_heap_stop(struct timer_heap *h, struct env_timer *t);
/* Returns the earliest deadline, or UINT64_MAX if the queue is empty. */
uint64_t timer_heap_next_ns(const struct timer_heap *h);
/* Removes and returns the first timer if it is due at `now_ns` and was started before `seq_end`.
 * Otherwise returns NULL.
 *
 * Pass the value that next_seq had at the start of the pass. A timer that restarts itself with no
 * delay then waits for the next pass. */
struct env_timer *timer_heap_pop(struct timer_heap *h, uint64_t now_ns, uint64_t seq_end);

#endif
