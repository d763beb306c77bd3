/* SPDX-License-Identifier: Apache-2.0
 *
 * Rejects a data directory that the pinned compatibility version cannot run on
 * (schema/compat_pin.h).
 */
#ifndef DRIVER_PIN_CHECK_H
#define DRIVER_PIN_CHECK_H

#include "driver/driver.h"
#include "wal/wal.h"

/* Returns true if a restore wrote the directory, and no leader has added an entry to it since.
 * `snap` is the WAL's newest snapshot, and `contents` is what follows it. */
bool pin_check_is_just_restored(const struct raft_snapshot_meta *snap,
                                const struct wal_contents *contents);

/* Checks the cluster version in the database and in the WAL entries after it. A directory that
 * was just restored is checked like a snapshot. Only reads.
 *
 * Returns ERR_VERSION, with the reason in `error`, if config->pin does not allow that version.
 * Otherwise returns 0, also for unreadable files: the start that follows reports those.
 * Thread: main, before the directory is opened. */
MUST_USE int pin_check_directory(const struct driver_config *config, struct buf *error);

#endif
