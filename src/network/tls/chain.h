/* SPDX-License-Identifier: Apache-2.0
 *
 * Certificate chain verification and host name matching.
 *
 * OpenSSL's X509_verify_cert decides. This file sets its parameters and maps its errors to the
 * texts that etcd prints. The purpose and the host are checked explicitly, because OpenSSL checks
 * neither by default. Every certificate in the CA file is a trust anchor, including an
 * intermediate.
 *
 * Thread: any.
 * See README.md for the exceptions and the differences from Go; test/unit/tls/go_compat_test.c.
 */
#ifndef TLS_CHAIN_H
#define TLS_CHAIN_H

#include <openssl/x509.h>

#include "base/buf.h"

/* Selects the TLS alert. */
enum tls_verify_result {
    TLS_VERIFY_OK,
    TLS_VERIFY_UNKNOWN_AUTHORITY,
    TLS_VERIFY_EXPIRED,
    TLS_VERIFY_WRONG_HOST,
    TLS_VERIFY_FAILED, /* anything else */
};

struct tls_verify_options {
    X509_STORE *roots; /* NULL: verification is off, and every certificate passes */
    int64_t now_ns;    /* wall clock */
    bool is_server;    /* the certificates belong to a server; otherwise to a client */
    const char *host;  /* DNS name or IP address that the leaf must be valid for; NULL: any */
};

/* Verifies `leaf` against opts->roots. `presented` holds the other certificates from the handshake;
 * it may be NULL and may include `leaf`. All arguments are borrowed. Unless the result is
 * TLS_VERIFY_OK, the reason is appended to `error`. */
enum tls_verify_result tls_verify_chain(const struct tls_verify_options *opts, X509 *leaf,
                                        STACK_OF(X509) * presented, struct buf *error);

/* Returns whether a subject alternative name of leaf matches host, a DNS name or an IP address
 * without brackets.  The common name is never used.  A wildcard matches exactly one whole label. */
bool tls_matches_host(X509 *leaf, const char *host);

/* Returns whether now_ns (wall clock) is within the validity period of cert.  If not, the reason is
 * appended to error. */
bool tls_cert_is_valid_at(const X509 *cert, int64_t now_ns, struct buf *error);

/* Returns t, which must not be NULL, in seconds since the epoch, or 0 if it is malformed. */
int64_t tls_time_seconds(const ASN1_TIME *t);

/* Returns the expiry of cert in seconds since the epoch, or 0 if cert is NULL. */
int64_t tls_cert_expiry_s(const X509 *cert);

/* Returns whether cert, or a certificate issued by it, can chain to an anchor in roots.  Validity
 * periods are ignored.  others may be NULL; it holds intermediates that may link the two. */
bool tls_chains_to(X509_STORE *roots, X509 *cert, STACK_OF(X509) * others);

#endif
