/* SPDX-License-Identifier: Apache-2.0
 *
 * Auth tokens, which clients present after they log in. --auth-token selects one of three kinds.
 *
 * simple  The default. A token is "<16 letters>.<raft index>". It exists only in memory, and every
 *         member assigns it when it applies the login entry. Each use restarts its TTL.
 * jwt     "jwt,sign-method=..,pub-key=..,priv-key=..,ttl=..". The member that received the login
 *         signs a token that contains the user, the auth revision and the expiry. Verified tokens
 *         are cached, so a signature is checked only once.
 * ""      No token is ever valid.
 *
 * Invariants:
 * I1  No simple token exists while auth is disabled.
 * I2  The hash table and the LRU list contain the same tokens.
 *
 * Limits: AUTH_TOKENS_MAX simple tokens and AUTH_JWT_KNOWN_MAX cached JWTs, above which the least
 * recently used one is evicted. A token has at most AUTH_TOKEN_BYTES_MAX bytes.
 * Ownership: names and tokens are copied.
 * Thread: main, except auth_tokens_sign().
 * See client-api 2.6.3, 2.6.5; peer-protocol 4.8 (authenticate).
 */
#ifndef AUTH_TOKEN_H
#define AUTH_TOKEN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/slice.h"
#include "env/env.h"

enum {
    AUTH_TOKENS_MAX = 1 << 20,
    AUTH_JWT_KNOWN_MAX = 4096,
    AUTH_TOKEN_BYTES_MAX = 16384,
    AUTH_TOKEN_PREFIX_LEN = 16,
    AUTH_TOKEN_TICK_MS = 1000, /* interval for auth_tokens_tick(), as in etcd */
};

enum auth_token_kind { AUTH_TOKEN_SIMPLE, AUTH_TOKEN_JWT, AUTH_TOKEN_NONE };

struct auth_tokens;

/* The current time. Simple tokens use the monotonic clock, and JWTs the wall clock. */
struct auth_now {
    uint64_t mono_ms;
    int64_t wall_ms; /* Unix milliseconds */
};

struct auth_tokens_options {
    const char *spec;      /* value of --auth-token */
    uint64_t ttl_s;        /* --auth-token-ttl, for simple tokens; 0 = 300 */
    struct env_disk *disk; /* for reading JWT key files during creation */
    /* Secret hash seed, because clients choose the strings that are looked up; 0 in tests. */
    uint64_t hash_seed;
};

/* Creates the token provider, initially disabled. Returns ERR_INVALID for an invalid spec or key
 * file and appends etcd's message, such as "auth: invalid auth options", to `error`. */
MUST_USE int auth_tokens_create(const struct auth_tokens_options *opts, struct buf *error,
                                struct auth_tokens **out);
/* Frees the provider and all tokens. Accepts NULL. */
void auth_tokens_destroy(struct auth_tokens *t);
/* Returns the configured kind of token. */
enum auth_token_kind auth_tokens_kind(const struct auth_tokens *t);

/* Allows simple tokens to be assigned. Call when auth is enabled, including at startup. */
void auth_tokens_enable(struct auth_tokens *t);
/* Invalidates all simple tokens and clears the JWT cache. No simple token is assigned until
 * auth_tokens_enable(). */
void auth_tokens_disable(struct auth_tokens *t);

/* ---- login ---- */

/* Appends the random prefix of a new simple token, or nothing for the other kinds. Called by the
 * member that proposes the login. */
void auth_tokens_prefix(struct auth_tokens *t, struct env_rand *rand, struct buf *out);
/* Appends the simple token "<prefix>.<index>" to `out` and assigns it to `user` if auth is enabled,
 * replacing any previous owner. Does nothing for the other kinds. Every member calls it when it
 * applies the login. `index` is the entry's index minus 1, and `now_ms` is monotonic. */
void auth_tokens_assign(struct auth_tokens *t, struct slice prefix, uint64_t index,
                        struct slice user, uint64_t now_ms, struct buf *out);
/* Appends a signed JWT to `out`. Must not be called for simple tokens. Thread: any.
 *
 * Returns ERR_RPC_VERIFY_ONLY (no private key), ERR_RPC_KEY_INVALID (wrong curve),
 * ERR_RPC_AUTH_FAILED (kind none) or ERR_IO (OpenSSL failed). */
MUST_USE int auth_tokens_sign(const struct auth_tokens *t, struct slice user, uint64_t revision,
                              int64_t wall_ms, struct buf *out);

/* ---- validation ---- */

/* Extracts the Raft index from a simple token. The member must have applied that index before it
 * can validate the token. Returns false for a malformed token or another kind. */
bool auth_tokens_index(const struct auth_tokens *t, struct slice token, uint64_t *out_index);

struct auth_identity {
    struct slice user; /* valid until the next call that modifies tokens */
    uint64_t revision; /* simple token: the revision passed in; JWT: its claim */
};

/* Validates `token`, which has no "Bearer " prefix, and returns its user. Restarts the TTL of a
 * simple token. `revision` is the current auth revision. Returns 0 or
 * ERR_RPC_INVALID_AUTH_TOKEN. */
MUST_USE int auth_tokens_lookup(struct auth_tokens *t, struct slice token, uint64_t revision,
                                struct auth_now now, struct auth_identity *out);

/* ---- invalidation and expiry ---- */

/* Invalidates the simple tokens of `user`. JWTs remain valid, as in etcd. */
void auth_tokens_invalidate_user(struct auth_tokens *t, struct slice user);
/* Removes expired tokens. Call every AUTH_TOKEN_TICK_MS. */
void auth_tokens_tick(struct auth_tokens *t, struct auth_now now);
/* Returns the number of simple tokens or cached JWTs. */
size_t auth_tokens_count(const struct auth_tokens *t);
/* Asserts the invariants. */
void auth_tokens_check(const struct auth_tokens *t);

#endif
