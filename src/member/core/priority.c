/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves leadership to the member with the highest --leader-priority, by an ordinary transfer.
 *
 * Each member reports its priority in its heartbeat responses, and reports 0 while it is unfit to
 * lead. It also reports how many voters it is connected to, because a leader that reaches fewer
 * would cut a member off. etcd reports nothing, and counts as having the default.
 *
 * Damping: a member is preferred only after STABLE_MS of unbroken responses. When it regains
 * leadership, or a transfer to it starts, it is not preferred again for HOLD_MS. Each short turn
 * doubles that, because each new leader renews all leases. Holds are kept by name, so that they
 * outlast a replacement of the member. Every member records them, so they also bind the next leader.
 * A leader with priority 0 waits for neither, but picks a held member last, and not at all after
 * SHORT_TURNS_TOLERATED short turns.
 */
#include "base/backoff.h"
#include "base/hash.h"
#include "base/log.h"
#include "core/internal.h"

enum {
    STABLE_MS = 5000,
    HOLD_MS = 60000,
    HOLD_MAX_MS = 24 * 3600 * 1000,
    SHORT_TURN_MS = 600000,
    RETRY_MS = 2000, /* a transfer that fails blocks writes for an election timeout */
    SHORT_TURNS_TOLERATED = 3,
    SAMPLE_TICKS = 3,
    NOTE_BASE = 256,      /* a note is connected voters * NOTE_BASE + priority; 0 means no report */
    NOTE_UNFIT = 1 << 16, /* replaces the priority, and reads as priority 0 */
};

static struct core_candidate *candidate_of(struct core *c, uint64_t id)
{
    struct core_candidate *all = c->priorities.candidates, *unused = NULL;
    for (size_t i = 0; i < ARRAY_LEN(c->priorities.candidates); i++) {
        if (all[i].id == id) {
            return &all[i];
        }
    }
    for (size_t i = 0; unused == NULL && i < ARRAY_LEN(c->priorities.candidates); i++) {
        unused = membership_find(core_members(c), all[i].id) == NULL ? &all[i] : NULL;
    }
    ensure(unused != NULL);
    *unused = (struct core_candidate){.id = id};
    return unused;
}

/* Returns the record of the member's name. A new one replaces the one whose hold ends first. */
static struct core_hold *hold_of(struct core *c, uint64_t id)
{
    const struct member *m = membership_find(core_members(c), id);
    uint64_t name = m != NULL && m->name[0] != '\0' ? fnv1a64(m->name, strlen(m->name)) : id;
    struct core_hold *all = c->priorities.holds, *oldest = all;
    for (size_t i = 0; i < ARRAY_LEN(c->priorities.holds); i++) {
        if (all[i].name == name) {
            return &all[i];
        }
        oldest = all[i].name == 0 || (oldest->name != 0 && all[i].until_ms < oldest->until_ms)
                     ? &all[i]
                     : oldest;
    }
    *oldest = (struct core_hold){.name = name};
    return oldest;
}

static void hold_start(struct core *c, struct core_hold *h)
{
    h->until_ms = c->now_ms + backoff_ms(h->short_turns + 1, HOLD_MS, HOLD_MAX_MS);
}

/* ---- reports in heartbeat responses ---- */

static bool is_fit(struct core *c)
{
    return !core_is_diverged(c) && !core_is_wal_corrupt(c) && !core_disk_is_full(c) &&
           backend_corruption(state_machine_backend(c->machine)).missing == 0 &&
           core_disk_stall_ms(c) == 0 && !core_is_shutting_down(c) &&
           !state_machine_is_frozen(c->machine) &&
           state_machine_committed(c->machine) <=
               state_machine_applied(c->machine) + LIMIT_APPLY_GAP;
}

static bool is_responding(const struct core *c, const struct core_candidate *m)
{
    return m->response_ms != 0 &&
           c->now_ms - m->response_ms < replica_election_timeout_ms(c->replica) / 2;
}

static uint64_t connected_voters(const struct core *c)
{
    return replica_connected_voters(c->replica, UINT64_MAX);
}

static uint64_t reported_priority(const struct core *c, uint64_t note)
{
    if (note == 0) {
        return CORE_LEADER_PRIORITY_DEFAULT;
    }
    return note / NOTE_BASE >= connected_voters(c) ? note % NOTE_BASE : 0;
}

void core_priorities_message(struct core *c, const struct raft_message *m)
{
    if (m->type == RAFT_MSG_HEARTBEAT) {
        uint64_t priority = is_fit(c) ? c->config.leader_priority : NOTE_UNFIT;
        replica_set_heartbeat_note(c->replica, connected_voters(c) * NOTE_BASE + priority);
    } else if (m->type == RAFT_MSG_HEARTBEAT_RESP && m->term == core_term(c) &&
               membership_find(core_members(c), m->from) != NULL) {
        struct core_candidate *from = candidate_of(c, m->from);
        uint64_t priority = reported_priority(c, m->index);
        if (priority != from->priority || !is_responding(c, from)) {
            from->fit_since_ms = c->now_ms;
        }
        from->priority = priority;
        from->is_unfit = (m->index & NOTE_UNFIT) != 0;
        from->response_ms = c->now_ms;
    }
}

static void record_turn(struct core *c)
{
    struct core_priorities *p = &c->priorities;
    if (p->leader != NULL) {
        bool was_short = c->now_ms - p->leader_since_ms < SHORT_TURN_MS;
        p->leader->short_turns = was_short ? p->leader->short_turns + 1 : 0;
        p->leader->until_ms = was_short ? p->leader->until_ms : 0;
    }
    p->leader = hold_of(c, replica_leader(c->replica));
    p->leader_since_ms = c->now_ms;
    p->leader_term = core_term(c);
    /* A member's first turn is no return, so a restart soon afterward is not held against it. */
    if (p->leader->has_led) {
        hold_start(c, p->leader);
    } else {
        p->leader->until_ms = 0;
    }
    p->leader->has_led = true;
}

void core_priorities_new_leader(struct core *c)
{
    struct core_priorities *p = &c->priorities;
    if (p->leader_term != core_term(c)) { /* otherwise this member had only lost contact */
        record_turn(c);
    }
    p->attempts = 0;
    p->attempt_ms = 0;
    for (size_t i = 0; i < ARRAY_LEN(p->candidates); i++) {
        p->candidates[i].response_ms = 0;
    }
}

/* ---- transfers ---- */

/* Returns a higher number for a better leader, and 0 if `m` must not become the leader now. */
static uint64_t rank_of(struct core *c, const struct core_candidate *m,
                        const struct raft_member_status *progress)
{
    uint64_t own = core_is_shutting_down(c) ? 0 : c->config.leader_priority;
    uint64_t connected_ms = replica_active_since_ms(c->replica, m->id);
    bool is_held = c->now_ms < hold_of(c, m->id)->until_ms;
    bool is_current =
        progress->state == RAFT_PROGRESS_REPLICATE && progress->match >= c->priorities.older_commit;
    if (progress->is_learner || m->priority <= own || !is_responding(c, m) || !is_current ||
        connected_ms == 0) {
        return 0;
    }
    if (own == 0 && is_held && !core_is_shutting_down(c)) {
        return hold_of(c, m->id)->short_turns < SHORT_TURNS_TOLERATED ? 1 : 0;
    }
    if (own == 0) {
        return m->priority + 1;
    }
    bool is_stable =
        c->now_ms - m->fit_since_ms >= STABLE_MS && c->now_ms - connected_ms >= STABLE_MS;
    return is_stable && !is_held ? m->priority : 0;
}

/* Of equal members, the one that has been connected longest wins. */
static struct core_candidate *best_candidate(struct core *c)
{
    struct raft_member_status all[2 * RAFT_MEMBERS_MAX];
    size_t count = replica_progress(c->replica, all, ARRAY_LEN(all));
    struct core_candidate *best = NULL;
    uint64_t best_rank = 0;
    for (size_t i = 0; i < count && i < ARRAY_LEN(all); i++) {
        struct core_candidate *m = candidate_of(c, all[i].id);
        uint64_t rank = m->id == c->member_id ? 0 : rank_of(c, m, &all[i]);
        if (rank > best_rank || (best != NULL && rank == best_rank &&
                                 replica_active_since_ms(c->replica, m->id) <
                                     replica_active_since_ms(c->replica, best->id))) {
            best = m;
            best_rank = rank;
        }
    }
    return best;
}

uint64_t core_priorities_successor(struct core *c)
{
    const struct core_candidate *m = replica_raft_is_leader(c->replica) ? best_candidate(c) : NULL;
    return m != NULL ? m->id : 0;
}

void core_priorities_resign(struct core *c, const char *reason)
{
    struct raft_ids unfit = {0};
    /* Any other problem is better than wrong data. */
    for (size_t i = 0; !core_is_diverged(c) && i < core_members(c)->count; i++) {
        const struct core_candidate *m = candidate_of(c, core_members(c)->members[i].id);
        /* Right after an election, no member has reported yet. */
        if ((m->is_unfit || m->response_ms == 0) && unfit.count < ARRAY_LEN(unfit.ids)) {
            unfit.ids[unfit.count++] = m->id;
        }
    }
    replica_transfer_to_best_voter(c->replica, &unfit, reason);
}

void core_priorities_tick(struct core *c)
{
    struct core_priorities *p = &c->priorities;
    if (p->ticks++ % SAMPLE_TICKS == 0) { /* under load, every follower is slightly behind */
        p->older_commit = p->recent_commit;
        p->recent_commit = state_machine_committed(c->machine);
    }
    if (!replica_is_leader(c->replica) || !replica_raft_is_leader(c->replica) || c->fatal != 0 ||
        core_is_shutting_down(c) || replica_transferee(c->replica) != 0 ||
        c->now_ms < p->attempt_ms) {
        return;
    }
    struct core_candidate *to = best_candidate(c);
    if (to != NULL) {
        log_info("transferring leadership to a member with a higher --leader-priority",
                 LOG_HEX("transferee-member-id", to->id),
                 LOG_U64("transferee-priority", to->priority),
                 LOG_U64("local-priority", c->config.leader_priority));
        hold_start(c, hold_of(c, to->id));
        p->attempt_ms = c->now_ms + backoff_ms(++p->attempts, RETRY_MS, HOLD_MS);
        replica_transfer_leadership(c->replica, to->id);
    }
}
