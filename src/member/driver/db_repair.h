/* SPDX-License-Identifier: Apache-2.0
 *
 * Corrects the values in a database that are only copies of Raft's state: the index and term of the
 * last applied entry, the member list and the cluster version. Private to the driver.
 *
 * Old etcd releases leave these values absent or stale, and do not notice because they never read
 * them. Every database is compared with Raft's state before it is used: at startup (boot.c) and
 * when a snapshot arrives (driver_snapshot_prepare). All other code may then trust it.
 *
 * Thread: any.
 * See membership/replay.h; storage-formats 2.8; test/unit/core/db_repair_test.c.
 */
#ifndef DRIVER_DB_REPAIR_H
#define DRIVER_DB_REPAIR_H

#include "env/env.h"
#include "membership/replay.h"

/* The log message for each difference. */
#define DB_REPAIR_MESSAGE "correcting a value in the database that differs from Raft's state"

/* What a database should contain. */
struct db_repair {
    struct raft_entry_id applied; /* {0, 0} if no entry was applied */
    struct v2store cluster;       /* from membership_replay */
};

/* Logs each difference between `repair` and the database's `schema` and `members`. Returns true if
 * there is one. */
bool db_repair_report(const struct db_repair *repair, const struct schema_boot *schema,
                      const struct membership *members);
/* Writes `repair` to the database at `path`, atomically and durably. The file must not be open.
 * Blocks. Returns 0, or the error of opening or committing with its text appended to `error`. */
MUST_USE int db_repair_write(const struct db_repair *repair, struct env_disk *disk,
                             const char *path, struct buf *error);

#endif
