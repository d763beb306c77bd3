/* SPDX-License-Identifier: Apache-2.0
 *
 * Storage backend: buffers applied changes, commits them to the bolt file in batches, and serves
 * reads.
 *
 * The write buffer holds what is applied but not yet committed. Each core step seals one immutable
 * segment: records of the `key` bucket in revision order (already in their stored encoding),
 * operations on other buckets, and the Raft index reached. A batch is a sequence of sealed
 * segments. The backend thread writes it in one bolt transaction, together with consistent_index
 * and term (see on_batch). Once the batch is durable, the main thread drops its segments and
 * publishes a new view.
 *
 *     main thread:     append ... seal | append ... seal | batch_prepare
 *     backend thread:                                      batch_commit
 *     main thread:                                         batch_finish (new view)
 *
 * A view is a reference-counted bolt read transaction. Views may be passed to other threads; the
 * write buffer may not. A worker that needs the complete state (hash, snapshot) therefore needs a
 * seal and a commit before its view is acquired.
 *
 * Invariants:
 * - I1: A batch has no segment above the durable WAL index (asserted), so the file never holds the
 *   effect of an entry that the WAL could still lose.
 * - I2: One batch is in flight at a time. Its segments stay readable until it is finished.
 * - I3: All effects of an entry are in one segment, and its index is in the same transaction.
 *
 * Ownership: keys and values are copied in. A returned value is valid until backend_record_release
 * if it came from a view, or until the next backend_batch_finish if it came from the write buffer.
 * Copy it to keep it beyond the current loop iteration.
 *
 * Thread: main, unless a function states otherwise (asserted).
 * Limits: LIMIT_WRITE_BUFFER_BYTES, LIMIT_WRITE_BUFFER_BATCHES, LIMIT_BATCH_OPS,
 * LIMIT_BATCH_INTERVAL_MS.
 * Errors: a failed commit is fatal. ERR_COLD means that a page is not cached; repeat the read on a
 * worker thread with backend_view_record_get.
 * See docs/internals/storage.md; storage-formats 1, 2.
 */
#ifndef BACKEND_BACKEND_H
#define BACKEND_BACKEND_H

#include "bolt/bolt.h"
#include "bolt/whole_file.h"
#include "env/env.h"

enum { BACKEND_REV_BYTES = 17, BACKEND_TOMBSTONE_BYTES = 18 };
enum { BACKEND_BUCKETS_MAX = 16, BACKEND_BUCKET_KEY = 0 };

/* A revision. As a key of the `key` bucket it is encoded as main (8 bytes, big-endian), '_', sub (8
 * bytes, big-endian), and 't' if it is a tombstone. */
struct backend_rev {
    int64_t main;
    int64_t sub;
    bool is_tombstone;
};

/* Encodes `rev` as a bucket key and returns its length: 17, or 18 for a tombstone. Thread: any. */
size_t backend_rev_encode(struct backend_rev rev, uint8_t out[BACKEND_TOMBSTONE_BYTES]);
/* Decodes a key of the `key` bucket. Returns 0 or ERR_MALFORMED. Thread: any. */
MUST_USE int backend_rev_decode(struct slice key, struct backend_rev *out);

struct backend;
struct backend_batch;
struct backend_view;

struct backend_options {
    struct env_disk *disk;
    const char *path; /* the bolt file; created if missing */
    /* A bucket ID is an index into this array, which must outlive the backend. Entry
     * BACKEND_BUCKET_KEY names the record bucket. */
    const char *const *bucket_names;
    size_t bucket_count;
    /* The key whose put marks a compaction as finished. It is never written before the removals
     * that precede it. Static; NULL: there is none. */
    const char *compaction_end_key;
    unsigned compaction_end_bucket; /* ID of the bucket that holds this key */
    /* 0 selects the default, here and in the next two fields. */
    size_t page_cache_bytes;
    uint64_t batch_interval_ms;
    uint32_t batch_ops;
    uint64_t write_buffer_bytes; /* 0 = LIMIT_WRITE_BUFFER_BYTES */
    bool no_sync;                /* --unsafe-no-fsync */
    /* The file keeps space for the peak usage of the last defrag_window_ms, plus
     * defrag_spare_bytes. 0 selects the default. */
    uint64_t defrag_window_ms;
    uint64_t defrag_spare_bytes;
    /* limits page relocation; must outlive the backend; NULL: unlimited */
    struct rate_limiter *rate_limiter;
    /* The next six fields are passed on to bolt_options. */
    int (*on_lock_wait)(void *arg, unsigned attempt);
    void *on_lock_wait_arg;
    const struct bolt_item_visitor *items;
    bool force_freelist_scan;
    struct buf *error;
    /* Called on the main thread when a batch is prepared. Uses backend_batch_put to add what every
     * commit must contain (consistent_index, term, confState). Not called for a maintenance batch,
     * which leaves these unchanged. May be NULL. */
    void (*on_batch)(void *arg, struct backend_batch *batch, uint64_t index, uint64_t term);
    void *on_batch_arg;
};

/* Opens or creates the file and creates missing buckets. Returns 0 or an error of bolt_db_open or
 * bolt_tx_commit. Blocks, so it must not run on the main thread while the event loop is running. */
MUST_USE int backend_open(const struct backend_options *opts, struct backend **out);
/* Closes the backend. No batch may be in flight and no view in use. Uncommitted changes are
 * dropped, because they are in the WAL; commit a last batch first to avoid replaying them. */
void backend_close(struct backend *b);

/* ---- writes (to the open segment) ---- */

/* Adds a record at `rev`, which must be above all earlier revisions. Returns `len` bytes that the
 * caller must fill immediately. */
uint8_t *backend_record_add(struct backend *b, struct backend_rev rev, size_t len);
/* Removes a record physically, for compaction. `leaf_bytes` is the size of the leaf pages that the
 * commit must read for this removal and for no earlier one. */
void backend_record_remove(struct backend *b, struct backend_rev rev, uint64_t leaf_bytes);
/* Sets a key in any bucket except BACKEND_BUCKET_KEY. */
void backend_put(struct backend *b, unsigned bucket, struct slice key, struct slice value);
/* Deletes a key from any bucket except BACKEND_BUCKET_KEY. A missing key is not an error. */
void backend_delete(struct backend *b, unsigned bucket, struct slice key);
/* Like backend_put, but adds the operation to `batch`. For use in on_batch. */
void backend_batch_put(struct backend_batch *batch, unsigned bucket, struct slice key,
                       struct slice value);

/* Ends the open segment: all changes since the last seal belong to entries up to `index`, whose
 * term is `term`. An empty segment only advances the index. `now_ms` (env_mono_ms) starts the batch
 * interval. */
void backend_seal(struct backend *b, uint64_t index, uint64_t term, uint64_t now_ms);
/* Notes the position of an entry's first change, in case the entry needs several steps. */
void backend_entry_begin(struct backend *b);
/* Makes seals exclude the changes since backend_entry_begin, until backend_multistep_end. No seal may
 * have happened in between. */
void backend_multistep_begin(struct backend *b);
/* Ends the multi-step entry. The next seal includes its changes. */
void backend_multistep_end(struct backend *b);

/* Returns true if applying must pause (backpressure): write_buffer_bytes or
 * LIMIT_WRITE_BUFFER_BATCHES is exceeded. The records of the last multi-step entry do not count. */
bool backend_is_full(const struct backend *b);
/* Returns true if compaction must pause: it has used its share of the write buffer, it has reached
 * LIMIT_COMMIT_LEAVES_BYTES, or removals are deferred at a corrupt page. */
bool backend_compaction_must_wait(const struct backend *b);
/* Releases part of the page cache. Called under memory pressure. */
void backend_shrink_cache(struct backend *b);
/* Returns the number of changes made since opening, sealed or not. The changes before position p
 * are durable once backend_committed_position() >= p. */
uint64_t backend_position(const struct backend *b);
/* Returns the number of changes committed since opening. */
uint64_t backend_committed_position(const struct backend *b);
/* Returns the time at which the next batch is due, by the batch interval or for defragmentation, or
 * UINT64_MAX if nothing is pending. */
uint64_t backend_due_ms(const struct backend *b);
/* Returns true if there are sealed changes, or an advanced index, that are not in a batch yet, and
 * during a multi-step entry. Other changes in the open segment do not count. */
bool backend_is_dirty(const struct backend *b);
/* Returns true while a batch is in flight. */
bool backend_is_busy(const struct backend *b);

/* ---- batches ---- */

/* Builds a batch from the sealed segments with index <= durable_index. Returns NULL if a batch is
 * in flight, there is nothing to commit, or neither the batch interval nor the operation limit is
 * reached. `force` ignores these two limits, and commits even if only the index advanced. */
struct backend_batch *backend_batch_prepare(struct backend *b, uint64_t durable_index,
                                            uint64_t now_ms, bool force);
/* Writes the batch in one bolt transaction (at least two syncs) and opens a view of the new state.
 * ERR_AGAIN means that the disk is full: call again later, or give up with backend_batch_finish,
 * which then returns ERR_NO_SPACE. Thread: backend. */
MUST_USE int backend_batch_commit(struct backend_batch *batch);
/* Completes and frees the batch. `err` is the result of backend_batch_commit. If it is 0, the new
 * view is published and the segments are dropped. Returns 0 or an error, which is fatal. */
int backend_batch_finish(struct backend *b, struct backend_batch *batch, int err);
/* Returns the highest index whose effects are durable in the file. */
uint64_t backend_committed_index(const struct backend *b);
/* Sets the committed index and term from meta/consistent_index. Call it once, after opening. */
void backend_committed_index_init(struct backend *b, uint64_t index, uint64_t term);

/* ---- reads ---- */

struct backend_record {
    struct slice value;     /* the stored bytes: an encoded KeyValue */
    struct bolt_value page; /* references the page; empty if the value is in the write buffer */
};

/* Reads the record at `rev` from the write buffer or cached pages. Never blocks. Returns 0,
 * ERR_COLD, ERR_NOT_FOUND or ERR_CORRUPT. */
MUST_USE int backend_record_get(struct backend *b, struct backend_rev rev,
                                struct backend_record *out);
/* Reads up to BOLT_MULTI_GET_MAX records from memory at once. out[i].value.data is NULL if a record
 * is unavailable; backend_record_get gives the reason. Release all of `out`, in order. */
void backend_record_multi_get(struct backend *b, const struct backend_rev *revs, size_t count,
                              struct backend_record *out);
/* Releases the record's page and clears `r`. Thread: any. */
void backend_record_release(struct backend_record *r);

/* Returns a new reference to the newest view, which shows the state at
 * backend_committed_index(). */
struct backend_view *backend_view_acquire(struct backend *b);
/* Drops a reference. The last one ends the read transaction. Thread: any. */
void backend_view_release(struct backend_view *v);
/* Returns the view's read transaction, which the view owns. Thread: any. */
struct bolt_tx *backend_view_tx(struct backend_view *v);
/* Returns the Raft index of the view's state. Thread: any. */
uint64_t backend_view_index(const struct backend_view *v);
/* Reads the record at `rev`, from the disk if necessary. Returns 0, ERR_NOT_FOUND or a read error.
 * Thread: any that may block. Several threads may read one view at the same time. */
MUST_USE int backend_view_record_get(struct backend_view *v, struct backend_rev rev,
                                     struct backend_record *out);
/* Starts to read a record from the disk without waiting, so that several reads overlap. Thread:
 * worker pool. */
void backend_view_record_prefetch(struct backend_view *v, struct backend_rev rev);
/* Like backend_view_record_get, for `key` in any bucket. */
MUST_USE int backend_view_get(struct backend_view *v, unsigned bucket, struct slice key,
                              struct backend_record *out);

/* A leaf page of the record bucket in the newest view. */
struct backend_leaf {
    /* records with main < end are in this leaf or an earlier one; INT64_MAX for the last leaf */
    int64_t end;
    uint64_t bytes;
};

/* Lists up to min(`max`, 64) consecutive leaves of one branch page, starting with the one that
 * holds `rev`, without reading them. Returns their number, or 0 if a branch page is not cached or
 * `rev` is not committed yet. */
size_t backend_leaves(struct backend *b, struct backend_rev rev, struct backend_leaf *out,
                      size_t max);

/* ---- history: the records of the newest view, then those of the write buffer ---- */

/* Returns the main revision of the first record in the write buffer, or INT64_MAX if it has
 * none. */
int64_t backend_buffer_first_rev(const struct backend *b);
/* Finds the first buffered record at or above `from`. Returns false if there is none. `value` is
 * valid until the next backend_batch_finish. */
bool backend_buffer_next(const struct backend *b, struct backend_rev from, struct backend_rev *out,
                         struct slice *value);
/* Calls `each` for the view's records with main >= from, in order. Returns the first non-zero
 * result of `each`, a read error, or ERR_END after the last record. `value` is valid during the
 * callback only. Thread: as for backend_view_record_get. */
MUST_USE int backend_view_scan(struct backend_view *v, int64_t from,
                               int (*each)(void *arg, struct backend_rev rev, struct slice value),
                               void *arg);

/* ---- online defragmentation (online_defrag.c) ---- */

/* Builds a batch without data changes, which only relocates pages or updates the index file
 * reference. Call it when backend_batch_prepare returned NULL. Returns NULL if none is due. Commit
 * and finish it like any other batch. */
struct backend_batch *backend_batch_prepare_maintenance(struct backend *b, uint64_t now_ms);
/* Requests that the file be made as small as its contents allow. Returns an ID for
 * backend_defrag_result. `is_exclusive` means that nothing else uses the disk: the rate limit is
 * ignored, and backend_batch_prepare_maintenance returns batches until the work is done. Without
 * it, the truncation of the file can continue after the result. */
uint64_t backend_defrag_request(struct backend *b, bool is_exclusive);
/* Returns ERR_AGAIN while the request is in progress (backend_batch_prepare_maintenance drives it),
 * then the result of the last finished request: 0 or the error that ended it. */
int backend_defrag_result(const struct backend *b, uint64_t request_id);
/* Returns true while a requested defragmentation is pending or running. */
bool backend_is_defragmenting(const struct backend *b);

/* Statistics of defragmentation runs, automatic and requested. */
struct backend_defrag_stats {
    uint64_t moved_bytes; /* total since opening */
    uint64_t count;       /* finished runs */
    /* The remaining fields describe the last run. */
    int err;            /* non-zero if an unreadable page aborted it */
    bool was_requested; /* started by backend_defrag_request */
    uint64_t last_moved_bytes;
    /* backend_size_bytes before the run; to_bytes is the size after it */
    uint64_t from_bytes;
    uint64_t to_bytes;
    uint64_t held_bytes; /* unused pages that older views keep from being reused */
    uint64_t duration_ms;
};
/* Returns the statistics. The backend owns them. */
const struct backend_defrag_stats *backend_defrag_stats(const struct backend *b);

/* ---- reference to the key index file (bolt_index_ref) ---- */

/* Sets the index file that commits refer to, starting with the first batch that contains everything
 * applied so far. index->rev == 0 clears the reference from the next batch on. While a reference is
 * set, no record above its revision may be removed (asserted). */
void backend_index_set(struct backend *b, const struct bolt_index_ref *index);
/* Returns the index file reference that batches currently write. */
struct bolt_index_ref backend_index(const struct backend *b);
/* Returns the number of commits that wrote the current reference, or 0 if the last
 * backend_index_set has not taken effect yet. The count starts at 1 when the file is opened. */
uint64_t backend_index_commits(const struct backend *b);

/* ---- integrity and statistics ---- */

/* Returns true if the records found at open differ from the last commit's rolling checksum,
 * although no page is corrupt. */
bool backend_has_record_mismatch(const struct backend *b);
/* See bolt_db_corruption. */
struct bolt_corruption backend_corruption(const struct backend *b);
/* See bolt_db_freelist_state. */
enum bolt_freelist_state backend_freelist_state(const struct backend *b);
/* See bolt_page_repair. */
MUST_USE int backend_page_repair(struct backend *b, const struct bolt_missing_page *missing,
                                 const struct bolt_item *items, size_t count);
/* Returns true while a compaction is blocked by a corrupt page (deferred_removals.c). */
bool backend_has_deferred_removals(const struct backend *b);
/* Returns the high-water mark times the page size (etcd's dbSize). */
uint64_t backend_size_bytes(const struct backend *b);
/* Returns the dbSize for Status: backend_size_bytes as in etcd, or the file length if that is more
 * than 32 MiB larger. The part that a finished Defragment request is still truncating does not
 * count, because scripts read the size immediately. */
uint64_t backend_reported_size_bytes(const struct backend *b);
/* See bolt_db_check_file. Thread: backend. */
MUST_USE int backend_check_file(struct backend *b);
/* Informs the backend about free disk space. While `is_low` is set, the file shrinks to its
 * contents without the usual delay. `available_bytes` (free pages plus free disk space) bounds the
 * pages that one commit of a compaction rewrites. */
void backend_disk_space_set(struct backend *b, bool is_low, uint64_t available_bytes);
/* Returns the `is_low` last given to backend_disk_space_set. */
bool backend_is_disk_low(const struct backend *b);
/* Returns backend_size_bytes minus the free pages (etcd's dbSizeInUse). */
uint64_t backend_size_in_use_bytes(const struct backend *b);
/* Returns the size of the live data: the newest committed state plus the write buffer. Excludes
 * free pages and pages kept only for older views. Takes no lock. */
uint64_t backend_used_bytes(const struct backend *b);
/* Returns the number of open views, including the backend's own. */
uint32_t backend_open_views(const struct backend *b);
/* Returns true if a caller still uses a view, in which case the backend cannot be closed yet. */
bool backend_has_readers(const struct backend *b);
/* Appends the description of the last commit or read failure, if there was one. */
void backend_error(struct backend *b, struct buf *error);
/* Asserts the invariants of the write buffer. */
void backend_check(const struct backend *b);

#endif
