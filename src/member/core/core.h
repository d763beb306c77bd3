/* SPDX-License-Identifier: Apache-2.0
 *
 * core/core: one whole member without sockets, disks or clocks: its part in the log (replica), the
 * state that entries make (machine), and what waits on them.
 *
 * Problem     The server and the simulator must run the same member, and every run must be a
 *             function of its inputs.
 * Design      core_step() takes one event (with the time in it); core_ready() then hands out, for
 *             all events since the last one, what is to be done: entries to append to the WAL, a
 *             batch for the file, values to read, a raft snapshot to save, replies. Nothing is done
 *             inside: no disk, no network, no lock, nobody is called back. What was done comes back
 *             as an event.
 *
 *               request -> propose -> [append, sync] -> APPENDED -> commit -> apply -> reply
 *                          read index ---------------------------> plan  -------------> reply
 *
 * Invariants  I1 entries are applied in index order, each once. I2 a proposal is answered only
 *             after it was applied, and applied only when it is durable here (single voter) or
 *             committed. I3 no batch holds an index above durable_index (the own, synced WAL). I4 a
 *             raft snapshot at i is saved only after the file holds i.
 * Ownership   A request (core/request.h) comes back in update.replies, exactly once, also after a
 *             cancel.
 * Thread      core (the main loop).
 * Limits      LIMIT_PENDING_REQUESTS, LIMIT_APPLY_GAP, LIMIT_TAIL_*.
 * Failure     update.fatal: the member must stop (broken disk, corrupt file); the text says why.
 * See         architecture.md; client-api 2.0; peer-protocol 4.6; test/unit/core.
 */
#ifndef CORE_CORE_H
#define CORE_CORE_H

#include "core/request.h"
#include "replica/replica.h"

/* ---- configuration ---- */

struct core_config {
    struct replica_config replica; /* member_id is in here */
    uint64_t cluster_id;
    const char *name;               /* published at start; copied */
    const char *const *client_urls; /* published at start; copied */
    size_t client_url_count;
    struct compat_state *level; /* of the whole member; outlives the core, which alone changes it */
    bool auto_upgrade;          /* as an etcd does when its program is replaced (architecture.md) */
    uint64_t request_bytes_max;
    uint32_t txn_ops_max;
    int64_t quota_bytes;          /* <= 0: no quota; CORE_SET_QUOTA changes it */
    uint64_t quota_floor_bytes;   /* a smaller one has no zones before its end (core/quota.c) */
    uint32_t compaction_batch;    /* records of a batch; a large one goes in slices */
    uint64_t compaction_sleep_ms; /* pause behind a batch; its slices share it */
    bool compact_hash_check;      /* peers get cached hashes too (gate CompactHashCheck) */
    uint64_t request_id_seed_ms;  /* wall clock at start: request ids (peer-protocol 4.1) */
    uint32_t max_learners;
    bool strict_reconfig_check;
    bool fast_keep_alive;           /* FastLeaseKeepAlive: a known lease is renewed at once */
    bool prioritize_revokes;        /* PriorityRequest: LIMIT_APPLY_GAP_REVOKE */
    bool ignore_unknown_members;    /* apply_options */
    bool has_persisted_checkpoints; /* LeaseCheckpointPersist: whatever the cluster version */
    bool discards_v2_data;          /* instead of refusing to run (driver/v2_check.h) */
    bool is_read_only;              /* what would change something is refused: ERR_RPC_READ_ONLY */
};

/* What the data directory held; made by the driver (driver/boot.h). */
struct core_boot {
    struct db_generation *epoch; /* stays the driver's; changed by the core only */
    const struct raft_boot *raft;
    uint64_t snapshot_index; /* newest raft snapshot */
};

/* ---- snapshots between members (peer-protocol 2.9) ---- */

/* A MsgSnap that is to be sent: the database is what the view shows, meta and v2_json are read out
 * of the same view.  From update.sends; the view's reference is the taker's. */
struct core_snapshot_send {
    struct list_node node;
    uint64_t to;
    raft_term term; /* of the message */
    struct raft_snapshot_meta meta;
    struct buf v2_json;
    struct backend_view *view;
    bool is_for_resync;    /* asked for by who gets it, not by raft */
    raft_index wait_index; /* private */
    uint64_t start_ms;     /* private: end of the backoff */
};

void core_snapshot_send_free(struct core_snapshot_send *s);

/* ---- events ---- */

enum core_job_kind {
    CORE_JOB_FETCH,
    CORE_JOB_SORT, /* sort: of the request */
    CORE_JOB_HASH,
    CORE_JOB_HASH_ALL,
    CORE_JOB_SNAPSHOT_META, /* send: meta and v2_json are read out of the view */
    CORE_JOB_LOG_READ,      /* read -> entries, out of the WAL */
    CORE_JOB_SAVE_QUOTA,    /* quota_bytes, for the next start */
    CORE_JOB_INDEX_FILE,    /* index: the next part of the file */
};

/* Work that blocks, for the work or backend lane. Comes back with CORE_EV_JOB_DONE. */
struct core_job {
    struct list_node node;
    enum core_job_kind kind;
    struct backend_view *view; /* pinned for the job */
    struct mvcc_plan *sort;
    struct mvcc_fetch *fetch;
    struct mvcc_values *values; /* where the fetch goes */
    struct mvcc_hash *hash;
    struct core_request *request; /* NULL: apply, or the compaction's hash */
    uint32_t hash_all;
    struct core_snapshot_send *send;
    struct state_machine_index_job *index;
    struct raft_log_read read;
    struct raft_entry *entries; /* each with a reference; the core frees them */
    size_t entry_count;
    int64_t quota_bytes;
    int err;
};

enum core_event_type {
    CORE_EV_TICK,
    CORE_EV_REQUEST,         /* request */
    CORE_EV_CANCEL,          /* request: the client has gone; its reply still comes */
    CORE_EV_APPENDED,        /* append, err: durable, or failed */
    CORE_EV_COMMITTED,       /* batch, err */
    CORE_EV_SNAPSHOT_SAVED,  /* save, err; ERR_AGAIN: no room for it, nothing has changed */
    CORE_EV_JOB_DONE,        /* job */
    CORE_EV_MESSAGE,         /* message: from a peer */
    CORE_EV_NO_SPACE,        /* is_short: the WAL has no spare segment left (or has one again);
                              * is_out: nor room for small requests */
    CORE_EV_DISK_SPACE,      /* disk: after each commit, and periodically */
    CORE_EV_FENCE,           /* the data files are lost: stop at once, but keep serving CORE_VIEW */
    CORE_EV_PREPARE_STOP,    /* hand over leadership, and serve on; a stop follows */
    CORE_EV_STOP,            /* nobody new comes: finish what was accepted, commit everything */
    CORE_EV_SNAPSHOT,        /* message: a MsgSnap whose database is there; v2_json */
    CORE_EV_INSTALLED,       /* installed, err: what stands in the received database */
    CORE_EV_UNREACHABLE,     /* peer: something for it was dropped */
    CORE_EV_SNAPSHOT_STATUS, /* peer, has_failed: what became of a core_snapshot_send */
    CORE_EV_RESYNC_REQUEST,  /* peer, least: its database is damaged */
    CORE_EV_PEER_ACTIVE,     /* peer, is_active: it can be reached, or cannot any more */
    CORE_EV_PEER_DOWN,       /* peer: its process has ended, as far as can be seen from here */
    CORE_EV_DIVERGED,        /* a majority holds other data than this member */
    CORE_EV_VERSIONS,        /* versions, version_count: of the other members */
};

/* What a member says it is; none: it could not be asked. */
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
    uint64_t now_ms; /* env_mono_ms */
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

/* ---- updates ---- */

enum { CORE_TEXT_BYTES = 512 }; /* why a member must stop */

struct core_ready {
    struct list replies;             /* core_request.node */
    struct replica_work log;         /* to peers and to the log lane */
    struct list jobs;                /* core_job.node */
    struct backend_batch *batch;     /* to the backend lane, or NULL */
    struct list snapshots;           /* core_snapshot_send.node: to the transport */
    struct replica_install *install; /* put the database in place (driver/boot.h), or NULL */
    uint64_t wake_ms;                /* take again then; UINT64_MAX = an event will tell */
    bool has_more;                   /* more to do now: take again after handling this */
    bool became_ready;               /* the member may serve (once): core/cluster.c says when */
    bool members_changed;            /* core_members() is another list, or has other URLs */
    bool db_replaced;                /* store, backend, lessor and apply are others than before */
    bool wants_versions;             /* CORE_EV_VERSIONS, please */
    bool is_removed;                 /* the cluster has removed this member: it must stop (once) */
    bool is_stopped;                 /* after CORE_EV_STOP: nothing is under way any more */
    int fatal;
    char fatal_text[CORE_TEXT_BYTES];
};

MUST_USE int core_create(const struct core_config *config, const struct core_boot *boot,
                         struct core **out);
/* Nothing may be under way (update.is_stopped, or a simulated power cut). Closes nothing of boot
 * but what it took over. */
void core_destroy(struct core *c);
/* 0, or why a message was not taken: ERR_MALFORMED (close its connection), ERR_NOT_FOUND (its
 * sender is no member), ERR_DROPPED. */
int core_step(struct core *c, const struct core_event *ev);
/* now_ms: as of events. */
void core_ready(struct core *c, uint64_t now_ms, struct core_ready *out);
/* First start of a cluster: the ConfChange entries of all members (peer-protocol 6.1). */
MUST_USE int core_bootstrap(struct core *c, const struct raft_entry *entries, size_t count);

/* ---- queries ---- */

struct core_status {
    struct raft_status raft;
    raft_index committed;
    raft_index applied;
    uint64_t leader;
    bool is_replacing_leader; /* replica_is_replacing_leader */
    int64_t rev;
    int64_t compact_rev;
    uint64_t db_size;
    uint64_t db_size_in_use;
    uint64_t db_used; /* of the quota: what the contents take */
    int64_t quota;
    uint64_t pending_proposals;
    uint64_t proposals_failed;
    uint64_t leader_changes;
    uint64_t slow_reads;     /* no answer of the leader in time */
    uint64_t failed_reads;   /* the leader changed while they waited for it */
    uint64_t leases_expired; /* revoked by this member as the leader */
    uint64_t leases_renewed;
    uint64_t leases_granted; /* applied, as leases_revoked */
    uint64_t leases_revoked;
    uint64_t snapshot_index;
    enum compat_version level;
};

void core_status(const struct core *c, struct core_status *out);
/* True when a write of this cost would be refused for space now (client-api 2.5.1). */
bool core_is_over_quota(const struct core *c, uint64_t cost);
/* True when a write is refused that makes the contents larger (core/quota.c). */
bool core_is_nearly_full(const struct core *c);
/* That, or an alarm NOSPACE that will not go as things are. */
bool core_is_out_of_space(const struct core *c);
uint64_t core_used_bytes(const struct core *c);
/* That of the quota; 0: there is none. */
unsigned core_quota_percent(const struct core *c);
/* Until the quota is reached, at the last hour's rate; UINT64_MAX: not at that, or it has no quota. */
uint64_t core_time_to_quota_ms(const struct core *c);
/* raft_member_statuses: meaningful on the leader. */
size_t core_raft_progress(const struct core *c, struct raft_member_status *out, size_t max);
uint64_t core_member_id(const struct core *c);
bool core_is_leader(const struct core *c);
/* For how long nothing has become durable that should have; 0: the disk works.  Never less than two
 * election time-outs; also known when nobody writes (LIMIT_DISK_IDLE_MS). */
uint64_t core_disk_stall_ms(const struct core *c);
/* The WAL or the database cannot grow: writes that add data are rejected with ERR_RPC_DISK_FULL. */
bool core_disk_is_full(const struct core *c);
/* The disk is so full that commits fail. Deleting and compacting cannot free space in this state. */
bool core_is_commit_blocked(const struct core *c);
/* The free bytes that the database needs in order to delete and compact (disk_space.c). */
uint64_t core_disk_reserve_bytes(const struct core *c);
/* Returns true once a majority has contradicted this member's stored data. The member then serves no
 * keys and sends no snapshots until its database is replaced at a restart. */
bool core_is_diverged(const struct core *c);
/* Returns true once committed entries could not be read back from the WAL. */
bool core_is_wal_corrupt(const struct core *c);
/* Memory is short: caches give way, a piece a call. */
void core_shrink_caches(struct core *c);
uint64_t core_applied_index(const struct core *c);
/* How far the log is: there, durable here, committed as far as this member knows, applied. */
struct core_log_positions {
    uint64_t last, durable, committed, applied;
};
struct core_log_positions core_log_positions(const struct core *c);
/* Requests of one kind and outcome that the last core_ready has applied. */
struct core_apply_count {
    uint32_t which; /* WIRE_INTERNAL_* */
    uint32_t count;
    bool is_ok;
};
const struct core_apply_count *core_apply_counts(const struct core *c, size_t *out_count);
uint64_t core_cluster_id(const struct core *c);
raft_term core_term(const struct core *c);
const struct raft_conf_state *core_conf(const struct core *c);
int64_t core_rev(const struct core *c);
const struct membership *core_members(const struct core *c);
struct apply *core_apply(struct core *c);
struct mvcc_store *core_store(struct core *c);
struct backend *core_backend(struct core *c);
struct lessor *core_lessor(struct core *c);
struct auth_store *core_auth(struct core *c);
/* none while not decided, or (storage) below 3.6. */
struct semver core_cluster_version(const struct core *c);
struct semver core_storage_version(const struct core *c);
/* What the member is at present: its reports, proposals and files. */
enum compat_version core_compat_version(const struct core *c);
/* enabled false: no downgrade is under way. */
struct schema_downgrade core_downgrade(const struct core *c);
bool core_is_learner(const struct core *c);
/* So many requests are under way: the rest of LIMIT_PENDING_REQUESTS is for clients that have few.
 */
enum { CORE_FAIR_SHARE_THRESHOLD = 49152 };
bool core_is_overloaded(const struct core *c);
/* A number that nobody else in the cluster has got: for ids that the server chooses. */
uint64_t core_new_id(struct core *c);
void core_check(const struct core *c);

/* Calls fn after each applied request or membership change, whether or not a client waits for it.  id
 * is core_request.id on the member that proposed it.  result is borrowed; for a membership change only
 * err and rev are set.  fn runs on the main loop inside the core, and must not call the core. */
typedef void (*core_applied_fn)(void *arg, uint64_t id, const struct apply_result *result);
void core_observe_applied(struct core *c, core_applied_fn fn, void *arg);

#endif
