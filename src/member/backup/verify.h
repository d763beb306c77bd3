/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/verify: does the backup hold what the cluster had?
 *
 * Problem     A backup that was never restored is a hope.
 * Design      The newest image and all of the log behind it are read; the last proof in there says
 *             what a majority of the members had at its revision.  That revision is built with the
 *             code of restoring, with the history that the members had, its HashKV is computed and
 *             the file is walked.  The result is an empty object whose name says everything, so
 *             whoever lists the store knows it.
 *
 *             Without the key of an encrypted backup only this can be said: all objects are there,
 *             and as they were written.
 * Ownership   as of fetch.h; the file at path is made and removed.
 * Thread      as of fetch.h.
 * Failure     0: it was judged, *out says how, and why has what is wrong when it differs.
 *             ERR_NOT_FOUND: there is no proof yet.  Others: it could not be judged.
 * See         docs/backup-format.md; test/unit/backup/verify_test.c, test/e2e/backup_verify_test.py
 */
#ifndef BACKUP_VERIFY_H
#define BACKUP_VERIFY_H

#include "backup/fetch.h"

struct backup_verify_result {
    enum backup_verify_outcome outcome;
    struct backup_quorum_hash quorum_hash; /* revision 0: none was read */
    int64_t revision;                      /* the log was read up to there */
};

MUST_USE int backup_verify(struct backup_fetch *f, struct backup_timeline timeline,
                           const char *path, struct backup_verify_result *out, struct buf *why);
/* Into the store; now_s when that does not tell the time. */
MUST_USE int backup_verify_publish(struct backup_fetch *f, struct backup_timeline timeline,
                                   const struct backup_verify_result *v, int64_t now_s,
                                   struct buf *why);

#endif
