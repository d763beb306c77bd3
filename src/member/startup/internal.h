/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of one startup, shared by the files of this module.
 */
#ifndef STARTUP_INTERNAL_H
#define STARTUP_INTERNAL_H

#include "startup/startup.h"
#include "startup/decide.h"
#include "env/data_dir.h"
#include "net/http_request.h"
#include "net/server.h"
#include "peer/access.h"
#include "wal/wal.h"

enum {
    STARTUP_HEALTH_HANDLERS = 3,
    STARTUP_PEERS_MAX = 64,
    STARTUP_POLL_PERIOD_MS = 1000, /* between two polls of the peers */
    STARTUP_LIST_PERIOD_MS = 5000, /* between two listings of the repository */
};

/* Data that a restore has replaced is in this directory, followed by its ID and a number. */
#define STARTUP_OLD_DATA_PREFIX DATA_DIR_RESTORE_PREFIX "old-"

#define STARTUP_NEVER_SERVED                                                                       \
    "is a member that has never served and has no keys. Start the members that have data. If "     \
    "there are none, stop that member, move its data directory aside, and start it again"

/* What a running member reports about its cluster and about this machine. */
struct startup_live_peer {
    const char *url;     /* of the responding member; NULL: none is running */
    uint64_t cluster_id; /* of the responding member */
    uint64_t member_id;  /* its member with our peer URLs; 0: none */
    bool is_started;     /* that member has a name: it is an initial member or has started */
    bool is_learner;     /* that member is a learner */
    bool is_published;   /* that member has client URLs, so it has served */
    bool is_serving;     /* some member has client URLs, so the cluster has had a quorum */
    const char *
        added_settings; /* from cluster_query_added_settings; NULL: `member add` has not named us */
};

enum startup_peer_state {
    STARTUP_PEER_UNREACHABLE,
    STARTUP_PEER_FORBIDDEN, /* does not accept this machine as a member */
    STARTUP_PEER_WAITING,   /* has no data */
    STARTUP_PEER_RUNNING,
    STARTUP_PEER_MARKED, /* takes part in a `cairnctl restore` */
};

/* Another machine, and the result of its last poll. */
struct startup_peer {
    struct startup *owner;
    struct net_request_handle *request;
    char *name;
    struct strv urls;
    enum startup_peer_state state;
    struct buf body; /* its /cairn/restore response; `status` borrows from it */
    struct machine_status status;
    struct restore_markers markers; /* from `status` */
    struct slice reported_name;     /* this and the next three: also if `status` was discarded */
    uint64_t reported_cluster_id;
    struct slice replacement;
    struct restore_machine machine;
    struct startup_live_peer live;
    uint64_t unlinked_revision; /* of a running member that has lost its files; otherwise 0 */
    struct buf failure;         /* why it is unreachable or forbidden */
    struct buf added_settings;  /* `live` borrows it */
};

struct startup {
    struct startup_options options;
    struct env *env;
    const struct driver_config *member;
    struct restore_staging staging; /* the member's directories */
    struct startup_facts facts;
    struct startup_result *result;
    bool is_prepared; /* startup_prepare has run */
    bool is_open;     /* open_member has succeeded */
    bool is_unusable; /* in startup_repair_await */
    bool must_repeat; /* a marker no longer holds the machine, so the startup begins again */
    uint64_t flags_cluster_id; /* the IDs that a bootstrap would use; 0: the flags are invalid */
    uint64_t flags_member_id;
    bool had_data_dir;       /* before this start */
    uint64_t arrival_end_ms; /* until then, facts.is_data_arriving may hold */
    bool has_polled;
    struct buf stored;  /* see struct startup_details */
    struct buf *error;  /* why the startup fails */
    struct buf reason;  /* why it waits */
    struct buf failure; /* of the database, or of the last bootstrap */

    /* The repository. */
    struct buf repo_newest; /* this and the next: see struct startup_details */
    struct buf repo_detail;
    uint64_t repo_refresh_ms; /* when they and facts.repo become outdated */
    struct backup_fetch fetch;
    struct backup_timeline_info *timelines;
    size_t timeline_count;
    int64_t min_start_revision; /* above all timelines and reservations */

    /* The staged member of a new cluster, and its plan. */
    bool is_staged;
    struct buf plan;
    struct machine_status staged; /* borrows from `plan` */

    /* With --join. */
    uint64_t request_nonce; /* see machine_status */
    unsigned failures;
    uint64_t retry_at_ms;
    uint64_t nonce; /* see machine_status, also for `problem` */
    struct buf problem;
    struct buf refusal;      /* the problem of any machine, for cairnpb.Bootstrap/Start */
    uint64_t request_end_ms; /* until then, a bootstrap request is pending */
    bool is_bootstrap_logged;

    /* `cairnctl restore`. */
    struct restore_markers markers;
    struct restore_marker marker; /* the one that holds this machine; cluster_id 0: none */
    struct restore_position position;
    struct buf voters, learners, replacement; /* see machine_status */
    struct strv machines; /* in the command: all that it polls, as NAME=URL, this one first */

    struct startup_peer peers[STARTUP_PEERS_MAX];
    size_t peer_count;
    size_t requests_in_flight;
    struct startup_live_peer live; /* the best informed of the running peers */

    struct net_server *net; /* NULL: not listening */
    /* has only cairnpb.Bootstrap; lets HTTP/2 clients reach the health handlers */
    struct grpc_server *grpc;
    bool is_net_stopped;
    struct net_http_handler peer_handler;
    struct peer_access access;
    struct net_http_handler health_handlers[STARTUP_HEALTH_HANDLERS];
    struct buf status; /* progress text for /readyz and gRPC errors */
    uint64_t reported_ms;
};

/* Runs the loop until startup_wake. May return earlier, so callers check their condition
 * again. */
static inline void startup_wait(struct startup *st)
{
    st->options.wait.run(st->options.wait.arg);
}

/* Makes startup_wait return. */
static inline void startup_wake(struct startup *st)
{
    st->options.wait.stop(st->options.wait.arg);
}

/* Runs the loop for `ms` milliseconds. */
static inline void startup_pause(struct startup *st, uint64_t ms)
{
    st->options.wait.pause(st->options.wait.arg, ms);
}

/* Returns 64 random bits. */
static inline uint64_t startup_random(const struct startup *st)
{
    uint64_t n;
    st->env->rand->ops->fill(st->env->rand, &n, sizeof(n));
    return n;
}

/* run.c */
/* Creates the state. The arguments are those of startup_run. */
struct startup *startup_create(const struct startup_options *options, struct startup_result *out,
                               struct buf *error);
/* Stops listening, closes the repository and frees the state. */
void startup_destroy(struct startup *st);
/* Publishes st->status. Returns false if the last report is too recent. */
bool startup_status_report(struct startup *st, const char *prefix);
/* Pauses until the next poll. Returns ERR_CLOSED if the start is canceled. */
MUST_USE int startup_poll_pause(struct startup *st);

/* observe.c */
/* Opens the repository, once the machine is known to have no data. */
MUST_USE int startup_prepare(struct startup *st);
/* Updates the facts about the peers and the repository. Fails only if it cannot listen. */
MUST_USE int startup_observe(struct startup *st);
/* Reads the state of the repository, if that is due or `is_urgent`. Returns whether it did. */
bool startup_repository_refresh(struct startup *st, bool is_urgent);
/* Closes what startup_prepare has opened, if anything. */
void startup_repository_close(struct startup *st);

/* marked.c */
/* Returns the member's directories, with the staging directory of `cairnctl restore`. */
struct restore_staging startup_manual_staging(const struct startup *st);
/* Returns the member and cluster ID in the WAL, or zeros. */
struct wal_metadata startup_stored_ids(const struct restore_staging *dirs);
/* Sets st->position, st->voters, st->learners and st->replacement from what is readable on the disk. */
void startup_position_read(struct startup *st);
/* Reads st->markers, and sets st->marker and the facts about it. For a marked machine, it also
 * inspects the disk. */
MUST_USE int startup_marker_inspect(struct startup *st);
/* Returns the marker of the restore that `peer` coordinates and has not started, or a zeroed one. */
struct restore_marker startup_marker_of_coordinator(const struct startup_peer *peer);
/* Sets *out to the markers that the last poll calls for. Returns true if they differ from st->markers. */
bool startup_markers_follow(const struct startup *st, struct restore_markers *out);
/* Performs one of the three actions of a restore. Returns ERR_LOCKED, with st->reason, to wait. */
MUST_USE int startup_marker_act(struct startup *st, enum startup_action action);

/* resync.c */
/* Tries to replace the database with another member's, and records the outcome in the result. */
void startup_resync(struct startup *st);
/* Adds to st->failure, the error of an unusable database, how a resync could still succeed. */
void startup_resync_advise(struct startup *st);

/* admission.c */
/* Returns true, and configures the driver, if the leader admits the machine. Otherwise fills
 * st->reason. */
bool startup_admission_request(struct startup *st);

/* bootstrap.c */
/* Records a bootstrap request, which expires unless it is taken soon. */
void startup_bootstrap_request(struct startup *st);
/* Returns true once for each request. */
bool startup_bootstrap_take_request(struct startup *st);
/* Returns true if a peer has staged a new cluster, as of the last poll. */
bool startup_bootstrap_is_proposed(const struct startup *st);
/* Updates st->problem, st->refusal and the facts about a bootstrap from the last observation. */
void startup_bootstrap_assess(struct startup *st, bool is_requested);
/* Stages a new cluster. After a failure, the machine opposes a bootstrap for a while. */
void startup_bootstrap_stage(struct startup *st);
/* Adopts the new cluster that an earlier start has staged, if any. Fails as startup_pin_check does,
 * or if the plan cannot be read. */
MUST_USE int startup_bootstrap_resume(struct startup *st);
/* One poll at the barrier. Returns 0 when the machine has data, and ERR_AGAIN, with st->reason, to
 * keep waiting. In that case, the staged member may have been discarded. */
MUST_USE int startup_bootstrap_step(struct startup *st);

/* stage.c */
/* Builds the staged directory on the worker pool, and writes `origin`, which may be NULL, and
 * st->plan. The reason for a failure is in st->error. */
MUST_USE int startup_directory_build(struct startup *st, const struct restore_conf *conf,
                                     const struct backup_origin *origin);
/* Returns ERR_VERSION, with the reason in st->error, if the member's pinned compatibility version
 * cannot run on the database `file`. */
MUST_USE int startup_pin_check(struct startup *st, const char *file);
/* Removes the staged directory, and the data directory if this start created it. */
void startup_discard(struct startup *st);

/* poll_peers.c */
/* Polls every machine that --initial-cluster or the plan names, waits for all responses, and
 * updates st->live and the facts about the peers. */
void startup_poll_peers(struct startup *st);
/* Polls only the status of the listed machines, for at most 2 s, and sets facts.has_asked_list. */
void startup_list_ask(struct startup *st);
/* If no member runs, appends what each machine has answered. */
void startup_peers_describe(const struct startup *st, struct buf *out);
/* Sets the fields of `d` that describe peers. They borrow from the last poll and from `clusters`. */
void startup_peers_details(const struct startup *st, struct buf *clusters,
                           struct startup_details *d);
/* Frees the results of the last poll. */
void startup_peers_free(struct startup *st);

/* handlers.c */
/* Opens the member's listeners with the handlers of a waiting machine, unless they are open. Call startup_stop_listening
 * even on failure. */
MUST_USE int startup_listen(struct startup *st);
/* Closes the listeners and waits until their ports are free. */
void startup_stop_listening(struct startup *st);

#endif
