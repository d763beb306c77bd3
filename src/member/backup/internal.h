/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/internal: the inside of a shipper, shared by ship*.c.
 */
#ifndef BACKUP_INTERNAL_H
#define BACKUP_INTERNAL_H

#include "backup/base_backup.h"
#include "backup/change_log.h"
#include "backup/catalog.h"
#include "backup/time_marks.h"
#include "backup/uploader.h"

enum {
    UPLOADER_TICK_MS = 1000, /* a compaction that waits is seen */
    UPLOADER_STOP_TIMEOUT_MS = 2000,
    UPLOADER_PIN_MS = 30000,
    UPLOADER_BASE_TIMEOUT_MS = 600000,
    UPLOADER_RETRY_MS = 1000,
    UPLOADER_RETRY_MAX_MS = 30000,
    UPLOADER_CALL_TIMEOUT_MS =
        10000,                      /* and a millisecond for UPLOADER_MIN_BYTES_PER_MS of a body */
    UPLOADER_MIN_BYTES_PER_MS = 64, /* a millisecond: an uplink of half a megabit */
    UPLOADER_IDLE_INTERVALS = 3,    /* an object although nothing was written: we live */
    UPLOADER_PAUSE_FACTOR = 4,      /* pauses between pieces, as often as long as making one */
    UPLOADER_PIECE_MS = 100,        /* whatever takes longer has waited, for a core or the disk */
    UPLOADER_URGENT_PAUSE_FACTOR = 1, /* ... while nothing new can be restored */
    UPLOADER_LOG_OBJECTS = 10000,
    UPLOADER_LOG_BYTES = 64 << 20,
    UPLOADER_BASE_AGE_S = 24 * 3600,
    UPLOADER_NO_SPACE_MS =
        10000, /* until the next image when there was no room for one, doubling ... */
    UPLOADER_NO_SPACE_MAX_MS = 600000,
    UPLOADER_ERROR_LOG_MS = 300000,
    UPLOADER_PROGRESS_MS = 10000, /* of an image without which nothing can be restored */
    UPLOADER_PASSIVE_MS =
        30000, /* between two attempts of a non-uploader to identify its timeline */
    UPLOADER_CANDIDATES_MAX = 4,  /* timelines with this cluster's ID that are compared */
    UPLOADER_HEAD_READS_MAX = 64, /* invalid objects that are skipped to find the head */
    UPLOADER_COMPARE_REVISIONS = 20000,
    UPLOADER_DIGEST_REVISIONS =
        1024,                      /* before the first base backup, covered by the first digest */
    UPLOADER_ORIGIN_WAITS_MAX = 8, /* seconds for another member to finish creating a timeline */
    UPLOADER_KNOWN_MAX = 8,
    UPLOADER_YOUNG_S = 600, /* an empty timeline of this age was created by this cluster */
    UPLOADER_MARK_SLACK_MS = 2000,
    UPLOADER_NOTE_MS = 24 * 3600 * 1000,
};

#define UPLOADER_COPY_NAME "tmp.image" /* whatever begins with tmp is removed by the next start */

enum uploader_state {
    UPLOADER_STANDBY,        /* another one's turn */
    UPLOADER_LIST_TIMELINES, /* list the timelines */
    UPLOADER_LIST_CANDIDATE, /* list the candidate */
    UPLOADER_READ_HEAD,      /* find its newest valid log object */
    UPLOADER_READ_ANCHOR,    /* read an earlier one for its digest */
    UPLOADER_AWAIT_READ,     /* wait for a linearizable read */
    UPLOADER_COMPARE,        /* compare the histories */
    UPLOADER_WRITE_ORIGIN,   /* write the origin of a new timeline */
    UPLOADER_CONFIRM_ORIGIN, /* read it back */
    UPLOADER_ACTIVE,
};

/* Each kind of call has its own failure state: small change log objects may succeed while every
 * base backup fails, and listings may succeed while every upload fails. */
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

struct uploader_comparison {
    /* In. */
    struct backend_view *view;
    int64_t newest;      /* the view has all records up to it */
    int64_t history_rev; /* mvcc_history_rev after the view was pinned */
    /* Out. */
    bool is_proven;          /* this member's history extends the head */
    bool is_refuted;         /* it does not */
    int64_t shared_revision; /* the last one known to be in both histories; 0: none */
    /* Private to uploader_compare.c. */
    bool has_mismatch;
    int64_t matched_revision;
    int64_t shared_at_anchor;
};

/* States UPLOADER_LIST_TIMELINES to UPLOADER_COMPARE. */
struct uploader_search {
    struct backup_catalog catalog;
    size_t remaining; /* timelines that were not considered yet */
    size_t tried;
    bool has_known; /* one of them is known to be this cluster's */
    bool is_foreign_tried;
    bool has_failed; /* a call of a non-uploader did */
    const struct backup_timeline_info *candidate;
    bool lists_whole_log;
    struct backup_lister lister;
    struct backup_read read;
    size_t head_at; /* index into look.list.logs */
    bool has_head;
    struct backup_seal head;
    bool has_anchor;
    int64_t anchor_revision;
    uint64_t anchor_digest;
    struct uploader_comparison comparison;
};

struct uploader_known {
    uint64_t ids[UPLOADER_KNOWN_MAX]; /* the current timeline first; 0: unused */
    int64_t revision;                 /* this cluster uploaded ids[0] up to here */
    bool started_empty;
    struct buf fingerprints; /* backup/fingerprints.h */
    bool is_dirty;
    struct buf text; /* being saved */
};

/* An upload that waits for the check of the origin (R5). */
struct uploader_pending_put {
    char name[BACKUP_NAME_BYTES];
    struct rcbuf *body; /* borrowed */
    void (*on_done)(struct objstore_call *c);
};

struct uploader_base {
    struct backup_base_writer writer;
    bool is_open;              /* one is under way */
    bool is_copying;           /* its file to copy_path, before anything is sent */
    struct backend_view *view; /* NULL: what is sent is the copy */
    struct rcbuf *piece;       /* made, and not in the store */
    uint64_t start_ms;
    uint64_t next_ms;         /* not before */
    uint64_t progress_log_ms; /* how far it is */
    int64_t bytes;
    struct backup_seal seal;   /* of the next piece */
    uint64_t corruption_count; /* as base_corruption_count */
};

struct backup_uploader {
    struct backup_uploader_options options;
    enum uploader_state state;
    uint64_t term;
    struct mvcc_store *mvcc;
    struct env_timer tick;
    struct objstore_call call;
    struct env_job job;
    int job_err;
    void (*on_job_done)(struct env_job *job);
    bool is_busy; /* a job or a call is in flight */
    bool is_in_job;
    bool is_leaving;
    bool is_stopping;
    bool is_stopped;
    uint64_t stop_ms;
    void (*on_stopped)(void *arg);
    void *stopped_arg;

    /* Where we are. */
    struct backup_timeline timeline;
    struct backup_origin origin; /* UPLOADER_WRITE_ORIGIN: of the new life */
    uint64_t timeline_id;
    struct uploader_search search;
    struct uploader_known known;
    struct uploader_pending_put upload;
    bool must_restart;   /* at once */
    bool wants_restart;  /* when no base backup is in progress */
    uint64_t passive_ms; /* a non-uploader identifies its timeline no earlier */
    unsigned origin_waits;
    uint64_t vanished_id;
    bool lacks_key;
    char timeline_note[OBJSTORE_ERROR_BYTES];
    uint64_t timeline_note_ms;
    bool has_log;                /* it can go on from rev */
    bool has_base;               /* a complete image lies before the part without a hole */
    int64_t rev;                 /* S */
    int64_t gapless_from;        /* where the part without a hole begins */
    struct backup_link head;     /* the log object that ends at rev */
    struct backup_digest digest; /* up to rev, if there is a head */
    uint8_t sent_state_hash[SHA256_BYTES]; /* users and the like that the store has */
    int64_t point_s;
    uint64_t log_ms;       /* the last object was cut, by our clock */
    uint64_t job_start_ms; /* the one under way */
    uint64_t point_ms;     /* the newest point that can be restored */
    uint64_t log_bytes;    /* since the last image */
    uint64_t log_segments;
    int64_t base_s;
    int64_t base_rev;
    uint64_t
        base_corruption_count; /* how much was known when that one was begun (bolt_corruption.found) */
    int64_t base_bytes;

    struct backup_segment_writer segment;
    struct backup_seal segment_seal;
    bool is_segment_partial;               /* the member has more revisions than the object holds */
    int64_t log_offset_ms;                 /* the clock offset of its marks */
    uint64_t log_marks_ms;                 /* its last mark */
    struct backup_quorum_hash quorum_hash; /* not in the store yet; revision 0: none */
    struct uploader_base base;
    struct backup_base
        abandoned;            /* of one that was given up: its pieces up to this one are to go */
    bool is_full;             /* the store; the log waits for one of them to be gone */
    uint64_t next_base_ms;    /* no image is begun before */
    uint64_t base_backoff_ms; /* what that was put off by last */
    char *copy_path;
    bool must_copy; /* the last one took too long without */
    struct env_job cleanup_job;
    struct env_file *old_copy; /* being removed; NULL: none */
    struct mvcc_pin pin;
    bool has_pin;
    bool wants_pin;
    uint64_t pin_ms;

    /* The store's clock when it answered last; 0: it has not told it. */
    int64_t repo_clock_ms;
    uint64_t repo_clock_seen_ms;

    /* Time marks, and the linearizable reads behind them. */
    struct backup_mark_history marks;
    uint64_t marks_sent_ms; /* the repository has the marks up to then */
    struct env_timer mark_timer;
    bool is_read_in_flight;
    uint64_t read_start_ms; /* when it began */
    uint64_t reads_started;
    uint64_t read_done;     /* the number of the last one that succeeded */
    uint64_t read_wanted;   /* UPLOADER_AWAIT_READ waits for this one */
    uint64_t applied_index; /* after read_done */

    /* Failures. */
    uint64_t retry_ms; /* nothing before */
    uint64_t backoff_ms;
    uint64_t call_ms;    /* the last one began */
    uint64_t failing_ms; /* since then; 0: it works */
    enum uploader_call_kind call_kind;
    struct uploader_failure failures[UPLOADER_CALL_KINDS];
    uint32_t failed_piece;   /* a base backup works again when it gets past this piece */
    uint64_t base_retry_ms;  /* no piece is uploaded before */
    uint64_t elected_ms;     /* when this member became the uploader */
    bool is_flush_requested; /* the next log object does not wait for the interval */
    struct backup_uploader_stats stats;
};

uint64_t uploader_now_ms(const struct backup_uploader *s);
/* The next thing to do, if nothing is under way. */
void uploader_step(struct backup_uploader *s);
/* A call to the store has ended: true when it worked; else it was told, and waits. */
bool uploader_call_finish(struct backup_uploader *s);
/* Records a failure for the status.  Logs the first one at once, then one per UPLOADER_ERROR_LOG_MS. */
void uploader_failure_set(struct backup_uploader *s, enum uploader_call_kind kind, const char *why);
/* Logs and records that a job could not read the database (s->job_err), and delays the retry. */
void uploader_read_failed(struct backup_uploader *s, enum uploader_call_kind kind);
void uploader_failure_clear(struct backup_uploader *s, enum uploader_call_kind kind);
/* What is in the store can be restored. */
static inline bool uploader_has_point(const struct backup_uploader *s)
{
    return s->state == UPLOADER_ACTIVE && s->has_log && s->has_base;
}
/* Before each call. */
void uploader_call_prepare(struct backup_uploader *s, void (*on_done)(struct objstore_call *c),
                           size_t bytes);
void uploader_put(struct backup_uploader *s, const char *name, struct rcbuf *body,
                  void (*on_done)(struct objstore_call *c));
/* Reads the origin object of the current timeline, and judges the result. */
void uploader_origin_get(struct backup_uploader *s, void (*on_done)(struct objstore_call *c));
bool uploader_origin_matches(const struct backup_uploader *s, const struct objstore_call *c);
void uploader_submit_job(struct backup_uploader *s, void (*run)(struct env_job *job),
                         void (*done)(struct env_job *job));
/* The newest view, and the revision up to which it has everything. */
struct backend_view *uploader_pin_view(const struct backup_uploader *s, int64_t *rev);
void uploader_unpin(struct backup_uploader *s);

/* The timer, for what can be done before its next turn. */
void uploader_schedule_tick(struct backup_uploader *s);

/* uploader_search.c: runs the states from UPLOADER_LIST_TIMELINES to UPLOADER_CONFIRM_ORIGIN. */
void uploader_search_run(struct backup_uploader *s);
/* Acts on s->find.comparison. */
void uploader_search_decide(struct backup_uploader *s);
/* Cancels the calls of s->find and frees it.  No job may be running. */
void uploader_search_reset(struct backup_uploader *s);
/* uploader_compare.c: starts the comparison once the database file has caught up. */
void uploader_compare(struct backup_uploader *s);
/* uploader_known.c */
void uploader_known_load(struct backup_uploader *s);
void uploader_known_save(struct backup_uploader *s);
bool uploader_is_known(const struct backup_uploader *s, uint64_t id);
/* Makes `id` the current timeline. */
void uploader_known_add(struct backup_uploader *s, uint64_t id);
void uploader_known_advance(struct backup_uploader *s, uint64_t id, int64_t revision);
/* uploader_marks.c: the repository's clock minus the monotonic clock, and the repository's time. */
int64_t uploader_clock_offset_ms(const struct backup_uploader *s);
int64_t uploader_repo_time_s(const struct backup_uploader *s);
/* Does nothing if a read is in flight or the member knows no leader. */
void uploader_read_start(struct backup_uploader *s);
void uploader_marks_schedule(struct backup_uploader *s);
void uploader_on_mark_timer(struct env_timer *t);
/* uploader_base.c */
bool uploader_base_is_due(const struct backup_uploader *s);
void uploader_base_step(struct backup_uploader *s);
void uploader_base_release(struct backup_uploader *s);
/* The store has no room left. */
void uploader_on_no_space(struct backup_uploader *s);
/* Removes the next piece of what was given up. */
void uploader_delete_abandoned(struct backup_uploader *s);

#endif
