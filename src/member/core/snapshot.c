/* SPDX-License-Identifier: Apache-2.0
 *
 * core/snapshot: raft snapshots: the own ones are saved when the file holds them, and a snapshot
 * of the leader takes the place of everything here (peer-protocol 5.11, storage-formats 4.4).
 *
 * Problem     Another database takes the place of the one that requests, jobs and the file's lane
 *             use.
 * Design      From the moment raft has taken it nothing is applied and no batch is made: what the
 *             log held below the snapshot is part of it. Reads go on with the old store until the
 *             new one is there; plans and views that are open then keep what they have, everything
 *             else starts again.
 *
 *     received -> raft takes it -> [`.snap`, WAL record, hard state, sync] -> what uses the file
 *              ends -> [rename over db, open, rebuild] -> the core goes on with the new epoch
 *
 * Invariants  N1 one is installed at a time. N2 the machine is frozen from the first stage to the
 *             last. N3 the file is replaced when nobody writes it and the log has the snapshot.
 */
#include "base/log.h"
#include "core/internal.h"
#include "membership/v2store.h"

void core_install_begin(struct core *c, const struct replica_install *in)
{
    ensure(c->install.stage == CORE_INSTALL_NONE);
    ensure(in->meta.index > machine_applied(c->machine));
    log_info("applying snapshot",
             LOG_U64("current-snapshot-index", replica_snapshot_index(c->replica)),
             LOG_U64("current-applied-index", machine_applied(c->machine)),
             LOG_U64("incoming-leader-snapshot-index", in->meta.index),
             LOG_U64("incoming-leader-snapshot-term", in->meta.term));
    machine_freeze(c->machine, in->meta.index);
    c->install.stage = CORE_INSTALL_WRITES;
}

void core_install_written(struct core *c, struct replica_install *in)
{
    ensure(c->install.stage == CORE_INSTALL_WRITES);
    ensure(c->install.snapshot == NULL);
    c->install.snapshot = in;
    c->install.stage = CORE_INSTALL_WAITS;
}

struct replica_install *core_install_take(struct core *c)
{
    if (c->install.stage != CORE_INSTALL_WAITS || !machine_is_quiet(c->machine)) {
        return NULL;
    }
    ensure(machine_is_frozen(c->machine));
    ensure(c->install.snapshot != NULL);
    c->install.stage = CORE_INSTALL_RUNS;
    return c->install.snapshot;
}

static void take_over(struct core *c, struct epoch *epoch, const struct raft_snapshot_meta *meta)
{
    bool was_undecided = semver_is_undecided(apply_cluster_version(machine_state(c->machine)));
    machine_replace(c->machine, epoch, meta->index, meta->term);
    ensure(machine_applied(c->machine) == meta->index);
    core_leases_changed(c);
    core_cluster_replaced(c);
    core_level_follow(c, was_undecided);
    core_reads_restart(c);
    core_tasks_restart(c);
    c->install.is_new = true;
}

void core_installed(struct core *c, struct epoch *epoch, int err)
{
    ensure(c->install.stage == CORE_INSTALL_RUNS);
    struct replica_install *in = c->install.snapshot;
    c->install.snapshot = NULL;
    c->install.stage = CORE_INSTALL_NONE;
    if (err != 0) {
        core_fail(c, err, "putting the leader's database in place");
        replica_install_free(in);
        return;
    }
    take_over(c, epoch, &in->meta);
    /* What the member itself has proposed may be in the snapshot: it is looked at, and proposed,
     * anew.  Clients' requests wait for their time-out: nobody can tell what became of them. */
    core_own_forget(c);
    replica_installed(c->replica, &in->meta);
    log_info("applied snapshot",
             LOG_U64("current-snapshot-index", replica_snapshot_index(c->replica)),
             LOG_U64("current-applied-index", machine_applied(c->machine)),
             LOG_U64("incoming-leader-snapshot-index", in->meta.index),
             LOG_U64("incoming-leader-snapshot-term", in->meta.term));
    replica_install_free(in);
}

void core_install_deinit(struct core *c)
{
    if (c->install.snapshot != NULL) {
        replica_install_free(c->install.snapshot);
    }
}

bool core_is_installing(const struct core *c)
{
    return c->install.stage == CORE_INSTALL_RUNS;
}

void core_install_check(const struct core *c)
{
    ensure(machine_is_frozen(c->machine) == (c->install.stage != CORE_INSTALL_NONE) ||
           c->fatal != 0);
}

bool core_epoch_take(struct core *c)
{
    bool is_new = c->install.is_new;
    c->install.is_new = false;
    return is_new;
}

/* ---- the own ones ---- */

void core_snapshot_maybe(struct core *c)
{
    if (replica_wants_save(c->replica, machine_applied(c->machine)) && !c->is_out_of_space &&
        !core_is_commit_blocked(c) && c->now_ms >= c->save_again_ms && !core_is_log_held(c)) {
        ensure(!machine_is_frozen(c->machine));
        struct buf json = BUF_INIT;
        v2store_encode(&json, core_members(c), apply_cluster_version(machine_state(c->machine)));
        replica_save_begin(c->replica, machine_applied(c->machine),
                           machine_applied_term(c->machine), &json);
    }
    replica_save_step(c->replica, backend_committed_index(machine_backend(c->machine)));
}
