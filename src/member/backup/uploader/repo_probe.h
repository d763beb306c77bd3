/* SPDX-License-Identifier: Apache-2.0
 *
 * Every member's periodic check of the repository: its identity, write access, and the timelines in
 * it.
 *
 * The probe runs on members that do not upload too, so that a broken route is known before a failover. It also
 * detects members that use separate local directories instead of one network file system, and a
 * restored copy of this cluster that writes to the same repository. Once per minute it makes these
 * requests, one at a time:
 *
 *     read `about` (create it if missing) -> list the timelines
 *     -> read the origin of each new one -> write BACKUP_PROBE_NAME
 *
 * A failure sets is_failing and error, is logged once, and is retried after BACKUP_PROBE_RETRY_MS.
 *
 * Ownership: the object store is borrowed until backup_probe_stop.
 * Thread: main.
 * See docs/how-to/continuous-backup.md; test/unit/backup/prune_test.c.
 */
#ifndef BACKUP_UPLOADER_REPO_PROBE_H
#define BACKUP_UPLOADER_REPO_PROBE_H

#include "backup/repository/catalog.h"

enum { BACKUP_PROBE_PERIOD_MS = 60000, BACKUP_PROBE_RETRY_MS = 10000 };

struct backup_probe {
    /* In. */
    struct env *env;
    struct objstore *store;
    const struct backup_trust *trust;
    uint64_t cluster_id;
    void (*on_swap)(void *arg); /* see `swaps`; may be NULL */
    void *arg;
    /* Out. */
    uint64_t repo_id; /* from `about`; 0: not read yet; 1: malformed */
    uint32_t swaps;   /* changes of repo_id, caused by a mount, an unmount or deletion */
    bool is_failing;  /* the last probe failed */
    char error[OBJSTORE_ERROR_BYTES]; /* the repository's error text */
    /* consecutive successful writes; above 1, the repository overwrites objects */
    unsigned probes_stored;
    bool has_listed;    /* `timelines` has been filled at least once */
    bool is_superseded; /* a cluster restored from this one writes to the repository */
    struct backup_timeline_info *timelines; /* in name order, without their bounds */
    size_t timeline_count;
    bool has_result;    /* a probe has completed, with any result */
    uint64_t result_ms; /* start of the last completed probe */
    uint64_t due_ms;    /* of the next probe; may be set to 0 */
    /* Private. */
    struct objstore_call call;
    struct backup_catalog catalog;
    bool is_busy;
    uint64_t start_ms;        /* start of the newest probe */
    bool has_put_about;       /* in the current probe */
    uint32_t logged_timeline; /* highest foreign timeline that was logged */
};

/* Starts a probe if one is due. `s` begins zeroed, with the inputs set. */
void backup_probe_step(struct backup_probe *s);
/* Cancels any request in flight, and frees the state. */
void backup_probe_stop(struct backup_probe *s);
/* Returns the newest of `timelines` with this cluster's ID, or NULL. */
const struct backup_timeline_info *backup_probe_own_timeline(const struct backup_probe *s);

#endif
