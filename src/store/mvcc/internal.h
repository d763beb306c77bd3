/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state of the store and the functions that this module's files share.
 *
 * Reads, writes, compactions and hashes run interleaved on the main thread, and none may see a
 * partial result of another. A write normally completes within one call. A longer one is
 * suspended between steps while readers continue to see the previous revision. A long read holds
 * its revision, and a hash blocks compaction until it has a view.
 *
 * Invariants:
 * - V1: compact_rev <= current_rev, and txn_main is 0 or current_rev + 1.
 * - V2: a held revision was once current. Physical compaction waits for holds below its target.
 * - V3: the cached compaction hashes ascend by revision.
 */
#ifndef MVCC_INTERNAL_H
#define MVCC_INTERNAL_H

#include "base/map.h"
#include "mvcc/removal_queue.h"
#include "mvcc/hash.h"
#include "mvcc/keyindex.h"
#include "mvcc/mvcc.h"
#include "mvcc/rebuild.h"

/* The next database leaves from which compaction removes records. */
struct compact_leaves {
    struct backend_leaf items[64];
    size_t at; /* index of the current leaf */
    size_t len;
    uint64_t charged_bytes; /* bytes of the current leaf that remain and will be rewritten */
};

/* State of the physical compaction. */
struct mvcc_compaction {
    int64_t target;    /* revision being compacted; -1 if idle */
    int64_t prev;      /* compact revision before `target` */
    int64_t next;      /* newest compaction requested meanwhile; -1 if none */
    int64_t next_prev; /* compact revision before `next` */
    bool needs_hash;   /* waiting for the hash to be computed or skipped */
    bool has_begun;    /* records may have been removed, possibly before a restart */
    struct buf key;    /* where the index scan resumes */
    uint32_t queued;   /* revisions of that key that are in `removals` and still in the index */
    struct removal_queue removals;
    bool has_dropped;  /* revisions may have been dropped from the index */
    bool is_collected; /* `removals` is sorted and draining */
    bool is_scan_done; /* the scan has reached the end of the index */
    struct compact_leaves leaves;
};

/* State of the write in progress (write.c). */
struct write_steps {
    bool is_suspended;        /* between two steps */
    bool is_multistep;        /* it was suspended after its first change */
    size_t op;                /* the lease key or event offset to resume at */
    struct buf key;           /* where a range delete resumes; empty otherwise */
    struct mvcc_txn *txn;     /* reused for each Txn and DeleteRange */
    struct mvcc_plan *stream; /* see mvcc_write_stream_to */
    struct mvcc_fetch fetch;
    uint64_t ops_at_suspend; /* operation count when the write was suspended */
    int64_t last_rev;        /* revision of the last multi-step write */
    /* For copy_revision.c. */
    bool is_checked;        /* the first pass is complete */
    struct map last_events; /* hash of a key -> 1 + offset of its last checked event */
};

/* The step that is running (step.c). */
struct step {
    struct mvcc_fetch *fetch; /* NULL if none is */
    uint64_t work_end;        /* it pauses when counts.work reaches this */
};

struct mvcc_store {
    struct mvcc_options opts;
    struct bolt_bucket
        *offline_records; /* read instead of opts.backend (offline_reader.h); or NULL */
    struct keyindex index;
    int64_t current_rev;
    int64_t compact_rev;
    int64_t txn_main; /* revision being written; 0 if none */
    int64_t txn_sub;  /* changes made in that revision so far */
    struct write_steps steps;
    int64_t revoking_lease;     /* lease being revoked; its keys need no detaching */
    bool has_missing_leases;    /* some restored keys refer to leases that do not exist */
    unsigned unattached_hashes; /* hashes between begin and attach; they block compaction */
    /* meta/scheduledCompactRev and finishedCompactRev; -1 if absent */
    int64_t scheduled_rev;
    int64_t finished_rev;
    struct list holds;
    struct mvcc_compaction compaction;
    struct mvcc_hash_value hashes[MVCC_HASHES_MAX]; /* ascending by revision */
    size_t hashes_len;
    struct mvcc_counts counts;
    uint64_t ops_at_begin; /* operation count at mvcc_write_begin */
    struct step step;
    uint64_t charged_bytes; /* by all plans and Txns */
    uint64_t refused_bytes; /* of the last charge that did not fit */
    struct buf key_buf;     /* scratch space for joining a key's prefix and suffix */
};

/* Returns the newest revision in the index, including a write in progress. */
static inline int64_t store_index_rev(const struct mvcc_store *s)
{
    return s->txn_sub > 0 ? s->txn_main : s->current_rev;
}

/* Returns the location of a key's record. */
static inline struct mvcc_item item_of(const struct keystate *s)
{
    return (struct mvcc_item){s->main, (uint32_t)s->sub, s->len};
}

/* Returns a KeyValue without its value. */
static inline struct wire_kv kv_of(struct slice key, const struct keystate *s, int64_t lease)
{
    return (struct wire_kv){key, s->create_rev, s->main, s->version, SLICE_NULL, lease};
}

/* The fields of a key that a request needs. Each includes the previous ones. */
enum key_fields { FIELDS_REVISIONS, FIELDS_LEASE, FIELDS_VALUE };

/* Returns true if the index lacks one of `fields`. It has the lease of the newest put only. */
static inline bool key_needs_record(const struct keyview *key, const struct keystate *s,
                                    enum key_fields fields)
{
    return fields == FIELDS_VALUE || (fields == FIELDS_LEASE && keyview_last(key)->main != s->main);
}

/* ---- step.c ---- */

/* Costs in the unit of MVCC_STEP_WORK, which is about 0.1 us. */
enum {
    WORK_VISIT = 1,        /* the next index entry */
    WORK_LOOKUP = 4,       /* an operation or compare, with its search in the index */
    WORK_CHANGE = 8,       /* a put or a tombstone */
    WORK_RECORD = 16,      /* reading a record, or sorting a row */
    WORK_READ_BYTES = 64,  /* read from the database per unit */
    WORK_COPY_BYTES = 512, /* copied or compared in memory per unit */
};
enum {
    FETCH_HINT_OPS = 64, /* later operations or compares whose records a fetch includes */
};

/* Starts a step with a budget of `work`. Steps do not nest. */
void mvcc_step_begin(struct mvcc_store *s, struct mvcc_fetch *fetch, uint64_t work);
/* Ends the step with the result `err`, and returns that. */
int mvcc_step_end(struct mvcc_store *s, int err);

/* Returns true if the step must pause. Work is added to counts.work only together with progress. */
static inline bool step_is_spent(const struct mvcc_store *s)
{
    return s->counts.work >= s->step.work_end;
}

/* Changes the memory of a plan or Txn from *charged to `bytes`. Errors:
 * ERR_RPC_RESPONSE_NEEDS_MEMORY, or ERR_RPC_TOO_MANY_REQUESTS if it would fit alone. */
MUST_USE int mvcc_memory_charge(struct mvcc_store *s, uint64_t *charged, uint64_t bytes);

/* Returns all memory of a plan or Txn. */
static inline void memory_release(struct mvcc_store *s, uint64_t *charged)
{
    s->charged_bytes -= *charged;
    *charged = 0;
}

/* Gets a record from the step's fetch or from the backend's cache. Release it before the next call.
 * Errors: ERR_CORRUPT, and ERR_COLD, which starts a new fetch if a step is running. */
MUST_USE int mvcc_record_get(struct mvcc_store *s, struct mvcc_item item,
                             struct backend_record *out);
/* Like mvcc_record_get, but also validates and decodes the record, and counts the work. */
MUST_USE int mvcc_record_decode(struct mvcc_store *s, const struct keystate *state,
                                struct backend_record *out, struct wire_kv *out_kv);
/* Adds a hint to the fetch after ERR_COLD. Returns false if the fetch is full. */
bool mvcc_fetch_add(struct mvcc_store *s, struct mvcc_item item);
/* Adds a hint for `key` as of `rev`, if it exists. */
void mvcc_fetch_add_key(struct mvcc_store *s, struct slice key, int64_t rev);
/* Adds hints for the next keys of a scan that needs `fields`. Advances `it`. */
void mvcc_fetch_add_scan(struct mvcc_store *s, struct keyindex_iter *it, enum key_fields fields);

/* ---- write.c ---- */

/* Starts a step of a write. Returns true for the first. */
bool mvcc_write_step_begin(struct mvcc_store *s);
/* Opens the next revision for changes. Called at most once per write. */
void mvcc_write_begin(struct mvcc_store *s);
/* Ends the step and returns `err`. If that is 0 or ERR_RPC_*, the write ends, and the revision
 * advances if anything changed. Otherwise the write is suspended. */
int mvcc_write_step_end(struct mvcc_store *s, int err);
/* Adds a put to the write. `pos` comes from keyindex_find. */
void mvcc_write_put_one(struct mvcc_store *s, struct keyindex_pos *pos, struct slice key,
                        struct slice value, int64_t lease);
/* Adds the tombstone of the live key at `pos` to the write. */
void mvcc_write_delete_one(struct mvcc_store *s, struct keyindex_pos *pos);
/* Checks that the lease of a put exists, and its key too if ignore_value or ignore_lease is set. */
MUST_USE int mvcc_write_put_check(const struct mvcc_store *s, const struct wire_put_req *req);
/* The same in a Txn, where the order depends on the compatibility version. */
MUST_USE int mvcc_write_txn_put_check(const struct mvcc_store *s, const struct wire_put_req *req);
/* Returns true if the put reads the key's old record. `body` may be NULL. */
bool mvcc_write_put_needs_record(const struct wire_put_req *req, const struct buf *body);
/* Appends prev_kv to a non-NULL `body` if requested, then puts. An error of mvcc_record_decode leaves no
 * effect. */
MUST_USE int mvcc_write_put(struct mvcc_store *s, const struct wire_put_req *req, struct buf *body);
/* Deletes the first *left live keys at or after `from`, counting down. After ERR_AGAIN, call it
 * again in the next step. */
MUST_USE int mvcc_write_delete(struct mvcc_store *s, struct slice from, uint64_t *left);
/* Returns the count and encoded size of the live keys in a range, which may be a single key. */
struct keysum mvcc_write_range_sum(const struct mvcc_store *s, const struct keyrange *r);

/* ---- txn.c, txn_compare.c ---- */

/* Creates an idle Txn. Free it with mvcc_txn_destroy. */
struct mvcc_txn *mvcc_txn_create(struct mvcc_store *s, bool is_write);
/* Implements mvcc_apply_put for a request with prev_kv. */
MUST_USE int mvcc_txn_apply_put(struct mvcc_store *s, const struct wire_put_req *req,
                                struct buf *body);

/* Progress in the compares of one Txn. It is zero before the first and after the last. */
struct compare_cursor {
    size_t at;
    struct buf key; /* where the current compare resumes */
    bool has_match; /* its range contains a key */
};

/* Sets *out to whether all compares of `req` hold at `rev`. Runs inside a step. Returns 0, ERR_AGAIN
 * or an error of mvcc_record_decode. */
MUST_USE int mvcc_txn_compares_hold(struct mvcc_store *s, const struct wire_txn_req *req,
                                    int64_t rev, struct compare_cursor *cursor, bool *out);

/* ---- range_plan.c ---- */

/* The current and compact revisions at the start of a read. */
struct read_snapshot {
    int64_t rev;
    int64_t compact_rev;
};

/* Like mvcc_plan_begin, as of `now`. The caller keeps the revision that `req` reads from being
 * compacted. */
MUST_USE int mvcc_plan_begin_at(struct mvcc_store *s, const struct wire_range_req *req,
                                const struct read_snapshot *now, struct mvcc_plan *plan);
/* Like mvcc_plan_build, inside a running step. Does not end the plan after an error. */
MUST_USE int mvcc_plan_build_step(struct mvcc_plan *plan);
/* Refills items[] until `want` items are available from item_at, or none is left. */
void mvcc_plan_load(struct mvcc_plan *plan, uint64_t want);

/* ---- range_sort.c ---- */

/* Adds a match. `kv` has no value, and `value` is empty unless it is the sort field. Fails like
 * mvcc_memory_charge. */
MUST_USE int mvcc_plan_rows_add(struct mvcc_plan *plan, struct mvcc_item item,
                                const struct wire_kv *kv, struct slice value);
/* Sorts the rows and converts them to items[]. Returns 0 or ERR_AGAIN. */
MUST_USE int mvcc_plan_rows_sort(struct mvcc_plan *plan);
/* Frees the rows, if any. */
void mvcc_plan_rows_destroy(struct mvcc_plan *plan);

/* ---- range_serialize.c ---- */

/* Returns the next item, which must exist, and counts it as sent. */
struct mvcc_item mvcc_plan_take_item(struct mvcc_plan *plan);
/* Appends to items[] and counts the item as loaded. */
void mvcc_plan_items_add(struct mvcc_plan *plan, struct mvcc_item item);
/* Appends a KeyValue to kv_bytes and returns its size. */
uint32_t mvcc_plan_kv_append(struct mvcc_plan *plan, struct wire_kv kv);
/* Computes body_bytes from kvs_bytes and the trailer. */
void mvcc_plan_totals_set(struct mvcc_plan *plan);

/* ---- compact.c ---- */

/* Initializes the compaction state as idle. */
void mvcc_compact_init(struct mvcc_store *s);
/* Frees the compaction state. */
void mvcc_compact_deinit(struct mvcc_store *s);
/* Resumes a compaction that was scheduled but not finished before the restore. */
void mvcc_compact_resume(struct mvcc_store *s, int64_t scheduled);
/* Caches a compaction hash, keeping the MVCC_HASHES_MAX newest. */
void mvcc_hashes_add(struct mvcc_store *s, struct mvcc_hash_value value);

/* ---- prefetch.c ---- */

/* Like mvcc_prefetch_index, on the thread that owns `x`. */
void keyindex_prefetch(const struct keyindex *x, const struct slice *keys, size_t count);

/* ---- store.c ---- */

/* The key index under construction at startup, before the `meta` bucket is read. */
struct mvcc_loader {
    struct keyindex index;
    /* Receives the records while the database is opened. Its last_main also covers replayed
     * records. */
    struct rebuild rebuild;
    struct env_disk *disk;
    char *dir;                    /* directory of index files, or NULL */
    struct bolt_index_ref loaded; /* the index file that was loaded; rev is 0 if none */
    int load_err;                 /* why the database's index file was rejected */
    struct mvcc_written replayed; /* records read by mvcc_restore_tx */
};

/* Restores only the index and revisions from a database file; ignores leases. */
MUST_USE int mvcc_restore_file(struct mvcc_store *s, struct bolt_tx *tx);
/* Like mvcc_restore, but moves the index out of `r`. */
MUST_USE int mvcc_restore_from_loader(struct mvcc_store *s, struct mvcc_loader *r, int64_t finished,
                                      int64_t scheduled);

#endif
