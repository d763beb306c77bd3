/* SPDX-License-Identifier: Apache-2.0
 *
 * One gRPC server connection: its HTTP/2 session, ping policy, keepalive and graceful shutdown.
 */
#include <string.h>

#include "base/limits.h"
#include "grpc/internal.h"

static const uint8_t drain_ping[8] = {1, 6, 1, 8, 0, 3, 3, 9};
static const uint8_t keepalive_ping[8] = {0, 0, 0, 0, 0, 0, 0, 1};

enum { GRPC_CONN_WINDOW = 1 << 20 };

void grpc_conn_mark_dirty(struct grpc_conn *c)
{
    if (!c->is_dirty && !c->is_in_session) {
        c->is_dirty = true;
        c->ops->on_want_write(c->arg);
    }
}

static void on_begin(void *arg, struct h2_stream *st)
{
    struct grpc_conn *c = arg;
    struct grpc_call *call = grpc_server_call_acquire(c->server);
    call->conn = c;
    call->stream = st;
    call->peer = c->peer;
    call->quota = c->quota;
    c->last_call_ms = c->now_ms == 0 ? 1 : c->now_ms;
    h2_stream_set_ops(st, &grpc_request_ops, call);
    grpc_idle_timeout_start(call);
}

/* ---- pings ---- */

/* grpc-go's keepalive enforcement: a ping too soon after the previous one is a strike, unless the
 * server sent headers or data in between. Unlike in etcd, a connection needs no stream. */
static void enforce_ping_policy(struct grpc_conn *c)
{
    uint64_t last = c->last_ping_ms;
    c->last_ping_ms = c->now_ms == 0 ? 1 : c->now_ms;
    if (h2_session_take_has_sent(c->h2)) {
        c->ping_strikes = 0;
        return;
    }
    if (last == 0 || c->now_ms - last >= c->server->opts.ping_min_interval_ms) {
        return;
    }
    if (++c->ping_strikes > GRPC_PING_STRIKES_MAX) {
        h2_session_terminate(c->h2, H2_ENHANCE_YOUR_CALM, SLICE_LIT("too_many_pings"));
    }
}

static void on_ping(void *arg, bool is_ack, const uint8_t opaque[8])
{
    struct grpc_conn *c = arg;
    if (!is_ack) {
        if (!c->is_mixed) {
            enforce_ping_policy(c);
        }
        return;
    }
    if (memcmp(opaque, drain_ping, 8) == 0) {
        grpc_conn_drain_end(c);
    }
}

uint64_t grpc_conn_tick(struct grpc_conn *c, uint64_t now_ms)
{
    const struct grpc_server_options *o = &c->server->opts;
    if (c->last_recv_ms == 0) {
        c->last_recv_ms = now_ms;
    }
    if (c->ping_sent_ms != 0 && c->last_recv_ms >= c->ping_sent_ms) {
        c->ping_sent_ms = 0;
    }
    if (c->ping_sent_ms != 0) {
        uint64_t due = c->ping_sent_ms + o->ping_timeout_ms;
        return now_ms >= due ? 0 : due;
    }
    if (now_ms - c->last_recv_ms < o->ping_interval_ms) {
        return c->last_recv_ms + o->ping_interval_ms;
    }
    h2_session_ping(c->h2, keepalive_ping);
    c->ping_sent_ms = now_ms;
    grpc_conn_mark_dirty(c);
    return now_ms + o->ping_timeout_ms;
}

void grpc_conn_drain(struct grpc_conn *c)
{
    if (c->drain != DRAIN_NO) {
        return;
    }
    c->drain = DRAIN_NOTICE;
    h2_session_shutdown_notice(c->h2, SLICE_LIT("graceful_stop"));
    h2_session_ping(c->h2, drain_ping);
    grpc_conn_mark_dirty(c);
}

bool grpc_conn_is_drained(const struct grpc_conn *c)
{
    return c->drain == DRAIN_FINAL;
}

void grpc_conn_drain_end(struct grpc_conn *c)
{
    if (c->drain == DRAIN_NOTICE) {
        c->drain = DRAIN_FINAL;
        h2_session_goaway(c->h2, H2_NO_ERROR, SLICE_NULL);
        grpc_conn_mark_dirty(c);
    }
}

/* ---- lifecycle ---- */

static const struct h2_session_ops session_ops = {
    .on_begin = on_begin,
    .on_ping = on_ping,
};

/* client-api 4.2. */
static struct h2_options h2_options_of(const struct grpc_conn *c)
{
    struct h2_options o = {
        .is_server = true,
        .max_concurrent_streams = c->server->opts.max_concurrent_streams,
        .conn_window = GRPC_CONN_WINDOW,
        .header_list_max = LIMIT_HEADER_LIST_BYTES,
        .quota = c->quota,
        .streams_max = c->server->opts.max_concurrent_streams,
    };
    if (c->is_mixed) {
        if (o.max_concurrent_streams == 0) {
            o.max_concurrent_streams = UINT32_MAX;
        }
        o.stream_window = 1048576;
        o.max_header_list = 1048896;
    }
    return o;
}

int grpc_conn_create(struct grpc_server *s, const struct grpc_conn_options *opts,
                     const struct grpc_conn_ops *ops, void *arg, struct grpc_conn **out)
{
    struct grpc_conn *c = mem_zalloc(sizeof(*c));
    c->server = s;
    c->ops = ops;
    c->arg = arg;
    c->is_mixed = opts->is_mixed || opts->is_http_only;
    c->is_http_only = opts->is_http_only;
    c->is_grpc_only = opts->is_grpc_only || ops->on_http_request == NULL;
    c->quota = opts->quota;
    c->yield_at_ns = UINT64_MAX;
    list_init(&c->ready);
    list_init(&c->partial_calls);
    list_init(&c->window_waiters);
    list_init(&c->decompress_queue);
    list_node_init(&c->decompress_node);
    struct h2_options o = h2_options_of(c);
    int err = h2_session_create(&o, s->pool, &session_ops, c, &c->h2);
    if (err != 0) {
        mem_free(c);
        return err;
    }
    c->peer = mem_strdup(opts->peer != NULL ? opts->peer : "");
    c->common_name = opts->common_name != NULL ? mem_strdup(opts->common_name) : NULL;
    *out = c;
    return 0;
}

bool grpc_conn_cancel_calls(struct grpc_conn *c, size_t max)
{
    ensure(!c->is_in_session);
    c->is_in_session = true; /* suppresses on_want_write */
    h2_session_end_streams(c->h2, max);
    c->is_in_session = false;
    return h2_session_stream_count(c->h2) == 0;
}

void grpc_conn_destroy(struct grpc_conn *c)
{
    if (c == NULL) {
        return;
    }
    ensure(!c->is_in_session);
    c->is_in_session = true; /* suppresses on_want_write */
    h2_session_destroy(c->h2);
    ensure(list_is_empty(&c->ready) && list_is_empty(&c->partial_calls) && c->partial_bytes == 0);
    ensure(list_is_empty(&c->decompress_queue) && list_is_empty(&c->window_waiters));
    buf_deinit(&c->headers.meta);
    mem_free(c->peer);
    mem_free(c->common_name);
    mem_free(c);
}

/* ---- I/O ---- */

/* Starts the time budget for this recv. Even tiny requests can be expensive to execute. */
static void recv_begin(struct grpc_conn *c)
{
    c->now_ns = c->server->env->clock->ops->mono_ns(c->server->env->clock);
    c->now_ms = c->now_ns / 1000000;
    c->last_recv_ms = c->now_ms;
    c->yield_at_ns = (c->now_ms + LIMIT_LOOP_ITERATION_MS) * 1000000;
    c->is_in_session = true;
}

static void recv_end(struct grpc_conn *c)
{
    c->is_in_session = false;
    c->yield_at_ns = UINT64_MAX;
    if (h2_session_wants_write(c->h2) || h2_session_is_done(c->h2) ||
        h2_session_has_pending_input(c->h2)) {
        grpc_conn_mark_dirty(c);
    }
}

int grpc_conn_recv(struct grpc_conn *c, struct slice bytes)
{
    recv_begin(c);
    int err = h2_session_recv(c->h2, bytes, c->now_ms);
    recv_end(c);
    return err;
}

bool grpc_conn_has_pending_input(const struct grpc_conn *c)
{
    return h2_session_has_pending_input(c->h2);
}

int grpc_conn_resume(struct grpc_conn *c)
{
    recv_begin(c);
    int err = h2_session_resume(c->h2, c->now_ms);
    recv_end(c);
    return err;
}

/* Runs on_writable for calls that have capacity again. Must be called outside the HTTP/2
 * session. */
static void notify_writable(struct grpc_conn *c)
{
    struct list batch;
    list_init(&batch);
    while (!list_is_empty(&c->ready)) { /* a call that blocks again waits for the next send */
        struct list_node *n = list_first(&c->ready);
        list_remove(n);
        list_push_back(&batch, n);
    }
    while (!list_is_empty(&batch)) {
        struct list_node *n = list_first(&batch);
        struct grpc_call *call = LIST_ENTRY(n, struct grpc_call, ready_node);
        list_remove(n);
        if (call->is_finished || !call->is_blocked) {
            continue;
        }
        call->is_blocked = false;
        if (call->method->on_writable != NULL) {
            call->method->on_writable(call);
        }
    }
}

int grpc_conn_send(struct grpc_conn *c, struct http_out *out, size_t max)
{
    c->is_in_session = true;
    int err = h2_session_send(c->h2, out, max);
    c->is_in_session = false;
    c->is_dirty = false;
    notify_writable(c);
    return err;
}

bool grpc_conn_is_done(const struct grpc_conn *c)
{
    return h2_session_is_done(c->h2);
}

uint64_t grpc_conn_last_call_ms(const struct grpc_conn *c)
{
    return c->last_call_ms;
}

bool grpc_conn_accepts_withdrawn(const struct grpc_conn *c)
{
    return h2_session_peer_accepts_withdrawn(c->h2);
}

size_t grpc_conn_stream_count(const struct grpc_conn *c)
{
    return h2_session_stream_count(c->h2);
}

size_t grpc_conn_control_bytes(const struct grpc_conn *c)
{
    return h2_session_control_bytes(c->h2);
}

void grpc_conn_account_time(struct grpc_conn *c, const char *label)
{
    grpc_conn_yield_if_due(c, env_record_lap(c->server->env, label).now_ns);
}
