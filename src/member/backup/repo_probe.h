/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/repo_probe: what a member sees of the store, whether it ships or not: which place it is, if it
 * answers, and whose histories lie in it.
 *
 * Problem     Whoever may have to go on must know before that its own route works; three local
 *             folders look like one share; and a cluster that was restored elsewhere while it still
 *             lives must hear of it.
 * Design      Once a minute, one call at a time:
 *
 *                 about (made if there is none) -> the lives -> the origin of each new one
 *                 -> put BACKUP_PROBE_NAME, which proves write access -> rest
 *
 * Ownership   The store is the caller's; backup_survey_destroy comes before it is closed.
 * Thread      main loop.
 * Limits      BACKUP_PROBE_TIMELINES_MAX, the newest ones.
 * Failure     Sets is_failing and error, logs the first failure, and retries after BACKUP_PROBE_RETRY_MS.
 * See         docs/operations.md, Backup; test/unit/backup/prune_test.c
 */
#ifndef BACKUP_REPO_PROBE_H
#define BACKUP_REPO_PROBE_H

#include "backup/timeline_origin.h"
#include "objstore/objstore.h"

enum {
    BACKUP_PROBE_TIMELINES_MAX = 64,
    BACKUP_PROBE_PERIOD_MS = 60000,
    BACKUP_PROBE_RETRY_MS = 10000
};

#define BACKUP_PROBE_NAME "probe" /* an empty object */

struct backup_probe {
    /* In. */
    struct env *env;
    struct objstore *store;
    uint64_t cluster_id;
    /* Out. */
    uint64_t repo_id; /* 0: not seen yet */
    uint32_t swaps;   /* how often repo_id changed: something was mounted, unmounted or emptied */
    uint64_t swap_ms; /* when it last did; monotonic */
    bool is_failing;  /* the last look did not succeed */
    char error[OBJSTORE_ERROR_BYTES]; /* why, in the repository's words */
    unsigned probes_stored; /* in a row; more than one: the repository overwrites objects */
    bool has_listed;        /* once, to the end */
    bool is_superseded;     /* this cluster was restored, and that one writes a backup */
    struct backup_lineage lineages[BACKUP_PROBE_TIMELINES_MAX]; /* by number */
    size_t lineage_count;
    int64_t repo_clock_ms; /* its clock when it answered last; 0: not told */
    /* Private. */
    struct env_timer timer;
    struct objstore_call call;
    bool is_busy;
    bool has_result;    /* a check, with any result */
    uint64_t start_ms;  /* the newest check */
    uint64_t result_ms; /* when the last completed check began */
    bool has_put_about; /* about, in this look */
    struct backup_lineage next[BACKUP_PROBE_TIMELINES_MAX]; /* of this look */
    size_t next_count;
    size_t read_count;        /* of them: their origins are known */
    uint32_t logged_timeline; /* the highest life that was complained about */
    struct buf after;
};

/* s: zeroed, with what is marked as In. */
void backup_probe_start(struct backup_probe *s);
/* The store has failed somebody: is it so here? */
void backup_probe_trigger(struct backup_probe *s);
/* The same for a client's request: ignored within a second after a check began. */
void backup_probe_refresh(struct backup_probe *s);
/* Milliseconds since the last completed check began; UINT64_MAX before the first. */
uint64_t backup_probe_age_ms(const struct backup_probe *s);
/* No call is open behind it. */
void backup_probe_stop(struct backup_probe *s);

/* The newest life of this cluster; number 0: none yet. */
struct backup_timeline backup_probe_own_timeline(const struct backup_probe *s);

#endif
