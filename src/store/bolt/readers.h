/* SPDX-License-Identifier: Apache-2.0
 *
 * The set of open read transactions, grouped by txid.
 *
 * It is a short sorted array, guarded by the db mutex. A write tx copies it when it begins and then
 * works without the mutex. Readers that begin later see the newest state, which reaches no pending
 * page.
 */
#ifndef BOLT_READERS_H
#define BOLT_READERS_H

#include <stddef.h>
#include <stdint.h>

struct reader {
    uint64_t txid;
    uint64_t hwm; /* pages in its state; a file copy reads all of them */
    uint32_t count;
};

struct readers {
    struct reader *items; /* in ascending txid order */
    size_t len;
    size_t cap;
};

/* Frees the array. */
void readers_deinit(struct readers *r);
/* Registers a reader of state `txid`. */
void readers_add(struct readers *r, uint64_t txid, uint64_t hwm);
/* Unregisters one reader of state `txid`. */
void readers_remove(struct readers *r, uint64_t txid);
/* Returns the largest high-water mark of any reader, or 0 if there is none. */
uint64_t readers_hwm(const struct readers *r);
/* Returns the number of open read transactions. */
uint32_t readers_open(const struct readers *r);

#endif
