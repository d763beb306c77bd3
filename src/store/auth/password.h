/* SPDX-License-Identifier: Apache-2.0
 *
 * bcrypt password hashing, compatible with golang.org/x/crypto/bcrypt.
 *
 * The only difference from Go is that passwords with a NUL byte are not supported.
 *
 * Thread: any. Use the worker pool, because a hash takes tens of milliseconds at the default cost.
 * See client-api 2.6.2; test/unit/auth/password_test.c.
 */
#ifndef AUTH_PASSWORD_H
#define AUTH_PASSWORD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"

enum {
    AUTH_HASH_LEN = 60, /* "$2a$10$", 22 characters of salt, 31 of digest */
    AUTH_SALT_BYTES = 16,
    AUTH_PASSWORD_MAX = 72,
    AUTH_BCRYPT_COST_MIN = 4,
    AUTH_BCRYPT_COST_MAX = 31,
    AUTH_BCRYPT_COST_DEFAULT = 10,
};

/* Writes the "$2a$" hash of `password` to `out`, without a terminating NUL. The caller supplies the
 * random `salt`. `cost` must be between AUTH_BCRYPT_COST_MIN and AUTH_BCRYPT_COST_MAX.
 *
 * Returns ERR_RPC_PASSWORD_TOO_LONG above 72 bytes, or ERR_RPC_PASSWORD_NUL for a NUL byte, at
 * which libcrypt would silently truncate the password. */
MUST_USE int auth_password_hash(struct slice password, unsigned cost,
                                const uint8_t salt[AUTH_SALT_BYTES], char out[AUTH_HASH_LEN]);
/* Returns true if `password` matches `hash`. Only the first AUTH_PASSWORD_MAX bytes count, and they
 * must not contain a NUL. `hash` is untrusted: if it is malformed or its cost is out of range,
 * nothing matches. */
bool auth_password_verify(struct slice hash, struct slice password);

#endif
