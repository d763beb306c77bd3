/* SPDX-License-Identifier: Apache-2.0
 *
 * One TLS connection over memory buffers, without sockets.
 *
 * The caller passes received ciphertext to tls_conn_feed and plaintext to tls_conn_encrypt, and
 * sends whatever they append to `out`. After the handshake, a server makes the checks of etcd's
 * listener: the CRL and, optionally, the remote address against the certificate. Renegotiation is
 * disabled.
 *
 * Ownership: the connection holds a reference to its context. Buffers belong to the caller.
 * Returned strings are valid as long as the connection.
 * Errors: after an ERR_* result, send `out`, which may hold an alert, and destroy the connection.
 * tls_conn_error gives the reason.
 * Thread: one at a time.
 * See test/unit/tls/conn_test.c, test/fuzz/tls_feed_fuzz.c.
 */
#ifndef TLS_CONN_H
#define TLS_CONN_H

#include "tls/context.h"

struct tls_conn;

struct tls_conn_options {
    /* The remote address: "127.0.0.1:2379", "host:2379", "[::1]:2379" or "unix:/path". Copied. */
    const char *peer;
    const char *alpn; /* to offer or select: "h2", "http/1.1" or NULL; not copied */
    /* Server only: the client certificate must match the address in `peer`. If only its DNS names
     * can match, see tls_conn_needs_dns_check. */
    bool checks_address;
};

/* Creates a connection that uses the context's current certificates. */
struct tls_conn *tls_conn_create(struct tls_context *c, const struct tls_conn_options *opts);
/* Frees the connection, which may be NULL. */
void tls_conn_destroy(struct tls_conn *t);

/* Consumes ciphertext. Appends plaintext to `in` and bytes to send to `out`. A client starts the
 * handshake with an empty feed.
 *
 * Returns 0, ERR_END if the peer closed cleanly after the data in `in`, on a client one of ERR_NOT_TLS to ERR_OWN_CERT_REJECTED, ERR_MALFORMED for another
 * handshake or record error, ERR_ACCESS if a check after the handshake failed, or ERR_CLOSED after
 * an earlier failure. */
MUST_USE int tls_conn_feed(struct tls_conn *t, struct slice bytes, struct buf *in, struct buf *out);
/* Returns true if the handshake failed because the peer's certificate is outside its validity period. */
bool tls_conn_peer_has_expired(const struct tls_conn *t);
/* Encrypts the parts into full records and appends them to `out`. Returns ERR_CLOSED if the
 * connection is not ready or has failed, or ERR_MALFORMED if OpenSSL fails. */
MUST_USE int tls_conn_encrypt(struct tls_conn *t, const struct slice *parts, size_t count,
                              struct buf *out);
/* Appends close_notify to `out`, best effort. */
void tls_conn_shutdown(struct tls_conn *t, struct buf *out);

/* Returns whether the handshake and all checks have completed. */
bool tls_conn_is_ready(const struct tls_conn *t);
/* Returns true if the handshake only needs a reverse DNS check that the address *host has one of
 * `names`. These are appended, and may be wildcards. The caller performs the lookups. */
bool tls_conn_needs_dns_check(const struct tls_conn *t, const char **host, struct strv *names);
/* Reports the result of that check. After a match the connection is ready, and the next feed
 * processes buffered input. Otherwise it fails. */
void tls_conn_dns_check_done(struct tls_conn *t, bool is_match);
/* Returns the negotiated protocol: "h2", "http/1.1" or "". */
const char *tls_conn_alpn(const struct tls_conn *t);
/* Returns the common name of the peer's verified certificate, or "". */
const char *tls_conn_common_name(const struct tls_conn *t);
/* Returns whether the peer presented a certificate that was verified. */
bool tls_conn_is_verified(const struct tls_conn *t);
/* Returns whether the other side's certificate is verified and valid for the host of address, which
 * has the form of tls_conn_options.peer.  Wildcard names match. */
bool tls_conn_peer_is_valid_for(const struct tls_conn *t, const char *address);
/* Returns the expiry of the peer's certificate in Unix seconds, or 0 if it presented none. */
int64_t tls_conn_peer_cert_expiry_s(const struct tls_conn *t);
/* Server only: returns the client's SNI name, or "". */
const char *tls_conn_server_name(const struct tls_conn *t);
/* Returns why the connection failed, or "". Uses Go's text where there is one. */
const char *tls_conn_error(const struct tls_conn *t);
/* Appends the IP addresses and DNS names of the peer's certificate as JSON arrays, for the log.
 * Returns false if there is no certificate. */
bool tls_conn_peer_names(const struct tls_conn *t, struct buf *ips, struct buf *dns);

#endif
