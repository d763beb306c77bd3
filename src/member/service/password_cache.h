/* SPDX-License-Identifier: Apache-2.0
 *
 * Cache of recently verified passwords. Private to service.
 *
 * bcrypt takes tens of milliseconds by design, and short-lived clients log in with the same
 * password repeatedly. The cache stores keyed digests of user name, password hash, auth revision
 * and password, so any change to users or roles invalidates all entries. It stores no password, and
 * its key never leaves the process. When it is full, the oldest entry is replaced.
 *
 * Thread: main.
 */
#ifndef SERVICE_PASSWORD_CACHE_H
#define SERVICE_PASSWORD_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/slice.h"

enum { PASSWORD_CACHE_MAX = 256, PASSWORD_CACHE_KEY_BYTES = 32 };

struct password_cache {
    uint8_t key[PASSWORD_CACHE_KEY_BYTES]; /* random; set by the owner */
    uint8_t digests[PASSWORD_CACHE_MAX][SHA256_BYTES];
    size_t count;
    size_t next; /* slot for the next entry */
};

struct password_cache_entry {
    struct slice user;
    struct slice hash;
    struct slice password;
    uint64_t revision; /* auth revision */
};

/* Returns true if exactly this login was verified before. */
bool password_cache_contains(const struct password_cache *cache,
                             const struct password_cache_entry *entry);
/* Records a login that bcrypt has verified. */
void password_cache_add(struct password_cache *cache, const struct password_cache_entry *entry);

#endif
