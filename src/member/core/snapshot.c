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
    ensure(in->meta.index > state_machine_applied(c->machine));
    log_info("applying snapshot",
             LOG_U64("current-snapshot-index", replica_snapshot_index(c->replica)),
             LOG_U64("current-applied-index", state_machine_applied(c->machine)),
             LOG_U64("incoming-leader-snapshot-index", in->meta.index),
             LOG_U64("incoming-leader-snapshot-term", in->meta.term));
    state_machine_freeze(c->machine, in->meta.index);
    c->install.stage = CORE_INSTALL_WRITING;
}

void core_install_written(struct core *c, struct replica_install *in)
{
    ensure(c->install.stage == CORE_INSTALL_WRITING);
    ensure(c->install.snapshot == NULL);
    c->install.snapshot = in;
    c->install.stage = CORE_INSTALL_WAITING;
}

struct replica_install *core_install_poll(struct core *c)
{
    if (c->install.stage != CORE_INSTALL_WAITING || !state_machine_is_io_idle(c->machine)) {
        return NULL;
    }
    ensure(state_machine_is_frozen(c->machine));
    ensure(c->install.snapshot != NULL);
    c->install.stage = CORE_INSTALL_RUNNING;
    return c->install.snapshot;
}

static void switch_database(struct core *c, struct db_generation *epoch,
                            const struct raft_snapshot_meta *meta)
{
    bool was_undecided =
        semver_is_undecided(apply_cluster_version(state_machine_applier(c->machine)));
    state_machine_replace(c->machine, epoch, meta->index, meta->term);
    ensure(state_machine_applied(c->machine) == meta->index);
    core_leases_changed(c);
    core_cluster_replaced(c);
    core_compat_follow_cluster(c, was_undecided);
    core_reads_restart(c);
    core_maintenance_restart(c);
    c->install.is_db_replaced = true;
}

void core_installed(struct core *c, struct db_generation *epoch, int err)
{
    ensure(c->install.stage == CORE_INSTALL_RUNNING);
    struct replica_install *in = c->install.snapshot;
    c->install.snapshot = NULL;
    c->install.stage = CORE_INSTALL_NONE;
    if (err != 0) {
        core_fail(c, err, "putting the leader's database in place");
        replica_install_free(in);
        return;
    }
    switch_database(c, epoch, &in->meta);
    /* What the member itself has proposed may be in the snapshot: it is looked at, and proposed,
     * anew.  Clients' requests wait for their time-out: nobody can tell what became of them. */
    core_internal_abandon(c);
    replica_installed(c->replica, &in->meta);
    log_info("applied snapshot",
             LOG_U64("current-snapshot-index", replica_snapshot_index(c->replica)),
             LOG_U64("current-applied-index", state_machine_applied(c->machine)),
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
    return c->install.stage == CORE_INSTALL_RUNNING;
}

void core_install_check(const struct core *c)
{
    ensure(state_machine_is_frozen(c->machine) == (c->install.stage != CORE_INSTALL_NONE) ||
           c->fatal != 0);
}

bool core_consume_db_replaced(struct core *c)
{
    bool is_new = c->install.is_db_replaced;
    c->install.is_db_replaced = false;
    return is_new;
}

/* ---- the own ones ---- */

void core_snapshot_maybe(struct core *c)
{
    if (replica_should_save(c->replica, state_machine_applied(c->machine)) &&
        !c->is_disk_exhausted && !core_is_commit_blocked(c) && c->now_ms >= c->save_retry_ms &&
        !core_is_log_held(c)) {
        ensure(!state_machine_is_frozen(c->machine));
        struct buf json = BUF_INIT;
        v2store_encode(&json, core_members(c),
                       apply_cluster_version(state_machine_applier(c->machine)));
        replica_save_begin(c->replica, state_machine_applied(c->machine),
                           state_machine_applied_term(c->machine), &json);
    }
    replica_save_step(c->replica, backend_committed_index(state_machine_backend(c->machine)));
}
