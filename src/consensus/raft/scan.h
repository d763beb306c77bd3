/* SPDX-License-Identifier: Apache-2.0
 *
 * Strict, inline protobuf field scanner for Raft messages and WAL records. Also used by
 * member/peer and store/schema.
 *
 * It is separate from wire/scan for two reasons. First, it rejects a known field with the wrong
 * wire type, as etcd's raftpb and walpb decoders do, which detects corrupt or foreign records. The
 * client API treats such a field as unknown. Second, it is on the hot path of WAL replay and MsgApp
 * decoding: wire/scan cost 260 more instructions (25 % more time) per record.
 *
 * Groups are not supported, because etcd never writes them here. The first error ends the scan and
 * sets `err` to ERR_MALFORMED.
 */
#ifndef RAFT_SCAN_H
#define RAFT_SCAN_H

#include "base/bytes.h"
#include "base/err.h"
#include "base/slice.h"

enum scan_type { SCAN_VARINT = 0, SCAN_I64 = 1, SCAN_LEN = 2, SCAN_I32 = 5 };

struct scan {
    const uint8_t *p;
    const uint8_t *end;
    uint32_t field;
    unsigned type;
    uint64_t number;    /* value of a SCAN_VARINT field */
    struct slice bytes; /* value of a SCAN_LEN field; points into the input */
    int err;
};

/* Starts scanning the message `in`. */
static inline void scan_init(struct scan *s, struct slice in)
{
    *s = (struct scan){.p = in.data, .end = in.len == 0 ? in.data : in.data + in.len};
}

/* Records ERR_MALFORMED and returns false. */
static inline bool scan_fail(struct scan *s)
{
    s->err = ERR_MALFORMED;
    return false;
}

/* Consumes one varint. Returns false if it is truncated or invalid. */
static inline bool scan_varint(struct scan *s, uint64_t *out)
{
    size_t n = s->p == s->end ? 0 : varint_get(s->p, (size_t)(s->end - s->p), out);
    s->p += n;
    return n != 0;
}

/* Skips `len` bytes. Fails the scan if fewer remain. */
static inline bool scan_fixed(struct scan *s, size_t len)
{
    if ((size_t)(s->end - s->p) < len) {
        return scan_fail(s);
    }
    s->p += len;
    return true;
}

/* Advances to the next field. Returns false at the end of the message or on an error (see
 * `s->err`). */
static inline bool scan_next(struct scan *s)
{
    uint64_t tag = 0;
    uint64_t len = 0;
    if (s->p == s->end) {
        return false;
    }
    if (!scan_varint(s, &tag) || (tag >> 3) == 0 || (tag >> 3) > 0x1fffffff) {
        return scan_fail(s);
    }
    s->field = (uint32_t)(tag >> 3);
    s->type = (unsigned)(tag & 7);
    switch (s->type) {
    case SCAN_VARINT: return scan_varint(s, &s->number) || scan_fail(s);
    case SCAN_I64: return scan_fixed(s, 8);
    case SCAN_I32: return scan_fixed(s, 4);
    case SCAN_LEN:
        if (!scan_varint(s, &len) || len > (uint64_t)(s->end - s->p)) {
            return scan_fail(s);
        }
        s->bytes = slice_make(s->p, (size_t)len);
        s->p += len;
        return true;
    default: return scan_fail(s);
    }
}

/* Stores the current field in `*out`. Fails the scan if it is not a varint. */
static inline void scan_u64(struct scan *s, uint64_t *out)
{
    if (s->type != SCAN_VARINT) {
        s->err = ERR_MALFORMED;
        s->p = s->end;
        return;
    }
    *out = s->number;
}

/* Stores the current field in `*out`. Fails the scan if it is not length-delimited. */
static inline void scan_bytes(struct scan *s, struct slice *out)
{
    if (s->type != SCAN_LEN) {
        s->err = ERR_MALFORMED;
        s->p = s->end;
        return;
    }
    *out = s->bytes;
}

#endif
