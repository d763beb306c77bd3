/* SPDX-License-Identifier: Apache-2.0
 *
 * Accessors that expose the replica and the state machine through core.h and components.h. Those
 * that return pointers into the database state assert the main thread.
 */
#include "base/thread_role.h"
#include "core/conditions.h"
#include "core/internal.h"
#include "core/components.h"
#include "core/db_access.h"

size_t core_raft_progress(const struct core *c, struct raft_member_status *out, size_t max)
{
    return replica_progress(c->replica, out, max);
}

uint64_t core_member_id(const struct core *c)
{
    return c->member_id;
}

bool core_is_leader(const struct core *c)
{
    return replica_is_leader(c->replica) && !c->is_fenced;
}

uint64_t core_disk_stall_ms(const struct core *c)
{
    return replica_disk_stall_ms(c->replica);
}

void core_shrink_caches(struct core *c)
{
    backend_shrink_cache(state_machine_backend(c->machine));
}

uint64_t core_applied_index(const struct core *c)
{
    return state_machine_applied(c->machine);
}

struct core_log_positions core_log_positions(const struct core *c)
{
    return (struct core_log_positions){.last = raft_log_last_index(replica_raft(c->replica)),
                                       .durable = replica_durable_index(c->replica),
                                       .committed = state_machine_committed(c->machine),
                                       .applied = state_machine_applied(c->machine)};
}

uint64_t core_cluster_id(const struct core *c)
{
    return c->config.cluster_id;
}

raft_term core_term(const struct core *c)
{
    struct raft_status st;
    replica_status(c->replica, &st);
    return st.hard.term;
}

const struct raft_conf_state *core_conf(const struct core *c)
{
    return replica_conf(c->replica);
}

int64_t core_rev(const struct core *c)
{
    return state_machine_rev(c->machine);
}

const struct membership *core_members(const struct core *c)
{
    assert_thread(THREAD_MAIN);
    return state_machine_members(c->machine);
}

struct apply *core_apply(struct core *c)
{
    assert_thread(THREAD_MAIN);
    return state_machine_applier(c->machine);
}

bool core_poll_index_committed(struct core *c, raft_index index)
{
    return state_machine_poll_index_durable(c->machine, index);
}

struct mvcc_store *core_store(struct core *c)
{
    assert_thread(THREAD_MAIN);
    return state_machine_store(c->machine);
}

struct backend *core_backend(struct core *c)
{
    assert_thread(THREAD_MAIN);
    return state_machine_backend(c->machine);
}

struct lessor *core_lessor(struct core *c)
{
    assert_thread(THREAD_MAIN);
    return state_machine_lessor(c->machine);
}

struct auth_store *core_auth(struct core *c)
{
    assert_thread(THREAD_MAIN);
    return state_machine_auth(c->machine);
}

struct semver core_cluster_version(const struct core *c)
{
    return apply_cluster_version(state_machine_applier(c->machine));
}

struct semver core_storage_version(const struct core *c)
{
    return apply_storage_version(state_machine_applier(c->machine));
}

enum compat_version core_compat_version(const struct core *c)
{
    return c->config.compat->rules->compat_version;
}

struct schema_downgrade core_downgrade(const struct core *c)
{
    return apply_downgrade(state_machine_applier(c->machine));
}

bool core_is_learner(const struct core *c)
{
    const struct member *m = membership_find(state_machine_members(c->machine), c->member_id);
    return m != NULL && m->is_learner;
}

uint64_t core_peer_connected_since_ms(const struct core *c, uint64_t id)
{
    return replica_active_since_ms(c->replica, id);
}
