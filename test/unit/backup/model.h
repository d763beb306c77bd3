/* SPDX-License-Identifier: Apache-2.0
 *
 * The model-based test of backup and restore.
 *
 * model_world.c runs a real member with real uploaders, and records every state that it ever had.
 * model_copy.c  copies the repository and tampers with the copy.
 * model_test.c  restores from such copies and judges each result against the recorded states.
 */
#ifndef TEST_BACKUP_MODEL_H
#define TEST_BACKUP_MODEL_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/backup.h"
#include "backup/fetch.h"
#include "base/prng.h"
#include "certs.h"
#include "member_fixture.h"
#include "sim/bucket.h"

enum { MODEL_INTERVAL_S = 4, MODEL_STATES_MAX = 1024, MODEL_KEYS = 6, MODEL_PERIODS_MAX = 128 };

/* ---- the oracle ---- */

struct model_state {
    int64_t revision;
    uint64_t keys;      /* hash of all keys and values */
    uint64_t users;     /* hash of all user names */
    int64_t begin_ms;   /* true time; it ends when the next state begins */
    size_t parent;      /* the state that it was made from; its own index for an empty start */
    uint64_t timelines; /* bit n: uploaded to timeline n */
};

/* A period in which a restore by time may be refused. */
struct model_period {
    int64_t begin_s;
    int64_t end_s;
};

struct model_uploader {
    struct node_backup backup;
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
    struct objstore *reliable_store; /* sees the bucket without faults */
    struct model_uploader uploaders[2];
    char token[16];
    /* Configuration. */
    struct backup_trust trust;
    struct certs_env certs;
    struct cms_key *key; /* NULL: no encryption */
    /* What really happened. */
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

struct model_world *model_world_run(uint64_t seed);
void model_world_free(struct model_world *w);
void model_wait_ms(struct model_world *w, uint64_t ms);
void model_write(struct model_world *w);
int64_t model_now_ms(const struct model_world *w);
/* The number of the timeline that the running cluster writes. */
uint32_t model_timeline(const struct model_world *w);
/* Reads the hashes of a restored database. */
void model_file_read(struct env_disk *disk, const char *path, struct model_state *out);
/* A reader with the world's keys. */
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
    struct model_object *objects; /* by name */
    size_t count;
    size_t cap;
    struct objstore_call *completed;
};

void model_copy_load(struct model_copy *c, struct model_world *w);
void model_copy_clone(struct model_copy *c, const struct model_copy *from);
void model_copy_free(struct model_copy *c);
struct env_wait model_copy_wait(struct model_copy *c);
/* Deletes, hides, truncates, corrupts, renames, duplicates or forges one object. */
void model_copy_tamper(struct model_copy *c, struct model_world *w, bool may_hide);
/* Makes the same changes in the world's bucket. */
void model_copy_apply(const struct model_copy *c, struct model_world *w);

#endif
