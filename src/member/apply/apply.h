/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies committed Raft entries to the store and produces their results.
 *
 * Every member must reach the same state from the same entries, regardless of its load, its clock
 * or waiting clients. Entries are applied one at a time: apply_begin decodes, and apply_run makes
 * the changes. Both are repeated for an entry that needs several steps.
 *
 * The checks run in etcd's order: CORRUPT alarm, NOSPACE alarm, authorization, quota, store. The
 * quota rejects nothing here, because members whose files differ in size would diverge. The write
 * is applied and this member raises NOSPACE (client-api 2.5.1). etcd then reports an error for a
 * write that it has applied; Cairn reports success.
 *
 * Invariants:
 * - I1: A request that results in an error changes nothing (asserted for the revision). The
 *   exception is a response that is too large.
 * - I2: The same entries produce the same records on every member.
 *
 * Ownership: the entry's bytes are borrowed from apply_begin until its last apply_run.
 * Thread: main (asserted).
 * Errors: errors for the client are in apply_result.err. Errors that are returned, such as
 * ERR_CORRUPT, must stop the member, except for ERR_COLD and ERR_AGAIN.
 * See peer-protocol 4.6-4.11; client-api 2.5.1; test/unit/apply.
 */
#ifndef APPLY_APPLY_H
#define APPLY_APPLY_H

#include "auth/auth.h"
#include "lease/lessor.h"
#include "membership/member.h"
#include "mvcc/mvcc.h"
#include "mvcc/txn.h"
#include "raft/types.h"
#include "schema/schema.h"
#include "wire/kv.h"

struct apply;

struct apply_options {
    struct backend *backend;
    struct mvcc_store *store;
    struct lessor *lessor;
    struct auth_store *auth;
    struct membership *members;
    uint64_t member_id;
    const struct compat_state *compat_version; /* must outlive the applier */
    /* ignore attributes of IDs that were never members; not for a member of a live cluster */
    bool ignore_unknown_members;
    bool has_persisted_checkpoints; /* feature gate LeaseCheckpointPersist */
};

/* Creates an applier. Everything that `opts` points to must outlive it. */
struct apply *apply_create(const struct apply_options *opts);
/* Frees the applier. */
void apply_destroy(struct apply *a);
/* Loads one row of the alarm bucket at startup. */
void apply_alarm_load(struct apply *a, struct schema_alarm alarm);
/* Loads the stored cluster and storage versions at startup. */
void apply_versions_load(struct apply *a, struct semver cluster, struct semver storage);
/* Loads the stored downgrade state at startup. */
void apply_downgrade_load(struct apply *a, const struct schema_downgrade *d);

/* ---- applying an entry ---- */

struct apply_result {
    int err;            /* 0, or the ERR_RPC_* for the client */
    uint32_t which;     /* request type, WIRE_INTERNAL_* */
    int64_t rev;        /* revision for the response header */
    bool is_over_quota; /* this member must raise NOSPACE */
    /* this member's automatic NOSPACE deactivation removed an alarm that an operator had set
     * meanwhile */
    bool cleared_manual_alarm;
    bool is_compaction; /* a compaction to compact_rev was accepted */
    int64_t compact_rev;
    bool is_v2; /* a v2 request, which means that the cluster has an etcd 3.5 member */
    bool version_changed;
    /* the cluster version is decided for the first time (semver_is_undecided) */
    bool version_decided;
    /* the previous version was below 3.6, so the log may hold v2 requests, which crash etcd 3.7 */
    bool version_from_v2;
    bool version_lowered;   /* a Raft snapshot must be taken (peer-protocol 4.8) */
    bool downgrade_changed; /* a downgrade was enabled or canceled */
    bool published;         /* this member's own attributes were set */
    bool lease_granted;
    bool lease_removed;
    bool has_txn_succeeded; /* the txn took its success branch */
};

/* Returns the first key that an encoded entry names, or an empty slice, without decoding the rest.
 * Only a hint for prefetching. */
struct slice apply_first_key(struct slice data);
/* Decodes a normal, non-empty entry. Sets *out_id to its request ID, or 0 if it has none.
 * An error means that no etcd version writes such an entry, and the member must stop. */
MUST_USE int apply_begin(struct apply *a, struct slice data, uint64_t *out_id);

/* Local inputs for applying an entry. */
struct apply_context {
    uint64_t index;      /* of the entry */
    uint64_t now_ms;     /* this member's clock, for lease and token expiry */
    uint64_t used_bytes; /* backend_used_bytes, for the quota */
    int64_t quota_bytes; /* <= 0: no quota */
};
/* Applies the entry and fills `out`. Appends the response
 * fields to `body`, which is NULL if no client is waiting. Returns 0 even if the request is
 * rejected. After ERR_AGAIN and ERR_COLD the call must be repeated, as for mvcc_apply_put.
 * ERR_VERSION means that the entry sets a cluster version newer than this release supports. */
MUST_USE int apply_run(struct apply *a, const struct apply_context *ctx, struct buf *body,
                       struct apply_result *out);

/* ---- authorization, for entries and local reads (client-api 2.6.4) ---- */

/* Checks the compares and both branches of `txn`, including nested transactions. Returns 0 or the
 * first auth error. */
MUST_USE int apply_authorize_txn(struct apply *a, const struct auth_info *identity,
                                 const struct wire_txn_req *txn);
/* Checks a request before it is proposed, against the users and roles that this member has applied.
 * The same check runs at apply time and is authoritative. In addition, anonymous callers are
 * rejected even if the request names no key.
 *
 * which, body  the request as it would appear in the log entry; body is well-formed.
 * txn          the decoded body if `which` is WIRE_INTERNAL_TXN; otherwise unused.
 *
 * Returns 0 or the error that applying the entry would give. */
MUST_USE int apply_authorize_request(struct apply *a, const struct auth_info *identity,
                                     uint32_t which, struct slice body,
                                     const struct wire_txn_req *txn);
/* Returns true for requests about users, roles and authentication. */
bool apply_is_auth_request(uint32_t which);
/* Returns true if `txn` puts or deletes a key that the caller may not read. */
bool apply_writes_unreadable(struct apply *a, const struct auth_info *identity,
                             const struct wire_txn_req *txn);
/* Checks that the caller may write every key attached to lease `id`. An unknown lease passes. */
MUST_USE int apply_authorize_lease_write(struct apply *a, const struct auth_info *identity,
                                         int64_t id);
/* Like apply_authorize_lease_write, for reading. */
MUST_USE int apply_authorize_lease_read(struct apply *a, const struct auth_info *identity,
                                        int64_t id);

/* ---- alarms ---- */

/* Appends an AlarmRequest with which a member activates or deactivates its own NOSPACE alarm
 * because of its quota. The request is marked by a field that etcd ignores. Clients cannot set that
 * field, because service/maintenance.c encodes their requests again. */
void apply_encode_quota_alarm(struct buf *body, uint64_t member_id, bool is_active);
/* Appends an AlarmRequest without that mark, as an operator would send it. */
void apply_encode_manual_alarm(struct buf *body, struct schema_alarm alarm, bool is_active);

/* ---- replicated state ---- */

/* Returns the number of active alarms. */
size_t apply_alarm_count(const struct apply *a);
/* Returns active alarm `i`. */
struct schema_alarm apply_alarm_at(const struct apply *a, size_t i);
/* Returns true if any member has an active alarm of this type. */
bool apply_has_alarm(const struct apply *a, int32_t type);
/* Returns true if an alarm activation or deactivation was applied since apply_create. */
bool apply_has_changed_alarms(const struct apply *a);
/* Returns the cluster version. It is none (semver_is_none) until it is set. */
struct semver apply_cluster_version(const struct apply *a);
/* Returns the storage version, or none. */
struct semver apply_storage_version(const struct apply *a);
/* Returns the downgrade state. `enabled` is false if no downgrade is in progress. */
struct schema_downgrade apply_downgrade(const struct apply *a);
/* Migrates the storage version towards the cluster version (storage-formats 2.6). Called on each
 * change of the cluster version and every few seconds. */
void apply_storage_version_step(struct apply *a);
/* ---- quota costs in bytes, used before proposing and at apply time ---- */
enum { APPLY_GRANT_COST = 64 }; /* of a lease grant */
/* Returns the key and value sizes plus a fixed overhead. */
uint64_t apply_put_cost(const struct wire_put_req *put);
/* Returns the cost of the puts in the more expensive branch, including nested ones. */
uint64_t apply_txn_cost(const struct wire_txn_req *txn);

#endif
