/* SPDX-License-Identifier: Apache-2.0
 *
 * bolt/internal: the insides of database, transaction and bucket, for the files of this folder.
 *
 * Problem     One writer changes the tree while readers on other threads begin, read and end: what
 *             they share must be small and guarded, and the rest must belong to somebody.
 * Design      A tx has its own copy of the meta page, so a reader sees one state whatever is
 *             committed. Shared are the published meta, the list of readers and the numbers, all
 *             under one mutex that is held for a few instructions, never while the disk works.
 * Invariants  B1 meta is that of the last commit; a write tx is one txid above it. B2 has_writer
 *             is true from begin to the end of a write tx. B3 after a failed write `failed` is set
 *             and no write tx begins.
 * Thread      db.mutex guards: meta, readers, has_writer, failed, error text, numbers. The freelist
 *             belongs to the write tx while has_writer is true.
 *             tx.mutex guards the list of bucket handles and the error text of a read tx.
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

/* freelist_rebuild.h */
struct freelist_scan {
    _Atomic(enum bolt_freelist_state) state;
    struct bitmap reached; /* the searcher's until FOUND, then the write tx's */
    bool is_running;       /* by a scrub of this database */
    bool has_corruption;   /* which may hide some */
};

struct bolt_db {
    struct env_disk *disk;
    char *path;
    struct env_file *file;
    bool is_read_only;
    bool no_sync;
    char *record_bucket; /* bucket, or NULL */
    uint32_t page_size;
    uint64_t file_bytes; /* the writer's; readers of the number take the mutex */
    bool is_truncating;  /* smaller with each commit */
    struct cache cache;
    struct corrupt_pages corrupt_pages;

    pthread_mutex_t mutex;
    struct meta meta; /* published */
    struct readers readers;
    struct freelist freelist;
    struct freelist_scan freelist_scan;
    uint64_t published_free_pages; /* freelist counts when no write tx was open, for the numbers */
    uint64_t published_pending_pages;
    uint64_t published_held_pages;
    uint64_t stored_freelist_pages; /* of the stored freelist, 0: none; freed by the first commit */
    bool has_record_mismatch;       /* opened with others than were written */
    bool has_writer;
    int failed;
    char error[BOLT_ERROR_TEXT_BYTES];
};

struct bolt_bucket {
    struct list_node node; /* tx.buckets */
    struct bolt_tx *tx;
    struct bolt_bucket *parent; /* NULL: this is the root */
    struct slice name;          /* owned, behind the struct */
    uint64_t root;              /* page in the file; 0: inline or not written yet */
    uint32_t root_checksum;     /* as of page_ref, as root_pages */
    uint8_t root_pages;
    uint64_t sequence;
    const uint8_t *inline_page; /* validated; in inline_frame, or in memory of the write tx */
    struct bolt_frame *inline_frame;
    unsigned nesting;      /* 0: the root bucket */
    bool is_record_bucket; /* its records are, in tx.meta.words.records */

    /* Write tx only. */
    struct bolt_node *root_node; /* rules over root and inline_page when there */
    bool is_packed;
    uint64_t generation; /* changes so far: tells cursors */
    bool is_deleted;
};

static inline struct page_ref bucket_root(const struct bolt_bucket *b)
{
    return (struct page_ref){b->root, b->root_checksum, b->root_pages};
}

static inline void bucket_root_set(struct bolt_bucket *b, struct page_ref root)
{
    b->root = root.id;
    b->root_checksum = root.checksum;
    b->root_pages = root.pages;
}

/* Other members can give back leaves with records, and nothing else (missing_pages.c); tools have no others. */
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
    struct meta meta; /* read: the state shown.  write: grows towards the next one */
    bool is_writable;
    struct bolt_bucket root;
    pthread_mutex_t mutex;
    struct list buckets;
    char error[BOLT_ERROR_TEXT_BYTES];

    /* Write tx only. */
    struct arena arena;      /* keys, values, bucket headers */
    struct list nodes;       /* all of them, for freeing */
    struct dirty_list dirty; /* page runs to write */
    uint64_t hwm_before;
    uint64_t keep_bytes;  /* the file is not cut below; UINT64_MAX: not at all */
    unsigned work;        /* since others had their turn */
    bool is_urgent;       /* its commit lets nobody go first */
    bool is_low_priority; /* it is in no hurry ... */
    bool sync_often;      /* ... and neither is its commit */
    bool is_spilled;      /* nothing changes any more: to be written */
};

/* ---- db ---- */

/* Remembers text for bolt_db_error and bolt_tx_error (tx may be NULL); returns err. */
PRINTF_LIKE(4, 5)
COLD int db_report(struct bolt_db *db, struct bolt_tx *tx, int err, const char *fmt, ...);
/* "page N (offset): what" with ERR_CORRUPT. */
COLD int db_report_page(struct bolt_tx *tx, uint64_t id, const char *what);
void db_fail(struct bolt_db *db, int err);

/* ---- tx ---- */

void tx_bucket_init(struct bolt_tx *tx, struct bolt_bucket *b);
/* A run of count pages for the write tx: free ones, or hwm grows. */
MUST_USE int tx_allocate(struct bolt_tx *tx, uint64_t count, uint64_t *out_id);
/* The run is pending from now on. */
MUST_USE int tx_free_extent(struct bolt_tx *tx, uint64_t id, uint64_t count);
void tx_dirty_add(struct bolt_tx *tx, struct bolt_frame *f);
/* In about half a microsecond: an element or a frame dealt with; a run read or built. */
enum tx_work { TX_WORK_ELEMENT = 1, TX_WORK_PAGE = 24 };
enum { TX_WORK_PER_YIELD = 48 };
/* Behind each piece of it: a gentle tx lets others on its core go first when it has had its turn. */
void tx_maybe_yield(struct bolt_tx *tx, enum tx_work work);
/* commit.c: grow, write, sync, meta, sync.  ERR_AGAIN: there was no room for the pages, and nothing
 * else has failed: the same again, or db_fail, as after any other error. */
MUST_USE int tx_write_out(struct bolt_tx *tx);
/* commit.c: after tx_write_out: what lies behind both meta pages' states and all readers' leaves
 * the file, when that is much and allowed.  No sync is owed: a longer file is as good. */
void tx_truncate(struct bolt_tx *tx);

#endif
