/* SPDX-License-Identifier: Apache-2.0
 *
 * HashKV, compaction hashes and whole-file hashes.
 *
 * HashKV must be equal on every member and in every release, although members compact at different
 * rates. It reads the whole `key` bucket, so the scan runs on the worker pool:
 *
 *   begin -> collect... -> [seal, await commit, acquire a view] -> attach -> run... -> end
 *
 * `begin` fixes the revision R and the compact revision K. `collect` builds the keep set
 * (mvcc/revset.h) in steps. Only records with main <= K are tested against the set, so it holds
 * only keys whose newest revision <= R is at or below K.
 *
 * As in etcd, a state without live keys has several valid hashes. Its keep set is empty, so HashKV
 * covers every remaining record, including those that were live at K. The compaction hash of the
 * same revision omits them if it keeps tombstones. An etcd member that is still removing records up
 * to K returns a third value. Such hashes are marked `depends_on_compaction`; comparing them would
 * report a healthy cluster as corrupt.
 *
 * Invariants:
 * - H1: no record is removed between begin and attach.
 * - H2: the revision stays held until end.
 * - H3: the keep set is complete before the first record is hashed.
 *
 * Ownership: the caller owns a struct mvcc_hash from begin to end.
 * Thread: main. mvcc_hash_run and the functions that take a bolt_tx may run on any thread.
 * See storage-formats 5.3, 6.5, 6.6; test/unit/mvcc/hash_test.c.
 */
#ifndef MVCC_HASH_H
#define MVCC_HASH_H

#include "mvcc/mvcc.h"

struct mvcc_hash_value {
    uint32_t hash;
    int64_t compact_rev;
    int64_t rev;
    bool depends_on_compaction; /* members with equal data may differ; do not compare */
};

struct mvcc_hash;

enum { MVCC_HASH_STEP_KEYS = 2048 }; /* keys collected per loop iteration, about 0.5 ms */

/* Starts HashKV at `rev` (0 = current).
 *
 * Returns 0 and sets *out if a computation was started. Returns 1 and sets *cached if a compaction
 * hash for `rev` is cached; pass cached == NULL to bypass the cache. Errors: ERR_RPC_COMPACTED,
 * ERR_RPC_FUTURE_REV. */
MUST_USE int mvcc_hash_begin(struct mvcc_store *s, int64_t rev, struct mvcc_hash_value *cached,
                             struct mvcc_hash **out);
/* Makes a hash that has just begun skip what a compaction at `compact_rev` would remove. Has no
 * effect if the store has compacted further. */
void mvcc_hash_assume_compaction(struct mvcc_hash *h, int64_t compact_rev);
/* Starts the hash of the pending compaction. Requires the state MVCC_COMPACT_HASH. */
struct mvcc_hash *mvcc_compact_hash_begin(struct mvcc_store *s);
/* Returns true if a compaction to `rev` was applied and its hash is not cached yet. */
bool mvcc_compact_hash_is_pending(const struct mvcc_store *s, int64_t rev);
/* Makes later mvcc_hash_run calls return ERR_CLOSED. Safe while another thread runs the hash. */
void mvcc_hash_cancel(struct mvcc_hash *h);
/* Visits up to `keys_max` keys for the keep set. Returns 0 when done, otherwise ERR_AGAIN. */
MUST_USE int mvcc_hash_collect(struct mvcc_hash *h, size_t keys_max);
/* Reports that the caller has acquired a view with everything written before begin. Compaction may
 * remove records again, unless it is waiting for this hash. */
void mvcc_hash_attach(struct mvcc_hash *h);
/* Hashes up to `records_max` records. Pass the same source on every call.
 *
 * Returns 0 when done, ERR_AGAIN to continue, ERR_CLOSED if canceled, ERR_MALFORMED for an invalid
 * revision key, or the source's error. */
MUST_USE int mvcc_hash_run(struct mvcc_hash *h, const struct mvcc_source *records,
                           size_t records_max);
/* Returns the hash. Valid only after mvcc_hash_run has returned 0. */
struct mvcc_hash_value mvcc_hash_result(const struct mvcc_hash *h);
/* Releases the revision and frees `h`. A completed compaction hash is cached if `is_ok`; the
 * compaction proceeds in either case. */
void mvcc_hash_end(struct mvcc_hash *h, bool is_ok);
/* Lets the pending compaction proceed without a hash. */
void mvcc_compact_hash_skip(struct mvcc_store *s);

/* Copies the cached compaction hashes to `out`, oldest first, and returns their number. */
size_t mvcc_hash_list_cached(const struct mvcc_store *s,
                             struct mvcc_hash_value out[MVCC_HASHES_MAX]);

/* Computes HashKV of an offline database file at `rev` (0 = newest), for `cairnutl hashkv`.
 *
 * compact_rev  hash as if compacted to this revision, or to the file's if that is higher.
 * out_current  receives the file's current revision.
 *
 * Errors: ERR_RPC_COMPACTED, ERR_RPC_FUTURE_REV, read errors. */
MUST_USE int mvcc_hash_file(struct bolt_tx *tx, int64_t rev, int64_t compact_rev,
                            struct mvcc_hash_value *out, int64_t *out_current);

/* Computes Maintenance.Hash (storage-formats 6.6) over all buckets, excluding
 * meta/consistent_index, meta/term and meta/storageVersion. Returns 0 or a read error. */
MUST_USE int mvcc_hash_all(struct bolt_tx *tx, uint32_t *out);

/* The fields of `snapshot status` (storage-formats 5.3). */
struct mvcc_file_status {
    uint32_t hash;
    int64_t revision;
    uint64_t key_count;  /* live keys; reported by etcd 3.6 and later */
    uint64_t pair_count; /* entries in all buckets; reported by etcd 3.5 */
    bool has_empty_key;  /* key_count includes the record of a revision bump, as in etcd */
};
/* Scans the whole file and computes its snapshot status. Returns 0, a read error, or ERR_CORRUPT or
 * ERR_MALFORMED for an invalid record. */
MUST_USE int mvcc_file_status(struct bolt_tx *tx, struct mvcc_file_status *out);

struct wire_kv;
/* Calls `visit` with the current version of each key of a file, in the order of their revisions.
 * `kv` is valid during the call. Reads all records twice, and holds their index in memory.
 * Returns 0, the first nonzero result of `visit`, or an error of mvcc_file_status. */
MUST_USE int mvcc_file_each_key(struct bolt_tx *tx,
                                int (*visit)(void *arg, const struct wire_kv *kv), void *arg);

#endif
