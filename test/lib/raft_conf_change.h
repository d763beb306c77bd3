/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes a raftpb.ConfChangeV2 for tests. Like etcd, Cairn decodes that message but never proposes
 * it.
 */
#ifndef TEST_RAFT_CONF_CHANGE_H
#define TEST_RAFT_CONF_CHANGE_H

#include "base/bytes.h"
#include "raft/raft.h"

static inline void conf_change_put(struct buf *out, uint8_t key, uint64_t v)
{
    buf_append_byte(out, key);
    buf_append_varint(out, v);
}

/* Appends `cc` with every scalar, including zeros, as the Raft library of etcd 3.5 does. */
static inline void raft_conf_change_v2_encode(const struct raft_conf_change_v2 *cc, struct buf *out)
{
    conf_change_put(out, 0x08, (uint64_t)cc->transition);
    for (uint32_t i = 0; i < cc->count; i++) {
        const struct raft_conf_single *s = &cc->changes[i];
        conf_change_put(out, 0x12, 2 + varint_len((uint64_t)s->type) + varint_len(s->node_id));
        conf_change_put(out, 0x08, (uint64_t)s->type);
        conf_change_put(out, 0x10, s->node_id);
    }
    if (cc->context.data != NULL) {
        conf_change_put(out, 0x1a, cc->context.len);
        buf_append_slice(out, cc->context);
    }
}

#endif
