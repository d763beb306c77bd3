/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the active configuration, the progress of each member and the votes of the current
 * election.
 *
 * The configuration and the progress list form one value, struct raft_members. A membership change
 * modifies a copy, which replaces the original only on success. Commit index, votes and liveness
 * all use quorum.h, so they follow the same rule in simple and joint configurations. At most
 * RAFT_PROGRESS_MAX members are tracked.
 *
 * Invariants, asserted whenever a configuration becomes active:
 * I1  Exactly the voters (incoming and outgoing), learners and learners_next have a progress.
 * I2  No learner is an incoming or outgoing voter.
 * I3  learners_next is a subset of the outgoing voters.
 * I4  Without outgoing voters, learners_next is empty and auto_leave is false.
 */
#ifndef RAFT_TRACKER_H
#define RAFT_TRACKER_H

#include "raft/ids.h"
#include "raft/progress.h"
#include "raft/quorum.h"

enum { RAFT_PROGRESS_MAX = 3 * RAFT_MEMBERS_MAX };

/* A configuration and the progress of its members. */
struct raft_members {
    struct raft_conf_state conf;
    uint32_t count;
    struct raft_progress list[RAFT_PROGRESS_MAX]; /* sorted by ID */
};

struct raft_votes {
    uint32_t count;
    uint64_t ids[RAFT_PROGRESS_MAX];
    bool granted[RAFT_PROGRESS_MAX];
};

struct raft_tracker {
    struct raft_members members;
    struct raft_votes votes;
    uint32_t inflight_max;
    uint64_t inflight_bytes_max;
};

struct raft_tally {
    uint32_t granted;
    uint32_t rejected;
    enum quorum_result result;
};

/* Returns the progress of `id`, or NULL. */
struct raft_progress *raft_members_find(struct raft_members *m, uint64_t id);
/* The const version of raft_members_find(). */
const struct raft_progress *raft_members_get(const struct raft_members *m, uint64_t id);
/* Inserts a zeroed progress for `id`, which must be absent. Returns NULL if the list is full. */
struct raft_progress *raft_members_insert(struct raft_members *m, uint64_t id);
/* Removes the progress of `id`, if any. Does not free its in-flight window. */
void raft_members_remove(struct raft_members *m, uint64_t id);
/* Returns true if `id` is an incoming or outgoing voter. */
bool raft_members_is_voter(const struct raft_members *m, uint64_t id);
/* Returns true if I1 to I4 hold. */
bool raft_members_are_consistent(const struct raft_members *m);

/* Initializes a tracker with an empty configuration. */
void raft_tracker_init(struct raft_tracker *t, uint32_t inflight_max, uint64_t inflight_bytes_max);
/* Frees the in-flight windows. */
void raft_tracker_deinit(struct raft_tracker *t);
/* Installs a modified copy of `t->members` and frees the windows that the copy no longer uses. */
void raft_tracker_replace(struct raft_tracker *t, const struct raft_members *changed);

/* Returns true if there is exactly one voter and the configuration is not joint. */
bool raft_tracker_is_singleton(const struct raft_tracker *t);
/* Returns the highest index that a quorum has acknowledged. */
raft_index raft_tracker_committed(const struct raft_tracker *t);
/* Returns true if a quorum of voters has `recent_active` set. */
bool raft_tracker_quorum_is_active(const struct raft_tracker *t);

/* Discards all recorded votes. */
void raft_tracker_reset_votes(struct raft_tracker *t);
/* Records a vote. Later votes from the same member are ignored. */
void raft_tracker_record_vote(struct raft_tracker *t, uint64_t id, bool granted);
/* Counts the recorded votes and returns the state of the election. */
struct raft_tally raft_tracker_tally(const struct raft_tracker *t);

#endif
