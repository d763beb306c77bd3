/* SPDX-License-Identifier: Apache-2.0
 *
 * Randomized test cluster of five Raft instances in one process. The network drops, duplicates and
 * reorders messages, storage writes complete asynchronously, and crashes lose incomplete writes. A
 * seed determines the whole run.
 *
 * These properties are checked as the cluster runs. A violation prints the seed and step to stderr
 * and aborts.
 * - Election safety: at most one leader per term.
 * - Log matching: entries with the same term and index have the same data and predecessors.
 * - State machine safety: all members apply the same entry at each index.
 * - Linearizable reads: a read index is at least the commit index at the time of the request.
 * - Each member's own invariants (raft_check).
 */
#ifndef TEST_LIB_RAFT_CLUSTER_H
#define TEST_LIB_RAFT_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

struct cluster;

/* Creates a cluster with three initial voters. The seed also selects the Raft options. */
struct cluster *cluster_create(uint64_t seed);
/* Frees the cluster. */
void cluster_destroy(struct cluster *c);
/* Performs one random action. */
void cluster_step(struct cluster *c);
/* Checks liveness. Stops injecting faults, and returns whether, within a bounded number of ticks, a
 * leader emerges and every member of its configuration applies a new proposal.
 *
 * Only even seeds are checked, because their configuration changes never affect the first three
 * voters. Odd seeds test safety only and always return true. With arbitrary changes, etcd's Raft
 * can deadlock: a removed leader keeps appending and then crashes. The remaining voter has not
 * applied the removal, so it needs votes from members that have longer logs and are no longer
 * voters. */
bool cluster_heals(struct cluster *c);
/* Returns the number of applied entries, summed over all members. */
uint64_t cluster_applied_count(const struct cluster *c);

#endif
