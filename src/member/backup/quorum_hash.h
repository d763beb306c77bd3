/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/quorum_hash: what a majority of the members had at a revision.
 *
 * Problem     A member with a damaged disk would ship garbage, and prove it with its own hash.
 * Design      All are asked for HashKV at one revision.  Hashes can be compared only when they were
 *             made over the same compactions; what more than half of the cluster says counts, and
 *             goes with the log.  A check builds that revision out of the backup, and compares.
 * Thread      any.  No I/O.
 * See         verify.h; docs/backup-format.md; test/unit/backup/verify_test.c
 */
#ifndef BACKUP_QUORUM_HASH_H
#define BACKUP_QUORUM_HASH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct backup_quorum_hash {
    int64_t revision;         /* 0: there is none */
    int64_t compact_revision; /* -1: nothing was ever compacted */
    uint32_t hash;
};

/* members: how many there are, also those that did not answer.  False: no majority. */
bool backup_quorum_hash_find(const struct backup_quorum_hash *responses, size_t count,
                             size_t member_count, struct backup_quorum_hash *out);

#endif
