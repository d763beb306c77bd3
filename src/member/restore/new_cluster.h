/* SPDX-License-Identifier: Apache-2.0
 *
 * restore/new_cluster: the cluster that a restored point becomes: who is in it, and its ids.
 *
 * Problem     Machines restore one by one, without a word between them, and must come to the same
 *             cluster; those that took another point must not be let in.
 * Design      Members are the voters that the database knows.  Ids are made of their URLs and a
 *             token, and the token of the point and the members.
 * Ownership   struct restore_new_cluster owns its texts.
 * Thread      any (blocking disk calls).
 * Failure     ERR_*, the text in reason.
 * See         test/unit/restore/new_cluster_test.c
 */
#ifndef RESTORE_NEW_CLUSTER_H
#define RESTORE_NEW_CLUSTER_H

#include "base/buf.h"
#include "env/env.h"

struct restore_new_cluster {
    struct buf members; /* as --initial-cluster has them */
    struct buf token;
    struct buf urls; /* of this member, with commas */
    uint64_t cluster_id;
};

void restore_new_cluster_deinit(struct restore_new_cluster *s);

/* The voters in a database file, as --initial-cluster has them; ERR_INVALID: there are none. */
MUST_USE int restore_members_read(struct env_disk *disk, const char *file, struct buf *out,
                                  struct buf *reason);
/* Hashes the contents of a database file that have no revision: users, roles, leases and the
 * cluster version.  *out is never 0.  Errors: those of reading the file. */
MUST_USE int restore_state_hash(struct env_disk *disk, const char *file, uint64_t *out,
                                struct buf *reason);
/* given: an --initial-cluster.  If it has the same names, its URLs count: machines may have moved.
 * without: names with commas, who is left out.  Replaces *members. */
MUST_USE int restore_members_resolve(struct buf *members, const char *initial_cluster,
                                     const char *excluded, struct buf *reason);
/* point: what the state was taken from, in words that are the same everywhere. */
MUST_USE int restore_new_cluster_init(struct slice members, const char *point, const char *name,
                                      struct restore_new_cluster *out, struct buf *reason);

#endif
