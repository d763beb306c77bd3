/* SPDX-License-Identifier: Apache-2.0
 *
 * One TLS connection: handshake, checks of the peer, decryption and encryption.
 *
 * OpenSSL does its I/O through a custom BIO without a buffer of its own. It reads from `input` and
 * appends to `output`, which point to the caller's buffers for the duration of a call.
 */
#include "tls/conn.h"

#include <openssl/err.h>
#include <stdio.h>

#include "base/limits.h"
#include "tls/client_expiry.h"
#include "tls/internal.h"

enum {
    RECORD_BYTES = SSL3_RT_MAX_PLAIN_LENGTH,
    HANDSHAKE_TYPE = 22,
    ALERT_TYPE = 21,
    SERVER_NAME_MAX = 255,
};

struct tls_conn {
    struct tls_context *context;
    struct tls_state *state;
    SSL *ssl; /* created on the first feed, so a silent connection is cheap */
    struct tls_peer *tracked_peer;
    struct tls_client *client; /* server: set if the certificate was verified */
    X509 *rejected;            /* verified, but its name is not allowed; kept for the log */
    struct slice input;        /* unread part of the current feed */
    struct buf *output;        /* where the BIO writes */
    struct buf peer;           /* remote address, as given */
    struct buf host;           /* client: the name to verify; server: the remote host */
    struct buf common_name;
    struct buf server_name;
    struct buf error;
    enum tls_verify_result verdict;
    struct buf backlog; /* ciphertext received while awaiting the DNS check */
    const char *preferred_alpn;
    const char *alpn;
    bool is_server;
    bool checks_address;
    bool awaits_dns_check; /* see tls_conn_needs_dns_check */
    bool is_ready;
    bool is_verified;
    bool is_failed;
};

/* ---- BIO ---- */

static int bio_read(BIO *b, char *out, int len)
{
    struct tls_conn *t = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    if (t->input.len == 0 || len <= 0) {
        BIO_set_retry_read(b);
        return -1;
    }
    size_t n = t->input.len < (size_t)len ? t->input.len : (size_t)len;
    memcpy(out, t->input.data, n);
    t->input = slice_skip(t->input, n);
    return (int)n;
}

static int bio_write(BIO *b, const char *data, int len)
{
    struct tls_conn *t = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    if (len > 0 && t->output != NULL) {
        buf_append(t->output, data, (size_t)len);
    }
    return len;
}

static long bio_ctrl(BIO *b, int cmd, long num, void *ptr)
{
    (void)b;
    (void)num;
    (void)ptr;
    return cmd == BIO_CTRL_FLUSH ? 1 : 0;
}

BIO_METHOD *tls_bio_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "cairn");
    if (m != NULL) {
        BIO_meth_set_read(m, bio_read);
        BIO_meth_set_write(m, bio_write);
        BIO_meth_set_ctrl(m, bio_ctrl);
    }
    return m;
}

static const char *text_of(const struct buf *b)
{
    return b->len == 0 ? "" : buf_cstr((struct buf *)(uintptr_t)b);
}

static int64_t wall_s(const struct tls_conn *t)
{
    struct env_clock *clock = tls_context_env(t->context)->clock;
    return clock->ops->wall_ns(clock) / 1000000000;
}

/* ---- lifecycle ---- */

struct tls_conn *tls_conn_of(SSL *ssl)
{
    return SSL_get_app_data(ssl);
}

struct tls_conn *tls_conn_create(struct tls_context *c, const struct tls_conn_options *opts)
{
    struct tls_conn *t = mem_zalloc(sizeof(*t));
    t->context = tls_context_ref(c);
    t->state = tls_context_state(c);
    const struct tls_config *conf = t->state->conf;
    t->is_server = conf->side == TLS_SERVER;
    t->preferred_alpn = opts->alpn;
    t->alpn = "";
    t->checks_address = opts->checks_address;
    buf_append_cstr(&t->peer, opts->peer);
    if (!t->is_server && conf->server_name[0] != '\0') {
        buf_append_cstr(&t->host, conf->server_name);
    } else {
        tls_host_of(opts->peer, &t->host);
    }
    return t;
}

void tls_conn_destroy(struct tls_conn *t)
{
    if (t == NULL) {
        return;
    }
    if (t->client != NULL) {
        tls_clients_close(tls_context_clients(t->context), t->client, wall_s(t));
    }
    tls_context_peer_remove(t->context, t->tracked_peer);
    X509_free(t->rejected);
    SSL_free(t->ssl);
    ERR_clear_error();
    tls_state_unref(t->state);
    tls_context_unref(t->context);
    buf_deinit(&t->peer);
    buf_deinit(&t->host);
    buf_deinit(&t->common_name);
    buf_deinit(&t->server_name);
    buf_deinit(&t->error);
    buf_deinit(&t->backlog);
    mem_free(t);
}

static int64_t now_ns(struct tls_conn *t)
{
    struct env_clock *clock = tls_context_env(t->context)->clock;
    return clock->ops->wall_ns(clock);
}

/* SNI names have no trailing dot. */
static bool set_sni(SSL *ssl, struct slice host)
{
    struct buf name = BUF_INIT;
    buf_append(&name, host.data, host.len - (host.data[host.len - 1] == '.'));
    bool ok = name.len == 0 || SSL_set_tlsext_host_name(ssl, buf_cstr(&name)) == 1;
    buf_deinit(&name);
    return ok;
}

/* Sets up the client side: SNI and ALPN. */
static int begin_client(struct tls_conn *t)
{
    const char *host = buf_cstr(&t->host);
    bool is_ip = tls_is_ip(host);
    SSL_set_connect_state(t->ssl);
    if (host[0] == '\0' && t->state->verifies) { /* there is no name to verify */
        buf_append_cstr(&t->error, "tls: either ServerName or InsecureSkipVerify must be specified "
                                   "in the tls.Config");
        return ERR_INVALID;
    }
    bool ok = is_ip || host[0] == '\0' || set_sni(t->ssl, slice_cstr(host));
    if (ok && t->preferred_alpn != NULL) {
        unsigned char wire[16];
        size_t len = strlen(t->preferred_alpn);
        ensure(len < sizeof(wire));
        wire[0] = (unsigned char)len;
        memcpy(wire + 1, t->preferred_alpn, len);
        ok = SSL_set_alpn_protos(t->ssl, wire, (unsigned)len + 1) == 0;
    }
    return ok ? 0 : ERR_INVALID;
}

static int begin(struct tls_conn *t)
{
    if (t->ssl != NULL) {
        return 0;
    }
    BIO *bio = BIO_new(t->state->bio);
    t->ssl = SSL_new(t->state->ssl);
    if (t->ssl == NULL || bio == NULL) {
        BIO_free(bio);
        return ERR_NOMEM;
    }
    BIO_set_data(bio, t);
    BIO_set_init(bio, 1);
    SSL_set_bio(t->ssl, bio, bio);
    SSL_set_app_data(t->ssl, t);
    if (t->is_server) {
        SSL_set_accept_state(t->ssl);
        return 0;
    }
    return begin_client(t);
}

/* ---- failure ---- */

static int fail(struct tls_conn *t, int err)
{
    t->is_failed = true;
    return err;
}

static int client_failure(const struct tls_conn *t, int reason)
{
    switch (reason) {
    case SSL_R_WRONG_VERSION_NUMBER: return ERR_NOT_TLS;
    case SSL_AD_REASON_OFFSET + SSL_AD_NO_APPLICATION_PROTOCOL: return ERR_NO_PROTOCOL;
    case SSL_AD_REASON_OFFSET + SSL_AD_CERTIFICATE_REQUIRED: return ERR_OWN_CERT_MISSING;
    case SSL_AD_REASON_OFFSET + SSL_AD_UNKNOWN_CA: return ERR_OWN_CERT_UNTRUSTED;
    case SSL_AD_REASON_OFFSET + SSL_AD_CERTIFICATE_EXPIRED: return ERR_OWN_CERT_EXPIRED;
    case SSL_AD_REASON_OFFSET + SSL_AD_BAD_CERTIFICATE: return ERR_OWN_CERT_REJECTED;
    default:
        if (t->verdict == TLS_VERIFY_UNKNOWN_AUTHORITY) {
            return ERR_CERT_UNTRUSTED;
        }
        if (t->verdict == TLS_VERIFY_EXPIRED) {
            return ERR_CERT_EXPIRED;
        }
        if (t->verdict == TLS_VERIFY_WRONG_HOST) {
            return ERR_CERT_NAME;
        }
        return ERR_MALFORMED;
    }
}

/* Fails the connection. An error text set by a callback takes precedence over OpenSSL's error
 * queue. */
static int fail_ssl(struct tls_conn *t)
{
    int reason = ERR_GET_REASON(ERR_peek_error());
    if (t->error.len == 0 && reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        buf_append_cstr(&t->error, "tls: failed to verify certificate: x509: unknown reason");
    } else if (t->error.len == 0) {
        tls_error_text(&t->error);
    }
    ERR_clear_error();
    return fail(t, t->is_server ? ERR_MALFORMED : client_failure(t, reason));
}

bool tls_conn_peer_has_expired(const struct tls_conn *t)
{
    return t->verdict == TLS_VERIFY_EXPIRED;
}

/* ---- handshake callbacks ---- */

static bool supports_version(const struct tls_config *conf, unsigned v)
{
    bool is_12 = v == TLS1_2_VERSION && conf->min_version != TLS_VERSION_13;
    bool is_13 = v == TLS1_3_VERSION && conf->max_version != TLS_VERSION_12;
    return is_12 || is_13;
}

/* Without the supported_versions extension, a client offers all versions up to `highest`. Lists
 * them and returns whether one is supported. */
static bool check_legacy(struct tls_conn *t, unsigned highest, struct buf *list)
{
    bool ok = false;
    for (unsigned v = highest < TLS1_2_VERSION ? highest : TLS1_2_VERSION; v >= TLS1_VERSION; v--) {
        buf_printf(list, "%s%x", list->len == 0 ? "" : " ", v);
        ok = ok || supports_version(t->state->conf, v);
    }
    return ok;
}

static bool check_versions(struct tls_conn *t, SSL *ssl, struct buf *list)
{
    const unsigned char *ext;
    size_t len;
    if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_supported_versions, &ext, &len) != 1) {
        return check_legacy(t, SSL_client_hello_get0_legacy_version(ssl), list);
    }
    bool ok = false;
    for (size_t i = 1; i + 1 < len; i += 2) {
        unsigned v = (unsigned)(ext[i] << 8 | ext[i + 1]);
        buf_printf(list, "%s%x", list->len == 0 ? "" : " ", v);
        ok = ok || supports_version(t->state->conf, v);
    }
    return ok;
}

/* Records the SNI name, and produces Go's error text if there is no common TLS version. */
int tls_conn_on_hello(SSL *ssl, int *alert, void *arg)
{
    (void)arg;
    struct tls_conn *t = tls_conn_of(ssl);
    const unsigned char *ext;
    size_t len;
    /* The extension is a list of (type, length, name). Like Go, use the first host name. */
    if (SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_server_name, &ext, &len) == 1 && len > 5 &&
        len - 5 <= SERVER_NAME_MAX && ext[2] == TLSEXT_NAMETYPE_host_name &&
        t->server_name.len == 0) {
        size_t n = (size_t)(ext[3] << 8 | ext[4]);
        buf_append(&t->server_name, ext + 5, n < len - 5 ? n : len - 5);
    }
    struct buf list = BUF_INIT;
    bool ok = check_versions(t, ssl, &list);
    if (!ok) {
        buf_printf(&t->error, "tls: client offered only unsupported versions: [%s]",
                   buf_cstr(&list));
        *alert = SSL_AD_PROTOCOL_VERSION;
    }
    buf_deinit(&list);
    return ok ? SSL_CLIENT_HELLO_SUCCESS : SSL_CLIENT_HELLO_ERROR;
}

static void alpn_error(struct tls_conn *t, const unsigned char *in, unsigned in_len)
{
    buf_append_cstr(&t->error, "tls: client requested unsupported application protocols ([");
    for (unsigned at = 0; at < in_len; at += in[at] + 1u) {
        unsigned n = in[at] < in_len - at - 1 ? in[at] : in_len - at - 1;
        buf_printf(&t->error, "%s\"", at == 0 ? "" : " ");
        for (unsigned i = 0; i < n; i++) {
            uint8_t c = in[at + 1 + i];
            buf_append_byte(&t->error, c >= 0x20 && c < 0x7f && c != '"' ? c : '?');
        }
        buf_append_byte(&t->error, '"');
    }
    buf_append_cstr(&t->error, "])");
}

/* As in Go: select our protocol if it is offered, accept http/1.1 without a selection, and reject
 * anything else. */
int tls_conn_on_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_len,
                     const unsigned char *in, unsigned int in_len, void *arg)
{
    (void)arg;
    struct tls_conn *t = tls_conn_of(ssl);
    bool has_http1 = false;
    if (t->preferred_alpn == NULL) {
        return SSL_TLSEXT_ERR_NOACK;
    }
    for (unsigned at = 0; at < in_len; at += in[at] + 1u) {
        struct slice one = slice_make(in + at + 1, in[at]);
        if (slice_equal_cstr(one, t->preferred_alpn)) {
            *out = in + at + 1;
            *out_len = in[at];
            return SSL_TLSEXT_ERR_OK;
        }
        has_http1 = has_http1 || slice_equal_cstr(one, "http/1.1");
    }
    if (has_http1) {
        return SSL_TLSEXT_ERR_NOACK;
    }
    alpn_error(t, in, in_len);
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

/* Returns the X509 error that makes OpenSSL send the same alert as Go. Only a server reveals the
 * specific reason. */
static int alert_code(const struct tls_conn *t, enum tls_verify_result v)
{
    if (!t->is_server) {
        return X509_V_ERR_CERT_REJECTED;
    }
    if (v == TLS_VERIFY_UNKNOWN_AUTHORITY) {
        return X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY;
    }
    if (v == TLS_VERIFY_EXPIRED) {
        return X509_V_ERR_CERT_HAS_EXPIRED;
    }
    return X509_V_ERR_CERT_REJECTED;
}

int tls_conn_on_verify(X509_STORE_CTX *ctx, void *arg)
{
    struct tls_state *s = arg;
    SSL *ssl = X509_STORE_CTX_get_ex_data(ctx, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls_conn *t = tls_conn_of(ssl);
    X509 *leaf = X509_STORE_CTX_get0_cert(ctx);
    struct tls_verify_options opts = {.roots = tls_state_roots(s),
                                      .now_ns = now_ns(t),
                                      .is_server = !t->is_server,
                                      .host = t->is_server ? NULL : buf_cstr(&t->host)};
    buf_clear(&t->error);
    enum tls_verify_result v =
        tls_verify_chain(&opts, leaf, X509_STORE_CTX_get0_untrusted(ctx), &t->error);
    t->verdict = v;
    if (v != TLS_VERIFY_OK) {
        X509_STORE_CTX_set_error(ctx, alert_code(t, v));
        return 0;
    }
    X509_STORE_CTX_set_error(ctx, X509_V_OK);
    if (s->verifies && !tls_is_allowed(s->conf, leaf)) {
        buf_append_cstr(&t->error, "client certificate authentication failed");
        X509_up_ref(leaf);
        X509_free(t->rejected);
        t->rejected = leaf;
        X509_STORE_CTX_set_error(ctx, X509_V_ERR_CERT_REJECTED);
        return 0;
    }
    return 1;
}

/* ---- checks after the handshake ---- */

static int check_crl(struct tls_conn *t, X509 *leaf)
{
    if (t->state->crl == NULL || !t->is_server) {
        return 0;
    }
    X509 *bad = tls_find_revoked(t->state->crl, leaf, SSL_get_peer_cert_chain(t->ssl));
    if (bad == NULL) {
        return 0;
    }
    buf_append_cstr(&t->error, "transport: certificate serial ");
    tls_serial_hex(bad, &t->error);
    buf_append_cstr(&t->error, " revoked");
    return fail(t, ERR_ACCESS);
}

/* As in etcd, the remote address must be among the certificate's IP addresses, or belong to one of
 * its DNS names. The caller checks the latter. A certificate with neither passes. */
static int check_address(struct tls_conn *t, X509 *leaf)
{
    struct buf ips = BUF_INIT, dns = BUF_INIT;
    if (!t->is_server || !t->checks_address) {
        return 0;
    }
    const char *host = buf_cstr(&t->host);
    size_t ip_count = tls_san_ips(leaf, " ", "", &ips);
    size_t dns_count = tls_san_dns(leaf, " ", "", &dns);
    bool is_match =
        (ip_count == 0 && dns_count == 0) || (ip_count > 0 && tls_matches_host(leaf, host));
    int err = 0;
    if (!is_match && dns_count == 0) {
        tls_host_error(leaf, host, &t->error);
        err = fail(t, ERR_ACCESS);
    }
    t->awaits_dns_check = !is_match && dns_count > 0;
    buf_deinit(&ips);
    buf_deinit(&dns);
    return err;
}

bool tls_conn_needs_dns_check(const struct tls_conn *t, const char **host, struct strv *names)
{
    X509 *leaf = t->awaits_dns_check ? SSL_get0_peer_certificate(t->ssl) : NULL;
    if (leaf == NULL) {
        return false;
    }
    *host = text_of(&t->host);
    struct buf text = BUF_INIT;
    (void)tls_san_dns(leaf, "\n", "", &text);
    strv_split(names, buf_cstr(&text), '\n');
    buf_deinit(&text);
    return true;
}

void tls_conn_dns_check_done(struct tls_conn *t, bool is_match)
{
    struct buf dns = BUF_INIT;
    ensure(t->awaits_dns_check);
    t->awaits_dns_check = false;
    t->is_ready = is_match;
    if (!is_match) {
        (void)tls_san_dns(SSL_get0_peer_certificate(t->ssl), " ", "\"", &dns);
        buf_printf(&t->error, "tls: \"%s\" does not match any of DNSNames [%s]", buf_cstr(&t->host),
                   buf_cstr(&dns));
        (void)fail(t, ERR_ACCESS);
    }
    buf_deinit(&dns);
}

/* A resumed session skips verification, and the certificate may have expired since the ticket was
 * issued. */
static int check_resumed(struct tls_conn *t, X509 *leaf)
{
    struct buf reason = BUF_INIT;
    bool ok = !SSL_session_reused(t->ssl) || tls_cert_is_valid_at(leaf, now_ns(t), &reason);
    if (!ok) {
        buf_printf(&t->error, "tls: failed to verify certificate: %s", buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return ok ? 0 : fail(t, ERR_ACCESS);
}

static void client_track(struct tls_conn *t, const X509 *leaf)
{
    struct tls_client_cert cert = {.not_before_s = tls_time_seconds(X509_get0_notBefore(leaf)),
                                   .not_after_s = tls_cert_expiry_s(leaf)};
    (void)snprintf(cert.name, sizeof(cert.name), "%s", text_of(&t->common_name));
    (void)snprintf(cert.host, sizeof(cert.host), "%s", text_of(&t->host));
    ensure(t->client == NULL);
    t->client = tls_clients_open(tls_context_clients(t->context), &cert, wall_s(t));
}

static int check_peer(struct tls_conn *t)
{
    X509 *leaf = SSL_get0_peer_certificate(t->ssl);
    if (leaf == NULL || !t->state->verifies) {
        return 0;
    }
    int err = check_resumed(t, leaf);
    if (err == 0) {
        err = check_crl(t, leaf);
    }
    if (err == 0) {
        err = check_address(t, leaf);
    }
    if (err == 0) {
        t->is_verified = true;
        (void)tls_common_name(leaf, &t->common_name);
        t->tracked_peer = tls_context_peer_add(t->context, leaf, SSL_get_peer_cert_chain(t->ssl));
    }
    if (err == 0 && t->is_server) {
        client_track(t, leaf);
    }
    return err;
}

static int become_ready(struct tls_conn *t)
{
    const unsigned char *name;
    unsigned len;
    SSL_get0_alpn_selected(t->ssl, &name, &len);
    if (t->preferred_alpn != NULL && slice_equal_cstr(slice_make(name, len), t->preferred_alpn)) {
        t->alpn = t->preferred_alpn;
    }
    int err = check_peer(t);
    t->is_ready = err == 0 && !t->awaits_dns_check;
    if (t->awaits_dns_check) {
        buf_append_slice(&t->backlog, t->input);
    }
    return err;
}

/* ---- decryption ---- */

static bool wants_more(struct tls_conn *t, int rc)
{
    int ssl_error = SSL_get_error(t->ssl, rc);
    return ssl_error == SSL_ERROR_WANT_READ || ssl_error == SSL_ERROR_WANT_WRITE;
}

static int handshake(struct tls_conn *t)
{
    int rc = SSL_do_handshake(t->ssl);
    if (rc == 1) {
        return become_ready(t);
    }
    return wants_more(t, rc) ? 0 : fail_ssl(t);
}

static int read_all(struct tls_conn *t, struct buf *in)
{
    while (t->input.len > 0 || SSL_pending(t->ssl) > 0) {
        size_t n = 0;
        buf_reserve(in, RECORD_BYTES);
        int rc = SSL_read_ex(t->ssl, in->data + in->len, RECORD_BYTES, &n);
        in->len += n;
        if (rc == 1) {
            continue;
        }
        if (SSL_get_error(t->ssl, rc) == SSL_ERROR_ZERO_RETURN) {
            return ERR_END;
        }
        return wants_more(t, rc) ? 0 : fail_ssl(t);
    }
    return 0;
}

/* Detects plaintext on a TLS port by its first byte. As in Go, no alert is sent. */
static int check_first_byte(struct tls_conn *t, struct slice bytes)
{
    if (t->ssl != NULL || !t->is_server || bytes.len == 0 || bytes.data[0] == HANDSHAKE_TYPE ||
        bytes.data[0] == ALERT_TYPE) {
        return 0;
    }
    buf_append_cstr(&t->error, bytes.data[0] == 0x80
                                   ? "tls: unsupported SSLv2 handshake received"
                                   : "tls: first record does not look like a TLS handshake");
    return fail(t, ERR_MALFORMED);
}

int tls_conn_feed(struct tls_conn *t, struct slice bytes, struct buf *in, struct buf *out)
{
    if (t->is_failed) {
        return ERR_CLOSED;
    }
    ERR_clear_error();
    int err = check_first_byte(t, bytes);
    if (err == 0 && begin(t) != 0) {
        err = fail_ssl(t);
    }
    if (err != 0) {
        return err;
    }
    if (t->awaits_dns_check) {
        buf_append_slice(&t->backlog, bytes);
        return 0;
    }
    t->output = out;
    if (t->backlog.len > 0) { /* the DNS check has completed */
        buf_append_slice(&t->backlog, bytes);
        bytes = buf_slice(&t->backlog);
    }
    t->input = bytes;
    if (!t->is_ready) {
        err = handshake(t);
    }
    if (err == 0 && t->is_ready) {
        err = read_all(t, in);
    }
    t->input = SLICE_NULL;
    t->output = NULL;
    if (!t->awaits_dns_check && t->backlog.len > 0) {
        buf_deinit(&t->backlog);
    }
    return err;
}

/* ---- encryption ---- */

static int encrypt_one(struct tls_conn *t, const uint8_t *data, size_t len)
{
    size_t n = 0;
    if (SSL_write_ex(t->ssl, data, len, &n) != 1 || n != len) {
        return fail_ssl(t);
    }
    return 0;
}

/* Encrypts the parts as full records. Whole records are encrypted without a copy. Remainders are
 * combined in `stage`. OpenSSL splits a record further if the peer has asked for smaller ones. */
static int encrypt_parts(struct tls_conn *t, const struct slice *parts, size_t count)
{
    uint8_t stage[RECORD_BYTES];
    size_t staged = 0;
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        struct slice rest = parts[i];
        while (err == 0 && rest.len > 0) {
            size_t n;
            if (staged == 0 && rest.len >= RECORD_BYTES) {
                n = rest.len / RECORD_BYTES * RECORD_BYTES;
                err = encrypt_one(t, rest.data, n);
            } else {
                n = RECORD_BYTES - staged < rest.len ? RECORD_BYTES - staged : rest.len;
                memcpy(stage + staged, rest.data, n);
                staged += n;
            }
            rest = slice_skip(rest, n);
            if (err == 0 && staged == RECORD_BYTES) {
                err = encrypt_one(t, stage, staged);
                staged = 0;
            }
        }
    }
    if (err == 0 && staged > 0) {
        return encrypt_one(t, stage, staged);
    }
    return err;
}

int tls_conn_encrypt(struct tls_conn *t, const struct slice *parts, size_t count, struct buf *out)
{
    if (t->is_failed || !t->is_ready) {
        return ERR_CLOSED;
    }
    ERR_clear_error();
    t->output = out;
    int err = encrypt_parts(t, parts, count);
    t->output = NULL;
    return err;
}

void tls_conn_shutdown(struct tls_conn *t, struct buf *out)
{
    if (t->ssl == NULL || t->is_failed || !SSL_is_init_finished(t->ssl)) {
        return;
    }
    ERR_clear_error();
    t->output = out;
    (void)SSL_shutdown(t->ssl);
    t->output = NULL;
    ERR_clear_error();
}

/* ---- queries ---- */

bool tls_conn_is_ready(const struct tls_conn *t)
{
    return t->is_ready;
}

const char *tls_conn_alpn(const struct tls_conn *t)
{
    return t->alpn;
}

const char *tls_conn_common_name(const struct tls_conn *t)
{
    return text_of(&t->common_name);
}

bool tls_conn_is_verified(const struct tls_conn *t)
{
    return t->is_ready && t->is_verified;
}

bool tls_conn_peer_is_valid_for(const struct tls_conn *t, const char *address)
{
    struct buf host = BUF_INIT;
    tls_host_of(address, &host);
    bool is_valid = tls_conn_is_verified(t) &&
                    tls_matches_host(SSL_get0_peer_certificate(t->ssl), buf_cstr(&host));
    buf_deinit(&host);
    return is_valid;
}

int64_t tls_conn_peer_cert_expiry_s(const struct tls_conn *t)
{
    return tls_cert_expiry_s(SSL_get0_peer_certificate(t->ssl));
}

const char *tls_conn_server_name(const struct tls_conn *t)
{
    return text_of(&t->server_name);
}

const char *tls_conn_error(const struct tls_conn *t)
{
    return text_of(&t->error);
}

bool tls_conn_peer_names(const struct tls_conn *t, struct buf *ips, struct buf *dns)
{
    X509 *leaf = t->ssl == NULL ? NULL : SSL_get0_peer_certificate(t->ssl);
    leaf = leaf == NULL ? t->rejected : leaf;
    if (leaf == NULL) {
        return false;
    }
    buf_append_byte(ips, '[');
    (void)tls_san_ips(leaf, ",", "\"", ips);
    buf_append_byte(ips, ']');
    buf_append_byte(dns, '[');
    (void)tls_san_dns(leaf, ",", "\"", dns);
    buf_append_byte(dns, ']');
    return true;
}
