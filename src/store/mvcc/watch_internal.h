/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/watch_internal (private): the inside of a hub, shared by the watch files.
 *
 * Problem     Events are matched, encoded, read from the disk and handed out in turns, while
 *             watchers come, go and fall behind between them.
 * Design      At most one chunk of history is in the hands of a job or waits to be given. Who gets
 *             which event is linked through one array (refs) that lives for one round of giving,
 *             so a watcher costs no memory for what it is about to get.
 *             A client may have hundreds of thousands of watchers, and one change may concern all
 *             of them; no turn may look at so many.  A change that concerns too many leaves *all*
 *             live ones behind, at the price of an emptied index and a list: they are *late*
 *             and get their cursors in later turns, those of small streams first.  Who is behind
 *             is parked with its stream; streams take turns to send some into `ready`, for whom
 *             chunks are read, now from the lowest cursor on, so that many go together, now from
 *             that of who has waited longest, so that nobody waits for whoever begins at 1.  Each
 *             of them looks through the chunk himself: what it costs is his, however many others
 *             there are.
 *
 *                 live -> late -> parked -> ready -> live
 *                   \\---------------^  ^------/
 *
 *             A write in steps may have millions of events, of which none may be told before the
 *             last.  They are not collected: whom one concerns is *held* from then on, and so is who
 *             would go live meanwhile; behind the last step they are late. The others stay live.
 *
 * Invariants  U1 behind <= count; a watcher is in one of these lists, by its state. U2 refs and touched are empty between two rounds. U3 a job is
 *             wanted, running or neither; the chunk is its own while it runs. U4 what a job of
 *             another epoch brings is thrown away.
 * Thread      main loop; chunk and view of a running job: the work lane.
 */
#ifndef MVCC_WATCH_INTERNAL_H
#define MVCC_WATCH_INTERNAL_H

#include "mvcc/internal.h"
#include "mvcc/watch.h"

enum watch_prev { WATCH_PREV_UNKNOWN, WATCH_PREV_NONE, WATCH_PREV_UNREAD, WATCH_PREV_LOADED };

struct watch_event {
    struct backend_rev rev;
    struct slice stored;
    struct slice key; /* in stored */
    bool is_create;
    enum watch_prev prev_state;
    struct backend_rev prev_rev;
    struct slice prev;       /* WATCH_PREV_LOADED: of the chunk's memory */
    struct rcbuf *plain;     /* encoded, or NULL */
    struct rcbuf *with_prev; /* with prev_kv */
};

struct watch_events {
    struct watch_event *items;
    size_t len;
    size_t cap;
};

struct watch_block {
    uint32_t from; /* events [from, to) */
    uint32_t to;
    struct slice min_key; /* keys */
    struct slice max_key;
    bool has_puts;
    bool has_deletes;
    struct rcbuf *plain; /* all of them, encoded */
};

/* Some revisions of history, whole. */
struct watch_chunk {
    int64_t from;
    int64_t to; /* everything in [from, to] is here */
    struct watch_events events;
    struct watch_block *blocks; /* of a large one: over all events */
    size_t block_count;
    struct arena bytes;
};

enum watch_job_kind { WATCH_JOB_SCAN, WATCH_JOB_PREV };

struct watch_job {
    enum watch_job_kind kind;
    struct backend_view *view;
    struct watch_chunk *chunk; /* the hub's */
    uint64_t generation;
    size_t blocks_min_events;
    int err;
};

struct watch_ref {
    uint32_t event; /* or WATCH_REF_BLOCK | block of the chunk */
    uint32_t next;  /* of the same watcher; UINT32_MAX: none */
};
#define WATCH_REF_BLOCK (UINT32_C(1) << 31)

/* Live once: they know everything below rev, and nothing since. */
struct watch_demoted {
    struct list_node node; /* of the hub's */
    int64_t rev;
    struct list watchers;
};

enum watch_class { WATCH_SMALL_STREAM, WATCH_LARGE_STREAM, WATCH_CLASSES }; /* streams */

struct watchable_store {
    struct mvcc_store *store;
    struct watch_index index;
    struct list synced[WATCH_CLASSES];
    struct list demoted[WATCH_CLASSES]; /* watch_demoted, the oldest first */
    struct list held[WATCH_CLASSES];    /* while the store is half written */
    struct list runnable;               /* streams that have parked ones and are not blocked */
    struct list active;
    size_t active_count;
    size_t active_max;        /* WATCH_ACTIVE_MAX; tests have less */
    size_t visits_max;        /* WATCH_VISITS_MAX */
    size_t blocks_min_events; /* WATCH_BLOCKS_MIN_EVENTS */
    size_t visits;            /* of this flush, or of this turn of those who are behind */
    bool is_oldest_next;      /* whose cursor the next chunk begins at */
    size_t count;
    size_t unsynced_count;
    int64_t rev;
    uint64_t generation;
    uint64_t sent;
    struct watch_events pending;
    struct watch_chunk chunk;
    bool has_chunk; /* read, not yet handed out */
    struct watch_job job;
    bool is_job_wanted;
    bool is_job_running;
    int err;

    /* While events are handed out. */
    struct watch_ref *refs;
    size_t refs_len;
    size_t refs_cap;
    struct watcher **matched;
    size_t matched_len;
    size_t matched_cap;
    struct rcbuf **out;
    size_t out_cap;
};

/* ---- watch_event.c ---- */

/* False: not a record that the store writes. */
bool watch_event_add(struct watch_events *es, struct backend_rev rev, struct slice stored);
void watch_events_clear(struct watch_events *es);
void watch_events_deinit(struct watch_events *es);
/* Encoded for a watcher; ERR_COLD: the previous value must be read first. */
MUST_USE int watch_event_encoded(const struct mvcc_store *s, struct watch_event *e, bool wants_prev,
                                 struct rcbuf **out);

/* Without the state before it; a reference for the caller. */
struct rcbuf *watch_event_plain(const struct watch_event *e);

/* ---- watch_block.c ---- */

void watch_blocks_make(struct watch_chunk *c);
void watch_blocks_clear(struct watch_chunk *c);
/* Which of its events the watcher wants; SOME: look at each. */
enum watch_cover { WATCH_COVERS_NONE, WATCH_COVERS_SOME, WATCH_COVERS_ALL };
enum watch_cover watch_block_cover(const struct watch_chunk *c, const struct watch_block *b,
                                   const struct watcher *w);

/* ---- watch_send.c ---- */

static inline bool watch_is_in_synced_set(const struct watchable_store *ws, const struct watcher *w)
{
    return w->is_synced && watch_index_contains(&ws->index, w->interval);
}
/* Collects which live ones get which of events [from, to); false: they are too many. */
MUST_USE bool watch_match(struct watchable_store *ws, struct watch_event *events, size_t from,
                          size_t to);
/* Collects what of the chunk one gets who is behind. */
void watch_match_chunk(struct watchable_store *ws, struct watcher *w);
/* Gives the watcher its collected events: 0, ERR_AGAIN its stream is full, ERR_COLD. */
MUST_USE int watch_deliver(struct watchable_store *ws, struct watcher *w,
                           struct watch_event *events, int64_t header_rev);
void watch_match_end(struct watchable_store *ws);
/* From live to behind at next_rev. */
void watch_mark_unsynced(struct watchable_store *ws, struct watcher *w, int64_t next_rev);
/* All live ones, at once. */
void watch_demote_all(struct watchable_store *ws, int64_t next_rev);
void watch_mark_synced(struct watchable_store *ws, struct watcher *w);
/* Holds whom an event of a write in steps concerns. */
void watch_hold(struct watchable_store *ws, const struct mvcc_event *event);
/* They are late. */
void watch_demote_held(struct watchable_store *ws);
/* Behind, until its stream has its turn. */
void watch_enqueue(struct watchable_store *ws, struct watcher *w);
/* It has parked ones: it gets its turn, unless it is blocked. */
void watch_stream_schedule(struct watchable_store *ws, struct watch_stream *s);
/* Out of whatever list it waits in. */
void watch_queue_leave(struct watchable_store *ws, struct watcher *w);

/* No list of live ones has it any more. */
void watch_synced_leave(struct watchable_store *ws, struct watcher *w);

/* ---- watch_history.c ---- */

void watch_chunk_clear(struct watch_chunk *c);

#endif
