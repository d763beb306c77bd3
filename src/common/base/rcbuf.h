/* SPDX-License-Identifier: Apache-2.0
 *
 * Reference-counted byte buffer that threads can share.
 *
 * A new buffer has one reference. The count is atomic. The bytes may be modified only while there
 * is exactly one reference.
 */
#ifndef BASE_RCBUF_H
#define BASE_RCBUF_H

#include <stdatomic.h>

#include "base/buf.h"

struct rcbuf {
    atomic_uint refs;
    size_t len; /* bytes in use */
    size_t cap;
    uint8_t data[];
};

/* Creates an empty buffer with a capacity of `cap` bytes. Aborts when out of memory. */
struct rcbuf *rcbuf_create(size_t cap);
/* Like rcbuf_create, but returns NULL when out of memory. Use it for sizes from a peer or a
 * file. */
MUST_USE struct rcbuf *rcbuf_try_create(size_t cap);
/* Creates a buffer that holds a copy of `s`. */
struct rcbuf *rcbuf_from(struct slice s);

/* Adds a reference and returns `b`. Accepts NULL. */
static inline struct rcbuf *rcbuf_ref(struct rcbuf *b)
{
    if (b != NULL) {
        atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
    }
    return b;
}

/* Releases a reference, and frees the buffer if it was the last. Accepts NULL. */
void rcbuf_unref(struct rcbuf *b);

/* Returns the contents, valid while the caller holds a reference. */
static inline struct slice rcbuf_slice(const struct rcbuf *b)
{
    return slice_make(b->data, b->len);
}

#endif
