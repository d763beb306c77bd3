/* SPDX-License-Identifier: Apache-2.0
 *
 * Model-based test of backup and restore.
 *
 * model_world.c runs a real member with real uploaders and records every state that it had.
 * model_copy.c  copies the repository and tampers with the copy.
 * model_test.c  restores from such copies and checks each result against the recorded states.
 */
#ifndef TEST_BACKUP_MODEL_H
#define TEST_BACKUP_MODEL_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/uploader/agent_internal.h"
#include "backup/reader/restored_cluster.h"
#include "backup/reader/fetch_internal.h"
#include "base/prng.h"
#include "certs.h"
#include "member_fixture.h"
#include "sim/world/bucket.h"

enum { MODEL_INTERVAL_S = 4, MODEL_STATES_MAX = 1024, MODEL_KEYS = 6, MODEL_PERIODS_MAX = 128 };

/* ---- the oracle ---- */

struct model_state {
    int64_t revision;
    uint64_t keys;  /* hash of all keys and values */
    uint64_t users; /* hash of all user names */
    /* actual time, without clock skew; the state ends when the next one begins */
    int64_t begin_ms;
    int64_t skew_ms;    /* of both clocks when the state began */
    size_t parent;      /* index of the preceding state; its own index after an empty start */
    uint64_t timelines; /* bit n: uploaded to timeline n */
};

/* A period for which a restore by time may be rejected. */
struct model_period {
    int64_t begin_s;
    int64_t end_s;
};

struct model_uploader {
    struct backup_agent backup;
    bool is_running;
    bool is_stopped;
};

struct model_world {
    uint64_t seed;
    struct prng prng;
    struct sim_disk *disk;
    struct sim_disk *old_disk; /* for a rollback */
    size_t old_state;
    struct member_fixture member;
    struct sim_bucket *bucket;
    struct objstore *reliable_store; /* accesses the bucket without injected faults */
    struct model_uploader uploaders[2];
    char token[16];
    /* Configuration. */
    struct backup_trust trust;
    struct certs_env certs;
    struct cms_key *key; /* NULL: no encryption */
    /* Ground truth. */
    struct model_state states[MODEL_STATES_MAX];
    size_t state_count;
    uint64_t counter;
    int64_t skew_ms;
    struct model_period unmarked[MODEL_PERIODS_MAX];
    size_t unmarked_count;
    bool had_skew;
    bool had_interruption; /* users changed while uploads were interrupted */
    bool may_be_unrelated; /* a cluster started without anything that links it to the backup */
    bool is_unrelated;     /* ... and shares no record with it */
};

/* Runs the random history of `seed` and returns the world with its member and uploader still
 * running. Free it with model_world_free. */
struct model_world *model_world_run(uint64_t seed);
/* Stops the member and frees the world. */
void model_world_free(struct model_world *w);
/* Advances simulated time and records which states were uploaded to which timeline. */
void model_wait_ms(struct model_world *w, uint64_t ms);
/* Puts or deletes a random key and records the new state. */
void model_write(struct model_world *w);
/* Returns the actual wall-clock time, without the injected skew. */
int64_t model_now_ms(const struct model_world *w);
/* Returns the number of the timeline that the running cluster writes. */
uint32_t model_timeline(const struct model_world *w);
/* Sets `out->keys` and `out->users` from a restored database. */
void model_file_read(struct env_disk *disk, const char *path, struct model_state *out);
/* Returns a reader of `store` that has the world's keys. */
struct backup_fetch model_fetch(struct model_world *w, struct objstore *store);

/* ---- copies of the repository ---- */

struct model_object {
    char name[BACKUP_NAME_BYTES];
    struct rcbuf *bytes; /* NULL: deleted */
    bool is_hidden;      /* from listings */
    bool is_tampered;
};

struct model_copy {
    struct objstore store;
    struct model_object *objects; /* sorted by name */
    size_t count;
    size_t cap;
    struct objstore_call *calls[LIMIT_OBJECT_CALLS]; /* in flight */
    size_t call_count;
};

/* Initializes `c` with a copy of every object in the world's bucket. */
void model_copy_load(struct model_copy *c, struct model_world *w);
/* Initializes `c` as a copy of `from`. The two share the objects' bytes. */
void model_copy_clone(struct model_copy *c, const struct model_copy *from);
/* Releases the objects of `c`, but not `c` itself. */
void model_copy_free(struct model_copy *c);
/* Returns the wait operations that complete a call to the copy. */
struct env_wait model_copy_wait(struct model_copy *c);
/* Deletes, hides, truncates, corrupts, renames, duplicates or forges one object. */
void model_copy_tamper(struct model_copy *c, struct model_world *w, bool may_hide);
/* Makes the same changes in the world's bucket. */
void model_copy_apply(const struct model_copy *c, struct model_world *w);

#endif
