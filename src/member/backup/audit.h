/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/audit: the uploader's periodic check that `latest` can be restored.
 *
 * Design      People and lifecycle rules remove objects, and other clusters add them.  An audit runs
 *             the decisions of a restore without building a database:
 *
 *                 choose the default timeline -> verify the base backup -> verify the chain
 *                 -> read the results of verifications (audit_results.c)
 *
 *             It runs after a takeover, a new base backup or a new timeline, and every AUDIT_EACH_MS.
 *             A log object is read again only if its size changed, unless the whole backup is small.
 *             Other corruption at rest is left to the daily verification.
 *
 *             Listings may lag, so absence counts only for what was uploaded AUDIT_SETTLE_MS before.
 * Ownership   Repository, survey and uploader are the caller's; call backup_audit_stop before they go.
 * Thread      main loop.
 * Failure     Damage starts a new base backup.  If the repository fails, the audit is repeated.
 * See         docs/operations.md, Backup; test/unit/backup/audit_test.c, model_test.c
 */
#ifndef BACKUP_AUDIT_H
#define BACKUP_AUDIT_H

#include "backup/catalog.h"
#include "backup/chain.h"
#include "backup/ship.h"
#include "backup/survey.h"

enum {
    AUDIT_EACH_MS = 480000, /* with two settling periods, missing objects show within ten minutes */
    AUDIT_SETTLE_MS = 30000,
    AUDIT_RESULTS_MAX = 16, /* the newest verification results that are authenticated */
};

/* The state of one run. */
struct audit_run {
    struct backup_ship_claim claim;
    struct backup_catalog catalog;
    struct backup_look look;
    struct backup_plan plan;
    struct backup_chain chain;
    struct backup_read read;
    bool reads_all;
    uint32_t piece; /* the last one that was read */
    char rejected[OBJECT_WHY_BYTES];
};

struct backup_audit {
    /* In. */
    struct backup_repo *repo;
    struct backup_ship *ship;
    const struct backup_survey *survey;
    /* Out: problems, or "".  All results are empty while another member uploads. */
    char conflict[OBJECT_WHY_BYTES]; /* why this timeline is not the default of a restore */
    char damage[OBJECT_WHY_BYTES];   /* why its newest recovery point cannot be restored */
    char rejected[OBJECT_WHY_BYTES]; /* an invalid object that no restore needs */
    uint64_t runs;                   /* that completed */
    /* Out: of the verifications. */
    int64_t checked_s; /* when one found it equal; 0: none yet */
    int64_t intact_s; /* or that all of it is there and unchanged: without a key no more is known */
    struct backup_result newest;
    bool has_failed;  /* the newest one did not */
    bool has_results; /* they were listed since this member became the uploader */
    /* Private. */
    struct env_timer timer;
    bool is_busy;
    bool wants_results;
    uint64_t next_ms;
    struct audit_run run;
    struct backup_chain verified;     /* of the previous run */
    struct backup_ship_claim settled; /* at least AUDIT_SETTLE_MS old */
    struct backup_ship_claim recent;
    uint64_t recent_ms;
    uint64_t timelines_hash; /* of the survey, at the previous run */
    uint32_t followed;       /* the newest timeline that made the uploader restart */
    int64_t told_s;          /* time of the newest result that was judged */
    struct object_call call; /* the results */
    struct backup_result results[AUDIT_RESULTS_MAX]; /* newest first */
    size_t result_count;
    size_t result_at;
    struct backup_result accepted; /* the newest one so far */
};

/* a: zeroed, with what is marked as In. */
void backup_audit_start(struct backup_audit *a);
/* There may be a new verification result. */
void backup_audit_hurry(struct backup_audit *a);
void backup_audit_stop(struct backup_audit *a);

/* For audit.c: reads the results of a->run.claim's timeline, then clears a->is_busy. */
void audit_results_start(struct backup_audit *a);

#endif
