/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated object store (objstore/objstore.h) with deterministic fault injection.
 *
 * Real object stores lose responses, apply a request long after the caller timed out, return stale
 * listings and have objects deleted by third parties. The backup must tolerate all of that.
 *
 * The hosts of a world share one bucket, and each opens its own objstore on it. The outcome of a
 * call is chosen when it starts. Late puts and removals are timed events of the bucket, applied in
 * order before each access. They therefore take effect even if the caller's machine has died.
 *
 * Close every store with objstore_close before destroying the bucket.
 * Thread: single-threaded. Tests: test/unit/objstore/sim_bucket_test.c.
 */
#ifndef SIM_WORLD_BUCKET_H
#define SIM_WORLD_BUCKET_H

#include "objstore/objstore.h"
#include "sim/world/sim.h"

/* Probabilities are per 1000 calls. All zeros means no faults and no latency. */
struct sim_bucket_faults {
    uint32_t rejected;  /* fails without effect */
    uint32_t lost;      /* takes effect, but the caller times out */
    uint32_t late;      /* the caller times out, and it takes effect within late_ms after that */
    uint32_t corrupted; /* a put stores the object with one bit flipped */
    uint32_t deleted;   /* a third party deletes a random object before the call */
    uint64_t late_ms;
    uint64_t latency_min_ms;
    uint64_t latency_max_ms;
    uint64_t list_lag_ms;    /* listings may omit objects younger than this */
    uint64_t capacity_bytes; /* total size limit; 0: unlimited */
    bool denies_removal;     /* every removal fails with ERR_ACCESS */
};

/* A completed call, before its caller sees the result. */
struct sim_bucket_response {
    const struct objstore *store;
    const struct objstore_call *call;
    const char *name;
    bool is_removal;
};

struct sim_bucket;

/* Creates an empty bucket without faults. */
struct sim_bucket *sim_bucket_create(struct sim *s, uint64_t seed);
/* Frees the bucket and its objects. */
void sim_bucket_destroy(struct sim_bucket *b);
/* Adds an empty object, bypassing faults. The name must not exist. */
void sim_bucket_add_empty(struct sim_bucket *b, const char *name);
/* Like sim_bucket_add_empty, with contents. Takes its own reference to `bytes`. */
void sim_bucket_add(struct sim_bucket *b, const char *name, struct rcbuf *bytes);
/* Calls `on_object` for each object in name order. It must not change the bucket. */
void sim_bucket_walk(const struct sim_bucket *b,
                     void (*on_object)(void *arg, const char *name, struct rcbuf *bytes),
                     void *arg);
/* Sets a function that is called for every completed call. */
void sim_bucket_observe(struct sim_bucket *b,
                        void (*on_response)(void *arg, const struct sim_bucket_response *r),
                        void *arg);
/* Replaces the fault settings. */
void sim_bucket_faults_set(struct sim_bucket *b, const struct sim_bucket_faults *faults);
/* Starts or ends an outage, during which all calls time out. */
void sim_bucket_down_set(struct sim_bucket *b, bool is_down);
/* Sets the offset of the bucket's clock from the world's. */
void sim_bucket_clock_set(struct sim_bucket *b, int64_t ms);
/* Returns the bucket's time in milliseconds since the Unix epoch. */
int64_t sim_bucket_now_ms(const struct sim_bucket *b);
/* Returns the total size of all objects. */
uint64_t sim_bucket_bytes(const struct sim_bucket *b);

/* Opens a store for one host. A reliable store bypasses all faults and is meant for checkers. */
struct objstore *sim_bucket_open(struct sim_bucket *b, struct env *env, bool is_reliable);
/* Makes the calls of this store alone time out, or heals it. */
void sim_bucket_cut(struct objstore *o, bool is_cut);

#endif
