/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS configuration shared by many connections, with certificate rotation at run time.
 *
 * A context holds a certificate, a key, trusted CAs, a CRL, cipher suites and allowed names. It
 * points to an immutable state (an SSL_CTX and related data) built from the files. If their
 * contents change, tls_context_reload builds a new state, validates it and swaps the pointer. New
 * connections use it, and existing ones keep the old state. Session tickets belong to a state, so
 * no session is resumed after a change of CAs.
 *
 * A half-written file or a wrong CA must not cut off a running member. With protects_live_peers,
 * the context tracks up to LIMIT_TLS_TRACKED_CERTS certificates of live connections and rejects new
 * CAs that do not verify them.
 *
 * Invariants:
 * - I1: a published state never changes.
 * - I2: a failed reload leaves the current state in use.
 *
 * Ownership: reference-counted. Connections hold their context and their state.
 * Errors: an ERR_* result appends etcd's text to `error`, such as "tls: private key does not match
 * public key". Files are limited to LIMIT_TLS_FILE_BYTES.
 * Thread: any, but only one reload at a time.
 * See cli.md 1.3 (security), peer-protocol 2.14; test/unit/tls/context_test.c.
 */
#ifndef TLS_CONTEXT_H
#define TLS_CONTEXT_H

#include "env/env.h"

enum tls_side { TLS_SERVER, TLS_CLIENT };

/* Values of min_version and max_version. The minimum is never below TLS 1.2. */
enum tls_version { TLS_VERSION_ANY, TLS_VERSION_12 = 12, TLS_VERSION_13 = 13 };

struct tls_names {
    const char *const *items;
    size_t count;
};

/* Strings are copied and may be NULL. The CRL and the allowed names apply only if the peer's
 * certificate is verified (tls_context_verifies). */
struct tls_config {
    enum tls_side side;
    const char *cert_file;
    const char *key_file;
    /* server: makes client certificates mandatory; client: default is the system's CAs */
    const char *ca_file;
    const char *crl_file;     /* server: DER or PEM; only serial numbers are used, as in etcd */
    bool needs_peer_cert;     /* server: even without ca_file, using the system's CAs */
    bool skips_verify;        /* client: accept any certificate */
    bool defers_system_roots; /* load the system's CAs in the first handshake, not at creation */
    bool protects_live_peers; /* new CAs must verify the certificates of live connections */
    const char *server_name;  /* client: name to verify instead of the dialed host */
    const char *ciphers;      /* comma-separated Go names, already validated */
    enum tls_version min_version;
    enum tls_version max_version;
    /* if not empty, the peer's common name must be one of these */
    struct tls_names allowed_cns;
    /* or its certificate must be valid for one of these hosts */
    struct tls_names allowed_hosts;
};

struct tls_context;

/* Reads the files and creates a context with one reference. `env` provides the disk and the wall
 * clock. */
MUST_USE int tls_context_create(struct env *env, const struct tls_config *conf,
                                struct tls_context **out, struct buf *error);
/* Adds a reference and returns `c`. */
struct tls_context *tls_context_ref(struct tls_context *c);
/* Drops a reference and frees the context with the last one. `c` may be NULL. */
void tls_context_unref(struct tls_context *c);
/* Appends the common name of the context's own certificate, if it has one. */
void tls_context_common_name(struct tls_context *c, struct buf *out);
/* Returns the expiry of the context's own certificate in Unix seconds, or 0 if there is none. */
int64_t tls_context_cert_expiry_s(struct tls_context *c);
/* Returns whether a CA of c has `name` as a DNS name, or with `or_common_name` as its common name.
 * For diagnostics only: any CA can choose any name. */
bool tls_context_has_ca_named(struct tls_context *c, const char *name, bool or_common_name);
/* Returns whether c verifies the other side's certificate. */
bool tls_context_verifies(struct tls_context *c);
/* Returns true if `c` may accept certificates that were issued for `other`, which may be NULL:
 * - `c` does not verify certificates, or
 * - `c` has no allowed names and trusts the system's CAs, or
 * - `c` has no allowed names, and a CA of one context equals or chains to a CA of the other.
 *
 * Verifies one signature per CA, so do not call it on the event loop. */
bool tls_context_admits(struct tls_context *c, struct tls_context *other);
/* Rereads the files, which blocks. On success, *out_changed is true if new contents are now in use.
 * On error, the old state stays. The same bad contents are retried on each call, but reported only
 * once unless `is_explicit`; repeats return 0 with no change. */
MUST_USE int tls_context_reload(struct tls_context *c, bool is_explicit, bool *out_changed,
                                struct buf *error);
/* Returns true, and appends the reason to `error`, if the latest reload rejected the files. */
bool tls_context_is_reload_rejected(struct tls_context *c, struct buf *error);

/* Loads the system's CAs, once per process as in Go. tls_context_create does so for a context that
 * needs them, unless `defers_system_roots` is set. Blocks for about 60 ms. Thread: any. */
void tls_system_roots_prepare(void);

#endif
