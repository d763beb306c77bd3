/* SPDX-License-Identifier: Apache-2.0 */
#include "state_machine/state_machine.h"

#include "base/thread_role.h"
#include "state_machine/internal.h"

static void create_applier(struct state_machine *m)
{
    const struct schema_boot *s = &m->generation->schema;
    struct apply_options ao = {
        .backend = m->generation->backend,
        .store = m->generation->store,
        .lessor = m->generation->lessor,
        .auth = m->generation->auth,
        .members = &m->generation->members,
        .member_id = m->config.member_id,
        .compat_version = m->config.compat_version,
        .ignore_unknown_members = m->config.ignore_unknown_members,
        .has_persisted_checkpoints = m->config.has_persisted_checkpoints,
    };
    ensure(m->generation->has_schema);
    m->applier = apply_create(&ao);
    for (size_t i = 0; i < s->alarm_count; i++) {
        apply_alarm_load(m->applier, s->alarms[i]);
    }
    apply_versions_load(m->applier, s->cluster_version, s->storage_version);
    if (s->has_downgrade) {
        apply_downgrade_load(m->applier, &s->downgrade);
    }
    auth_store_activate(m->generation->auth);
}

struct state_machine *state_machine_create(const struct state_machine_config *config,
                                           struct db_generation *generation, raft_index applied,
                                           raft_index committed)
{
    assert_thread(THREAD_MAIN);
    struct state_machine *m = mem_zalloc(sizeof(*m));
    m->config = *config;
    m->generation = generation;
    state_machine_index_init(m);
    state_machine_queue_init(m, applied, committed);
    create_applier(m);
    return m;
}

void state_machine_destroy(struct state_machine *m)
{
    assert_thread(THREAD_MAIN);
    state_machine_compaction_deinit(m);
    state_machine_index_deinit(m);
    state_machine_queue_deinit(m);
    apply_destroy(m->applier);
    mem_free(m);
}

void state_machine_set_time(struct state_machine *m, uint64_t now_ms)
{
    assert_thread(THREAD_MAIN);
    ensure(now_ms >= m->now_ms);
    m->now_ms = now_ms;
}

void state_machine_shutdown(struct state_machine *m)
{
    assert_thread(THREAD_MAIN);
    m->is_shutting_down = true;
    state_machine_compaction_stop(m);
}

void state_machine_freeze(struct state_machine *m, raft_index index)
{
    ensure(!m->is_frozen);
    /* otherwise entries that the new database lacks would be dropped */
    ensure(index > state_machine_committed(m));
    m->is_frozen = true;
    state_machine_queue_drop(m, index);
}

bool state_machine_is_frozen(const struct state_machine *m)
{
    return m->is_frozen;
}

void state_machine_replace(struct state_machine *m, struct db_generation *generation,
                           raft_index applied, raft_term term)
{
    ensure(m->is_frozen);
    ensure(state_machine_is_io_idle(m));
    ensure(generation != m->generation);
    apply_destroy(m->applier);
    m->generation = generation;
    m->generation_count++;
    m->is_frozen = false;
    state_machine_queue_restart(m, applied, term);
    state_machine_compaction_restart(m);
    state_machine_index_restart(m);
    ensure(m->generation->has_schema);
    create_applier(m);
}

/* ---- accessors ---- */

bool state_machine_is_io_idle(const struct state_machine *m)
{
    return !state_machine_is_committing(m) && !state_machine_is_fetching(m);
}

/* A batch that is already due waits for an event (a WAL sync or a commit), not for a timer. */
uint64_t state_machine_wake_ms(const struct state_machine *m)
{
    uint64_t slice = state_machine_compaction_due_ms(m);
    const struct backend *b = m->generation->backend;
    uint64_t due = backend_is_busy(b) ? UINT64_MAX : backend_due_ms(b);
    uint64_t index = state_machine_index_due_ms(m);
    slice = index < slice ? index : slice;
    return due > m->now_ms && due < slice ? due : slice;
}

struct apply *state_machine_applier(const struct state_machine *m)
{
    return m->applier;
}

struct mvcc_store *state_machine_store(const struct state_machine *m)
{
    return m->generation->store;
}

struct backend *state_machine_backend(const struct state_machine *m)
{
    return m->generation->backend;
}

struct lessor *state_machine_lessor(const struct state_machine *m)
{
    return m->generation->lessor;
}

struct auth_store *state_machine_auth(const struct state_machine *m)
{
    return m->generation->auth;
}

struct membership *state_machine_members(const struct state_machine *m)
{
    return &m->generation->members;
}

int64_t state_machine_rev(const struct state_machine *m)
{
    return mvcc_rev(m->generation->store);
}

uint32_t state_machine_generation(const struct state_machine *m)
{
    return m->generation_count;
}

void state_machine_check(const struct state_machine *m)
{
    ensure(state_machine_applied(m) <= state_machine_committed(m));
    backend_check(m->generation->backend);
}
