/* SPDX-License-Identifier: Apache-2.0
 *
 * Growable byte buffer, and wrappers for malloc.
 *
 * A buf owns its data and is used by one thread at a time. Appending invalidates slices into it.
 * Functions abort when memory is exhausted. For sizes that come from a peer or a file, call
 * buf_try_reserve first.
 *
 * Only the contents and the bytes of an explicit reservation may be accessed, not the rest of the
 * capacity. A pointer into the buffer survives only appends that such a reservation covers. Builds
 * with AddressSanitizer enforce both rules: they poison the rest, and move the data when it grows.
 */
#ifndef BASE_BUF_H
#define BASE_BUF_H

#include <stdarg.h>

#include "base/asan.h"
#include "base/assert.h"
#include "base/slice.h"

struct buf {
    uint8_t *data;
    size_t len;
    size_t cap;
};

#define BUF_INIT ((struct buf){NULL, 0, 0})

/* Initializes an empty buffer without allocating. Equivalent to BUF_INIT. */
void buf_init(struct buf *b);
/* Frees the memory. The buffer is then empty and can be used again. */
void buf_deinit(struct buf *b);
/* Like buf_deinit, but first overwrites the whole capacity. Use it for secrets. */
void buf_wipe(struct buf *b);
/* Sets the length to 0 and keeps the memory. */
void buf_clear(struct buf *b);
/* Like buf_reserve, but returns ERR_NOMEM instead of aborting. */
MUST_USE int buf_try_reserve(struct buf *b, size_t extra);
/* Slow path of buf_reserve. */
void buf_grow(struct buf *b, size_t extra);
/* Appends `s` without its NUL. */
void buf_append_cstr(struct buf *b, const char *s);
/* Appends `v` as a protobuf varint. */
void buf_append_varint(struct buf *b, uint64_t v);
/* Appends a code point in UTF-8, or U+FFFD if it is invalid. */
void buf_append_rune(struct buf *b, uint32_t rune);
/* Appends text formatted as by printf. */
PRINTF_LIKE(2, 3) void buf_printf(struct buf *b, const char *fmt, ...);
/* Appends two lowercase hexadecimal digits per byte. */
void buf_append_hex(struct buf *b, struct slice bytes);
/* Like buf_printf, with a va_list. */
PRINTF_LIKE(2, 0) void buf_vprintf(struct buf *b, const char *fmt, va_list ap);
/* Returns the contents as a C string, valid until the next change. The NUL is not counted in
 * `len`. */
const char *buf_cstr(struct buf *b);
/* Removes the first `n` bytes. Requires n <= len. */
void buf_consume(struct buf *b, size_t n);

/* Returns the contents as a borrowed slice. */
static inline struct slice buf_slice(const struct buf *b)
{
    return (struct slice){b->data, b->len};
}

/* Reserves capacity for `extra` more bytes. */
static inline void buf_reserve(struct buf *b, size_t extra)
{
    if (HAS_ASAN || extra > b->cap - b->len) {
        buf_grow(b, extra);
    }
}

/* Appends `len` uninitialized bytes and returns a pointer to them. */
static inline uint8_t *buf_extend(struct buf *b, size_t len)
{
    buf_reserve(b, len);
    uint8_t *p = b->data + b->len;
    b->len += len;
    return p;
}

/* Appends one byte. */
static inline void buf_append_byte(struct buf *b, uint8_t byte)
{
    *buf_extend(b, 1) = byte;
}

/* Appends `len` bytes. `data` may be NULL if `len` is 0. */
static inline void buf_append(struct buf *b, const void *data, size_t len)
{
    if (len > 0) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): len > 0 implies storage. */
        memcpy(buf_extend(b, len), data, len);
    }
}

/* Appends the bytes of `s`. */
static inline void buf_append_slice(struct buf *b, struct slice s)
{
    buf_append(b, s.data, s.len);
}

/* malloc that aborts on failure. Use it for small sizes that no external input controls. */
void *mem_alloc(size_t size);
/* Like mem_alloc, but zeroes the bytes. */
void *mem_zalloc(size_t size);
/* realloc that aborts on failure. */
void *mem_realloc(void *p, size_t size);
/* Allocates count * size bytes. Aborts on failure or overflow. */
void *mem_alloc_array(size_t count, size_t size);
/* Resizes `p` to count * size bytes. Aborts on failure or overflow. */
void *mem_realloc_array(void *p, size_t count, size_t size);
/* Returns an allocated copy of `s`. */
char *mem_strdup(const char *s);
/* Returns an allocated copy of exactly `len` bytes, followed by a NUL. */
char *mem_strndup(const void *s, size_t len);
/* malloc that returns NULL on failure. Use it for sizes from a peer or a file. */
MUST_USE void *mem_try_alloc(size_t size);
/* Frees memory from the mem_* functions. Accepts NULL. */
void mem_free(void *p);

#endif
