/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes and decodes small proto3 messages that have only varint fields. Private to schema.
 */
#ifndef SCHEMA_VARFIELD_H
#define SCHEMA_VARFIELD_H

#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"

/* Appends a varint field with a number below 16. A value of 0 is omitted. */
static inline void varfield_put(struct buf *out, unsigned field, uint64_t v)
{
    if (v != 0) {
        buf_append_byte(out, (uint8_t)(field << 3));
        buf_append_varint(out, v);
    }
}

/* Skips the value of a field with wire type `type`. Returns false if it is invalid or truncated. */
static inline bool varfield_skip(struct slice *in, unsigned type)
{
    uint64_t v = 0;
    size_t n = 0;
    if (type == 1 || type == 5) {
        v = type == 1 ? 8 : 4;
    } else {
        n = in->len == 0 ? 0 : varint_get(in->data, in->len, &v);
        if (n == 0 || (type != 0 && type != 2)) {
            return false;
        }
        v = type == 0 ? 0 : v;
    }
    *in = slice_skip(*in, n);
    if (v > in->len) {
        return false;
    }
    *in = slice_skip(*in, (size_t)v);
    return true;
}

/* Decodes fields 1 to `count` into out[0] to out[count - 1] and skips the others. Returns 0 or
 * ERR_MALFORMED. */
static inline int varfield_scan(struct slice in, uint64_t *out, unsigned count)
{
    while (in.len > 0) {
        uint64_t tag = 0;
        size_t n = varint_get(in.data, in.len, &tag);
        uint64_t field = tag >> 3;
        if (n == 0 || field == 0) {
            return ERR_MALFORMED;
        }
        in = slice_skip(in, n);
        if (field > count) {
            if (!varfield_skip(&in, (unsigned)(tag & 7))) {
                return ERR_MALFORMED;
            }
            continue;
        }
        n = (tag & 7) == 0 && in.len > 0 ? varint_get(in.data, in.len, &out[field - 1]) : 0;
        if (n == 0) {
            return ERR_MALFORMED;
        }
        in = slice_skip(in, n);
    }
    return 0;
}

#endif
