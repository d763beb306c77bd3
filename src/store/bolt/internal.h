/* SPDX-License-Identifier: Apache-2.0
 *
 * Database, transaction and bucket structs, private to the bolt module.
 *
 * Each tx has its own copy of the meta page, so a reader sees one state regardless of later
 * commits. Only the published meta page, the list of readers and the statistics are shared. One
 * mutex guards them and is never held during I/O.
 *
 * Invariants:
 * - B1: db.meta is that of the last commit. A write tx has the next txid.
 * - B2: has_writer is true from the start to the end of a write tx.
 * - B3: After a failed write, `failed` is set and no write tx begins.
 *
 * Thread: db.mutex guards meta, readers, has_writer, failed, the error text and the statistics. The
 * freelist belongs to the write tx while has_writer is true. tx.mutex guards a tx's bucket handles
 * and error text.
 */
#ifndef BOLT_INTERNAL_H
#define BOLT_INTERNAL_H

#include <pthread.h>

#include "base/arena.h"
#include "base/list.h"
#include "bolt/bolt.h"
#include "bolt/cache.h"
#include "bolt/corrupt_pages.h"
#include "bolt/freelist.h"
#include "bolt/meta.h"
#include "bolt/page.h"
#include "bolt/shrink.h"
#include "bolt/whole_file.h"

enum { BOLT_ERROR_TEXT_BYTES = 320 };

/* State of the deferred scan for free pages (freelist_rebuild.h). */
struct freelist_scan {
    _Atomic(enum bolt_freelist_state) state;
    /* pages in use; owned by the scrub until SCAN_DONE, then by the write tx */
    struct bitmap reached;
    bool is_running;     /* a scrub of this database has started the scan */
    bool has_corruption; /* the scan met corruption, which may hide used pages */
};

struct bolt_db {
    struct env_disk *disk;
    char *path;
    struct env_file *file;
    bool is_read_only;
    bool no_sync;
    char *record_bucket; /* bucket name, or NULL */
    uint32_t page_size;
    uint64_t file_bytes; /* written by the write tx; other threads read it under the mutex */
    bool is_truncating;  /* a truncation is in progress, one step per commit */
    struct cache cache;
    struct corrupt_pages corrupt_pages;

    pthread_mutex_t mutex;
    struct meta meta; /* the published state */
    struct readers readers;
    struct freelist freelist;
    struct freelist_scan freelist_scan;
    uint64_t published_free_pages; /* freelist counts as of the last commit, for bolt_db_stats */
    uint64_t published_pending_pages;
    uint64_t published_held_pages;
    /* size of the stored freelist, which the first commit frees; 0: none */
    uint64_t stored_freelist_pages;
    bool has_record_mismatch; /* see bolt_stats */
    bool has_writer;
    int failed;
    char error[BOLT_ERROR_TEXT_BYTES];
};

struct bolt_bucket {
    struct list_node node; /* in tx.buckets */
    struct bolt_tx *tx;
    struct bolt_bucket *parent; /* NULL for the root bucket */
    struct slice name;          /* allocated together with the struct */
    uint64_t root;              /* root page; 0: inline or not written yet */
    uint32_t root_checksum;     /* as in page_ref, like root_pages */
    uint8_t root_pages;
    uint64_t sequence;
    /* validated; points into inline_frame or into the write tx's memory */
    const uint8_t *inline_page;
    struct bolt_frame *inline_frame;
    unsigned nesting;      /* 0 for the root bucket */
    bool is_record_bucket; /* changes update tx.meta.ext.records */

    /* Write tx only. */
    struct bolt_node *root_node; /* if set, overrides root and inline_page */
    bool is_packed;
    uint64_t generation; /* incremented on each change, so that cursors notice */
    bool is_deleted;
};

/* Returns the reference to the bucket's root extent. */
static inline struct page_ref bucket_root(const struct bolt_bucket *b)
{
    return (struct page_ref){b->root, b->root_checksum, b->root_pages};
}

/* Sets the reference to the bucket's root extent. */
static inline void bucket_root_set(struct bolt_bucket *b, struct page_ref root)
{
    b->root = root.id;
    b->root_checksum = root.checksum;
    b->root_pages = root.pages;
}

/* Returns true if the page should stay resident in the cache. Peers can repair only leaves of the
 * record bucket (leaf_repair.c). Offline tools have no peers and set no record bucket. */
static inline bool db_keeps_resident(const struct bolt_db *db, const uint8_t *page,
                                     bool is_record_bucket)
{
    return db->record_bucket != NULL && !(is_record_bucket && page_is_leaf(page));
}

struct dirty_list {
    struct bolt_frame **frames;
    size_t len;
    size_t cap;
};

struct bolt_tx {
    struct bolt_db *db;
    struct meta meta; /* read tx: the state that it sees; write tx: the state being built */
    bool is_writable;
    struct bolt_bucket root;
    pthread_mutex_t mutex;
    struct list buckets;
    char error[BOLT_ERROR_TEXT_BYTES];

    /* Write tx only. */
    struct arena arena;      /* keys, values, bucket headers */
    struct list nodes;       /* owns all nodes */
    struct dirty_list dirty; /* extents to write */
    uint64_t hwm_before;
    /* the file is not truncated below this size; UINT64_MAX: not at all */
    uint64_t keep_bytes;
    unsigned work;        /* tx_work units since the last yield */
    bool is_urgent;       /* see bolt_tx_set_urgent */
    bool is_low_priority; /* see bolt_tx_set_low_priority */
    bool is_spilled;      /* the dirty list is final; only writing remains */
};

/* ---- db ---- */

/* Stores a message for bolt_db_error and, if `tx` is not NULL, for bolt_tx_error. Returns `err`. */
PRINTF_LIKE(4, 5)
COLD int db_report(struct bolt_db *db, struct bolt_tx *tx, int err, const char *fmt, ...);
/* Stores "page N (offset M): what" and returns ERR_CORRUPT. */
COLD int db_report_page(struct bolt_tx *tx, uint64_t id, const char *what);
/* Permanently disables writing. The first error is kept. */
void db_fail(struct bolt_db *db, int err);

/* ---- tx ---- */

/* Initializes an empty bucket handle of `tx`. */
void tx_bucket_init(struct bolt_tx *tx, struct bolt_bucket *b);
/* Allocates `count` consecutive pages, from the freelist or by raising the high-water mark. */
MUST_USE int tx_allocate(struct bolt_tx *tx, uint64_t count, uint64_t *out_id);
/* Frees an extent, which becomes pending. Returns ERR_CORRUPT for a double free. */
MUST_USE int tx_free_extent(struct bolt_tx *tx, uint64_t id, uint64_t count);
/* Queues a frame for writing, taking over the reference. */
void tx_dirty_add(struct bolt_tx *tx, struct bolt_frame *f);
/* CPU cost in units of about 0.5 us: handling one element or frame, and reading or building one
 * extent. */
enum tx_work { TX_WORK_ELEMENT = 1, TX_WORK_PAGE = 24 };
enum { TX_WORK_PER_YIELD = 48 };
/* Accounts for work done. A low-priority tx yields the CPU after every TX_WORK_PER_YIELD units. */
void tx_maybe_yield(struct bolt_tx *tx, enum tx_work work);
/* Writes the tx (commit.c): grow, data pages, sync, meta page, sync. ERR_AGAIN means that the disk
 * is full and the call may be repeated. After any other error, or to give up, call db_fail. */
MUST_USE int tx_write_out(struct bolt_tx *tx);
/* Truncates the file after tx_write_out, if that is allowed and worthwhile, keeping every page of
 * both meta pages and all readers (commit.c). Needs no sync, because a longer file is equally
 * valid. */
void tx_truncate(struct bolt_tx *tx);

/* Returns the bucket's sequence number (bbolt's Bucket.Sequence). */
uint64_t bolt_bucket_sequence(const struct bolt_bucket *b);
/* Sets the bucket's sequence number in a write tx. */
MUST_USE int bolt_bucket_sequence_set(struct bolt_bucket *b, uint64_t sequence);

#endif
