/* SPDX-License-Identifier: Apache-2.0
 *
 * --pki-dir: the member issues and renews its own certificates from the CAs in that directory.
 *
 * The member only reads the directory. Its certificates, their keys and the CAs that it trusts are
 * only in memory, where no other process can change them.
 *
 * Peer connections stay open during a CA rotation, so the TLS contexts must not require that new
 * CAs verify them (protects_live_peers). Instead, a running member rejects a bundle that lacks the
 * CA of its own certificate, or that has a CA which it has retired.
 *
 * Thread: main, except cert_renewal_run. See docs/internals/pki.md; test/e2e/security/pki_test.py.
 */
#ifndef CERTIFICATES_RENEWAL_H
#define CERTIFICATES_RENEWAL_H

#include "config/config.h"
#include "health/conditions.h"
#include "tls/texts.h"

struct cert_renewal;

/* Validates the --pki-* flags, issues both certificates, and sets the TLS flags and the default
 * backup authentication key in `c`, which must outlive the result. Blocks.
 *
 * Without --pki-dir, returns 0 and leaves *out unchanged. Fails, with the reason in `error`, if a
 * flag conflicts or the member has no usable certificate. */
MUST_USE int cert_renewal_create(struct env *env, struct config *c, struct cert_renewal **out,
                                 struct buf *error);
/* Frees `p`, which may be NULL. */
void cert_renewal_destroy(struct cert_renewal *p);

/* Returns the certificate, key and CAs of the peer or client port, which `p` owns and
 * cert_renewal_run updates. Returns NULL if `p` is NULL. */
const struct tls_texts *cert_renewal_texts(const struct cert_renewal *p, bool is_peer);

/* Returns the hosts in the certificate of the peer or client port. `p` owns them. */
const struct strv *cert_renewal_hosts(const struct cert_renewal *p, bool is_peer);

/* Rereads the CAs and replaces the member's certificates if necessary. Logs a failure and keeps the
 * current ones. Blocks. Thread: a worker; never concurrently with cert_renewal_publish. */
void cert_renewal_run(struct cert_renewal *p);
/* Makes the result of the last renewal visible to the two functions below. `is_loaded` states that
 * all TLS contexts now use its certificates. */
void cert_renewal_publish(struct cert_renewal *p, bool is_loaded);
/* Returns pki_ca_digest of the client CA and of the peer CA that TLS uses, concatenated. The slice
 * is empty while the member cannot confirm them, and is valid until the next publish. */
struct slice cert_renewal_digests(const struct cert_renewal *p);
/* Raises certificate_renewal_failing if the last renewal failed or a CA expires soon, and
 * ca_rotation_unfinished while the member trusts the old and the new CA of a rotation. */
void cert_renewal_conditions(const struct cert_renewal *p, struct condition_set *set);

#endif
