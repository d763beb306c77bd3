/* SPDX-License-Identifier: Apache-2.0
 *
 * Splits a fuzz input into the lines that an interactive command would read.
 */
#ifndef FUZZ_LINES_H
#define FUZZ_LINES_H

#include "base/gocompat.h"

/* Removes the first line from *in, and trims it. Returns false if no complete line is left. */
static inline bool next_line(struct slice *in, struct slice *out_line)
{
    const uint8_t *end = in->len == 0 ? NULL : memchr(in->data, '\n', in->len);
    if (end == NULL) {
        return false;
    }
    size_t n = (size_t)(end - in->data);
    *out_line = gocompat_trim(slice_make(in->data, n));
    *in = slice_skip(*in, n + 1);
    return true;
}

#endif
