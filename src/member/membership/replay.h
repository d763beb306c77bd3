/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives the member list and the cluster version from a Raft snapshot and the log after it.
 *
 * The database has a member list too, but in etcd 3.4 and 3.5 it is a copy that etcd never reads.
 * Depending on the release, the copy lacks promotions, URL changes and names, shows an updated
 * learner as a voter, or keeps the members of the cluster from which it was restored. A member that
 * takes its voters from such a copy can form a quorum that overlaps no other.
 *
 * The sources, in order of authority:
 * 1. Voters and learners: the snapshot's ConfState and the configuration changes in the log.
 * 2. Names, URLs, removed IDs and the cluster version: the snapshot's v2 store and the log.
 * 3. The database, for what these do not contain.
 *
 * The log also contains rejected changes, so each one is validated again. In two cases that is not
 * enough, and the outcome comes from other evidence:
 * - An addition depends on --max-learners at the time, and in etcd 3.6 on the stale database. It
 *   was accepted if the database knows the ID, or if the member later published its name.
 * - Releases before 3.5.31 and 3.6.12 reject the promotion of a learner whose URLs were updated.
 *   Such a promotion was accepted if meta/confState lists the member as a voter.
 *
 * The v2 store may be ahead of the ConfState: etcd 3.6 builds it from the database, also while it
 * replays its WAL.
 *
 * Thread: any.
 * See storage-formats 2.8; etcd issues 19557 and 20793; test/unit/membership/replay_test.c.
 */
#ifndef MEMBER_REPLAY_H
#define MEMBER_REPLAY_H

#include "membership/v2store.h"

/* Everything is borrowed for the call. */
struct membership_sources {
    const struct raft_snapshot_meta *snapshot; /* index 0: the log is complete */
    struct slice v2_json;                      /* the snapshot's v2 store; empty if it is lost */
    const struct raft_entry *entries;          /* after it; cluster_update_filter() suffices */
    size_t entry_count;
    raft_index applied;               /* last entry that the database has applied */
    const struct schema_boot *schema; /* of the database */
    const struct membership *stored;  /* the database's member list */
};

/* Computes the member list and the cluster version after the last applied entry. The caller owns
 * out->membership on success.
 *
 * Returns ERR_MISMATCH, and appends the reason to `error`, if the sources cannot be reconciled: the
 * snapshot has no usable ConfState, a configuration change is malformed, a member that Raft does
 * not know has published its name, or no source has the peer URLs of a member. */
MUST_USE int membership_replay(const struct membership_sources *in, struct v2store *out,
                               struct buf *error);

#endif
