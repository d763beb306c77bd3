/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and parses certificate, key, CA and CRL files.
 */
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/limits.h"
#include "tls/internal.h"

/* ---- reading ---- */

/* Formats the error as Go does: "open /x: no such file or directory". */
static void read_error(struct env_disk *d, const char *path, int err, struct buf *error)
{
    buf_printf(error, "open %s: ", path);
    size_t start = error->len;
    if (err != ERR_TOO_LARGE) {
        env_disk_error(d, error);
    }
    if (error->len == start) {
        buf_append_cstr(error, err_text(err));
    }
    if (error->data[start] >= 'A' && error->data[start] <= 'Z') {
        error->data[start] += 'a' - 'A';
    }
}

int tls_files_read(struct env_disk *d, const char *const paths[TLS_FILE_COUNT],
                   struct tls_files *out, struct buf *error)
{
    *out = (struct tls_files){0};
    for (size_t i = 0; i < TLS_FILE_COUNT; i++) {
        if (paths[i] == NULL || paths[i][0] == '\0') {
            continue;
        }
        int err = env_read_file(d, paths[i], LIMIT_TLS_FILE_BYTES, &out->text[i]);
        if (err != 0) {
            read_error(d, paths[i], err, error);
            tls_files_deinit(out);
            return err;
        }
        out->has[i] = true;
    }
    return 0;
}

void tls_files_deinit(struct tls_files *f)
{
    for (size_t i = 0; i < TLS_FILE_COUNT; i++) {
        buf_wipe(&f->text[i]);
    }
    *f = (struct tls_files){0};
}

/* ---- parsing ---- */

static BIO *memory_of(struct slice s)
{
    BIO *b = BIO_new_mem_buf(s.len == 0 ? (const void *)"" : s.data, (int)s.len);
    ensure(b != NULL);
    return b;
}

/* Password callback that keeps OpenSSL from prompting on the terminal. */
static int no_password(char *out, int size, int is_write, void *arg)
{
    (void)out;
    (void)size;
    (void)is_write;
    (void)arg;
    return 0;
}

/* One PEM block; zeroed before the first block_next. */
struct block {
    char *name;
    unsigned char *data;
    long len;
    bool has_headers;
};

/* Wipes the data, which may be a key. */
static void block_clear(struct block *b)
{
    OPENSSL_free(b->name);
    OPENSSL_clear_free(b->data, (size_t)b->len);
    *b = (struct block){0};
}

/* Replaces b with the next block; false at the end.  Malformed blocks are skipped, as in Go. */
static bool block_next(BIO *pem, struct block *b)
{
    bool is_read = false;
    block_clear(b);
    for (int left = BIO_pending(pem), before = INT_MAX; !is_read && left > 0 && left < before;
         before = left, left = BIO_pending(pem)) {
        char *headers = NULL;
        is_read = PEM_read_bio(pem, &b->name, &headers, &b->data, &b->len) == 1;
        b->has_headers = is_read && headers[0] != '\0';
        OPENSSL_free(headers);
    }
    ERR_clear_error();
    return is_read;
}

static bool is_cert_block(struct slice type)
{
    return slice_equal_cstr(type, "CERTIFICATE");
}

static bool is_key_block(struct slice type)
{
    struct slice end = SLICE_LIT(" PRIVATE KEY");
    return slice_equal(type, slice_skip(end, 1)) ||
           (type.len >= end.len && slice_equal(slice_skip(type, type.len - end.len), end));
}

/* The PEM blocks that were skipped, for error messages. */
struct skipped {
    struct buf types;
    size_t count;
    bool is_key;
    bool is_cert;
};

static void skip(struct skipped *s, struct slice type)
{
    buf_append_cstr(&s->types, s->count == 0 ? "" : " ");
    buf_append_slice(&s->types, type);
    s->count++;
    s->is_key = type.len >= 11 && slice_equal_cstr(slice_skip(type, type.len - 11), "PRIVATE KEY");
    s->is_cert = is_cert_block(type);
}

static int no_certs(struct skipped *skipped, struct buf *error)
{
    if (skipped->count == 0) {
        buf_append_cstr(error, "tls: failed to find any PEM data in certificate input");
    } else if (skipped->count == 1 && skipped->is_key) {
        buf_append_cstr(error, "tls: failed to find certificate PEM data in certificate input, but "
                               "did find a private key; PEM inputs may have been switched");
    } else {
        buf_printf(error,
                   "tls: failed to find \"CERTIFICATE\" PEM block in certificate input after "
                   "skipping PEM blocks of the following types: [%s]",
                   buf_cstr(&skipped->types));
    }
    return ERR_MALFORMED;
}

static X509 *parse_cert(const struct block *b, struct buf *error)
{
    const unsigned char *at = b->data;
    X509 *x = d2i_X509(NULL, &at, b->len);
    ERR_clear_error();
    if (x != NULL && at == b->data + b->len) {
        return x;
    }
    buf_append_cstr(error, x == NULL ? "x509: malformed certificate" : "x509: trailing data");
    X509_free(x);
    return NULL;
}

/* As in Go, a certificate file may contain other block types, but every block of a CA file is
 * parsed as a certificate. */
int tls_pem_certs(struct slice pem, bool is_ca, STACK_OF(X509) * *out, struct buf *error)
{
    STACK_OF(X509) *certs = sk_X509_new_null();
    struct skipped skipped = {.types = BUF_INIT};
    struct block b = {0};
    BIO *text = memory_of(pem);
    int err = 0;
    ensure(certs != NULL);
    while (err == 0 && block_next(text, &b)) {
        if (is_ca || is_cert_block(slice_cstr(b.name))) {
            X509 *x = parse_cert(&b, error);
            err = x == NULL ? ERR_MALFORMED : 0;
            ensure(x == NULL || sk_X509_push(certs, x) > 0);
        } else {
            skip(&skipped, slice_cstr(b.name));
        }
    }
    block_clear(&b);
    BIO_free(text);
    if (err == 0 && sk_X509_num(certs) == 0 && !is_ca) {
        err = no_certs(&skipped, error);
    }
    buf_deinit(&skipped.types);
    if (err != 0) {
        sk_X509_pop_free(certs, X509_free);
        return err;
    }
    *out = certs;
    return 0;
}

void tls_pem_each_cert(struct slice pem, bool (*on_cert)(void *arg, struct slice der), void *arg)
{
    struct block b = {0};
    BIO *text = memory_of(pem);
    bool wants_more = true;
    while (wants_more && block_next(text, &b)) {
        if (is_cert_block(slice_cstr(b.name)) && !b.has_headers) {
            wants_more = on_cert(arg, (struct slice){b.data, (size_t)b.len});
        }
    }
    block_clear(&b);
    BIO_free(text);
}

/* ---- keys ---- */

static bool has_known_curve(const EVP_PKEY *key)
{
    static const char *const known[] = {"secp224r1", "prime256v1", "secp384r1", "secp521r1"};
    char name[64] = "";
    bool ok = false;
    (void)EVP_PKEY_get_group_name(key, name, sizeof(name), NULL);
    for (size_t i = 0; i < ARRAY_LEN(known); i++) {
        ok = ok || strcmp(name, known[i]) == 0;
    }
    return ok;
}

static bool has_small_exponent(const EVP_PKEY *key)
{
    BIGNUM *e = NULL;
    bool ok = EVP_PKEY_get_bn_param(key, "e", &e) == 1 && BN_num_bits(e) <= 31;
    BN_free(e);
    return ok;
}

/* PKCS #1, PKCS #8 or SEC 1, regardless of the block's type.  An encrypted key does not parse. */
static int parse_key(const struct block *b, EVP_PKEY **out, struct buf *error)
{
    const unsigned char *at = b->data;
    EVP_PKEY *key = d2i_AutoPrivateKey(NULL, &at, b->len);
    int kind = key == NULL ? EVP_PKEY_NONE : EVP_PKEY_get_base_id(key);
    ERR_clear_error();
    if ((kind == EVP_PKEY_RSA && has_small_exponent(key)) ||
        (kind == EVP_PKEY_EC && has_known_curve(key)) || kind == EVP_PKEY_ED25519) {
        *out = key;
        return 0;
    }
    EVP_PKEY_free(key);
    buf_append_cstr(error, kind == EVP_PKEY_X25519
                               ? "tls: found unknown private key type in PKCS#8 wrapping"
                               : "tls: failed to parse private key");
    return ERR_MALFORMED;
}

static int no_key(struct skipped *skipped, struct buf *error)
{
    if (skipped->count == 0) {
        buf_append_cstr(error, "tls: failed to find any PEM data in key input");
    } else if (skipped->count == 1 && skipped->is_cert) {
        buf_append_cstr(
            error, "tls: found a certificate rather than a key in the PEM for the private key");
    } else {
        buf_printf(error,
                   "tls: failed to find PEM block with type ending in \"PRIVATE KEY\" in key input "
                   "after skipping PEM blocks of the following types: [%s]",
                   buf_cstr(&skipped->types));
    }
    return ERR_MALFORMED;
}

int tls_pem_key(struct slice pem, EVP_PKEY **out, struct buf *error)
{
    struct skipped skipped = {.types = BUF_INIT};
    struct block b = {0};
    BIO *text = memory_of(pem);
    bool is_found = false;
    int err = 0;
    while (!is_found && block_next(text, &b)) {
        is_found = is_key_block(slice_cstr(b.name));
        if (is_found) {
            err = parse_key(&b, out, error);
        } else {
            skip(&skipped, slice_cstr(b.name));
        }
    }
    block_clear(&b);
    BIO_free(text);
    err = is_found ? err : no_key(&skipped, error);
    buf_deinit(&skipped.types);
    return err;
}

int tls_crl_parse(struct slice text, X509_CRL **out, struct buf *error)
{
    const unsigned char *at = text.data;
    X509_CRL *crl = text.len == 0 ? NULL : d2i_X509_CRL(NULL, &at, (long)text.len);
    if (crl == NULL) {
        BIO *b = memory_of(text);
        crl = PEM_read_bio_X509_CRL(b, NULL, no_password, NULL);
        BIO_free(b);
    }
    ERR_clear_error();
    if (crl == NULL) {
        buf_append_cstr(error, "x509: malformed crl");
        return ERR_MALFORMED;
    }
    *out = crl;
    return 0;
}
