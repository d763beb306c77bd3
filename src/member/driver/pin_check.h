/* SPDX-License-Identifier: Apache-2.0
 *
 * Rejects a data directory that the pinned compatibility version cannot run on
 * (schema/compat_pin.h).
 */
#ifndef DRIVER_PIN_CHECK_H
#define DRIVER_PIN_CHECK_H

#include "driver/driver.h"
#include "wal/wal.h"

/* Returns true if the cluster version still comes from a restored snapshot: no Raft snapshot was taken
 * since, and no committed entry has set a version. `snap` is the WAL's newest snapshot, and `contents`
 * is what follows it. */
bool pin_check_is_version_inherited(const struct raft_snapshot_meta *snap,
                                    const struct wal_contents *contents);

/* Checks the cluster version in the database and in the WAL entries after it. An inherited version
 * is checked like a snapshot's. Only reads.
 *
 * Returns ERR_VERSION, with the reason in `error`, if config->pin does not allow that version.
 * Otherwise returns 0, also for unreadable files: the start that follows reports those.
 * Thread: main, before the directory is opened. */
MUST_USE int pin_check_directory(const struct driver_config *config, struct buf *error);

#endif
