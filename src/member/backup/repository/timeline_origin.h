/* SPDX-License-Identifier: Apache-2.0
 *
 * The two small JSON objects that identify a timeline and its parent, and the repository itself.
 *
 *     about                          {"format":1,"store":"5be0a1c29f2c41d0"}
 *     0002-77aa01bc0d6e12f3/origin   {"format":1,"parent":"0001-9f2c41d07be6a855",
 *                                     "revision":48211934,"fence":2000000000,...}
 *
 * A restored cluster writes to the repository that it was restored from. `origin` lets readers, and
 * the old cluster if it still runs, tell the histories apart. A restore saves the origin as
 * member/origin, and the new cluster's first uploader stores it in the repository.
 *
 * `about` holds a random repository ID. Members compare it to detect that they write to separate
 * local directories instead of one network file system.
 *
 * Thread: any. backup_origin_save and backup_origin_load block on the disk.
 * See docs/reference/backup-format.md; test/unit/backup/timeline_origin_test.c,
 * test/fuzz/backup_origin_fuzz.c.
 */
#ifndef BACKUP_REPOSITORY_TIMELINE_ORIGIN_H
#define BACKUP_REPOSITORY_TIMELINE_ORIGIN_H

#include "backup/repository/seal.h"

#define BACKUP_ABOUT_NAME "about"
#define BACKUP_PROBE_NAME "probe"   /* an empty object that tests write access */
#define BACKUP_ORIGIN_NAME "origin" /* in a timeline's directory; see also DATA_DIR_ORIGIN */

enum { BACKUP_ORIGIN_BYTES_MAX = 4096 };

/* Appends the JSON form without a seal, as the data directory keeps it. */
void backup_origin_write(const struct backup_origin *o, struct buf *out);
/* Writes the sealed origin object of `timeline` to `out`, which must be empty. o->nonce must not be
 * 0. */
void backup_origin_write_sealed(const struct backup_origin *o, const struct backup_trust *trust,
                                struct backup_timeline timeline, struct buf *out);
/* Returns the ID of a timeline: a hash of its origin object, never 0. Unlike timeline numbers and
 * cluster IDs, it does not repeat across repositories. */
uint64_t backup_timeline_id(struct slice origin_object);
/* Parses either form without verifying the seal. Fails, usually with ERR_MALFORMED, for invalid
 * JSON, numbers out of range or more than BACKUP_ORIGIN_BYTES_MAX. */
MUST_USE int backup_origin_parse(struct slice in, struct backup_origin *out);

/* Writes member/origin in a restored data directory, before the member's first start. Returns 0 or
 * the disk's error. */
MUST_USE int backup_origin_save(struct env_disk *disk, const char *data_dir,
                                const struct backup_origin *o);
/* Reads member/origin. Returns ERR_NOT_FOUND if the member was not restored from a backup. */
MUST_USE int backup_origin_load(struct env_disk *disk, const char *data_dir,
                                struct backup_origin *out);

/* Appends the `about` object with this repository ID. */
void backup_about_write(uint64_t repo_id, struct buf *out);
/* Parses the `about` object. Fails, usually with ERR_MALFORMED, unless it has a nonzero ID. */
MUST_USE int backup_about_parse(struct slice in, uint64_t *out_repo_id);

#endif
