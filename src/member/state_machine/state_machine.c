/* SPDX-License-Identifier: Apache-2.0 */
#include "state_machine/state_machine.h"

#include "base/lane.h"
#include "state_machine/internal.h"

static void state_make(struct machine *m)
{
    const struct schema_boot *s = &m->epoch->schema;
    struct apply_options ao = {
        .backend = m->epoch->backend,
        .store = m->epoch->store,
        .lessor = m->epoch->lessor,
        .auth = m->epoch->auth,
        .members = &m->epoch->members,
        .member_id = m->config.member_id,
        .level = m->config.level,
        .ignores_strangers = m->config.ignores_strangers,
        .has_persisted_checkpoints = m->config.has_persisted_checkpoints,
    };
    ensure(m->epoch->has_schema);
    m->state = apply_create(&ao);
    for (size_t i = 0; i < s->alarm_count; i++) {
        apply_alarm_load(m->state, s->alarms[i]);
    }
    apply_versions_load(m->state, s->cluster_version, s->storage_version);
    if (s->has_downgrade) {
        apply_downgrade_load(m->state, &s->downgrade);
    }
    auth_store_begin(m->epoch->auth);
}

struct machine *machine_create(const struct machine_config *config, struct epoch *epoch,
                               raft_index applied, raft_index committed)
{
    ensure_lane(LANE_LOOP);
    struct machine *m = mem_zalloc(sizeof(*m));
    m->config = *config;
    m->epoch = epoch;
    machine_index_init(m);
    machine_queue_init(m, applied, committed);
    state_make(m);
    return m;
}

void machine_destroy(struct machine *m)
{
    ensure_lane(LANE_LOOP);
    machine_compaction_deinit(m);
    machine_index_deinit(m);
    machine_queue_deinit(m);
    apply_destroy(m->state);
    mem_free(m);
}

void machine_begin(struct machine *m, uint64_t now_ms)
{
    ensure_lane(LANE_LOOP);
    ensure(now_ms >= m->now_ms);
    m->now_ms = now_ms;
}

void machine_end(struct machine *m)
{
    ensure_lane(LANE_LOOP);
    m->is_ending = true;
    machine_compaction_stop(m);
}

void machine_freeze(struct machine *m, raft_index index)
{
    ensure(!m->is_frozen);
    ensure(index > machine_committed(m)); /* or entries that it does not hold were dropped */
    m->is_frozen = true;
    machine_queue_drop(m, index);
}

bool machine_is_frozen(const struct machine *m)
{
    return m->is_frozen;
}

void machine_replace(struct machine *m, struct epoch *epoch, raft_index applied, raft_term term)
{
    ensure(m->is_frozen);
    ensure(machine_is_quiet(m));
    ensure(epoch != m->epoch);
    apply_destroy(m->state);
    m->epoch = epoch;
    m->epoch_count++;
    m->is_frozen = false;
    machine_queue_restart(m, applied, term);
    machine_compaction_restart(m);
    machine_index_restart(m);
    ensure(m->epoch->has_schema);
    state_make(m);
}

/* ---- queries ---- */

bool machine_is_quiet(const struct machine *m)
{
    return !machine_is_committing(m) && !machine_is_fetching(m);
}

/* What is due already waits for an event (a sync, a commit), not for time. */
uint64_t machine_wake_ms(const struct machine *m)
{
    uint64_t slice = machine_slice_ms(m);
    const struct backend *b = m->epoch->backend;
    uint64_t due = backend_is_busy(b) ? UINT64_MAX : backend_due_ms(b);
    uint64_t index = machine_index_ms(m);
    slice = index < slice ? index : slice;
    return due > m->now_ms && due < slice ? due : slice;
}

struct apply *machine_state(const struct machine *m)
{
    return m->state;
}

struct mvcc_store *machine_store(const struct machine *m)
{
    return m->epoch->store;
}

struct backend *machine_backend(const struct machine *m)
{
    return m->epoch->backend;
}

struct lessor *machine_lessor(const struct machine *m)
{
    return m->epoch->lessor;
}

struct auth_store *machine_auth(const struct machine *m)
{
    return m->epoch->auth;
}

struct membership *machine_members(const struct machine *m)
{
    return &m->epoch->members;
}

int64_t machine_rev(const struct machine *m)
{
    return mvcc_rev(m->epoch->store);
}

uint32_t machine_epoch(const struct machine *m)
{
    return m->epoch_count;
}

void machine_check(const struct machine *m)
{
    ensure(machine_applied(m) <= machine_committed(m));
    backend_check(m->epoch->backend);
}
