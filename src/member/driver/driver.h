/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a core on an env: opens the data directory, executes each Ready and reports completions back
 * to the core.
 *
 * Together they form a complete member without sockets, used by the server and by unit tests.
 * Requests are passed to the core at once. The Ready is fetched at the end of the loop iteration
 * (exec.defer), so all appends of one iteration share one WAL write and one fsync. Database batches
 * go to the backend thread, reads to the worker pool and replies to their owners.
 *
 *     driver_submit -> core_step
 *     end of the iteration -> core_ready -> jobs -> completions -> core_step
 *
 * Usage: driver_open, driver_start, then driver_stop, and driver_close after on_stopped. Request
 * ownership is as in core.h.
 *
 * Invariants:
 * - I1 At most one WAL job runs, and appends keep their order.
 * - I2 Nothing is written after a failure.
 *
 * Thread: main, unless noted. See architecture.md; storage-formats 4.5, 7; test/unit/core,
 * test/crash.
 */
#ifndef DRIVER_DRIVER_H
#define DRIVER_DRIVER_H

#include "core/core.h"
#include "env/env.h"
#include "base/url.h"

/* Size of the arrays that keep the message of an earlier failure. */
enum { DRIVER_TEXT_BYTES = 512 };

struct driver;
struct watchable_store;

/* An outgoing MsgSnap and its database. */
struct driver_snapshot {
    const struct raft_message *message;    /* borrowed; its snapshot has the same meta */
    const struct raft_snapshot_meta *meta; /* describes the view; borrowed */
    struct slice v2_json;                  /* borrowed */
    /* The callee owns this reference. It reads the file with bolt_copy_read(backend_view_tx(view),
     * ...) on a worker, then calls backend_view_release on the main thread. */
    struct backend_view *view;
    bool is_for_resync; /* from driver_serve_resync; must not reach the receiver's Raft */
};

struct driver_config {
    struct env *env;
    const char *name;
    const char *data_dir;
    const char *wal_dir; /* "" = <data_dir>/member/wal */
    /* The next three are used only at the first start. */
    const char *initial_cluster; /* name=url,... */
    const char *initial_cluster_token;
    const char *advertise_peer_urls;   /* comma-separated */
    const char *advertise_client_urls; /* comma-separated; required at every start */
    /* With is_existing_cluster and no WAL: the members from a peer's GET /members, and the cluster ID from its
     * response header (peer-protocol 6.2). Used only during driver_open. */
    const struct membership *existing;
    uint64_t existing_cluster_id;
    uint64_t issued_member_id;  /* replaces `existing`: the ID that the leader issued for --join */
    struct auth_tokens *tokens; /* outlives the driver; NULL: authentication always fails */
    const struct url_resolver *resolver;    /* NULL: URLs are compared as text */
    bool is_existing_cluster;               /* --initial-cluster-state existing */
    enum compat_version new_compat_version; /* of a new data directory; 0 = the newest */
    const struct compat_rules *pin;         /* --compatibility-version; NULL: not pinned */
    bool auto_upgrade;                      /* see core_config */
    bool must_exist; /* the startup has found data, so no member may be created */
    bool force_new_cluster;
    bool discards_v2_data; /* see core_config */
    uint32_t heartbeat_ms;
    uint32_t election_ms;
    uint64_t request_bytes_max;
    uint64_t request_memory_max; /* see mvcc_options; 0 = unlimited */
    uint32_t txn_ops_max;
    int64_t quota_bytes;     /* 0 = default, negative = none */
    uint64_t snapshot_count; /* 0 = default */
    uint64_t snapshot_catchup;
    uint32_t max_snapshots;
    uint32_t max_wals;
    uint64_t batch_interval_ms; /* 0 = default */
    uint64_t slow_apply_ns;     /* a Ready that applies for longer is logged; 0: never */
    uint32_t batch_ops;
    uint64_t write_buffer_bytes; /* 0 = LIMIT_WRITE_BUFFER_BYTES */
    uint64_t space_memory_ms;    /* see backend_options, also for the next field */
    uint64_t space_spare_bytes;
    uint64_t index_bytes_min;     /* see db_generation_options */
    uint64_t scrub_ms;            /* duration of one scrub pass; 0: no scrubbing */
    uint64_t freelist_scan_bytes; /* per step of the free page scan after startup; 0 = default */
    uint32_t compaction_batch;
    uint64_t compaction_sleep_ms;
    /* background I/O limit per second (base/rate_limiter.h); 0 = default */
    uint64_t background_io_bytes;
    bool compact_hash_check; /* see core_config */
    size_t page_cache_bytes;
    uint32_t range_refill_items; /* look-ahead of a range response; 0 = default */
    uint32_t write_keys;         /* keys changed per step; 0 = default */
    uint64_t wal_segment_bytes;  /* 0 = default */
    uint64_t backlog_bytes_max;  /* see replica_config */
    size_t log_bytes_max;        /* of the in-memory Raft log; 0 = LIMIT_RAFT_LOG_BYTES */
    uint64_t message_bytes_max;  /* entry bytes per Raft message; 0 = default */
    uint64_t boot_defrag_bytes;  /* defragment at startup if this much is free; 0: never */
    uint32_t max_learners;       /* 0: no learners */
    bool ignore_unknown_members; /* see apply_options */
    bool no_strict_reconfig_check;
    bool no_initial_tick_advance;
    bool no_sync;
    int32_t leader_priority_offset; /* --leader-priority minus its default */
    bool pre_vote;
    bool no_fast_keep_alive; /* gate FastLeaseKeepAlive off */
    bool prioritize_revokes; /* gate PriorityRequest */
    bool lease_checkpoints;  /* gates LeaseCheckpoint, LeaseCheckpointPersist */
    bool lease_checkpoints_persist;
    uint32_t lease_checkpoint_ms; /* 0: LEASE_CHECKPOINT_MS */
    bool is_read_only;            /* see core_config, also for the next field */
    bool is_standby;

    void (*on_ready)(void *arg); /* the member may serve; not called once a stop has begun */
    /* Required, like on_ready and on_stopped. Called at most once. The member must then be
     * stopped. */
    void (*on_fatal)(void *arg, int err, const char *text);
    /* driver_stop has finished, and driver_close may follow. */
    void (*on_stopped)(void *arg);

    /* Callbacks for the transport. Each may be NULL. Of the functions that change the driver, they
     * may call only driver_submit and driver_stop. */

    /* Send these borrowed messages now, in order. Skip RAFT_MSG_SNAP, which arrives through
     * on_send_snapshot. */
    void (*on_messages)(void *arg, const struct raft_message *messages, size_t count);
    /* Send a snapshot, and report the result later with driver_snapshot_status. */
    void (*on_send_snapshot)(void *arg, const struct driver_snapshot *s);
    /* core_members() has different members or URLs. */
    void (*on_members_changed)(void *arg);
    /* Request /version from all other members, then call driver_versions. Called every 4 s on a
     * leader that has other members. */
    void (*on_want_versions)(void *arg);
    /* A snapshot was installed, which replaces the store, backend, lessor, auth store and apply
     * state. Open plans and views keep their old data. */
    void (*on_db_replaced)(void *arg);
    /* Users, roles or the authentication setting have changed. Precedes the watch events of all
     * later writes. */
    void (*on_auth_changed)(void *arg);
    /* The cluster has removed this member. Log it and stop. */
    void (*on_removed)(void *arg);
    /* The data files are lost, or the cluster was replaced, so only CORE_VIEW is served from now on. Called
     * at most once. */
    void (*on_fenced)(void *arg);
    /* Follows on_fenced, unless the member stops first. All applied entries are now in the open
     * database file. */
    void (*on_fenced_flushed)(void *arg);
    void *arg;
};

/* Opens or creates the data directory and builds the core. Blocks. `config` is copied, but what it
 * points to must outlive the driver.
 *
 * On failure, `error` explains the error and what to do. ERR_DATABASE means that the database is
 * corrupt and a peer's copy may help (integrity/corrupt_db_replace.h), so the caller adds the advice. */
MUST_USE int driver_open(const struct driver_config *config, struct driver **out,
                         struct buf *error);
/* Starts the timers and the background jobs. Before this call, the driver may only be inspected or
 * closed. */
void driver_start(struct driver *d);
/* Submits a request. r->on_reply is called exactly once, and never from inside this function. */
void driver_submit(struct driver *d, struct core_request *r);
/* Cancels a submitted request. Its reply still follows, and a write may still be applied. */
void driver_cancel(struct driver *d, struct core_request *r);
/* Returns the quota from the flag or from quota_file.h, or a negative value if there is none. A
 * standby enforces it only after its promotion. */
int64_t driver_quota_bytes(const struct driver *d);

/* ---- events from the transport; arguments are borrowed ---- */

/* Delivers a Raft message other than RAFT_MSG_SNAP. Returns 0 or an error of core_step. */
int driver_message(struct driver *d, const struct raft_message *m);
/* Delivers a MsgSnap whose database is complete and synced as <snap dir>/%016x.snap.db
 * (snap_db_commit). Returns 0 or an error of core_step. */
int driver_snapshot_received(struct driver *d, const struct raft_message *m, struct slice v2_json);
/* Prepares the received database at `path` for driver_snapshot_received. Verifies its schema, auth
 * data and all pages, and corrects it where it differs from the MsgSnap's `meta` and `v2_json`
 * (driver/db_repair.h). `sender` is the sender's release, or none if it is unknown.
 *
 * Returns ERR_MISMATCH if the database does not belong to that snapshot, ERR_LOCKED if another call
 * is using the file, or ERR_CORRUPT or another error; reject the snapshot then. Blocks.
 * Thread: worker pool. */
MUST_USE int driver_snapshot_prepare(struct env_disk *disk, const char *path,
                                     const struct raft_snapshot_meta *meta, struct slice v2_json,
                                     struct semver sender);
/* Sends this member's database to member `id`, whose own is corrupt, through on_send_snapshot. This
 * member need not be the leader. Errors:
 * - ERR_RPC_MEMBER_NOT_FOUND: `id` is not another member.
 * - ERR_RPC_DAMAGED: the local database is corrupt, diverged or disputed.
 * - ERR_GAP: `min_index` is not applied yet.
 * - ERR_BUSY: another snapshot is in flight, or the member is stopping. */
MUST_USE int driver_serve_resync(struct driver *d, uint64_t id, raft_index min_index);
/* Reports that a message to peer `id` was dropped. */
void driver_unreachable(struct driver *d, uint64_t id);
/* Reports the result of on_send_snapshot for peer `id`. */
void driver_snapshot_status(struct driver *d, uint64_t id, bool has_failed);
/* Reports each change of a peer's connection state. Peers start as inactive. */
void driver_peer_active(struct driver *d, uint64_t id, bool is_active);
/* Delivers the responses for on_want_versions. */
void driver_versions(struct driver *d, const struct core_member_version *versions, size_t count);
/* Returns <data dir>/member/snap, where received databases are stored. Borrowed. */
const char *driver_snap_dir(const struct driver *d);

/* Reports that the process of peer `id` appears to have exited. */
void driver_peer_down(struct driver *d, uint64_t id);

/* Reports that a majority holds other data than this member (core_is_diverged). */
void driver_diverged(struct driver *d);

/* Starts a leadership transfer and keeps serving. driver_stop must follow. */
void driver_prepare_stop(struct driver *d);
/* Stops gracefully: transfers leadership, finishes the accepted requests and commits everything.
 * Then calls on_stopped. */
void driver_stop(struct driver *d);
/* Closes the files and frees the driver. Call it after on_stopped, before driver_start, or after a
 * simulated power failure has killed the env's threads. No deferred work may be pending, so do not
 * call it right after submit, cancel or stop while the loop still runs. */
void driver_close(struct driver *d);

/* Returns the core; borrowed. */
struct core *driver_core(struct driver *d);
/* Returns the store's watchers; borrowed. */
struct watchable_store *driver_watch_hub(struct driver *d);
/* Schedules the delivery of watch events. Call it after adding a watcher or unblocking a stream. */
void driver_watch_kick(struct driver *d);
/* Returns the env from the configuration. */
struct env *driver_env(struct driver *d);
/* Returns the member's current compatibility version. The pointer is valid until driver_close. */
const struct compat_state *driver_compat_version(const struct driver *d);

/* Returns when the entry `index` was appended, durable, committed and applied, in mono_ns. A field
 * is 0 if that has not happened. For an entry older than the trace, `last` is 0 and the other times
 * may be too late. Meant for requests that have just completed. */
struct core_log_positions driver_entry_times(const struct driver *d, uint64_t index);

/* Counters and state for metrics and health conditions. */
struct driver_stats {
    uint64_t wal_syncs;
    uint64_t commits;
    uint64_t wal_bytes;
    uint64_t moved_bytes;      /* moved by online defragmentation */
    uint64_t corrupt_pages;    /* corrupt page runs found, plus 1 if db.damaged exists at startup */
    uint64_t unrepaired_pages; /* those whose contents are still unknown */
    uint64_t scrubbed_ms;      /* env_mono_ms at the end of the last scrub pass; 0: none yet */
    uint64_t slow_applies;
    uint64_t late_heartbeats;     /* leader ticks that were more than two intervals apart */
    bool has_lost_wal_segment;    /* see wal_has_lost_segment */
    bool has_removed_wal_records; /* see wal_contents.may_lack_records */
    int wal_preallocation_err;    /* of the last attempt to create the next WAL segment */
};
/* Returns the live counters; borrowed. */
const struct driver_stats *driver_stats(const struct driver *d);
/* NULL, or a description of the removed or replaced file that has fenced this member. Valid until
 * driver_close. */
const char *driver_lost_files(const struct driver *d);
/* Fences a member whose cluster was replaced. Returns false, and must be repeated, while committed
 * entries are not applied, because `snapshot save` would lack them. Stop the transport first. */
bool driver_fence_replaced(struct driver *d);
/* Returns true if the ticks were late for more than half of the last 5 s window. */
bool driver_is_cpu_starved(const struct driver *d);
/* Returns true if corrupt pages remain and none was repaired for 30 s. An operator must act. */
bool driver_has_unrepaired_pages(const struct driver *d);
/* Returns true if the database had a gap above its compaction when it was loaded. */
bool driver_lacks_revisions(const struct driver *d);
enum { DRIVER_REPAIR_WAIT_MS = 200 };
/* Returns true if a job that failed with `err` hit a corrupt page that a peer may repair. The
 * caller then retries it after DRIVER_REPAIR_WAIT_MS. `tries` is the number of retries so far. */
bool driver_waits_for_page(const struct driver *d, int err, unsigned tries);
/* The operations whose durations the timing hook reports. */
enum driver_timing {
    DRIVER_WAL_SYNC,
    DRIVER_WAL_WRITE,
    DRIVER_COMMIT,
    DRIVER_DEFRAG,
    DRIVER_SNAP_SAVE,
    DRIVER_HASH_ALL,
    DRIVER_HASH_REV,
    DRIVER_COMPACTION /* from its start until its last record is removed */
};
/* Returns true while a requested defragmentation runs. */
bool driver_is_defragmenting(const struct driver *d);
/* Sets the callback that receives each duration in nanoseconds, for histograms. It may be NULL. */
void driver_timing_hook(struct driver *d,
                        void (*hook)(void *arg, enum driver_timing timing, uint64_t ns), void *arg);
/* The stages of a write's latency, on the member that received it. */
enum driver_stage {
    /* until its entry is handed to the WAL thread; on a follower this includes the round trip to
     * the leader */
    DRIVER_STAGE_QUEUE,
    DRIVER_STAGE_WAL,   /* until it is locally durable; includes waiting for the WAL thread */
    DRIVER_STAGE_PEERS, /* until it is committed and applying starts */
    DRIVER_STAGE_APPLY, /* applying, together with the rest of its Ready */
    /* until all responses of the Ready are passed to their connections */
    DRIVER_STAGE_RESPONSE,
    DRIVER_STAGE_COUNT
};
/* Reports that `count` requests each spent about `ns` in `stage`. */
typedef void (*driver_stage_fn)(void *arg, enum driver_stage stage, uint64_t ns, uint64_t count);
/* Enables the measurement of write latency by stage. Call it at most once. */
void driver_stages_hook(struct driver *d, driver_stage_fn hook, void *arg);
/* Gets the monotonic times at which the entry `index` left each stage before the response. They
 * ascend, and the first may precede the request. Call it from the request's on_reply. Returns false
 * without a stages hook, for index 0, or if the entry was applied in an earlier Ready. */
bool driver_stage_ends(const struct driver *d, uint64_t index,
                       uint64_t out_ns[DRIVER_STAGE_RESPONSE]);
/* Sets the callback that receives the request counts and the duration of each Ready that applied
 * entries. */
void driver_applied_hook(struct driver *d,
                         void (*hook)(void *arg, const struct core_apply_count *kinds, size_t count,
                                      uint64_t ns),
                         void *arg);

#endif
