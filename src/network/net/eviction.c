/* SPDX-License-Identifier: Apache-2.0
 *
 * Connection admission, memory accounting and eviction of clients. A connection is evicted in three
 * cases:
 *
 * - The connection limit is reached. The address with the most connections loses one for the new
 *   one, whatever their state: the least active that the search finds. If that address is the new
 *   connection's own, requests in progress are not interrupted, and the new one is rejected.
 * - A resource is overcommitted, because a client under its fair share was admitted at the limit.
 *   The largest consumer over its share is closed.
 * - Unsent responses use too much memory. Each socket then gets only small writes. Among the
 *   clients that have not read for LIMIT_UNSENT_STALL_MS, the one with the largest backlog is
 *   closed. etcd clients reconnect and resume their watches.
 *
 * Each search examines at most SCAN_MAX connections. It rotates them to the end of the list, except
 * for idle ones at the connection limit.
 */
#include "base/bytes.h"
#include "base/limits.h"
#include "net/internal.h"

enum { SCAN_MAX = 64, STALL_SEARCH_MS = 250 };

static uint64_t last_request_ms(const struct net_conn *c)
{
    return c->h2 != NULL ? grpc_conn_last_call_ms(c->h2) : c->last_request_ms;
}

/* The order of eviction at the connection limit. */
enum activity {
    ACTIVITY_CLOSING, /* only flushes its output */
    ACTIVITY_SILENT,  /* has not completed the headers of any request */
    ACTIVITY_IDLE,    /* has no request in progress */
    ACTIVITY_BUSY,
};

static enum activity activity_of(const struct net_conn *c)
{
    if (c->transport.is_closing) {
        return ACTIVITY_CLOSING;
    }
    if (c->req != NULL || (c->h2 != NULL && grpc_conn_stream_count(c->h2) > 0)) {
        return ACTIVITY_BUSY;
    }
    return last_request_ms(c) == 0 ? ACTIVITY_SILENT : ACTIVITY_IDLE;
}

static bool is_tls(const struct net_conn *c)
{
    return c->listener->opts.tls != NULL;
}

/* The lowest rank is evicted. A plaintext port needs no credentials, so its connections must not
 * crowd out the TLS clients at the same address. */
static int eviction_rank(const struct net_conn *new_conn, const struct net_conn *c)
{
    bool is_preferred = c->quota.address == new_conn->quota.address && is_tls(c);
    return (int)activity_of(c) + (is_preferred ? ACTIVITY_BUSY + 1 : 0);
}

/* An address gains nothing by interrupting its own requests, unless TLS replaces plaintext. */
static bool may_displace(const struct net_conn *new_conn, const struct net_conn *c)
{
    return c->quota.address != new_conn->quota.address || activity_of(c) != ACTIVITY_BUSY ||
           (!is_tls(c) && is_tls(new_conn));
}

/* Returns the connection to evict for `new_conn`, or NULL. Idle connections of its own kind keep
 * their place in the list, so that the search reaches a new connection late and its handshake can
 * finish. */
static struct net_conn *victim_find(const struct net_conn *new_conn)
{
    struct list *conns = client_quota_eviction_candidates(&new_conn->quota);
    struct net_conn *victim = NULL;
    int examined = 0;
    LIST_FOREACH (conns, n) {
        struct net_conn *c = LIST_ENTRY(n, struct net_conn, quota.address_node);
        if (c == new_conn || examined++ == SCAN_MAX) {
            break;
        }
        if (victim == NULL || eviction_rank(new_conn, c) < eviction_rank(new_conn, victim)) {
            victim = c;
        }
        if (activity_of(c) == ACTIVITY_BUSY || (is_tls(c) && !is_tls(new_conn))) {
            list_remove(n);
            list_push_back(conns, n);
        }
    }
    return victim != NULL && may_displace(new_conn, victim) ? victim : NULL;
}

bool net_conn_admit(struct net_conn *c)
{
    struct net_server *s = c->server;
    if (client_quota_join(&c->quota, s->quotas, c->peer) == CLIENT_QUOTA_OK) {
        return true;
    }
    struct net_conn *victim = victim_find(c);
    client_quota_log_rejection(victim != NULL ? &victim->quota : &c->quota, CLIENT_QUOTA_CONNS,
                               CLIENT_QUOTA_OVER_GLOBAL, env_mono_ms(s->env));
    if (victim == NULL) {
        return false;
    }
    s->stats.conns_evicted++;
    client_quota_exempt_from_eviction(&victim->quota); /* it is freed later */
    net_conn_close(victim, 0);
    net_transport_abort(&victim->transport); /* in case it was closing already */
    return true;
}

bool net_request_memory_charge(struct net_conn *c, struct net_request_memory *b)
{
    enum { UNCHARGED_MAX = 4 << 10 }; /* covered by the limits on connections and streams */
    size_t before = b->charged, bytes = (size_t)u64_max(b->received, b->headers + b->buffered);
    b->charged = bytes > UNCHARGED_MAX ? bytes : 0;
    if (b->charged <= before) {
        client_quota_release(&c->quota, CLIENT_QUOTA_PARTIAL_BYTES, before - b->charged);
        return true;
    }
    enum client_quota_status status =
        client_quota_acquire(&c->quota, CLIENT_QUOTA_PARTIAL_BYTES, b->charged - before);
    if (status != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(&c->quota, CLIENT_QUOTA_PARTIAL_BYTES, status,
                                   env_mono_ms(c->server->env));
    }
    return status == CLIENT_QUOTA_OK;
}

bool net_request_memory_add(struct net_conn *c, struct net_request_memory *b, size_t len)
{
    size_t received = len == 0 ? 0 : b->received + len;
    /* no more is ever buffered */
    b->received = received > LIMIT_HTTP1_BODY_BYTES ? LIMIT_HTTP1_BODY_BYTES : received;
    return net_request_memory_charge(c, b);
}

/* ---- unsent responses ---- */

enum { PROGRESS_MIN_BYTES = 16 << 10 }; /* smaller amounts may be just ping replies */

static bool is_stalled(struct net_conn *c, uint64_t now_ms)
{
    net_conn_charge_unsent(c);
    return !c->transport.is_closing && c->quota.used[CLIENT_QUOTA_UNSENT_BYTES] > 0 &&
           now_ms >= c->drained_ms + LIMIT_UNSENT_STALL_MS;
}

static bool is_evictable(struct net_conn *c, enum client_quota_kind kind, uint64_t now_ms)
{
    return !c->transport.is_closing &&
           (kind == CLIENT_QUOTA_UNSENT_BYTES
                ? is_stalled(c, now_ms)
                : client_quota_check(&c->quota, kind) != CLIENT_QUOTA_OK);
}

/* Evicts the largest evictable consumer among the next SCAN_MAX connections. */
static void evict_largest(struct net_server *s, enum client_quota_kind kind)
{
    uint64_t now_ms = env_mono_ms(s->env);
    struct net_conn *largest = NULL;
    for (int i = 0; i < SCAN_MAX; i++) {
        struct net_conn *c = LIST_ENTRY(list_first(&s->conns), struct net_conn, node);
        if (!c->listener->opts.is_peer && is_evictable(c, kind, now_ms) &&
            (largest == NULL || c->quota.used[kind] > largest->quota.used[kind])) {
            largest = c;
        }
        list_remove(&c->node);
        list_push_back(&s->conns, &c->node);
    }
    if (largest != NULL) {
        client_quota_log_rejection(&largest->quota, kind, CLIENT_QUOTA_OVER_GLOBAL, now_ms);
        s->stats.conns_evicted++;
        net_conn_close(largest, 0);
    }
}

void net_evict_clients(struct net_server *s)
{
    static const enum client_quota_kind kinds[] = {CLIENT_QUOTA_STREAMS, CLIENT_QUOTA_PARTIAL_BYTES,
                                                   CLIENT_QUOTA_WATCHES,
                                                   CLIENT_QUOTA_FORWARDED_CALLS};
    for (size_t i = 0; i < ARRAY_LEN(kinds) && !list_is_empty(&s->conns); i++) {
        if (client_quota_table_poll_overcommit(s->quotas, kinds[i])) {
            evict_largest(s, kinds[i]);
        }
    }
}

static bool is_output_scarce(const struct net_conn *c)
{
    return !c->listener->opts.is_peer &&
           client_quota_table_is_scarce(c->server->quotas, CLIENT_QUOTA_UNSENT_BYTES);
}

static void evict_stalled(struct net_server *s);

static void on_stall_timer(struct env_timer *t)
{
    struct net_server *s = container_of(t, struct net_server, stall_timer);
    if (!list_is_empty(&s->conns) &&
        client_quota_table_is_scarce(s->quotas, CLIENT_QUOTA_UNSENT_BYTES)) {
        evict_stalled(s);
    }
}

/* The timer repeats the search, because clients that wait for this memory cause no flush. */
static void evict_stalled(struct net_server *s)
{
    evict_largest(s, CLIENT_QUOTA_UNSENT_BYTES);
    s->stall_timer.fire = on_stall_timer;
    s->env->exec->ops->timer_start(s->env->exec, &s->stall_timer, STALL_SEARCH_MS);
}

size_t net_conn_flush_budget(struct net_conn *c)
{
    if (!is_output_scarce(c)) {
        return NET_FLUSH_BYTES;
    }
    evict_stalled(c->server);
    return LIMIT_UNSENT_SOCKET;
}

size_t net_conn_output_max(const struct net_conn *c)
{
    return is_output_scarce(c) ? LIMIT_UNSENT_SOCKET : LIMIT_CONN_OUT_BYTES;
}

enum client_quota_status net_conn_charge_output(struct net_conn *c, size_t bytes)
{
    c->unsent += bytes;
    return client_quota_acquire(&c->quota, CLIENT_QUOTA_UNSENT_BYTES, bytes);
}

bool net_conn_reserve_response(struct net_conn *c, size_t bytes)
{
    enum { UNCHECKED_BYTES_MAX = 8 << 10 }; /* health checks, errors and results of writes */
    if (bytes <= UNCHECKED_BYTES_MAX || c->listener->opts.is_peer) {
        return true;
    }
    enum client_quota_status status = net_conn_charge_output(c, bytes);
    if (status != CLIENT_QUOTA_OK) {
        client_quota_log_rejection(&c->quota, CLIENT_QUOTA_UNSENT_BYTES, status,
                                   env_mono_ms(c->server->env));
        client_quota_release(&c->quota, CLIENT_QUOTA_UNSENT_BYTES, bytes);
        c->unsent -= bytes;
    }
    return status == CLIENT_QUOTA_OK;
}

void net_conn_charge_unsent(struct net_conn *c)
{
    size_t queued = net_transport_queued(&c->transport);
    size_t unsent = queued + c->h2_response_bytes + (c->h1 != NULL ? h1_server_queued(c->h1) : 0) +
                    (c->h2 != NULL ? grpc_conn_control_bytes(c->h2) : 0);
    size_t before = c->queued + c->transport.bytes_out;
    /* the queue can grow when an offloaded write returns data (os/send_queue.c) */
    c->drained += before > queued ? before - queued : 0;
    c->queued = queued;
    if (unsent != c->unsent) {
        client_quota_release(&c->quota, CLIENT_QUOTA_UNSENT_BYTES, c->unsent);
        (void)client_quota_acquire(&c->quota, CLIENT_QUOTA_UNSENT_BYTES, unsent);
        c->unsent = unsent;
    }
    bool has_unsent = c->quota.used[CLIENT_QUOTA_UNSENT_BYTES] > 0;
    if (c->drained >= PROGRESS_MIN_BYTES || !has_unsent || !c->has_unsent) {
        c->drained = 0;
        c->drained_ms = c->server->flush_deadline_ms;
    }
    c->has_unsent = has_unsent;
}
