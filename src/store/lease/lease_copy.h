/* SPDX-License-Identifier: Apache-2.0
 *
 * An immutable point-in-time copy of a lease's keys, created by lessor_keys_copy().
 *
 * It lets a worker list a large lease without blocking the event loop.
 */
#ifndef LEASE_LEASE_COPY_H
#define LEASE_LEASE_COPY_H

#include <stdbool.h>
#include <stddef.h>

#include "base/slice.h"

struct lease_block;

struct lease_copy {
    struct lease_block **blocks;
    size_t block_count;
    /* Private: position of the next key. */
    size_t block_index, slot;
};

/* Returns the next key in byte order, or false at the end. The key is valid until the copy is
 * released. Thread: any, one at a time. */
bool lease_copy_next(struct lease_copy *c, struct slice *out_key);
/* Releases the copy. Thread: main. */
void lease_copy_release(struct lease_copy *c);

#endif
