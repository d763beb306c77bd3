/* SPDX-License-Identifier: Apache-2.0
 *
 * Rolling checksum of a bucket's records, independent of their order and placement.
 *
 * Puts and deletes update it, and a walk over the file must produce the same value. This detects
 * missing or extra records even if every page is valid. It is not a cryptographic hash.
 */
#include "base/bytes.h"
#include "base/hash.h"
#include "bolt/bolt.h"
#include "bolt/meta.h"

/* Mixes both CRCs with MurmurHash3's finalizer, so that each output bit depends on all input
 * bits. */
static uint64_t hash(struct slice key, struct slice value)
{
    uint64_t h = ((uint64_t)crc32c(0, value.data, value.len) << 32 | crc32c(0, key.data, key.len)) ^
                 (uint64_t)value.len * UINT64_C(0x9E3779B97F4A7C15);
    h = (h ^ h >> 33) * UINT64_C(0xFF51AFD7ED558CCD);
    h = (h ^ h >> 33) * UINT64_C(0xC4CEB9FE1A85EC53);
    return h ^ h >> 33;
}

void bolt_rolling_checksum_add(struct bolt_rolling_checksum *r, struct slice key,
                               struct slice value)
{
    ensure(key.len > 0);
    r->count++;
    r->sum += hash(key, value);
}

void bolt_rolling_checksum_remove(struct bolt_rolling_checksum *r, struct slice key,
                                  struct slice value)
{
    ensure(r->count > 0);
    r->count--;
    r->sum -= hash(key, value);
}
