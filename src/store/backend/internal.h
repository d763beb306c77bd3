/* SPDX-License-Identifier: Apache-2.0
 *
 * backend/internal: the structs that backend, batch, space and view share. Private to backend.
 *
 * Problem     Main loop, backend lane and readers hold the same file at once.
 * Design      Counts say who still needs what: a view holds its file, a batch the tail's bytes.
 *             What was handed to a batch is told by three numbers (taken_*), so that a new batch
 *             begins where the last one ended whether that is done or not.
 * Invariants  committed_index <= batched_index <= sealed_index; batched_records and batched_ops are
 *             never behind the tail's first.
 * Thread      main loop; a batch belongs to the backend lane between take and done.
 */
#ifndef BACKEND_INTERNAL_H
#define BACKEND_INTERNAL_H

#include <stdatomic.h>

#include "backend/backend.h"
#include "backend/write_buffer.h"
#include "base/arena.h"

/* An open bolt file, counted: the backend and every view of it hold one reference. */
struct backend_file {
    atomic_uint refs;
    struct bolt_db *db;
};

struct backend_view {
    atomic_uint refs;
    struct backend_file *file;
    struct bolt_tx *tx;
    struct bolt_bucket *buckets[BACKEND_BUCKETS_MAX];
    uint64_t index;
    struct backend *backend; /* for the count of open views */
};

enum { DEFRAG_WINDOW_SLOTS = 12 };

enum defrag_stage {
    DEFRAG_IDLE,
    DEFRAG_RELOCATING,
    DEFRAG_RECLAIMING, /* for commits that give back what was freed */
};

/* online_defrag.c: numbers of pages, but for those that say otherwise. */
struct online_defrag {
    uint64_t window_ms;
    uint64_t spare_pages;
    struct bolt_stats stats; /* as the last commit left the file */
    uint64_t peak_pages
        [DEFRAG_WINDOW_SLOTS]; /* most that was in use, in each part of the memory; 0: not known */
    uint64_t slot;             /* parts since the clock began; the newest's place is its rest */
    enum defrag_stage stage;
    struct bolt_relocation relocation; /* a batch's while it runs */
    unsigned passes;
    unsigned idle_commits; /* commits of this wait that gave little back */
    bool is_request_new;   /* a squeeze, and no batch has seen it */
    uint64_t now_ms;
    uint64_t started_ms;
    uint64_t last_batch_ms;                  /* the last batch */
    bool is_throttled;                       /* it could not move or cut all that it might have */
    uint64_t writes_active_until_ms;         /* until then clients are taken to write */
    uint64_t next_run_ms;                    /* no sweep by itself before */
    uint64_t next_repair_ms;                 /* nor one for what is damaged */
    uint64_t repairable;                     /* as of bolt_corruption */
    enum bolt_freelist_state freelist_state; /* as of bolt_db_freelist_state */
    bool needs_repair;                       /* the next way over the file is for them, too */
    uint64_t next_poll_ms;                   /* the same, of what is to be seen */
    uint64_t requests_made;
    bool is_exclusive;         /* the last one that was asked for */
    uint64_t requests_started; /* of those asked */
    uint64_t requests_done;    /* of those begun */
    int request_err;           /* of the last one that was done */
    bool is_disk_low;          /* backend_disk_space_set */
    uint64_t leaf_bytes_max;   /* that one commit of a compaction may rewrite */
    struct backend_defrag_stats report;
};

/* What a batch does for the size of the file. */
struct defrag_work {
    struct bolt_relocation *relocation; /* NULL: it moves nothing */
    uint64_t pages_max;
    uint64_t keep_bytes; /* as bolt_tx_allow_truncate */
    bool is_urgent;      /* as bolt_tx_set_urgent */
    bool is_disk_fast;
    bool is_first; /* of a squeeze */
    /* Out. */
    int err; /* ERR_END: the sweep is through */
    uint64_t moved;
    struct bolt_stats stats; /* behind the commit */
};

/* What batches name (backend_index_set). */
struct index_refs {
    struct bolt_index_ref current;
    struct bolt_index_ref next;
    bool has_next;
    uint64_t from_records; /* next: not before so many are in the batch or in the file, and */
    uint64_t from_ops;     /* so many of those */
    uint64_t commits;      /* that name what is now */
};

/* Removals that wait for a corrupt page (deferred.c). */
struct deferred {
    struct backend_rev *revs; /* in the order in which they were requested */
    size_t count;
    size_t cap;
    struct buf end_value; /* of the latest put to compaction_end_key; empty: none waits */
    unsigned end_bucket;
};

struct backend {
    const char *const *bucket_names;
    size_t bucket_count;
    uint64_t batch_interval_ms;
    uint32_t batch_ops;
    struct rate_limiter *rate_limiter; /* may be NULL */
    void (*on_batch)(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term);
    void *on_batch_arg;

    struct write_buffer write_buffer;
    struct backend_file *file;
    struct backend_view *view; /* the newest */
    struct backend_batch *in_flight;
    uint64_t committed_index;
    uint64_t sealed_index;
    uint64_t sealed_term;
    bool in_multistep; /* one entry is applied over several steps; */
    struct write_buffer_mark
        multistep_start; /* what was there before it, or before the last such one */
    struct write_buffer_mark multistep_end; /* and when that was over */
    uint64_t batched_records;               /* sequence numbers already handed over */
    uint64_t batched_ops;
    uint64_t batched_index;
    uint64_t first_seal_ms; /* of what is not handed over; 0 = nothing */
    atomic_uint open_views;
    struct online_defrag defrag;
    struct index_refs index_refs;
    const char *compaction_end_key;
    struct deferred deferred; /* backend lane */
    bool has_deferred;        /* main loop: as of the last commit */
};

struct backend_batch {
    struct backend *backend;
    struct bolt_db *db;
    struct write_buffer_mark mark;
    struct seq_ring records; /* parts of the tail's */
    struct seq_ring ops;
    struct write_buffer_op *extra; /* from on_batch, bytes in arena */
    size_t extra_count;
    size_t extra_cap;
    struct arena *arena;
    struct defrag_work defrag;
    struct bolt_index_ref index;
    struct backend_view *view; /* of the state behind it, opened by the lane: it may read pages */
    struct bolt_tx *tx;        /* begun, and waits for room on the disk; else NULL */
};

int backend_view_open(struct backend *b, struct backend_file *file, uint64_t index,
                      struct backend_view **out);
void backend_file_unref(struct backend_file *f);

/* deferred.c; backend lane, inside a batch's transaction. */
MUST_USE int deferred_retry(struct backend *b, struct bolt_bucket *const *buckets);
MUST_USE int deferred_remove(struct backend *b, struct bolt_bucket *records,
                             struct backend_rev rev);
/* Returns true if the put marks the end of a compaction and was deferred with its removals. */
bool deferred_hold_put(struct backend *b, const struct write_buffer_op *op);
void deferred_deinit(struct deferred *d);

void online_defrag_init(struct backend *b, const struct backend_options *o);
void online_defrag_deinit(struct backend *b);
/* Is there to be a batch, if nothing else needs one? */
bool online_defrag_wants_batch(struct backend *b, uint64_t now_ms);
/* Of its next batch at the latest; UINT64_MAX: it rests. */
uint64_t online_defrag_due_ms(const struct backend *b);
/* A batch that is being taken gets its part; backend lane: last before its commit; when it is done.
 */
void online_defrag_plan(struct backend *b, struct defrag_work *w, uint64_t now_ms);
void online_defrag_run(struct defrag_work *w, struct bolt_tx *tx);
void online_defrag_on_commit(struct backend *b, const struct defrag_work *w);

#endif
