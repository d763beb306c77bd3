/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/retention: what of a backup may go: a function of names, a rule and a time.
 *
 * Problem     A store that only grows is emptied by hand one day, by somebody who does not know
 *             what belongs together; and a clock that jumps by years must not remove everything.
 * Design      "7d,30d,12w,12m": every point for 7 days, then the last image of each day for 30
 *             days, of each week for 12 weeks, of each month for 12 months.
 *
 *                 image  image | image  log log log image log log ...  now
 *                 a day, a day | the last before the window: with its log it is every point
 *
 * Invariants  I1 of the newest life the BACKUP_RETAINED_BASES_MIN newest complete images stay, with all
 *             log behind the older of them, whatever time it is.
 * Thread      any. No I/O.
 * Failure     ERR_INVALID: not such a rule, and *why says what one looks like.
 * See         docs/operations.md, Backup; test/unit/backup/retention_test.c
 */
#ifndef BACKUP_RETENTION_H
#define BACKUP_RETENTION_H

#include "backup/plan.h"

enum { BACKUP_RETAINED_BASES_MIN = 2 };

struct backup_retention {
    int64_t points_s; /* 0: everything, for ever */
    uint32_t days;
    uint32_t weeks;
    uint32_t months;
};

/* "7d,30d,12w,12m"; what is left out at the end is none; "all": everything. */
MUST_USE int backup_retention_parse(const char *text, struct backup_retention *out,
                                    struct buf *why);

/* l: all images of a life.  out_expired: for each of them whether it goes.  out_log_to: so does the
 * log up to this revision; 0: nothing of it.  now_s by the store's clock. */
void backup_retention_apply(const struct backup_retention *k, const struct backup_list *l,
                            int64_t now_s, bool is_newest_timeline, bool *out_expired,
                            int64_t *out_log_to);

#endif
