/* SPDX-License-Identifier: Apache-2.0
 *
 * Disk stall detection (architecture.md, Failure handling).
 *
 * A write that hangs returns no error, and a leader with a stalled disk blocks the whole cluster.
 * The disk counts as stalled when writes are pending and none has completed for two election
 * timeouts. That tolerates a slow disk and is still shorter than typical client timeouts. After
 * LIMIT_DISK_IDLE_MS without writes, an empty append probes the disk: the WAL thread overwrites
 * zeros with zeros and syncs.
 *
 * A stalled member reports the stall in its log, health endpoints and metrics. A stalled leader
 * times how long the other voters take to make a new entry durable, and transfers leadership only
 * to one that is FASTER_FACTOR times faster. If all disks are slow, an election would only add to
 * the delay. These trials back off, so that erratic disks cannot pass leadership around.
 *
 * Time without ticks does not count, because a suspended process or migrated VM cannot measure how
 * long its disk took.
 */
#include "base/backoff.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "base/log.h"
#include "replica/internal.h"

enum { NS_PER_MS = 1000000, FASTER_FACTOR = 4, TRIAL_MEMORY_MS = 60000 };
/* The transferee needs two writes to catch up and a third for its own vote; one is spare. It loses
 * the election if the leader accepts a proposal before then. */
enum { TRANSFER_WRITES = 4 };

uint64_t replica_disk_stall_ms(const struct replica *r)
{
    ensure(r->disk.stalled_since_ms <= r->now_ms);
    return r->disk.stalled_since_ms == 0 ? 0 : r->now_ms - r->disk.stalled_since_ms;
}

static void log_stall(struct replica *r)
{
    if (r->disk.last_log_ms != 0 && r->now_ms < r->disk.last_log_ms + LIMIT_STALL_LOG_MS) {
        return;
    }
    r->disk.last_log_ms = r->now_ms;
    log_warn(
        "disk is stalled; writes are not becoming durable. Check the disk of the data directory",
        LOG_HEX("local-member-id", r->config.member_id),
        LOG_STR("waiting-for", replica_appends_in_flight(r) > 0 ? "WAL" : "database"),
        LOG_NS("duration", replica_disk_stall_ms(r) * NS_PER_MS));
}

uint64_t replica_detect_pause_ms(struct replica *r)
{
    ensure(r->disk.last_tick_ms <= r->now_ms);
    uint64_t gap = r->now_ms - r->disk.last_tick_ms;
    bool is_pause = r->disk.last_tick_ms != 0 && gap >= replica_election_timeout_ms(r) &&
                    r->disk.stalled_since_ms == 0;
    r->disk.last_tick_ms = r->now_ms;
    if (!is_pause) {
        return 0;
    }
    replica_appends_pause(r, gap);
    return gap;
}

/* An etcd leader reaches the failpoint raftBeforeSave with every heartbeat, and etcd's tests rely
 * on that to stall an idle leader. Here only an append reaches it, so a leader that was started
 * with failpoints probes more often. */
static uint64_t probe_interval_ms(const struct replica *r)
{
    bool has_failpoints = atomic_load_explicit(&failpoint_is_armed, memory_order_relaxed);
    return has_failpoints && replica_is_leader(r) ? replica_election_timeout_ms(r)
                                                  : LIMIT_DISK_IDLE_MS;
}

/* Returns true if a trial has begun, which needs a new entry. */
static bool try_transfer(struct replica *r, uint64_t threshold_ms)
{
    struct replica_disk *d = &r->disk;
    raft_index match = 0;
    uint64_t to = replica_best_voter(r, NULL, &match), stall_ms = replica_disk_stall_ms(r);
    uint64_t trial_age_ms = r->now_ms - d->trial_ms;
    if (!replica_is_leader(r) || FASTER_FACTOR * trial_age_ms > stall_ms) {
        d->trial_index = 0;
    }
    /* Raft aborts a transfer after one election timeout. A slow voter needs longer to catch up. */
    if (r->now_ms < d->transfer_until_ms && replica_raft_is_leader(r) &&
        replica_transferee(r) == 0) {
        replica_transfer_leadership(r, d->transferee);
        return false;
    }
    if (to == 0) {
        return false;
    }
    if (d->trial_index != 0 && match >= d->trial_index) {
        d->trial_index = 0;
        d->transferee = to;
        d->transfer_until_ms = r->now_ms + TRANSFER_WRITES * trial_age_ms;
        replica_transfer_to_best_voter(r, NULL, "the disk of this leader is stalled");
        return false;
    }
    d->trials = trial_age_ms < TRIAL_MEMORY_MS ? d->trials : 0;
    uint64_t wait_ms = backoff_ms(d->trials + 1, threshold_ms, 4 * threshold_ms);
    if (d->trial_index != 0 || u64_min(stall_ms, trial_age_ms) < wait_ms) {
        return false;
    }
    d->trials++;
    d->trial_ms = r->now_ms;
    d->trial_index = raft_log_last_index(r->raft) + 1;
    return true;
}

bool replica_disk_tick(struct replica *r, uint64_t db_pending_since_ms)
{
    ensure(r->disk.last_tick_ms == r->now_ms); /* call replica_detect_pause_ms() first */
    uint64_t threshold_ms = 2 * replica_election_timeout_ms(r);
    uint64_t log_since_ms = replica_appends_since_ms(r);
    uint64_t since = log_since_ms < db_pending_since_ms ? log_since_ms : db_pending_since_ms;
    bool is_stalled = since != UINT64_MAX && r->now_ms >= since + threshold_ms;
    if (is_stalled) {
        r->disk.stalled_since_ms = r->disk.stalled_since_ms == 0 ? since : r->disk.stalled_since_ms;
        log_stall(r);
    } else if (r->disk.stalled_since_ms != 0) {
        log_warn("disk stall has ended", LOG_HEX("local-member-id", r->config.member_id),
                 LOG_NS("duration", replica_disk_stall_ms(r) * NS_PER_MS));
        r->disk.stalled_since_ms = r->disk.last_log_ms = r->disk.trial_index = 0;
    }
    replica_append_probe(r, probe_interval_ms(r));
    return is_stalled && try_transfer(r, threshold_ms);
}
