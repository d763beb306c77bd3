/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state and message handlers of the Raft state machine. Also used by the golden script
 * driver.
 *
 * Any message can arrive in any role and with any term. raft.c handles the term first: a higher
 * term makes this member a follower, and a message with a lower term is dropped, in some cases with
 * a response. The handlers therefore see only messages of the current term (except pre-votes and
 * messages without a term) and check only the role. Role-specific state is reset on every change of
 * role or term.
 *
 * Invariants:
 * S1  The term never decreases, and the vote is set at most once per term.
 * S2  Only the leader of a term creates entries of that term.
 * S3  On a leader, `leader` equals its own ID.
 * S4  A candidate has voted for itself in its term.
 * S5  No entry has a term above `term`.
 *
 * See thesis 3.4-3.6 and peer-protocol 5.
 */
#ifndef RAFT_INTERNAL_H
#define RAFT_INTERNAL_H

#include "base/prng.h"
#include "raft/confchange.h"
#include "raft/log.h"
#include "raft/outbox.h"
#include "raft/readonly.h"

struct raft {
    struct raft_config config;
    struct raft_tracer tracer;
    struct prng prng;

    raft_term term;
    uint64_t vote;
    struct raft_log log;

    struct raft_tracker tracker;
    enum raft_role role;
    bool is_learner;
    uint64_t leader;
    uint64_t transferee; /* target of a leadership transfer; 0 = none */
    /* Conf changes are rejected while applied is below this index, so at most one is in
     * progress. */
    raft_index pending_conf_index;
    uint64_t uncommitted_bytes; /* payload appended as leader and not yet applied */
    struct raft_readonly reads;

    /* Ticks since the last message from the leader; on a leader, since the last quorum check. */
    uint32_t election_elapsed;
    uint32_t heartbeat_elapsed;
    uint32_t election_timeout;    /* ticks, randomized in [E, 2E) */
    uint32_t fast_election_ticks; /* ticks until an early pre-vote; 0 = none scheduled */
    bool is_fast_election;        /* the current pre-vote started before the timeout */

    struct raft_outbox outbox;
    struct raft_snapshot snapshot; /* newest snapshot to send; index 0 = none */

    enum raft_role prev_role; /* the prev_ fields are the state at the last Ready */
    uint64_t prev_leader;
    struct raft_hard_state prev_hard;
    enum raft_drop_reason drop_reason;
    struct raft_log_conflict conflict;
    raft_term binding_term; /* the last term whose leader offered bound proposals */
    uint64_t heartbeat_note;
    bool leader_log_verified; /* the leader's log is known to cover the local commit index */
};

enum raft_campaign {
    RAFT_CAMPAIGN_PRE_ELECTION,
    RAFT_CAMPAIGN_ELECTION,
    RAFT_CAMPAIGN_TRANSFER,
};

/* ---- raft.c ---- */
/* Fills in the sender and term of `m` and queues it, after the storage write if it depends on
 * durable state. */
void raft_send(struct raft *r, const struct raft_message *m);
/* Records `reason` and returns ERR_DROPPED. */
int raft_drop(struct raft *r, enum raft_drop_reason reason);

/* ---- election.c ---- */
/* Advances the election and heartbeat timers by one tick. */
void raft_tick(struct raft *r);
/* Becomes a follower in `term`. `leader` is 0 if unknown. */
void raft_become_follower(struct raft *r, raft_term term, uint64_t leader);
/* Starts a campaign unless this member is the leader, is not promotable or has an unapplied conf
 * change. */
void raft_maybe_campaign(struct raft *r, enum raft_campaign kind);
/* Handles MsgVote and MsgPreVote. */
int raft_on_vote(struct raft *r, const struct raft_message *m);
/* Handles MsgVoteResp and MsgPreVoteResp. */
int raft_on_vote_resp(struct raft *r, const struct raft_message *m);
/* Handles MsgTimeoutNow. */
int raft_on_timeout_now(struct raft *r, const struct raft_message *m);
/* Returns true if this member is a voter and has no pending snapshot. */
bool raft_is_promotable(const struct raft *r);
/* Returns true if the vote request `m` is part of a leadership transfer. */
bool raft_message_is_transfer_vote(const struct raft_message *m);

/* ---- follower.c ---- */
/* Handles MsgApp. */
int raft_on_append(struct raft *r, const struct raft_message *m);
/* Handles MsgHeartbeat. */
int raft_on_heartbeat(struct raft *r, const struct raft_message *m);
/* Handles MsgSnap. */
int raft_on_snapshot(struct raft *r, const struct raft_message *m);

/* ---- leader.c ---- */
/* Handles MsgAppResp. */
int raft_on_append_resp(struct raft *r, const struct raft_message *m);
/* Handles MsgHeartbeatResp. */
int raft_on_heartbeat_resp(struct raft *r, const struct raft_message *m);
/* Handles RAFT_EV_UNREACHABLE. */
void raft_on_unreachable(struct raft *r, uint64_t member);
/* Handles RAFT_EV_SNAPSHOT_STATUS. */
void raft_on_snapshot_status(struct raft *r, uint64_t member, bool failed);
/* Handles RAFT_EV_ENTRIES_READ. */
int raft_on_entries_read(struct raft *r, const struct raft_event *ev);
/* Sends one MsgApp or MsgSnap if flow control allows it. Returns true if a message was queued. */
bool raft_maybe_send_append(struct raft *r, struct raft_progress *pr, bool send_if_empty);
/* Sends a MsgApp, possibly empty, to every follower that is not paused. */
void raft_broadcast_append(struct raft *r);
/* Sends a heartbeat with the current read context to every follower. */
void raft_broadcast_heartbeat(struct raft *r);
/* Advances the commit index to what a quorum has stored. Returns true if it changed. */
bool raft_maybe_commit(struct raft *r);
/* Returns the progress of `member`. Traces and returns NULL if it is not in the configuration. */
struct raft_progress *raft_leader_progress(struct raft *r, uint64_t member);

/* ---- propose.c ---- */
/* Appends the proposed entries on a leader, or forwards them to the leader. */
int raft_on_propose(struct raft *r, const struct raft_message *m);
/* Handles a MsgProp that is bound to a term, whatever its `term` is. */
int raft_on_bound_proposal(struct raft *r, const struct raft_message *m);
/* See raft_status.can_bind. */
bool raft_can_bind(const struct raft *r);
/* Appends entries to the leader's log. Returns false if uncommitted_bytes_max would be exceeded. */
bool raft_append_entries(struct raft *r, const struct raft_entry *entries, size_t count);

/* ---- reconfig.c ---- */
/* Makes `members` the active configuration. */
void raft_switch_config(struct raft *r, const struct raft_members *members);
/* Validates a proposed conf change for position `index`. Sets `*out_keep` to false if it must be
 * replaced by an empty entry. Returns ERR_DROPPED if it cannot be decoded. */
int raft_conf_proposal_check(struct raft *r, const struct raft_entry *e, raft_index index,
                             bool *out_keep);
/* Proposes leaving a joint configuration with auto_leave once it has been applied. */
void raft_maybe_auto_leave(struct raft *r);
/* Builds the members that `cs` describes in `out`, without activating them. */
enum raft_changer_error raft_members_restore(const struct raft *r, const struct raft_conf_state *cs,
                                             raft_index last_index, struct raft_members *out);

/* ---- read_index.c ---- */
/* Handles MsgReadIndex and local read requests. */
int raft_on_read_index(struct raft *r, const struct raft_message *m);
/* Handles MsgReadIndexResp. */
int raft_on_read_index_resp(struct raft *r, const struct raft_message *m);
/* Starts the reads that waited for the first commit of this term. */
void raft_release_deferred_reads(struct raft *r);
/* Records the context of a heartbeat response and responds to the reads it confirms. */
void raft_reads_confirm(struct raft *r, uint64_t from, const struct raft_context *context);

/* ---- fast_election.c ---- */
/* Makes a follower forget its leader, so that it grants pre-votes immediately. */
void raft_forget_leader(struct raft *r);
/* Schedules an early pre-vote if `member` is the current leader. */
void raft_on_peer_down(struct raft *r, uint64_t member);
/* Counts down to the early pre-vote and starts it. */
void raft_fast_election_tick(struct raft *r);
/* Called after rejecting pre-vote `m`. Moves a scheduled early pre-vote to the next tick if the
 * sender's log is older. */
void raft_fast_election_on_rejected(struct raft *r, const struct raft_message *m);

/* ---- transfer.c ---- */
/* Handles MsgTransferLeader. */
int raft_on_transfer_leader(struct raft *r, const struct raft_message *m);
/* Makes the transferee start an election immediately. */
void raft_send_timeout_now(struct raft *r, uint64_t to);

#endif
