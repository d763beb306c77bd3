/* SPDX-License-Identifier: Apache-2.0
 *
 * Hash map from uint64_t to pointer, with open addressing.
 *
 * The map deliberately has no iterator: hash order must never affect a result, or runs would not be
 * deterministic. To iterate, keep a list as well. The hash function has a secret seed, so clients
 * may choose the keys (hash flooding). The seed affects only the speed.
 *
 * Thread: one at a time.
 */
#ifndef BASE_MAP_H
#define BASE_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct map_slot {
    uint64_t key;
    void *value; /* NULL marks a free slot */
};

struct map {
    struct map_slot *slots;
    size_t cap; /* number of slots: a power of two, or 0 */
    size_t len;
};

/* Initializes an empty map. Zeroing the struct is equivalent. */
void map_init(struct map *m);
/* Frees the table, but not the values. */
void map_deinit(struct map *m);
/* Maps `key` to `value`. `value` must not be NULL. Returns the previous value, or NULL. */
void *map_put(struct map *m, uint64_t key, void *value);
/* Returns the value of `key`, or NULL. */
void *map_get(const struct map *m, uint64_t key);
/* Removes `key`. Returns its value, or NULL. */
void *map_remove(struct map *m, uint64_t key);
/* Returns a key for a string that a client may have chosen. Two strings can have the same key, but
 * finding many that do is infeasible. */
uint64_t map_key_of(struct slice bytes);

#endif
