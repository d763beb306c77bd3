/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads, sizes and writes single protobuf fields. Private to src/common/wire.
 *
 * In Go, a known field with an unexpected wire type counts as unknown. The wire_read_* functions
 * therefore leave *out unchanged if the type does not match. The wire_put_* functions write at `p`
 * and return the position after the field.
 */
#ifndef WIRE_FIELD_INTERNAL_H
#define WIRE_FIELD_INTERNAL_H

#include "wire/kv.h"

/* Reads a bytes or string field. */
static inline void wire_read_bytes(const struct wire_scan *s, struct slice *out)
{
    if (s->type == WIRE_LEN) {
        *out = s->bytes;
    }
}

/* Reads an int64 field. */
static inline void wire_read_i64(const struct wire_scan *s, int64_t *out)
{
    if (s->type == WIRE_VARINT) {
        *out = (int64_t)s->number;
    }
}

/* Reads a uint64 field. */
static inline void wire_read_u64(const struct wire_scan *s, uint64_t *out)
{
    if (s->type == WIRE_VARINT) {
        *out = s->number;
    }
}

/* Reads an enum field. Enums are open and truncated to 32 bits. */
static inline void wire_read_enum(const struct wire_scan *s, int32_t *out)
{
    if (s->type == WIRE_VARINT) {
        *out = (int32_t)(uint32_t)s->number;
    }
}

/* Reads a bool field. */
static inline void wire_read_bool(const struct wire_scan *s, bool *out)
{
    if (s->type == WIRE_VARINT) {
        *out = s->number != 0;
    }
}

/* Returns the size of a field's tag. */
static inline size_t wire_tag_size(uint32_t field)
{
    return varint_len((uint64_t)field << 3);
}

/* Returns the size of a varint field, or 0 if `v` is 0. */
static inline size_t wire_u64_size(uint32_t field, uint64_t v)
{
    return v == 0 ? 0 : wire_tag_size(field) + varint_len(v);
}

/* Returns the minimal size of an enum field. A negative value may arrive in 32 bits. */
static inline size_t wire_enum_size(uint32_t field, int32_t v)
{
    return wire_u64_size(field, (uint32_t)v);
}

/* Returns the size of a sub-message field with `len` bytes of content. */
static inline size_t wire_message_size(uint32_t field, size_t len)
{
    return wire_tag_size(field) + varint_len(len) + len;
}

/* Returns the size of a bytes field, or 0 if it is empty. */
static inline size_t wire_bytes_size(uint32_t field, size_t len)
{
    return len == 0 ? 0 : wire_message_size(field, len);
}

/* Writes a varint field, unless `v` is 0. */
static inline uint8_t *wire_put_u64(uint8_t *p, uint32_t field, uint64_t v)
{
    if (v != 0) {
        p += varint_put(p, (uint64_t)field << 3 | WIRE_VARINT);
        p += varint_put(p, v);
    }
    return p;
}

/* Writes the tag and length of a sub-message. */
static inline uint8_t *wire_put_message_head(uint8_t *p, uint32_t field, size_t len)
{
    p += varint_put(p, (uint64_t)field << 3 | WIRE_LEN);
    return p + varint_put(p, len);
}

/* Writes a sub-message, even if it is empty. */
static inline uint8_t *wire_put_message(uint8_t *p, uint32_t field, struct slice s)
{
    p = wire_put_message_head(p, field, s.len);
    if (s.len > 0) {
        memcpy(p, s.data, s.len);
    }
    return p + s.len;
}

/* Writes a bytes field, unless it is empty. */
static inline uint8_t *wire_put_bytes(uint8_t *p, uint32_t field, struct slice s)
{
    return s.len == 0 ? p : wire_put_message(p, field, s);
}

/* Like wire_put_req_size_min, for a RangeRequest inside a Txn. */
size_t wire_range_req_size_min(const struct wire_range_req *r);

#endif
