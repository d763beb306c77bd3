/* SPDX-License-Identifier: Apache-2.0
 *
 * Strict DER reader; see der.h.
 */
#include "tls/der.h"

static bool read_length(struct slice *cursor, size_t *out)
{
    if (cursor->len == 0) {
        return false;
    }
    size_t len = cursor->data[0];
    *cursor = slice_skip(*cursor, 1);
    if (len >= 0x80) {
        size_t n = len & 0x7f;
        if (n == 0 || n > 4 || cursor->len < n || cursor->data[0] == 0) {
            return false;
        }
        len = 0;
        for (size_t i = 0; i < n; i++) {
            len = len << 8 | cursor->data[i];
        }
        *cursor = slice_skip(*cursor, n);
        if (len < 0x80) {
            return false;
        }
    }
    *out = len;
    return len <= cursor->len;
}

bool der_read(struct slice *cursor, uint8_t tag, struct slice *out)
{
    size_t len;
    if (cursor->len == 0 || cursor->data[0] != tag) {
        return false;
    }
    struct slice rest = slice_skip(*cursor, 1);
    if (!read_length(&rest, &len)) {
        return false;
    }
    *cursor = slice_skip(rest, len);
    *out = slice_make(rest.data, len); /* last, because out may be the cursor itself */
    return true;
}

static bool der_integer(struct slice *cursor, struct slice *out)
{
    struct slice rest = *cursor, n;
    if (!der_read(&rest, DER_INTEGER, &n) || n.len == 0 ||
        (n.len > 1 &&
         ((n.data[0] == 0 && n.data[1] < 0x80) || (n.data[0] == 0xff && n.data[1] >= 0x80)))) {
        return false;
    }
    *cursor = rest;
    *out = n;
    return true;
}

bool der_number(struct slice *cursor, int64_t *out)
{
    struct slice n;
    int64_t v = 0;
    if (!der_integer(cursor, &n) || n.len > sizeof(v) || n.data[0] >= 0x80) {
        return false;
    }
    for (size_t i = 0; i < n.len; i++) {
        v = v << 8 | n.data[i];
    }
    *out = v;
    return true;
}

bool der_oid(struct slice *cursor, struct slice *out)
{
    struct slice id;
    if (!der_read(cursor, DER_OID, &id) || id.len == 0 || id.data[id.len - 1] >= 0x80) {
        return false;
    }
    for (size_t i = 0; i < id.len; i++) { /* reject components with leading zeros */
        if (id.data[i] == 0x80 && (i == 0 || id.data[i - 1] < 0x80)) {
            return false;
        }
    }
    *out = id;
    return true;
}
