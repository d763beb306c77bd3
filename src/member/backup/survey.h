/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/survey: what a member sees of the store, whether it ships or not: which place it is, if it
 * answers, and whose histories lie in it.
 *
 * Problem     Whoever may have to go on must know before that its own route works; three local
 *             folders look like one share; and a cluster that was restored elsewhere while it still
 *             lives must hear of it.
 * Design      Once a minute, one call at a time:
 *
 *                 about (made if there is none) -> the lives -> the origin of each new one
 *                 -> put SURVEY_PROBE_NAME, which proves write access -> rest
 *
 * Ownership   The store is the caller's; backup_survey_destroy comes before it is closed.
 * Thread      main loop.
 * Limits      SURVEY_LIVES_MAX, the newest ones.
 * Failure     Sets is_failing and error, logs the first failure, and retries after SURVEY_RETRY_MS.
 * See         docs/operations.md, Backup; test/unit/backup/care_test.c
 */
#ifndef BACKUP_SURVEY_H
#define BACKUP_SURVEY_H

#include "backup/origin.h"
#include "objstore/objstore.h"

enum { SURVEY_LIVES_MAX = 64, SURVEY_EACH_MS = 60000, SURVEY_RETRY_MS = 10000 };

#define SURVEY_PROBE_NAME "probe" /* an empty object */

struct backup_survey {
    /* In. */
    struct env *env;
    struct object_store *store;
    uint64_t cluster_id;
    /* Out. */
    uint64_t store_id; /* 0: not seen yet */
    uint32_t swaps;    /* how often store_id changed: something was mounted, unmounted or emptied */
    uint64_t swap_ms;  /* when it last did; monotonic */
    bool is_failing;   /* the last look did not succeed */
    char error[OBJECT_WHY_BYTES]; /* why, in the repository's words */
    unsigned probes_stored;       /* in a row; more than one: the repository overwrites objects */
    bool has_looked;              /* once, to the end */
    bool is_superseded;           /* this cluster was restored, and that one writes a backup */
    struct backup_birth births[SURVEY_LIVES_MAX]; /* by number */
    size_t birth_count;
    int64_t store_ms; /* its clock when it answered last; 0: not told */
    /* Private. */
    struct env_timer timer;
    struct object_call call;
    bool is_busy;
    bool has_ended;                             /* a check, with any result */
    uint64_t begun_ms;                          /* the newest check */
    uint64_t result_ms;                         /* when the last completed check began */
    bool has_put;                               /* about, in this look */
    struct backup_birth next[SURVEY_LIVES_MAX]; /* of this look */
    size_t next_count;
    size_t read_count; /* of them: their origins are known */
    uint32_t told;     /* the highest life that was complained about */
    struct buf after;
};

/* s: zeroed, with what is marked as In. */
void backup_survey_start(struct backup_survey *s);
/* The store has failed somebody: is it so here? */
void backup_survey_hurry(struct backup_survey *s);
/* The same for a client's request: ignored within a second after a check began. */
void backup_survey_refresh(struct backup_survey *s);
/* Milliseconds since the last completed check began; UINT64_MAX before the first. */
uint64_t backup_survey_age_ms(const struct backup_survey *s);
/* No call is open behind it. */
void backup_survey_stop(struct backup_survey *s);

/* The newest life of this cluster; number 0: none yet. */
struct backup_life backup_survey_own(const struct backup_survey *s);

#endif
