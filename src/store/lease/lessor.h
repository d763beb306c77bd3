/* SPDX-License-Identifier: Apache-2.0
 *
 * The lessor: grants, renews and expires leases, and tracks the keys attached to them.
 *
 * The `lease` bucket stores each lease's ID, TTL and checkpointed remaining TTL. Attached keys
 * follow from KeyValue.lease, and mvcc reports them with lessor_attach() and lessor_detach().
 *
 * Members' clocks differ, so only the primary (the Raft leader) tracks expiry. lessor_expired()
 * lists expired leases, and the caller revokes them through Raft. A new leader does not know about
 * earlier renewals, so it restarts every TTL. All `now_ms` arguments are monotonic milliseconds.
 *
 * Invariants:
 * I1  The expiry heap contains exactly the leases that have an expiry time.
 * I2  Only a primary has expiry times.
 *
 * Ownership: keys are copied. The lessor owns each struct lease until it is removed.
 * Limits: LIMIT_LEASE_TTL_S, LEASE_EXPIRED_MAX, LEASE_REVOKE_RATE.
 * Thread: main.
 * See storage-formats 2.1; client-api 2.3; peer-protocol 4.8; test/unit/lease/lessor_test.c.
 */
#ifndef LEASE_LESSOR_H
#define LEASE_LESSOR_H

#include <stdbool.h>
#include <stdint.h>

#include "backend/backend.h"
#include "base/slice.h"
#include "lease/lease_copy.h"

enum {
    LEASE_EXPIRED_MAX = 500, /* revocations per scan, and in flight */
    /* per second; with this many leases, promotion spreads expiries */
    LEASE_REVOKE_RATE = 1000,
    /* the caller's scan interval; a scan that hits LEASE_EXPIRED_MAX resumes at the next tick */
    LEASE_SCAN_MS = 500,
    LEASE_RETRY_MS = 3000,         /* delay before an expired lease is listed again */
    LEASE_CHECKPOINT_MS = 300000,  /* default checkpoint interval */
    LEASE_CHECKPOINT_BATCH = 1000, /* checkpoints per Raft entry */
};

struct lease;
struct lessor;

struct lessor_options {
    struct backend *backend;
    unsigned bucket_lease;  /* the backend's ID for the `lease` bucket */
    int64_t min_ttl_s;      /* ceil(1.5 x election timeout) */
    bool is_checkpointing;  /* the LeaseCheckpoint feature gate */
    uint32_t checkpoint_ms; /* 0 = LEASE_CHECKPOINT_MS */
};

/* Creates an empty lessor that is not primary. Copies `opts`. */
struct lessor *lessor_create(const struct lessor_options *opts);
/* Frees the lessor and its leases. Accepts NULL. */
void lessor_destroy(struct lessor *l);

/* Removes all leases from memory, before they are reloaded with lessor_load(). */
void lessor_reset(struct lessor *l);
/* Loads one key-value pair of the `lease` bucket. Call before mvcc restores the keys. Raises the
 * TTL to the minimum. The lease has no expiry time until lessor_promote() or a renewal. Returns
 * ERR_MALFORMED for an invalid or duplicate lease. */
MUST_USE int lessor_load(struct lessor *l, struct slice key, struct slice value);

/* ---- changes made by applied entries ---- */

/* Creates and persists a lease. `*out_ttl_s` is `ttl_s`, raised to the minimum. Returns
 * ERR_RPC_LEASE_NOT_FOUND (ID 0), ERR_RPC_LEASE_TTL_TOO_LARGE or ERR_RPC_LEASE_EXISTS. */
MUST_USE int lessor_grant(struct lessor *l, int64_t id, int64_t ttl_s, uint64_t now_ms,
                          int64_t *out_ttl_s);
/* Removes a lease from memory and from the bucket. Its keys must already be deleted
 * (mvcc_apply_lease_revoke). Returns ERR_RPC_LEASE_NOT_FOUND. */
MUST_USE int lessor_remove(struct lessor *l, int64_t id);
/* Creates or changes a lease of a standby, which is never primary, and clears its checkpoint. A
 * `ttl_s` of 0 removes the lease, unless it has keys. Ignores an invalid ID or TTL. */
void lessor_copy(struct lessor *l, int64_t id, int64_t ttl_s);
/* Records the remaining TTL of a lease. Ignores unknown IDs. `is_persisted` also writes it to the
 * bucket; set it if the cluster version is at least 3.6 or the persist flag is on. */
void lessor_checkpoint(struct lessor *l, int64_t id, int64_t remaining_ttl_s, bool is_persisted,
                       uint64_t now_ms);

/* ---- keys ---- */

/* Returns true if the lease exists. */
bool lessor_has(const struct lessor *l, int64_t id);
/* Attaches `key`, which must not be attached to this lease yet. Returns false if the lease does not
 * exist. */
bool lessor_attach(struct lessor *l, int64_t id, struct slice key);
/* Detaches `key`. Ignores an unknown lease or key. */
void lessor_detach(struct lessor *l, int64_t id, struct slice key);
/* Returns the number of attached keys, or 0 for an unknown lease. */
size_t lessor_key_count(struct lessor *l, int64_t id);
/* Returns the total length of the attached keys, or 0 for an unknown lease. */
uint64_t lessor_key_bytes(struct lessor *l, int64_t id);
/* Returns attached key `i` in byte order. The lease must exist and have more than `i` keys. It is
 * valid until the lease's next attach or detach. */
struct slice lessor_key_at(struct lessor *l, int64_t id, size_t i);
/* Creates a point-in-time copy of the keys of an existing lease. This is cheap even for a million
 * keys. Release it with lease_copy_release(). */
void lessor_keys_copy(struct lessor *l, int64_t id, struct lease_copy *out);

/* ---- expiry (primary only) ---- */

/* Restarts the next batch of leases after lessor_promote(). Returns true if more remain. A lease
 * does not expire until it has been restarted. */
bool lessor_promote_step(struct lessor *l);
/* Makes this lessor the primary. Each lease restarts with its checkpointed or full TTL plus
 * `extend_ms`, or later if there are at least LEASE_REVOKE_RATE leases and too many would expire in
 * one second. Only the first batch is restarted here; call lessor_promote_step() until it returns
 * false. */
void lessor_promote(struct lessor *l, uint64_t now_ms, uint64_t extend_ms);
/* Ends the primary role and clears all expiry times. */
void lessor_demote(struct lessor *l);
/* Postpones all expiries and checkpoints by `ms`, which have passed since the last call with a
 * time. Takes constant time. */
void lessor_credit(struct lessor *l, uint64_t ms);
/* Returns true between lessor_promote() and lessor_demote(). */
bool lessor_is_primary(const struct lessor *l);

/* Renews a lease for `*out_ttl_s` seconds. Set `*checkpoint_seq` to 0 before the first call.
 *
 * If the call returns 0 and `*checkpoint_seq` is nonzero, the lease is not renewed yet, because a
 * checkpoint would shorten it after a leader change. Propose a checkpoint with a remaining TTL of
 * 0. Once it is applied, call again with the same `*checkpoint_seq`.
 *
 * Returns ERR_RPC_NOT_PRIMARY_LESSOR, ERR_RPC_LEASE_NOT_FOUND, or ERR_AGAIN if the lease has
 * expired and is being revoked. After ERR_AGAIN, wait for the revocation and respond with TTL 0. */
MUST_USE int lessor_renew(struct lessor *l, int64_t id, uint64_t now_ms, int64_t *out_ttl_s,
                          uint64_t *checkpoint_seq);
/* Writes the IDs of up to min(`max`, LEASE_EXPIRED_MAX) expired leases and returns their number. A
 * lease that still exists after LEASE_RETRY_MS is listed again. */
size_t lessor_expired(struct lessor *l, uint64_t now_ms, int64_t *out_ids, size_t max);
/* Returns when lessor_expired() will next list a lease, or UINT64_MAX if never. */
uint64_t lessor_next_expiry_ms(const struct lessor *l);

struct lease_checkpoint {
    int64_t id;
    int64_t remaining_ttl_s;
};
/* Writes up to `max` checkpoints that are due and returns their number. The caller proposes
 * them. */
size_t lessor_checkpoints(struct lessor *l, uint64_t now_ms, struct lease_checkpoint *out,
                          size_t max);

/* ---- queries ---- */

struct lease_info {
    int64_t id;
    int64_t granted_ttl_s;
    int64_t remaining_ttl_s; /* from the last checkpoint; 0 = none */
    int64_t expires_in_s;    /* truncated; <= 0 once expired; the full TTL without an expiry time */
};

/* Fills `out` for lease `id`. Returns ERR_RPC_LEASE_NOT_FOUND. */
MUST_USE int lessor_info(const struct lessor *l, int64_t id, uint64_t now_ms,
                         struct lease_info *out);
/* Returns the number of leases. */
size_t lessor_count(const struct lessor *l);
/* Returns the number of keys that have a lease. */
size_t lessor_key_total(const struct lessor *l);

enum { LEASE_TTL_BUCKETS = 24 /* upper bounds 1, 2, 4, ... s, plus an overflow bucket */ };
/* Histogram of the TTLs granted by lessor_grant(). */
struct lease_ttls {
    uint64_t counts[LEASE_TTL_BUCKETS + 1];
    uint64_t sum_s;
};
/* Returns the TTL histogram, which the lessor owns. */
const struct lease_ttls *lessor_ttls(const struct lessor *l);
struct lease_time {
    uint64_t expiry_ms; /* for ordering only; UINT64_MAX = none */
    int64_t id;
};
/* Copies the ID and expiry of every lease, unordered, to `out`, which must hold lessor_count()
 * elements. This is a single memcpy. */
void lessor_times(const struct lessor *l, struct lease_time *out);
/* Sorts by expiry, then by ID. Thread: any. */
void lease_times_sort(struct lease_time *times, size_t count);
/* Asserts the invariants. */
void lessor_check(const struct lessor *l);

#endif
