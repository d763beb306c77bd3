/* SPDX-License-Identifier: Apache-2.0
 *
 * HTTP/1.1 client connection, optionally through a proxy.
 *
 * A destroyed client stays allocated until its socket is closed, its deferred flush has run and no
 * callback is active.
 */
#include "net/http_client.h"

#include <stdio.h>

#include "base/url.h"

#include "base/limits.h"
#include "net/transport.h"

enum { HTTP_CLIENT_CONNECT_MS = 20000, TUNNEL_HEAD_BYTES_MAX = 16384 };

struct net_http_client {
    struct net_transport transport;
    struct net_scratch scratch;
    struct env *env;
    const struct net_http_client_events *events;
    void *arg;
    struct h1_client *h1;
    char *host;
    struct env_timer timer;     /* connect timeout */
    bool is_proxied;            /* plaintext through a proxy: targets are absolute URLs */
    struct net_tls *tunnel_tls; /* starts when the proxy has accepted CONNECT; NULL: not waiting */
    struct buf tunnel_head;     /* the CONNECT request until it is sent, then the response */
    char tunnel_error[64];
    int close_err;
    int callback_depth; /* freeing is deferred while this is positive */
    bool is_up;
    bool is_open;
    bool is_blocked;
    bool is_deferred;
    bool is_destroyed;
};

static void maybe_free(struct net_http_client *c)
{
    if (c->is_open || c->is_deferred || c->callback_depth > 0 || !c->is_destroyed) {
        return;
    }
    if (c->tunnel_tls != NULL) {
        c->tunnel_tls->ops->destroy(c->tunnel_tls);
    }
    buf_deinit(&c->tunnel_head);
    h1_client_destroy(c->h1);
    net_scratch_deinit(&c->scratch);
    mem_free(c->host);
    mem_free(c);
}

static void timer_stop(struct net_http_client *c)
{
    if (c->timer.is_active) {
        c->env->exec->ops->timer_stop(c->env->exec, &c->timer);
    }
}

static void close_with_error(struct net_http_client *c, int err)
{
    if (c->close_err == 0) {
        c->close_err = err;
    }
    net_transport_close(&c->transport, 0);
}

/* ---- writing ---- */

static void want_write(void *arg);

static void flush(void *arg)
{
    struct net_http_client *c = arg;
    c->is_deferred = false;
    if (c->is_destroyed) {
        maybe_free(c);
        return;
    }
    if (!c->is_up || c->transport.is_closing) {
        return;
    }
    struct http_out *out = &c->scratch.out;
    http_out_reset(out);
    h1_client_send(c->h1, out);
    net_transport_write(&c->transport, out);
    h1_client_sent(c->h1);
    http_out_reset(out);
    if (h1_client_is_done(c->h1) && !h1_client_is_busy(c->h1)) {
        close_with_error(c, ERR_CLOSED);
        return;
    }
    if (c->is_blocked && net_transport_queued(&c->transport) < LIMIT_CONN_OUT_BYTES / 2) {
        c->is_blocked = false;
        if (c->events->on_writable != NULL) {
            c->events->on_writable(c->arg);
        }
    }
}

static void want_write(void *arg)
{
    struct net_http_client *c = arg;
    if (!c->is_deferred) {
        c->is_deferred = true;
        c->env->exec->ops->defer(c->env->exec, flush, c);
    }
}

/* ---- session events ---- */

static void on_response(void *arg, const struct h1_head *head)
{
    struct net_http_client *c = arg;
    if (!c->is_destroyed && c->events->on_response != NULL) {
        c->events->on_response(c->arg, head);
    }
}

static void on_body(void *arg, struct slice bytes)
{
    struct net_http_client *c = arg;
    if (!c->is_destroyed && c->events->on_body != NULL) {
        c->events->on_body(c->arg, bytes);
    }
}

static void on_end(void *arg)
{
    struct net_http_client *c = arg;
    if (!c->is_destroyed && c->events->on_end != NULL) {
        c->events->on_end(c->arg);
    }
}

static const struct h1_client_ops h1_ops = {
    .on_response = on_response,
    .on_body = on_body,
    .on_end = on_end,
    .on_want_write = want_write,
};

/* ---- a tunnel through a proxy (RFC 9110, 9.3.6) ---- */

static void tunnel_prepare(struct net_http_client *c, const struct net_http_client_options *o,
                           struct net_tls *tls)
{
    c->tunnel_tls = tls;
    buf_printf(&c->tunnel_head, "CONNECT %s HTTP/1.1\r\nHost: %s\r\n", o->addr, o->addr);
    if (o->proxy_authorization != NULL) {
        buf_printf(&c->tunnel_head, "Proxy-Authorization: %s\r\n", o->proxy_authorization);
    }
    buf_append_cstr(&c->tunnel_head, "\r\n");
}

static void tunnel_request(struct net_http_client *c)
{
    struct slice request = buf_slice(&c->tunnel_head);
    c->transport.conn->ops->write(c->transport.conn, &request, 1);
    buf_clear(&c->tunnel_head);
}

/* Reads the proxy's response. The client sends first in TLS, so no data follows the headers. */
static void tunnel_receive(struct net_http_client *c, struct slice bytes)
{
    enum { STATUS_AT = sizeof("HTTP/1.1 ") - 1 };
    buf_append_slice(&c->tunnel_head, bytes);
    const char *head = buf_cstr(&c->tunnel_head);
    bool is_complete = strstr(head, "\r\n\r\n") != NULL;
    if (!is_complete && c->tunnel_head.len < TUNNEL_HEAD_BYTES_MAX) {
        return;
    }
    bool is_http = is_complete && strncmp(head, "HTTP/1.", 7) == 0 && strlen(head) > STATUS_AT &&
                   strspn(head + STATUS_AT, "0123456789") == 3;
    if (!is_http || head[STATUS_AT] != '2') {
        (void)snprintf(c->tunnel_error, sizeof(c->tunnel_error),
                       "the proxy rejected CONNECT with status %.3s",
                       is_http ? head + STATUS_AT : "???");
        close_with_error(c, ERR_REFUSED);
        return;
    }
    net_transport_start_tls(&c->transport, c->tunnel_tls);
    c->tunnel_tls = NULL;
    net_transport_feed(&c->transport, SLICE_NULL);
}

/* ---- transport events ---- */

static void timer_fire(struct env_timer *t)
{
    struct net_http_client *c = container_of(t, struct net_http_client, timer);
    if (!c->is_up && !c->is_destroyed) {
        close_with_error(c, net_http_client_timeout_err(c));
    }
}

static void on_ready(struct net_transport *t)
{
    struct net_http_client *c = container_of(t, struct net_http_client, transport);
    if (c->tunnel_tls != NULL) {
        tunnel_request(c);
        return;
    }
    c->is_up = true;
    timer_stop(c);
    if (c->is_destroyed) {
        return;
    }
    want_write(c);
    if (c->events->on_up != NULL) {
        c->events->on_up(c->arg);
    }
}

static void on_bytes(struct net_transport *t, struct slice bytes)
{
    struct net_http_client *c = container_of(t, struct net_http_client, transport);
    if (c->is_destroyed) {
        return;
    }
    if (c->tunnel_tls != NULL) {
        tunnel_receive(c, bytes);
        return;
    }
    c->callback_depth++;
    int err = h1_client_recv(c->h1, bytes);
    c->callback_depth--;
    if (c->is_destroyed) {
        maybe_free(c);
    } else if (err != 0) {
        close_with_error(c, err);
    } else {
        want_write(c);
    }
}

static void on_eof(struct net_transport *t)
{
    struct net_http_client *c = container_of(t, struct net_http_client, transport);
    c->callback_depth++;
    int err = h1_client_eof(c->h1);
    c->callback_depth--;
    close_with_error(c, err != 0 ? err : ERR_CLOSED);
    maybe_free(c);
}

static void on_drain(struct net_transport *t)
{
    want_write(container_of(t, struct net_http_client, transport));
}

static void on_closed(struct net_transport *t, int err)
{
    struct net_http_client *c = container_of(t, struct net_http_client, transport);
    c->is_open = false;
    timer_stop(c);
    if (!c->is_destroyed) {
        if (c->close_err != 0) {
            err = c->close_err;
        } else if (err == 0) {
            err = ERR_CLOSED;
        }
        c->callback_depth++;
        c->events->on_down(c->arg, err);
        c->callback_depth--;
    }
    maybe_free(c);
}

static const struct net_transport_ops transport_ops = {
    .on_ready = on_ready,
    .on_bytes = on_bytes,
    .on_eof = on_eof,
    .on_drain = on_drain,
    .on_closed = on_closed,
};

/* ---- lifecycle ---- */

int net_http_client_open(const struct net_http_client_options *o, struct net_http_client **out)
{
    struct net_tls *tls = NULL;
    if (o->tls != NULL) {
        tls = o->tls->create(o->tls->arg, o->addr);
        if (tls == NULL) {
            return ERR_INVALID;
        }
    }
    struct net_http_client *c = mem_zalloc(sizeof(*c));
    uint64_t timeout_ms =
        o->connect_timeout_ms != 0 ? o->connect_timeout_ms : HTTP_CLIENT_CONNECT_MS;
    c->env = o->env;
    c->events = o->events;
    c->arg = o->arg;
    c->host = mem_strdup(o->host != NULL ? o->host : o->addr);
    c->h1 = h1_client_create(&h1_ops, c);
    c->timer.fire = timer_fire;
    net_scratch_init(&c->scratch);
    c->is_proxied = o->proxy_addr != NULL && tls == NULL;
    if (o->proxy_addr != NULL && tls != NULL) {
        tunnel_prepare(c, o, tls);
        tls = NULL;
    }
    const char *addr = o->proxy_addr != NULL ? o->proxy_addr : o->addr;
    int err = net_transport_connect(&c->transport, c->env, addr, timeout_ms, tls, &c->scratch,
                                    &transport_ops);
    if (err != 0) {
        c->is_destroyed = true;
        maybe_free(c);
        return err;
    }
    c->is_open = true;
    c->env->exec->ops->timer_start(c->env->exec, &c->timer, timeout_ms + o->handshake_extra_ms);
    *out = c;
    return 0;
}

void net_http_client_destroy(struct net_http_client *c)
{
    if (c == NULL || c->is_destroyed) {
        return;
    }
    c->is_destroyed = true;
    timer_stop(c);
    if (c->is_open) {
        net_transport_close(&c->transport, 0);
    }
    maybe_free(c);
}

void net_http_client_set_events(struct net_http_client *c,
                                const struct net_http_client_events *events, void *arg)
{
    c->events = events;
    c->arg = arg;
}

void net_http_client_begin(struct net_http_client *c, const char *method, const char *target,
                           const struct h1_header *headers, size_t count, int64_t body_bytes)
{
    struct buf absolute = BUF_INIT;
    c->transport.progress_bytes = c->transport.bytes_in + c->transport.bytes_out;
    if (c->is_proxied) {
        buf_printf(&absolute, "http://%s%s", c->host, target);
        target = buf_cstr(&absolute);
    }
    h1_client_begin(c->h1, method, target, c->host, headers, count, body_bytes);
    buf_deinit(&absolute);
}

void net_http_client_write(struct net_http_client *c, struct slice bytes)
{
    h1_client_write(c->h1, bytes);
}

void net_http_client_finish(struct net_http_client *c)
{
    h1_client_finish(c->h1);
}

void net_http_client_request(struct net_http_client *c, const char *method, const char *target,
                             const struct h1_header *headers, size_t count, struct slice body)
{
    net_http_client_begin(c, method, target, headers, count, (int64_t)body.len);
    if (body.len > 0) {
        net_http_client_write(c, body);
    }
    net_http_client_finish(c);
}

bool net_http_client_can_write(struct net_http_client *c)
{
    if (h1_client_queued(c->h1) + net_transport_queued(&c->transport) < LIMIT_CONN_OUT_BYTES) {
        return true;
    }
    c->is_blocked = true;
    return false;
}

bool net_http_client_can_begin(const struct net_http_client *c)
{
    return c->is_open && !c->transport.is_closing && !h1_client_is_busy(c->h1) &&
           !h1_client_is_done(c->h1);
}

bool net_http_client_has_progressed(struct net_http_client *c)
{
    return c != NULL && net_transport_has_progressed(&c->transport);
}

int net_http_client_timeout_err(const struct net_http_client *c)
{
    return c == NULL ? ERR_TIMED_OUT : net_transport_timeout_err(&c->transport);
}

const char *net_http_client_tls_error(const struct net_http_client *c)
{
    return c->tunnel_error[0] != '\0' ? c->tunnel_error : net_transport_tls_error(&c->transport);
}

int net_http_client_dial(struct env *env, const struct net_tls_factory *tls, const char *url,
                         uint64_t timeout_ms, const struct net_http_client_events *events,
                         void *arg, struct net_http_client **out)
{
    bool is_tls = url_is_secure(url);
    if (is_tls && tls == NULL) {
        return ERR_UNSUPPORTED;
    }
    struct buf addr = BUF_INIT;
    url_net_address(url, &addr);
    struct net_http_client_options o = {
        .env = env,
        .addr = buf_cstr(&addr),
        .tls = is_tls ? tls : NULL,
        .connect_timeout_ms = timeout_ms,
        .handshake_extra_ms = is_tls ? LIMIT_TLS_HANDSHAKE_MS : 0,
        .events = events,
        .arg = arg,
    };
    int err = net_http_client_open(&o, out);
    buf_deinit(&addr);
    return err;
}
