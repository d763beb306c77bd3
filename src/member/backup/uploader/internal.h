/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state and functions of the uploader, shared by the uploader*.c files. The design and
 * invariants R1 to R5 are in backup/uploader/uploader.h.
 */
#ifndef BACKUP_UPLOADER_INTERNAL_H
#define BACKUP_UPLOADER_INTERNAL_H

#include "backup/repository/base_backup.h"
#include "backup/repository/change_log.h"
#include "backup/repository/catalog.h"
#include "backup/repository/time_marks.h"
#include "backup/uploader/uploader.h"

enum {
    UPLOADER_TICK_MS = 1000, /* also bounds the delay until a waiting compaction is noticed */
    UPLOADER_STOP_TIMEOUT_MS = 2000,
    UPLOADER_CUT_POLL_MS = 20, /* while a segment waits for a commit */
    UPLOADER_CUT_MS = 1000,    /* longest such wait */
    /* A segment's time is at most this long after the start of the last linearizable read. */
    UPLOADER_CURRENT_MS = 2000,
    /* A member gives up uploading if it completes no read, or its next request is overdue, for this
     * long. */
    UPLOADER_STALL_MS = 4000,
    /* Longest time that a failing repository holds back a compaction (R2). */
    UPLOADER_HOLD_MS = 30000,
    UPLOADER_BASE_TIMEOUT_MS = 600000,
    UPLOADER_BASE_GROWTH_DIVISOR = 8, /* the timeout waits until the file has grown by this part */
    UPLOADER_RETRY_MS = 1000,
    UPLOADER_VOTE_RETRY_MS = 250,
    UPLOADER_RETRY_MAX_MS = 30000,
    UPLOADER_CALL_TIMEOUT_MS = 10000, /* plus the transfer time of the body at the following rate */
    UPLOADER_MIN_BYTES_PER_MS = 64,   /* an uplink of 0.5 Mbit/s */
    UPLOADER_IDLE_INTERVALS = 3, /* an idle cluster still uploads, to show that it is running */
    UPLOADER_PAUSE_FACTOR = 4,   /* pause between pieces, as a multiple of the time to build one */
    /* Cap on the measured build time of a piece. Anything longer was spent waiting for CPU or
     * disk. */
    UPLOADER_PIECE_MS = 100,
    /* Replaces UPLOADER_PAUSE_FACTOR while there is no recovery point. */
    UPLOADER_URGENT_PAUSE_FACTOR = 1,
    /* A base backup is due after this many segments, or when the log exceeds both
     * UPLOADER_LOG_BYTES and the size of the last base backup. */
    UPLOADER_LOG_OBJECTS = 10000,
    UPLOADER_LOG_BYTES = 64 << 20,
    UPLOADER_BASE_AGE_S = BACKUP_DAY_S,
    UPLOADER_CLOCK_BASE_MS = 600000, /* limits the base backups of a clock that keeps jumping */
    UPLOADER_NO_SPACE_MS = 10000, /* initial backoff of base backups when the repository is full */
    UPLOADER_NO_SPACE_MAX_MS = 600000,
    UPLOADER_ERROR_LOG_MS = 300000,
    /* between progress messages while there is no recovery point */
    UPLOADER_PROGRESS_MS = 10000,
    UPLOADER_UNCONFIRMED_MS = 10000, /* until a standby stops waiting for its source */
    UPLOADER_PASSIVE_MS = 30000,     /* between searches on an idle member */
    UPLOADER_CANDIDATES_MAX = 4,  /* timelines that are compared, of this cluster and of others */
    UPLOADER_HEAD_READS_MAX = 64, /* invalid objects that are skipped to find the head */
    UPLOADER_COMPARE_SEGMENTS = 1 << 17, /* the search for a shared revision ends beyond this */
    UPLOADER_UNORDERED_S = 600,          /* a clock that goes back further is recorded */
    UPLOADER_COMPARE_REVISIONS = 20000,
    UPLOADER_DIGEST_REVISIONS = 1024, /* extra revisions in the first digest */
    UPLOADER_CREATOR_WAITS_MAX = 8,   /* seconds for another member to finish creating a timeline */
    UPLOADER_KNOWN_MAX = 8,
    UPLOADER_YOUNG_S = 600, /* an empty timeline of this age was created by this cluster */
    UPLOADER_MARK_SLACK_MS = 2000,
    UPLOADER_NOTE_MS = 24 * 3600 * 1000,
};

/* the next start removes it (snap_clean) */
#define UPLOADER_COPY_NAME "tmp.image"

enum uploader_state {
    UPLOADER_IDLE,           /* another member is the uploader */
    UPLOADER_LIST_TIMELINES, /* list the timelines */
    UPLOADER_LIST_CANDIDATE, /* list the objects of the candidate timeline */
    UPLOADER_READ_HEAD,      /* find its newest valid segment */
    UPLOADER_READ_ANCHOR,    /* read an earlier segment for its digest */
    UPLOADER_AWAIT_READ,     /* wait for a linearizable read */
    UPLOADER_COMPARE,        /* compare the histories */
    UPLOADER_WRITE_ORIGIN,   /* write the origin of a new timeline */
    UPLOADER_CONFIRM_ORIGIN, /* read it back */
    /* Upload segments and base backups. */
    UPLOADER_ACTIVE,
};

/* Each kind of request has its own failure state: small segments may succeed while every base
 * backup fails, and listings may succeed while every upload fails. */
enum uploader_call_kind {
    UPLOADER_CALL_OTHER,
    UPLOADER_CALL_LOG,
    UPLOADER_CALL_BASE,
    UPLOADER_CALL_KINDS
};

struct uploader_failure {
    char why[OBJSTORE_ERROR_BYTES]; /* "": no failure */
    uint64_t since_ms;
    uint64_t logged_ms;
};

/* The comparison of this member's history with the candidate timeline. */
struct uploader_comparison {
    /* In. */
    struct backend_view *view;
    int64_t newest;      /* the view has all records up to it */
    int64_t history_rev; /* mvcc_history_rev after the view was acquired */
    /* Out. */
    bool is_proven;          /* this member's history extends the head */
    bool is_refuted;         /* it does not */
    int64_t shared_revision; /* the last one known to be in both histories; 0: none */
    /* Private to uploader_compare.c. */
    bool has_mismatch;
    int64_t matched_revision;
    int64_t shared_at_anchor;
};

/* The search for a timeline, in the states UPLOADER_LIST_TIMELINES to UPLOADER_COMPARE. */
struct uploader_search {
    struct backup_catalog catalog;
    size_t remaining; /* timelines that were not considered yet */
    size_t tried;
    bool has_known; /* one of them is known to be this cluster's */
    size_t foreign_tried;
    bool has_failed; /* a request failed while this member was not the uploader */
    const struct backup_timeline_info *candidate;
    size_t earlier_bases; /* as in struct backup_lister */
    struct backup_lister lister;
    struct backup_read read;
    size_t head_at; /* index into lister.list.segments */
    bool has_head;
    struct backup_seal head;
    bool has_anchor;
    int64_t anchor_revision;
    uint64_t anchor_digest;
    struct uploader_comparison comparison;
};

/* The timelines that this cluster has written (uploader_own_timelines.c). */
struct uploader_known {
    uint64_t ids[UPLOADER_KNOWN_MAX]; /* the current timeline first; 0: unused */
    int64_t revision;                 /* this cluster uploaded ids[0] up to here */
    uint64_t run_id; /* for the seals of ids[0]; 0: none yet. Constant while the state is ACTIVE. */
    bool started_empty;
    bool needs_distrust;
    struct buf fingerprints; /* backup/repository/snapshot_fingerprints.h */
    bool is_dirty;
    struct buf text; /* file content while it is being saved */
};

/* An upload that waits for the check of the origin (R5). */
struct uploader_pending_put {
    char name[BACKUP_NAME_BYTES];
    struct rcbuf *body; /* borrowed */
    void (*on_done)(struct objstore_call *c);
};

/* The comparison of this member's hash with the other voters' (R7). */
enum uploader_vote {
    UPLOADER_VOTE_DUE,
    UPLOADER_VOTE_RUNNING,
    UPLOADER_VOTE_LOST,
    UPLOADER_VOTE_WON
};

/* The base backup in progress. */
struct uploader_base {
    struct backup_base_writer writer;
    bool is_open;              /* a base backup is in progress */
    bool is_copying;           /* the database is being copied to copy_path before the upload */
    struct backend_view *view; /* NULL once the copy is complete */
    struct rcbuf *piece;       /* built, but not uploaded yet */
    uint64_t start_ms;
    uint64_t next_ms;         /* earliest time to build the next piece */
    uint64_t progress_log_ms; /* last progress message */
    int64_t bytes;
    struct backup_seal seal;   /* of the next piece */
    uint64_t corruption_count; /* bolt_corruption.detected at the start */
};

struct backup_uploader {
    struct backup_uploader_options options;
    enum uploader_state state;
    uint64_t term;
    struct mvcc_store *mvcc;
    struct env_timer tick;
    uint64_t tick_ms;
    struct objstore_call call;
    struct env_job job;
    int job_err;
    void (*on_job_done)(struct env_job *job);
    bool is_busy; /* a job or request is in flight */
    bool is_in_job;
    bool is_leaving;
    bool is_stopping;
    bool is_stopped;
    uint64_t stop_ms;
    void (*on_stopped)(void *arg);
    void *stopped_arg;

    /* The timeline and the position in it. Times in ms are monotonic; times in seconds use the
     * repository's clock. */
    struct backup_timeline timeline;
    struct backup_origin origin; /* of the timeline that is being created */
    uint64_t timeline_id;
    struct uploader_search search;
    struct uploader_known known;
    struct uploader_pending_put upload;
    bool must_restart;      /* search for the timeline again at once */
    bool wants_restart;     /* the same, when no base backup is in progress */
    uint64_t passive_ms;    /* earliest time for an idle member to identify its timeline */
    unsigned origin_waits;  /* retries while another member's new timeline has no origin object */
    unsigned segment_waits; /* the same, while it has no segment */
    uint64_t vanished_id;
    bool lacks_key;
    int64_t unordered_rev; /* of the last `unordered` record that was stored */
    char timeline_note[OBJSTORE_ERROR_BYTES];
    uint64_t timeline_note_ms;
    bool lacks_parent_writes;        /* see backup_uploader_stats */
    bool has_log;                    /* the change log can continue from `rev` */
    bool has_base;                   /* a complete base backup exists at or after gapless_from */
    int64_t rev;                     /* S: the repository is complete up to here */
    int64_t gapless_from;            /* the change log has no gap after this revision */
    struct backup_link head;         /* the segment that ends at `rev` */
    struct backup_digest digest;     /* up to rev, if there is a head */
    struct backup_state_hashes sent; /* of the users and leases that were uploaded last */
    uint64_t cut_index;              /* the next segment waits until this Raft index is committed */
    uint64_t cut_ms;                 /* start of that wait; 0: no segment is due */
    int64_t point_s;
    uint64_t log_ms;           /* when the last uploaded segment became due; 0: the next is due */
    uint64_t segment_due_ms;   /* when the current segment became due */
    uint64_t job_start_ms;     /* when the current segment or piece was started */
    uint64_t base_priority_ms; /* until this time, a base backup goes before the next segment */
    uint64_t point_ms;         /* when the newest complete segment became due */
    uint64_t log_bytes;        /* since the last base backup */
    uint64_t log_segments;
    int64_t base_s;
    int64_t base_rev;
    uint64_t next_clock_base_ms;    /* earliest base backup for a clock that went backward */
    uint64_t base_corruption_count; /* bolt_corruption.detected when that base backup began */
    int64_t base_bytes;

    struct backup_segment_writer segment;
    struct backup_seal segment_seal;
    uint64_t log_marks_ms; /* time of the segment's last mark */
    struct uploader_base base;
    /* an abandoned base backup; pieces 1 to abandoned.piece must be deleted */
    struct backup_base abandoned;
    bool is_full;     /* the repository is full; the log waits until a piece is deleted */
    uint64_t vote_ms; /* start of the running vote, or the earliest time of the next */
    int64_t vote_rev;
    uint64_t next_base_ms;    /* earliest start of the next base backup */
    uint64_t base_backoff_ms; /* last delay after the repository was full */
    enum uploader_vote vote;  /* for the new timeline, or the base backup in progress */
    unsigned lost_votes;      /* consecutive */
    char *copy_path;
    bool must_copy; /* the last base backup timed out, so copy the database first */
    struct env_job cleanup_job;
    struct env_file *old_copy; /* being removed; NULL: none */
    struct mvcc_hold hold;
    bool has_hold;
    bool wants_hold;
    uint64_t hold_ms;

    int64_t clock_offset_ms; /* the repository's clock minus the monotonic clock, or a bit more */
    uint64_t clock_seen_ms;  /* when that was measured; 0: never */
    bool has_read_clock;     /* in this term */

    /* Time marks, and the linearizable reads that produce them. */
    struct backup_mark_history marks;
    uint64_t marks_sent_ms; /* the repository has the marks up to this time */
    struct env_timer mark_timer;
    bool is_read_in_flight;
    uint64_t read_start_ms;
    uint64_t reads_started;
    uint64_t read_done;     /* number of the last successful read */
    uint64_t read_wanted;   /* UPLOADER_AWAIT_READ waits for this number */
    uint64_t applied_index; /* Raft index after read_done */
    uint64_t current_ms;    /* start of that read: the member has every earlier write */
    uint64_t read_done_ms;  /* its end */
    /* A standby's read succeeded only locally. current_ms is then that of an earlier read. */
    bool is_unconfirmed;

    /* Failures. */
    uint64_t retry_ms; /* earliest time of the next request */
    uint64_t backoff_ms;
    uint64_t call_ms;     /* start of the last request */
    uint64_t call_end_ms; /* end of the last request */
    uint64_t failing_ms;  /* start of the first failed request; 0: the last one succeeded */
    enum uploader_call_kind call_kind;
    struct uploader_failure failures[UPLOADER_CALL_KINDS];
    uint32_t failed_piece;   /* the base backup failure clears when this piece succeeds */
    uint64_t base_retry_ms;  /* earliest time to upload a piece */
    uint64_t elected_ms;     /* when this member became the uploader */
    bool is_flush_requested; /* the next segment does not wait for the interval */
    struct backup_uploader_stats stats;
};

/* Returns the monotonic time. */
uint64_t uploader_now_ms(const struct backup_uploader *s);
/* Returns true if a linearizable read completed within the last UPLOADER_STALL_MS. */
bool uploader_is_current(const struct backup_uploader *s);
/* Starts the next job or request, unless one is in flight. */
void uploader_step(struct backup_uploader *s);
/* Processes the completion of s->call. Returns true on success. Otherwise records the failure and
 * starts a backoff. */
bool uploader_call_finish(struct backup_uploader *s);
/* Records a failure for the status. Logs the first one at once, then one per
 * UPLOADER_ERROR_LOG_MS. */
void uploader_failure_set(struct backup_uploader *s, enum uploader_call_kind kind, const char *why);
/* Logs and records that a job could not read the database (s->job_err), and delays the retry. */
void uploader_read_failed(struct backup_uploader *s, enum uploader_call_kind kind);
/* Clears a recorded failure and logs the recovery. */
void uploader_failure_clear(struct backup_uploader *s, enum uploader_call_kind kind);
/* Returns true if this member is uploading and revision s->rev can be restored. */
static inline bool uploader_has_point(const struct backup_uploader *s)
{
    return s->state == UPLOADER_ACTIVE && s->has_log && s->has_base;
}
/* Marks the uploader busy and sets up s->call, with a timeout for a body of `bytes`. */
void uploader_call_prepare(struct backup_uploader *s, void (*on_done)(struct objstore_call *c),
                           size_t bytes);
/* Checks the timeline's origin (R5), then uploads `body`. If the origin is gone, restarts the
 * search and does not call on_done. */
void uploader_put(struct backup_uploader *s, const char *name, struct rcbuf *body,
                  void (*on_done)(struct objstore_call *c));
/* Reads the origin object of the current timeline. */
void uploader_origin_get(struct backup_uploader *s, void (*on_done)(struct objstore_call *c));
/* Returns true if `c` returned the origin object of the current timeline. */
bool uploader_origin_matches(const struct backup_uploader *s, const struct objstore_call *c);
/* Marks the uploader busy and runs `run` on the worker pool, then `done` on the main thread. */
void uploader_submit_job(struct backup_uploader *s, void (*run)(struct env_job *job),
                         void (*done)(struct env_job *job));
/* Acquires the newest view. *rev is the revision up to which it has all records. */
struct backend_view *uploader_acquire_view(const struct backup_uploader *s, int64_t *rev);
/* Releases the hold on compaction, if there is one. */
void uploader_release_hold(struct backup_uploader *s);

/* Restarts the tick timer, with a shorter delay if a segment or piece is due earlier. */
void uploader_schedule_tick(struct backup_uploader *s);

/* Runs the states from UPLOADER_LIST_TIMELINES to UPLOADER_CONFIRM_ORIGIN. */
void uploader_search_run(struct backup_uploader *s);
/* Acts on s->search.comparison: continues the timeline, starts a child, or tries the next
 * candidate. */
void uploader_search_decide(struct backup_uploader *s);
/* Cancels the requests of s->search and frees it. No job may be running. */
void uploader_search_reset(struct backup_uploader *s);
/* Starts the comparison once the database file has caught up. */
void uploader_compare(struct backup_uploader *s);
/* uploader_own_timelines.c */
/* Reads the known timelines and the fingerprints. Blocks on the disk. */
void uploader_known_load(struct backup_uploader *s);
/* Starts a job that writes the known timelines. */
void uploader_known_save(struct backup_uploader *s);
/* Returns true if this cluster has written the timeline with this ID. */
bool uploader_is_known(const struct backup_uploader *s, uint64_t id);
/* Makes `id` the current timeline. */
void uploader_known_add(struct backup_uploader *s, uint64_t id);
/* Makes `id` the current timeline and raises its known revision. */
void uploader_known_advance(struct backup_uploader *s, uint64_t id, int64_t revision);
/* uploader_time_marks.c */
/* Starts a request that makes the repository report its clock. */
void uploader_clock_read(struct backup_uploader *s);
/* Takes note of the repository's time in the response to s->call. */
void uploader_clock_update(struct backup_uploader *s, int64_t time_ms);
/* Returns the Unix time at `mono_ms` by the repository's clock, rounded down. */
int64_t uploader_repo_time_at_s(const struct backup_uploader *s, uint64_t mono_ms);
/* Returns the repository's clock minus the monotonic clock. The member's own wall clock stands in
 * only until the repository has reported a time. */
int64_t uploader_clock_offset_ms(const struct backup_uploader *s);
/* Returns the current Unix time by the repository's clock. */
int64_t uploader_repo_time_s(const struct backup_uploader *s);
/* Starts a linearizable read, unless one is in flight, the member is shutting down or it knows no
 * leader. */
void uploader_read_start(struct backup_uploader *s);
/* Arms the timer for the next time mark. */
void uploader_marks_schedule(struct backup_uploader *s);
/* Starts the read for a time mark and arms the timer again. */
void uploader_on_mark_timer(struct env_timer *t);
/* uploader_base.c */
/* Requests a run of retention as of now_s. */
void uploader_prune(struct backup_uploader *s, int64_t now_s);
/* Returns true if a new base backup should start now. */
bool uploader_base_is_due(const struct backup_uploader *s);
/* Advances the vote at `revision`. Returns false if it is lost; the next one may begin at
 * vote_ms. */
bool uploader_vote_step(struct backup_uploader *s, int64_t revision);
/* Starts a base backup or performs its next step. */
void uploader_base_step(struct backup_uploader *s);
/* Frees the base backup in progress, if any. Uploaded pieces remain. */
void uploader_base_release(struct backup_uploader *s);
/* Handles a full repository: abandons the base backup, delays the next one and starts pruning
 * (R4). */
void uploader_on_no_space(struct backup_uploader *s);
/* Deletes the next piece of the abandoned base backup. */
void uploader_delete_abandoned(struct backup_uploader *s);

#endif
