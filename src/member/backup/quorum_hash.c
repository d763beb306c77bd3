/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/quorum_hash.h"

static bool is_same(const struct backup_quorum_hash *a, const struct backup_quorum_hash *b)
{
    return a->revision == b->revision && a->compact_revision == b->compact_revision &&
           a->hash == b->hash;
}

bool backup_quorum_hash_find(const struct backup_quorum_hash *responses, size_t count,
                             size_t member_count, struct backup_quorum_hash *out)
{
    for (size_t i = 0; i < count; i++) {
        size_t votes = 0;
        for (size_t j = 0; j < count; j++) {
            votes += is_same(&responses[i], &responses[j]) ? 1 : 0;
        }
        if (2 * votes > member_count) {
            *out = responses[i];
            return true;
        }
    }
    return false;
}
