/* SPDX-License-Identifier: Apache-2.0
 *
 * In-memory X.509 certificates for TLS tests, and an env with a fixed clock and an in-memory file
 * system. OpenSSL failures abort.
 */
#ifndef TEST_CERTS_H
#define TEST_CERTS_H

#include <openssl/x509.h>

#include "memfs.h"

#define CERTS_NOW_S INT64_C(1700000000)

struct certs_spec {
    const char *cn;    /* common name, or NULL */
    const char *san;   /* e.g. "IP:127.0.0.1,DNS:a.example", or NULL */
    const char *usage; /* extended key usage, e.g. "serverAuth,clientAuth", or NULL */
    /* Validity period in Unix seconds. 0 means one day before and one year after CERTS_NOW_S,
     * respectively. */
    int64_t from_s, to_s;
    bool is_ca;
    bool is_rsa; /* RSA 2048 instead of P-256 */
};

struct cert {
    X509 *x509;
    EVP_PKEY *key;
    struct buf pem; /* the certificate */
    struct buf key_pem;
};

/* Generates a key and a certificate signed by `issuer` (NULL: self-signed). Release it with
 * cert_free. */
void cert_make(struct cert *out, const struct certs_spec *spec, const struct cert *issuer);
/* Frees the certificate, its key and their PEM encodings. */
void cert_free(struct cert *c);
/* Appends a certificate revocation list (CRL) to `out`, in PEM or DER form, signed by `issuer`. */
void certs_crl(const struct cert *issuer, const struct cert *const *revoked, size_t count,
               bool is_pem, struct buf *out);

struct certs_env {
    struct env env;
    struct env_clock clock;
    int64_t now_s;
    struct memfs *fs;
};

/* Initializes the env. Its clock stays at CERTS_NOW_S until the test changes `now_s`. */
void certs_env_make(struct certs_env *e);
/* Frees the env's file system. */
void certs_env_free(struct certs_env *e);
/* Writes the files <name>.crt and <name>.key. `chain`, if not NULL, is appended to the .crt
 * file. */
void certs_env_put(struct certs_env *e, const char *name, const struct cert *c,
                   const struct cert *chain);

#endif
