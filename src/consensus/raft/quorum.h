/* SPDX-License-Identifier: Apache-2.0
 *
 * Commit index and vote results for majority and joint quorums. All functions are pure.
 *
 * An empty voter set agrees with everything: its commit index is RAFT_INDEX_MAX and it wins every
 * vote. A joint configuration with one empty half therefore behaves like the other half.
 */
#ifndef RAFT_QUORUM_H
#define RAFT_QUORUM_H

#include "raft/types.h"

#define RAFT_INDEX_MAX UINT64_MAX

enum quorum_result {
    QUORUM_PENDING,
    QUORUM_LOST,
    QUORUM_WON,
};

/* Returns the highest index that voter `id` has acknowledged, or 0 if unknown. */
typedef raft_index (*quorum_acked_fn)(const void *arg, uint64_t id);

enum quorum_vote {
    QUORUM_VOTE_NONE,
    QUORUM_VOTE_NO,
    QUORUM_VOTE_YES,
};
/* Returns the vote of voter `id`. */
typedef enum quorum_vote (*quorum_vote_fn)(const void *arg, uint64_t id);

/* Returns the highest index that a majority of `voters` has acknowledged (Raft paper 5.3). */
raft_index quorum_majority_committed(const struct raft_ids *voters, quorum_acked_fn acked,
                                     const void *arg);
/* Returns the highest index acknowledged by a majority of both sets (Raft paper 6). */
raft_index quorum_joint_committed(const struct raft_ids *incoming, const struct raft_ids *outgoing,
                                  quorum_acked_fn acked, const void *arg);

/* Returns WON if a majority voted yes, LOST if that is no longer possible, and PENDING
 * otherwise. */
enum quorum_result quorum_majority_vote(const struct raft_ids *voters, quorum_vote_fn vote,
                                        const void *arg);
/* Returns WON if the vote is won in both sets, LOST if it is lost in either, and PENDING
 * otherwise. */
enum quorum_result quorum_joint_vote(const struct raft_ids *incoming,
                                     const struct raft_ids *outgoing, quorum_vote_fn vote,
                                     const void *arg);

#endif
