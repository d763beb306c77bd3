/* SPDX-License-Identifier: Apache-2.0
 *
 * FIFO byte queue for the encoded frames of a stream.
 *
 * Consumed bytes are discarded only once they exceed half of the buffer, so draining a long queue
 * takes linear time. A zeroed queue is empty. To enqueue, append to `bytes`.
 */
#ifndef PEER_QUEUE_H
#define PEER_QUEUE_H

#include "base/buf.h"

struct peer_queue {
    struct buf bytes;
    size_t at; /* bytes consumed */
};

enum { PEER_QUEUE_CAP_RETAINED = 256 << 10 };

/* Returns the number of queued bytes. */
static inline size_t peer_queue_len(const struct peer_queue *q)
{
    return q->bytes.len - q->at;
}

/* Returns the queued bytes. */
static inline struct slice peer_queue_slice(const struct peer_queue *q)
{
    return slice_skip(buf_slice(&q->bytes), q->at);
}

/* Empties the queue, and frees its buffer if it is large. */
static inline void peer_queue_clear(struct peer_queue *q)
{
    if (q->bytes.cap > PEER_QUEUE_CAP_RETAINED) {
        buf_deinit(&q->bytes);
        buf_init(&q->bytes);
    }
    buf_clear(&q->bytes);
    q->at = 0;
}

/* Removes `n` bytes from the front. */
static inline void peer_queue_consume(struct peer_queue *q, size_t n)
{
    ensure(n <= peer_queue_len(q));
    q->at += n;
    if (q->at == q->bytes.len) {
        peer_queue_clear(q);
    } else if (q->at > q->bytes.len / 2) {
        buf_consume(&q->bytes, q->at);
        q->at = 0;
    }
}

/* Frees the buffer. */
static inline void peer_queue_deinit(struct peer_queue *q)
{
    buf_deinit(&q->bytes);
    q->at = 0;
}

#endif
