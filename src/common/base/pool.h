/* SPDX-License-Identifier: Apache-2.0
 *
 * Size-class allocator that recycles the short-lived memory of requests.
 *
 * One loop iteration can allocate small blocks a thousand times. In the heap of a large member,
 * malloc scatters them over many pages, and the resulting TLB misses cost a tenth of a put.
 *
 * Size classes step by 64 bytes up to 1 KiB, then double up to POOL_BLOCK_MAX. Freed blocks stay on
 * per-class free lists, up to POOL_KEEP_BYTES in total. The first POOL_SLAB_TOTAL_BYTES of small
 * blocks are carved contiguously from slabs and are always kept. All connections of one event loop
 * share a pool, so memory use follows the load and not the number of connections.
 *
 * With AddressSanitizer, no block is recycled (base/README.md).
 *
 * Thread: one. Tests: test/unit/base/pool_test.c.
 */
#ifndef BASE_POOL_H
#define BASE_POOL_H

#include <stddef.h>

#include "base/assert.h"

struct pool;

enum {
    POOL_BLOCK_MAX = 32 << 10,
    POOL_KEEP_BYTES = 4 << 20,
    POOL_SLAB_TOTAL_BYTES = 2 << 20,
};

/* Creates an empty pool. */
struct pool *pool_create(void);
/* Frees the pool. All blocks must have been freed. Accepts NULL. */
void pool_destroy(struct pool *p);
/* Returns `size` uninitialized bytes, or NULL when out of memory, since a peer may choose the
 * size. */
MUST_USE void *pool_alloc(struct pool *p, size_t size);
/* Like pool_alloc, but zeroes the bytes. */
MUST_USE void *pool_zalloc(struct pool *p, size_t size);
/* Returns a block to the pool. Accepts NULL. */
void pool_free(struct pool *p, void *ptr);

#endif
