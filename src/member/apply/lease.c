/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies lease grants, revocations and checkpoints (peer-protocol 4.8).
 */
#include "apply/internal.h"

/* Decodes the varint fields 1 and 2 of a message. */
static int decode_two_varints(struct slice body, int64_t *field1, int64_t *field2)
{
    struct wire_scan s;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field == 1) {
            *field1 = (int64_t)s.number;
        } else if (s.type == WIRE_VARINT && s.field == 2) {
            *field2 = (int64_t)s.number;
        }
    }
    return s.err;
}

static int grant(struct apply *a, uint64_t now_ms, struct buf *body)
{
    int64_t ttl = 0, id = 0, granted = 0;
    ensure(a->req.which == WIRE_INTERNAL_LEASE_GRANT);
    int err = decode_two_varints(a->req.body, &ttl, &id);
    if (err == 0) {
        err = lessor_grant(a->o.lessor, id, ttl, now_ms, &granted);
        ensure(err != 0 || granted >= ttl);
    }
    if (err == 0 && body != NULL) {
        wire_append_u64(body, 2, (uint64_t)id);
        wire_append_u64(body, 3, (uint64_t)granted);
    }
    return err;
}

static int revoke(struct apply *a)
{
    int64_t id = 0, unused = 0;
    ensure(a->req.which == WIRE_INTERNAL_LEASE_REVOKE);
    int err = decode_two_varints(a->req.body, &id, &unused);
    if (err != 0) {
        return err;
    }
    return mvcc_apply_lease_revoke(a->o.store, id);
}

/* Checkpoints are persisted from cluster version 3.6 on, and before that only with
 * LeaseCheckpointPersist. */
static int checkpoint(struct apply *a, uint64_t now_ms)
{
    bool is_persisted = a->o.has_persisted_checkpoints || a->cluster_version.minor >= COMPAT_3_6;
    struct wire_scan s;
    ensure(a->req.which == WIRE_INTERNAL_LEASE_CHECKPOINT);
    for (wire_scan_init(&s, a->req.body); wire_scan_next(&s);) {
        if (s.field != 1 || s.type != WIRE_LEN) {
            continue;
        }
        int64_t id = 0, remaining = 0;
        int err = decode_two_varints(s.bytes, &id, &remaining);
        if (err != 0) {
            return err;
        }
        lessor_checkpoint(a->o.lessor, id, remaining, is_persisted, now_ms);
    }
    return s.err;
}

int apply_lease_copy(struct apply *a, struct slice leases)
{
    struct wire_scan s;
    for (wire_scan_init(&s, leases); wire_scan_next(&s);) {
        int64_t id = 0, ttl_s = 0;
        int err = s.type == WIRE_LEN ? decode_two_varints(s.bytes, &id, &ttl_s) : ERR_MALFORMED;
        if (err != 0) {
            return err;
        }
        lessor_copy(a->o.lessor, id, ttl_s);
    }
    return s.err;
}

int apply_lease_request(struct apply *a, uint64_t now_ms, struct buf *body)
{
    ensure(!a->is_v2);
    switch (a->req.which) {
    case WIRE_INTERNAL_LEASE_GRANT: return grant(a, now_ms, body);
    case WIRE_INTERNAL_LEASE_REVOKE: return revoke(a);
    default: return checkpoint(a, now_ms);
    }
}
