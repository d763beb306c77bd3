/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/upstream.h"

#include "base/backoff.h"
#include "proxy/namespace.h"

enum feed_state { FEED_UNSENT, FEED_CREATING, FEED_ACTIVE };

/* One watch on the cluster. */
struct upstream_feed {
    struct list_node node;       /* in its topic's list */
    struct list_node state_node; /* in the upstream's list for its state */
    struct upstream_topic *topic;
    enum feed_state state;
    int64_t id;          /* the cluster's watch ID, if FEED_ACTIVE */
    int64_t next_rev;    /* first revision not received; 0 = from now */
    int64_t created_rev; /* the cluster's revision when it created the watch */
    bool is_in_fragment;
    bool is_synced; /* it has caught up with the cluster's revision */
    struct list watches;
};

/* A create request without start revision and watch ID. */
struct upstream_topic {
    struct upstream_topic *chain; /* next topic with the same hash */
    uint64_t hash;
    struct buf params;
    struct list feeds;
    size_t users; /* watches and feeds that refer to it */
};

/* ---- topics ---- */

static void params_encode(const struct wire_watch_req *q, struct buf *out)
{
    static const uint8_t no_put = 0, no_delete = 1;
    wire_append_bytes(out, 1, q->key);
    wire_append_bytes(out, 2, q->range_end);
    wire_append_u64(out, 4, q->progress_notify);
    if (q->no_put) {
        wire_append_message(out, 5, slice_make(&no_put, 1));
    }
    if (q->no_delete) {
        wire_append_message(out, 5, slice_make(&no_delete, 1));
    }
    wire_append_u64(out, 6, q->prev_kv);
    wire_append_u64(out, 8, q->fragment);
}

static struct upstream_topic *topic_get(struct upstream *h, const struct wire_watch_req *q)
{
    struct buf params = BUF_INIT;
    params_encode(q, &params);
    uint64_t hash = map_key_of(buf_slice(&params));
    struct upstream_topic *first = map_get(&h->topics, hash);
    for (struct upstream_topic *t = first; t != NULL; t = t->chain) {
        if (slice_equal(buf_slice(&t->params), buf_slice(&params))) {
            buf_deinit(&params);
            return t;
        }
    }
    struct upstream_topic *t = mem_zalloc(sizeof(*t));
    *t = (struct upstream_topic){.chain = first, .hash = hash, .params = params};
    list_init(&t->feeds);
    (void)map_put(&h->topics, hash, t);
    return t;
}

static void topic_release(struct upstream *h, struct upstream_topic *t)
{
    if (--t->users > 0) {
        return;
    }
    struct upstream_topic *first = map_remove(&h->topics, t->hash);
    struct upstream_topic **at = &first;
    while (*at != t) {
        at = &(*at)->chain;
    }
    *at = t->chain;
    if (first != NULL) {
        (void)map_put(&h->topics, t->hash, first);
    }
    buf_deinit(&t->params);
    mem_free(t);
}

/* ---- feeds and the stream ---- */

static void stream_open(struct upstream *h);

static void feed_set_state(struct upstream *h, struct upstream_feed *f, enum feed_state state)
{
    struct list *lists[] = {&h->unsent, &h->creating, &h->active};
    if (list_node_is_linked(&f->state_node)) {
        list_remove(&f->state_node);
    }
    f->state = state;
    list_push_back(lists[state], &f->state_node);
}

static void feed_free(struct upstream *h, struct upstream_feed *f)
{
    ensure(list_is_empty(&f->watches));
    list_remove(&f->node);
    list_remove(&f->state_node);
    topic_release(h, f->topic);
    h->feed_count--;
    mem_free(f);
}

static void create_encode(const struct upstream_feed *f, struct buf *out)
{
    buf_append_slice(out, buf_slice(&f->topic->params));
    wire_append_u64(out, 3, (uint64_t)f->next_rev);
    wire_close_message(out, 0, 1);
}

/* Sends the create requests of all unsent feeds, if the stream is connected. */
static void send_creates(struct upstream *h)
{
    while (h->is_open && !list_is_empty(&h->unsent)) {
        struct upstream_feed *f =
            LIST_ENTRY(list_first(&h->unsent), struct upstream_feed, state_node);
        struct buf body = BUF_INIT;
        create_encode(f, &body);
        feed_set_state(h, f, FEED_CREATING);
        /* resent if the stream has ended */
        (void)!client_call_send(h->call, buf_slice(&body));
        buf_deinit(&body);
    }
}

static struct upstream_feed *feed_create(struct upstream *h, struct upstream_topic *t,
                                         int64_t next_rev)
{
    struct upstream_feed *f = mem_zalloc(sizeof(*f));
    *f = (struct upstream_feed){.topic = t, .next_rev = next_rev};
    list_node_init(&f->state_node);
    list_init(&f->watches);
    list_push_back(&t->feeds, &f->node);
    t->users++;
    h->feed_count++;
    feed_set_state(h, f, FEED_UNSENT);
    return f;
}

/* Cancels and frees a feed without watches. */
static void feed_drop(struct upstream *h, struct upstream_feed *f)
{
    if (f->state == FEED_CREATING) {
        return; /* responses are matched by order, so on_created drops it */
    }
    if (f->state == FEED_ACTIVE) {
        struct buf body = BUF_INIT;
        wire_append_u64(&body, 1, (uint64_t)f->id);
        wire_close_message(&body, 0, 2);
        (void)map_remove(&h->by_id, (uint64_t)f->id);
        (void)!client_call_send(h->call, buf_slice(&body));
        buf_deinit(&body);
    }
    feed_free(h, f);
}

/* ---- watches ---- */

static void attach(struct upstream_feed *f, struct upstream_watch *w)
{
    w->feed = f;
    list_push_back(&f->watches, &w->node);
}

static void detach(struct upstream_watch *w)
{
    list_remove(&w->node);
    w->feed = NULL;
}

void upstream_watch_init(struct upstream *h, struct upstream_watch *w,
                         const struct wire_watch_req *q)
{
    *w = (struct upstream_watch){.topic = topic_get(h, q), .next_rev = q->start_rev};
    list_node_init(&w->node);
    w->topic->users++;
}

static bool can_join(const struct upstream_feed *f, int64_t next_rev)
{
    return f->state == FEED_ACTIVE && f->is_synced && !f->is_in_fragment && f->next_rev <= next_rev;
}

/* Returns a synced feed of the topic that has not passed `next_rev`, or NULL. */
static struct upstream_feed *feed_find(const struct upstream_topic *t, int64_t next_rev,
                                       const struct upstream_feed *except)
{
    LIST_FOREACH (&t->feeds, n) {
        struct upstream_feed *f = LIST_ENTRY(n, struct upstream_feed, node);
        if (f != except && can_join(f, next_rev)) {
            return f;
        }
    }
    return NULL;
}

static void notify_created(struct upstream *h, struct upstream_watch *w,
                           const struct wire_header *header)
{
    struct wire_watch_resp r = {.has_header = true, .header = *header, .created = true};
    if (!w->is_created) {
        w->is_created = true;
        h->ops->on_control(w, &r);
    }
}

void upstream_join(struct upstream *h, struct upstream_watch *w)
{
    struct upstream_feed *f = w->next_rev > 0 ? feed_find(w->topic, w->next_rev, NULL) : NULL;
    ensure(w->feed == NULL);
    if (f != NULL) {
        attach(f, w);
        notify_created(h, w, &h->header);
        return;
    }
    attach(feed_create(h, w->topic, w->next_rev), w);
    if (h->call == NULL && !h->reconnect.is_active) {
        stream_open(h);
    } else {
        send_creates(h);
    }
}

void upstream_leave(struct upstream *h, struct upstream_watch *w)
{
    struct upstream_feed *f = w->feed;
    if (f != NULL) {
        detach(w);
        if (list_is_empty(&f->watches)) {
            feed_drop(h, f);
        }
    }
    topic_release(h, w->topic);
    w->topic = NULL;
}

/* Frees a feed that the cluster has canceled, and passes `r` to its watches. */
static void feed_end(struct upstream *h, struct upstream_feed *f, struct wire_watch_resp *r)
{
    f->is_synced = false; /* no watch may join it again */
    while (!list_is_empty(&f->watches)) {
        struct upstream_watch *w = LIST_ENTRY(list_first(&f->watches), struct upstream_watch, node);
        detach(w);
        if (r->compact_revision > 0 && w->next_rev >= r->compact_revision) {
            upstream_join(h, w); /* it was ahead of the feed, and needs no compacted revision */
            continue;
        }
        if (r->created && w->is_created) {
            /* the resume was rejected, but the client already got `created` */
            h->ops->on_broken(w);
            continue;
        }
        topic_release(h, w->topic);
        w->topic = NULL;
        h->ops->on_control(w, r);
    }
    feed_free(h, f);
}

/* Moves the watches of `f` to another feed of the topic that is not ahead of it, if there is
 * one. */
static void try_merge(struct upstream *h, struct upstream_feed *f)
{
    struct upstream_feed *to = f->is_in_fragment ? NULL : feed_find(f->topic, f->next_rev, f);
    if (to == NULL) {
        return;
    }
    LIST_FOREACH (&f->watches, n) {
        struct upstream_watch *w = LIST_ENTRY(n, struct upstream_watch, node);
        detach(w);
        attach(to, w);
    }
    feed_drop(h, f);
}

/* ---- messages ---- */

static void on_created(struct upstream *h, struct wire_watch_resp *r)
{
    if (list_is_empty(&h->creating)) {
        return; /* unsolicited */
    }
    struct upstream_feed *f =
        LIST_ENTRY(list_first(&h->creating), struct upstream_feed, state_node);
    if (r->canceled) {
        feed_end(h, f, r);
        return;
    }
    f->id = r->watch_id;
    f->created_rev = r->header.revision;
    f->next_rev = f->next_rev == 0 ? r->header.revision + 1 : f->next_rev;
    f->is_synced = f->next_rev > r->header.revision;
    feed_set_state(h, f, FEED_ACTIVE);
    (void)map_put(&h->by_id, (uint64_t)f->id, f);
    LIST_FOREACH (&f->watches, n) {
        struct upstream_watch *w = LIST_ENTRY(n, struct upstream_watch, node);
        w->next_rev = w->next_rev == 0 ? f->next_rev : w->next_rev;
        notify_created(h, w, &r->header);
    }
    if (list_is_empty(&f->watches)) {
        feed_drop(h, f);
    } else {
        try_merge(h, f);
    }
}

/* Returns `msg` without its watch_id, the events below `from`, and the namespace prefix. */
static struct rcbuf *message_filter(const struct upstream *h, struct slice msg,
                                    const struct wire_watch_resp *r, int64_t from)
{
    struct buf out = BUF_INIT, stripped = BUF_INIT;
    struct wire_scan s;
    size_t event = 0;
    wire_scan_init(&s, msg);
    for (const uint8_t *at = s.p; wire_scan_next(&s); at = s.p) {
        bool is_event = s.field == WIRE_WATCH_EVENTS && s.type == WIRE_LEN;
        bool is_old = is_event && r->events[event++].kv.mod_revision < from;
        if (s.field != 2 && !is_old) {
            buf_append(&out, at, (size_t)(s.p - at));
        }
    }
    if (h->cluster->prefix.len > 0) {
        int err = namespace_strip_prefix(h->cluster->prefix, namespace_watch_resp, buf_slice(&out),
                                         &stripped);
        ensure(err == 0); /* the same bytes were decoded before */
    }
    struct rcbuf *filtered = rcbuf_from(buf_slice(h->cluster->prefix.len > 0 ? &stripped : &out));
    buf_deinit(&out);
    buf_deinit(&stripped);
    return filtered;
}

/* One response being delivered to the watches of a feed. */
struct delivery {
    struct slice msg;
    const struct wire_watch_resp *r;
    struct rcbuf *unfiltered; /* shared by the watches that need all its events */
    int64_t first, last;      /* revisions of its first and last event */
    bool is_continued;        /* the previous response was a fragment */
};

static void deliver_to(struct upstream *h, struct upstream_feed *f, struct upstream_watch *w,
                       struct delivery *d)
{
    if (d->last < w->next_rev) {
        return; /* already seen, or before the watch's start revision */
    }
    bool needs_all = d->first >= w->next_rev;
    struct rcbuf *filtered = needs_all ? NULL : message_filter(h, d->msg, d->r, w->next_rev);
    bool is_accepted = h->ops->on_events(w, needs_all ? d->unfiltered : filtered, d->is_continued);
    rcbuf_unref(filtered);
    ensure(is_accepted || !d->is_continued);
    if (is_accepted) {
        w->next_rev = f->next_rev > w->next_rev ? f->next_rev : w->next_rev;
    } else {
        detach(w); /* the owner rejoins it later */
        w->next_rev = d->first > w->next_rev ? d->first : w->next_rev;
    }
}

/* Records that the feed has received everything up to `rev`. */
static void feed_advance(struct upstream_feed *f, int64_t rev)
{
    f->is_synced = true;
    f->next_rev = rev >= f->next_rev ? rev + 1 : f->next_rev;
    LIST_FOREACH (&f->watches, n) {
        struct upstream_watch *w = LIST_ENTRY(n, struct upstream_watch, node);
        w->next_rev = f->next_rev > w->next_rev ? f->next_rev : w->next_rev;
    }
}

static void events_deliver(struct upstream *h, struct upstream_feed *f, struct slice msg,
                           const struct wire_watch_resp *r)
{
    struct delivery d = {.msg = msg,
                         .r = r,
                         .first = r->events[0].kv.mod_revision,
                         .last = r->events[r->event_count - 1].kv.mod_revision,
                         .is_continued = f->is_in_fragment};
    /* A revision that ends in a fragment is not complete yet. */
    f->next_rev = d.last + !r->fragment > f->next_rev ? d.last + !r->fragment : f->next_rev;
    f->is_in_fragment = r->fragment;
    f->is_synced = f->is_synced || (r->header.revision == d.last && d.last >= f->created_rev);
    d.unfiltered = message_filter(h, msg, r, 0);
    size_t watch_count = 0;
    LIST_FOREACH (&f->watches, n) {
        deliver_to(h, f, LIST_ENTRY(n, struct upstream_watch, node), &d);
        watch_count++;
    }
    rcbuf_unref(d.unfiltered);
    h->events_shared += watch_count > 1 ? (watch_count - 1) * r->event_count : 0;
}

/* Delivers a progress notification to the watches that are not ahead of it. */
static void progress_deliver(struct upstream *h, struct upstream_feed *f, struct slice msg,
                             const struct wire_watch_resp *r)
{
    struct rcbuf *notice = message_filter(h, msg, r, 0);
    feed_advance(f, r->header.revision);
    LIST_FOREACH (&f->watches, n) {
        struct upstream_watch *w = LIST_ENTRY(n, struct upstream_watch, node);
        if (w->next_rev <= r->header.revision + 1) {
            (void)h->ops->on_events(w, notice, false); /* a full client gets the next one */
        }
    }
    rcbuf_unref(notice);
}

static void feed_deliver(struct upstream *h, struct upstream_feed *f, struct slice msg,
                         const struct wire_watch_resp *r)
{
    if (r->event_count > 0) {
        events_deliver(h, f, msg, r);
    } else {
        progress_deliver(h, f, msg, r);
    }
    if (list_is_empty(&f->watches)) {
        feed_drop(h, f);
    } else {
        try_merge(h, f);
    }
}

static void on_progress(struct upstream *h, const struct wire_watch_resp *r)
{
    LIST_FOREACH (&h->active, n) {
        feed_advance(LIST_ENTRY(n, struct upstream_feed, state_node), r->header.revision);
    }
    h->ops->on_progress(h, r);
}

static void on_message(void *arg, struct slice msg)
{
    struct upstream *h = arg;
    struct wire_watch_resp r;
    struct arena scratch;
    arena_init(&scratch, 0);
    if (wire_watch_resp_decode(msg, &scratch, &r) != 0) {
        arena_deinit(&scratch);
        return; /* ignore a malformed response */
    }
    h->failures = 0;
    /* While a watch catches up, Cairn's headers name the end of each batch, not the store's revision. */
    bool is_catch_up = r.event_count > 0 && r.header.revision < h->header.revision;
    h->header = r.header.revision > 0 && !is_catch_up ? r.header : h->header;
    struct upstream_feed *f = map_get(&h->by_id, (uint64_t)r.watch_id);
    if (r.created) {
        on_created(h, &r);
    } else if (r.watch_id == UPSTREAM_WATCH_ID_ALL) {
        on_progress(h, &r);
    } else if (f != NULL && r.canceled) {
        (void)map_remove(&h->by_id, (uint64_t)f->id);
        feed_end(h, f, &r);
    } else if (f != NULL) {
        feed_deliver(h, f, msg, &r);
    }
    arena_deinit(&scratch);
}

/* ---- stream lifecycle ---- */

static void on_writable(void *arg)
{
    struct upstream *h = arg;
    struct env_exec *exec = h->cluster->env->exec;
    if (!h->is_open) {
        h->is_open = true;
        exec->ops->timer_start(exec, &h->progress, UPSTREAM_PROGRESS_MS);
    }
    exec->ops->timer_stop(exec, &h->leaderless);
    send_creates(h);
}

/* Prepares a feed to resume on the next stream. */
static void feed_reset(struct upstream *h, struct upstream_feed *f)
{
    if (f->is_in_fragment) {
        LIST_FOREACH (&f->watches, n) {
            struct upstream_watch *w = LIST_ENTRY(n, struct upstream_watch, node);
            detach(w);
            h->ops->on_broken(w); /* a partly delivered revision cannot be resumed */
        }
        f->is_in_fragment = false;
    }
    if (list_is_empty(&f->watches)) {
        feed_free(h, f);
    } else {
        feed_set_state(h, f, FEED_UNSENT);
    }
}

static bool is_retryable(const struct upstream *h, const struct client_status *status)
{
    if (h->wants_leader && slice_equal_cstr(status->text, err_text(ERR_RPC_NO_LEADER))) {
        return false;
    }
    return status->code == GRPC_UNAVAILABLE || status->code == GRPC_INTERNAL ||
           status->code == GRPC_OK || status->code == GRPC_CANCELLED;
}

static void on_done(void *arg, const struct client_status *status)
{
    struct upstream *h = arg;
    struct env_exec *exec = h->cluster->env->exec;
    h->call = NULL;
    h->is_open = false;
    exec->ops->timer_stop(exec, &h->progress);
    map_deinit(&h->by_id);
    map_init(&h->by_id);
    LIST_FOREACH (&h->active, n) {
        feed_reset(h, LIST_ENTRY(n, struct upstream_feed, state_node));
    }
    LIST_FOREACH (&h->creating, n) {
        feed_reset(h, LIST_ENTRY(n, struct upstream_feed, state_node));
    }
    exec->ops->timer_start(exec, &h->reconnect,
                           backoff_ms(++h->failures, UPSTREAM_BACKOFF_MS, UPSTREAM_BACKOFF_MAX_MS));
    if (!is_retryable(h, status)) {
        char *text = mem_strndup(status->text.data, status->text.len);
        h->ops->on_failed(h, status->code, text);
        mem_free(text);
    }
}

/* Opens the stream with the first unsent create request, if there is one. */
static void stream_open(struct upstream *h)
{
    if (list_is_empty(&h->unsent)) {
        return;
    }
    struct upstream_feed *f = LIST_ENTRY(list_first(&h->unsent), struct upstream_feed, state_node);
    struct env_exec *exec = h->cluster->env->exec;
    struct buf body = BUF_INIT;
    create_encode(f, &body);
    h->call = client_call_start(h->cluster->client,
                                &(struct client_call_options){.method = "/etcdserverpb.Watch/Watch",
                                                              .body = buf_slice(&body),
                                                              .is_stream = true,
                                                              .is_client_stream = true,
                                                              .metadata = h->metadata,
                                                              .metadata_count = h->metadata_count,
                                                              .on_message = on_message,
                                                              .on_writable = on_writable,
                                                              .on_done = on_done,
                                                              .arg = h});
    ensure(h->call != NULL); /* fails only if a small allocation does */
    feed_set_state(h, f, FEED_CREATING);
    buf_deinit(&body);
    if (h->wants_leader && !h->leaderless.is_active) {
        exec->ops->timer_start(exec, &h->leaderless, UPSTREAM_LEADER_MS);
    }
}

static void on_reconnect(struct env_timer *t)
{
    stream_open(container_of(t, struct upstream, reconnect));
}

static void on_leaderless(struct env_timer *t)
{
    struct upstream *h = container_of(t, struct upstream, leaderless);
    h->ops->on_failed(h, GRPC_UNAVAILABLE, err_text(ERR_RPC_NO_LEADER));
}

/* A progress notification does not cover feeds that are still being created. */
bool upstream_watch_is_synced(const struct upstream_watch *w, int64_t rev)
{
    return w->feed != NULL && w->feed->state == FEED_ACTIVE && w->is_created &&
           w->next_rev <= rev + 1;
}

void upstream_request_progress(struct upstream *h)
{
    static const uint8_t body[] = {0x1a, 0}; /* WatchRequest{progress_request} */
    enum { QUEUED_MAX = 64 << 10 }; /* clients can request progress faster than a member reads */
    if (h->is_open && client_call_queued(h->call) < QUEUED_MAX) {
        (void)!client_call_send(h->call, slice_make(body, sizeof(body)));
    }
}

/* Keeps the revisions of idle feeds current, so that they do not resume from a compacted
 * revision. */
static void on_progress_due(struct env_timer *t)
{
    struct upstream *h = container_of(t, struct upstream, progress);
    upstream_request_progress(h);
    h->cluster->env->exec->ops->timer_start(h->cluster->env->exec, t, UPSTREAM_PROGRESS_MS);
}

void upstream_init(struct upstream *h, struct proxy_cluster *cluster,
                   const struct upstream_ops *ops)
{
    h->cluster = cluster;
    h->ops = ops;
    h->reconnect.fire = on_reconnect;
    h->leaderless.fire = on_leaderless;
    h->progress.fire = on_progress_due;
    list_init(&h->unsent);
    list_init(&h->creating);
    list_init(&h->active);
    map_init(&h->by_id);
    map_init(&h->topics);
}

void upstream_deinit(struct upstream *h)
{
    struct env_exec *exec = h->cluster->env->exec;
    struct client_call *call = h->call;
    if (call != NULL) {
        client_call_cancel(call); /* on_done frees the feeds without watches */
    }
    exec->ops->timer_stop(exec, &h->reconnect);
    exec->ops->timer_stop(exec, &h->leaderless);
    ensure(h->feed_count == 0);
    map_deinit(&h->by_id);
    map_deinit(&h->topics);
}
