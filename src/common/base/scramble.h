/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives base/map keys from IDs that clients choose.
 *
 * The hash function of base/map is fixed, so a client could otherwise choose IDs that all collide
 * (hash flooding).
 */
#ifndef BASE_SCRAMBLE_H
#define BASE_SCRAMBLE_H

#include <stdint.h>

/* Returns the map key for `id`. `seed` must be random and secret. For a given seed this is a
 * bijection, so different IDs stay different. Source: the finalizer of SplitMix64. */
static inline uint64_t scramble_id(int64_t id, uint64_t seed)
{
    uint64_t x = (uint64_t)id ^ seed;
    x = (x ^ (x >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ (x >> 27)) * UINT64_C(0x94d049bb133111eb);
    return x ^ (x >> 31) ^ (seed << 1);
}

#endif
