/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of a standby, and the functions that this module's files share.
 */
#ifndef STANDBY_INTERNAL_H
#define STANDBY_INTERNAL_H

#include "backup/uploader/agent.h"
#include "client/client_sync.h"
#include "standby/assemble.h"
#include "standby/standby.h"
#include "standby/switch.h"

enum {
    STANDBY_TICK_MS = 250,
    STANDBY_CALL_MS = 5000,    /* timeout of a unary call, except the reads of poll.c */
    STANDBY_CURRENT_MS = 5000, /* it follows if it had the source's revision this recently */
    STANDBY_POLL_MS = 60000,   /* between comparisons of the leases, and of the users */
    STANDBY_RETRY_MS = 5000,   /* after one of them has failed */
    STANDBY_LOOKUPS_MAX = 256, /* concurrent lease lookups */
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
    struct buf response;
    char failure[STANDBY_REASON_BYTES]; /* or "" */
};

/* A request to the member. */
struct standby_request {
    union core_any_request as;
    bool is_busy;
};

enum follow_stage {
    FOLLOW_WAITING,  /* for the retry time and the last proposals */
    FOLLOW_DIGEST,   /* reads the local records of the newest revision */
    FOLLOW_CHECKING, /* asks the source whether it still has that revision */
    FOLLOW_WATCHING,
    FOLLOW_ENDED,
};

struct follow {
    enum follow_stage stage;
    uint64_t retry_ms; /* UINT64_MAX: suspended */
    int64_t start_rev; /* the local revision when this attempt began */
    struct core_view view;
    struct env_job job;
    bool is_in_job;
    int job_err;
    uint64_t digest;      /* of the local records at start_rev */
    uint64_t last_digest; /* of the last of them; 0 if there is none, or has_delete */
    bool has_delete;
    int64_t mismatch_rev; /* the source's events at this revision differed; or 0 */
    bool is_verified;     /* the source has the same history, as far as this attempt can tell */
    struct client_call *call;
    struct wire_header header; /* of the last read */
    struct assembler assembler;
    uint64_t progress_ms; /* when the watch last delivered something, or had nothing to deliver */
    uint64_t stall_ms;    /* how long it may be silent while the source is ahead */
    size_t entry_count;   /* proposals in flight */
    size_t entry_bytes;
    bool is_paused;
    uint64_t oversized_ms; /* when a response was too large, so that fragments are needed; or 0 */
    char failure[STANDBY_REASON_BYTES]; /* of the last attempt; "" once it follows again */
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
    int64_t source_rev;  /* from the last response */
    uint64_t source_ms;  /* start of that read */
    /* A read that ended before the standby had its revision. It still measures the lag. */
    int64_t late_rev; /* 0: none */
    uint64_t late_ms;
    char failure[STANDBY_REASON_BYTES]; /* of the last read; or "" */
    struct client_call *compaction_call;
    uint64_t compaction_ms; /* when the next check is due */
    int64_t checked_rev;    /* the revision that it reads */
    int64_t compact_rev;    /* of the source, if it is above the local one */
};

/* Streams a snapshot of the source into a file, and verifies and removes its trailing hash. */
struct download {
    bool is_active;
    int err;                            /* the result */
    char failure[STANDBY_REASON_BYTES]; /* or "" */
    char *path;
    struct client_call *call;
    bool is_paused;
    uint64_t bytes, total_bytes; /* received, and expected */
    uint64_t progress_ms;
    struct buf received; /* not yet passed to the job */
    struct standby_job job;
    /* The job's. */
    struct buf writing;
    struct env_file *file;
    struct sha256 *sha;
    uint64_t written_bytes, needed_bytes;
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
    uint64_t version;     /* the source's backup_auth_version */
    uint64_t download_ms; /* earliest start of the next download */
    struct standby_job job;
    bool is_proven; /* they were copied since the watch last started */
    struct buf exported;
    struct standby_request entry;
};

enum verify_stage { VERIFY_IDLE, VERIFY_COPYING, VERIFY_SOURCE, VERIFY_CATCHING_UP, VERIFY_LOCAL };

struct verify {
    enum verify_stage stage;
    int64_t interval_s; /* 0: only on request */
    uint64_t retry_ms;  /* earliest start of a scheduled one */
    uint64_t followed_ms;
    unsigned attempts, mismatches;
    bool is_repeated; /* another was requested while this one ran */
    struct source_call call;
    struct mvcc_hash_value theirs;
    struct standby_request ours;
    char mismatch[STANDBY_REASON_BYTES];
    char failure[STANDBY_REASON_BYTES]; /* of the last one; or "" */
};

enum replace_stage {
    REPLACE_IDLE,
    RESEED_PRUNING,
    RESEED_CHECKING, /* the source's identity, before the download */
    RESEED_DOWNLOADING,
    RESEED_CONFIRMING, /* and after it */
    PROMOTE_QUIET,     /* planned: the source's revision must stay the same */
    PROMOTE_VERIFYING,
    PROMOTE_DRAINING, /* for the last proposals and a download */
    PROMOTE_VIEWING,
    REPLACE_BUILDING,
    PROMOTE_CONFIRMING, /* planned: one more read on the source */
    REPLACE_COMMITTING,
    REPLACE_CLEARING, /* after a failure */
    REPLACE_RESTARTING,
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
    unsigned reseeds;                             /* attempts */
    uint64_t reseed_ms;                           /* when the next one is due */
    int64_t quiet_rev; /* planned: the source's last revision; 0: not read yet */
    uint64_t quiet_ms; /* since then */
    int64_t progress_rev;
    uint64_t progress_ms;
    int64_t prune_ms; /* Unix time */
    struct standby_request view;
    uint64_t total_bytes; /* of that view */
    struct standby_job job;
    struct standby_switch to;
    struct buf token, cluster;
    bool may_be_committed;
    bool wants_force; /* a forced promotion waits for the running job */
    uint64_t copies;  /* standby.copies when the database was copied */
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
    struct tls_context *tls;
    struct env_job reload;
    uint64_t reload_ms; /* when the TLS files are read again */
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
/* Runs `job` on the worker pool. Its `done` must end with standby_job_end. */
void standby_job_start(struct standby *s, struct env_job *job);
/* Ends a job, and with the last one standby_drain. `s` may be freed afterward. */
void standby_job_end(struct standby *s);
/* Stops following for good, and records the printf-formatted reason in the state file. */
__attribute__((format(printf, 2, 3))) void standby_give_up(struct standby *s, const char *format,
                                                           ...);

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
/* Formats a reason into `out`, truncating it. */
PRINTF_LIKE(2, 3) void standby_reason(char out[STANDBY_REASON_BYTES], const char *format, ...);

/* ---- status.c; the texts are borrowed until the event loop runs again ---- */

/* Returns why the standby does not follow its source, or NULL if it does. */
const char *status_problem(const struct standby *s);
/* Implements backup_upstream.problem. */
const char *status_backup_problem(void *standby);
/* Implements backup_upstream.staleness. */
const char *status_staleness(void *standby);
/* Logs when the standby begins to follow, and periodically while it does not. */
void status_log(struct standby *s);
/* Implements service_standby.handle. */
void status_handle(void *standby, enum service_standby_method method, bool is_forced,
                   struct buf *out);
/* Returns true, and begins a comparison, if one is due. */
bool copy_begin(struct standby *s, struct copy *c);
/* Ends a comparison. `problem` is NULL if the standby now has the source's state. */
void copy_end(struct standby *s, struct copy *c, const char *problem);

/* ---- source.c ---- */

/* Creates s->client, without connecting. */
MUST_USE int source_open(struct standby *s, const struct standby_options *o, struct buf *error);
/* Returns the gRPC path of `method`. */
const char *source_method_path(enum source_method method);
/* Starts a call. `o` has its body, timeout and callbacks. */
struct client_call *source_start(struct standby *s, enum source_method method,
                                 struct client_call_options o);
/* Starts a unary call. A response from another cluster counts as a failure. */
void source_request(struct standby *s, struct source_call *c, enum source_method method,
                    struct slice body, uint64_t timeout_ms);
/* Cancels the call if it runs, and frees its response. */
void source_request_end(struct source_call *c);
/* Returns the last varint `field` of a response, or 0. */
uint64_t source_number(const struct source_call *c, uint32_t field);
/* Starts a linearizable Range of one key at `revision` (0: the newest), which returns no data. */
struct client_call *source_range(struct standby *s, int64_t revision, struct client_call_options o);
/* Starts a watch from `revision`. */
struct client_call *source_watch(struct standby *s, int64_t revision, enum source_watch_kind kind,
                                 struct client_call_options o);
/* Returns the header of a response, or a zeroed one if it is malformed. */
struct wire_header source_header(struct slice response);
/* Returns the ERR_RPC_* code of a status, 0 for success, or another error. */
int source_error(const struct client_status *status);
/* Describes a failed call. After a denied one, it also logs in again and pauses new calls. */
void source_failure(struct standby *s, const struct client_status *status,
                    char out[STANDBY_REASON_BYTES]);
/* Checks the header of a linearizable read that began when the standby had `local_rev`. Returns
 * false, and stops following, if it is from another cluster or an earlier state (S3). */
bool source_check(struct standby *s, const struct wire_header *h, int64_t local_rev);

/* ---- seed.c ---- */

/* Creates the data directory from a snapshot of the source, and fills s->state.cluster_id. */
MUST_USE int standby_seed(struct standby *s, const struct standby_options *o, struct buf *error);

/* ---- download.c ---- */

/* Starts s->download, which must not be active. After a failure, the file is removed. */
void download_start(struct standby *s, const char *path);
/* Like download_start, into DATA_DIR_SOURCE_COPY. */
void download_start_copy(struct standby *s);
/* Passes received data to the job, and detects a stall. */
void download_tick(struct standby *s);
/* Fails the download if it is still receiving. It stays active until its job has ended. */
void download_cancel(struct standby *s);
/* Frees its resources. No job may run. */
void download_deinit(struct download *d);

/* ---- follow.c ---- */

/* Starts the next attempt if it is due, and detects a stalled watch. */
void follow_tick(struct standby *s);
/* Ends the current attempt with a printf-formatted reason. Another follows after a pause. */
__attribute__((format(printf, 2, 3))) void follow_retry(struct standby *s, const char *format, ...);
/* Ends the current attempt. None follows until follow_resume. */
void follow_suspend(struct standby *s);
/* Ends follow_suspend. */
void follow_resume(struct standby *s);
/* Returns true if following is suspended or has ended. */
bool follow_is_off(const struct standby *s);
/* Ends the current attempt. None follows. */
void follow_end(struct standby *s);

/* ---- poll.c ---- */

/* Starts the periodic calls that are due. */
void poll_tick(struct standby *s);
/* Completes the reads whose revision the standby now has, or that have waited too long. */
void poll_applied(struct standby *s);
/* Implements backup_upstream.read. */
void poll_read_for_backup(void *standby, backup_upstream_fn done, void *user);
/* Implements service_standby.read. */
void poll_read_for_clients(void *standby, backup_upstream_fn done, void *user);
/* Returns true if a read on the source that began after `ms` has responded. Otherwise starts one. */
bool poll_has_read_after(struct standby *s, uint64_t ms);
/* Cancels all calls and fails the reads. */
void poll_end(struct standby *s);

/* ---- leases.c, users.c ---- */

/* Notes that a put of the source uses a lease. Implements assembler.on_lease. */
void leases_on_put(void *standby, const struct wire_kv *kv);
/* Advances the copying of leases. */
void leases_tick(struct standby *s);
/* Cancels its calls. */
void leases_end(struct standby *s);
/* Advances the copying of users and roles. */
void users_tick(struct standby *s);

/* ---- verify.c ---- */

/* Starts a verification, now or after the running one. */
void verify_start(struct standby *s);
/* Advances a verification, or starts a scheduled one. */
void verify_tick(struct standby *s);

/* ---- replace.c ---- */

/* Stops following, and reseeds for the printf-formatted reason. */
PRINTF_LIKE(2, 3) void replace_reseed(struct standby *s, const char *format, ...);
/* Starts a promotion, unless one is running, or records why it cannot. */
void replace_promote(struct standby *s, bool is_forced);
/* Advances a reseed or a promotion. */
void replace_tick(struct standby *s);
/* Fills s->replace.to for a new member of this machine with a new cluster ID. */
void replace_prepare(struct standby *s, int64_t old_rev);
/* Returns true while a promotion runs. */
bool replace_is_promoting(const struct standby *s);
/* Appends what the running reseed or promotion does. */
void replace_describe(const struct standby *s, struct buf *out);

#endif
