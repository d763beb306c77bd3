/* SPDX-License-Identifier: Apache-2.0
 *
 * backend/backend: what is applied becomes what is in the file: segments, batches, views.
 *
 * Problem     Applying must not wait for the file, readers must not wait for writers, and the file
 *             must never hold the effect of an entry that the own log could still lose.
 * Design      The *tail* is what is applied but not yet in the file. Every core step seals one
 *             immutable segment: records of the `key` bucket in revision order (each already the
 *             stored bytes), operations on the other buckets, and the raft index that it reaches.
 *             A batch is a run of sealed segments; the backend thread writes it in one bolt
 *             transaction together with consistent_index and term (hook on_batch). When it is
 *             durable, the main loop drops those segments and pins a new read transaction. A view
 *             is a pinned bolt read transaction, counted; views cross threads, segments do not: a
 *             work thread reads the file only, so who needs a whole state (hash, snapshot) seals,
 *             waits for the commit, then takes the view.
 *
 *                 main loop:  append ... seal | append ... seal |      take -> batch
 *                 backend:                                              bolt tx, 2 syncs
 *                 main loop:                                  done: tail shrinks, new view
 *
 * Invariants  I1 a batch holds no segment above the durable WAL index given to take (asserted).
 *             I2 one batch is being committed at a time; its segments stay readable until done.
 *             I3 all effects of one entry are in one segment; index is in the same transaction.
 * Ownership   Records and values are copied in; slices handed out by record_get live until
 *             backend_record_release (view) or the next backend_batch_finish (tail): a caller that
 *             keeps bytes over a turn of the loop copies them.
 * Thread      main loop, but for backend_batch_commit (backend lane) and the view reads (any);
 *             asserted.
 * Limits      LIMIT_WRITE_BUFFER_BYTES, LIMIT_WRITE_BUFFER_BATCHES, LIMIT_BATCH_OPS, LIMIT_BATCH_INTERVAL_MS.
 * Failure     A failed commit is final: the member stops. ERR_COLD: the page is not in the cache,
 *             read it on a work thread with backend_view_record_get.
 * See         architecture.md, Storage; storage-formats 1, 2.
 */
#ifndef BACKEND_BACKEND_H
#define BACKEND_BACKEND_H

#include "bolt/bolt.h"
#include "env/env.h"

enum { BACKEND_REV_BYTES = 17, BACKEND_TOMBSTONE_BYTES = 18 };
enum { BACKEND_BUCKETS_MAX = 16, BACKEND_BUCKET_KEY = 0 };

/* Key in the `key` bucket: 8 bytes BE main, '_', 8 bytes BE sub, 't' for a tombstone. */
struct backend_rev {
    int64_t main;
    int64_t sub;
    bool is_tombstone;
};

/* Number of bytes written: 17 or 18. */
size_t backend_rev_encode(struct backend_rev rev, uint8_t out[BACKEND_TOMBSTONE_BYTES]);
MUST_USE int backend_rev_decode(struct slice key, struct backend_rev *out);

struct backend;
struct backend_batch;
struct backend_view;

struct backend_options {
    struct env_disk *disk;
    const char *path; /* the bolt file; created when missing */
    /* Bucket ids are indexes into this; [BACKEND_BUCKET_KEY] is the record bucket. */
    const char *const *bucket_names;
    size_t bucket_count;
    /* The key whose put marks a compaction as finished. It is never written before the removals
     * that precede it. Static; NULL: there is none. */
    const char *compaction_end_key;
    size_t page_cache_bytes;
    uint64_t batch_interval_ms;
    uint32_t batch_ops;
    bool no_sync; /* --unsafe-no-fsync */
    /* The file keeps room for the most that was in use in that time, and so much more; 0: default.
     */
    uint64_t defrag_window_ms;
    uint64_t defrag_spare_bytes;
    struct rate_limiter
        *rate_limiter; /* of pages that move; outlives it; NULL: as fast as it goes */
    /* As bolt_options. */
    int (*on_lock_wait)(void *arg, unsigned attempt);
    void *on_lock_wait_arg;
    const struct bolt_item_visitor *items;
    bool force_freelist_scan;
    char *error_text;
    size_t error_text_size;
    /* Called on the main loop when a batch is taken: adds the operations that must be in every
     * commit (consistent_index, term, confState) with backend_batch_put. */
    void (*on_batch)(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term);
    void *on_batch_arg;
};

MUST_USE int backend_open(const struct backend_options *opts, struct backend **out);
/* Waits for nothing: no batch may be under way.  What is not committed is dropped (it is in the
 * WAL); take and commit a last batch before to avoid replay. */
void backend_close(struct backend *b);

/* ---- changes (into the open segment) ---- */

/* A record of len bytes at rev, to be filled by the caller at once; rev above all earlier ones. */
uint8_t *backend_record_add(struct backend *b, struct backend_rev rev, size_t len);
/* Physical removal by compaction.  leaf_bytes: what the commit has to read for it, and for none before. */
void backend_record_remove(struct backend *b, struct backend_rev rev, uint64_t leaf_bytes);
void backend_put(struct backend *b, unsigned bucket, struct slice key, struct slice value);
void backend_delete(struct backend *b, unsigned bucket, struct slice key);
void backend_batch_put(struct backend_batch *batch, unsigned bucket, struct slice key,
                       struct slice value);

/* Ends the step: everything since the last seal belongs to entries up to index (of term). An empty
 * step only moves the index. now_ms: env_mono_ms, starts the interval of a batch. */
void backend_seal(struct backend *b, uint64_t index, uint64_t term, uint64_t now_ms);
/* What is changed until multistep_end belongs to one entry, which is applied over several steps: no seal
 * takes any of it before. */
void backend_multistep_begin(struct backend *b);
void backend_multistep_end(struct backend *b);

/* True when apply must wait: LIMIT_WRITE_BUFFER_BYTES or LIMIT_WRITE_BUFFER_BATCHES reached. */
bool backend_is_full(const struct backend *b);
/* True when a compaction must wait: the rest is for clients, who would wait for its commits; or
 * LIMIT_COMMIT_LEAVES_BYTES are reached; or removals are deferred at a corrupt page. */
bool backend_compaction_must_wait(const struct backend *b);
/* Memory is short: the page cache gives way. */
void backend_shrink_cache(struct backend *b);
size_t backend_buffer_bytes(const struct backend *b);
/* Counts everything sealed or being sealed; what was there at position p is durable in the file
 * when backend_committed_position() >= p. */
uint64_t backend_position(const struct backend *b);
uint64_t backend_committed_position(const struct backend *b);
/* When the batch that waits becomes due by its interval, or the next one that moves pages; UINT64_MAX: nothing waits. */
uint64_t backend_due_ms(const struct backend *b);
/* Operations and index movement not yet handed over. */
bool backend_is_dirty(const struct backend *b);
/* A batch is under way. */
bool backend_is_busy(const struct backend *b);

/* ---- hand-over ---- */

/* A batch of the sealed segments with index <= durable_index, or NULL: one is under way, nothing to
 * do, or neither interval nor operations are reached and not force.  force makes a batch even if
 * only the index moved. */
struct backend_batch *backend_batch_prepare(struct backend *b, uint64_t durable_index,
                                            uint64_t now_ms, bool force);
/* Backend lane: one bolt transaction, two syncs; then the view of the new state is opened.  ERR_AGAIN:
 * the disk has no room for the file; call it again later, or end with backend_batch_finish, which fails
 * then. */
MUST_USE int backend_batch_commit(struct backend_batch *batch);
/* Main loop, after commit returned err; 0 publishes it, an error is final.  Frees the batch; returns
 * err. */
int backend_batch_finish(struct backend *b, struct backend_batch *batch, int err);
/* Highest index whose effects are durable in the file. */
uint64_t backend_committed_index(const struct backend *b);
/* To be set once after opening, from meta/consistent_index. */
void backend_committed_index_init(struct backend *b, uint64_t index, uint64_t term);

/* ---- reads ---- */

struct backend_record {
    struct slice value;    /* stored bytes: an encoded KeyValue */
    struct bolt_value pin; /* page frame held, or nothing */
};

/* The record at rev, from the tail or the pages in the cache. ERR_COLD, ERR_NOT_FOUND. Main loop.
 */
MUST_USE int backend_record_get(struct backend *b, struct backend_rev rev,
                                struct backend_record *out);
/* What is in memory of up to BOLT_MULTI_GET_MAX of them; value.data NULL: record_get says why it is not.  All
 * are to be released, in their order. */
void backend_record_multi_get(struct backend *b, const struct backend_rev *revs, size_t count,
                              struct backend_record *out);
void backend_record_release(struct backend_record *r);

/* The newest view: a reference for the caller.  It shows the state of backend_committed_index(). */
struct backend_view *backend_view_pin(struct backend *b);
void backend_view_unpin(struct backend_view *v);
struct bolt_tx *backend_view_tx(struct backend_view *v);
uint64_t backend_view_index(const struct backend_view *v);
/* Reads pages from the disk if it must: any thread, one at a time a view. */
MUST_USE int backend_view_record_get(struct backend_view *v, struct backend_rev rev,
                                     struct backend_record *out);
/* The value of key in a bucket of the view; ERR_NOT_FOUND. */
MUST_USE int backend_view_get(struct backend_view *v, unsigned bucket, struct slice key,
                              struct backend_record *out);

/* Where records lie in the newest view: leaves of the bucket, in order. */
struct backend_leaf {
    int64_t end; /* records with main below it are in this one or before it; INT64_MAX: all */
    uint64_t bytes;
};

/* From the one with rev on; 0: it is not at hand, or not there yet.  Reads next to nothing.  Main loop. */
size_t backend_leaves(struct backend *b, struct backend_rev rev, struct backend_leaf *out,
                      size_t max);

/* ---- history: all records that were not removed, by revision: the newest view, then the tail ---- */

/* Revision of the first record that is not in the newest view; INT64_MAX: there is none. */
int64_t backend_buffer_first_rev(const struct backend *b);
/* The first record of the tail at or above from; false: none. The value lives as of record_get. */
bool backend_buffer_next(const struct backend *b, struct backend_rev from, struct backend_rev *out,
                         struct slice *value);
/* The records of the view with main >= from, in order, until each returns what is not 0, which is
 * returned; ERR_END: no more.  Slices live for the call.  Any thread, one at a time a view. */
MUST_USE int backend_view_scan(struct backend_view *v, int64_t from,
                               int (*each)(void *arg, struct backend_rev rev, struct slice value),
                               void *arg);

/* ---- the size of the file (online_defrag.c) ---- */

/* A batch that changes nothing but where pages lie, when that is due and backend_batch_prepare had
 * nothing; NULL: not now.  Committed and done like any other. */
struct backend_batch *backend_batch_prepare_maintenance(struct backend *b, uint64_t now_ms);
/* From now on batches make the file as small as its contents allow; returns the number to ask
 * for.  is_alone: nobody else waits for this disk, so it takes no turns with them, and
 * backend_batch_prepare_maintenance has a batch until it is done. */
uint64_t backend_defrag_request(struct backend *b, bool is_exclusive);
/* ERR_AGAIN: it goes on, with backend_batch_prepare_maintenance; 0; or why it could not be done. */
int backend_defrag_result(const struct backend *b, uint64_t request_id);
bool backend_is_defragmenting(const struct backend *b);

/* What was done for it. */
struct backend_defrag_stats {
    uint64_t moved_bytes; /* of pages, ever */
    uint64_t count;       /* that have ended */
    /* The last one. */
    int err;            /* a page that could not be read: it was given up */
    bool was_requested; /* a squeeze */
    uint64_t last_moved_bytes;
    uint64_t from_bytes; /* backend_size_bytes, before and after */
    uint64_t to_bytes;
    uint64_t held_bytes; /* not in use, but for those who read an older state */
    uint64_t duration_ms;
};
const struct backend_defrag_stats *backend_defrag_stats(const struct backend *b);

/* ---- the file with an index of the records that belongs to the state (bolt_index_ref) ---- */

/* Batches name it from the first one on that holds everything applied until now; rev 0: none, from
 * the next one on.  While one is named, no record above its revision is removed. */
void backend_index_set(struct backend *b, const struct bolt_index_ref *index);
/* What batches name. */
struct bolt_index_ref backend_index(const struct backend *b);
/* How many commits do; 0: what was set last is not named yet. */
uint64_t backend_index_commits(const struct backend *b);

/* ---- numbers ---- */

/* The file was opened with other records than its last commit had, though no page is damaged. */
bool backend_has_record_mismatch(const struct backend *b);
struct bolt_corruption backend_corruption(const struct backend *b);
/* As bolt_db_freelist_state. */
enum bolt_freelist_state backend_freelist_state(const struct backend *b);
/* As bolt_page_repair. */
MUST_USE int backend_page_repair(struct backend *b, const struct bolt_missing_page *missing,
                                 const struct bolt_item *items, size_t count);
/* Returns true while a compaction is blocked by a corrupt page (deferred.c). Thread: main loop. */
bool backend_has_deferred_removals(const struct backend *b);
/* hwm * page size, and the part of it that is in use. */
uint64_t backend_size_bytes(const struct backend *b);
/* The dbSize of Status: backend_size_bytes as in etcd, or the length of the file if that is more than
 * 32 MiB larger. Main loop. */
uint64_t backend_reported_size_bytes(const struct backend *b);
/* As bolt_db_check_file. Backend lane. */
MUST_USE int backend_check_file(struct backend *b);
/* Reports the state of the disk. While `is_low`, the file shrinks to its contents without the usual delay.
 * `available_bytes` (free pages plus free disk space) bounds the pages that one commit of a compaction
 * rewrites. Main loop. */
void backend_disk_space_set(struct backend *b, bool is_low, uint64_t available_bytes);
bool backend_is_disk_low(const struct backend *b);
uint64_t backend_size_in_use_bytes(const struct backend *b);
/* What its contents take: the newest state in the file, and what waits to go there.  Neither free
 * pages nor those that are only kept for who reads an older state.  Cheap. */
uint64_t backend_used_bytes(const struct backend *b);
uint32_t backend_open_views(const struct backend *b);
/* Somebody has pinned a view, the newest included: it cannot be closed yet. */
bool backend_has_readers(const struct backend *b);
/* Why the last batch or read failed, for the log. */
void backend_error_text(struct backend *b, char *out, size_t size);
/* Invariants of the tail; aborts on a broken one. */
void backend_check(const struct backend *b);

#endif
