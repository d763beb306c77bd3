/* SPDX-License-Identifier: Apache-2.0
 *
 * Scanner for the fields of a message in the protobuf wire format.
 *
 *     struct wire_scan s;
 *     for (wire_scan_init(&s, in); wire_scan_next(&s);) { ... s.field, s.type ... }
 *     return s.err;
 *
 * Each step validates one whole field: its tag, its wire type, and that its value lies within the
 * input. The first error ends the scan. After the loop, s.err is 0 if the message was well formed.
 *
 * Messages of the client API use wire_scan_next. Raft messages, WAL records and snapshot files use
 * wire_scan_next_strict, which is inline because it is on the hot path of WAL replay and MsgApp
 * decoding.
 *
 * Thread: any; nothing is allocated. Source: protobuf.dev/programming-guides/encoding.
 */
#ifndef BASE_WIRE_SCAN_H
#define BASE_WIRE_SCAN_H

#include "base/bytes.h"
#include "base/err.h"
#include "base/slice.h"

/* etcd copies unknown fields into Raft entries, so groups may be as deep as in protobuf-go. */
enum { WIRE_FIELD_MAX = (1 << 29) - 1, WIRE_GROUP_DEPTH_MAX = 10001 };

enum wire_type { WIRE_VARINT = 0, WIRE_I64 = 1, WIRE_LEN = 2, WIRE_I32 = 5 };

struct wire_scan {
    const uint8_t *p;
    const uint8_t *end;
    uint32_t field;
    enum wire_type type;
    uint64_t number;    /* value of a VARINT, I64 or I32 field */
    struct slice bytes; /* value of a LEN field; points into the input */
    int err;
};

/* ---- private: the parts of a step, each of which returns false after setting s->err ---- */

/* Ends the scan with `err`. */
static inline bool wire_scan_fail(struct wire_scan *s, int err)
{
    s->err = err;
    s->p = s->end;
    return false;
}

/* Consumes a varint. */
static inline bool wire_scan_varint(struct wire_scan *s, uint64_t *out)
{
    if (s->p != s->end && *s->p < 0x80) { /* most tags and lengths are one byte */
        *out = *s->p++;
        return true;
    }
    size_t rest = (size_t)(s->end - s->p);
    size_t n = varint_get(s->p, rest, out);
    s->p += n;
    return n != 0 || wire_scan_fail(s, rest < VARINT_BYTES_MAX ? ERR_TRUNCATED : ERR_MALFORMED);
}

/* Consumes a tag and sets s->field and s->type. The type is not validated yet. */
static inline bool wire_scan_tag(struct wire_scan *s)
{
    uint64_t tag = 0;
    if (!wire_scan_varint(s, &tag)) {
        return false;
    }
    if (tag >> 3 == 0 || tag >> 3 > WIRE_FIELD_MAX) {
        return wire_scan_fail(s, ERR_MALFORMED);
    }
    s->field = (uint32_t)(tag >> 3);
    s->type = (enum wire_type)(tag & 7);
    return true;
}

/* Consumes `len` bytes and sets s->bytes. */
static inline bool wire_scan_take(struct wire_scan *s, uint64_t len)
{
    if (len > (size_t)(s->end - s->p)) {
        return wire_scan_fail(s, ERR_TRUNCATED);
    }
    s->bytes = slice_make(s->p, (size_t)len);
    s->p += len;
    return true;
}

/* Consumes a little-endian number of 4 or 8 bytes and sets s->number. */
static inline bool wire_scan_fixed(struct wire_scan *s, size_t len)
{
    if (len > (size_t)(s->end - s->p)) {
        return wire_scan_fail(s, ERR_TRUNCATED);
    }
    s->number = len == 4 ? load_le32(s->p) : load_le64(s->p);
    s->p += len;
    return true;
}

/* Consumes the value after a tag. A group is malformed here. */
static inline bool wire_scan_value(struct wire_scan *s)
{
    uint64_t len = 0;
    switch (s->type) {
    case WIRE_VARINT: return wire_scan_varint(s, &s->number);
    case WIRE_LEN: return wire_scan_varint(s, &len) && wire_scan_take(s, len);
    case WIRE_I64: return wire_scan_fixed(s, 8);
    case WIRE_I32: return wire_scan_fixed(s, 4);
    default: return wire_scan_fail(s, ERR_MALFORMED);
    }
}

/* ---- public ---- */

/* Starts scanning the message `in`, which is borrowed. */
static inline void wire_scan_init(struct wire_scan *s, struct slice in)
{
    *s = (struct wire_scan){.p = in.data, .end = in.len == 0 ? in.data : in.data + in.len};
}

/* Advances to the next field, skipping groups as protobuf-go does. Returns false at the end or on
 * an error: ERR_TRUNCATED if the input ends inside a field, ERR_LIMIT for groups nested deeper than
 * WIRE_GROUP_DEPTH_MAX, and otherwise ERR_MALFORMED. */
bool wire_scan_next(struct wire_scan *s);

/* Like wire_scan_next, for a message that etcd or Cairn wrote and whose length is known from its
 * framing. Neither writes groups, so a group is an error. Every error is ERR_MALFORMED, because a
 * field that overruns a complete message means corruption, not missing input. */
static inline bool wire_scan_next_strict(struct wire_scan *s)
{
    if (s->p == s->end) {
        return false;
    }
    return (wire_scan_tag(s) && wire_scan_value(s)) || wire_scan_fail(s, ERR_MALFORMED);
}

/* Stores the current field in `*out` if it is a varint. Otherwise ends the scan with ERR_MALFORMED,
 * as etcd's raftpb and walpb decoders do for a known field of the wrong type. */
static inline void wire_expect_u64(struct wire_scan *s, uint64_t *out)
{
    if (s->type == WIRE_VARINT) {
        *out = s->number;
    } else {
        (void)wire_scan_fail(s, ERR_MALFORMED);
    }
}

/* Like wire_expect_u64, for a length-delimited field. */
static inline void wire_expect_bytes(struct wire_scan *s, struct slice *out)
{
    if (s->type == WIRE_LEN) {
        *out = s->bytes;
    } else {
        (void)wire_scan_fail(s, ERR_MALFORMED);
    }
}

#endif
