/* SPDX-License-Identifier: Apache-2.0
 *
 * Saves the evidence that a restored snapshot came from one of a backup's timelines.
 *
 * `snapshot restore --mark-compacted` makes the new cluster drop its history at the first start.
 * Its uploader could then not recognize the parent timeline. The restore therefore saves the
 * fingerprints (backup_fingerprint) of the snapshot's last revisions in member/backup-fingerprints:
 * the first revision in 8 bytes, then 4 bytes for each revision, big-endian.
 * BACKUP_FINGERPRINTS_MAX revisions cover several upload intervals of a busy cluster.
 *
 * Thread: any. Saving and loading block on the disk.
 */
#ifndef BACKUP_REPOSITORY_SNAPSHOT_FINGERPRINTS_H
#define BACKUP_REPOSITORY_SNAPSHOT_FINGERPRINTS_H

#include "env/env.h"

enum { BACKUP_FINGERPRINTS_MAX = 32768 };

/* For `snapshot restore`: saves hashes of the last revisions of the database file `snapshot` in
 * `data_dir`, by which the new cluster's uploader recognizes its parent timeline.
 * Errors: those of the disk, or of a corrupt database. */
MUST_USE int backup_fingerprints_save(struct env_disk *disk, const char *snapshot,
                                      const char *data_dir);
/* Appends the file next to the member's `snap_dir` to `out`. Leaves `out` empty if it is missing or
 * unreadable. */
void backup_fingerprints_load(struct env_disk *disk, const char *snap_dir, struct buf *out);
/* True if `file` has this fingerprint for this revision.  BACKUP_FINGERPRINT_EMPTY never matches.
 * Any content of `file` is safe. */
bool backup_fingerprints_match(struct slice file, int64_t revision, uint32_t fingerprint);

#endif
