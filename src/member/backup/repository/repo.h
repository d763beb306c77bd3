/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads objects from a repository and verifies them without blocking the main thread.
 *
 * A read is a GET followed by backup_seal_verify on the worker pool. It holds one object in memory.
 * A canceled read leaves its job running, so the owner must call backup_repo_drain before it frees
 * the struct backup_repo.
 *
 * Thread: main.
 */
#ifndef BACKUP_REPOSITORY_REPO_H
#define BACKUP_REPOSITORY_REPO_H

#include "backup/repository/seal.h"
#include "objstore/objstore.h"

struct backup_repo {
    /* In. */
    struct env *env;
    struct objstore *store;
    struct backup_trust trust;
    /* Set by the uploader: the repository's clock minus this member's, or 0 if that is within
     * BACKUP_CLOCK_TOLERANCE_S. */
    int64_t clock_skew_s;
    /* Private. */
    size_t job_count;
    void (*on_drained)(void *arg);
    void *drained_arg;
};

/* Calls on_drained once, possibly at once, when no job is running.  All reads must be canceled. */
void backup_repo_drain(struct backup_repo *repo, void (*on_drained)(void *arg), void *arg);

struct backup_read {
    /* In. */
    struct backup_repo *repo;
    uint64_t timeline_id; /* that every object must have */
    void (*on_done)(struct backup_read *r);
    void *arg;
    /* Out.  call.err is 0, ERR_NOT_FOUND, ERR_CORRUPT (the object is rejected), or an error of the
     * repository.  call.error has the reason. */
    struct objstore_call call;
    struct backup_seal seal;
    uint64_t bytes;
    char name[BACKUP_NAME_BYTES];
    /* Private. */
    struct backup_read_job *job;
};

/* Starts reading a piece or segment. `r` begins zeroed, with the inputs set. on_done is called
 * once, later. */
void backup_read_start(struct backup_read *r, const char *name);
/* Suppresses on_done and frees the result.  Safe when no read is in flight. */
void backup_read_cancel(struct backup_read *r);

/* True if the read completed and the object is missing or invalid.  False if it is valid, or if the
 * repository failed and nothing is known about the object. */
static inline bool backup_read_is_rejected(const struct backup_read *r)
{
    return r->call.err == ERR_NOT_FOUND || r->call.err == ERR_CORRUPT;
}

#endif
