/* SPDX-License-Identifier: Apache-2.0
 *
 * The follower's side of log replication: MsgApp, MsgHeartbeat and MsgSnap (Raft paper 5.3 and 7).
 *
 * A follower accepts entries only if its log contains the entry that precedes them. Otherwise it
 * rejects them with a hint that lets the leader skip whole terms. Every MsgAppResp waits for the
 * storage write, so only durable entries are acknowledged.
 *
 * Unlike etcd, the follower also compares the leader's entries with its own committed entries. Raft
 * guarantees that they match (Leader Completeness, Raft paper 5.4). A mismatch means that disks
 * were rolled back, and the handlers return ERR_CORRUPT.
 *
 * Invariants:
 * - Committed entries are never truncated.
 * - An acknowledgement never exceeds the last index of the local log.
 * - A MsgApp is acknowledged at most up to its own last entry.
 */
#include "raft/internal.h"

static int handle_append(struct raft *r, const struct raft_message *m);
static int handle_heartbeat(struct raft *r, const struct raft_message *m);
static int handle_snapshot(struct raft *r, const struct raft_message *m);

/* Accepts the sender as the leader of this term and restarts the election timer. Returns false on a
 * leader, because a term has only one. */
static bool accept_leader(struct raft *r, const struct raft_message *m)
{
    ensure(m->term == r->term);
    if (r->role == RAFT_LEADER) {
        return false;
    }
    /* Raft paper 5.2: a candidate that hears from the leader of its term steps down. */
    if (r->role != RAFT_FOLLOWER) {
        raft_become_follower(r, m->term, m->from);
    }
    r->election_elapsed = 0;
    r->fast_election_ticks = 0;
    r->leader = m->from;
    return true;
}

int raft_on_append(struct raft *r, const struct raft_message *m)
{
    /* Only entries that wait for the disk can fill the log this far. The leader sends again. */
    bool is_full = raft_log_exceeds_backlog(&r->log, 2);
    return accept_leader(r, m) && !is_full ? handle_append(r, m) : 0;
}

int raft_on_heartbeat(struct raft *r, const struct raft_message *m)
{
    return accept_leader(r, m) ? handle_heartbeat(r, m) : 0;
}

int raft_on_snapshot(struct raft *r, const struct raft_message *m)
{
    return accept_leader(r, m) ? handle_snapshot(r, m) : 0;
}

static void acknowledge(struct raft *r, uint64_t to, raft_index index)
{
    ensure(index <= raft_log_last(&r->log));
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_APP_RESP, .to = to, .index = index});
}

/* The hint is the last local entry at or before the leader's previous index whose term is not above
 * the leader's previous term. A long divergent suffix then costs one round trip per term instead of
 * one per entry (a variant of the optimization at the end of Raft paper 5.3). */
static void reject_append(struct raft *r, const struct raft_message *m)
{
    raft_index last = raft_log_last(&r->log);
    raft_term hint_term;
    RAFT_TRACE(&r->tracer, RAFT_TRACE_APPEND_REJECTED, r->config.id,
               raft_log_term_or_zero(&r->log, m->index), m->index, m->log_term, m->index, m->from);
    raft_index hint =
        raft_log_find_by_term(&r->log, m->index < last ? m->index : last, m->log_term, &hint_term);
    ensure(hint <= last);
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_APP_RESP,
                                        .to = m->from,
                                        .index = m->index,
                                        .reject = true,
                                        .reject_hint = hint,
                                        .log_term = hint_term});
}

static int report_conflict(struct raft *r, uint64_t from, struct raft_entry_id leader_entry)
{
    raft_term local_term = raft_log_term_or_zero(&r->log, leader_entry.index);
    r->conflict =
        (struct raft_log_conflict){from, leader_entry.index, local_term, leader_entry.term};
    return ERR_CORRUPT;
}

/* Returns ERR_CORRUPT if the message conflicts with a locally committed entry.
 *
 * A leader has every committed entry (Raft paper 5.4) and never changes its own entries. A conflict
 * therefore means that a majority was restored from older disks and has committed different entries
 * since. Continuing would expose two histories to clients and count this member toward commits of
 * entries that it does not have. */
static int check_committed_prefix(struct raft *r, const struct raft_message *m)
{
    struct raft_entry_id id = {m->log_term, m->index};
    for (size_t i = 0; !raft_log_conflicts_with_committed(&r->log, id); i++) {
        if (i == m->entry_count || m->entries[i].index > r->log.committed) {
            return 0;
        }
        id = (struct raft_entry_id){m->entries[i].term, m->entries[i].index};
    }
    return report_conflict(r, m->from, id);
}

static int handle_append(struct raft *r, const struct raft_message *m)
{
    struct raft_log *l = &r->log;
    if (check_committed_prefix(r, m) != 0) {
        return ERR_CORRUPT;
    }
    if (m->index < l->committed) {
        /* Acknowledge only what the leader sent. Its log may differ after that. */
        raft_index last_sent = m->index + m->entry_count;
        r->leader_log_verified = r->leader_log_verified || last_sent >= l->committed;
        acknowledge(r, m->from, last_sent < l->committed ? last_sent : l->committed);
        return 0;
    }
    /* Raft paper 5.3: the consistency check. The previous entry must match. */
    if (!raft_log_matches(l, (struct raft_entry_id){m->log_term, m->index})) {
        reject_append(r, m);
        return 0;
    }
    raft_index conflict = raft_log_find_conflict(l, m->entries, m->entry_count);
    if (conflict != 0) {
        if (conflict <= l->committed) { /* possible only if a term is 0 */
            return report_conflict(r, m->from, (struct raft_entry_id){0, conflict});
        }
        size_t present_count = (size_t)(conflict - m->index - 1);
        ensure(conflict > m->index);
        ensure(present_count < m->entry_count);
        /* Raft paper 5.3: delete a conflicting entry and all that follow, then append. */
        raft_log_append(l, m->entries + present_count, m->entry_count - present_count);
    }
    raft_index last_new = m->index + m->entry_count;
    r->leader_log_verified = true;
    /* Raft paper, figure 2: commitIndex = min(leaderCommit, index of last new entry). */
    raft_log_commit_to(l, m->commit < last_new ? m->commit : last_new);
    acknowledge(r, m->from, last_new);
    return 0;
}

static int handle_heartbeat(struct raft *r, const struct raft_message *m)
{
    ensure(m->commit <= raft_log_last(&r->log)); /* checked by message_validate */
    /* A heartbeat's commit index never exceeds what this member acknowledged to that leader. */
    r->leader_log_verified = r->leader_log_verified || m->commit >= r->log.committed;
    raft_log_commit_to(&r->log, m->commit);
    r->binding_term = m->log_term;
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_HEARTBEAT_RESP,
                                        .to = m->from,
                                        .index = r->heartbeat_note,
                                        .context = m->context});
    return 0;
}

static bool conf_contains(const struct raft_conf_state *cs, uint64_t id)
{
    ensure(id != 0);
    return raft_ids_contains(&cs->voters, id) || raft_ids_contains(&cs->learners, id) ||
           raft_ids_contains(&cs->voters_outgoing, id);
}

/* Replaces the log and the configuration with the snapshot's. Returns false if the snapshot is not
 * needed or its configuration is unusable. */
static bool restore(struct raft *r, const struct raft_snapshot *s)
{
    struct raft_members members;
    struct raft_conf_state cs = s->meta.conf;
    struct raft_entry_id id = {s->meta.term, s->meta.index};
    if (id.index <= r->log.committed) {
        return false;
    }
    raft_ids_normalize(&cs.voters);
    raft_ids_normalize(&cs.learners);
    raft_ids_normalize(&cs.voters_outgoing);
    if (!conf_contains(&cs, r->config.id) ||
        raft_members_restore(r, &s->meta.conf, id.index, &members) != RAFT_CHANGER_OK) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_SNAPSHOT_NOT_MEMBER, r->config.id);
        return false;
    }
    struct raft_entry_id last = raft_log_last_id(&r->log);
    if (raft_log_matches(&r->log, id)) {
        ensure(id.index > r->log.committed);
        ensure(id.index <= last.index);
        /* Raft paper 7: the log already contains the snapshot's last entry, so keep it and only
         * advance the commit index. */
        RAFT_TRACE(&r->tracer, RAFT_TRACE_SNAPSHOT_FAST_FORWARD, r->config.id, r->log.committed,
                   last.index, last.term, id.index, id.term);
        raft_log_commit_to(&r->log, id.index);
        return false;
    }
    /* Raft paper 7: otherwise the snapshot supersedes the entire log. */
    raft_log_restore(&r->log, s);
    ensure(raft_log_last(&r->log) == id.index);
    ensure(r->log.committed == id.index);
    raft_switch_config(r, &members);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_RESTORED, r->config.id, r->log.committed,
               raft_log_last(&r->log), id.term, id.index, id.term);
    return true;
}

static int handle_snapshot(struct raft *r, const struct raft_message *m)
{
    const struct raft_snapshot_meta *meta = &m->snapshot->meta;
    struct raft_entry_id id = {meta->term, meta->index};
    if (raft_log_conflicts_with_committed(&r->log, id)) {
        return report_conflict(r, m->from, id);
    }
    if (restore(r, m->snapshot)) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_SNAPSHOT_RESTORED, r->config.id, r->log.committed,
                   meta->index, meta->term);
        acknowledge(r, m->from, raft_log_last(&r->log));
    } else {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_SNAPSHOT_IGNORED, r->config.id, r->log.committed,
                   meta->index, meta->term);
        acknowledge(r, m->from, r->log.committed);
    }
    return 0;
}
