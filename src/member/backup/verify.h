/* SPDX-License-Identifier: Apache-2.0
 *
 * Verifies a backup by a trial restore that is compared with the cluster's own hash.
 *
 * Verification reads the newest base backup and the whole change log after it. The last quorum hash
 * in that log (backup/quorum_hash.h) is the HashKV that a majority of the members had at one
 * revision. That revision is restored with the same history, the file's structure is checked, and
 * its HashKV is compared. If that log has no usable quorum hash yet, the previous base backup is
 * verified as well.
 *
 * Without the decryption key of an encrypted backup, verification can only show that all objects
 * are present and unchanged.
 *
 * Thread: as in backup/fetch.h; the calls block.
 * See docs/backup-format.md; test/unit/backup/verify_test.c, test/e2e/backup_verify_test.py.
 */
#ifndef BACKUP_VERIFY_H
#define BACKUP_VERIFY_H

#include "backup/fetch.h"

struct backup_verify_result {
    enum backup_verify_outcome outcome;
    struct backup_quorum_hash quorum_hash; /* revision 0: none was found */
    int64_t revision;                      /* end of the change log that was checked */
};

/* Verifies `timeline`. A temporary database is created at `path`, which must not exist, and removed
 * again.
 *
 * Returns 0 if there is a result in *out. For BACKUP_DIFFERS, `error` describes the corruption.
 * Returns ERR_NOT_FOUND if there is no base backup or quorum hash yet. Any other error means that
 * verification could not run. `error` must be empty. */
MUST_USE int backup_verify(struct backup_fetch *f, struct backup_timeline timeline,
                           const char *path, struct backup_verify_result *out, struct buf *error);
/* Records the result in the repository, where the members read it. The object's name holds the
 * outcome. `now_s` is used if the repository does not report its time. Returns 0 or the
 * repository's error. */
MUST_USE int backup_verify_publish(struct backup_fetch *f, struct backup_timeline timeline,
                                   const struct backup_verify_result *v, int64_t now_s,
                                   struct buf *error);

#endif
