/* SPDX-License-Identifier: Apache-2.0
 *
 * Deletes expired backups according to the retention policy (backup/repository/retention.h), after
 * each new base backup.
 *
 * Pruning processes this cluster's timeline first, then its ancestors:
 *
 *     list -> apply the policy -> verify what justifies each deletion -> delete
 *
 * A deletion is justified by the next base backup that stays and by the newest two. An invalid one
 * is left alone and treated as absent, and the policy is applied again.
 *
 * Objects are deleted one at a time, BACKUP_PRUNE_PAUSE_MS apart. Segments are deleted newest
 * first, so the rest still follows its base backup without a gap. A base backup is deleted from its
 * last piece, so it is incomplete at once. Any failure ends the run, and the next base backup
 * starts it again.
 *
 * Invariants:
 * - I1: Only listed objects of this timeline and of its verified ancestors are deleted.
 * - I2: Nothing is deleted before this timeline has BACKUP_RETAINED_BASES_MIN valid base backups.
 * - I3: Ancestors are left alone while `latest` is ambiguous, because one may still be in use.
 *
 * Thread: main.
 * See test/unit/backup/prune_test.c.
 */
#ifndef BACKUP_UPLOADER_PRUNE_H
#define BACKUP_UPLOADER_PRUNE_H

#include "backup/repository/catalog.h"
#include "backup/repository/retention.h"

enum { BACKUP_PRUNE_PAUSE_MS = 100 };

struct backup_prune {
    /* In. */
    struct backup_repo *repo;
    struct backup_retention retention;
    bool requires_encryption; /* plaintext base backups justify no deletion */
    /* Out. */
    uint64_t removed;
    bool is_busy;
    /* Private. */
    struct env_timer timer;
    struct objstore_call call;
    struct backup_catalog catalog;
    struct backup_read read;
    uint64_t own_id;
    int64_t now_s;
    bool includes_ancestors;
    bool was_denied;
    /* The timeline that is being pruned. */
    const struct backup_timeline_info *current;
    struct backup_lister lister;
    bool *expired;  /* per listed base backup */
    bool *verified; /* per listed base backup */
    int64_t log_to;
    int64_t log_before_s; /* segments that end at log_to expire only if they are older */
    size_t base_at;
    uint32_t piece_at; /* verifying: the last piece read; deleting: the next one, 0 for the last */
};

/* Starts pruning the timeline with this ID, unless a run is in progress or the policy keeps
 * everything. now_s is the repository's time. `s` begins zeroed, with the inputs set. */
void backup_prune_start(struct backup_prune *s, uint64_t timeline_id, int64_t now_s);
/* Cancels the run and frees its state. Call it before backup_repo_drain. */
void backup_prune_stop(struct backup_prune *s);

#endif
