/* SPDX-License-Identifier: Apache-2.0
 *
 * base/pool: recycled memory blocks in size classes, for what a request needs.
 *
 * Problem     A request needs some small blocks for as long as it lives, a thousand times a turn. In the heap of a
 *             large member malloc finds each of them a hole on another page, and the processor
 *             remembers the ways to some hundred pages only: that was a tenth of a put.
 * Design      Classes of 64 bytes up to 1 KiB, then powers of two up to POOL_BLOCK_MAX; a
 *             freed block goes on its class's list, up to POOL_KEEP_BYTES in all, the rest
 *             back to malloc.  The first POOL_SLAB_TOTAL_BYTES of small ones are cut from slabs, side by side,
 *             and are always kept.  A pool belongs to one loop, whose connections share it: memory follows the
 *             load of the loop, not the number of connections.
 * Thread      one.
 * Failure     NULL, as malloc: sizes are chosen by a peer (who asks copes).
 * See         test/unit/base/pool_test.c
 */
#ifndef BASE_POOL_H
#define BASE_POOL_H

#include <stddef.h>

#include "base/assert.h"

/* AddressSanitizer sees the end of a block only if malloc has made it. */
#if defined(__SANITIZE_ADDRESS__)
#define POOL_SLAB_TOTAL_BYTES 0
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define POOL_SLAB_TOTAL_BYTES 0
#endif
#endif
#ifndef POOL_SLAB_TOTAL_BYTES
#define POOL_SLAB_TOTAL_BYTES (2 << 20)
#endif

struct pool;

enum {
    POOL_BLOCK_MAX = 32 << 10,
    POOL_KEEP_BYTES = 4 << 20,
};

struct pool *pool_create(void);
/* All blocks are back. */
void pool_destroy(struct pool *p);
MUST_USE void *pool_alloc(struct pool *p, size_t size);
MUST_USE void *pool_zalloc(struct pool *p, size_t size);
void pool_free(struct pool *p, void *ptr); /* NULL is allowed */

#endif
