/* SPDX-License-Identifier: Apache-2.0
 *
 * Certificate chain verification with OpenSSL; see chain.h.
 */
#include "tls/chain.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "tls/internal.h"

#define NS_PER_S INT64_C(1000000000)
#define UNKNOWN_AUTHORITY "certificate signed by unknown authority"

enum {
    /* At least 80 bits: rejects MD5 and SHA-1 signatures and short RSA keys. */
    AUTH_LEVEL = 1,
    /* Issuers with the same name that are tried for one certificate.  Each costs a signature or two. */
    SAME_NAME_ISSUERS_MAX = 8,
    IPV4_BYTES = 4,
};

/* ---- validity period ---- */

static void append_time(struct buf *out, int64_t s)
{
    time_t t = (time_t)s;
    struct tm tm;
    if (gmtime_r(&t, &tm) != NULL) {
        buf_printf(out, "%04d-%02d-%02dT%02d:%02d:%02dZ", tm.tm_year + 1900, tm.tm_mon + 1,
                   tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec);
    }
}

int64_t tls_time_seconds(const ASN1_TIME *t)
{
    struct tm tm;
    return ASN1_TIME_to_tm(t, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

int64_t tls_cert_expiry_s(const X509 *cert)
{
    return cert == NULL ? 0 : tls_time_seconds(X509_get0_notAfter(cert));
}

static void append_period_error(const X509 *cert, int64_t now_s, struct buf *error)
{
    int64_t from_s = tls_time_seconds(X509_get0_notBefore(cert));
    buf_append_cstr(error, "x509: certificate has expired or is not yet valid: current time ");
    append_time(error, now_s);
    buf_append_cstr(error, now_s < from_s ? " is before " : " is after ");
    append_time(error, now_s < from_s ? from_s : tls_cert_expiry_s(cert));
}

bool tls_cert_is_valid_at(const X509 *cert, int64_t now_ns, struct buf *error)
{
    time_t now = (time_t)(now_ns / NS_PER_S);
    bool is_valid = X509_cmp_time(X509_get0_notBefore(cert), &now) < 0 &&
                    X509_cmp_time(X509_get0_notAfter(cert), &now) > 0;
    if (!is_valid) {
        append_period_error(cert, now, error);
    }
    return is_valid;
}

/* ---- host names ---- */

static bool matches_name(X509 *leaf, const char *host)
{
    const unsigned flags = X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS;
    struct slice name = slice_cstr(host);
    name.len -= name.len > 0 && host[name.len - 1] == '.';
    /* To OpenSSL, a leading dot means "any subdomain". */
    if (name.len == 0 || host[0] == '.') {
        return false;
    }
    if (X509_check_host(leaf, host, name.len, flags, NULL) == 1) {
        return true;
    }
    /* OpenSSL's wildcards need two labels after the star, which rejects the "*.etcd" of a Kubernetes
     * headless service.  So the wildcard form of the host is looked up as a literal name. */
    const uint8_t *dot = memchr(name.data, '.', name.len);
    if (dot == NULL) {
        return false;
    }
    struct buf pattern = BUF_INIT;
    buf_append_byte(&pattern, '*');
    buf_append_slice(&pattern, slice_skip(name, (size_t)(dot - name.data)));
    bool is_match = X509_check_host(leaf, buf_cstr(&pattern), 0, flags, NULL) == 1;
    buf_deinit(&pattern);
    return is_match;
}

bool tls_matches_host(X509 *leaf, const char *host)
{
    struct in6_addr ip;
    bool is_match;
    if (inet_pton(AF_INET, host, &ip) == 1) {
        is_match = X509_check_ip(leaf, ip.s6_addr, IPV4_BYTES, 0) == 1;
    } else if (inet_pton(AF_INET6, host, &ip) == 1) {
        /* A dual-stack listener reports an IPv4 client as ::ffff:a.b.c.d. */
        size_t skip = IN6_IS_ADDR_V4MAPPED(&ip) ? sizeof(ip) - IPV4_BYTES : 0;
        is_match = X509_check_ip(leaf, ip.s6_addr + skip, sizeof(ip) - skip, 0) == 1;
    } else {
        is_match = matches_name(leaf, host);
    }
    ERR_clear_error();
    return is_match;
}

/* ---- chains ---- */

static X509_STORE_CTX *context_create(X509_STORE *roots, X509 *cert, STACK_OF(X509) * others)
{
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    ensure(ctx != NULL && X509_STORE_CTX_init(ctx, roots, cert, others) == 1);
    X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_PARTIAL_CHAIN);
    return ctx;
}

/* Returns the verified chain of a CA certificate, owned by the caller, or NULL. */
static STACK_OF(X509) * chain_of_issuer(X509_STORE_CTX *parent, X509 *issuer)
{
    X509_STORE_CTX *ctx = context_create(X509_STORE_CTX_get0_store(parent), issuer,
                                         X509_STORE_CTX_get0_untrusted(parent));
    X509_STORE_CTX_set_time(ctx, 0, X509_VERIFY_PARAM_get_time(X509_STORE_CTX_get0_param(parent)));
    STACK_OF(X509) *chain = X509_verify_cert(ctx) == 1 ? X509_STORE_CTX_get1_chain(ctx) : NULL;
    X509_STORE_CTX_free(ctx);
    return chain;
}

/* Looks among candidates for a trusted certificate that signed the leaf of ctx, and makes the chain
 * through it the chain of ctx. */
static bool attach_issuer(X509_STORE_CTX *ctx, STACK_OF(X509) * candidates)
{
    X509 *leaf = X509_STORE_CTX_get0_cert(ctx);
    int tried = 0;
    for (int i = 0; i < sk_X509_num(candidates) && tried < SAME_NAME_ISSUERS_MAX; i++) {
        X509 *issuer = sk_X509_value(candidates, i);
        if (issuer == leaf || X509_check_issued(issuer, leaf) != X509_V_OK) {
            continue;
        }
        tried++;
        STACK_OF(X509) *chain = chain_of_issuer(ctx, issuer);
        if (chain != NULL && X509_verify(leaf, X509_get0_pubkey(issuer)) == 1) {
            ensure(X509_up_ref(leaf) == 1 && sk_X509_unshift(chain, leaf) > 0);
            X509_STORE_CTX_set0_verified_chain(ctx, chain);
            return true;
        }
        sk_X509_pop_free(chain, X509_free);
    }
    return false;
}

/* OpenSSL treats a leaf as self-signed if it has its issuer's subject and lacks key identifiers,
 * and stops building the chain. cfssl and `openssl x509 -req` issue such certificates when the CA
 * and the member have the same name. This callback completes the chain. OpenSSL then runs all its
 * checks on it: signatures, CA flags, purpose, constraints and validity periods. */
static int on_verify_error(int is_ok, X509_STORE_CTX *ctx)
{
    if (is_ok == 1 || X509_STORE_CTX_get_error(ctx) != X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT) {
        return is_ok;
    }
    const X509_NAME *name = X509_get_issuer_name(X509_STORE_CTX_get0_cert(ctx));
    STACK_OF(X509) *anchors = X509_STORE_CTX_get1_certs(ctx, name);
    bool is_attached =
        attach_issuer(ctx, anchors) || attach_issuer(ctx, X509_STORE_CTX_get0_untrusted(ctx));
    sk_X509_pop_free(anchors, X509_free);
    if (is_attached) {
        X509_STORE_CTX_set_error(ctx, X509_V_OK);
    }
    return is_attached;
}

static const struct {
    int code;
    enum tls_verify_result result;
    const char *text; /* Go's */
    bool has_hint;    /* OpenSSL's reason follows the text */
} go_errors[] = {
    {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY, false},
    {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY,
     false},
    {X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY,
     false},
    {X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY, false},
    {X509_V_ERR_CERT_SIGNATURE_FAILURE, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY, true},
    {X509_V_ERR_INVALID_CA, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY, true},
    {X509_V_ERR_KEYUSAGE_NO_CERTSIGN, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY, true},
    {X509_V_ERR_CA_MD_TOO_WEAK, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY, true},
    {X509_V_ERR_CA_KEY_TOO_SMALL, TLS_VERIFY_UNKNOWN_AUTHORITY, UNKNOWN_AUTHORITY, true},
    {X509_V_ERR_INVALID_PURPOSE, TLS_VERIFY_FAILED,
     "certificate specifies an incompatible key usage", false},
    {X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION, TLS_VERIFY_FAILED, "unhandled critical extension",
     false},
    {X509_V_ERR_PATH_LENGTH_EXCEEDED, TLS_VERIFY_FAILED,
     "too many intermediates for path length constraint", false},
    {X509_V_ERR_PERMITTED_VIOLATION, TLS_VERIFY_FAILED,
     "a root or intermediate certificate is not authorized to sign for this name", true},
    {X509_V_ERR_EXCLUDED_VIOLATION, TLS_VERIFY_FAILED,
     "a root or intermediate certificate is not authorized to sign for this name", true},
};

static enum tls_verify_result map_error(X509_STORE_CTX *ctx, int64_t now_s, struct buf *error)
{
    int code = X509_STORE_CTX_get_error(ctx);
    const char *reason = X509_verify_cert_error_string(code);
    if (code == X509_V_ERR_CERT_HAS_EXPIRED || code == X509_V_ERR_CERT_NOT_YET_VALID) {
        append_period_error(X509_STORE_CTX_get_current_cert(ctx), now_s, error);
        return TLS_VERIFY_EXPIRED;
    }
    for (size_t i = 0; i < ARRAY_LEN(go_errors); i++) {
        if (go_errors[i].code == code) {
            buf_printf(error, "x509: %s", go_errors[i].text);
            if (go_errors[i].has_hint) {
                buf_printf(error, " (possibly because of \"%s\")", reason);
            }
            return go_errors[i].result;
        }
    }
    buf_printf(error, "x509: %s", reason);
    return TLS_VERIFY_FAILED;
}

static void set_parameters(X509_STORE_CTX *ctx, const struct tls_verify_options *opts)
{
    X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(ctx);
    int purpose = opts->is_server ? X509_PURPOSE_SSL_SERVER : X509_PURPOSE_SSL_CLIENT;
    ensure(X509_STORE_CTX_set_purpose(ctx, purpose) == 1 &&
           X509_VERIFY_PARAM_add0_policy(param, OBJ_nid2obj(NID_any_policy)) == 1);
    X509_VERIFY_PARAM_set_auth_level(param, AUTH_LEVEL);
    /* The common name is never a host name, so DNS constraints must not apply to "alice.smith". */
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_POLICY_CHECK);
    X509_STORE_CTX_set_time(ctx, 0, (time_t)(opts->now_ns / NS_PER_S));
    X509_STORE_CTX_set_verify_cb(ctx, on_verify_error);
}

/* Tries each anchor with the issuer's name as the only one. OpenSSL selects among them by key
 * identifier and does not try the others. During a CA rotation both CAs often have the same name,
 * and older certificates have no identifiers. */
static bool retry_same_name_anchors(const struct tls_verify_options *opts, X509_STORE_CTX *failed)
{
    X509 *rejected = X509_STORE_CTX_get_current_cert(failed);
    if (X509_STORE_CTX_get_error(failed) != X509_V_ERR_CERT_SIGNATURE_FAILURE || rejected == NULL) {
        return false;
    }
    STACK_OF(X509) *anchors = X509_STORE_CTX_get1_certs(failed, X509_get_issuer_name(rejected));
    int count =
        sk_X509_num(anchors) < SAME_NAME_ISSUERS_MAX ? sk_X509_num(anchors) : SAME_NAME_ISSUERS_MAX;
    bool is_verified = false;
    for (int i = 0; count > 1 && !is_verified && i < count; i++) {
        X509_STORE *one = X509_STORE_new();
        ensure(one != NULL && X509_STORE_add_cert(one, sk_X509_value(anchors, i)) == 1);
        X509_STORE_CTX *ctx = context_create(one, X509_STORE_CTX_get0_cert(failed),
                                             X509_STORE_CTX_get0_untrusted(failed));
        set_parameters(ctx, opts);
        is_verified = X509_verify_cert(ctx) == 1;
        X509_STORE_CTX_free(ctx);
        X509_STORE_free(one);
    }
    sk_X509_pop_free(anchors, X509_free);
    return is_verified;
}

enum tls_verify_result tls_verify_chain(const struct tls_verify_options *opts, X509 *leaf,
                                        STACK_OF(X509) * presented, struct buf *error)
{
    static const char prefix[] = "tls: failed to verify certificate: ";
    if (opts->roots == NULL) {
        return TLS_VERIFY_OK;
    }
    /* The host comes before the chain, as in Go, so that both report the same fault. */
    if (opts->host != NULL && !tls_matches_host(leaf, opts->host)) {
        buf_append_cstr(error, prefix);
        tls_host_error(leaf, opts->host, error);
        return TLS_VERIFY_WRONG_HOST;
    }
    enum tls_verify_result result = TLS_VERIFY_OK;
    X509_STORE_CTX *ctx = context_create(opts->roots, leaf, presented);
    set_parameters(ctx, opts);
    if (X509_verify_cert(ctx) != 1 && !retry_same_name_anchors(opts, ctx)) {
        buf_append_cstr(error, prefix);
        result = map_error(ctx, opts->now_ns / NS_PER_S, error);
    }
    X509_STORE_CTX_free(ctx);
    ERR_clear_error();
    return result;
}

/* A CA that was reissued with the same key still verifies the certificates of the old one. */
static bool has_anchor_with_key(X509_STORE_CTX *ctx, X509 *cert)
{
    STACK_OF(X509) *anchors = X509_STORE_CTX_get1_certs(ctx, X509_get_subject_name(cert));
    const EVP_PKEY *key = X509_get0_pubkey(cert);
    bool is_found = false;
    for (int i = 0; key != NULL && !is_found && i < sk_X509_num(anchors); i++) {
        const EVP_PKEY *other = X509_get0_pubkey(sk_X509_value(anchors, i));
        is_found = other != NULL && EVP_PKEY_eq(key, other) == 1;
    }
    sk_X509_pop_free(anchors, X509_free);
    return is_found;
}

bool tls_chains_to(X509_STORE *roots, X509 *cert, STACK_OF(X509) * others)
{
    X509_STORE_CTX *ctx = context_create(roots, cert, others);
    X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_NO_CHECK_TIME);
    bool is_chained = has_anchor_with_key(ctx, cert) || X509_verify_cert(ctx) == 1;
    X509_STORE_CTX_free(ctx);
    ERR_clear_error();
    return is_chained;
}
