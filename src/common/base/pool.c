/* SPDX-License-Identifier: Apache-2.0
 *
 * Size-class allocator. See pool.h for the design.
 *
 * Every block has a 16-byte header with its class. Blocks above POOL_BLOCK_MAX have the class
 * POOL_NO_CLASS and always come from malloc.
 */
#include "base/pool.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"

enum {
    POOL_STEP = 64,
    POOL_SMALL_MAX = 1024,
    POOL_SMALL_CLASSES = POOL_SMALL_MAX / POOL_STEP,
    POOL_CLASSES = POOL_SMALL_CLASSES + 5, /* 2, 4, 8, 16, 32 KiB */
    POOL_NO_CLASS = 255,
    POOL_SLAB_BYTES = 64 << 10,
};

struct block_header {
    struct block_header *next; /* free list link; at the start of a slab, the previous slab */
    uint32_t class;
    bool is_in_slab;
};

_Static_assert(sizeof(struct block_header) == 16, "keeps malloc's alignment");
_Static_assert((POOL_SMALL_MAX << (POOL_CLASSES - POOL_SMALL_CLASSES)) == POOL_BLOCK_MAX,
               "classes end at the largest block");

struct pool {
    struct block_header *free[POOL_CLASSES];
    size_t kept_bytes;
    size_t live;
    struct block_header *slabs; /* newest slab */
    size_t slab_left;           /* unused bytes in the newest slab */
    size_t slab_bytes;          /* total size of all slabs */
};

static size_t class_of(size_t size)
{
    if (HAS_ASAN) {
        return POOL_NO_CLASS;
    }
    if (size <= POOL_SMALL_MAX) {
        return size == 0 ? 0 : (size - 1) / POOL_STEP;
    }
    size_t class = POOL_SMALL_CLASSES;
    for (size_t cap = 2 * POOL_SMALL_MAX; class < POOL_CLASSES; class ++, cap *= 2) {
        if (size <= cap) {
            return class;
        }
    }
    return POOL_NO_CLASS;
}

static size_t class_bytes(size_t class)
{
    if (class < POOL_SMALL_CLASSES) {
        return (class + 1) * POOL_STEP;
    }
    return (size_t)POOL_SMALL_MAX << (class - POOL_SMALL_CLASSES + 1);
}

struct pool *pool_create(void)
{
    return mem_zalloc(sizeof(struct pool));
}

void pool_destroy(struct pool *p)
{
    if (p == NULL) {
        return;
    }
    ensure(p->live == 0);
    for (size_t i = 0; i < POOL_CLASSES; i++) {
        while (p->free[i] != NULL) {
            struct block_header *h = p->free[i];
            p->free[i] = h->next;
            if (!h->is_in_slab) {
                free(h);
            }
        }
    }
    while (p->slabs != NULL) {
        struct block_header *slab = p->slabs;
        p->slabs = slab->next;
        mem_free(slab);
    }
    mem_free(p);
}

/* Carves `bytes`, including the header, from a slab. Returns NULL when the slab limit is
 * reached. */
static struct block_header *slab_alloc(struct pool *p, size_t bytes)
{
    if (p->slab_left < bytes) {
        if (p->slab_bytes + POOL_SLAB_BYTES > POOL_SLAB_TOTAL_BYTES) {
            return NULL;
        }
        struct block_header *slab = mem_alloc(POOL_SLAB_BYTES);
        slab->next = p->slabs;
        p->slabs = slab;
        p->slab_bytes += POOL_SLAB_BYTES;
        p->slab_left = POOL_SLAB_BYTES - sizeof(*slab);
    }
    struct block_header *h = p->slabs + (POOL_SLAB_BYTES - p->slab_left) / sizeof(*h);
    p->slab_left -= bytes;
    return h;
}

static struct block_header *block_create(struct pool *p, size_t class, size_t size)
{
    if (size > SIZE_MAX - sizeof(struct block_header)) {
        return NULL;
    }
    size_t bytes =
        sizeof(struct block_header) + (class == POOL_NO_CLASS ? size : class_bytes(class));
    struct block_header *from_slab = class < POOL_SMALL_CLASSES ? slab_alloc(p, bytes) : NULL;
    struct block_header *h = from_slab != NULL ? from_slab : malloc(bytes);
    if (h != NULL) {
        *h = (struct block_header){.class = (uint32_t) class, .is_in_slab = from_slab != NULL};
    }
    return h;
}

void *pool_alloc(struct pool *p, size_t size)
{
    size_t class = class_of(size);
    struct block_header *h = class == POOL_NO_CLASS ? NULL : p->free[class];
    if (h != NULL) {
        p->free[class] = h->next;
        p->kept_bytes -= class_bytes(class);
    } else if ((h = block_create(p, class, size)) == NULL) {
        return NULL;
    }
    p->live++;
    return h + 1;
}

void *pool_zalloc(struct pool *p, size_t size)
{
    void *ptr = pool_alloc(p, size);
    if (ptr != NULL) {
        memset(ptr, 0, size);
    }
    return ptr;
}

void pool_free(struct pool *p, void *ptr)
{
    if (ptr == NULL) {
        return;
    }
    struct block_header *h = (struct block_header *)ptr - 1;
    ensure(p->live > 0);
    p->live--;
    if (!h->is_in_slab &&
        (h->class == POOL_NO_CLASS || p->kept_bytes + class_bytes(h->class) > POOL_KEEP_BYTES)) {
        free(h);
        return;
    }
    ensure(h->class < POOL_CLASSES);
    h->next = p->free[h->class];
    p->free[h->class] = h;
    p->kept_bytes += class_bytes(h->class);
}
