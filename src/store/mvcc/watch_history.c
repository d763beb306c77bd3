/* SPDX-License-Identifier: Apache-2.0
 *
 * Catch-up of unsynced watchers from chunks of history.
 *
 * Ten thousand watchers that reconnect after an hour need the same history, so it is read once for
 * all active watchers. A chunk starts at the lowest cursor, and watchers with higher cursors join
 * when the chunks reach them. Every second chunk starts at the cursor of the watcher that has
 * waited longest.
 *
 * A chunk comes from the write buffer, or from a backend view through a job. A second job reads
 * the previous values: all of them for a chunk from the file, where a thousand reads would stall the
 * event loop, and otherwise the uncached ones. The chunk is then matched again, because the
 * watchers may have changed.
 *
 * Invariants:
 * - C1: a chunk holds all events of the revisions [from, to].
 * - C2: a cursor passes a chunk only after its events were delivered, or if it matches none.
 */
#include "base/err.h"
#include "base/thread_role.h"
#include "mvcc/watch_internal.h"

enum {
    CHUNKS_PER_ITERATION = 4, /* then yield to the event loop */
    STREAM_QUANTUM = 64,      /* watchers activated per stream before moving to the next stream */
    EVENTS_CAP_RETAINED = 2 * WATCH_RESPONSE_REVS, /* a larger array is freed after its chunk */
};

void watch_chunk_clear(struct watch_chunk *c)
{
    watch_blocks_clear(c);
    watch_events_clear(&c->events);
    if (c->events.cap > EVENTS_CAP_RETAINED) {
        watch_events_deinit(&c->events);
    }
    arena_reset(&c->bytes);
}

/* ---- reading ---- */

struct chunk_reader {
    struct watch_chunk *chunk;
    int64_t last; /* revision being read; 0 before the first */
    size_t revs;
    size_t bytes;
    bool is_full;
};

/* Adds a record to the chunk. Returns ERR_END past its range, or at a revision boundary once it is
 * full. */
static int read_one(void *arg, struct backend_rev rev, struct slice stored)
{
    struct chunk_reader *r = arg;
    ensure(rev.main >= r->last);
    if (rev.main > r->chunk->to) {
        return ERR_END;
    }
    if (rev.main != r->last) {
        if (r->revs >= WATCH_RESPONSE_REVS || r->bytes >= WATCH_CHUNK_BYTES) {
            r->is_full = true;
            return ERR_END;
        }
        r->last = rev.main;
        r->revs++;
    }
    uint8_t *p = arena_try_alloc(&r->chunk->bytes, stored.len);
    if (p == NULL) {
        return ERR_NOMEM;
    }
    memcpy(p, stored.data, stored.len);
    r->bytes += stored.len;
    return watch_event_add(&r->chunk->events, rev, slice_make(p, stored.len)) ? 0 : ERR_CORRUPT;
}

/* Shrinks the range of a full chunk to the revisions that were read. */
static int read_finish(struct chunk_reader *r, int err)
{
    ensure(!r->is_full || r->last >= r->chunk->from);
    if (r->is_full) {
        r->chunk->to = r->last;
    }
    return err == ERR_END ? 0 : err;
}

static int write_buffer_read(struct watchable_store *ws)
{
    struct chunk_reader r = {.chunk = &ws->chunk};
    struct backend_rev rev = {ws->chunk.from, 0, false};
    struct slice stored;
    int err = 0;
    ensure(!ws->is_job_running);
    while (err == 0 && backend_buffer_next(ws->store->opts.backend, rev, &rev, &stored)) {
        err = read_one(&r, rev, stored);
        rev.sub++;
    }
    return read_finish(&r, err);
}

static int prev_read(struct watch_job *j)
{
    struct watch_events *es = &j->chunk->events;
    int err = 0;
    ensure(j->view != NULL);
    for (size_t i = 0; err == 0 && i < es->len; i++) {
        struct watch_event *e = &es->items[i];
        if (e->prev_state == WATCH_PREV_LOCATED && e->with_prev == NULL) {
            struct backend_record record;
            err = watch_event_set_prev(e, backend_view_record_get(j->view, e->prev_rev, &record),
                                       &record);
        }
    }
    return err;
}

void watch_job_run(struct watch_job *j)
{
    assert_thread(THREAD_WORKER);
    if (j->kind == WATCH_JOB_PREV) {
        j->err = prev_read(j);
        return;
    }
    struct chunk_reader r = {.chunk = j->chunk};
    watch_events_clear(&j->chunk->events);
    j->err = read_finish(&r, backend_view_scan(j->view, j->chunk->from, read_one, &r));
    if (j->err == 0 && j->chunk->events.len >= j->blocks_min_events) {
        watch_blocks_make(j->chunk);
    }
}

int watch_job_err(const struct watch_job *j)
{
    return j->err;
}

static void job_request(struct watchable_store *ws, enum watch_job_kind kind)
{
    ensure(!ws->is_job_wanted);
    ensure(!ws->is_job_running);
    ensure(ws->job.view == NULL);
    ws->job = (struct watch_job){
        .kind = kind,
        .view = backend_view_acquire(ws->store->opts.backend),
        .chunk = &ws->chunk,
        .generation = ws->generation,
        .blocks_min_events = ws->blocks_min_events,
    };
    ws->is_job_wanted = true;
}

bool watchable_wants_job(const struct watchable_store *ws)
{
    return ws->is_job_wanted;
}

struct watch_job *watchable_start_job(struct watchable_store *ws)
{
    if (!ws->is_job_wanted) {
        return NULL;
    }
    ensure(!ws->is_job_running);
    ws->is_job_wanted = false;
    ws->is_job_running = true;
    return &ws->job;
}

void watchable_job_done(struct watchable_store *ws, struct watch_job *j)
{
    ensure(ws->is_job_running);
    ensure(j == &ws->job);
    assert_thread(THREAD_MAIN);
    backend_view_release(j->view);
    j->view = NULL;
    ws->is_job_running = false;
    ws->has_chunk = j->err == 0 && j->generation == ws->generation;
    if (!ws->has_chunk) {
        watch_chunk_clear(&ws->chunk);
    }
    if (j->err != 0 && j->generation == ws->generation) {
        ws->err = j->err;
    }
}

/* ---- cancellation ---- */

static void cancel(struct watchable_store *ws, struct watcher *w, int64_t resume_rev, int cause)
{
    ensure(!w->is_synced);
    ensure(ws->unsynced_count > 0);
    ensure(ws->count > 0);
    watch_queue_leave(ws, w);
    watch_interval_unref(w->interval);
    w->interval = NULL;
    ws->unsynced_count--;
    ws->count--;
    w->stream->ops->canceled(w, resume_rev, cause);
}

/* ---- scheduling and delivery ---- */

/* Gives up to WATCH_REQUEUE_MAX demoted watchers their cursors and queues them. */
static void demoted_requeue(struct watchable_store *ws)
{
    int left = WATCH_REQUEUE_MAX;
    for (int c = 0; c < WATCH_CLASSES; c++) {
        while (left > 0 && !list_is_empty(&ws->demoted[c])) {
            struct watch_demoted *batch =
                LIST_ENTRY(list_first(&ws->demoted[c]), struct watch_demoted, node);
            while (left > 0 && !list_is_empty(&batch->watchers)) {
                struct list_node *n = list_first(&batch->watchers);
                watch_mark_unsynced(ws, LIST_ENTRY(n, struct watcher, in_queue), batch->rev);
                left--;
            }
            if (list_is_empty(&batch->watchers)) {
                list_remove(&batch->node);
                mem_free(batch);
            }
        }
    }
}

static bool has_demoted(const struct watchable_store *ws)
{
    return !list_is_empty(&ws->demoted[WATCH_SMALL_STREAM]) ||
           !list_is_empty(&ws->demoted[WATCH_LARGE_STREAM]);
}

static void active_add(struct watchable_store *ws, struct watcher *w)
{
    ensure(!w->is_active);
    list_remove(&w->in_queue);
    list_push_back(&ws->active, &w->in_queue);
    w->is_active = true;
    ws->active_count++;
}

static void active_fill(struct watchable_store *ws)
{
    while (ws->active_count < ws->active_max && !list_is_empty(&ws->runnable)) {
        struct watch_stream *s =
            LIST_ENTRY(list_first(&ws->runnable), struct watch_stream, in_runnable);
        list_remove(&s->in_runnable);
        for (int i = 0; i < STREAM_QUANTUM && !s->is_blocked && ws->active_count < ws->active_max &&
                        !list_is_empty(&s->waiting);
             i++) {
            active_add(ws, LIST_ENTRY(list_first(&s->waiting), struct watcher, in_queue));
        }
        watch_stream_schedule(ws, s);
    }
}

/* Removes active watchers that are synced, compacted or blocked. Returns the watcher at whose
 * cursor the next chunk starts, or NULL. */
static struct watcher *active_prune(struct watchable_store *ws)
{
    struct watcher *chosen = NULL;
    LIST_FOREACH (&ws->active, n) {
        struct watcher *w = LIST_ENTRY(n, struct watcher, in_queue);
        ensure(!w->is_synced);
        ensure(w->interval != NULL);
        if (w->next_rev < ws->store->compact_rev) {
            cancel(ws, w, ws->store->compact_rev, ERR_RPC_COMPACTED);
        } else if (w->next_rev > ws->rev) {
            watch_mark_synced(ws, w);
        } else if (w->stream->is_blocked) {
            watch_enqueue(ws, w);
        } else if (chosen == NULL || (!ws->is_oldest_next && w->next_rev < chosen->next_rev)) {
            chosen = w;
        }
    }
    return chosen;
}

/* Ends the chunk early if the previous values of the matched events are too large. A deletion has
 * a small record, so its size says nothing about them. The first revision always remains. Returns
 * true if the chunk has changed. */
static bool chunk_trim(struct watchable_store *ws)
{
    struct watch_events *es = &ws->chunk.events;
    for (size_t i = 0; i < ws->matched_len; i++) {
        (void)watch_missing_prev_bytes(ws, ws->matched[i], es->items);
    }
    uint64_t bytes = 0;
    size_t rev_start = 0;
    for (size_t i = 0; i < es->len; i++) {
        rev_start = es->items[i].rev.main == es->items[rev_start].rev.main ? rev_start : i;
        bytes += es->items[i].prev_len;
        if (bytes > ws->prev_bytes_max && rev_start > 0) {
            ws->chunk.to = es->items[rev_start].rev.main - 1;
            watch_blocks_clear(&ws->chunk);
            watch_events_truncate(es, rev_start);
            return true;
        }
    }
    return false;
}

/* Limits the memory for the previous values of one large revision. Watchers that do not fit get it
 * in a later chunk. A watcher that would not fit alone is canceled. */
static void chunk_limit_watchers(struct watchable_store *ws)
{
    const struct watch_events *es = &ws->chunk.events;
    uint64_t max = ws->store->opts.request_memory_max, located = 0, used = 0;
    for (size_t i = 0; i < es->len; i++) {
        located += watch_event_prev_bytes(&es->items[i]);
        used += es->items[i].with_prev != NULL ? watch_event_prev_bytes(&es->items[i]) : 0;
    }
    if (located <= max || es->items[0].rev.main != es->items[es->len - 1].rev.main) {
        return;
    }
    size_t kept = 0;
    for (size_t i = 0; i < ws->matched_len; i++) {
        struct watcher *w = ws->matched[i];
        uint64_t bytes = watch_missing_prev_bytes(ws, w, es->items);
        w->has_batch = used + bytes <= max;
        if (w->has_batch) {
            used += bytes;
            ws->matched[kept++] = w;
        } else if (bytes <= max) {
            watch_enqueue(ws, w);
        } else {
            cancel(ws, w, es->items[0].rev.main + 1, ERR_RPC_EVENTS_NEED_MEMORY);
        }
    }
    ws->matched_len = kept;
    /* The job reads every located value. chunk_encode locates those of the remaining watchers. */
    for (size_t i = 0; i < es->len; i++) {
        es->items[i].prev_state =
            es->items[i].with_prev != NULL ? WATCH_PREV_LOCATED : WATCH_PREV_UNKNOWN;
    }
}

/* Encodes the matched events that need prev_kv. Returns ERR_COLD, before any delivery, if a
 * job must read a previous value. */
static int chunk_encode(struct watchable_store *ws)
{
    int result = 0;
    ensure(ws->has_chunk);
    for (size_t i = 0; i < ws->matched_len; i++) {
        const struct watcher *w = ws->matched[i];
        if (!w->wants_prev) {
            continue;
        }
        for (uint32_t r = w->batch_first; r != UINT32_MAX; r = ws->refs[r].next) {
            struct watch_event *e = &ws->chunk.events.items[ws->refs[r].event];
            struct rcbuf *b;
            int err = ws->chunk.is_from_file && watch_event_needs_prev(ws->store, e)
                          ? ERR_COLD
                          : watch_event_encoded(ws->store, e, true, &b);
            if (err != 0 && err != ERR_COLD) {
                return err;
            }
            result = err != 0 ? err : result;
        }
    }
    return result;
}

/* The header names the end of the chunk (I5), where etcd names the store's revision. Some clients
 * resume after the header's revision and would skip the remaining chunks. */
static int chunk_send(struct watchable_store *ws)
{
    int result = 0;
    ensure(ws->has_chunk);
    for (size_t i = 0; i < ws->matched_len && result == 0; i++) {
        struct watcher *w = ws->matched[i];
        int err = watch_deliver(ws, w, ws->chunk.events.items, ws->chunk.to);
        if (err == 0) {
            w->next_rev = ws->chunk.to + 1;
        } else if (err != ERR_AGAIN) {
            result = err;
        }
    }
    return result;
}

/* Moves the remaining active cursors past the chunk, and requeues watchers whose stream is
 * blocked. */
static void cursors_advance(struct watchable_store *ws)
{
    ensure(!ws->has_chunk);
    /* the chunk was read for the first watcher, so move it to the back */
    if (!list_is_empty(&ws->active)) {
        struct list_node *first = list_first(&ws->active);
        list_remove(first);
        list_push_back(&ws->active, first);
    }
    LIST_FOREACH (&ws->active, n) {
        struct watcher *w = LIST_ENTRY(n, struct watcher, in_queue);
        if (w->stream->is_blocked) {
            watch_enqueue(ws, w);
        } else if (w->next_rev >= ws->chunk.from && w->next_rev <= ws->chunk.to) {
            w->next_rev = ws->chunk.to + 1;
        }
    }
}

/* Matches the chunk against the active watchers until the visit budget is spent, and requeues the
 * rest. A watcher is always matched completely, because a revision is never split. */
static void chunk_match(struct watchable_store *ws)
{
    bool is_full = false;
    ensure(ws->refs_len == 0);
    LIST_FOREACH (&ws->active, n) {
        struct watcher *w = LIST_ENTRY(n, struct watcher, in_queue);
        if (is_full || w->stream->is_blocked) {
            watch_enqueue(ws, w);
        } else if (w->next_rev >= ws->chunk.from && w->next_rev <= ws->chunk.to) {
            watch_match_chunk(ws, w);
            is_full = ws->visits >= ws->visits_max;
        }
    }
}

static int chunk_deliver(struct watchable_store *ws)
{
    ensure(ws->has_chunk);
    ensure(ws->chunk.from <= ws->chunk.to);
    chunk_match(ws);
    if (chunk_trim(ws)) {
        watch_match_end(ws);
        return 0; /* it is matched again */
    }
    chunk_limit_watchers(ws);
    int err = chunk_encode(ws);
    if (err == 0) {
        err = chunk_send(ws);
    }
    watch_match_end(ws);
    if (err == ERR_COLD) {
        job_request(ws, WATCH_JOB_PREV);
        return 0;
    }
    ws->has_chunk = false;
    if (err == 0) {
        cursors_advance(ws);
    }
    watch_chunk_clear(&ws->chunk);
    return err;
}

/* Returns true if the watcher's next revision is a multi-step write that is still in the write
 * buffer. It may have millions of records, so a job reads it after the commit. */
static bool waits_for_commit(const struct watchable_store *ws, const struct watcher *w)
{
    int64_t multistep_rev = mvcc_last_multistep_rev(ws->store);
    return w->next_rev == multistep_rev &&
           multistep_rev >= backend_buffer_first_rev(ws->store->opts.backend);
}

/* Reads the chunk that starts at the cursor of `w`: directly from the write buffer, or by
 * requesting a job. */
static int chunk_read(struct watchable_store *ws, struct watcher *w)
{
    int64_t buffered_from = backend_buffer_first_rev(ws->store->opts.backend);
    int64_t from = w->next_rev, multistep_rev = mvcc_last_multistep_rev(ws->store);
    ws->is_oldest_next = !ws->is_oldest_next;
    list_remove(&w->in_queue); /* move it to the front, so that it is always served */
    list_push_front(&ws->active, &w->in_queue);
    ensure(from <= ws->rev);
    ensure(!ws->has_chunk);
    watch_chunk_clear(&ws->chunk);
    ws->chunk.from = from;
    ws->chunk.to = from < multistep_rev && multistep_rev <= ws->rev ? multistep_rev - 1 : ws->rev;
    ws->chunk.is_from_file = from < buffered_from;
    if (ws->chunk.is_from_file) {
        ws->chunk.to = buffered_from <= ws->chunk.to ? buffered_from - 1 : ws->chunk.to;
        job_request(ws, WATCH_JOB_SCAN);
        return 0;
    }
    int err = write_buffer_read(ws);
    ws->has_chunk = err == 0;
    return err;
}

int watchable_catch_up(struct watchable_store *ws)
{
    int err = ws->err;
    assert_thread(THREAD_MAIN);
    ws->visits = 0;
    demoted_requeue(ws);
    for (int i = 0; err == 0 && i < CHUNKS_PER_ITERATION && ws->visits < ws->visits_max; i++) {
        if (ws->is_job_running || ws->is_job_wanted) {
            return has_demoted(ws) ? ERR_AGAIN : 0;
        }
        active_fill(ws);
        struct watcher *next = active_prune(ws);
        if (ws->has_chunk) {
            err = chunk_deliver(ws);
        } else if (next != NULL && waits_for_commit(ws, next)) {
            return has_demoted(ws) ? ERR_AGAIN : 0; /* the commit triggers another loop iteration */
        } else if (next != NULL) {
            err = chunk_read(ws, next);
        } else if (list_is_empty(&ws->runnable) && !has_demoted(ws)) {
            return 0;
        }
    }
    ws->err = err;
    if (err != 0 || ws->is_job_wanted) {
        return err;
    }
    return ERR_AGAIN;
}
