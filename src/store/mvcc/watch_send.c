/* SPDX-License-Identifier: Apache-2.0
 *
 * Watcher state transitions, matching of events to watchers, and delivery.
 */
#include "base/array.h"
#include "base/err.h"
#include "mvcc/watch_internal.h"

enum {
    REFS_MIN = 64,
    COMPARES_PER_VISIT = 16, /* this many key comparisons cost as much as delivering one event */
};
#define REF_END UINT32_MAX

/* ---- state transitions ---- */

void watch_synced_leave(struct watchable_store *ws, struct watcher *w)
{
    ensure(w->interval != NULL);
    ws->unsynced_count += watch_is_in_synced_set(ws, w);
    list_remove(&w->in_interval);
    w->is_synced = false;
    watch_index_leave(&ws->index, w->interval);
}

void watch_queue_leave(struct watchable_store *ws, struct watcher *w)
{
    list_remove(&w->in_queue);
    ws->active_count -= w->is_active;
    w->is_active = false;
}

void watch_stream_schedule(struct watchable_store *ws, struct watch_stream *s)
{
    if (!s->is_blocked && !list_is_empty(&s->waiting) && !list_node_is_linked(&s->in_runnable)) {
        list_push_back(&ws->runnable, &s->in_runnable);
    }
}

void watch_enqueue(struct watchable_store *ws, struct watcher *w)
{
    watch_queue_leave(ws, w);
    watch_synced_leave(ws, w);
    list_push_back(&w->stream->waiting, &w->in_queue);
    watch_stream_schedule(ws, w->stream);
}

void watch_mark_unsynced(struct watchable_store *ws, struct watcher *w, int64_t next_rev)
{
    w->next_rev = w->next_rev > next_rev ? w->next_rev : next_rev;
    watch_enqueue(ws, w);
    ensure(!w->is_synced);
}

static void demote_list(struct watchable_store *ws, int class, struct list *watchers,
                        int64_t next_rev)
{
    if (!list_is_empty(watchers)) {
        struct watch_demoted *batch = mem_zalloc(sizeof(*batch));
        batch->rev = next_rev;
        list_init(&batch->watchers);
        list_splice_back(&batch->watchers, watchers);
        list_push_back(&ws->demoted[class], &batch->node);
    }
}

void watch_demote_all(struct watchable_store *ws, int64_t next_rev)
{
    for (int c = 0; c < WATCH_CLASSES; c++) {
        demote_list(ws, c, &ws->synced[c], next_rev);
    }
    watch_index_clear(&ws->index);
    ws->unsynced_count = ws->count;
}

void watch_demote_held(struct watchable_store *ws)
{
    for (int c = 0; c < WATCH_CLASSES; c++) {
        demote_list(ws, c, &ws->held[c], 0); /* held watchers already have their cursors */
    }
}

static enum watch_class class_of(const struct watcher *w)
{
    return w->stream->count > WATCH_SMALL_STREAM_MAX ? WATCH_LARGE_STREAM : WATCH_SMALL_STREAM;
}

/* Holds a watcher until the multi-step write ends. Its cursor starts after the last flush. */
static void hold(struct watchable_store *ws, struct watcher *w)
{
    w->next_rev = w->next_rev > ws->rev ? w->next_rev : ws->rev + 1;
    watch_queue_leave(ws, w);
    watch_synced_leave(ws, w);
    list_push_back(&ws->held[class_of(w)], &w->in_queue);
}

void watch_mark_synced(struct watchable_store *ws, struct watcher *w)
{
    ensure(!w->is_synced);
    ensure(w->next_rev > ws->rev);
    if (mvcc_write_is_multistep(ws->store)) { /* it has missed the earlier steps of this write */
        hold(ws, w);
        return;
    }
    watch_queue_leave(ws, w);
    w->interval = watch_index_join(&ws->index, w->interval);
    list_push_back(&w->interval->watchers, &w->in_interval);
    w->is_synced = true;
    ws->unsynced_count--;
    list_push_back(&ws->synced[class_of(w)], &w->in_queue);
}

/* ---- matching ---- */

struct match {
    struct watchable_store *store;
    const struct watch_event *event;
    uint32_t at;
};

static void matched_add(struct watchable_store *ws, struct watcher *w)
{
    ensure(!w->has_batch);
    ARRAY_RESERVE(ws->matched, ws->matched_len, ws->matched_cap, REFS_MIN);
    ws->matched[ws->matched_len++] = w;
    w->has_batch = true;
    w->batch_count = 0;
}

static void ref_add(struct watchable_store *ws, struct watcher *w, uint32_t event)
{
    ARRAY_RESERVE(ws->refs, ws->refs_len, ws->refs_cap, REFS_MIN);
    ensure(ws->refs_len < REF_END);
    uint32_t at = (uint32_t)ws->refs_len++;
    ws->refs[at] = (struct watch_ref){event, REF_END};
    if (!w->has_batch) {
        matched_add(ws, w);
        w->batch_first = at;
    } else {
        ws->refs[w->batch_last].next = at;
    }
    w->batch_last = at;
    w->batch_count++;
}

static bool is_wanted(const struct watcher *w, const struct watch_event *e)
{
    return w->next_rev <= e->rev.main && (e->rev.is_tombstone ? !w->no_delete : !w->no_put);
}

/* Holds the first matching watcher and stops the search, because that may change the tree. */
static bool hold_first_match(void *arg, struct watch_interval *i)
{
    const struct match *m = arg;
    LIST_FOREACH (&i->watchers, n) {
        struct watcher *w = LIST_ENTRY(n, struct watcher, in_interval);
        m->store->visits++;
        if (is_wanted(w, m->event)) {
            hold(m->store, w);
            return false;
        }
    }
    return true;
}

void watch_hold(struct watchable_store *ws, const struct watch_event *event)
{
    struct match m = {ws, event, 0};
    while (ws->count > ws->unsynced_count &&
           !watch_index_find(&ws->index, event->key, hold_first_match, &m)) {
        if (ws->visits > ws->visits_max) {
            watch_demote_all(ws, ws->rev + 1);
        }
    }
}

static bool match_interval(void *arg, struct watch_interval *i)
{
    const struct match *m = arg;
    ensure(i->max_end != NULL);
    LIST_FOREACH (&i->watchers, n) {
        struct watcher *w = LIST_ENTRY(n, struct watcher, in_interval);
        if (is_wanted(w, m->event)) {
            ref_add(m->store, w, m->at);
        }
        if (++m->store->visits > m->store->visits_max) {
            return false;
        }
    }
    return true;
}

bool watch_match(struct watchable_store *ws, struct watch_event *events, size_t from, size_t to)
{
    ensure(ws->matched_len == 0);
    ensure(ws->refs_len == 0);
    bool is_complete = true;
    for (size_t i = from; i < to && is_complete; i++) {
        struct match m = {ws, &events[i], (uint32_t)i};
        is_complete = watch_index_find(&ws->index, events[i].key, match_interval, &m);
    }
    return is_complete;
}

static void match_events(struct watchable_store *ws, struct watcher *w, size_t from, size_t to)
{
    const struct watch_events *es = &ws->chunk.events;
    ensure(to <= es->len);
    for (size_t i = from; i < to; i++) {
        if (is_wanted(w, &es->items[i]) && watch_interval_contains(w->interval, es->items[i].key)) {
            ref_add(ws, w, (uint32_t)i);
        }
    }
    ws->visits += (to - from) / COMPARES_PER_VISIT;
}

void watch_match_chunk(struct watchable_store *ws, struct watcher *w)
{
    const struct watch_chunk *c = &ws->chunk;
    size_t before = ws->refs_len;
    ensure(!w->is_synced);
    if (c->block_count == 0) {
        match_events(ws, w, 0, c->events.len);
    }
    for (size_t i = 0; i < c->block_count; i++) {
        const struct watch_block *b = &c->blocks[i];
        enum watch_cover cover = watch_block_cover(c, b, w);
        if (cover == WATCH_COVERS_ALL) {
            ref_add(ws, w, WATCH_REF_BLOCK | (uint32_t)i);
        } else if (cover == WATCH_COVERS_SOME) {
            match_events(ws, w, b->from, b->to);
        }
    }
    ws->visits += 1 + c->block_count / COMPARES_PER_VISIT + ws->refs_len - before;
}

void watch_match_end(struct watchable_store *ws)
{
    for (size_t i = 0; i < ws->matched_len; i++) {
        ws->matched[i]->has_batch = false;
    }
    ws->matched_len = 0;
    ws->refs_len = 0;
}

/* ---- delivery ---- */

uint64_t watch_missing_prev_bytes(const struct watchable_store *ws, const struct watcher *w,
                                  struct watch_event *events)
{
    uint64_t bytes = 0;
    for (uint32_t r = w->batch_first; w->wants_prev && r != REF_END; r = ws->refs[r].next) {
        struct watch_event *e = &events[ws->refs[r].event];
        bytes += watch_event_needs_prev(ws->store, e) ? watch_event_prev_bytes(e) : 0;
    }
    return bytes;
}

static int ref_encoded(const struct watchable_store *ws, const struct watcher *w,
                       struct watch_event *events, uint32_t ref, struct watch_delivery *d,
                       struct rcbuf **out)
{
    if ((ref & WATCH_REF_BLOCK) == 0) {
        d->event_count++;
        return watch_event_encoded(ws->store, &events[ref], w->wants_prev, out);
    }
    const struct watch_block *b = &ws->chunk.blocks[ref & ~WATCH_REF_BLOCK];
    d->event_count += b->to - b->from;
    *out = b->plain;
    return 0;
}

/* Encodes the watcher's events into ws->out. Continues after ERR_COLD, because the retry needs the
 * others too. */
static int out_fill(struct watchable_store *ws, const struct watcher *w, struct watch_event *events,
                    struct watch_delivery *d)
{
    if (ws->out_cap < w->batch_count) {
        ws->out_cap = w->batch_count * (size_t)2;
        ws->out = mem_realloc(ws->out, ws->out_cap * sizeof(struct rcbuf *));
    }
    int result = 0;
    for (uint32_t r = w->batch_first; r != REF_END; r = ws->refs[r].next) {
        struct rcbuf *b = NULL;
        int err = ref_encoded(ws, w, events, ws->refs[r].event, d, &b);
        if (err == 0) {
            ws->out[d->count++] = b;
            d->bytes += b->len;
            d->unshared_bytes +=
                atomic_load_explicit(&b->refs, memory_order_relaxed) == 1 ? b->len : 0;
        } else if (result == 0 || result == ERR_COLD) {
            result = err;
        }
    }
    d->events = ws->out;
    ensure(result != 0 || d->count == w->batch_count);
    return result;
}

int watch_deliver(struct watchable_store *ws, struct watcher *w, struct watch_event *events,
                  int64_t header_rev)
{
    ensure(w->has_batch);
    ensure(w->batch_count > 0);
    if (w->stream->is_blocked) {
        return ERR_AGAIN;
    }
    struct watch_delivery d = {.header_rev = header_rev};
    int err = out_fill(ws, w, events, &d);
    if (err != 0) {
        return err;
    }
    if (!w->stream->ops->deliver(w, &d)) {
        w->stream->is_blocked = true;
        return ERR_AGAIN;
    }
    ws->sent += d.event_count;
    return 0;
}
