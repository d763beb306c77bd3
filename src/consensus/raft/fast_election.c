/* SPDX-License-Identifier: Apache-2.0
 *
 * Fast failover: starts an election before the timeout when the leader's process has exited.
 *
 * A process that exits closes its connections immediately, and the transport reports that as
 * RAFT_EV_PEER_DOWN. The report is only a hint. It may be wrong (a firewall rejects connections to
 * a live leader), late, or seen by one member only.
 *
 * The follower therefore only forgets its leader, like etcd's ForgetLeader, which lets it grant
 * pre-votes. It then starts one ordinary pre-vote (thesis 9.6). Members that still hear from the
 * leader reject it. A leader with a quorum keeps its role, and its next heartbeat restores the
 * follower.
 *
 * To avoid split votes, the voter with the lowest ID starts at the next tick, and each further
 * voter STAGGER_TICKS later. A member that rejects a pre-vote because its own log is newer starts
 * at its next tick.
 *
 * Invariants:
 * G1  A report changes neither the term nor the vote.
 * G2  A report causes at most one pre-vote.
 * G3  A report never delays the regular election timeout.
 *
 * See docs/internals/consensus.md; sim/checkers/failover.c.
 */
#include "raft/internal.h"

enum { STAGGER_TICKS = 2 }; /* exceeds the phase difference of two members' ticks */

void raft_forget_leader(struct raft *r)
{
    if (r->role != RAFT_FOLLOWER) {
        return;
    }
    /* Thesis 6.4.1: lease reads are safe only if followers wait for the full timeout. */
    if (r->config.read_mode == RAFT_READ_LEASE_BASED) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_FORGET_LEASE, 0);
        return;
    }
    if (r->leader != 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_FORGET, r->config.id, r->leader, r->term);
        r->leader = 0;
    }
}

/* Returns the number of voters with a lower ID, not counting the failed leader. */
static uint32_t campaign_rank(const struct raft *r, uint64_t down_id)
{
    const struct raft_members *m = &r->tracker.members;
    uint32_t before = 0;
    for (uint32_t i = 0; i < m->count && m->list[i].id < r->config.id; i++) {
        before += m->list[i].id != down_id && raft_members_is_voter(m, m->list[i].id);
    }
    return before;
}

void raft_on_peer_down(struct raft *r, uint64_t member)
{
    ensure(member != 0);
    if (r->role != RAFT_FOLLOWER || r->leader != member) {
        return; /* stale report: the leader has changed or is unknown */
    }
    raft_forget_leader(r);
    if (r->leader == 0) {
        r->fast_election_ticks = 1 + STAGGER_TICKS * campaign_rank(r, member);
    }
}

void raft_fast_election_tick(struct raft *r)
{
    if (r->fast_election_ticks == 0 || --r->fast_election_ticks > 0) {
        return;
    }
    ensure(r->role == RAFT_FOLLOWER);
    ensure(r->leader == 0);
    r->is_fast_election = true;
    raft_maybe_campaign(r, RAFT_CAMPAIGN_PRE_ELECTION);
}

void raft_fast_election_on_rejected(struct raft *r, const struct raft_message *m)
{
    struct raft_entry_id last = {m->log_term, m->index};
    ensure(m->type == RAFT_MSG_PRE_VOTE);
    if (r->fast_election_ticks > 0 && !raft_log_is_up_to_date(&r->log, last)) {
        r->fast_election_ticks = 1;
    }
}
