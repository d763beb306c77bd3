/* SPDX-License-Identifier: Apache-2.0
 *
 * Rejects a data directory that holds data of etcd's v2 API. core/v2_data.h does the same for
 * replicated v2 data.
 *
 * etcd 3.5 keeps v2 keys in its `.snap` files and WAL entries, not in the database. Cairn has no v2
 * store, so its next Raft snapshot would drop them, and as leader it would not expire their TTLs.
 * Like etcd 3.6, it refuses to run unless --v2-deprecation=write-only-skip-check is given. Also
 * like etcd 3.6, it rejects a v2 write in the log even if a later entry deletes the key.
 *
 * See test/interop/v2_test.py.
 */
#ifndef DRIVER_V2_CHECK_H
#define DRIVER_V2_CHECK_H

#include "driver/driver.h"

/* Checks the newest `.snap` file and the WAL entries after it. Only reads.
 *
 * Returns ERR_UNSUPPORTED, with the reason in `error`, if they hold v2 data and the configuration
 * does not allow discarding it. Otherwise returns 0, also for unreadable files: the start that
 * follows reports those. Thread: main, before the directory is opened. */
MUST_USE int v2_check_directory(const struct driver_config *config, struct buf *error);

#endif
