/* SPDX-License-Identifier: Apache-2.0
 *
 * net/conn: one accepted connection: protocol choice, reading with bounds, flushing, timers, end.
 *
 *     accepted --(TLS)--> first bytes --"PRI * HTTP/2.0"--> H2
 *                              |-- "GET / HTTP/1.1" ------> H1
 *                              +-- anything else ---------> closed without a byte
 *
 * A connection dies in one place only: env's on_close.  Until then `link.is_closing` keeps events
 * away; sessions are destroyed when closing begins, never from inside one of their callbacks.
 */
#include <string.h>

#include "base/limits.h"
#include "base/log.h"
#include "net/server_private.h"

enum { TLS_HANDSHAKE_TYPE = 22 }; /* first byte of a TLS connection */

static const struct net_link_ops link_ops;

static void timer_fire(struct env_timer *t);

/* ---- life ---- */

static void refuse(struct net_server *s, struct env_conn *conn)
{
    s->stats.conns_refused++;
    conn->ops->close(conn, 0);
}

static void refused_data(void *arg, struct slice bytes)
{
    (void)arg;
    (void)bytes;
}

static void refused_event(void *arg)
{
    (void)arg;
}

static void refused_close(void *arg, int err)
{
    (void)arg;
    (void)err;
}

static const struct env_conn_events refused_events = {
    .on_data = refused_data,
    .on_eof = refused_event,
    .on_drain = refused_event,
    .on_close = refused_close,
};

/* Who says nothing after connecting has less time than who is in the middle of a request head. */
static uint64_t silence_deadline_ms(const struct net_server *s)
{
    uint64_t max_ms = s->opts.header_timeout_ms;
    return env_mono_ms(s->env) + (max_ms < LIMIT_SILENT_MS ? max_ms : LIMIT_SILENT_MS);
}

static void handshake_begin(struct net_conn *c)
{
    c->header_deadline_ms = env_mono_ms(c->server->env) + LIMIT_TLS_HANDSHAKE_MS;
    net_shake_begin(c);
}

static void on_flight(struct net_link *link, struct slice bytes)
{
    net_shake_fly(container_of(link, struct net_conn, link), bytes);
}

static void on_asked(struct net_link *link)
{
    struct net_conn *c = container_of(link, struct net_conn, link);
    if (c->listener->opts.address_has_name != NULL) {
        net_shake_ask(c);
    } else {
        net_link_answer(link, false);
    }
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
    list_node_init(&c->shake_node);
    list_node_init(&c->end_node);
    return c;
}

static void conn_free(struct net_conn *c)
{
    list_remove(&c->node);
    http_share_leave(&c->share);
    buf_deinit(&c->sniffed);
    mem_free(c->peer);
    mem_free(c);
}

void net_conn_accept(struct net_listener *l, struct env_conn *conn)
{
    struct net_server *s = l->server;
    conn->events = &refused_events;
    conn->arg = NULL;
    if (s->is_stopping) {
        refuse(s, conn);
        return;
    }
    struct net_conn *c = conn_create(l, conn);
    struct net_tls *tls = NULL;
    bool is_tls_only = l->opts.tls != NULL && !l->opts.has_plain;
    bool is_taken = net_conn_has_room(c);
    if (is_taken && is_tls_only) {
        tls = l->opts.tls->create(l->opts.tls->arg, c->peer);
        is_taken = tls != NULL;
    }
    if (!is_taken) {
        conn_free(c);
        refuse(s, conn);
        return;
    }
    s->stats.conns_accepted++;
    s->stats.conns_open++;
    c->header_deadline_ms = silence_deadline_ms(s);
    net_link_attach(&c->link, conn, tls, &s->scratch, &link_ops);
    if (tls != NULL) {
        handshake_begin(c);
    }
    net_conn_rearm(c);
}

static void count_bytes(struct net_conn *c)
{
    c->server->stats.bytes_in += c->link.bytes_in;
    c->server->stats.bytes_out += c->link.bytes_out;
    c->link.bytes_in = c->link.bytes_out = 0;
}

/* Each call that ends is told to whoever knows it, so that a client's tens of thousands take more
 * than one turn.  False: there are more. */
static bool sessions_destroy(struct net_conn *c)
{
    struct net_server *s = c->server;
    if (c->h2 != NULL && grpc_conn_stream_count(c->h2) > NET_CALLS_ENDED) {
        if (!list_node_is_linked(&c->end_node)) {
            list_push_back(&s->ending, &c->end_node);
            net_server_turn_soon(s);
        }
        return false;
    }
    list_remove(&c->end_node);
    grpc_conn_destroy(c->h2);
    c->h2 = NULL;
    if (c->req != NULL) {
        struct net_http_req *req = c->req;
        c->req = NULL;
        net_http_req_gone(req);
    }
    h1_server_destroy(c->h1);
    c->h1 = NULL;
    return true;
}

void net_conn_close(struct net_conn *c, uint64_t flush_ms)
{
    if (c->link.is_closing) {
        return;
    }
    (void)sessions_destroy(c);
    net_shake_end(c);
    net_link_close(&c->link, flush_ms);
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
    net_server_conn_gone(s);
}

static void on_closed(struct net_link *link, int err)
{
    (void)err;
    struct net_conn *c = container_of(link, struct net_conn, link);
    c->is_gone = true;
    net_shake_end(c);
    link->tls = NULL; /* it goes now, and requests may have a while to live */
    conn_end(c);
}

void net_conns_end(struct net_server *s)
{
    if (list_is_empty(&s->ending)) {
        return;
    }
    struct net_conn *c = LIST_ENTRY(list_first(&s->ending), struct net_conn, end_node);
    bool is_over = grpc_conn_end_some(c->h2, NET_CALLS_ENDED);
    if (is_over) {
        list_remove(&c->end_node);
    }
    if (!list_is_empty(&s->ending)) {
        net_server_turn_soon(s);
    }
    if (is_over && c->is_gone) {
        conn_end(c); /* the server may go with its last one */
    } else if (is_over) {
        (void)sessions_destroy(c);
    }
}

/* ---- protocol choice ---- */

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
    net_conn_dirty(arg);
}

static const struct grpc_conn_ops h2_ops = {
    .on_want_write = on_want_write,
    .on_http_request = on_http_request,
};

static bool start_h2(struct net_conn *c)
{
    if ((c->listener->opts.accept & NET_ACCEPT_GRPC) == 0 || c->server->opts.grpc == NULL) {
        return false;
    }
    struct net_tls *tls = c->link.tls;
    struct grpc_conn_options o = {
        .is_mixed = tls != NULL,
        .peer = c->peer,
        .common_name = tls != NULL ? tls->ops->peer_common_name(tls) : NULL,
        .share = &c->share,
    };
    if (grpc_conn_create(c->server->opts.grpc, &o, &h2_ops, c, &c->h2) != 0) {
        return false;
    }
    c->proto = PROTO_H2;
    c->header_deadline_ms = 0;
    c->tick_ms = grpc_conn_tick(c->h2, env_mono_ms(c->server->env));
    net_conn_rearm(c);
    net_conn_dirty(c);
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

/* On a port that serves both, a TLS record begins with 22 (handshake). True: bytes were used. */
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
    net_link_start_tls(&c->link, tls);
    handshake_begin(c);
    net_conn_rearm(c);
    net_link_feed(&c->link, bytes);
    return true;
}

/* etcd closes such a connection in silence; that the scheme is wrong should be found in the log. */
static bool is_tls_on_plain(struct net_conn *c, struct slice bytes)
{
    if (c->listener->opts.tls != NULL || c->sniffed.len > 0 ||
        bytes.data[0] != TLS_HANDSHAKE_TYPE) {
        return false;
    }
    log_warn(c->listener->opts.is_peer ? "rejected connection on peer endpoint"
                                       : "rejected connection on client endpoint",
             LOG_STR("remote-addr", c->peer), LOG_STR("server-name", ""),
             LOG_STR("error", "the client speaks TLS (https://), this address is plain text "
                              "(http://)"));
    return true;
}

static void session_recv(struct net_conn *c, struct slice bytes);

static void choose(struct net_conn *c, struct slice bytes)
{
    if (is_tls_on_plain(c, bytes)) {
        net_conn_close(c, 0);
        return;
    }
    buf_append_slice(&c->sniffed, bytes);
    enum sniff what = sniff(buf_slice(&c->sniffed));
    if (what == SNIFF_MORE) {
        return;
    }
    bool ok = what == SNIFF_H2 ? start_h2(c) : what == SNIFF_H1 ? start_h1(c) : false;
    if (!ok) {
        net_conn_close(c, 0);
        return;
    }
    struct buf held = c->sniffed;
    buf_init(&c->sniffed);
    session_recv(c, buf_slice(&held));
    buf_deinit(&held);
}

/* After a TLS handshake ALPN decides; without ALPN it is HTTP/1 (client-api 4.1). */
static void on_ready(struct net_link *link)
{
    struct net_conn *c = container_of(link, struct net_conn, link);
    if (link->tls == NULL) {
        return;
    }
    net_shake_end(c);
    c->header_deadline_ms = silence_deadline_ms(c->server);
    c->is_heard = false;
    http_share_name(&c->share, slice_cstr(link->tls->ops->peer_common_name(link->tls)), false);
    bool is_h2 = strcmp(link->tls->ops->alpn(link->tls), "h2") == 0;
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
            net_conn_flush(c); /* a GOAWAY that says why */
            net_conn_close(c, NET_CLOSE_FLUSH_MS);
        }
        return;
    }
    c->body_bytes += bytes.len;
    h1_server_recv(c->h1, bytes);
    c->begun.head = h1_server_input_bytes(c->h1);
    if (!net_begun_add(c, &c->begun, h1_server_wants_more(c->h1) ? bytes.len : 0)) {
        net_conn_close(c, 0);
        return;
    }
    net_conn_rearm(c);
    net_conn_dirty(c);
}

static void on_bytes(struct net_link *link, struct slice bytes)
{
    struct net_conn *c = container_of(link, struct net_conn, link);
    if (!c->is_heard && c->proto != PROTO_H2) {
        c->is_heard = true;
        c->header_deadline_ms = env_mono_ms(c->server->env) + c->server->opts.header_timeout_ms;
        net_conn_rearm(c);
    }
    if (c->proto != PROTO_NONE) {
        session_recv(c, bytes);
    } else if (bytes.len > 0 && !maybe_start_tls(c, bytes)) {
        choose(c, bytes);
    }
}

/* What was answered already leaves first; what is not, is given up: as Go's server, which takes the
 * end of input for the end of the client. */
static void on_eof(struct net_link *link)
{
    struct net_conn *c = container_of(link, struct net_conn, link);
    if (c->proto == PROTO_NONE) {
        net_conn_close(c, 0);
        return;
    }
    c->is_eof = true;
    net_conn_dirty(c);
}

static void on_drain(struct net_link *link)
{
    net_conn_dirty(container_of(link, struct net_conn, link));
}

static const struct net_link_ops link_ops = {
    .on_ready = on_ready,
    .on_bytes = on_bytes,
    .on_eof = on_eof,
    .on_drain = on_drain,
    .on_closed = on_closed,
    .on_flight = on_flight,
    .on_asked = on_asked,
};

/* ---- writing ---- */

/* One gathering and one write.  Returns its bytes; 0: nothing to write, or an error that closed. */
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
    net_link_write(&c->link, out);
    if (c->h1 != NULL) {
        h1_server_sent(c->h1);
    }
    http_out_reset(out);
    if (err != 0) {
        net_conn_close(c, NET_CLOSE_FLUSH_MS);
    }
    return c->link.is_closing ? 0 : bytes;
}

static bool session_is_done(const struct net_conn *c)
{
    return (c->h2 != NULL && grpc_conn_is_done(c->h2)) ||
           (c->h1 != NULL && h1_server_is_done(c->h1) && h1_server_queued(c->h1) == 0);
}

static void set_pause(struct net_conn *c)
{
    /* Where no more is written no more is read: answers would only gather behind it. */
    bool is_full = net_link_queued(&c->link) >= LIMIT_UNSENT_SMALL;
    bool no_read =
        c->h1 != NULL ? !h1_server_wants_read(c->h1) : c->h2 != NULL && grpc_conn_has_rest(c->h2);
    net_link_pause(&c->link, is_full || no_read);
}

void net_conn_flush(struct net_conn *c)
{
    if (c->link.is_closing) {
        return;
    }
    size_t sent = 0, bytes = 1;
    size_t room = net_unsent_room(c);
    bool is_broken = c->h2 != NULL && grpc_conn_has_rest(c->h2) && grpc_conn_go_on(c->h2) != 0;
    count_bytes(c);
    while (bytes > 0 && sent < room && net_link_queued(&c->link) < LIMIT_UNSENT_SMALL) {
        bytes = flush_once(c, room - sent); /* until the session has no more */
        sent += bytes;
    }
    if (c->link.is_closing) {
        return;
    }
    if (sent >= room) {
        net_conn_dirty(c); /* there may be more: behind the others, and what they send meanwhile */
    }
    net_unsent_count(c);
    count_bytes(c);
    if (c->h1 != NULL) {
        c->begun.head = h1_server_input_bytes(c->h1);
        is_broken = !net_begun_count(c, &c->begun);
    }
    if (c->req != NULL) {
        net_http_req_maybe_writable(c->req);
    } else if (c->h1 != NULL) {
        net_conn_rearm(c); /* after an answer from outside of recv the next head may have begun */
    }
    if (c->is_eof || is_broken || session_is_done(c)) {
        net_conn_close(c, NET_CLOSE_FLUSH_MS);
        return;
    }
    if (c->h2 != NULL && grpc_conn_has_rest(c->h2)) {
        net_conn_dirty(c); /* the others first */
    }
    set_pause(c);
}

/* ---- timers ---- */

void net_conn_rearm(struct net_conn *c)
{
    struct env *env = c->server->env;
    if (c->proto == PROTO_H1) {
        bool waits = c->h1 != NULL && c->req == NULL && !h1_server_is_done(c->h1) &&
                     (!h1_server_is_idle(c->h1) || !c->is_heard);
        bool was_in_body = c->is_in_body;
        c->is_in_body = c->h1 != NULL && c->req != NULL && h1_server_wants_more(c->h1);
        if (c->is_in_body && was_in_body && c->body_bytes < LIMIT_REQUEST_PACE_BYTES) {
            /* A byte a minute is no progress. */
        } else if (c->is_in_body) {
            c->body_bytes = 0;
            c->header_deadline_ms = env_mono_ms(env) + LIMIT_REQUEST_STALL_MS;
        } else if (!waits) {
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
    if (c->link.is_closing) {
        return;
    }
    if (c->header_deadline_ms != 0 && now >= c->header_deadline_ms) {
        if (list_node_is_linked(&c->shake_node)) {
            net_shake_reject(c, "TLS handshake timeout");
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
    if (c->link.is_closing || c->is_draining) {
        return;
    }
    c->is_draining = true;
    if (c->h2 != NULL) {
        grpc_conn_drain(c->h2);
    } else if (c->h1 != NULL) {
        h1_server_drain(c->h1);
        net_conn_dirty(c);
    } else {
        net_conn_close(c, 0);
    }
}
