/* SPDX-License-Identifier: Apache-2.0
 *
 * The HashKV that a majority of the members had at one revision.
 *
 * backup/quorum_check.h collects it. Hashes are comparable only if they have the same compact
 * revision.
 *
 * Thread: any. No I/O.
 * See docs/reference/backup-format.md; test/unit/backup/verify_test.c.
 */
#ifndef BACKUP_QUORUM_HASH_H
#define BACKUP_QUORUM_HASH_H

#include "backup/types.h"

/* Finds the value that more than half of `member_count` members returned. That count includes
 * members that did not respond. Returns false if there is no majority. */
bool backup_quorum_hash_find(const struct backup_quorum_hash *responses, size_t count,
                             size_t member_count, struct backup_quorum_hash *out);

#endif
