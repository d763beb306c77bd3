/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives the options of a run from its seed.
 *
 * Each seed enables its own subset of faults and operations (swarm testing), so that frequent
 * faults do not mask rare ones.
 */
#include "base/limits.h"
#include "sim/run.h"

enum { KEYS_MANY = 400 };

static uint64_t draw(struct prng *p, uint64_t lo, uint64_t hi)
{
    return lo + prng_below(p, hi - lo + 1);
}

static uint64_t pick(struct prng *p, const uint64_t *of, size_t count)
{
    return of[prng_below(p, count)];
}

#define PICK(p, ...)                                                                               \
    pick(p, (const uint64_t[]){__VA_ARGS__}, sizeof((uint64_t[]){__VA_ARGS__}) / sizeof(uint64_t))

static void draw_storage(struct run_options *o, struct prng *p)
{
    o->snapshot_count = PICK(p, 10, 30, 100, 1000, 10000);
    o->snapshot_catchup = PICK(p, 1, 5, 20, 200, 5000);
    o->log_bytes_max = PICK(p, 0, 0, 4096, 65536);
    o->wal_segment_bytes = PICK(p, 16384, 65536, 262144, 1 << 20);
    o->batch_interval_ms = PICK(p, 5, 50, 100, 100, 1000);
    o->batch_ops = (uint32_t)PICK(p, 1, 10, 100, 10000);
    o->page_cache_bytes = PICK(p, 1 << 18, 1 << 20, 32 << 20);
    o->compaction_batch = (uint32_t)PICK(p, 1, 10, 1000);
    o->disk_min_ns = PICK(p, 10000, 100000, 500000);
    o->disk_max_ns = o->disk_min_ns * PICK(p, 1, 3, 20, 100);
}

static void draw_net(struct run_options *o, struct prng *p)
{
    o->net_min_ns = PICK(p, 50000, 200000, 1000000);
    o->net_max_ns = o->net_min_ns * PICK(p, 1, 2, 10, 50);
    o->split = prng_chance(p, 1, 4) != 0;
    o->heartbeat_ms = (uint32_t)PICK(p, 100, 100, 50);
    o->election_ms = 10 * o->heartbeat_ms;
    o->pre_vote = prng_chance(p, 3, 4) != 0;
}

static void draw_clients(struct run_options *o, struct prng *p)
{
    o->clients = (unsigned)draw(p, 1, 4);
    o->watchers = (unsigned)draw(p, 1, 3);
    o->keys = (unsigned)PICK(p, 1, 4, 10, 40);
    o->value_bytes_max = (unsigned)PICK(p, 16, 100, 1000, 20000);
    o->think_max_ms = PICK(p, 5, 20, 100);
    o->timeout_max_ms = PICK(p, 500, 2000, 8000);
    static const unsigned max_weights[OP_COUNT] = {
        [OP_PUT] = 10,    [OP_GET] = 10,  [OP_DELETE] = 4, [OP_TXN] = 6,
        [OP_COMPACT] = 2, [OP_GRANT] = 2, [OP_REVOKE] = 1, [OP_KEEPALIVE] = 2,
    };
    for (int i = 0; i <= OP_KEEPALIVE; i++) {
        o->weights[i] = (unsigned)draw(p, 0, max_weights[i]);
    }
    o->weights[OP_AUTH] = (unsigned)PICK(p, 0, 0, 0, 1, 2);
    o->weights[OP_PUT]++;
    o->weights[OP_GET]++;
    o->lease_checkpoints = prng_chance(p, 1, 4) != 0;
    o->no_fast_keep_alive = prng_chance(p, 1, 2) != 0;
}

/* Uses a separate generator, so that these options do not change the others of a seed. */
static void draw_maintenance(struct run_options *o)
{
    struct prng p;
    prng_init(&p, o->seed ^ UINT64_C(0xc0de));
    o->range_refill_items = (uint32_t)PICK(&p, 1, 3, 16, 0);
    o->corrupt_check_ms = PICK(&p, 0, 0, 700, 5000);
    o->compact_hash_check_ms = PICK(&p, 0, 0, 500, 3000);
    if (prng_chance(&p, 1, 10)) { /* enough keys for the index to have inner nodes */
        o->keys = KEYS_MANY;
        o->value_bytes_max = o->value_bytes_max > 1000 ? 1000 : o->value_bytes_max;
    }
    o->quota_bytes = prng_chance(&p, 1, 5) ? quota_for(o) : 0;
    o->saves_snapshots = prng_chance(&p, 1, 10);
    o->lease_checkpoint_ms = (uint32_t)PICK(&p, 300, 1000, 1000, 3000);
    o->has_backup = prng_chance(&p, 1, 10);
    o->is_compact_only = prng_chance(&p, 1, 2) && o->quota_bytes != 0;
    o->greedy = prng_chance(&p, 1, 10) ? 1 : 0;
    if (o->faults != 0 && prng_chance(&p, 1, 4)) {
        o->faults |= 1u << FAULT_FALSE_PEER_DOWN;
    }
    o->write_keys = (uint32_t)PICK(&p, 1, 3, 0, 0);
}

void run_options_draw(struct run_options *o, uint64_t seed)
{
    struct prng p;
    *o = (struct run_options){.seed = seed};
    prng_init(&p, seed ^ UINT64_C(0x51a7));
    o->duration_ms = draw(&p, 15000, 45000);
    o->members = (unsigned)PICK(&p, 1, 2, 3, 3, 3, 3, 3, 4, 5, 5);
    o->compat_version =
        (enum compat_version)PICK(&p, COMPAT_3_5, COMPAT_3_6, COMPAT_3_7, COMPAT_3_7);
    draw_storage(o, &p);
    draw_net(o, &p);
    draw_clients(o, &p);
    for (int i = 0; i < FAULT_FALSE_PEER_DOWN; i++) {
        if (prng_chance(&p, 1, 3)) {
            o->faults |= 1u << i;
        }
    }
    if (prng_chance(&p, 1, 20)) {
        o->faults = 0;
    }
    o->fault_min_ms = PICK(&p, 10, 100, 500);
    o->fault_max_ms = o->fault_min_ms * PICK(&p, 2, 5, 10);
    o->files_max = (unsigned)PICK(&p, 1, 5, 5);
    draw_maintenance(o);
}
