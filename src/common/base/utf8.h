/* SPDX-License-Identifier: Apache-2.0
 *
 * UTF-8 encoding and decoding.
 *
 * As in RFC 3629 and Go's unicode/utf8, overlong forms, surrogates and values above U+10FFFF are
 * invalid. A "rune" is a Unicode code point.
 */
#ifndef BASE_UTF8_H
#define BASE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { UTF8_ERROR_RUNE = 0xfffd, UTF8_BYTES_MAX = 4 };

/* Returns whether `unit` is a UTF-16 surrogate. */
static inline bool utf16_is_surrogate(uint32_t unit)
{
    return unit >= 0xd800 && unit <= 0xdfff;
}

/* Combines a surrogate pair like Go's utf16.DecodeRune. Returns U+FFFD if the pair is invalid. */
static inline uint32_t utf16_decode_pair(uint32_t high, uint32_t low)
{
    bool is_pair = high >= 0xd800 && high < 0xdc00 && low >= 0xdc00 && low < 0xe000;
    return is_pair ? 0x10000 + ((high - 0xd800) << 10 | (low - 0xdc00)) : UTF8_ERROR_RUNE;
}

/* Decodes the sequence at `p` into *out_rune. Requires len >= 1. Returns its length, or 0 if it is
 * invalid. */
static inline size_t utf8_decode(const uint8_t *p, size_t len, uint32_t *out_rune)
{
    static const uint32_t min_rune[] = {0, 0, 0x80, 0x800, 0x10000};
    if (p[0] < 0x80) {
        *out_rune = p[0];
        return 1;
    }
    size_t n = 2;
    if (p[0] >= 0xf0) {
        n = 4;
    } else if (p[0] >= 0xe0) {
        n = 3;
    }
    if (p[0] < 0xc2 || p[0] > 0xf4 || n > len) {
        return 0;
    }
    uint32_t r = p[0] & (0x7fu >> n);
    for (size_t i = 1; i < n; i++) {
        if ((p[i] & 0xc0) != 0x80) {
            return 0;
        }
        r = r << 6 | (p[i] & 0x3fu);
    }
    if (r < min_rune[n] || r > 0x10ffff || utf16_is_surrogate(r)) {
        return 0;
    }
    *out_rune = r;
    return n;
}

/* Encodes `r`, or U+FFFD if `r` is invalid. Returns the number of bytes written, 1 to 4. */
static inline size_t utf8_encode(uint8_t out[UTF8_BYTES_MAX], uint32_t r)
{
    if (r > 0x10ffff || utf16_is_surrogate(r)) {
        r = UTF8_ERROR_RUNE;
    }
    if (r < 0x80) {
        out[0] = (uint8_t)r;
        return 1;
    }
    size_t n = 4;
    if (r < 0x800) {
        n = 2;
    } else if (r < 0x10000) {
        n = 3;
    }
    for (size_t i = n - 1; i > 0; i--) {
        out[i] = (uint8_t)(0x80 | (r & 0x3f));
        r >>= 6;
    }
    out[0] = (uint8_t)((0xf00u >> n & 0xf0u) | r);
    return n;
}

/* Returns whether all `len` bytes are valid UTF-8. */
static inline bool utf8_valid(const uint8_t *p, size_t len)
{
    uint32_t rune;
    for (size_t i = 0; i < len;) {
        size_t n = utf8_decode(p + i, len - i, &rune);
        if (n == 0) {
            return false;
        }
        i += n;
    }
    return true;
}

#endif
