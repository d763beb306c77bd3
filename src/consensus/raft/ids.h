/* SPDX-License-Identifier: Apache-2.0
 *
 * Sorted sets of member IDs (struct raft_ids), with at most RAFT_MEMBERS_MAX elements.
 */
#ifndef RAFT_IDS_H
#define RAFT_IDS_H

#include "raft/types.h"

/* Returns true if `id` is in the set. */
bool raft_ids_contains(const struct raft_ids *s, uint64_t id);
/* Adds `id` unless it is present. Returns false only if it is absent and the set is full. */
bool raft_ids_add(struct raft_ids *s, uint64_t id);
/* Removes `id` if it is present. */
void raft_ids_remove(struct raft_ids *s, uint64_t id);
/* Returns true if both sets contain the same IDs. */
bool raft_ids_equal(const struct raft_ids *a, const struct raft_ids *b);
/* Returns the size of the symmetric difference. */
uint32_t raft_ids_difference_count(const struct raft_ids *a, const struct raft_ids *b);
/* Turns an untrusted list into a valid set: sorts it and removes duplicates and zeros. `s->count`
 * must not exceed RAFT_MEMBERS_MAX. */
void raft_ids_normalize(struct raft_ids *s);

#endif
