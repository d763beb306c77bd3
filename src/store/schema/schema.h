/* SPDX-License-Identifier: Apache-2.0
 *
 * The database schema: bucket names, and the keys and values of every bucket except `key`.
 *
 * Every name and byte must match etcd 3.5 to 3.7, so no other module hard-codes them. Encoders
 * append to the caller's buffer. There are three kinds of writers:
 *
 *   schema_put_*        write the effects of applied entries to the backend (main thread)
 *   schema_batch_put_*  add the metadata that belongs in every commit
 *   schema_tx_*         write directly to a bolt transaction, for offline tools
 *
 * Functions that take a bolt transaction run on the thread that owns it and may return its errors.
 * The SCHEMA_*_MAX limits bound the memory that a corrupt file can consume. The number of leases is
 * not limited.
 *
 * See storage-formats 2; test/unit/schema/.
 */
#ifndef SCHEMA_SCHEMA_H
#define SCHEMA_SCHEMA_H

#include "backend/backend.h"
#include "base/arena.h"
#include "bolt/bolt.h"
#include "raft/types.h"
#include "schema/compat_version.h"

enum schema_bucket {
    SCHEMA_KEY = BACKEND_BUCKET_KEY,
    SCHEMA_META,
    SCHEMA_LEASE,
    SCHEMA_ALARM,
    SCHEMA_AUTH,
    SCHEMA_AUTH_USERS,
    SCHEMA_AUTH_ROLES,
    SCHEMA_MEMBERS,
    SCHEMA_MEMBERS_REMOVED,
    SCHEMA_CLUSTER,
    SCHEMA_BUCKET_COUNT,
};

/* Indexed by enum schema_bucket. For backend_options.bucket_names. */
extern const char *const SCHEMA_BUCKET_NAMES[SCHEMA_BUCKET_COUNT];

enum {
    SCHEMA_ID_KEY_MAX = 17, /* hex ID and NUL */
    SCHEMA_LEASE_KEY_BYTES = 8,
    SCHEMA_MEMBERS_MAX = 4096, /* far above RAFT_MEMBERS_MAX voters and learners */
};

/* ---- encoding ---- */

/* Formats a member ID as a bucket key, in lowercase hex without leading zeros. Returns its
 * length. */
size_t schema_id_key(uint64_t id, char out[SCHEMA_ID_KEY_MAX]);
/* Parses a member ID of up to 16 hex digits in either case. Returns ERR_MALFORMED. */
MUST_USE int schema_id_parse(struct slice text, uint64_t *out);

/* Appends the JSON value of meta/confState. */
void schema_conf_state_encode(struct buf *out, const struct raft_conf_state *cs);
/* Parses meta/confState. Fails on invalid JSON or more than RAFT_MEMBERS_MAX IDs in a list. */
MUST_USE int schema_conf_state_decode(struct slice json, struct raft_conf_state *out);

struct schema_downgrade {
    bool enabled;
    char target[SEMVER_TEXT_MAX]; /* such as "3.5.0", or "" */
};

/* Appends the JSON value of cluster/downgrade. */
void schema_downgrade_encode(struct buf *out, const struct schema_downgrade *d);
/* Parses cluster/downgrade. Fails on invalid JSON or an oversized target version. */
MUST_USE int schema_downgrade_decode(struct slice json, struct schema_downgrade *out);

enum schema_alarm_type {
    SCHEMA_ALARM_NONE = 0,
    SCHEMA_ALARM_NOSPACE = 1,
    SCHEMA_ALARM_CORRUPT = 2
};

struct schema_alarm {
    uint64_t member_id;
    int32_t type; /* enum schema_alarm_type; unknown values are kept */
    /* True if the member raised the alarm because of its quota and will clear it automatically.
     * Stored in the value, which etcd leaves empty and never reads. An alarm written by etcd
     * therefore counts as raised by an operator. */
    bool is_by_quota;
};

/* Appends the key of an alarm, an encoded AlarmMember. */
void schema_alarm_encode(struct buf *out, struct schema_alarm a);
/* Decodes the key of an alarm; `is_by_quota` is false. Returns ERR_MALFORMED. */
MUST_USE int schema_alarm_decode(struct slice key, struct schema_alarm *out);

struct schema_lease {
    int64_t id;
    int64_t ttl_s;
    int64_t remaining_ttl_s; /* 0 = no checkpoint */
};

/* Appends a leasepb.Lease. */
void schema_lease_encode(struct buf *out, const struct schema_lease *l);
/* Decodes a leasepb.Lease. Returns ERR_MALFORMED. */
MUST_USE int schema_lease_decode(struct slice value, struct schema_lease *out);

/* ---- loading at startup ---- */

/* An entry of the members bucket. member/membership parses the JSON. */
struct schema_member_record {
    uint64_t id;
    struct slice json; /* in the arena of struct schema_boot */
};

/* The contents of all buckets except `key` and the auth buckets. It owns its arrays. */
struct schema_boot {
    /* In a file from etcd, the index, the term, the members and the cluster version may be absent
     * or stale until member/driver/db_repair.h has corrected them. */
    uint64_t consistent_index;
    uint64_t term;
    bool has_conf_state;
    /* may be stale; never use it as Raft's configuration (storage-formats 2.4) */
    struct raft_conf_state conf_state;
    /* stored or detected (storage-formats 2.6); none = unknown */
    struct semver storage_version;
    bool has_storage_version;      /* meta/storageVersion exists and is valid */
    struct semver cluster_version; /* none = not set */
    bool has_downgrade;
    struct schema_downgrade downgrade;
    int64_t scheduled_compact_rev; /* main revision; 0 = none */
    int64_t finished_compact_rev;
    struct schema_member_record *members;
    size_t member_count;
    uint64_t *removed;
    size_t removed_count;
    struct schema_alarm *alarms;
    size_t alarm_count;
    struct schema_lease *leases;
    size_t lease_count;
    struct arena arena;
    const char *failed_bucket; /* after a failure: the bucket that could not be read */
};

/* Loads `out` from `tx`. Missing buckets count as empty. An invalid confState or storageVersion
 * counts as absent. Returns ERR_CORRUPT for any other invalid value or too many entries, or
 * ERR_NOMEM. Call schema_boot_deinit() even after a failure. */
MUST_USE int schema_boot_load(struct bolt_tx *tx, struct schema_boot *out);
/* Frees everything that was loaded. */
void schema_boot_deinit(struct schema_boot *b);
/* Sets `*out` to the main revision of the newest record in the `key` bucket, or to 0 if the bucket
 * is empty or missing. Returns ERR_MALFORMED if the last key is not a revision. */
MUST_USE int schema_last_revision(struct bolt_tx *tx, int64_t *out);
/* Calls `each` for every key-value pair of a bucket, in key order. Skips nested buckets. Stops at
 * the first nonzero result and returns it, or 0 for ERR_END. The slices are valid only during the
 * callback. A missing bucket counts as empty. */
MUST_USE int schema_bucket_walk(struct bolt_tx *tx, enum schema_bucket bucket,
                                int (*each)(void *arg, struct slice key, struct slice value),
                                void *arg);
/* Decodes one pair of the `auth` bucket into `*enabled` or `*revision`. Ignores other keys. Returns
 * ERR_CORRUPT for an invalid revision. */
MUST_USE int schema_auth_decode(struct slice key, struct slice value, bool *enabled,
                                uint64_t *revision);

/* ---- metadata of every commit: call from backend_options.on_batch ---- */

/* Writes meta/consistent_index and, if it is nonzero, meta/term. Does nothing if `index` is 0. */
void schema_batch_put_index(struct backend_batch *batch, uint64_t index, uint64_t term);
/* Writes meta/confState. */
void schema_batch_put_conf_state(struct backend_batch *batch, const struct raft_conf_state *cs);

/* ---- effects of applied entries ---- */

/* Writes meta/storageVersion. */
void schema_put_storage_version(struct backend *b, struct semver v);
/* Deletes meta/storageVersion, which etcd 3.5 does not have. */
void schema_delete_storage_version(struct backend *b);
/* Applies a SET or DELETE step from compat_storage_next(). */
void schema_storage_step(struct backend *b, const struct compat_storage_step *step);
/* Writes cluster/clusterVersion. */
void schema_put_cluster_version(struct backend *b, struct semver v);
/* Writes cluster/downgrade. */
void schema_put_downgrade(struct backend *b, const struct schema_downgrade *d);
/* Stores an alarm. */
void schema_put_alarm(struct backend *b, struct schema_alarm a);
/* Deletes the alarm with this member and type. */
void schema_delete_alarm(struct backend *b, struct schema_alarm a);
/* Writes auth/authEnabled. */
void schema_put_auth_enabled(struct backend *b, bool enabled);
/* Writes auth/authRevision, which must be positive. */
void schema_put_auth_revision(struct backend *b, uint64_t rev);
/* Stores an encoded authpb.User under `name`. */
void schema_put_user(struct backend *b, struct slice name, struct slice user);
/* Deletes a user. */
void schema_delete_user(struct backend *b, struct slice name);
/* Stores an encoded authpb.Role under `name`. */
void schema_put_role(struct backend *b, struct slice name, struct slice role);
/* Deletes a role. */
void schema_delete_role(struct backend *b, struct slice name);
/* Stores a member's JSON in the members bucket. */
void schema_put_member(struct backend *b, uint64_t id, struct slice json);
/* Deletes a member from `members` and records it in `members_removed`. */
void schema_remove_member(struct backend *b, uint64_t id);

/* ---- direct writes to a bolt transaction, for tools (restore, migrate) ---- */

/* Creates the buckets that are missing. */
MUST_USE int schema_tx_create_buckets(struct bolt_tx *tx);
/* Writes one key-value pair and creates the bucket if needed. */
MUST_USE int schema_tx_put(struct bolt_tx *tx, enum schema_bucket bucket, struct slice key,
                           struct slice value);
/* Writes meta/consistent_index, which must not be 0, and meta/term if it is nonzero. */
MUST_USE int schema_tx_put_index(struct bolt_tx *tx, uint64_t index, uint64_t term);
/* Stores a member's JSON in the members bucket. */
MUST_USE int schema_tx_put_member(struct bolt_tx *tx, uint64_t id, struct slice json);
/* Records a member ID in `members_removed`. */
MUST_USE int schema_tx_put_removed(struct bolt_tx *tx, uint64_t id);
/* Writes cluster/clusterVersion. */
MUST_USE int schema_tx_put_cluster_version(struct bolt_tx *tx, struct semver v);
/* Empties `members` and `members_removed` (storage-formats 5.4, step 5). */
MUST_USE int schema_tx_clear_members(struct bolt_tx *tx);
/* Deletes all alarms. They refer to members, which do not exist in a restored cluster. */
MUST_USE int schema_tx_clear_alarms(struct bolt_tx *tx);
/* Deletes all leases. Keys that refer to them remain and never expire. */
MUST_USE int schema_tx_clear_leases(struct bolt_tx *tx);
/* Writes auth/authEnabled. */
MUST_USE int schema_tx_put_auth_enabled(struct bolt_tx *tx, bool enabled);
/* Writes meta/scheduledCompactRev. */
MUST_USE int schema_tx_put_scheduled_compact(struct bolt_tx *tx, int64_t rev);
/* Writes meta/storageVersion, or deletes it if `v` is none. */
MUST_USE int schema_tx_put_storage_version(struct bolt_tx *tx, struct semver v);

/* ---- key names in the meta, auth and cluster buckets ---- */

#define SCHEMA_META_CONSISTENT_INDEX "consistent_index"
#define SCHEMA_META_TERM "term"
#define SCHEMA_META_CONF_STATE "confState"
#define SCHEMA_META_STORAGE_VERSION "storageVersion"
#define SCHEMA_META_SCHEDULED_COMPACT "scheduledCompactRev"
#define SCHEMA_META_FINISHED_COMPACT "finishedCompactRev"
#define SCHEMA_AUTH_ENABLED_KEY "authEnabled"
#define SCHEMA_AUTH_REVISION_KEY "authRevision"
enum { SCHEMA_AUTH_REVISION_FIRST = 1 };
#define SCHEMA_CLUSTER_VERSION_KEY "clusterVersion"
#define SCHEMA_DOWNGRADE_KEY "downgrade"
#define SCHEMA_ALARM_BY_QUOTA "quota"

#endif
