/* SPDX-License-Identifier: Apache-2.0
 *
 * The one allowed difference between our HPACK decoder and nghttp2's.
 */
#ifndef FUZZ_HPACK_DIFF_H
#define FUZZ_HPACK_DIFF_H

#include <stdbool.h>

#include "base/slice.h"

/* RFC 7541 5.1 lets a decoder limit the length of an integer.  We read four continuation bytes and
 * nghttp2 reads five, so only an integer that is padded with zeros can differ. */
static inline bool has_padded_integer(struct slice block)
{
    size_t run = 0;
    for (size_t i = 0; i < block.len; i++) {
        if (run >= 4 && block.data[i] == 0) {
            return true;
        }
        run = block.data[i] >= 0x80 ? run + 1 : 0;
    }
    return false;
}

#endif
