/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the keys of an offline database file at any revision that is not compacted.
 *
 * The reader builds the same in-memory index as a member.
 *
 * Ownership: the transaction outlives the reader. Release all records before closing it.
 * Thread: any that may block, one at a time. Errors: ERR_CORRUPT, ERR_MALFORMED, read errors.
 * Tests: test/unit/backup/db_builder_test.c.
 */
#ifndef MVCC_OFFLINE_READER_H
#define MVCC_OFFLINE_READER_H

#include "bolt/bolt.h"
#include "mvcc/mvcc.h"

struct mvcc_offline_reader;

/* Reads all records of `tx` and builds the index. */
MUST_USE int mvcc_offline_open(struct bolt_tx *tx, struct mvcc_offline_reader **out);
/* Frees the reader. */
void mvcc_offline_close(struct mvcc_offline_reader *p);
/* Returns the compact revision, which is the oldest readable one, or -1. */
int64_t mvcc_offline_compact_rev(const struct mvcc_offline_reader *p);

struct mvcc_offline_record {
    struct wire_kv kv; /* points into `bytes` */
    struct bolt_value bytes;
};

/* Reads `key` at `rev`, which must not be below the compact revision. Returns ERR_NOT_FOUND if the
 * key did not exist then. */
MUST_USE int mvcc_offline_get(const struct mvcc_offline_reader *p, struct slice key, int64_t rev,
                              struct mvcc_offline_record *out);
/* Releases a record returned by mvcc_offline_get. */
void mvcc_offline_release(struct mvcc_offline_record *r);
/* Calls `on_key` in order for each key with `prefix` that existed at `rev`, which must not be below
 * the compact revision. Skips the empty key. Stops at the first nonzero result and returns it. */
int mvcc_offline_scan(const struct mvcc_offline_reader *p, struct slice prefix, int64_t rev,
                      int (*on_key)(void *arg, struct slice key), void *arg);
/* Calls `on_deletion` for each deleted key above the compact revision, oldest first. Reads all records. */
MUST_USE int mvcc_offline_deletions(const struct mvcc_offline_reader *p,
                                    void (*on_deletion)(void *arg, struct slice key, int64_t rev),
                                    void *arg);
/* Appends the RangeResponse that a member would send; its header has only the revision. Also returns
 * ERR_RPC_* or ERR_NOMEM. Thread: main. */
MUST_USE int mvcc_offline_range(struct mvcc_offline_reader *p, const struct wire_range_req *req,
                                struct buf *out);
/* Makes mvcc_offline_range behave as this version instead of the latest. `compat` outlives `p`. */
void mvcc_offline_set_compat(struct mvcc_offline_reader *p, const struct compat_state *compat);
/* Returns the store, for the functions that read only its index, such as mvcc_largest. */
const struct mvcc_store *mvcc_offline_store(const struct mvcc_offline_reader *p);

#endif
