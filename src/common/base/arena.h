/* SPDX-License-Identifier: Apache-2.0
 *
 * Arena allocator for many small allocations that are freed together.
 *
 * Allocations are aligned to 16 bytes. An arena is used by one thread at a time.
 */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include "base/buf.h"

struct arena_block;

struct arena {
    struct arena_block *head; /* current block; the list is newest first */
    size_t block_size;
    size_t used; /* bytes allocated since the last reset */
};

/* Initializes an empty arena. `block_size` is in bytes; 0 selects 16 KiB. */
void arena_init(struct arena *a, size_t block_size);
/* Frees all blocks. */
void arena_deinit(struct arena *a);
/* Invalidates all allocations. Keeps the first block, so a reused arena needs no malloc. */
void arena_reset(struct arena *a);
/* Returns `size` uninitialized bytes. Aborts when out of memory. */
void *arena_alloc(struct arena *a, size_t size);
/* Like arena_alloc, but zeroes the bytes. */
void *arena_zalloc(struct arena *a, size_t size);
/* Like arena_alloc, but returns NULL when out of memory. Use it for sizes from a peer or a file. */
MUST_USE void *arena_try_alloc(struct arena *a, size_t size);
/* Copies `len` bytes into the arena and appends a NUL. */
char *arena_strndup(struct arena *a, const void *s, size_t len);

#endif
