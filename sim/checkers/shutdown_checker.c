/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the guarantees of a graceful shutdown.
 *
 * A leader transfers leadership to a suitable member before it closes its connections. Everything
 * applied is committed to the database, so the next start has nothing to replay.
 */
#include <inttypes.h>

#include "core/internal.h"
#include "replica/internal.h"
#include "sim/world/disk.h"
#include "sim/run.h"

/* The transferee is predictable only when no other fault is active or recent. */
static bool is_fault_free(const struct run *r)
{
    bool has_only_stops = (r->o.faults & ~(1u << FAULT_STOP)) == 0 && !r->o.isolates_leaders;
    bool is_reconnected = r->undone_ns == 0 ||
                          sim_now_ns(r->sim) - r->undone_ns >= RUN_RECONNECT_MS * UINT64_C(1000000);
    return r->undo_count == 0 && is_reconnected && (!r->has_faults || has_only_stops);
}

/* Returns true if the member is serving and has all committed entries. */
static bool is_caught_up(const struct run_slot *transferee, raft_index committed)
{
    return transferee != NULL && slot_is_ready(transferee) &&
           raft_log_last_index(replica_raft(slot_core(transferee)->replica)) >= committed;
}

void shutdown_begin(struct run_slot *s)
{
    if (node_stage(s->member->node) >= NODE_DRAINING) { /* a repeated stop has no effect */
        return;
    }
    const struct core *c = slot_core(s);
    struct core_status st;
    core_status(c, &st);
    uint64_t transferee =
        st.raft.role == RAFT_LEADER ? replica_longest_connected(c->replica, 0) : 0;
    bool is_checked =
        is_fault_free(s->run) && is_caught_up(slot_of_id(s->run, transferee), st.committed);
    s->transferee = is_checked ? transferee : 0;
}

void shutdown_check_transfer(struct run_slot *s)
{
    if (s->transferee == 0 || node_stage(s->member->node) < NODE_DISCONNECTING) {
        return;
    }
    const struct run_slot *transferee = slot_of_id(s->run, s->transferee);
    struct core_status st;
    core_status(slot_core(s), &st);
    s->transferee = 0;
    if (transferee == NULL || !slot_is_ready(transferee)) { /* it is stopping too */
        return;
    }
    s->run->stats.leader_transfers++;
    if (st.raft.role == RAFT_LEADER) {
        run_fail(s->run, "no leadership transfer at shutdown from %s to %s", s->name,
                 transferee->name);
    }
}

void shutdown_end(struct run_slot *s)
{
    bool is_clean =
        !s->has_failed && !s->has_disk_fault && !sim_disk_is_cut(sim_host_disk(s->host));
    s->applied_at_stop = is_clean ? core_applied_index(slot_core(s)) : 0;
}

void shutdown_check_restart(struct run_slot *s)
{
    raft_index applied = core_applied_index(slot_core(s));
    if (applied < s->applied_at_stop && s->corrupt_file[0] == 0) {
        run_fail(s->run,
                 "shutdown lost applied state: %s had applied %" PRIu64 ", its file has %" PRIu64,
                 s->name, s->applied_at_stop, applied);
    }
    s->applied_at_stop = 0;
}
