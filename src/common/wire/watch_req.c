/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/watch_req.h"

#include "base/bytes.h"
#include "base/err.h"

enum { FILTER_NOPUT = 0, FILTER_NODELETE = 1 };

static void add_filter(struct wire_watch_req *r, uint64_t filter)
{
    /* enums are truncated to 32 bits; unknown filters are ignored */
    int32_t f = (int32_t)(uint32_t)filter;
    r->no_put = r->no_put || f == FILTER_NOPUT;
    r->no_delete = r->no_delete || f == FILTER_NODELETE;
}

static int add_packed_filters(struct wire_watch_req *r, struct slice packed)
{
    for (size_t at = 0; at < packed.len;) {
        uint64_t n;
        size_t used = varint_get(packed.data + at, packed.len - at, &n);
        if (used == 0) {
            return ERR_MALFORMED;
        }
        add_filter(r, n);
        at += used;
    }
    return 0;
}

static void read_varint_field(struct wire_watch_req *r, uint32_t field, uint64_t n)
{
    switch (field) {
    case 3: r->start_rev = (int64_t)n; break;
    case 4: r->progress_notify = n != 0; break;
    case 5: add_filter(r, n); break;
    case 6: r->prev_kv = n != 0; break;
    case 7: r->watch_id = (int64_t)n; break;
    case 8: r->fragment = n != 0; break;
    default: break;
    }
}

static int decode_create(struct wire_watch_req *r, struct slice in)
{
    struct wire_scan s;
    int err = 0;
    for (wire_scan_init(&s, in); err == 0 && wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT) {
            read_varint_field(r, s.field, s.number);
        } else if (s.type == WIRE_LEN && s.field == 1) {
            r->key = s.bytes;
        } else if (s.type == WIRE_LEN && s.field == 2) {
            r->range_end = s.bytes;
        } else if (s.type == WIRE_LEN && s.field == 5) {
            err = add_packed_filters(r, s.bytes);
        }
    }
    if (err != 0) {
        return err;
    }
    return s.err;
}

static int decode_cancel(struct wire_watch_req *r, struct slice in)
{
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.field == 1 && s.type == WIRE_VARINT) {
            r->watch_id = (int64_t)s.number;
        }
    }
    return s.err;
}

/* The last member of the oneof wins. A member that occurs twice is merged. */
static int decode_oneof_member(struct wire_watch_req *r, enum wire_watch_kind kind, struct slice in)
{
    if (r->kind != kind) {
        *r = (struct wire_watch_req){.kind = kind};
    }
    if (kind == WIRE_WATCH_CREATE) {
        return decode_create(r, in);
    }
    return decode_cancel(r, in);
}

int wire_watch_req_decode(struct slice msg, struct wire_watch_req *out)
{
    struct wire_watch_req r = {.kind = WIRE_WATCH_NONE};
    struct wire_scan s;
    int err = 0;
    for (wire_scan_init(&s, msg); err == 0 && wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field >= WIRE_WATCH_CREATE && s.field <= WIRE_WATCH_PROGRESS) {
            err = decode_oneof_member(&r, (enum wire_watch_kind)s.field, s.bytes);
        }
    }
    if (err != 0) {
        return err;
    }
    err = s.err;
    if (err == 0) {
        *out = r;
    }
    return err;
}
