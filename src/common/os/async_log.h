/* SPDX-License-Identifier: Apache-2.0
 *
 * os/async_log: a rotated file of lines that nobody waits for: the audit log.
 *
 * Problem     What is written for each change must never slow one down, nor stop the program, when
 *             its disk is slow, full or gone; and whoever reads it must learn what is missing.
 * Design      Lines go into memory up to a bound, a thread of its own writes them some moments
 *             later, many at once. What found no room there or on the disk is counted, and a line
 *             says so behind the next ones that are written.  Before each write the thread reopens
 *             the path if the file was renamed or removed, as logrotate does.
 * Invariants  L1 os_async_log_write takes no lock that is held during a system call.
 * Ownership   open .. close.   Thread  put: any.
 * Limits      os_async_log_options.queue_bytes_max and one line, for put and for offer, each twice;
 *             ASYNC_LOG_TIMEOUT_MS to open and to close.
 * Failure     Only what is wrong with the path itself ends open: a link, a directory, somebody
 *             else's file. A thread that hangs at the end is left behind with what it holds.
 * See         os/log_file.h, which rotates; test/unit/os/async_log_test.c
 */
#ifndef OS_ASYNC_LOG_H
#define OS_ASYNC_LOG_H

#include "os/log_sink.h"

enum {
    ASYNC_LOG_TIMEOUT_MS = 1000,
    ASYNC_LOG_BATCH_MS = 20, /* lines of so long are written at once */
    ASYNC_LOG_CHUNK_BYTES = 64 << 10,
};

struct os_async_log_options {
    const char *path; /* mode 0600; no link is followed.  "-": standard output, without rotation */
    uint64_t file_bytes_max;
    uint32_t files_max; /* old ones that are kept */
    size_t queue_bytes_max;
    /* The line, with its end, that says how many are missing before it. */
    void (*format_lost)(struct buf *out, uint64_t lines);
};

struct os_async_log;

/* text: why not, and what to do, appended; after 0, why nothing can be written yet. */
MUST_USE int os_async_log_open(const struct os_async_log_options *o, struct os_async_log **out,
                               struct buf *error);
/* A whole line with its end. */
void os_async_log_write(struct os_async_log *f, struct slice line);
/* As os_async_log_write, for a long line.  Offered lines have their own queue_bytes_max, so they never
 * displace other lines.  Returns false if there is no room; the caller then puts a short form.  That
 * counts in os_async_log_status.lost_lines, but not in the file.  Never blocks.  Thread: any. */
MUST_USE bool os_async_log_try_write(struct os_async_log *f, struct slice line);
/* Makes the thread reopen the path if necessary and record lost lines, even if nothing is queued.
 * Never blocks. */
void os_async_log_check(struct os_async_log *f);

struct os_async_log_status {
    uint64_t lost_lines; /* since the file was opened */
    bool is_failing;     /* the file cannot be opened, or lost lines are not recorded in it yet */
    const char *reason;  /* of the last failure; a constant */
};

/* Never blocks.  Thread: any. */
void os_async_log_get_status(struct os_async_log *f, struct os_async_log_status *out);

void os_async_log_close(struct os_async_log *f);

#endif
