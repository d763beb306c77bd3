/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/bucket: a store of backups that lies, under a seed (objstore/objstore.h).
 *
 * Problem     Real stores lose the answers of what they did, do it a minute after the caller has
 *             given up, list yesterday's names, and are emptied by strangers.  Whoever backs up
 *             must stand all of it.
 * Design      One bucket a world, and one store a host that uses it.  What a call does is drawn
 *             when it is made.  What happens behind the caller's back (late puts and removals) is
 *             an event of the bucket with a time, applied in order before anybody looks; so it
 *             comes even when the caller's machine has died.
 * Ownership   Stores are closed by objstore_close, before the bucket is destroyed.
 * Thread      one.
 * See         test/unit/objstore/sim_bucket_test.c
 */
#ifndef SIM_BUCKET_H
#define SIM_BUCKET_H

#include "objstore/objstore.h"
#include "sim/sim.h"

/* Chances are out of a thousand calls; all 0: an honest and fast one. */
struct sim_bucket_faults {
    uint32_t rejected;  /* an error, and nothing happened */
    uint32_t lost;      /* done, but the caller hears nothing until its time is up */
    uint32_t late;      /* the same, and it is done within late_ms after that */
    uint32_t corrupted; /* of puts: a bit turns, for ever */
    uint32_t deleted;   /* somebody has just deleted one object */
    uint64_t late_ms;
    uint64_t latency_min_ms;
    uint64_t latency_max_ms;
    uint64_t list_lag_ms;    /* lists may miss what is younger than this */
    uint64_t capacity_bytes; /* for all that lies in it; 0: no end */
};

struct sim_bucket;

struct sim_bucket *sim_bucket_create(struct sim *s, uint64_t seed);
void sim_bucket_destroy(struct sim_bucket *b);
/* In another world, a minute later, with everything that lies in from, which is empty then. */
struct sim_bucket *sim_bucket_inherit(struct sim *s, uint64_t seed, struct sim_bucket *from);
/* An object without content that has always been there. */
void sim_bucket_add_empty(struct sim_bucket *b, const char *name);
void sim_bucket_faults_set(struct sim_bucket *b, const struct sim_bucket_faults *faults);
/* Nothing reaches it: calls end by their time-outs. */
void sim_bucket_down_set(struct sim_bucket *b, bool is_down);
/* Its clock against the world's. */
void sim_bucket_clock_set(struct sim_bucket *b, int64_t ms);
int64_t sim_bucket_now_ms(const struct sim_bucket *b);
uint64_t sim_bucket_bytes(const struct sim_bucket *b);

/* The way of one host to it; an honest one sees through all faults (for who judges a run). */
struct objstore *sim_bucket_open(struct sim_bucket *b, struct env *env, bool is_reliable);
/* The route of this host alone is broken. */
void sim_bucket_cut(struct objstore *o, bool is_cut);

#endif
