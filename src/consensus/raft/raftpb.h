/* SPDX-License-Identifier: Apache-2.0
 *
 * Protobuf encoding of Raft's persistent values (Entry, HardState, ConfState, Snapshot, ConfChange)
 * and of the WAL's snapshot and metadata records.
 *
 * etcd 3.5 and 3.6 write every scalar field, including zeros. etcd 3.7 writes only fields that were
 * set. Every version reads both forms. Encoders take the form as an argument, so that a member
 * writes the same bytes as the etcd version it emulates. They append to `out`.
 *
 * Decoders treat every field as optional with default 0, skip unknown fields, keep the last value
 * of a duplicated scalar and accept packed lists. Decoded slices point into the input. Decoders
 * return ERR_MALFORMED (invalid wire format or enum value) or ERR_LIMIT (more than RAFT_MEMBERS_MAX
 * IDs in a list) and then leave `out` unchanged.
 *
 * Thread: any.
 * See storage-formats 3.4, 4.1; peer-protocol 3.1-3.4; test/unit/raft/raftpb_test.c.
 */
#ifndef RAFT_RAFTPB_H
#define RAFT_RAFTPB_H

#include "base/buf.h"
#include "raft/types.h"

enum raftpb_encoding {
    RAFTPB_ZEROS,  /* 3.5 and 3.6: write scalars that are 0 */
    RAFTPB_SPARSE, /* 3.7: omit Entry.Type and ConfChange.id when they are 0 */
};

enum { RAFTPB_ENTRY_HEAD_MAX = 40 };

/* ---- Entry ---- */

/* Encodes everything before the payload, including the payload's tag and length. Returns the number
 * of bytes written. */
size_t raftpb_entry_head(const struct raft_entry *e, enum raftpb_encoding encoding,
                         uint8_t out[RAFTPB_ENTRY_HEAD_MAX]);
/* Decodes a raftpb.Entry. `out->data` points into `in`, and `out->owner` is NULL. */
MUST_USE int raftpb_entry_decode(struct slice in, struct raft_entry *out);

/* ---- HardState ---- */

/* Encodes a raftpb.HardState. */
void raftpb_hard_state_encode(struct buf *out, const struct raft_hard_state *hs);
/* Decodes a raftpb.HardState. */
MUST_USE int raftpb_hard_state_decode(struct slice in, struct raft_hard_state *out);

/* ---- ConfState ---- */

/* Encodes a raftpb.ConfState. Both encodings give the same bytes. */
void raftpb_conf_state_encode(struct buf *out, const struct raft_conf_state *cs,
                              enum raftpb_encoding encoding);
/* Decodes a raftpb.ConfState. The ID lists are sorted and deduplicated. */
MUST_USE int raftpb_conf_state_decode(struct slice in, struct raft_conf_state *out);

/* ---- Snapshot (the `.snap` file, MsgSnap) ---- */

struct raftpb_snapshot {
    struct slice data; /* v2 store JSON */
    struct raft_snapshot_meta meta;
};

/* Encodes a raftpb.SnapshotMetadata. */
void raftpb_snapshot_meta_encode(struct buf *out, const struct raft_snapshot_meta *m,
                                 enum raftpb_encoding encoding);
/* Decodes a raftpb.SnapshotMetadata. */
MUST_USE int raftpb_snapshot_meta_decode(struct slice in, struct raft_snapshot_meta *out);
/* Encodes a raftpb.Snapshot. Empty `data` is omitted. */
void raftpb_snapshot_encode(struct buf *out, struct slice data, const struct raft_snapshot_meta *m,
                            enum raftpb_encoding encoding);
/* Decodes a raftpb.Snapshot. */
MUST_USE int raftpb_snapshot_decode(struct slice in, struct raftpb_snapshot *out);

/* ---- ConfChange ---- */

/* Encodes a raftpb.ConfChange. raft_conf_change_v1_decode (raft/raft.h) decodes it. */
void raftpb_conf_change_encode(struct buf *out, const struct raft_conf_change *cc,
                               enum raftpb_encoding encoding);

/* ---- walpb.Snapshot and Metadata ---- */

/* Encodes a walpb.Snapshot. The conf state is written if index > 0, where it is mandatory
 * (storage-formats 4.2). */
void raftpb_wal_snapshot_encode(struct buf *out, const struct raft_snapshot_meta *m,
                                enum raftpb_encoding encoding);
/* Decodes a walpb.Snapshot. */
MUST_USE int raftpb_wal_snapshot_decode(struct slice in, struct raft_snapshot_meta *out);

struct wal_metadata {
    uint64_t node_id;
    uint64_t cluster_id;
};

/* Encodes the WAL's metadata record. */
void raftpb_metadata_encode(struct buf *out, const struct wal_metadata *m);
/* Decodes the WAL's metadata record. */
MUST_USE int raftpb_metadata_decode(struct slice in, struct wal_metadata *out);

#endif
