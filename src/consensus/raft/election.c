/* SPDX-License-Identifier: Apache-2.0
 *
 * Leader election: timers, role changes, campaigns and voting (Raft paper 5.2).
 *
 *   follower --timeout--> pre-candidate --quorum--> candidate --quorum--> leader
 *
 * Any role returns to follower when it sees a higher term. A candidate also does so when it loses
 * or hears from a leader, and a leader when it fails the quorum check.
 *
 * With config.pre_vote, a member first checks that it could win, without changing its term or vote
 * (thesis 9.6). A member that returns from a partition therefore does not disrupt the cluster. A
 * leadership transfer skips this phase.
 *
 * A candidate sends its own vote to itself as a response that waits for the storage write. The vote
 * therefore counts only when it is durable.
 *
 * This file maintains S1, S3 and S4 of internal.h. reset() is the only function here that changes
 * the term, and it clears all role-specific state.
 */
#include "raft/internal.h"

#include <string.h>

/* Marks the vote requests of a leadership transfer. Sent without the terminating NUL. */
static const char transfer_context[] = "CampaignTransfer";
enum { TRANSFER_CONTEXT_BYTES = sizeof(transfer_context) - 1 };

static void reset(struct raft *r, raft_term term);
static void become_candidate(struct raft *r);
static void become_pre_candidate(struct raft *r);
static void become_leader(struct raft *r);
static void campaign(struct raft *r, enum raft_campaign kind);
static void tick_leader(struct raft *r);
static void check_quorum(struct raft *r);
static void campaign_lost(struct raft *r);

void raft_tick(struct raft *r)
{
    ensure(r->election_timeout > 0);
    if (r->role == RAFT_LEADER) {
        tick_leader(r);
        return;
    }
    r->election_elapsed++;
    /* Raft paper 5.2: start an election when the election timeout expires. */
    if (raft_is_promotable(r) && r->election_elapsed >= r->election_timeout) {
        r->election_elapsed = 0;
        r->is_fast_election = false;
        raft_maybe_campaign(r, r->config.pre_vote ? RAFT_CAMPAIGN_PRE_ELECTION
                                                  : RAFT_CAMPAIGN_ELECTION);
    } else {
        raft_fast_election_tick(r);
    }
}

void raft_become_follower(struct raft *r, raft_term term, uint64_t leader)
{
    ensure(leader != r->config.id);
    reset(r, term);
    r->leader = leader;
    r->role = RAFT_FOLLOWER;
    RAFT_TRACE(&r->tracer, RAFT_TRACE_BECAME_FOLLOWER, r->config.id, r->term);
}

bool raft_is_promotable(const struct raft *r)
{
    const struct raft_progress *pr = raft_members_get(&r->tracker.members, r->config.id);
    ensure(r->config.id != 0);
    return pr != NULL && !pr->is_learner && !r->log.has_snapshot;
}

bool raft_message_is_transfer_vote(const struct raft_message *m)
{
    return m->context.len == TRANSFER_CONTEXT_BYTES &&
           memcmp(m->context.bytes, transfer_context, TRANSFER_CONTEXT_BYTES) == 0;
}

/* A conf change takes effect when it is applied. Campaigning with a committed but unapplied one
 * could use a configuration that is two changes old, whose majority need not overlap the current
 * one (thesis 4.1). */
static bool has_unapplied_conf_change(const struct raft *r)
{
    ensure(r->log.applied <= r->log.committed);
    for (raft_index i = r->log.applied + 1; i <= r->log.committed; i++) {
        if (i < r->log.mem_first ? i <= r->log.evicted_conf
                                 : raft_log_at(&r->log, i)->type != RAFT_ENTRY_NORMAL) {
            return true;
        }
    }
    return false;
}

void raft_maybe_campaign(struct raft *r, enum raft_campaign kind)
{
    uint64_t id = r->config.id;
    if (r->role == RAFT_LEADER) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_CAMPAIGN_AS_LEADER, id);
    } else if (!raft_is_promotable(r)) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_UNPROMOTABLE, id);
    } else if (has_unapplied_conf_change(r)) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_CAMPAIGN_PENDING_CONF, id, r->term);
    } else {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_CAMPAIGN, id, r->term);
        campaign(r, kind);
    }
}

/* A member votes for at most one candidate per term (Raft paper 5.2), and only if the candidate's
 * log is at least as up to date as its own (Raft paper 5.4.1). */
static bool can_grant_vote(const struct raft *r, const struct raft_message *m)
{
    bool is_repeat = r->vote == m->from;
    bool is_vote_available = r->vote == 0 && r->leader == 0;
    bool is_future_pre_vote = m->type == RAFT_MSG_PRE_VOTE && m->term > r->term;
    struct raft_entry_id last = {m->log_term, m->index};
    return (is_repeat || is_vote_available || is_future_pre_vote) &&
           raft_log_is_up_to_date(&r->log, last);
}

/* Learners vote too: a learner may have been promoted by a change that it has not applied yet, and
 * the candidate may need its vote. A grant carries the request's term, which for a pre-vote is a
 * future term. A rejection carries the local term. */
int raft_on_vote(struct raft *r, const struct raft_message *m)
{
    struct raft_entry_id last = raft_log_last_id(&r->log);
    bool is_real_vote = m->type == RAFT_MSG_VOTE;
    bool grant = can_grant_vote(r, m);
    RAFT_TRACE(&r->tracer, grant ? RAFT_TRACE_VOTE_CAST : RAFT_TRACE_VOTE_REJECTED, r->config.id,
               last.term, last.index, r->vote, m->type, m->from, m->log_term, m->index, r->term);
    if (!grant && r->term == 0) {
        return 0; /* a rejection must carry a nonzero term */
    }
    raft_send(r, &(struct raft_message){.type = is_real_vote ? RAFT_MSG_VOTE_RESP
                                                             : RAFT_MSG_PRE_VOTE_RESP,
                                        .to = m->from,
                                        .term = grant ? m->term : r->term,
                                        .reject = !grant});
    if (!grant && !is_real_vote) {
        raft_fast_election_on_rejected(r, m);
    }
    /* Raft paper 5.2: record the vote and restart the election timer. Pre-votes are not recorded
     * (thesis 9.6). */
    if (grant && is_real_vote) {
        r->election_elapsed = 0;
        ensure(m->term == r->term);
        ensure(r->vote == 0 || r->vote == m->from);
        r->vote = m->from;
    }
    return 0;
}

int raft_on_vote_resp(struct raft *r, const struct raft_message *m)
{
    ensure(m->term == r->term || m->type == RAFT_MSG_PRE_VOTE_RESP);
    /* Ignore responses to a campaign that has ended. */
    if (!(r->role == RAFT_CANDIDATE && m->type == RAFT_MSG_VOTE_RESP) &&
        !(r->role == RAFT_PRE_CANDIDATE && m->type == RAFT_MSG_PRE_VOTE_RESP)) {
        return 0;
    }
    RAFT_TRACE(&r->tracer,
               m->reject ? RAFT_TRACE_VOTE_REJECTION_RECEIVED : RAFT_TRACE_VOTE_RECEIVED,
               r->config.id, m->type, m->from, r->term);
    raft_tracker_record_vote(&r->tracker, m->from, !m->reject);
    struct raft_tally tally = raft_tracker_tally(&r->tracker);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_VOTE_COUNT, r->config.id, tally.granted, m->type,
               tally.rejected);
    if (tally.result == QUORUM_LOST) {
        campaign_lost(r);
    } else if (tally.result == QUORUM_WON && r->role == RAFT_PRE_CANDIDATE) {
        /* Thesis 9.6: increment the term only after a quorum has granted the pre-vote. */
        campaign(r, RAFT_CAMPAIGN_ELECTION);
    } else if (tally.result == QUORUM_WON) {
        become_leader(r);
        if (r->config.offers_bound_proposals) { /* or the followers' first writes are unbound */
            raft_broadcast_heartbeat(r);
        }
        /* Raft paper 5.2: a candidate with a majority leads and announces it at once. */
        raft_broadcast_append(r);
    }
    return 0;
}

int raft_on_timeout_now(struct raft *r, const struct raft_message *m)
{
    ensure(m->term == r->term);
    if (r->role == RAFT_FOLLOWER) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TIMEOUT_NOW, r->config.id, r->term, m->from);
        /* Thesis 3.10: the leader requested this election, so no pre-vote is needed. */
        raft_maybe_campaign(r, RAFT_CAMPAIGN_TRANSFER);
    } else if (r->role != RAFT_LEADER) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TIMEOUT_NOW_IGNORED, r->config.id, r->term, r->role,
                   m->from);
    }
    return 0;
}

/* Enters `term` and clears all role-specific state. Draws a new random election timeout, which
 * makes split votes rare (Raft paper 5.2). */
static void reset(struct raft *r, raft_term term)
{
    struct raft_members *m = &r->tracker.members;
    raft_index last = raft_log_last(&r->log);
    ensure(term >= r->term);
    if (r->term != term) {
        r->term = term;
        r->vote = 0;
    }
    r->leader = 0;
    r->leader_log_verified = false;
    r->election_elapsed = 0;
    r->heartbeat_elapsed = 0;
    r->fast_election_ticks = 0;
    r->is_fast_election = false;
    r->election_timeout =
        r->config.election_ticks + (uint32_t)prng_below(&r->prng, r->config.election_ticks);
    r->transferee = 0;
    raft_tracker_reset_votes(&r->tracker);
    for (uint32_t i = 0; i < m->count; i++) {
        /* Raft paper 5.3: nextIndex starts just after the last entry of the local log. */
        bool is_self = m->list[i].id == r->config.id;
        raft_progress_reset(&m->list[i], is_self ? last : 0, last + 1);
    }
    r->pending_conf_index = 0;
    r->uncommitted_bytes = 0;
    raft_readonly_reset(&r->reads);
}

static void become_candidate(struct raft *r)
{
    ensure(r->role != RAFT_LEADER);
    /* Raft paper 5.2: a candidate increments its term and votes for itself. */
    reset(r, r->term + 1);
    r->vote = r->config.id;
    r->role = RAFT_CANDIDATE;
    RAFT_TRACE(&r->tracer, RAFT_TRACE_BECAME_CANDIDATE, r->config.id, r->term);
}

/* A pre-candidate changes neither its term nor its vote (thesis 9.6). */
static void become_pre_candidate(struct raft *r)
{
    ensure(r->role != RAFT_LEADER);
    raft_tracker_reset_votes(&r->tracker);
    r->leader = 0;
    r->fast_election_ticks = 0;
    r->role = RAFT_PRE_CANDIDATE;
    RAFT_TRACE(&r->tracer, RAFT_TRACE_BECAME_PRE_CANDIDATE, r->config.id, r->term);
}

static void become_leader(struct raft *r)
{
    struct raft_entry empty = {.type = RAFT_ENTRY_NORMAL};
    ensure(r->role == RAFT_CANDIDATE);
    ensure(r->vote == r->config.id);
    reset(r, r->term);
    r->leader = r->config.id;
    r->role = RAFT_LEADER;
    struct raft_progress *pr = raft_members_find(&r->tracker.members, r->config.id);
    if (pr != NULL) {
        raft_progress_become_replicate(pr);
        pr->recent_active = true;
    }
    /* The log may end with an unapplied conf change. Waiting until all of it is applied is cheaper
     * than scanning it. */
    r->pending_conf_index = raft_log_last(&r->log);
    /* Raft paper 5.4.2 and 8: append a no-op entry, because entries of earlier terms can be
     * committed only together with one of this term. */
    bool appended = raft_append_entries(r, &empty, 1);
    ensure(appended);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_BECAME_LEADER, r->config.id, r->term);
}

static void send_vote_request(struct raft *r, uint64_t to, struct raft_message *m)
{
    ensure(to != r->config.id);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_SENT_VOTE_REQUEST, r->config.id, m->log_term, m->index,
               m->type, to, r->term);
    m->to = to;
    raft_send(r, m);
}

static void campaign(struct raft *r, enum raft_campaign kind)
{
    const struct raft_members *members = &r->tracker.members;
    bool is_pre_vote = kind == RAFT_CAMPAIGN_PRE_ELECTION;
    ensure(r->role != RAFT_LEADER);
    ensure(!r->log.has_snapshot); /* the snapshot is not durable yet */
    if (is_pre_vote) {
        become_pre_candidate(r);
    } else {
        become_candidate(r);
    }
    struct raft_entry_id last = raft_log_last_id(&r->log);
    struct raft_message m = {.type = is_pre_vote ? RAFT_MSG_PRE_VOTE : RAFT_MSG_VOTE,
                             .term = is_pre_vote ? r->term + 1 : r->term,
                             .log_term = last.term,
                             .index = last.index};
    if (kind == RAFT_CAMPAIGN_TRANSFER) {
        m.context.len = TRANSFER_CONTEXT_BYTES;
        memcpy(m.context.bytes, transfer_context, TRANSFER_CONTEXT_BYTES);
    }
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t id = members->list[i].id;
        if (!raft_members_is_voter(members, id)) {
            continue;
        }
        if (id != r->config.id) {
            send_vote_request(r, id, &m);
            continue;
        }
        /* The member's own vote is sent as a response, so it counts only once it is durable. */
        raft_send(r, &(struct raft_message){.type = is_pre_vote ? RAFT_MSG_PRE_VOTE_RESP
                                                                : RAFT_MSG_VOTE_RESP,
                                            .to = id,
                                            .term = m.term});
    }
}

/* Returns to follower. A lost early pre-vote keeps the running election timer, so it does not delay
 * the regular election (fast_election.c, G3). */
static void campaign_lost(struct raft *r)
{
    bool is_fast_election = r->is_fast_election;
    uint32_t elapsed = r->election_elapsed, timeout = r->election_timeout;
    ensure(r->role == RAFT_CANDIDATE || r->role == RAFT_PRE_CANDIDATE);
    raft_become_follower(r, r->term, 0);
    if (is_fast_election) {
        r->election_elapsed = elapsed;
        r->election_timeout = timeout;
    }
}

static void tick_leader(struct raft *r)
{
    ensure(r->leader == r->config.id);
    r->heartbeat_elapsed++;
    r->election_elapsed++;
    if (r->election_elapsed >= r->config.election_ticks) {
        r->election_elapsed = 0;
        if (r->config.check_quorum) {
            check_quorum(r);
        }
        r->transferee = 0; /* thesis 3.10: abort a transfer after one election timeout */
    }
    if (r->role == RAFT_LEADER && r->heartbeat_elapsed >= r->config.heartbeat_ticks) {
        r->heartbeat_elapsed = 0;
        raft_broadcast_heartbeat(r);
    }
}

static void check_quorum(struct raft *r)
{
    struct raft_members *m = &r->tracker.members;
    ensure(r->role == RAFT_LEADER);
    /* Thesis 6.2: step down if no quorum responded within an election timeout. */
    if (!raft_tracker_quorum_is_active(&r->tracker)) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_QUORUM_LOST, r->config.id);
        raft_become_follower(r, r->term, 0);
    }
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->list[i].id != r->config.id) {
            m->list[i].recent_active = false;
        }
    }
}
