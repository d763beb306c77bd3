/* SPDX-License-Identifier: Apache-2.0
 *
 * Structs and functions shared by the files of the backend module.
 *
 * The main thread, the backend thread and readers use the same file concurrently. A view holds a
 * reference to its file, and a batch borrows bytes of the write buffer. The batched_* fields record
 * how much has been handed to batches, so the next batch starts where the last one ended.
 *
 * Invariants: committed_index <= batched_index <= sealed_index. batched_records and batched_ops are
 * never below the write buffer's first sequence numbers.
 * Thread: main. A batch belongs to the backend thread between prepare and finish.
 */
#ifndef BACKEND_INTERNAL_H
#define BACKEND_INTERNAL_H

#include <stdatomic.h>

#include "backend/backend.h"
#include "backend/write_buffer.h"
#include "base/arena.h"
#include "bolt/shrink.h"

/* A reference-counted bolt file. The backend and each view hold one reference. */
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
    struct backend *backend; /* for updating open_views */
};

enum { DEFRAG_WINDOW_SLOTS = 12 };

enum defrag_stage {
    DEFRAG_IDLE,
    DEFRAG_RELOCATING,
    DEFRAG_RECLAIMING, /* waits for the commits that release the old pages and truncate the file */
    DEFRAG_TRUNCATING, /* a request has its result; only the file's length is still too large */
};

/* State of online_defrag.c. Sizes are in pages unless the name gives a unit. */
struct online_defrag {
    uint64_t window_ms;
    uint64_t spare_pages;
    struct bolt_stats stats; /* as of the last commit */
    uint64_t
        peak_pages[DEFRAG_WINDOW_SLOTS]; /* peak usage in each slot of the window; 0: unknown */
    /* number of the current slot; its array index is slot % DEFRAG_WINDOW_SLOTS */
    uint64_t slot;
    enum defrag_stage stage;
    struct bolt_relocation relocation; /* owned by the batch in flight, if there is one */
    unsigned passes;
    unsigned idle_commits; /* commits in DEFRAG_RECLAIMING that reclaimed few pages */
    bool is_request_new;   /* no batch has worked on the current request yet */
    uint64_t now_ms;
    uint64_t started_ms;
    uint64_t last_batch_ms;          /* when the last batch was planned */
    bool is_throttled;               /* the rate limiter granted less than the last batch wanted */
    uint64_t writes_active_until_ms; /* clients count as writing until this time */
    uint64_t next_run_ms;            /* earliest start of the next automatic run */
    uint64_t next_repair_ms;         /* earliest start of the next run for corrupt pages */
    uint64_t repairable;             /* copy of bolt_corruption.repairable */
    enum bolt_freelist_state freelist_state; /* copy of bolt_db_freelist_state */
    bool needs_repair;                       /* the next pass must also rewrite corrupt pages */
    uint64_t next_poll_ms; /* while idle, the file is not polled before this time */
    uint64_t requests_made;
    bool is_exclusive;         /* of the latest request */
    uint64_t requests_started; /* <= requests_made */
    uint64_t requests_done;    /* <= requests_started */
    int request_err;           /* result of the last finished request */
    bool is_disk_low;          /* see backend_disk_space_set */
    uint64_t leaf_bytes_max;   /* leaf bytes that one commit of a compaction may rewrite */
    struct backend_defrag_stats report;
};

/* The defragmentation work of one batch. */
struct defrag_work {
    struct bolt_relocation *relocation; /* NULL: no pages are moved */
    uint64_t pages_max;
    uint64_t keep_bytes; /* passed to bolt_tx_allow_truncate */
    bool is_urgent;      /* selects bolt_tx_set_urgent */
    bool is_first;       /* first batch of a requested defragmentation */
    /* Results. */
    int err; /* ERR_END: the pass is complete */
    uint64_t moved;
    struct bolt_stats stats; /* after the commit */
};

/* The index file reference that batches write (backend_index_set). */
struct index_refs {
    struct bolt_index_ref current;
    struct bolt_index_ref next;
    bool has_next;
    /* `next` takes effect in the first batch that reaches this record sequence number */
    uint64_t from_records;
    uint64_t from_ops; /* and this operation sequence number */
    uint64_t commits;  /* commits that wrote `current` */
};

/* Removals that wait for the repair of a corrupt page (deferred_removals.c). */
struct deferred {
    struct backend_rev *revs; /* in the order in which they were requested */
    size_t count;
    size_t cap;
    /* value of the latest put to compaction_end_key; empty: none is deferred */
    struct buf end_value;
};

struct backend {
    const char *const *bucket_names;
    size_t bucket_count;
    uint64_t batch_interval_ms;
    uint32_t batch_ops;
    uint64_t write_buffer_bytes;
    struct rate_limiter *rate_limiter; /* may be NULL */
    void (*on_batch)(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term);
    void *on_batch_arg;

    struct write_buffer write_buffer;
    struct backend_file *file;
    struct backend_view *view; /* the newest view */
    struct backend_batch *in_flight;
    uint64_t committed_index;
    uint64_t sealed_index;
    uint64_t sealed_term;
    struct write_buffer_mark entry_start; /* buffer position at backend_entry_begin */
    bool in_multistep;                    /* an entry is being applied over several steps */
    struct write_buffer_mark
        multistep_start; /* buffer position before the current or last multi-step entry */
    struct write_buffer_mark multistep_end; /* buffer position after the last multi-step entry */
    /* sequence number up to which records are in a batch or committed */
    uint64_t batched_records;
    uint64_t batched_ops;
    uint64_t batched_index;
    uint64_t first_seal_ms; /* 1 + time of the oldest seal that is not in a batch; 0: none */
    atomic_uint open_views;
    struct online_defrag defrag;
    struct index_refs index_refs;
    const char *compaction_end_key;
    unsigned compaction_end_bucket;
    struct deferred deferred; /* backend thread only */
    /* the main thread's copy of deferred.count > 0, as of the last commit */
    bool has_deferred;
};

struct backend_batch {
    struct backend *backend;
    struct bolt_db *db;
    struct write_buffer_mark mark;
    struct seq_ring records; /* slices of the write buffer's rings */
    struct seq_ring ops;
    struct write_buffer_op *extra; /* operations from on_batch; their bytes are in `arena` */
    size_t extra_count;
    size_t extra_cap;
    struct arena *arena;
    struct defrag_work defrag;
    struct bolt_index_ref index;
    /* the state after the commit; opened on the backend thread, because that may read pages */
    struct backend_view *view;
    struct bolt_tx *tx; /* set while the commit waits for disk space */
};

/* Opens a view of the newest state of `file`, with one reference. May read from the disk. */
int backend_view_open(struct backend *b, struct backend_file *file, uint64_t index,
                      struct backend_view **out);
/* Drops a reference. The last one closes the file. */
void backend_file_unref(struct backend_file *f);

/* Retries the deferred removals in order. Thread: backend, inside a batch's transaction, like the
 * next two functions. */
MUST_USE int deferred_retry(struct backend *b, struct bolt_bucket *const *buckets);
/* Removes a record. Defers the removal if its page is corrupt or earlier removals are deferred. */
MUST_USE int deferred_remove(struct backend *b, struct bolt_bucket *records,
                             struct backend_rev rev);
/* Returns true if the put marks the end of a compaction and was deferred with its removals. */
bool deferred_hold_put(struct backend *b, const struct write_buffer_op *op);
/* Frees the deferred removals. */
void deferred_deinit(struct deferred *d);

/* Initializes b->defrag. The file must be open. */
void online_defrag_init(struct backend *b, const struct backend_options *o);
/* Frees b->defrag. No batch may be in flight. */
void online_defrag_deinit(struct backend *b);
/* Returns true if defragmentation needs a batch even though there are no changes to commit. */
bool online_defrag_wants_batch(struct backend *b, uint64_t now_ms);
/* Returns the latest time for the next defragmentation batch, or UINT64_MAX while idle. */
uint64_t online_defrag_due_ms(const struct backend *b);
/* Assigns work to a batch that is being prepared. */
void online_defrag_plan(struct backend *b, struct defrag_work *w, uint64_t now_ms);
/* Does the work in `tx`, immediately before the commit. Thread: backend. */
void online_defrag_run(struct defrag_work *w, struct bolt_tx *tx);
/* Advances the state machine after the batch is committed. */
void online_defrag_on_commit(struct backend *b, const struct defrag_work *w);

#endif
