/* SPDX-License-Identifier: Apache-2.0
 *
 * A db generation: one open database file and everything loaded from it (schema, members, leases,
 * users and roles, keys).
 *
 * A snapshot from the leader replaces the file while reads of the old one are still in progress,
 * and loading it takes too long for the main thread. Everything that depends on a file is therefore
 * one value. A new generation can be loaded on any thread, while the old one stays frozen until its
 * last reader ends.
 *
 * Ownership: the caller that opened it. The state machine uses the newest generation.
 * Thread: open and load on any thread, one at a time; everything else on the main thread.
 * See docs/internals/storage.md; storage-formats 4.4, 4.5.
 */
#ifndef STATE_MACHINE_DB_GENERATION_H
#define STATE_MACHINE_DB_GENERATION_H

#include "auth/auth.h"
#include "lease/lessor.h"
#include "membership/member.h"
#include "mvcc/mvcc.h"
#include "schema/schema.h"

/* Advice appended to errors about an unusable database. */
#define DB_GENERATION_RECOVERY_HINT                                                                \
    "replace the member (docs/how-to/replace-member.md). If the cluster has no quorum or no "      \
    "other "                                                                                       \
    "member, see docs/how-to/disaster-recovery.md#if-the-surviving-disk-is-corrupt"

/* The options, and everything that they point to, must outlive the generation. */
struct db_generation_options {
    struct env_disk *disk;
    const char *dir;      /* the file is <dir>/db */
    const char *data_dir; /* for error messages */
    size_t page_cache_bytes;
    uint64_t batch_interval_ms; /* 0: default, here and in batch_ops */
    uint32_t batch_ops;
    uint64_t write_buffer_bytes; /* 0 = LIMIT_WRITE_BUFFER_BYTES */
    uint64_t defrag_window_ms;   /* as in backend_options, like the next field */
    uint64_t defrag_spare_bytes;
    /* Index files are written, in <dir>/../cairn, once this many bytes are in use. 0: default;
     * UINT64_MAX: never. */
    uint64_t index_bytes_min;
    struct rate_limiter *rate_limiter; /* for all background I/O; may be NULL */
    bool no_sync;
    bool force_freelist_scan;   /* as in bolt_options */
    struct auth_tokens *tokens; /* NULL: no user can authenticate */
    const struct compat_state *compat_version;
    uint32_t range_refill_items; /* see mvcc_options; 0: default */
    uint64_t request_memory_max; /* see mvcc_options; 0: unlimited */
    uint32_t write_keys;         /* see mvcc_options; 0: default */
    int64_t lease_min_ttl_s;
    bool lease_checkpoints;
    uint32_t lease_checkpoint_ms; /* 0: default */
    /* Called for each change of a key. May be NULL. */
    void (*on_event)(void *arg, const struct mvcc_event *event);
    /* Adds operations to each batch, besides its index and term. May be NULL. */
    void (*on_batch)(void *arg, struct backend_batch *batch);
    void *arg;
};

struct db_generation {
    struct list_node node; /* in the owner's list of old generations */
    const struct db_generation_options *options;
    struct backend *backend;
    struct schema_boot schema; /* valid while has_schema is set */
    bool has_schema;
    bool lacks_revisions; /* above the compaction; known only if loading read all records */
    struct membership members;
    struct lessor *lessor;
    struct auth_store *auth;
    struct mvcc_store *store;
    struct mvcc_loader *records; /* exists between open and load */
    char *index_dir;
    /* records that were newer than the index file at load */
    struct mvcc_written written_after_index;
    uint64_t seed; /* as given to db_generation_load */
};

/* Initializes a closed generation. */
void db_generation_init(struct db_generation *e, const struct db_generation_options *options);
/* Opens the file and loads its schema and members. On failure, appends a message to `error` and
 * returns the error; ERR_LOCKED means that another process uses the file. Call db_generation_close
 * even after a failure. */
MUST_USE int db_generation_open(struct db_generation *e, struct buf *error);
/* Loads leases, keys, users and roles, after db_generation_open. `seed` is used for
 * index file IDs. Reports errors like db_generation_open. */
MUST_USE int db_generation_load(struct db_generation *e, uint64_t seed, struct buf *error);
/* Frees `schema`, once the state machine has been created from it. */
void db_generation_schema_drop(struct db_generation *e);
/* Returns true while range plans, views or hashes of this generation are open. The generation must
 * be loaded. */
bool db_generation_has_readers(const struct db_generation *e);
/* Frees everything and closes the file. The generation must have no readers and be in no list. */
void db_generation_close(struct db_generation *e);

#endif
