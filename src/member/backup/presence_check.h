/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/presence_check: the uploader's periodic check that `latest` can be restored.
 *
 * Design      People and lifecycle rules remove objects, and other clusters add them.  An audit runs
 *             the decisions of a restore without building a database:
 *
 *                 choose the default timeline -> verify the base backup -> verify the chain
 *                 -> read the results of verifications (presence_check_results.c)
 *
 *             It runs after a takeover, a new base backup or a new timeline, and every PRESENCE_CHECK_PERIOD_MS.
 *             A log object is read again only if its size changed, unless the whole backup is small.
 *             Other corruption at rest is left to the daily verification.
 *
 *             Listings may lag, so absence counts only for what was uploaded PRESENCE_CHECK_SETTLE_MS before.
 * Ownership   Repository, survey and uploader are the caller's; call backup_presence_check_stop before they go.
 * Thread      main loop.
 * Failure     Damage starts a new base backup.  If the repository fails, the audit is repeated.
 * See         docs/operations.md, Backup; test/unit/backup/verify_test.c, model_test.c
 */
#ifndef BACKUP_PRESENCE_CHECK_H
#define BACKUP_PRESENCE_CHECK_H

#include "backup/catalog.h"
#include "backup/chain.h"
#include "backup/uploader.h"
#include "backup/repo_probe.h"

enum {
    PRESENCE_CHECK_PERIOD_MS =
        480000, /* with two settling periods, missing objects show within ten minutes */
    PRESENCE_CHECK_SETTLE_MS = 30000,
    PRESENCE_CHECK_RESULTS_MAX = 16, /* the newest verification results that are authenticated */
};

/* The state of one run. */
struct presence_check_run {
    struct backup_uploader_position position;
    struct backup_catalog catalog;
    struct backup_lister lister;
    struct backup_plan plan;
    struct backup_chain chain;
    struct backup_read read;
    bool reads_all;
    uint32_t piece; /* the last one that was read */
    char rejected[OBJSTORE_ERROR_BYTES];
};

struct backup_presence_check {
    /* In. */
    struct backup_repo *repo;
    struct backup_uploader *uploader;
    const struct backup_probe *probe;
    /* Out: problems, or "".  All results are empty while another member uploads. */
    char conflict[OBJSTORE_ERROR_BYTES];   /* why this timeline is not the default of a restore */
    char corruption[OBJSTORE_ERROR_BYTES]; /* why its newest recovery point cannot be restored */
    char rejected[OBJSTORE_ERROR_BYTES];   /* an invalid object that no restore needs */
    uint64_t runs;                         /* that completed */
    /* Out: of the verifications. */
    int64_t equal_s;  /* when one found it equal; 0: none yet */
    int64_t intact_s; /* or that all of it is there and unchanged: without a key no more is known */
    struct backup_verify_record newest;
    bool has_failed;  /* the newest one did not */
    bool has_results; /* they were listed since this member became the uploader */
    /* Private. */
    struct env_timer timer;
    bool is_busy;
    bool wants_results;
    uint64_t next_ms;
    struct presence_check_run run;
    struct backup_chain verified;            /* of the previous run */
    struct backup_uploader_position settled; /* at least PRESENCE_CHECK_SETTLE_MS old */
    struct backup_uploader_position recent;
    uint64_t recent_ms;
    uint64_t timelines_hash;    /* of the survey, at the previous run */
    uint32_t followed_timeline; /* the newest timeline that made the uploader restart */
    int64_t last_result_s;      /* time of the newest result that was judged */
    struct objstore_call call;  /* the results */
    struct backup_verify_record results[PRESENCE_CHECK_RESULTS_MAX]; /* newest first */
    size_t result_count;
    size_t result_at;
    struct backup_verify_record accepted; /* the newest one so far */
};

/* a: zeroed, with what is marked as In. */
void backup_presence_check_start(struct backup_presence_check *a);
/* There may be a new verification result. */
void backup_presence_check_refresh(struct backup_presence_check *a);
void backup_presence_check_stop(struct backup_presence_check *a);

/* For presence_check.c: reads the results of a->run.claim's timeline, then clears a->is_busy. */
void presence_check_results_start(struct backup_presence_check *a);

#endif
