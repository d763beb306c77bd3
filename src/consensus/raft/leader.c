/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader's side of log replication: sending entries, heartbeats and snapshots, handling the
 * responses, and advancing the commit index (Raft paper 5.3, 5.4.2 and 7).
 *
 * Each follower has a struct raft_progress. The leader probes until it finds the last common entry,
 * then pipelines batches up to the in-flight limit (thesis 10.2.2). What it sends depends on where
 * the follower's next entry is:
 *
 *   in memory   MsgApp
 *   evicted     a log read request, then MsgApp when RAFT_EV_ENTRIES_READ arrives
 *   compacted   MsgSnap
 *
 * The leader writes its own log in parallel with replication (thesis 10.2.1). It counts toward a
 * quorum through a MsgAppResp to itself, which arrives when the write is durable.
 *
 * Invariants:
 * - Only an entry of the current term is committed by counting replicas.
 * - No `match` exceeds the leader's last index.
 * - While `is_reading` is set, no MsgApp is sent to that follower.
 */
#include "raft/internal.h"

static bool maybe_send_snapshot(struct raft *r, struct raft_progress *pr);
static bool send_entries(struct raft *r, struct raft_progress *pr, raft_term prev_term,
                         const struct raft_entry *entries, size_t count);
static void request_log_read(struct raft *r, struct raft_progress *pr);
static void handle_rejection(struct raft *r, struct raft_progress *pr,
                             const struct raft_message *m);
static void handle_acceptance(struct raft *r, struct raft_progress *pr,
                              const struct raft_message *m);

struct raft_progress *raft_leader_progress(struct raft *r, uint64_t member)
{
    struct raft_progress *pr = raft_members_find(&r->tracker.members, member);
    ensure(r->role == RAFT_LEADER);
    if (pr == NULL) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_NO_PROGRESS, r->config.id, member);
    }
    return pr;
}

static void send_append(struct raft *r, struct raft_progress *pr)
{
    ensure(pr->id != r->config.id);
    (void)raft_maybe_send_append(r, pr, true);
}

bool raft_maybe_send_append(struct raft *r, struct raft_progress *pr, bool send_if_empty)
{
    struct raft_log *l = &r->log;
    raft_term prev_term;
    size_t count = 0;
    ensure(r->role == RAFT_LEADER);
    ensure(pr->next > pr->match);
    if (raft_progress_is_paused(pr) || pr->is_reading) {
        return false;
    }
    if (!raft_log_term_at(l, pr->next - 1, &prev_term)) {
        return maybe_send_snapshot(r, pr); /* Raft paper 7: the entries were compacted */
    }
    raft_index last = raft_log_last(l);
    bool window_is_open =
        pr->state != RAFT_PROGRESS_REPLICATE || !raft_inflights_is_full(&pr->inflights);
    if (window_is_open && pr->next <= last) {
        if (pr->next < l->mem_first) {
            request_log_read(r, pr);
            return false;
        }
        count = raft_log_limit(l, pr->next, last + 1, r->config.msg_bytes_max);
    }
    if (count == 0 && !send_if_empty) {
        return false;
    }
    return send_entries(r, pr, prev_term, count > 0 ? raft_log_at(l, pr->next) : NULL, count);
}

void raft_broadcast_append(struct raft *r)
{
    struct raft_members *m = &r->tracker.members;
    ensure(r->role == RAFT_LEADER);
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->list[i].id != r->config.id) {
            send_append(r, &m->list[i]);
        }
    }
}

void raft_broadcast_heartbeat(struct raft *r)
{
    struct raft_members *m = &r->tracker.members;
    struct raft_context context = raft_readonly_context(&r->reads);
    ensure(r->role == RAFT_LEADER);
    for (uint32_t i = 0; i < m->count; i++) {
        struct raft_progress *pr = &m->list[i];
        if (pr->id == r->config.id) {
            continue;
        }
        /* Cap the commit index at `match`, because the follower's log may differ after it. */
        raft_index commit = pr->match < r->log.committed ? pr->match : r->log.committed;
        raft_send(r,
                  &(struct raft_message){.type = RAFT_MSG_HEARTBEAT,
                                         .to = pr->id,
                                         .log_term = r->config.offers_bound_proposals ? r->term : 0,
                                         .commit = commit,
                                         .context = context});
        pr->sent_commit = commit;
    }
}

/* Raft paper 5.3: an entry is committed once a majority has stored it. */
bool raft_maybe_commit(struct raft *r)
{
    raft_index index = raft_tracker_committed(&r->tracker);
    struct raft_entry_id id = {r->term, index};
    ensure(r->role == RAFT_LEADER);
    /* Raft paper 5.4.2: counting replicas commits only entries of the current term. */
    if (index <= r->log.committed || !raft_log_matches(&r->log, id)) {
        return false;
    }
    raft_log_commit_to(&r->log, index);
    return true;
}

int raft_on_append_resp(struct raft *r, const struct raft_message *m)
{
    ensure(m->term == r->term);
    if (r->role != RAFT_LEADER) {
        return 0;
    }
    struct raft_progress *pr = raft_leader_progress(r, m->from);
    if (pr == NULL) {
        return 0;
    }
    if (!m->reject && m->index > raft_log_last(&r->log)) {
        return ERR_MALFORMED; /* acknowledges entries that were never sent */
    }
    if (m->reject && m->from == r->config.id) {
        return ERR_MALFORMED; /* a leader never rejects its own entries */
    }
    pr->recent_active = true;
    if (m->reject) {
        handle_rejection(r, pr, m);
    } else {
        handle_acceptance(r, pr, m);
    }
    return 0;
}

int raft_on_heartbeat_resp(struct raft *r, const struct raft_message *m)
{
    ensure(m->term == r->term);
    if (r->role != RAFT_LEADER) {
        return 0;
    }
    struct raft_progress *pr = raft_leader_progress(r, m->from);
    if (pr == NULL) {
        return 0;
    }
    pr->recent_active = true;
    pr->flow_paused = false;
    /* Send even if the window is full, because all of it may have been lost. Also send to a probed
     * follower that is up to date, whose response moves it to REPLICATE. In both cases the MsgApp
     * is empty. */
    if (pr->match < raft_log_last(&r->log) || pr->state == RAFT_PROGRESS_PROBE) {
        send_append(r, pr);
    }
    /* Thesis 6.4: heartbeat responses confirm leadership for pending reads. */
    raft_reads_confirm(r, m->from, &m->context);
    return 0;
}

void raft_on_unreachable(struct raft *r, uint64_t member)
{
    struct raft_progress *pr = r->role == RAFT_LEADER ? raft_leader_progress(r, member) : NULL;
    if (pr == NULL) {
        return;
    }
    /* The pipelined messages were probably lost. */
    if (pr->state == RAFT_PROGRESS_REPLICATE) {
        raft_progress_become_probe(pr);
    }
    RAFT_TRACE_WITH_SUBJECT(&r->tracer, RAFT_TRACE_UNREACHABLE, pr, r->config.id, member);
}

void raft_on_snapshot_status(struct raft *r, uint64_t member, bool failed)
{
    struct raft_progress *pr = r->role == RAFT_LEADER ? raft_leader_progress(r, member) : NULL;
    if (pr == NULL || pr->state != RAFT_PROGRESS_SNAPSHOT) {
        return;
    }
    ensure(pr->id != r->config.id);
    if (failed) {
        pr->pending_snapshot = 0; /* do not probe from a snapshot that never arrived */
    }
    raft_progress_become_probe(pr);
    RAFT_TRACE_WITH_SUBJECT(&r->tracer,
                            failed ? RAFT_TRACE_SNAPSHOT_FAILED : RAFT_TRACE_SNAPSHOT_SUCCEEDED, pr,
                            r->config.id, member);
    /* After success, wait for the MsgAppResp. After failure, wait for the next heartbeat. */
    pr->flow_paused = true;
}

/* Returns true if the entries read from the WAL have the indexes and terms that the log expects. */
static bool read_is_valid(const struct raft *r, const struct raft_event *ev)
{
    for (size_t i = 0; i < ev->entry_count; i++) {
        const struct raft_entry *e = &ev->entries[i];
        if (e->index != ev->read.lo + i ||
            !raft_log_matches(&r->log, (struct raft_entry_id){e->term, e->index})) {
            return false;
        }
    }
    return true;
}

/* Queues entries that this member has read for applying, in any role. */
static int handle_own_read(struct raft *r, const struct raft_event *ev)
{
    bool is_stale = ev->read.lo <= r->log.base.index; /* a snapshot has replaced the log */
    if (!is_stale && (ev->entry_count == 0 || !read_is_valid(r, ev))) {
        return ERR_CORRUPT;
    }
    ensure(ev->entry_count <= ev->read.hi - ev->read.lo);
    r->log.is_reading = false;
    for (size_t i = 0; !is_stale && i < ev->entry_count; i++) {
        raft_outbox_retain(&r->outbox, ev->entries[i].owner);
        RAFT_VEC_PUSH(&r->outbox.committed, ev->entries[i]);
    }
    return 0;
}

int raft_on_entries_read(struct raft *r, const struct raft_event *ev)
{
    raft_term prev_term;
    struct raft_progress *pr = raft_members_find(&r->tracker.members, ev->read.to);
    ensure(ev->read.lo < ev->read.hi);
    if (ev->read.to == r->config.id) {
        return handle_own_read(r, ev);
    }
    if (r->role != RAFT_LEADER || r->term != ev->read.term || pr == NULL || !pr->is_reading) {
        return 0; /* stale result */
    }
    pr->is_reading = false;
    if (pr->next != ev->read.lo || raft_progress_is_paused(pr)) {
        send_append(r, pr); /* the progress changed during the read */
        return 0;
    }
    if (!raft_log_term_at(&r->log, pr->next - 1, &prev_term) || ev->entry_count == 0) {
        (void)maybe_send_snapshot(r, pr);
        return 0;
    }
    if (!read_is_valid(r, ev)) {
        return ERR_CORRUPT;
    }
    for (size_t i = 0; i < ev->entry_count; i++) {
        raft_outbox_retain(&r->outbox, ev->entries[i].owner);
    }
    (void)send_entries(r, pr, prev_term, ev->entries, ev->entry_count);
    while (raft_maybe_send_append(r, pr, false)) {
    }
    return 0;
}

static bool maybe_send_snapshot(struct raft *r, struct raft_progress *pr)
{
    const struct raft_snapshot *s = &r->snapshot;
    ensure(pr->state != RAFT_PROGRESS_SNAPSHOT);
    if (!pr->recent_active) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_SNAPSHOT_INACTIVE, pr->id);
        return false;
    }
    if (s->meta.index == 0) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_SNAPSHOT_NONE, r->config.id, pr->id);
        return false;
    }
    RAFT_TRACE_WITH_SUBJECT(&r->tracer, RAFT_TRACE_SNAPSHOT_SENT, pr, r->config.id,
                            r->log.base.index + 1, r->log.committed, s->meta.index, s->meta.term,
                            pr->id);
    raft_progress_become_snapshot(pr, s->meta.index);
    RAFT_TRACE_WITH_SUBJECT(&r->tracer, RAFT_TRACE_PAUSED, pr, r->config.id, pr->id);
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_SNAP, .to = pr->id, .snapshot = s});
    return true;
}

static bool send_entries(struct raft *r, struct raft_progress *pr, raft_term prev_term,
                         const struct raft_entry *entries, size_t count)
{
    uint64_t payload = 0;
    ensure(count == 0 || entries[0].index == pr->next);
    for (size_t i = 0; i < count; i++) {
        payload += entries[i].data.len;
    }
    raft_send(r, &(struct raft_message){.type = RAFT_MSG_APP,
                                        .to = pr->id,
                                        .index = pr->next - 1,
                                        .log_term = prev_term,
                                        .commit = r->log.committed,
                                        .entries = entries,
                                        .entry_count = count});
    raft_progress_sent_entries(pr, count, payload);
    pr->sent_commit = r->log.committed;
    return true;
}

static void request_log_read(struct raft *r, struct raft_progress *pr)
{
    ensure(pr->next < r->log.mem_first);
    ensure(!pr->is_reading);
    struct raft_log_read read = {.to = pr->id,
                                 .lo = pr->next,
                                 .hi = r->log.mem_first,
                                 .bytes_max = r->config.msg_bytes_max,
                                 .term = r->term};
    pr->is_reading = true;
    raft_outbox_push_log_read(&r->outbox, &read);
}

/* Raft paper 5.3: after a rejection, decrease nextIndex and retry.
 *
 * The logs diverge at or before the follower's hint. Terms never decrease along a log, so the
 * follower cannot have an entry there with a term above the hint's term. The next probe therefore
 * uses the leader's last entry whose term is not above it. The follower applies the same rule, so
 * the search takes at most one round trip per term. */
static void handle_rejection(struct raft *r, struct raft_progress *pr, const struct raft_message *m)
{
    raft_index hint = m->reject_hint;
    raft_term ignored;
    ensure(m->reject);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_REJECTION, r->config.id, m->reject_hint, m->log_term, m->from,
               m->index);
    if (m->log_term > 0) {
        hint = raft_log_find_by_term(&r->log, hint, m->log_term, &ignored);
    }
    if (!raft_progress_maybe_decrease(pr, m->index, hint)) {
        return;
    }
    RAFT_TRACE_WITH_SUBJECT(&r->tracer, RAFT_TRACE_PROGRESS_DECREASED, pr, r->config.id, m->from);
    if (pr->state == RAFT_PROGRESS_REPLICATE) {
        raft_progress_become_probe(pr);
    }
    send_append(r, pr);
}

/* Returns true if the follower has caught up to the start of the leader's log and needs no
 * snapshot. It does not matter which snapshot it restored. */
static bool has_recovered(const struct raft *r, const struct raft_progress *pr)
{
    ensure(pr->state == RAFT_PROGRESS_SNAPSHOT);
    return pr->match >= r->log.base.index;
}

static void advance_state(struct raft *r, struct raft_progress *pr, raft_index index)
{
    ensure(pr->match >= index);
    switch (pr->state) {
    case RAFT_PROGRESS_PROBE: raft_progress_become_replicate(pr); break;
    case RAFT_PROGRESS_SNAPSHOT:
        if (has_recovered(r, pr)) {
            RAFT_TRACE_WITH_SUBJECT(&r->tracer, RAFT_TRACE_SNAPSHOT_RECOVERED, pr, r->config.id,
                                    pr->id);
            raft_progress_become_probe(pr);
            raft_progress_become_replicate(pr);
        }
        break;
    case RAFT_PROGRESS_REPLICATE: raft_inflights_free_to(&pr->inflights, index); break;
    }
}

static void handle_acceptance(struct raft *r, struct raft_progress *pr,
                              const struct raft_message *m)
{
    bool is_self = m->from == r->config.id;
    bool is_updated = raft_progress_maybe_update(pr, m->index);
    ensure(pr->match <= raft_log_last(&r->log));
    if (!is_updated && !(pr->match == m->index && pr->state == RAFT_PROGRESS_PROBE)) {
        return;
    }
    advance_state(r, pr, m->index);
    if (raft_maybe_commit(r)) {
        raft_release_deferred_reads(r);
        raft_broadcast_append(r);
    } else if (!is_self && raft_progress_can_bump_commit(pr, r->log.committed)) {
        send_append(r, pr); /* send the commit index before the next heartbeat */
    }
    /* The acknowledgement may have freed the window for several messages. */
    while (!is_self && raft_maybe_send_append(r, pr, false)) {
    }
    /* Thesis 3.10: send MsgTimeoutNow once the transferee has caught up. */
    if (m->from == r->transferee && pr->match == raft_log_last(&r->log)) {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_TRANSFER_CAUGHT_UP, r->config.id, m->from);
        raft_send_timeout_now(r, m->from);
    }
}
