/* SPDX-License-Identifier: Apache-2.0
 *
 * The watchable store: delivers changes to watchers. Corresponds to etcd's watchableStore.
 *
 * Each watcher receives every change to its keys from a start revision, in order and exactly once,
 * with all events of a revision together. There is no queue per watcher, and slow watchers do not
 * delay writes.
 *
 * A *synced* watcher has received everything up to watchable_rev. The events of one loop iteration
 * are collected, and a flush matches them against an interval tree of synced watchers. Each event
 * is encoded once (twice with prev_kv) and shared.
 *
 * An *unsynced* watcher has only a cursor, next_rev. A watcher becomes unsynced when its stream is
 * full. Unsynced watchers share chunks of history, read from the write buffer or by a job from the
 * file, until they are synced again. Each iteration visits a bounded number of watchers
 * (watch_internal.h).
 *
 *   each loop iteration:  on_event... -> flush -> catch_up -> [start_job -> run -> job_done]
 *
 * Invariants:
 * - I1: a synced watcher has received all its events from next_rev up to watchable_rev.
 * - I2: an unsynced watcher has received all its events below next_rev, and no others.
 * - I3: a revision is never split between deliveries.
 * - I4: a watcher is canceled if its cursor is below the compact revision, or if the previous values
 *   of its next revision exceed mvcc_options.request_memory_max.
 * - I5: a delivery's header_rev is below the watcher's next event, so a client can resume after it.
 *
 * Ownership: the caller owns watchers and streams, and removes them before freeing them.
 * Thread: main, except watch_job_run. Limit: LIMIT_WATCHES.
 * See client-api 2.2; architecture.md, Watch events; test/unit/mvcc/watch_test.c.
 */
#ifndef MVCC_WATCH_H
#define MVCC_WATCH_H

#include "base/rcbuf.h"
#include "mvcc/mvcc.h"
#include "mvcc/watch_index.h"

enum {
    WATCH_RESPONSE_REVS = 1000, /* revisions per response, as in etcd */
    /* A chunk of history ends at WATCH_RESPONSE_REVS revisions or at this size, so it costs the
     * main thread about 0.4 ms for any value size. One large revision may exceed the size. */
    WATCH_CHUNK_BYTES = 1 << 20,
    WATCH_PREV_BYTES = 2 << 20, /* previous values per chunk, and per flush */
    /* Watcher-event pairs visited per flush, and per catch-up call. Each costs about 0.2 us
     * including delivery. */
    WATCH_VISITS_MAX = 1 << 14,
    WATCH_ACTIVE_MAX = 2048,       /* unsynced watchers that share a chunk */
    WATCH_REQUEUE_MAX = 2048,      /* demoted watchers requeued per loop iteration */
    WATCH_SMALL_STREAM_MAX = 1024, /* streams with at most this many watchers are requeued first */
    /* a chunk with this many events is encoded by the job that reads it */
    WATCH_BLOCKS_MIN_EVENTS = 4096,
};

struct watchable_store;
struct watcher;

/* The events for one response. Each buffer holds one Event with its WatchResponse tag and length,
 * or a *block* of several consecutive ones if the watcher has accepts_blocks set. */
struct watch_delivery {
    int64_t header_rev;
    struct rcbuf *const *events; /* borrowed; take a reference to keep one */
    size_t count;                /* number of buffers */
    size_t event_count;
    size_t bytes;
    size_t unshared_bytes; /* in buffers that no stream holds yet */
};

struct watch_stream_ops {
    /* Sends events. Returns false if the stream is full; the watcher then becomes unsynced and
     * catches up after watch_stream_unblock. The rejected events are delivered again. Both
     * callbacks run inside watchable_flush or watchable_catch_up, and neither may add or remove
     * watchers. */
    bool (*deliver)(struct watcher *w, const struct watch_delivery *d);
    /* The watcher cannot get its events below `resume_rev`. `cause` is ERR_RPC_COMPACTED or
     * ERR_RPC_EVENTS_NEED_MEMORY. It gets no more events but must still be removed. */
    void (*canceled)(struct watcher *w, int64_t resume_rev, int cause);
};

/* The watchers of one client stream, which share its flow control. */
struct watch_stream {
    const struct watch_stream_ops *ops;
    struct list watchers;
    size_t count;
    struct list waiting; /* unsynced watchers that are not active yet */
    /* linked while the stream has waiting watchers and is not blocked */
    struct list_node in_runnable;
    bool is_blocked;
};

struct watcher {
    struct list_node in_interval;
    struct list_node in_stream;
    struct list_node in_queue;       /* in the list for its state (watch_internal.h) */
    struct watch_interval *interval; /* NULL after the watcher was canceled */
    struct watch_stream *stream;
    int64_t next_rev;
    uint32_t batch_first; /* its chain of struct watch_ref during a delivery round */
    uint32_t batch_last;
    uint32_t batch_count;
    bool is_synced; /* also set while demoted (watch_internal.h); see watch_is_in_synced_set */
    bool is_active;
    bool wants_prev;
    bool no_put;
    bool no_delete;
    bool accepts_blocks;
    bool has_batch;
};

/* Creates a watchable store. Call watchable_attach before adding watchers. */
struct watchable_store *watchable_create(void);
/* Seeds the priorities of the interval treap. With a known seed, a client could choose keys that
 * degrade the tree to a list. Affects no result. */
void watchable_seed(struct watchable_store *ws, uint64_t seed);
/* Frees the watchable store. It must have no watchers and no running job. */
void watchable_destroy(struct watchable_store *ws);
/* Sets or replaces the underlying store. All existing watchers become unsynced. */
void watchable_attach(struct watchable_store *ws, struct mvcc_store *store);
/* Records a change. Call it from mvcc_options.on_event. */
void watchable_on_event(struct watchable_store *ws, const struct mvcc_event *event);

/* Delivers the recorded events to synced watchers. Call it after the writes of a loop iteration,
 * before the write buffer releases their records. */
void watchable_flush(struct watchable_store *ws);
/* Delivers a bounded amount of history to unsynced watchers. Call it after a flush.
 *
 * Returns ERR_AGAIN if more work is ready, 0 if idle or waiting for a job or commit, or the error
 * that prevents reading history. Every later call returns that error again. */
MUST_USE int watchable_catch_up(struct watchable_store *ws);

/* A read of history from the file. */
struct watch_job;
/* Returns true if watchable_start_job would return a job. */
bool watchable_wants_job(const struct watchable_store *ws);
/* Returns the pending job, or NULL. Run it, then call watchable_job_done and watchable_catch_up. */
struct watch_job *watchable_start_job(struct watchable_store *ws);
/* Performs the read. Thread: worker pool. */
void watch_job_run(struct watch_job *j);
/* Returns the result of the last run. A failed job may be run again. */
int watch_job_err(const struct watch_job *j);
/* Accepts the job's result and releases its view. */
void watchable_job_done(struct watchable_store *ws, struct watch_job *j);

/* ---- streams and watchers ---- */

/* Initializes a stream without watchers. `ops` must outlive it. */
void watch_stream_init(struct watch_stream *s, const struct watch_stream_ops *ops);
/* Reports that the stream accepts deliveries again. The caller should flush and catch up soon. */
void watch_stream_unblock(struct watchable_store *ws, struct watch_stream *s);

/* Adds a watcher for a range, as in keyrange_make; both keys are copied. A start_rev of 0 means
 * after the current revision. Set wants_prev, no_put, no_delete and accepts_blocks first. Nothing
 * is delivered before the next flush. */
void watcher_add(struct watchable_store *ws, struct watch_stream *s, struct watcher *w,
                 struct slice key, struct slice range_end, int64_t start_rev);
/* Removes a watcher, including a canceled one. */
void watcher_remove(struct watchable_store *ws, struct watcher *w);
/* Returns true if the watcher has received everything up to watchable_rev and does not start at a
 * future revision. */
bool watcher_is_synced(const struct watchable_store *ws, const struct watcher *w);

/* Returns the revision up to which synced watchers have received all events. */
int64_t watchable_rev(const struct watchable_store *ws);
/* Returns the current revision of the underlying store. */
int64_t watchable_store_rev(const struct watchable_store *ws);
/* Returns the number of watchers, excluding canceled ones. */
size_t watchable_watcher_count(const struct watchable_store *ws);
/* Returns the number of events delivered since startup. */
uint64_t watchable_events_sent(const struct watchable_store *ws);
/* Returns the number of unsynced watchers. */
size_t watchable_unsynced_count(const struct watchable_store *ws);
/* Asserts the invariants. For tests. */
void watchable_check(const struct watchable_store *ws);

#endif
