/* SPDX-License-Identifier: Apache-2.0
 *
 * core/internal: the state of one member and what its parts offer each other.  Private to core.
 *
 * Each part belongs to the file that is named beside it, and nobody else touches its fields
 * (tools/layers.py looks).
 */
#ifndef CORE_INTERNAL_H
#define CORE_INTERNAL_H

#include "base/limits.h"
#include "base/map.h"
#include "core/core.h"

enum {
    CORE_APPLY_BURST = 4096,   /* entries applied in one take, then the loop breathes */
    CORE_KINDS_MAX = 64,       /* kinds of requests, well and badly ended; there are 31 */
    CORE_READ_RETRY_TICKS = 5, /* a refused read round is asked again */
    CORE_REQUEST_TIMEOUT_MS = 5000,
    CORE_SAVE_RETRY_MS = 10000, /* a raft snapshot for which the disk had no room */
    CORE_SLAB_BYTES = 64 * 1024,
    CORE_PROPOSE_ENTRIES = 1024,      /* proposals given to raft in one step */
    CORE_PROPOSE_BYTES = 1024 * 1024, /* the same, bytes: one message to the leader */
    CORE_FORWARDED_MAX = 4096,        /* others' proposals that wait here for a leader */
    /* Of proposals that raft has and that are not applied: enough for any disk and any distance, and
     * little to wait behind. */
    CORE_PROPOSED_BYTES_MAX = 16 << 20,
    CORE_SENDS_MAX = 16,       /* snapshots to peers under way (peer-protocol 2.9) */
    CORE_SEND_HOLD_MS = 30000, /* the log is kept so long behind a snapshot that was sent */
    CORE_CATCH_UP_MS = 1000,
    CORE_HEALTHY_MS = 5000,        /* connected so long: counts in a guard (peer-protocol 6.6) */
    CORE_VERSIONS_MS = 4000,       /* between two looks at the versions */
    CORE_REMOVED_MS = 1000,        /* from the applied removal to the stop (6.7) */
    CORE_ACTIVE_TICKS = 3,         /* a leader whose last tick is older is in doubt about itself */
    CORE_CHECKPOINT_ENTRIES = 10,  /* a scan; LEASE_CHECKPOINT_BATCH leases each */
    CORE_LEADERLESS_ELECTIONS = 3, /* time-outs without a leader: clients get what is here */
};

/* Where a request stands; 0 = not in the core. */
enum core_stage {
    CORE_STAGE_NONE,
    CORE_STAGE_QUEUED,       /* a proposal that raft does not have yet: queue */
    CORE_STAGE_PROPOSED,     /* raft has it: pending, by_id */
    CORE_STAGE_PHYSICAL,     /* applied compaction that waits for the removal */
    CORE_STAGE_READ_INDEX,   /* read: waits for its round */
    CORE_STAGE_WAIT_APPLIED, /* read: waits until applied >= wait */
    CORE_STAGE_READING,      /* range: the plan is being built; or values are fetched */
    CORE_STAGE_MAINTENANCE,  /* hash, view, defrag */
    CORE_STAGE_CATCH_UP,     /* waits until applied >= wait: catching */
    CORE_STAGE_TRANSFER,     /* waits until member_id leads: transfers */
    CORE_STAGE_PARKED,       /* was proposed when the member was fenced: stop.parked */
    CORE_STAGE_RENEW,        /* waits until an expired lease is gone: renewing */
    CORE_STAGE_WAIT_ALARM,   /* over the quota, waits until the alarm stands: refused */
};

/* What the member itself proposes. */
struct core_internal {
    struct core_request req;
    uint32_t which;
    void (*on_done)(struct core *c, uint32_t which,
                    int err); /* applied, refused or lost; or NULL */
};

/* ---- the parts ---- */

struct core_inflight {
    struct list replies; /* with the next take */
    size_t count;        /* requests inside the core, against LIMIT_PENDING_REQUESTS */
    size_t bytes;        /* bodies of their proposals, against LIMIT_PENDING_BYTES */
    struct list jobs;    /* with the next take */
    size_t jobs_running;
    uint64_t next_id;
};

struct core_apply_stats {
    struct core_apply_count counts[CORE_KINDS_MAX]; /* of this take */
    size_t len;
    core_applied_fn observer; /* NULL: none */
    void *observer_arg;
};

/* apply.c: calls the observer, if there is one. */
void core_report_applied(struct core *c, uint64_t id, const struct apply_result *result);

struct core_client_queue; /* proposal_queue.c */

struct core_queue {
    struct list shared; /* bound, with all lines: LIMIT_PENDING_REQUESTS, CORE_FORWARDED_MAX */
    struct list client_queues; /* of clients with large requests; the first has the next turn */
    struct map by_client;
    uint64_t sequence; /* of the last one that came to the line for all */
    bool prefers_client_queue;
};

struct core_proposals {
    struct rcbuf *slab; /* bytes of entries being proposed */
    size_t forwarded_count;
    uint64_t
        proposed_bytes; /* of entries that raft got in this round, and for which somebody waits */
    uint64_t window;    /* another one when what was given may be lost */
    raft_term window_term;
    bool is_paused; /* raft hands leadership over: proposals wait until that is decided */
    struct map by_id;
    struct list pending;
    struct list conf_pending; /* the same, without a time-out */
    size_t pending_count;
    uint64_t failed;
};

struct core_quota {
    struct list rejected;    /* bound: LIMIT_PENDING_REQUESTS */
    bool is_proposed;        /* the own alarm, on or off */
    uint64_t below_since_ms; /* there is room under the own alarm since then; 0: none */
    uint64_t rejections;     /* since there was room */
    bool is_saving;          /* a new quota is being written down */
};

enum { CORE_FORECAST_SAMPLES = 12 }; /* an hour */

struct core_usage_sample {
    uint64_t ms;
    uint64_t used; /* bytes */
};

struct core_forecast {
    struct core_usage_sample samples[CORE_FORECAST_SAMPLES]; /* a ring */
    unsigned count;                                          /* ever */
    uint64_t warn_ms;                                        /* no warning before */
};

struct core_reads {
    struct list in_round;
    struct list wait_applied; /* wait until applied >= wait */
    struct list executing;
    struct list catching_up;
    uint64_t round;        /* the newest round; unique in the cluster (peer-protocol 5.7) */
    uint64_t round_sent;   /* the newest that raft took */
    bool is_round_open;    /* reads joined since the last round was asked for */
    bool is_round_dropped; /* raft dropped it: ask again */
    uint32_t round_ticks;  /* since it was asked */
    uint32_t long_steps;   /* in this take: steps that were not the last of their read */
    uint64_t slow;
    uint64_t failed;
};

struct core_maintenance {
    struct list waiting;
    struct list hashes;           /* not begun: one at a time */
    struct core_request *hashing; /* that one; NULL: none */
    struct list physical;
    bool has_more;
};

struct core_leases {
    struct list renewing;      /* bound: LIMIT_PENDING_REQUESTS */
    bool has_changed;          /* look at them */
    size_t entries;            /* own revocations and checkpoints under way; bound: a scan's */
    uint64_t scan_ms;          /* the next scan */
    uint64_t tick_ms;          /* of the last tick */
    uint64_t confirm_until_ms; /* leadership needs a quorum until then */
    uint64_t expired;
    uint64_t renewed;
    uint64_t granted;
    uint64_t revoked;
};

struct core_transfers {
    struct list waiting;
};

struct core_sends {
    struct list waiting; /* for the file, then for their job */
    struct list ready;   /* with the next take */
    size_t running;      /* in a job or with the transport */
    uint64_t hold_ms;    /* the log is not cut before */
    struct core_send_backoff {
        uint64_t to;       /* 0: free */
        unsigned failures; /* consecutive */
        uint64_t retry_ms;
    } backoffs[2 * RAFT_MEMBERS_MAX];
};

struct core_integrity {
    bool is_diverged;
    bool is_disputed;
    bool is_wal_corrupt;
    bool has_wal_failure;     /* since the last leadership transfer */
    uint64_t pages_intact_ms; /* when no page was unrepaired, last */
    unsigned transfers;       /* of leadership, since the member was last fit to lead */
    uint64_t transfer_ms;     /* the next one is not started before */
};

/* A received snapshot on its way: log lane, then what uses the file, then the file. */
enum core_install_stage {
    CORE_INSTALL_NONE,
    CORE_INSTALL_WRITING, /* out with an append, not durable yet */
    CORE_INSTALL_WAITING, /* for the commit and the fetch under way */
    CORE_INSTALL_RUNNING,
};

struct core_install {
    struct replica_install *snapshot; /* durable in the log */
    enum core_install_stage stage;
    bool is_db_replaced; /* the database is another one: to be told */
};

struct core_cluster {
    raft_index boot_commit; /* committed, as the own log said at the start */
    bool is_publishing;
    bool is_published;
    bool is_newly_restored; /* at the start it had applied what a restore writes and nothing else */
    bool is_ready;
    bool ready_reported;
    bool members_changed;
    uint64_t removed_ms; /* is_removed then; 0: not removed */
    bool removed_reported;
};

struct core_disk_space {
    struct core_disk_report report; /* the latest */
    uint64_t capacity_bytes;        /* size of the database plus free space; UINT64_MAX: unknown */
    uint64_t next_save_ms;          /* no forced raft snapshot before */
    bool is_in_reserve;
    bool wants_transfer; /* of leadership: the disk filled while this member was the leader */
};

struct core_stop {
    bool is_requested;        /* nobody new comes */
    uint64_t deadline_ms;     /* at the latest; 0: it serves */
    uint64_t linger_until_ms; /* until then for the others' sake */
    struct list parked;       /* struct core_request: proposals that can only time out */
};

struct core_versions {
    uint64_t next_check_ms; /* the next look */
    bool is_wanted;         /* of the other members: to be asked for */
    bool is_proposed;
    bool is_downgrade_proposed;
    bool is_published;      /* this start has ended: the member stands in the list */
    bool follows_downgrade; /* started under the downgrade that is on: follows the cluster down */
    bool may_leave_3_4;     /* the way back to etcd 3.4 may be closed */
};

struct core {
    struct core_config config;
    char *name;
    char **client_urls;
    uint64_t member_id;
    struct replica *replica;
    struct state_machine *machine;
    uint64_t now_ms;
    uint64_t save_retry_ms; /* no raft snapshot before */
    bool is_stopping;
    bool is_fenced;         /* implies is_stopping (stop.c) */
    bool is_short_of_space; /* what needs space is refused */
    bool is_disk_exhausted; /* and all the rest */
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
    struct core_transfers transfers;     /* transfer.c */
    struct core_sends sends;             /* snapshot_send.c */
    struct core_integrity integrity;     /* integrity.c */
    struct core_install install;         /* snapshot.c */
    struct core_cluster cluster;         /* cluster.c */
    struct core_versions versions;       /* version.c */
    struct core_stop stop;               /* stop.c */
    uint64_t v2_warned_ms;               /* v2_data.c */
};

static inline struct core_internal *core_internal_of(struct core_request *r)
{
    ensure(r->kind == CORE_INTERNAL);
    return container_of(r, struct core_internal, req);
}

/* What it waited for is there. */
static inline void core_resume(struct core *c, struct core_request *r)
{
    void (*resume)(struct core * c, struct core_request * r) = r->resume;
    r->resume = NULL;
    resume(c, r);
}

/* ---- inflight.c ---- */

void core_inflight_init(struct core *c);
uint64_t core_request_timeout_ms(const struct core *c);
/* The member must stop: once. */
COLD void core_fail(struct core *c, int err, const char *what);
/* Counts it; 0, or why it is refused. */
MUST_USE int core_admit(struct core *c, struct core_request *r);
/* The request goes back to its owner with the next take. */
void core_reply(struct core *c, struct core_request *r, int err);
/* With the revision of now in its header. */
void core_reply_with_rev(struct core *c, struct core_request *r, int err);
void core_internal_admit(struct core *c, struct core_internal *o);
void core_internal_free(struct core *c, struct core_internal *o);
/* The bytes that a proposal keeps while it waits for a leader. */
void core_entry_release(struct core_request *r);
void core_values_release(struct core_read *q);
/* r: what waits for the job, or NULL. */
struct core_job *core_job_push(struct core *c, enum core_job_kind kind, struct core_request *r);
void core_job_end(struct core *c, struct core_job *job);
bool core_has_jobs(const struct core *c);
/* Of proposals that are not applied. */
uint64_t core_inflight_bytes(const struct core *c);
/* Also own ones. */
bool core_has_requests(const struct core *c);
void core_inflight_collect(struct core *c, struct core_ready *out);

/* ---- proposal_queue.c ---- */

void core_queue_init(struct core *c);
void core_queue_deinit(struct core *c);
void core_queue_check(const struct core *c);
void core_queue_push(struct core *c, struct core_request *r);
/* Whatever becomes of it. */
void core_queue_remove(struct core *c, struct core_request *r);
bool core_queue_is_empty(const struct core *c);
/* Not empty: who may go to raft now, in this order.  Others have the next turn. */
const struct list *core_queue_select(struct core *c);
/* Every list there is, one after the other: first l is NULL, at the end the result.  Nobody leaves
 * meanwhile. */
const struct list *core_queue_next(const struct core *c, const struct list *l);
/* Anybody, or NULL. */
struct core_request *core_queue_first(const struct core *c);

/* ---- propose.c ---- */

void core_proposals_init(struct core *c);
void core_proposals_deinit(struct core *c);
void core_proposals_expire(struct core *c);
/* Moves the client requests that Raft already has to `parked`, each with a deadline. */
void core_proposals_park(struct core *c, struct list *parked);
void core_proposals_stop(struct core *c);
void core_proposals_status(const struct core *c, struct core_status *out);
void core_proposals_check(const struct core *c);
/* Of clients. */
bool core_has_proposals(const struct core *c);
/* r waits for an entry that says p; r is p's own, or another kind.  Not 0: it was not admitted, and
 * stands in no list. */
MUST_USE int core_propose_as(struct core *c, struct core_request *r, const struct core_proposal *p);
/* The same for a membership change, whose id is r->id. */
MUST_USE int core_propose_change(struct core *c, struct core_request *r, struct slice change);
void core_propose_internal(struct core *c, uint32_t which, struct slice body,
                           void (*on_done)(struct core *c, uint32_t which, int err));
/* Proposals of another member that raft could not take now.  False: no room. */
bool core_propose_forwarded(struct core *c, const struct raft_message *m);
/* What waits goes to raft, as much as it works on, if a leader is known.  Ends raft's update. */
void core_propose_flush(struct core *c);
bool core_can_propose(const struct core *c);
/* Something for this peer was dropped, or its connection is another one: if it leads, what it was given
 * may never come. */
void core_proposals_peer_reset(struct core *c, uint64_t peer);
/* Own ones of these kinds that raft has not got are dropped. */
void core_internal_withdraw(struct core *c, bool (*matches)(uint32_t which));
/* Nobody waits for own ones any more that raft has got. */
void core_internal_abandon(struct core *c);
/* The first entry of this term is applied: who waits for one of an older leader is told what is known
 * of it. */
void core_proposals_settle(struct core *c, raft_term term);
/* Who waits for the entry of this id, or NULL; take: out of all lists. */
struct core_request *core_waiter(const struct core *c, uint64_t id);
struct core_request *core_waiter_remove(struct core *c, uint64_t id);
/* An answered proposal goes to its owner; the member's own end here. */
void core_waiter_done(struct core *c, struct core_request *r, int err);
/* Answers a request that stands in a list; one that has a job later. */
void core_abort_request(struct core *c, struct core_request *r, int err);
void core_abort_all(struct core *c, struct list *l, int err);
/* The first of the list if its time is over, or NULL.  Lists are in order of arrival and all
 * requests have the same time-out, or none. */
struct core_request *core_first_expired(const struct core *c, const struct list *l);

/* ---- quota.c ---- */

void core_quota_init(struct core *c);
void core_quota_tick(struct core *c);
void core_quota_stop(struct core *c);
void core_raise_nospace(struct core *c);
/* The own alarm was taken back, and is to stand. */
void core_restore_manual_alarm(struct core *c);
/* Nearly full, and it is neither an alarm nor an answer to one: only this write is refused. */
bool core_is_growth_rejected(const struct core *c, const struct core_proposal *p);
/* Answers one that was refused by either, now or when the alarm stands. */
void core_reject_no_space(struct core *c, struct core_request *r);
/* A task's turn; then its job's end. */
void core_quota_change(struct core *c, struct core_quota_set *q);
void core_quota_changed(struct core *c, struct core_quota_set *q, int err);

/* ---- quota_forecast.c ---- */

void core_forecast_tick(struct core *c);

/* ---- apply.c ---- */

/* True when it stopped for others to have their turn. */
bool core_apply_some(struct core *c);
void core_apply_counts_reset(struct core *c);

/* ---- read.c ---- */

void core_reads_init(struct core *c);
void core_reads_tick(struct core *c);
void core_reads_expire(struct core *c);
/* Answers what waits and has no job under way. */
void core_reads_stop(struct core *c);
void core_reads_status(const struct core *c, struct core_status *out);
void core_reads_check(const struct core *c);
bool core_has_reads(const struct core *c);
void core_read_local(struct core *c, struct core_request *r);
/* At a linearizable point: go_on, or it is read. */
void core_read_index(struct core *c, struct core_request *r,
                     void (*resume)(struct core *c, struct core_request *r));
/* When everything that is committed now is applied: go_on, or it is answered. */
void core_catch_up(struct core *c, struct core_request *r,
                   void (*resume)(struct core *c, struct core_request *r));
void core_read_cancel(struct core *c, struct core_request *r, int err);
bool core_wants_round(const struct core *c);
void core_reads_send_round(struct core *c);
void core_reads_confirmed(struct core *c, const struct raft_read_state *reads, size_t count);
/* Another leader: what it does not know of fails, as in etcd. */
void core_reads_leader_changed(struct core *c);
/* Serves what the applied index allows. */
void core_reads_serve(struct core *c);
bool core_has_partial_reads(const struct core *c);
void core_read_job_done(struct core *c, struct core_job *job);
/* The database is another one: what was half read starts again. */
void core_reads_restart(struct core *c);

/* ---- maintenance.c ---- */

void core_maintenance_init(struct core *c);
/* True when there is more to do at once. */
bool core_maintenance_run(struct core *c);
/* Answers what waits and has no job under way. */
void core_maintenance_stop(struct core *c);
/* The database is another one. */
void core_maintenance_restart(struct core *c);
void core_maintenance_start(struct core *c, struct core_request *r);
void core_maintenance_cancel(struct core *c, struct core_request *r, int err);
void core_maintenance_job_done(struct core *c, struct core_job *job);
/* An applied compaction that is answered when it is in the file. */
void core_wait_physical(struct core *c, struct core_proposal *p, int err);

/* ---- lease.c ---- */

void core_leases_init(struct core *c);
void core_leases_tick(struct core *c);
void core_leases_stop(struct core *c);
void core_leases_status(const struct core *c, struct core_status *out);
/* Own revocations and checkpoints that raft has not got are dropped when this member does not lead.
 */
void core_leases_withdraw(struct core *c);
void core_leases_applied(struct core *c, const struct apply_result *res);
/* What waits for revocations is looked at again, with the next run. */
void core_leases_changed(struct core *c);
bool core_leases_run(struct core *c); /* true: there is more to do at once */
void core_lease_renew(struct core *c, struct core_request *r);
void core_lease_renew_now(struct core *c, struct core_request *r);

/* ---- reconfig.c, transfer.c ---- */

void core_conf_request(struct core *c, struct core_request *r);
void core_transfers_init(struct core *c);
void core_transfers_check(struct core *c, bool is_tick);
void core_transfers_stop(struct core *c);
void core_transfer(struct core *c, struct core_request *r);

/* ---- stop.c ---- */

void core_prepare_stop(struct core *c);
void core_stop(struct core *c);
/* With each take; raft must have no messages out. */
void core_stop_step(struct core *c);
/* The member has failed: whoever is to stop does so now. */
void core_stop_failed(struct core *c);
/* It is to stop, and has not yet. */
bool core_is_draining(const struct core *c);
void core_fence(struct core *c);
/* Fails the proposals of a fenced member whose timeout has passed. */
void core_parked_expire(struct core *c);
bool core_has_parked(const struct core *c);
void core_stop_init(struct core *c);
/* 0, or the error for a request that arrives while the member stops or is fenced. */
int core_stop_admit(const struct core *c, const struct core_request *r);

/* ---- disk_space.c ---- */

void core_disk_init(struct core *c);
void core_disk_reported(struct core *c, const struct core_disk_report *report);
/* A write failed with ENOSPC: a leader starts a leadership transfer at once. */
void core_disk_filled(struct core *c);
/* The log message for a leadership transfer that a full disk requires, or NULL. */
const char *core_disk_transfer_reason(const struct core *c);
void core_disk_tick(struct core *c);
/* 0, ERR_RPC_DISK_FULL or ERR_RPC_DELETE_NEEDS_SPACE. */
int core_disk_admit(const struct core *c, const struct core_proposal *p);

/* ---- snapshot_send.c ---- */

void core_sends_init(struct core *c);
void core_sends_deinit(struct core *c);
void core_sends_run(struct core *c);
void core_sends_collect(struct core *c, struct core_ready *out);
bool core_wants_sends(const struct core *c);
void core_send_begin(struct core *c, const struct raft_message *m);
int core_send_for_resync(struct core *c, uint64_t to, raft_index min_index);
void core_send_job_done(struct core *c, struct core_job *job);
void core_send_status(struct core *c, uint64_t to, bool has_failed);
bool core_is_log_held(const struct core *c);
void core_log_read(struct core *c, const struct raft_log_read *read);
void core_log_read_done(struct core *c, struct core_job *job);

/* ---- integrity.c ---- */

void core_integrity_tick(struct core *c);
bool core_is_disputed(const struct core *c);
void core_integrity_diverged(struct core *c);
/* Reading old entries for a follower failed with `err`. */
void core_integrity_log_unreadable(struct core *c, const struct raft_log_read *read, int err);

/* ---- snapshot.c ---- */

void core_snapshot_maybe(struct core *c);
/* raft takes this one: the store stands still until it is in place. */
void core_install_begin(struct core *c, const struct replica_install *in);
void core_install_written(struct core *c, struct replica_install *in);
/* When everything is ready for it: the install to be carried out, once; else NULL. */
struct replica_install *core_install_poll(struct core *c);
void core_installed(struct core *c, struct db_generation *epoch, int err);
void core_install_deinit(struct core *c);
void core_install_check(const struct core *c);
/* The driver has it. */
bool core_is_installing(const struct core *c);
/* True once when the database is another one. */
bool core_consume_db_replaced(struct core *c);

/* ---- version.c ---- */

void core_version_tick(struct core *c);
void core_versions(struct core *c, const struct core_member_version *versions, size_t count);
/* With the next tick. */
void core_versions_check_soon(struct core *c);
/* This member's name stands in the list, as this start says. */
void core_versions_published(struct core *c);
/* True once when the other members are to be asked. */
bool core_consume_wants_versions(struct core *c);
void core_version_applied(struct core *c, const struct apply_result *res);
void core_raise_compat_version(struct core *c, struct core_request *r);
/* The store is another one, or just opened: the member becomes what it may be in this cluster.
 * is_new: the cluster had no version before that counts. */
void core_compat_follow_cluster(struct core *c, bool is_new);
void core_compat_check(const struct core *c);

/* ---- cluster.c ---- */

void core_cluster_start(struct core *c, bool is_newly_restored, raft_index boot_commit);
void core_cluster_tick(struct core *c);
void core_cluster_collect(struct core *c, struct core_ready *out);
void core_cluster_replaced(struct core *c);
/* When this removed member is to stop; 0: it is not removed. */
uint64_t core_removed_ms(const struct core *c);
/* The first entry of a term is applied. */
void core_term_started(struct core *c);
void core_soft_state(struct core *c, const struct replica_ready *ready);
void core_conf_change(struct core *c, const struct raft_entry *e);
/* r: who waits for it here, or NULL. */
void core_applied_result(struct core *c, struct core_request *r, const struct apply_result *res);

#endif
