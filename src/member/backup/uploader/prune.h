/* SPDX-License-Identifier: Apache-2.0
 *
 * Deletes expired backups according to the retention policy (backup/repository/retention.h), after
 * each new base backup and after a takeover.
 *
 * Pruning processes this cluster's timeline first, then its ancestors:
 *
 *     list -> apply the policy -> verify what justifies each deletion -> delete
 *
 * A deletion is justified by the next base backup that stays and by the newest two. An invalid one
 * is left alone and treated as absent, and the policy is applied again.
 *
 * Objects are deleted one at a time, BACKUP_PRUNE_PAUSE_MS apart. Segments are listed
 * and deleted oldest first, so a run costs only as much as it deletes. A base backup is deleted from
 * its last piece, so it is incomplete at once. Any failure ends the run, and the next base backup
 * starts it again.
 *
 * Invariants:
 * - I1: Only listed objects of this timeline and of its verified ancestors are deleted.
 * - I2: Nothing is deleted before this timeline has BACKUP_RETAINED_BASES_MIN valid base backups.
 * - I3: Ancestors are left alone while `latest` is ambiguous, because one may still be in use.
 * - I4: Nothing is deleted while this member's clock differs from the repository's.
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
    char problem[OBJSTORE_ERROR_BYTES]; /* why retention is overdue, or "" */
    /* Private. */
    struct env_timer timer;
    struct objstore_call call;
    struct backup_catalog catalog;
    struct backup_read read;
    uint64_t own_id;
    int64_t now_s;
    bool includes_ancestors;
    bool has_failed; /* the previous run */
    struct backup_lister own;
    struct backup_lister ancestor;
    /* The timeline that is being pruned. */
    struct backup_lister *current; /* one of the two above */
    const struct backup_timeline_info *info;
    struct backup_age child_age;
    struct backup_expiry expiry;
    struct objstore_call page; /* its oldest segments */
    bool has_page;
    size_t page_at;
    struct backup_base deleting; /* the next piece to delete; piece 0: none */
    /* The base backup that is being verified. */
    struct backup_listed_base *verifying;
    struct backup_timeline verifying_timeline;
    uint32_t verified_pieces;
};

/* Starts pruning the timeline with this ID, unless a run is in progress or the policy keeps
 * everything. now_s is the repository's time. `s` begins zeroed, with the inputs set. */
void backup_prune_start(struct backup_prune *s, uint64_t timeline_id, int64_t now_s);
/* Cancels the run and frees its state. Call it before backup_repo_drain. */
void backup_prune_stop(struct backup_prune *s);

#endif
