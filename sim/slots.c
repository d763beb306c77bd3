/* SPDX-License-Identifier: Apache-2.0
 *
 * Member slots: starts, stops and crashes members (sim/world/machine.h).
 */
#include <inttypes.h>

#include "base/thread_role.h"
#include "base/limits.h"
#include "core/internal.h"
#include "driver/resync_marker.h"
#include "sim/world/disk.h"
#include "sim/run.h"

/* Sized so that a base backup has several pieces, but not hundreds. */
enum { PIECE_SMALL_BYTES = 32768, PIECE_BYTES = 1 << 20 };
/* Limits for runs with greedy clients, low enough to be hit constantly. */
enum { CONNECTIONS_FEW = 24, WATCH_SCANS_FEW = 20 };
/* Small enough that online defragmentation moves pages within a run. */
enum { SPACE_MEMORY_MS = 2400, SPACE_SPARE_BYTES = 16 << 10 };
enum { RESYNC_OPS_MAX = 60 }; /* a power cut comes within this many disk operations */

static void on_ready(void *arg)
{
    struct run_slot *s = arg;
    const struct run *r = s->run;
    bool is_alone = !slot_core(s)->versions.is_published;
    trace(s->run, "%s ready%s", s->name, is_alone ? ", alone" : "");
    /* A member that searched for its peers in vain can only serve what its own log had
     * committed. */
    if (is_alone && sim_now_ns(r->sim) - s->started_ns >= r->o.election_ms * UINT64_C(1000000)) {
        s->min_read_index = s->commit_at_start;
    }
}

static void on_fatal(void *arg, int err, const char *text)
{
    struct run_slot *s = arg;
    trace(s->run, "%s fatal %s: %s", s->name, err_name(err), text);
    s->has_failed = true;
    if (!s->has_disk_fault && !disk_rollback_on_fatal(s, text) && !corruption_on_fatal(s, text)) {
        run_fail(s->run, "%s failed without a disk fault: %s", s->name, text);
    }
}

static void on_removed(void *arg)
{
    struct run_slot *s = arg;
    trace(s->run, "%s is removed", s->name);
    s->is_removed = true;
}

static size_t on_send(void *arg, const struct raft_message *messages, size_t count,
                      struct raft_message *out, size_t max)
{
    struct run_slot *s = arg;
    for (size_t i = 0; i < count && !s->run->is_forked; i++) {
        state_checker_on_send(s->run, s, &messages[i]);
    }
    return faults_messages(s->run, s, messages, count, out, max);
}

/* ---- slots ---- */

static void slot_init(struct run_slot *s, struct run *r)
{
    unsigned at = (unsigned)(s - r->slots);
    *s = (struct run_slot){
        .run = r, .index = at, .is_used = true, .compat_version = r->o.compat_version};
    membership_init(&s->existing);
    (void)snprintf(s->name, sizeof(s->name), "m%u", at + 1);
    (void)snprintf(s->peer_url, sizeof(s->peer_url), "http://m%u:%d", at + 1, SIM_PEER_PORT);
    (void)snprintf(s->client_url, sizeof(s->client_url), "http://m%u:%d", at + 1, SIM_CLIENT_PORT);
}

static void slot_deinit(struct run_slot *s)
{
    ensure(s->process == NULL);
    membership_deinit(&s->existing);
    mem_free(s->terms);
    corruption_drop_clean_disk(s);
    disk_rollback_free(s);
    s->corrupt_file[0] = 0;
    s->corrupted_ms = 0;
    s->is_used = false;
    s->terms = NULL;
}

struct run_slot *slot_add(struct run *r)
{
    for (struct run_slot *s = r->slots; s < r->slots + RUN_SLOTS_MAX; s++) {
        if (!s->is_used) {
            slot_init(s, r);
            s->host = sim_host_add(r->sim, s->name);
            r->slot_count = r->slot_count > s->index ? r->slot_count : s->index + 1;
            return s;
        }
    }
    return NULL;
}

void slot_clear(struct run_slot *s)
{
    if (s->process != NULL) { /* still in its startup */
        slot_crash(s, false, 0);
    }
    sim_host_remove(s->host);
    slot_deinit(s);
}

struct run_slot *slot_of_host(struct run *r, const struct sim_host *host)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used && r->slots[i].host == host) {
            return &r->slots[i];
        }
    }
    return NULL;
}

struct run_slot *slot_of_id(struct run *r, uint64_t id)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used && r->slots[i].id == id) {
            return &r->slots[i];
        }
    }
    return NULL;
}

struct run_slot *slot_leader(struct run *r)
{
    struct run_slot *leader = NULL;
    raft_term term = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        if (s->is_used && s->member != NULL && !s->has_failed) {
            struct core_status st;
            core_status(slot_core(s), &st);
            if (st.raft.role == RAFT_LEADER && st.raft.hard.term > term) {
                leader = s;
                term = st.raft.hard.term;
            }
        }
    }
    return leader;
}

bool slot_is_ready(const struct run_slot *s)
{
    return s->is_used && s->member != NULL && !s->has_failed && sim_process_is_ready(s->member);
}

struct run_slot *slot_any_running(struct run *r)
{
    struct run_slot *found[RUN_SLOTS_MAX];
    unsigned n = 0;
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used && r->slots[i].member != NULL && !r->slots[i].has_failed) {
            found[n++] = &r->slots[i];
        }
    }
    return n == 0 ? NULL : found[prng_below(&r->prng, n)];
}

/* ---- start ---- */

struct driver_config slot_driver_config(const struct run_slot *s)
{
    const struct run_options *o = &s->run->o;
    return (struct driver_config){
        .name = s->name,
        .data_dir = "d",
        .wal_dir = "",
        .initial_cluster = s->is_joiner ? s->initial : s->run->initial,
        .initial_cluster_token = "t",
        .advertise_peer_urls = s->peer_url,
        .advertise_client_urls = s->client_url,
        .existing = s->is_joiner ? &s->existing : NULL,
        .existing_cluster_id = s->cluster_id,
        .is_existing_cluster = s->is_joiner || s->has_join_list,
        .new_compat_version = s->compat_version,
        .heartbeat_ms = o->heartbeat_ms,
        .election_ms = o->election_ms,
        .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
        .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
        .snapshot_count = o->snapshot_count,
        .snapshot_catchup = o->snapshot_catchup,
        .max_learners = LIMIT_LEARNERS_DEFAULT,
        .max_snapshots = o->files_max,
        .max_wals = o->files_max,
        .batch_interval_ms = o->batch_interval_ms,
        .batch_ops = o->batch_ops,
        /* An idle member samples its usage once per batch interval, and needs two samples. */
        .space_memory_ms = u64_max(SPACE_MEMORY_MS, 2 * o->batch_interval_ms),
        .scrub_ms = SLOT_SCRUB_MS,
        .freelist_scan_bytes = 32768, /* small, so that pages are freed between two steps */
        .space_spare_bytes = SPACE_SPARE_BYTES,
        .index_bytes_min = 4096, /* so that even small databases have index files */
        .compaction_batch = o->compaction_batch,
        .compaction_sleep_ms = 10,
        .background_io_bytes = 1, /* the minimum budget must be sufficient */
        .compact_hash_check = o->compact_hash_check_ms > 0,
        .page_cache_bytes = o->page_cache_bytes,
        .range_refill_items = o->range_refill_items,
        .write_keys = o->write_keys,
        .quota_bytes = o->quota_bytes,
        .wal_segment_bytes = o->wal_segment_bytes,
        .log_bytes_max = o->log_bytes_max,
        .backlog_bytes_max = o->log_bytes_max / 4,
        .message_bytes_max = o->message_bytes_max,
        .pre_vote = o->pre_vote,
        .leader_priority_offset = o->has_priorities ? (int32_t)(s->index % 3) - 1 : 0,
        .no_fast_keep_alive = o->no_fast_keep_alive,
        .lease_checkpoints = o->lease_checkpoints,
        .lease_checkpoint_ms = o->lease_checkpoint_ms,
    };
}

static void on_resync_ended(struct run_slot *s)
{
    const struct startup_result *result = &s->process->result;
    trace(s->run, "%s: the resync ends: %s", s->name, err_name(result->resync_err));
    if (result->is_resynced) {
        s->corrupt_file[0] = 0;
        s->corrupted_ms = 0;
        s->applied_at_stop = 0;
    } else if (s->resync == RESYNC_MUST_SUCCEED && !s->run->is_quiet) {
        run_fail(s->run, "the resync of %s from healthy peers failed", s->name);
    }
    s->resync = RESYNC_NONE;
}

static void on_member_open(struct run_slot *s)
{
    struct run *r = s->run;
    s->member = s->process;
    corruption_drop_clean_disk(s);
    r->stats.starts++;
    s->start_count++;
    s->has_started = true;
    s->id = core_member_id(slot_core(s));
    struct core_status st;
    core_status(slot_core(s), &st);
    s->commit_at_start = st.committed;
    s->started_ns = sim_now_ns(r->sim);
    s->prev_min_read_index = s->min_read_index;
    s->min_read_index = model_index(r->model);
    trace(r, "%s starts, id %" PRIx64 " term %" PRIu64 " applied %" PRIu64 " last %" PRIu64,
          s->name, s->id, st.raft.hard.term, st.applied, st.raft.last_index);
    if (!r->is_forked) {
        state_checker_on_start(r, s);
        shutdown_check_restart(s);
    }
}

static void startup_poll(struct run_slot *s)
{
    struct sim_process *p = s->process;
    if (s->resync != RESYNC_NONE && (p->result.is_resynced || p->result.resync_err != 0)) {
        on_resync_ended(s);
    }
    if (!sim_process_is_alive(p)) {
        slot_crash(s, true, run_draw(s->run, 1, 3000));
    } else if (p->node != NULL) {
        on_member_open(s);
    } else if (sim_process_has_ended(p)) {
        if (!corruption_on_fatal(s, buf_cstr(&p->error))) {
            run_fail(s->run, "%s cannot start from its disk: %s", s->name, buf_cstr(&p->error));
        }
        sim_process_destroy(p);
        s->process = NULL;
    }
}

void slot_start(struct run_slot *s)
{
    static const struct sim_process_events events = {
        .on_ready = on_ready, .on_fatal = on_fatal, .on_removed = on_removed, .on_send = on_send};
    struct run *r = s->run;
    ensure(s->process == NULL);
    s->start_ns = 0;
    s->has_failed = false;
    if (s->has_started) {
        unsigned before = thread_role_set(THREAD_ALL);
        state_checker_check_files(r, s);
        (void)thread_role_set(before);
    }
    struct sim_process_config c = {.node = sim_node_config(slot_driver_config(s)),
                                   .bucket = r->bucket,
                                   .restore_bucket = s->has_join_list ? r->bucket : NULL,
                                   .repairs = s->resync != RESYNC_NONE,
                                   .watch_scans_max = r->o.greedy > 0 ? WATCH_SCANS_FEW : 0,
                                   .events = &events,
                                   .arg = s};
    c.node.has_join_list = s->has_join_list;
    c.node.corrupt_check_ms = r->o.corrupt_check_ms;
    c.node.compact_hash_check_ms = r->o.compact_hash_check_ms;
    c.node.backup_piece_bytes = r->o.value_bytes_max > 1000 ? PIECE_BYTES : PIECE_SMALL_BYTES;
    c.node.client_connections_max = r->o.greedy > 0 ? CONNECTIONS_FEW : 0;
    sim_machine_latency_set(s->host, r->o.disk_min_ns, r->o.disk_max_ns);
    s->process = sim_process_start(&r->processes, s->host, &c);
    sim_processes_poll(&r->processes);
    startup_poll(s);
}

void slot_resync(struct run_slot *s)
{
    struct run *r = s->run;
    struct sim_disk *disk = sim_host_disk(s->host);
    trace(r, "%s asks for another member's database", s->name);
    corruption_drop_clean_disk(s);
    /* A destroyed database needs no marker, because it does not open. */
    if (!r->o.destroys_db &&
        resync_marker_set(sim_disk_env(disk), "d", RESYNC_MARKER_CORRUPT) != 0) {
        return;
    }
    if (r->has_faults && run_chance(r, 50)) {
        s->has_disk_fault = true;
        sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + run_draw(r, 1, RESYNC_OPS_MAX));
    }
    s->resync = r->has_faults ? RESYNC_MAY_FAIL : RESYNC_MUST_SUCCEED;
    s->is_unstartable = false;
    slot_start(s);
}

/* ---- stop and crash ---- */

void slot_stop(struct run_slot *s)
{
    if (s->member != NULL) {
        trace(s->run, "%s stops", s->name);
        shutdown_begin(s);
        db_checker_release(s);
        sim_process_stop(s->member);
    }
}

void slot_crash(struct run_slot *s, bool is_power, uint64_t down_ms)
{
    struct run *r = s->run;
    trace(r, "%s %s", s->name, is_power ? "loses power" : "is killed");
    db_checker_release(s);
    s->host = sim_machine_crash(s->host, s->process, is_power, &r->prng);
    sim_disk_capacity_set(sim_host_disk(s->host), UINT64_MAX);
    s->member = s->process = NULL;
    s->has_disk_fault = s->has_disk_fault && !is_power;
    s->must_kill = false;
    s->resync = RESYNC_NONE;
    s->start_ns = sim_now_ns(r->sim) + down_ms * 1000000;
}

void slot_wipe(struct run_slot *s)
{
    struct run *r = s->run;
    unsigned start_count = s->start_count;
    trace(r, "%s is wiped", s->name);
    slot_crash(s, run_chance(r, 50), 0);
    struct sim_host *host = s->host;
    sim_host_disk_set(host, sim_disk_create());
    slot_deinit(s);
    slot_init(s, r);
    s->host = host;
    s->start_count = start_count;
    s->has_join_list = true;
    s->start_ns = sim_now_ns(r->sim) + run_draw(r, 1, 3000) * 1000000;
}

static void on_member_exit(struct run_slot *s)
{
    struct run *r = s->run;
    trace(r, "%s has ended", s->name);
    shutdown_end(s);
    db_checker_release(s);
    sim_process_destroy(s->member);
    s->member = s->process = NULL;
    if (s->is_removed) {
        slot_clear(s);
        return;
    }
    /* power failed while it was closing its files */
    if (sim_disk_is_cut(sim_host_disk(s->host))) {
        slot_crash(s, true, run_draw(r, 1, 3000));
        return;
    }
    sim_disk_faults_clear(sim_host_disk(s->host));
    sim_disk_power_cut_after(sim_host_disk(s->host), UINT64_MAX);
    sim_disk_capacity_set(sim_host_disk(s->host), UINT64_MAX);
    if (s->has_failed) { /* an operator would reboot after a disk failure */
        slot_crash(s, true, run_draw(r, 1, 3000));
    } else if (s->start_ns == 0 && !r->is_quiet) {
        s->start_ns = sim_now_ns(r->sim) + run_draw(r, 1, 3000) * 1000000;
    }
}

void slots_reap(struct run *r, struct sim_host *host)
{
    struct run_slot *s = slot_of_host(r, host);
    sim_processes_poll(&r->processes);
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].process != NULL && r->slots[i].member == NULL) {
            startup_poll(&r->slots[i]);
        }
    }
    if (s == NULL || s->member == NULL) {
        return;
    }
    shutdown_check_transfer(s);
    if (sim_disk_is_cut(sim_host_disk(host))) {
        slot_crash(s, true, run_draw(r, 1, 5000));
    } else if (s->must_kill) {
        slot_crash(s, false, run_draw(r, 1, 60));
    } else if (sim_process_has_ended(s->member)) {
        on_member_exit(s);
    }
}

bool slots_all_ended(struct run *r)
{
    return r->processes.count == 0;
}

void slots_trace(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        if (!s->is_used) {
            continue;
        }
        if (s->member == NULL) {
            trace(r, "%s is not running", s->name);
            continue;
        }
        struct core_status st;
        core_status(slot_core(s), &st);
        trace(r,
              "%s id %" PRIx64 " ready %d role %d term %" PRIu64 " leader %" PRIx64
              " committed %" PRIu64 " applied %" PRIu64 " last %" PRIu64 " rev %" PRId64
              " members %zu",
              s->name, s->id, sim_process_is_ready(s->member), (int)st.raft.role, st.raft.hard.term,
              st.leader, st.committed, st.applied, st.raft.last_index, st.rev,
              core_members(slot_core(s))->count);
    }
    trace(r, "%zu wind down", r->processes.retired_count);
}
