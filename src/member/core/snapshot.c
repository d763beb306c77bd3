/* SPDX-License-Identifier: Apache-2.0
 *
 * Saves local Raft snapshots and installs snapshots from the leader (peer-protocol 5.11,
 * storage-formats 4.4).
 *
 * An installation replaces the database that requests, jobs and the backend thread are using. Once
 * Raft accepts the snapshot, nothing is applied or committed, because the snapshot includes all
 * earlier entries. Reads continue on the old database until the new one is open. Open plans and
 * views keep their old data, and other partially executed requests restart.
 *
 *     received -> Raft accepts it -> [.snap, WAL record, hard state, sync]
 *              -> the running commit and fetch finish -> [rename over db, open, rebuild]
 *              -> the core continues with the new db generation
 *
 * Invariants:
 * - N1 At most one snapshot is being installed.
 * - N2 The state machine is frozen during all stages.
 * - N3 The file is replaced only when it has no writer and the WAL has recorded the snapshot.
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

static void switch_database(struct core *c, struct db_generation *generation,
                            const struct raft_snapshot_meta *meta)
{
    bool was_undecided =
        semver_is_undecided(apply_cluster_version(state_machine_applier(c->machine)));
    state_machine_replace(c->machine, generation, meta->index, meta->term);
    ensure(state_machine_applied(c->machine) == meta->index);
    core_leases_changed(c);
    core_cluster_replaced(c);
    core_compat_follow_cluster(c, was_undecided);
    core_reads_restart(c);
    core_maintenance_restart(c);
    c->install.is_db_replaced = true;
}

void core_installed(struct core *c, struct db_generation *generation, int err)
{
    ensure(c->install.stage == CORE_INSTALL_RUNNING);
    struct replica_install *in = c->install.snapshot;
    c->install.snapshot = NULL;
    c->install.stage = CORE_INSTALL_NONE;
    if (err != 0) {
        core_fail(c, err, "installing the leader's database snapshot");
        replica_install_free(in);
        return;
    }
    switch_database(c, generation, &in->meta);
    /* The snapshot may include pending proposals. Internal ones fail, and their owners check the
     * state and propose again. Client requests wait for their timeout, because their outcome is
     * unknown. */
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

/* ---- local snapshots ---- */

void core_snapshot_maybe(struct core *c)
{
    if (c->has_kept_log && !core_is_log_held(c)) {
        c->has_kept_log = false;
        replica_force_save(c->replica, false);
    }
    if (replica_should_save(c->replica, state_machine_applied(c->machine)) &&
        !c->is_disk_exhausted && !core_is_commit_blocked(c) && c->now_ms >= c->save_retry_ms) {
        ensure(!state_machine_is_frozen(c->machine));
        struct buf json = BUF_INIT;
        v2store_encode(&json, core_members(c),
                       apply_cluster_version(state_machine_applier(c->machine)));
        c->has_kept_log = core_is_log_held(c);
        /* Also during a hold, because a restart loads all entries after the newest snapshot. */
        replica_save_begin(c->replica, state_machine_applied(c->machine),
                           state_machine_applied_term(c->machine), &json, c->has_kept_log);
    }
    replica_save_step(c->replica, backend_committed_index(state_machine_backend(c->machine)));
}
