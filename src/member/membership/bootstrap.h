/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the first log entries for a new cluster, `snapshot restore` and `--force-new-cluster`.
 *
 * All members of a new cluster must independently create identical entries: one AddNode per member
 * in ascending ID order, at term 1 and indexes 1..n, all committed. `emission` selects the protobuf
 * encoding of the entries, which depends on the compatibility version.
 *
 * Ownership: struct member_bootstrap owns its entries. Thread: any.
 * See peer-protocol 4.5, 6.8; storage-formats 5.4 steps 8-10, 7.6;
 * test/unit/membership/bootstrap_test.c.
 */
#ifndef MEMBER_BOOTSTRAP_H
#define MEMBER_BOOTSTRAP_H

#include "membership/member.h"

struct member_bootstrap {
    struct raft_entry *entries;
    size_t count;
    struct raft_hard_state hard_state;
    struct raft_snapshot_meta snapshot; /* at the last entry, with all members as voters */
};

/* Frees the entries. */
void member_bootstrap_deinit(struct member_bootstrap *b);

/* Builds the entries, hard state and snapshot metadata for the members of `ms`. With `is_restore`,
 * the hard state votes for the smallest ID, as `snapshot restore` does.
 *
 * Returns ERR_LIMIT if there is no member or more than RAFT_MEMBERS_MAX. */
MUST_USE int member_bootstrap_build(const struct membership *ms, enum raftpb_encoding emission,
                                    bool is_restore, struct member_bootstrap *out);

/* Builds the entries that `--force-new-cluster` appends after `index` to leave only `self`:
 * AddNode(self) if it is not a member, then RemoveNode for all others in ascending order.
 *
 * conf     the snapshot's configuration.
 * entries  the log entries after the snapshot, up to `index`.
 *
 * Sets only out->entries and out->count. Fails if a configuration change cannot be decoded. */
MUST_USE int member_bootstrap_force_new(const struct raft_conf_state *conf,
                                        const struct raft_entry *entries, size_t count,
                                        uint64_t self, raft_term term, raft_index index,
                                        enum raftpb_encoding emission,
                                        struct member_bootstrap *out);

#endif
