/* SPDX-License-Identifier: Apache-2.0
 *
 * Graceful shutdown and fencing.
 *
 * A write that fails during a shutdown may still commit, and the client's retry would then apply it
 * twice. The member therefore finishes the requests that it has accepted. It first transfers
 * leadership. The new leader commits what Raft had accepted, and queued proposals are forwarded to
 * it.
 *
 *     serving --PREPARE_STOP--> transferring, still serving --STOP--> draining --> is_stopping
 *
 * After the transfer, the member lingers for LINGER_TICKS. It forwards proposals from peers that do
 * not know the new leader yet.
 *
 * A member whose data files are lost is fenced (driver/data_dir_monitor.c). It goes straight to
 * is_stopping, leaves Raft and commits what it has applied to the open database file. It then
 * serves views of that file for `snapshot save` until it is stopped.
 *
 * Invariants:
 * - W1 The state only moves forward.
 * - W2 Draining ends within one request timeout, and does not wait for requests without a quorum.
 */
#include "core/internal.h"

enum { LINGER_TICKS = 2 };

void core_prepare_stop(struct core *c)
{
    uint64_t timeout_ms = core_request_timeout_ms(c);
    if (c->stop.deadline_ms != 0) {
        return;
    }
    c->stop.deadline_ms = c->now_ms + timeout_ms;
    replica_step_down_begin(c->replica, core_priorities_successor(c), timeout_ms);
}

void core_stop(struct core *c)
{
    core_prepare_stop(c);
    c->stop.is_requested = true;
    core_abort_all(c, &c->stop.parked, ERR_RPC_STOPPED);
}

bool core_is_shutting_down(const struct core *c)
{
    return c->stop.deadline_ms != 0 || c->is_stopping;
}

bool core_is_draining(const struct core *c)
{
    ensure(c->stop.deadline_ms != 0 || !c->stop.is_requested);
    return c->stop.is_requested && !c->is_stopping;
}

/* Fails all remaining requests and starts no new work. */
static void stop_now(struct core *c)
{
    ensure(!c->is_stopping); /* W1 */
    c->is_stopping = true;
    replica_stop(c->replica);
    state_machine_shutdown(c->machine);
    core_quota_stop(c);
    core_proposals_stop(c);
    core_transfers_stop(c);
    core_leases_stop(c);
    core_reads_stop(c);
    core_maintenance_stop(c);
}

void core_parked_expire(struct core *c)
{
    struct core_request *r;
    while ((r = core_first_expired(c, &c->stop.parked)) != NULL) {
        core_reply(c, r, ERR_RPC_TIMEOUT);
    }
}

bool core_has_parked(const struct core *c)
{
    return !list_is_empty(&c->stop.parked);
}

void core_stop_init(struct core *c)
{
    list_init(&c->stop.parked);
}

void core_fence(struct core *c, int err)
{
    ensure(err != 0);
    c->fence_err = err;
    c->is_fenced = true;
    if (!c->stop.is_requested && c->fatal == 0) {
        core_proposals_park(c, &c->stop.parked);
    }
    if (!c->is_stopping) {
        replica_step_down_cancel(c->replica);
        stop_now(c);
    }
    if (state_machine_is_frozen(
            c->machine)) { /* the leader has a newer copy, so ours is not the last */
        core_fail(c, ERR_NOT_FOUND,
                  "the data files were lost while a snapshot was being installed");
    }
}

int core_stop_admit(const struct core *c, const struct core_request *r)
{
    if (!c->is_fenced || c->stop.is_requested || c->fatal != 0) {
        return ERR_RPC_STOPPED;
    }
    if (r->kind != CORE_VIEW) {
        return c->fence_err;
    }
    return core_is_overloaded(c) ? ERR_RPC_TOO_MANY_REQUESTS : 0;
}

void core_stop_failed(struct core *c)
{
    ensure(c->fatal != 0);
    if (core_is_draining(c)) {
        replica_step_down_cancel(c->replica);
        stop_now(c);
    } else if (c->is_fenced) {
        core_abort_all(c, &c->stop.parked, ERR_RPC_STOPPED);
        core_maintenance_stop(c);
    }
}

static bool has_quorum(const struct core *c)
{
    size_t voters = replica_conf(c->replica)->voters.count;
    return replica_connected_voters(c->replica, UINT64_MAX) > voters / 2;
}

void core_stop_step(struct core *c)
{
    if (replica_is_stepping_down(c->replica)) {
        if (replica_step_down_poll(c->replica)) {
            return;
        }
        if (replica_leader(c->replica) != 0 && !replica_is_leader(c->replica)) {
            c->stop.linger_until_ms =
                c->now_ms + LINGER_TICKS * (uint64_t)c->config.replica.heartbeat_ms;
        }
    }
    bool has_time = c->now_ms < c->stop.deadline_ms;
    bool has_work = (core_has_proposals(c) || core_has_reads(c)) && has_quorum(c);
    if (core_is_draining(c) && !(has_time && (c->now_ms < c->stop.linger_until_ms || has_work))) {
        stop_now(c);
    }
}
