/* SPDX-License-Identifier: Apache-2.0
 *
 * Releases the memory of drained and partly drained buffers.
 *
 * A buffer keeps its largest capacity. On a long-lived stream, that memory is charged to no client,
 * and a client can make it large on each of its streams.
 */
#ifndef BASE_TRIM_H
#define BASE_TRIM_H

#include "base/buf.h"

enum { BUF_TRIM_BYTES = 8 << 10 };

/* Empties `b`, and frees its memory if the capacity exceeds BUF_TRIM_BYTES. */
static inline void buf_clear_and_trim(struct buf *b)
{
    if (b->cap > BUF_TRIM_BYTES) {
        buf_deinit(b);
    }
    buf_clear(b);
}

/* Frees the consumed part of a queue whose first *offset bytes of `b` are consumed, and adjusts
 * *offset. Call it after advancing the offset, because a queue that a slow reader never empties
 * would otherwise grow without limit. Invalidates pointers into `b`.
 *
 * Afterward, the consumed part is smaller than BUF_TRIM_BYTES or than the rest. Each byte is copied
 * at most once on average. */
static inline void buf_trim_consumed(struct buf *b, size_t *offset)
{
    size_t rest = b->len - *offset;
    if (rest == 0) {
        buf_clear_and_trim(b);
        *offset = 0;
    } else if (*offset >= BUF_TRIM_BYTES && *offset >= rest) {
        struct buf smaller = BUF_INIT;
        buf_append(&smaller, b->data + *offset, rest);
        buf_deinit(b);
        *b = smaller;
        *offset = 0;
    }
}

#endif
