/* SPDX-License-Identifier: Apache-2.0
 *
 * The sorted set of keys attached to one lease. Private to lease.
 *
 * Most leases have one key, but some have a million. The keys are stored in sorted blocks, and a
 * full block is split. Blocks are reference-counted and copied on write, so a copy of the whole set
 * costs one reference per block.
 *
 *   block:  slots (offset, len) -> | free space | <- key bytes, in any order
 *
 * Invariants:
 * Y1  Keys ascend within each block and across blocks.
 * Y2  No block is empty.
 * Y3  `count` and `bytes` are the totals over all blocks.
 *
 * Keys are copied in. Thread: main.
 */
#ifndef LEASE_LEASE_KEYS_H
#define LEASE_LEASE_KEYS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"
#include "lease/lease_copy.h"

enum { LEASE_BLOCK_BYTES = 8192 }; /* a larger key gets a block of its own */

struct lease_keys {
    struct lease_block **blocks;
    size_t block_count;
    size_t block_cap;
    size_t count;
    uint64_t bytes; /* total length of the keys */
    /* Cursor of lease_keys_at(): the last block used and the number of keys before it. */
    size_t cursor_block, keys_before_cursor;
};

/* Initializes an empty set. */
void lease_keys_init(struct lease_keys *k);
/* Releases all blocks. */
void lease_keys_deinit(struct lease_keys *k);
/* Adds `key`, which must not be present. */
void lease_keys_add(struct lease_keys *k, struct slice key);
/* Removes `key`. Returns false if it is not present. */
bool lease_keys_remove(struct lease_keys *k, struct slice key);
/* Returns key `i` in byte order. Sequential access and the last key take constant time. */
struct slice lease_keys_at(struct lease_keys *k, size_t i);
/* Creates a copy that shares the blocks. */
void lease_keys_copy(const struct lease_keys *k, struct lease_copy *out);
/* Asserts Y1 to Y3. */
void lease_keys_check(const struct lease_keys *k);

#endif
