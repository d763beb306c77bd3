/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the immutable TLS state, an SSL_CTX, from the contents of the configured files.
 */
#include <openssl/err.h>

#include "tls/cipher.h"
#include "tls/internal.h"

enum {
    SECURITY_LEVEL = 1, /* for the handshake; tls_verify_chain checks certificates */
    RSA_BITS_MIN = 1024,
};

/* AES-128 comes first, as in Go. It is the fastest of the three with AES instructions. */
static const char tls13_suites[] =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

static int openssl_failed(struct buf *error)
{
    tls_error_text(error);
    ERR_clear_error();
    return ERR_INVALID;
}

/* ---- certificate and key ---- */

/* The key types that Go supports for TLS. */
static bool is_usable(int kind)
{
    return kind == EVP_PKEY_RSA || kind == EVP_PKEY_EC || kind == EVP_PKEY_ED25519;
}

static int check_pair(X509 *leaf, const EVP_PKEY *key, struct buf *error)
{
    const EVP_PKEY *public = X509_get0_pubkey(leaf);
    int kind = public == NULL ? EVP_PKEY_NONE : EVP_PKEY_get_base_id(public);
    bool ok = is_usable(kind) && X509_check_private_key(leaf, key) == 1;
    ERR_clear_error();
    if (!ok) {
        const char *mismatch = "tls: private key type does not match public key type";
        if (!is_usable(kind)) {
            mismatch = "tls: unknown public key algorithm";
        } else if (kind == EVP_PKEY_get_base_id(key)) {
            mismatch = "tls: private key does not match public key";
        }
        buf_append_cstr(error, mismatch);
    }
    return ok ? 0 : ERR_MISMATCH;
}

/* Rejects keys with which no handshake can succeed. etcd starts with them and then serves no
 * client. */
static bool can_sign(const EVP_PKEY *key, struct buf *error)
{
    char curve[64] = "";
    if (EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA && EVP_PKEY_get_bits(key) < RSA_BITS_MIN) {
        buf_printf(error,
                   "crypto/rsa: %d-bit keys are insecure (see "
                   "https://go.dev/pkg/crypto/rsa#hdr-Minimum_key_size)",
                   EVP_PKEY_get_bits(key));
        return false;
    }
    (void)EVP_PKEY_get_group_name(key, curve, sizeof(curve), NULL);
    if (strcmp(curve, "secp224r1") == 0) {
        buf_append_cstr(error, "tls: unsupported certificate curve (P-224)");
        return false;
    }
    return true;
}

static int use_pair(SSL_CTX *ctx, STACK_OF(X509) * certs, EVP_PKEY *key, struct buf *error)
{
    X509 *leaf = sk_X509_value(certs, 0);
    int err = check_pair(leaf, key, error);
    if (err != 0) {
        return err;
    }
    if (!can_sign(key, error)) {
        return ERR_INVALID;
    }
    if (SSL_CTX_use_certificate(ctx, leaf) != 1 || SSL_CTX_use_PrivateKey(ctx, key) != 1) {
        return openssl_failed(error);
    }
    for (int i = 1; i < sk_X509_num(certs); i++) {
        if (SSL_CTX_add1_chain_cert(ctx, sk_X509_value(certs, i)) != 1) {
            return openssl_failed(error);
        }
    }
    return 0;
}

static int load_pair(SSL_CTX *ctx, const struct tls_files *f, struct buf *error)
{
    STACK_OF(X509) *certs = NULL;
    EVP_PKEY *key = NULL;
    if (!f->has[TLS_FILE_CERT]) {
        return 0;
    }
    int err = tls_pem_certs(buf_slice(&f->text[TLS_FILE_CERT]), false, &certs, error);
    if (err == 0) {
        err = tls_pem_key(buf_slice(&f->text[TLS_FILE_KEY]), &key, error);
    }
    if (err == 0) {
        err = use_pair(ctx, certs, key, error);
    }
    EVP_PKEY_free(key);
    sk_X509_pop_free(certs, X509_free);
    return err;
}

/* ---- trust ---- */

X509_STORE *tls_state_roots(const struct tls_state *s)
{
    if (!s->verifies || s->has_cas) {
        return s->verifies ? SSL_CTX_get_cert_store(s->ssl) : NULL;
    }
    return tls_system_roots();
}

/* Every certificate in the file is a trust anchor, as in Go's certificate pool. */
static int use_cas(struct tls_state *s, STACK_OF(X509) * cas, struct buf *error)
{
    X509_STORE *store = SSL_CTX_get_cert_store(s->ssl);
    for (int i = 0; i < sk_X509_num(cas); i++) {
        X509 *ca = sk_X509_value(cas, i);
        if (X509_STORE_add_cert(store, ca) != 1 ||
            (s->conf->side == TLS_SERVER && SSL_CTX_add_client_CA(s->ssl, ca) != 1)) {
            return openssl_failed(error);
        }
    }
    return 0;
}

static int load_trust(struct tls_state *s, const struct tls_files *f, struct buf *error)
{
    const struct tls_config *conf = s->conf;
    s->has_cas = f->has[TLS_FILE_CA];
    s->verifies =
        conf->side == TLS_CLIENT ? !conf->skips_verify : conf->needs_peer_cert || s->has_cas;
    STACK_OF(X509) *cas = NULL;
    int err = 0;
    if (s->verifies && s->has_cas) {
        err = tls_pem_certs(buf_slice(&f->text[TLS_FILE_CA]), true, &cas, error);
        if (err != 0) {
            goto out;
        }
        err = use_cas(s, cas, error);
    } else if (s->verifies && !conf->defers_system_roots) {
        tls_system_roots_prepare();
    }
    if (err == 0 && f->has[TLS_FILE_CRL]) {
        err = tls_crl_parse(buf_slice(&f->text[TLS_FILE_CRL]), &s->crl, error);
    }
    if (err == 0) {
        tls_state_record_periods(s, cas);
    }
out:
    sk_X509_pop_free(cas, X509_free);
    int mode = SSL_VERIFY_NONE;
    if (conf->side == TLS_CLIENT) {
        mode = SSL_VERIFY_PEER;
    } else if (s->verifies) {
        mode = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    }
    SSL_CTX_set_verify(s->ssl, mode, NULL);
    SSL_CTX_set_cert_verify_callback(s->ssl, tls_conn_on_verify, s);
    return err;
}

/* ---- security level ---- */

/* Exempts certificates from the security level. tls_verify_chain checks the peer's, and the peer
 * checks ours. The level applies to the rest of the handshake. */
static int on_security(const SSL *ssl, const SSL_CTX *ctx, int op, int bits, int nid, void *other,
                       void *arg)
{
    const struct tls_state *s = arg;
    switch (op & ~SSL_SECOP_PEER) {
    case SSL_SECOP_EE_KEY:
    case SSL_SECOP_CA_KEY:
    case SSL_SECOP_CA_MD: return 1;
    default: return s->default_security_cb(ssl, ctx, op, bits, nid, other, NULL);
    }
}

static void set_security(struct tls_state *s)
{
    SSL_CTX_set_security_level(s->ssl, SECURITY_LEVEL);
    s->default_security_cb = SSL_CTX_get_security_callback(s->ssl);
    SSL_CTX_set0_security_ex_data(s->ssl, s);
    SSL_CTX_set_security_callback(s->ssl, on_security);
}

/* ---- protocol settings ---- */

static int proto(enum tls_version v)
{
    if (v == TLS_VERSION_ANY) {
        return 0;
    }
    return v == TLS_VERSION_12 ? TLS1_2_VERSION : TLS1_3_VERSION;
}

static int set_ciphers(SSL_CTX *ctx, const struct tls_config *conf, struct buf *error)
{
    struct buf list = BUF_INIT;
    tls_ciphers_openssl(conf->ciphers, &list);
    /* If only TLS 1.3 suites are listed, TLS 1.2 is disabled. */
    bool is_none = list.len == 0;
    bool ok = SSL_CTX_set_ciphersuites(ctx, tls13_suites) == 1;
    if (is_none) {
        ok = ok && SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) == 1;
    } else {
        ok = ok && SSL_CTX_set_cipher_list(ctx, buf_cstr(&list)) == 1;
    }
    buf_deinit(&list);
    return ok ? 0 : openssl_failed(error);
}

static int set_up(struct tls_state *s, struct buf *error)
{
    static const unsigned char session_context[] = "cairn";
    const struct tls_config *conf = s->conf;
    SSL_CTX *ctx = s->ssl;
    int lo = proto(conf->min_version);
    set_security(s);
    SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                 SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    SSL_CTX_set_mode(ctx, SSL_MODE_NO_AUTO_CHAIN);
    /* Resume only with tickets, so that there is no growing session cache. */
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(ctx, 1);
    if (SSL_CTX_set_session_id_context(ctx, session_context, sizeof(session_context) - 1) != 1 ||
        SSL_CTX_set_min_proto_version(ctx, lo == 0 ? TLS1_2_VERSION : lo) != 1 ||
        SSL_CTX_set_max_proto_version(ctx, proto(conf->max_version)) != 1) {
        return openssl_failed(error);
    }
    if (conf->side == TLS_SERVER) {
        SSL_CTX_set_client_hello_cb(ctx, tls_conn_on_hello, NULL);
        SSL_CTX_set_alpn_select_cb(ctx, tls_conn_on_alpn, NULL);
    }
    return set_ciphers(ctx, conf, error);
}

int tls_state_create(const struct tls_config *conf, const struct tls_files *files,
                     struct tls_state **out, struct buf *error)
{
    struct tls_state *s = mem_zalloc(sizeof(*s));
    atomic_init(&s->refs, 1);
    s->conf = conf;
    s->bio = tls_bio_method();
    s->ssl = SSL_CTX_new(TLS_method());
    ensure(s->ssl != NULL && s->bio != NULL);
    int err = set_up(s, error);
    if (err == 0) {
        err = load_pair(s->ssl, files, error);
    }
    if (err == 0) {
        err = load_trust(s, files, error);
    }
    if (err != 0) {
        tls_state_unref(s);
        return err;
    }
    *out = s;
    return 0;
}

struct tls_state *tls_state_ref(struct tls_state *s)
{
    atomic_fetch_add_explicit(&s->refs, 1, memory_order_relaxed);
    return s;
}

void tls_state_unref(struct tls_state *s)
{
    if (s == NULL || atomic_fetch_sub_explicit(&s->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    mem_free(s->periods);
    X509_CRL_free(s->crl);
    SSL_CTX_free(s->ssl);
    BIO_meth_free(s->bio);
    mem_free(s);
}
