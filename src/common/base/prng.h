/* SPDX-License-Identifier: Apache-2.0
 *
 * Seeded pseudo-random number generator (xoshiro256**). It is not cryptographic: use env_rand for
 * secrets.
 */
#ifndef BASE_PRNG_H
#define BASE_PRNG_H

#include <stdint.h>

struct prng {
    uint64_t s[4];
};

/* Seeds the generator. Equal seeds produce equal sequences. */
void prng_init(struct prng *p, uint64_t seed);
/* Returns 64 random bits. */
uint64_t prng_next(struct prng *p);
/* Returns a uniform value in [0, bound). Requires bound > 0. */
uint64_t prng_below(struct prng *p, uint64_t bound);
/* Returns true with probability num / den. */
int prng_chance(struct prng *p, uint64_t num, uint64_t den);

#endif
