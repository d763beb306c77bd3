/* SPDX-License-Identifier: Apache-2.0
 *
 * Deadline queue: a min-heap served by one timer, so that a call needs no timer of its own.
 *
 * The caller embeds a node in its own struct and must remove it before freeing that struct.
 *
 * Thread: the event loop of `env`.
 */
#ifndef GRPC_DEADLINE_H
#define GRPC_DEADLINE_H

#include "env/env.h"

struct grpc_deadline_node {
    uint64_t at_ms;
    struct heap_node heap;
};

struct grpc_deadlines {
    struct env *env;
    struct env_timer timer;
    uint64_t armed_ms; /* when the timer fires; 0: not armed */
    struct heap heap;
    /* the node is already removed */
    void (*on_due)(void *arg, struct grpc_deadline_node *node);
    void *arg;
};

/* Initializes an empty queue. on_due is called for each node that expires. */
void grpc_deadlines_init(struct grpc_deadlines *d, struct env *env,
                         void (*on_due)(void *arg, struct grpc_deadline_node *node), void *arg);
/* Stops the timer and frees the heap, which must be empty. */
void grpc_deadlines_deinit(struct grpc_deadlines *d);
/* Schedules `node` for the monotonic time `at_ms`. The node must not be queued already. */
void grpc_deadlines_add(struct grpc_deadlines *d, struct grpc_deadline_node *node, uint64_t at_ms);
/* Removes `node` if it is queued. */
void grpc_deadlines_remove(struct grpc_deadlines *d, struct grpc_deadline_node *node);

#endif
