/* SPDX-License-Identifier: Apache-2.0
 *
 * Private state of the watchable store.
 *
 * A client may have hundreds of thousands of watchers, and one change may match all of them. No
 * loop iteration may visit that many, so watchers move through these states:
 *
 *   synced -> demoted -> waiting -> active -> synced
 *      \-----------------^   ^-------/
 *
 * - demoted: a flush exceeded its budget, so all synced watchers were moved out in O(1) by emptying
 *   the interval tree. They get their cursors in later iterations, small streams first.
 * - waiting: unsynced and queued on its stream. Streams are served round-robin.
 * - active: unsynced and sharing the current chunk. Chunks start alternately at the lowest cursor,
 *   so that many watchers share them, and at the cursor of the watcher that has waited longest, so
 *   that none starves. Each active watcher scans the chunk itself.
 * - held: matched by a multi-step write (a delete that spans loop iterations), or became synced
 *   during one. Such a write may have millions of events, which are not collected. Held watchers
 *   are demoted after its last step; all others stay synced.
 *
 * At most one chunk exists at a time. During a delivery round, each watcher's events are chained
 * through one shared array (`refs`), so watchers need no buffers.
 *
 * Invariants:
 * - U1: unsynced_count <= count, and each watcher is in the list for its state.
 * - U2: `refs` and `matched` are empty between delivery rounds.
 * - U3: a job is wanted, running or absent. A running job owns the chunk.
 * - U4: the result of a job from an earlier generation is discarded.
 *
 * Thread: main. The worker pool accesses the chunk and view of a running job.
 */
#ifndef MVCC_WATCH_INTERNAL_H
#define MVCC_WATCH_INTERNAL_H

#include "mvcc/internal.h"
#include "mvcc/watch.h"

/* An event's previous value: not looked up yet, absent, or located at prev_rev. */
enum watch_prev { WATCH_PREV_UNKNOWN, WATCH_PREV_NONE, WATCH_PREV_LOCATED };

struct watch_event {
    struct backend_rev rev;
    struct slice stored;
    struct slice key; /* points into `stored` */
    bool is_create;
    enum watch_prev prev_state;
    uint32_t prev_len; /* bytes; 0 until located */
    struct backend_rev prev_rev;
    struct rcbuf *plain;     /* encoded without prev_kv; NULL until needed */
    struct rcbuf *with_prev; /* encoded with prev_kv; NULL until needed */
};

struct watch_events {
    struct watch_event *items;
    size_t len;
    size_t cap;
};

struct watch_block {
    uint32_t from; /* events [from, to) */
    uint32_t to;
    struct slice min_key; /* smallest and largest key */
    struct slice max_key;
    bool has_puts;
    bool has_deletes;
    struct rcbuf *plain; /* all its events, encoded without prev_kv */
};

/* The events of consecutive whole revisions. */
struct watch_chunk {
    int64_t from;
    int64_t to;        /* the chunk covers revisions [from, to] */
    bool is_from_file; /* so are the previous values, which only a job reads then */
    struct watch_events events;
    struct watch_block *blocks; /* large chunks only; the blocks cover all events */
    size_t block_count;
    struct arena bytes;
};

/* SCAN reads a chunk from the file. PREV reads previous values and encodes their events. */
enum watch_job_kind { WATCH_JOB_SCAN, WATCH_JOB_PREV };

struct watch_job {
    enum watch_job_kind kind;
    struct backend_view *view;
    struct watch_chunk *chunk; /* owned by the watchable store */
    uint64_t generation;
    size_t blocks_min_events;
    int err;
};

struct watch_ref {
    uint32_t event; /* event index, or WATCH_REF_BLOCK | block index */
    uint32_t next;  /* the same watcher's next ref; UINT32_MAX at the end */
};
#define WATCH_REF_BLOCK (UINT32_C(1) << 31)

/* Watchers that were demoted together. They have received everything below `rev`. */
struct watch_demoted {
    struct list_node node; /* in watchable_store.demoted */
    int64_t rev;
    struct list watchers;
};

/* by number of watchers */
enum watch_class { WATCH_SMALL_STREAM, WATCH_LARGE_STREAM, WATCH_CLASSES };

struct watchable_store {
    struct mvcc_store *store;
    struct watch_index index;
    struct list synced[WATCH_CLASSES];
    struct list demoted[WATCH_CLASSES]; /* struct watch_demoted, oldest first */
    struct list held[WATCH_CLASSES];    /* until the multi-step write ends */
    struct list runnable;               /* unblocked streams with waiting watchers */
    struct list active;
    size_t active_count;
    size_t active_max;         /* WATCH_ACTIVE_MAX; tests lower these four limits */
    size_t visits_max;         /* WATCH_VISITS_MAX */
    size_t blocks_min_events;  /* WATCH_BLOCKS_MIN_EVENTS */
    size_t prev_bytes_max;     /* WATCH_PREV_BYTES */
    size_t visits;             /* spent in the current flush or catch-up call */
    uint64_t flush_prev_bytes; /* of previous values that the current flush has read */
    bool is_oldest_next;       /* the next chunk starts at the longest-waiting watcher */
    size_t count;
    size_t unsynced_count;
    int64_t rev;
    /* Incremented when the underlying store is replaced. */
    uint64_t generation;
    uint64_t sent;
    struct watch_events pending;
    struct watch_chunk chunk;
    bool has_chunk; /* `chunk` is read but not delivered yet */
    struct watch_job job;
    bool is_job_wanted;
    bool is_job_running;
    int err;

    /* Scratch space for a delivery round. */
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

/* Appends an event that borrows `stored`. Returns false if the record cannot be decoded. */
bool watch_event_add(struct watch_events *es, struct backend_rev rev, struct slice stored);
/* Releases the encodings and empties the array. */
void watch_events_clear(struct watch_events *es);
/* Like watch_events_clear, but keeps the first `len` events. */
void watch_events_truncate(struct watch_events *es, size_t len);
/* Also frees the array. */
void watch_events_deinit(struct watch_events *es);
/* Returns the event's cached encoding, which the event owns, creating it if needed. Fails with
 * ERR_COLD if the previous value is not cached, or with ERR_CORRUPT. */
MUST_USE int watch_event_encoded(const struct mvcc_store *s, struct watch_event *e, bool wants_prev,
                                 struct rcbuf **out);

/* Locates the event's previous value in the index. Returns true if it has one that is not yet
 * encoded. */
bool watch_event_needs_prev(const struct mvcc_store *s, struct watch_event *e);
/* Returns the approximate size of the event with its previous value, or 0 if none is located. */
static inline uint64_t watch_event_prev_bytes(const struct watch_event *e)
{
    return e->prev_state == WATCH_PREV_LOCATED ? e->stored.len + e->prev_len : 0;
}
/* Encodes the event with `record`, and releases that. `err` is the result of reading it, which is
 * returned unless the value has been compacted. Thread: the one that owns the event. */
MUST_USE int watch_event_set_prev(struct watch_event *e, int err, struct backend_record *record);

/* Encodes the event without prev_kv. The caller owns the reference. */
struct rcbuf *watch_event_plain(const struct watch_event *e);

/* ---- watch_block.c ---- */

/* Encodes all events of the chunk in blocks. */
void watch_blocks_make(struct watch_chunk *c);
/* Frees the chunk's blocks. */
void watch_blocks_clear(struct watch_chunk *c);
/* How a block matches a watcher. SOME means that each event must be checked. */
enum watch_cover { WATCH_COVERS_NONE, WATCH_COVERS_SOME, WATCH_COVERS_ALL };
/* Classifies a block for a watcher. */
enum watch_cover watch_block_cover(const struct watch_chunk *c, const struct watch_block *b,
                                   const struct watcher *w);

/* ---- watch_send.c ---- */

/* Returns true if the watcher is synced and has not been demoted. */
static inline bool watch_is_in_synced_set(const struct watchable_store *ws, const struct watcher *w)
{
    return w->is_synced && watch_index_contains(&ws->index, w->interval);
}
/* Matches events [from, to) against the synced watchers. Returns false if the visit budget runs
 * out. */
MUST_USE bool watch_match(struct watchable_store *ws, struct watch_event *events, size_t from,
                          size_t to);
/* Matches the chunk against one unsynced watcher. */
void watch_match_chunk(struct watchable_store *ws, struct watcher *w);
/* Locates the previous values of the watcher's matched events, if it wants them. Returns the memory
 * that those need which are not encoded yet. */
uint64_t watch_missing_prev_bytes(const struct watchable_store *ws, const struct watcher *w,
                                  struct watch_event *events);
/* Delivers the watcher's matched events. Returns ERR_AGAIN if its stream is full, or an error of
 * watch_event_encoded. */
MUST_USE int watch_deliver(struct watchable_store *ws, struct watcher *w,
                           struct watch_event *events, int64_t header_rev);
/* Ends a delivery round. */
void watch_match_end(struct watchable_store *ws);
/* Makes a watcher unsynced, with a cursor of at least `next_rev`. */
void watch_mark_unsynced(struct watchable_store *ws, struct watcher *w, int64_t next_rev);
/* Demotes all synced watchers in O(1). */
void watch_demote_all(struct watchable_store *ws, int64_t next_rev);
/* Makes a watcher that has caught up synced, or holds it during a multi-step write. */
void watch_mark_synced(struct watchable_store *ws, struct watcher *w);
/* Holds the synced watchers that match an event of a multi-step write. */
void watch_hold(struct watchable_store *ws, const struct watch_event *event);
/* Demotes all held watchers. */
void watch_demote_held(struct watchable_store *ws);
/* Moves a watcher to its stream's waiting list. */
void watch_enqueue(struct watchable_store *ws, struct watcher *w);
/* Makes the stream runnable if it has waiting watchers and is not blocked. */
void watch_stream_schedule(struct watchable_store *ws, struct watch_stream *s);
/* Unlinks a watcher from the list for its state. */
void watch_queue_leave(struct watchable_store *ws, struct watcher *w);

/* Removes a watcher from the interval tree and counts it as unsynced. */
void watch_synced_leave(struct watchable_store *ws, struct watcher *w);

/* ---- watch_history.c ---- */

/* Discards the chunk's events, blocks and record bytes. */
void watch_chunk_clear(struct watch_chunk *c);

#endif
