/* SPDX-License-Identifier: Apache-2.0 */
#include "base/buf.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/utf8.h"

enum { BUF_CAP_MIN = 64 };

#if HAS_ASAN
#include <sanitizer/asan_interface.h>

/* A move costs time in proportion to the capacity. A larger buffer moves only for a growth by at
 * least 1/ASAN_MOVE_RATIO of it, so that appending stays linear. */
enum { ASAN_MOVE_ALWAYS_BYTES = 1024, ASAN_MOVE_RATIO = 64 };

/* Makes the capacity from offset `from` on inaccessible. */
static void poison_from(const struct buf *b, size_t from)
{
    if (from < b->cap) {
        ASAN_POISON_MEMORY_REGION(b->data + from, b->cap - from);
    }
}

static void unpoison_all(const struct buf *b)
{
    ASAN_UNPOISON_MEMORY_REGION(b->data, b->cap);
}

/* Makes `extra` bytes of the capacity accessible. Moves the data unless they already are. */
static void reserve_within_capacity(struct buf *b, size_t extra)
{
    uint8_t *end = extra == 0 ? NULL : __asan_region_is_poisoned(b->data + b->len, extra);
    if (end == NULL) {
        return;
    }
    if (b->cap > ASAN_MOVE_ALWAYS_BYTES && extra < b->cap / ASAN_MOVE_RATIO) {
        ASAN_UNPOISON_MEMORY_REGION(b->data + b->len, extra);
        return;
    }
    uint8_t *moved = memcpy(mem_alloc(b->cap), b->data, (size_t)(end - b->data));
    free(b->data);
    b->data = moved;
    poison_from(b, b->len + extra);
}
#else
static void poison_from(const struct buf *b, size_t from)
{
    (void)b, (void)from;
}

static void unpoison_all(const struct buf *b)
{
    (void)b;
}

static void reserve_within_capacity(struct buf *b, size_t extra)
{
    (void)b, (void)extra;
}
#endif

void buf_init(struct buf *b)
{
    *b = BUF_INIT;
}

void buf_deinit(struct buf *b)
{
    free(b->data);
    *b = BUF_INIT;
}

void buf_wipe(struct buf *b)
{
    if (b->data != NULL) {
        unpoison_all(b);
        explicit_bzero(b->data, b->cap);
    }
    buf_deinit(b);
}

void buf_clear(struct buf *b)
{
    b->len = 0;
    poison_from(b, 0);
}

int buf_try_reserve(struct buf *b, size_t extra)
{
    if (extra <= b->cap - b->len) {
        reserve_within_capacity(b, extra);
        return 0;
    }
    if (extra > SIZE_MAX / 2 - b->len) {
        return ERR_NOMEM;
    }
    size_t need = b->len + extra;
    size_t cap = b->cap < BUF_CAP_MIN ? BUF_CAP_MIN : b->cap;
    while (cap < need) {
        cap *= 2;
    }
    uint8_t *p = realloc(b->data, cap);
    if (p == NULL) {
        return ERR_NOMEM;
    }
    b->data = p;
    b->cap = cap;
    poison_from(b, need);
    return 0;
}

void buf_grow(struct buf *b, size_t extra)
{
    ensure(buf_try_reserve(b, extra) == 0);
}

void buf_append_cstr(struct buf *b, const char *s)
{
    buf_append(b, s, strlen(s));
}

void buf_append_varint(struct buf *b, uint64_t v)
{
    (void)varint_put(buf_extend(b, varint_len(v)), v);
}

void buf_append_rune(struct buf *b, uint32_t rune)
{
    uint8_t bytes[UTF8_BYTES_MAX];
    buf_append(b, bytes, utf8_encode(bytes, rune));
}

void buf_vprintf(struct buf *b, const char *fmt, va_list ap)
{
    va_list ap_copy;
    va_copy(ap_copy, ap);
    int n = vsnprintf(NULL, 0, fmt, ap);
    ensure(n >= 0);
    buf_reserve(b, (size_t)n + 1);
    (void)vsnprintf((char *)b->data + b->len, (size_t)n + 1, fmt, ap_copy);
    b->len += (size_t)n;
    va_end(ap_copy);
}

void buf_append_hex(struct buf *b, struct slice bytes)
{
    static const char digits[] = "0123456789abcdef";
    uint8_t *out = buf_extend(b, 2 * bytes.len);
    for (size_t i = 0; i < bytes.len; i++) {
        out[2 * i] = (uint8_t)digits[bytes.data[i] >> 4];
        out[2 * i + 1] = (uint8_t)digits[bytes.data[i] & 15];
    }
}

void buf_printf(struct buf *b, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(b, fmt, ap);
    va_end(ap);
}

const char *buf_cstr(struct buf *b)
{
    buf_reserve(b, 1);
    b->data[b->len] = 0;
    return (const char *)b->data;
}

void buf_consume(struct buf *b, size_t n)
{
    ensure(n <= b->len);
    if (n > 0) {
        memmove(b->data, b->data + n, b->len - n);
        b->len -= n;
    }
}

void *mem_alloc(size_t size)
{
    void *p = malloc(size == 0 ? 1 : size);
    ensure(p != NULL);
    return p;
}

void *mem_zalloc(size_t size)
{
    void *p = calloc(1, size == 0 ? 1 : size);
    ensure(p != NULL);
    return p;
}

void *mem_realloc(void *old, size_t size)
{
    void *p = realloc(old, size == 0 ? 1 : size);
    ensure(p != NULL);
    return p;
}

void *mem_alloc_array(size_t count, size_t size)
{
    ensure(size == 0 || count <= SIZE_MAX / size);
    return mem_alloc(count * size);
}

void *mem_realloc_array(void *old, size_t count, size_t size)
{
    ensure(size == 0 || count <= SIZE_MAX / size);
    return mem_realloc(old, count * size);
}

char *mem_strdup(const char *s)
{
    return mem_strndup(s, strlen(s));
}

char *mem_strndup(const void *s, size_t len)
{
    char *p = mem_alloc(len + 1);
    if (len > 0) {
        memcpy(p, s, len);
    }
    p[len] = 0;
    return p;
}

void *mem_try_alloc(size_t size)
{
    return malloc(size == 0 ? 1 : size);
}

void mem_free(void *p)
{
    free(p);
}
