/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/record_body.h"

#include "base/err.h"
#include "wire/kv.h"

void record_range_encode(struct buf *out, struct slice from, struct slice to)
{
    wire_append_bytes(out, 1, from);
    wire_append_bytes(out, 2, to);
}

/* Decodes the length-delimited fields 1 and 2. */
static int two_fields(struct slice in, struct slice *first, struct slice *second)
{
    struct wire_scan s;
    *first = *second = SLICE_NULL;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field == 1) {
            *first = s.bytes;
        } else if (s.type == WIRE_LEN && s.field == 2) {
            *second = s.bytes;
        }
    }
    return s.err;
}

int record_range_decode(struct slice body, struct slice *from, struct slice *to)
{
    int err = two_fields(body, from, to);
    if (err == 0 && from->len == 0) {
        return ERR_MALFORMED;
    }
    return err;
}

void record_body_add(struct buf *out, struct slice key, struct slice value)
{
    size_t start = out->len;
    ensure(key.len > 0);
    wire_append_bytes(out, 1, key);
    wire_append_bytes(out, 2, value);
    wire_close_message(out, start, 1);
}

/* Returns the next field, which must be message field 1, and advances *rest. */
static int next_message(struct slice *rest, struct slice *out)
{
    struct wire_scan s;
    if (rest->len == 0) {
        return ERR_END;
    }
    wire_scan_init(&s, *rest);
    if (!wire_scan_next(&s) || s.field != 1 || s.type != WIRE_LEN) {
        return ERR_MALFORMED;
    }
    *out = s.bytes;
    *rest = slice_make(s.p, (size_t)(s.end - s.p));
    return 0;
}

int record_body_next(struct slice *rest, struct slice *key, struct slice *value)
{
    struct slice record;
    int err = next_message(rest, &record);
    if (err != 0) {
        return err;
    }
    err = two_fields(record, key, value);
    if (err != 0) {
        return err;
    }
    if (key->len == 0) {
        err = ERR_MALFORMED;
    }
    return err;
}

enum { DIGEST_FIELDS = 7 };

static int varints_decode(struct slice body, uint64_t out[DIGEST_FIELDS])
{
    struct wire_scan s;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field < DIGEST_FIELDS) {
            out[s.field] = s.number;
        }
    }
    return s.err;
}

enum { DIGEST_GMAC = 1 };

void digest_request_encode(struct buf *out, const struct digest_request *r)
{
    wire_append_u64(out, 1, (uint64_t)r->from_main);
    wire_append_u64(out, 2, (uint64_t)r->from_sub);
    wire_append_u64(out, 3, (uint64_t)r->last_rev);
    wire_append_u64(out, 4, DIGEST_GMAC);
}

int digest_request_decode(struct slice body, struct digest_request *out)
{
    uint64_t n[DIGEST_FIELDS] = {0};
    if (varints_decode(body, n) != 0 || n[1] == 0 || (n[1] | n[2] | n[3]) > INT64_MAX ||
        n[4] != DIGEST_GMAC) {
        return ERR_MALFORMED;
    }
    *out = (struct digest_request){(int64_t)n[1], (int64_t)n[2], (int64_t)n[3]};
    return 0;
}

void digest_response_encode(struct buf *out, const struct digest_response *r)
{
    wire_append_u64(out, 1, r->member_id);
    wire_append_u64(out, 2, r->index);
    wire_append_u64(out, 3, (uint64_t)r->rev);
    wire_append_u64(out, 4, (uint64_t)r->compaction);
    wire_append_u64(out, 5, r->hash);
    wire_append_u64(out, 6, DIGEST_GMAC);
}

int digest_response_decode(struct slice body, struct digest_response *out)
{
    uint64_t n[DIGEST_FIELDS] = {0};
    if (varints_decode(body, n) != 0 || n[1] == 0 || n[3] > INT64_MAX || n[6] != DIGEST_GMAC) {
        return ERR_MALFORMED;
    }
    *out = (struct digest_response){n[1], n[2], (int64_t)n[3], (int64_t)n[4], n[5]};
    return 0;
}
