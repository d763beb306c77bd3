/* SPDX-License-Identifier: Apache-2.0
 *
 * gRPC channel.
 *
 * The client session exists from the start, so that calls can queue in it while connecting. A
 * destroyed channel stays allocated until its socket is closed and its deferred flush has run.
 */
#include "base/limits.h"
#include "base/pool.h"
#include "net/transport.h"
#include "net/channel.h"

enum {
    CHANNEL_FLUSH_BYTES = 256 << 10,
    CHANNEL_FLUSH_ROUNDS = 4,
    CHANNEL_CONNECT_MS = 20000,
    CHANNEL_PING_TIMEOUT_MS = 20000,
};

struct net_channel {
    struct net_transport transport;
    struct net_scratch scratch;
    struct env *env;
    const struct net_channel_events *events;
    void *arg;
    struct pool *pool;
    struct grpc_client *client; /* NULL: down or destroyed */
    char *addr;
    uint64_t connect_timeout_ms;
    size_t input_bytes_per_s_max;
    uint64_t input_second;    /* on the monotonic clock */
    size_t input_bytes;       /* received in that second */
    struct env_timer timer;   /* connect timeout, then keepalive */
    const char *close_reason; /* set if this side closed the connection */
    int close_err;
    bool is_ready; /* the transport is ready for output */
    bool is_up;    /* the server's first bytes have arrived */
    bool is_open;  /* on_closed has not run yet */
    bool is_deferred;
    bool is_destroyed;
    int callback_depth; /* destruction is deferred while this is positive */
};

static void maybe_free(struct net_channel *ch)
{
    if (ch->is_open || ch->is_deferred || ch->callback_depth > 0 || !ch->is_destroyed) {
        return;
    }
    net_scratch_deinit(&ch->scratch);
    pool_destroy(ch->pool);
    mem_free(ch->addr);
    mem_free(ch);
}

static void timer_stop(struct net_channel *ch)
{
    if (ch->timer.is_active) {
        ch->env->exec->ops->timer_stop(ch->env->exec, &ch->timer);
    }
}

static void end_calls(struct net_channel *ch, const char *text)
{
    struct grpc_client *client = ch->client;
    ch->client = NULL;
    grpc_client_destroy(client, text);
}

static void enter(struct net_channel *ch)
{
    ch->callback_depth++;
}

/* Completes a destruction that was requested inside a callback. */
static void leave(struct net_channel *ch)
{
    if (--ch->callback_depth == 0 && ch->is_destroyed) {
        end_calls(ch, "grpc: the client connection is closing");
        maybe_free(ch);
    }
}

static void close_with_error(struct net_channel *ch, int err, const char *reason)
{
    if (ch->close_err == 0) {
        ch->close_reason = reason;
        ch->close_err = err;
    }
    net_transport_close(&ch->transport, 0);
}

/* ---- writing ---- */

static bool flush_once(struct net_channel *ch)
{
    struct http_out *out = &ch->scratch.out;
    http_out_reset(out);
    int err = grpc_client_send(ch->client, out, CHANNEL_FLUSH_BYTES);
    bool wrote = out->bytes > 0;
    net_transport_write(&ch->transport, out);
    http_out_reset(out);
    if (err != 0) {
        close_with_error(ch, err, "http2 session failed");
    }
    return wrote && !ch->transport.is_closing;
}

static void want_write(void *arg);

static void flush(void *arg)
{
    struct net_channel *ch = arg;
    ch->is_deferred = false;
    if (ch->is_destroyed) {
        maybe_free(ch);
        return;
    }
    if (!ch->is_ready || ch->transport.is_closing || ch->client == NULL) {
        return;
    }
    enter(ch);
    int rounds = 0;
    bool more = true;
    while (more && net_transport_queued(&ch->transport) < LIMIT_CONN_OUT_BYTES) {
        if (rounds++ == CHANNEL_FLUSH_ROUNDS) {
            want_write(ch);
            break;
        }
        more = flush_once(ch);
    }
    if (!ch->transport.is_closing && grpc_client_is_done(ch->client)) {
        close_with_error(ch, ERR_CLOSED, "connection closed by the server");
    }
    leave(ch);
}

static void want_write(void *arg)
{
    struct net_channel *ch = arg;
    if (!ch->is_deferred) {
        ch->is_deferred = true;
        ch->env->exec->ops->defer(ch->env->exec, flush, ch);
    }
}

/* ---- transport events ---- */

static void rearm(struct net_channel *ch)
{
    uint64_t now = env_mono_ms(ch->env);
    uint64_t next = grpc_client_tick(ch->client, now);
    if (next == 0) {
        close_with_error(ch, ERR_TIMED_OUT, "keepalive ping failed to receive ACK within timeout");
        return;
    }
    ch->env->exec->ops->timer_start(ch->env->exec, &ch->timer, next > now ? next - now : 0);
}

static void timer_fire(struct env_timer *t)
{
    struct net_channel *ch = container_of(t, struct net_channel, timer);
    if (ch->is_destroyed || ch->transport.is_closing) {
        return;
    }
    if (!ch->is_up) {
        close_with_error(ch, net_transport_timeout_err(&ch->transport), NULL);
        return;
    }
    rearm(ch);
}

static void on_ready(struct net_transport *t)
{
    struct net_channel *ch = container_of(t, struct net_channel, transport);
    if (ch->is_destroyed) {
        return;
    }
    ch->is_ready = true;
    want_write(ch);
}

/* The channel is up only after the server has sent data. A server may close at once, or reject our
 * certificate after the handshake. Requests sent to it could not safely be retried elsewhere. */
static void become_up(struct net_channel *ch)
{
    ch->is_up = true;
    timer_stop(ch);
    rearm(ch);
    if (ch->events->on_up != NULL) {
        ch->events->on_up(ch->arg);
    }
}

/* Counts `len` received bytes. Returns false if they exceed the limit. */
static bool count_input(struct net_channel *ch, size_t len)
{
    uint64_t second = env_mono_ms(ch->env) / 1000;
    ch->input_bytes = len + (second == ch->input_second ? ch->input_bytes : 0);
    ch->input_second = second;
    return ch->input_bytes <= ch->input_bytes_per_s_max;
}

static void on_bytes(struct net_transport *t, struct slice bytes)
{
    struct net_channel *ch = container_of(t, struct net_channel, transport);
    if (ch->client == NULL) {
        return;
    }
    if (ch->input_bytes_per_s_max != 0 && !count_input(ch, bytes.len)) {
        close_with_error(ch, ERR_LIMIT, "the server sent too much data");
        return;
    }
    enter(ch);
    int err = grpc_client_recv(ch->client, bytes);
    if (err != 0) {
        close_with_error(ch, err, "http2 session failed");
    } else if (!ch->is_up && !ch->is_destroyed) {
        become_up(ch);
    }
    leave(ch);
}

static void on_eof(struct net_transport *t)
{
    struct net_channel *ch = container_of(t, struct net_channel, transport);
    close_with_error(ch, ERR_CLOSED, ch->is_up ? "error reading from server: EOF" : "EOF");
}

static void on_drain(struct net_transport *t)
{
    want_write(container_of(t, struct net_channel, transport));
}

static const char *down_reason(const struct net_channel *ch, int err)
{
    const char *tls = net_transport_tls_error(&ch->transport);
    if (ch->close_reason != NULL || tls[0] != '\0') {
        return ch->close_reason != NULL ? ch->close_reason : tls;
    }
    bool is_reset = ch->transport.is_connected && err == ERR_RESET;
    return is_reset ? "read: connection reset by peer" : err_text(err);
}

int net_channel_failure(const struct net_channel *ch, int err, struct buf *error)
{
    bool is_dropped =
        ch->transport.is_connected && !ch->is_up && (err == ERR_CLOSED || err == ERR_RESET);
    buf_append_cstr(error, down_reason(ch, err));
    if (ch->transport.tls_err != 0) {
        return ch->transport.tls_err;
    }
    if (!is_dropped) {
        return err;
    }
    return ch->is_ready ? ERR_NO_PREFACE : ERR_NOT_TLS;
}

/* Formats the error as grpc-go does for the stage that the connection reached. */
static void down_text(const struct net_channel *ch, int err, struct buf *out)
{
    const char *reason = down_reason(ch, err);
    if (ch->is_up) {
        buf_append_cstr(out, reason);
    } else if (!ch->transport.is_connected) {
        buf_printf(out,
                   "connection error: desc = \"transport: Error while dialing: dial tcp %s: %s\"",
                   ch->addr, reason);
    } else if (!ch->is_ready) {
        buf_printf(out,
                   "connection error: desc = \"transport: authentication handshake failed: %s\"",
                   reason);
    } else {
        buf_printf(out, "connection error: desc = \"error reading server preface: %s\"", reason);
    }
}

static void on_closed(struct net_transport *t, int err)
{
    struct net_channel *ch = container_of(t, struct net_channel, transport);
    ch->is_open = false;
    timer_stop(ch);
    if (ch->is_destroyed) {
        maybe_free(ch);
        return;
    }
    if (ch->close_err != 0) {
        err = ch->close_err;
    } else if (err == 0) {
        err = ERR_CLOSED;
    }
    struct buf text = BUF_INIT;
    down_text(ch, err, &text);
    enter(ch);
    end_calls(ch, buf_cstr(&text));
    if (!ch->is_destroyed) {
        ch->events->on_down(ch->arg, err, buf_cstr(&text));
    }
    leave(ch);
    buf_deinit(&text);
}

static const struct net_transport_ops transport_ops = {
    .on_ready = on_ready,
    .on_bytes = on_bytes,
    .on_eof = on_eof,
    .on_drain = on_drain,
    .on_closed = on_closed,
};

/* ---- lifecycle ---- */

static void on_goaway(void *arg, uint32_t code, struct slice debug)
{
    (void)code;
    (void)debug;
    struct net_channel *ch = arg;
    if (ch->events->on_goaway != NULL) {
        ch->events->on_goaway(ch->arg);
    }
}

static const struct grpc_client_ops client_ops = {
    .on_want_write = want_write,
    .on_goaway = on_goaway,
};

static int client_create(struct net_channel *ch, const struct net_channel_options *o)
{
    struct grpc_client_options co = {
        .authority = o->authority != NULL ? o->authority : o->addr,
        .user_agent = o->user_agent,
        .is_tls = o->tls != NULL,
        .recv_bytes_max = o->recv_bytes_max,
        .send_bytes_max = o->send_bytes_max,
        .ping_interval_ms = o->ping_interval_ms,
        .ping_timeout_ms = o->ping_timeout_ms != 0 ? o->ping_timeout_ms : CHANNEL_PING_TIMEOUT_MS,
        .ping_without_stream = o->ping_without_stream,
    };
    return grpc_client_create(ch->env, ch->pool, &co, &client_ops, ch, &ch->client);
}

int net_channel_open(const struct net_channel_options *o, struct net_channel **out)
{
    struct net_tls *tls = NULL;
    if (o->tls != NULL) {
        tls = o->tls->create(o->tls->arg, o->addr);
        if (tls == NULL) {
            return ERR_INVALID;
        }
    }
    struct net_channel *ch = mem_zalloc(sizeof(*ch));
    ch->env = o->env;
    ch->events = o->events;
    ch->arg = o->arg;
    ch->pool = pool_create();
    ch->addr = mem_strdup(o->addr);
    ch->connect_timeout_ms =
        o->connect_timeout_ms != 0 ? o->connect_timeout_ms : CHANNEL_CONNECT_MS;
    ch->input_bytes_per_s_max = o->input_bytes_per_s_max;
    ch->timer.fire = timer_fire;
    net_scratch_init(&ch->scratch);
    int err = client_create(ch, o);
    if (err != 0 && tls != NULL) {
        tls->ops->destroy(tls);
    }
    if (err == 0) {
        err = net_transport_connect(&ch->transport, ch->env, ch->addr, ch->connect_timeout_ms, tls,
                                    &ch->scratch, &transport_ops);
    }
    if (err != 0) {
        end_calls(ch, "");
        ch->is_destroyed = true;
        maybe_free(ch);
        return err;
    }
    ch->is_open = true;
    /* env's timeout covers only DNS and TCP. This one also covers TLS and the server's first
     * bytes. */
    ch->env->exec->ops->timer_start(ch->env->exec, &ch->timer, ch->connect_timeout_ms);
    *out = ch;
    return 0;
}

void net_channel_destroy(struct net_channel *ch)
{
    if (ch == NULL || ch->is_destroyed) {
        return;
    }
    ch->is_destroyed = true;
    timer_stop(ch);
    if (ch->is_open) {
        net_transport_close(&ch->transport, 0);
    }
    if (ch->callback_depth == 0) {
        end_calls(ch, "grpc: the client connection is closing");
        maybe_free(ch);
    }
}

struct grpc_client *net_channel_client(struct net_channel *ch)
{
    return ch->client;
}

int net_channel_timeout_err(const struct net_channel *ch)
{
    return net_transport_timeout_err(&ch->transport);
}

bool net_channel_is_up(const struct net_channel *ch)
{
    return ch->is_up && ch->client != NULL;
}

int64_t net_channel_peer_cert_expiry_s(const struct net_channel *ch)
{
    /* The transport frees the TLS session when the connection closes. */
    const struct net_tls *tls = ch->is_open ? ch->transport.tls : NULL;
    return tls == NULL || tls->ops->peer_cert_expiry_s == NULL ? 0
                                                               : tls->ops->peer_cert_expiry_s(tls);
}
