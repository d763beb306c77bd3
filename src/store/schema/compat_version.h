/* SPDX-License-Identifier: Apache-2.0
 *
 * The compatibility version: which etcd minor version (3.5, 3.6 or 3.7) a member emulates, and
 * every behavior that depends on it.
 *
 * etcd does not start on data from a newer minor version. A member must therefore report, propose
 * and write exactly what one minor version does, until it is explicitly upgraded. Each version has
 * one struct compat_rules. Other code tests its fields and never compares version numbers.
 *
 * Thread: any. The rules are constants.
 * See architecture.md, Compatibility version; storage-formats 2.6, 2.7, 3.4; peer-protocol 0, 3.2, 6.5;
 * test/unit/schema/compat_version_test.c.
 */
#ifndef SCHEMA_COMPAT_VERSION_H
#define SCHEMA_COMPAT_VERSION_H

#include "base/slice.h"
#include "raft/raftpb.h"

enum compat_version {
    COMPAT_3_5 = 5,
    COMPAT_3_6 = 6,
    COMPAT_3_7 = 7,
    COMPAT_LATEST = COMPAT_3_7, /* used for a new data directory */
};

/* A version major.minor.patch. All zeros means "none". */
struct semver {
    uint32_t major;
    uint32_t minor;
    uint32_t patch;
};

enum { SEMVER_TEXT_MAX = 36 };

/* Parses a version such as "3.6.0", "v3.6" or "3.7.0-alpha.0+x". Missing parts are 0, and a suffix
 * is ignored. Returns 0 or ERR_MALFORMED. */
MUST_USE int semver_parse(struct slice text, struct semver *out);
/* Writes "major.minor.patch". */
void semver_format(struct semver v, char out[SEMVER_TEXT_MAX]);
/* Returns -1, 0 or 1 if `a` is lower than, equal to or higher than `b`. */
int semver_compare(struct semver a, struct semver b);
/* Returns true if all parts are 0. */
static inline bool semver_is_none(struct semver v)
{
    return v.major == 0 && v.minor == 0 && v.patch == 0;
}
/* Returns true if a cluster version is unset or is the provisional 3.0, which a leader sets
 * while it cannot reach all members (peer-protocol 6.4). Such a version implies nothing about
 * any member. */
static inline bool semver_is_undecided(struct semver cluster)
{
    return semver_is_none(cluster) || (cluster.major == 3 && cluster.minor == 0);
}

/* Everything that differs between the emulated etcd versions. */
struct compat_rules {
    enum compat_version compat_version;
    struct semver version;      /* X.Y.0, the cluster and storage version */
    const char *server_version; /* reported by Status, /version and peer headers */
    enum raftpb_encoding encoding;
    bool writes_storage_version;     /* 3.6+: meta/storageVersion exists */
    bool message_has_vote;           /* 3.6: raftpb.Message field 13 is always written */
    bool message_has_snapshot;       /* 3.5: an empty raftpb.Message field 9 is always written */
    bool start_needs_snap_file;      /* 3.5, 3.6: startup reads the `.snap` file's v2 JSON */
    bool accepts_v2_entries;         /* 3.5, 3.6; etcd 3.7 crashes on a v2 Request in the log */
    bool version_has_storage;        /* 3.6+: /version has the key "storage" */
    bool status_has_quota;           /* 3.6+: Status has dbSizeQuota and downgradeInfo */
    bool hash_kv_has_rev;            /* 3.6+: HashKV has hash_revision */
    bool accepts_unknown_alarm;      /* 3.6+: an unknown alarm type is stored; etcd 3.5 crashes */
    bool accepts_unknown_sort_order; /* 3.5: an unknown sort_order means key order */
    bool keys_only_keeps_lease;      /* 3.5, 3.6: keys_only results include the lease */
    bool root_role_as_stored;        /* 3.5: RoleGet returns the stored permissions of root */
    bool txn_puts_first;             /* 3.5: a Txn validates all puts before all ranges */
    /* 3.5, 3.6: a Txn put reports a missing key before a missing lease. */
    bool txn_key_before_lease;
};

/* Returns the constant rules of a valid compatibility version. */
const struct compat_rules *compat_rules(enum compat_version compat_version);

/* A member's current compatibility version. Each member has one, and only core/version changes it.
 * Other modules keep a pointer to it and read it on every use, on the main thread. */
struct compat_state {
    const struct compat_rules *rules;
    const struct compat_rules *pin; /* schema/compat_pin.h; NULL: not pinned */
};

/* Returns a constant state, for code that runs outside a member. */
const struct compat_state *compat_fixed(enum compat_version version);

/* Determines the compatibility version of an existing data directory as the higher of its storage
 * and cluster versions. Pass an absent version as zeros. Versions below 3.5 count as 3.5.
 *
 * Returns ERR_VERSION above 3.7, or ERR_NOT_FOUND if both are absent or undecided. */
MUST_USE int compat_detect(struct semver storage, struct semver cluster, enum compat_version *out);
/* Converts `v`, ignoring its patch number. Returns ERR_VERSION outside 3.5 to 3.7. */
MUST_USE int compat_from_semver(struct semver v, enum compat_version *out);

/* Returns the lowest version that a member of a cluster with this decided version may have: the
 * cluster version, clamped to 3.5 to 3.7. */
enum compat_version compat_lowest(struct semver cluster);
/* Returns the highest such version: one minor version above the cluster's, as during a rolling
 * upgrade, but at most 3.7. */
enum compat_version compat_highest(struct semver cluster);

/* ---- storage version (storage-formats 2.6) ---- */

enum compat_storage_action { COMPAT_STORAGE_KEEP, COMPAT_STORAGE_SET, COMPAT_STORAGE_DELETE };

struct compat_storage_step {
    enum compat_storage_action action;
    struct semver version; /* the version to write, for COMPAT_STORAGE_SET */
};

/* Computes the next step of the storage version toward the cluster version, one minor version at a
 * time. The step is COMPAT_STORAGE_KEEP if both are equal or the cluster version is undecided. A
 * member calls it when the cluster version changes and every 4 s.
 *
 * storage  result of compat_storage_detect().
 * wal_min  lowest version that can read the WAL since the last snapshot; none = any.
 *
 * Returns ERR_AGAIN if a downgrade must wait for a snapshot, ERR_NOT_FOUND if the storage version
 * is unknown (the database has no term yet), or ERR_VERSION outside 3.5 to 3.7. */
MUST_USE int compat_storage_next(struct semver storage, struct semver cluster,
                                 struct semver wal_min, struct compat_storage_step *out);
/* Returns meta/storageVersion if it is valid. Otherwise returns 3.5.0 if the database has a
 * consistent index and a term, and none if it does not. */
struct semver compat_storage_detect(struct slice storage_version, uint64_t consistent_index,
                                    uint64_t term);
/* Returns the lowest etcd version that can interpret the payload of a normal entry, or none if all
 * can. Among the requests of 3.5 to 3.7, only downgrade_version_test has a minimum (3.6, or the
 * version that it names). */
struct semver compat_entry_min_version(struct slice data);

#endif
