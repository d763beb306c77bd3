/* SPDX-License-Identifier: Apache-2.0
 *
 * Member slots: starts, stops and crashes members, and tracks crashed ones until they have shut
 * down on their retired hosts.
 */
#include <inttypes.h>

#include "base/array.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "core/internal.h"
#include "sim/disk.h"
#include "sim/run.h"

/* Sized so that a base backup has several pieces, but not hundreds. */
enum { PIECE_SMALL_BYTES = 32768, PIECE_BYTES = 1 << 20 };
/* Limits for runs with greedy clients, low enough to be hit constantly. */
enum { CONNECTIONS_FEW = 24, WATCH_SCANS_FEW = 20 };
/* Small enough that online defragmentation moves pages within a run. */
enum { SPACE_MEMORY_MS = 2400, SPACE_SPARE_BYTES = 16 << 10 };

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

static const struct sim_member_events events = {on_ready, on_fatal, on_removed, on_send};

/* ---- slots ---- */

struct run_slot *slot_add(struct run *r)
{
    struct run_slot *s = NULL;
    for (unsigned i = 0; i < RUN_SLOTS_MAX && s == NULL; i++) {
        s = r->slots[i].is_used ? NULL : &r->slots[i];
    }
    if (s == NULL) {
        return NULL;
    }
    unsigned at = (unsigned)(s - r->slots);
    *s = (struct run_slot){
        .run = r, .index = at, .is_used = true, .compat_version = r->o.compat_version};
    membership_init(&s->existing);
    (void)snprintf(s->name, sizeof(s->name), "m%u", at + 1);
    (void)snprintf(s->peer_url, sizeof(s->peer_url), "http://m%u:%d", at + 1, SIM_PEER_PORT);
    (void)snprintf(s->client_url, sizeof(s->client_url), "http://m%u:%d", at + 1, SIM_CLIENT_PORT);
    s->host = sim_host_add(r->sim, s->name);
    if (r->slot_count <= at) {
        r->slot_count = at + 1;
    }
    return s;
}

void slot_clear(struct run_slot *s)
{
    ensure(s->member == NULL && s->resync == NULL);
    sim_host_remove(s->host);
    membership_deinit(&s->existing);
    mem_free(s->terms);
    corruption_drop_clean_disk(s);
    disk_rollback_free(s);
    s->corrupt_file[0] = 0;
    s->corrupted_ms = 0;
    s->is_used = false;
    s->terms = NULL;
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
    return s->is_used && s->member != NULL && !s->has_failed && sim_member_is_ready(s->member);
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
        .is_join = s->is_joiner,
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
        .space_memory_ms = SPACE_MEMORY_MS,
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
        .quota_floor_bytes = o->is_compact_only,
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

static void set_worker_latencies(struct run_slot *s)
{
    const struct run_options *o = &s->run->o;
    struct env *env = sim_host_env(s->host);
    sim_worker_latency_set(env, ENV_THREAD_WAL, o->disk_min_ns, o->disk_max_ns);
    sim_worker_latency_set(env, ENV_THREAD_BACKEND, o->disk_min_ns * 2, o->disk_max_ns * 4);
    sim_worker_latency_set(env, ENV_THREAD_WORKER, o->disk_min_ns / 2, o->disk_max_ns);
}

void slot_start(struct run_slot *s)
{
    struct run *r = s->run;
    struct buf error = BUF_INIT;
    ensure(s->member == NULL);
    s->start_ns = 0;
    s->has_failed = false;
    sim_host_power(s->host, true);
    /* before the event loop starts, one thread has all roles */
    unsigned before = thread_role_set(THREAD_ALL);
    if (s->has_started) {
        state_checker_check_files(r, s);
    }
    set_worker_latencies(s);
    struct sim_member_config c = {
        .host = s->host,
        .driver = slot_driver_config(s),
        .corrupt_check_ms = r->o.corrupt_check_ms,
        .compact_hash_check_ms = r->o.compact_hash_check_ms,
        .bucket = r->bucket,
        .backup_piece_bytes = r->o.value_bytes_max > 1000 ? PIECE_BYTES : PIECE_SMALL_BYTES,
        .connections_max = r->o.greedy > 0 ? CONNECTIONS_FEW : 0,
        .watch_scans_max = r->o.greedy > 0 ? WATCH_SCANS_FEW : 0,
        .events = &events,
        .arg = s,
    };
    int err = sim_member_create(&c, &s->member, &error);
    (void)thread_role_set(before);
    if (err != 0) {
        s->member = NULL;
        if (!corruption_on_fatal(s, buf_cstr(&error))) {
            run_fail(r, "%s cannot start from its disk: %s", s->name, buf_cstr(&error));
        }
        buf_deinit(&error);
        return;
    }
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

/* ---- stop and crash ---- */

void slot_stop(struct run_slot *s)
{
    if (s->member != NULL) {
        trace(s->run, "%s stops", s->name);
        shutdown_begin(s);
        db_checker_release(s);
        node_stop(s->member->node);
    }
}

static void retire(struct run *r, struct sim_member *m)
{
    ARRAY_RESERVE(r->retired, r->retired_count, r->retired_cap, 8);
    r->retired[r->retired_count++].member = m;
    sim_member_retire(m);
}

void slot_crash(struct run_slot *s, bool is_power, uint64_t down_ms)
{
    struct run *r = s->run;
    struct sim_member *m = s->member;
    struct sim_host *old = s->host;
    enum sim_crash_policy policy =
        (enum sim_crash_policy)prng_below(&r->prng, SIM_CRASH_POLICIES_COUNT);
    trace(r, "%s %s, disk %d", s->name, is_power ? "loses power" : "is killed",
          is_power ? (int)policy : -1);
    s->host = sim_host_replace(old, is_power);
    if (is_power) {
        sim_disk_crash(sim_host_disk(s->host), policy, prng_next(&r->prng));
        s->has_disk_fault = false;
    }
    sim_disk_capacity_set(sim_host_disk(s->host), UINT64_MAX);
    db_checker_release(s);
    s->member = NULL;
    s->must_kill = false;
    s->start_ns = sim_now_ns(r->sim) + down_ms * 1000000;
    if (m != NULL) {
        retire(r, m);
    } else {
        sim_host_remove(old);
    }
}

static void on_member_exit(struct run_slot *s)
{
    struct run *r = s->run;
    trace(r, "%s has ended", s->name);
    shutdown_end(s);
    db_checker_release(s);
    sim_member_destroy(s->member);
    s->member = NULL;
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

static void retired_destroy(struct run *r, size_t i)
{
    struct sim_host *host = r->retired[i].member->host;
    sim_member_destroy(r->retired[i].member);
    sim_host_remove(host);
    r->retired[i] = r->retired[--r->retired_count];
}

void slots_reap(struct run *r, struct sim_host *host)
{
    for (size_t i = 0; i < r->retired_count; i++) {
        struct sim_member *m = r->retired[i].member;
        if (m->host == host && node_stage(m->node) == NODE_ENDED) {
            retired_destroy(r, i);
            return;
        }
    }
    struct run_slot *s = slot_of_host(r, host);
    if (s == NULL || s->member == NULL) {
        return;
    }
    shutdown_check_transfer(s);
    if (sim_disk_is_cut(sim_host_disk(host))) {
        slot_crash(s, true, run_draw(r, 1, 5000));
    } else if (s->must_kill) {
        slot_crash(s, false, run_draw(r, 1, 60));
    } else if (node_stage(s->member->node) == NODE_ENDED) {
        on_member_exit(s);
    }
}

bool slots_all_ended(struct run *r)
{
    for (unsigned i = 0; i < r->slot_count; i++) {
        if (r->slots[i].is_used && (r->slots[i].member != NULL || r->slots[i].resync != NULL)) {
            return false;
        }
    }
    return r->retired_count == 0;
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
              s->name, s->id, sim_member_is_ready(s->member), (int)st.raft.role, st.raft.hard.term,
              st.leader, st.committed, st.applied, st.raft.last_index, st.rev,
              core_members(slot_core(s))->count);
    }
    trace(r, "%zu wind down", r->retired_count);
}
