/* SPDX-License-Identifier: Apache-2.0
 *
 * One accepted connection: protocol detection, reading, flushing, timeouts and closing.
 *
 *     accepted --(TLS)--> first bytes --"PRI * HTTP/2.0"--> H2
 *                              |-- "GET / HTTP/1.1" ------> H1
 *                              +-- anything else ---------> closed without a response
 *
 * A connection is freed only after env's on_close. Until then, transport.is_closing suppresses
 * events. Its sessions are destroyed when closing begins, never from one of their own callbacks.
 */
#include <string.h>

#include "base/limits.h"
#include "base/log.h"
#include "net/internal.h"

enum { TLS_HANDSHAKE_TYPE = 22 }; /* first byte of a TLS connection */

static const struct net_transport_ops transport_ops;

static void timer_fire(struct env_timer *t);

/* ---- lifecycle ---- */

static void reject(struct net_server *s, struct env_conn *conn)
{
    s->stats.conns_refused++;
    conn->ops->close(conn, 0);
}

static void rejected_data(void *arg, struct slice bytes)
{
    (void)arg;
    (void)bytes;
}

static void rejected_event(void *arg)
{
    (void)arg;
}

static void rejected_close(void *arg, int err)
{
    (void)arg;
    (void)err;
}

static const struct env_conn_events rejected_events = {
    .on_data = rejected_data,
    .on_eof = rejected_event,
    .on_drain = rejected_event,
    .on_close = rejected_close,
};

/* The timeout for the first byte is shorter than the one for completing the headers. */
static uint64_t silence_deadline_ms(const struct net_server *s)
{
    uint64_t max_ms = s->opts.header_timeout_ms;
    return env_mono_ms(s->env) + (max_ms < LIMIT_FIRST_BYTE_MS ? max_ms : LIMIT_FIRST_BYTE_MS);
}

static void handshake_begin(struct net_conn *c)
{
    c->header_deadline_ms = env_mono_ms(c->server->env) + LIMIT_TLS_HANDSHAKE_MS;
    net_handshake_begin(c);
}

static void on_handshake_data(struct net_transport *transport, struct slice bytes)
{
    net_handshake_offload(container_of(transport, struct net_conn, transport), bytes);
}

static struct net_conn *conn_create(struct net_listener *l, struct env_conn *conn)
{
    struct net_server *s = l->server;
    struct net_conn *c = mem_zalloc(sizeof(*c));
    c->server = s;
    c->listener = l;
    c->peer = mem_strdup(conn->ops->peer_name(conn));
    c->is_tls_decided = !l->opts.has_plain || l->opts.tls == NULL;
    c->timer.fire = timer_fire;
    list_push_back(&s->conns, &c->node);
    list_node_init(&c->dirty_node);
    list_node_init(&c->handshake_node);
    list_node_init(&c->closing_node);
    return c;
}

static void conn_free(struct net_conn *c)
{
    list_remove(&c->node);
    client_quota_leave(&c->quota);
    buf_deinit(&c->sniffed);
    mem_free(c->peer);
    mem_free(c);
}

void net_conn_accept(struct net_listener *l, struct env_conn *conn)
{
    struct net_server *s = l->server;
    conn->events = &rejected_events;
    conn->arg = NULL;
    if (s->is_stopping) {
        reject(s, conn);
        return;
    }
    struct net_conn *c = conn_create(l, conn);
    struct net_tls *tls = NULL;
    bool is_tls_only = l->opts.tls != NULL && !l->opts.has_plain;
    bool is_admitted = net_conn_admit(c);
    if (is_admitted && is_tls_only) {
        tls = l->opts.tls->create(l->opts.tls->arg, c->peer);
        is_admitted = tls != NULL;
    }
    if (!is_admitted) {
        conn_free(c);
        reject(s, conn);
        return;
    }
    s->stats.conns_accepted++;
    s->stats.conns_open++;
    c->header_deadline_ms = silence_deadline_ms(s);
    net_transport_attach(&c->transport, conn, tls, &s->scratch, &transport_ops);
    if (tls != NULL) {
        handshake_begin(c);
    }
    net_conn_rearm(c);
}

bool net_conn_is_verified(const struct net_conn *c)
{
    const struct net_tls *tls = c->transport.tls;
    return tls != NULL && tls->ops->is_verified != NULL && tls->ops->is_verified(tls);
}

static void count_bytes(struct net_conn *c)
{
    c->server->stats.bytes_in += c->transport.bytes_in;
    c->server->stats.bytes_out += c->transport.bytes_out;
    c->transport.counted_bytes += c->transport.bytes_in + c->transport.bytes_out;
    c->transport.bytes_in = c->transport.bytes_out = 0;
}

/* Destroys the sessions. Each canceled call notifies its service, so a connection with many calls
 * is queued for cancellation in batches, and false is returned. */
static bool sessions_destroy(struct net_conn *c)
{
    struct net_server *s = c->server;
    if (c->h2 != NULL && grpc_conn_stream_count(c->h2) > NET_CANCEL_BATCH) {
        if (!list_node_is_linked(&c->closing_node)) {
            list_push_back(&s->closing, &c->closing_node);
            net_server_schedule_flush(s);
        }
        return false;
    }
    list_remove(&c->closing_node);
    grpc_conn_destroy(c->h2);
    c->h2 = NULL;
    if (c->req != NULL) {
        struct net_http_req *req = c->req;
        c->req = NULL;
        net_http_req_disconnected(req);
    }
    h1_server_destroy(c->h1);
    c->h1 = NULL;
    return true;
}

void net_conn_close(struct net_conn *c, uint64_t flush_ms)
{
    if (c->transport.is_closing) {
        return;
    }
    (void)sessions_destroy(c);
    net_handshake_end(c);
    net_transport_close(&c->transport, flush_ms);
}

static void conn_end(struct net_conn *c)
{
    struct net_server *s = c->server;
    if (!sessions_destroy(c)) {
        return;
    }
    if (c->timer.is_active) {
        s->env->exec->ops->timer_stop(s->env->exec, &c->timer);
    }
    if (list_node_is_linked(&c->dirty_node)) {
        list_remove(&c->dirty_node);
    }
    s->stats.conns_open--;
    count_bytes(c);
    conn_free(c);
    net_server_on_conn_freed(s);
}

static void on_closed(struct net_transport *transport, int err)
{
    (void)err;
    struct net_conn *c = container_of(transport, struct net_conn, transport);
    c->is_socket_closed = true;
    net_handshake_end(c);
    transport->tls = NULL; /* it is destroyed next, and requests may outlive it */
    conn_end(c);
}

void net_conns_cancel_calls(struct net_server *s)
{
    if (list_is_empty(&s->closing)) {
        return;
    }
    struct net_conn *c = LIST_ENTRY(list_first(&s->closing), struct net_conn, closing_node);
    bool is_done = grpc_conn_cancel_calls(c->h2, NET_CANCEL_BATCH);
    if (is_done) {
        list_remove(&c->closing_node);
    }
    if (!list_is_empty(&s->closing)) {
        net_server_schedule_flush(s);
    }
    if (is_done && c->is_socket_closed) {
        conn_end(c); /* may free the server if this was its last connection */
    } else if (is_done) {
        (void)sessions_destroy(c);
    }
}

/* ---- protocol detection ---- */

static const char h2_preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

enum sniff { SNIFF_MORE, SNIFF_H2, SNIFF_H1, SNIFF_REFUSE };

static bool is_request_line(struct slice line)
{
    if (line.len > 0 && line.data[line.len - 1] == '\r') {
        line.len--;
    }
    static const struct slice tail = SLICE_LIT(" HTTP/1.");
    if (line.len < tail.len + 3 || line.data[0] == ' ') {
        return false;
    }
    const uint8_t *at = line.data + line.len - tail.len - 1;
    return memcmp(at, tail.data, tail.len) == 0 && (at[tail.len] == '0' || at[tail.len] == '1') &&
           memchr(line.data, ' ', (size_t)(at - line.data)) != NULL;
}

static enum sniff sniff(struct slice s)
{
    size_t n = sizeof(h2_preface) - 1;
    size_t cmp = s.len < n ? s.len : n;
    if (memcmp(s.data, h2_preface, cmp) == 0) {
        return cmp == n ? SNIFF_H2 : SNIFF_MORE;
    }
    const uint8_t *eol = memchr(s.data, '\n', s.len);
    if (eol != NULL) {
        return is_request_line(slice_make(s.data, (size_t)(eol - s.data))) ? SNIFF_H1
                                                                           : SNIFF_REFUSE;
    }
    return s.len > NET_SNIFF_MAX ? SNIFF_REFUSE : SNIFF_MORE;
}

static void on_http_request(void *arg, struct h2_stream *st)
{
    net_h2_request_begin(arg, st);
}

static void on_want_write(void *arg)
{
    net_conn_mark_dirty(arg);
}

static bool is_origin_allowed(void *arg, struct slice origin, struct slice authority)
{
    return !net_conn_is_verified(arg) || !net_conn_is_cross_site(arg, origin, authority);
}

static const struct grpc_conn_ops h2_ops = {
    .on_want_write = on_want_write,
    .on_http_request = on_http_request,
    .is_origin_allowed = is_origin_allowed,
};

static bool start_h2(struct net_conn *c)
{
    if (c->server->opts.grpc == NULL) {
        return false;
    }
    struct net_tls *tls = c->transport.tls;
    struct grpc_conn_options o = {
        .is_mixed = tls != NULL,
        .is_http_only = (c->listener->opts.accept & NET_ACCEPT_GRPC) == 0,
        .is_grpc_only = (c->listener->opts.accept & NET_ACCEPT_HTTP) == 0,
        .peer = c->peer,
        .common_name = tls != NULL ? tls->ops->peer_common_name(tls) : NULL,
        .quota = &c->quota,
    };
    if (grpc_conn_create(c->server->opts.grpc, &o, &h2_ops, c, &c->h2) != 0) {
        return false;
    }
    c->proto = PROTO_H2;
    c->is_held = c->server->is_withdrawn;
    c->header_deadline_ms = c->is_held ? env_mono_ms(c->server->env) + LIMIT_WITHDRAWN_HOLD_MS : 0;
    c->tick_ms = grpc_conn_tick(c->h2, env_mono_ms(c->server->env));
    net_conn_rearm(c);
    net_conn_mark_dirty(c);
    return true;
}

static bool start_h1(struct net_conn *c)
{
    if ((c->listener->opts.accept & NET_ACCEPT_HTTP) == 0) {
        return false;
    }
    c->h1 = h1_server_create(&net_h1_ops, c);
    c->proto = PROTO_H1;
    return true;
}

/* On a port that serves both TLS and plaintext, detects TLS by the first byte. Returns true if it
 * consumed `bytes`. */
static bool maybe_start_tls(struct net_conn *c, struct slice bytes)
{
    if (c->is_tls_decided) {
        return false;
    }
    c->is_tls_decided = true;
    if (bytes.data[0] != TLS_HANDSHAKE_TYPE) {
        return false;
    }
    const struct net_tls_factory *f = c->listener->opts.tls;
    struct net_tls *tls = f->create(f->arg, c->peer);
    if (tls == NULL) {
        net_conn_close(c, 0);
        return true;
    }
    net_transport_start_tls(&c->transport, tls);
    handshake_begin(c);
    net_conn_rearm(c);
    net_transport_feed(&c->transport, bytes);
    return true;
}

/* Detects a TLS client on a plaintext port. etcd closes silently; we log the wrong scheme. */
static bool is_tls_on_plain(struct net_conn *c, struct slice bytes)
{
    if (c->listener->opts.tls != NULL || c->sniffed.len > 0 ||
        bytes.data[0] != TLS_HANDSHAKE_TYPE) {
        return false;
    }
    if (net_server_may_log(c->server, c->peer)) {
        log_warn(
            c->listener->opts.is_peer ? "rejected connection on peer endpoint"
                                      : "rejected connection on client endpoint",
            LOG_STR("remote-addr", c->peer), LOG_STR("server-name", ""),
            LOG_STR(
                "error",
                "the client uses TLS (https://), but this address serves plain HTTP (http://)"));
    }
    return true;
}

static void session_recv(struct net_conn *c, struct slice bytes);

static void detect_protocol(struct net_conn *c, struct slice bytes)
{
    if (is_tls_on_plain(c, bytes)) {
        net_conn_close(c, 0);
        return;
    }
    buf_append_slice(&c->sniffed, bytes);
    enum sniff result = sniff(buf_slice(&c->sniffed));
    if (result == SNIFF_MORE) {
        return;
    }
    bool ok;
    if (result == SNIFF_H2) {
        ok = start_h2(c);
    } else if (result == SNIFF_H1) {
        ok = start_h1(c);
    } else {
        ok = false;
    }
    if (!ok) {
        net_conn_close(c, 0);
        return;
    }
    struct buf sniffed = c->sniffed;
    buf_init(&c->sniffed);
    session_recv(c, buf_slice(&sniffed));
    buf_deinit(&sniffed);
}

/* With TLS, ALPN selects the protocol, and the default is HTTP/1 (client-api 4.1). */
static void on_ready(struct net_transport *transport)
{
    struct net_conn *c = container_of(transport, struct net_conn, transport);
    if (transport->tls == NULL) {
        return;
    }
    net_handshake_end(c);
    c->header_deadline_ms = silence_deadline_ms(c->server);
    c->has_received = false;
    client_quota_set_identity(
        &c->quota, slice_cstr(transport->tls->ops->peer_common_name(transport->tls)), false);
    if (c->listener->opts.is_peer && net_conn_is_verified(c)) {
        /* Callers without a certificate must not displace Raft streams, from any number of addresses. */
        client_quota_exempt_from_eviction(&c->quota);
    }
    bool is_h2 = strcmp(transport->tls->ops->alpn(transport->tls), "h2") == 0;
    if (!(is_h2 ? start_h2(c) : start_h1(c))) {
        net_conn_close(c, 0);
    } else {
        net_conn_rearm(c);
    }
}

/* ---- reading ---- */

static void session_recv(struct net_conn *c, struct slice bytes)
{
    if (c->proto == PROTO_H2) {
        if (grpc_conn_recv(c->h2, bytes) != 0) {
            net_conn_flush(c); /* send any queued GOAWAY */
            net_conn_close(c, NET_CLOSE_FLUSH_MS);
        } else if (c->is_held) {
            net_conn_mark_dirty(c); /* the session reports its unsent output only once */
        }
        return;
    }
    c->body_bytes += bytes.len;
    h1_server_recv(c->h1, bytes);
    c->request_memory.headers = h1_server_input_bytes(c->h1);
    if (!net_request_memory_add(c, &c->request_memory,
                                h1_server_is_receiving(c->h1) ? bytes.len : 0)) {
        net_conn_close(c, 0);
        return;
    }
    net_conn_rearm(c);
    net_conn_mark_dirty(c);
}

static void on_bytes(struct net_transport *transport, struct slice bytes)
{
    struct net_conn *c = container_of(transport, struct net_conn, transport);
    if (!c->has_received && c->proto != PROTO_H2) {
        c->has_received = true;
        c->header_deadline_ms = env_mono_ms(c->server->env) + c->server->opts.header_timeout_ms;
        net_conn_rearm(c);
    }
    if (c->proto != PROTO_NONE) {
        session_recv(c, bytes);
    } else if (bytes.len > 0 && !maybe_start_tls(c, bytes)) {
        detect_protocol(c, bytes);
    }
}

/* Like Go's server, treats the end of input as a disconnect: flushes finished responses and cancels
 * the rest. */
static void on_eof(struct net_transport *transport)
{
    struct net_conn *c = container_of(transport, struct net_conn, transport);
    if (c->proto == PROTO_NONE) {
        net_conn_close(c, 0);
        return;
    }
    c->is_eof = true;
    net_conn_mark_dirty(c);
}

static void on_drain(struct net_transport *transport)
{
    net_conn_mark_dirty(container_of(transport, struct net_conn, transport));
}

static const struct net_transport_ops transport_ops = {
    .on_ready = on_ready,
    .on_bytes = on_bytes,
    .on_eof = on_eof,
    .on_drain = on_drain,
    .on_closed = on_closed,
    .on_handshake_data = on_handshake_data,
    .on_dns_check = net_handshake_check_dns,
};

/* ---- writing ---- */

/* Collects output and writes it. Returns the bytes written, or 0 if there were none or the
 * connection closed. */
static size_t flush_once(struct net_conn *c, size_t max)
{
    struct http_out *out = &c->server->scratch.out;
    http_out_reset(out);
    int err = 0;
    if (c->h2 != NULL) {
        err = grpc_conn_send(c->h2, out, max);
    } else if (c->h1 != NULL) {
        h1_server_send(c->h1, out);
    }
    size_t bytes = out->bytes;
    net_transport_write(&c->transport, out);
    if (c->h1 != NULL) {
        h1_server_sent(c->h1);
    }
    http_out_reset(out);
    if (err != 0) {
        net_conn_close(c, NET_CLOSE_FLUSH_MS);
    }
    return c->transport.is_closing ? 0 : bytes;
}

static bool session_is_done(const struct net_conn *c)
{
    return (c->h2 != NULL && grpc_conn_is_done(c->h2)) ||
           (c->h1 != NULL && h1_server_is_done(c->h1) && h1_server_queued(c->h1) == 0);
}

static void set_pause(struct net_conn *c)
{
    /* Backpressure: stop reading when writing stops, or responses would pile up. */
    bool is_full = net_transport_queued(&c->transport) >= LIMIT_UNSENT_SOCKET;
    bool no_read = c->h1 != NULL ? !h1_server_wants_read(c->h1)
                                 : c->h2 != NULL && grpc_conn_has_pending_input(c->h2);
    net_transport_pause(&c->transport, is_full || no_read);
}

/* Ends the silence toward a client that does not wait for our SETTINGS, or that has asked for them
 * (net_server_set_withdrawn). */
static void maybe_release(struct net_conn *c)
{
    if (c->is_held && (!c->server->is_withdrawn || grpc_conn_last_call_ms(c->h2) != 0 ||
                       grpc_conn_accepts_withdrawn(c->h2))) {
        c->is_held = false;
        c->header_deadline_ms = 0;
        net_conn_rearm(c);
    }
}

void net_conn_flush(struct net_conn *c)
{
    if (c->transport.is_closing) {
        return;
    }
    size_t sent = 0, bytes = 1;
    size_t budget = net_conn_flush_budget(c);
    bool is_broken =
        c->h2 != NULL && grpc_conn_has_pending_input(c->h2) && grpc_conn_resume(c->h2) != 0;
    count_bytes(c);
    maybe_release(c);
    while (!c->is_held && bytes > 0 && sent < budget &&
           net_transport_queued(&c->transport) < LIMIT_UNSENT_SOCKET) {
        bytes = flush_once(c, budget - sent); /* until the session has no more output */
        sent += bytes;
    }
    if (c->transport.is_closing) {
        return;
    }
    if (sent >= budget) {
        net_conn_mark_dirty(c); /* continue after the other connections */
    }
    net_conn_charge_unsent(c);
    count_bytes(c);
    if (c->h1 != NULL) {
        c->request_memory.headers = h1_server_input_bytes(c->h1);
        is_broken = !net_request_memory_charge(c, &c->request_memory);
    }
    if (c->req != NULL) {
        net_http_req_maybe_writable(c->req);
    } else if (c->h1 != NULL) {
        net_conn_rearm(c); /* an asynchronous response may have started the next request */
    }
    if (c->is_eof || is_broken || session_is_done(c)) {
        net_conn_close(c, NET_CLOSE_FLUSH_MS);
        return;
    }
    if (c->h2 != NULL && grpc_conn_has_pending_input(c->h2)) {
        net_conn_mark_dirty(c); /* continue after the other connections */
    }
    set_pause(c);
}

/* ---- timers ---- */

void net_conn_rearm(struct net_conn *c)
{
    struct env *env = c->server->env;
    if (c->proto == PROTO_H1) {
        bool awaits_headers = c->h1 != NULL && c->req == NULL && !h1_server_is_done(c->h1) &&
                              (!h1_server_is_idle(c->h1) || !c->has_received);
        bool was_in_body = c->is_in_body;
        c->is_in_body = c->h1 != NULL && c->req != NULL && h1_server_is_receiving(c->h1);
        if (c->is_in_body && was_in_body && c->body_bytes < LIMIT_REQUEST_PROGRESS_BYTES) {
            /* Too little progress: keep the deadline. */
        } else if (c->is_in_body) {
            c->body_bytes = 0;
            c->header_deadline_ms = env_mono_ms(env) + LIMIT_REQUEST_STALL_MS;
        } else if (!awaits_headers) {
            c->header_deadline_ms = 0;
        } else if (c->header_deadline_ms == 0) {
            c->header_deadline_ms = env_mono_ms(env) + c->server->opts.header_timeout_ms;
        }
    }
    uint64_t at = c->header_deadline_ms != 0 ? c->header_deadline_ms : c->tick_ms;
    if (at == 0) {
        if (c->timer.is_active) {
            env->exec->ops->timer_stop(env->exec, &c->timer);
        }
        return;
    }
    uint64_t now = env_mono_ms(env);
    env->exec->ops->timer_start(env->exec, &c->timer, at > now ? at - now : 0);
}

static void timer_fire(struct env_timer *t)
{
    struct net_conn *c = container_of(t, struct net_conn, timer);
    uint64_t now = env_mono_ms(c->server->env);
    if (c->transport.is_closing) {
        return;
    }
    if (c->header_deadline_ms != 0 && now >= c->header_deadline_ms) {
        if (list_node_is_linked(&c->handshake_node)) {
            net_handshake_reject(c, "TLS handshake timeout");
        }
        net_conn_close(c, 0);
        return;
    }
    if (c->tick_ms != 0 && now >= c->tick_ms) {
        c->tick_ms = grpc_conn_tick(c->h2, now);
        if (c->tick_ms == 0) {
            net_conn_close(c, 0);
            return;
        }
    }
    net_conn_rearm(c);
}

void net_conn_drain(struct net_conn *c)
{
    if (c->transport.is_closing || c->is_draining) {
        return;
    }
    c->is_draining = true;
    if (c->h2 != NULL && !c->is_held) {
        grpc_conn_drain(c->h2);
    } else if (c->h1 != NULL) {
        h1_server_drain(c->h1);
        net_conn_mark_dirty(c);
    } else {
        net_conn_close(c, 0);
    }
}
