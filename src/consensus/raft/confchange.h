/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes the configuration that results from a membership change.
 *
 * A simple change adds or removes at most one voter (thesis 4.1). A larger change enters a joint
 * configuration, in which every decision needs a majority of both the incoming and the outgoing
 * voters, and leaves it with a later change (Raft paper 6, thesis 4.3).
 *
 * The functions modify a copy of the members. On success the caller installs it with
 * raft_tracker_replace(). On failure the copy is in an undefined state and must be discarded. See
 * peer-protocol 5.9.
 */
#ifndef RAFT_CONFCHANGE_H
#define RAFT_CONFCHANGE_H

#include "raft/tracker.h"

enum raft_changer_error {
    RAFT_CHANGER_OK,
    RAFT_CHANGER_SIMPLE_IN_JOINT, /* simple change in a joint configuration */
    RAFT_CHANGER_MANY_VOTERS,     /* simple change of more than one voter */
    RAFT_CHANGER_ALREADY_JOINT,
    RAFT_CHANGER_NO_VOTERS_TO_JOIN, /* cannot enter a joint configuration without voters */
    RAFT_CHANGER_NOT_JOINT,         /* no joint configuration to leave */
    RAFT_CHANGER_REMOVED_ALL_VOTERS,
    RAFT_CHANGER_TOO_MANY_MEMBERS, /* a list would exceed RAFT_MEMBERS_MAX */
    RAFT_CHANGER_INCONSISTENT,     /* the conf state to restore contradicts itself */
};

struct raft_changer {
    struct raft_members *members; /* the copy to modify */
    raft_index last_index;        /* last log index; new members are probed from here */
    uint32_t inflight_max;
    uint64_t inflight_bytes_max;
};

/* Applies `count` changes that together add or remove at most one voter. */
MUST_USE enum raft_changer_error
raft_changer_simple(struct raft_changer *c, const struct raft_conf_single *changes, uint32_t count);
/* Makes the current voters the outgoing set, then applies `count` changes to the incoming set. With
 * `auto_leave`, the leader later leaves the joint configuration by itself. */
MUST_USE enum raft_changer_error raft_changer_enter_joint(struct raft_changer *c, bool auto_leave,
                                                          const struct raft_conf_single *changes,
                                                          uint32_t count);
/* Drops the outgoing voters and turns `learners_next` into learners. */
MUST_USE enum raft_changer_error raft_changer_leave_joint(struct raft_changer *c);
/* Rebuilds the configuration that `conf` describes. `c->members` must be empty. */
MUST_USE enum raft_changer_error raft_changer_restore(struct raft_changer *c,
                                                      const struct raft_conf_state *conf);

/* Returns true if `cc` is the empty change that leaves a joint configuration. */
bool raft_conf_change_leaves_joint(const struct raft_conf_change_v2 *cc);
/* Returns true if `cc` requires joint consensus. Sets `*out_auto_leave` only in that case. */
bool raft_conf_change_enters_joint(const struct raft_conf_change_v2 *cc, bool *out_auto_leave);

#endif
