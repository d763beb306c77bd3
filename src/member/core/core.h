/* SPDX-License-Identifier: Apache-2.0
 *
 * The deterministic core of a member: it joins the Raft log (replica) and the state machine, and
 * tracks in-flight requests.
 *
 * The core performs no I/O, reads no clock and takes no lock. The server and the simulator
 * therefore run the same code, and each run is a function of its inputs.
 *
 * core_step consumes one event, which carries the current time. core_ready then returns the work
 * that all events since its last call have caused: WAL appends, a database batch, worker jobs, a
 * Raft snapshot to save, and replies. The caller (driver/driver.h) performs that work and reports
 * each completion as another event. This is the Ready pattern of etcd-io/raft.
 *
 *     write: request -> propose -> [append, sync] -> APPENDED -> commit -> apply -> reply
 *     read:  request -> ReadIndex -> wait for the applied index -> range plan ----> reply
 *
 * Invariants:
 * - I1 Entries are applied in index order, each exactly once.
 * - I2 A proposal succeeds only after it is applied. It is applied only when it is committed and
 *   locally durable.
 * - I3 No database batch contains an index above the synced end of the local WAL.
 * - I4 A Raft snapshot at index i is saved only after the database file holds i.
 *
 * Every request (core/request.h) is returned exactly once in core_ready.replies, even after a
 * cancellation. LIMIT_PENDING_REQUESTS, LIMIT_APPLY_GAP and LIMIT_WRITE_BUFFER_* bound the memory.
 * After a disk failure or corruption, core_ready.fatal is set and the member must stop.
 *
 * core/db_access.h has the queries on keys, leases, users and the database file.
 *
 * Thread: main. See architecture.md; client-api 2.0; peer-protocol 4.6; test/unit/core.
 */
#ifndef CORE_CORE_H
#define CORE_CORE_H

#include "core/request.h"
#include "replica/replica.h"

/* ---- configuration ---- */

struct core_config {
    struct replica_config replica; /* includes the member ID */
    uint64_t cluster_id;
    const char *name;               /* published at startup; copied */
    const char *const *client_urls; /* published at startup; copied */
    size_t client_url_count;
    /* the member's compatibility version; outlives the core, which is its only writer */
    struct compat_state *compat;
    /* raise the compatibility version at startup, like an etcd whose binary was upgraded */
    bool auto_upgrade;
    bool has_inherited_version; /* the cluster version comes from a restored snapshot */
    uint64_t request_bytes_max;
    uint32_t txn_ops_max;
    int64_t quota_bytes; /* <= 0: no quota */
    /* records per compaction batch; a large batch runs in slices */
    uint32_t compaction_batch;
    uint64_t compaction_sleep_ms; /* pause after a batch, divided among its slices */
    bool compact_hash_check;      /* gate CompactHashCheck: peers also get cached hashes */
    /* wall clock at startup; seeds request IDs (peer-protocol 4.1) */
    uint64_t request_id_seed_ms;
    uint32_t max_learners;
    uint32_t leader_priority; /* see priority.c */
    bool strict_reconfig_check;
    /* gate FastLeaseKeepAlive: renew a known lease without waiting for apply */
    bool fast_keep_alive;
    bool prioritize_revokes;     /* gate PriorityRequest: revocations use LIMIT_APPLY_GAP_REVOKE */
    bool ignore_unknown_members; /* see apply_options */
    /* gate LeaseCheckpointPersist: persist at any cluster version */
    bool has_persisted_checkpoints;
    bool discards_v2_data; /* discard v2 data instead of stopping (driver/v2_check.h) */
    bool is_read_only;     /* reject writes with ERR_RPC_READ_ONLY */
    /* Only WIRE_INTERNAL_STANDBY changes keys, leases and users, and leases do not expire
     * (docs/internals/standby.md). */
    bool is_standby;
};

enum { CORE_LEADER_PRIORITY_DEFAULT = 1, CORE_LEADER_PRIORITY_MAX = 100 };

/* The state recovered from the data directory (driver/boot.h). */
struct core_boot {
    /* the open database; the driver owns it, only the core modifies it */
    struct db_generation *db;
    const struct raft_boot *raft;
    uint64_t snapshot_index; /* of the newest Raft snapshot */
};

/* ---- snapshots between members (peer-protocol 2.9) ---- */

/* An outgoing MsgSnap. `view` is the database to send, and `meta` and `v2_json` were read from that
 * view. The caller of core_ready owns it, including the view's reference. */
struct core_snapshot_send {
    struct list_node node;
    uint64_t to;
    raft_term term; /* of the message */
    struct raft_snapshot_meta meta;
    struct buf v2_json;
    struct backend_view *view;
    bool is_for_resync;    /* the receiver requested it; it does not come from Raft */
    raft_index wait_index; /* private: the file must hold this index first */
    uint64_t start_ms;     /* private: end of the backoff */
};

/* Frees `s` and releases its view, if it still has one. `s` must not be in a list. */
void core_snapshot_send_free(struct core_snapshot_send *s);

/* ---- events ---- */

enum core_job_kind {
    /* Reads the uncached values in `fetch`. */
    CORE_JOB_FETCH,
    /* Computes `hash`, for HashKV or a compaction. */
    CORE_JOB_HASH,
    /* Hashes the whole database into `hash_all`. */
    CORE_JOB_HASH_ALL,
    CORE_JOB_SNAPSHOT_META, /* fills `send->meta` and `send->v2_json` from the view */
    CORE_JOB_LOG_READ,      /* reads the range `read` from the WAL into `entries` */
    CORE_JOB_INDEX_FILE,    /* writes the next part of the index file (`index`) */
};

/* Blocking work for a background thread. The caller runs it, sets `err` and returns it with
 * CORE_EV_JOB_DONE. */
struct core_job {
    struct list_node node;
    enum core_job_kind kind;
    struct backend_view *view; /* acquired for the job */
    struct mvcc_fetch *fetch;
    struct mvcc_hash *hash;
    struct core_request *request; /* the request that waits; NULL for an internal job */
    uint32_t hash_all;
    struct core_snapshot_send *send;
    struct state_machine_index_job *index;
    struct raft_log_read read;
    struct raft_entry *entries; /* each holds a reference; the core frees them */
    size_t entry_count;
    int err;
};

/* Each comment names the fields of struct core_event that the event uses. */
enum core_event_type {
    /* One heartbeat interval has passed. */
    CORE_EV_TICK,
    CORE_EV_REQUEST,        /* request: a new request */
    CORE_EV_CANCEL,         /* request: the client canceled; a reply still follows */
    CORE_EV_APPENDED,       /* append, err: a WAL append is durable or has failed */
    CORE_EV_COMMITTED,      /* batch, err: a database commit has finished */
    CORE_EV_SNAPSHOT_SAVED, /* save, err; ERR_AGAIN: no disk space, nothing changed */
    CORE_EV_JOB_DONE,       /* job: it has finished */
    CORE_EV_MESSAGE,        /* message: received from a peer */
    /* is_low_on_space: the WAL has no preallocated segment, or the database cannot grow.
     * is_exhausted: not even small requests fit. Sent only on a change. */
    CORE_EV_NO_SPACE,
    CORE_EV_DISK_SPACE,      /* disk: after each commit, and periodically */
    CORE_EV_FENCE,           /* err: stop at once; all requests but CORE_VIEW fail with it */
    CORE_EV_PREPARE_STOP,    /* transfer leadership and keep serving; CORE_EV_STOP follows */
    CORE_EV_STOP,            /* finish the accepted requests, commit everything and stop */
    CORE_EV_SNAPSHOT,        /* message, v2_json: a MsgSnap whose database is on disk */
    CORE_EV_INSTALLED,       /* installed, err: the received database is open */
    CORE_EV_UNREACHABLE,     /* peer: a message to it was dropped */
    CORE_EV_SNAPSHOT_STATUS, /* peer, has_failed: result of a core_snapshot_send */
    CORE_EV_RESYNC_REQUEST,  /* peer, min_index: it needs a copy of the database */
    CORE_EV_PEER_ACTIVE,     /* peer, is_active: its connection came up or went down */
    CORE_EV_PEER_DOWN,       /* peer: its process appears to have exited */
    CORE_EV_DIVERGED,        /* a majority holds other data than this member */
    CORE_EV_VERSIONS,        /* versions, version_count: reported by the other members */
};

/* The server version that a member reports. `version` is none if the member did not respond. */
struct core_member_version {
    uint64_t member_id;
    struct semver version;
};

struct core_disk_report {
    uint64_t free_bytes;    /* of the database's disk; UINT64_MAX: unknown */
    bool is_wal_low;        /* the next WAL segment does not fit */
    bool is_commit_blocked; /* a commit has failed with ENOSPC repeatedly */
};

struct core_event {
    enum core_event_type type;
    uint64_t now_ms; /* env_mono_ms; must not decrease between calls */
    union {
        struct core_request *request;
        struct replica_append *append;
        struct backend_batch *batch;
        struct replica_save *save;
        struct core_job *job;
        struct {
            const struct raft_message *message;
            struct slice v2_json;
        };
        struct db_generation *installed;
        struct core_disk_report disk;
        struct {
            uint64_t peer;
            raft_index min_index;
            bool has_failed;
            bool is_active;
        };
        struct {
            const struct core_member_version *versions;
            size_t version_count;
        };
        struct {
            bool is_low_on_space;
            bool is_exhausted;
        };
    };
    int err;
};

/* ---- ready ---- */

enum { CORE_TEXT_BYTES = 512 }; /* size of a fatal error's description */

/* The work that the caller must perform. Raft messages in `log` are valid only until the next call
 * of the core. */
struct core_ready {
    struct list replies;             /* completed requests (core_request.node) */
    struct replica_work log;         /* messages for peers and writes for the WAL thread */
    struct list jobs;                /* for the worker pool (core_job.node) */
    struct backend_batch *batch;     /* for the backend thread to commit, or NULL */
    struct list snapshots;           /* for the transport (core_snapshot_send.node) */
    struct replica_install *install; /* a received database to install, or NULL */
    /* call core_ready again at this time; UINT64_MAX: after the next event */
    uint64_t wake_ms;
    bool has_more;        /* call core_ready again after handling this one */
    bool became_ready;    /* set once, when the member may serve clients (cluster.c) */
    bool members_changed; /* core_members() has different members or URLs */
    bool db_replaced;     /* the store, backend, lessor and apply state were replaced */
    bool wants_versions;  /* poll the other members, then send CORE_EV_VERSIONS */
    bool is_removed;      /* set once: the member was removed from the cluster and must stop */
    bool is_stopped;      /* after CORE_EV_STOP or CORE_EV_FENCE: nothing is in flight */
    /* Nonzero: the member must stop, and fatal_text gives the reason. */
    int fatal;
    char fatal_text[CORE_TEXT_BYTES];
};

/* Creates a core from the recovered state. Returns 0, or the error of replica_create if the Raft
 * state or configuration is invalid. Free it with core_destroy. */
MUST_USE int core_create(const struct core_config *config, const struct core_boot *boot,
                         struct core **out);
/* Frees the core. Nothing may be in flight (core_ready.is_stopped), except after a simulated power
 * failure. The database in core_boot stays open. */
void core_destroy(struct core *c);
/* Processes one event. Only events that come from a peer can fail:
 * - ERR_MALFORMED: the message is invalid; close its connection.
 * - ERR_NOT_FOUND: the message is a response from a member outside Raft's configuration.
 * - ERR_DROPPED: the message was discarded.
 * - ERR_CORRUPT, ERR_UNSUPPORTED: the logs conflict, or a snapshot has v2 data. Both are fatal.
 *
 * For CORE_EV_RESYNC_REQUEST, see driver_serve_resync. */
int core_step(struct core *c, const struct core_event *ev);
/* Advances Raft, applies committed entries, serves reads and fills `out` with the resulting work.
 * `now_ms` uses the same clock as events. */
void core_ready(struct core *c, uint64_t now_ms, struct core_ready *out);
/* Bootstraps a new cluster with one ConfChange entry per member (peer-protocol 6.1). Call it before
 * the first event. Returns 0 or Raft's error. */
MUST_USE int core_bootstrap(struct core *c, const struct raft_entry *entries, size_t count);

/* ---- queries ---- */

struct core_status {
    struct raft_status raft;
    raft_index committed;
    raft_index applied;
    uint64_t leader;
    bool is_replacing_leader; /* see replica_is_replacing_leader */
    int64_t rev;
    int64_t compact_rev;
    uint64_t db_size;
    uint64_t db_size_in_use;
    uint64_t db_used; /* bytes that count against the quota */
    int64_t quota;
    uint64_t pending_proposals;
    uint64_t proposals_failed;
    uint64_t leader_changes;
    uint64_t slow_reads;     /* ReadIndex requests that timed out */
    uint64_t failed_reads;   /* ReadIndex requests that failed on a leader change */
    uint64_t leases_expired; /* revoked by this member as leader */
    uint64_t leases_renewed;
    uint64_t leases_granted; /* applied grants; leases_revoked counts applied revocations */
    uint64_t leases_revoked;
    uint64_t snapshot_index;
    enum compat_version compat_version;
};

/* Fills `out` with the current status. A fenced member reports itself as a follower without a
 * leader. */
void core_status(const struct core *c, struct core_status *out);
/* Returns true if the database has reached its quota, so that writes which add data are rejected
 * (quota.c). */
bool core_is_at_quota(const struct core *c);
/* Returns the bytes that count against the quota. Free pages do not count. */
uint64_t core_used_bytes(const struct core *c);
/* Returns the used percentage of the quota, at most 100. Returns 0 without a quota. */
unsigned core_quota_percent(const struct core *c);
/* Estimates the time until the quota is reached, from the growth of the last hour. Returns
 * UINT64_MAX if there is no quota or no measurable growth. */
uint64_t core_time_to_quota_ms(const struct core *c);
/* Copies the replication progress of up to `max` members, as raft_member_statuses does. Meaningful
 * only on the leader. */
size_t core_raft_progress(const struct core *c, struct raft_member_status *out, size_t max);
/* Returns this member's ID. */
uint64_t core_member_id(const struct core *c);
/* Returns true once this run has reached a leader, and has applied all that was committed before. */
bool core_is_published(const struct core *c);
/* Returns true if this member is the leader and is not fenced. */
bool core_is_leader(const struct core *c);
/* Returns how long the disk has been stalled, or 0 if it works. A stall is reported after two
 * election timeouts at the earliest. An idle member detects it too (LIMIT_DISK_IDLE_MS). */
uint64_t core_disk_stall_ms(const struct core *c);
/* Returns true if the WAL or the database cannot grow, or only the disk reserve is left. Writes
 * that add data then fail with ERR_RPC_DISK_FULL. */
bool core_disk_is_full(const struct core *c);
/* Returns true if the disk is so full that commits fail. Deleting and compacting cannot free space
 * in this state. */
bool core_is_commit_blocked(const struct core *c);
/* Returns the free bytes that the database needs in order to delete and compact (disk_space.c). */
uint64_t core_disk_reserve_bytes(const struct core *c);
/* Returns true once a majority has contradicted this member's stored data. The member then serves
 * no keys and sends no snapshots until its database is replaced at a restart. */
bool core_is_diverged(const struct core *c);
/* Returns true once committed entries could not be read back from the WAL. */
bool core_is_wal_corrupt(const struct core *c);
/* Releases a part of the caches under memory pressure. Each call releases more. */
void core_shrink_caches(struct core *c);
/* Returns the index of the last applied entry. */
uint64_t core_applied_index(const struct core *c);
/* The last index that is in the log, locally durable, known to be committed, and applied. */
struct core_log_positions {
    uint64_t last, durable, committed, applied;
};
/* Returns the current log positions. */
struct core_log_positions core_log_positions(const struct core *c);
/* The number of requests of one type and outcome that the last core_ready applied. */
struct core_apply_count {
    uint32_t which; /* WIRE_INTERNAL_* */
    uint32_t count;
    bool is_ok;
};
/* Returns the `*out_count` counters of the last core_ready. They are valid until the next one. */
const struct core_apply_count *core_apply_counts(const struct core *c, size_t *out_count);
/* Returns the cluster ID. */
uint64_t core_cluster_id(const struct core *c);
/* Returns the current Raft term. */
raft_term core_term(const struct core *c);
/* Returns Raft's current configuration; borrowed. */
const struct raft_conf_state *core_conf(const struct core *c);
/* Returns the current store revision. */
int64_t core_rev(const struct core *c);
/* Returns the applied member list. This pointer and the next are borrowed, and become invalid when
 * a snapshot replaces the database (core_ready.db_replaced). */
const struct membership *core_members(const struct core *c);
/* Returns the apply state: alarms, versions and downgrade information. */
struct apply *core_apply(struct core *c);
/* Returns the cluster version, or none while it is undecided. */
struct semver core_cluster_version(const struct core *c);
/* Returns the storage version, or none below 3.6. */
struct semver core_storage_version(const struct core *c);
/* Returns the current compatibility version, which determines what the member reports, proposes and
 * writes. */
enum compat_version core_compat_version(const struct core *c);
/* Returns the downgrade state. `enabled` is false unless a downgrade is in progress. */
struct schema_downgrade core_downgrade(const struct core *c);
/* Returns true if this member is a learner. */
bool core_is_learner(const struct core *c);
/* Above this number of in-flight requests, the rest of LIMIT_PENDING_REQUESTS is reserved for
 * clients within their fair share. */
enum { CORE_FAIR_SHARE_THRESHOLD = 49152 };
/* Returns true if at least CORE_FAIR_SHARE_THRESHOLD requests are in flight. */
bool core_is_overloaded(const struct core *c);
/* Returns a new ID from the request ID generator, which is prefixed with the member ID
 * (peer-protocol 4.1). */
uint64_t core_new_id(struct core *c);
/* Asserts the invariants of the core, the replica and the state machine. */
void core_check(const struct core *c);

/* Called after each applied request or membership change, whether or not a client waits for it.
 * `id` is core_request.id on the member that proposed it. `result` is borrowed; for a membership
 * change only err and rev are set. The callback runs inside the core and must not call the core. */
typedef void (*core_applied_fn)(void *arg, uint64_t id, const struct apply_result *result);
/* Sets the only observer of applied requests. NULL removes it. */
void core_observe_applied(struct core *c, core_applied_fn fn, void *arg);

#endif
