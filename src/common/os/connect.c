/* SPDX-License-Identifier: Apache-2.0
 *
 * The dialer of all outgoing connections: looks the name up (lookup.c), and races its addresses as
 * in RFC 8305 (Happy Eyeballs).
 *
 * The address that worked last comes first, and then the two families alternate. The next attempt
 * starts after ATTEMPT_DELAY_MS, or as soon as one fails. The first connection wins. The
 * connection's timer bounds the whole process.
 */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "os/net_internal.h"
#include "os/symptoms.h"

enum { ATTEMPT_DELAY_MS = 250 };

/* One socket that is connecting. It is freed when libuv has closed the handle. */
struct attempt {
    uv_poll_t poll; /* first field, so that the handle leads to this struct */
    struct list_node node;
    struct os_connect *connect;
    int fd;
    const char *ip; /* or the path of a Unix socket; borrowed from `connect` */
    struct sockaddr_storage sa;
    socklen_t sa_len;
};

struct os_connect {
    struct os_conn *conn;
    struct os_addr addr;
    struct os_query query;
    struct strv ips;
    size_t next;            /* index in `ips` */
    struct env_timer timer; /* starts the next attempt */
    struct list attempts;
    int err; /* the most informative failure so far */
};

static struct env_exec *exec_of(const struct os_connect *k)
{
    return os_net_env(k->conn->net)->exec;
}

static void on_attempt_closed(uv_handle_t *handle)
{
    mem_free(handle);
}

/* Returns the socket, which libuv no longer watches. */
static int attempt_end(struct attempt *a)
{
    list_remove(&a->node);
    uv_close((uv_handle_t *)&a->poll, on_attempt_closed);
    return a->fd;
}

void os_connect_free(struct os_connect *k)
{
    LIST_FOREACH (&k->attempts, node) {
        (void)close(attempt_end(LIST_ENTRY(node, struct attempt, node)));
    }
    exec_of(k)->ops->timer_stop(exec_of(k), &k->timer);
    os_query_end(&k->query);
    strv_deinit(&k->ips);
    k->conn->connect = NULL;
    mem_free(k);
}

/* Hands the socket to the connection, which then sends any data written meanwhile. */
static void connected(struct attempt *a)
{
    struct os_connect *k = a->connect;
    struct os_conn *c = k->conn;
    if (k->query.name != NULL) {
        snprintf(k->query.name->preferred, sizeof(k->query.name->preferred), "%s", a->ip);
    }
    const struct attempt *first = LIST_ENTRY(list_first(&k->attempts), struct attempt, node);
    if (first->sa.ss_family != a->sa.ss_family) {
        os_symptom_add(OS_PACKET_LOSS, 0, first->ip);
    }
    os_addr_format(&a->sa, a->sa_len, c->peer);
    os_socket_tune(a->fd, a->sa.ss_family);
    exec_of(k)->ops->timer_stop(exec_of(k), &c->timer);
    int fd = attempt_end(a);
    os_connect_free(k);
    int err = os_conn_adopt(c, fd);
    if (err != 0) {
        os_conn_fail(c, err);
        return;
    }
    if (c->base.events->on_drain != NULL) {
        c->base.events->on_drain(c->base.arg);
    }
    os_conn_start(c);
}

/* A refusal says most, because it shows that the host is reachable. */
static void record_failure(struct os_connect *k, int err)
{
    k->err = k->err == ERR_REFUSED ? k->err : err;
    k->conn->base.timeout_err = k->err == ERR_REFUSED ? k->err : ERR_CONNECT_TIMED_OUT;
}

static void try_next(struct env_timer *timer);

static void on_attempt_ready(uv_poll_t *poll, int status, int events)
{
    struct attempt *a = container_of(poll, struct attempt, poll);
    struct os_connect *k = a->connect;
    int errnum = 0;
    socklen_t len = sizeof(errnum);
    (void)status, (void)events;
    os_loop_monitor_begin(os_env_of_net(&k->conn->net->base));
    if (getsockopt(a->fd, SOL_SOCKET, SO_ERROR, &errnum, &len) != 0) {
        errnum = errno;
    }
    if (errnum == 0) {
        connected(a);
        return;
    }
    (void)close(attempt_end(a));
    record_failure(k, os_fail_with(errnum));
    try_next(&k->timer);
}

int os_env_source_set(struct env *env, const char *ip)
{
    struct os_net *net = &os_env_of_net(env->net)->net;
    return os_ip_parse(ip, NULL, &net->source, &net->source_len);
}

/* EAGAIN from the full backlog of a Unix socket is an error too. The caller retries. */
static int socket_connect(struct os_net *net, struct attempt *a)
{
    const void *source = &net->source, *sa = &a->sa;
    a->fd = socket(a->sa.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (a->fd < 0 ||
        (net->source.ss_family == a->sa.ss_family && bind(a->fd, source, net->source_len) != 0) ||
        (connect(a->fd, sa, a->sa_len) != 0 && errno != EINPROGRESS && errno != EINTR)) {
        return os_fail();
    }
    int rc = uv_poll_init_socket(&os_env_of_net(&net->base)->loop, &a->poll, a->fd);
    return rc == 0 ? 0 : os_fail_with(-rc);
}

static int attempt_start(struct os_connect *k, const char *ip)
{
    struct attempt *a = mem_alloc(sizeof(*a));
    *a = (struct attempt){.connect = k, .fd = -1, .ip = ip};
    int err = k->addr.is_unix ? os_addr_unix(ip, &a->sa, &a->sa_len)
                              : os_ip_parse(ip, k->addr.port, &a->sa, &a->sa_len);
    if (err == 0) {
        err = socket_connect(k->conn->net, a);
    }
    if (err != 0) {
        if (a->fd >= 0) {
            (void)close(a->fd);
        }
        mem_free(a);
        return err;
    }
    list_push_back(&k->attempts, &a->node);
    /* Fires immediately if the connect has already completed. */
    ensure(uv_poll_start(&a->poll, UV_WRITABLE, on_attempt_ready) == 0);
    return 0;
}

static void try_next(struct env_timer *timer)
{
    struct os_connect *k = container_of(timer, struct os_connect, timer);
    while (k->next < k->ips.count) {
        int err = attempt_start(k, k->ips.items[k->next++]);
        if (err == 0) {
            exec_of(k)->ops->timer_start(exec_of(k), timer, ATTEMPT_DELAY_MS);
            return;
        }
        record_failure(k, err);
    }
    if (list_is_empty(&k->attempts)) {
        os_conn_fail(k->conn, k->err);
    }
}

void os_ips_order(const struct strv *ips, const char *preferred, struct strv *out)
{
    strv_add(out, slice_cstr(strv_contains(ips, preferred) ? preferred : ips->items[0]));
    size_t next[2] = {0, 0}; /* by family */
    for (bool is_v6 = !os_ip_is_v6(out->items[0]); next[0] < ips->count || next[1] < ips->count;
         is_v6 = !is_v6) {
        for (size_t count = out->count; next[is_v6] < ips->count && out->count == count;) {
            const char *ip = ips->items[next[is_v6]++];
            if (os_ip_is_v6(ip) == is_v6 && !strv_contains(out, ip)) {
                strv_add(out, slice_cstr(ip));
            }
        }
    }
}

/* The query stays open, because it keeps the name for which `connected` records the winner. */
static void on_answer(struct env_timer *timer)
{
    struct os_connect *k = container_of(timer, struct os_connect, query.timer);
    const struct os_name *name = k->query.name;
    if (name->answer.count == 0) {
        os_conn_fail(k->conn, name->err);
    } else if (k->ips.count == 0) {
        k->conn->base.timeout_err = ERR_CONNECT_TIMED_OUT;
        os_ips_order(&name->answer, name->preferred, &k->ips);
        try_next(&k->timer);
    }
}

int os_net_connect(struct env_net *n, const char *addr, uint64_t timeout_ms,
                   const struct env_conn_events *events, void *arg, struct env_conn **out)
{
    struct os_net *net = container_of(n, struct os_net, base);
    struct os_addr a;
    struct sockaddr_storage sa;
    socklen_t sa_len;
    os_assert_owner(os_env_of_net(n));
    int err = os_addr_parse(addr, &a);
    if (err != 0) {
        return err;
    }
    if (a.is_unix) {
        err = os_addr_unix(a.host, &sa, &sa_len);
    }
    if (err != 0) {
        return err;
    }
    struct os_conn *c = os_conn_create(net);
    struct os_connect *k = c->connect = mem_alloc(sizeof(*k));
    *k = (struct os_connect){
        .conn = c, .addr = a, .query.timer.fire = on_answer, .timer.fire = try_next};
    list_init(&k->attempts);
    c->base.events = events;
    c->base.arg = arg;
    snprintf(c->peer, sizeof(c->peer), "%.120s", addr); /* until it is connected */
    exec_of(k)->ops->timer_start(exec_of(k), &c->timer, timeout_ms);
    *out = &c->base;
    const char *host = a.host[0] == 0 ? "127.0.0.1" : a.host;
    if (a.is_unix || os_ip_parse(host, NULL, &sa, &sa_len) == 0) {
        c->base.timeout_err = ERR_CONNECT_TIMED_OUT;
        strv_add(&k->ips, slice_cstr(host));
        try_next(&k->timer);
    } else if (os_query_start(&k->query, net, host, false) == 0) {
        c->base.timeout_err = ERR_LOOKUP_TIMED_OUT;
    } else {
        os_conn_fail(c, ERR_LOOKUP);
    }
    return 0;
}
