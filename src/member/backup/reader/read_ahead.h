/* SPDX-License-Identifier: Apache-2.0
 *
 * Downloads objects in parallel before a reader needs them, to hide the repository's latency.
 *
 * The reader announces the objects, and then takes them in the same order. It sees the result of a
 * request only when it takes the object, so errors appear in the order of sequential reading.
 *
 * The window starts at one request and grows by one per object, because a reader may stop early.
 * A transient error cancels the other requests and resets the window, so the retry runs alone.
 *
 * Invariant: at most READ_AHEAD_CALLS objects are requested but not taken. Unless that is a single
 * object, their listed sizes add up to at most READ_AHEAD_BYTES.
 *
 * Thread: as in backup/reader/fetch.h. See test/e2e/backup/backup_read_ahead_test.py.
 */
#ifndef BACKUP_READER_READ_AHEAD_H
#define BACKUP_READER_READ_AHEAD_H

#include "backup/reader/fetch.h"
#include "backup/repository/restore_plan.h"

enum { READ_AHEAD_CALLS = 32, READ_AHEAD_BYTES = 16 << 20 };

struct backup_read_ahead;

/* Returns true for an error of the repository that a retry may cure. */
bool backup_error_is_transient(int err);

/* Creates an empty queue, which is one step for f->on_progress. `f` must outlive it. */
struct backup_read_ahead *backup_read_ahead_create(struct backup_fetch *f,
                                                   struct backup_timeline timeline);
/* Cancels the requests in flight, and frees the queue. */
void backup_read_ahead_destroy(struct backup_read_ahead *a);

/* Announces the pieces `first` to `last` of the plan's base backup. The queue must be empty. */
void backup_read_ahead_add_pieces(struct backup_read_ahead *a, const struct backup_plan *p,
                                  uint32_t first, uint32_t last);
/* Announces one segment. */
void backup_read_ahead_add_segment(struct backup_read_ahead *a,
                                   const struct backup_segment *segment);
/* Announces the plan's segments from index `first` on. */
void backup_read_ahead_add_log(struct backup_read_ahead *a, const struct backup_plan *p,
                               size_t first);

/* Waits for the next announced object, which must be `name`. Moves the result of its request, which
 * may be an error, to f->call. Does not retry. */
void backup_read_ahead_take(struct backup_read_ahead *a, const char *name);

#endif
