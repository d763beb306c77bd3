/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by the files of the TLS module.
 */
#ifndef TLS_INTERNAL_H
#define TLS_INTERNAL_H

#include <openssl/ssl.h>
#include <stdatomic.h>

#include "base/list.h"
#include "base/strv.h"
#include "tls/chain.h"
#include "tls/conn.h"
#include "tls/validity.h"

/* ---- files ---- */

enum tls_file { TLS_FILE_CERT, TLS_FILE_KEY, TLS_FILE_CA, TLS_FILE_CRL, TLS_FILE_COUNT };

/* Contents of the configured files. They are wiped when freed, because one is a private key. */
struct tls_files {
    bool has[TLS_FILE_COUNT];
    struct buf text[TLS_FILE_COUNT];
};

/* Reads each file whose path is not empty. On error, nothing stays allocated. */
MUST_USE int tls_files_read(struct env_disk *d, const char *const paths[TLS_FILE_COUNT],
                            struct tls_files *out, struct buf *error);
/* Wipes and frees the contents. */
void tls_files_deinit(struct tls_files *f);

/* Parses the certificates of a PEM text, in order. Finding none is an error for a certificate file
 * (as in Go's tls.X509KeyPair), but not for a CA file. */
MUST_USE int tls_pem_certs(struct slice pem, bool is_ca, STACK_OF(X509) * *out, struct buf *error);
/* Calls on_cert with the DER bytes of each CERTIFICATE block without headers, until it returns
 * false. The bytes are not parsed, and are valid only during the call. */
void tls_pem_each_cert(struct slice pem, bool (*on_cert)(void *arg, struct slice der), void *arg);
/* Parses the first private key of a PEM text. */
MUST_USE int tls_pem_key(struct slice pem, EVP_PKEY **out, struct buf *error);
/* Parses a CRL in DER or PEM format. */
MUST_USE int tls_crl_parse(struct slice text, X509_CRL **out, struct buf *error);

/* ---- state: immutable after tls_state_create ---- */

struct tls_period {
    struct tls_validity validity;
    int64_t replaced_at_s; /* when another CA takes its place; INT64_MAX: never */
};

struct tls_state {
    atomic_uint refs;
    SSL_CTX *ssl;
    BIO_METHOD *bio;
    X509_CRL *crl; /* NULL: none */
    /* OpenSSL's default security callback, used for all checks except those on certificates. */
    int (*default_security_cb)(const SSL *, const SSL_CTX *, int, int, int, void *, void *);
    const struct tls_config *conf;
    bool verifies; /* the peer's certificate is required and verified */
    bool has_cas;  /* the CAs come from a file, not from the system */
    /* of all certificates, CAs and the CRL, sorted by expiry */
    struct tls_period *periods;
    size_t period_count;
    size_t period_cap;
};

/* Builds a state with one reference. `conf` must outlive it. */
MUST_USE int tls_state_create(const struct tls_config *conf, const struct tls_files *files,
                              struct tls_state **out, struct buf *error);
/* Fills s->periods while the state is built. `cas` has the CAs in file order, or is NULL. */
void tls_state_record_periods(struct tls_state *s, STACK_OF(X509) * cas);
/* Adds a reference and returns `s`. */
struct tls_state *tls_state_ref(struct tls_state *s);
/* Drops a reference. `s` may be NULL. */
void tls_state_unref(struct tls_state *s);
/* Returns the system's CAs, which belong to the process. The first call loads them. */
X509_STORE *tls_system_roots(void);
/* Returns the trust anchors, or NULL if verification is off. May load the system's CAs. */
X509_STORE *tls_state_roots(const struct tls_state *s);

/* ---- context ---- */

/* A certificate used by live connections, with its chain. */
struct tls_peer {
    struct list_node node;
    size_t uses;
    X509 *leaf;
    STACK_OF(X509) * chain; /* may be NULL */
};

/* Returns a new reference to the current state. */
struct tls_state *tls_context_state(struct tls_context *c);
/* Returns the context's env. */
struct env *tls_context_env(struct tls_context *c);
/* Tracks a live connection's certificate. Returns NULL if tracking is off or at its limit. */
struct tls_peer *tls_context_peer_add(struct tls_context *c, X509 *leaf, STACK_OF(X509) * chain);
/* Reverses tls_context_peer_add. `p` may be NULL. */
void tls_context_peer_remove(struct tls_context *c, struct tls_peer *p);

/* ---- connections ---- */

/* Creates the BIO method that connects OpenSSL to a tls_conn's buffers. */
BIO_METHOD *tls_bio_method(void);
/* Returns the connection that owns `ssl`. */
struct tls_conn *tls_conn_of(SSL *ssl);
/* SSL_CTX callback for the ClientHello. */
int tls_conn_on_hello(SSL *ssl, int *alert, void *arg);
/* SSL_CTX callback for ALPN selection. */
int tls_conn_on_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_len,
                     const unsigned char *in, unsigned int in_len, void *arg);
/* SSL_CTX callback for certificate verification. `arg` is the tls_state. */
int tls_conn_on_verify(X509_STORE_CTX *ctx, void *arg);

/* ---- verify ---- */

/* Returns whether the certificate matches an allowed name, or no names are configured. */
bool tls_is_allowed(const struct tls_config *conf, X509 *leaf);
/* Appends Go's error text for a failed tls_matches_host. */
void tls_host_error(X509 *leaf, const char *host, struct buf *out);
/* Returns the first revoked certificate among `leaf` and `chain`, or NULL. */
X509 *tls_find_revoked(X509_CRL *crl, X509 *leaf, STACK_OF(X509) * chain);
/* Appends the certificate's serial number in hex. */
void tls_serial_hex(X509 *cert, struct buf *out);
/* Appends the certificate's IP addresses, each enclosed in `quote`. Returns how many it has. */
size_t tls_san_ips(X509 *cert, const char *separator, const char *quote, struct buf *out);
/* Like tls_san_ips for DNS names. Names that are unsafe to print are counted but not appended. */
size_t tls_san_dns(X509 *cert, const char *separator, const char *quote, struct buf *out);
/* Appends the subject's common name. Returns false if it is missing or invalid. */
bool tls_common_name(X509 *cert, struct buf *out);

/* ---- building certificates; each function returns false if OpenSSL fails ---- */

/* Adds an extension in OpenSSL's configuration syntax. `value` must not be external input. */
bool tls_cert_add_ext(X509 *cert, X509 *issuer, int nid, const char *value);
/* Adds DNS names and IP addresses, without ports or brackets, as subject alternative names. */
bool tls_cert_add_hosts(X509 *cert, const struct strv *hosts);
/* Sets a random serial number. */
bool tls_cert_set_serial(X509 *cert);

/* ---- errors and addresses ---- */

/* Appends the first error in this thread's OpenSSL error queue, using Go's text where there is
 * one. */
void tls_error_text(struct buf *out);

/* Appends the host of an address: "127.0.0.1" for "127.0.0.1:2379", "::1" for "[::1]:2379", "b" for
 * "unix:/a/b". */
void tls_host_of(const char *addr, struct buf *out);
/* Returns whether `host` is an IPv4 or IPv6 address. */
bool tls_is_ip(const char *host);

#endif
