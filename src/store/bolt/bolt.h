/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes the bbolt file format: a key/value store in one file, with one writer and many
 * readers.
 *
 * The file is compatible with etcd in both directions. Unlike bbolt, this module does not use mmap,
 * where a bad sector raises a signal, growth needs a remap and memory use is unbounded.
 *
 * The file holds copy-on-write B+trees. A write transaction (tx) writes changed nodes to free pages
 * and then replaces one of the two meta pages. An extent (a page with its overflow pages) is read
 * with read_at into a frame of a bounded cache, and validated once on loading. Freed pages stay
 * pending until no open read tx can reach them. As in etcd, the freelist is not stored. It is
 * rebuilt by walking all trees, at open or during the first scrub.
 *
 * Every parent stores the checksum of its child: a branch for each child extent, a bucket header
 * for the bucket's root, the meta page for the root bucket. This detects bit flips as well as lost,
 * torn and misdirected writes. bbolt ignores these bytes. Pages that it rewrites have none and are
 * only validated structurally.
 *
 *     db -> tx -> bucket -> cursor                      check, copy, compact
 *            |      \-> nodes (write tx only) -> rebalance, spill
 *         freelist  \-> pager -> cache -> env_file
 *
 * Invariants:
 * - I1: A page that is reachable from a published meta page is never written.
 * - I2: A page allocated by tx A and freed by tx X is reused only when no reader has a txid in [A,
 *   X-1], and never by X itself.
 * - I3: Data pages are durable before the meta page is written.
 * - I4: Every frame in the cache is a validated extent.
 * - I5: In pages written by this module, a branch key equals the first key of its child.
 * - I6: An extent written by this module is used only if it matches the checksum in its parent.
 *
 * Ownership: a db ends with close, a tx with commit or rollback. Bucket handles belong to their tx.
 * Keys and values are copied in, except by bolt_bucket_put_ref. Results are borrowed: a bolt_value
 * until bolt_value_release (it may outlive a read tx, but not a write tx), a cursor's item until
 * the cursor moves or is released.
 *
 * Thread: any thread may begin and end a read tx and read statistics. A write tx belongs to one
 * thread, never the main thread (asserted). Several threads may use one read tx at the same time
 * for bolt_bucket_open, bolt_bucket_get and cursors, each with its own bolt_cursor and bolt_value;
 * the thread that ends the tx must know that the others are done. The main thread reads with
 * BOLT_READ_CACHED and hands reads that return ERR_COLD to a worker, on the same tx. Open and close
 * must not overlap with other calls.
 *
 * Limits: the BOLT_* constants. The cache exceeds page_cache_bytes only while referenced frames
 * force it to.
 *
 * Errors: any function that reads pages may return ERR_CORRUPT, ERR_IO or ERR_NOMEM. bolt_tx_error
 * and bolt_db_error then name the page and the cause, and the db stays usable. A failed write or
 * sync is permanent: all later writes return that error, while reads continue. The exception is
 * ERR_AGAIN from bolt_tx_try_commit.
 *
 * See storage-formats.md 1; test/unit/bolt.
 */
#ifndef BOLT_BOLT_H
#define BOLT_BOLT_H

#include "base/buf.h"
#include "base/slice.h"
#include "env/env.h"

struct bolt_db;
struct bolt_tx;
struct bolt_bucket;
struct bolt_frame;
struct bolt_node;

enum {
    BOLT_KEY_BYTES_MAX = 32768,
    /* levels from a root to a leaf; enough because a branch has at least two children */
    BOLT_DEPTH_MAX = 40,
    BOLT_NEST_MAX = 16, /* depth of nested buckets; etcd uses one level */
    BOLT_PAGE_SIZE_MIN = 1024,
    BOLT_PAGE_SIZE_MAX = 16 << 20,
    BOLT_PAGE_SIZE_DEFAULT = 4096,
    BOLT_INDEX_ID_BYTES = 16,
};
#define BOLT_VALUE_BYTES_MAX 2147483646

/* ---- database ---- */

struct bolt_item {
    struct slice key;
    struct slice value; /* empty for a bucket */
    bool is_bucket;
};

/* Receives the items of one top-level bucket, in key order. Slices are valid during the callback
 * only. */
struct bolt_index_ref;
struct bolt_item_visitor {
    const char *bucket;
    /* Called first, with the index file reference from the meta page. Returns false if the caller
     * can load the items another way. NULL counts as true. */
    bool (*wants_items)(void *arg, const struct bolt_index_ref *named);
    void (*on_item)(void *arg, const struct bolt_item *item);
    void *arg;
};

struct bolt_options {
    struct env_disk *disk;
    const char *path;
    bool read_only; /* takes a shared lock and skips the walk at open */
    /* create a missing or empty file atomically (temporary name, rename, directory sync) */
    bool create;
    bool no_sync;            /* --unsafe-no-fsync */
    size_t page_cache_bytes; /* 0: LIMIT_PAGE_CACHE_BYTES */
    uint32_t page_size;      /* for a new file; 0: BOLT_PAGE_SIZE_DEFAULT */
    /* Called when another process holds the file lock; `attempt` counts from 1. Either waits (etcd:
     * 50 ms) and returns 0 to retry, or returns the error to fail with. NULL: fail immediately with
     * ERR_LOCKED. */
    int (*on_lock_wait)(void *arg, unsigned attempt);
    void *on_lock_wait_arg;
    /* Receives a bucket's items during the walk at open, which saves a second pass over the file.
     * The items cannot be trusted until bolt_db_open has returned 0. Ignored with read_only. May be
     * NULL. */
    const struct bolt_item_visitor *items;
    /* The bucket for which commits maintain a rolling checksum. Must equal items->bucket if
     * both are set. If NULL, commits discard the stored checksum. */
    const char *record_bucket;
    /* Always find the free pages at open. Otherwise this may be deferred
     * (bolt_db_freelist_state). */
    bool force_freelist_scan;
    /* If open fails, receives a message with the file, page and cause. May be NULL. */
    struct buf *error;
};

/* Opens and locks the file. Blocks, and may read the whole file. Returns 0, ERR_NOT_FOUND,
 * ERR_LOCKED, ERR_CORRUPT, ERR_CHECKSUM, ERR_VERSION, ERR_INVALID (unusable page_size for a new
 * file), the error of on_lock_wait or an I/O error. Thread: not the main thread (asserted). */
MUST_USE int bolt_db_open(const struct bolt_options *opts, struct bolt_db **out);
/* Closes the file. All transactions must have ended and all bolt_values must be released. */
void bolt_db_close(struct bolt_db *db);

/* Whether the free pages are known. If the walk at open was skipped, they are unknown until the
 * first scrub, and the file grows instead of reusing them. */
enum bolt_freelist_state {
    BOLT_FREELIST_KNOWN,
    BOLT_FREELIST_SCAN_NEEDED, /* the next scrub finds them */
    BOLT_FREELIST_SCAN_DONE,   /* found; the next write tx adopts them */
    BOLT_FREELIST_SCAN_FAILED, /* corruption prevented the scan; the next scrub tries again */
    /* their number differs from the count in the meta page; none is reused */
    BOLT_FREELIST_MISMATCH,
};
/* Returns the state of the freelist. Lock-free. */
enum bolt_freelist_state bolt_db_freelist_state(const struct bolt_db *db);

struct bolt_stats {
    uint32_t page_size;
    uint64_t txid;         /* of the last commit */
    uint64_t hwm;          /* high-water mark: number of pages, including free ones */
    uint64_t size_bytes;   /* hwm * page_size: etcd's dbSize */
    uint64_t in_use_bytes; /* size_bytes minus free pages; pending pages count as in use */
    uint64_t free_pages;
    /* Freed, but not yet reusable. */
    uint64_t pending_pages;
    uint64_t held_pages; /* pending pages that an older reader can still reach */
    uint64_t file_bytes;
    /* The records found at open differ from the rolling checksum of the last commit, although no
     * page is corrupt. This indicates a bug in the writer. */
    bool has_record_mismatch;
    uint32_t open_readers;
    size_t cache_bytes;
    uint64_t cache_hits;
    uint64_t cache_misses;
};

/* Fills `out` with the current statistics. */
void bolt_db_stats(struct bolt_db *db, struct bolt_stats *out);
/* Evicts unreferenced pages under memory pressure, at most a few thousand per call. Thread: any. */
void bolt_db_shrink_cache(struct bolt_db *db);
/* Returns bolt_stats.size_bytes. */
uint64_t bolt_db_size_bytes(struct bolt_db *db);
/* Returns the length of the file, including unused space after the last page. Thread: any. */
uint64_t bolt_db_file_bytes(struct bolt_db *db);
/* Checks that the path still names the open file. Must not run during a commit. Returns 0,
 * ERR_NOT_FOUND (removed or renamed), ERR_EXISTS (replaced) or ERR_TRUNCATED. An I/O error during
 * the check returns 0. */
MUST_USE int bolt_db_check_file(struct bolt_db *db);

/* Counts of corrupt or unreadable extents. */
struct bolt_corruption {
    uint64_t detected;       /* total since opening */
    uint64_t repairable;     /* contents are known; waiting to be rewritten by a relocation pass */
    uint64_t missing;        /* contents are unknown; a peer may have them (bolt_page_repair) */
    uint64_t oldest_missing; /* page ID of the missing extent that was detected first; 0: none */
    bool is_nearly_full;     /* the table of corrupt extents is more than half full */
};
/* Returns true if the file still contains a corrupt extent. Such a file must not be copied. */
static inline bool bolt_corruption_is_on_disk(struct bolt_corruption d)
{
    return d.missing > 0 || d.repairable > 0;
}
/* Returns the corruption counts. Lock-free. */
struct bolt_corruption bolt_db_corruption(const struct bolt_db *db);
/* Returns bolt_stats.in_use_bytes. */
uint64_t bolt_db_in_use_bytes(struct bolt_db *db);
/* Returns the page size in bytes. */
uint32_t bolt_db_page_size(const struct bolt_db *db);
/* Appends the last error message, "path: page 7 (offset 28672): cause", or nothing if there was
 * none. */
void bolt_db_error(struct bolt_db *db, struct buf *error);

/* ---- meta page extension (absent if another program wrote the last commit) ---- */

/* Identifies the key index file that belongs to a committed state. */
struct bolt_index_ref {
    uint8_t id[BOLT_INDEX_ID_BYTES]; /* all zeros: none */
    int64_t rev;
};

/* ---- transactions ---- */

/* Begins a transaction. For a write tx, returns ERR_BUSY if another is open, ERR_ACCESS if the db
 * is read-only, or the error that disabled writing. */
MUST_USE int bolt_tx_begin(struct bolt_db *db, bool is_writable, struct bolt_tx **out);
/* Commits and ends the tx, whatever the result. The txid advances even if nothing changed. A read
 * error leaves the file unchanged. A full disk returns ERR_NO_SPACE and disables writing. */
MUST_USE int bolt_tx_commit(struct bolt_tx *tx);
/* Like bolt_tx_commit, but if the disk has no space for the data pages, returns ERR_AGAIN and keeps
 * the tx open. Call it again later, or call bolt_tx_abort_commit. Retrying is safe: no state refers
 * to the pages written so far, and no sync has failed. */
MUST_USE int bolt_tx_try_commit(struct bolt_tx *tx);
/* Ends the tx after ERR_AGAIN. Disables writing with ERR_NO_SPACE, like any failed commit. */
void bolt_tx_abort_commit(struct bolt_tx *tx);
/* Commits the tx and then an empty one, so that neither meta page refers to the earlier state. Use
 * it when a fallback to that state would be harmful: a partial copy, or the data of another cluster
 * or version. The second commit clears the index file reference. */
MUST_USE int bolt_tx_commit_twice(struct bolt_tx *tx);
/* Ends a read tx, or discards a write tx. */
void bolt_tx_rollback(struct bolt_tx *tx);
/* Returns the index file reference of the tx's state. In a write tx, it is empty until
 * bolt_tx_index_set. */
struct bolt_index_ref bolt_tx_index(const struct bolt_tx *tx);
/* Sets the index file reference of a write tx. A tx that does not call this clears the reference,
 * so a writer that is unaware of the index invalidates it. */
void bolt_tx_index_set(struct bolt_tx *tx, const struct bolt_index_ref *index);
/* Returns the high-water mark of the tx's state times the page size. */
uint64_t bolt_tx_size_bytes(const struct bolt_tx *tx);
/* Returns bolt_db_corruption for the tx's database. */
struct bolt_corruption bolt_tx_corruption(const struct bolt_tx *tx);
/* Like bolt_db_error, for the last error of this tx. */
void bolt_tx_error(struct bolt_tx *tx, struct buf *error);

/* Opens a file read-only and begins a read tx, for offline inspection. `error` is as in
 * bolt_options and may be NULL. Returns 0 or an error of bolt_db_open. */
MUST_USE int bolt_open_readonly(struct env_disk *disk, const char *path, struct buf *error,
                                struct bolt_tx **out);
/* Ends a tx from bolt_open_readonly and closes its file. */
void bolt_close_readonly(struct bolt_tx *tx);

/* ---- buckets ---- */

/* Flags for page reads. With none set, a page comes from the cache or the disk. */
enum bolt_read_flag {
    BOLT_READ_CACHED = 1, /* return ERR_COLD instead of blocking on the disk */
    BOLT_READ_SCAN = 2,   /* long scan: pages fill free cache space but evict nothing */
};

/* A value borrowed from a referenced frame. {0} is empty. */
struct bolt_value {
    struct slice value;
    struct bolt_frame *frame;
};

/* Releases the frame and clears `v`. */
void bolt_value_release(struct bolt_value *v);

/* Opens bucket `name` in `parent` (NULL: top level). Returns 0, ERR_NOT_FOUND, ERR_INVALID if the
 * key is not a bucket, ERR_LIMIT beyond BOLT_NEST_MAX, or ERR_COLD. */
MUST_USE int bolt_bucket_open(struct bolt_tx *tx, struct bolt_bucket *parent, unsigned read_flags,
                              struct slice name, struct bolt_bucket **out);
/* Creates an empty bucket. Returns 0, ERR_EXISTS, ERR_INVALID if `name` is empty or is a plain key,
 * ERR_TOO_LARGE or ERR_LIMIT. */
MUST_USE int bolt_bucket_create(struct bolt_tx *tx, struct bolt_bucket *parent, struct slice name,
                                struct bolt_bucket **out);
/* Opens the bucket, creating it first if it does not exist. */
MUST_USE int bolt_bucket_create_if_missing(struct bolt_tx *tx, struct bolt_bucket *parent,
                                           struct slice name, struct bolt_bucket **out);
/* Deletes a bucket and all buckets nested in it. Their handles become invalid. Returns 0 or an
 * error of bolt_bucket_open, such as ERR_NOT_FOUND. */
MUST_USE int bolt_bucket_delete(struct bolt_tx *tx, struct bolt_bucket *parent, struct slice name);

/* Looks up `key`. Release `out` after success. Returns 0, ERR_NOT_FOUND (also if the key is a
 * bucket) or ERR_COLD. */
MUST_USE int bolt_bucket_get(struct bolt_bucket *b, unsigned read_flags, struct slice key,
                             struct bolt_value *out);
enum { BOLT_MULTI_GET_MAX = 16 };
/* Looks up `count` <= BOLT_MULTI_GET_MAX keys of a read tx in the page cache, much faster than one
 * by one. Never blocks. out[i].value.data is NULL if a key is absent or not cached, the bucket is
 * inline, or another thread holds the cache mutex; repeat that lookup with bolt_bucket_get. Release
 * all of `out`, in order: among consecutive results on one page, only the last holds the
 * reference. */
void bolt_bucket_multi_get(const struct bolt_bucket *b, const struct slice *keys, size_t count,
                           struct bolt_value *out);
/* Sets `key` to `value`. Returns 0, ERR_INVALID if the key is empty or is a bucket, or
 * ERR_TOO_LARGE. */
MUST_USE int bolt_bucket_put(struct bolt_bucket *b, struct slice key, struct slice value);
/* Like bolt_bucket_put, without copying. `key` and `value` must stay valid until the tx ends. */
MUST_USE int bolt_bucket_put_ref(struct bolt_bucket *b, struct slice key, struct slice value);
/* Deletes `key`. A missing key is not an error. Returns ERR_INVALID if the key is a bucket. */
MUST_USE int bolt_bucket_delete_key(struct bolt_bucket *b, struct slice key);

/* Makes this tx fill the bucket's pages completely instead of half, with leaves of up to 16 KiB.
 * Meant for large buckets whose keys arrive in order (etcd's `key`, copies). */
void bolt_bucket_pack(struct bolt_bucket *b);

/* ---- cursors ---- */

/* One level of a cursor's path from the root. `index` is the selected element. */
struct bolt_cursor_level {
    const uint8_t *page;
    struct bolt_frame *frame; /* referenced; NULL for a node or an inline page without a frame */
    struct bolt_node *node;   /* write tx only; replaces `page` */
    uint32_t index;
    struct slice limit; /* exclusive upper bound of the keys on this level; empty: none */
};

/* An ordered iterator over one bucket. The caller allocates it; the fields are private.
 *
 * Call init, then any moves, then release. A move returns ERR_END if there is no such item. After
 * an error such as ERR_COLD the position is unchanged, so the caller can change read_flags and
 * retry. In a write tx the bucket may be modified between moves; the cursor then continues from its
 * last key. */
struct bolt_cursor {
    struct bolt_tx *tx;
    struct bolt_bucket *bucket;
    unsigned read_flags;
    unsigned depth; /* levels in use; 0: not positioned */
    uint64_t generation;
    struct slice key; /* the current key */
    struct bolt_cursor_level levels[BOLT_DEPTH_MAX];
};

/* Initializes an unpositioned cursor. `bucket` NULL selects the root, whose items are the top-level
 * buckets. */
void bolt_cursor_init(struct bolt_cursor *c, struct bolt_tx *tx, struct bolt_bucket *bucket,
                      unsigned read_flags);
/* Releases the cursor's pages and leaves it unpositioned. */
void bolt_cursor_release(struct bolt_cursor *c);
/* Moves to the first item. */
MUST_USE int bolt_cursor_first(struct bolt_cursor *c, struct bolt_item *out);
/* Moves to the last item. */
MUST_USE int bolt_cursor_last(struct bolt_cursor *c, struct bolt_item *out);
/* Moves to the first item with a key >= `key`. */
MUST_USE int bolt_cursor_seek(struct bolt_cursor *c, struct slice key, struct bolt_item *out);
/* Moves a positioned cursor to the next item. */
MUST_USE int bolt_cursor_next(struct bolt_cursor *c, struct bolt_item *out);

struct bolt_leaf {
    /* exclusive upper bound of its keys; empty for the last leaf; valid until the cursor is
     * released */
    struct slice end;
    uint64_t bytes; /* size of the extent; one page if unknown */
};
/* Lists the leaf that holds `key` and the following leaves of the same branch, at most `max`,
 * without reading them. Read tx only. Returns their number, or 0 if a page on the path is
 * unavailable or `key` is above the last key. Afterwards the cursor may only be released. */
size_t bolt_cursor_leaves(struct bolt_cursor *c, struct slice key, struct bolt_leaf *out,
                          size_t max);

/* The position of a resumable pass over all top-level buckets (shrink.h, whole_file.h). The fields
 * are private. */
struct bolt_bucket_iter {
    struct buf bucket;
    struct buf key;
};

#endif
