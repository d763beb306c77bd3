/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists what a target needs of one timeline, asynchronously: the directories of all base backups,
 * the pieces of a few, a part of the change log (backup/repository/log_range.h), and the records
 * at its end. The list may have further segments up to the end of a page.
 *
 * Pieces are listed for the oldest usable base backup, the newest, and those on both sides of the
 * target. The others are unlisted (backup_is_unlisted), and count as complete.
 *
 * With `repo` set, the last piece of that base backup is verified first. Its seal has the size of
 * all other pieces, so one read exposes forged, empty and truncated base backups. A rejected one is
 * marked in the list, and the next older one is tried.
 *
 * The caller zeroes the struct and sets the inputs. Errors are in call.err and call.error. A list
 * holds at most BACKUP_LIST_MAX names of each kind.
 * Thread: main.
 */
#ifndef BACKUP_REPOSITORY_LISTER_H
#define BACKUP_REPOSITORY_LISTER_H

#include "backup/repository/log_range.h"
#include "backup/repository/repo.h"

struct backup_lister {
    /* In. */
    struct objstore *store;
    struct backup_timeline timeline;
    struct backup_target target;
    size_t earlier_bases;  /* start the change log this many base backups earlier */
    bool lists_all_pieces; /* leave no base backup unlisted */
    bool skips_segments;   /* list only the records of the change log */
    const struct backup_segment *lists_after; /* list only the change log after it; may be NULL */
    struct backup_repo *repo;                 /* NULL: the base backup is not verified */
    uint64_t timeline_id;                     /* with repo */
    void (*on_done)(struct backup_lister *l);
    void *arg;
    /* Out. */
    struct backup_list list;
    struct objstore_call call;
    struct backup_seal base_seal; /* with repo: of the last piece of the base backup, if any */
    char rejected
        [OBJSTORE_ERROR_BYTES]; /* with repo: why the newest base backup is invalid, or "" */
    /* Private. */
    struct backup_read read;
    char directory[BACKUP_NAME_BYTES];
    char after[LIMIT_OBJECT_NAME_BYTES + 2];
    enum objstore_scope scope;
    size_t base_at; /* the base backup that is being listed or verified */
    struct backup_list pieces;
    void (*on_pieces)(struct backup_lister *l);
    struct backup_log_range *ranges;
    size_t range_count;
    size_t range_at;
};

/* Starts the listing. on_done is called once, never from inside this call. */
void backup_lister_start(struct backup_lister *l);
/* After a listing, lists the pieces of the unlisted base backup `index`, and calls on_done again.
 * Indexes and pointers into list.bases are then invalid. */
void backup_lister_list_pieces(struct backup_lister *l, size_t index);
/* Suppresses on_done.  Safe on a zeroed struct. */
void backup_lister_cancel(struct backup_lister *l);
/* Frees the list and the last response. No request may be in flight. */
void backup_lister_deinit(struct backup_lister *l);

/* Copies the error, its text and the repository's clock from one finished call to another. */
void backup_call_copy(struct objstore_call *to, const struct objstore_call *from);

#endif
