/* SPDX-License-Identifier: Apache-2.0
 *
 * Query string parser: pairs separated by '&', with percent-encoding and '+' for a space.
 */
#include <string.h>

#include "base/hex.h"
#include "base/err.h"
#include "net/http.h"

/* Returns false for a '%' without two hex digits. The caller then skips the pair, as Go does. */
static bool decode(struct slice s, struct buf *out)
{
    buf_clear(out);
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.data[i];
        if (c == '%') {
            int decoded = hex_percent(slice_skip(s, i));
            if (decoded < 0) {
                return false;
            }
            c = (uint8_t)decoded;
            i += 2;
        } else if (c == '+') {
            c = ' ';
        }
        buf_append_byte(out, c);
    }
    return true;
}

bool net_http_query_next(struct slice *query, struct buf *out_name, struct buf *out_value)
{
    while (query->len > 0) {
        const uint8_t *amp = memchr(query->data, '&', query->len);
        struct slice pair = {query->data, amp == NULL ? query->len : (size_t)(amp - query->data)};
        *query = slice_skip(*query, amp == NULL ? query->len : pair.len + 1);
        if (pair.len == 0 || memchr(pair.data, ';', pair.len) != NULL) {
            continue;
        }
        const uint8_t *eq = memchr(pair.data, '=', pair.len);
        struct slice n = {pair.data, eq == NULL ? pair.len : (size_t)(eq - pair.data)};
        struct slice v = eq == NULL ? SLICE_NULL : slice_skip(pair, n.len + 1);
        if (decode(n, out_name) && decode(v, out_value)) {
            return true;
        }
    }
    return false;
}
