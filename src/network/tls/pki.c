/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates CAs, and issues and checks certificates. See pki.h.
 */
#include "tls/pki.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include "base/limits.h"
#include "tls/internal.h"

enum { CA_BACKDATE_S = 24 * 3600, CA_NAME_RANDOM_BYTES = 4, NS_PER_S = 1000000000 };

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:"

struct pki_ca {
    STACK_OF(X509) * certs;
    X509 *signer; /* one of `certs` */
    EVP_PKEY *key;
    X509_STORE *roots;
    struct buf bundle;
};

static const char *const ca_name_prefixes[PKI_SIDES] = {"cairn-client-ca-", "cairn-peer-ca-"};

/* ---- files ---- */

void pki_pair_deinit(struct pki_pair *p)
{
    buf_wipe(&p->key);
    buf_deinit(&p->cert);
}

const char *pki_side_name(enum pki_side side)
{
    return side == PKI_CLIENT_CA ? "ca" : "peer-ca";
}

int pki_file_error(struct env_disk *d, const char *verb, const char *path, int err,
                   struct buf *error)
{
    buf_printf(error, "cannot %s %s: ", verb, path);
    size_t start = error->len;
    if (err != ERR_TOO_LARGE) {
        env_disk_error(d, error);
    }
    if (error->len == start) {
        buf_append_cstr(error, err_text(err));
    }
    return err;
}

int pki_file_read(struct env_disk *d, const char *path, struct buf *out, struct buf *error)
{
    int err = env_read_file(d, path, LIMIT_TLS_FILE_BYTES, out);
    return err == 0 ? 0 : pki_file_error(d, "read", path, err, error);
}

int pki_file_write(struct env_disk *d, const char *path, struct slice content, uint32_t mode,
                   struct buf *error)
{
    int err = env_write_file(d, path, content, mode);
    return err == 0 ? 0 : pki_file_error(d, "write", path, err, error);
}

int pki_pair_write(struct env_disk *d, const char *path, const struct pki_pair *p,
                   struct buf *error)
{
    struct pki_pair both = {0};
    buf_append_slice(&both.key, buf_slice(&p->cert));
    buf_append_slice(&both.key, buf_slice(&p->key));
    int err = pki_file_write(d, path, buf_slice(&both.key), 0600, error);
    pki_pair_deinit(&both);
    return err;
}

int pki_pair_read(struct env_disk *d, const char *dir, enum pki_side side, struct pki_pair *out,
                  struct buf *error)
{
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s/%s.crt", dir, pki_side_name(side));
    int err = pki_file_read(d, buf_cstr(&path), &out->cert, error);
    buf_clear(&path);
    buf_printf(&path, "%s/%s.key", dir, pki_side_name(side));
    if (err == 0) {
        err = pki_file_read(d, buf_cstr(&path), &out->key, error);
    }
    buf_deinit(&path);
    return err;
}

/* Appends `cert` or, if that is NULL, `key`. */
static void append_pem(struct buf *out, X509 *cert, EVP_PKEY *key)
{
    BIO *b = BIO_new(BIO_s_secmem());
    ensure(b != NULL);
    int ok = cert != NULL ? PEM_write_bio_X509(b, cert)
                          : PEM_write_bio_PrivateKey(b, key, NULL, NULL, 0, NULL, NULL);
    ensure(ok == 1); /* fails only without memory */
    char *data = NULL;
    long len = BIO_get_mem_data(b, &data);
    buf_append(out, data, (size_t)len);
    BIO_free(b);
}

/* ---- generating ---- */

static bool set_identity(X509 *cert, EVP_PKEY *key, const char *field, const char *name,
                         int64_t end_s)
{
    return X509_set_version(cert, X509_VERSION_3) == 1 && tls_cert_set_serial(cert) &&
           X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), field, MBSTRING_UTF8,
                                      (const unsigned char *)name, -1, -1, 0) == 1 &&
           ASN1_TIME_set(X509_getm_notAfter(cert), (time_t)end_s) != NULL &&
           X509_set_pubkey(cert, key) == 1 &&
           tls_cert_add_ext(cert, cert, NID_subject_key_identifier, "hash");
}

static bool sign(X509 *cert, X509 *issuer, EVP_PKEY *issuer_key)
{
    bool has_own_digest = EVP_PKEY_get_base_id(issuer_key) == EVP_PKEY_ED25519;
    return X509_set_issuer_name(cert, X509_get_subject_name(issuer)) == 1 &&
           X509_sign(cert, issuer_key, has_own_digest ? NULL : EVP_sha256()) > 0;
}

/* Encodes the result, or reports OpenSSL's error. Frees `cert` and `key`. */
static int finish(bool ok, X509 *cert, EVP_PKEY *key, struct pki_pair *out, struct buf *error)
{
    if (ok) {
        append_pem(&out->cert, cert, NULL);
        append_pem(&out->key, NULL, key);
    } else {
        buf_append_cstr(error, "cannot generate a certificate: ");
        tls_error_text(error);
    }
    ERR_clear_error();
    X509_free(cert);
    EVP_PKEY_free(key);
    return ok ? 0 : ERR_INVALID;
}

int pki_ca_generate(enum pki_side side, int64_t now_s, int64_t validity_s, struct pki_pair *out,
                    struct buf *error)
{
    uint8_t suffix[CA_NAME_RANDOM_BYTES] = {0};
    struct buf name = BUF_INIT;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();
    bool ok = key != NULL && cert != NULL && RAND_bytes(suffix, sizeof(suffix)) == 1;
    buf_append_cstr(&name, ca_name_prefixes[side]);
    buf_append_hex(&name, slice_make(suffix, sizeof(suffix)));
    ok = ok && set_identity(cert, key, "CN", buf_cstr(&name), now_s + validity_s) &&
         ASN1_TIME_set(X509_getm_notBefore(cert), (time_t)(now_s - CA_BACKDATE_S)) != NULL &&
         tls_cert_add_ext(cert, cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
         tls_cert_add_ext(cert, cert, NID_key_usage, "critical,keyCertSign,cRLSign") &&
         sign(cert, cert, key);
    buf_deinit(&name);
    return finish(ok, cert, key, out, error);
}

static bool set_start(X509 *cert, X509 *issuer, int64_t start_s)
{
    const ASN1_TIME *earliest = X509_get0_notBefore(issuer);
    return ASN1_TIME_cmp_time_t(earliest, (time_t)start_s) > 0
               ? X509_set1_notBefore(cert, earliest) == 1
               : ASN1_TIME_set(X509_getm_notBefore(cert), (time_t)start_s) != NULL;
}

int pki_issue(const struct pki_ca *ca, const struct pki_request *r, struct pki_pair *out,
              struct buf *error)
{
    static const char *const usages[] = {[PKI_SERVER] = "serverAuth",
                                         [PKI_PEER] = "serverAuth,clientAuth",
                                         [PKI_CLIENT] = "clientAuth"};
    if (!pki_ca_is_valid_at(ca, r->now_s, error)) {
        buf_append_cstr(error, ". The CA cannot issue certificates: check the clock, or replace "
                               "the CA");
        return ERR_INVALID;
    }
    int64_t end_s = r->now_s + r->validity_s, ca_end_s = pki_ca_expiry_s(ca);
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();
    bool ok = key != NULL && cert != NULL &&
              set_identity(cert, key, r->is_anonymous ? "O" : "CN", r->name,
                           end_s < ca_end_s ? end_s : ca_end_s) &&
              set_start(cert, ca->signer, r->now_s - r->validity_s / 2) &&
              tls_cert_add_ext(cert, ca->signer, NID_basic_constraints, "critical,CA:FALSE") &&
              tls_cert_add_ext(cert, ca->signer, NID_key_usage, "critical,digitalSignature") &&
              tls_cert_add_ext(cert, ca->signer, NID_ext_key_usage, usages[r->role]) &&
              (X509_get0_subject_key_id(ca->signer) == NULL ||
               tls_cert_add_ext(cert, ca->signer, NID_authority_key_identifier, "keyid")) &&
              tls_cert_add_hosts(cert, &r->hosts) && sign(cert, ca->signer, ca->key);
    int err = finish(ok, cert, key, out, error);
    if (err != 0) {
        return err;
    }
    return pki_check(ca, r, buf_slice(&out->cert), buf_slice(&out->key), &end_s, error);
}

/* ---- the CA ---- */

/* A CA that was reissued with the same key may be in the bundle twice. The later expiry wins. */
static void trust_certs(struct pki_ca *ca)
{
    ca->roots = X509_STORE_new();
    ensure(ca->roots != NULL);
    for (int i = 0; i < sk_X509_num(ca->certs); i++) {
        X509 *cert = sk_X509_value(ca->certs, i);
        ensure(X509_STORE_add_cert(ca->roots, cert) == 1);
        append_pem(&ca->bundle, cert, NULL);
        if (X509_check_ca(cert) != 0 && X509_check_private_key(cert, ca->key) == 1 &&
            tls_cert_expiry_s(cert) > tls_cert_expiry_s(ca->signer)) {
            ca->signer = cert;
        }
    }
    ERR_clear_error();
}

int pki_ca_create(const struct pki_pair *text, struct pki_ca **out, struct buf *error)
{
    struct pki_ca *ca = mem_zalloc(sizeof(*ca));
    int err = tls_pem_certs(buf_slice(&text->cert), true, &ca->certs, error);
    if (err != 0) {
        goto out;
    }
    err = tls_pem_key(buf_slice(&text->key), &ca->key, error);
    if (err != 0) {
        goto out;
    }
    trust_certs(ca);
    if (err == 0 && ca->signer == NULL) {
        buf_append_cstr(error, "no CA certificate matches the key");
        err = ERR_INVALID;
    }
out:
    if (err != 0) {
        pki_ca_destroy(ca);
        return err;
    }
    *out = ca;
    return 0;
}

int pki_ca_read(struct env_disk *d, const char *dir, enum pki_side side, struct pki_ca **out,
                struct buf *error)
{
    struct pki_pair text = {0};
    int err = pki_pair_read(d, dir, side, &text, error);
    if (err == 0 && (err = pki_ca_create(&text, out, error)) != 0) {
        buf_printf(error, " (%s.crt and %s.key in %s)", pki_side_name(side), pki_side_name(side),
                   dir);
    }
    pki_pair_deinit(&text);
    return err;
}

void pki_ca_destroy(struct pki_ca *ca)
{
    if (ca == NULL) {
        return;
    }
    X509_STORE_free(ca->roots);
    sk_X509_pop_free(ca->certs, X509_free);
    EVP_PKEY_free(ca->key);
    buf_deinit(&ca->bundle);
    mem_free(ca);
}

struct slice pki_ca_bundle(const struct pki_ca *ca)
{
    return buf_slice(&ca->bundle);
}

size_t pki_ca_count(const struct pki_ca *ca)
{
    return (size_t)sk_X509_num(ca->certs);
}

void pki_ca_digest(const struct pki_ca *ca, uint8_t out[SHA256_BYTES])
{
    struct buf signer = BUF_INIT;
    struct sha256 *s = sha256_create();
    append_pem(&signer, ca->signer, NULL);
    sha256_update(s, ca->bundle.data, ca->bundle.len);
    sha256_update(s, signer.data, signer.len);
    sha256_finish(s, out);
    buf_deinit(&signer);
}

int64_t pki_ca_expiry_s(const struct pki_ca *ca)
{
    return tls_cert_expiry_s(ca->signer);
}

int64_t pki_ca_validity_s(const struct pki_ca *ca)
{
    return pki_ca_expiry_s(ca) - tls_time_seconds(X509_get0_notBefore(ca->signer)) - CA_BACKDATE_S;
}

bool pki_ca_is_valid_at(const struct pki_ca *ca, int64_t at_s, struct buf *error)
{
    return tls_cert_is_valid_at(ca->signer, at_s * NS_PER_S, error);
}

/* Returns whether pki_ca_generate created the CA for this side, judged by its name. */
static bool is_generated(X509 *cert, enum pki_side side)
{
    struct buf name = BUF_INIT;
    bool has_prefix = tls_common_name(cert, &name) &&
                      slice_has_prefix(buf_slice(&name), slice_cstr(ca_name_prefixes[side]));
    buf_deinit(&name);
    return has_prefix;
}

bool pki_ca_has_same_signer(const struct pki_ca *a, const struct pki_ca *b)
{
    return X509_cmp(a->signer, b->signer) == 0;
}

bool pki_ca_is_in_rotation(const struct pki_ca *ca, enum pki_side side)
{
    int last = sk_X509_num(ca->certs) - 1;
    return last > 0 && is_generated(sk_X509_value(ca->certs, last), side);
}

bool pki_ca_is_shared(struct env_disk *d, const char *dir, const struct pki_ca *ca)
{
    char *cert = env_path_join(dir, "peer-ca.crt"), *key = env_path_join(dir, "peer-ca.key");
    bool is_shared =
        !is_generated(ca->signer, PKI_CLIENT_CA) && !env_exists(d, cert) && !env_exists(d, key);
    mem_free(cert);
    mem_free(key);
    return is_shared;
}

/* ---- retired CAs ---- */

static void key_digest(const struct pki_ca *ca, int i, uint8_t out[SHA256_BYTES])
{
    ensure(X509_pubkey_digest(sk_X509_value(ca->certs, i), EVP_sha256(), out, NULL) == 1);
}

static bool trusts_key(const struct pki_ca *ca, const uint8_t key[SHA256_BYTES])
{
    for (int i = 0; i < sk_X509_num(ca->certs); i++) {
        uint8_t trusted[SHA256_BYTES];
        key_digest(ca, i, trusted);
        if (memcmp(trusted, key, SHA256_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

void pki_retired_add(struct pki_retired *r, const struct pki_ca *before, const struct pki_ca *after)
{
    for (int i = 0; sk_X509_value(before->certs, i) != before->signer; i++) {
        uint8_t key[SHA256_BYTES];
        key_digest(before, i, key);
        if (!trusts_key(after, key)) {
            memcpy(r->keys[r->count++ % PKI_RETIRED_MAX], key, SHA256_BYTES);
        }
    }
}

bool pki_retired_has_any(const struct pki_retired *r, const struct pki_ca *ca)
{
    for (size_t i = 0; i < r->count && i < PKI_RETIRED_MAX; i++) {
        if (trusts_key(ca, r->keys[i])) {
            return true;
        }
    }
    return false;
}

/* ---- checking ---- */

static int check_leaf(const struct pki_ca *ca, const struct pki_request *r, X509 *leaf,
                      struct buf *error)
{
    if (X509_verify(leaf, X509_get0_pubkey(ca->signer)) != 1) {
        buf_append_cstr(error, "another CA issued the certificate");
        return tls_chains_to(ca->roots, leaf, NULL) ? ERR_INVALID : ERR_MISMATCH;
    }
    for (size_t i = 0; i < r->hosts.count; i++) {
        if (!tls_matches_host(leaf, r->hosts.items[i])) {
            tls_host_error(leaf, r->hosts.items[i], error);
            return ERR_INVALID;
        }
    }
    struct tls_verify_options opts = {
        .roots = ca->roots, .now_ns = r->now_s * NS_PER_S, .is_server = r->role != PKI_CLIENT};
    bool ok = tls_verify_chain(&opts, leaf, NULL, error) == TLS_VERIFY_OK;
    if (ok && r->role == PKI_PEER) {
        opts.is_server = false;
        ok = tls_verify_chain(&opts, leaf, NULL, error) == TLS_VERIFY_OK;
    }
    return ok ? 0 : ERR_INVALID;
}

static int check_key(X509 *leaf, struct slice pem, struct buf *error)
{
    EVP_PKEY *key = NULL;
    int err = tls_pem_key(pem, &key, error);
    if (err == 0 && X509_check_private_key(leaf, key) != 1) {
        buf_append_cstr(error, "the key does not match the certificate");
        err = ERR_INVALID;
    }
    EVP_PKEY_free(key);
    return err;
}

int pki_check(const struct pki_ca *ca, const struct pki_request *r, struct slice cert,
              struct slice key, int64_t *out_expiry_s, struct buf *error)
{
    STACK_OF(X509) *certs = NULL;
    int err = tls_pem_certs(cert, false, &certs, error);
    if (err != 0) {
        return err;
    }
    X509 *leaf = sk_X509_value(certs, 0);
    err = check_leaf(ca, r, leaf, error);
    if (err == 0 && key.data != NULL) {
        err = check_key(leaf, key, error);
    }
    if (err == 0) {
        *out_expiry_s = tls_cert_expiry_s(leaf);
    }
    sk_X509_pop_free(certs, X509_free);
    ERR_clear_error();
    return err;
}

void pki_hosts_add(struct strv *hosts, const char *address)
{
    struct buf text = BUF_INIT;
    tls_host_of(address, &text);
    if (text.len > 0 && text.data[text.len - 1] == '.') {
        text.len--; /* names in certificates have no trailing dot */
    }
    const char *host = buf_cstr(&text);
    if (host[0] != '\0' && strcmp(host, "0.0.0.0") != 0 && strcmp(host, "::") != 0 &&
        !strv_contains(hosts, host)) {
        strv_add(hosts, buf_slice(&text));
    }
    buf_deinit(&text);
}

int pki_hosts_add_list(struct strv *hosts, const char *list, const char *flag, struct buf *error)
{
    struct strv items = {0};
    int err = 0;
    pki_hosts_add(hosts, "localhost:0");
    pki_hosts_add(hosts, "127.0.0.1:0");
    pki_hosts_add(hosts, "[::1]:0");
    strv_split(&items, list, ',');
    for (size_t i = 0; err == 0 && i < items.count; i++) {
        const char *host = items.items[i], *colon = strchr(host, ':');
        bool has_port = colon != NULL && colon == strrchr(host, ':');
        if (has_port || host[strspn(host, HOST_CHARACTERS)] != '\0') {
            buf_printf(error, "\"%s\" in --%s is not a DNS name or IP address", host, flag);
            err = ERR_INVALID;
        } else {
            struct buf address = BUF_INIT;
            buf_printf(&address, "[%s]:0", host);
            pki_hosts_add(hosts, buf_cstr(&address));
            buf_deinit(&address);
        }
    }
    strv_deinit(&items);
    return err;
}
