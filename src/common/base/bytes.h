/* SPDX-License-Identifier: Apache-2.0
 *
 * Integer encodings: fixed-width little- and big-endian at any alignment, and protobuf varints.
 */
#ifndef BASE_BYTES_H
#define BASE_BYTES_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { VARINT_BYTES_MAX = 10 };

/* Defines load_leN, store_leN, load_beN and store_beN for N = `bits`. */
#define BYTES_DEFINE(bits, le, be)                                                                 \
    static inline uint##bits##_t load_le##bits(const void *p)                                      \
    {                                                                                              \
        uint##bits##_t v;                                                                          \
        memcpy(&v, p, sizeof(v));                                                                  \
        return le(v);                                                                              \
    }                                                                                              \
    static inline void store_le##bits(void *p, uint##bits##_t v)                                   \
    {                                                                                              \
        v = le(v);                                                                                 \
        memcpy(p, &v, sizeof(v));                                                                  \
    }                                                                                              \
    static inline uint##bits##_t load_be##bits(const void *p)                                      \
    {                                                                                              \
        uint##bits##_t v;                                                                          \
        memcpy(&v, p, sizeof(v));                                                                  \
        return be(v);                                                                              \
    }                                                                                              \
    static inline void store_be##bits(void *p, uint##bits##_t v)                                   \
    {                                                                                              \
        v = be(v);                                                                                 \
        memcpy(p, &v, sizeof(v));                                                                  \
    }

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define BYTES_SAME(v) (v)
BYTES_DEFINE(16, BYTES_SAME, __builtin_bswap16)
BYTES_DEFINE(32, BYTES_SAME, __builtin_bswap32)
BYTES_DEFINE(64, BYTES_SAME, __builtin_bswap64)
#else
#define BYTES_SAME(v) (v)
BYTES_DEFINE(16, __builtin_bswap16, BYTES_SAME)
BYTES_DEFINE(32, __builtin_bswap32, BYTES_SAME)
BYTES_DEFINE(64, __builtin_bswap64, BYTES_SAME)
#endif

/* Prefetches `len` bytes into the CPU cache. Never faults, so any address is allowed. */
static inline void bytes_prefetch(const void *from, size_t len)
{
    enum { LINE_BYTES = 64 };
    for (size_t at = 0; at < len; at += LINE_BYTES) {
        __builtin_prefetch((const uint8_t *)from + at);
    }
}

/* Returns the smaller argument. */
static inline uint64_t u64_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Returns the larger argument. */
static inline uint64_t u64_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Returns the encoded size of `v`: 1 to 10 bytes. */
static inline size_t varint_len(uint64_t v)
{
    /* Multiplying by 9/64 matches dividing by 7 for up to 64 bits, and is faster. */
    return ((size_t)(63 - __builtin_clzll(v | 1)) * 9 + 73) / 64;
}

/* Encodes `v` into `out`. Returns the number of bytes written, at most VARINT_BYTES_MAX. */
static inline size_t varint_put(uint8_t *out, uint64_t v)
{
    size_t n = 0;
    while (v >= 0x80) {
        out[n++] = (uint8_t)(v | 0x80);
        v >>= 7;
    }
    out[n++] = (uint8_t)v;
    return n;
}

/* Decodes a varint. Returns the number of bytes consumed, or 0 if it is truncated or exceeds 64
 * bits. */
static inline size_t varint_get(const uint8_t *p, size_t len, uint64_t *out)
{
    uint64_t v = 0;
    for (size_t i = 0; i < len && i < VARINT_BYTES_MAX; i++) {
        v |= (uint64_t)(p[i] & 0x7f) << (7 * i);
        if ((p[i] & 0x80) == 0) {
            if (i == VARINT_BYTES_MAX - 1 && p[i] > 1) {
                return 0;
            }
            *out = v;
            return i + 1;
        }
    }
    return 0;
}

#endif
