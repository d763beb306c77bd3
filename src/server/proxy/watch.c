/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/watch.h"

#include "base/bytes.h"
#include "base/limits.h"
#include "http/client_quota.h"
#include "proxy/upstream.h"
#include "proxy/namespace.h"
#include "proxy/relay.h"

struct watch;

struct stream {
    struct list_node node;          /* in the upstream's list */
    struct list_node deferred_node; /* in proxy_watches.deferred */
    struct proxy_watches *all;
    struct upstream *upstream;
    struct grpc_call *call;
    struct map by_id;
    struct list watches;
    int64_t next_id;
    struct watch *creating; /* awaiting `created`; reading pauses to keep responses in order */
    bool is_full;           /* the client is not accepting responses */
    bool is_charged;        /* by relay_quota_acquire */
    bool is_broken;
    bool wants_progress;
};

struct watch {
    struct upstream_watch w;
    struct list_node node; /* in the stream's list */
    struct stream *stream;
    int64_t id;
    uint32_t weight;   /* units charged to the client's watch quota */
    bool is_compacted; /* ended, but its ID stays in use until the client cancels it */
};

static struct stream **slot_of(struct grpc_call *call)
{
    return grpc_call_user(call);
}

static struct watch *watch_of(struct upstream_watch *w)
{
    return container_of(w, struct watch, w);
}

static void defer_stream(struct stream *s);

/* ---- responses ---- */

static void respond(struct stream *s, const struct wire_watch_resp *r)
{
    struct buf head = BUF_INIT;
    wire_watch_resp_encode_head(&head, r);
    grpc_call_send(s->call, buf_slice(&head));
    buf_deinit(&head);
    if (!grpc_call_can_send(s->call)) {
        s->is_full = true;
        grpc_call_pause(s->call);
    }
}

static void reject_create(struct stream *s, const char *reason)
{
    respond(s, &(struct wire_watch_resp){.has_header = true,
                                         .header = s->upstream->header,
                                         .watch_id = UPSTREAM_WATCH_ID_ALL,
                                         .created = true,
                                         .canceled = true,
                                         .cancel_reason = slice_cstr(reason)});
}

/* Frees a watch that has left the upstream. */
static void watch_free(struct watch *w)
{
    struct stream *s = w->stream;
    if (map_get(&s->by_id, (uint64_t)w->id) == w) {
        (void)map_remove(&s->by_id, (uint64_t)w->id);
    }
    list_remove(&w->node);
    s->all->count--;
    client_quota_release(grpc_call_quota(s->call), CLIENT_QUOTA_WATCHES, w->weight);
    mem_free(w);
}

static void watch_end(struct watch *w)
{
    if (!w->is_compacted) {
        upstream_leave(w->stream->upstream, &w->w);
    }
    watch_free(w);
}

static int64_t id_next(struct stream *s)
{
    while (map_get(&s->by_id, (uint64_t)s->next_id) != NULL) {
        s->next_id++;
    }
    return s->next_id++;
}

static void on_control(struct upstream_watch *hw, const struct wire_watch_resp *r)
{
    struct watch *w = watch_of(hw);
    struct stream *s = w->stream;
    struct wire_watch_resp own = *r;
    bool is_rejection = r->created && r->canceled;
    if (r->created && !is_rejection) { /* a rejected watch uses no ID */
        w->id = w->id != 0 ? w->id : id_next(s);
        (void)map_put(&s->by_id, (uint64_t)w->id, w);
    }
    own.watch_id = is_rejection ? UPSTREAM_WATCH_ID_ALL : w->id;
    if (s->creating == w) {
        s->creating = NULL;
        defer_stream(s);
    }
    w->is_compacted = r->canceled && r->compact_revision != 0;
    if (r->canceled && !w->is_compacted) {
        watch_free(w);
    }
    respond(s, &own);
}

static bool on_events(struct upstream_watch *hw, struct rcbuf *message, bool is_continued)
{
    struct watch *w = watch_of(hw);
    struct stream *s = w->stream;
    struct buf id = BUF_INIT;
    s->is_full = s->is_full || !grpc_call_can_send(s->call);
    if (s->is_full && !is_continued) {
        return false;
    }
    wire_append_u64(&id, 2, (uint64_t)w->id); /* protobuf fields may come in any order */
    struct grpc_part parts[] = {{rcbuf_slice(message), rcbuf_ref(message)}, {buf_slice(&id), NULL}};
    grpc_call_send_parts(s->call, parts, ARRAY_LEN(parts));
    buf_deinit(&id);
    return true;
}

static bool is_synced(const struct stream *s, int64_t rev)
{
    LIST_FOREACH (&s->watches, n) {
        const struct watch *w = LIST_ENTRY(n, struct watch, node);
        if (!w->is_compacted && !upstream_watch_is_synced(&w->w, rev)) {
            return false;
        }
    }
    return !list_is_empty(&s->watches);
}

static void on_progress(struct upstream *h, const struct wire_watch_resp *r)
{
    LIST_FOREACH (&h->streams, n) {
        struct stream *s = LIST_ENTRY(n, struct stream, node);
        bool is_due = s->wants_progress && is_synced(s, r->header.revision);
        s->wants_progress = false; /* if it is not due now, the client must request again */
        if (is_due) {
            respond(s, r);
        }
    }
}

/* ---- ending streams ---- */

static void identity_forget(struct proxy_watches *all, const struct upstream *h)
{
    uint64_t key = map_key_of(buf_slice(&h->identity));
    if (map_get(&all->by_identity, key) == h) {
        (void)map_remove(&all->by_identity, key);
    }
    if (all->by_identity.len == 0) {
        map_deinit(&all->by_identity);
    }
}

static void stream_free(struct stream *s)
{
    if (s->is_charged) {
        relay_quota_release(s->call);
    }
    struct upstream *h = s->upstream;
    LIST_FOREACH (&s->watches, n) {
        watch_end(LIST_ENTRY(n, struct watch, node));
    }
    map_deinit(&s->by_id);
    list_remove(&s->node);
    list_remove(&s->deferred_node);
    *slot_of(s->call) = NULL;
    if (list_is_empty(&h->streams)) {
        s->all->events_shared += h->events_shared;
        list_remove(&h->node);
        identity_forget(s->all, h);
        upstream_deinit(h);
        buf_deinit(&h->identity);
        mem_free(h);
    }
    mem_free(s);
}

static void stream_fail(struct stream *s, enum grpc_code code, const char *text)
{
    struct grpc_call *call = s->call;
    stream_free(s);
    grpc_call_fail_code(call, code, text);
}

/* Fails all streams of `h`. The last one frees `h`. */
static void on_failed(struct upstream *h, enum grpc_code code, const char *text)
{
    for (bool is_last = false; !is_last;) {
        struct list_node *n = list_first(&h->streams);
        is_last = n->next == &h->streams.head;
        stream_fail(LIST_ENTRY(n, struct stream, node), code, text);
    }
}

/* Resumes reading requests if the stream is writable and no create is pending. */
static void resume_reading(struct stream *s)
{
    if (s->creating == NULL && !s->is_full) {
        grpc_call_unpause(s->call);
    }
}

static void on_deferred(void *arg)
{
    struct proxy_watches *all = arg;
    struct list now;
    list_init(&now);
    list_splice_back(&now, &all->deferred);
    all->is_deferred = false;
    while (!list_is_empty(&now)) {
        struct stream *s = LIST_ENTRY(list_first(&now), struct stream, deferred_node);
        list_remove(&s->deferred_node);
        if (s->is_broken) {
            stream_fail(s, GRPC_UNAVAILABLE,
                        "the proxy cannot continue this watch; create it again");
        } else {
            resume_reading(s);
        }
    }
}

/* Defers work on `s` that must not run inside an upstream callback. */
static void defer_stream(struct stream *s)
{
    struct env_exec *exec = s->all->cluster->env->exec;
    if (!list_node_is_linked(&s->deferred_node)) {
        list_push_back(&s->all->deferred, &s->deferred_node);
    }
    if (!s->all->is_deferred) {
        s->all->is_deferred = true;
        exec->ops->defer(exec, on_deferred, s->all);
    }
}

static void on_broken(struct upstream_watch *hw)
{
    struct stream *s = watch_of(hw)->stream;
    s->is_broken = true;
    defer_stream(s);
}

static const struct upstream_ops upstream_ops = {on_control, on_events, on_progress, on_broken,
                                                 on_failed};

/* ---- sharing upstreams ---- */

static const char *const identity_names[UPSTREAM_METADATA_MAX] = {"token", "authorization",
                                                                  "hasleader"};

static void identity_encode(const struct grpc_call *call, struct buf *out)
{
    for (size_t i = 0; i < UPSTREAM_METADATA_MAX; i++) {
        buf_append_slice(out, grpc_call_metadata(call, identity_names[i]));
        buf_append_byte(out, 0);
    }
}

/* Points the metadata into `identity`, which must not be reallocated afterwards. */
static void metadata_init(struct upstream *h)
{
    struct slice left = buf_slice(&h->identity);
    for (size_t i = 0; i < UPSTREAM_METADATA_MAX; i++) {
        size_t len = strlen((const char *)left.data);
        if (len > 0) {
            h->metadata[h->metadata_count++] =
                (struct grpc_metadata){slice_cstr(identity_names[i]), slice_make(left.data, len)};
        }
        left = slice_skip(left, len + 1);
        h->wants_leader = len > 0; /* hasleader is the last entry */
    }
}

static struct upstream *upstream_get(struct proxy_watches *all, const struct grpc_call *call)
{
    struct buf identity = BUF_INIT;
    identity_encode(call, &identity);
    uint64_t key = map_key_of(buf_slice(&identity));
    struct upstream *h = map_get(&all->by_identity, key);
    if (h != NULL && slice_equal(buf_slice(&h->identity), buf_slice(&identity))) {
        buf_deinit(&identity);
        return h;
    }
    h = mem_zalloc(sizeof(*h));
    h->identity = identity;
    (void)map_put(&all->by_identity, key,
                  h); /* after a collision, the older one is not shared further */
    metadata_init(h);
    upstream_init(h, all->cluster, &upstream_ops);
    list_init(&h->streams);
    list_push_back(&all->upstreams, &h->node);
    return h;
}

/* ---- requests ---- */

/* Charges a watch to the client's quota. The member sees the proxy as one client, so the proxy
 * enforces fair shares itself. */
static bool quota_acquire(struct stream *s, uint32_t weight)
{
    struct client_quota *share = grpc_call_quota(s->call);
    enum client_quota_status over = client_quota_acquire(share, CLIENT_QUOTA_WATCHES, weight);
    if (over != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(share, CLIENT_QUOTA_WATCHES, over,
                                   env_mono_ms(s->all->cluster->env));
        client_quota_release(share, CLIENT_QUOTA_WATCHES, weight);
    }
    return over == CLIENT_QUOTA_OK;
}

static void create(struct stream *s, struct wire_watch_req *q)
{
    struct slice prefix = s->all->cluster->prefix;
    struct buf key = BUF_INIT, end = BUF_INIT;
    if (q->watch_id != 0 && map_get(&s->by_id, (uint64_t)q->watch_id) != NULL) {
        reject_create(s, "mvcc: duplicate watch ID provided on the WatchStream");
        return;
    }
    uint32_t weight = (uint32_t)(1 + (q->key.len + q->range_end.len) / LIMIT_WATCH_KEY_BYTES);
    if (!quota_acquire(s, weight)) {
        reject_create(s, err_text(ERR_RPC_TOO_MANY_REQUESTS));
        return;
    }
    struct watch *w = mem_zalloc(sizeof(*w));
    w->stream = s;
    w->id = q->watch_id;
    w->weight = weight;
    list_push_back(&s->watches, &w->node);
    s->all->count++;
    buf_append_slice(&key, prefix);
    buf_append_slice(&key, q->key.len > 0 ? q->key : SLICE_LIT("\0"));
    q->key = buf_slice(&key);
    if (prefix.len > 0) {
        namespace_range_end(prefix, q->range_end, &end);
        q->range_end = buf_slice(&end);
    }
    upstream_watch_init(s->upstream, &w->w, q);
    upstream_join(s->upstream, &w->w);
    if (!w->w.is_created) {
        s->creating = w;
        grpc_call_pause(s->call);
    }
    buf_deinit(&key);
    buf_deinit(&end);
}

static void cancel(struct stream *s, int64_t id)
{
    struct watch *w = map_get(&s->by_id, (uint64_t)id);
    if (w != NULL) {
        watch_end(w);
        respond(s, &(struct wire_watch_resp){.has_header = true,
                                             .header = s->upstream->header,
                                             .watch_id = id,
                                             .canceled = true});
    }
}

/* Returns whether the stream may need an upstream of its own. All others share two upstreams. */
static bool has_own_identity(const struct grpc_call *call)
{
    struct slice leader = grpc_call_metadata(call, "hasleader");
    return grpc_call_metadata(call, "token").len > 0 ||
           grpc_call_metadata(call, "authorization").len > 0 ||
           (leader.len > 0 && !slice_equal_cstr(leader, "true"));
}

/* Returns NULL if the client is over its share of forwarded calls; the call has then been failed. */
static struct stream *stream_create(struct grpc_call *call)
{
    struct proxy_watches *all = grpc_call_service(call);
    bool is_charged = has_own_identity(call);
    if (is_charged && !relay_quota_acquire(call, all->cluster->env)) {
        return NULL;
    }
    struct stream *s = mem_zalloc(sizeof(*s));
    s->all = all;
    s->is_charged = is_charged;
    s->call = call;
    s->upstream = upstream_get(s->all, call);
    map_init(&s->by_id);
    list_init(&s->watches);
    list_node_init(&s->deferred_node);
    list_push_back(&s->upstream->streams, &s->node);
    *slot_of(call) = s;
    return s;
}

static void on_request(struct grpc_call *call, struct slice msg)
{
    struct stream *s = *slot_of(call);
    struct wire_watch_req q;
    int err = wire_watch_req_decode(msg, &q);
    s = s == NULL ? stream_create(call) : s;
    if (s == NULL) {
        return;
    }
    if (err != 0) {
        stream_free(s);
        relay_fail_malformed(call);
        return;
    }
    switch (q.kind) {
    case WIRE_WATCH_CREATE: create(s, &q); break;
    case WIRE_WATCH_CANCEL: cancel(s, q.watch_id); break;
    case WIRE_WATCH_PROGRESS:
        s->wants_progress = true;
        upstream_request_progress(s->upstream);
        break;
    case WIRE_WATCH_NONE: break;
    }
}

static void on_writable(struct grpc_call *call)
{
    struct stream *s = *slot_of(call);
    if (s == NULL || !s->is_full) {
        return;
    }
    s->is_full = false;
    LIST_FOREACH (&s->watches, n) {
        struct watch *w = LIST_ENTRY(n, struct watch, node);
        if (w->w.feed == NULL && !w->is_compacted && !s->is_broken) {
            upstream_join(s->upstream, &w->w);
        }
    }
    resume_reading(s);
}

static void on_cancel(struct grpc_call *call, int err)
{
    (void)err;
    if (*slot_of(call) != NULL) {
        stream_free(*slot_of(call));
    }
}

static const struct grpc_method watch_method = {.service = "etcdserverpb.Watch",
                                                .name = "Watch",
                                                .kind = GRPC_KIND_BIDI,
                                                .on_message = on_request,
                                                .on_cancel = on_cancel,
                                                .on_writable = on_writable};

/* ---- all streams ---- */

void proxy_watches_init(struct proxy_watches *w, struct proxy_cluster *cluster,
                        struct grpc_server *server)
{
    w->cluster = cluster;
    list_init(&w->upstreams);
    map_init(&w->by_identity);
    list_init(&w->deferred);
    grpc_server_add(server, &watch_method, 1, w);
}

struct proxy_watches_stats proxy_watches_count(const struct proxy_watches *w)
{
    struct proxy_watches_stats st = {.watches = w->count, .events_shared = w->events_shared};
    LIST_FOREACH (&w->upstreams, n) {
        const struct upstream *h = LIST_ENTRY(n, struct upstream, node);
        st.feeds += h->feed_count;
        st.events_shared += h->events_shared;
    }
    return st;
}

void proxy_watches_stop(struct proxy_watches *w)
{
    while (!list_is_empty(&w->upstreams)) {
        struct upstream *h = LIST_ENTRY(list_first(&w->upstreams), struct upstream, node);
        on_failed(h, GRPC_UNAVAILABLE, err_text(ERR_RPC_STOPPED));
    }
}
