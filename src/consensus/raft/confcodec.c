/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes the payload of conf change entries (raftpb.ConfChange and ConfChangeV2).
 *
 * These are the only payloads that raft reads: a leader must know whether a proposed change is
 * empty, which means leaving a joint configuration. Unknown fields are skipped.
 */
#include "base/wire_scan.h"
#include "raft/raft.h"

static bool is_field(const struct wire_scan *s, uint32_t field, enum wire_type type)
{
    return s->field == field && s->type == type;
}

static bool to_type(uint64_t v, enum raft_conf_change_type *out)
{
    *out = (enum raft_conf_change_type)v;
    return v <= RAFT_CONF_ADD_LEARNER;
}

int raft_conf_change_v1_decode(struct slice data, struct raft_conf_change *out_cc)
{
    struct raft_conf_change cc = {0};
    struct wire_scan s;
    for (wire_scan_init(&s, data); wire_scan_next_strict(&s);) {
        if (is_field(&s, 1, WIRE_VARINT)) {
            cc.id = s.number;
        } else if (is_field(&s, 2, WIRE_VARINT)) {
            if (!to_type(s.number, &cc.type)) {
                return ERR_MALFORMED;
            }
        } else if (is_field(&s, 3, WIRE_VARINT)) {
            cc.node_id = s.number;
        } else if (is_field(&s, 4, WIRE_LEN)) {
            cc.context = s.bytes;
        }
    }
    if (s.err == 0) {
        *out_cc = cc;
    }
    return s.err;
}

static int decode_single(struct slice data, struct raft_conf_single *out)
{
    struct wire_scan s;
    *out = (struct raft_conf_single){RAFT_CONF_ADD_NODE, 0};
    for (wire_scan_init(&s, data); wire_scan_next_strict(&s);) {
        if (is_field(&s, 1, WIRE_VARINT) && !to_type(s.number, &out->type)) {
            return ERR_MALFORMED;
        }
        if (is_field(&s, 2, WIRE_VARINT)) {
            out->node_id = s.number;
        }
    }
    return s.err;
}

static int decode_v2_field(const struct wire_scan *s, struct raft_conf_change_v2 *cc)
{
    ensure(cc->count <= RAFT_MEMBERS_MAX);
    if (is_field(s, 1, WIRE_VARINT)) {
        cc->transition = (enum raft_conf_transition)s->number;
        return s->number <= RAFT_TRANSITION_JOINT_EXPLICIT ? 0 : ERR_MALFORMED;
    }
    if (is_field(s, 2, WIRE_LEN)) {
        if (cc->count == RAFT_MEMBERS_MAX) {
            return ERR_LIMIT;
        }
        return decode_single(s->bytes, &cc->changes[cc->count++]);
    }
    if (is_field(s, 3, WIRE_LEN)) {
        cc->context = s->bytes;
    }
    return 0;
}

static int decode_v2(struct slice data, struct raft_conf_change_v2 *cc)
{
    struct wire_scan s;
    for (wire_scan_init(&s, data); wire_scan_next_strict(&s);) {
        int rv = decode_v2_field(&s, cc);
        if (rv != 0) {
            return rv;
        }
    }
    return s.err;
}

int raft_conf_change_decode(enum raft_entry_type type, struct slice data,
                            struct raft_conf_change_v2 *out_cc)
{
    struct raft_conf_change_v2 cc = {0};
    struct raft_conf_change v1;
    int rv;
    if (type == RAFT_ENTRY_CONF_CHANGE_V2) {
        rv = decode_v2(data, &cc);
    } else if (type == RAFT_ENTRY_CONF_CHANGE) {
        rv = raft_conf_change_v1_decode(data, &v1);
        if (rv == 0) {
            cc.count = 1;
            cc.changes[0] = (struct raft_conf_single){v1.type, v1.node_id};
            cc.context = v1.context;
        }
    } else {
        rv = ERR_INVALID;
    }
    if (rv == 0) {
        *out_cc = cc;
    }
    return rv;
}
