/* SPDX-License-Identifier: Apache-2.0
 *
 * The parts of struct state_machine, private to the module.
 *
 * Each part belongs to the file named next to it, and no other file may access its fields.
 * tools/check/layers.py checks this.
 */
#ifndef STATE_MACHINE_INTERNAL_H
#define STATE_MACHINE_INTERNAL_H

#include "state_machine/state_machine.h"
#include "mvcc/index_file.h"

/* The committed entries that are not applied yet: a ring with sequence numbers [first, end). */
struct state_machine_queue {
    struct raft_entry *entries;
    size_t cap;
    uint64_t first;
    uint64_t end;
    uint64_t prefetched_end; /* the keys of entries before this one were prefetched */
    raft_index newest;       /* index of the last entry pushed */
    raft_index committed;    /* the greater of `newest` and the WAL's commit index at startup */
    raft_index applied;
    raft_term applied_term;
    bool is_fetching;
};

struct state_machine_commit {
    /* prepared, but not yet returned by state_machine_next_batch */
    struct backend_batch *batch;
    struct backend_batch *in_flight; /* prepared, but not yet done */
    uint64_t started_ms;
    bool is_forced; /* a caller is waiting, so the batch interval is ignored */
};

/* Progress of a compaction's hash (compact.c). */
enum compact_hash_stage {
    COMPACT_HASH_NONE,
    COMPACT_HASH_COLLECTING,
    COMPACT_HASH_WAITING,
    COMPACT_HASH_RUNNING
};

struct state_machine_compaction {
    uint64_t next_slice_ms;
    int64_t revision; /* of the last compaction that the rate limiter knows */
    struct mvcc_hash *hash;
    enum compact_hash_stage stage;
    uint64_t position;
};

/* A job for a worker thread: write part of an index file, or delete old ones (index_file.c). */
struct state_machine_index_job {
    struct env_disk *disk;
    char *dir;
    struct mvcc_index_file *file; /* the file to write; NULL: delete old files */
    struct bolt_index_ref keep;   /* the file that the deletion keeps */
};

struct state_machine_index {
    struct state_machine_index_job *job;
    bool is_running;            /* a worker has the job */
    bool is_obsolete;           /* the job belongs to a database that was replaced */
    bool needs_cleanup;         /* there may be files that no meta page refers to */
    uint64_t next_ms;           /* when the job continues */
    uint64_t next_poll_ms;      /* earliest time to check whether a job is needed */
    uint64_t cooldown_until_ms; /* earliest start of the next file */
    uint64_t retry_ms;          /* earliest start of the next file after a failure */
    uint64_t chunks;            /* written so far for the current file */
    uint64_t count;             /* files started */
    uint64_t file_bytes;        /* size of the last file, which includes key histories */
    /* the store's write counters when the last file was started */
    struct mvcc_written written_at_last_file;
    struct mvcc_written read_at_start; /* records read at startup besides the index file */
};

struct state_machine {
    struct state_machine_config config;
    struct db_generation *generation;
    uint32_t generation_count;
    struct apply *applier;
    uint64_t now_ms;
    bool is_shutting_down;
    bool is_frozen;
    struct state_machine_queue queue;           /* apply.c */
    struct state_machine_commit commit;         /* commit.c */
    struct state_machine_compaction compaction; /* compact.c */
    struct state_machine_index index;           /* index_file.c */
};

/* Initializes an empty queue. */
void state_machine_queue_init(struct state_machine *m, raft_index applied, raft_index committed);
/* Frees the queue. */
void state_machine_queue_deinit(struct state_machine *m);
/* Discards all queued entries. The next entry pushed must follow `index`. */
void state_machine_queue_drop(struct state_machine *m, raft_index index);
/* Sets the applied index and term after the database was replaced. */
void state_machine_queue_restart(struct state_machine *m, raft_index applied, raft_term term);

/* Discards an unfinished hash. */
void state_machine_compaction_deinit(struct state_machine *m);
/* Cancels the hash at shutdown. */
void state_machine_compaction_stop(struct state_machine *m);
/* Resets the compaction state after the database was replaced. */
void state_machine_compaction_restart(struct state_machine *m);
/* Returns when the next compaction slice is due, or UINT64_MAX. */
uint64_t state_machine_compaction_due_ms(const struct state_machine *m);

/* Initializes the index file state from the current generation. */
void state_machine_index_init(struct state_machine *m);
/* Frees an unfinished job. */
void state_machine_index_deinit(struct state_machine *m);
/* Resets the index file state after the database was replaced. */
void state_machine_index_restart(struct state_machine *m);
/* Returns when the current job continues, or UINT64_MAX. */
uint64_t state_machine_index_due_ms(const struct state_machine *m);
/* Returns true if a compaction must not take its first step yet. */
bool state_machine_index_blocks_compaction(const struct state_machine *m);

#endif
