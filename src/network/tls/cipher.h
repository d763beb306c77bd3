/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses --cipher-suites, --tls-min-version and --tls-max-version.
 *
 * Suites have Go's names, including the insecure ones. As in Go, TLS 1.3 suites are accepted but do
 * not change which ones are offered. Suites that the OpenSSL build lacks (RC4, 3DES) are ignored.
 * Functions that can fail return ERR_INVALID and append etcd's text to `error`.
 *
 * Thread: any.
 * See cli.md 1.6; test/unit/tls/cipher_test.c.
 */
#ifndef TLS_CIPHER_H
#define TLS_CIPHER_H

#include "base/buf.h"
#include "base/err.h"
#include "tls/context.h"

/* Validates a comma-separated list of Go's suite names. */
MUST_USE int tls_ciphers_check(const char *list, struct buf *error);
/* Appends a validated list in the format of SSL_CTX_set_cipher_list. An empty list gives the
 * default suites, and one with only TLS 1.3 suites gives nothing. */
void tls_ciphers_openssl(const char *list, struct buf *out);
/* Checks that a non-empty list has one of the two AES_128_GCM suites that Go's HTTP/2 server
 * requires. */
MUST_USE int tls_ciphers_check_h2(const char *list, struct buf *error);

/* Parses "TLS1.2", "TLS1.3", or "" for any version. `error` may be NULL. */
MUST_USE int tls_version_parse(const char *text, enum tls_version *out, struct buf *error);
/* Checks that both versions are valid and ordered, and that no suites are configured if only TLS
 * 1.3 is enabled. */
MUST_USE int tls_versions_check(const char *min, const char *max, bool has_suites,
                                struct buf *error);

#endif
