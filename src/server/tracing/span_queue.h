/* SPDX-License-Identifier: Apache-2.0
 *
 * The bounded queue of encoded spans that wait for export.
 *
 * A caller decides whether its requests are sampled, so one client can produce spans faster than a
 * collector accepts them. Any client may fill the first half of the queue. The second half is
 * reserved for clients that have at most SPAN_QUEUE_SHARE_BYTES queued. Batches take from the
 * clients in round-robin order, so a backlog delays only its own client.
 *
 * Invariant Q1: `bytes`, which includes the bookkeeping, is at most SPAN_QUEUE_BYTES_MAX.
 *
 * Thread: one at a time.
 */
#ifndef TRACING_SPAN_QUEUE_H
#define TRACING_SPAN_QUEUE_H

#include "base/buf.h"
#include "base/list.h"
#include "base/map.h"

enum { SPAN_QUEUE_BYTES_MAX = 4 << 20, SPAN_QUEUE_SHARE_BYTES = 64 << 10 };

struct span_queue {
    size_t bytes; /* 0: the queue is empty */
    /* Private: the clients that have spans queued. */
    struct list clients;
    struct map clients_by_id;
};

/* Initializes an empty queue, which must not be moved afterward. */
void span_queue_init(struct span_queue *q);
/* Frees the queue and its spans. */
void span_queue_deinit(struct span_queue *q);

/* Queues a copy of `spans`, the `count` encoded spans of one call by the client `client_id`.
 * Returns false if they were dropped for lack of space. */
MUST_USE bool span_queue_push(struct span_queue *q, uint64_t client_id, struct slice spans,
                              size_t count);

/* Moves the spans of whole calls to `out`, until it holds at least `bytes` or the queue is empty.
 * Returns the number of spans moved. */
size_t span_queue_take(struct span_queue *q, size_t bytes, struct buf *out);

#endif
