/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/driver: runs a core over an env: opens the data directory, carries out updates, brings back
 * what was done.  A whole member without sockets; the same for the server and for unit fixtures.
 *
 * Design      Requests are stepped at once; the end of the loop's turn (exec.defer) takes the
 *             update: appends of the whole turn go to the log lane as one job (one write, one
 *             sync), a batch to the backend lane, reads to the work lane, replies to their owners.
 *
 *                 submit -> core_step      end of turn -> core_ready -> jobs -> done -> core_step
 * ...
 *
 * Invariants  I1 one log job at a time, appends in order. I2 after a failure nothing more is
 *             written.
 * Ownership   As core.h. driver_close after on_stopped, or (simulated power cut) at any time when
 *             the env's lanes are dead.
 * Thread      main loop.
 * Failure     driver_open: ERR_* and a text that says what to do; ERR_DATABASE where another member's may
 *             help (driver/db_replace.h). Later: on_fatal once.
 * See         architecture.md; storage-formats 4.5, 7; test/unit/core, test/crash.
 */
#ifndef DRIVER_DRIVER_H
#define DRIVER_DRIVER_H

#include "core/core.h"
#include "env/env.h"
#include "base/url.h"

enum { DRIVER_TEXT_BYTES = 512 };

struct driver;
struct watchable_store;

/* A MsgSnap for a peer, with the database that belongs to it. */
struct driver_snapshot {
    const struct raft_message *message;    /* borrowed; its snapshot points to the same meta */
    const struct raft_snapshot_meta *meta; /* of what the view shows; borrowed */
    struct slice v2_json;                  /* borrowed */
    /* A reference for the callee: the file is bolt_copy_read(backend_view_tx(view), ...), on a work
     * thread; then backend_view_unpin, on the main loop. */
    struct backend_view *view;
    bool is_for_resync; /* by driver_serve_resync: no raft may get it */
};

struct driver_config {
    struct env *env;
    const char *name;
    const char *data_dir;
    const char *wal_dir; /* "" = <data_dir>/member/wal */
    /* First start. */
    const char *initial_cluster; /* name=url,... */
    const char *initial_cluster_token;
    const char *advertise_peer_urls;   /* comma list */
    const char *advertise_client_urls; /* comma list */
    /* is_join and no WAL yet: the members as one of them gave them by GET /members, and the cluster
     * id of its header (peer-protocol 6.2).  For driver_open only. */
    const struct membership *existing;
    uint64_t existing_cluster_id;
    struct auth_tokens *tokens;             /* outlives the driver; NULL: nobody can log in */
    const struct url_resolver *resolver;    /* NULL: URLs are compared as text */
    bool is_join;                           /* --initial-cluster-state existing */
    enum compat_version new_compat_version; /* of a new directory; 0 = the newest */
    bool auto_upgrade;                      /* core_config */
    bool force_new_cluster;
    bool discards_v2_data; /* core_config */
    uint32_t heartbeat_ms;
    uint32_t election_ms;
    uint64_t request_bytes_max;
    uint32_t txn_ops_max;
    int64_t quota_bytes;        /* 0 = default, negative = none */
    uint64_t quota_floor_bytes; /* core_config; 0 = default */
    uint64_t snapshot_count;    /* 0 = default */
    uint64_t snapshot_catchup;
    uint32_t max_snapshots;
    uint32_t max_wals;
    uint64_t batch_interval_ms; /* 0 = default */
    uint64_t slow_apply_ns;     /* a turn that applies for longer is told; 0: none */
    uint32_t batch_ops;
    uint64_t space_memory_ms; /* as backend_options; tests take small ones */
    uint64_t space_spare_bytes;
    uint64_t index_bytes_min;     /* db_generation_options */
    uint64_t scrub_ms;            /* all of the database file is read in that time; 0: never */
    uint64_t freelist_scan_bytes; /* read at once for its free pages behind a start; 0 = default */
    uint32_t compaction_batch;
    uint64_t compaction_sleep_ms;
    uint64_t
        background_io_bytes; /* a second, at most, for all upkeep of the file (base/rate_limiter.h); 0 = default */
    bool compact_hash_check; /* core_config */
    size_t page_cache_bytes;
    uint32_t range_refill_items; /* of an answer, looked ahead; 0 = default, also here */
    uint32_t write_keys;         /* that are deleted in one step */
    uint64_t wal_segment_bytes;  /* 0 = default; tests take small ones */
    size_t log_bytes_max;        /* of the log in memory; 0 = LIMIT_RAFT_LOG_BYTES */
    uint64_t message_bytes_max;  /* of entries in a raft message; 0 = default */
    uint64_t boot_defrag_bytes;  /* so much free: defragment before the start; 0: never */
    uint32_t max_learners;       /* 0: none */
    bool ignore_unknown_members; /* apply_options */
    bool no_strict_reconfig_check;
    bool no_initial_tick_advance;
    bool no_sync;
    bool pre_vote;
    bool no_fast_keep_alive; /* gate FastLeaseKeepAlive off */
    bool prioritize_revokes; /* gate PriorityRequest */
    bool lease_checkpoints;  /* gates LeaseCheckpoint, LeaseCheckpointPersist */
    bool lease_checkpoints_persist;
    uint32_t lease_checkpoint_ms; /* 0: LEASE_CHECKPOINT_MS */
    bool is_read_only;            /* core_config */

    void (*on_ready)(void *arg); /* may serve now; not after driver_stop */
    void (*on_fatal)(void *arg, int err, const char *text);
    void (*on_stopped)(void *arg);

    /* For the transport; each may be NULL.  None may call back into the driver but for
     * driver_submit and driver_stop. */

    /* To be sent now, in order; borrowed.  RAFT_MSG_SNAP among them is not to be sent: it comes by
     * on_send_snapshot. */
    void (*on_messages)(void *arg, const struct raft_message *messages, size_t count);
    /* driver_snapshot_status must follow, later. */
    void (*on_send_snapshot)(void *arg, const struct driver_snapshot *s);
    /* core_members() has changed: who is in it, or where they are. */
    void (*on_members_changed)(void *arg);
    /* Ask all other members for /version, then driver_versions.  Leader only, every 4 s. */
    void (*on_want_versions)(void *arg);
    /* A snapshot was installed: core_store, core_backend, core_lessor and core_apply are others.
     * Plans and views of before go on with what they have. */
    void (*on_db_replaced)(void *arg);
    /* The cluster has removed this member: say so and stop. */
    void (*on_removed)(void *arg);
    /* The data files are lost (driver_lost_files): only CORE_VIEW is served from now on. At most once. */
    void (*on_fenced)(void *arg);
    /* Follows on_fenced, unless the member stops first: all applied entries are in the open database file. */
    void (*on_fenced_flushed)(void *arg);
    void *arg;
};

/* text: DRIVER_TEXT_BYTES, filled on failure. */
MUST_USE int driver_open(const struct driver_config *config, struct driver **out, char *text);
/* Begins to run; before it, driver_close is all that may follow. */
void driver_start(struct driver *d);
/* The reply comes by r->on_reply, possibly from inside a later turn, never from inside submit. */
void driver_submit(struct driver *d, struct core_request *r);
void driver_cancel(struct driver *d, struct core_request *r);
/* The flag has another value since the start (a file that was read again).  Then CORE_SET_QUOTA with
 * it: what was set in other ways before does not count any more. */
void driver_quota_flag_set(struct driver *d, int64_t quota_bytes);
int64_t driver_quota_flag(const struct driver *d);

/* ---- from the transport; all borrowed for the call ---- */

/* 0, or as core_step.  Not RAFT_MSG_SNAP. */
int driver_message(struct driver *d, const struct raft_message *m);
/* A MsgSnap whose database is complete and synced as <snap dir>/%016x.snap.db (snap_db_commit). As
 * core_step. */
int driver_snapshot_received(struct driver *d, const struct raft_message *m, struct slice v2_json);
/* Any thread, before driver_snapshot_received: is the file a database whose index is this one?
 * ERR_CORRUPT and others: refuse it. */
MUST_USE int driver_snapshot_check(struct env_disk *disk, const char *path, raft_index index);
/* That member's database is damaged: it is sent this one, by on_send_snapshot, whoever leads.  least: an index that it
 * must have.  ERR_RPC_MEMBER_NOT_FOUND, ERR_RPC_DAMAGED; ERR_GAP: it has not yet; ERR_BUSY. */
MUST_USE int driver_serve_resync(struct driver *d, uint64_t id, raft_index min_index);
void driver_unreachable(struct driver *d, uint64_t id);
void driver_snapshot_status(struct driver *d, uint64_t id, bool has_failed);
/* On each change.  Peers begin as not active. */
void driver_peer_active(struct driver *d, uint64_t id, bool is_active);
/* The answers to on_want_versions. */
void driver_versions(struct driver *d, const struct core_member_version *versions, size_t count);
/* <data dir>/member/snap, for received databases. */
const char *driver_snap_dir(const struct driver *d);

/* Its process has ended, as far as can be seen from here. */
void driver_peer_down(struct driver *d, uint64_t id);

/* Reports that a majority holds other data than this member (core_is_diverged). */
void driver_diverged(struct driver *d);

/* Hands over leadership, and serves on; driver_stop follows. */
void driver_prepare_stop(struct driver *d);
/* Nobody new comes: hands over leadership, finishes what was accepted, commits everything, then
 * on_stopped. */
void driver_stop(struct driver *d);
/* No turn may be pending: not right after submit, cancel or stop while the loop will run on. */
void driver_close(struct driver *d);

struct core *driver_core(struct driver *d);
/* Watchers of the store: driver_watch_kick after adding one or unblocking a stream. */
struct watchable_store *driver_watch_hub(struct driver *d);
void driver_watch_kick(struct driver *d);
struct env *driver_env(struct driver *d);
/* Of the whole member, for all that go by it; valid until driver_close. */
const struct compat_state *driver_compat_version(const struct driver *d);

/* When the entry with this index was there, durable here, committed, applied, on the scale of
 * mono_ns; 0: too long ago.  For who was just answered. */
struct core_log_positions driver_entry_times(const struct driver *d, uint64_t index);

/* What metrics count. */
struct driver_stats {
    uint64_t wal_syncs;
    uint64_t wal_sync_ns; /* of the last one */
    uint64_t commits;
    uint64_t commit_ns;
    uint64_t wal_bytes;
    uint64_t moved_bytes;      /* of the database, to make its file smaller */
    uint64_t corrupt_pages;    /* of pages, that the disk did not return as they were written */
    uint64_t unrepaired_pages; /* of them, now, whose contents are not known */
    uint64_t scrubbed_ms; /* env_mono_ms when all of the database file had been read; 0: not yet */
    uint64_t slow_applies;
    uint64_t late_heartbeats;  /* a leader's turn came later than two heartbeats after the last */
    bool has_lost_wal_segment; /* wal_has_lost_segment */
    int wal_preallocation_err; /* of the last attempt to create the next WAL segment */
};
const struct driver_stats *driver_stats(const struct driver *d);
/* NULL, or a description of the removed or replaced file that has fenced this member. Valid until
 * driver_close. */
const char *driver_lost_files(const struct driver *d);
/* In the last seconds it came to its work less than half of the time. */
bool driver_is_cpu_starved(const struct driver *d);
/* Pages of the database are lost, and none has come back for half a minute: it needs a person. */
bool driver_has_unrepaired_pages(const struct driver *d);
enum { DRIVER_REPAIR_WAIT_MS = 200 };
/* A job has met a page that the disk has lost, and that another member may have: is it to be run again,
 * after DRIVER_REPAIR_WAIT_MS? */
bool driver_waits_for_page(const struct driver *d, int err, unsigned tries);
/* Called with each duration: metrics histograms.  May be NULL. */
enum driver_timing {
    DRIVER_WAL_SYNC,
    DRIVER_WAL_WRITE,
    DRIVER_COMMIT,
    DRIVER_DEFRAG,
    DRIVER_SNAP_SAVE,
    DRIVER_HASH_ALL,
    DRIVER_HASH_REV,
    DRIVER_COMPACTION /* from its begin until its last record is taken out */
};
bool driver_is_defragmenting(const struct driver *d);
void driver_timing_hook(struct driver *d,
                        void (*hook)(void *arg, enum driver_timing timing, uint64_t ns), void *arg);
/* Where the time of a write went, on the member that was asked for it. */
enum driver_stage {
    DRIVER_STAGE_QUEUE, /* until it is on its way into this member's log (not the leader: there and
                          * back) */
    DRIVER_STAGE_WAL,   /* until it is durable there */
    DRIVER_STAGE_PEERS, /* until enough others have it, and its turn comes */
    DRIVER_STAGE_APPLY, /* with its neighbours */
    DRIVER_STAGE_RESPONSE, /* until all answers of the turn are given to their connections */
    DRIVER_STAGE_COUNT
};
/* count requests took about so long. */
typedef void (*driver_stage_fn)(void *arg, enum driver_stage stage, uint64_t ns, uint64_t count);
/* Once; without it nothing is measured. */
void driver_stages_hook(struct driver *d, driver_stage_fn hook, void *arg);
/* Called with what a turn has applied, and how long that took. */
void driver_applied_hook(struct driver *d,
                         void (*hook)(void *arg, const struct core_apply_count *kinds, size_t count,
                                      uint64_t ns),
                         void *arg);

#endif
