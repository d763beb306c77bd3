/* SPDX-License-Identifier: Apache-2.0
 *
 * os/log_file: the file of a log that is rotated: x.log is renamed to x-2026-12-17T10-20-30.000.log
 * (lumberjack's names, as etcd's files have them) before it would grow above its limit.
 *
 * Problem     Lines come from all threads, the main loop among them, and nobody may wait for a
 *             gigabyte to be compressed; and no failure here may cost a line or the member.
 * Design      Under a lock: write, and now and then one rename and one open.  A thread of its own,
 *             with low priority, removes and compresses old files, after a rotation and at the
 *             start, where it finishes what a crash left half done.
 * Invariants  I1  A line is whole in one file.
 *             I2  An old file goes only when its compressed form is on the disk.
 *             I3  No old file is written over.
 *             I4  Only a regular file is renamed (/dev/null is a log too).
 * Ownership   os_log_file_open .. os_log_file_close; the sink's.
 * Thread      write: any.  open, close: the sink's owner.
 * Failure     No rotation: the file grows, and it is tried again LOG_RETRY_BYTES later. No file, or
 *             no room in it: the line goes to stderr, and the next one tries again.
 * See         cli.md 1.4 (Logging); test/unit/os/log_file_test.c.
 */
#ifndef OS_LOG_FILE_H
#define OS_LOG_FILE_H

#include <stdatomic.h>
#include <sys/stat.h>

#include "base/slice.h"
#include "os/log_sink.h"

enum {
    LOG_RETRY_BYTES = 1 << 20,
    LOG_STAMP_BYTES = 23, /* 2026-12-17T10-20-30.000 */
};

struct os_log_file;

struct os_log_file *os_log_file_open(const char *path, const struct os_log_rotation *rotation);
void os_log_file_write(struct os_log_file *f, struct slice line);
/* The same for whole lines, without stderr: how many bytes at their end could not be written. */
size_t os_log_file_append(struct os_log_file *f, struct slice lines);
/* Opens the file, or reopens it if its path now names another file or none.  0 or an errno.  Beside the system's, of private files: EMLINK:
 * it has a second name, ENOTSUP: no regular file, EPERM: another user's. */
int os_log_file_ensure_open(struct os_log_file *f);
/* Waits for the thread, which leaves what it has not finished to the next start. */
void os_log_file_close(struct os_log_file *f);

/* log_sink.c: the whole line in one write where the output can; a pipe that is full is waited for.
 * Returns how many bytes could not be written. */
size_t os_log_write(int fd, struct slice line);

/* ---- log_retention.c: the old files ---- */

/* The owner of st for a new file of ours.  Nothing is asked of the system when he has it already:
 * cairn.service ends who calls chown. */
MUST_USE int os_log_copy_owner(int fd, const struct stat *st);

/* x.log -> x-STAMP.log, freed by the caller. */
char *os_log_rotated_path(const char *path, const char *stamp);
void os_log_stamp(int64_t wall_ns, bool is_local_time, char out[LOG_STAMP_BYTES + 1]);
/* Removes and compresses old files of path as the rotation wants them at this time; ends early
 * when told to stop.  What fails is left for the next call. */
void os_log_retention_prune(const char *path, const struct os_log_rotation *rotation,
                            int64_t wall_ns, const atomic_bool *is_stopping);

#endif
