/* SPDX-License-Identifier: Apache-2.0
 *
 * The restore marker: a durable record that a machine takes part in one `cairnctl restore`.
 *
 * The file restore.marker in the data directory is a list, oldest first. The last entry that is not
 * canceled is in force. A superseded entry stays below its successor, so that a cancel returns to
 * it. A coordinator keeps its canceled entries, for machines that have not seen the cancel.
 *
 * Each entry is the numbers of struct restore_marker in hex and the name, separated by spaces and
 * ended by a semicolon. Machines publish the same text at /cairn/restore.
 *
 * A coordinator also has the file restore.point, with the numbers of struct restore_point in the
 * same form. It is separate, because version 0.4.0 rejects a marker with more fields.
 *
 * Invariant: the command and the server change the file only while they hold restore.lock.
 *
 * Thread: any; functions that take `dirs` block on the disk, and append a message to `error`.
 * See docs/internals/restore.md; test/fuzz/machine_status_fuzz.c.
 */
#ifndef BACKUP_DATADIR_MARKER_H
#define BACKUP_DATADIR_MARKER_H

#include "backup/datadir/staging.h"

enum { RESTORE_MARKERS_MAX = 16, RESTORE_MARKER_NAME_BYTES = 256 };
enum restore_phase { RESTORE_UNDECIDED, RESTORE_COMMITTED, RESTORE_CANCELED };

struct restore_marker {
    uint64_t cluster_id;     /* of the new cluster; identifies the restore */
    uint64_t start_revision; /* of the new cluster; 0: not chosen yet */
    /* The remaining numbers are 0 except on the coordinator. */
    uint64_t phase;        /* enum restore_phase */
    uint64_t supersedes;   /* an abandoned restore, whose marker this one may replace */
    uint64_t data_bytes;   /* size of the restored database */
    uint64_t seed;         /* the cluster token is derived from it */
    uint64_t voters;       /* the marker ends when the new cluster has this many */
    uint64_t request_hash; /* of the committed command, which resumes if it is repeated */
    char coordinator[RESTORE_MARKER_NAME_BYTES];
};

struct restore_markers {
    struct restore_marker items[RESTORE_MARKERS_MAX];
    size_t count;
};

/* The recovery point that the administrator has confirmed. */
struct restore_point {
    uint64_t cluster_id;   /* of the marker; 0: there is no point */
    uint64_t request_hash; /* of the arguments that have selected it */
    uint64_t revision;     /* 0: not known before the fence */
    uint64_t drops_leases; /* 0 or 1 */
    /* The rest is 0 unless the source is a backup. */
    uint64_t time_s;
    uint64_t timeline;
    uint64_t target_s; /* the requested time, if any */
};

/* Parses the file restore.point. Returns 0 or ERR_MALFORMED. */
MUST_USE int restore_point_decode(struct slice text, struct restore_point *out);
/* Reads the point of the restore `cluster_id`. Zeroes *out if there is none. */
MUST_USE int restore_point_load(const struct restore_staging *dirs, uint64_t cluster_id,
                                struct restore_point *out, struct buf *error);
/* Replaces the point durably. restore_markers_save removes it when no marker is in force. */
MUST_USE int restore_point_save(const struct restore_staging *dirs, const struct restore_point *p,
                                struct buf *error);

/* Appends the list as one line, without a line break. */
void restore_markers_encode(const struct restore_markers *list, struct buf *out);
/* Parses a list. Returns 0 or ERR_MALFORMED. */
MUST_USE int restore_markers_decode(struct slice text, struct restore_markers *out);

/* Returns a marker with these fields, and otherwise zeros. */
struct restore_marker restore_marker_make(uint64_t cluster_id, const char *coordinator);
/* Returns the entry that is in force. Its cluster_id is 0 if there is none. */
struct restore_marker restore_markers_current(const struct restore_markers *list);
/* Returns the entry of this restore, or NULL. */
const struct restore_marker *restore_markers_find(const struct restore_markers *list,
                                                  uint64_t cluster_id);
/* Removes the entry of this restore, if there is one. */
void restore_markers_remove(struct restore_markers *list, uint64_t cluster_id);
/* Makes `marker` the last entry. A full list forgets its oldest canceled entry, or else its oldest. */
void restore_markers_put(struct restore_markers *list, const struct restore_marker *marker);

/* Reads the file. A missing one is an empty list. */
MUST_USE int restore_markers_load(const struct restore_staging *dirs, struct restore_markers *out,
                                  struct buf *error);
/* Replaces the file durably. An empty list removes it without a sync, because a marker that
 * returns after a power cut ends again. */
MUST_USE int restore_markers_save(const struct restore_staging *dirs,
                                  const struct restore_markers *list, struct buf *error);

/* Takes the lock, and creates the data directory if necessary. Returns ERR_LOCKED without waiting. */
MUST_USE int restore_markers_lock(const struct restore_staging *dirs, struct env_file **out,
                                  struct buf *error);
/* Releases *lock, unless it is NULL, and sets it to NULL. */
void restore_markers_unlock(const struct restore_staging *dirs, struct env_file **lock);

/* Removes the entry of a completed restore and all older ones, under the lock. */
MUST_USE int restore_markers_end(const struct restore_staging *dirs, uint64_t cluster_id,
                                 struct buf *error);

#endif
