/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the current leader and transfers leadership: on a client's request, at shutdown, and when
 * the local disk is stalled or full (architecture.md, Failure handling).
 *
 * Losing a leader blocks writes for an election timeout, and a transfer avoids that. At shutdown
 * the target is the caller's choice or the voter that has been connected longest, with at most two
 * attempts. For disk problems it is the voter with the longest matching log.
 *
 * Invariants:
 * L1  `role` and `leader` are those of the last Ready. raft may be ahead (see
 *     replica_raft_is_leader).
 * L2  Shutdown waits for a new leader until step_down_deadline_ms at most.
 */
#include "base/log.h"
#include "raft/ids.h"
#include "replica/internal.h"

/* The first attempt fails if the target is also stopping or is in a pre-vote. */
enum { TRANSFER_ATTEMPTS_MAX = 2 };

void replica_leader_unknown_since(struct replica *r, uint64_t now_ms)
{
    ensure(r->leadership.leader == 0);
    r->leadership.lost_ms = now_ms;
}

void replica_update_soft_state(struct replica *r, const struct raft_ready *ready,
                               struct replica_ready *out)
{
    struct replica_leadership *l = &r->leadership;
    ensure(ready->soft_changed);
    ensure(ready->role != RAFT_LEADER || ready->leader == r->config.member_id);
    out->soft_changed = true;
    out->has_new_leader = ready->leader != 0 && ready->leader != l->leader;
    out->was_leader = l->role == RAFT_LEADER;
    if (ready->leader == 0 && l->leader != 0) {
        l->lost_ms = r->now_ms;
    }
    replica_log_leader_change(r, l->leader, ready->leader);
    l->leader = ready->leader;
    l->role = ready->role;
    l->changes += out->has_new_leader;
    if (out->has_new_leader && l->role == RAFT_LEADER) {
        l->elected_ms = r->now_ms;
    }
}

void replica_note_leader_contact(struct replica *r, const struct raft_message *m)
{
    if (m->from == r->leadership.leader &&
        (m->type == RAFT_MSG_HEARTBEAT || m->type == RAFT_MSG_APP)) {
        r->leadership.expected_until_ms = r->now_ms + replica_election_timeout_ms(r);
    }
}

void replica_campaign_if_sole_voter(struct replica *r)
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

bool replica_is_leader(const struct replica *r)
{
    return r->leadership.role == RAFT_LEADER;
}

bool replica_raft_is_leader(const struct replica *r)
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

uint64_t replica_election_timeout_ms(const struct replica *r)
{
    return (uint64_t)r->config.election_ticks * r->config.heartbeat_ms;
}

/* ---- leadership transfer ---- */

uint64_t replica_transferee(const struct replica *r)
{
    struct raft_status st;
    raft_status(r->raft, &st);
    return st.transferee;
}

void replica_transfer_leadership(struct replica *r, uint64_t to)
{
    ensure(!replica_has_messages(r));
    log_info("leadership transfer starting", LOG_HEX("local-member-id", r->config.member_id),
             LOG_HEX("current-leader-member-id", r->leadership.leader),
             LOG_HEX("transferee-member-id", to));
    r->leadership.transfer_started_ms = r->now_ms;
    r->leadership.expected_until_ms = r->now_ms + replica_election_timeout_ms(r);
    struct raft_event ev = {.type = RAFT_EV_TRANSFER_LEADER, .member = to};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0);
}

void replica_log_transfer_finished(const struct replica *r)
{
    log_info("leadership transfer finished", LOG_HEX("local-member-id", r->config.member_id),
             LOG_HEX("old-leader-member-id", r->config.member_id),
             LOG_HEX("new-leader-member-id", r->leadership.leader),
             LOG_NS("took", (r->now_ms - r->leadership.transfer_started_ms) * 1000000));
}

uint64_t replica_best_voter(const struct replica *r, const struct raft_ids *excluded,
                            raft_index *out_match)
{
    struct raft_member_status st[2 * RAFT_MEMBERS_MAX];
    bool may_transfer = replica_is_leader(r) && replica_transferee(r) == 0;
    size_t count = may_transfer ? raft_member_statuses(r->raft, st, ARRAY_LEN(st)) : 0;
    uint64_t best = 0;
    *out_match = 0;
    for (size_t i = 0; i < count && i < ARRAY_LEN(st); i++) {
        if (st[i].id != r->config.member_id && !st[i].is_learner && st[i].recent_active &&
            st[i].match >= *out_match &&
            (excluded == NULL || !raft_ids_contains(excluded, st[i].id))) {
            best = st[i].id;
            *out_match = st[i].match;
        }
    }
    return best;
}

void replica_transfer_to_best_voter(struct replica *r, const struct raft_ids *excluded,
                                    const char *reason)
{
    raft_index match;
    uint64_t to = replica_best_voter(r, excluded, &match);
    if (to != 0) {
        log_warn(reason, LOG_HEX("local-member-id", r->config.member_id));
        replica_transfer_leadership(r, to);
    }
}

/* ---- transfer at shutdown ---- */

static void log_transfer_skipped(const struct replica *r)
{
    if (!replica_is_leader(r)) {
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

/* Retries the transfer, with a different target if there is one. Returns false if no further
 * attempt is possible. */
static bool retry_transfer(struct replica *r)
{
    struct replica_leadership *l = &r->leadership;
    ensure(l->step_down_deadline_ms != 0);
    ensure(l->transfer_attempts > 0); /* replica_step_down_begin() made the first */
    uint64_t target = replica_longest_connected(r, l->transferee);
    target = target != 0 ? target : replica_longest_connected(r, 0);
    if (l->role != RAFT_LEADER || target == 0 || l->transfer_attempts >= TRANSFER_ATTEMPTS_MAX) {
        return false;
    }
    l->transfer_attempts++;
    l->transferee = target;
    replica_transfer_leadership(r, target);
    return true;
}

void replica_step_down_begin(struct replica *r, uint64_t preferred, uint64_t timeout_ms)
{
    ensure(r->leadership.step_down_deadline_ms == 0); /* called only once */
    r->leadership.has_resigned = true;
    uint64_t to = preferred != 0 ? preferred : replica_longest_connected(r, 0);
    if (!replica_is_leader(r) || r->is_stopping || to == 0) {
        log_transfer_skipped(r);
        return;
    }
    r->leadership.transferee = to;
    r->leadership.step_down_deadline_ms = r->now_ms + timeout_ms;
    r->leadership.transfer_attempts = 1;
    replica_transfer_leadership(r, to);
}

bool replica_is_stepping_down(const struct replica *r)
{
    return r->leadership.step_down_deadline_ms != 0;
}

bool replica_step_down_poll(struct replica *r)
{
    struct replica_leadership *l = &r->leadership;
    ensure(l->transfer_attempts <= TRANSFER_ATTEMPTS_MAX);
    if (l->step_down_deadline_ms == 0) {
        return false;
    }
    bool is_done = l->leader != 0 && l->leader != r->config.member_id;
    if (is_done) {
        replica_log_transfer_finished(r);
    }
    /* The attempt has failed if the target disconnected or raft aborted it. Without a quorum,
     * waiting for raft to abort it is not enough. */
    bool has_failed = replica_active_since_ms(r, l->transferee) == 0 ||
                      (l->role == RAFT_LEADER && replica_transferee(r) != l->transferee);
    if (has_failed && !is_done && retry_transfer(r)) {
        has_failed = false;
    }
    if (is_done || has_failed || r->now_ms >= l->step_down_deadline_ms || r->is_stopping) {
        l->step_down_deadline_ms = 0;
    }
    return l->step_down_deadline_ms != 0;
}

void replica_step_down_cancel(struct replica *r)
{
    r->leadership.step_down_deadline_ms = 0;
}
