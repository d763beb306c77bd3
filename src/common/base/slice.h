/* SPDX-License-Identifier: Apache-2.0
 *
 * Non-owning view of a byte string.
 *
 * The function that returns a slice documents how long its bytes stay valid.
 */
#ifndef BASE_SLICE_H
#define BASE_SLICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct slice {
    const uint8_t *data; /* may be NULL when len is 0 */
    size_t len;
};

#define SLICE_NULL ((struct slice){NULL, 0})
#define SLICE_LIT(s) ((struct slice){(const uint8_t *)(s), sizeof(s) - 1})

/* Returns a slice of `len` bytes at `data`. */
static inline struct slice slice_make(const void *data, size_t len)
{
    return (struct slice){(const uint8_t *)data, len};
}

/* Returns a slice of `s` without its NUL. */
static inline struct slice slice_cstr(const char *s)
{
    return (struct slice){(const uint8_t *)s, strlen(s)};
}

/* Returns whether both slices contain the same bytes. */
static inline bool slice_equal(struct slice a, struct slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

/* Returns whether `a` equals the C string `s`. */
static inline bool slice_equal_cstr(struct slice a, const char *s)
{
    return slice_equal(a, slice_cstr(s));
}

/* Returns -1, 0 or 1 in etcd's key order: by unsigned bytes, with a proper prefix first. */
static inline int slice_compare(struct slice a, struct slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    int c = n == 0 ? 0 : memcmp(a.data, b.data, n);
    if (c != 0) {
        return c < 0 ? -1 : 1;
    }
    if (a.len == b.len) {
        return 0;
    }
    return a.len < b.len ? -1 : 1;
}

/* Returns whether `s` starts with `prefix`. */
static inline bool slice_has_prefix(struct slice s, struct slice prefix)
{
    return s.len >= prefix.len && (prefix.len == 0 || memcmp(s.data, prefix.data, prefix.len) == 0);
}

/* Returns whether every byte of `s` is zero. */
static inline bool slice_is_zero(struct slice s)
{
    return s.len == 0 || (s.data[0] == 0 && memcmp(s.data, s.data + 1, s.len - 1) == 0);
}

/* Returns true if the non-empty `text` occurs in `s`. */
static inline bool slice_contains_cstr(struct slice s, const char *text)
{
    return s.len > 0 && memmem(s.data, s.len, text, strlen(text)) != NULL;
}

/* Returns `s` without its first `n` bytes. Requires n <= s.len. */
static inline struct slice slice_skip(struct slice s, size_t n)
{
    return n == 0 ? s : (struct slice){s.data + n, s.len - n}; /* NULL + 0 is undefined */
}

#endif
