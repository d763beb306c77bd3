/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/watch: life of a hub and its watchers; what is handed out to the live ones.
 */
#include "mvcc/watch.h"

#include "base/err.h"
#include "base/lane.h"
#include "mvcc/watch_hub.h"

enum { PENDING_KEEP = 4096 };

struct watch_hub *watch_hub_create(void)
{
    struct watch_hub *h = mem_zalloc(sizeof(*h));
    watch_index_init(&h->index);
    for (int c = 0; c < WATCH_CLASSES; c++) {
        list_init(&h->live[c]);
        list_init(&h->late[c]);
        list_init(&h->held[c]);
    }
    list_init(&h->turns);
    list_init(&h->ready);
    h->ready_max = WATCH_READY_MAX;
    h->looks_max = WATCH_LOOKS_MAX;
    h->blocks_from = WATCH_BLOCKS_FROM;
    arena_init(&h->chunk.bytes, 0);
    h->rev = 1;
    return h;
}

void watch_hub_seed(struct watch_hub *h, uint64_t seed)
{
    prng_init(&h->index.prng, seed);
}

void watch_hub_destroy(struct watch_hub *h)
{
    ensure(h->count == 0);
    ensure(h->index.count == 0);
    ensure(!h->is_job_running);
    if (h->job.view != NULL) {
        backend_view_unpin(h->job.view);
    }
    for (int c = 0; c < WATCH_CLASSES; c++) {
        LIST_FOREACH (&h->late[c], n) { /* nobody is left in it */
            mem_free(LIST_ENTRY(n, struct watch_late, node));
        }
    }
    watch_events_deinit(&h->pending);
    watch_blocks_clear(&h->chunk);
    watch_events_deinit(&h->chunk.events);
    arena_deinit(&h->chunk.bytes);
    mem_free(h->refs);
    mem_free(h->touched);
    mem_free(h->out);
    mem_free(h);
}

void watch_hub_attach(struct watch_hub *h, struct mvcc_store *store)
{
    ensure_lane(LANE_LOOP);
    /* What was not handed out yet is read from the new store's history. */
    watch_events_clear(&h->pending);
    watch_all_behind(h, h->rev + 1);
    watch_held_behind(h);
    h->store = store;
    h->epoch++;
    if (!h->is_job_running) {
        watch_chunk_clear(&h->chunk);
        h->has_chunk = false;
        h->is_job_wanted = false;
        if (h->job.view != NULL) {
            backend_view_unpin(h->job.view);
            h->job.view = NULL;
        }
    }
    if (h->count == 0) {
        h->rev = mvcc_rev(store);
    }
}

void watch_hub_event(struct watch_hub *h, const struct mvcc_event *event)
{
    ensure_lane(LANE_LOOP);
    if (event->is_part) {
        watch_hold(h, event);
    } else if (h->count > h->behind && !watch_event_add(&h->pending, event->rev, event->stored)) {
        h->err = ERR_CORRUPT;
    }
}

/* ---- live ---- */

static void give_live(struct watch_hub *h, struct watch_event *events, size_t from, size_t to)
{
    ensure(from < to);
    if (!watch_match(h, events, from, to)) {
        watch_match_end(h);
        watch_all_behind(h, events[from].rev.main);
        return;
    }
    for (size_t i = 0; i < h->touched_len; i++) {
        struct watcher *w = h->touched[i];
        const struct watch_event *first = &events[h->refs[w->batch_first].event];
        const struct watch_event *last = &events[h->refs[w->batch_last].event];
        int err = watch_give(h, w, events, last->rev.main);
        if (err != 0) {
            watch_fall_behind(h, w, first->rev.main);
            h->err = err == ERR_AGAIN || err == ERR_COLD ? h->err : err;
        }
    }
    watch_match_end(h);
}

/* Behind the last event of at most WATCH_RESPONSE_REVS revisions. */
static size_t group_end(const struct watch_events *es, size_t from)
{
    size_t revs = 0;
    size_t i = from;
    for (; i < es->len; i++) {
        if (i == from || es->at[i].rev.main != es->at[i - 1].rev.main) {
            revs++;
        }
        if (revs > WATCH_RESPONSE_REVS) {
            break;
        }
    }
    ensure(i > from); /* a revision is never cut, and each turn takes one */
    return i;
}

void watch_hub_flush(struct watch_hub *h)
{
    ensure_lane(LANE_LOOP);
    struct watch_events *es = &h->pending;
    h->looks = 0;
    for (size_t at = 0; at < es->len && h->count > h->behind;) {
        size_t end = group_end(es, at);
        give_live(h, es->at, at, end);
        at = end;
    }
    if (es->cap > PENDING_KEEP) {
        watch_events_deinit(es);
    } else {
        watch_events_clear(es);
    }
    ensure(es->len == 0);
    if (!mvcc_is_half_written(h->store)) {
        watch_held_behind(h);
    }
    int64_t now = mvcc_rev(h->store);
    h->rev = h->rev > now ? h->rev : now;
}

/* ---- streams and watchers ---- */

void watch_stream_init(struct watch_stream *s, const struct watch_stream_ops *ops)
{
    *s = (struct watch_stream){.ops = ops};
    list_init(&s->watchers);
    list_init(&s->parked);
    list_node_init(&s->in_turn);
}

void watch_stream_unblock(struct watch_hub *h, struct watch_stream *s)
{
    ensure_lane(LANE_LOOP);
    s->is_blocked = false;
    watch_turn_take(h, s);
}

void watcher_add(struct watch_hub *h, struct watch_stream *s, struct watcher *w, struct slice key,
                 struct slice range_end, int64_t start_rev)
{
    ensure(h->store != NULL);
    struct keyrange r = keyrange_make(key, range_end);
    int64_t now = mvcc_rev(h->store);
    w->stream = s;
    w->interval = watch_interval_make(&h->index, r.key, r.end, r.is_single, r.is_open_end);
    w->has_batch = false;
    list_node_init(&w->in_queue);
    list_node_init(&w->in_interval);
    list_push_back(&s->watchers, &w->in_stream);
    s->count++;
    w->is_ready = false;
    w->next_rev = start_rev == 0 ? now + 1 : start_rev;
    if (h->count == h->behind) {
        /* Nobody has collected what was changed since the last flush; it is not this one's. */
        h->rev = h->rev > now ? h->rev : now;
    }
    w->is_live = false;
    h->count++;
    h->behind++;
    if (w->next_rev > h->rev) {
        watch_go_live(h, w);
    } else {
        watch_park(h, w);
    }
}

void watcher_remove(struct watch_hub *h, struct watcher *w)
{
    ensure(!w->has_batch);
    list_remove(&w->in_stream);
    if (--w->stream->count == 0) {
        list_remove(&w->stream->in_turn);
    }
    if (w->interval == NULL) {
        return;
    }
    watch_queue_leave(h, w);
    watch_live_leave(h, w);
    watch_interval_drop(w->interval);
    w->interval = NULL;
    ensure(h->count > 0);
    ensure(h->behind > 0);
    h->behind--;
    h->count--;
}

bool watcher_is_synced(const struct watch_hub *h, const struct watcher *w)
{
    return w->interval != NULL && watch_is_live(h, w) && w->next_rev <= h->rev + 1;
}

int64_t watch_hub_rev(const struct watch_hub *h)
{
    return h->rev;
}

int64_t watch_hub_store_rev(const struct watch_hub *h)
{
    return mvcc_rev(h->store);
}

size_t watch_hub_count(const struct watch_hub *h)
{
    return h->count;
}

uint64_t watch_hub_sent(const struct watch_hub *h)
{
    return h->sent;
}

size_t watch_hub_behind(const struct watch_hub *h)
{
    ensure(h->behind <= h->count);
    return h->behind;
}

void watch_hub_check(const struct watch_hub *h)
{
    watch_index_check(&h->index);
    size_t ready = 0;
    LIST_FOREACH (&h->ready, n) {
        const struct watcher *w = LIST_ENTRY(n, struct watcher, in_queue);
        ensure(!w->is_live);
        ensure(w->is_ready);
        ensure(w->interval != NULL);
        ready++;
    }
    ensure(ready == h->ready_count);
    ensure(ready <= h->behind);
    ensure(h->behind <= h->count);
}
