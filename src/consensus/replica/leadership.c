/* SPDX-License-Identifier: Apache-2.0
 *
 * replica/leadership: who leads, and leadership handed over: because a client asked for it, at an
 * orderly stop, and when the own disk stands still or is full (architecture.md, When things go
 * wrong).
 *
 * Problem     Without a leader nobody writes for an election time-out; whoever knows that he goes
 *             can spare the others that.
 * Design      The voter that has most of the log, at a stop the one that is connected for longest,
 *             is told to stand for election at once. At a stop it is offered twice, then it is
 *             enough.
 * Invariants  L1 the role is what the last news said; raft may be further (replica_leads_now). L2
 *             a stop waits for an heir until leaving_ms at most.
 */
#include "base/log.h"
#include "replica/internal.h"

/* The first is lost on a member that stops too, or asks for pre-votes just then. */
enum { OFFERS_MAX = 2 };

void replica_leader_unknown_since(struct replica *r, uint64_t now_ms)
{
    ensure(r->leadership.leader == 0);
    r->leadership.lost_ms = now_ms;
}

void replica_soft_state(struct replica *r, const struct raft_update *u, struct replica_news *out)
{
    struct replica_leadership *l = &r->leadership;
    ensure(u->soft_changed);
    ensure(u->role != RAFT_LEADER || u->leader == r->config.member_id);
    out->has_soft = true;
    out->has_new_leader = u->leader != 0 && u->leader != l->leader;
    out->was_leader = l->role == RAFT_LEADER;
    if (u->leader == 0 && l->leader != 0) {
        l->lost_ms = r->now_ms;
    }
    replica_tell_leader(r, l->leader, u->leader);
    l->leader = u->leader;
    l->role = u->role;
    l->changes += out->has_new_leader;
    if (out->has_new_leader && l->role == RAFT_LEADER) {
        l->elected_ms = r->now_ms;
    }
}

void replica_note_leader_contact(struct replica *r, const struct raft_message *m)
{
    if (m->from == r->leadership.leader &&
        (m->type == RAFT_MSG_HEARTBEAT || m->type == RAFT_MSG_APP)) {
        r->leadership.expected_until_ms = r->now_ms + replica_election_ms(r);
    }
}

void replica_campaign_alone(struct replica *r)
{
    const struct raft_ids *voters = &r->conf.voters;
    if (r->leadership.has_campaigned || r->leadership.leader != 0 || voters->count != 1 ||
        voters->ids[0] != r->config.member_id) {
        return;
    }
    ensure(!replica_has_messages(r));
    r->leadership.has_campaigned = true;
    struct raft_event ev = {.type = RAFT_EV_CAMPAIGN};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0 || err == ERR_DROPPED);
}

/* ---- queries ---- */

bool replica_has_resigned(const struct replica *r)
{
    return r->leadership.has_resigned;
}

uint64_t replica_leader(const struct replica *r)
{
    return r->leadership.leader;
}

bool replica_is_replacing_leader(const struct replica *r)
{
    return r->leadership.leader == 0 && r->now_ms < r->leadership.expected_until_ms;
}

bool replica_leads(const struct replica *r)
{
    return r->leadership.role == RAFT_LEADER;
}

bool replica_leads_now(const struct replica *r)
{
    struct raft_status st;
    raft_status(r->raft, &st);
    return st.role == RAFT_LEADER;
}

uint64_t replica_leader_changes(const struct replica *r)
{
    return r->leadership.changes;
}

uint64_t replica_elected_ms(const struct replica *r)
{
    return r->leadership.elected_ms;
}

uint64_t replica_leader_lost_ms(const struct replica *r)
{
    return r->leadership.lost_ms;
}

uint64_t replica_election_ms(const struct replica *r)
{
    return (uint64_t)r->config.election_ticks * r->config.heartbeat_ms;
}

/* ---- handing over ---- */

uint64_t replica_transferee(const struct replica *r)
{
    struct raft_status st;
    raft_status(r->raft, &st);
    return st.transferee;
}

void replica_hand_over(struct replica *r, uint64_t to)
{
    ensure(!replica_has_messages(r));
    log_info("leadership transfer starting", LOG_HEX("local-member-id", r->config.member_id),
             LOG_HEX("current-leader-member-id", r->leadership.leader),
             LOG_HEX("transferee-member-id", to));
    r->leadership.expected_until_ms = r->now_ms + replica_election_ms(r);
    struct raft_event ev = {.type = RAFT_EV_TRANSFER_LEADER, .member = to};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0);
}

void replica_log_handed_over(const struct replica *r)
{
    log_info("leadership transfer finished", LOG_HEX("local-member-id", r->config.member_id),
             LOG_HEX("old-leader-member-id", r->config.member_id),
             LOG_HEX("new-leader-member-id", r->leadership.leader));
}

/* The voter that has most of the log and is heard. */
static uint64_t best_voter(const struct replica *r)
{
    struct raft_member_status st[2 * RAFT_MEMBERS_MAX];
    size_t count = raft_member_statuses(r->raft, st, ARRAY_LEN(st));
    uint64_t best = 0;
    raft_index match = 0;
    for (size_t i = 0; i < count && i < ARRAY_LEN(st); i++) {
        bool is_candidate = st[i].id != r->config.member_id && !st[i].is_learner &&
                            st[i].recent_active && st[i].match >= match;
        if (is_candidate) {
            best = st[i].id;
            match = st[i].match;
        }
    }
    return best;
}

void replica_hand_over_for(struct replica *r, const char *why)
{
    if (!replica_leads(r) || replica_transferee(r) != 0) {
        return;
    }
    uint64_t to = best_voter(r);
    if (to != 0) {
        log_warn(why, LOG_HEX("local-member-id", r->config.member_id));
        replica_hand_over(r, to);
    }
}

/* ---- before a stop ---- */

static void log_not_leaving(const struct replica *r)
{
    if (!replica_leads(r)) {
        log_info("skipped leadership transfer; local server is not leader",
                 LOG_HEX("local-member-id", r->config.member_id),
                 LOG_HEX("current-leader-member-id", r->leadership.leader));
    } else if (r->conf.voters.count == 1) {
        log_info("skipped leadership transfer for single voting member cluster",
                 LOG_HEX("local-member-id", r->config.member_id),
                 LOG_HEX("current-leader-member-id", r->leadership.leader));
    } else {
        log_warn("leadership transfer failed", LOG_HEX("local-member-id", r->config.member_id),
                 LOG_STR("error", "no other voting member is connected"));
    }
}

/* To another than the one who did not take it, if there is one.  False: enough was tried. */
static bool offer_again(struct replica *r)
{
    struct replica_leadership *l = &r->leadership;
    ensure(l->leaving_ms != 0);
    ensure(l->offers > 0); /* the first by replica_leave_begin */
    uint64_t heir = replica_longest_connected(r, l->transferee);
    heir = heir != 0 ? heir : replica_longest_connected(r, 0);
    if (l->role != RAFT_LEADER || heir == 0 || l->offers >= OFFERS_MAX) {
        return false;
    }
    l->offers++;
    l->transferee = heir;
    replica_hand_over(r, heir);
    return true;
}

void replica_leave_begin(struct replica *r, uint64_t timeout_ms)
{
    ensure(r->leadership.leaving_ms == 0); /* once */
    r->leadership.has_resigned = true;
    uint64_t to = replica_longest_connected(r, 0);
    if (!replica_leads(r) || r->is_ending || to == 0) {
        log_not_leaving(r);
        return;
    }
    r->leadership.transferee = to;
    r->leadership.leaving_ms = r->now_ms + timeout_ms;
    r->leadership.offers = 1;
    replica_hand_over(r, to);
}

bool replica_is_leaving(const struct replica *r)
{
    return r->leadership.leaving_ms != 0;
}

bool replica_leave_step(struct replica *r)
{
    struct replica_leadership *l = &r->leadership;
    ensure(l->offers <= OFFERS_MAX);
    if (l->leaving_ms == 0) {
        return false;
    }
    bool is_done = l->leader != 0 && l->leader != r->config.member_id;
    if (is_done) {
        replica_log_handed_over(r);
    }
    /* Without a quorum raft would not even give it up. */
    bool is_lost = replica_active_since_ms(r, l->transferee) == 0 ||
                   (l->role == RAFT_LEADER && replica_transferee(r) != l->transferee);
    if (is_lost && !is_done && offer_again(r)) {
        is_lost = false;
    }
    if (is_done || is_lost || r->now_ms >= l->leaving_ms || r->is_ending) {
        l->leaving_ms = 0;
    }
    return l->leaving_ms != 0;
}

void replica_leave_stop(struct replica *r)
{
    r->leadership.leaving_ms = 0;
}
