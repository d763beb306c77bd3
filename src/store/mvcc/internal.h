/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state of the store and the functions that this module's files share.
 *
 * Reads, writes, compactions and hashes run interleaved on the main thread, and none may see a
 * partial result of another. A write normally completes within one call. A multi-step write is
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

/* State of a multi-step write (write.c). */
struct write_steps {
    bool is_active;     /* the current write deletes more keys than one step allows */
    bool is_suspended;  /* between two steps */
    bool is_in_delete;  /* a range delete resumes at `key` */
    uint32_t keys_left; /* keys that this step may still delete */
    size_t op;          /* the Txn operation, lease key or event offset to resume at */
    struct buf key;
    int delete_err;          /* result of the current delete: 0 or ERR_RPC_RESPONSE_TOO_LARGE */
    bool is_too_large;       /* the Txn's response exceeded the limit */
    uint64_t ops_at_suspend; /* operation count when the write was suspended */
    int64_t last_rev;        /* revision of the last multi-step write */
    /* For copy_revision.c. */
    bool is_checked;        /* the first pass is complete */
    struct map last_events; /* hash of a key -> 1 + offset of its last checked event */
};

struct mvcc_store {
    struct mvcc_options opts;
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
    uint64_t ops_at_begin; /* operation count at write_begin */
    struct buf txn_path;   /* branch taken by each Txn and nested Txn, one byte each */
    struct buf key_buf;    /* scratch space for joining a key's prefix and suffix */
};

/* Returns the newest revision in the index, including a write in progress. */
static inline int64_t store_index_rev(const struct mvcc_store *s)
{
    return s->txn_sub > 0 ? s->txn_main : s->current_rev;
}

/* Returns the revision that a read sees now. A read inside a write sees that write's changes. */
static inline int64_t store_read_rev(const struct mvcc_store *s)
{
    return s->steps.is_suspended ? s->current_rev : store_index_rev(s);
}

/* ---- value_set.c ---- */

struct value_ref {
    struct slice bytes;
    struct backend_record record;
};

/* Gets a record from `v`, which may be NULL, or from the backend's cache. Errors: ERR_COLD,
 * ERR_CORRUPT. */
MUST_USE int value_get(const struct mvcc_store *s, const struct mvcc_values *v, int64_t main,
                       int64_t sub, struct value_ref *out);
/* Releases the page reference, if any. */
void value_release(struct value_ref *r);
/* Starts a prefetch round: values_begin, values_prefetch..., values_end. */
void values_begin(struct mvcc_values *v);
/* Adds a cached record to the set, or notes it as missing. */
MUST_USE int values_prefetch(struct mvcc_values *v, int64_t main, int64_t sub);
/* Ends the round. Returns ERR_COLD if any record is missing. */
MUST_USE int values_end(struct mvcc_values *v);
/* Returns a record that the set is known to contain. */
struct slice values_get_present(const struct mvcc_values *v, int64_t main, int64_t sub);

/* ---- write.c ---- */

/* Starts a write. `deletes` is an estimate of the keys that it deletes, or 0 if it cannot be
 * suspended. Above opts.write_keys it becomes a multi-step write. */
void write_begin(struct mvcc_store *s, uint64_t deletes);
/* Ends the write and advances the revision if anything changed. */
void write_end(struct mvcc_store *s);
/* Suspends a multi-step write and returns ERR_AGAIN. */
MUST_USE int write_suspend(struct mvcc_store *s);
/* Starts the next step of a suspended write. */
void write_resume(struct mvcc_store *s);
/* Adds a put to the write. `pos` comes from keyindex_find. */
void write_put_one(struct mvcc_store *s, struct keyindex_pos *pos, struct slice key,
                   struct slice value, int64_t lease);
/* Adds the tombstone of the live key at `pos` to the write. */
void write_delete_one(struct mvcc_store *s, struct keyindex_pos *pos);
/* Checks that the put's lease exists, and its key too if ignore_value or ignore_lease is set. */
MUST_USE int write_put_check(const struct mvcc_store *s, const struct wire_put_req *req);
/* The same inside a Txn, where the order of the checks depends on the compatibility version. */
MUST_USE int write_txn_put_check(const struct mvcc_store *s, const struct wire_put_req *req);
/* Appends prev_kv to a non-NULL `body` if requested, then puts. Only ERR_RPC_RESPONSE_TOO_LARGE
 * leaves an effect. */
MUST_USE int write_put(struct mvcc_store *s, const struct wire_put_req *req,
                       const struct mvcc_values *v, struct buf *body);
/* Appends `deleted` and prev_kvs to a non-NULL `body`, then deletes. After ERR_AGAIN, call it again
 * in the next step, which appends nothing. */
MUST_USE int write_delete(struct mvcc_store *s, const struct wire_delete_req *req,
                          const struct mvcc_values *v, struct buf *body);
/* Returns the number of bytes that write_put will append. */
size_t write_put_body_size(const struct mvcc_store *s, const struct wire_put_req *req);
/* Returns the number of bytes that write_delete will append for these keys. */
uint64_t write_delete_body_size(struct keysum sum, bool prev_kv);
/* Returns the count and encoded size of the live keys in a range, which may be a single key. */
struct keysum write_range_sum(const struct mvcc_store *s, const struct keyrange *r);
/* Prefetches the old value if the put needs it. */
MUST_USE int write_put_prefetch(const struct mvcc_store *s, const struct wire_put_req *req,
                                bool has_waiter, struct mvcc_values *v);
/* Prefetches the old values if the response needs them. */
MUST_USE int write_delete_prefetch(struct mvcc_store *s, const struct wire_delete_req *req,
                                   bool has_waiter, struct mvcc_values *v);

/* ---- txn.c ---- */

/* The current and compact revisions at the start of a read. */
struct read_snapshot {
    int64_t rev;
    int64_t compact_rev;
};

/* Evaluates a compare with any target except VALUE. `s` is NULL for a missing key. */
bool txn_index_holds(const struct wire_compare *c, int64_t lease, const struct keystate *s);
/* Evaluates a VALUE compare. */
bool txn_value_holds(const struct wire_compare *c, struct slice value);
/* Evaluates a compare whose range contains no key. */
bool txn_missing_holds(const struct wire_compare *c);
/* Returns ERR_RPC_FUTURE_REV or ERR_RPC_COMPACTED if the range's revision is not readable. */
MUST_USE int txn_range_check(const struct read_snapshot *now, const struct wire_range_req *req);
/* Appends the `succeeded` field of a TxnResponse. */
void txn_succeeded_append(struct buf *body, bool succeeded);
/* Appends the start of a ResponseOp, through its header, and reserves `body_bytes` more. Returns
 * false if the response would be too large. */
bool txn_op_begin(struct buf *body, enum wire_op_kind kind, int64_t rev, uint64_t body_bytes);

/* ---- range_plan.c ---- */

/* Like mvcc_plan_begin, as of `now`. The caller holds the revision that `req` reads. */
MUST_USE int plan_begin_at(struct mvcc_store *s, const struct wire_range_req *req,
                           const struct read_snapshot *now, struct mvcc_plan *plan);
/* Like mvcc_plan_build, but subtracts the visited keys from *keys_left, which must be > 0. */
MUST_USE int plan_build(struct mvcc_plan *plan, uint64_t *keys_left);

/* Refills items[] until `want` items are available from item_at, or none is left. */
void plan_load(struct mvcc_plan *plan, uint64_t want);
/* Prefetches the values of a range inside a Txn. `extra` is the number of keys that earlier
 * operations may change; the limit is raised by it. */
MUST_USE int plan_prefetch(struct mvcc_store *s, const struct wire_range_req *req, uint64_t extra,
                           struct mvcc_values *v);

/* ---- range_sort.c ---- */

/* Adds a match. Returns ERR_RPC_RESPONSE_TOO_LARGE if the values to load exceed the limit. */
MUST_USE int plan_rows_add(struct mvcc_plan *plan, const struct keyview *key,
                           const struct keystate *state);
/* Returns true if `state` is the key's newest, so that key->lease applies to it. */
bool plan_is_newest(const struct keyview *key, const struct keystate *state);
/* Returns true if there are too many rows to sort on the main thread. */
bool plan_sort_is_large(const struct mvcc_plan *plan);
/* Returns true if the order or a lease can only be read from the records. */
bool plan_rows_need_values(const struct mvcc_plan *plan);
/* Sorts the rows, applies the limit and converts them to items[]. */
void plan_rows_finish(struct mvcc_plan *plan);
/* Frees the rows, if any. */
void plan_rows_destroy(struct mvcc_plan *plan);
/* Prefetches the records that the rows need. */
MUST_USE int plan_rows_prefetch(const struct mvcc_plan *plan, struct mvcc_values *v);

/* ---- range_serialize.c ---- */

/* Appends to items[]. */
void plan_items_add(struct mvcc_plan *plan, struct mvcc_item item);
/* Appends a KeyValue without its value and returns its size. A lease of 0 is omitted. */
size_t plan_kv_append(struct buf *out, struct slice key, const struct keystate *state,
                      int64_t lease);
/* Returns the size of such a KeyValue without a lease. */
size_t plan_kv_size(struct slice key, const struct keystate *state);
/* Computes body_bytes from kvs_bytes and the trailer. */
void plan_totals_set(struct mvcc_plan *plan);

/* ---- compact.c ---- */

/* Initializes the compaction state as idle. */
void compact_init(struct mvcc_store *s);
/* Frees the compaction state. */
void compact_deinit(struct mvcc_store *s);
/* Resumes a compaction that was scheduled but not finished before the restore. */
void compact_resume(struct mvcc_store *s, int64_t scheduled);
/* Caches a compaction hash, keeping the MVCC_HASHES_MAX newest. */
void hashes_add(struct mvcc_store *s, struct mvcc_hash_value value);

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
MUST_USE int restore_file(struct mvcc_store *s, struct bolt_tx *tx);
/* Like mvcc_restore, but moves the index out of `r`. */
MUST_USE int restore_from_loader(struct mvcc_store *s, struct mvcc_loader *r, int64_t finished,
                                 int64_t scheduled);

#endif
