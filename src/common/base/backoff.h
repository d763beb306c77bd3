/* SPDX-License-Identifier: Apache-2.0
 *
 * Exponential backoff for retry loops.
 */
#ifndef BASE_BACKOFF_H
#define BASE_BACKOFF_H

#include <stdint.h>

/* Returns the delay before the next attempt: first_ms after one failure, doubled with each further
 * consecutive failure, and at most max_ms. Returns 0 for no failures. Deterministic; any thread. */
static inline uint64_t backoff_ms(unsigned failures, uint64_t first_ms, uint64_t max_ms)
{
    uint64_t ms = failures > 0 ? first_ms : 0;
    for (unsigned i = 1; i < failures && ms < max_ms; i++) {
        ms *= 2;
    }
    return ms < max_ms ? ms : max_ms;
}

#endif
