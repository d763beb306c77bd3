/* SPDX-License-Identifier: Apache-2.0
 *
 * lease/lease_copy: all keys of a lease as they were at a moment, for who needs longer than a turn of
 * the loop (lessor_keys_copy).
 *
 * Thread      main loop; next: any one thread at a time.
 */
#ifndef LEASE_LEASE_COPY_H
#define LEASE_LEASE_COPY_H

#include <stdbool.h>
#include <stddef.h>

#include "base/slice.h"

struct lease_block;

struct lease_copy {
    struct lease_block **blocks;
    size_t block_count;
    /* Private: the next one. */
    size_t block_index, slot;
};

/* In byte order; valid as long as the copy.  False: that was the last. */
bool lease_copy_next(struct lease_copy *c, struct slice *out_key);
void lease_copy_release(struct lease_copy *c);

#endif
