/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists one timeline asynchronously: all base backups, and the segments after the base backup that
 * a target is built on.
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

#include "backup/repository/restore_plan.h"
#include "backup/repository/repo.h"

struct backup_lister {
    /* In. */
    struct objstore *store;
    struct backup_timeline timeline;
    struct backup_target target;
    bool lists_whole_log;                     /* also the change log before the base backup */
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
    bool is_in_log;
    char after[BACKUP_NAME_BYTES];
};

/* Starts the listing. on_done is called once, never from inside this call. */
void backup_lister_start(struct backup_lister *l);
/* Suppresses on_done.  Safe on a zeroed struct. */
void backup_lister_cancel(struct backup_lister *l);
/* Frees the list and the last response. No request may be in flight. */
void backup_lister_deinit(struct backup_lister *l);

/* Copies the error, its text and the repository's clock from one finished call to another. */
void backup_call_copy(struct objstore_call *to, const struct objstore_call *from);

#endif
