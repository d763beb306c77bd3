/* SPDX-License-Identifier: Apache-2.0
 *
 * Parsing of hexadecimal digits, in upper or lower case. Thread: any.
 */
#ifndef BASE_HEX_H
#define BASE_HEX_H

#include "base/assert.h"
#include "base/err.h"
#include "base/slice.h"

/* Returns the value of a digit, or -1 for any other byte. */
static inline int hex_value(uint8_t c)
{
    uint8_t lower = c | 0x20;
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

/* Parses `s`, which must consist of one or more digits and fit in 64 bits. Otherwise returns
 * ERR_MALFORMED and leaves *out unchanged. */
MUST_USE static inline int hex_parse(struct slice s, uint64_t *out)
{
    uint64_t v = 0;
    for (size_t i = 0; i < s.len; i++) {
        int d = hex_value(s.data[i]);
        if (d < 0 || v >> 60 != 0) {
            return ERR_MALFORMED;
        }
        v = v << 4 | (unsigned)d;
    }
    if (s.len == 0) {
        return ERR_MALFORMED;
    }
    *out = v;
    return 0;
}

/* Decodes a percent escape such as "%41" at the start of `s`. Returns the byte, or -1. */
static inline int hex_percent(struct slice s)
{
    int hi = s.len > 2 && s.data[0] == '%' ? hex_value(s.data[1]) : -1;
    int lo = hi >= 0 ? hex_value(s.data[2]) : -1;
    return lo < 0 ? -1 : hi << 4 | lo;
}

#endif
