/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the core and the functions that its files share. Private to the core module.
 *
 * Each sub-struct of struct core belongs to the file named in its comment. No other file may access
 * its fields; tools/check/layers.py enforces this.
 *
 * A member is *fenced* when its files were lost or its cluster was replaced: it leaves Raft and serves only `snapshot
 * save` (stop.c). `which` is always the type of a request, an enum wire_internal_field.
 */
#ifndef CORE_INTERNAL_H
#define CORE_INTERNAL_H

#include "base/limits.h"
#include "base/map.h"
#include "core/core.h"

enum {
    /* entries applied per Ready before yielding to the event loop */
    CORE_APPLY_BURST = 4096,
    CORE_KINDS_MAX = 64,       /* (request type, outcome) pairs; there are 31 types */
    CORE_READ_RETRY_TICKS = 5, /* an unconfirmed ReadIndex round is sent again */
    CORE_REQUEST_TIMEOUT_MS = 5000,
    /* retry delay for a Raft snapshot that found the disk full */
    CORE_SAVE_RETRY_MS = 10000,
    CORE_SLAB_BYTES = 64 * 1024,
    CORE_PROPOSE_ENTRIES = 1024, /* maximum proposals per Raft step */
    /* maximum bytes per Raft step: one message to the leader */
    CORE_PROPOSE_BYTES = 1024 * 1024,
    CORE_FORWARDED_MAX = 4096, /* peers' proposals that may wait here for a leader */
    /* Backpressure limit for proposals that Raft has accepted but that are not applied. It is
     * large enough to saturate any disk and network, and small enough to keep the queueing delay
     * short. */
    CORE_PROPOSED_BYTES_MAX = 16 << 20,
    CORE_SENDS_MAX = 16,       /* outgoing snapshots in flight (peer-protocol 2.9) */
    CORE_SEND_HOLD_MS = 30000, /* the log is retained this long after sending a snapshot */
    CORE_CATCH_UP_MS = 1000,   /* timeout of core_catch_up */
    /* a peer connected this long counts as healthy (peer-protocol 6.6) */
    CORE_HEALTHY_MS = 5000,
    CORE_VERSIONS_MS = 4000, /* interval between version checks */
    /* delay from applying this member's removal to stopping (peer-protocol 6.7) */
    CORE_REMOVED_MS = 1000,
    /* a leader whose last tick is older must confirm its leadership */
    CORE_ACTIVE_TICKS = 3,
    CORE_REVOCATION_SCAN_MAX = 16384, /* entries that one renewal examines */
    CORE_CHECKPOINT_ENTRIES = 10,     /* per scan, with LEASE_CHECKPOINT_BATCH leases each */
    /* election timeouts without a leader before it serves its status and snapshots */
    CORE_LEADERLESS_ELECTIONS = 3,
};

/* What a request is waiting for, and the list that holds it. 0: it is not in the core. */
enum core_stage {
    CORE_STAGE_NONE,
    CORE_STAGE_QUEUED,       /* proposal that Raft has not accepted: queue */
    CORE_STAGE_PROPOSED,     /* accepted by Raft: proposals.pending and by_id */
    CORE_STAGE_PHYSICAL,     /* applied compaction, until its records are removed */
    CORE_STAGE_READ_INDEX,   /* read, until its round is confirmed */
    CORE_STAGE_WAIT_APPLIED, /* read, until applied >= wait */
    CORE_STAGE_READING,      /* read that builds its plan or fetches values */
    CORE_STAGE_WAIT_MEMORY,  /* read, until other requests have released memory */
    CORE_STAGE_MAINTENANCE,  /* hash, view, defragmentation */
    CORE_STAGE_CATCH_UP,     /* until applied >= wait: reads.catching_up */
    CORE_STAGE_TRANSFER,     /* until the transferee is leader: transfers */
    CORE_STAGE_PARKED,       /* proposed before the member was fenced: stop.parked */
    CORE_STAGE_RENEW,        /* until an expired lease is revoked: leases.renewing */
    CORE_STAGE_WAIT_ALARM,   /* over the quota, until the alarm is raised: quota.rejected */
};

/* A proposal that the member makes itself, without a client. */
struct core_internal {
    struct core_request req;
    uint32_t which;
    /* called when it is applied, rejected or lost; may be NULL */
    void (*on_done)(struct core *c, uint32_t which, int err);
};

/* ---- per-file state ---- */

struct core_inflight {
    struct list replies; /* for the next Ready */
    size_t count;        /* in-flight requests; limit LIMIT_PENDING_REQUESTS */
    size_t bytes;        /* their proposal bodies; limit LIMIT_PENDING_BYTES */
    struct list jobs;    /* for the next Ready */
    size_t jobs_running;
    uint64_t next_id;
};

struct core_apply_stats {
    struct core_apply_count counts[CORE_KINDS_MAX]; /* of the current Ready */
    size_t len;
    core_applied_fn observer; /* NULL: none */
    void *observer_arg;
};

/* apply.c: calls the observer, if there is one. */
void core_report_applied(struct core *c, uint64_t id, const struct apply_result *result);

struct core_client_queue; /* defined in proposal_queue.c */

struct core_queue {
    /* FIFO of all clients; LIMIT_PENDING_REQUESTS and CORE_FORWARDED_MAX bound all queues
     * together */
    struct list shared;
    struct list client_queues; /* of clients with large requests; the first is served next */
    struct map by_client;
    uint64_t sequence; /* of the last request added to the shared queue */
    bool prefers_client_queue;
};

struct core_proposals {
    struct rcbuf *slab; /* shared allocation for the data of new entries */
    size_t forwarded_count;
    raft_term forwarded_term; /* to which queued proposals of peers may be bound; or 0 */
    size_t bound_count;       /* of the pending requests */
    raft_term bound_term;     /* of all of those */
    uint64_t proposed_bytes;  /* proposed in the current window and still awaited */
    uint64_t window;          /* incremented when earlier proposals may have been lost */
    raft_term window_term;
    bool is_paused; /* proposals wait for the end of a leadership transfer */
    struct map by_id;
    struct list pending;
    /* like pending, but membership changes, which have no timeout */
    struct list conf_pending;
    size_t pending_count;
    uint64_t failed;
};

struct core_quota {
    struct list rejected;    /* bounded by LIMIT_PENDING_REQUESTS */
    bool is_proposed;        /* a proposal to raise or clear the alarm is in flight */
    uint64_t below_since_ms; /* since when the alarm could be cleared; 0: it cannot */
    uint64_t rejections;     /* writes rejected since space was last available */
};

enum { CORE_FORECAST_SAMPLES = 12 }; /* covers one hour */

struct core_usage_sample {
    uint64_t ms;
    uint64_t used; /* bytes */
};

struct core_forecast {
    struct core_usage_sample samples[CORE_FORECAST_SAMPLES]; /* ring buffer */
    unsigned count;                                          /* total samples taken */
    uint64_t warn_ms;                                        /* earliest time of the next warning */
};

struct core_reads {
    struct list in_round;
    struct list wait_applied; /* until applied >= wait */
    struct list executing;
    struct list wait_memory;
    struct list catching_up;
    uint64_t round;        /* ID of the newest round; unique in the cluster (peer-protocol 5.7) */
    uint64_t round_sent;   /* ID of the newest round that Raft accepted */
    bool is_round_open;    /* the newest round collects reads and has not been sent */
    bool is_round_dropped; /* Raft dropped the round, so it must be retried */
    uint32_t round_ticks;  /* since the round was sent */
    uint32_t long_steps;   /* steps in this Ready that did not finish their read */
    uint64_t slow;
    uint64_t failed;
};

struct core_maintenance {
    struct list waiting;
    struct list hashes;           /* not started; hashes run one at a time */
    struct core_request *hashing; /* the running hash, or NULL */
    struct list physical;
    bool has_more;
};

struct core_leases {
    struct list renewing;      /* bounded by LIMIT_PENDING_REQUESTS */
    bool has_changed;          /* the waiting renewals must be retried */
    size_t entries;            /* revocations and checkpoints in flight; at most one scan's worth */
    uint64_t scan_ms;          /* time of the next scan */
    uint64_t confirm_until_ms; /* until then, renewals need a ReadIndex round */
    raft_index examined;       /* revoked_at covers the unapplied entries up to here */
    raft_index revoked_at[256]; /* the last committed revocation, by lease ID modulo 256 */
    uint64_t expired;
    uint64_t renewed;
    uint64_t granted;
    uint64_t revoked;
};

struct core_transfers {
    struct list waiting;
};

/* What this member knows about another member's claim to leadership. */
struct core_candidate {
    uint64_t id;           /* 0: unused slot */
    uint64_t priority;     /* from its last heartbeat response; 0 while it is unfit */
    uint64_t response_ms;  /* when that arrived */
    uint64_t fit_since_ms; /* start of its unbroken series of responses with this priority */
    bool is_unfit;         /* from its last heartbeat response */
};

struct core_hold {
    uint64_t name;        /* a hash of the member's name; 0: unused slot */
    uint64_t until_ms;    /* it is not preferred before this time */
    unsigned short_turns; /* consecutive ones as the leader */
    bool has_led;
};

struct core_priorities {
    struct core_hold holds[4 * RAFT_MEMBERS_MAX];
    struct core_hold *leader; /* of the last known leader, or NULL */
    uint64_t leader_since_ms, leader_term;
    struct core_candidate candidates[2 * RAFT_MEMBERS_MAX];
    raft_index recent_commit, older_commit; /* samples of the commit index */
    unsigned ticks;
    unsigned attempts;   /* transfers started since this member became the leader */
    uint64_t attempt_ms; /* earliest time of the next one */
};

struct core_sends {
    struct list waiting; /* for the backoff and the database commit */
    struct list ready;   /* for the next Ready */
    size_t running;      /* in a job or in the transport */
    uint64_t hold_ms;    /* the log is not compacted before this time */
    struct core_send_backoff {
        uint64_t to;       /* peer ID; 0: unused slot */
        unsigned failures; /* consecutive */
        uint64_t retry_ms;
        uint64_t begin_ms;    /* start of its last transfer */
        uint64_t catch_up_ms; /* until then, the log is not compacted while it lags */
    } backoffs[2 * RAFT_MEMBERS_MAX];
};

struct core_integrity {
    bool is_diverged;
    bool is_disputed;   /* see core_set_disputed */
    int64_t agreed_rev; /* see core_set_agreed_rev */
    bool is_wal_corrupt;
    bool has_wal_failure;     /* since the last leadership transfer */
    uint64_t pages_intact_ms; /* last time at which no page was unrepaired */
    unsigned transfers;       /* leadership transfers since the member was last fit to lead */
    uint64_t transfer_ms;     /* earliest time of the next transfer */
};

/* The stages of installing a received snapshot. */
enum core_install_stage {
    CORE_INSTALL_NONE,
    CORE_INSTALL_WRITING, /* its WAL append is not durable yet */
    CORE_INSTALL_WAITING, /* for the running commit and fetch to finish */
    CORE_INSTALL_RUNNING,
};

struct core_install {
    struct replica_install *snapshot; /* set once it is durable in the WAL */
    enum core_install_stage stage;
    bool is_db_replaced; /* to be reported in the next Ready */
};

struct core_cluster {
    raft_index boot_commit; /* commit index in the local log at startup */
    bool is_publishing;
    bool is_published;
    bool is_newly_restored; /* at startup, only the entries of a restore were applied */
    bool is_ready;
    bool ready_reported;
    bool members_changed;
    uint64_t removed_ms; /* when to report is_removed; 0: not removed */
    bool removed_reported;
    struct semver logged_version; /* the cluster version that was logged last */
};

struct core_disk_space {
    struct core_disk_report report; /* the latest */
    uint64_t capacity_bytes;        /* size of the database plus free space; UINT64_MAX: unknown */
    uint64_t next_save_ms;          /* earliest time of the next forced Raft snapshot */
    bool is_in_reserve;
    bool wants_transfer; /* of leadership: the disk filled while this member was the leader */
};

struct core_stop {
    bool is_requested;        /* CORE_EV_STOP was received */
    uint64_t deadline_ms;     /* latest end of the shutdown; 0: not shutting down */
    uint64_t linger_until_ms; /* keep forwarding peers' proposals until then */
    struct list parked;       /* struct core_request: proposals that can only time out */
};

struct core_versions {
    uint64_t next_check_ms; /* time of the next version check */
    bool is_wanted;         /* the other members must be polled */
    bool is_proposed;
    bool is_downgrade_proposed;
    bool is_published; /* this run has published the member */
    /* started during a downgrade, so it lowers its version with the cluster */
    bool follows_downgrade;
    bool has_changed;   /* the cluster version, since this start */
    bool may_leave_3_4; /* the operator has given up the rollback to etcd 3.4 */
};

struct core {
    struct core_config config;
    char *name;
    char **client_urls;
    uint64_t member_id;
    struct replica *replica;
    struct state_machine *machine;
    uint64_t now_ms;
    uint64_t save_retry_ms; /* earliest time of the next Raft snapshot */
    bool has_kept_log;      /* the last Raft snapshot skipped its compaction */
    bool is_stopping;
    int fence_err;          /* if is_fenced: the reply to new requests */
    bool is_fenced;         /* implies is_stopping (stop.c) */
    bool is_short_of_space; /* requests that need disk space are rejected */
    bool is_disk_exhausted; /* all proposals are rejected */
    int fatal;
    char fatal_text[CORE_TEXT_BYTES];
    struct core_inflight inflight;       /* inflight.c */
    struct core_apply_stats apply_stats; /* apply.c */
    struct core_queue queue;             /* proposal_queue.c */
    struct core_proposals proposals;     /* propose.c */
    struct core_quota quota;             /* quota.c */
    struct core_disk_space space;        /* disk_space.c */
    struct core_forecast forecast;       /* quota_forecast.c */
    struct core_reads reads;             /* read.c */
    struct core_maintenance maintenance; /* maintenance.c */
    struct core_leases leases;           /* lease.c */
    struct core_transfers transfers;     /* move_leader.c */
    struct core_priorities priorities;   /* priority.c */
    struct core_sends sends;             /* snapshot_send.c */
    struct core_integrity integrity;     /* integrity.c */
    struct core_install install;         /* snapshot.c */
    struct core_cluster cluster;         /* cluster.c */
    struct core_versions versions;       /* version.c */
    struct core_stop stop;               /* stop.c */
    uint64_t v2_warned_ms;               /* v2_data.c */
};

/* Returns the internal proposal that contains `r`. */
static inline struct core_internal *core_internal_of(struct core_request *r)
{
    ensure(r->kind == CORE_INTERNAL);
    return container_of(r, struct core_internal, req);
}

/* Calls the request's continuation, once, after its wait has ended. */
static inline void core_resume(struct core *c, struct core_request *r)
{
    void (*resume)(struct core * c, struct core_request * r) = r->resume;
    r->resume = NULL;
    resume(c, r);
}

/* ---- inflight.c ---- */

/* Initializes the lists and seeds the request ID generator. */
void core_inflight_init(struct core *c);
/* Formats a version as in etcd's logs: "3.7". */
void version_short(struct semver v, char out[SEMVER_TEXT_MAX]);
/* Returns 5 s plus two election timeouts, as in etcd. */
uint64_t core_request_timeout_ms(const struct core *c);
/* Records a fatal error. Only the first call has an effect. */
COLD void core_fail(struct core *c, int err, const char *what);
/* Counts `r` as in flight and sets its deadline. Returns 0, or an error that the caller must pass
 * to core_reply. */
MUST_USE int core_admit(struct core *c, struct core_request *r);
/* Completes `r`. The next Ready returns it to its owner. */
void core_reply(struct core *c, struct core_request *r, int err);
/* Like core_reply, with the current revision in the response header. */
void core_reply_with_rev(struct core *c, struct core_request *r, int err);
/* Counts an internal proposal as in flight. It is never rejected. */
void core_internal_admit(struct core *c, struct core_internal *o);
/* Stops counting an internal proposal and frees it. */
void core_internal_free(struct core *c, struct core_internal *o);
/* Releases the entry data that a queued proposal holds. */
void core_entry_release(struct core_request *r);
/* Releases the values and the transaction state of a read. */
void core_values_release(struct core_read *q);
/* Adds a job to the next Ready and returns it for the caller to fill in. `r` is the request that
 * waits for it, or NULL. */
struct core_job *core_job_push(struct core *c, enum core_job_kind kind, struct core_request *r);
/* Records that a job has finished and detaches its request. */
void core_job_end(struct core *c, struct core_job *job);
/* Returns true while any job is running. */
bool core_has_jobs(const struct core *c);
/* Returns the total body size of in-flight proposals. */
uint64_t core_inflight_bytes(const struct core *c);
/* Returns true while any request is in flight, including internal ones. */
bool core_has_requests(const struct core *c);
/* Moves the pending replies and jobs to `out`. */
void core_inflight_collect(struct core *c, struct core_ready *out);

/* ---- proposal_queue.c ---- */

/* Initializes the queues. */
void core_queue_init(struct core *c);
/* Frees the client queues, but not their requests. */
void core_queue_deinit(struct core *c);
/* Asserts the queue invariants. */
void core_queue_check(const struct core *c);
/* Appends `r` to the shared queue or to its client's queue. */
void core_queue_push(struct core *c, struct core_request *r);
/* Puts `r` before all queued requests. */
void core_queue_push_front(struct core *c, struct core_request *r);
/* Removes `r` from its queue, and frees a client queue that becomes empty. */
void core_queue_remove(struct core *c, struct core_request *r);
/* Returns true if no proposal is queued. */
bool core_queue_is_empty(const struct core *c);
/* Returns the queue from which the next batch is proposed, and advances the rotation. A proposal
 * must be queued. */
const struct list *core_queue_select(struct core *c);
/* Iterates over the queues, the shared one first. Pass NULL to start; returns NULL at the end. No
 * request may be removed during the iteration. */
const struct list *core_queue_next(const struct core *c, const struct list *l);
/* Returns any queued request, or NULL. */
struct core_request *core_queue_first(const struct core *c);

/* ---- propose.c ---- */

/* Initializes the waiter lists. */
void core_proposals_init(struct core *c);
/* Frees the waiter map and the slab. */
void core_proposals_deinit(struct core *c);
/* Fails the proposals whose deadline has passed. */
void core_proposals_expire(struct core *c);
/* Moves the client requests that Raft already has to `parked`, each with a deadline. */
void core_proposals_park(struct core *c, struct list *parked);
/* Fails all proposals with ERR_RPC_STOPPED. */
void core_proposals_stop(struct core *c);
/* Fills in the proposal counters. */
void core_proposals_status(const struct core *c, struct core_status *out);
/* Asserts that the counters match the lists. */
void core_proposals_check(const struct core *c);
/* Returns true if any proposal other than an internal one is queued or pending. */
bool core_has_proposals(const struct core *c);
/* Queues an entry built from `p`, with `r` as its waiter. `r` need not be p->req. On an error, `r`
 * is in no list, and the caller must complete it. */
MUST_USE int core_propose_as(struct core *c, struct core_request *r, const struct core_proposal *p);
/* Like core_propose_as, for an encoded membership change whose ID is r->id. */
MUST_USE int core_propose_change(struct core *c, struct core_request *r, struct slice change);
/* Queues an internal proposal. `body` is copied, and `on_done` may be NULL. */
void core_propose_internal(struct core *c, uint32_t which, struct slice body,
                           void (*on_done)(struct core *c, uint32_t which, int err));
/* Queues a peer's proposals that Raft cannot accept now. Returns false if the limit is reached or
 * the member is stopping. */
bool core_propose_forwarded(struct core *c, const struct raft_message *m);
/* Returns true if peers' proposals are queued. */
bool core_has_forwarded(const struct core *c);
/* Passes queued proposals to Raft, up to the backpressure limit, if a leader is reachable.
 * Invalidates Raft's last Ready. */
void core_propose_flush(struct core *c);
/* Returns true if core_propose_flush would make progress. */
bool core_can_propose(const struct core *c);
/* A message to `peer` was dropped or its connection changed. If it is the leader, earlier proposals
 * may be lost and stop counting toward the backpressure limit. */
void core_proposals_peer_reset(struct core *c, uint64_t peer);
/* Drops the queued internal proposals whose type `matches`. */
void core_internal_withdraw(struct core *c, bool (*matches)(uint32_t which));
/* After a snapshot installation: fails the internal proposals that Raft has accepted, and marks the
 * outcome of all others as unknown. */
void core_internal_abandon(struct core *c);
/* The first entry of `term` was applied. Repeats or fails the proposals of older terms that can no
 * longer commit. */
void core_proposals_settle(struct core *c, raft_term term);
/* Returns the request that waits for the entry `id`, or NULL. */
struct core_request *core_waiter(const struct core *c, uint64_t id);
/* Like core_waiter, and removes the request from all lists. */
struct core_request *core_waiter_remove(struct core *c, uint64_t id);
/* Completes a proposal: replies to its owner, or frees an internal one and calls its callback. */
void core_waiter_done(struct core *c, struct core_request *r, int err);
/* Fails a request that is in a list. If a job uses it, it is marked as canceled and completes with
 * the job. */
void core_abort_request(struct core *c, struct core_request *r, int err);
/* Calls core_abort_request for each request in `l`. */
void core_abort_all(struct core *c, struct list *l, int err);
/* Returns the first request in `l` that has a deadline, if that has passed; otherwise NULL. The
 * deadlines in a list must be in ascending order. */
struct core_request *core_first_expired(const struct core *c, const struct list *l);

/* ---- quota.c ---- */

/* Initializes the quota state. */
void core_quota_init(struct core *c);
/* Returns the usage that raises NOSPACE: the quota plus its reserve. Returns 0 without a quota. */
int64_t core_alarm_bytes(const struct core *c);
/* Returns true if a write of `cost` bytes (client-api 2.5.1) would reach core_alarm_bytes. Returns
 * false if `cost` is 0 or there is no quota. */
bool core_exceeds_reserve(const struct core *c, uint64_t cost);
/* Expires waiters, and raises or clears the alarm. */
void core_quota_tick(struct core *c);
/* Fails the requests that wait for the alarm. */
void core_quota_stop(struct core *c);
/* Proposes this member's NOSPACE alarm, unless it is raised or in flight. */
void core_raise_nospace(struct core *c);
/* Raises the alarm again after the automatic disarm removed one that an operator had just set. */
void core_restore_manual_alarm(struct core *c);
/* Returns true if the database is at its quota and `p` would add data. Such a rejection raises no
 * alarm. */
bool core_is_growth_rejected(const struct core *c, const struct core_proposal *p);
/* Fails `r` with ERR_RPC_NO_SPACE. If it exceeds the reserve, the reply waits until the alarm is
 * raised. */
void core_reject_no_space(struct core *c, struct core_request *r);

/* ---- quota_forecast.c ---- */

/* Samples the database size and logs the warning when it is due. */
void core_forecast_tick(struct core *c);

/* ---- apply.c ---- */

/* Applies a bounded number of committed entries. Returns true if it yielded with work left. */
bool core_apply_some(struct core *c);
/* Resets the counters of core_apply_counts. */
void core_apply_counts_reset(struct core *c);

/* ---- read.c ---- */

/* Initializes the read lists. */
void core_reads_init(struct core *c);
/* Retries an unconfirmed ReadIndex round. */
void core_reads_tick(struct core *c);
/* Fails the reads whose deadline has passed. */
void core_reads_expire(struct core *c);
/* Fails all waiting reads. Those with a running job fail when it finishes. */
void core_reads_stop(struct core *c);
/* Fills in the read counters. */
void core_reads_status(const struct core *c, struct core_status *out);
/* Asserts that the waiting reads are ordered by round. */
void core_reads_check(const struct core *c);
/* Returns true if any read is waiting or partially executed. */
bool core_has_reads(const struct core *c);
/* Starts a serializable read, without a ReadIndex round. */
void core_read_local(struct core *c, struct core_request *r);
/* Waits for a linearizable read point (Raft thesis 6.4). Then calls `resume`, or executes the read
 * if `resume` is NULL. */
void core_read_index(struct core *c, struct core_request *r,
                     void (*resume)(struct core *c, struct core_request *r));
/* Waits until the current commit index is applied. Then calls `resume`, or replies if `resume` is
 * NULL. */
void core_catch_up(struct core *c, struct core_request *r,
                   void (*resume)(struct core *c, struct core_request *r));
/* Releases the resources of a read that has no job, and fails it with `err`. */
void core_read_cancel(struct core *c, struct core_request *r, int err);
/* Returns true if a ReadIndex round is waiting to be sent. */
bool core_wants_round(const struct core *c);
/* Passes the open ReadIndex round, if any, to Raft. */
void core_reads_send_round(struct core *c);
/* Processes Raft's ReadIndex results. */
void core_reads_confirmed(struct core *c, const struct raft_read_state *reads, size_t count);
/* Fails the reads whose round was sent to the previous leader, as etcd does. */
void core_reads_leader_changed(struct core *c);
/* Executes the reads whose read index is applied, with a bounded amount of work. */
void core_reads_serve(struct core *c);
/* Returns true if a read needs more steps. */
bool core_has_partial_reads(const struct core *c);
/* Continues a read after its fetch or sort job. */
void core_read_job_done(struct core *c, struct core_job *job);
/* Restarts partially executed reads after the database was replaced. */
void core_reads_restart(struct core *c);

/* ---- maintenance.c ---- */

/* Initializes the maintenance lists. */
void core_maintenance_init(struct core *c);
/* Advances maintenance requests and compaction. Returns true if more work is possible now. */
bool core_maintenance_run(struct core *c);
/* Fails all waiting requests. Those with a running job complete when it finishes. */
void core_maintenance_stop(struct core *c);
/* Restarts the waiting requests after the database was replaced. */
void core_maintenance_restart(struct core *c);
/* Accepts a hash, view or defragmentation request. */
void core_maintenance_start(struct core *c, struct core_request *r);
/* Fails `r` with `err`, or marks it as canceled if its job is running. */
void core_maintenance_cancel(struct core *c, struct core_request *r, int err);
/* Handles a finished hash or index file job. */
void core_maintenance_job_done(struct core *c, struct core_job *job);
/* Delays the reply `err` of an applied compaction until its removals are in the database file. */
void core_wait_physical(struct core *c, struct core_proposal *p, int err);

/* ---- lease.c ---- */

/* Initializes the lease state. */
void core_leases_init(struct core *c);
/* On the leader, proposes revocations of expired leases and checkpoints. */
void core_leases_tick(struct core *c);
/* Call it before the clock of the core advances to `now_ms`. */
void core_leases_time_passes(struct core *c, uint64_t now_ms);
/* Fails the waiting renewals. */
void core_leases_stop(struct core *c);
/* Fills in the lease counters. */
void core_leases_status(const struct core *c, struct core_status *out);
/* Drops queued revocations and checkpoints if this member is not the leader. */
void core_leases_withdraw(struct core *c);
/* Updates the counters after an entry was applied. */
void core_leases_applied(struct core *c, const struct apply_result *res);
/* Makes the next core_leases_run retry the waiting renewals. */
void core_leases_changed(struct core *c);
/* Retries renewals and starts lease timers. Returns true if more work is possible now. */
bool core_leases_run(struct core *c);
/* Handles CORE_LEASE_RENEW, confirming leadership first if necessary. */
void core_lease_renew(struct core *c, struct core_request *r);
/* Renews the lease without further waiting. */
void core_lease_renew_now(struct core *c, struct core_request *r);

/* ---- priority.c ---- */

/* Exchanges priorities through heartbeats. Call it before Raft steps `m`. */
void core_priorities_message(struct core *c, const struct raft_message *m);
/* Records that another member, or this one, has become the leader. */
void core_priorities_new_leader(struct core *c);
/* Returns the best leader after this one has begun to stop, or 0 if none is known. */
uint64_t core_priorities_successor(struct core *c);
/* As a leader with a problem, logs `reason` and transfers leadership to a member that reports none. */
void core_priorities_resign(struct core *c, const char *reason);
/* As the leader, transfers leadership to a member with a higher priority. */
void core_priorities_tick(struct core *c);

/* ---- reconfig.c, move_leader.c ---- */

/* Handles CORE_CONF_CHANGE. */
void core_conf_request(struct core *c, struct core_request *r);
/* Initializes the list of transfer requests. */
void core_transfers_init(struct core *c);
/* Completes finished transfers. With `is_tick`, also fails those that Raft has aborted. */
void core_transfers_check(struct core *c, bool is_tick);
/* Fails the waiting transfer requests. */
void core_transfers_stop(struct core *c);
/* Handles CORE_TRANSFER_LEADER. */
void core_transfer(struct core *c, struct core_request *r);

/* ---- stop.c ---- */

/* Starts the shutdown deadline and the leadership transfer. Idempotent. */
void core_prepare_stop(struct core *c);
/* Starts draining the accepted requests. */
void core_stop(struct core *c);
/* Advances the shutdown. Called for each Ready, while no Raft messages are outstanding. */
void core_stop_step(struct core *c);
/* After a fatal error, ends a draining or fenced member's waits at once. */
void core_stop_failed(struct core *c);
/* Returns true between CORE_EV_STOP and the end of draining. */
bool core_is_draining(const struct core *c);
/* Returns true from CORE_EV_PREPARE_STOP on, and on a fenced member. */
bool core_is_shutting_down(const struct core *c);
/* Stops all participation in the cluster after the data files were lost. */
void core_fence(struct core *c, int err);
/* Fails the proposals of a fenced member whose timeout has passed. */
void core_parked_expire(struct core *c);
/* Returns true while proposals of a fenced member wait for their timeout. */
bool core_has_parked(const struct core *c);
/* Initializes the shutdown state. */
void core_stop_init(struct core *c);
/* Returns 0, or the error for a request that arrives while the member stops or is fenced. */
int core_stop_admit(const struct core *c, const struct core_request *r);

/* ---- disk_space.c ---- */

/* Marks the free space as unknown. */
void core_disk_init(struct core *c);
/* Updates the capacity and the reserve from the driver's report. */
void core_disk_reported(struct core *c, const struct core_disk_report *report);
/* A write failed with ENOSPC: a leader starts a leadership transfer at once. */
void core_disk_filled(struct core *c);
/* Returns the log message for a leadership transfer that a full disk requires, or NULL. */
const char *core_disk_transfer_reason(const struct core *c);
/* Checks the reserve, and forces a Raft snapshot if the WAL needs space. */
void core_disk_tick(struct core *c);
/* Admits a proposal by disk space. Returns 0, ERR_RPC_DISK_FULL or ERR_RPC_DELETE_NEEDS_SPACE. */
int core_disk_admit(const struct core *c, const struct core_proposal *p);

/* ---- snapshot_send.c ---- */

/* Initializes the lists of outgoing snapshots. */
void core_sends_init(struct core *c);
/* Frees the snapshots that were not handed out. */
void core_sends_deinit(struct core *c);
/* Starts the jobs of the snapshots that are due. */
void core_sends_run(struct core *c);
/* Moves the prepared snapshots to `out`. */
void core_sends_collect(struct core *c, struct core_ready *out);
/* Returns true if a waiting snapshot is past its backoff. */
bool core_wants_sends(const struct core *c);
/* Queues a snapshot for Raft's MsgSnap `m`. */
void core_send_begin(struct core *c, const struct raft_message *m);
/* Queues a snapshot for a peer's resync. Errors: see driver_serve_resync. */
int core_send_for_resync(struct core *c, uint64_t to, raft_index min_index);
/* Handles a finished CORE_JOB_SNAPSHOT_META. */
void core_send_job_done(struct core *c, struct core_job *job);
/* Records the result of a transfer and reports it to Raft. */
void core_send_status(struct core *c, uint64_t to, bool has_failed);
/* Returns true while outgoing snapshots forbid log compaction. */
bool core_is_log_held(const struct core *c);
/* Starts a job that reads old entries from the WAL for a follower. */
void core_log_read(struct core *c, const struct raft_log_read *read);
/* Passes the entries of that job to Raft. */
void core_log_read_done(struct core *c, struct core_job *job);

/* ---- integrity.c ---- */

/* Transfers leadership if this member is unfit to lead. */
void core_integrity_tick(struct core *c);
/* Marks the data as diverged until the process exits. */
void core_integrity_diverged(struct core *c);
/* Reading old entries for a follower failed with `err`. */
void core_integrity_log_unreadable(struct core *c, const struct raft_log_read *read, int err);

/* ---- snapshot.c ---- */

/* Starts or advances the saving of a local Raft snapshot. */
void core_snapshot_maybe(struct core *c);
/* Raft accepted a snapshot. Freezes the state machine until it is installed. */
void core_install_begin(struct core *c, const struct replica_install *in);
/* The snapshot is durable in the WAL. Takes ownership of `in`. */
void core_install_written(struct core *c, struct replica_install *in);
/* Returns the installation for the driver, once, when the database is idle. Otherwise returns
 * NULL. */
struct replica_install *core_install_poll(struct core *c);
/* Switches to the received database `generation`, or fails the member if `err` is set. */
void core_installed(struct core *c, struct db_generation *generation, int err);
/* Frees an unfinished installation. */
void core_install_deinit(struct core *c);
/* Asserts that the state machine is frozen exactly during an installation. */
void core_install_check(const struct core *c);
/* Returns true while the driver is installing a database. */
bool core_is_installing(const struct core *c);
/* Returns true once after the database was replaced. */
bool core_consume_db_replaced(struct core *c);

/* ---- version.c ---- */

/* Updates the storage version and, on the leader, starts a version check when it is due. */
void core_version_tick(struct core *c);
/* On the leader, decides the cluster version from the other members' versions. */
void core_versions(struct core *c, const struct core_member_version *versions, size_t count);
/* Schedules a version check for the next tick. */
void core_versions_check_soon(struct core *c);
/* This run's publication of the member was applied. */
void core_versions_published(struct core *c);
/* Returns true once when the other members must be polled. */
bool core_consume_wants_versions(struct core *c);
/* Reacts to an applied change of the cluster version or the downgrade state. */
void core_version_applied(struct core *c, const struct apply_result *res);
/* Handles CORE_RAISE_COMPAT_VERSION. */
void core_raise_compat_version(struct core *c, struct core_request *r);
/* Adjusts the compatibility version to the cluster version. `is_new`: the cluster version was
 * undecided before. */
void core_compat_follow_cluster(struct core *c, bool is_new);
/* Asserts invariant V1 of version.c. */
void core_compat_check(const struct core *c);

/* ---- cluster.c ---- */

/* Records the state at startup. */
void core_cluster_start(struct core *c, bool is_newly_restored, raft_index boot_commit);
/* Checks readiness, publishes the member and runs the version check. */
void core_cluster_tick(struct core *c);
/* Reports readiness, membership changes and removal in `out`. */
void core_cluster_collect(struct core *c, struct core_ready *out);
/* A snapshot has replaced the database. */
void core_cluster_replaced(struct core *c);
/* Returns when this removed member must stop, or 0 if it is not removed. */
uint64_t core_removed_ms(const struct core *c);
/* The first entry of a term was applied. */
void core_term_started(struct core *c);
/* Reacts to a change of the Raft role or the leader. */
void core_soft_state(struct core *c, const struct replica_ready *ready);
/* Applies a committed membership change to the database and to Raft. */
void core_conf_change(struct core *c, const struct raft_entry *e);
/* Handles the side effects of an applied request. `r` is its local waiter, or NULL. */
void core_applied_result(struct core *c, struct core_request *r, const struct apply_result *res);

#endif
