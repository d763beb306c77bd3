/* SPDX-License-Identifier: Apache-2.0 */
#include "service/password_cache.h"

#include "base/bytes.h"

static void hash_u64(struct sha256 *s, uint64_t n)
{
    uint8_t bytes[8];
    store_be64(bytes, n);
    sha256_update(s, bytes, sizeof(bytes));
}

/* The length prefix keeps the field boundaries unambiguous. */
static void hash_string(struct sha256 *s, struct slice text)
{
    hash_u64(s, text.len);
    sha256_update(s, text.data, text.len);
}

static void digest_of(const struct password_cache *cache, const struct password_cache_entry *entry,
                      uint8_t out[SHA256_BYTES])
{
    struct sha256 *s = sha256_create();
    sha256_update(s, cache->key, sizeof(cache->key));
    hash_u64(s, entry->revision);
    hash_string(s, entry->user);
    hash_string(s, entry->hash);
    hash_string(s, entry->password);
    sha256_finish(s, out);
}

static bool contains_digest(const struct password_cache *cache, const uint8_t digest[SHA256_BYTES])
{
    for (size_t i = 0; i < cache->count; i++) {
        if (memcmp(cache->digests[i], digest, SHA256_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

bool password_cache_contains(const struct password_cache *cache,
                             const struct password_cache_entry *entry)
{
    uint8_t digest[SHA256_BYTES];
    digest_of(cache, entry, digest);
    return contains_digest(cache, digest);
}

void password_cache_add(struct password_cache *cache, const struct password_cache_entry *entry)
{
    uint8_t digest[SHA256_BYTES];
    digest_of(cache, entry, digest);
    if (contains_digest(cache, digest)) {
        return;
    }
    memcpy(cache->digests[cache->next], digest, SHA256_BYTES);
    cache->next = (cache->next + 1) % PASSWORD_CACHE_MAX;
    cache->count += cache->count < PASSWORD_CACHE_MAX;
}
