/* SPDX-License-Identifier: Apache-2.0
 *
 * A socket with optional TLS; see transport.h.
 */
#include "net/transport.h"

enum { ALERT_FLUSH_MS = 1000, ZERO_COPY_MIN_BYTES = 64 << 10 };

void net_scratch_init(struct net_scratch *s)
{
    http_out_init(&s->out);
    buf_init(&s->plain);
    buf_init(&s->cipher);
}

void net_scratch_deinit(struct net_scratch *s)
{
    http_out_deinit(&s->out);
    buf_deinit(&s->plain);
    buf_deinit(&s->cipher);
}

static void write_parts(struct net_transport *t, const struct slice *parts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        t->bytes_out += parts[i].len;
    }
    t->conn->ops->write(t->conn, parts, count);
}

static void write_cipher(struct net_transport *t, struct slice s)
{
    if (s.len > 0) {
        write_parts(t, &s, 1);
    }
}

static void become_up(struct net_transport *t)
{
    t->is_up = true;
    t->ops->on_ready(t);
}

/* ---- receiving ---- */

/* Starts the reverse DNS check if the handshake needs one. Reading pauses until it completes. */
static void maybe_start_dns_check(struct net_transport *t)
{
    const char *host;
    struct buf names = BUF_INIT;
    if (t->tls->ops->needs_dns_check != NULL &&
        t->tls->ops->needs_dns_check(t->tls, &host, &names)) {
        t->awaits_dns_check = true;
        t->conn->ops->read_pause(t->conn);
        if (t->ops->on_dns_check != NULL) {
            t->ops->on_dns_check(t);
        } else {
            net_transport_dns_check_done(t, false);
        }
    }
    buf_deinit(&names);
}

static void handle_feed_result(struct net_transport *t, int err, struct slice plain,
                               struct slice cipher)
{
    write_cipher(t, cipher);
    if (err < 0 && err != ERR_END) {
        net_transport_close(t, ALERT_FLUSH_MS);
        return;
    }
    if (!t->is_up && t->tls->ops->is_ready(t->tls)) {
        become_up(t);
    } else if (!t->is_up) {
        maybe_start_dns_check(t);
    }
    if (t->is_up && plain.len > 0 && !t->is_closing) {
        t->ops->on_bytes(t, plain);
    }
    if (err == ERR_END && !t->is_closing) {
        t->ops->on_eof(t);
    }
}

static void tls_feed(struct net_transport *t, struct slice bytes)
{
    struct net_scratch *s = t->scratch;
    if (t->ops->on_handshake_data != NULL && !t->tls->ops->is_ready(t->tls)) {
        t->is_offloaded = true;
        t->conn->ops->read_pause(t->conn);
        t->ops->on_handshake_data(t, bytes);
        return;
    }
    buf_clear(&s->plain);
    buf_clear(&s->cipher);
    int err = t->tls->ops->feed(t->tls, bytes, &s->plain, &s->cipher);
    handle_feed_result(t, err, buf_slice(&s->plain), buf_slice(&s->cipher));
}

/* Resumes reading and first processes the input that arrived in the meantime. */
static void resume_reading(struct net_transport *t)
{
    struct buf backlog = t->backlog;
    buf_init(&t->backlog);
    if (!t->is_paused) {
        t->conn->ops->read_resume(t->conn);
    }
    tls_feed(t, buf_slice(&backlog));
    buf_deinit(&backlog);
}

void net_transport_handshake_done(struct net_transport *t, int err, struct slice plain,
                                  struct slice cipher)
{
    t->is_offloaded = false;
    if (t->is_closing) {
        return;
    }
    handle_feed_result(t, err, plain, cipher);
    if (t->is_closing || t->awaits_dns_check) {
        return;
    }
    if (t->backlog.len > 0) {
        resume_reading(t);
    } else if (!t->is_paused) {
        t->conn->ops->read_resume(t->conn);
    }
}

void net_transport_dns_check_done(struct net_transport *t, bool is_match)
{
    t->awaits_dns_check = false;
    if (t->is_closing) {
        return;
    }
    t->tls->ops->dns_check_done(t->tls, is_match);
    if (is_match) {
        resume_reading(t);
    } else {
        net_transport_close(t, ALERT_FLUSH_MS);
    }
}

const char *net_transport_tls_error(const struct net_transport *t)
{
    return t->tls == NULL ? "" : t->tls->ops->error_text(t->tls);
}

void net_transport_feed(struct net_transport *t, struct slice bytes)
{
    if (t->is_closing) {
        return;
    }
    if (t->tls == NULL) {
        t->ops->on_bytes(t, bytes);
    } else if (t->is_offloaded || t->awaits_dns_check) {
        buf_append_slice(&t->backlog, bytes);
    } else {
        tls_feed(t, bytes);
    }
}

static void on_data(void *arg, struct slice bytes)
{
    struct net_transport *t = arg;
    t->bytes_in += bytes.len;
    net_transport_feed(t, bytes);
}

static void on_eof(void *arg)
{
    struct net_transport *t = arg;
    if (!t->is_closing) {
        t->ops->on_eof(t);
    }
}

static void on_drain(void *arg)
{
    struct net_transport *t = arg;
    if (!t->is_closing) {
        t->ops->on_drain(t);
    }
}

static void on_close(void *arg, int err)
{
    struct net_transport *t = arg;
    struct net_tls *tls = t->is_offloaded ? NULL : t->tls;
    t->is_closing = true;
    t->conn = NULL;
    buf_deinit(&t->backlog);
    t->ops->on_closed(t, err); /* may free the transport */
    if (tls != NULL) {
        tls->ops->destroy(tls);
    }
}

static const struct env_conn_events transport_events = {
    .on_data = on_data,
    .on_eof = on_eof,
    .on_drain = on_drain,
    .on_close = on_close,
};

/* The first on_drain of an outgoing connection means that it is connected (env.h). */
static void on_connected(void *arg)
{
    struct net_transport *t = arg;
    if (t->is_closing) {
        return;
    }
    t->conn->events = &transport_events;
    t->is_connected = true;
    if (t->tls != NULL) {
        tls_feed(t, SLICE_NULL);
    } else {
        become_up(t);
    }
}

static const struct env_conn_events connect_events = {
    .on_data = on_data,
    .on_eof = on_eof,
    .on_drain = on_connected,
    .on_close = on_close,
};

/* ---- lifecycle ---- */

static void transport_init(struct net_transport *t, struct net_tls *tls,
                           struct net_scratch *scratch, const struct net_transport_ops *ops)
{
    *t = (struct net_transport){.tls = tls, .scratch = scratch, .ops = ops};
}

void net_transport_attach(struct net_transport *t, struct env_conn *conn, struct net_tls *tls,
                          struct net_scratch *scratch, const struct net_transport_ops *ops)
{
    transport_init(t, tls, scratch, ops);
    t->conn = conn;
    t->is_connected = true;
    conn->events = &transport_events;
    conn->arg = t;
    if (tls == NULL) {
        become_up(t);
    }
}

int net_transport_connect(struct net_transport *t, struct env *env, const char *addr,
                          uint64_t timeout_ms, struct net_tls *tls, struct net_scratch *scratch,
                          const struct net_transport_ops *ops)
{
    transport_init(t, tls, scratch, ops);
    int err = env->net->ops->connect(env->net, addr, timeout_ms, &connect_events, t, &t->conn);
    if (err != 0 && tls != NULL) {
        tls->ops->destroy(tls);
        t->tls = NULL;
    }
    return err;
}

void net_transport_start_tls(struct net_transport *t, struct net_tls *tls)
{
    ensure(t->tls == NULL);
    t->tls = tls;
    t->is_up = false;
}

/* ---- sending ---- */

/* Output owned by the socket during a zero-copy write. Either `out` or `cipher` is used. */
struct write_buffer {
    struct env_pinned_buf base;
    struct http_out out;
    struct buf cipher;
    struct slice cipher_slice; /* all of `cipher` */
};

static void write_buffer_drop(struct env_pinned_buf *base)
{
    struct write_buffer *k = container_of(base, struct write_buffer, base);
    http_out_deinit(&k->out);
    buf_deinit(&k->cipher);
    mem_free(k);
}

static struct write_buffer *write_buffer_create(void)
{
    struct write_buffer *k = mem_zalloc(sizeof(*k));
    k->base.release = write_buffer_drop;
    http_out_init(&k->out);
    return k;
}

static bool can_zero_copy(const struct net_transport *t, size_t bytes)
{
    return bytes >= ZERO_COPY_MIN_BYTES && t->conn->ops->write_zero_copy != NULL;
}

static void write_encrypted(struct net_transport *t)
{
    struct buf *cipher = &t->scratch->cipher;
    if (!can_zero_copy(t, cipher->len)) {
        write_cipher(t, buf_slice(cipher));
        return;
    }
    struct write_buffer *k = write_buffer_create();
    k->cipher = *cipher;
    k->cipher_slice = buf_slice(&k->cipher);
    buf_init(cipher);
    t->bytes_out += k->cipher_slice.len;
    t->conn->ops->write_zero_copy(t->conn, &k->cipher_slice, 1, &k->base);
}

void net_transport_write(struct net_transport *t, struct http_out *out)
{
    if (t->is_closing || out->bytes == 0) {
        return;
    }
    if (t->tls != NULL) {
        buf_clear(&t->scratch->cipher);
        /* a zero-copy write may have taken the buffer */
        buf_reserve(&t->scratch->cipher, out->bytes + out->bytes / 64);
        if (t->tls->ops->encrypt(t->tls, out->parts, out->count, &t->scratch->cipher) < 0) {
            net_transport_close(t, 0);
            return;
        }
        write_encrypted(t);
    } else if (!out->has_borrowed && can_zero_copy(t, out->bytes)) {
        struct write_buffer *k = write_buffer_create();
        k->out = *out;
        http_out_init(out);
        t->bytes_out += k->out.bytes;
        t->conn->ops->write_zero_copy(t->conn, k->out.parts, k->out.count, &k->base);
    } else {
        write_parts(t, out->parts, out->count);
    }
}

size_t net_transport_queued(const struct net_transport *t)
{
    return t->conn == NULL ? 0 : t->conn->ops->queued(t->conn);
}

void net_transport_pause(struct net_transport *t, bool paused)
{
    if (t->is_closing || t->is_paused == paused) {
        return;
    }
    t->is_paused = paused;
    if (paused) {
        t->conn->ops->read_pause(t->conn);
    } else {
        t->conn->ops->read_resume(t->conn);
    }
}

void net_transport_close(struct net_transport *t, uint64_t flush_ms)
{
    if (t->is_closing) {
        return;
    }
    t->is_closing = true;
    if (t->tls != NULL && t->is_up) {
        buf_clear(&t->scratch->cipher);
        t->tls->ops->shutdown(t->tls, &t->scratch->cipher);
        write_cipher(t, buf_slice(&t->scratch->cipher));
    }
    t->conn->ops->close(t->conn, flush_ms);
}
