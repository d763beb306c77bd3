/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/timeline_origin: where a life comes from, and how two of them are related; which place a store is.
 *
 * Problem     A restored cluster writes into the same store as the one that it was made of.  Who
 *             reads the store, and the old cluster if it still lives, must know which is which; and
 *             a folder that every member has for itself looks like a share to each of them.
 * Design      Two small objects of JSON, for people as well:
 *
 *                 about                          {"format":1,"store":"5be0a1c29f2c41d0"}
 *                 0002-77aa01bc0d6e12f3/origin   {"format":1,"parent":"0001-9f2c41d07be6a855",
 *                                                 "revision":48211934,"fence":2000000000,...}
 *
 *             A restore leaves the same as member/origin, and the first shipper of the new cluster
 *             puts it into the store.
 * Thread      any; _leave and _find use the disk.
 * Limits      BACKUP_ORIGIN_BYTES_MAX of such an object.
 * Failure     ERR_MALFORMED.
 * See         docs/backup-format.md; test/unit/backup/timeline_origin_test.c, test/fuzz/backup_origin_fuzz.c
 */
#ifndef BACKUP_TIMELINE_ORIGIN_H
#define BACKUP_TIMELINE_ORIGIN_H

#include "backup/seal.h"

#define BACKUP_ABOUT_NAME "about"
#define BACKUP_ORIGIN_NAME "origin" /* below a life, and below member/ of a data directory */

enum { BACKUP_ORIGIN_BYTES_MAX = 4096 };

struct backup_origin {
    struct backup_timeline parent; /* number 0: there is none */
    int64_t revision;              /* of the parent, that it goes on from */
    int64_t start_revision;        /* its own revisions are above; 0: they just went on */
    int64_t time_s;                /* when it began, by the store's clock; 0: not known */
    uint64_t member_id;            /* who wrote this */
    /* Since 0.3.0. */
    uint64_t nonce;              /* random: no two timelines have the same ID */
    uint64_t parent_id;          /* backup_timeline_id of the parent; 0: unknown */
    int64_t parent_end_revision; /* the parent's end when this timeline began; 0: unknown */
    int64_t parent_end_s;
    bool is_same_cluster; /* the parent's cluster went on, but could not prove it */
};

/* Appends the JSON form without a seal, as the data directory keeps it. */
void backup_origin_write(const struct backup_origin *o, struct buf *out);
/* Appends the origin object of timeline `life`. */
void backup_origin_write_sealed(const struct backup_origin *o, const struct backup_trust *trust,
                                struct backup_timeline timeline, struct buf *out);
/* The identity of a timeline: a hash of its origin object.  Never 0.  Numbers and cluster IDs
 * repeat across repositories; this does not. */
uint64_t backup_timeline_id(struct slice origin_object);
MUST_USE int backup_origin_parse(struct slice in, struct backup_origin *out);

/* In the data directory of a member that was restored: once it is there, before its first start.
 * _find: ERR_NOT_FOUND for all others. */
MUST_USE int backup_origin_save(struct env_disk *disk, const char *data_dir,
                                const struct backup_origin *o);
MUST_USE int backup_origin_load(struct env_disk *disk, const char *data_dir,
                                struct backup_origin *out);

void backup_about_write(uint64_t repo_id, struct buf *out);
MUST_USE int backup_about_parse(struct slice in, uint64_t *out_repo_id);

/* ---- relations ---- */

struct backup_lineage {
    struct backup_timeline timeline;
    struct backup_origin origin;
};

/* Is `from` a parent, grandparent ... of life, as far as these know?  Two lives of one cluster are
 * related by their numbers. */
bool backup_lineage_descends(const struct backup_lineage *all, size_t count,
                             struct backup_timeline timeline, struct backup_timeline from);

#endif
