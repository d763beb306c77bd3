/* SPDX-License-Identifier: Apache-2.0
 *
 * The multi-version key-value store of one member: key index, writes, range reads, compaction.
 *
 * All members derive the same revisions and stored bytes from the same entries. Readers see one
 * revision while writes continue. The main thread never waits for a page read.
 *
 * The in-memory key index holds the location and length of every record that a reader may still
 * request. A range request therefore starts as a *plan*: the matching keys, their order and the
 * response size, computed without reading values. Executing the plan copies stored bytes into the
 * response. ERR_COLD means that a value is not cached and the worker pool must read it. A plan
 * hands it a *fragment* of the response.
 *
 * Writes, Txns and the building of plans run in *steps* of bounded work. A step returns ERR_AGAIN
 * to continue in a later loop iteration, or ERR_COLD to continue after a *fetch* on the worker pool.
 *
 * Invariants:
 * - I1: no result depends on what is cached, and no change depends on the available memory.
 * - I2: a record is removed only after its revision has left the index. The index drops only what
 *   is invisible at the compact revision and at every held revision.
 * - I3: the index equals the one rebuilt from the records (mvcc_check_records).
 *
 * Ownership: requests are borrowed for the call. A plan copies what it needs.
 * Thread: main, unless stated otherwise. Validation functions are pure.
 * Limits: mvcc_options.request_memory_max, LIMIT_RESPONSE_BYTES, LIMIT_PLAN_CHUNK_BYTES,
 * LIMIT_COMPACTION_BATCH.
 * Errors: ERR_RPC_* is for the client. ERR_CORRUPT means that the file contradicts the index, and
 * the member must stop.
 * See storage-formats 2.2, 6; client-api 2.1; architecture.md; test/unit/mvcc.
 */
#ifndef MVCC_MVCC_H
#define MVCC_MVCC_H

#include "backend/backend.h"
#include "base/arena.h"
#include "base/buf.h"
#include "base/list.h"
#include "wire/kv.h"

struct lessor;
struct compat_state;
struct compat_rules;
struct mvcc_store;
struct mvcc_txn;

enum {
    MVCC_HASHES_MAX = 10, /* compaction hashes cached (storage-formats 6.5) */
    MVCC_REFILL_ITEMS = 1024,
    /* items in the first RangeStream chunk (client-api 2.1.2) */
    MVCC_STREAM_CHUNK_FIRST = 10,
    MVCC_STREAM_ITEMS_MAX = 1 << 17,
    MVCC_STEP_KEYS = 4096, /* keys visited per compaction step */
    /* a compaction step ends after reading this much of the file */
    MVCC_STEP_BYTES = 8 << 20,
    MVCC_RESPONSE_INLINE_BYTES = 2048, /* see mvcc_write_stream_to */
    MVCC_STEP_WORK = 16384,     /* per step of a request, in index entries visited: about 2 ms */
    MVCC_PREFETCH_KEYS_MAX = 8, /* larger batches evict each other from the CPU cache */
    /* most that a compaction step is charged for rewriting one database leaf */
    MVCC_LEAF_BYTES = 16 << 10,
};

/* ---- lifecycle ---- */

/* One change to one key. */
struct mvcc_event {
    struct backend_rev rev; /* is_tombstone is set for DELETE */
    struct slice key;
    struct slice stored; /* the record, owned by the backend; only the key for DELETE */
    int64_t create_rev;  /* 0 for DELETE */
    int64_t version;
    struct backend_rev prev_rev; /* main is 0 if the key did not exist */
    uint32_t prev_len;
    bool is_multistep; /* an earlier step has made changes in the same revision */
};

struct mvcc_options {
    struct backend *backend;
    struct lessor *lessor;
    unsigned bucket_meta; /* the backend's ID for the `meta` bucket */
    /* compatibility version; outlives the store; NULL = COMPAT_LATEST */
    const struct compat_state *compat;
    uint32_t refill_items; /* items that a plan buffers; 0 = MVCC_REFILL_ITEMS */
    uint32_t write_keys;   /* keys changed per step; 0 = as MVCC_STEP_WORK allows */
    /* Bytes for all sorts and responses together, until they are sent.
     * 0 = unlimited. */
    uint64_t request_memory_max;
    /* Called inside the write, once per change, in revision order. May be NULL. */
    void (*on_event)(void *arg, const struct mvcc_event *event);
    void *on_event_arg;
};

/* Creates an empty store at revision 1. The backend and lessor must outlive it. */
struct mvcc_store *mvcc_create(const struct mvcc_options *opts);
/* Frees the store, which may be NULL. No hold or hash may exist. A suspended write is discarded. */
void mvcc_destroy(struct mvcc_store *s);

/* Iterator over the records of the `key` bucket, in order. `next` returns 0, ERR_END or an error.
 * The slices are valid until the next call. */
struct mvcc_source {
    int (*next)(void *arg, struct slice *key, struct slice *value);
    void *arg;
};

/* Rebuilds the index from `records`, attaches keys to their leases and resumes an unfinished
 * compaction (storage-formats 6.3). The leases must be loaded, and no plan may be open.
 *
 * finished, scheduled  meta/finishedCompactRev and meta/scheduledCompactRev; -1 if absent.
 *
 * Returns ERR_CORRUPT, ERR_MALFORMED or the source's error if the file is unusable; the store is
 * then empty. */
MUST_USE int mvcc_restore(struct mvcc_store *s, const struct mvcc_source *records, int64_t finished,
                          int64_t scheduled);
/* Builds the key index while the database is being opened (bolt_options.items of the `key` bucket),
 * so that startup reads the records only once. With a valid index file (mvcc/index_file.h) it skips
 * that scan. mvcc_restore_tx reports invalid records. Thread: any, one at a time. */
struct mvcc_loader;
/* Creates a loader. With index_dir == NULL it does not use index files. */
struct mvcc_loader *mvcc_loader_create(struct env_disk *disk, const char *index_dir);
/* Callback for opening the database: tries to load the index file `index`. Returns true if that is
 * not possible and all records must be passed to mvcc_loader_add_record. */
bool mvcc_loader_needs_records(void *loader, const struct bolt_index_ref *index);
/* Callback for opening the database: adds the next record of the `key` bucket. */
void mvcc_loader_add_record(void *loader, const struct bolt_item *item);
/* Frees the loader, which may be NULL. */
void mvcc_loader_destroy(struct mvcc_loader *loader);
/* Like mvcc_restore, but moves the index out of `loader` and replays newer records from `tx`. If
 * that replay fails, it discards the loaded index file and reads all records. */
MUST_USE int mvcc_restore_tx(struct mvcc_store *s, struct bolt_tx *tx, struct mvcc_loader *loader);
/* A number of records (puts and tombstones) and their stored size. */
struct mvcc_written {
    uint64_t records;
    uint64_t bytes;
};
/* Returns the index file that the restore used; rev is 0 if it used none.
 *
 * out_err       why the database's index file was rejected, or 0.
 * out_replayed  the records that mvcc_restore_tx read in addition. */
struct bolt_index_ref mvcc_loader_index_used(const struct mvcc_loader *loader, int *out_err,
                                             struct mvcc_written *out_replayed);
/* Returns true if the records from which `s` was restored lack a revision above its compaction. */
bool mvcc_loader_found_gap(const struct mvcc_loader *loader, const struct mvcc_store *s);

/* An mvcc_source backed by a database transaction. Thread: any, one at a time. */
struct mvcc_tx_source;
/* Opens the `key` bucket of `tx`. Returns ERR_CORRUPT if it is missing, or a read error. */
MUST_USE int mvcc_tx_source_open(struct bolt_tx *tx, struct mvcc_tx_source **out);
/* Returns the iterator, which is valid until `src` is closed. */
struct mvcc_source mvcc_tx_source_of(struct mvcc_tx_source *src);
/* Frees `src`, which may be NULL. Call it before the transaction ends. */
void mvcc_tx_source_close(struct mvcc_tx_source *src);

/* Returns the current revision. */
int64_t mvcc_rev(const struct mvcc_store *s);
/* Returns the compact revision, or -1 before the first compaction. */
int64_t mvcc_compact_rev(const struct mvcc_store *s);
/* Returns the number of live keys (metric etcd_debugging_mvcc_keys_total). */
uint64_t mvcc_key_count(const struct mvcc_store *s);
/* Operation counters since mvcc_create (metrics etcd_mvcc_*_total). Operations inside a Txn count
 * individually, and a Txn with several operations also counts in `txns`. */
struct mvcc_counts {
    uint64_t ranges;
    uint64_t puts;
    uint64_t deletes;
    uint64_t txns;
    uint64_t put_bytes;     /* keys and values */
    uint64_t compacted;     /* records removed by compaction */
    uint64_t work;          /* of all steps, in the unit of MVCC_STEP_WORK */
    uint64_t copied_writes; /* events of mvcc_apply_revision that no lease expiry explains */
    struct mvcc_written written;
};
/* Returns the counters. The pointer is valid as long as the store. */
const struct mvcc_counts *mvcc_counts(const struct mvcc_store *s);
/* ---- space usage ---- */

enum mvcc_grouping {
    /* A Kubernetes resource. For other keys, the prefix ends at the third '/', or at the last one if
     * there are fewer. The totals include longer prefixes; "" covers all keys. */
    MVCC_BY_PREFIX,
    MVCC_BY_NAMESPACE, /* of Kubernetes, summed over the 16 largest prefixes; at most 10 results */
    MVCC_BY_KEY,
};

/* The space that a group of keys uses. */
struct mvcc_usage {
    struct slice name;     /* cut after 256 bytes */
    uint64_t keys;         /* live keys */
    uint64_t bytes;        /* of the live keys and their values, as encoded in a response */
    uint64_t stored_bytes; /* of all revisions that are not compacted, also of deleted keys */
};
enum { MVCC_LARGEST_MAX = 64 };
/* Writes the groups with the most stored bytes to `out`, largest first, and returns their number (at
 * most `max` and MVCC_LARGEST_MAX). A group with less than 1 % of all bytes may be missed. The results
 * point into `storage`, which is overwritten. Takes about 1 ms for any store size. */
size_t mvcc_largest(const struct mvcc_store *s, enum mvcc_grouping by, struct buf *storage,
                    struct mvcc_usage *out, size_t max);
/* Returns the size of all live keys, counted as in struct mvcc_usage. */
uint64_t mvcc_live_bytes(const struct mvcc_store *s);
/* A value for slack_bytes that makes every put count as growth. */
#define MVCC_ANY_PUT_GROWS INT64_MIN
/* Returns true if the put creates a key or enlarges its record by more than `slack_bytes`. Always
 * false for the put with which Kubernetes starts a compaction, even with MVCC_ANY_PUT_GROWS. See
 * also mvcc_txn_grows. */
bool mvcc_put_grows(const struct mvcc_store *s, const struct wire_put_req *req,
                    int64_t slack_bytes);
/* Estimates the bytes that the tombstones of this delete would add to the file, in O(log n). */
uint64_t mvcc_tombstone_bytes(const struct mvcc_store *s, const struct wire_delete_req *req);

/* Asserts all invariants. For tests and the simulator. */
void mvcc_check(const struct mvcc_store *s);
/* Returns true if the index equals the one rebuilt from `records`. */
bool mvcc_check_records(const struct mvcc_store *s, const struct mvcc_source *records);

/* ---- fetches ---- */

/* The record that a step found uncached, and a bounded number of records that it will probably need
 * next. A zeroed struct is empty. The fields are private. */
struct mvcc_fetch {
    struct fetch_record *records;
    size_t len;
    size_t cap;
    uint64_t bytes;
};
/* Reads the records after ERR_COLD, from a view acquired since then. Returns ERR_CORRUPT or a read
 * error for the record that the step needs, and may then be repeated. Thread: worker pool. */
MUST_USE int mvcc_fetch_run(struct mvcc_fetch *f, struct backend_view *view);
/* Frees the records of a request that is abandoned after ERR_COLD. */
void mvcc_fetch_clear(struct mvcc_fetch *f);

/* ---- writes ---- */

/* Prefetches the index entries of up to MVCC_PREFETCH_KEYS_MAX keys into the CPU cache, ahead of
 * writes to them. */
void mvcc_prefetch_index(const struct mvcc_store *s, const struct slice *keys, size_t count);

/* Runs one step of a Put. After the last, mvcc_rev is the revision for the response header.
 *
 * body  receives the response without its header; NULL if no client is waiting.
 *
 * ERR_AGAIN and ERR_COLD (run mvcc_write_fetch first) suspend the write. Repeat the call with the
 * same `req`, and the same `body` or NULL. Meanwhile readers see the previous revision, and no other
 * write may start. ERR_RPC_LEASE_NOT_FOUND and ERR_RPC_KEY_NOT_FOUND leave the store unchanged. After
 * ERR_CORRUPT or a read error the write stays suspended, so that no part of it is committed. */
MUST_USE int mvcc_apply_put(struct mvcc_store *s, const struct wire_put_req *req, struct buf *body);
/* Like mvcc_apply_put, for DeleteRange. With ERR_RPC_RESPONSE_DROPPED the write has taken effect,
 * but its response did not fit. If it changed nothing, the error names the reason instead. */
MUST_USE int mvcc_apply_delete(struct mvcc_store *s, const struct wire_delete_req *req,
                               struct buf *body);
struct mvcc_plan;
/* Sets where the following writes with a `body` leave a response above MVCC_RESPONSE_INLINE_BYTES, or
 * NULL to copy it all into `body`. `plan` must not be open. If it is open after a successful write,
 * the response is `body` followed by the plan's output, and the caller must end the plan. */
void mvcc_write_stream_to(struct mvcc_store *s, struct mvcc_plan *plan);
/* Returns the fetch that a write waits for after ERR_COLD. The store owns it. */
struct mvcc_fetch *mvcc_write_fetch(struct mvcc_store *s);
/* Returns true between the steps of a write. */
bool mvcc_write_is_suspended(const struct mvcc_store *s);
/* Returns true during a *multi-step write*: one that was suspended after its first change. */
bool mvcc_write_is_multistep(const struct mvcc_store *s);
/* Returns the revision of the last multi-step write, or 0. It may have millions of records. */
int64_t mvcc_last_multistep_rev(const struct mvcc_store *s);
/* Estimates the memory that the tombstones of `req` would need until they are committed. */
uint64_t mvcc_delete_write_bytes(const struct mvcc_store *s, const struct wire_delete_req *req);
/* Returns ERR_RPC_WRITE_NEEDS_MEMORY if changes of this many bytes exceed the limit, otherwise 0. */
MUST_USE int mvcc_check_write_memory(const struct mvcc_store *s, uint64_t write_bytes);
/* Returns ERR_RPC_LEASE_NEEDS_MEMORY if the put would add a key to a lease whose revocation already
 * exceeds that limit, otherwise 0. The revocation itself cannot be rejected. */
MUST_USE int mvcc_put_check_lease_size(const struct mvcc_store *s, const struct wire_put_req *req);
/* Deletes the lease's keys in byte order as one revision, then removes the lease. Returns
 * ERR_RPC_LEASE_NOT_FOUND, or ERR_AGAIN like mvcc_apply_delete. */
MUST_USE int mvcc_apply_lease_revoke(struct mvcc_store *s, int64_t lease_id);

/* The TTL of a lease that a standby knows only from a put. A long one is the safe error, because a
 * short one would release a lock early after a restore. */
enum { MVCC_PLACEHOLDER_TTL_S = 3601 };
/* Writes `revision` of another cluster, for a standby. A put with an unknown lease creates it with
 * MVCC_PLACEHOLDER_TTL_S.
 *
 * events  all events of the revision, each encoded as the field WIRE_WATCH_EVENTS.
 * now_ms  monotonic.
 *
 * Returns ERR_AGAIN like mvcc_apply_delete. These errors change nothing:
 * - ERR_RPC_REVISION_NOT_NEXT: `revision` is not mvcc_rev + 1, or has no event.
 * - ERR_RPC_HISTORY_DIFFERS: an event is malformed, or cannot follow its key's state. */
MUST_USE int mvcc_apply_revision(struct mvcc_store *s, int64_t revision, struct slice events,
                                 uint64_t now_ms);

/* ---- range plans ---- */

/* Blocks physical compaction above `rev`, so that the state at `rev` stays readable. */
struct mvcc_hold {
    struct list_node node;
    int64_t rev;
};

/* Holds `rev`, so that compaction keeps it. The caller owns `hold` and must not move it until it is
 * removed. */
void mvcc_hold_add(struct mvcc_store *s, struct mvcc_hold *hold, int64_t rev);
/* Releases a hold. */
void mvcc_hold_remove(struct mvcc_hold *hold);

/* Returns true while a plan, hash or other reader holds a revision. */
bool mvcc_has_holds(const struct mvcc_store *s);

/* Returns the bytes to wait for, after a step of a read has returned ERR_RPC_TOO_MANY_REQUESTS. */
uint64_t mvcc_memory_wanted(const struct mvcc_store *s);
/* Returns the unused bytes of mvcc_options.request_memory_max. */
uint64_t mvcc_memory_available(const struct mvcc_store *s);

/* The location of a record. With `main` 0, it is a *literal*: the next `len` bytes of the plan's
 * kv_bytes, sent as they are. `sub` is then 1 if prev_kvs follow. */
struct mvcc_item {
    int64_t main;
    uint32_t sub;
    uint32_t len; /* bytes of the KeyValue as sent */
};

enum mvcc_plan_mode {
    MVCC_PLAN_SINGLE,   /* at most one item, stored inline */
    MVCC_PLAN_LAZY,     /* key order; items are reloaded from the index in batches */
    MVCC_PLAN_SORTED,   /* all items are in memory */
    MVCC_PLAN_RESPONSE, /* the same, with literals: the response of a Txn or a write */
};

/* The result of a range request and the progress of sending it. The caller owns the struct and must
 * not move it. */
struct mvcc_plan {
    /* Result; valid once the plan is built. */
    int64_t header_rev;
    int64_t count;
    bool more;
    bool is_built; /* if false, call mvcc_plan_build */
    uint64_t item_count;
    uint64_t body_bytes;    /* size of the response without its header: kvs, more, count */
    uint64_t charged_bytes; /* against mvcc_options.request_memory_max */

    /* Private. */
    enum mvcc_plan_mode mode;
    struct mvcc_store *store;
    struct mvcc_hold hold;
    int64_t rev;
    int64_t limit; /* 0 = none */
    int64_t max_mod, min_mod, max_create, min_create;
    int32_t sort_target;
    bool is_descending;
    bool keys_only;   /* items are sent from kv_bytes instead of their records */
    bool keeps_lease; /* keys_only returns the lease: up to 3.6, and in a sort by VALUE */
    bool is_prev_kvs; /* the items are the prev_kvs of a DeleteRangeResponse */
    bool is_scanned;  /* only the sort remains */
    bool count_only;
    bool is_open_end;
    bool is_count_known;
    /* the limit applies before sorting (no sort, or order NONE without filters) */
    bool is_limit_first;
    bool is_chunked;    /* mvcc_plan_next omits the trailer */
    uint64_t matched;   /* keys that passed the filters */
    uint64_t kvs_bytes; /* encoded size of kvs */
    uint64_t emitted;   /* items sent completely */
    uint64_t loaded;    /* items loaded into items[] so far */
    uint64_t stop_at;   /* mvcc_plan_next stops when `emitted` reaches this */
    uint64_t stream_limit;
    size_t item_at; /* index in items[] of the item being sent */
    size_t item_offset;
    size_t trailer_at; /* trailer bytes sent */
    size_t items_len;
    size_t items_cap;
    struct mvcc_item *items; /* &inline_item or a heap array */
    struct mvcc_item inline_item;
    struct buf kv_bytes; /* keys_only: the encoded KeyValues of items[], in order */
    size_t kv_at;        /* offset of the current item in kv_bytes */
    struct buf leases;   /* keeps_lease: a varint for each item that the build did not load */
    size_t lease_at;     /* offset of the next one */
    struct buf range_end;
    struct buf scan_key;    /* where the build resumes */
    struct buf load_key;    /* where loading resumes */
    struct plan_rows *rows; /* set until the sort is finished */
};

/* Returns true until mvcc_plan_end, and false for a zeroed struct. */
static inline bool mvcc_plan_is_open(const struct mvcc_plan *plan)
{
    return plan->store != NULL;
}

/* Starts to plan a range request at mvcc_rev. `req` must have passed mvcc_range_validate.
 *
 * Errors, in the order of client-api 2.1.1: ERR_RPC_FUTURE_REV, ERR_RPC_COMPACTED,
 * ERR_RPC_RESPONSE_TOO_LARGE. Call mvcc_plan_end only after success. */
MUST_USE int mvcc_plan_begin(struct mvcc_store *s, const struct wire_range_req *req,
                             struct mvcc_plan *plan);
/* Runs one step of the index scan and the sort.
 *
 * fetch  empty at first, and the same in every step.
 * work   > 0, normally MVCC_STEP_WORK.
 *
 * Returns 0 when the plan is built, ERR_AGAIN to continue, or ERR_COLD to continue after
 * mvcc_fetch_run. Any other error has ended the plan: ERR_RPC_RESPONSE_TOO_LARGE,
 * ERR_RPC_RESPONSE_NEEDS_MEMORY, ERR_RPC_TOO_MANY_REQUESTS (other reads use the memory) or
 * ERR_CORRUPT. */
MUST_USE int mvcc_plan_build(struct mvcc_plan *plan, struct mvcc_fetch *fetch, uint64_t work);
/* Frees the plan's memory and releases its hold. Call exactly once. */
void mvcc_plan_end(struct mvcc_plan *plan);

/* An output buffer of `cap` bytes, of which `len` are used. */
struct mvcc_sink {
    uint8_t *data;
    size_t len;
    size_t cap;
};

/* Writes more of the response body to `sink`; can resume at any byte.
 *
 * Returns 0 when complete, ERR_AGAIN if the sink is full, ERR_COLD if the next item is not cached
 * (use mvcc_plan_fragment), or ERR_CORRUPT. */
MUST_USE int mvcc_plan_next(struct mvcc_plan *plan, struct mvcc_sink *sink);

/* Returns the plan's backend, from which the caller acquires views for fragments. */
struct backend *mvcc_plan_backend(const struct mvcc_plan *plan);
/* A part of the response body, with gaps for the values that are not cached. */
struct mvcc_fragment;
/* Takes the next items, up to about `bytes_max` but at least one, as a fragment that the caller
 * owns. Returns ERR_END if no item is left; mvcc_plan_next may still have the trailer to write.
 * Also fails with ERR_CORRUPT. */
MUST_USE int mvcc_plan_fragment(struct mvcc_plan *plan, size_t bytes_max,
                                struct mvcc_fragment **out);
/* Fills the gaps from `view`, which must be at least as new as the backend's newest view when the
 * fragment was created. Returns ERR_CORRUPT or a read error. Thread: worker pool. */
MUST_USE int mvcc_fragment_read(struct mvcc_fragment *fragment, struct backend_view *view);
/* Returns the bytes that it holds, including the gaps. */
size_t mvcc_fragment_size(const struct mvcc_fragment *fragment);
/* Returns the bytes to send. All gaps must be filled. */
struct slice mvcc_fragment_bytes(const struct mvcc_fragment *fragment);
/* Frees the fragment, which may be NULL. */
void mvcc_fragment_destroy(struct mvcc_fragment *fragment);

/* One message of a RangeStream (client-api 2.1.2). */
struct mvcc_chunk {
    uint64_t item_count;
    uint64_t kvs_bytes;
    bool is_last; /* the last chunk carries the header and mvcc_plan_trailer */
};
/* Selects the next chunk, adapting its size toward `max_request_bytes`. Write its kvs with
 * mvcc_plan_next, which returns 0 at the end of the chunk, or with mvcc_plan_fragment. */
void mvcc_plan_chunk(struct mvcc_plan *plan, uint64_t max_request_bytes, struct mvcc_chunk *out);
enum { MVCC_TRAILER_MAX = 16 };
/* Encodes the fields `more` and `count` and returns their length. */
size_t mvcc_plan_trailer(const struct mvcc_plan *plan, uint8_t out[MVCC_TRAILER_MAX]);

/* Applies RangeStream's rule that a negative revision or limit means 0. */
void mvcc_range_stream_normalize(struct wire_range_req *req);

/* Validates the key and sort options, and RangeStream's extra rules if `is_stream`. Returns 0 or
 * ERR_RPC_*. */
MUST_USE int mvcc_range_validate(const struct wire_range_req *req, const struct compat_rules *rules,
                                 bool is_stream);
/* Returns 0, ERR_RPC_EMPTY_KEY, ERR_RPC_VALUE_PROVIDED or ERR_RPC_LEASE_PROVIDED. */
MUST_USE int mvcc_put_validate(const struct wire_put_req *req);
/* Returns 0 or ERR_RPC_EMPTY_KEY. */
MUST_USE int mvcc_delete_validate(const struct wire_delete_req *req);

/* ---- compaction ---- */

/* Sets the compact revision immediately and schedules the physical removal. No write may be in
 * progress. Errors: ERR_RPC_COMPACTED, ERR_RPC_FUTURE_REV. */
MUST_USE int mvcc_compact(struct mvcc_store *s, int64_t rev);

enum mvcc_compact_state {
    MVCC_COMPACT_IDLE,
    /* waiting for mvcc_hash_end or mvcc_compact_hash_skip (mvcc/hash.h) */
    MVCC_COMPACT_HASH,
    MVCC_COMPACT_BLOCKED, /* waiting for a hold below the target, or for a hash to attach */
    MVCC_COMPACT_RUN,     /* mvcc_compact_step has work to do */
};

/* Returns the state of the physical compaction. */
enum mvcc_compact_state mvcc_compact_state(const struct mvcc_store *s);
/* Runs one step of physical compaction and returns the number of records removed, which is 0 for a
 * step that only scans the index. Does nothing unless the state is MVCC_COMPACT_RUN. Seal the
 * backend afterwards. The last step writes finishedCompactRev.
 *
 * records_max  normally LIMIT_COMPACTION_BATCH.
 * bytes        in/out budget for rewriting database leaves; NULL = unlimited.
 *              Nothing is removed while it is below MVCC_LEAF_BYTES. */
size_t mvcc_compact_step(struct mvcc_store *s, size_t records_max, uint64_t *bytes);
/* Returns the revision of the physical compaction in progress, or -1. */
int64_t mvcc_compact_target(const struct mvcc_store *s);
/* Returns true if the compaction in progress has started to drop revisions from the index, whose
 * records may still exist. */
bool mvcc_compact_has_dropped(const struct mvcc_store *s);
/* Returns the revision of the last finished physical compaction, or -1. It may not be committed
 * yet; a request with physical=true waits for both. */
int64_t mvcc_compact_finished_rev(const struct mvcc_store *s);
/* Returns the revision above which no record has been removed, or -1 if none ever was. A consumer
 * that has all changes up to at least this revision can continue from the records. From a lower
 * revision it would miss deletions. */
int64_t mvcc_history_rev(const struct mvcc_store *s);

#endif
