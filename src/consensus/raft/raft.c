/* SPDX-License-Identifier: Apache-2.0
 *
 * Entry points of the Raft state machine: creation, event dispatch, message validation, the term
 * rules (Raft paper 5.1) and building a Ready.
 */
#include "raft/internal.h"

#include "base/bytes.h"
#include "base/thread_role.h"
#include "base/limits.h"

/* No real cluster reaches this term or index. Larger values from a peer or a file are rejected, so
 * that additions cannot overflow. */
#define TERM_INDEX_MAX (UINT64_MAX / 2)

static int config_validate(const struct raft_config *c);
static int boot_validate(const struct raft_boot *boot);
static int step_message(struct raft *r, const struct raft_message *m);
static int message_validate(const struct raft *r, const struct raft_message *m);
static bool handle_higher_term(struct raft *r, const struct raft_message *m);
static void handle_lower_term(struct raft *r, const struct raft_message *m);
static void handle_appended(struct raft *r, const struct raft_append_ack *ack);
static void handle_applied(struct raft *r, raft_index index);
static void fill_storage_write(struct raft *r, struct raft_ready *out);

static struct raft_hard_state hard_state(const struct raft *r)
{
    return (struct raft_hard_state){r->term, r->vote, r->log.committed};
}

static bool hard_states_equal(const struct raft_hard_state *a, const struct raft_hard_state *b)
{
    return a->term == b->term && a->vote == b->vote && a->commit == b->commit;
}

static void init(struct raft *r, const struct raft_config *config, const struct raft_boot *boot)
{
    r->config = *config;
    struct raft_config *c = &r->config;
    c->applying_bytes_max = c->applying_bytes_max == 0 ? c->msg_bytes_max : c->applying_bytes_max;
    /* Any positive limit admits one entry, however large it is. */
    c->applying_bytes_max = c->applying_bytes_max == 0 ? 1 : c->applying_bytes_max;
    c->uncommitted_bytes_max =
        c->uncommitted_bytes_max == 0 ? UINT64_MAX : c->uncommitted_bytes_max;
    c->log_bytes_max = c->log_bytes_max == 0 ? LIMIT_RAFT_LOG_BYTES : c->log_bytes_max;
    r->tracer = (struct raft_tracer){c->trace, c->trace_arg, r};
    prng_init(&r->prng, c->seed);
    raft_log_init(&r->log, boot->base, c->log_bytes_max, c->applying_bytes_max);
    r->log.backlog_bytes_max = c->backlog_bytes_max;
    r->log.tracer = &r->tracer;
    r->log.outbox = &r->outbox;
    raft_tracker_init(&r->tracker, c->inflight_max, c->inflight_bytes_max);
    r->snapshot = boot->snapshot;
}

static raft_index boot_last(const struct raft_boot *boot)
{
    return boot->outline_last != 0 ? boot->outline_last : boot->base.index + boot->entry_count;
}

static void load_log(struct raft *r, const struct raft_boot *boot)
{
    struct raft_log *l = &r->log;
    if (boot->outline_last != 0) {
        raft_log_load_outline(l, boot->entries, boot->entry_count, boot->outline_last);
    } else if (boot->entry_count > 0) {
        raft_log_append(l, boot->entries, boot->entry_count);
    }
    l->unstable_first = raft_log_last(l) + 1; /* loaded entries are durable */
    l->unwritten_first = l->unstable_first;
    r->term = boot->hard.term;
    r->vote = boot->hard.vote;
    if (boot->entry_count > 0 && raft_log_last_id(l).term > r->term) {
        /* A power failure lost the hard state that followed the first entries of this term. A vote
         * in that term would have been durable before those entries, so there was none. */
        r->term = raft_log_last_id(l).term;
        r->vote = 0;
    }
    /* The commit index is saved lazily, but every applied entry was committed. */
    raft_log_commit_to(l, boot->hard.commit);
    raft_log_commit_to(l, boot->applied);
    if (boot->applied > 0) {
        raft_log_applied_to(l, boot->applied);
    }
}

int raft_create(const struct raft_config *config, const struct raft_boot *boot,
                struct raft **out_raft)
{
    struct raft_members members;
    assert_thread(THREAD_MAIN);
    int rv = config_validate(config);
    if (rv == 0) {
        rv = boot_validate(boot);
    }
    if (rv != 0) {
        return rv;
    }
    struct raft *r = mem_zalloc(sizeof(*r));
    init(r, config, boot);
    if (raft_members_restore(r, &boot->conf, boot_last(boot), &members) != RAFT_CHANGER_OK) {
        raft_destroy(r);
        return ERR_CORRUPT;
    }
    raft_switch_config(r, &members);
    load_log(r, boot);
    raft_become_follower(r, r->term, 0);
    r->prev_hard = hard_state(r);
    struct raft_entry_id end = raft_log_last_id(&r->log);
    RAFT_TRACE(&r->tracer, RAFT_TRACE_CREATED, config->id, r->term, r->log.committed,
               r->log.applied, end.index, end.term);
    *out_raft = r;
    return 0;
}

void raft_destroy(struct raft *r)
{
    if (r == NULL) {
        return;
    }
    assert_thread(THREAD_MAIN);
    raft_log_deinit(&r->log);
    raft_outbox_deinit(&r->outbox);
    raft_readonly_deinit(&r->reads);
    raft_tracker_deinit(&r->tracker);
    mem_free(r);
}

int raft_bootstrap(struct raft *r, const struct raft_entry *entries, size_t count)
{
    struct raft_conf_state conf;
    struct raft_conf_change_v2 cc;
    assert_thread(THREAD_MAIN);
    raft_outbox_recycle(&r->outbox);
    if (count == 0 || raft_log_last(&r->log) != 0) {
        return ERR_INVALID;
    }
    for (size_t i = 0; i < count; i++) {
        if (entries[i].type != RAFT_ENTRY_CONF_CHANGE ||
            raft_conf_change_decode(entries[i].type, entries[i].data, &cc) != 0) {
            return ERR_INVALID;
        }
    }
    r->prev_hard = (struct raft_hard_state){0};
    raft_become_follower(r, 1, 0);
    struct raft_entry *slots = raft_log_reserve(&r->log, count);
    for (size_t i = 0; i < count; i++) {
        slots[i] = entries[i];
        slots[i].term = 1;
        slots[i].index = i + 1;
    }
    raft_log_publish(&r->log, count);
    ensure(raft_log_last(&r->log) == count);
    raft_log_commit_to(&r->log, count);
    /* Activate the configuration now, so that the member can campaign. Applying the entries later
     * repeats the changes harmlessly. */
    for (size_t i = 0; i < count; i++) {
        int rv = raft_conf_change_decode(entries[i].type, entries[i].data, &cc);
        ensure(rv == 0);
        rv = raft_apply_conf_change(r, &cc, &conf);
        if (rv != 0) {
            return rv;
        }
    }
    return 0;
}

int raft_step(struct raft *r, const struct raft_event *ev)
{
    struct raft_message m;
    assert_thread(THREAD_MAIN);
    raft_outbox_recycle(&r->outbox);
    switch (ev->type) {
    case RAFT_EV_TICK: raft_tick(r); return 0;
    case RAFT_EV_MESSAGE: return step_message(r, ev->message);
    case RAFT_EV_PROPOSE:
        m = (struct raft_message){.type = RAFT_MSG_PROP,
                                  .from = r->config.id,
                                  .log_term = ev->is_bound ? r->term : 0,
                                  .entries = ev->entries,
                                  .entry_count = ev->entry_count};
        ensure(m.entry_count > 0 && (!ev->is_bound || raft_can_bind(r)));
        return raft_on_propose(r, &m);
    case RAFT_EV_CAMPAIGN:
        raft_maybe_campaign(r, r->config.pre_vote ? RAFT_CAMPAIGN_PRE_ELECTION
                                                  : RAFT_CAMPAIGN_ELECTION);
        return 0;
    case RAFT_EV_READ_INDEX:
        m = (struct raft_message){.type = RAFT_MSG_READ_INDEX, .context = ev->context};
        return raft_on_read_index(r, &m);
    case RAFT_EV_APPENDED: handle_appended(r, &ev->ack); return 0;
    case RAFT_EV_APPLIED: handle_applied(r, ev->index); return 0;
    case RAFT_EV_ENTRIES_READ: return raft_on_entries_read(r, ev);
    case RAFT_EV_UNREACHABLE: raft_on_unreachable(r, ev->member); return 0;
    case RAFT_EV_SNAPSHOT_STATUS: raft_on_snapshot_status(r, ev->member, ev->failed); return 0;
    case RAFT_EV_TRANSFER_LEADER:
        m = (struct raft_message){.type = RAFT_MSG_TRANSFER_LEADER, .from = ev->member};
        return raft_on_transfer_leader(r, &m);
    case RAFT_EV_FORGET_LEADER: raft_forget_leader(r); return 0;
    case RAFT_EV_PEER_DOWN: raft_on_peer_down(r, ev->member); return 0;
    }
    return ERR_INVALID;
}

void raft_set_heartbeat_note(struct raft *r, uint64_t note)
{
    r->heartbeat_note = note;
}

enum raft_drop_reason raft_drop_reason(const struct raft *r)
{
    return r->drop_reason;
}

struct raft_log_conflict raft_log_conflict(const struct raft *r)
{
    return r->conflict;
}

int raft_drop(struct raft *r, enum raft_drop_reason reason)
{
    ensure(reason != RAFT_DROP_NONE);
    r->drop_reason = reason;
    return ERR_DROPPED;
}

bool raft_has_ready(const struct raft *r)
{
    assert_thread(THREAD_MAIN);
    struct raft_hard_state hard = hard_state(r);
    return r->role != r->prev_role || r->leader != r->prev_leader ||
           !hard_states_equal(&hard, &r->prev_hard) ||
           (r->log.has_snapshot && !r->log.snapshot_is_written) ||
           !raft_outbox_is_empty(&r->outbox) || r->log.unwritten_first <= raft_log_last(&r->log) ||
           raft_log_has_next_committed(&r->log, r->config.apply_unstable) ||
           raft_log_needs_read(&r->log);
}

/* Returns the next entries to apply, or requests them from the WAL. */
static void fill_committed(struct raft *r, struct raft_ready *out)
{
    struct raft_log *l = &r->log;
    out->appliable = l->has_snapshot ? 0 : raft_log_appliable(l, r->config.apply_unstable);
    out->committed = raft_log_next_committed(l, r->config.apply_unstable, &out->committed_count);
    if (out->committed_count > 0) {
        raft_log_accept_applying(l, l->applying + out->committed_count, r->config.apply_unstable);
    } else if (r->outbox.committed.len > 0 && !l->has_snapshot) {
        out->committed = r->outbox.committed.data;
        out->committed_count = r->outbox.committed.len;
        ensure(out->committed->index == l->applying + 1);
        l->applying += out->committed_count;
    } else if (raft_log_needs_read(l)) {
        const struct raft_log_read read = {.to = r->config.id,
                                           .lo = l->applied + 1,
                                           .hi = u64_min(l->committed + 1, l->mem_first),
                                           .bytes_max = r->config.msg_bytes_max};
        raft_outbox_push_log_read(&r->outbox, &read);
        l->is_reading = true;
    }
}

void raft_ready(struct raft *r, struct raft_ready *out)
{
    assert_thread(THREAD_MAIN);
    raft_outbox_recycle(&r->outbox);
    raft_log_check_order(&r->log);
    *out = (struct raft_ready){.role = r->role, .leader = r->leader};
    out->soft_changed = r->role != r->prev_role || r->leader != r->prev_leader;
    r->prev_role = r->role;
    r->prev_leader = r->leader;
    fill_committed(r, out);
    raft_outbox_resolve(&r->outbox, out);
    fill_storage_write(r, out);
}

void raft_set_snapshot(struct raft *r, const struct raft_snapshot *snapshot)
{
    assert_thread(THREAD_MAIN);
    ensure(snapshot->meta.index <= r->log.committed);
    raft_outbox_recycle(&r->outbox);
    r->snapshot = *snapshot;
}

void raft_log_compact(struct raft *r, raft_index index)
{
    assert_thread(THREAD_MAIN);
    raft_outbox_recycle(&r->outbox);
    raft_log_compact_to(&r->log, index);
}

void raft_send(struct raft *r, const struct raft_message *message)
{
    struct raft_message m = *message;
    bool is_vote = m.type == RAFT_MSG_VOTE || m.type == RAFT_MSG_VOTE_RESP ||
                   m.type == RAFT_MSG_PRE_VOTE || m.type == RAFT_MSG_PRE_VOTE_RESP;
    ensure(m.to != 0);
    m.from = m.from == 0 ? r->config.id : m.from;
    /* Callers set the term only for vote messages. Proposals and reads are sent without a term. */
    ensure(is_vote ? m.term != 0 : m.term == 0);
    if (!is_vote && m.type != RAFT_MSG_PROP && m.type != RAFT_MSG_READ_INDEX) {
        m.term = r->term;
    } else if (m.type == RAFT_MSG_PROP && m.log_term != 0) {
        m.term = m.log_term - 1; /* see propose.c */
    }
    /* Thesis 3.8: these messages depend on entries, a vote or a term that must be durable first.
     * That includes MsgVote. A candidate can win without its own vote, and if it then lost the term
     * in a crash, it could lead the same term again with different entries. */
    if (m.type == RAFT_MSG_APP_RESP || m.type == RAFT_MSG_VOTE_RESP ||
        m.type == RAFT_MSG_PRE_VOTE_RESP ||
        (m.type == RAFT_MSG_VOTE && !r->config.unsafe_early_vote_requests)) {
        raft_outbox_push_synced(&r->outbox, &m);
        return;
    }
    ensure(m.to != r->config.id);
    raft_outbox_push(&r->outbox, &m);
}

static int config_validate(const struct raft_config *c)
{
    bool ok = c->id != 0 && c->heartbeat_ticks > 0 && c->election_ticks > c->heartbeat_ticks &&
              c->inflight_max > 0 &&
              (c->inflight_bytes_max == 0 || c->inflight_bytes_max >= c->msg_bytes_max) &&
              (c->read_mode != RAFT_READ_LEASE_BASED || c->check_quorum);
    return ok ? 0 : ERR_INVALID;
}

static int boot_validate(const struct raft_boot *boot)
{
    struct raft_entry_id prev = boot->base;
    if (prev.index > TERM_INDEX_MAX || prev.term > TERM_INDEX_MAX ||
        boot->hard.term > TERM_INDEX_MAX) {
        return ERR_CORRUPT;
    }
    for (size_t i = 0; i < boot->entry_count; i++) {
        const struct raft_entry *e = &boot->entries[i];
        raft_index index_max = i == 0 ? prev.index + 1 : boot_last(boot);
        if (e->index <= prev.index || e->index > index_max || e->term < prev.term ||
            e->term > TERM_INDEX_MAX) {
            return ERR_CORRUPT;
        }
        prev = (struct raft_entry_id){e->term, e->index};
    }
    if (boot->hard.commit > boot_last(boot) || boot->applied > boot_last(boot)) {
        return ERR_CORRUPT;
    }
    if (!raft_hard_state_is_empty(&boot->hard) && boot->hard.commit < boot->base.index &&
        boot->applied < boot->base.index) {
        return ERR_CORRUPT;
    }
    return boot->applied != 0 && boot->applied < boot->base.index ? ERR_CORRUPT : 0;
}

static int (*const message_handlers[RAFT_MSG_TYPE_END])(struct raft *,
                                                        const struct raft_message *) = {
    [RAFT_MSG_PROP] = raft_on_propose,
    [RAFT_MSG_APP] = raft_on_append,
    [RAFT_MSG_APP_RESP] = raft_on_append_resp,
    [RAFT_MSG_VOTE] = raft_on_vote,
    [RAFT_MSG_VOTE_RESP] = raft_on_vote_resp,
    [RAFT_MSG_SNAP] = raft_on_snapshot,
    [RAFT_MSG_HEARTBEAT] = raft_on_heartbeat,
    [RAFT_MSG_HEARTBEAT_RESP] = raft_on_heartbeat_resp,
    [RAFT_MSG_TRANSFER_LEADER] = raft_on_transfer_leader,
    [RAFT_MSG_TIMEOUT_NOW] = raft_on_timeout_now,
    [RAFT_MSG_READ_INDEX] = raft_on_read_index,
    [RAFT_MSG_READ_INDEX_RESP] = raft_on_read_index_resp,
    [RAFT_MSG_PRE_VOTE] = raft_on_vote,
    [RAFT_MSG_PRE_VOTE_RESP] = raft_on_vote_resp,
};

static bool is_response(enum raft_message_type type)
{
    return type == RAFT_MSG_APP_RESP || type == RAFT_MSG_VOTE_RESP ||
           type == RAFT_MSG_HEARTBEAT_RESP || type == RAFT_MSG_READ_INDEX_RESP ||
           type == RAFT_MSG_PRE_VOTE_RESP;
}

static int step_message(struct raft *r, const struct raft_message *m)
{
    int rv = message_validate(r, m);
    if (rv != 0) {
        if (rv == ERR_CORRUPT) { /* only heartbeats cause this */
            r->conflict = (struct raft_log_conflict){.from = m->from, .index = m->commit};
        }
        return rv;
    }
    if (is_response(m->type) && m->from != r->config.id &&
        raft_members_get(&r->tracker.members, m->from) == NULL) {
        return ERR_NOT_FOUND;
    }
    if (m->type == RAFT_MSG_PROP && m->log_term != 0) {
        return raft_on_bound_proposal(r, m);
    }
    if (m->term > r->term && !handle_higher_term(r, m)) {
        return 0;
    }
    /* Raft paper 5.1: reject messages with a stale term. */
    if (m->term != 0 && m->term < r->term) {
        handle_lower_term(r, m);
        return 0;
    }
    ensure(m->term <= r->term || m->type == RAFT_MSG_PRE_VOTE || m->type == RAFT_MSG_PRE_VOTE_RESP);
    return message_handlers[m->type](r, m);
}

/* Returns true if the indexes are contiguous and the terms neither decrease nor exceed the
 * message's term. */
static bool entries_are_valid(const struct raft_message *m)
{
    struct raft_entry_id prev = {m->log_term, m->index};
    for (size_t i = 0; i < m->entry_count; i++) {
        const struct raft_entry *e = &m->entries[i];
        if (e->index != prev.index + 1 || e->term < prev.term) {
            return false;
        }
        prev = (struct raft_entry_id){e->term, e->index};
    }
    return prev.term <= m->term;
}

/* A member receives its own acknowledgements and votes, and its own requests when another member
 * forwards them back. */
static bool may_come_from_self(enum raft_message_type type)
{
    return type == RAFT_MSG_APP_RESP || type == RAFT_MSG_VOTE_RESP ||
           type == RAFT_MSG_PRE_VOTE_RESP || type == RAFT_MSG_PROP || type == RAFT_MSG_READ_INDEX ||
           type == RAFT_MSG_TRANSFER_LEADER;
}

/* A message with the local ID as sender may have come from the network, so its term is checked
 * too. */
static bool term_is_possible(const struct raft *r, const struct raft_message *m)
{
    return m->term <= (m->from == r->config.id ? r->term + 1 : TERM_INDEX_MAX);
}

static int message_validate(const struct raft *r, const struct raft_message *m)
{
    if (m->type >= RAFT_MSG_TYPE_END || message_handlers[m->type] == NULL || m->from == 0 ||
        m->context.len > RAFT_CONTEXT_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    if ((m->from == r->config.id && !may_come_from_self(m->type)) || !term_is_possible(r, m)) {
        return ERR_MALFORMED;
    }
    switch (m->type) {
    case RAFT_MSG_PROP: return m->entry_count > 0 ? 0 : ERR_MALFORMED;
    case RAFT_MSG_READ_INDEX:
    case RAFT_MSG_TRANSFER_LEADER: return 0; /* the term may be 0 */
    case RAFT_MSG_APP: return m->term != 0 && entries_are_valid(m) ? 0 : ERR_MALFORMED;
    case RAFT_MSG_SNAP:
        return m->term != 0 && m->snapshot != NULL && m->snapshot->meta.index != 0 &&
                       m->snapshot->meta.index <= TERM_INDEX_MAX &&
                       m->snapshot->meta.term <= m->term
                   ? 0
                   : ERR_MALFORMED;
    case RAFT_MSG_HEARTBEAT:
        /* The local log has lost entries that this member acknowledged. */
        if (m->term >= r->term && m->commit > raft_log_last(&r->log)) {
            return ERR_CORRUPT;
        }
        return m->term != 0 ? 0 : ERR_MALFORMED;
    case RAFT_MSG_APP_RESP:
    case RAFT_MSG_VOTE:
    case RAFT_MSG_VOTE_RESP:
    case RAFT_MSG_HEARTBEAT_RESP:
    case RAFT_MSG_TIMEOUT_NOW:
    case RAFT_MSG_READ_INDEX_RESP:
    case RAFT_MSG_PRE_VOTE:
    case RAFT_MSG_PRE_VOTE_RESP:
    case RAFT_MSG_TYPE_END: return m->term != 0 ? 0 : ERR_MALFORMED;
    }
    return ERR_MALFORMED;
}

/* Thesis 4.2.3: a member ignores vote requests within the minimum election timeout of hearing from
 * a leader. Requests that are part of a leadership transfer are exempt. */
static bool is_in_leader_lease(const struct raft *r, const struct raft_message *m)
{
    ensure(m->term > r->term);
    return r->config.check_quorum && r->leader != 0 &&
           r->election_elapsed < r->config.election_ticks && !raft_message_is_transfer_vote(m);
}

/* Returns false if the message must be dropped. */
static bool handle_higher_term(struct raft *r, const struct raft_message *m)
{
    bool is_vote = m->type == RAFT_MSG_VOTE || m->type == RAFT_MSG_PRE_VOTE;
    ensure(m->term > r->term);
    if (is_vote && is_in_leader_lease(r, m)) {
        struct raft_entry_id last = raft_log_last_id(&r->log);
        RAFT_TRACE(&r->tracer, RAFT_TRACE_VOTE_LEASE, r->config.id, last.term, last.index, r->vote,
                   m->type, m->from, m->log_term, m->index, r->term,
                   r->config.election_ticks - r->election_elapsed);
        return false;
    }
    /* Thesis 9.6: a pre-vote and its grant carry a future term, which must not be adopted. */
    if (m->type == RAFT_MSG_PRE_VOTE || (m->type == RAFT_MSG_PRE_VOTE_RESP && !m->reject)) {
        return true;
    }
    bool from_leader =
        m->type == RAFT_MSG_APP || m->type == RAFT_MSG_HEARTBEAT || m->type == RAFT_MSG_SNAP;
    RAFT_TRACE(&r->tracer, RAFT_TRACE_HIGHER_TERM, r->config.id, r->term, m->type, m->from,
               m->term);
    /* Raft paper 5.1: adopt a higher term and become a follower. */
    raft_become_follower(r, m->term, from_leader ? m->from : 0);
    return true;
}

static void handle_lower_term(struct raft *r, const struct raft_message *m)
{
    bool from_leader = m->type == RAFT_MSG_HEARTBEAT || m->type == RAFT_MSG_APP;
    ensure(m->term < r->term);
    if ((r->config.check_quorum || r->config.pre_vote) && from_leader) {
        /* With these options, vote requests do not spread a higher term. A member that reached a
         * higher term during a partition could then neither win nor rejoin. This response carries
         * its term and makes the leader step down. */
        raft_send(r, &(struct raft_message){.type = RAFT_MSG_APP_RESP, .to = m->from});
    } else if (m->type == RAFT_MSG_PRE_VOTE) {
        /* Ignoring the request could deadlock a cluster while pre-vote is being enabled. */
        struct raft_entry_id last = raft_log_last_id(&r->log);
        RAFT_TRACE(&r->tracer, RAFT_TRACE_VOTE_REJECTED, r->config.id, last.term, last.index,
                   r->vote, m->type, m->from, m->log_term, m->index, r->term);
        raft_send(
            r, &(struct raft_message){
                   .type = RAFT_MSG_PRE_VOTE_RESP, .to = m->from, .term = r->term, .reject = true});
    } else {
        RAFT_TRACE(&r->tracer, RAFT_TRACE_LOWER_TERM, r->config.id, r->term, m->type, m->from,
                   m->term);
    }
}

/* Handles the completion of an earlier Ready's storage write.
 *
 * An acknowledgement from an older term is ignored for entries, because a later write may be about
 * to overwrite them (the ABA problem: append, overwrite, append again). Every term change causes
 * its own write, whose acknowledgement covers the whole log at that time. */
static void handle_appended(struct raft *r, const struct raft_append_ack *ack)
{
    ensure(ack->term <= r->term);
    ensure(ack->snapshot_index <= r->log.committed);
    if (ack->last.index != 0) {
        if (ack->term == r->term) {
            raft_log_stable_to(&r->log, ack->last);
        } else {
            RAFT_TRACE(&r->tracer, RAFT_TRACE_STALE_APPEND, r->config.id, r->term, ack->term);
        }
    }
    if (ack->snapshot_index != 0) {
        /* A snapshot contains only committed state, so the term of the acknowledgement is
         * irrelevant. */
        raft_log_snapshot_installed(&r->log, ack->snapshot_index);
        handle_applied(r, ack->snapshot_index);
    }
}

static void handle_applied(struct raft *r, raft_index index)
{
    index = index > r->log.applied ? index : r->log.applied;
    ensure(index <= r->log.committed);
    uint64_t payload = raft_log_applied_to(&r->log, index);
    raft_maybe_auto_leave(r);
    /* `payload` lacks evicted entries, so the count restarts whenever all entries are applied. */
    bool has_remainder = payload < r->uncommitted_bytes && index < raft_log_last(&r->log);
    r->uncommitted_bytes = has_remainder ? r->uncommitted_bytes - payload : 0;
}

/* Fills in what the caller must persist and the acknowledgement for that write. */
static void fill_storage_write(struct raft *r, struct raft_ready *out)
{
    struct raft_log *l = &r->log;
    struct raft_hard_state hard = hard_state(r);
    raft_index last = raft_log_last(l);
    ensure(hard.term >= r->prev_hard.term);
    ensure(hard.commit >= r->prev_hard.commit);
    /* Raft paper 5.2: a vote never changes within a term. */
    out->hard_changed = !hard_states_equal(&hard, &r->prev_hard);
    ensure(hard.term > r->prev_hard.term || r->prev_hard.vote == 0 ||
           hard.vote == r->prev_hard.vote);
    out->hard = hard;
    if (l->unwritten_first <= last) {
        out->entries = raft_log_at(l, l->unwritten_first);
        out->entry_count = (size_t)(last + 1 - l->unwritten_first);
    }
    if (l->has_snapshot && !l->snapshot_is_written) {
        out->snapshot = &l->snapshot;
    }
    out->must_sync = out->entry_count > 0 || out->snapshot != NULL ||
                     hard.term != r->prev_hard.term || hard.vote != r->prev_hard.vote;
    out->has_append = out->entry_count > 0 || out->hard_changed || out->snapshot != NULL ||
                      out->messages_synced_count > 0;
    out->ack.term = r->term;
    /* Set even without new entries. The acknowledgement of their own write may be ignored as stale
     * (see handle_appended), and this one then replaces it. */
    if (raft_log_has_unstable(l)) {
        out->ack.last = raft_log_last_id(l);
        ensure(out->ack.last.term <= r->term);
    }
    out->ack.snapshot_index = out->snapshot != NULL ? out->snapshot->meta.index : 0;
    out->needs_ack = (out->has_append || r->config.apply_unstable) &&
                     (out->ack.last.index != 0 || out->ack.snapshot_index != 0);
    r->prev_hard = hard;
    raft_log_accept_unstable(l);
}
