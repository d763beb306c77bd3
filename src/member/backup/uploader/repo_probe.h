/* SPDX-License-Identifier: Apache-2.0
 *
 * Every member's periodic check of the repository: its identity, write access, and the timelines in
 * it.
 *
 * The probe runs on standby members too, so that a broken route is known before a failover. It also
 * detects members that use separate local directories instead of one network file system, and a
 * restored copy of this cluster that writes to the same repository. Once per minute it makes these
 * requests, one at a time:
 *
 *     read `about` (create it if missing) -> list the timelines
 *     -> read the origin of each new one -> write BACKUP_PROBE_NAME
 *
 * A failure sets is_failing and error, is logged once, and is retried after BACKUP_PROBE_RETRY_MS.
 * Only the newest BACKUP_PROBE_TIMELINES_MAX timelines are tracked.
 *
 * Ownership: the object store is borrowed until backup_probe_stop.
 * Thread: main.
 * See docs/how-to/continuous-backup.md; test/unit/backup/prune_test.c.
 */
#ifndef BACKUP_UPLOADER_REPO_PROBE_H
#define BACKUP_UPLOADER_REPO_PROBE_H

#include "backup/repository/timeline_origin.h"
#include "objstore/objstore.h"

enum {
    BACKUP_PROBE_TIMELINES_MAX = 64,
    BACKUP_PROBE_PERIOD_MS = 60000,
    BACKUP_PROBE_RETRY_MS = 10000
};

struct backup_probe {
    /* In. */
    struct env *env;
    struct objstore *store;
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
    bool has_listed;    /* `lineages` has been filled at least once */
    bool is_superseded; /* a cluster restored from this one writes to the repository */
    struct backup_lineage lineages[BACKUP_PROBE_TIMELINES_MAX]; /* in name order */
    size_t lineage_count;
    /* Private. */
    struct env_timer timer;
    struct objstore_call call;
    bool is_busy;
    bool has_result;    /* a probe has completed, with any result */
    uint64_t start_ms;  /* start of the newest probe */
    uint64_t result_ms; /* start of the last completed probe */
    bool has_put_about; /* in the current probe */
    struct backup_lineage next[BACKUP_PROBE_TIMELINES_MAX]; /* timelines of the current probe */
    /* The origin of this entry of `lineages`, or of `next`, was read from this repository. */
    bool is_origin_read[BACKUP_PROBE_TIMELINES_MAX];
    bool is_next_origin_read[BACKUP_PROBE_TIMELINES_MAX];
    size_t next_count;
    size_t read_count;        /* entries of `next` that are processed */
    uint32_t logged_timeline; /* highest foreign timeline that was logged */
    struct buf after;
};

/* Starts the periodic probe. `s` must be zeroed, with the inputs set. */
void backup_probe_start(struct backup_probe *s);
/* Starts a probe now, unless one is running. Used when the repository has failed elsewhere. */
void backup_probe_trigger(struct backup_probe *s);
/* Like backup_probe_trigger, for a client's request. Ignored until the first probe has completed,
 * and within a second after a probe began. */
void backup_probe_refresh(struct backup_probe *s);
/* Returns the time since the last completed probe began, or UINT64_MAX before the first. */
uint64_t backup_probe_age_ms(const struct backup_probe *s);
/* Cancels the timer and any request in flight. */
void backup_probe_stop(struct backup_probe *s);

/* Returns the newest timeline with this cluster's ID. Its number is 0 if there is none. */
struct backup_lineage backup_probe_own_timeline(const struct backup_probe *s);

#endif
