/* SPDX-License-Identifier: Apache-2.0
 *
 * A log file with size-based rotation. Private to src/common/os.
 *
 * Before x.log would exceed its limit, it is renamed to x-2026-12-17T10-20-30.000.log. These are
 * the names of lumberjack, the library that etcd uses.
 *
 * All threads log, including the main thread, so a write does little under the lock: at most one
 * rename and one open. A low-priority thread removes and compresses rotated files. It runs after
 * each rotation, and when the file is opened, to finish work that a crash interrupted.
 *
 * Invariants:
 * - I1 A line is never split across files.
 * - I2 Compression removes the original only after the compressed file is synced.
 * - I3 A rotated file is never overwritten.
 * - I4 Only regular files are renamed (the log may be /dev/null).
 *
 * If rotation fails, the file keeps growing and rotation is retried LOG_RETRY_BYTES later.
 *
 * Thread: any for writes; the owner for open and close.
 * See cli.md 1.4 (Logging); test/unit/os/log_file_test.c.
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

/* Creates the object. The file itself is opened at the first write, so this cannot fail. */
struct os_log_file *os_log_file_open(const char *path, const struct os_log_rotation *rotation);
/* Writes one line. If that fails, the line goes to stderr, and the next line tries the file
 * again. */
void os_log_file_write(struct os_log_file *f, struct slice line);
/* Writes complete lines, without the stderr fallback. Returns the number of trailing bytes that
 * were not written. */
size_t os_log_file_append(struct os_log_file *f, struct slice lines);
/* Opens the file, or reopens it if its path now names another file or none. Returns 0 or an errno.
 * For a private file, EMLINK means that it has a second hard link, ENOTSUP that it is not a regular
 * file, and EPERM that another user owns it. */
int os_log_file_ensure_open(struct os_log_file *f);
/* Stops the background thread and frees `f`. Unfinished compression is redone at the next
 * startup. */
void os_log_file_close(struct os_log_file *f);

/* Writes a line to `fd`, in one system call if possible, and waits if a pipe is full. Returns the
 * number of bytes that were not written. Defined in log_sink.c. */
size_t os_log_write(int fd, struct slice line);

/* ---- log_retention.c ---- */

/* Gives a new file the owner and group in `st`. Skips fchown if they already match, because the
 * seccomp filter of cairn.service kills a process that calls it. Returns 0 or -1. */
MUST_USE int os_log_copy_owner(int fd, const struct stat *st);

/* Returns x-STAMP.log for the path x.log. The caller frees the result. */
char *os_log_rotated_path(const char *path, const char *stamp);
/* Formats the timestamp of a rotated file's name. */
void os_log_stamp(int64_t wall_ns, bool is_local_time, char out[LOG_STAMP_BYTES + 1]);
/* Removes and compresses the rotated files of `path` as `rotation` requires at the time `wall_ns`.
 * Returns early if *is_stopping is set. Failures are left for the next call. */
void os_log_retention_prune(const char *path, const struct os_log_rotation *rotation,
                            int64_t wall_ns, const atomic_bool *is_stopping);

#endif
