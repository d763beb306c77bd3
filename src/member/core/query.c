/* SPDX-License-Identifier: Apache-2.0
 *
 * core/query: what the two halves of a member say, for who knows only core.h.
 *
 * What points into the state is for the main loop only: that is asserted.
 */
#include "base/lane.h"
#include "core/internal.h"

size_t core_progress(const struct core *c, struct raft_member_status *out, size_t max)
{
    return replica_progress(c->replica, out, max);
}

uint64_t core_member_id(const struct core *c)
{
    return c->member_id;
}

bool core_leads(const struct core *c)
{
    return replica_leads(c->replica) && !c->is_fenced;
}

uint64_t core_disk_hangs_ms(const struct core *c)
{
    return replica_disk_hangs_ms(c->replica);
}

void core_shrink(struct core *c)
{
    backend_shrink(machine_backend(c->machine));
}

uint64_t core_applied_index(const struct core *c)
{
    return machine_applied(c->machine);
}

struct core_reach core_reach(const struct core *c)
{
    return (struct core_reach){.last = raft_log_last_index(replica_raft(c->replica)),
                               .durable = replica_durable(c->replica),
                               .committed = machine_committed(c->machine),
                               .applied = machine_applied(c->machine)};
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
    return machine_rev(c->machine);
}

const struct membership *core_members(const struct core *c)
{
    ensure_lane(LANE_LOOP);
    return machine_members(c->machine);
}

struct apply *core_apply(struct core *c)
{
    ensure_lane(LANE_LOOP);
    return machine_state(c->machine);
}

struct mvcc_store *core_store(struct core *c)
{
    ensure_lane(LANE_LOOP);
    return machine_store(c->machine);
}

struct backend *core_backend(struct core *c)
{
    ensure_lane(LANE_LOOP);
    return machine_backend(c->machine);
}

struct lessor *core_lessor(struct core *c)
{
    ensure_lane(LANE_LOOP);
    return machine_lessor(c->machine);
}

struct auth_store *core_auth(struct core *c)
{
    ensure_lane(LANE_LOOP);
    return machine_auth(c->machine);
}

struct semver core_cluster_version(const struct core *c)
{
    return apply_cluster_version(machine_state(c->machine));
}

struct semver core_storage_version(const struct core *c)
{
    return apply_storage_version(machine_state(c->machine));
}

enum level core_level(const struct core *c)
{
    return c->config.level->rules->level;
}

struct schema_downgrade core_downgrade(const struct core *c)
{
    return apply_downgrade(machine_state(c->machine));
}

bool core_is_learner(const struct core *c)
{
    const struct member *m = membership_find(machine_members(c->machine), c->member_id);
    return m != NULL && m->is_learner;
}
