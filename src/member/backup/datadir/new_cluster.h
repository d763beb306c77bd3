/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives the members and IDs of the cluster that is restored from a recovery point.
 *
 * Machines restore independently, yet must arrive at the same cluster, and a machine that restored
 * another point must not be able to join. The members are the voters in the database. IDs are
 * derived from their URLs and a cluster token, and the token from the recovery point and the
 * members.
 *
 * Thread: any; functions that take a disk block.
 * Errors: ERR_*, with a message appended to `error`.
 * See test/unit/backup/new_cluster_test.c.
 */
#ifndef BACKUP_DATADIR_NEW_CLUSTER_H
#define BACKUP_DATADIR_NEW_CLUSTER_H

#include "base/buf.h"
#include "env/env.h"

struct restore_new_cluster {
    struct buf members; /* in the format of --initial-cluster */
    struct buf token;
    struct buf urls; /* this member's peer URLs, comma-separated */
    uint64_t cluster_id;
};

/* Frees the buffers. */
void restore_new_cluster_deinit(struct restore_new_cluster *s);

/* Appends the started voters of a database file to `out`, in the format of --initial-cluster.
 * Returns ERR_INVALID if there are none or they cannot be parsed, or the error from opening the
 * file. */
MUST_USE int restore_members_read(struct env_disk *disk, const char *file, struct buf *out,
                                  struct buf *error);
/* Derives the token and cluster ID, and the URLs of member `name`. `point` describes the recovery
 * point and must be identical on all machines. Returns ERR_INVALID if `name` is not a member. */
MUST_USE int restore_new_cluster_init(struct slice members, const char *point, const char *name,
                                      struct restore_new_cluster *out, struct buf *error);

#endif
