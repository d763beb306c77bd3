/* SPDX-License-Identifier: Apache-2.0
 *
 * Deadline queue.
 *
 * The timer is rearmed only for an earlier deadline. If its deadline was removed, it fires early
 * and is armed for the new minimum. Most calls therefore never touch the timer.
 */
#include "grpc/deadline.h"

static void timer_fire(struct env_timer *t);

void grpc_deadlines_init(struct grpc_deadlines *d, struct env *env,
                         void (*on_due)(void *arg, struct grpc_deadline_node *node), void *arg)
{
    *d = (struct grpc_deadlines){.env = env, .on_due = on_due, .arg = arg};
    d->timer.fire = timer_fire;
}

void grpc_deadlines_deinit(struct grpc_deadlines *d)
{
    ensure(d->heap.len == 0);
    if (d->armed_ms != 0) {
        d->env->exec->ops->timer_stop(d->env->exec, &d->timer);
    }
    heap_deinit(&d->heap);
    d->armed_ms = 0;
}

static void arm(struct grpc_deadlines *d)
{
    if (d->heap.len == 0) {
        return;
    }
    uint64_t top = d->heap.slots[0].key;
    if (d->armed_ms != 0 && d->armed_ms <= top) {
        return;
    }
    uint64_t now = env_mono_ms(d->env);
    d->armed_ms = top;
    d->env->exec->ops->timer_start(d->env->exec, &d->timer, top > now ? top - now : 0);
}

void grpc_deadlines_add(struct grpc_deadlines *d, struct grpc_deadline_node *node, uint64_t at_ms)
{
    ensure(!heap_contains(&node->heap));
    node->at_ms = at_ms == 0 ? 1 : at_ms;
    heap_put(&d->heap, &node->heap, node->at_ms, 0);
    arm(d);
}

void grpc_deadlines_remove(struct grpc_deadlines *d, struct grpc_deadline_node *node)
{
    heap_remove(&d->heap, &node->heap);
}

static void timer_fire(struct env_timer *t)
{
    struct grpc_deadlines *d = container_of(t, struct grpc_deadlines, timer);
    d->armed_ms = 0;
    uint64_t now = env_mono_ms(d->env);
    while (d->heap.len > 0 && d->heap.slots[0].key <= now) {
        struct heap_node *first = d->heap.slots[0].node;
        heap_remove(&d->heap, first);
        d->on_due(d->arg, container_of(first, struct grpc_deadline_node, heap));
    }
    arm(d);
}
