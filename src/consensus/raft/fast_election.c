/* SPDX-License-Identifier: Apache-2.0
 *
 * raft/fast_election: a leader whose process has ended: the next one is elected before the time-out.
 *
 * Problem     A process that dies closes its connections at once, and the others would still wait
 *             for an election time-out.  But the sign may be false (a firewall refuses for a living
 *             leader), late, or seen by one member alone.
 * Design      It is neither a vote nor a proof.  The member forgets its leader, as etcd's
 *             ForgetLeader: now it may grant pre-votes. And it asks for one itself, once, an
 *             ordinary one: who still hears the leader refuses it. So a leader that a quorum hears
 *             stays, and its next heartbeat makes us follow again.
 *             Members that see the sign together would split the votes. The first by id begins with
 *             the next tick, each further one STAGGER_TICKS later; but who refuses because his
 *             own log is longer is the next.
 * Invariants  G1 a sign changes neither term nor vote. G2 one pre-vote a sign at most. G3 nobody
 *             waits longer for having seen one: the own time-out runs on.
 * See         docs/architecture.md, Among others; sim/failover.c.
 */
#include "raft/internal.h"

enum { STAGGER_TICKS = 2 }; /* more than two members' ticks are apart */

void raft_forget_leader(struct raft *r)
{
    if (r->role != RAFT_FOLLOWER) {
        return;
    }
    if (r->config.read_mode == RAFT_READ_LEASE_BASED) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_FORGET_LEASE, 0);
        return;
    }
    if (r->leader != 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_FORGET, r->config.id, r->leader, r->term);
        r->leader = 0;
    }
}

/* Voters before this one that may have seen the same. */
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
        return; /* late: there is another one, or none */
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
