/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/internal: the parts of a machine.  Private to machine.
 *
 * Each part belongs to the file that is named beside it, and nobody else touches its fields
 * (tools/layers.py looks).
 */
#ifndef STATE_MACHINE_INTERNAL_H
#define STATE_MACHINE_INTERNAL_H

#include "state_machine/state_machine.h"
#include "mvcc/index_file.h"

enum { STATE_MACHINE_PLAN_KEYS = 16384 /* index keys looked at for one range in one step */ };

/* Committed entries: ring [first, end). */
struct state_machine_queue {
    struct raft_entry *entries;
    size_t cap;
    uint64_t first;
    uint64_t end;
    uint64_t prefetched_end; /* behind the entries whose keys were asked for */
    raft_index newest;       /* that was in it */
    raft_index committed;    /* newest, or what the log said at the start */
    raft_index applied;
    raft_term applied_term;
    struct mvcc_values *values; /* of the entry at the front */
    bool is_fetching;
};

struct state_machine_commit {
    struct backend_batch *batch;     /* begun, not handed out */
    struct backend_batch *in_flight; /* begun, not done */
    uint64_t started_ms;
    bool is_forced; /* somebody waits for the file: do not wait for the interval */
};

/* The hash of a compaction on its way. */
enum compact_hash_stage {
    COMPACT_HASH_NONE,
    COMPACT_HASH_COLLECTING,
    COMPACT_HASH_WAITING,
    COMPACT_HASH_RUNNING
};

struct state_machine_compaction {
    uint64_t next_slice_ms;
    struct mvcc_hash *hash;
    enum compact_hash_stage stage;
    uint64_t position;
};

/* The index file on its way: index.c tells. */
struct state_machine_index_job {
    struct env_disk *disk;
    char *dir;
    struct mvcc_index_file *file; /* to be written, or NULL: old ones are deleted */
    struct bolt_index_ref keep;   /* by that */
};

struct state_machine_index {
    struct state_machine_index_job *job;
    bool is_running;                          /* a thread has the job */
    bool is_obsolete;                         /* the job is of a database that was replaced */
    bool needs_cleanup;                       /* there may be files that no state names */
    uint64_t next_ms;                         /* the job goes on */
    uint64_t next_poll_ms;                    /* nothing is looked at before */
    uint64_t cooldown_until_ms;               /* no file is begun before */
    uint64_t retry_ms;                        /* nor after a failure */
    uint64_t chunks;                          /* of the file that is written */
    uint64_t count;                           /* files begun */
    uint64_t file_bytes;                      /* of the last one: it has histories, too */
    struct mvcc_written written_at_last_file; /* since the start, when the last one was begun */
    struct mvcc_written read_at_start;        /* what the start read besides its file */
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
    struct state_machine_index index;           /* index.c */
};

/* apply.c */
void state_machine_queue_init(struct state_machine *m, raft_index applied, raft_index committed);
void state_machine_queue_deinit(struct state_machine *m);
void state_machine_queue_drop(struct state_machine *m, raft_index index);
void state_machine_queue_restart(struct state_machine *m, raft_index applied, raft_term term);

/* compact.c */
void state_machine_compaction_deinit(struct state_machine *m);
void state_machine_compaction_stop(struct state_machine *m);
void state_machine_compaction_restart(struct state_machine *m);
uint64_t state_machine_compaction_due_ms(const struct state_machine *m);

/* index.c */
void state_machine_index_init(struct state_machine *m);
void state_machine_index_deinit(struct state_machine *m);
void state_machine_index_restart(struct state_machine *m);
uint64_t state_machine_index_due_ms(const struct state_machine *m);
/* A compaction has to wait with its first step. */
bool state_machine_index_blocks_compaction(const struct state_machine *m);

#endif
