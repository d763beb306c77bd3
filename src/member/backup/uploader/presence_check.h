/* SPDX-License-Identifier: Apache-2.0
 *
 * The uploader's periodic check that the recovery point `latest` can be restored.
 *
 * Operators and lifecycle rules remove objects, and other clusters add them. A check runs the
 * decisions of a restore without building a database:
 *
 *     choose the default timeline -> verify the base backup -> verify the chain
 *     -> read the verification records (presence_check_results.c)
 *
 * It runs after a takeover, a new base backup or a new timeline, on request, and every
 * PRESENCE_CHECK_PERIOD_MS. A segment is read again only if its size changed, unless the whole
 * backup is small. Other corruption at rest is left to the daily verification. Listings may lag, so
 * a base backup counts as missing only PRESENCE_CHECK_SETTLE_MS after its upload.
 *
 * It also starts a verification after a new base backup, at most every PRESENCE_CHECK_VERIFY_MS.
 * One is due as well if the repository has no recent result, because the member that uploaded the
 * base backup may have stopped before verifying it.
 *
 * Missing objects at the end of the change log are left to backup/uploader/observer.h. Corruption
 * starts a new base backup. If a request to the repository fails, the check is repeated.
 *
 * Ownership: the repository, probe and uploader are borrowed until backup_presence_check_stop.
 * Thread: main.
 * See docs/how-to/continuous-backup.md; test/unit/backup/verify_test.c, model_test.c.
 */
#ifndef BACKUP_UPLOADER_PRESENCE_CHECK_H
#define BACKUP_UPLOADER_PRESENCE_CHECK_H

#include "backup/repository/catalog.h"
#include "backup/repository/chain.h"
#include "backup/uploader/observer.h"
#include "backup/uploader/uploader.h"
#include "backup/uploader/repo_probe.h"

enum {
    /* With two settling periods, a missing object is detected within ten minutes. */
    PRESENCE_CHECK_PERIOD_MS = 480000,
    PRESENCE_CHECK_SETTLE_MS = 30000,
    PRESENCE_CHECK_EXTRA_MS = 5000, /* between runs for a client, or for an error of the observer */
    PRESENCE_CHECK_VERIFY_MS = 12 * 3600 * 1000,
    PRESENCE_CHECK_VERIFY_FAILED_MS = 3600 * 1000, /* the same after a failed verification */
    PRESENCE_CHECK_RESULTS_MAX = 16, /* newest verification records that are authenticated */
};

/* The state of one run. */
struct presence_check_run {
    struct backup_uploader_position position;
    uint64_t start_ms;
    bool is_extra; /* it reads only objects that are new */
    struct backup_catalog catalog;
    struct backup_lister lister;
    struct backup_plan plan;
    struct backup_chain chain;
    struct backup_read read;
    /* The backup is small, so every object is read. */
    bool reads_all;
    uint32_t piece; /* last piece that was read */
    /* Why the first invalid object was rejected, or "". */
    char rejected[OBJSTORE_ERROR_BYTES];
};

struct backup_presence_check {
    /* In. */
    struct backup_repo *repo;
    struct backup_uploader *uploader;
    const struct backup_probe *probe;
    const struct backup_observer *observer;
    bool is_requested;  /* a client wants a run; cleared when it starts */
    bool wants_results; /* the same for reading the verification records */
    void (*on_verification_due)(void *arg, const struct backup_uploader_position *position);
    void *arg;
    /* Out: problems, or "".  All results are empty while another member uploads. */
    char conflict[OBJSTORE_ERROR_BYTES];   /* why this timeline is not the default of a restore */
    char corruption[OBJSTORE_ERROR_BYTES]; /* why its newest recovery point cannot be restored */
    char rejected[OBJSTORE_ERROR_BYTES];   /* an invalid object that no restore needs */
    uint64_t runs;                         /* that completed */
    /* Out: time of the timeline's oldest complete base backup at the last run; 0: unknown. */
    int64_t oldest_s;
    /* Out: results of verifications. Times are by the repository's clock. */
    int64_t equal_s;  /* last BACKUP_EQUAL result; 0: none yet */
    int64_t intact_s; /* last BACKUP_EQUAL or BACKUP_INTACT result */
    struct backup_verify_record newest;
    bool has_failed;     /* the newest result is BACKUP_DIFFERS */
    bool has_results;    /* records were listed since this member became the uploader */
    uint64_t results_ms; /* start of the last successful read of the records */
    /* Private. */
    bool is_busy;
    uint64_t next_ms;
    uint64_t verification_ms;    /* start of the last verification; 0: none */
    uint64_t verification_bases; /* the uploader's count of base backups then */
    struct presence_check_run run;
    struct backup_chain verified; /* of the previous run */
    uint64_t base_ms;             /* when the uploader's base backup was first checked */
    uint64_t timelines_hash;      /* of the probe's timelines at the previous run */
    uint32_t followed_timeline;   /* newest timeline that made the uploader restart */
    int64_t recent_revision;      /* of one of the last PRESENCE_CHECK_RESULTS_MAX base backups */
    bool is_reading_results;
    uint64_t results_start_ms;
    struct backup_uploader_position results_position;
    struct objstore_call call; /* lists and reads the records */
    struct backup_verify_record results[PRESENCE_CHECK_RESULTS_MAX]; /* newest first */
    size_t result_count;
    size_t result_at;
    struct backup_verify_record accepted; /* newest accepted record so far */
};

/* Starts whatever is due. `a` begins zeroed, with the inputs set. */
void backup_presence_check_step(struct backup_presence_check *a);
/* Cancels all requests, and frees the state. */
void backup_presence_check_stop(struct backup_presence_check *a);

/* Private to presence_check.c. Reads the verification records if they are wanted. */
void presence_check_results_step(struct backup_presence_check *a,
                                 const struct backup_uploader_position *position);

#endif
