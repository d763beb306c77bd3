/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a data directory, or creates one, and builds the core from it. Private to the driver.
 *
 * A restart proceeds in this order (storage-formats 4.5):
 * 1. Remove leftover temporary files.
 * 2. Open the database and read its schema.
 * 3. Find the newest Raft snapshot that the WAL confirms.
 * 4. Install the received database if that snapshot is ahead.
 * 5. Read the WAL, repairing a torn tail, and check it against the database.
 * 6. Correct the database's term, members and cluster version from the snapshot and the WAL.
 * 7. Build the key index and start Raft.
 *
 * An inconsistent directory is rejected with a message that explains what to do.
 *
 * Thread: main.
 */
#ifndef DRIVER_BOOT_H
#define DRIVER_BOOT_H

#include "driver/internal.h"

/* Opens the database and the WAL and creates d->core. On failure, closes everything again and
 * appends the reason to `error`. */
MUST_USE int boot_open(struct driver *d, struct buf *error);
/* Closes what boot_open opened. Nothing may be in flight. */
void boot_close(struct driver *d);

/* Defragments the database if at least boot_defrag_bytes of it are free. Call it after
 * backend_committed_index_init and before any read. Blocks; returns 0 or the commit's error. */
MUST_USE int boot_defrag(struct driver *d);

#endif
