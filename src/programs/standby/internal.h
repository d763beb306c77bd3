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

enum {
    STANDBY_TICK_MS = 250,
    STANDBY_CALL_MS = 5000,    /* timeout of a unary call, except the reads of poll.c */
    STANDBY_CURRENT_MS = 5000, /* it follows if it had the source's revision this recently */
    STANDBY_REASON_BYTES = 256,
};

/* The only methods that a standby calls, besides Authenticate. None changes the source (S5). */
enum source_method { SOURCE_RANGE, SOURCE_WATCH, SOURCE_STATUS, SOURCE_SNAPSHOT };

enum source_watch_kind { WATCH_ONE_KEY, WATCH_ALL, WATCH_ALL_IN_FRAGMENTS };

/* The contents of member/cairn/standby. */
struct standby_state {
    uint64_t cluster_id;                /* of the source */
    struct buf source;                  /* its endpoints, for messages */
    char stopped[STANDBY_REASON_BYTES]; /* why it never follows again; or "" */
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
    uint64_t retry_ms;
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
    struct source_read own, for_backup;
    uint64_t read_ms;    /* start of the last read */
    uint64_t current_ms; /* start of the last read whose revision the standby has; 0: none */
    int64_t source_rev;  /* from the last response */
    char failure[STANDBY_REASON_BYTES]; /* of the last read; or "" */
    struct client_call *compaction_call;
    uint64_t compaction_ms; /* when the next check is due */
    int64_t checked_rev;    /* the revision that it reads */
    int64_t compact_rev;    /* of the source, if it is above the local one */
};

struct standby {
    struct env *env;
    const char *data_dir;
    struct standby_state state;
    struct env_job save;
    struct client *client; /* NULL: started without --standby-of */
    /* Each call that the source denies tries several logins, and each login costs it a bcrypt hash. */
    uint64_t denied_until_ms; /* no call starts before this */
    unsigned denials;         /* pauses since a read succeeded */
    struct tls_context *tls;
    struct env_job reload;
    uint64_t reload_ms; /* when the TLS files are read again */
    struct backup_upstream upstream;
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

/* ---- state.c ---- */

/* Reads the state file of `data_dir`. Returns ERR_NOT_FOUND, ERR_MALFORMED or a read error. */
MUST_USE int standby_state_load(struct env_disk *disk, const char *data_dir,
                                struct standby_state *out);
/* Replaces the state file of `data_dir` atomically, and syncs it. Thread: any. */
MUST_USE int standby_state_save(struct env_disk *disk, const char *data_dir,
                                const struct standby_state *state);

/* ---- source.c ---- */

/* Creates s->client, without connecting. */
MUST_USE int source_open(struct standby *s, const struct standby_options *o, struct buf *error);
/* Returns the gRPC path of `method`. */
const char *source_method_path(enum source_method method);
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
MUST_USE int standby_seed(struct standby *s, const struct standby_options *o,
                          const struct node_config *member, struct buf *error);

/* ---- follow.c ---- */

/* Starts the next attempt if it is due, and detects a stalled watch. */
void follow_tick(struct standby *s);
/* Ends the current attempt with a printf-formatted reason. Another follows after a pause. */
__attribute__((format(printf, 2, 3))) void follow_retry(struct standby *s, const char *format, ...);
/* Ends the current attempt. None follows. */
void follow_end(struct standby *s);

/* ---- poll.c ---- */

/* Starts the periodic calls that are due. */
void poll_tick(struct standby *s);
/* Completes the reads whose revision the standby now has, or that have waited too long. */
void poll_applied(struct standby *s);
/* Implements backup_upstream.read. */
void poll_read_for_backup(void *standby, backup_upstream_fn done, void *user);
/* Cancels all calls and fails the reads. */
void poll_end(struct standby *s);

#endif
