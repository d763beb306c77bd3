/* SPDX-License-Identifier: Apache-2.0 */
#include "raft/internal.h"

static int handle_append(struct raft *r, const struct raft_message *m);
static int handle_heartbeat(struct raft *r, const struct raft_message *m);
static int handle_snapshot(struct raft *r, const struct raft_message *m);

/* A message of this term's leader: a candidate has lost, a follower knows now.  False on a leader
 * (there is no other one in its term). */
static bool accept_leader(struct raft *r, const struct raft_message *m)
{
    ensure(m->term == r->term);
    if (r->role == RAFT_LEADER) {
        return false;
    }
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
    return accept_leader(r, m) ? handle_append(r, m) : 0;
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
    ensure(index <= raft_log_last(&r->log)); /* never what we do not have */
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_APP_RESP, .to = to, .index = index});
}

/*
 * The hint is our best guess where the logs part: the last entry at or before the leader's one
 * whose term is not above its term.  So a long divergent tail costs a round a term, not one an
 * entry.
 */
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

/*
 * A leader has everything that was ever committed, and never changes what it has.  So what it shows
 * us at or before our commit index is what we have, or one of us stands on a disk from the past: a
 * majority came back with older copies, and has committed other entries since.  Whoever went on
 * here would show two truths, and count towards commits with entries that it does not have.
 */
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
        /* No more than it has shown: behind that its log may be another one. */
        raft_index last_sent = m->index + m->entry_count;
        r->leader_log_verified = r->leader_log_verified || last_sent >= l->committed;
        acknowledge(r, m->from, last_sent < l->committed ? last_sent : l->committed);
        return 0;
    }
    if (!raft_log_matches(l, (struct raft_entry_id){m->log_term, m->index})) {
        reject_append(r, m);
        return 0;
    }
    raft_index conflict = raft_log_find_conflict(l, m->entries, m->entry_count);
    if (conflict != 0) {
        if (conflict <= l->committed) { /* an entry without a term */
            return report_conflict(r, m->from, (struct raft_entry_id){0, conflict});
        }
        size_t present_count = (size_t)(conflict - m->index - 1);
        ensure(conflict > m->index);
        ensure(present_count < m->entry_count);
        raft_log_append(l, m->entries + present_count, m->entry_count - present_count);
    }
    raft_index last_new = m->index + m->entry_count;
    r->leader_log_verified = true;
    raft_log_commit_to(l, m->commit < last_new ? m->commit : last_new);
    acknowledge(r, m->from, last_new);
    return 0;
}

static int handle_heartbeat(struct raft *r, const struct raft_message *m)
{
    ensure(m->commit <= raft_log_last(&r->log)); /* or message_validate refused it */
    r->leader_log_verified =
        r->leader_log_verified || m->commit >= r->log.committed; /* we have acknowledged that */
    raft_log_commit_to(&r->log, m->commit);
    raft_send(r, &(struct raft_message){
                     .type = RAFT_MSG_HEARTBEAT_RESP, .to = m->from, .context = m->context});
    return 0;
}

static bool conf_contains(const struct raft_conf_state *cs, uint64_t id)
{
    ensure(id != 0);
    return raft_ids_contains(&cs->voters, id) || raft_ids_contains(&cs->learners, id) ||
           raft_ids_contains(&cs->voters_outgoing, id);
}

/* Replaces log and configuration by the snapshot's; false when it is not wanted. */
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
        /* We have all of it: only the commit index is news. */
        RAFT_TRACE(&r->tracer, RAFT_TRACE_SNAPSHOT_FAST_FORWARD, r->config.id, r->log.committed,
                   last.index, last.term, id.index, id.term);
        raft_log_commit_to(&r->log, id.index);
        return false;
    }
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
