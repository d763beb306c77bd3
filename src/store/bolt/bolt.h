/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/bolt: the bbolt file format, read and write: one file, one writer, many readers.
 *
 * Problem     The file is a contract with etcd: it opens what we wrote and we open what it wrote.
 *             bbolt maps the file; a bad sector is then a signal, a growing file a remap under the
 *             readers, and the memory in use is nobody's number.
 * Design      Copy-on-write B+trees of pages. A write transaction never changes a page that an
 *             older meta reaches: changed nodes go to free pages, then one of two meta pages is
 *             replaced. Pages come through env_disk.read_at into a bounded cache of page runs
 *             (frames), each validated whole when it is loaded and never doubted later. Freed
 *             pages stay pending until no open read transaction can reach them. The freelist is
 *             never stored (etcd's marker); opening for writing walks all trees once, which also
 *             proves the structure before anything is changed.
 *
 *             What we write is vouched for from above: a branch has a checksum of each page run that
 *             it points to, a bucket's header one of its root, the meta page one of the root bucket.
 *             So rot is found, and so is a write that the disk lost, tore or put elsewhere. For
 *             bbolt these are bytes between others; what it writes anew has none, and is read as it
 *             is.
 *
 *                 bolt.h: db -> tx -> bucket -> cursor          check, copy, compact
 *                            |      \-> nodes (write tx only) -> spill, rebalance
 *                          freelist  \-> pager -> cache -> env_file
 *
 * Invariants  I1 a page reachable from a published meta is not written.
 *             I2 a page freed by tx X and allocated by tx A is reused only when no reader has a
 *                txid in [A, X-1], and never by X itself.
 *             I3 data pages are durable before the meta is written.
 *             I4 a frame in the cache is a validated page run.
 *             I5 in what we write, a branch key equals the first key of its child, at every
 *                level.
 *             I6 a run that was written by us is used only if it is, byte for byte, what the page that
 *                points to it vouches for.
 * Ownership   db and tx are created here and ended by close / commit / rollback. Buckets belong to
 *             their tx and die with it. Slices given in are copied (but for _put_ref). Values read
 *             are borrowed: from bolt_bucket_get until bolt_value_release, from a cursor until it
 *             moves or is released. A bolt_value may outlive its tx.
 * Thread      bolt_tx_begin, the end of a read tx and the numbers below: any thread. A write tx:
 *             one thread, never the main loop (asserted, as of opening). A read tx may be used by
 *             several threads AT THE SAME TIME for bolt_bucket_open/get and cursors, each thread
 *             with its own bolt_cursor and bolt_value (state is on the caller's stack, bucket
 *             handles do not change); who ends it must know that nobody uses it any more. So the
 *             main loop reads with BOLT_READ_CACHED, which never touches the disk, and hands the
 *             ERR_COLD ones to a work thread on the same tx. bolt_db_open and bolt_db_close:
 *             nothing else under way.
 * Limits      BOLT_* below; the cache holds page_cache_bytes, more only while pins force it to.
 * Failure     ERR_CORRUPT: the file is damaged; bolt_tx_error / bolt_db_error say which page and
 *             what. ERR_IO while reading: the operation failed, the db goes on. A failed write or
 *             sync is final: writing returns that error for ever, reading goes on.
 * See         storage-formats.md 1, test/unit/bolt.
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
    BOLT_DEPTH_MAX = 40, /* pages from a root to a leaf: every real branch has two children */
    BOLT_NEST_MAX = 16,  /* buckets in buckets; etcd has one level */
    BOLT_PAGE_SIZE_MIN = 1024,
    BOLT_PAGE_SIZE_MAX = 16 << 20,
    BOLT_PAGE_SIZE_DEFAULT = 4096,
    BOLT_ERROR_TEXT_BYTES = 320,
    BOLT_INDEX_ID_BYTES = 16,
};
#define BOLT_VALUE_BYTES_MAX 2147483646

/* ---- database ---- */

struct bolt_item {
    struct slice key;
    struct slice value; /* empty for a bucket */
    bool is_bucket;
};

/* The items of one bucket, in order: slices live for the call. */
struct bolt_index_ref;
struct bolt_item_visitor {
    const char *bucket;
    /* Asked first, with the index that the state names: false, there is another way to know them.
     * May be NULL: they are wanted. */
    bool (*wants_items)(void *arg, const struct bolt_index_ref *named);
    void (*on_item)(void *arg, const struct bolt_item *item);
    void *arg;
};

struct bolt_options {
    struct env_disk *disk;
    const char *path;
    bool read_only; /* shared lock; no walk at open */
    bool create;    /* a missing or empty file is made: temporary name, rename, directory sync */
    bool no_sync;   /* --unsafe-no-fsync */
    size_t page_cache_bytes; /* 0: LIMIT_PAGE_CACHE_BYTES */
    uint32_t page_size;      /* of a new file, 0: BOLT_PAGE_SIZE_DEFAULT */
    /* The file is locked by another process, attempt (from 1) failed: wait (etcd: 50 ms) and return
     * 0 to try again, or an error to give up with.  NULL: give up at once with ERR_LOCKED. */
    int (*on_lock_wait)(void *arg, unsigned attempt);
    void *on_lock_wait_arg;
    /* Opening for writing reads every page: who needs all items of a bucket next gets them on the
     * way. Before open has returned 0 they are not proven to be a database's. May be NULL. */
    const struct bolt_item_visitor *items;
    /* The bucket whose records are counted in each commit (bolt_rolling_checksum), that of items if there are
     * both; NULL: none, and what others counted is forgotten. */
    const char *record_bucket;
    /* Free pages are known when it is open, whatever that takes. Else not always (bolt_db_freelist_state). */
    bool force_freelist_scan;
    /* Filled when open fails: what is wrong with which page of which file.  May be NULL. */
    char *error_text;
    size_t error_text_size;
};

/* ERR_NOT_FOUND, ERR_LOCKED, ERR_CORRUPT, ERR_CHECKSUM, ERR_VERSION, ERR_IO ... */
MUST_USE int bolt_db_open(const struct bolt_options *opts, struct bolt_db **out);
/* No transaction may be open; bolt_values must have been released. */
void bolt_db_close(struct bolt_db *db);

/* Which pages are free is not known of a large file whose items nobody wanted: meanwhile it grows. */
enum bolt_freelist_state {
    BOLT_FREELIST_KNOWN,
    BOLT_FREELIST_SCAN_NEEDED, /* the next bolt_scrub finds them */
    BOLT_FREELIST_SCAN_DONE,   /* and the next write tx has them */
    BOLT_FREELIST_SCAN_FAILED, /* damage hides them; another bolt_scrub tries again */
    BOLT_FREELIST_MISMATCH, /* there are more or fewer than were written: none of them is taken */
};
/* Any thread, without a lock. */
enum bolt_freelist_state bolt_db_freelist_state(const struct bolt_db *db);

struct bolt_stats {
    uint32_t page_size;
    uint64_t txid;         /* last commit */
    uint64_t hwm;          /* pages, free ones included */
    uint64_t size_bytes;   /* hwm * page_size: etcd's dbSize */
    uint64_t in_use_bytes; /* size_bytes without free pages; pending ones count as in use */
    uint64_t free_pages;
    uint64_t pending_pages;
    uint64_t held_pages; /* of the pending ones: for who reads an older state */
    uint64_t file_bytes;
    /* Opened with other records than its last commit had (bolt_options.counted), though no page is
     * damaged: whoever wrote it had an error. */
    bool has_record_mismatch;
    uint32_t open_readers;
    size_t cache_bytes;
    uint64_t cache_hits;
    uint64_t cache_misses;
};

void bolt_db_stats(struct bolt_db *db, struct bolt_stats *out);
/* Memory is short: pages that nobody uses go, some thousands a call.  Any thread. */
void bolt_db_shrink_cache(struct bolt_db *db);
uint64_t bolt_db_size_bytes(struct bolt_db *db);
/* The length of the file, which includes unused space after the last page. Any thread. */
uint64_t bolt_db_file_bytes(struct bolt_db *db);
/* Checks that the path still names the open file. Not while a commit runs. Returns 0, ERR_NOT_FOUND (removed
 * or renamed), ERR_EXISTS (replaced) or ERR_TRUNCATED. An I/O error during the check returns 0. */
MUST_USE int bolt_db_check_file(struct bolt_db *db);

/* Page runs that the disk did not give back as they were written, since opening. */
struct bolt_corruption {
    uint64_t detected;   /* ever */
    uint64_t repairable; /* their contents are known, and wait for a sweep */
    uint64_t missing; /* their contents are not: somebody else may have them (bolt_missing_page) */
    bool is_nearly_full; /* not many more can be remembered before some are written anew */
};
/* Some of it is still in the file: a copy of that is given to nobody. */
static inline bool bolt_corruption_is_on_disk(struct bolt_corruption d)
{
    return d.missing > 0 || d.repairable > 0;
}
/* Any thread, without a lock. */
struct bolt_corruption bolt_db_corruption(const struct bolt_db *db);
uint64_t bolt_db_in_use_bytes(struct bolt_db *db);
uint32_t bolt_db_page_size(const struct bolt_db *db);
/* 0, or the error that ended writing. */
int bolt_db_failed(struct bolt_db *db);
/* The last damage or failure seen, "" if none: "path: page 7 (offset 28672): what". */
void bolt_db_error(struct bolt_db *db, char *out, size_t size);

/* ---- what our commits say of a state, beside its trees; those of other programs do not ---- */

/* The file with an index of the records that belongs to a state. */
struct bolt_index_ref {
    uint8_t id[BOLT_INDEX_ID_BYTES]; /* zeros: none */
    int64_t rev;
};

/* All records of one bucket: the sum is of a hash of each, so it depends on no order, and two files
 * that hold the same records have the same. */
struct bolt_rolling_checksum {
    bool is_known;
    uint64_t count;
    uint64_t sum;
};

void bolt_rolling_checksum_add(struct bolt_rolling_checksum *r, struct slice key,
                               struct slice value);
void bolt_rolling_checksum_remove(struct bolt_rolling_checksum *r, struct slice key,
                                  struct slice value);

/* ---- transactions ---- */

/* ERR_BUSY when a write tx is open already. */
MUST_USE int bolt_tx_begin(struct bolt_db *db, bool is_writable, struct bolt_tx **out);
/* Writes everything (also when nothing changed: txid moves) and ends the tx, whatever it returns.
 * An error from reading (damage, I/O) leaves the file as it was before the tx. */
MUST_USE int bolt_tx_commit(struct bolt_tx *tx);
/* The same, but a disk that has no room for the pages does not end it: ERR_AGAIN, the tx stays as it
 * is, and the same call later goes on.  What was written until then are pages that no state names, and
 * no sync has failed, so the same bytes may be written again.  Else bolt_tx_abort_commit. */
MUST_USE int bolt_tx_try_commit(struct bolt_tx *tx);
/* After ERR_AGAIN: it ends as a commit whose write has failed. */
void bolt_tx_abort_commit(struct bolt_tx *tx);
/* And an empty one behind it: whichever meta page is lost later, what was there before this tx does
 * not come back.  For a file that was something else: half a copy, another cluster's or
 * version's. */
MUST_USE int bolt_tx_commit_twice(struct bolt_tx *tx);
/* Ends a read tx, or a write tx without a trace. */
void bolt_tx_rollback(struct bolt_tx *tx);
uint64_t bolt_tx_id(const struct bolt_tx *tx);
/* What the last commit said, if it was one of ours, and of a write tx: what it will say. */
struct bolt_index_ref bolt_tx_index(const struct bolt_tx *tx);
struct bolt_rolling_checksum bolt_tx_rolling_checksum(const struct bolt_tx *tx);
/* Write tx: its state names this file.  One that does not say so names none: who changes records
 * without knowing of the index takes it away. */
void bolt_tx_index_set(struct bolt_tx *tx, const struct bolt_index_ref *index);
/* hwm * page size of the state that the tx shows. */
uint64_t bolt_tx_size_bytes(const struct bolt_tx *tx);
/* Of its file. */
struct bolt_corruption bolt_tx_corruption(const struct bolt_tx *tx);
/* As bolt_db_error, of this tx. */
void bolt_tx_error(struct bolt_tx *tx, char *out, size_t size);

/* A look into a file that nobody serves: opens it for reading and begins a transaction. error_text:
 * as of bolt_options, or NULL. */
MUST_USE int bolt_open_readonly(struct env_disk *disk, const char *path,
                                char error_text[BOLT_ERROR_TEXT_BYTES], struct bolt_tx **out);
/* Both end. */
void bolt_close_readonly(struct bolt_tx *tx);

/* ---- buckets ---- */

/* How pages are fetched; 0: from the cache or the disk. */
enum bolt_read_flag {
    BOLT_READ_CACHED = 1, /* ERR_COLD instead of waiting for the disk */
    BOLT_READ_SCAN = 2,   /* a long walk: pages read fill free room of the cache, evict nothing */
    BOLT_READ_LOW_PRIORITY = 4, /* for upkeep (env_prefetch); so is all that a gentle tx reads */
};

/* A value borrowed from a pinned frame; {0} holds nothing. */
struct bolt_value {
    struct slice value;
    struct bolt_frame *frame;
};

void bolt_value_release(struct bolt_value *v);

/* parent NULL: the root.  ERR_NOT_FOUND; ERR_INVALID when the key is no bucket; ERR_COLD. */
MUST_USE int bolt_bucket_open(struct bolt_tx *tx, struct bolt_bucket *parent, unsigned read_flags,
                              struct slice name, struct bolt_bucket **out);
/* ERR_EXISTS; ERR_INVALID when the key exists and is no bucket, or name is empty. */
MUST_USE int bolt_bucket_create(struct bolt_tx *tx, struct bolt_bucket *parent, struct slice name,
                                struct bolt_bucket **out);
MUST_USE int bolt_bucket_create_if_missing(struct bolt_tx *tx, struct bolt_bucket *parent,
                                           struct slice name, struct bolt_bucket **out);
/* With all buckets in it; handles to it may not be used any more. */
MUST_USE int bolt_bucket_delete(struct bolt_tx *tx, struct bolt_bucket *parent, struct slice name);

/* ERR_NOT_FOUND (also when the key is a bucket), ERR_COLD. */
MUST_USE int bolt_bucket_get(struct bolt_bucket *b, unsigned read_flags, struct slice key,
                             struct bolt_value *out);
/* What the cache has of several keys, in a read tx and without waiting for anybody; value.data NULL:
 * whoever wants to know why asks bolt_bucket_get.  Much faster than one after the other.  All are to be
 * released, in their order: the last of those that share a page holds it. */
enum { BOLT_MULTI_GET_MAX = 16 };
void bolt_bucket_multi_get(const struct bolt_bucket *b, const struct slice *keys, size_t count,
                           struct bolt_value *out);
/* ERR_INVALID for an empty key or a key that is a bucket, ERR_TOO_LARGE. */
MUST_USE int bolt_bucket_put(struct bolt_bucket *b, struct slice key, struct slice value);
/* The same without a copy: key and value must live until the tx ends. */
MUST_USE int bolt_bucket_put_ref(struct bolt_bucket *b, struct slice key, struct slice value);
/* A missing key is fine. */
MUST_USE int bolt_bucket_delete_key(struct bolt_bucket *b, struct slice key);

/* Until the tx ends pages are cut full instead of half full: for large buckets whose keys arrive in
 * order (etcd's `key`, copies).  Leaves are runs of up to 16 KiB, whatever fills them best. */
void bolt_bucket_pack(struct bolt_bucket *b);
uint64_t bolt_bucket_sequence(const struct bolt_bucket *b);
MUST_USE int bolt_bucket_sequence_set(struct bolt_bucket *b, uint64_t sequence);

/* ---- cursors ---- */

/* One page or node on the way down; index is the element taken. */
struct bolt_cursor_level {
    const uint8_t *page;
    struct bolt_frame *frame; /* pinned, or NULL: inline bucket or node */
    struct bolt_node *node;   /* write tx: in place of page */
    uint32_t index;
    struct slice limit; /* keys here are below it; empty: no limit */
};

/* Caller-owned, private inside.  init, then any of the moves, then release.  Moves return ERR_END
 * where there is nothing more.  After an error of next or prev (ERR_COLD) the cursor stands where
 * it stood: change the flags and try again.  In a write tx, changing the bucket while a cursor
 * stands in it is fine: it goes on behind its last key. */
struct bolt_cursor {
    struct bolt_tx *tx;
    struct bolt_bucket *bucket;
    unsigned read_flags;
    unsigned depth; /* levels in use; 0: not positioned */
    uint64_t generation;
    struct slice key; /* where it stands */
    struct bolt_cursor_level levels[BOLT_DEPTH_MAX];
};

/* bucket NULL: the root, whose items are the buckets. */
void bolt_cursor_init(struct bolt_cursor *c, struct bolt_tx *tx, struct bolt_bucket *bucket,
                      unsigned read_flags);
void bolt_cursor_release(struct bolt_cursor *c);
MUST_USE int bolt_cursor_first(struct bolt_cursor *c, struct bolt_item *out);
MUST_USE int bolt_cursor_last(struct bolt_cursor *c, struct bolt_item *out);
/* The first item with a key >= key. */
MUST_USE int bolt_cursor_seek(struct bolt_cursor *c, struct slice key, struct bolt_item *out);
MUST_USE int bolt_cursor_next(struct bolt_cursor *c, struct bolt_item *out);
MUST_USE int bolt_cursor_prev(struct bolt_cursor *c, struct bolt_item *out);

struct bolt_leaf {
    struct slice
        end; /* its keys are below; empty: the bucket ends with it; lives as the cursor's key */
    uint64_t bytes; /* of its run; as much as a page when that is not known */
};
/* In a read tx: the leaf that key belongs to, and those behind it that the same branch names; none of them
 * is read.  0: a branch is not at hand, or key is behind the last one.  The cursor holds that branch, and is only to be released. */
size_t bolt_cursor_leaves(struct bolt_cursor *c, struct slice key, struct bolt_leaf *out,
                          size_t max);

/* ---- giving back space ---- */

/* So much of the file goes with one commit: the next one waits for it, a millisecond where the file system
 * tells the disk what is free (discard). */
#define BOLT_TRUNCATE_STEP_BYTES (UINT64_C(512) << 10)

/* Free pages at the end leave the state with each commit (bolt_stats.size_bytes falls).  The file
 * itself gets shorter only when a write tx allows it, never below keep_bytes: who grows back to a
 * size again and again should keep it. */
void bolt_tx_allow_truncate(struct bolt_tx *tx, uint64_t keep_bytes);
/* Its commit is to be over soon, whoever waits for the disk meanwhile. */
void bolt_tx_set_urgent(struct bolt_tx *tx);
/* Nobody waits for it: whoever is ready on this core goes first, at each page.  sync_often: so does whoever
 * syncs, as its commit takes longer, in more steps; not where a sync takes long. */
void bolt_tx_set_low_priority(struct bolt_tx *tx, bool sync_often);

/* Where a way over all buckets has come to.  Private. */
struct bolt_bucket_iter {
    struct buf bucket;
    struct buf key;
};

/* One way over all buckets that moves what lies at pages >= target into holes before them, so that
 * the file can end there; and what the disk has damaged to anywhere (bolt_corruption.mendable).  Buckets in
 * buckets stay where they are.  Private inside, but for moved. */
struct bolt_relocation {
    uint64_t target;
    uint64_t moved; /* pages */
    struct bolt_bucket_iter iter;
};

void bolt_relocation_init(struct bolt_relocation *s, uint64_t target);
void bolt_relocation_deinit(struct bolt_relocation *s);
/* Goes on in a write tx, last before its commit, for about pages_max pages.  ERR_END: it is
 * through. Another error: a page could not be read; what the tx had before can still be committed.
 */
MUST_USE int bolt_relocation_step(struct bolt_tx *tx, struct bolt_relocation *s,
                                  uint64_t pages_max);

/* ---- looking after the disk ---- */

/* One way over all pages that a state reaches, as the disk has them: what it has damaged is known then
 * (bolt_corruption), before somebody needs it.  Each step may read another, newer state: what was written
 * meanwhile lies before or behind.  Private inside, but for the numbers. */
struct bolt_scrub {
    uint64_t bytes;         /* read so far */
    uint64_t corrupt_count; /* runs, whose contents are not known */
    bool
        rebuilds_freelist; /* it is the first one (bolt_db_freelist_state), and reads what memory has, too */
    bool is_for_copy; /* private, as is_complete: used by bolt_copy_read_verified */
    bool is_complete;
    struct bolt_bucket_iter iter;
};

void bolt_scrub_init(struct bolt_scrub *s);
void bolt_scrub_deinit(struct bolt_scrub *s);
/* Goes on for about bytes_max bytes.  ERR_END: it is through.  Any thread that may wait. */
MUST_USE int bolt_scrub_step(struct bolt_tx *tx, struct bolt_scrub *s, uint64_t bytes_max);
/* All steps at once.  ERR_CORRUPT: something is lost, and bolt_tx_error says what. */
MUST_USE int bolt_scrub_all(struct bolt_tx *tx);

/* A leaf of the counted bucket whose contents are lost: it held what there was in a range of keys. */
struct bolt_missing_page {
    uint64_t page;
    uint32_t checksum; /* private, as pages */
    uint8_t pages;
    struct buf from;
    struct buf to; /* empty: no end */
};

void bolt_missing_page_deinit(struct bolt_missing_page *missing);
/* The first ones, at most max; reads all branches.  Any thread that may wait. */
size_t bolt_missing_pages_find(struct bolt_tx *tx, struct bolt_missing_page *out, size_t max);
/* Rebuilds a corrupt leaf from `items`: all records of its range, in key order (copied). On success reads
 * are served from the rebuilt page, and the next sweep writes it to a new place.
 *
 * ERR_MISMATCH: the page does not match the checksum recorded when it was written. ERR_MALFORMED,
 * ERR_TOO_LARGE: the items cannot have been in this leaf. ERR_NOMEM. Thread: any. */
MUST_USE int bolt_page_repair(struct bolt_db *db, const struct bolt_missing_page *missing,
                              const struct bolt_item *items, size_t count);

/* ---- whole file ---- */

/* What bbolt's Check finds, in its words; on_problem is called for each problem.  0: none;
 * ERR_CORRUPT: some; other errors: could not look.  Leaks ("unreachable unfreed") can be told only
 * of the newest state while no write tx is open, or when the file has a stored freelist. */
MUST_USE int bolt_check(struct bolt_tx *tx, void (*on_problem)(void *arg, const char *text),
                        void *arg);

/* The file as it is for this read tx, as `snapshot save` has it: bolt_tx_size_bytes long, meta 0
 * with its txid T, meta 1 with T-1.  Works while a writer commits.  off + len inside the size. */
MUST_USE int bolt_copy_read(struct bolt_tx *tx, uint64_t off, void *dst, size_t len);
/* As bolt_copy_read, for a copy that is read from start to end and leaves this process. Each call also
 * verifies about `len` bytes of the tree against their checksums, and the call for the last byte verifies
 * the rest, so a copy with a corrupt page is never completed.
 *
 * progress  from bolt_scrub_init; the same for all calls of one copy.
 *
 * ERR_CORRUPT, ERR_IO: the page is recorded in bolt_corruption and named by bolt_tx_error. Thread: work lane. */
MUST_USE int bolt_copy_read_verified(struct bolt_tx *tx, struct bolt_scrub *progress, uint64_t off,
                                     void *dst, size_t len);
/* Pushes it in chunks; a non-zero result of write ends it with that result. */
MUST_USE int bolt_tx_write_to(struct bolt_tx *tx, int (*write)(void *arg, struct slice chunk),
                              void *arg);

/* Copies every bucket in key order into dst (an empty db), leaves full, a commit every
 * pairs_per_commit pairs or BOLT_COMPACT_BYTES. */
#define BOLT_COMPACT_BYTES (16u << 20)
MUST_USE int bolt_compact_to(struct bolt_tx *src, struct bolt_db *dst, uint32_t pairs_per_commit);

#endif
