/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out a compaction after its entry has been applied.
 *
 * etcd caches a hash for each compaction, which covers the records before their removal and which
 * clients get as HashKV of the compaction revision. That hash is computed first, over a view; as in
 * etcd, it reads the whole database. Next, a new index file is written if one is needed (index_file.c).
 * Finally the records are removed in small slices.
 *
 *     NONE -> COLLECTING (keys) -> WAITING (for a commit) -> RUNNING (worker) -> NONE
 *
 * Invariants: a hash exists in every stage except NONE. A running hash ends only through
 * state_machine_compact_hash_done, even if the database has been replaced.
 */
#include "base/limits.h"
#include "base/rate_limiter.h"
#include "state_machine/internal.h"

enum {
    SLICE_LEAVES_MAX = 64, /* leaves rewritten per slice */
    /* bounds the latency of a request that arrives during a slice */
    SLICE_RECORDS_MAX = 256,
};

static void hash_end(struct state_machine *m, bool is_valid)
{
    ensure(m->compaction.hash != NULL);
    mvcc_hash_end(m->compaction.hash, is_valid);
    m->compaction.hash = NULL;
    m->compaction.stage = COMPACT_HASH_NONE;
}

void state_machine_compaction_deinit(struct state_machine *m)
{
    if (m->compaction.hash != NULL) {
        hash_end(m, false);
    }
}

/* Shutdown must not wait for a scan of the whole database. */
void state_machine_compaction_stop(struct state_machine *m)
{
    if (m->compaction.hash != NULL) {
        mvcc_hash_cancel(m->compaction.hash);
    }
}

void state_machine_compaction_restart(struct state_machine *m)
{
    ensure(!m->is_frozen); /* the new generation is already installed */
    if (m->compaction.stage == COMPACT_HASH_RUNNING) {
        mvcc_hash_cancel(m->compaction.hash); /* it would delay compactions of the new database */
    } else if (m->compaction.hash != NULL) {
        hash_end(m, false);
    }
    m->compaction.next_slice_ms = 0;
}

static bool hash_step(struct state_machine *m, struct mvcc_hash **out_hash)
{
    struct state_machine_compaction *c = &m->compaction;
    ensure((c->hash == NULL) == (c->stage == COMPACT_HASH_NONE));
    switch (c->stage) {
    case COMPACT_HASH_NONE:
        c->hash = mvcc_compact_hash_begin(m->generation->store);
        c->position = state_machine_position(m);
        c->stage = COMPACT_HASH_COLLECTING;
        return true;
    case COMPACT_HASH_COLLECTING:
        if (mvcc_hash_collect(c->hash, MVCC_HASH_STEP_KEYS) != ERR_AGAIN) {
            c->stage = COMPACT_HASH_WAITING;
        }
        return true;
    case COMPACT_HASH_WAITING:
        if (state_machine_poll_durable(m, c->position)) {
            *out_hash = c->hash;
            c->stage = COMPACT_HASH_RUNNING;
        }
        return false;
    case COMPACT_HASH_RUNNING: return false;
    }
    return false;
}

/* Returns true if the next slice is due at once. No timer would wake the member for it. */
static bool run_slice(struct state_machine *m)
{
    ensure(!m->is_frozen);
    if (m->now_ms < m->compaction.next_slice_ms ||
        backend_compaction_must_wait(m->generation->backend)) {
        return false;
    }
    struct rate_limiter *rate_limiter = m->generation->options->rate_limiter;
    /* Keep the configured records per second, but in shorter slices. */
    uint32_t records = m->config.compaction_batch < SLICE_RECORDS_MAX ? m->config.compaction_batch
                                                                      : SLICE_RECORDS_MAX;
    uint64_t pause_ms = m->config.compaction_sleep_ms * records / m->config.compaction_batch;
    bool is_slowed_by_flags = m->config.compaction_sleep_ms > LIMIT_COMPACTION_SLEEP_MS ||
                              m->config.compaction_batch < LIMIT_COMPACTION_BATCH;
    bool is_unpaced = !is_slowed_by_flags && rate_limiter_is_off(rate_limiter, m->now_ms);
    if (is_unpaced) {
        pause_ms = 0; /* the default pause only leaves time for clients */
    }
    uint64_t bytes =
        MVCC_LEAF_BYTES * rate_limiter_request(rate_limiter, RATE_LIMITER_COMPACTION,
                                               SLICE_LEAVES_MAX, MVCC_LEAF_BYTES, m->now_ms);
    if (bytes == 0) {
        pause_ms = pause_ms < LIMIT_COMPACTION_SLEEP_MS ? LIMIT_COMPACTION_SLEEP_MS : pause_ms;
    } else {
        (void)mvcc_compact_step(m->generation->store, records, &bytes);
        rate_limiter_refund(rate_limiter, RATE_LIMITER_COMPACTION, bytes);
    }
    state_machine_seal(m);
    if (is_unpaced && backend_compaction_must_wait(m->generation->backend)) {
        state_machine_commit_soon(m);
    }
    m->compaction.next_slice_ms = m->now_ms + pause_ms;
    return pause_ms == 0;
}

static void rate_floor_update(struct state_machine *m)
{
    const struct db_generation *g = m->generation;
    if (mvcc_compact_rev(g->store) != m->compaction.revision &&
        mvcc_compact_state(g->store) != MVCC_COMPACT_IDLE) {
        m->compaction.revision = mvcc_compact_rev(g->store);
        rate_limiter_on_compaction(g->options->rate_limiter, backend_size_in_use_bytes(g->backend),
                                   m->now_ms);
    }
}

bool state_machine_compact_step(struct state_machine *m, struct mvcc_hash **out_hash)
{
    *out_hash = NULL;
    if (m->is_shutting_down || m->is_frozen) {
        return false;
    }
    rate_floor_update(m);
    switch (mvcc_compact_state(m->generation->store)) {
    case MVCC_COMPACT_HASH: return hash_step(m, out_hash);
    case MVCC_COMPACT_RUN: return !state_machine_index_blocks_compaction(m) && run_slice(m);
    case MVCC_COMPACT_IDLE:
    case MVCC_COMPACT_BLOCKED: break;
    }
    return false;
}

void state_machine_compact_skip_hash(struct state_machine *m)
{
    if (m->compaction.stage == COMPACT_HASH_RUNNING) {
        mvcc_hash_cancel(m->compaction.hash);
    } else if (m->compaction.hash != NULL) {
        hash_end(m, false);
    } else {
        mvcc_compact_hash_skip(m->generation->store);
    }
}

void state_machine_compact_hash_done(struct state_machine *m, int err)
{
    ensure(m->compaction.stage == COMPACT_HASH_RUNNING);
    hash_end(m, err == 0);
}

uint64_t state_machine_compaction_due_ms(const struct state_machine *m)
{
    bool has_slices = !m->is_shutting_down &&
                      mvcc_compact_state(m->generation->store) == MVCC_COMPACT_RUN &&
                      !state_machine_index_blocks_compaction(m) &&
                      !backend_compaction_must_wait(m->generation->backend);
    return has_slices ? m->compaction.next_slice_ms : UINT64_MAX;
}
