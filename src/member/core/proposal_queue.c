/* SPDX-License-Identifier: Apache-2.0
 *
 * A fair queue for proposals that Raft has not accepted yet.
 *
 * A client that writes faster than the disk can have hundreds of megabytes in flight, and a single
 * FIFO would make every other client wait for them. Raft gets only a bounded amount (propose.c),
 * and the rest waits here.
 *
 * Proposals normally enter one shared FIFO. Under backpressure, a large proposal opens a queue for
 * its client, and all later proposals of that client follow it there. Batches alternate between the
 * shared queue and the client queues, which are served round-robin.
 *
 * Invariants:
 * - U1 The requests of one client leave in arrival order.
 * - U2 A client queue is never empty.
 *
 * See test/unit/core/proposal_queue_test.c.
 */
#include "core/internal.h"

struct core_client_queue {
    struct list_node node; /* in core_queue.client_queues */
    uint64_t client;
    uint64_t after_sequence; /* shared requests up to this sequence number go first (U1) */
    struct list waiting;
};

void core_queue_init(struct core *c)
{
    list_init(&c->queue.shared);
    list_init(&c->queue.client_queues);
    map_init(&c->queue.by_client);
}

static struct core_client_queue *queue_of_node(struct list_node *n)
{
    return LIST_ENTRY(n, struct core_client_queue, node);
}

/* Client queues remain only after a simulated power failure. */
void core_queue_deinit(struct core *c)
{
    LIST_FOREACH (&c->queue.client_queues, n) {
        mem_free(queue_of_node(n));
    }
    map_deinit(&c->queue.by_client);
}

/* ---- enqueue and remove ---- */

static struct core_client_queue *client_queue_create(struct core_queue *q, uint64_t client)
{
    struct core_client_queue *l = mem_zalloc(sizeof(*l));
    l->client = client;
    l->after_sequence = q->sequence;
    list_init(&l->waiting);
    list_push_back(&q->client_queues, &l->node);
    const void *other = map_put(&q->by_client, client, l);
    ensure(other == NULL);
    return l;
}

/* Returns the client queue for `r`, creating it if necessary, or NULL for the shared queue. */
static struct core_client_queue *client_queue_for(struct core *c, const struct core_request *r)
{
    struct core_queue *q = &c->queue;
    if (r->client == 0 ||
        (list_is_empty(&q->client_queues) && r->entry.data.len < LIMIT_LARGE_REQUEST_BYTES)) {
        return NULL;
    }
    struct core_client_queue *l = map_get(&q->by_client, r->client);
    bool needs_own_queue = r->entry.data.len >= LIMIT_LARGE_REQUEST_BYTES &&
                           core_inflight_bytes(c) > CORE_PROPOSED_BYTES_MAX;
    return l == NULL && needs_own_queue ? client_queue_create(q, r->client) : l;
}

void core_queue_push(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    ensure(r->client_queue == NULL);
    r->stage = CORE_STAGE_QUEUED;
    r->client_queue = client_queue_for(c, r);
    r->wait = r->client_queue == NULL ? ++c->queue.sequence : 0;
    list_push_back(r->client_queue != NULL ? &r->client_queue->waiting : &c->queue.shared,
                   &r->node);
}

void core_queue_push_front(struct core *c, struct core_request *r)
{
    ensure(!list_node_is_linked(&r->node));
    ensure(r->client_queue == NULL);
    r->stage = CORE_STAGE_QUEUED;
    r->wait = 0; /* before the after_sequence of every client queue */
    list_push_front(&c->queue.shared, &r->node);
}

void core_queue_remove(struct core *c, struct core_request *r)
{
    struct core_client_queue *l = r->client_queue;
    ensure(r->stage == CORE_STAGE_QUEUED);
    list_remove(&r->node);
    r->client_queue = NULL;
    if (l != NULL && list_is_empty(&l->waiting)) {
        const void *removed = map_remove(&c->queue.by_client, l->client);
        ensure(removed == l);
        list_remove(&l->node);
        mem_free(l);
    }
}

/* ---- scheduling ---- */

bool core_queue_is_empty(const struct core *c)
{
    return list_is_empty(&c->queue.shared) && list_is_empty(&c->queue.client_queues);
}

/* Returns the next client queue in round-robin order, or NULL if all must wait for older requests
 * in the shared queue. */
static struct core_client_queue *next_client_queue(struct core_queue *q)
{
    const struct list_node *first = list_first(&q->shared);
    uint64_t sequence =
        first == NULL ? UINT64_MAX : LIST_ENTRY(first, struct core_request, node)->wait;
    LIST_FOREACH (&q->client_queues, n) {
        if (queue_of_node(n)->after_sequence < sequence) {
            list_remove(n);
            list_push_back(&q->client_queues, n);
            return queue_of_node(n);
        }
    }
    return NULL;
}

const struct list *core_queue_select(struct core *c)
{
    struct core_queue *q = &c->queue;
    ensure(!core_queue_is_empty(c));
    bool use_client_queue = q->prefers_client_queue || list_is_empty(&q->shared);
    const struct core_client_queue *l = use_client_queue ? next_client_queue(q) : NULL;
    q->prefers_client_queue = l == NULL;
    ensure(l != NULL || !list_is_empty(&q->shared));
    return l != NULL ? &l->waiting : &q->shared;
}

/* ---- iteration ---- */

const struct list *core_queue_next(const struct core *c, const struct list *l)
{
    const struct core_queue *q = &c->queue;
    if (l == NULL) {
        return &q->shared;
    }
    struct list_node *n = l == &q->shared
                              ? q->client_queues.head.next
                              : LIST_ENTRY(l, struct core_client_queue, waiting)->node.next;
    return n == &q->client_queues.head ? NULL : &queue_of_node(n)->waiting;
}

struct core_request *core_queue_first(const struct core *c)
{
    for (const struct list *l = NULL; (l = core_queue_next(c, l)) != NULL;) {
        if (!list_is_empty(l)) {
            return LIST_ENTRY(list_first(l), struct core_request, node);
        }
    }
    return NULL;
}

void core_queue_check(const struct core *c)
{
    size_t count = 0;
    LIST_FOREACH (&c->queue.client_queues, n) {
        const struct core_client_queue *l = queue_of_node(n);
        ensure(!list_is_empty(&l->waiting)); /* U2 */
        ensure(map_get(&c->queue.by_client, l->client) == l);
        count++;
    }
    ensure(count == c->queue.by_client.len);
}
