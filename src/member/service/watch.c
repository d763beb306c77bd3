/* SPDX-License-Identifier: Apache-2.0
 *
 * etcdserverpb.Watch (client-api 2.2): streams that each carry many watches, on top of mvcc/watch.
 *
 * mvcc/watch matches events to watchers. This file handles watch IDs, responses and progress
 * notifications. Events are sent by reference after a header of a few bytes.
 *
 * Backpressure: a stream with too many unsent bytes is blocked until HTTP/2 accepts data again. Its
 * requests wait, and its watchers become unsynced, which costs one cursor each.
 *
 * Creating and removing watches has a budget per loop iteration (LIMIT_WATCH_CREATES_PER_ITER,
 * LIMIT_WATCH_ENDS_PER_ITER), so that millions of them cannot stall the main thread. LIMIT_WATCHES
 * bounds the total, and each connection and address has a share of it.
 */
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/map.h"
#include "http/client_quota.h"
#include "mvcc/watch.h"
#include "service/internal.h"
#include "service/session.h"
#include "wire/watch.h"
#include "wire/watch_req.h"

enum {
    WATCH_ID_INVALID = -1,
    PROGRESS_JITTER = 10,        /* the interval grows by up to 1/10 */
    SCANS_PER_CREATE = 64,       /* scanning this many watches costs as much as creating one */
    CREATES_PER_BAD_TOKEN = 128, /* verifying a JWT's signature can take a millisecond */
};

/* All Watch streams of a member. */
struct watches {
    struct service *service;
    struct watchable_store *hub;
    struct list streams;
    size_t count;
    struct env_timer budget_timer; /* renews the budgets in the next loop iteration */
    struct list ahead;             /* streams with a watch at a future revision, oldest first */
    struct list throttled;         /* streams paused until the create budget is renewed */
    struct list ended;             /* ended streams whose watches are not all removed yet */
    size_t creates_used;
    size_t removals_used;
    uint64_t next_log_ms;    /* of cancellation_log */
    bool is_stopping;        /* the budgets no longer apply */
    struct grpc_part *parts; /* scratch array for the message being sent */
    size_t parts_cap;
};

struct watch_call {
    struct list_node node;       /* in watches.streams */
    struct list_node queue_node; /* in watches.throttled or watches.ended */
    struct watch_stream stream;
    struct watches *watches;
    struct grpc_call *call; /* NULL after the stream has ended */
    struct map by_id;       /* id -> client_watch */
    uint64_t weight;        /* total charged to the client's quota */
    int64_t next_id;
    struct env_timer quota_timer; /* runs until has_quota_for(refused_bytes) */
    size_t refused_bytes;
    struct env_timer progress;
    size_t progress_watches;
    struct require_leader leader;
    struct pinned_user pin;
    struct recheck recheck;
    uint64_t scan_epoch; /* for which `unchecked` counts */
    size_t unchecked;    /* watches at the front of stream.watchers */
    /* One watch that began at a future revision, or NULL. See service_stale_watches_raise. */
    const struct client_watch *ahead;
    struct list_node ahead_node;
    uint64_t ahead_since_ms;
    bool is_paused; /* requests are paused because the output is full */
};

struct client_watch {
    struct watcher w;
    int64_t id;
    int64_t start_rev;
    uint32_t weight;
    bool wants_progress;
    bool is_progress_due; /* nothing was sent since the last tick */
    bool fragment;
};

static struct watch_call *call_of(struct watch_stream *s)
{
    return container_of(s, struct watch_call, stream);
}

static struct env_exec *exec_of(const struct watches *watches)
{
    return driver_env(watches->service->driver)->exec;
}

/* ---- responses ---- */

static struct wire_watch_resp response_make(const struct watch_call *wc, int64_t id, int64_t rev)
{
    return (struct wire_watch_resp){
        .has_header = true,
        .header = service_header(wc->watches->service, rev),
        .watch_id = id,
    };
}

/* Control responses are sent even if the output is full, but the stream then stops reading
 * requests. */
static void response_send(struct watch_call *wc, const struct wire_watch_resp *r)
{
    FAILPOINT(beforeSendWatchResponse);
    struct buf *out = service_scratch(wc->watches->service);
    wire_watch_resp_encode_head(out, r);
    grpc_call_send(wc->call, buf_slice(out));
    if (!grpc_call_can_send(wc->call) && !wc->is_paused) {
        wc->is_paused = true;
        wc->stream.is_blocked = true;
        grpc_call_pause(wc->call);
    }
}

static int64_t current_rev(const struct watch_call *wc)
{
    return watchable_store_rev(wc->watches->hub);
}

static void create_reject(struct watch_call *wc, const char *reason)
{
    struct wire_watch_resp r = response_make(wc, WATCH_ID_INVALID, current_rev(wc));
    r.created = r.canceled = true;
    r.cancel_reason = slice_cstr(reason);
    response_send(wc, &r);
}

/* ---- events ---- */

static struct grpc_part *parts_reserve(struct watches *watches, size_t count)
{
    if (watches->parts_cap < count) {
        watches->parts_cap = count * 2;
        watches->parts = mem_realloc(watches->parts, watches->parts_cap * sizeof(*watches->parts));
    }
    return watches->parts;
}

static void events_send(struct watch_call *wc, const struct wire_watch_resp *r,
                        struct rcbuf *const *events, size_t count)
{
    FAILPOINT(beforeSendWatchResponse);
    struct buf *head = service_scratch(wc->watches->service);
    wire_watch_resp_encode_head(head, r);
    struct grpc_part *parts = parts_reserve(wc->watches, count + 1);
    parts[0] = (struct grpc_part){.bytes = buf_slice(head)};
    for (size_t i = 0; i < count; i++) {
        parts[i + 1] = (struct grpc_part){rcbuf_slice(events[i]), rcbuf_ref(events[i])};
    }
    grpc_call_send_parts(wc->call, parts, count + 1);
}

static size_t head_size(struct watch_call *wc, const struct wire_watch_resp *r)
{
    struct buf *head = service_scratch(wc->watches->service);
    wire_watch_resp_encode_head(head, r);
    return head->len;
}

/* Splits the events into messages smaller than `max` bytes. Each fragment has at least one
 * event. */
static void fragments_send(struct watch_call *wc, struct wire_watch_resp *r,
                           const struct watch_delivery *d, size_t max)
{
    for (size_t at = 0; at < d->count;) {
        r->fragment = true;
        size_t size = head_size(wc, r) + d->events[at]->len;
        size_t end = at + 1;
        while (end < d->count && size + d->events[end]->len < max) {
            size += d->events[end++]->len;
        }
        r->fragment = end < d->count;
        events_send(wc, r, d->events + at, end - at);
        at = end;
    }
}

/* Returns true if the stream may hold `bytes` of events that no other stream shares. Watchers at
 * different revisions each have their own copy, and one revision can be very large. */
static bool has_quota_for(const struct watch_call *wc, size_t bytes)
{
    return bytes <= GRPC_RESPONSE_SMALL ||
           (!grpc_call_is_over_response_quota(wc->call) &&
            (bytes <= LIMIT_UNSENT_GUARANTEED ||
             !client_quota_is_exhausted(grpc_call_quota(wc->call), CLIENT_QUOTA_UNSENT_BYTES)));
}

static void watch_on_writable(struct grpc_call *call);

static void on_quota_timer(struct env_timer *t)
{
    struct watch_call *wc = container_of(t, struct watch_call, quota_timer);
    if (!has_quota_for(wc, wc->refused_bytes)) {
        exec_of(wc->watches)->ops->timer_start(exec_of(wc->watches), t, GRPC_QUOTA_POLL_MS);
    } else if (grpc_call_can_send(wc->call)) {
        watch_on_writable(wc->call);
    }
}

static bool on_deliver(struct watcher *w, const struct watch_delivery *d)
{
    struct client_watch *cw = container_of(w, struct client_watch, w);
    struct watch_call *wc = call_of(w->stream);
    if (wc->recheck.epoch != wc->watches->service->rechecks.epoch ||
        !grpc_call_can_send_parts(wc->call, d->bytes)) {
        return false;
    }
    if (!has_quota_for(wc, d->unshared_bytes)) {
        wc->refused_bytes = d->unshared_bytes;
        on_quota_timer(&wc->quota_timer);
        return false;
    }
    struct wire_watch_resp r = response_make(wc, cw->id, d->header_rev);
    size_t max = wc->watches->service->o.request_bytes_max + LIMIT_GRPC_OVERHEAD_BYTES;
    if (cw->fragment && d->count > 1 && head_size(wc, &r) + d->bytes >= max) {
        fragments_send(wc, &r, d, max);
    } else {
        events_send(wc, &r, d->events, d->count);
    }
    cw->is_progress_due = false;
    /* Otherwise the next chunk of history would be read and encoded only to be refused. */
    wc->stream.is_blocked = !grpc_call_can_send(wc->call);
    return true;
}

static void cancellation_log(struct watch_call *wc, int64_t rev, int cause)
{
    struct watches *watches = wc->watches;
    uint64_t now_ms = env_mono_ms(driver_env(watches->service->driver));
    if (now_ms >= watches->next_log_ms) {
        watches->next_log_ms = now_ms + LIMIT_REJECTION_LOG_MS;
        log_warn("canceled a watch", LOG_I64("revision", rev), LOG_STR("error", err_text(cause)),
                 LOG_STR("remote-addr", grpc_call_peer(wc->call)),
                 LOG_SLICE("user", wc->pin.name.len > 0 ? buf_slice(&wc->pin.name)
                                                        : service_user(wc->call)));
    }
}

/* A compact revision is the only signal on which every client lists its keys again, so it is set for
 * any cause. Without it, clients would resume at the same revision forever. */
static void on_canceled(struct watcher *w, int64_t resume_rev, int cause)
{
    const struct client_watch *cw = container_of(w, struct client_watch, w);
    struct watch_call *wc = call_of(w->stream);
    if (wc->call == NULL) {
        return;
    }
    struct wire_watch_resp r = response_make(wc, cw->id, 0);
    r.canceled = true;
    r.compact_revision = resume_rev;
    if (cause != ERR_RPC_COMPACTED) {
        r.cancel_reason = slice_cstr(err_text(cause));
        cancellation_log(wc, resume_rev - 1, cause);
    }
    response_send(wc, &r);
}

static const struct watch_stream_ops stream_ops = {on_deliver, on_canceled};

/* ---- progress ---- */

static bool is_synced(const struct watch_call *wc, const struct client_watch *cw)
{
    return watcher_is_synced(wc->watches->hub, &cw->w) &&
           cw->start_rev <= watchable_rev(wc->watches->hub);
}

static void progress_start(struct watch_call *wc)
{
    const struct service *s = wc->watches->service;
    uint8_t random[4];
    struct env_rand *rand = driver_env(s->driver)->rand;
    rand->ops->fill(rand, random, sizeof(random));
    uint64_t jitter = s->o.watch_progress_ms / PROGRESS_JITTER;
    uint64_t extra_ms = jitter == 0 ? 0 : load_le32(random) % jitter;
    exec_of(wc->watches)
        ->ops->timer_start(exec_of(wc->watches), &wc->progress, s->o.watch_progress_ms + extra_ms);
}

static void on_progress(struct env_timer *t)
{
    struct watch_call *wc = container_of(t, struct watch_call, progress);
    LIST_FOREACH (&wc->stream.watchers, n) {
        struct client_watch *cw =
            container_of(LIST_ENTRY(n, struct watcher, in_stream), struct client_watch, w);
        if (!cw->wants_progress) {
            continue;
        }
        if (cw->is_progress_due && !wc->stream.is_blocked && is_synced(wc, cw)) {
            struct wire_watch_resp r = response_make(wc, cw->id, watchable_rev(wc->watches->hub));
            response_send(wc, &r);
        }
        cw->is_progress_due = true;
    }
    progress_start(wc);
}

/* Responds only if every watch of the stream is synced. Otherwise the client has to request
 * progress again. */
static void progress_respond(struct watch_call *wc)
{
    FAILPOINT(beforeProgressIfSync);
    if (list_is_empty(&wc->stream.watchers) || wc->is_paused) {
        return;
    }
    LIST_FOREACH (&wc->stream.watchers, n) {
        const struct watcher *w = LIST_ENTRY(n, struct watcher, in_stream);
        if (!is_synced(wc, container_of(w, struct client_watch, w))) {
            return;
        }
    }
    struct wire_watch_resp r = response_make(wc, WATCH_ID_INVALID, watchable_rev(wc->watches->hub));
    response_send(wc, &r);
}

/* ---- budgets per loop iteration ---- */

static void budget_timer_arm(struct watches *watches)
{
    if (!watches->budget_timer.is_active) {
        exec_of(watches)->ops->timer_start(exec_of(watches), &watches->budget_timer, 0);
    }
}

/* Charges work equal to `count` creates. Pauses the stream if the budget is exhausted. */
static void creates_charge(struct watch_call *wc, size_t count)
{
    struct watches *watches = wc->watches;
    if (watches->is_stopping) {
        return;
    }
    budget_timer_arm(watches);
    watches->creates_used += count;
    if (watches->creates_used >= LIMIT_WATCH_CREATES_PER_ITER &&
        !list_node_is_linked(&wc->queue_node)) {
        list_push_back(&watches->throttled, &wc->queue_node);
        grpc_call_pause(wc->call);
    }
}

static void throttled_resume(struct watches *watches)
{
    struct list pending;
    list_init(&pending);
    /* a stream that is throttled again goes to the back */
    list_splice_back(&pending, &watches->throttled);
    while (!list_is_empty(&pending) && watches->creates_used < LIMIT_WATCH_CREATES_PER_ITER) {
        struct watch_call *wc = LIST_ENTRY(list_first(&pending), struct watch_call, queue_node);
        list_remove(&wc->queue_node);
        if (!wc->is_paused) {
            grpc_call_unpause(wc->call); /* may end the stream */
        }
    }
    list_splice_back(&pending, &watches->throttled);
    list_splice_back(&watches->throttled, &pending);
}

/* Removes the watches of ended streams, within the budget. */
static void ended_remove(struct watches *watches)
{
    while (!list_is_empty(&watches->ended) &&
           (watches->is_stopping || watches->removals_used < LIMIT_WATCH_ENDS_PER_ITER)) {
        struct watch_call *wc =
            LIST_ENTRY(list_first(&watches->ended), struct watch_call, queue_node);
        if (list_is_empty(&wc->stream.watchers)) {
            list_remove(&wc->queue_node);
            mem_free(wc);
            continue;
        }
        struct watcher *w = LIST_ENTRY(list_first(&wc->stream.watchers), struct watcher, in_stream);
        watcher_remove(watches->hub, w);
        mem_free(container_of(w, struct client_watch, w));
        watches->removals_used++;
    }
    if (watches->removals_used > 0 && !watches->is_stopping) {
        budget_timer_arm(watches);
    }
}

static void on_budget_timer(struct env_timer *t)
{
    struct watches *watches = container_of(t, struct watches, budget_timer);
    watches->creates_used = watches->removals_used = 0;
    throttled_resume(watches);
    ended_remove(watches);
    if (!list_is_empty(&watches->throttled)) {
        budget_timer_arm(watches);
    }
}

/* ---- create and cancel ---- */

static int64_t id_next(struct watch_call *wc)
{
    while (map_get(&wc->by_id, (uint64_t)wc->next_id) != NULL) {
        wc->next_id++;
    }
    return wc->next_id++;
}

/* Keys can be a megabyte long, so a watch with long keys counts as several. */
static uint32_t weight_of(const struct wire_watch_req *req)
{
    return (uint32_t)(1 + (req->key.len + req->range_end.len) / LIMIT_WATCH_KEY_BYTES);
}

static void quota_release(struct watch_call *wc, uint64_t weight)
{
    ensure(wc->weight >= weight);
    wc->weight -= weight;
    client_quota_release(grpc_call_quota(wc->call), CLIENT_QUOTA_WATCHES, weight);
}

/* Charges a watch to the client's quota until watch_end. Returns false if the quota is exceeded. */
static bool quota_acquire(struct watch_call *wc, uint32_t weight)
{
    struct client_quota *share = grpc_call_quota(wc->call);
    enum client_quota_status over = client_quota_acquire(share, CLIENT_QUOTA_WATCHES, weight);
    wc->weight += weight;
    if (over == CLIENT_QUOTA_OK && watchable_watcher_count(wc->watches->hub) >= LIMIT_WATCHES) {
        over = CLIENT_QUOTA_OVER_GLOBAL; /* the total includes watches of ended streams */
    }
    if (over == CLIENT_QUOTA_OK) {
        return true;
    }
    quota_release(wc, weight);
    client_quota_log_rejection(share, CLIENT_QUOTA_WATCHES, over,
                               env_mono_ms(driver_env(wc->watches->service->driver)));
    return false;
}

static const char *create_error(struct watch_call *wc, const struct wire_watch_req *req)
{
    bool is_open_end = req->range_end.len == 1 && req->range_end.data[0] == 0;
    if (req->range_end.len > 0 && !is_open_end && slice_compare(req->key, req->range_end) >= 0) {
        return "mvcc: watcher range is empty";
    }
    if (req->watch_id != 0 && map_get(&wc->by_id, (uint64_t)req->watch_id) != NULL) {
        return "mvcc: duplicate watch ID provided on the WatchStream";
    }
    return quota_acquire(wc, weight_of(req)) ? NULL : err_text(ERR_RPC_TOO_MANY_REQUESTS);
}

/* Returns NULL for 0, and otherwise the cancel reason, formatted like an error of etcd's client. */
static const char *denial_text(int err)
{
    switch (err) {
    case 0: return NULL;
    case ERR_RPC_STANDBY_USERS: return err_text(err);
    case ERR_RPC_INVALID_AUTH_TOKEN:
        return "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
    case ERR_RPC_AUTH_OLD_REVISION:
        return "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old";
    case ERR_RPC_USER_EMPTY:
        return "rpc error: code = InvalidArgument desc = etcdserver: user name is empty";
    default: return "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    }
}

/* Returns NULL if the stream's user may watch the range. A new watch needs a valid token. */
static const char *permission_error(struct watch_call *wc, const struct wire_watch_req *req)
{
    struct core *core = wc->watches->service->core;
    struct auth_info identity;
    int err = standby_check_keys(wc->watches->service);
    if (err != 0 || !core_auth_is_enabled(core)) {
        return denial_text(err);
    }
    err = service_identify(wc->call, &identity);
    if (err == 0) {
        err = core_auth_check_read(core, &identity, req->key, req->range_end);
    }
    if (err == 0) {
        (void)service_pin(wc->call, &wc->pin);
    } else if (err == ERR_RPC_INVALID_AUTH_TOKEN) {
        creates_charge(wc, CREATES_PER_BAD_TOKEN);
    }
    return denial_text(err);
}

/* ---- watches that are ahead of the store ---- */

static void ahead_record(struct watch_call *wc, const struct client_watch *cw)
{
    if (wc->ahead == NULL && cw->start_rev > current_rev(wc) + 1) {
        wc->ahead = cw;
        wc->ahead_since_ms = env_mono_ms(driver_env(wc->watches->service->driver));
        list_push_back(&wc->watches->ahead, &wc->ahead_node);
    }
}

static void ahead_forget(struct watch_call *wc)
{
    wc->ahead = NULL;
    list_remove(&wc->ahead_node);
}

void service_stale_watches_raise(struct service *s, struct condition_set *set)
{
    enum { LAG_MAX_MS = 5000 }; /* a client may come from a member that is ahead of this one */
    LIST_FOREACH (&s->watches->ahead, n) {
        struct watch_call *wc = LIST_ENTRY(n, struct watch_call, ahead_node);
        if (wc->ahead->start_rev <= current_rev(wc) + 1) {
            ahead_forget(wc);
            continue;
        }
        if (env_mono_ms(driver_env(s->driver)) - wc->ahead_since_ms >= LAG_MAX_MS) {
            condition_raise(
                set, CONDITION_STALE_CACHES,
                "the client at %s watches from revision %lld, but this member is at %lld",
                grpc_call_peer(wc->call), (long long)wc->ahead->start_rev,
                (long long)current_rev(wc));
        }
        return;
    }
}

/* ---- starting and ending a watch ---- */

static void create(struct watch_call *wc, struct wire_watch_req *req)
{
    if (req->key.len == 0) {
        req->key = SLICE_LIT("\0");
    }
    creates_charge(wc, 1);
    const char *reason =
        req->start_rev < 0 ? err_text(ERR_RPC_COMPACTED) : permission_error(wc, req);
    if (reason == NULL) {
        reason = create_error(wc, req);
    }
    service_report_range(wc->call, req->key, req->range_end, reason);
    if (reason != NULL) {
        create_reject(wc, reason);
        return;
    }
    struct client_watch *cw = mem_zalloc(sizeof(*cw));
    cw->id = req->watch_id != 0 ? req->watch_id : id_next(wc);
    cw->start_rev = req->start_rev;
    cw->weight = weight_of(req);
    cw->wants_progress = req->progress_notify;
    cw->is_progress_due = true;
    cw->fragment = req->fragment;
    cw->w.wants_prev = req->prev_kv;
    cw->w.no_put = req->no_put;
    cw->w.no_delete = req->no_delete;
    cw->w.accepts_blocks = true;
    ahead_record(wc, cw);
    map_put(&wc->by_id, (uint64_t)cw->id, cw);
    watcher_add(wc->watches->hub, &wc->stream, &cw->w, req->key, req->range_end, req->start_rev);
    struct wire_watch_resp r = response_make(wc, cw->id, current_rev(wc));
    r.created = true;
    response_send(wc, &r);
    if (cw->wants_progress && wc->progress_watches++ == 0) {
        progress_start(wc);
    }
    if (!cw->w.is_synced) {
        driver_watch_kick(wc->watches->service->driver);
    }
}

static void watch_end(struct watch_call *wc, struct client_watch *cw)
{
    if (cw->wants_progress && --wc->progress_watches == 0) {
        exec_of(wc->watches)->ops->timer_stop(exec_of(wc->watches), &wc->progress);
    }
    if (wc->ahead == cw) {
        ahead_forget(wc);
    }
    quota_release(wc, cw->weight);
    watcher_remove(wc->watches->hub, &cw->w);
    map_remove(&wc->by_id, (uint64_t)cw->id);
    mem_free(cw);
}

/* Only for the client's own request. etcd's Go client takes such a response for that, and reports no
 * error. */
static void cancel(struct watch_call *wc, int64_t id)
{
    struct client_watch *cw = map_get(&wc->by_id, (uint64_t)id);
    if (cw != NULL) {
        watch_end(wc, cw);
        struct wire_watch_resp r = response_make(wc, id, current_rev(wc));
        r.canceled = true;
        response_send(wc, &r);
    }
}

static void call_fail(struct watch_call *wc, int err);

/* Ends a watch that has lost its permission. Returns true if that has ended the stream.
 *
 * After UNAVAILABLE, a client creates its watches again and learns the reason from the refusal.
 * etcd's grpc-proxy would drop that refusal, and leave the watches of all its users frozen. It passes
 * on only a compaction, and always sets both of these options. */
static bool watch_revoke(struct watch_call *wc, struct client_watch *cw, int denial)
{
    if (cw->wants_progress && cw->w.wants_prev) {
        int64_t next_rev = is_synced(wc, cw) ? watchable_rev(wc->watches->hub) + 1 : cw->w.next_rev;
        on_canceled(&cw->w, next_rev, denial);
        watch_end(wc, cw);
        return false;
    }
    cancellation_log(wc, current_rev(wc), denial);
    call_fail(wc, ERR_RPC_WATCH_REAUTHORIZE);
    return true;
}

/* Ends the watches that the stream's user may no longer read. Meanwhile, on_deliver holds back
 * the events of all its watches. */
static void on_recheck(struct recheck *r, size_t *budget)
{
    struct watch_call *wc = container_of(r, struct watch_call, recheck);
    struct service *s = wc->watches->service;
    struct list *all = &wc->stream.watchers;
    struct auth_info identity;
    int err = list_is_empty(all) ? 0 : service_identify_pinned(wc->call, &wc->pin, &identity);
    if (list_is_empty(all) || (err == 0 && core_auth_check_read(s->core, &identity, SLICE_LIT("\0"),
                                                                SLICE_LIT("\0")) == 0)) {
        wc->unchecked = 0;
    } else if (wc->scan_epoch != s->rechecks.epoch) {
        wc->scan_epoch = s->rechecks.epoch;
        wc->unchecked = wc->stream.count;
    }
    for (; wc->unchecked > 0 && *budget > 0 && !list_is_empty(all); wc->unchecked--, --*budget) {
        struct client_watch *cw = LIST_ENTRY(list_first(all), struct client_watch, w.in_stream);
        list_remove(&cw->w.in_stream);
        list_push_back(all, &cw->w.in_stream);
        int denial = err;
        if (denial == 0) {
            denial = service_check_watcher(s, &identity, &cw->w);
        }
        if (denial != 0 && watch_revoke(wc, cw, denial)) {
            return;
        }
    }
    if (wc->unchecked == 0 || list_is_empty(all)) {
        recheck_mark_current(s, r);
        if (grpc_call_can_send(wc->call)) {
            watch_on_writable(wc->call);
        }
    }
}

/* ---- the stream ---- */

static struct watch_call **call_slot(struct grpc_call *call)
{
    return grpc_call_user(call);
}

static void on_leader_lost(struct require_leader *w);

static void watch_on_start(struct grpc_call *call)
{
    struct watches *watches = ((struct service *)grpc_call_service(call))->watches;
    struct watch_call *wc = mem_zalloc(sizeof(*wc));
    wc->watches = watches;
    wc->call = call;
    list_node_init(&wc->queue_node);
    watch_stream_init(&wc->stream, &stream_ops);
    map_init(&wc->by_id);
    wc->progress.fire = on_progress;
    wc->quota_timer.fire = on_quota_timer;
    require_leader_add(watches->service, call, &wc->leader, on_leader_lost);
    recheck_init(&wc->recheck, on_recheck);
    recheck_mark_current(watches->service, &wc->recheck);
    list_push_back(&watches->streams, &wc->node);
    watches->count++;
    *call_slot(call) = wc;
    service_on_start(call);
}

static void call_end(struct watch_call *wc)
{
    struct watches *watches = wc->watches;
    struct grpc_call *call = wc->call;
    exec_of(watches)->ops->timer_stop(exec_of(watches), &wc->quota_timer);
    if (wc->progress_watches > 0) {
        exec_of(watches)->ops->timer_stop(exec_of(watches), &wc->progress);
    }
    if (list_node_is_linked(&wc->queue_node)) {
        list_remove(&wc->queue_node);
    }
    quota_release(wc, wc->weight);
    require_leader_remove(&wc->leader);
    list_remove(&wc->recheck.node);
    buf_deinit(&wc->pin.name);
    list_remove(&wc->node);
    watches->count--;
    map_deinit(&wc->by_id);
    *call_slot(call) = NULL;
    wc->call = NULL;
    if (wc->ahead != NULL) {
        ahead_forget(wc);
    }
    wc->stream.is_blocked = true; /* stops event delivery */
    list_push_back(&watches->ended, &wc->queue_node);
    ended_remove(watches);
}

static void watch_on_message(struct grpc_call *call, struct slice msg)
{
    struct watch_call *wc = *call_slot(call);
    struct wire_watch_req req;
    int err = wire_watch_req_decode(msg, &req);
    if (err != 0) {
        call_end(wc);
        service_reject_malformed(call, err);
        return;
    }
    switch (req.kind) {
    case WIRE_WATCH_CREATE: create(wc, &req); break;
    case WIRE_WATCH_CANCEL: cancel(wc, req.watch_id); break;
    case WIRE_WATCH_PROGRESS:
        creates_charge(wc, 1 + wc->stream.count / SCANS_PER_CREATE); /* it scans every watch */
        progress_respond(wc);
        break;
    case WIRE_WATCH_NONE: break;
    }
}

static void watch_on_writable(struct grpc_call *call)
{
    struct watch_call *wc = *call_slot(call);
    if (wc == NULL) {
        return;
    }
    if (wc->stream.is_blocked) {
        FAILPOINT(beforeMoveVictims);
        watch_stream_unblock(wc->watches->hub, &wc->stream);
        driver_watch_kick(wc->watches->service->driver);
    }
    if (wc->is_paused) {
        wc->is_paused = false;
        if (!list_node_is_linked(&wc->queue_node)) {
            grpc_call_unpause(call);
        }
    }
}

static void watch_on_cancel(struct grpc_call *call, int err)
{
    (void)err;
    if (*call_slot(call) != NULL) {
        call_end(*call_slot(call));
    }
}

static void call_fail(struct watch_call *wc, int err)
{
    struct grpc_call *call = wc->call;
    call_end(wc);
    service_reject(call, err);
}

static void on_leader_lost(struct require_leader *w)
{
    call_fail(container_of(w, struct watch_call, leader), ERR_RPC_NO_LEADER);
}

/* ---- all streams ---- */

static const struct grpc_method watch_methods[] = {
    {.service = "etcdserverpb.Watch",
     .name = "Watch",
     .kind = GRPC_KIND_BIDI,
     .on_start = watch_on_start,
     .on_message = watch_on_message,
     .on_writable = watch_on_writable,
     .on_cancel = watch_on_cancel},
};

void watch_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, watch_methods, ARRAY_LEN(watch_methods), s);
}

size_t service_watch_stream_count(const struct service *s)
{
    return s->watches->count;
}

void watches_create(struct service *s)
{
    struct watches *watches = mem_zalloc(sizeof(*watches));
    watches->service = s;
    watches->hub = driver_watch_hub(s->driver);
    list_init(&watches->streams);
    list_init(&watches->ahead);
    list_init(&watches->throttled);
    list_init(&watches->ended);
    watches->budget_timer.fire = on_budget_timer;
    struct env_rand *rand = driver_env(s->driver)->rand;
    uint64_t seed;
    rand->ops->fill(rand, &seed, sizeof(seed));
    watchable_seed(watches->hub, seed);
    s->watches = watches;
}

void watches_stop(struct service *s)
{
    struct watches *watches = s->watches;
    watches->is_stopping = true;
    LIST_FOREACH (&watches->streams, n) {
        call_fail(LIST_ENTRY(n, struct watch_call, node), ERR_RPC_STOPPED);
    }
    ended_remove(watches);
    exec_of(watches)->ops->timer_stop(exec_of(watches), &watches->budget_timer);
}

void watches_destroy(struct service *s)
{
    ensure(list_is_empty(&s->watches->streams) && list_is_empty(&s->watches->ended));
    mem_free(s->watches->parts);
    mem_free(s->watches);
}
