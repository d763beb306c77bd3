/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/replica.h"

#include "base/bytes.h"
#include "base/thread_role.h"
#include "replica/internal.h"

static int create_raft(struct replica *r, const struct raft_boot *boot)
{
    uint64_t message_max = r->config.message_bytes_max;
    uint64_t backlog =
        r->config.backlog_bytes_max == 0 ? REPLICA_BACKLOG_BYTES : r->config.backlog_bytes_max;
    struct raft_config rc = {
        .id = r->config.member_id,
        .election_ticks = r->config.election_ticks,
        .heartbeat_ticks = 1,
        .seed = r->config.raft_seed,
        .msg_bytes_max = message_max == 0 ? REPLICA_MESSAGE_BYTES : message_max,
        .inflight_max = REPLICA_INFLIGHT,
        .log_bytes_max = r->config.log_bytes_max,
        .check_quorum = true,
        .pre_vote = r->config.pre_vote,
        .offers_bound_proposals = true,
        .applying_bytes_max = backlog / 2,
        .backlog_bytes_max = backlog,
        .trace = replica_on_trace,
    };
    rc.inflight_bytes_max = u64_max(backlog / 2, rc.msg_bytes_max);
    ensure(r->raft == NULL);
    return raft_create(&rc, boot, &r->raft);
}

int replica_create(const struct replica_config *config, const struct raft_boot *boot,
                   raft_index snapshot_index, struct replica **out)
{
    struct replica *r = mem_zalloc(sizeof(*r));
    r->config = *config;
    r->conf = boot->conf;
    int err = create_raft(r, boot);
    if (err != 0) {
        mem_free(r);
        return err;
    }
    ensure(snapshot_index <= raft_log_last_index(r->raft));
    replica_appends_init(r, raft_log_last_index(r->raft));
    replica_snapshots_init(r, snapshot_index);
    *out = r;
    return 0;
}

void replica_destroy(struct replica *r)
{
    replica_appends_deinit(r);
    replica_snapshots_deinit(r);
    raft_destroy(r->raft);
    mem_free(r);
}

int replica_bootstrap(struct replica *r, const struct raft_entry *entries, size_t count)
{
    ensure(r->started_ms == 0); /* before the first step */
    ensure(count > 0);
    return raft_bootstrap(r->raft, entries, count);
}

void replica_begin_step(struct replica *r, uint64_t now_ms)
{
    assert_thread(THREAD_MAIN);
    now_ms = now_ms > r->now_ms ? now_ms : r->now_ms; /* tolerate a clock that steps back */
    r->now_ms = now_ms;
    r->messages = NULL;
    r->message_count = 0;
    replica_appends_begin(r);
    if (r->started_ms == 0) {
        r->started_ms = now_ms;
        replica_leader_unknown_since(r, now_ms);
    }
}

void replica_stop(struct replica *r)
{
    r->is_stopping = true;
}

/* ---- input to raft ---- */

void replica_tick(struct replica *r)
{
    ensure(!replica_has_messages(r));
    if (replica_leader(r) == 0 && replica_votes_are_slow(r)) {
        return; /* otherwise each election would be abandoned before it could end */
    }
    struct raft_event ev = {.type = RAFT_EV_TICK};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0 || err == ERR_DROPPED);
}

/* Once peers are connected, fast-forwards the election timer to shorten the first election
 * (peer-protocol 5.1). */
static void advance_ticks(struct replica *r)
{
    bool is_in_window = r->now_ms < r->started_ms + REPLICA_ADVANCE_WINDOW_MS;
    if (r->has_advanced_ticks || !is_in_window || replica_active_count(r) < 2 ||
        replica_leader(r) != 0 || !r->config.advance_ticks) {
        return;
    }
    r->has_advanced_ticks = true;
    for (uint32_t i = 0; i + 2 < r->config.election_ticks; i++) {
        replica_tick(r);
    }
}

void replica_peer_active(struct replica *r, uint64_t id, bool is_active)
{
    replica_peer_record(r, id, is_active);
    if (is_active) {
        advance_ticks(r);
    }
}

/* Maps drops caused by an election or a leadership transfer to ERR_AGAIN, so that the caller
 * retries instead of failing the request. */
static int proposal_result(const struct replica *r, int err)
{
    ensure(err != ERR_AGAIN); /* raft never returns it */
    enum raft_drop_reason reason = raft_drop_reason(r->raft);
    bool is_transient = reason == RAFT_DROP_NO_LEADER || reason == RAFT_DROP_TRANSFERRING;
    return err == ERR_DROPPED && is_transient ? ERR_AGAIN : err;
}

int replica_message(struct replica *r, const struct raft_message *m)
{
    ensure(!replica_has_messages(r));
    struct raft_event ev = {.type = RAFT_EV_MESSAGE, .message = m};
    if (m->type == RAFT_MSG_SNAP) {
        return ERR_MALFORMED; /* a snapshot must arrive with its database */
    }
    if (m->type == RAFT_MSG_TIMEOUT_NOW && (r->is_stopping || replica_has_resigned(r))) {
        return 0; /* this member is stopping too; the leader will try another */
    }
    replica_note_leader_contact(r, m);
    int err = raft_step(r->raft, &ev);
    return m->type == RAFT_MSG_PROP ? proposal_result(r, err) : err;
}

struct raft_log_conflict replica_log_conflict(const struct replica *r)
{
    return raft_log_conflict(r->raft);
}

int replica_propose(struct replica *r, const struct raft_entry *entries, size_t count,
                    bool is_bound)
{
    ensure(!replica_has_messages(r));
    ensure(count > 0);
    struct raft_event ev = {
        .type = RAFT_EV_PROPOSE, .entries = entries, .entry_count = count, .is_bound = is_bound};
    return proposal_result(r, raft_step(r->raft, &ev));
}

void replica_set_heartbeat_note(struct replica *r, uint64_t note)
{
    raft_set_heartbeat_note(r->raft, note);
}

int replica_read_index(struct replica *r, const struct raft_context *context)
{
    ensure(!replica_has_messages(r));
    ensure(context->len > 0);
    struct raft_event ev = {.type = RAFT_EV_READ_INDEX, .context = *context};
    return raft_step(r->raft, &ev);
}

void replica_applied(struct replica *r, raft_index index)
{
    ensure(!replica_has_messages(r));
    ensure(index <= replica_durable_index(r));
    struct raft_event ev = {.type = RAFT_EV_APPLIED, .index = index};
    int err = raft_step(r->raft, &ev);
    ensure(err == 0);
}

int replica_change_members(struct replica *r, const struct raft_conf_change_v2 *cc)
{
    ensure(!replica_has_messages(r));
    return raft_apply_conf_change(r->raft, cc, &r->conf);
}

int replica_entries_read(struct replica *r, const struct raft_log_read *read,
                         const struct raft_entry *entries, size_t count)
{
    ensure(!replica_has_messages(r));
    ensure(read->lo < read->hi);
    struct raft_event ev = {
        .type = RAFT_EV_ENTRIES_READ, .entries = entries, .entry_count = count, .read = *read};
    return raft_step(r->raft, &ev) == ERR_CORRUPT ? ERR_CORRUPT : 0;
}

/* ---- output from raft ---- */

bool replica_has_ready(const struct replica *r)
{
    return raft_has_ready(r->raft);
}

bool replica_ready(struct replica *r, struct replica_ready *out)
{
    ensure(!replica_has_messages(r)); /* a new Ready would discard them */
    if (!raft_has_ready(r->raft)) {
        return false;
    }
    struct raft_ready ready;
    raft_ready(r->raft, &ready);
    /* their order would be ambiguous */
    ensure(ready.snapshot == NULL || ready.committed_count == 0);
    *out = (struct replica_ready){
        .committed = ready.committed,
        .committed_count = ready.committed_count,
        .appliable = ready.appliable,
        .reads = ready.reads,
        .read_count = ready.read_count,
        .log_reads = ready.log_reads,
        .log_read_count = ready.log_read_count,
        .messages = ready.messages,
        .message_count = ready.message_count,
    };
    if (ready.has_append) {
        struct replica_install *install =
            ready.snapshot != NULL ? replica_install_accept(r, ready.snapshot) : NULL;
        replica_append_push(r, &ready, install);
        out->install = install;
    }
    replica_received_clear(r);
    r->messages = ready.messages;
    r->message_count = ready.message_count;
    if (ready.soft_changed) {
        replica_update_soft_state(r, &ready, out);
    }
    return true;
}

bool replica_has_messages(const struct replica *r)
{
    return r->message_count > 0;
}

void replica_take_work(struct replica *r, struct replica_work *out)
{
    assert_thread(THREAD_MAIN);
    out->messages = r->messages;
    out->message_count = r->message_count;
    out->save = replica_save_take(r);
    replica_appends_take(r, out);
}

/* ---- queries ---- */

void replica_status(const struct replica *r, struct raft_status *out)
{
    raft_status(r->raft, out);
}

size_t replica_progress(const struct replica *r, struct raft_member_status *out, size_t max)
{
    return raft_member_statuses(r->raft, out, max);
}

const struct raft_conf_state *replica_conf(const struct replica *r)
{
    return &r->conf;
}

const struct raft *replica_raft(const struct replica *r)
{
    return r->raft;
}

void replica_check(const struct replica *r)
{
    ensure(replica_snapshot_index(r) <= replica_durable_index(r));
    raft_check(r->raft);
}
