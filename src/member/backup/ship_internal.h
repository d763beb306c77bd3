/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship_internal: the inside of a shipper, shared by ship*.c.
 */
#ifndef BACKUP_SHIP_INTERNAL_H
#define BACKUP_SHIP_INTERNAL_H

#include "backup/image.h"
#include "backup/log.h"
#include "backup/look.h"
#include "backup/ship.h"

enum {
    SHIP_TICK_MS = 1000, /* marks; and a compaction that waits is seen */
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
};

#define SHIP_COPY_NAME "tmp.image" /* whatever begins with tmp is removed by the next start */

enum ship_state {
    SHIP_AWAY,    /* another one's turn */
    SHIP_FIND,    /* which life */
    SHIP_LOOK,    /* where its log ends */
    SHIP_BARRIER, /* is all of that here */
    SHIP_COMPARE, /* and is it ours */
    SHIP_BEGIN,   /* no, or there is none: a new life */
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
    uint64_t damage; /* as image_damage */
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
    bool is_busy; /* a job, a call or a barrier is under way */
    bool is_leaving;
    bool is_stopping;
    bool is_stopped;
    uint64_t stop_ms;
    void (*on_stopped)(void *arg);
    void *stopped_arg;

    /* Where we are. */
    struct backup_life life;
    struct backup_origin origin; /* SHIP_BEGIN: of the new life */
    struct backup_look look;
    uint32_t life_last; /* highest number of any life */
    bool has_log;       /* it can go on from rev */
    bool has_base;      /* a complete image lies before the part without a hole */
    int64_t rev;        /* S */
    int64_t part_rev;   /* where the part without a hole begins */
    uint32_t print;     /* what the store says of the records of rev */
    bool has_print;
    uint32_t own_print;
    uint8_t sent[SHA256_BYTES]; /* users and the like that the store has */
    int64_t point_s;
    uint64_t log_ms;    /* the last object was cut, by our clock */
    uint64_t cut_ms;    /* the one under way */
    uint64_t point_ms;  /* the newest point that can be restored */
    uint64_t log_bytes; /* since the last image */
    uint64_t log_objects;
    int64_t image_s;
    uint64_t image_damage; /* how much was known when that one was begun (bolt_damage.found) */
    int64_t image_bytes;

    struct backup_log_make log;
    struct backup_proof proof; /* not in the store yet; revision 0: none */
    struct ship_image image;
    struct backup_image rest; /* of one that was given up: its pieces up to this one are to go */
    bool is_full;             /* the store; the log waits for one of them to be gone */
    uint64_t image_ms;        /* no image is begun before */
    uint64_t image_pause_ms;  /* what that was put off by last */
    char *copy_path;          /* NULL: images are never copied */
    bool copies;              /* the last one took too long without */
    struct env_job tidy;
    struct env_file *old_copy; /* being removed; NULL: none */
    struct mvcc_pin pin;
    bool has_pin;
    bool wants_pin;
    uint64_t pin_ms;

    /* The store's clock when it answered last; 0: it has not told it. */
    int64_t store_ms;
    uint64_t store_heard_ms;
    struct backup_mark marks[BACKUP_MARKS_MAX];
    size_t mark_count;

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
int64_t ship_store_s(const struct backup_ship *s);
/* The next thing to do, if nothing is under way. */
void ship_next(struct backup_ship *s);
/* A call to the store has ended: true when it worked; else it was told, and waits. */
bool ship_call_ended(struct backup_ship *s);
/* Records a failure for the status.  Logs the first one at once, then one per SHIP_TOLD_MS. */
void ship_failure_set(struct backup_ship *s, enum ship_call_kind kind, const char *why);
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
void ship_job(struct backup_ship *s, void (*run)(struct env_job *job),
              void (*done)(struct env_job *job));
/* The newest view, and the revision up to which it has everything. */
struct backend_view *ship_view(const struct backup_ship *s, int64_t *rev);
void ship_unpin(struct backup_ship *s);

/* The timer, for what can be done before its next turn. */
void ship_wake(struct backup_ship *s);

/* ship_find.c: states FIND to BEGIN. */
void ship_find(struct backup_ship *s);
/* ship_image.c */
bool ship_image_is_due(const struct backup_ship *s);
void ship_image_next(struct backup_ship *s);
void ship_image_drop(struct backup_ship *s);
/* The store has no room left. */
void ship_image_full(struct backup_ship *s);
/* Removes the next piece of what was given up. */
void ship_rest_remove(struct backup_ship *s);

#endif
