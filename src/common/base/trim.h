/* SPDX-License-Identifier: Apache-2.0
 *
 * Releases the memory of drained buffers.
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
    b->len = 0;
}

#endif
