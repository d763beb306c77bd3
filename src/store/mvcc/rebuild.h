/* SPDX-License-Identifier: Apache-2.0
 *
 * Rebuilds the key index from records in revision order (storage-formats 6.3).
 *
 * Consecutive records belong to unrelated keys, so inserting them one by one is dominated by CPU
 * cache misses. Records are therefore batched, and their index entries are prefetched together
 * (mvcc/prefetch.c).
 *
 * Thread: any, one at a time. Tests: test/unit/mvcc/store_test.c, test/fuzz/mvcc_restore_fuzz.c.
 */
#ifndef MVCC_REBUILD_H
#define MVCC_REBUILD_H

#include "mvcc/keyindex.h"
#include "mvcc/mvcc.h"

struct rebuild_record {
    struct keystate state;
    int64_t lease;
    size_t key_len;
    bool is_tombstone;
};

struct rebuild {
    struct keyindex *index; /* borrowed */
    int64_t last_main;      /* main revision of the last record; initially min_main */
    int64_t last_absent;    /* highest revision below last_main that has no record; 0: none */
    bool skips_known;
    int err;
    size_t count;
    struct rebuild_record batch[MVCC_PREFETCH_KEYS_MAX];
    struct buf keys; /* the keys of `batch`, concatenated */
};

/* Starts a rebuild into `x`. Records below `min_main` are invalid. With `skips_known`, records that
 * the index already has are skipped. */
void mvcc_rebuild_init(struct rebuild *r, struct keyindex *x, int64_t min_main, bool skips_known);
/* Adds a record; both slices are borrowed for the call. Does nothing after an error. */
void mvcc_rebuild_add(struct rebuild *r, struct slice key, struct slice value);
/* Fails the rebuild with ERR_CORRUPT, for a bucket entry that is not a record. */
void mvcc_rebuild_fail(struct rebuild *r);
/* Inserts the last batch. After ERR_CORRUPT or ERR_MALFORMED the index is unusable. */
MUST_USE int mvcc_rebuild_finish(struct rebuild *r);
/* Frees the batch, but not the index. */
void mvcc_rebuild_deinit(struct rebuild *r);

/* Rebuilds from all of `records`. *last_main is min_main on entry and the last main revision on
 * return. */
MUST_USE int mvcc_rebuild_from(struct keyindex *x, const struct mvcc_source *records,
                               bool skips_known, int64_t *last_main);

#endif
