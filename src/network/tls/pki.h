/* SPDX-License-Identifier: Apache-2.0
 *
 * A certificate authority (CA) that issues member and client certificates.
 *
 * A CA is a PEM bundle of trusted certificates and one private key. The certificate that matches
 * the key is the signing CA. New keys are ECDSA P-256; an existing CA may have any key that TLS
 * accepts.
 *
 * Times are Unix seconds. Functions that can fail append the reason to `error`.
 * Thread: any, but not the event loop of a serving member.
 * See docs/internals/pki.md; RFC 5280; test/e2e/security/pki_test.py.
 */
#ifndef TLS_PKI_H
#define TLS_PKI_H

#include "base/hash.h"
#include "base/strv.h"
#include "env/env.h"

/* The common name of all member certificates. It is not a valid name for `cairnctl pki issue`. */
#define PKI_MEMBER_NAME "cairn:member"
#define PKI_ADMIN_FILE "admin.pem"
#define PKI_BACKUP_KEY_FILE "backup-auth.key"

enum pki_side { PKI_CLIENT_CA, PKI_PEER_CA, PKI_SIDES };

enum pki_role {
    PKI_SERVER, /* a member's client port; cannot authenticate a client */
    PKI_PEER,   /* a member's peer port and its outgoing peer connections */
    PKI_CLIENT,
};

struct pki_request {
    enum pki_role role;
    const char *name;  /* common name */
    bool is_anonymous; /* `name` is the organization instead, so the certificate names no user */
    struct strv hosts; /* DNS names and IP addresses; borrowed; may be empty */
    int64_t now_s;
    int64_t validity_s; /* counted from now_s */
};

/* Certificates and a private key as PEM text. Starts zeroed. */
struct pki_pair {
    struct buf cert, key;
};

enum { PKI_RETIRED_MAX = 64 };

/* The public key digests of the last PKI_RETIRED_MAX retired CAs. Starts zeroed. */
struct pki_retired {
    uint8_t keys[PKI_RETIRED_MAX][SHA256_BYTES];
    size_t count; /* of all additions */
};

struct pki_ca;

/* Wipes and frees both texts. */
void pki_pair_deinit(struct pki_pair *p);
/* Returns the base name of a CA's files: "ca" or "peer-ca". */
const char *pki_side_name(enum pki_side side);
/* Appends the contents of a file of at most LIMIT_TLS_FILE_BYTES to `out`. */
MUST_USE int pki_file_read(struct env_disk *d, const char *path, struct buf *out,
                           struct buf *error);
/* Replaces a file atomically and durably (env_write_file). */
MUST_USE int pki_file_write(struct env_disk *d, const char *path, struct slice content,
                            uint32_t mode, struct buf *error);
/* Replaces a file atomically with both the certificate and the key, with mode 0600. */
MUST_USE int pki_pair_write(struct env_disk *d, const char *path, const struct pki_pair *p,
                            struct buf *error);
/* Appends "cannot `verb` `path`" and the reason for `err`, a failed call on `d`. Returns `err`. */
int pki_file_error(struct env_disk *d, const char *verb, const char *path, int err,
                   struct buf *error);
/* Reads `dir`/NAME.crt and NAME.key. The caller frees `out`, also after a failure. */
MUST_USE int pki_pair_read(struct env_disk *d, const char *dir, enum pki_side side,
                           struct pki_pair *out, struct buf *error);

/* Generates a self-signed CA with a unique name, backdated by 24 hours. */
MUST_USE int pki_ca_generate(enum pki_side side, int64_t now_s, int64_t validity_s,
                             struct pki_pair *out, struct buf *error);
/* Parses a CA. Fails if no CA certificate of the bundle matches the key. Ignores validity periods.
 * The caller destroys *out. */
MUST_USE int pki_ca_create(const struct pki_pair *text, struct pki_ca **out, struct buf *error);
/* Combines pki_pair_read and pki_ca_create. */
MUST_USE int pki_ca_read(struct env_disk *d, const char *dir, enum pki_side side,
                         struct pki_ca **out, struct buf *error);
/* Returns whether `dir` uses its client CA `ca` for peers too, as kubeadm's directory does. A CA
 * from pki_ca_generate is never shared, even if the peer CA's files are missing. */
bool pki_ca_is_shared(struct env_disk *d, const char *dir, const struct pki_ca *ca);
/* Frees the CA, which may be NULL. */
void pki_ca_destroy(struct pki_ca *ca);

/* Returns the trusted certificates as PEM text, which `ca` owns. */
struct slice pki_ca_bundle(const struct pki_ca *ca);
/* Returns whether both have the identical certificate as their signing CA. */
bool pki_ca_has_same_signer(const struct pki_ca *a, const struct pki_ca *b);
/* Returns whether a CA from pki_ca_generate follows another one in the bundle, as it does between
 * the steps trust and retire of a CA rotation. */
bool pki_ca_is_in_rotation(const struct pki_ca *ca, enum pki_side side);
/* Returns the number of trusted certificates. */
size_t pki_ca_count(const struct pki_ca *ca);
/* Writes a digest that identifies the trusted certificates, in order, and the signing CA. */
void pki_ca_digest(const struct pki_ca *ca, uint8_t out[SHA256_BYTES]);
/* Returns the expiry of the signing CA. */
int64_t pki_ca_expiry_s(const struct pki_ca *ca);
/* Returns the validity_s that pki_ca_generate received for the signing CA. */
int64_t pki_ca_validity_s(const struct pki_ca *ca);
/* Returns whether the signing CA is valid at `at_s`, and otherwise appends the reason. */
bool pki_ca_is_valid_at(const struct pki_ca *ca, int64_t at_s, struct buf *error);
/* Records the CAs that precede the signing CA in `before`, and that `after` does not trust. A CA
 * that follows it has never signed, and may return after a half-copied or outdated file. */
void pki_retired_add(struct pki_retired *r, const struct pki_ca *before,
                     const struct pki_ca *after);
/* Returns whether `ca` trusts a recorded CA. */
bool pki_retired_has_any(const struct pki_retired *r, const struct pki_ca *ca);

/* Generates a key and a certificate, and verifies them with pki_check. The certificate is
 * backdated by half of r->validity_s, and limited to the CA's validity period. Fails if the CA is
 * not valid at r->now_s. The caller frees `out`, also after a failure. */
MUST_USE int pki_issue(const struct pki_ca *ca, const struct pki_request *r, struct pki_pair *out,
                       struct buf *error);
/* Checks that the signing CA issued the certificate, and that it is valid at r->now_s for r's role
 * and hosts. Also checks that `key` matches, unless it is SLICE_NULL. Both are PEM text.
 *
 * Returns 0 and sets *out_expiry_s, or ERR_MISMATCH if none of the trusted CAs issued the
 * certificate, or another ERR_* code. */
MUST_USE int pki_check(const struct pki_ca *ca, const struct pki_request *r, struct slice cert,
                       struct slice key, int64_t *out_expiry_s, struct buf *error);

/* Adds the host of an address ("host:port", "[::1]:port" or "unix:/path") to `hosts`. Skips
 * duplicates and the wildcard addresses 0.0.0.0 and ::. */
void pki_hosts_add(struct strv *hosts, const char *address);
/* Adds the loopback addresses and `list`, the comma-separated DNS names and IP addresses of the
 * flag --`flag`. Returns ERR_INVALID for any other item, and may have added some by then. */
MUST_USE int pki_hosts_add_list(struct strv *hosts, const char *list, const char *flag,
                                struct buf *error);

#endif
