/* SPDX-License-Identifier: Apache-2.0
 *
 * Whitespace as Go's unicode package defines it.
 */
#include "base/gocompat.h"
#include "base/utf8.h"

bool gocompat_is_space(uint32_t r)
{
    return (r >= 9 && r <= 13) || r == ' ' || r == 0x85 || r == 0xa0 || r == 0x1680 ||
           (r >= 0x2000 && r <= 0x200a) || r == 0x2028 || r == 0x2029 || r == 0x202f ||
           r == 0x205f || r == 0x3000;
}

struct slice gocompat_trim(struct slice s)
{
    size_t first = s.len, end = 0;
    for (size_t at = 0; at < s.len;) {
        uint32_t rune;
        size_t n = utf8_decode(s.data + at, s.len - at, &rune);
        bool is_space = n > 0 && gocompat_is_space(rune);
        n = n == 0 ? 1 : n;
        if (!is_space) {
            first = at < first ? at : first;
            end = at + n;
        }
        at += n;
    }
    return end == 0 ? slice_make(s.data, 0) : slice_make(s.data + first, end - first);
}
