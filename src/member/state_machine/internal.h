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

enum { MACHINE_PLAN_KEYS = 16384 /* index keys looked at for one range in one step */ };

/* Committed entries: ring [first, end). */
struct machine_queue {
    struct raft_entry *entries;
    size_t cap;
    uint64_t first;
    uint64_t end;
    uint64_t warm_end;    /* behind the entries whose keys were asked for */
    raft_index newest;    /* that was in it */
    raft_index committed; /* newest, or what the log said at the start */
    raft_index applied;
    raft_term applied_term;
    struct mvcc_values *values; /* of the entry at the front */
    bool is_fetching;
};

struct machine_file {
    struct backend_batch *batch;   /* begun, not handed out */
    struct backend_batch *running; /* begun, not done */
    uint64_t began_ms;
    bool is_wanted; /* somebody waits for the file: do not wait for the interval */
};

/* The hash of a compaction on its way. */
enum machine_hash_stage {
    MACHINE_HASH_NONE,
    MACHINE_HASH_COLLECTS,
    MACHINE_HASH_WAITS,
    MACHINE_HASH_RUNS
};

struct machine_compaction {
    uint64_t next_slice_ms;
    struct mvcc_hash *hash;
    enum machine_hash_stage stage;
    uint64_t position;
};

/* The index file on its way: index.c tells. */
struct machine_index_job {
    struct env_disk *disk;
    char *dir;
    struct mvcc_index_file *file; /* to be written, or NULL: old ones are deleted */
    struct bolt_index keep;       /* by that */
};

struct machine_index {
    struct machine_index_job *job;
    bool is_running;            /* a thread has the job */
    bool is_old;                /* the job is of a database that was replaced */
    bool wants_sweep;           /* there may be files that no state names */
    uint64_t next_ms;           /* the job goes on */
    uint64_t look_ms;           /* nothing is looked at before */
    uint64_t rest_ms;           /* no file is begun before */
    uint64_t retry_ms;          /* nor after a failure */
    uint64_t pieces;            /* of the file that is written */
    uint64_t count;             /* files begun */
    uint64_t file_bytes;        /* of the last one: it has histories, too */
    struct mvcc_written before; /* since the start, when the last one was begun */
    struct mvcc_written behind; /* what the start read besides its file */
};

struct machine {
    struct machine_config config;
    struct epoch *epoch;
    uint32_t epoch_count;
    struct apply *state;
    uint64_t now_ms;
    bool is_ending;
    bool is_frozen;
    struct machine_queue queue;           /* apply.c */
    struct machine_file file;             /* commit.c */
    struct machine_compaction compaction; /* compact.c */
    struct machine_index index;           /* index.c */
};

/* apply.c */
void machine_queue_init(struct machine *m, raft_index applied, raft_index committed);
void machine_queue_deinit(struct machine *m);
void machine_queue_drop(struct machine *m, raft_index index);
void machine_queue_restart(struct machine *m, raft_index applied, raft_term term);

/* compact.c */
void machine_compaction_deinit(struct machine *m);
void machine_compaction_stop(struct machine *m);
void machine_compaction_restart(struct machine *m);
uint64_t machine_slice_ms(const struct machine *m);

/* index.c */
void machine_index_init(struct machine *m);
void machine_index_deinit(struct machine *m);
void machine_index_restart(struct machine *m);
uint64_t machine_index_ms(const struct machine *m);
/* A compaction has to wait with its first step. */
bool machine_index_holds(const struct machine *m);

#endif
