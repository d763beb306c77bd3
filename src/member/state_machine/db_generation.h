/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/db_generation: one database file, opened, and all that is built from it: schema, members, leases,
 * users and roles, keys.
 *
 * Problem     A received snapshot replaces the file while plans and views of the old one are open,
 *             and building the new one takes too long for the main loop.
 * Design      Everything that hangs on a file is one value.  A new one is made on any thread; the
 *             old one stays, frozen, until nobody reads it any more.
 * Ownership   Whoever opened it; the machine works on the newest.
 * Thread      open and load: any, one at a time; the rest: main loop.
 * See         architecture.md, Storage; storage-formats 4.4, 4.5.
 */
#ifndef STATE_MACHINE_DB_GENERATION_H
#define STATE_MACHINE_DB_GENERATION_H

#include "auth/auth.h"
#include "lease/lessor.h"
#include "membership/member.h"
#include "mvcc/mvcc.h"
#include "schema/schema.h"

/* What is to be done for a member whose files cannot be used. */
#define DB_GENERATION_RECOVERY_HINT                                                                \
    "put a new member in its place (cairnctl member replace), or restore a snapshot if it is the " \
    "only one"

enum { DB_GENERATION_ERROR_BYTES = 512 };

/* All of it outlives the epoch. */
struct db_generation_options {
    struct env_disk *disk;
    const char *dir;      /* the file is <dir>/db */
    const char *data_dir; /* for texts */
    size_t page_cache_bytes;
    uint64_t batch_interval_ms; /* 0 = default */
    uint32_t batch_ops;
    uint64_t defrag_window_ms; /* as backend_options */
    uint64_t defrag_spare_bytes;
    /* Index files are written for a database of so many bytes in use; 0: default, UINT64_MAX: never.  They are in
     * <dir>/../cairn. */
    uint64_t index_bytes_min;
    struct rate_limiter *rate_limiter; /* of all upkeep; may be NULL */
    bool no_sync;
    bool force_freelist_scan;   /* as bolt_options */
    struct auth_tokens *tokens; /* NULL: nobody can log in */
    const struct compat_state *compat_version;
    uint32_t range_refill_items; /* 0 = default */
    uint32_t write_keys;         /* the same */
    int64_t lease_min_ttl_s;
    bool lease_checkpoints;
    uint32_t lease_checkpoint_ms; /* 0 = default */
    /* Each change of a key; may be NULL. */
    void (*on_event)(void *arg, const struct mvcc_event *event);
    /* What else a batch is to hold besides its index and term; may be NULL. */
    void (*on_batch)(void *arg, struct backend_batch *batch);
    void *arg;
};

struct db_generation {
    struct list_node node; /* of the old ones */
    const struct db_generation_options *options;
    struct backend *backend;
    struct schema_boot schema; /* until the machine has what it needs of it */
    bool has_schema;
    struct membership members;
    struct lessor *lessor;
    struct auth_store *auth;
    struct mvcc_store *store;
    struct mvcc_loader *records; /* between open and load */
    char *index_dir;
    struct mvcc_written written_after_index; /* the records that it did not have */
    uint64_t seed;                           /* of db_generation_load */
};

void db_generation_init(struct db_generation *e, const struct db_generation_options *options);
/* The file, its schema and members.  text: DB_GENERATION_ERROR_BYTES, filled on failure; close after a
 * failure too. */
MUST_USE int db_generation_open(struct db_generation *e, char *error_text);
/* Leases, users and roles, keys.  seed: lessor_options.hash_seed. */
MUST_USE int db_generation_load(struct db_generation *e, uint64_t seed, char *error_text);
void db_generation_schema_drop(struct db_generation *e);
/* True while plans, views or hashes of it are open. */
bool db_generation_has_readers(const struct db_generation *e);
void db_generation_close(struct db_generation *e);

#endif
