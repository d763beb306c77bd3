/* SPDX-License-Identifier: Apache-2.0
 *
 * The server object: listeners, the flush at the end of each loop iteration, and shutdown.
 */
#include "base/limits.h"
#include "base/log.h"
#include "net/internal.h"

/* Log lines per minute. An administrator who tries out certificates stays below them. */
enum { REJECTION_LINES_PER_HOST = 100, REJECTION_LINES = 1000 };

static void log_suppressed(void *arg, const char *host, uint64_t lines)
{
    (void)arg;
    log_warn("suppressed log lines about rejected connections and requests",
             LOG_STR("remote-host", host), LOG_U64("lines", lines));
}

bool net_server_may_log(struct net_server *s, const char *peer)
{
    if (!log_limit_admit(&s->rejections, peer, SLICE_NULL, 1, env_mono_ms(s->env))) {
        return false;
    }
    log_limit_report(&s->rejections, log_suppressed, NULL);
    return true;
}

struct net_server *net_server_create(const struct net_server_options *opts)
{
    struct net_server *s = mem_zalloc(sizeof(*s));
    s->env = opts->env;
    s->opts = *opts;
    s->rejections.client_max = REJECTION_LINES_PER_HOST;
    s->rejections.total_max = REJECTION_LINES;
    if (s->opts.header_timeout_ms == 0) {
        s->opts.header_timeout_ms = LIMIT_HEADER_TIMEOUT_MS;
    }
    s->quotas = client_quota_table_create(&opts->quota);
    list_init(&s->listeners);
    list_init(&s->conns);
    list_init(&s->dirty);
    list_init(&s->closing);
    net_handshakes_init(s);
    net_scratch_init(&s->scratch);
    return s;
}

static void server_free(struct net_server *s)
{
    while (!list_is_empty(&s->listeners)) {
        struct net_listener *l = LIST_ENTRY(list_first(&s->listeners), struct net_listener, node);
        list_remove(&l->node);
        mem_free(l);
    }
    net_scratch_deinit(&s->scratch);
    client_quota_table_destroy(s->quotas);
    mem_free(s);
}

void net_server_destroy(struct net_server *s)
{
    if (s == NULL) {
        return;
    }
    ensure(list_is_empty(&s->conns));
    s->env->exec->ops->timer_stop(s->env->exec, &s->stall_timer);
    net_handshakes_deinit(s);
    LIST_FOREACH (&s->listeners, n) {
        net_listener_close(LIST_ENTRY(n, struct net_listener, node));
    }
    if (s->is_deferred) {
        s->is_destroyed = true; /* a deferred call cannot be canceled */
        return;
    }
    server_free(s);
}

/* ---- listeners ---- */

static void on_accept(void *arg, struct env_conn *conn)
{
    conn->is_monitored = ((const struct net_listener *)arg)->opts.is_peer;
    net_conn_accept(arg, conn);
}

int net_server_listen(struct net_server *s, const char *addr, const struct net_listen_options *opts,
                      struct net_listener **out)
{
    struct net_listener *l = mem_zalloc(sizeof(*l));
    l->server = s;
    l->opts = *opts;
    int err = s->env->net->ops->listen(s->env->net, addr, &l->opts.net, on_accept, l, &l->listener);
    if (err != 0) {
        mem_free(l);
        return err;
    }
    list_push_back(&s->listeners, &l->node);
    *out = l;
    return 0;
}

const char *net_listener_name(const struct net_listener *l)
{
    return l->listener == NULL ? "" : l->listener->ops->local_name(l->listener);
}

/* The struct is not freed, because its connections still read the options. */
void net_listener_close(struct net_listener *l)
{
    if (l->listener != NULL) {
        l->listener->ops->close(l->listener);
        l->listener = NULL;
    }
}

void net_listener_set_paused(struct net_listener *l, bool is_paused)
{
    if (l->listener != NULL) {
        l->listener->ops->set_paused(l->listener, is_paused);
    }
}

void net_server_set_withdrawn(struct net_server *s, bool is_withdrawn)
{
    if (s->is_withdrawn == is_withdrawn) {
        return;
    }
    s->is_withdrawn = is_withdrawn;
    LIST_FOREACH (&s->conns, n) {
        struct net_conn *c = LIST_ENTRY(n, struct net_conn, node);
        if (c->h2 == NULL || c->transport.is_closing) {
            continue;
        }
        if (!is_withdrawn) {
            net_conn_mark_dirty(c); /* the flush releases it */
        } else if (!grpc_conn_accepts_withdrawn(c->h2)) {
            /* Without a grace period, so that the client retries the calls that are in transit. */
            grpc_conn_drain(c->h2);
            grpc_conn_drain_end(c->h2);
        }
    }
}

void net_server_set_memory_pressure(struct net_server *s, bool is_under_pressure)
{
    client_quota_table_set_pressure(s->quotas, is_under_pressure);
}

const struct net_server_stats *net_server_stats(const struct net_server *s)
{
    return &s->stats;
}

/* ---- flushing ---- */

static void flush_dirty(void *arg);
static void maybe_drained(struct net_server *s);

void net_server_schedule_flush(struct net_server *s)
{
    if (!s->is_deferred) {
        s->is_deferred = true;
        s->env->exec->ops->defer(s->env->exec, flush_dirty, s);
    }
}

static void flush_dirty(void *arg)
{
    struct net_server *s = arg;
    s->is_deferred = false;
    if (s->is_destroyed) {
        server_free(s);
        return;
    }
    struct list batch;
    net_evict_clients(s);
    list_init(&batch);
    list_splice_back(&batch, &s->dirty); /* newly dirty connections wait for the next flush */
    s->flush_deadline_ms = env_mono_ms(s->env) + LIMIT_FLUSH_MS_PER_ITER;
    while (!list_is_empty(&batch) && env_mono_ms(s->env) < s->flush_deadline_ms) {
        struct net_conn *c = LIST_ENTRY(list_first(&batch), struct net_conn, dirty_node);
        list_remove(&c->dirty_node);
        net_conn_flush(c);
    }
    env_record_lap(s->env, "writing to connections");
    maybe_drained(s);
    if (!list_is_empty(&batch)) { /* out of time: these go first in the next iteration */
        list_splice_back(&batch, &s->dirty);
        list_splice_back(&s->dirty, &batch);
        net_server_schedule_flush(s);
    }
    net_conns_cancel_calls(s);
}

void net_conn_mark_dirty(struct net_conn *c)
{
    struct net_server *s = c->server;
    if (list_node_is_linked(&c->dirty_node)) {
        return;
    }
    list_push_back(&s->dirty, &c->dirty_node);
    net_server_schedule_flush(s);
}

/* ---- shutdown ---- */

static void maybe_stopped(struct net_server *s)
{
    if (!s->is_stopping || !list_is_empty(&s->conns) || s->handshake_jobs > 0 ||
        s->on_stopped == NULL) {
        return;
    }
    void (*fn)(void *arg) = s->on_stopped;
    s->on_stopped = NULL;
    s->env->exec->ops->timer_stop(s->env->exec, &s->grace_timer);
    fn(s->stopped_arg);
}

void net_server_on_conn_freed(struct net_server *s)
{
    if (s->on_drained != NULL) {
        /* check once for all connections closed in this iteration */
        net_server_schedule_flush(s);
    }
    maybe_stopped(s);
}

static bool is_conn_drained(const struct net_conn *c)
{
    return c->transport.is_closing || (c->h2 != NULL && grpc_conn_is_drained(c->h2)) ||
           (c->h1 != NULL && !h1_server_is_receiving(c->h1));
}

static void maybe_drained(struct net_server *s)
{
    if (s->on_drained == NULL) {
        return;
    }
    LIST_FOREACH (&s->conns, n) {
        if (s->drain_timer.is_active && !is_conn_drained(LIST_ENTRY(n, struct net_conn, node))) {
            return;
        }
    }
    void (*fn)(void *arg) = s->on_drained;
    s->on_drained = NULL;
    s->env->exec->ops->timer_stop(s->env->exec, &s->drain_timer);
    fn(s->drained_arg);
}

static void on_drain_timeout(struct env_timer *t)
{
    struct net_server *s = container_of(t, struct net_server, drain_timer);
    LIST_FOREACH (&s->conns, n) {
        struct net_conn *c = LIST_ENTRY(n, struct net_conn, node);
        if (c->h2 != NULL) {
            grpc_conn_drain_end(c->h2);
        }
    }
    net_server_schedule_flush(s);
}

void net_server_drain(struct net_server *s, void (*on_drained)(void *arg), void *arg)
{
    ensure(!s->is_draining);
    s->is_draining = true;
    s->on_drained = on_drained;
    s->drained_arg = arg;
    LIST_FOREACH (&s->listeners, n) {
        net_listener_close(LIST_ENTRY(n, struct net_listener, node));
    }
    LIST_FOREACH (&s->conns, n) {
        net_conn_drain(LIST_ENTRY(n, struct net_conn, node));
    }
    if (on_drained != NULL) {
        s->drain_timer.fire = on_drain_timeout;
        s->env->exec->ops->timer_start(s->env->exec, &s->drain_timer, LIMIT_DRAIN_MS);
        net_server_schedule_flush(s);
    }
}

static void on_grace_timeout(struct env_timer *t)
{
    struct net_server *s = container_of(t, struct net_server, grace_timer);
    LIST_FOREACH (&s->conns, n) {
        net_conn_close(LIST_ENTRY(n, struct net_conn, node), 0);
    }
}

static void check_stopped(void *arg)
{
    maybe_stopped(arg);
}

void net_server_stop(struct net_server *s, uint64_t grace_ms, void (*on_stopped)(void *arg),
                     void *arg)
{
    ensure(!s->is_stopping);
    s->is_stopping = true;
    s->on_stopped = on_stopped;
    s->stopped_arg = arg;
    if (!s->is_draining) {
        net_server_drain(s, NULL, NULL);
    }
    ensure(s->on_drained == NULL);
    if (list_is_empty(&s->conns)) {
        s->env->exec->ops->defer(s->env->exec, check_stopped, s);
        return;
    }
    s->grace_timer.fire = on_grace_timeout;
    s->env->exec->ops->timer_start(s->env->exec, &s->grace_timer, grace_ms);
}

void net_server_common_names(struct net_server *s, struct strv *out)
{
    LIST_FOREACH (&s->conns, node) {
        const struct net_conn *c = LIST_ENTRY(node, struct net_conn, node);
        const struct net_tls *tls = c->h2 != NULL ? c->transport.tls : NULL;
        const char *name = tls != NULL ? tls->ops->peer_common_name(tls) : "";
        if (name[0] != '\0' && out->count < NET_COMMON_NAMES_MAX && !strv_contains(out, name)) {
            strv_add(out, slice_cstr(name));
        }
    }
}
