/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/tcpproxy.h"

#include "base/limits.h"
#include "base/log.h"
#include "http/client_quota.h"

struct pair;

/* One of a pair's two connections. */
struct side {
    struct pair *pair;
    struct env_conn *conn; /* NULL before connecting and after closing */
    bool is_eof;
    bool is_closing;
};

struct pair {
    struct list_node node;
    struct tcpproxy *proxy;
    struct side client;
    struct side server;
    struct client_quota share;   /* quota of the client's address */
    struct proxy_target *target; /* set only while connecting */
};

/* Checks whether an inactive target accepts connections again. */
struct probe {
    struct tcpproxy *proxy;
    struct proxy_target *target;
    struct env_conn *conn;
    struct env_timer timer;
    bool is_up;
};

struct tcpproxy {
    struct env *env;
    struct env_listener *listener;
    struct proxy_targets targets;
    struct probe *probes; /* one per target */
    struct list pairs;    /* oldest first */
    struct client_quota_table *shares;
    size_t pair_count;
    size_t probing; /* open probe connections */
    uint64_t retry_delay_ms;
    uint32_t connections_max;
    bool is_stopping;
    void (*on_stopped)(void *arg);
    void *arg;
};

static void notify_if_stopped(struct tcpproxy *f)
{
    if (f->is_stopping && f->pair_count == 0 && f->probing == 0 && f->on_stopped != NULL) {
        void (*callback)(void *arg) = f->on_stopped;
        f->on_stopped = NULL;
        callback(f->arg);
    }
}

/* ---- inactive targets ---- */

static void log_failure(const char *msg, const struct probe *p, int err)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "dial tcp %s: connect: %s", p->target->addr, err_text(err));
    log_warn(msg, LOG_STR("address", p->target->addr),
             LOG_NS("interval", (int64_t)p->proxy->retry_delay_ms * 1000000),
             LOG_STR("error", buf_cstr(&text)));
    buf_deinit(&text);
}

static void probe_later(struct probe *p)
{
    struct env_exec *exec = p->proxy->env->exec;
    if (!p->proxy->is_stopping) {
        exec->ops->timer_start(exec, &p->timer, p->proxy->retry_delay_ms);
    }
}

static void target_fail(struct tcpproxy *f, struct proxy_target *t, int err)
{
    struct probe *p = &f->probes[t - f->targets.items];
    if (!t->is_inactive) { /* another connection may have deactivated it already */
        t->is_inactive = true;
        log_failure("deactivated endpoint", p, err);
        probe_later(p);
    }
}

static void probe_failed(struct probe *p, int err)
{
    log_failure("failed to activate endpoint (stay inactive for another interval)", p, err);
    probe_later(p);
}

static void probe_data(void *arg, struct slice bytes)
{
    (void)arg;
    (void)bytes; /* the probe is closing */
}

static void probe_drain(void *arg)
{
    struct probe *p = arg;
    p->is_up = true;
    p->target->is_inactive = false;
    log_info("activated", LOG_STR("address", p->target->addr));
    p->conn->ops->close(p->conn, 0);
}

static void probe_close(void *arg, int err)
{
    struct probe *p = arg;
    p->conn = NULL;
    p->proxy->probing--;
    if (!p->is_up && !p->proxy->is_stopping) {
        probe_failed(p, err);
    }
    notify_if_stopped(p->proxy);
}

static const struct env_conn_events probe_events = {
    .on_data = probe_data, .on_drain = probe_drain, .on_close = probe_close};

static void probe_fire(struct env_timer *t)
{
    struct probe *p = container_of(t, struct probe, timer);
    struct env_net *net = p->proxy->env->net;
    p->is_up = false;
    int err =
        net->ops->connect(net, p->target->addr, TCPPROXY_CONNECT_MS, &probe_events, p, &p->conn);
    if (err != 0) {
        probe_failed(p, err);
    } else {
        p->proxy->probing++;
    }
}

/* ---- pairs ---- */

static struct side *other_of(struct side *s)
{
    return s == &s->pair->client ? &s->pair->server : &s->pair->client;
}

static void side_close(struct side *s, uint64_t flush_ms)
{
    if (s->conn != NULL && (!s->is_closing || flush_ms == 0)) {
        s->is_closing = true;
        s->conn->ops->close(s->conn, flush_ms);
    }
}

static void pair_close(struct pair *p)
{
    side_close(&p->client, TCPPROXY_FLUSH_MS);
    side_close(&p->server, TCPPROXY_FLUSH_MS);
}

static void pair_end(struct pair *p)
{
    struct tcpproxy *f = p->proxy;
    list_remove(&p->node);
    client_quota_leave(&p->share);
    mem_free(p);
    if (--f->pair_count == f->connections_max && !f->is_stopping) {
        f->listener->ops->set_paused(f->listener, false);
    }
    notify_if_stopped(f);
}

static void on_data(void *arg, struct slice bytes)
{
    struct side *s = arg;
    struct env_conn *to = other_of(s)->conn;
    if (s->is_closing || to == NULL) {
        return;
    }
    to->ops->write(to, &bytes, 1);
    if (to->ops->queued(to) > TCPPROXY_QUEUE_BYTES) {
        s->conn->ops->read_pause(s->conn); /* until the other side's on_drain */
    }
}

static void on_eof(void *arg)
{
    struct side *s = arg;
    struct side *other = other_of(s);
    s->is_eof = true;
    if (other->is_eof || other->conn == NULL) {
        pair_close(s->pair);
    } else {
        other->conn->ops->half_close(other->conn);
    }
}

static void pair_connect(struct pair *p);

static void on_drain(void *arg)
{
    struct side *s = arg;
    struct env_conn *from = other_of(s)->conn;
    if (s == &s->pair->server) {
        s->pair->target = NULL; /* connected */
    }
    if (from != NULL) {
        from->ops->read_resume(from);
    }
}

static void on_close(void *arg, int err)
{
    struct side *s = arg;
    struct pair *p = s->pair;
    s->conn = NULL;
    if (s == &p->server && p->target != NULL && !s->is_closing) {
        target_fail(p->proxy, p->target, err);
        pair_connect(p);
        return;
    }
    if (other_of(s)->conn == NULL) {
        pair_end(p);
    } else {
        side_close(other_of(s), TCPPROXY_FLUSH_MS);
    }
}

static const struct env_conn_events side_events = {on_data, on_eof, on_drain, on_close};

/* Connects to the next active target, or closes the client if there is none. */
static void pair_connect(struct pair *p)
{
    struct tcpproxy *f = p->proxy;
    struct env_net *net = f->env->net;
    int err = ERR_NOT_FOUND;
    while (err != 0 && (p->target = proxy_targets_pick(&f->targets, f->env->rand)) != NULL) {
        err = net->ops->connect(net, p->target->addr, TCPPROXY_CONNECT_MS, &side_events, &p->server,
                                &p->server.conn);
        if (err != 0) {
            target_fail(f, p->target, err);
        }
    }
    if (err != 0) {
        side_close(&p->client, TCPPROXY_FLUSH_MS);
    }
}

/* Closes without flushing, so that a client that does not read cannot keep its slot. */
static void pair_evict(struct pair *p)
{
    client_quota_log_rejection(&p->share, CLIENT_QUOTA_CONNS, CLIENT_QUOTA_OVER_ADDRESS,
                               env_mono_ms(p->proxy->env));
    client_quota_exempt_from_eviction(&p->share); /* it is freed later */
    side_close(&p->client, 0);
    side_close(&p->server, 0);
}

static void on_accept(void *arg, struct env_conn *conn)
{
    struct tcpproxy *f = arg;
    struct pair *p = mem_zalloc(sizeof(*p));
    p->proxy = f;
    p->client = (struct side){.pair = p, .conn = conn};
    p->server = (struct side){.pair = p};
    list_push_back(&f->pairs, &p->node);
    conn->events = &side_events;
    conn->arg = &p->client;
    conn->ops->read_pause(conn);
    (void)client_quota_join(&p->share, f->shares, conn->ops->peer_name(conn));
    struct pair *evicted = NULL;
    if (++f->pair_count > f->connections_max) {
        f->listener->ops->set_paused(f->listener, true); /* until a pair has ended */
        struct list *candidates = client_quota_eviction_candidates(&p->share);
        evicted = LIST_ENTRY(list_last(candidates), struct pair, share.address_node);
        pair_evict(evicted);
    }
    if (evicted != p) {
        pair_connect(p);
    }
}

/* ---- lifecycle ---- */

int tcpproxy_create(const struct tcpproxy_options *opts, struct tcpproxy **out)
{
    struct tcpproxy *f = mem_zalloc(sizeof(*f));
    struct env_net *net = opts->env->net;
    struct env_listen_options listen = {.reuse_address = false};
    f->env = opts->env;
    f->retry_delay_ms = opts->retry_delay_ms;
    f->connections_max = opts->connections_max != 0 ? opts->connections_max : LIMIT_CONNECTIONS / 2;
    list_init(&f->pairs);
    int err = net->ops->listen(net, opts->listen_addr, &listen, on_accept, f, &f->listener);
    if (err != 0) {
        mem_free(f);
        return err;
    }
    f->shares = client_quota_table_create(
        &(struct client_quota_options){.connections_max = f->connections_max});
    for (size_t i = 0; i < opts->targets->count; i++) {
        const struct proxy_target *t = &opts->targets->items[i];
        proxy_targets_add(&f->targets, slice_cstr(t->addr), t->priority, t->weight);
    }
    f->probes = mem_zalloc((f->targets.count + 1) * sizeof(*f->probes));
    for (size_t i = 0; i < f->targets.count; i++) {
        f->probes[i] =
            (struct probe){.proxy = f, .target = &f->targets.items[i], .timer.fire = probe_fire};
    }
    *out = f;
    return 0;
}

size_t tcpproxy_count(const struct tcpproxy *f)
{
    return f->pair_count;
}

void tcpproxy_stop(struct tcpproxy *f, void (*on_stopped)(void *arg), void *arg)
{
    struct env_exec *exec = f->env->exec;
    f->is_stopping = true;
    f->on_stopped = on_stopped;
    f->arg = arg;
    f->listener->ops->close(f->listener);
    f->listener = NULL;
    for (size_t i = 0; i < f->targets.count; i++) {
        struct probe *p = &f->probes[i];
        exec->ops->timer_stop(exec, &p->timer);
        if (p->conn != NULL) {
            p->conn->ops->close(p->conn, 0);
        }
    }
    LIST_FOREACH (&f->pairs, n) {
        pair_close(LIST_ENTRY(n, struct pair, node));
    }
    notify_if_stopped(f);
}

void tcpproxy_destroy(struct tcpproxy *f)
{
    ensure(f->is_stopping && f->pair_count == 0 && f->probing == 0);
    proxy_targets_deinit(&f->targets);
    client_quota_table_destroy(f->shares);
    mem_free(f->probes);
    mem_free(f);
}
