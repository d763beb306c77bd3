/* SPDX-License-Identifier: Apache-2.0
 *
 * Schedules backend batches, and passes on views and defragmentation requests.
 *
 * A hash, a view or a Raft snapshot needs certain changes to be in the file, and must not wait for
 * the batch interval. Polling for a position that is not durable yet therefore forces the next
 * batch. If there is nothing to write, a batch may still be made to relocate pages
 * (backend/online_defrag.c).
 *
 * Invariants:
 * - C1: At most one batch is in flight.
 * - C2: No batch starts while the state machine is frozen.
 * - C3: A position that is polled for has already been reached.
 */
#include "base/thread_role.h"
#include "base/limits.h"
#include "state_machine/internal.h"

struct backend_view *state_machine_view(struct state_machine *m)
{
    assert_thread(THREAD_MAIN);
    return backend_view_acquire(m->generation->backend);
}

uint64_t state_machine_position(const struct state_machine *m)
{
    return backend_position(m->generation->backend);
}

bool state_machine_poll_durable(struct state_machine *m, uint64_t position)
{
    /* C3: otherwise the caller would wait forever */
    ensure(position <= state_machine_position(m));
    bool is_durable = backend_committed_position(m->generation->backend) >= position;
    m->commit.is_forced = m->commit.is_forced || !is_durable;
    return is_durable;
}

bool state_machine_poll_index_durable(struct state_machine *m, raft_index index)
{
    ensure(index <= state_machine_applied(m));
    bool is_durable = backend_committed_index(m->generation->backend) >= index;
    m->commit.is_forced = m->commit.is_forced || !is_durable;
    return is_durable;
}

void state_machine_commit_soon(struct state_machine *m)
{
    m->commit.is_forced = true;
}

/* ---- batches ---- */

/* Returns true if a compaction has filled its share of the write buffer. It must not stall for a
 * long --backend-batch-interval. */
static bool is_compaction_blocked(const struct state_machine *m)
{
    return mvcc_compact_state(m->generation->store) == MVCC_COMPACT_RUN &&
           m->now_ms >= m->commit.started_ms + LIMIT_BATCH_INTERVAL_MS &&
           backend_compaction_must_wait(m->generation->backend);
}

void state_machine_commit_maybe(struct state_machine *m, raft_index durable, bool force)
{
    struct state_machine_commit *f = &m->commit;
    if (f->in_flight != NULL || m->is_frozen) {
        return;
    }
    ensure(f->batch == NULL);
    force = force || f->is_forced || m->is_shutting_down ||
            backend_is_full(m->generation->backend) || is_compaction_blocked(m);
#ifdef CAIRN_MUTANT_SEAL_PAST_DURABLE
    durable = UINT64_MAX; /* test/crash verifies that this is detected */
#endif
    f->batch = backend_batch_prepare(m->generation->backend, durable, m->now_ms, force);
    if (f->batch == NULL && !m->is_shutting_down) {
        f->batch = backend_batch_prepare_maintenance(m->generation->backend, m->now_ms);
    }
    f->in_flight = f->batch;
    f->started_ms = f->batch != NULL ? m->now_ms : f->started_ms;
    f->is_forced = false;
}

struct backend_batch *state_machine_next_batch(struct state_machine *m)
{
    ensure(m->commit.batch == NULL || m->commit.batch == m->commit.in_flight);
    struct backend_batch *batch = m->commit.batch;
    m->commit.batch = NULL;
    return batch;
}

int state_machine_batch_done(struct state_machine *m, struct backend_batch *batch, int err)
{
    ensure(batch == m->commit.in_flight);
    ensure(m->commit.batch == NULL); /* it was returned by state_machine_next_batch */
    m->commit.in_flight = NULL;
    return backend_batch_finish(m->generation->backend, batch, err);
}

/* The deadline is generous, because a large batch takes long and does not block reads or writes. */
uint64_t state_machine_commit_deadline_ms(const struct state_machine *m)
{
    return m->commit.in_flight != NULL ? m->commit.started_ms + LIMIT_COMMIT_MS : UINT64_MAX;
}

void state_machine_commit_deadline_extend(struct state_machine *m, uint64_t pause_ms)
{
    ensure(m->commit.started_ms <= m->now_ms);
    uint64_t later = m->commit.started_ms + pause_ms;
    m->commit.started_ms = later < m->now_ms ? later : m->now_ms;
}

/* ---- defragmentation ---- */

uint64_t state_machine_defrag_request(struct state_machine *m)
{
    ensure(!m->is_shutting_down); /* no maintenance batches run during shutdown */
    return backend_defrag_request(m->generation->backend, false);
}

int state_machine_defrag_result(const struct state_machine *m, uint64_t request_id)
{
    return backend_defrag_result(m->generation->backend, request_id);
}

bool state_machine_is_committing(const struct state_machine *m)
{
    return m->commit.in_flight != NULL;
}

bool state_machine_is_saved(const struct state_machine *m)
{
    return !m->is_frozen && !mvcc_write_is_suspended(m->generation->store) &&
           !backend_is_dirty(m->generation->backend);
}
