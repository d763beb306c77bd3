/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/compact: an applied compaction is carried out.
 *
 * Problem     Removing the records takes long, and the hash that etcd caches for a compaction is
 *             of what was there before.
 * Design      First the hash, over a view, then the removal, in slices. The hash reads the whole
 *             database, as in etcd: clients get it as HashKV of the compaction revision. Then the
 *             index file (index.c), where there is one.
 *
 *               NONE -> COLLECTS (keys) -> WAITS (for the file) -> RUNS (a work thread) -> NONE
 *
 * Invariants  There is a hash in every stage but NONE; one that runs ends by
 *             machine_compact_hashed, whatever database is there by then.
 */
#include "base/limits.h"
#include "base/pace.h"
#include "state_machine/internal.h"

enum {
    MACHINE_SLICE_LEAVES = 64,   /* written anew for one slice, at most */
    MACHINE_SLICE_RECORDS = 256, /* a request that comes meanwhile waits for them */
};

static void hash_end(struct machine *m, bool is_good)
{
    ensure(m->compaction.hash != NULL);
    mvcc_hash_end(m->compaction.hash, is_good);
    m->compaction.hash = NULL;
    m->compaction.stage = MACHINE_HASH_NONE;
}

void machine_compaction_deinit(struct machine *m)
{
    if (m->compaction.hash != NULL) {
        hash_end(m, false);
    }
}

/* A stop must not wait for a scan of the whole database. */
void machine_compaction_stop(struct machine *m)
{
    if (m->compaction.hash != NULL) {
        mvcc_hash_cancel(m->compaction.hash);
    }
}

void machine_compaction_restart(struct machine *m)
{
    ensure(!m->is_frozen); /* the next database is there */
    if (m->compaction.stage == MACHINE_HASH_RUNS) {
        mvcc_hash_cancel(m->compaction.hash); /* it would delay compactions of the new database */
    } else if (m->compaction.hash != NULL) {
        hash_end(m, false);
    }
    m->compaction.next_slice_ms = 0;
}

static bool hash_step(struct machine *m, struct mvcc_hash **out_hash)
{
    struct machine_compaction *c = &m->compaction;
    ensure((c->hash == NULL) == (c->stage == MACHINE_HASH_NONE));
    switch (c->stage) {
    case MACHINE_HASH_NONE:
        c->hash = mvcc_compact_hash_begin(m->epoch->store);
        c->position = machine_position(m);
        c->stage = MACHINE_HASH_COLLECTS;
        return true;
    case MACHINE_HASH_COLLECTS:
        if (mvcc_hash_collect(c->hash, MVCC_HASH_STEP_KEYS) != ERR_AGAIN) {
            c->stage = MACHINE_HASH_WAITS;
        }
        return true;
    case MACHINE_HASH_WAITS:
        if (machine_is_in_file(m, c->position)) {
            *out_hash = c->hash;
            c->stage = MACHINE_HASH_RUNS;
        }
        return false;
    case MACHINE_HASH_RUNS: return false;
    }
    return false;
}

static void slice(struct machine *m)
{
    ensure(!m->is_frozen);
    if (m->now_ms < m->compaction.next_slice_ms || backend_upkeep_waits(m->epoch->backend)) {
        return;
    }
    struct pace *pace = m->epoch->options->pace;
    /* So many records a second as the settings say, in shorter turns. */
    uint32_t records = m->config.compaction_batch < MACHINE_SLICE_RECORDS
                           ? m->config.compaction_batch
                           : MACHINE_SLICE_RECORDS;
    uint64_t pause_ms = m->config.compaction_sleep_ms * records / m->config.compaction_batch;
    uint64_t bytes = MVCC_LEAF_BYTES * pace_take(pace, PACE_COMPACTION, MACHINE_SLICE_LEAVES,
                                                 MVCC_LEAF_BYTES, m->now_ms);
    if (bytes == 0) {
        pause_ms = pause_ms < LIMIT_COMPACTION_SLEEP_MS ? LIMIT_COMPACTION_SLEEP_MS : pause_ms;
    } else {
        (void)mvcc_compact_step(m->epoch->store, records, &bytes);
        pace_return(pace, PACE_COMPACTION, bytes);
    }
    machine_seal(m);
    m->compaction.next_slice_ms = m->now_ms + pause_ms;
}

bool machine_compact_step(struct machine *m, struct mvcc_hash **out_hash)
{
    *out_hash = NULL;
    if (m->is_ending || m->is_frozen) {
        return false;
    }
    switch (mvcc_compact_state(m->epoch->store)) {
    case MVCC_COMPACT_HASH: return hash_step(m, out_hash);
    case MVCC_COMPACT_RUN:
        if (!machine_index_holds(m)) {
            slice(m);
        }
        break;
    case MVCC_COMPACT_IDLE:
    case MVCC_COMPACT_HELD: break;
    }
    return false;
}

void machine_compact_skip_hash(struct machine *m)
{
    if (m->compaction.stage == MACHINE_HASH_RUNS) {
        mvcc_hash_cancel(m->compaction.hash);
    } else if (m->compaction.hash != NULL) {
        hash_end(m, false);
    } else {
        mvcc_compact_hash_skip(m->epoch->store);
    }
}

void machine_compact_hashed(struct machine *m, int err)
{
    ensure(m->compaction.stage == MACHINE_HASH_RUNS);
    hash_end(m, err == 0);
}

uint64_t machine_slice_ms(const struct machine *m)
{
    bool has_slices = !m->is_ending && mvcc_compact_state(m->epoch->store) == MVCC_COMPACT_RUN &&
                      !machine_index_holds(m) && !backend_upkeep_waits(m->epoch->backend);
    return has_slices ? m->compaction.next_slice_ms : UINT64_MAX;
}
