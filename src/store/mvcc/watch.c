/* SPDX-License-Identifier: Apache-2.0
 *
 * Lifecycle of the watchable store and its watchers, and delivery to synced watchers.
 */
#include "mvcc/watch.h"

#include "base/err.h"
#include "base/thread_role.h"
#include "mvcc/watch_internal.h"

enum { PENDING_CAP_RETAINED = 4096 };

struct watchable_store *watchable_create(void)
{
    struct watchable_store *ws = mem_zalloc(sizeof(*ws));
    watch_index_init(&ws->index);
    for (int c = 0; c < WATCH_CLASSES; c++) {
        list_init(&ws->synced[c]);
        list_init(&ws->demoted[c]);
        list_init(&ws->held[c]);
    }
    list_init(&ws->runnable);
    list_init(&ws->active);
    ws->active_max = WATCH_ACTIVE_MAX;
    ws->visits_max = WATCH_VISITS_MAX;
    ws->prev_bytes_max = WATCH_PREV_BYTES;
    ws->blocks_min_events = WATCH_BLOCKS_MIN_EVENTS;
    arena_init(&ws->chunk.bytes, 0);
    ws->rev = 1;
    return ws;
}

void watchable_seed(struct watchable_store *ws, uint64_t seed)
{
    prng_init(&ws->index.prng, seed);
}

void watchable_destroy(struct watchable_store *ws)
{
    ensure(ws->count == 0);
    ensure(ws->index.count == 0);
    ensure(!ws->is_job_running);
    if (ws->job.view != NULL) {
        backend_view_release(ws->job.view);
    }
    for (int c = 0; c < WATCH_CLASSES; c++) {
        LIST_FOREACH (&ws->demoted[c], n) { /* their watcher lists are empty */
            mem_free(LIST_ENTRY(n, struct watch_demoted, node));
        }
    }
    watch_events_deinit(&ws->pending);
    watch_blocks_clear(&ws->chunk);
    watch_events_deinit(&ws->chunk.events);
    arena_deinit(&ws->chunk.bytes);
    mem_free(ws->refs);
    mem_free(ws->matched);
    mem_free(ws->out);
    mem_free(ws);
}

void watchable_attach(struct watchable_store *ws, struct mvcc_store *store)
{
    assert_thread(THREAD_MAIN);
    /* Undelivered events will be read from the new store's history. */
    watch_events_clear(&ws->pending);
    watch_demote_all(ws, ws->rev + 1);
    watch_demote_held(ws);
    ws->store = store;
    ws->generation++;
    if (!ws->is_job_running) {
        watch_chunk_clear(&ws->chunk);
        ws->has_chunk = false;
        ws->is_job_wanted = false;
        if (ws->job.view != NULL) {
            backend_view_release(ws->job.view);
            ws->job.view = NULL;
        }
    }
    if (ws->count == 0) {
        ws->rev = mvcc_rev(store);
    }
}

void watchable_on_event(struct watchable_store *ws, const struct mvcc_event *event)
{
    assert_thread(THREAD_MAIN);
    if (event->is_multistep) {
        watch_hold(ws, &(struct watch_event){.rev = event->rev, .key = event->key});
    } else if (ws->count > ws->unsynced_count &&
               !watch_event_add(&ws->pending, event->rev, event->stored)) {
        ws->err = ERR_CORRUPT;
    }
}

/* ---- synced watchers ---- */

static void deliver_synced(struct watchable_store *ws, struct watch_event *events, size_t from,
                           size_t to)
{
    ensure(from < to);
    if (!watch_match(ws, events, from, to)) {
        watch_match_end(ws);
        watch_demote_all(ws, events[from].rev.main);
        return;
    }
    for (size_t i = 0; i < ws->matched_len; i++) {
        struct watcher *w = ws->matched[i];
        const struct watch_event *first = &events[ws->refs[w->batch_first].event];
        const struct watch_event *last = &events[ws->refs[w->batch_last].event];
        /* Small events can have large previous values. The catch-up reads those in chunks. */
        uint64_t prev_bytes = watch_missing_prev_bytes(ws, w, events);
        bool fits = ws->flush_prev_bytes + prev_bytes <= ws->prev_bytes_max;
        ws->flush_prev_bytes += fits ? prev_bytes : 0;
        int err = fits ? watch_deliver(ws, w, events, last->rev.main) : ERR_AGAIN;
        if (err != 0) {
            watch_mark_unsynced(ws, w, first->rev.main);
            ws->err = err == ERR_AGAIN || err == ERR_COLD ? ws->err : err;
        }
    }
    watch_match_end(ws);
}

/* Returns the index just past the events of the next WATCH_RESPONSE_REVS revisions. */
static size_t group_end(const struct watch_events *es, size_t from)
{
    size_t revs = 0;
    size_t i = from;
    for (; i < es->len; i++) {
        if (i == from || es->items[i].rev.main != es->items[i - 1].rev.main) {
            revs++;
        }
        if (revs > WATCH_RESPONSE_REVS) {
            break;
        }
    }
    ensure(i > from); /* each group has at least one whole revision */
    return i;
}

void watchable_flush(struct watchable_store *ws)
{
    assert_thread(THREAD_MAIN);
    struct watch_events *es = &ws->pending;
    int64_t now = mvcc_rev(ws->store);
    ws->visits = 0;
    ws->flush_prev_bytes = 0;
    /* the first step of a multi-step write */
    while (es->len > 0 && es->items[es->len - 1].rev.main > now) {
        watch_hold(ws, &es->items[--es->len]);
    }
    for (size_t at = 0; at < es->len && ws->count > ws->unsynced_count;) {
        size_t end = group_end(es, at);
        deliver_synced(ws, es->items, at, end);
        at = end;
    }
    if (es->cap > PENDING_CAP_RETAINED) {
        watch_events_deinit(es);
    } else {
        watch_events_clear(es);
    }
    ensure(es->len == 0);
    /* Consecutive multi-step writes must not hold a watcher forever. */
    if (!mvcc_write_is_multistep(ws->store) || now > ws->rev) {
        watch_demote_held(ws);
    }
    ws->rev = ws->rev > now ? ws->rev : now;
}

/* ---- streams and watchers ---- */

void watch_stream_init(struct watch_stream *s, const struct watch_stream_ops *ops)
{
    *s = (struct watch_stream){.ops = ops};
    list_init(&s->watchers);
    list_init(&s->waiting);
    list_node_init(&s->in_runnable);
}

void watch_stream_unblock(struct watchable_store *ws, struct watch_stream *s)
{
    assert_thread(THREAD_MAIN);
    s->is_blocked = false;
    watch_stream_schedule(ws, s);
}

void watcher_add(struct watchable_store *ws, struct watch_stream *s, struct watcher *w,
                 struct slice key, struct slice range_end, int64_t start_rev)
{
    ensure(ws->store != NULL);
    struct keyrange r = keyrange_make(key, range_end);
    int64_t now = mvcc_rev(ws->store);
    w->stream = s;
    w->interval = watch_interval_create(&ws->index, r.key, r.end, r.is_single, r.is_open_end);
    w->has_batch = false;
    list_node_init(&w->in_queue);
    list_node_init(&w->in_interval);
    list_push_back(&s->watchers, &w->in_stream);
    s->count++;
    w->is_active = false;
    w->next_rev = start_rev == 0 ? now + 1 : start_rev;
    if (ws->count == ws->unsynced_count) {
        /* No watcher was synced, so no events were recorded since the last flush. Skip those
         * revisions. */
        ws->rev = ws->rev > now ? ws->rev : now;
    }
    w->is_synced = false;
    ws->count++;
    ws->unsynced_count++;
    if (w->next_rev > ws->rev) {
        watch_mark_synced(ws, w);
    } else {
        watch_enqueue(ws, w);
    }
}

void watcher_remove(struct watchable_store *ws, struct watcher *w)
{
    ensure(!w->has_batch);
    list_remove(&w->in_stream);
    if (--w->stream->count == 0) {
        list_remove(&w->stream->in_runnable);
    }
    if (w->interval == NULL) {
        return;
    }
    watch_queue_leave(ws, w);
    watch_synced_leave(ws, w);
    watch_interval_unref(w->interval);
    w->interval = NULL;
    ensure(ws->count > 0);
    ensure(ws->unsynced_count > 0);
    ws->unsynced_count--;
    ws->count--;
}

bool watcher_is_synced(const struct watchable_store *ws, const struct watcher *w)
{
    return w->interval != NULL && watch_is_in_synced_set(ws, w) && w->next_rev <= ws->rev + 1;
}

int64_t watchable_rev(const struct watchable_store *ws)
{
    return ws->rev;
}

int64_t watchable_store_rev(const struct watchable_store *ws)
{
    return mvcc_rev(ws->store);
}

size_t watchable_watcher_count(const struct watchable_store *ws)
{
    return ws->count;
}

uint64_t watchable_events_sent(const struct watchable_store *ws)
{
    return ws->sent;
}

size_t watchable_unsynced_count(const struct watchable_store *ws)
{
    ensure(ws->unsynced_count <= ws->count);
    return ws->unsynced_count;
}

void watchable_check(const struct watchable_store *ws)
{
    watch_index_check(&ws->index);
    size_t active = 0;
    LIST_FOREACH (&ws->active, n) {
        const struct watcher *w = LIST_ENTRY(n, struct watcher, in_queue);
        ensure(!w->is_synced);
        ensure(w->is_active);
        ensure(w->interval != NULL);
        active++;
    }
    ensure(active == ws->active_count);
    ensure(active <= ws->unsynced_count);
    ensure(ws->unsynced_count <= ws->count);
}
