/* SPDX-License-Identifier: Apache-2.0
 *
 * The resync marker: a file that makes the next start replace the database with another member's
 * (integrity/db_resync.h).
 *
 * A running member that finds corruption writes the marker, because the next start may read too
 * little of the database to notice.
 *
 * Thread: any, one at a time. All functions block on the disk.
 */
#ifndef DRIVER_RESYNC_MARKER_H
#define DRIVER_RESYNC_MARKER_H

#include "env/env.h"

/* Why the next start must replace the database, although it may open. Version 0.2.0 reads any
 * marker as CORRUPT. */
enum resync_marker {
    RESYNC_MARKER_NONE,
    RESYNC_MARKER_CORRUPT,  /* corrupt pages; without a replacement the rest is served */
    RESYNC_MARKER_DIVERGED, /* a majority holds other data; nothing is served until replaced */
};
/* Writes the marker durably, or removes it for RESYNC_MARKER_NONE. Returns the disk's error. A
 * running member may call it. */
MUST_USE int resync_marker_set(struct env_disk *disk, const char *data_dir,
                               enum resync_marker marker);
/* Returns the marker in `data_dir`. An empty or unreadable file counts as DIVERGED. */
enum resync_marker resync_marker_get(struct env_disk *disk, const char *data_dir);
/* Returns true if the corrupt file of an earlier resync still exists. */
bool resync_has_old_file(struct env_disk *disk, const char *data_dir);

#endif
