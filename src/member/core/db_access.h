/* SPDX-License-Identifier: Apache-2.0
 *
 * The operations on the core's database that are available outside the core and the driver.
 *
 * Each function uses this member's applied state, which may lag behind the leader's. None blocks or
 * changes replicated state: writes and linearizable reads are requests (core/request.h).
 *
 * Ownership: a borrowed pointer becomes invalid when a snapshot replaces the database
 * (core_ready.db_replaced).
 * Thread: main.
 */
#ifndef CORE_DB_ACCESS_H
#define CORE_DB_ACCESS_H

#include "bolt/whole_file.h"
#include "core/core.h"

/* ---- authentication and authorization ---- */

/* Returns true if authentication is enabled. */
bool core_auth_is_enabled(struct core *c);
/* Returns the auth revision, which increases with each change of users, roles or permissions. */
uint64_t core_auth_revision(struct core *c);
/* Determines the user of `creds`, as auth_identify does. `now_ms` is monotonic. `out->user` is
 * borrowed from `creds` or the token table. Returns ERR_RPC_INVALID_AUTH_TOKEN. */
MUST_USE int core_auth_identify(struct core *c, const struct auth_credentials *creds,
                                uint64_t now_ms, struct auth_info *out);
/* Returns 0 if auth is disabled or the user has the root role, or the error of auth_check_root. */
MUST_USE int core_auth_check_root(struct core *c, const struct auth_info *info);
/* Returns 0 if auth is disabled or the user is authenticated, or ERR_RPC_USER_EMPTY. */
MUST_USE int core_auth_check_authenticated(struct core *c, const struct auth_info *info);
/* Returns 0 if auth is disabled or the user may read all of [key, range_end), or the error of
 * auth_check_read. */
MUST_USE int core_auth_check_read(struct core *c, const struct auth_info *info, struct slice key,
                                  struct slice range_end);
/* Like core_auth_check_read, for writing one key. */
MUST_USE int core_auth_check_write(struct core *c, const struct auth_info *info, struct slice key);
/* See auth_is_grant_shadowed. */
bool core_auth_is_grant_shadowed(struct core *c, struct slice role, struct slice perm);
/* Sets `*out_hash` to the bcrypt hash of user `name`. It is valid until the next entry is applied.
 * Returns 0 or the error of auth_get_password_hash. */
MUST_USE int core_auth_password_hash(struct core *c, struct slice name, struct slice *out_hash);
/* Logs in a user whose password the caller has verified, without a Raft entry. It is for a fenced
 * member, which cannot propose. Appends the simple token, which only this member knows, to `out`.
 * `prefix` is its random part, and `now_ms` is monotonic. Returns 0 or the error of auth_login. */
MUST_USE int core_auth_login_locally(struct core *c, struct slice name, struct slice prefix,
                                     uint64_t now_ms, struct buf *out);
/* Returns the token provider (auth/token.h), or NULL if there is none. Tokens are not replicated,
 * and the provider survives a replacement of the database. */
struct auth_tokens *core_auth_tokens(struct core *c);

/* ---- leases ---- */

/* Returns the number of leases. */
size_t core_lease_count(struct core *c);
/* Returns the number of keys that have a lease. */
size_t core_leased_key_count(struct core *c);
/* Copies the ID and expiry of every lease, unordered, to `out`, which must hold core_lease_count
 * elements. */
void core_lease_times(struct core *c, struct lease_time *out);
/* Fills `out` with the TTLs of lease `id`. `now_ms` is monotonic. Returns
 * ERR_RPC_LEASE_NOT_FOUND. */
MUST_USE int core_lease_info(struct core *c, int64_t id, uint64_t now_ms, struct lease_info *out);
/* Creates a point-in-time copy of the keys of an existing lease, and returns their number. Release
 * the copy with lease_copy_release. */
size_t core_lease_copy_keys(struct core *c, int64_t id, struct lease_copy *out);
/* Returns true if this member is the primary lessor, which tracks lease expiry. */
bool core_is_primary_lessor(struct core *c);

/* ---- cost estimates, for rejecting a request before it is proposed ---- */

/* See mvcc_delete_write_bytes. */
uint64_t core_delete_write_bytes(struct core *c, const struct wire_delete_req *req);
/* See mvcc_check_write_memory. */
MUST_USE int core_check_write_memory(struct core *c, uint64_t write_bytes);
/* See mvcc_put_check_lease_size. */
MUST_USE int core_put_check_lease_size(struct core *c, const struct wire_put_req *req);
/* See mvcc_txn_check_lease_sizes. */
MUST_USE int core_txn_check_lease_sizes(struct core *c, const struct wire_txn_req *req);
/* Estimates the work and the memory of `req` (mvcc_txn_cost). The result reveals nothing
 * about keys that the user `info` may delete but not read. */
struct mvcc_txn_cost core_txn_cost(struct core *c, const struct auth_info *info,
                                   const struct wire_txn_req *req);

/* ---- statistics ---- */

/* Returns the number of live keys. */
uint64_t core_key_count(struct core *c);
/* Writes up to `max` of the largest key prefixes to `out`, largest first, and returns their number.
 * The results point into `storage`. Takes about 1 ms (mvcc_largest). */
size_t core_largest(struct core *c, enum mvcc_grouping by, struct buf *storage,
                    struct mvcc_usage *out, size_t max);
/* Returns the counters of key-value operations; borrowed. */
const struct mvcc_counts *core_op_counts(struct core *c);
/* Returns the histogram of granted lease TTLs; borrowed. */
const struct lease_ttls *core_lease_ttls(struct core *c);
/* Returns the number of open read transactions of the database. */
uint32_t core_open_views(struct core *c);

/* ---- integrity checks and repair ---- */

/* Acquires a read-only view of the last commit, which any thread may read. It survives a
 * replacement of the database. Release it with backend_view_release. */
struct backend_view *core_acquire_view(struct core *c);
/* Copies the cached compaction hashes to `out`, oldest first, and returns their number. */
size_t core_compaction_hashes(struct core *c, struct mvcc_hash_value out[MVCC_HASHES_MAX]);
/* Returns the counts of corrupt pages in the database file (bolt_db_corruption). */
struct bolt_corruption core_db_corruption(struct core *c);
/* Returns a value that identifies the open database, for comparison only. It changes when a
 * snapshot replaces the database. */
uintptr_t core_db_identity(struct core *c);
/* Rebuilds the corrupt leaf `missing` from the `count` records in `items`. `missing` must come from
 * the current database (core_db_identity). Returns 0 or the error of bolt_page_repair. */
MUST_USE int core_repair_page(struct core *c, const struct bolt_missing_page *missing,
                              const struct bolt_item *items, size_t count);

/* ---- backup ---- */

/* Returns the revision above which compaction has removed no record, or -1 if it has never removed
 * one. */
int64_t core_history_rev(struct core *c);
/* Returns the first revision that is still in the write buffer, and therefore in no view. Returns
 * INT64_MAX if there is none. */
int64_t core_first_buffered_rev(struct core *c);
/* Returns true if a view would contain the applied entry `index`. Otherwise requests a commit
 * without waiting for the batch interval. */
bool core_poll_index_committed(struct core *c, raft_index index);
/* Returns the MVCC store, for the backup uploader only; borrowed. The uploader follows the store's
 * history and holds revisions against compaction. Narrow functions would only rename that
 * interface. */
struct mvcc_store *core_store_for_backup(struct core *c);

#endif
