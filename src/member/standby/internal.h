/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of a standby, and the functions that this module's files share.
 */
#ifndef STANDBY_INTERNAL_H
#define STANDBY_INTERNAL_H

#include <stdarg.h>

#include "backup/uploader/agent.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "client/client_sync.h"
#include "standby/assemble.h"
#include "standby/standby.h"
#include "standby/switch.h"
#include "wire/auth.pb-c.h"
#include "wire/kv.pb-c.h"
#include "wire/lease.pb-c.h"
#include "wire/maintenance.pb-c.h"
#include "wire/pb.h"

enum {
    STANDBY_TICK_MS = 250,
    STANDBY_CALL_MS = 5000, /* timeout of a unary call, except the reads of poll.c */
    /* A source that waits for our snapshot must be released before its clients' requests time out. */
    STANDBY_STATUS_MS = 4000,
    STANDBY_CURRENT_MS = 5000, /* it follows if it had the source's revision this recently */
    STANDBY_POLL_MS = 60000,   /* between comparisons of the leases */
    STANDBY_RETRY_MS = 5000,   /* after a comparison has failed */
    STANDBY_LOOKUPS_MAX = 256, /* concurrent lease lookups */
    STANDBY_SAMPLE_KEY_BYTES = 1024,
};

/* The only methods that a standby calls, besides Authenticate. None changes the source (S5). */
enum source_method {
    SOURCE_RANGE,
    SOURCE_WATCH,
    SOURCE_STATUS,
    SOURCE_SNAPSHOT,
    SOURCE_HASH,
    SOURCE_AUTH_STATUS,
    SOURCE_LEASES,
    SOURCE_LEASE_TTL
};

enum source_watch_kind { WATCH_ONE_KEY, WATCH_ALL, WATCH_ALL_IN_FRAGMENTS };

/* Except for following, the standby's work is state machines that its tick advances. They start the
 * three kinds of operation below, each of which triggers a tick when it ends. */

/* Blocking work on the worker pool. */
struct standby_job {
    struct env_job job;
    struct standby *standby;
    int (*run)(struct standby *s, struct buf *error);
    bool is_busy;
    int err;
    struct buf error;
};

/* A unary call to the source. */
struct source_call {
    struct standby *standby;
    struct client_call *call; /* NULL: it has ended */
    enum source_method method;
    struct buf response;
    struct arena arena;
    union { /* the decoded response, except that of SOURCE_LEASES */
        ProtobufCMessage base;
        Etcdserverpb__RangeResponse range;
        Etcdserverpb__StatusResponse status;
        Etcdserverpb__HashKVResponse hash;
        Etcdserverpb__AuthStatusResponse auth;
        Etcdserverpb__LeaseTimeToLiveResponse lease;
    } as;
    int err;
    char failure[STANDBY_REASON_BYTES]; /* or "" */
};

/* A request to the member. */
struct standby_request {
    union core_any_request as;
    bool is_busy;
};

enum follow_stage {
    FOLLOW_WAITING,   /* for the retry time and the last proposals */
    FOLLOW_REPLAYING, /* proposes the revisions that arrived during the download */
    FOLLOW_DIGEST,    /* reads the local records of the newest revision */
    FOLLOW_CHECKING,  /* asks the source whether it still has that revision */
    FOLLOW_PROBING,   /* and the one before it */
    FOLLOW_WATCHING,
    FOLLOW_ENDED,
};

struct follow {
    enum follow_stage stage;
    uint64_t retry_ms; /* UINT64_MAX: suspended */
    int64_t start_rev; /* the local revision when this attempt began */
    unsigned failures; /* of watches, since a revision was stored or the standby was current */
    struct core_view view;
    bool is_viewing;
    struct standby_job job;
    bool has_backlog;   /* DATA_DIR_BACKLOG exists */
    struct buf backlog; /* read from that file, but not proposed yet */
    uint64_t backlog_offset;
    uint64_t digest;      /* of the local records at start_rev */
    uint64_t last_digest; /* of the last of them; 0 if there is none, or has_delete */
    bool has_delete;
    int64_t mismatch_rev; /* the source's events at this revision differed; or 0 */
    bool is_verified;     /* the source has the same history, as far as this attempt can tell */
    struct source_call check;
    struct client_call *call; /* the watch */
    uint64_t received_ms;     /* when it last delivered something */
    struct assembler assembler;
    uint64_t progress_ms; /* when the watch last delivered something, or had nothing to deliver */
    uint64_t stall_ms;    /* how long it may be silent while the source is ahead */
    size_t entry_count;   /* proposals in flight */
    size_t entry_bytes;
    bool is_paused;
    uint64_t oversized_ms; /* when a response was too large, so that fragments are needed; or 0 */
    char failure[STANDBY_REASON_BYTES]; /* of the last attempt; "" once it follows again */
};

/* The last event of a revision. */
struct sample {
    int64_t revision;                 /* 0: none */
    int64_t version, create_revision; /* 0 for a delete */
    uint64_t value_hash;              /* 0: the value is too large to read again */
    size_t key_len;
    uint8_t key[STANDBY_SAMPLE_KEY_BYTES];
};

/* Of the running watch. Each pair of samples is a put, and a later delete if there is one. */
struct history {
    struct sample newest[2], before_pause[2], asked[2];
    uint64_t response_ms, pause_ms; /* the last response; the longest pause since the last check */
    uint64_t due_ms;
    int64_t matched_rev;    /* revisions up to this one are from one history */
    struct sample *pending; /* in `asked`; NULL: `call` is not in use */
    struct source_call call;
};

/* A linearizable read on the source, followed by a wait until the standby has its revision. */
struct source_read {
    struct standby *standby;
    struct client_call *call;
    bool is_busy;
    int64_t local_rev; /* at the start */
    struct wire_header header;
    uint64_t start_ms;
    uint64_t end_ms;         /* when the response arrived; 0: not yet */
    backup_upstream_fn done; /* may be NULL */
    void *user;
};

struct poll {
    struct source_read own, for_backup, for_clients;
    uint64_t read_ms;    /* start of the last read */
    uint64_t current_ms; /* start of the last read whose revision the standby has; 0: none */
    uint64_t login_ms;   /* earliest login after a timeout */
    int64_t source_rev;  /* from the last response */
    uint64_t source_ms;  /* start of that read */
    /* A read that ended before the standby had its revision. It still measures the lag. */
    int64_t late_rev; /* 0: none */
    uint64_t late_ms;
    char failure[STANDBY_REASON_BYTES]; /* of the last read; or "" */
    struct source_call compaction_check;
    struct client_call *compaction_call; /* the watch that follows it */
    uint64_t compaction_ms;              /* when the next check is due */
    int64_t checked_rev;                 /* the revision that the running one reads; or 0 */
    int64_t compact_rev;                 /* of the source, if it is above the local one */
};

enum download_stage {
    DOWNLOAD_IDLE,
    DOWNLOAD_CHECKING,
    DOWNLOAD_IDENTIFYING,
    DOWNLOAD_CREATING,
    DOWNLOAD_RECORDING,
    DOWNLOAD_RECEIVING,
    DOWNLOAD_RECEIVED,
    DOWNLOAD_CLOSING
};

struct download_stream {
    char *path; /* NULL: not wanted */
    struct client_call *call;
    struct buf received; /* not yet passed to the job */
    /* The job's. */
    struct buf writing;
    struct env_file *file;
    uint64_t written_bytes;
};

/* The member that sends the snapshot, as Status on the snapshot's connection shows it. */
struct download_sender {
    size_t endpoint;
    uint64_t member_id;
    bool is_unknown; /* several members respond on that connection */
    struct source_call status;
    uint64_t status_count;
    uint64_t asked_ms, asked_bytes; /* the time and download.bytes at the start of `status` */
};

struct download {
    enum download_stage stage;
    int err;                            /* the result */
    char failure[STANDBY_REASON_BYTES]; /* or "" */
    struct client *client; /* of sender.endpoint only; separate, because the streams delay calls */
    struct download_sender sender;
    bool is_automatic;
    struct download_stream snapshot, backlog;
    struct assembler assembler;
    int64_t watch_rev; /* where the next watch starts, not before watch_ms */
    uint64_t watch_ms;
    unsigned watch_count;        /* since the last revision */
    uint64_t bytes, total_bytes; /* of the snapshot: received, and expected */
    uint64_t start_ms, progress_ms;
    struct source_call status;
    uint64_t status_count, status_ms;
    uint64_t file_bytes, used_bytes; /* of the source's largest database, before the download */
    struct standby_job job;
    /* The job's. */
    struct sha256 *sha;
    uint8_t digest[SHA256_BYTES]; /* the end of what was received */
    uint64_t needed_bytes;
    bool is_last, is_aborted;
};

/* The schedule and the result of the comparisons of the leases, or of the users. */
struct copy {
    uint64_t due_ms;
    uint64_t start_ms;                  /* of the running comparison */
    uint64_t matched_ms;                /* start of the last successful one; 0: none */
    bool is_requested;                  /* a verification waits for the next one */
    bool is_forced;                     /* a verification waits for the running one */
    char problem[STANDBY_REASON_BYTES]; /* or "" */
};

enum leases_stage { LEASES_IDLE, LEASES_LISTING, LEASES_SORTING, LEASES_COMPARING };

struct leases {
    struct copy copy;
    enum leases_stage stage;
    struct source_call list;
    struct standby_job job;
    struct lease_time *ids; /* of both sides, sorted; a common one appears twice */
    size_t id_count, next;
    int64_t used[STANDBY_LOOKUPS_MAX / 2]; /* by recent puts */
    size_t used_count;
    int64_t lookup_ids[STANDBY_LOOKUPS_MAX];
    struct source_call lookups[STANDBY_LOOKUPS_MAX];
    size_t lookup_count;
    uint64_t round_ms; /* when the last round of lookups ended */
    struct standby_request entry;
};

enum users_stage { USERS_IDLE, USERS_CHECKING, USERS_DOWNLOADING, USERS_READING, USERS_STORING };

struct users {
    struct copy copy;
    enum users_stage stage;
    struct source_call status;
    uint64_t version;    /* the source's backup_auth_version */
    bool has_downloaded; /* in the running comparison */
    struct standby_job job;
    bool is_proven; /* they were copied since the watch last started */
    struct buf exported;
    struct standby_request entry;
};

enum verify_stage {
    VERIFY_IDLE,
    VERIFY_COPYING,
    VERIFY_SOURCE,
    VERIFY_CATCHING_UP,
    VERIFY_LOCAL,
    VERIFY_RECORDING
};

struct verify {
    enum verify_stage stage;
    int64_t interval_s; /* 0: only on request */
    uint64_t retry_ms;  /* earliest start of a scheduled one */
    uint64_t followed_ms;
    uint64_t stage_ms;
    size_t endpoint;       /* that is being asked */
    struct client *client; /* of that endpoint */
    unsigned attempts;     /* on it */
    size_t matches;
    int64_t matched_rev;
    bool is_command;
    bool has_copied, is_equal; /* the results */
    bool is_repeated;          /* another was requested while this one ran */
    struct source_call call;
    int64_t revision; /* of its hash */
    struct standby_request ours;
    char mismatch[STANDBY_REASON_BYTES];
    char failure[STANDBY_REASON_BYTES]; /* of the last one; or "" */
};

enum replace_stage {
    REPLACE_IDLE,
    REPLACE_PRUNING,
    REPLACE_DRAINING,
    REPLACE_DOWNLOADING,
    REPLACE_REVOKING,
    REPLACE_CATCHING_UP,
    REPLACE_QUIET,
    REPLACE_VERIFYING,
    REPLACE_VIEWING,
    REPLACE_BUILDING,
    REPLACE_COMPARING,
    REPLACE_CONFIRMING,
    REPLACE_COMMITTING,
    REPLACE_RESTARTING,
    REPLACE_CLEARING,
};

enum replace_kind { REPLACE_RESEED, REPLACE_PLANNED, REPLACE_FORCED };

/* A reseed or a promotion. */
struct replace {
    enum replace_stage stage;
    enum replace_kind kind;
    uint64_t stage_ms;                            /* when the stage began */
    char cause[STANDBY_REASON_BYTES];             /* why a reseed is needed; or "" */
    char failure[STANDBY_REASON_BYTES];           /* of the last reseed; or "" */
    char promotion_failure[STANDBY_REASON_BYTES]; /* of the last promotion; or "" */
    bool has_failed;                              /* the running one */
    int64_t min_rev;                              /* reseed: see standby_switch */
    int64_t progress_rev;
    uint64_t progress_ms;
    struct standby_request request;
    uint64_t total_bytes; /* of the standby's database */
    struct standby_job job;
    struct standby_switch to;
    struct buf token, cluster;
    bool may_be_committed;
    bool is_automatic; /* no command has requested the running reseed */
    bool wants_force;  /* a forced promotion waits for the end of the running one */
    uint64_t writes;   /* planned: mvcc_counts.copied_writes when the standby had caught up */
    uint64_t copies;   /* planned: standby.copies when the database was copied */
};

struct standby {
    struct env *env;
    const struct node_config *member;
    const char *data_dir;
    bool is_promoted; /* it only reports its status */
    struct standby_state state;
    struct standby_state saved; /* the copy that `save` writes */
    bool is_dirty;
    struct standby_job save;
    struct client *client; /* NULL: started without --standby-of */
    /* Each call that the source denies tries several logins, and each login costs it a bcrypt hash. */
    uint64_t denied_until_ms; /* no call starts before this */
    unsigned denials;         /* pauses since a read succeeded */
    struct strv endpoints;
    char *user, *password;
    const struct net_tls_factory *tls;
    size_t response_bytes_max;   /* of the source; a larger backlog arrives in fragments */
    int64_t snapshot_interval_s; /* 0: snapshots only on a command */
    struct backup_upstream upstream;
    struct service_standby service;
    void (*on_restart)(void *arg);
    void *restart_arg;
    uint64_t start_id;
    uint64_t start_ms;
    struct node *node; /* NULL: not started */
    struct driver *driver;
    struct env_timer tick;
    bool is_stopping;
    bool was_following;
    uint64_t log_ms; /* when a problem is logged next */
    size_t job_count;
    void (*on_drained)(void *arg);
    void *drained_arg;
    struct follow follow;
    struct history history;
    struct poll poll;
    struct download download; /* of the seed, the users or a reseed; never of two at once */
    uint64_t copies;          /* entries that added or changed leases or users */
    struct leases leases;
    struct users users;
    struct verify verify;
    struct replace replace;
};

/* ---- standby.c ---- */

/* Returns the local revision. */
int64_t standby_rev(const struct standby *s);
/* Returns the local compact revision, or -1. */
int64_t standby_compact_rev(const struct standby *s);
/* Returns true while requests may be submitted to the member. */
bool standby_is_running(const struct standby *s);
/* Stops following until a reseed, and records the printf-formatted reason in the state file. */
PRINTF_LIKE(2, 3) void standby_give_up(struct standby *s, const char *format, ...);
/* Records that the data after `trusted_rev` may be wrong. */
void standby_distrust(struct standby *s, int64_t trusted_rev, const char *reason);
/* Runs `run` on the worker pool. `j` has the result when j->is_busy is false again. */
void standby_job_run(struct standby *s, struct standby_job *j,
                     int (*run)(struct standby *s, struct buf *error));
/* Submits r->as, which is initialized. It has the result when r->is_busy is false again. */
void standby_submit(struct standby *s, struct standby_request *r);
/* Proposes `entry` with standby_submit. */
void standby_propose(struct standby *s, struct standby_request *r,
                     const struct wire_standby *entry);
/* Triggers a tick. */
void standby_wake(struct standby *s);
/* Writes s->state to its file, soon. */
void standby_save(struct standby *s);
/* Returns the Unix time. */
int64_t standby_wall_ms(const struct standby *s);
/* Formats a reason into `out`, truncating it. It may quote the source, so control characters
 * become spaces. */
PRINTF_LIKE(2, 3) void standby_reason(char out[STANDBY_REASON_BYTES], const char *format, ...);
/* The same with a va_list. */
PRINTF_LIKE(2, 0)
void standby_vreason(char out[STANDBY_REASON_BYTES], const char *format, va_list args);

/* ---- status.c; the texts are borrowed until the event loop runs again ---- */

/* Returns why the standby does not follow its source, or NULL if it does. */
const char *standby_status_problem(const struct standby *s);
/* Implements backup_upstream.problem. */
const char *standby_status_backup_problem(void *standby);
/* Implements backup_upstream.trusted_rev. */
int64_t standby_status_trusted_rev(void *standby);
/* Implements backup_upstream.staleness. */
const char *standby_status_staleness(void *standby);
/* Logs when the standby begins to follow, and periodically while it does not. */
void standby_status_log(struct standby *s);
/* Implements service_standby.handle. */
void standby_status_handle(void *standby, enum service_standby_method method, bool is_forced,
                           struct buf *out);
/* Returns true, and begins a comparison, if one is due. */
bool standby_copy_begin(struct standby *s, struct copy *c, uint64_t interval_ms);
/* Ends a comparison. `problem` is NULL if the standby now has the source's state. */
void standby_copy_end(struct standby *s, struct copy *c, const char *problem);

/* ---- source.c ---- */

/* Creates s->client, without connecting. */
MUST_USE int standby_source_open(struct standby *s, const struct standby_options *o,
                                 struct buf *error);
/* Returns another client of `count` endpoints from `first` on. */
struct client *standby_source_connect(struct standby *s, size_t first, size_t count);
/* Destroys *client, unless it is NULL, and sets it to NULL. Not for its own callbacks. */
void standby_source_disconnect(struct client **client);
/* Starts a call. `o` has its timeout and callbacks. `request` is NULL if it is empty. */
struct client_call *standby_source_start(struct client *client, enum source_method method,
                                         const ProtobufCMessage *request,
                                         struct client_call_options o);
/* Starts a unary call. A malformed response, or one from another cluster, is a failure. */
void standby_source_request(struct standby *s, struct source_call *c, enum source_method method,
                            const ProtobufCMessage *request);
/* The same on `client`. A `timeout_ms` of 0 means none. */
void standby_source_request_on(struct standby *s, struct client *client, uint64_t timeout_ms,
                               struct source_call *c, enum source_method method,
                               const ProtobufCMessage *request);
/* Cancels the call if it runs, and frees its response. */
void standby_source_request_end(struct source_call *c);
/* Returns a linearizable Range of one key at `revision` (0: the newest), which returns no data. */
Etcdserverpb__RangeRequest standby_source_range(int64_t revision);
/* Starts a watch from `revision`. */
struct client_call *standby_source_watch(struct client *client, int64_t revision,
                                         enum source_watch_kind kind, struct client_call_options o);
/* Returns the header of a response, or a zeroed one if it is malformed. */
struct wire_header standby_source_header(struct slice response);
/* Returns the ERR_RPC_* code of a status, 0 for success, or another error. */
int standby_source_error(const struct client_status *status);
/* Describes a failed call. After a denied one, it also logs in again and pauses new calls. */
void standby_source_failure(struct standby *s, const struct client_status *status,
                            char out[STANDBY_REASON_BYTES]);
/* Checks the header of a linearizable read that began when the standby had `local_rev`. Returns
 * false, and stops following, if it is from another cluster or an earlier state (S3). */
bool standby_source_check(struct standby *s, const struct wire_header *h, int64_t local_rev);

/* ---- seed.c ---- */

/* Creates the data directory from a snapshot of the source, and fills s->state.cluster_id. */
MUST_USE int standby_seed(struct standby *s, const struct standby_options *o, struct buf *error);

/* ---- download.c ---- */

/* Returns true if --standby-snapshot-interval allows a download without a command. */
bool standby_download_is_allowed(const struct standby *s);
/* Starts s->download, which must be idle, into `path` (NULL: DATA_DIR_SOURCE_COPY). With `watches`,
 * it writes the revisions of that time to DATA_DIR_NEW_BACKLOG. A failure removes the files.
 * With `is_automatic`, it fails unless the member that would send the snapshot is known. */
void standby_download_start(struct standby *s, const char *path, bool watches, bool is_automatic);
/* Removes the files of an idle download. Blocks. */
void standby_download_remove(const struct standby *s);
/* Advances the download. */
void standby_download_tick(struct standby *s);
/* Fails the download if it is still receiving. It is idle when its job has ended. */
void standby_download_cancel(struct standby *s);
/* Frees its resources. No job may run. */
void standby_download_deinit(struct download *d);

/* ---- follow.c ---- */

/* Starts the next attempt if it is due, and detects a stalled watch. */
void standby_follow_tick(struct standby *s);
/* Ends the current attempt with a printf-formatted reason. Another follows after a pause. */
PRINTF_LIKE(2, 3) void standby_follow_retry(struct standby *s, const char *format, ...);
/* Ends the current attempt. None follows until standby_follow_resume. */
void standby_follow_suspend(struct standby *s);
/* Ends standby_follow_suspend. */
void standby_follow_resume(struct standby *s);
/* Returns true if following is suspended or has ended. */
bool standby_follow_is_off(const struct standby *s);
/* Ends the current attempt. None follows. */
void standby_follow_end(struct standby *s);

/* ---- history.c ---- */

/* Forgets all samples. The standby's data up to `revision` is from one history. */
void standby_history_reset(struct standby *s, int64_t revision);
/* Notes that a response of the watch has arrived, before its events. */
void standby_history_on_response(struct standby *s);
/* Implements assembler.on_last_event. */
void standby_history_on_event(void *standby, const struct wire_event *e);
/* Compares the samples with the source. */
void standby_history_tick(struct standby *s);
/* Gives up, because `revision` contradicts the source. If the standby `may_be_mixed`, it also
 * distrusts what arrived after the last comparison. */
void standby_history_broken(struct standby *s, int64_t revision, bool may_be_mixed);

/* ---- poll.c ---- */

/* Starts the periodic calls that are due. */
void standby_poll_tick(struct standby *s);
/* Completes the reads whose revision the standby now has, or that have waited too long. */
void standby_poll_applied(struct standby *s);
/* Implements backup_upstream.read. */
void standby_poll_read_for_backup(void *standby, backup_upstream_fn done, void *user);
/* Implements service_standby.read. */
void standby_poll_read_for_clients(void *standby, backup_upstream_fn done, void *user);
/* Cancels all calls and fails the reads. */
void standby_poll_end(struct standby *s);

/* ---- leases.c, users.c ---- */

/* Notes that a put of the source uses a lease. Implements assembler.on_lease. */
void standby_leases_on_put(void *standby, const struct wire_kv *kv);
/* Advances the copying of leases. */
void standby_leases_tick(struct standby *s);
/* Proposes with `r` to remove all leases without keys, if there is any lease. */
void standby_leases_drop_unused(struct standby *s, struct standby_request *r);
/* Cancels its calls. */
void standby_leases_end(struct standby *s);
/* Records whether the users may allow what the source forbids. Clients then get no keys. */
void standby_users_set_stale(struct standby *s, bool is_stale);
/* Advances the copying of users and roles. */
void standby_users_tick(struct standby *s);

/* ---- verify.c ---- */

/* Starts a verification on a command, now or after the running one. */
void standby_verify_start(struct standby *s);
/* Advances a verification, or starts a scheduled one. */
void standby_verify_tick(struct standby *s);

/* ---- replace.c ---- */

/* Starts a reseed or a promotion, unless it is running, or records why it cannot. */
void standby_replace_start(struct standby *s, enum replace_kind kind);
/* Advances a reseed or a promotion. */
void standby_replace_tick(struct standby *s);
/* Fills s->replace.to for a new member of this machine with a new cluster ID. */
void standby_replace_prepare(struct standby *s, int64_t old_rev);
/* Returns true while a promotion runs. */
bool standby_replace_is_promoting(const struct standby *s);
/* Appends what the running reseed or promotion does. */
void standby_replace_describe(const struct standby *s, struct buf *out);

#endif
