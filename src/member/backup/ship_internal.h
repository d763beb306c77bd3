/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship_internal: the inside of a shipper, shared by ship*.c.
 */
#ifndef BACKUP_SHIP_INTERNAL_H
#define BACKUP_SHIP_INTERNAL_H

#include "backup/image.h"
#include "backup/log.h"
#include "backup/catalog.h"
#include "backup/marks.h"
#include "backup/ship.h"

enum {
    SHIP_TICK_MS = 1000, /* a compaction that waits is seen */
    SHIP_LAST_MS = 2000,
    SHIP_PIN_MS = 30000,
    SHIP_IMAGE_MS = 600000,
    SHIP_RETRY_MS = 1000,
    SHIP_RETRY_MAX_MS = 30000,
    SHIP_CALL_MS = 10000,    /* and a millisecond for SHIP_SLOWEST_BYTES of a body */
    SHIP_SLOWEST_BYTES = 64, /* a millisecond: an uplink of half a megabit */
    SHIP_IDLE_INTERVALS = 3, /* an object although nothing was written: we live */
    SHIP_IMAGE_PART = 4,     /* pauses between pieces, as often as long as making one */
    SHIP_PIECE_MS = 100,     /* whatever takes longer has waited, for a core or the disk */
    SHIP_FIRST_PART = 1,     /* ... while nothing new can be restored */
    SHIP_LOG_OBJECTS = 10000,
    SHIP_LOG_BYTES = 64 << 20,
    SHIP_IMAGE_AGE_S = 24 * 3600,
    SHIP_FULL_MS = 10000, /* until the next image when there was no room for one, doubling ... */
    SHIP_FULL_MAX_MS = 600000,
    SHIP_TOLD_MS = 300000,
    SHIP_PROGRESS_MS = 10000, /* of an image without which nothing can be restored */
    SHIP_PASSIVE_MS = 30000,  /* between two attempts of a non-uploader to identify its timeline */
    SHIP_CANDIDATES_MAX = 4,  /* timelines with this cluster's ID that are compared */
    SHIP_HEAD_READS_MAX = 64, /* invalid objects that are skipped to find the head */
    SHIP_COMPARE_REVISIONS = 20000,
    SHIP_DIGEST_REVISIONS = 1024, /* before the first base backup, covered by the first digest */
    SHIP_ORIGIN_WAITS_MAX = 8,    /* seconds for another member to finish creating a timeline */
    SHIP_KNOWN_MAX = 8,
    SHIP_YOUNG_S = 600, /* an empty timeline of this age was created by this cluster */
    SHIP_MARK_SLACK_MS = 2000,
    SHIP_NOTE_MS = 24 * 3600 * 1000,
};

#define SHIP_COPY_NAME "tmp.image" /* whatever begins with tmp is removed by the next start */

enum ship_state {
    SHIP_AWAY,    /* another one's turn */
    SHIP_FIND,    /* list the timelines */
    SHIP_LOOK,    /* list the candidate */
    SHIP_HEAD,    /* find its newest valid log object */
    SHIP_ANCHOR,  /* read an earlier one for its digest */
    SHIP_BARRIER, /* wait for a linearizable read */
    SHIP_COMPARE, /* compare the histories */
    SHIP_BEGIN,   /* write the origin of a new timeline */
    SHIP_CONFIRM, /* read it back */
    SHIP_GO,
};

/* Each kind of call has its own failure state: small change log objects may succeed while every
 * base backup fails, and listings may succeed while every upload fails. */
enum ship_call_kind { SHIP_CALL_OTHER, SHIP_CALL_LOG, SHIP_CALL_BASE, SHIP_CALL_KINDS };

struct ship_failure {
    char why[OBJECT_WHY_BYTES]; /* "": no failure */
    uint64_t since_ms;
    uint64_t logged_ms;
};

struct ship_comparison {
    /* In. */
    struct backend_view *view;
    int64_t newest;      /* the view has all records up to it */
    int64_t history_rev; /* mvcc_history_rev after the view was pinned */
    /* Out. */
    bool is_proven;          /* this member's history extends the head */
    bool is_refuted;         /* it does not */
    int64_t shared_revision; /* the last one known to be in both histories; 0: none */
    /* Private to ship_compare.c. */
    bool has_mismatch;
    int64_t matched_revision;
    int64_t shared_at_anchor;
};

/* States SHIP_FIND to SHIP_COMPARE. */
struct ship_find {
    struct backup_catalog catalog;
    size_t remaining; /* timelines that were not considered yet */
    size_t tried;
    bool has_known; /* one of them is known to be this cluster's */
    bool is_foreign_tried;
    bool has_failed; /* a call of a non-uploader did */
    const struct backup_end *candidate;
    bool lists_whole_log;
    struct backup_look look;
    struct backup_read read;
    size_t head_at; /* index into look.list.logs */
    bool has_head;
    struct backup_seal head;
    bool has_anchor;
    int64_t anchor_revision;
    uint64_t anchor_digest;
    struct ship_comparison comparison;
};

struct ship_known {
    uint64_t ids[SHIP_KNOWN_MAX]; /* the current timeline first; 0: unused */
    int64_t revision;             /* this cluster uploaded ids[0] up to here */
    bool started_empty;
    struct buf fingerprints; /* backup/fingerprints.h */
    bool is_dirty;
    struct buf text; /* being saved */
};

/* An upload that waits for the check of the origin (R5). */
struct ship_upload {
    char name[BACKUP_NAME_BYTES];
    struct rcbuf *body; /* borrowed */
    void (*on_done)(struct object_call *c);
};

struct ship_image {
    struct backup_image_make make;
    bool is_open;              /* one is under way */
    bool is_copying;           /* its file to copy_path, before anything is sent */
    struct backend_view *view; /* NULL: what is sent is the copy */
    struct rcbuf *piece;       /* made, and not in the store */
    uint64_t begun_ms;
    uint64_t next_ms; /* not before */
    uint64_t told_ms; /* how far it is */
    int64_t bytes;
    struct backup_seal seal; /* of the next piece */
    uint64_t damage;         /* as image_damage */
};

struct backup_ship {
    struct backup_ship_options o;
    enum ship_state state;
    uint64_t turn;
    struct mvcc_store *mvcc;
    struct env_timer tick;
    struct object_call call;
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
    struct backup_life life;
    struct backup_origin origin; /* SHIP_BEGIN: of the new life */
    uint64_t timeline_id;
    struct ship_find find;
    struct ship_known known;
    struct ship_upload upload;
    bool must_restart;   /* at once */
    bool wants_restart;  /* when no base backup is in progress */
    uint64_t passive_ms; /* a non-uploader identifies its timeline no earlier */
    unsigned origin_waits;
    uint64_t vanished_id;
    bool lacks_key;
    char timeline_note[OBJECT_WHY_BYTES];
    uint64_t timeline_note_ms;
    bool has_log;                /* it can go on from rev */
    bool has_base;               /* a complete image lies before the part without a hole */
    int64_t rev;                 /* S */
    int64_t part_rev;            /* where the part without a hole begins */
    struct backup_link head;     /* the log object that ends at rev */
    struct backup_digest digest; /* up to rev, if there is a head */
    uint8_t sent[SHA256_BYTES];  /* users and the like that the store has */
    int64_t point_s;
    uint64_t log_ms;    /* the last object was cut, by our clock */
    uint64_t cut_ms;    /* the one under way */
    uint64_t point_ms;  /* the newest point that can be restored */
    uint64_t log_bytes; /* since the last image */
    uint64_t log_objects;
    int64_t image_s;
    int64_t image_rev;
    uint64_t image_damage; /* how much was known when that one was begun (bolt_damage.found) */
    int64_t image_bytes;

    struct backup_log_make log;
    struct backup_seal log_seal;
    bool is_log_partial;       /* the member has more revisions than the object holds */
    int64_t log_offset_ms;     /* the clock offset of its marks */
    uint64_t log_marks_ms;     /* its last mark */
    struct backup_proof proof; /* not in the store yet; revision 0: none */
    struct ship_image image;
    struct backup_image rest; /* of one that was given up: its pieces up to this one are to go */
    bool is_full;             /* the store; the log waits for one of them to be gone */
    uint64_t image_ms;        /* no image is begun before */
    uint64_t image_pause_ms;  /* what that was put off by last */
    char *copy_path;
    bool copies; /* the last one took too long without */
    struct env_job tidy;
    struct env_file *old_copy; /* being removed; NULL: none */
    struct mvcc_pin pin;
    bool has_pin;
    bool wants_pin;
    uint64_t pin_ms;

    /* The store's clock when it answered last; 0: it has not told it. */
    int64_t store_ms;
    uint64_t store_heard_ms;

    /* Time marks, and the linearizable reads behind them. */
    struct backup_mark_history marks;
    uint64_t marks_sent_ms; /* the repository has the marks up to then */
    struct env_timer mark_timer;
    bool is_in_barrier;
    uint64_t barrier_ms; /* when it began */
    uint64_t barriers_started;
    uint64_t barrier_done;   /* the number of the last one that succeeded */
    uint64_t barrier_wanted; /* SHIP_BARRIER waits for this one */
    uint64_t applied_index;  /* after barrier_done */

    /* Failures. */
    uint64_t retry_ms; /* nothing before */
    uint64_t pause_ms;
    uint64_t call_ms;    /* the last one began */
    uint64_t failing_ms; /* since then; 0: it works */
    enum ship_call_kind call_kind;
    struct ship_failure failures[SHIP_CALL_KINDS];
    uint32_t failed_piece;  /* a base backup works again when it gets past this piece */
    uint64_t base_retry_ms; /* no piece is uploaded before */
    uint64_t turn_ms;       /* when this member became the uploader */
    bool is_hurried;        /* the next log object does not wait for the interval */
    struct backup_ship_stats stats;
};

uint64_t ship_now_ms(const struct backup_ship *s);
/* The next thing to do, if nothing is under way. */
void ship_next(struct backup_ship *s);
/* A call to the store has ended: true when it worked; else it was told, and waits. */
bool ship_call_ended(struct backup_ship *s);
/* Records a failure for the status.  Logs the first one at once, then one per SHIP_TOLD_MS. */
void ship_failure_set(struct backup_ship *s, enum ship_call_kind kind, const char *why);
/* Logs and records that a job could not read the database (s->job_err), and delays the retry. */
void ship_read_failed(struct backup_ship *s, enum ship_call_kind kind);
void ship_failure_clear(struct backup_ship *s, enum ship_call_kind kind);
/* What is in the store can be restored. */
static inline bool ship_has_point(const struct backup_ship *s)
{
    return s->state == SHIP_GO && s->has_log && s->has_base;
}
/* Before each call. */
void ship_call_begins(struct backup_ship *s, void (*on_done)(struct object_call *c), size_t bytes);
void ship_put(struct backup_ship *s, const char *name, struct rcbuf *body,
              void (*on_done)(struct object_call *c));
/* Reads the origin object of the current timeline, and judges the result. */
void ship_origin_get(struct backup_ship *s, void (*on_done)(struct object_call *c));
bool ship_origin_matches(const struct backup_ship *s, const struct object_call *c);
void ship_job(struct backup_ship *s, void (*run)(struct env_job *job),
              void (*done)(struct env_job *job));
/* The newest view, and the revision up to which it has everything. */
struct backend_view *ship_view(const struct backup_ship *s, int64_t *rev);
void ship_unpin(struct backup_ship *s);

/* The timer, for what can be done before its next turn. */
void ship_wake(struct backup_ship *s);

/* ship_find.c: runs the states from SHIP_FIND to SHIP_CONFIRM. */
void ship_find(struct backup_ship *s);
/* Acts on s->find.comparison. */
void ship_find_decide(struct backup_ship *s);
/* Cancels the calls of s->find and frees it.  No job may be running. */
void ship_find_drop(struct backup_ship *s);
/* ship_compare.c: starts the comparison once the database file has caught up. */
void ship_compare(struct backup_ship *s);
/* ship_known.c */
void ship_known_load(struct backup_ship *s);
void ship_known_save(struct backup_ship *s);
bool ship_is_known(const struct backup_ship *s, uint64_t id);
/* Makes `id` the current timeline. */
void ship_known_add(struct backup_ship *s, uint64_t id);
void ship_known_advance(struct backup_ship *s, uint64_t id, int64_t revision);
/* ship_marks.c: the repository's clock minus the monotonic clock, and the repository's time. */
int64_t ship_clock_offset_ms(const struct backup_ship *s);
int64_t ship_store_s(const struct backup_ship *s);
/* Does nothing if a read is in flight or the member knows no leader. */
void ship_barrier_start(struct backup_ship *s);
void ship_marks_schedule(struct backup_ship *s);
void ship_on_mark_timer(struct env_timer *t);
/* ship_image.c */
bool ship_image_is_due(const struct backup_ship *s);
void ship_image_next(struct backup_ship *s);
void ship_image_drop(struct backup_ship *s);
/* The store has no room left. */
void ship_image_full(struct backup_ship *s);
/* Removes the next piece of what was given up. */
void ship_rest_remove(struct backup_ship *s);

#endif
