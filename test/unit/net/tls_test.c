/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of TLS on client and peer connections: real handshakes, handshake limits (with the toy
 * cipher), log messages and DNS checks of peer addresses.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>
#include <openssl/ssl.h>

#include "base/limits.h"
#include "base/log.h"
#include "bed.h"
#include "certs.h"
#include "net/http_client.h"
#include "net/channel.h"
#include "net/tls_profile.h"

/* ---- log capture ---- */

static struct buf log_text;

static void on_log(void *arg, const struct log_line *line)
{
    (void)arg;
    buf_printf(&log_text, "%s", line->msg);
    for (size_t i = 0; i < line->count; i++) {
        const struct log_field *f = &line->fields[i];
        if (f->kind == LOG_KIND_STR || f->kind == LOG_KIND_JSON) {
            buf_printf(&log_text, " %s=%s", f->key, (const char *)f->ptr);
        }
    }
    buf_append_byte(&log_text, '\n');
}

static int log_begin(void **state)
{
    (void)state;
    buf_clear(&log_text);
    log_sink_set(on_log, NULL);
    return 0;
}

static int log_end(void **state)
{
    (void)state;
    log_sink_set(NULL, NULL);
    buf_deinit(&log_text);
    return 0;
}

static size_t count_in_log(const char *text)
{
    size_t n = 0;
    for (const char *at = buf_cstr(&log_text); (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    return n;
}

/* ---- client and server ---- */

struct tls_fixture {
    struct certs_env files;
    struct cert ca;
    struct tls_context *server, *client;
    struct net_tls_profile listen, dial;
};

static struct tls_context *context(struct tls_fixture *s, enum tls_side side, const char *name)
{
    char cert[32], key[32];
    struct tls_context *c = NULL;
    struct buf error = BUF_INIT;
    snprintf(cert, sizeof(cert), "%s.crt", name);
    snprintf(key, sizeof(key), "%s.key", name);
    struct tls_config conf = {
        .side = side, .cert_file = cert, .key_file = key, .ca_file = "ca.crt"};
    assert_int_equal(tls_context_create(&s->files.env, &conf, &c, &error), 0);
    buf_deinit(&error);
    return c;
}

static void issue(struct tls_fixture *s, const char *name, const struct certs_spec *spec)
{
    struct cert c;
    cert_make(&c, spec, &s->ca);
    certs_env_put(&s->files, name, &c, NULL);
    cert_free(&c);
}

static void tls_fixture_init(struct tls_fixture *s, const char *client_san)
{
    *s = (struct tls_fixture){0};
    certs_env_make(&s->files);
    cert_make(&s->ca, &(struct certs_spec){.cn = "ca", .is_ca = true}, NULL);
    memfs_put(s->files.fs, "ca.crt", buf_slice(&s->ca.pem));
    issue(s, "server", &(struct certs_spec){.cn = "server", .san = "IP:127.0.0.1"});
    issue(s, "client", &(struct certs_spec){.cn = "alice", .san = client_san});
    s->server = context(s, TLS_SERVER, "server");
    s->client = context(s, TLS_CLIENT, "client");
    net_tls_profile_init(&s->listen, s->server);
    net_tls_profile_init(&s->dial, s->client);
    s->listen.alpn = s->dial.alpn = "h2";
}

static void tls_fixture_deinit(struct tls_fixture *s)
{
    tls_context_unref(s->server);
    tls_context_unref(s->client);
    cert_free(&s->ca);
    certs_env_free(&s->files);
}

struct chan {
    struct net_channel *ch;
    int ups, downs;
    char error[256];
};

static void ch_up(void *arg)
{
    ((struct chan *)arg)->ups++;
}

static void ch_down(void *arg, int err, const char *text)
{
    struct chan *c = arg;
    assert_int_not_equal(err, 0);
    c->downs++;
    snprintf(c->error, sizeof(c->error), "%s", text);
}

static const struct net_channel_events chan_events = {ch_up, NULL, ch_down};

static void chan_open(struct chan *c, struct bed *b, const struct net_tls_factory *tls)
{
    *c = (struct chan){0};
    struct net_channel_options o = {.env = &b->f->env,
                                    .addr = "127.0.0.1:2379",
                                    .tls = tls,
                                    .connect_timeout_ms = 60000,
                                    .events = &chan_events,
                                    .arg = c};
    assert_int_equal(net_channel_open(&o, &c->ch), 0);
}

struct call_result {
    struct buf got;
    bool is_done;
    enum grpc_code code;
};

static void on_message(void *arg, struct grpc_client_call *call, struct slice msg)
{
    (void)call;
    buf_append_slice(&((struct call_result *)arg)->got, msg);
}

static void on_done(void *arg, struct grpc_client_call *call, const struct grpc_status *st)
{
    (void)call;
    ((struct call_result *)arg)->is_done = true;
    ((struct call_result *)arg)->code = st->code;
}

static const struct grpc_client_call_ops result_ops = {.on_message = on_message,
                                                       .on_done = on_done};

static void send_request(struct chan *c, const char *path, struct slice msg, struct call_result *a)
{
    *a = (struct call_result){0};
    struct grpc_client_call_options o = {.path = path, .ops = &result_ops, .arg = a};
    grpc_client_request(net_channel_client(c->ch), &o, msg);
}

static void expect_alice(struct bed *b, const struct net_tls_factory *tls)
{
    static uint8_t big[300000];
    struct chan c;
    struct call_result a;
    chan_open(&c, b, tls);
    send_request(&c, "/t.S/Who", SLICE_LIT("x"), &a);
    fake_env_advance(b->f, 0); /* runs the steps of the handshake */
    assert_true(a.is_done);
    assert_string_equal(buf_cstr(&a.got), "alice");
    buf_deinit(&a.got);
    /* a large message in tiny fragments would be too slow */
    size_t len = b->f->chunk < 1000 ? 3000 : sizeof(big);
    send_request(&c, "/t.S/Echo", slice_make(big, len), &a);
    fake_env_settle(b->f);
    assert_true(a.is_done);
    assert_int_equal(a.got.len, len);
    buf_deinit(&a.got);
    net_channel_destroy(c.ch);
    fake_env_settle(b->f);
}

static void calls_work_over_tls(void **state)
{
    (void)state;
    struct tls_fixture s;
    tls_fixture_init(&s, NULL);
    for (int both = 0; both < 2; both++) {
        for (size_t chunk = 1; chunk < 100000; chunk = chunk * 60 + 1) {
            struct bed b;
            bed_make(&b, &s.listen.factory, both == 1, NET_ACCEPT_GRPC | NET_ACCEPT_HTTP);
            b.f->chunk = chunk;
            expect_alice(&b, &s.dial.factory);
            bed_free(&b);
        }
    }
    assert_int_equal(log_text.len, 0);
    tls_fixture_deinit(&s);
}

/* Sends the pending output of `ssl` to the server and passes the received bytes to `ssl`. */
static void ssl_exchange(SSL *ssl, struct fake_client *c)
{
    char *data;
    long len = BIO_get_mem_data(SSL_get_wbio(ssl), &data);
    fake_client_send(c, slice_make(data, (size_t)len));
    (void)BIO_reset(SSL_get_wbio(ssl));
    fake_env_advance(c->f, 0);
    (void)BIO_write(SSL_get_rbio(ssl), c->got.data, (int)c->got.len);
    buf_clear(&c->got);
}

/* Requests 5,000 key updates, which need 135 KB of responses. Stops if the connection ends. */
static void request_key_updates(SSL *ssl, struct fake_client *c)
{
    for (int i = 1; i <= 5000 && !c->is_eof && !c->is_closed; i++) {
        assert_int_equal(SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED), 1);
        assert_int_equal(SSL_do_handshake(ssl), 1);
        if (i % 100 == 0) {
            ssl_exchange(ssl, c);
        }
    }
}

/* TLS responds to key updates by itself, so HTTP's backpressure does not bound that output. */
static void unread_key_update_responses_close_the_connection(void **state)
{
    (void)state;
    struct tls_fixture s;
    struct bed b;
    struct cert cert;
    struct fake_client c;
    tls_fixture_init(&s, NULL);
    bed_make(&b, &s.listen.factory, false, NET_ACCEPT_GRPC | NET_ACCEPT_HTTP);
    b.f->window = 4096;
    cert_make(&cert, &(struct certs_spec){.cn = "mallory"}, &s.ca);
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(ctx);
    assert_int_equal(SSL_use_certificate(ssl, cert.x509), 1);
    assert_int_equal(SSL_use_PrivateKey(ssl, cert.key), 1);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    fake_client_open(&c, b.f);
    assert_int_equal(SSL_connect(ssl), -1);
    ssl_exchange(ssl, &c);
    assert_int_equal(SSL_connect(ssl), 1);
    ssl_exchange(ssl, &c);

    request_key_updates(ssl, &c);
    assert_false(c.is_eof || c.is_closed); /* a client that reads is not limited */
    c.conn->ops->read_pause(c.conn);
    request_key_updates(ssl, &c);
    c.conn->ops->read_resume(c.conn);
    fake_env_settle(b.f);
    assert_true(c.is_eof);

    fake_client_close(&c);
    SSL_free(ssl);
    SSL_CTX_free(ctx);
    cert_free(&cert);
    bed_free(&b);
    tls_fixture_deinit(&s);
}

/* ---- peers: HTTP/1.1 ---- */

struct http_result {
    int status, ups, downs;
    struct buf body;
    const struct net_http_client *client;
    char error[256];
};

static void result_up(void *arg)
{
    ((struct http_result *)arg)->ups++;
}

static void result_response(void *arg, const struct h1_head *head)
{
    ((struct http_result *)arg)->status = head->status;
}

static void result_body(void *arg, struct slice bytes)
{
    buf_append_slice(&((struct http_result *)arg)->body, bytes);
}

static void result_down(void *arg, int err)
{
    struct http_result *p = arg;
    (void)err;
    p->downs++;
    snprintf(p->error, sizeof(p->error), "%s", net_http_client_tls_error(p->client));
}

static void http_client_verifies_host_name(void **state)
{
    (void)state;
    static const struct net_http_client_events events = {.on_up = result_up,
                                                         .on_response = result_response,
                                                         .on_body = result_body,
                                                         .on_down = result_down};
    struct tls_fixture s;
    tls_fixture_init(&s, NULL);
    s.dial.alpn = NULL;
    s.listen.alpn = "http/1.1";
    for (int is_wrong_host = 0; is_wrong_host < 2; is_wrong_host++) {
        struct bed b;
        struct http_result p = {0};
        struct net_http_client *c;
        bed_make(&b, &s.listen.factory, false, NET_ACCEPT_HTTP);
        struct net_http_client_options o = {.env = &b.f->env,
                                            .addr =
                                                is_wrong_host ? "localhost:1" : "127.0.0.1:2379",
                                            .tls = &s.dial.factory,
                                            .events = &events,
                                            .arg = &p};
        assert_int_equal(net_http_client_open(&o, &c), 0);
        p.client = c;
        net_http_client_request(c, "GET", "/hello", NULL, 0, SLICE_NULL);
        fake_env_settle(b.f);
        assert_int_equal(p.ups, is_wrong_host ? 0 : 1);
        assert_int_equal(p.status, is_wrong_host ? 0 : 200);
        if (is_wrong_host) {
            assert_int_equal(p.downs, 1);
            assert_string_equal(p.error,
                                "tls: failed to verify certificate: x509: certificate is not valid "
                                "for any names, but wanted to match localhost");
        }
        net_http_client_destroy(c);
        fake_env_settle(b.f);
        buf_deinit(&p.body);
        bed_free(&b);
    }
    tls_fixture_deinit(&s);
}

/* Found by the chaos test. Members on a busy machine could not connect, because the handshake had to
 * finish within the 2 s of the dial timeout, and each new attempt added more load. */
static void slow_handshake_outlasts_the_dial_timeout(void **state)
{
    (void)state;
    enum { DIAL_MS = 2000 };
    static const struct net_http_client_events events = {.on_up = result_up,
                                                         .on_down = result_down};
    struct tls_fixture s;
    tls_fixture_init(&s, NULL);
    s.dial.alpn = NULL;
    s.listen.alpn = "http/1.1";
    for (int is_stuck = 0; is_stuck < 2; is_stuck++) {
        struct bed b;
        struct http_result p = {0};
        struct net_http_client *c;
        bed_make(&b, &s.listen.factory, false, NET_ACCEPT_HTTP);
        b.f->is_frozen = true;
        assert_int_equal(net_http_client_dial(&b.f->env, &s.dial.factory, "https://127.0.0.1:2380",
                                              DIAL_MS, &events, &p, &c),
                         0);
        p.client = c;
        fake_env_advance(b.f, 2 * DIAL_MS);
        assert_int_equal(p.ups + p.downs, 0);
        if (is_stuck) {
            fake_env_advance(b.f, LIMIT_TLS_HANDSHAKE_MS);
            assert_int_equal(p.downs, 1);
        }
        b.f->is_frozen = false;
        fake_env_settle(b.f);
        assert_int_equal(p.ups, is_stuck ? 0 : 1);
        net_http_client_destroy(c);
        fake_env_settle(b.f);
        bed_free(&b);
    }
    tls_fixture_deinit(&s);
}

/* ---- handshake failures ---- */

static void untrusted_client_is_rejected(void **state)
{
    (void)state;
    struct tls_fixture s, untrusted;
    struct bed b;
    struct chan c;
    struct call_result a;
    tls_fixture_init(&s, NULL);
    tls_fixture_init(&untrusted, NULL);
    /* the client trusts the server, but not the reverse */
    memfs_put(untrusted.files.fs, "ca.crt", buf_slice(&s.ca.pem));
    struct tls_context *dial = context(&untrusted, TLS_CLIENT, "client");
    untrusted.dial.context = dial;
    bed_make(&b, &s.listen.factory, false, NET_ACCEPT_GRPC);
    chan_open(&c, &b, &untrusted.dial.factory);
    send_request(&c, "/t.S/Who", SLICE_LIT("x"), &a);
    fake_env_settle(b.f);
    /* never up, although in TLS 1.3 the client's handshake completes first */
    assert_int_equal(c.ups, 0);
    assert_int_equal(c.downs, 1);
    assert_true(a.is_done && a.code == GRPC_UNAVAILABLE);
    assert_string_equal(c.error,
                        "connection error: desc = \"error reading server preface: remote error: "
                        "tls: unknown certificate authority\"");
    assert_string_equal(
        buf_cstr(&log_text),
        "rejected connection on client endpoint remote-addr=127.0.0.1:1234 "
        "server-name= error=tls: failed to verify certificate: x509: certificate "
        "signed by unknown authority (possibly because of \"certificate signature failure\")\n");
    net_channel_destroy(c.ch);
    bed_free(&b);
    tls_context_unref(dial);
    tls_fixture_deinit(&s);
    tls_fixture_deinit(&untrusted);
}

/* The TLS session is freed with the connection, but the channel lives until it is destroyed. */
static void closed_channel_has_no_certificate_expiry(void **state)
{
    (void)state;
    struct tls_fixture s;
    struct bed b;
    struct chan c;
    tls_fixture_init(&s, NULL);
    bed_make(&b, &s.listen.factory, false, NET_ACCEPT_GRPC);
    chan_open(&c, &b, &s.dial.factory);
    fake_env_advance(b.f, 0);
    assert_int_equal(c.ups, 1);
    assert_true(net_channel_peer_cert_expiry_s(c.ch) > 0);
    net_server_stop(b.net, 0, bed_on_stopped, &b);
    fake_env_advance(b.f, 1000);
    assert_int_equal(c.downs, 1);
    assert_int_equal(net_channel_peer_cert_expiry_s(c.ch), 0);
    net_channel_destroy(c.ch);
    bed_free(&b);
    tls_fixture_deinit(&s);
}

static void scheme_mismatch_is_reported(void **state)
{
    (void)state;
    struct tls_fixture s;
    struct bed b;
    struct chan c;
    tls_fixture_init(&s, NULL);
    bed_make(&b, &s.listen.factory, false, NET_ACCEPT_GRPC);
    chan_open(&c, &b, NULL); /* plaintext client, TLS server */
    fake_env_settle(b.f);
    assert_string_equal(c.error, "connection error: desc = \"error reading server preface: EOF\"");
    assert_int_equal(count_in_log("client endpoint remote-addr=127.0.0.1:1234 server-name= "
                                  "error=tls: first record does not look like a TLS handshake\n"),
                     1);
    net_channel_destroy(c.ch);
    bed_free(&b);
    bed_plain(&b);
    chan_open(&c, &b, &s.dial.factory); /* TLS client, plaintext server */
    fake_env_settle(b.f);
    assert_int_equal(c.ups, 0);
    assert_string_equal(
        c.error, "connection error: desc = \"transport: authentication handshake failed: EOF\"");
    assert_int_equal(
        count_in_log("the client uses TLS (https://), but this address serves plain HTTP"), 1);
    net_channel_destroy(c.ch);
    bed_free(&b);
    tls_fixture_deinit(&s);
}

/* ---- limits ---- */

static void stalled_handshake_times_out(void **state)
{
    (void)state;
    struct toy_conf conf = {true, "h2"};
    struct net_tls_factory f = {toy_create, &conf};
    struct bed b;
    struct fake_client c;
    bed_make(&b, &f, false, NET_ACCEPT_GRPC);
    fake_client_open(&c, b.f);
    fake_client_send(&c, SLICE_LIT("\x16hel"));
    fake_env_advance(b.f, LIMIT_TLS_HANDSHAKE_MS - 1);
    assert_false(c.is_eof);
    fake_env_advance(b.f, 1);
    assert_true(c.is_eof);
    fake_client_close(&c);
    /* A connection that has completed its handshake stays open. */
    fake_client_open(&c, b.f);
    fake_client_send(&c, SLICE_LIT("\x16hello"));
    assert_memory_equal(c.got.data, "HELLO", 5);
    fake_env_advance(b.f, LIMIT_TLS_HANDSHAKE_MS * 2);
    assert_false(c.is_eof);
    fake_client_close(&c);
    bed_free(&b);
}

static struct net_server *big_server(struct fake_env *f, const struct net_tls_factory *tls)
{
    struct net_server_options ro = {.env = &f->env};
    struct net_listen_options lo = {.accept = NET_ACCEPT_HTTP, .tls = tls};
    struct net_server *s = net_server_create(&ro);
    struct net_listener *l;
    assert_int_equal(net_server_listen(s, "127.0.0.1:0", &lo, &l), 0);
    return s;
}

static void on_stopped(void *arg)
{
    ++*(int *)arg;
}

static void big_server_free(struct net_server *s, struct fake_env *f)
{
    int stopped = 0;
    net_server_stop(s, 0, on_stopped, &stopped);
    fake_env_advance(f, 10000);
    assert_int_equal(stopped, 1);
    net_server_destroy(s);
    fake_env_destroy(f);
}

/* Above the limit, the oldest unfinished handshake of the largest address is closed. */
static void oldest_handshake_is_evicted(void **state)
{
    (void)state;
    enum { COUNT = LIMIT_TLS_HANDSHAKES + 2 };
    struct toy_conf conf = {true, ""};
    struct net_tls_factory tls = {toy_create, &conf};
    struct fake_env *f = fake_env_create();
    struct net_server *s = big_server(f, &tls);
    struct fake_client *c = mem_alloc_array(COUNT, sizeof(*c));
    fake_client_open(&c[0], f);
    fake_client_send(&c[0], SLICE_LIT("\x16hello"));
    for (size_t i = 1; i < COUNT; i++) {
        f->peer_name = i == 1 ? "127.0.0.2:1234" : NULL;
        fake_client_open(&c[i], f);
    }
    fake_env_settle(f);
    assert_false(c[0].is_eof || c[1].is_eof);
    assert_true(c[2].is_eof);
    assert_false(c[3].is_eof || c[COUNT - 1].is_eof);
    fake_client_send(&c[COUNT - 1], SLICE_LIT("\x16hello"));
    fake_env_advance(f, 0);
    assert_memory_equal(c[COUNT - 1].got.data, "HELLO", 5);
    for (size_t i = 0; i < COUNT; i++) {
        fake_client_close(&c[i]);
    }
    mem_free(c);
    big_server_free(s, f);
}

static size_t handshake_jobs(struct fake_env *f)
{
    size_t count = 0;
    LIST_FOREACH (&f->jobs[ENV_THREAD_NET], n) {
        count++;
    }
    return count;
}

/* At most LIMIT_TLS_FLIGHTS handshake jobs are submitted to the network worker. The others wait in
 * order until their timeout. */
static void handshake_burst_is_processed_in_order(void **state)
{
    (void)state;
    enum { COUNT = LIMIT_TLS_FLIGHTS * 10, DONE = COUNT / 2 };
    struct fake_env *f = fake_env_create();
    struct toy_conf conf = {.is_server = true, .alpn = ""};
    struct net_tls_factory tls = {toy_create, &conf};
    struct net_server *s = big_server(f, &tls);
    struct fake_client c[COUNT];
    f->is_worker_held[ENV_THREAD_NET] = true;
    for (size_t i = 0; i < COUNT; i++) {
        fake_client_open(&c[i], f);
        fake_client_send(&c[i], SLICE_LIT("\x16hello"));
    }
    for (size_t i = 0; i < DONE; i++) {
        assert_int_equal(handshake_jobs(f), LIMIT_TLS_FLIGHTS);
        assert_int_equal(c[i].got.len, 0);
        assert_true(fake_env_run_job(f, ENV_THREAD_NET));
        fake_env_settle(f);
        assert_int_equal(c[i].got.len, 5);
    }
    fake_env_advance(f, LIMIT_TLS_HANDSHAKE_MS);
    for (size_t i = 0; i < COUNT; i++) {
        assert_int_equal(c[i].is_eof, i >= DONE);
        fake_client_close(&c[i]);
    }
    for (size_t i = 0; i < LIMIT_TLS_FLIGHTS; i++) {
        assert_true(fake_env_run_job(f, ENV_THREAD_NET)); /* submitted jobs cannot be canceled */
    }
    assert_false(fake_env_run_job(f, ENV_THREAD_NET));
    big_server_free(s, f);
}

/* A handshake job uses its connection's TLS object. The connection may close, and the server may
 * begin to stop, before the job ends. */
static void handshake_job_outlives_its_connection(void **state)
{
    (void)state;
    struct tls_fixture s;
    struct bed b;
    struct chan c;
    tls_fixture_init(&s, NULL);
    bed_make(&b, &s.listen.factory, false, NET_ACCEPT_GRPC);
    b.f->is_worker_held[ENV_THREAD_NET] = true;
    chan_open(&c, &b, &s.dial.factory);
    fake_env_advance(b.f, LIMIT_TLS_HANDSHAKE_MS);
    assert_int_equal(c.downs, 1);
    assert_int_equal(net_server_stats(b.net)->conns_open, 0);
    assert_int_equal(log_text.len, 0);
    net_server_stop(b.net, 0, bed_on_stopped, &b);
    fake_env_advance(b.f, 1000);
    assert_int_equal(b.stopped, 0);
    assert_true(fake_env_run_job(b.f, ENV_THREAD_NET));
    assert_int_equal(b.stopped, 1);
    assert_string_equal(buf_cstr(&log_text),
                        "rejected connection on client endpoint remote-addr=127.0.0.1:1234 "
                        "server-name= error=TLS handshake timeout\n");
    net_channel_destroy(c.ch);
    bed_free(&b);
    tls_fixture_deinit(&s);
}

/* ---- DNS checks ---- */

static struct env_name_check *running_check;

static int check_start(struct env_net *n, const char *ip, const struct strv *names,
                       struct env_name_check *check)
{
    (void)n;
    assert_string_equal(ip, "127.0.0.1");
    assert_int_equal(names->count, 2);
    assert_true(strv_contains(names, "a.example") && strv_contains(names, "*.b"));
    assert_null(running_check);
    check->state = running_check = check;
    return 0;
}

static void check_end(struct env_net *n, struct env_name_check *check)
{
    (void)n;
    assert_ptr_equal(check, running_check);
    check->state = running_check = NULL;
}

static void listen_with_name_check(struct bed *b, struct tls_fixture *s)
{
    static struct env_net_ops ops;
    bed_make(b, NULL, true, NET_ACCEPT_GRPC);
    ops =
        (struct env_net_ops){b->f->net.ops->listen, b->f->net.ops->connect, check_start, check_end};
    b->f->net.ops = &ops;
    net_listener_close(b->l);
    mem_free(b->f->listener);
    b->f->listener = NULL;
    struct net_listen_options lo = {
        .accept = NET_ACCEPT_GRPC, .tls = &s->listen.factory, .is_peer = true};
    assert_int_equal(net_server_listen(b->net, "127.0.0.1:0", &lo, &b->l), 0);
}

static void peer_address_is_checked_against_dns_names(void **state)
{
    (void)state;
    struct tls_fixture s;
    struct bed b;
    struct chan c;
    struct call_result a;
    tls_fixture_init(&s, "DNS:a.example,DNS:*.b");
    s.listen.checks_address = s.listen.is_peer = true;
    for (int yes = 0; yes < 2; yes++) {
        listen_with_name_check(&b, &s);
        chan_open(&c, &b, &s.dial.factory);
        send_request(&c, "/t.S/Who", SLICE_LIT("x"), &a);
        fake_env_settle(b.f);
        struct env_name_check *check = running_check;
        assert_false(a.is_done);
        check_end(NULL, check);
        check->on_done(check, yes == 1);
        fake_env_settle(b.f);
        assert_true(a.is_done);
        assert_int_equal(c.ups, yes);
        if (yes == 1) {
            assert_string_equal(buf_cstr(&a.got), "alice");
        } else {
            assert_string_equal(buf_cstr(&log_text),
                                "rejected connection on peer endpoint remote-addr=127.0.0.1:1234 "
                                "server-name= ip-addresses=[] dns-names=[\"a.example\",\"*.b\"] "
                                "error=tls: \"127.0.0.1\" does not match any of DNSNames "
                                "[\"a.example\" \"*.b\"]\n");
        }
        buf_deinit(&a.got);
        net_channel_destroy(c.ch);
        bed_free(&b);
    }
    /* The server stops before a check completes. */
    listen_with_name_check(&b, &s);
    chan_open(&c, &b, &s.dial.factory);
    fake_env_settle(b.f);
    assert_non_null(running_check);
    net_channel_destroy(c.ch);
    net_server_stop(b.net, 0, bed_on_stopped, &b);
    fake_env_advance(b.f, 1000);
    bed_free(&b);
    assert_null(running_check);
    tls_fixture_deinit(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(calls_work_over_tls, log_begin, log_end),
        cmocka_unit_test_setup_teardown(unread_key_update_responses_close_the_connection, log_begin,
                                        log_end),
        cmocka_unit_test_setup_teardown(http_client_verifies_host_name, log_begin, log_end),
        cmocka_unit_test_setup_teardown(slow_handshake_outlasts_the_dial_timeout, log_begin,
                                        log_end),
        cmocka_unit_test_setup_teardown(untrusted_client_is_rejected, log_begin, log_end),
        cmocka_unit_test_setup_teardown(closed_channel_has_no_certificate_expiry, log_begin,
                                        log_end),
        cmocka_unit_test_setup_teardown(scheme_mismatch_is_reported, log_begin, log_end),
        cmocka_unit_test_setup_teardown(stalled_handshake_times_out, log_begin, log_end),
        cmocka_unit_test_setup_teardown(oldest_handshake_is_evicted, log_begin, log_end),
        cmocka_unit_test_setup_teardown(handshake_burst_is_processed_in_order, log_begin, log_end),
        cmocka_unit_test_setup_teardown(handshake_job_outlives_its_connection, log_begin, log_end),
        cmocka_unit_test_setup_teardown(peer_address_is_checked_against_dns_names, log_begin,
                                        log_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
