/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of one automatic restore, shared by the files of this module.
 */
#ifndef BACKUP_AUTO_RESTORE_INTERNAL_H
#define BACKUP_AUTO_RESTORE_INTERNAL_H

#include "backup/auto_restore/auto_restore.h"
#include "backup/auto_restore/restore_barrier.h"
#include "net/http_request.h"
#include "net/server.h"
#include "peer/access.h"

enum {
    AUTO_RESTORE_HEALTH_HANDLERS = 3,
    AUTO_RESTORE_POLL_PERIOD_MS = 1000, /* between two polls of the peers */
    AUTO_RESTORE_LIST_PERIOD_MS = 5000, /* between two listings of the repository */
};

/* Another machine, and the result of its last poll. */
struct auto_restore_peer {
    struct auto_restore *owner;
    struct net_request_handle *request;
    char *name;
    struct strv urls;
    bool is_excluded;
    enum restore_barrier_peer_state state;
    struct buf body; /* its /cairn/restore response; `status` borrows from it */
    struct restore_barrier_status status;
    struct restore_live_peer live;
    struct buf failure;        /* why it is unreachable or forbidden */
    struct buf added_settings; /* `live` borrows it */
};

struct auto_restore {
    struct auto_restore_options options;
    struct env *env;
    const struct driver_config *member;
    uint64_t flags_cluster_id; /* the IDs that a bootstrap would use; 0: the flags are invalid */
    uint64_t flags_member_id;
    bool had_data_dir; /* before this start */
    struct buf *error; /* the reason for a failure */

    /* The parsed --restore. */
    enum restore_mode mode;
    struct backup_target target;
    uint32_t timeline;   /* from --restore; 0: the newest */
    struct buf settings; /* all settings that the plan depends on */

    /* The repositories. */
    struct backup_fetch fetch;
    struct backup_fetch destination; /* store is NULL unless a clone has --backup-to */
    struct cms_key *key;             /* NULL: none, or not needed yet */
    struct backup_timeline_info *timelines;
    size_t timeline_count;
    int64_t min_start_revision;                  /* above all timelines and reservations */
    uint32_t destination_timeline;               /* highest number in the destination; 0: none */
    bool is_writable;                            /* the write probe has succeeded */
    struct backup_timeline_info end_at_download; /* at the start of the download */
    struct backup_timeline_info last_end;        /* its current end, unchanged since last_end_ms */
    uint64_t last_end_ms;
    uint64_t listed_ms;

    /* The staged member and its plan. */
    bool is_staged;
    struct buf plan;
    struct restore_barrier_status staged; /* borrows from `plan` */

    /* With --join. */
    bool is_restoring;                  /* false: it waits to join; always true without --join */
    uint64_t request_nonce;             /* see restore_barrier_status */
    enum restore_repo_state repo_state; /* this and the texts are from auto_restore_inspect */
    struct buf repo_newest;
    struct buf repo_detail;
    uint64_t repo_refresh_ms; /* when they become outdated */
    struct buf restore_error; /* of the last failed restore */
    unsigned restore_failures;
    uint64_t retry_at_ms;
    struct buf backup_members; /* of an abandoned restore; polled while one of them responds */
    uint64_t nonce;            /* see restore_barrier_status, also for `problem` */
    struct buf problem;
    struct buf refusal;      /* the problem of any machine, for cairnpb.Bootstrap/Start */
    uint64_t request_end_ms; /* until then, a bootstrap request is pending */
    bool is_bootstrap_logged;

    struct auto_restore_peer peers[BARRIER_MEMBERS_MAX];
    size_t peer_count;
    size_t requests_in_flight;

    struct net_server *net; /* NULL: not listening */
    /* has only cairnpb.Bootstrap, with --join; lets HTTP/2 clients reach the health handlers */
    struct grpc_server *grpc;
    bool is_net_stopped;
    struct net_http_handler peer_handler;
    struct peer_access access;
    struct net_http_handler health_handlers[AUTO_RESTORE_HEALTH_HANDLERS];
    struct buf status; /* progress text for /readyz and gRPC errors */
    uint64_t reported_ms;
    uint64_t objects_done; /* download progress */
    uint64_t objects_total;
};

/* Runs the loop until auto_restore_wake. May return earlier, so callers check their condition
 * again. */
static inline void auto_restore_wait(struct auto_restore *ar)
{
    ar->fetch.wait.run(ar->fetch.wait.arg);
}

/* Makes auto_restore_wait return. */
static inline void auto_restore_wake(struct auto_restore *ar)
{
    ar->fetch.wait.stop(ar->fetch.wait.arg);
}

/* Runs the loop for `ms` milliseconds. */
static inline void auto_restore_pause(struct auto_restore *ar, uint64_t ms)
{
    ar->fetch.wait.pause(ar->fetch.wait.arg, ms);
}

/* Returns the repository that holds the reservations, which is the one that the next restore will
 * read. */
static inline struct backup_fetch *auto_restore_reservation_repo(struct auto_restore *ar)
{
    return ar->destination.store != NULL ? &ar->destination : &ar->fetch;
}

/* Returns 64 random bits. */
static inline uint64_t auto_restore_random(const struct auto_restore *ar)
{
    uint64_t n;
    ar->env->rand->ops->fill(ar->env->rand, &n, sizeof(n));
    return n;
}

/* Returns true if the staged member belongs to a new cluster and not to a restored one. */
static inline bool auto_restore_is_bootstrapping(const struct auto_restore *ar)
{
    return ar->is_staged && ar->staged.token.len > 0;
}

/* auto_restore.c */
/* Collects the inputs of the barrier. The result points into `peers` and into the last poll. */
struct restore_barrier
auto_restore_barrier_of(const struct auto_restore *ar,
                        struct restore_barrier_peer peers[BARRIER_MEMBERS_MAX]);
/* Returns true, sets out->has_found_data and discards the staged member, if the member's own data has
 * appeared since the start. */
bool auto_restore_find_data(struct auto_restore *ar, struct auto_restore_result *out);
/* Reads the repository. Fills `newest` for RESTORE_REPO_HAS_BACKUP, and `error` as described for
 * restore_startup.repo_detail. */
enum restore_repo_state auto_restore_inspect(struct auto_restore *ar, struct buf *newest,
                                             struct buf *error);
/* Publishes ar->status. Returns false if the last report is too recent. */
bool auto_restore_status_report(struct auto_restore *ar, const char *prefix);
/* Reports why a restored member waits at the barrier. */
void auto_restore_waiting_report(struct auto_restore *ar, struct buf *error);
/* Returns true, and sets is_staged, if an earlier start staged a member that is still wanted: the
 * settings are unchanged or removed, or its cluster is already running. */
bool auto_restore_resume(struct auto_restore *ar);
/* auto_restore_pin_check for the staged member, which an earlier start may have built with a
 * different pin. */
MUST_USE int auto_restore_staged_pin_check(struct auto_restore *ar);
/* One poll at the barrier. Returns 0 when the member may start, and ERR_AGAIN, with the reason in
 * the empty `error`, to keep waiting. After 0, the member is no longer staged if it must join a
 * running cluster instead. */
MUST_USE int auto_restore_barrier_step(struct auto_restore *ar, struct buf *error);
/* Moves the staged member into place, unless data has appeared, and fills *out. */
MUST_USE int auto_restore_activate(struct auto_restore *ar, struct auto_restore_result *out);

/* join.c */
/* The whole startup with --join. Results are those of auto_restore_run. */
MUST_USE int auto_restore_join(struct auto_restore *ar, struct auto_restore_result *out);

/* bootstrap.c */
/* Records a bootstrap request, which expires unless it is taken soon. */
void auto_restore_bootstrap_request(struct auto_restore *ar);
/* Returns true once for each request. */
bool auto_restore_bootstrap_take_request(struct auto_restore *ar);
/* Reads the state of the repository for --join, if it is due or `is_urgent`. Returns whether it did. */
bool auto_restore_repository_refresh(struct auto_restore *ar, bool is_urgent);
/* Returns true if a peer has staged a new cluster, as of the last poll. */
bool auto_restore_bootstrap_is_proposed(const struct auto_restore *ar);
/* Updates ar->problem from the state of the repository. */
void auto_restore_bootstrap_check(struct auto_restore *ar);
/* Stages a new cluster if the last poll and ar->problem allow it, and it is requested here or was
 * staged by a peer. Otherwise it may fill the empty ar->refusal. Fails only if the staging does,
 * with the reason in ar->error. */
MUST_USE int auto_restore_bootstrap_try(struct auto_restore *ar, bool is_requested);
/* auto_restore_barrier_step for a new cluster. With ERR_AGAIN, the member may have been discarded. */
MUST_USE int auto_restore_bootstrap_step(struct auto_restore *ar, struct buf *error);

/* stage.c */
/* Sets ar->plan and ar->staged, for a member that is not staged yet. The reason for a failure is in
 * ar->error. */
MUST_USE int auto_restore_plan_set(struct auto_restore *ar,
                                   const struct restore_barrier_status *status);
/* Builds the staged directory on the worker pool, and writes `origin`, which may be NULL, and
 * ar->plan. The reason for a failure is in ar->error. */
MUST_USE int auto_restore_directory_build(struct auto_restore *ar, const struct restore_conf *conf,
                                          const struct backup_origin *origin);
/* Lists the repositories, and updates timelines, min_start_revision and destination_timeline. */
MUST_USE int auto_restore_list(struct auto_restore *ar, struct buf *error);
/* Downloads the target, stages the member and sets is_staged. On failure nothing stays staged, and
 * ar->error has the reason. */
MUST_USE int auto_restore_stage(struct auto_restore *ar, struct backup_target target);
/* Returns ERR_VERSION, with the reason in ar->error, if the member's pinned compatibility version
 * cannot run on the database `file`. */
MUST_USE int auto_restore_pin_check(struct auto_restore *ar, const char *file);
/* Removes the staged directory, and the data directory if this start created it. */
void auto_restore_discard(struct auto_restore *ar);

/* poll_peers.c */
/* Polls every machine that --initial-cluster or the plan names, and waits for all responses. */
void auto_restore_poll_peers(struct auto_restore *ar);
/* Returns a running peer in *out, preferring one that has this machine as a member. out->url is
 * NULL if none is running. */
void auto_restore_find_live_peer(const struct auto_restore *ar, struct restore_live_peer *out);
/* Frees the results of the last poll. */
void auto_restore_peers_free(struct auto_restore *ar);

/* handlers.c */
/* Opens the member's listeners with the handlers of a restore. Call auto_restore_stop_listening
 * even on failure. */
MUST_USE int auto_restore_listen(struct auto_restore *ar);
/* Closes the listeners and waits until their ports are free. */
void auto_restore_stop_listening(struct auto_restore *ar);

#endif
