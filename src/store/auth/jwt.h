/* SPDX-License-Identifier: Apache-2.0
 *
 * Signs and verifies JSON Web Tokens (RFC 7519) as etcd does. Private to auth.
 *
 * A token has three base64url parts separated by dots: the header {"alg","typ"}, the claims
 * {"exp","revision","username"} and a signature over both. Verification checks the structure, the
 * algorithm (only the configured one is accepted), the signature and the claims, in that order.
 *
 * The rules are those of golang-jwt v5, which etcd 3.6 and 3.7 use. A missing or zero `exp` never
 * expires. `nbf` is enforced and `iat` is not. JSON keys are case-sensitive, and the last duplicate
 * wins.
 *
 * Thread: any. A struct jwt is immutable after jwt_create().
 */
#ifndef AUTH_JWT_H
#define AUTH_JWT_H

#include <stdbool.h>
#include <stdint.h>

#include <openssl/evp.h>

#include "base/base64.h"
#include "base/buf.h"
#include "base/err.h"
#include "env/env.h"

enum jwt_family { JWT_HMAC, JWT_RSA, JWT_RSA_PSS, JWT_ECDSA, JWT_EDDSA, JWT_NO_FAMILY };

struct jwt_method {
    const char *name;
    enum jwt_family family;
    const EVP_MD *(*digest)(void);
    size_t part_bytes; /* ECDSA: size of each of r and s */
    int curve_bits;    /* ECDSA only */
};

/* Returns the signing method with this golang-jwt name, such as "RS256", or NULL. */
const struct jwt_method *jwt_method_find(struct slice name);

/* The parameters of --auth-token=jwt. Absent keys are empty. */
struct jwt_options {
    const struct jwt_method *method;
    int64_t ttl_ns;
    struct slice private_text; /* contents of the key files */
    struct slice public_text;
};

struct jwt;

/* Parses the keys and creates a signer and verifier. On ERR_INVALID, appends etcd's message to
 * `error`. */
MUST_USE int jwt_create(const struct jwt_options *opts, struct buf *error, struct jwt **out);
/* Erases the secret and frees `j`. Accepts NULL. */
void jwt_destroy(struct jwt *j);

/* Appends a token that expires one TTL after `wall_ms`. Returns ERR_RPC_VERIFY_ONLY without a
 * private key, or an error of jwt_signature_create(). */
MUST_USE int jwt_sign(const struct jwt *j, struct slice user, uint64_t revision, int64_t wall_ms,
                      struct buf *out);

struct jwt_claims {
    struct buf user;
    uint64_t revision;
    uint64_t not_before_ms; /* Unix milliseconds, inclusive */
    uint64_t expiry_ms;     /* Unix milliseconds, exclusive; UINT64_MAX = never */
};

/* Verifies the signature and parses the claims. The caller must check that not_before_ms <= now <
 * expiry_ms. `out->user` must be initialized and is meaningful only on success. Returns 0 or
 * ERR_RPC_INVALID_AUTH_TOKEN. */
MUST_USE int jwt_verify(const struct jwt *j, struct slice token, struct jwt_claims *out);

/* ---- shared by the jwt_*.c files ---- */

enum { JWT_BASE64 = BASE64_URL | BASE64_RAW | BASE64_ONE_LINE };

/* Parses the claims. Fails if the JSON is invalid or a claim is missing or has the wrong type. */
MUST_USE int jwt_claims_parse(struct slice json, struct jwt_claims *out);
/* Returns true if the header `json` is valid and its "alg" equals `alg`. */
bool jwt_header_has_alg(struct slice json, const char *alg);

/* Parses a PEM private key of `family`; the caller frees it. On ERR_INVALID, appends Go's message
 * to `error`, or a similar one where Go would expose details of its ASN.1 parser. */
MUST_USE int jwt_parse_private_key(enum jwt_family family, struct slice pem, struct buf *error,
                                   EVP_PKEY **out);
/* Like jwt_parse_private_key(), for a public key or, except with EdDSA, a certificate. */
MUST_USE int jwt_parse_public_key(enum jwt_family family, struct slice pem, struct buf *error,
                                  EVP_PKEY **out);

/* A signing or verification key. HMAC uses `secret`, and the other families use `pkey`. */
struct jwt_key {
    const struct jwt_method *method;
    EVP_PKEY *pkey;
    struct slice secret;
};

/* Appends the signature of `text`. Returns ERR_RPC_KEY_INVALID if the curve does not match the
 * method, or ERR_IO if OpenSSL fails. */
MUST_USE int jwt_signature_create(const struct jwt_key *key, struct slice text, struct buf *out);
/* Returns true if `signature` is valid for `text`. */
bool jwt_signature_verify(const struct jwt_key *key, struct slice text, struct slice signature);

#endif
