/* SPDX-License-Identifier: Apache-2.0
 *
 * A connection: a byte stream over a non-blocking socket.
 *
 * Writes go through send_queue.c, and the socket is polled for writability only while data is
 * queued. Reads use the loop's shared buffer.
 *
 * Client requests can be expensive, and hundreds of clients may send at once. When an iteration has
 * lasted LIMIT_LOOP_ITERATION_MS, reads from accepted connections are postponed to a later one.
 * Heartbeats still get through, because a member receives them on connections that it dialed, and
 * those are never postponed.
 *
 * Closing flushes, sends FIN and waits briefly for the peer's FIN. Closing a socket with unread
 * data would reset the connection, and the peer could lose our last response.
 *
 *     CONNECTING --> OPEN --close--> FLUSHING --> LINGERING --> CLOSED --> on_close
 *          \_________/ \____ error, deadline, close(0) __________/
 *
 * Invariants:
 * - I1 Callbacks come only from the loop, never from within write or close.
 * - I2 on_close is delivered once, and last. on_drain and on_data never follow close.
 */
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/limits.h"
#include "os/net_internal.h"

static const struct env_conn_ops conn_ops;

static struct os_conn *conn_of(struct env_conn *c)
{
    return container_of(c, struct os_conn, base);
}

struct env *os_net_env(struct os_net *net)
{
    return &os_env_of_net(&net->base)->base;
}

static struct env_exec *exec_of(const struct os_conn *c)
{
    return os_net_env(c->net)->exec;
}

/* ---- teardown ---- */

static void conn_free(struct os_conn *c)
{
    list_remove(&c->node);
    if (c->fd >= 0) {
        (void)close(c->fd);
    }
    os_send_queue_deinit(&c->out);
    mem_free(c);
}

static void conn_finish(void *arg)
{
    struct os_conn *c = arg;
    if (c->out.is_offloaded && !c->net->is_closing) {
        /* the send thread has the socket; os_conn_on_send_done finishes */
        c->is_close_pending = true;
        return;
    }
    if (c->base.events != NULL && !c->net->is_closing) {
        c->base.events->on_close(c->base.arg, c->err);
    }
    conn_free(c);
}

static void on_poll_closed(uv_handle_t *handle)
{
    conn_finish(container_of((uv_poll_t *)(void *)handle, struct os_conn, poll));
}

void os_conn_fail(struct os_conn *c, int err)
{
    if (c->state == CONN_CLOSED) {
        return;
    }
    c->state = CONN_CLOSED;
    c->err = err;
    list_remove(&c->postponed_node);
    exec_of(c)->ops->timer_stop(exec_of(c), &c->timer);
    if (c->connect != NULL) {
        os_connect_free(c->connect);
    }
    if (c->has_poll && !uv_is_closing((uv_handle_t *)&c->poll)) {
        uv_close((uv_handle_t *)&c->poll, on_poll_closed);
        /* Release the descriptor now. Each listener can reject or evict OS_ACCEPT_BURST connections
         * in one iteration, and together they would use the descriptors reserved for the WAL. */
        if (!c->out.is_offloaded) {
            (void)close(c->fd);
            c->fd = -1;
        }
    } else if (!c->has_poll && !c->net->is_closing) {
        exec_of(c)->ops->defer(exec_of(c), conn_finish, c);
    } else if (!c->has_poll) {
        conn_free(c);
    }
}

bool os_conn_on_send_done(struct os_conn *c)
{
    if (c->is_close_pending) {
        conn_finish(c);
        return false;
    }
    return c->state != CONN_CLOSED;
}

void os_conn_drop(struct os_conn *c)
{
    c->base.events = NULL;
    os_conn_fail(c, 0);
}

/* ---- poll events ---- */

static void on_poll(uv_poll_t *poll, int status, int events);

static bool can_read(const struct os_conn *c)
{
    bool is_postponed = list_node_is_linked(&c->postponed_node);
    return !c->is_eof && !is_postponed &&
           (c->state == CONN_LINGERING || (c->state == CONN_OPEN && !c->is_paused));
}

static void poll_update(struct os_conn *c)
{
    if (c->state == CONN_CLOSED || c->state == CONN_CONNECTING) {
        return;
    }
    bool is_reading = can_read(c);
    bool is_writing = os_send_queue_unsent(c) > 0 && !c->out.is_offloaded;
    int want = (is_reading ? UV_READABLE : 0) | (is_writing ? UV_WRITABLE : 0);
    if (want == c->poll_events) {
        return;
    }
    c->poll_events = want;
    int rc = want == 0 ? uv_poll_stop(&c->poll) : uv_poll_start(&c->poll, want, on_poll);
    if (rc != 0) {
        os_conn_fail(c, os_fail_with(-rc));
    }
}

/* ---- closing ---- */

static void linger_begin(struct os_conn *c)
{
    (void)shutdown(c->fd, SHUT_WR);
    if (c->is_eof) {
        os_conn_fail(c, 0);
        return;
    }
    c->state = CONN_LINGERING;
    uint64_t now = os_mono_ns();
    uint64_t left_ms = c->deadline_ns > now ? (c->deadline_ns - now) / 1000000 : 0;
    exec_of(c)->ops->timer_start(exec_of(c), &c->timer,
                                 left_ms < OS_LINGER_MS ? left_ms : OS_LINGER_MS);
    poll_update(c);
}

static void on_deadline(struct env_timer *t)
{
    struct os_conn *c = container_of(t, struct os_conn, timer);
    os_conn_fail(c, c->state == CONN_CONNECTING ? c->base.timeout_err : 0);
}

static void conn_close(struct env_conn *base, uint64_t flush_ms)
{
    struct os_conn *c = conn_of(base);
    os_assert_owner(os_env_of_net(&c->net->base));
    if (flush_ms == 0 || c->state == CONN_CONNECTING) {
        os_conn_fail(c, 0);
        return;
    }
    if (c->state != CONN_OPEN) {
        return;
    }
    c->deadline_ns = os_mono_ns() + flush_ms * 1000000;
    c->state = CONN_FLUSHING;
    if (os_send_queue_unsent(c) == 0) {
        linger_begin(c);
        return;
    }
    exec_of(c)->ops->timer_start(exec_of(c), &c->timer, flush_ms);
    poll_update(c);
}

/* ---- writing ---- */

static void conn_write(struct env_conn *base, const struct slice *parts, size_t count)
{
    struct os_conn *c = conn_of(base);
    os_assert_owner(os_env_of_net(&c->net->base));
    if ((c->state == CONN_OPEN || c->state == CONN_CONNECTING) && !c->is_half_closed) {
        os_send_queue_write(c, parts, count);
        poll_update(c);
    }
}

static void conn_write_zero_copy(struct env_conn *base, const struct slice *parts, size_t count,
                                 struct env_lent_buf *lent)
{
    struct os_conn *c = conn_of(base);
    os_assert_owner(os_env_of_net(&c->net->base));
    if ((c->state == CONN_OPEN || c->state == CONN_CONNECTING) && !c->is_half_closed) {
        os_send_queue_write_zero_copy(c, parts, count, lent);
        poll_update(c);
    } else {
        lent->release(lent);
    }
}

/* Sends FIN if a half-close was requested and the queue is empty. */
static void half_close_if_drained(struct os_conn *c)
{
    if (c->is_half_closed && c->state == CONN_OPEN && os_send_queue_unsent(c) == 0) {
        /* fails if the peer is gone, which the next read reports */
        (void)shutdown(c->fd, SHUT_WR);
    }
}

static void conn_half_close(struct env_conn *base)
{
    struct os_conn *c = conn_of(base);
    os_assert_owner(os_env_of_net(&c->net->base));
    c->is_half_closed = true;
    half_close_if_drained(c);
}

void os_conn_on_sent(struct os_conn *c)
{
    poll_update(c);
    if (os_send_queue_unsent(c) == 0) {
        half_close_if_drained(c);
    }
    if (c->state == CONN_FLUSHING && os_send_queue_unsent(c) == 0) {
        linger_begin(c);
    } else if (c->state == CONN_OPEN && os_send_queue_waiting(c) == 0 &&
               c->base.events->on_drain != NULL) {
        c->base.events->on_drain(c->base.arg);
    }
}

/* ---- reading ---- */

static void read_eof(struct os_conn *c)
{
    c->is_eof = true;
    if (c->state == CONN_LINGERING) {
        os_conn_fail(c, 0);
        return;
    }
    poll_update(c);
    if (c->state == CONN_OPEN && c->base.events->on_eof != NULL) {
        c->base.events->on_eof(c->base.arg);
    }
}

/* Returns true if the buffer was filled, so more data may be available. */
static bool read_once(struct os_conn *c)
{
    ssize_t n;
    do {
        n = read(c->fd, c->net->read_buffer, OS_READ_BUFFER_BYTES);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        if (errno != EAGAIN && errno != EWOULDBLOCK) {
            os_conn_fail(c, os_fail());
        }
        return false;
    }
    if (n == 0) {
        read_eof(c);
        return false;
    }
    if (c->state == CONN_OPEN) {
        c->base.events->on_data(c->base.arg, slice_make(c->net->read_buffer, (size_t)n));
    }
    return n == OS_READ_BUFFER_BYTES;
}

static bool is_over_budget(uint64_t start_ns)
{
    return os_mono_ns() - start_ns >= (uint64_t)LIMIT_LOOP_ITERATION_MS * 1000000;
}

static void read_some(struct os_conn *c, uint64_t start_ns)
{
    for (int i = 0; i < OS_READ_BURST && can_read(c); i++) {
        if (!read_once(c) || (c->can_postpone && is_over_budget(start_ns))) {
            return;
        }
    }
}

/* ---- postponed reads ---- */

static void arm_postponed_timer(struct os_net *net)
{
    struct env_exec *exec = os_net_env(net)->exec;
    if (!net->postponed_timer.is_active && !list_is_empty(&net->postponed)) {
        exec->ops->timer_start(exec, &net->postponed_timer, 0);
    }
}

static void on_postponed_timer(struct env_timer *t)
{
    struct os_net *net = container_of(t, struct os_net, postponed_timer);
    struct os_env *env = os_env_of_net(&net->base);
    uint64_t start_ns = os_mono_ns();
    while (!list_is_empty(&net->postponed) && !is_over_budget(start_ns)) {
        struct os_conn *c = LIST_ENTRY(list_first(&net->postponed), struct os_conn, postponed_node);
        list_remove(&c->postponed_node);
        read_some(c, start_ns);
        poll_update(c);
        os_loop_monitor_sample(env, "reading from connections");
    }
    arm_postponed_timer(net);
}

/* Returns true if the read was postponed, because the iteration is over budget or other connections
 * are already waiting. */
static bool try_postpone(struct os_conn *c)
{
    struct os_net *net = c->net;
    const struct os_loop_monitor *monitor = &os_env_of_net(&net->base)->monitor;
    bool is_long = monitor->section_start_ns - monitor->start_ns >=
                   (uint64_t)LIMIT_LOOP_ITERATION_MS * 1000000;
    if (!c->can_postpone || (!is_long && list_is_empty(&net->postponed))) {
        return false;
    }
    list_push_back(&net->postponed, &c->postponed_node);
    poll_update(c);
    arm_postponed_timer(net);
    return true;
}

static void socket_error(struct os_conn *c)
{
    int errnum = 0;
    socklen_t len = sizeof(errnum);
    if (getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &errnum, &len) != 0 || errnum == 0) {
        errnum = ECONNRESET;
    }
    os_conn_fail(c, os_fail_with(errnum));
}

static void poll_handle(struct os_conn *c, int status, int events)
{
    if (status < 0) {
        /* The socket has an error. First read the data that arrived before it. */
        c->poll_events = 0;
        list_remove(&c->postponed_node);
        read_some(c, os_mono_ns());
        if (c->state != CONN_CLOSED) {
            socket_error(c);
        }
        return;
    }
    if ((events & UV_WRITABLE) != 0 && !c->out.is_offloaded && os_send_queue_unsent(c) > 0) {
        os_send_queue_flush(c);
        os_conn_on_sent(c);
    }
    if ((events & UV_READABLE) != 0 && can_read(c) && !try_postpone(c)) {
        read_some(c, os_env_of_net(&c->net->base)->monitor.start_ns);
    }
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct os_conn *c = container_of(poll, struct os_conn, poll);
    struct os_env *env = os_env_of_net(&c->net->base); /* `c` may be freed below */
    os_loop_monitor_begin(env);
    poll_handle(c, status, events);
    os_loop_monitor_sample(env, "reading from connections");
}

static void conn_read_pause(struct env_conn *base)
{
    conn_of(base)->is_paused = true;
    poll_update(conn_of(base));
}

static void conn_read_resume(struct env_conn *base)
{
    conn_of(base)->is_paused = false;
    poll_update(conn_of(base));
}

static size_t conn_queued(struct env_conn *base)
{
    return os_send_queue_waiting(conn_of(base));
}

static size_t conn_undelivered(struct env_conn *base)
{
    const struct os_conn *c = conn_of(base);
    int in_kernel = 0;
    if (c->fd >= 0) {
        (void)ioctl(c->fd, TIOCOUTQ, &in_kernel);
    }
    return os_send_queue_unsent(c) + (size_t)in_kernel;
}

static const char *conn_peer_name(struct env_conn *base)
{
    return conn_of(base)->peer;
}

static const struct env_conn_ops conn_ops = {
    .write = conn_write,
    .write_zero_copy = conn_write_zero_copy,
    .queued = conn_queued,
    .undelivered = conn_undelivered,
    .read_pause = conn_read_pause,
    .read_resume = conn_read_resume,
    .half_close = conn_half_close,
    .close = conn_close,
    .peer_name = conn_peer_name,
};

/* ---- all connections ---- */

void os_net_init(struct os_env *env)
{
    static const struct env_net_ops net_ops = {os_net_listen, os_net_connect, os_name_check_start,
                                               os_name_check_cancel};
    struct os_net *net = &env->net;
    net->base.ops = &net_ops;
    list_init(&net->conns);
    list_init(&net->listeners);
    list_init(&net->postponed);
    list_init(&net->names);
    net->postponed_timer.fire = on_postponed_timer;
    net->read_buffer = mem_alloc(OS_READ_BUFFER_BYTES);
}

void os_net_close_all(struct os_env *env)
{
    struct os_net *net = &env->net;
    net->is_closing = true;
    os_listeners_close(net);
    LIST_FOREACH (&net->conns, node) {
        struct os_conn *c = LIST_ENTRY(node, struct os_conn, node);
        if (c->state == CONN_CLOSED && (!c->has_poll || c->is_close_pending)) {
            conn_free(c); /* its deferred call or send completion will never run */
        } else {
            os_conn_fail(c, 0);
        }
    }
}

void os_net_deinit(struct os_env *env)
{
    ensure(list_is_empty(&env->net.conns) && list_is_empty(&env->net.listeners));
    os_names_deinit(&env->net);
    mem_free(env->net.read_buffer);
}

/* ---- setup ---- */

struct os_conn *os_conn_create(struct os_net *net)
{
    struct os_conn *c = mem_zalloc(sizeof(*c));
    os_send_queue_init(&c->out);
    c->base.ops = &conn_ops;
    c->net = net;
    c->fd = -1;
    c->timer.fire = on_deadline;
    list_node_init(&c->postponed_node);
    list_push_back(&net->conns, &c->node);
    return c;
}

int os_conn_adopt(struct os_conn *c, int fd)
{
    c->fd = fd;
    if (!c->has_poll) {
        int rc = uv_poll_init_socket(&os_env_of_net(&c->net->base)->loop, &c->poll, fd);
        if (rc != 0) {
            return os_fail_with(-rc);
        }
        c->has_poll = true;
    }
    c->state = CONN_OPEN;
    return 0;
}

void os_conn_start(struct os_conn *c)
{
    if (c->state == CONN_OPEN && os_send_queue_unsent(c) > 0) {
        os_send_queue_flush(c); /* data written while connecting */
    }
    half_close_if_drained(c);
    poll_update(c);
}

int os_conn_accept(struct os_net *net, int fd, const struct sockaddr_storage *peer, socklen_t len,
                   void (*on_accept)(void *arg, struct env_conn *conn), void *arg)
{
    struct os_conn *c = os_conn_create(net);
    os_addr_format(peer, len, c->peer);
    os_socket_tune(fd, peer->ss_family);
    int err = os_conn_adopt(c, fd);
    if (err != 0) {
        os_conn_drop(c);
        return err;
    }
    c->can_postpone = true;
    on_accept(arg, &c->base);
    if (c->base.events == NULL) {
        os_conn_drop(c);
    } else {
        os_conn_start(c);
    }
    return 0;
}
