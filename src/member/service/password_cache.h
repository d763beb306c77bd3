/* SPDX-License-Identifier: Apache-2.0
 *
 * service/password_cache: passwords that were right a moment ago.  Private to service.
 *
 * Problem     bcrypt takes tens of milliseconds of a core, on purpose; clients that come and go log
 *             in with the same password again and again.
 * Design      A bounded set of keyed digests over user, hash, auth revision and password: what the
 *             set has was checked with bcrypt under this revision. Any change of users or roles
 *             makes all of it stale. The key never leaves the process; no password is kept.
 * Limits      PASSWORD_CACHE_MAX; the oldest gives way.
 * Thread      main loop.
 */
#ifndef SERVICE_PASSWORD_CACHE_H
#define SERVICE_PASSWORD_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/slice.h"

enum { PASSWORD_CACHE_MAX = 256, PASSWORD_CACHE_KEY_BYTES = 32 };

struct password_cache {
    uint8_t key[PASSWORD_CACHE_KEY_BYTES]; /* random, set by the owner */
    uint8_t digests[PASSWORD_CACHE_MAX][SHA256_BYTES];
    size_t count;
    size_t next; /* where the next one goes */
};

struct password_cache_entry {
    struct slice user;
    struct slice hash;
    struct slice password;
    uint64_t revision; /* of auth */
};

bool password_cache_contains(const struct password_cache *cache,
                             const struct password_cache_entry *entry);
void password_cache_add(struct password_cache *cache, const struct password_cache_entry *entry);

#endif
