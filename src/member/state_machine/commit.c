/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/commit: what was applied goes into the file, one batch at a time; and the file as a
 * whole: views, its size.
 *
 * Problem     Who needs the file to hold something (a hash, a view, a raft snapshot) must not wait
 *             for the interval of batches, and the file is written by one at a time.
 * Design      Whoever asks whether something is in the file, and it is not, has the next batch
 *             begun without the interval. When there is nothing to write, a batch may still be made
 *             to move pages (backend/space).
 * Invariants  C1 one batch is under way. C2 none begins while the machine is frozen. C3 a position
 *             that is asked for was reached.
 */
#include "base/lane.h"
#include "base/limits.h"
#include "state_machine/internal.h"

struct backend_view *machine_view(struct machine *m)
{
    ensure_lane(LANE_LOOP);
    return backend_view_pin(m->epoch->backend);
}

uint64_t machine_position(const struct machine *m)
{
    return backend_position(m->epoch->backend);
}

bool machine_is_in_file(struct machine *m, uint64_t position)
{
    ensure(position <= machine_position(m)); /* or who waits for it waits for ever */
    bool is_there = backend_committed_position(m->epoch->backend) >= position;
    m->file.is_wanted = m->file.is_wanted || !is_there;
    return is_there;
}

bool machine_is_index_in_file(struct machine *m, raft_index index)
{
    ensure(index <= machine_applied(m));
    bool is_there = backend_committed_index(m->epoch->backend) >= index;
    m->file.is_wanted = m->file.is_wanted || !is_there;
    return is_there;
}

void machine_commit_soon(struct machine *m)
{
    m->file.is_wanted = true;
}

/* ---- batches ---- */

/* It has removed as much as may wait for the file, however long that is left alone
 * (--backend-batch-interval). */
static bool is_compaction_held_up(const struct machine *m)
{
    return mvcc_compact_state(m->epoch->store) == MVCC_COMPACT_RUN &&
           m->now_ms >= m->file.began_ms + LIMIT_BATCH_INTERVAL_MS &&
           backend_upkeep_waits(m->epoch->backend);
}

void machine_commit_maybe(struct machine *m, raft_index durable, bool is_wanted)
{
    struct machine_file *f = &m->file;
    if (f->running != NULL || m->is_frozen) {
        return;
    }
    ensure(f->batch == NULL);
    is_wanted = is_wanted || f->is_wanted || m->is_ending || backend_is_full(m->epoch->backend) ||
                is_compaction_held_up(m);
#ifdef CAIRN_MUTANT_SEAL_PAST_DURABLE
    durable = UINT64_MAX; /* test/crash proves that this is found */
#endif
    f->batch = backend_batch_take(m->epoch->backend, durable, m->now_ms, is_wanted);
    if (f->batch == NULL && !m->is_ending) {
        f->batch = backend_batch_move(m->epoch->backend, m->now_ms);
    }
    f->running = f->batch;
    f->began_ms = f->batch != NULL ? m->now_ms : f->began_ms;
    f->is_wanted = false;
}

struct backend_batch *machine_batch_take(struct machine *m)
{
    ensure(m->file.batch == NULL || m->file.batch == m->file.running);
    struct backend_batch *batch = m->file.batch;
    m->file.batch = NULL;
    return batch;
}

int machine_batch_done(struct machine *m, struct backend_batch *batch, int err)
{
    ensure(batch == m->file.running);
    ensure(m->file.batch == NULL); /* it was handed out */
    m->file.running = NULL;
    return backend_batch_done(m->epoch->backend, batch, err);
}

/* A large batch takes its time, and reads and writes go on without it. */
uint64_t machine_file_since_ms(const struct machine *m)
{
    return m->file.running != NULL ? m->file.began_ms + LIMIT_COMMIT_MS : UINT64_MAX;
}

void machine_file_pause(struct machine *m, uint64_t pause_ms)
{
    ensure(m->file.began_ms <= m->now_ms);
    uint64_t later = m->file.began_ms + pause_ms;
    m->file.began_ms = later < m->now_ms ? later : m->now_ms;
}

/* ---- the size of the file ---- */

uint64_t machine_squeeze(struct machine *m)
{
    ensure(!m->is_ending); /* nothing would go on with it */
    return backend_squeeze(m->epoch->backend, false);
}

int machine_squeezed(const struct machine *m, uint64_t number)
{
    return backend_squeezed(m->epoch->backend, number);
}

bool machine_is_committing(const struct machine *m)
{
    return m->file.running != NULL;
}

bool machine_is_saved(const struct machine *m)
{
    return !m->is_frozen && !backend_is_dirty(m->epoch->backend);
}
