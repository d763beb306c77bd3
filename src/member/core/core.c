/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates the core, dispatches its events and assembles each Ready. core.h describes the design and
 * the invariants.
 */
#include "core/core.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/thread_role.h"
#include "core/internal.h"
#include "core/v2_data.h"
#include "membership/v2store.h"

/* ---- lifecycle ---- */

static void config_copy(struct core *c, const struct core_config *config)
{
    ensure(config->compat != NULL);
    c->config = *config;
    c->member_id = config->replica.member_id;
    c->name = mem_strdup(config->name);
    c->client_urls = mem_alloc_array(config->client_url_count, sizeof(*c->client_urls));
    for (size_t i = 0; i < config->client_url_count; i++) {
        c->client_urls[i] = mem_strdup(config->client_urls[i]);
    }
}

static void config_free(struct core *c)
{
    for (size_t i = 0; i < c->config.client_url_count; i++) {
        mem_free(c->client_urls[i]);
    }
    mem_free(c->client_urls);
    mem_free(c->name);
}

static void init_components(struct core *c)
{
    ensure(c->member_id != 0); /* validated by replica_create */
    core_inflight_init(c);
    core_queue_init(c);
    core_proposals_init(c);
    core_quota_init(c);
    core_disk_init(c);
    core_reads_init(c);
    core_maintenance_init(c);
    core_leases_init(c);
    core_transfers_init(c);
    core_stop_init(c);
    core_sends_init(c);
}

/* A restore writes one entry of term 1 per member, and a Raft snapshot at the last of them. */
static bool is_newly_restored(const struct core_boot *boot)
{
    const struct raft_boot *r = boot->raft;
    ensure(r->applied == 0 || r->applied >= r->base.index);
    return r->base.term == 1 && r->base.index == r->conf.voters.count &&
           r->applied == r->base.index;
}

static struct state_machine *make_machine(const struct core *c, const struct core_boot *boot)
{
    struct raft_status st;
    replica_status(c->replica, &st);
    ensure(st.applied <= st.hard.commit);
    ensure(st.applied == boot->db->schema.consistent_index);
    const struct state_machine_config mc = {
        .member_id = c->member_id,
        .compat_version = c->config.compat,
        .max_learners = c->config.max_learners,
        .ignore_unknown_members = c->config.ignore_unknown_members,
        .compaction_batch = c->config.compaction_batch,
        .compaction_sleep_ms = c->config.compaction_sleep_ms,
        .has_persisted_checkpoints = c->config.has_persisted_checkpoints,
    };
    return state_machine_create(&mc, boot->db, st.applied, st.hard.commit);
}

int core_create(const struct core_config *config, const struct core_boot *boot, struct core **out)
{
    assert_thread(THREAD_MAIN);
    struct core *c = mem_zalloc(sizeof(*c));
    config_copy(c, config);
    int err = replica_create(&config->replica, boot->raft, boot->snapshot_index, &c->replica);
    if (err != 0) {
        config_free(c);
        mem_free(c);
        return err;
    }
    init_components(c);
    c->machine = make_machine(c, boot);
    core_cluster_start(c, is_newly_restored(boot), state_machine_committed(c->machine));
    core_compat_follow_cluster(c, false);
    *out = c;
    return 0;
}

void core_destroy(struct core *c)
{
    assert_thread(THREAD_MAIN);
    core_sends_deinit(c);
    core_install_deinit(c);
    state_machine_destroy(c->machine);
    replica_destroy(c->replica);
    core_proposals_deinit(c);
    core_queue_deinit(c);
    config_free(c);
    mem_free(c);
}

int core_bootstrap(struct core *c, const struct raft_entry *entries, size_t count)
{
    ensure(c->now_ms == 0); /* no event was processed yet */
    ensure(state_machine_applied(c->machine) == 0);
    return replica_bootstrap(c->replica, entries, count);
}

/* ---- events ---- */

static void on_tick(struct core *c)
{
    if (c->is_fenced) {
        core_parked_expire(c);
        return; /* a fenced member must not transfer leadership or probe the disk */
    }
    /* a stopping member ignores heartbeats and must not start an election */
    if (!c->is_stopping) {
        replica_tick(c->replica);
    }
    core_proposals_expire(c);
    core_quota_tick(c);
    core_forecast_tick(c);
    core_disk_tick(c);
    core_reads_expire(c);
    core_cluster_tick(c);
    core_leases_tick(c);
    core_reads_tick(c);
    core_transfers_check(c, true);
    core_integrity_tick(c);
    core_priorities_tick(c);
    state_machine_commit_deadline_extend(c->machine, replica_detect_pause_ms(c->replica));
    /* A commit that waits for disk space is not a disk stall. */
    uint64_t commit_ms =
        c->is_short_of_space ? UINT64_MAX : state_machine_commit_deadline_ms(c->machine);
    if (replica_disk_tick(c->replica, commit_ms) && !c->is_stopping && c->fatal == 0) {
        core_propose_internal(c, WIRE_INTERNAL_ALARM, SLICE_NULL, NULL); /* lists the alarms */
    }
}

static void on_proposal(struct core *c, struct core_request *r)
{
    int err = core_propose_as(c, r, core_proposal_of(r));
    ensure(err == 0 || !list_node_is_linked(&r->node));
    if (err == ERR_RPC_NO_SPACE) {
        core_reject_no_space(c, r);
    } else if (err != 0) {
        core_reply(c, r, err);
    }
}

static void on_read(struct core *c, struct core_request *r)
{
    if (core_read_of(r)->is_serializable) {
        core_read_local(c, r);
    } else {
        core_read_index(c, r, NULL);
    }
}

static void on_request(struct core *c, struct core_request *r)
{
    int err = core_admit(c, r);
    if (err == 0 && c->config.is_read_only && core_request_is_write(r)) {
        err = ERR_RPC_READ_ONLY;
    }
    if (err == 0 && c->config.is_standby) {
        err = core_standby_check(r);
    }
    if (err != 0) {
        core_reply(c, r, err);
        return;
    }
    switch (r->kind) {
    case CORE_PROPOSE: on_proposal(c, r); break;
    case CORE_RANGE:
    case CORE_TXN_READ:
    case CORE_BARRIER: on_read(c, r); break;
    case CORE_HASH:
    case CORE_HASH_KV:
    case CORE_VIEW:
    case CORE_DEFRAG: core_maintenance_start(c, r); break;
    case CORE_CATCH_UP: core_catch_up(c, r, NULL); break;
    case CORE_CONF_CHANGE: core_conf_request(c, r); break;
    case CORE_TRANSFER_LEADER: core_transfer(c, r); break;
    case CORE_RAISE_COMPAT_VERSION: core_raise_compat_version(c, r); break;
    case CORE_LEASE_RENEW: core_lease_renew(c, r); break;
    case CORE_INTERNAL:
    case CORE_FORWARDED: ensure(false); break;
    }
}

static void on_cancel(struct core *c, struct core_request *r)
{
    ensure(r->kind != CORE_INTERNAL);
    ensure(r->kind != CORE_FORWARDED);
    if (r->stage == CORE_STAGE_NONE) {
        return; /* its reply is already queued */
    }
    if (r->stage == CORE_STAGE_MAINTENANCE) {
        core_maintenance_cancel(c, r, ERR_RPC_CONTEXT_CANCELED); /* also stops a HashKV job */
    } else if (r->has_job) {
        r->is_canceled = true;
    } else if (r->stage == CORE_STAGE_READING) {
        core_read_cancel(c, r, ERR_RPC_CONTEXT_CANCELED);
    } else if (r->stage == CORE_STAGE_PROPOSED && r->entry.data.len >= LIMIT_LARGE_REQUEST_BYTES) {
        /* A large entry counts against the limits until it is applied, but is not repeated. */
        r->is_canceled = true;
    } else {
        core_abort_request(c, r, ERR_RPC_CONTEXT_CANCELED);
    }
}

static void on_job_done(struct core *c, struct core_job *job)
{
    ensure(!list_node_is_linked(&job->node));
    ensure(job->view != NULL || job->kind == CORE_JOB_LOG_READ);
    core_job_end(c, job);
    if (job->kind == CORE_JOB_SNAPSHOT_META) {
        core_send_job_done(c, job);
    } else if (job->kind == CORE_JOB_LOG_READ) {
        core_log_read_done(c, job);
    } else if (job->kind != CORE_JOB_FETCH) {
        core_maintenance_job_done(c, job);
    } else if (job->request != NULL) {
        core_read_job_done(c, job);
    } else {
        state_machine_fetch_done(c->machine);
        if (job->err != 0) {
            core_fail(c, job->err, "reading a value that a committed entry needs");
        }
    }
    if (job->view != NULL) {
        backend_view_release(job->view);
    }
    mem_free(job);
}

/* Stops the member because its log and the leader's disagree about committed entries. Only an
 * operator can decide which history is right. */
static int fail_log_conflict(struct core *c)
{
    char what[CORE_TEXT_BYTES];
    struct raft_log_conflict conflict = replica_log_conflict(c->replica);
    if (conflict.leader_term == 0) {
        (void)snprintf(what, sizeof(what),
                       "this member acknowledged entry %" PRIu64 " to leader %" PRIx64
                       " but no longer has it: its disk was rolled back to an older copy, or its "
                       "WAL was truncated. Replace the member with `cairnctl member replace` and "
                       "start it with an empty data directory",
                       conflict.index, conflict.from);
    } else {
        (void)snprintf(
            what, sizeof(what),
            "committed entry %" PRIu64 " conflicts with the entry of leader %" PRIx64
            " (term %" PRIu64
            "): disks were rolled back to older copies, and the cluster now has two histories. "
            "Stop all members, copy their data directories, and keep either this member's history "
            "(`cairnutl recover`) or the others' (`cairnctl member replace`)",
            conflict.index, conflict.from, conflict.leader_term);
    }
    core_fail(c, ERR_CORRUPT, what);
    return ERR_CORRUPT;
}

static int on_message(struct core *c, const struct raft_message *m)
{
    if (c->fatal != 0 || c->is_fenced) {
        return ERR_DROPPED; /* it no longer takes part in Raft */
    }
    /* A stop ends when the WAL and the database are idle, which new entries would prevent. Passing
     * a peer's proposal on to the leader writes nothing here. */
    if (c->is_stopping && (m->type != RAFT_MSG_PROP || replica_is_leader(c->replica))) {
        return 0;
    }
    core_priorities_message(c, m);
    if (m->type == RAFT_MSG_PROP && core_has_forwarded(c)) {
        core_propose_flush(c); /* those that waited for a failed transfer come first */
    }
    int err = replica_message(c->replica, m);
    if (err == ERR_CORRUPT) {
        return fail_log_conflict(c);
    }
    if (err == ERR_AGAIN) {
        err = core_propose_forwarded(c, m) ? 0 : ERR_DROPPED;
    }
    return err;
}

static int on_snapshot(struct core *c, const struct raft_message *m, struct slice v2_json)
{
    if (v2store_has_user_data(v2_json) && v2_check_stop(c, m->snapshot->meta.index)) {
        return ERR_UNSUPPORTED;
    }
    int err = replica_snapshot_received(c->replica, m, v2_json);
    return err == ERR_CORRUPT ? fail_log_conflict(c) : err;
}

static void on_appended(struct core *c, struct replica_append *a, int err)
{
    if (err != 0) {
        if (!c->is_fenced) {
            core_fail(c, err, "writing the WAL");
        }
        replica_append_failed(c->replica, a);
        return;
    }
    struct replica_install *in = replica_appended(c->replica, a);
    if (in != NULL) {
        core_install_written(c, in);
    }
}

static void on_committed(struct core *c, struct backend_batch *batch, int err)
{
    ensure(state_machine_is_committing(c->machine));
    err = state_machine_batch_done(c->machine, batch, err);
    if (err != 0) {
        core_fail(c, err, "writing the database file");
    }
}

static void on_saved(struct core *c, struct replica_save *save, int err)
{
    ensure(replica_save_is_writing(c->replica));
    if (err == ERR_AGAIN) {
        c->save_retry_ms = c->now_ms + CORE_SAVE_RETRY_MS;
        replica_force_save(c->replica, false);
    } else if (err != 0 && !c->is_fenced) {
        core_fail(c, err, "saving a raft snapshot");
    }
    replica_saved(c->replica, save, err);
}

/* A leader whose disk fills transfers leadership, because other members may have space. */
static void on_no_space(struct core *c, bool is_low, bool is_exhausted)
{
    /* the driver reports only changes */
    ensure(is_low != c->is_short_of_space || is_exhausted != c->is_disk_exhausted);
    ensure(is_low || !is_exhausted);
    if (is_low && !core_disk_is_full(c)) {
        core_disk_filled(c);
    }
    c->is_short_of_space = is_low;
    c->is_disk_exhausted = is_exhausted;
}

/* Advances the clock. This invalidates the borrowed data of the last Ready. */
static void begin_step(struct core *c, uint64_t now_ms)
{
    assert_thread(THREAD_MAIN);
    ensure(now_ms >= c->now_ms);
    core_leases_time_passes(c, now_ms);
    c->now_ms = now_ms;
    replica_begin_step(c->replica, now_ms);
    state_machine_set_time(c->machine, now_ms);
}

int core_step(struct core *c, const struct core_event *ev)
{
    int err = 0;
    begin_step(c, ev->now_ms);
    switch (ev->type) {
    case CORE_EV_TICK: on_tick(c); break;
    case CORE_EV_REQUEST: on_request(c, ev->request); break;
    case CORE_EV_CANCEL: on_cancel(c, ev->request); break;
    case CORE_EV_APPENDED: on_appended(c, ev->append, ev->err); break;
    case CORE_EV_COMMITTED: on_committed(c, ev->batch, ev->err); break;
    case CORE_EV_SNAPSHOT_SAVED: on_saved(c, ev->save, ev->err); break;
    case CORE_EV_JOB_DONE: on_job_done(c, ev->job); break;
    case CORE_EV_MESSAGE: err = on_message(c, ev->message); break;
    case CORE_EV_SNAPSHOT: err = on_snapshot(c, ev->message, ev->v2_json); break;
    case CORE_EV_INSTALLED: core_installed(c, ev->installed, ev->err); break;
    case CORE_EV_UNREACHABLE:
        replica_unreachable(c->replica, ev->peer);
        core_proposals_peer_reset(c, ev->peer);
        break;
    case CORE_EV_SNAPSHOT_STATUS: core_send_status(c, ev->peer, ev->has_failed); break;
    case CORE_EV_RESYNC_REQUEST: err = core_send_for_resync(c, ev->peer, ev->min_index); break;
    case CORE_EV_PEER_ACTIVE:
        replica_peer_active(c->replica, ev->peer, ev->is_active);
        core_proposals_peer_reset(c, ev->peer);
        break;
    case CORE_EV_VERSIONS: core_versions(c, ev->versions, ev->version_count); break;
    case CORE_EV_NO_SPACE: on_no_space(c, ev->is_low_on_space, ev->is_exhausted); break;
    case CORE_EV_PEER_DOWN: replica_peer_down(c->replica, ev->peer); break;
    case CORE_EV_DIVERGED: core_integrity_diverged(c); break;
    case CORE_EV_DISK_SPACE: core_disk_reported(c, &ev->disk); break;
    case CORE_EV_FENCE: core_fence(c, ev->err); break;
    case CORE_EV_PREPARE_STOP: core_prepare_stop(c); break;
    case CORE_EV_STOP: core_stop(c); break;
    }
    return err;
}

/* ---- ready ---- */

/* Moves one Ready of Raft into the core's lists. Returns false if Raft has none. */
static bool process_raft_ready(struct core *c)
{
    ensure(!replica_has_messages(c->replica));
    struct replica_ready ready;
    if (!replica_ready(c->replica, &ready)) {
        return false;
    }
    state_machine_push(c->machine, ready.committed, ready.committed_count);
    state_machine_commit_to(c->machine, ready.appliable);
    if (ready.install != NULL) {
        core_install_begin(c, ready.install);
    }
    core_reads_confirmed(c, ready.reads, ready.read_count);
    for (size_t i = 0; i < ready.message_count; i++) {
        if (ready.messages[i].type == RAFT_MSG_SNAP) {
            core_send_begin(c, &ready.messages[i]);
        }
    }
    for (size_t i = 0; i < ready.log_read_count; i++) {
        core_log_read(c, &ready.log_reads[i]);
    }
    if (ready.soft_changed) {
        core_soft_state(c, &ready);
    }
    return true;
}

/* Returns the next timer deadline. Work that is already overdue is waiting for an event and needs
 * no timer. */
static uint64_t wake_ms(const struct core *c)
{
    uint64_t wake = state_machine_wake_ms(c->machine), removed = core_removed_ms(c);
    if (removed > c->now_ms && removed < wake) {
        wake = removed;
    }
    return c->fatal == 0 && wake > c->now_ms ? wake : UINT64_MAX;
}

static bool has_raft_work(const struct core *c)
{
    return replica_has_ready(c->replica) || core_wants_round(c) || core_can_propose(c);
}

/* Alternates between Raft and applying until no work is left or Raft has messages. Those must be
 * sent first, because the next call of Raft invalidates them. Returns true if committed entries
 * remain. */
static bool run_raft(struct core *c)
{
    for (;;) {
        ensure(!replica_has_messages(c->replica));
        core_leases_withdraw(c);
        core_propose_flush(c);
        core_reads_send_round(c);
        while (!replica_has_messages(c->replica) && process_raft_ready(c)) {
        }
        if (replica_has_messages(c->replica)) {
            return state_machine_queue_len(c->machine) > 0;
        }
        bool is_apply_left = core_apply_some(c);
        if (state_machine_applied(c->machine) == state_machine_committed(c->machine)) {
            replica_campaign_if_sole_voter(c->replica);
        }
        if (is_apply_left || c->fatal != 0 || !has_raft_work(c)) {
            return is_apply_left;
        }
    }
}

/* Runs all components once. Returns true if more work is possible now. */
static bool run(struct core *c)
{
    ensure(c->fatal == 0);
    bool is_apply_left = run_raft(c), has_messages = replica_has_messages(c->replica);
    if (!has_messages) { /* core_sends_run and core_stop_step may call Raft */
        core_sends_run(c);
    }
    if (c->fatal == 0) { /* otherwise the stop fails the reads */
        core_reads_serve(c);
    }
    bool has_leases = core_leases_run(c);
    bool has_maintenance = core_maintenance_run(c);
    core_snapshot_maybe(c);
    state_machine_commit_maybe(c->machine, replica_durable_index(c->replica),
                               replica_save_is_waiting(c->replica));
    if (!has_messages) {
        core_stop_step(c);
    }
    bool wants_raft =
        core_wants_sends(c) || replica_is_stepping_down(c->replica) || core_is_draining(c);
    return is_apply_left || has_raft_work(c) || (c->fatal == 0 && core_has_partial_reads(c)) ||
           has_maintenance || has_leases || (has_messages && wants_raft);
}

static bool is_stopped(const struct core *c)
{
    bool is_busy = replica_appends_in_flight(c->replica) > 0 || core_has_jobs(c) ||
                   state_machine_is_committing(c->machine) || replica_save_is_writing(c->replica) ||
                   core_is_installing(c) || core_has_parked(c);
    return c->is_stopping && !is_busy && (c->fatal != 0 || state_machine_is_saved(c->machine));
}

void core_ready(struct core *c, uint64_t now_ms, struct core_ready *out)
{
    *out = (struct core_ready){0};
    core_apply_counts_reset(c);
    begin_step(c, now_ms);
    if (c->fatal == 0) {
        out->has_more = run(c);
    }
    if (c->fatal == 0) {
        out->install = core_install_poll(c);
    } else {
        out->has_more = false;
        core_stop_failed(c);
    }
    out->wake_ms = wake_ms(c);
    out->batch = state_machine_next_batch(c->machine);
    out->db_replaced = core_consume_db_replaced(c);
    out->wants_versions = core_consume_wants_versions(c);
    core_inflight_collect(c, out);
    core_sends_collect(c, out);
    core_cluster_collect(c, out);
    replica_take_work(c->replica, &out->log);
    out->is_stopped = is_stopped(c);
    ensure(!out->is_stopped || !core_has_requests(c)); /* every request was returned */
    out->fatal = c->fatal;
    memcpy(out->fatal_text, c->fatal_text, sizeof(out->fatal_text));
}

/* ---- status and invariants ---- */

void core_status(const struct core *c, struct core_status *out)
{
    *out = (struct core_status){
        .committed = state_machine_committed(c->machine),
        .applied = state_machine_applied(c->machine),
        .leader = c->is_fenced ? 0 : replica_leader(c->replica),
        .is_replacing_leader = !c->is_fenced && replica_is_replacing_leader(c->replica),
        .rev = state_machine_rev(c->machine),
        .compact_rev = mvcc_compact_rev(state_machine_store(c->machine)),
        .db_size = backend_reported_size_bytes(state_machine_backend(c->machine)),
        .db_size_in_use = backend_size_in_use_bytes(state_machine_backend(c->machine)),
        .db_used = core_used_bytes(c),
        .quota = c->config.quota_bytes,
        .leader_changes = replica_leader_changes(c->replica),
        .snapshot_index = replica_snapshot_index(c->replica),
        .compat_version = core_compat_version(c),
    };
    ensure(out->applied <= out->committed);
    replica_status(c->replica, &out->raft);
    out->raft.role = c->is_fenced ? RAFT_FOLLOWER : out->raft.role;
    core_proposals_status(c, out);
    core_reads_status(c, out);
    core_leases_status(c, out);
}

void core_check(const struct core *c)
{
    replica_check(c->replica);
    state_machine_check(c->machine);
    ensure(backend_committed_index(state_machine_backend(c->machine)) <=
           replica_durable_index(c->replica));
    core_queue_check(c);
    core_proposals_check(c);
    core_reads_check(c);
    core_install_check(c);
    core_compat_check(c);
}
