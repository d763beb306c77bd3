/* SPDX-License-Identifier: Apache-2.0 */
#include "raft/raftpb.h"

#include "base/wire_scan.h"

/* Field numbers are below 16, so each tag is one byte. */
#define TAG_VARINT(field) ((uint8_t)((field) << 3))
#define TAG_LEN(field) ((uint8_t)((field) << 3 | 2))

static void put_u64(struct buf *out, unsigned field, uint64_t v)
{
    ensure(field > 0);
    ensure(field < 16);
    buf_append_byte(out, TAG_VARINT(field));
    buf_append_varint(out, v);
}

static void put_len(struct buf *out, unsigned field, size_t len)
{
    ensure(field > 0);
    ensure(field < 16);
    buf_append_byte(out, TAG_LEN(field));
    buf_append_varint(out, len);
}

static void put_bytes(struct buf *out, unsigned field, struct slice s)
{
    put_len(out, field, s.len);
    buf_append_slice(out, s);
}

/* ---- Entry ---- */

size_t raftpb_entry_head(const struct raft_entry *e, enum raftpb_encoding encoding,
                         uint8_t out[RAFTPB_ENTRY_HEAD_MAX])
{
    ensure(e->type <= RAFT_ENTRY_CONF_CHANGE_V2);
    size_t n = 0;
    if (e->type != RAFT_ENTRY_NORMAL || encoding == RAFTPB_ZEROS) {
        out[n++] = TAG_VARINT(1);
        n += varint_put(out + n, (uint64_t)e->type);
    }
    out[n++] = TAG_VARINT(2);
    n += varint_put(out + n, e->term);
    out[n++] = TAG_VARINT(3);
    n += varint_put(out + n, e->index);
    if (e->data.len > 0) {
        out[n++] = TAG_LEN(4);
        n += varint_put(out + n, e->data.len);
    }
    ensure(n <= RAFTPB_ENTRY_HEAD_MAX);
    return n;
}

int raftpb_entry_decode(struct slice in, struct raft_entry *out)
{
    struct wire_scan s;
    uint64_t type = 0;
    struct raft_entry e = {.data = SLICE_NULL};
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: wire_expect_u64(&s, &type); break;
        case 2: wire_expect_u64(&s, &e.term); break;
        case 3: wire_expect_u64(&s, &e.index); break;
        case 4: wire_expect_bytes(&s, &e.data); break;
        default: break;
        }
    }
    if (s.err != 0 || type > RAFT_ENTRY_CONF_CHANGE_V2) {
        return ERR_MALFORMED;
    }
    e.type = (enum raft_entry_type)type;
    *out = e;
    return 0;
}

/* ---- HardState ---- */

void raftpb_hard_state_encode(struct buf *out, const struct raft_hard_state *hs)
{
    put_u64(out, 1, hs->term);
    put_u64(out, 2, hs->vote);
    put_u64(out, 3, hs->commit);
}

int raftpb_hard_state_decode(struct slice in, struct raft_hard_state *out)
{
    struct wire_scan s;
    struct raft_hard_state hs = {0, 0, 0};
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: wire_expect_u64(&s, &hs.term); break;
        case 2: wire_expect_u64(&s, &hs.vote); break;
        case 3: wire_expect_u64(&s, &hs.commit); break;
        default: break;
        }
    }
    if (s.err == 0) {
        *out = hs;
    }
    return s.err;
}

/* ---- ConfState ---- */

static void put_ids(struct buf *out, unsigned field, const struct raft_ids *ids)
{
    ensure(ids->count <= RAFT_MEMBERS_MAX);
    for (uint32_t i = 0; i < ids->count; i++) {
        put_u64(out, field, ids->ids[i]);
    }
}

void raftpb_conf_state_encode(struct buf *out, const struct raft_conf_state *cs,
                              enum raftpb_encoding encoding)
{
    ensure(cs->voters.count <= RAFT_MEMBERS_MAX);
    (void)encoding; /* every etcd version writes auto_leave */
    put_ids(out, 1, &cs->voters);
    put_ids(out, 2, &cs->learners);
    put_ids(out, 3, &cs->voters_outgoing);
    put_ids(out, 4, &cs->learners_next);
    put_u64(out, 5, cs->auto_leave ? 1 : 0);
}

static int ids_add(struct raft_ids *ids, uint64_t id)
{
    ensure(ids->count <= RAFT_MEMBERS_MAX);
    uint32_t at = 0;
    while (at < ids->count && ids->ids[at] < id) {
        at++;
    }
    if (at < ids->count && ids->ids[at] == id) {
        return 0;
    }
    if (ids->count == RAFT_MEMBERS_MAX) {
        return ERR_LIMIT;
    }
    memmove(&ids->ids[at + 1], &ids->ids[at], (ids->count - at) * sizeof(ids->ids[0]));
    ids->ids[at] = id;
    ids->count++;
    return 0;
}

/* Accepts both the packed and the unpacked form of a repeated field. */
static int ids_scan(struct wire_scan *s, struct raft_ids *ids)
{
    if (s->type == WIRE_VARINT) {
        return ids_add(ids, s->number);
    }
    if (s->type != WIRE_LEN) {
        return ERR_MALFORMED;
    }
    for (struct slice in = s->bytes; in.len > 0;) {
        uint64_t id;
        size_t n = varint_get(in.data, in.len, &id);
        if (n == 0) {
            return ERR_MALFORMED;
        }
        int err = ids_add(ids, id);
        if (err != 0) {
            return err;
        }
        in = slice_skip(in, n);
    }
    return 0;
}

int raftpb_conf_state_decode(struct slice in, struct raft_conf_state *out)
{
    struct wire_scan s;
    struct raft_conf_state cs = {.auto_leave = false};
    uint64_t auto_leave = 0;
    int err = 0;
    for (wire_scan_init(&s, in); err == 0 && wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: err = ids_scan(&s, &cs.voters); break;
        case 2: err = ids_scan(&s, &cs.learners); break;
        case 3: err = ids_scan(&s, &cs.voters_outgoing); break;
        case 4: err = ids_scan(&s, &cs.learners_next); break;
        case 5: wire_expect_u64(&s, &auto_leave); break;
        default: break;
        }
    }
    if (err != 0) {
        return err;
    }
    err = s.err;
    if (err != 0) {
        return err;
    }
    cs.auto_leave = auto_leave != 0;
    *out = cs;
    return err;
}

/* ---- Snapshot ---- */

/* Encodes into a temporary buffer first, because the length precedes the nested message. */
static void put_conf_state(struct buf *out, unsigned field, const struct raft_conf_state *cs,
                           enum raftpb_encoding encoding)
{
    struct buf sub = BUF_INIT;
    raftpb_conf_state_encode(&sub, cs, encoding);
    put_bytes(out, field, buf_slice(&sub));
    buf_deinit(&sub);
}

void raftpb_snapshot_meta_encode(struct buf *out, const struct raft_snapshot_meta *m,
                                 enum raftpb_encoding encoding)
{
    put_conf_state(out, 1, &m->conf, encoding);
    put_u64(out, 2, m->index);
    put_u64(out, 3, m->term);
}

int raftpb_snapshot_meta_decode(struct slice in, struct raft_snapshot_meta *out)
{
    struct wire_scan s;
    struct slice conf = SLICE_NULL;
    struct raft_snapshot_meta m = {.index = 0};
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: wire_expect_bytes(&s, &conf); break;
        case 2: wire_expect_u64(&s, &m.index); break;
        case 3: wire_expect_u64(&s, &m.term); break;
        default: break;
        }
    }
    int err = s.err;
    if (err == 0) {
        err = raftpb_conf_state_decode(conf, &m.conf);
    }
    if (err == 0) {
        *out = m;
    }
    return err;
}

void raftpb_snapshot_encode(struct buf *out, struct slice data, const struct raft_snapshot_meta *m,
                            enum raftpb_encoding encoding)
{
    if (data.len > 0) {
        put_bytes(out, 1, data);
    }
    struct buf sub = BUF_INIT;
    raftpb_snapshot_meta_encode(&sub, m, encoding);
    put_bytes(out, 2, buf_slice(&sub));
    buf_deinit(&sub);
}

int raftpb_snapshot_decode(struct slice in, struct raftpb_snapshot *out)
{
    struct wire_scan s;
    struct slice meta = SLICE_NULL;
    struct slice data = SLICE_NULL;
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: wire_expect_bytes(&s, &data); break;
        case 2: wire_expect_bytes(&s, &meta); break;
        default: break;
        }
    }
    if (s.err != 0) {
        return s.err;
    }
    int err = raftpb_snapshot_meta_decode(meta, &out->meta);
    if (err == 0) {
        out->data = data;
    }
    return err;
}

/* ---- ConfChange ---- */

void raftpb_conf_change_encode(struct buf *out, const struct raft_conf_change *cc,
                               enum raftpb_encoding encoding)
{
    ensure(cc->type <= RAFT_CONF_ADD_LEARNER);
    if (cc->id != 0 || encoding == RAFTPB_ZEROS) {
        put_u64(out, 1, cc->id);
    }
    put_u64(out, 2, (uint64_t)cc->type);
    put_u64(out, 3, cc->node_id);
    if (cc->context.len > 0) {
        put_bytes(out, 4, cc->context);
    }
}

/* ---- walpb.Snapshot, Metadata ---- */

void raftpb_wal_snapshot_encode(struct buf *out, const struct raft_snapshot_meta *m,
                                enum raftpb_encoding encoding)
{
    put_u64(out, 1, m->index);
    put_u64(out, 2, m->term);
    if (m->index > 0) {
        put_conf_state(out, 3, &m->conf, encoding);
    }
}

int raftpb_wal_snapshot_decode(struct slice in, struct raft_snapshot_meta *out)
{
    struct wire_scan s;
    struct slice conf = SLICE_NULL;
    struct raft_snapshot_meta m = {.index = 0};
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: wire_expect_u64(&s, &m.index); break;
        case 2: wire_expect_u64(&s, &m.term); break;
        case 3: wire_expect_bytes(&s, &conf); break;
        default: break;
        }
    }
    int err = s.err;
    if (err == 0) {
        err = raftpb_conf_state_decode(conf, &m.conf);
    }
    if (err == 0) {
        *out = m;
    }
    return err;
}

void raftpb_metadata_encode(struct buf *out, const struct wal_metadata *m)
{
    put_u64(out, 1, m->node_id);
    put_u64(out, 2, m->cluster_id);
}

int raftpb_metadata_decode(struct slice in, struct wal_metadata *out)
{
    struct wire_scan s;
    struct wal_metadata m = {0, 0};
    for (wire_scan_init(&s, in); wire_scan_next_strict(&s);) {
        switch (s.field) {
        case 1: wire_expect_u64(&s, &m.node_id); break;
        case 2: wire_expect_u64(&s, &m.cluster_id); break;
        default: break;
        }
    }
    if (s.err == 0) {
        *out = m;
    }
    return s.err;
}
