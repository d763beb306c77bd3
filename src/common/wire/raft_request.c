/* SPDX-License-Identifier: Apache-2.0
 *
 * Codec for InternalRaftRequest, the payload of a normal Raft log entry, and for the v2 Request
 * that etcd 3.5 also writes there.
 *
 * The request is embedded as opaque bytes, which its own decoder validates. etcd always sets
 * exactly one request field, so a second one is malformed here. Go would apply the first in its
 * dispatch order.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "wire/field_internal.h"
#include "wire/watch.h"

enum { INTERNAL_LEGACY_ID = 1, HEADER_ID = 1, HEADER_USERNAME = 2, HEADER_AUTH_REVISION = 3 };
enum { STANDBY_REVISION = 1, STANDBY_COMPACT_REVISION = 2, STANDBY_LEASES = 3, STANDBY_USERS = 4 };

static bool is_request_field(uint32_t field)
{
    return (field >= WIRE_INTERNAL_V2 && field <= WIRE_INTERNAL_LEASE_CHECKPOINT) ||
           field == WIRE_INTERNAL_AUTH_ENABLE ||
           (field >= WIRE_INTERNAL_AUTH_DISABLE && field <= WIRE_INTERNAL_AUTH_STATUS) ||
           (field >= WIRE_INTERNAL_AUTH_USER_ADD && field <= WIRE_INTERNAL_AUTH_ROLE_LIST) ||
           (field >= WIRE_INTERNAL_AUTH_ROLE_ADD &&
            field <= WIRE_INTERNAL_AUTH_ROLE_REVOKE_PERMISSION) ||
           (field >= WIRE_INTERNAL_CLUSTER_VERSION_SET &&
            field <= WIRE_INTERNAL_DOWNGRADE_INFO_SET) ||
           field == WIRE_INTERNAL_DOWNGRADE_VERSION_TEST || field == WIRE_INTERNAL_STANDBY;
}

static int merge_request_header(struct slice in, struct wire_internal *r)
{
    struct wire_scan s;
    wire_scan_init(&s, in);
    while (wire_scan_next(&s)) {
        switch (s.field) {
        case HEADER_ID: wire_read_u64(&s, &r->id); break;
        case HEADER_USERNAME: wire_read_bytes(&s, &r->username); break;
        case HEADER_AUTH_REVISION: wire_read_u64(&s, &r->auth_revision); break;
        default: break;
        }
    }
    return s.err;
}

static int decode_field(const struct wire_scan *s, struct wire_internal *r)
{
    if (s->type != WIRE_LEN) {
        return 0;
    }
    if (s->field == WIRE_INTERNAL_HEADER) {
        return merge_request_header(s->bytes, r);
    }
    if (is_request_field(s->field)) {
        if (r->which != 0) {
            return ERR_MALFORMED;
        }
        r->which = s->field;
        r->body = s->bytes;
    }
    return 0;
}

int wire_internal_decode(struct slice in, struct wire_internal *out)
{
    struct wire_internal r = {0};
    struct wire_scan s;
    uint64_t legacy_id = 0;
    int err = 0;
    wire_scan_init(&s, in);
    while (err == 0 && wire_scan_next(&s)) {
        if (s.field == INTERNAL_LEGACY_ID) {
            r.has_legacy_id = r.has_legacy_id || s.type == WIRE_VARINT;
            wire_read_u64(&s, &legacy_id);
        } else {
            err = decode_field(&s, &r);
        }
    }
    if (err != 0) {
        return err;
    }
    err = s.err;
    if (err != 0) {
        return err;
    }
    r.id = legacy_id != 0 ? legacy_id : r.id; /* the legacy ID takes precedence, as in etcd */
    *out = r;
    return err;
}

static size_t request_header_size(const struct wire_internal *r)
{
    return wire_u64_size(HEADER_ID, r->id) + wire_bytes_size(HEADER_USERNAME, r->username.len) +
           wire_u64_size(HEADER_AUTH_REVISION, r->auth_revision);
}

size_t wire_internal_size(const struct wire_internal *r)
{
    size_t body = r->which == 0 ? 0 : wire_message_size(r->which, r->body.len);
    return body + wire_message_size(WIRE_INTERNAL_HEADER, request_header_size(r));
}

void wire_internal_encode(const struct wire_internal *r, uint8_t *out)
{
    ensure(r->which == 0 || is_request_field(r->which));
    if (r->which != 0 && r->which < WIRE_INTERNAL_HEADER) {
        out = wire_put_message(out, r->which, r->body);
    }
    out = wire_put_message_head(out, WIRE_INTERNAL_HEADER, request_header_size(r));
    out = wire_put_u64(out, HEADER_ID, r->id);
    out = wire_put_bytes(out, HEADER_USERNAME, r->username);
    out = wire_put_u64(out, HEADER_AUTH_REVISION, r->auth_revision);
    if (r->which > WIRE_INTERNAL_HEADER) {
        (void)wire_put_message(out, r->which, r->body);
    }
}

int wire_standby_decode(struct slice in, struct wire_standby *out)
{
    struct wire_standby r = {.events = in};
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next(&s) && s.field != WIRE_WATCH_EVENTS;) {
        switch (s.field) {
        case STANDBY_REVISION: wire_read_i64(&s, &r.revision); break;
        case STANDBY_COMPACT_REVISION: wire_read_i64(&s, &r.compact_revision); break;
        case STANDBY_LEASES: wire_read_bytes(&s, &r.leases); break;
        case STANDBY_USERS: wire_read_bytes(&s, &r.users); break;
        default: return ERR_MALFORMED;
        }
        r.events = slice_make(s.p, (size_t)(s.end - s.p));
    }
    if (s.err == 0) {
        *out = r;
    }
    return s.err;
}

void wire_standby_encode(struct buf *out, const struct wire_standby *r)
{
    wire_append_u64(out, STANDBY_REVISION, (uint64_t)r->revision);
    wire_append_u64(out, STANDBY_COMPACT_REVISION, (uint64_t)r->compact_revision);
    wire_append_bytes(out, STANDBY_LEASES, r->leases);
    wire_append_bytes(out, STANDBY_USERS, r->users);
    buf_append_slice(out, r->events);
}

static bool is_v2_method(struct slice s)
{
    static const char *const methods[] = {"PUT", "POST", "DELETE", "QGET", "SYNC"};
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        if (slice_equal_cstr(s, methods[i])) {
            return true;
        }
    }
    return false;
}

bool wire_v2_request_decode(struct slice in, struct wire_v2_request *out)
{
    struct wire_v2_request r = {0};
    struct wire_scan s;
    bool has_id = false;
    wire_scan_init(&s, in);
    while (wire_scan_next(&s)) {
        switch (s.field) {
        case 1:
            has_id = has_id || s.type == WIRE_VARINT;
            wire_read_u64(&s, &r.id);
            break;
        case 2: wire_read_bytes(&s, &r.method); break;
        case 3: wire_read_bytes(&s, &r.path); break;
        case 4: wire_read_bytes(&s, &r.val); break;
        default: break;
        }
    }
    if (s.err != 0 || !has_id || !is_v2_method(r.method)) {
        return false;
    }
    *out = r;
    return true;
}
