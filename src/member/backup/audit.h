/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/audit: is what was shipped still there, and what did the last check say?
 *
 * Problem     Somebody cleans a bucket, a lifecycle rule does; and a shipper that only writes never
 *             hears of it until the day that everything is needed.
 * Design      While this member ships it lists, every AUDIT_EACH_MS, the newest image and the log
 *             behind it.  They must reach what the shipper claimed AUDIT_SETTLE_MS before (stores
 *             may list late); if not, it begins anew with an image.  In the same breath the names
 *             of results are read, whoever made the check.
 * Ownership   Store and shipper are the caller's; backup_audit_stop comes before they go.
 * Thread      main loop.
 * Failure     A store that does not answer is told by the shipper; here it is looked again.
 * See         docs/operations.md, Backup; test/unit/backup/audit_test.c
 */
#ifndef BACKUP_AUDIT_H
#define BACKUP_AUDIT_H

#include "backup/look.h"
#include "backup/ship.h"

enum { AUDIT_EACH_MS = 600000, AUDIT_SETTLE_MS = 30000 };

struct backup_audit {
    /* In. */
    struct env *env;
    struct object_store *store;
    struct backup_ship *ship;
    /* Out: of the newest check; 0 while another member ships. */
    int64_t checked_s; /* when one found it equal; 0: none yet */
    int64_t intact_s; /* or that all of it is there and unchanged: without a key no more is known */
    struct backup_result newest;
    bool has_failed;  /* the newest one did not */
    bool has_results; /* they were listed since this member became the uploader */
    /* Private. */
    struct env_timer timer;
    struct backup_look look;
    struct object_call call; /* the results */
    bool is_busy;
    bool is_hurried; /* results only */
    bool has_claim;
    struct backup_ship_claim claim;
    uint64_t next_ms; /* not before */
    int64_t told_s;   /* time of the newest result that was judged */
    char after[BACKUP_NAME_BYTES];
};

/* a: zeroed, with what is marked as In. */
void backup_audit_start(struct backup_audit *a);
/* There may be a new result. */
void backup_audit_hurry(struct backup_audit *a);
void backup_audit_stop(struct backup_audit *a);

#endif
