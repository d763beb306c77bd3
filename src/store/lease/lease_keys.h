/* SPDX-License-Identifier: Apache-2.0
 *
 * lease/lease_keys (private): the keys of one lease, in byte order.
 *
 * Problem     Most leases have one key, some a million; each change must be cheap, a revoke needs the
 *             order, and whoever lists them must not hold up the loop meanwhile.
 * Design      Blocks of some kilobytes, each with sorted keys; a full one is cut in two.  A copy of
 *             all keys is one more reference to each block: who changes a block that others have
 *             makes his own first.
 *
 *               slots (at, len) -> | free | <- bytes, in any order
 *
 * Invariants  Y1 keys ascend, within a block and from block to block. Y2 no block is empty. Y3 count is
 *             that of all blocks.
 * Ownership   Keys are copied in.
 * Thread      main loop; lease_copy_next: any.
 */
#ifndef LEASE_LEASE_KEYS_H
#define LEASE_LEASE_KEYS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "lease/lease_copy.h"

enum { LEASE_BLOCK_BYTES = 8192 }; /* one with a larger key has just that */

struct lease_keys {
    struct lease_block **blocks;
    size_t block_count;
    size_t block_cap;
    size_t count;
    /* The block of the last lease_keys_at, and how many keys are before it. */
    size_t cursor_block, keys_before_cursor;
};

void lease_keys_init(struct lease_keys *k);
void lease_keys_deinit(struct lease_keys *k);
/* The key is not there. */
void lease_keys_add(struct lease_keys *k, struct slice key);
/* False: not there. */
bool lease_keys_remove(struct lease_keys *k, struct slice key);
/* Cheap when they are asked for one after the other. */
struct slice lease_keys_at(struct lease_keys *k, size_t i);
void lease_keys_copy(const struct lease_keys *k, struct lease_copy *out);
void lease_keys_check(const struct lease_keys *k);

#endif
