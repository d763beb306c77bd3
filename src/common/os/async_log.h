/* SPDX-License-Identifier: Apache-2.0
 *
 * Non-blocking writer for the audit log, and for each output of a server's log.
 *
 * A slow, full or missing disk must never delay a request or stop the program, but readers must
 * learn that lines are missing. Lines are queued in bounded memory, and a dedicated thread writes
 * them in batches. Lines that do not fit in the queue or on the disk are counted, and a marker line
 * with the count follows the next batch. Before each batch the thread reopens the path if the file
 * was renamed or removed, as logrotate does.
 *
 * Invariant L1: os_async_log_write takes no lock that is held during a system call.
 *
 * Memory: written and tried lines may each exceed queue_bytes_max by one line, and the queue is
 * double-buffered.
 *
 * Thread: any. See os/log_file.h for rotation; test/unit/os/async_log_test.c.
 */
#ifndef OS_ASYNC_LOG_H
#define OS_ASYNC_LOG_H

#include "os/log_sink.h"

enum {
    ASYNC_LOG_TIMEOUT_MS = 1000,
    ASYNC_LOG_BATCH_MS = 20, /* lines are collected for this long before a write */
    ASYNC_LOG_SYNC_MS = 5,
    ASYNC_LOG_CHUNK_BYTES = 64 << 10,
};

struct os_async_log_options {
    /* created with mode 0600; links are not followed. "-" is stdout, without rotation. */
    const char *path;
    uint64_t file_bytes_max;
    uint32_t files_max; /* number of rotated files to keep */
    size_t queue_bytes_max;
    /* Appends the marker line, including its newline, that reports `lines` lost lines. */
    void (*format_lost)(void *arg, struct buf *out, uint64_t lines);
    /* If set, replaces the file, and `path` only names it. Lines are then written without delay.
     * Returns the number of trailing bytes that were not written. */
    size_t (*write)(void *arg, struct slice lines);
    void *arg;
};

struct os_async_log;

/* Starts the writer thread and waits up to ASYNC_LOG_TIMEOUT_MS for it to open the file.
 *
 * Fails if no thread can be started, or with ERR_INVALID if the path itself is unusable, such as a
 * link, a directory or another user's file. The reason and a remedy are then appended to `error`.
 * After a transient problem it returns 0 and appends the reason too. */
MUST_USE int os_async_log_open(const struct os_async_log_options *o, struct os_async_log **out,
                               struct buf *error);
/* Queues a copy of one complete line, including its newline, or counts it as lost if the queue is
 * full. Never blocks. */
void os_async_log_write(struct os_async_log *f, struct slice line);
/* Like os_async_log_write, for a long line. These lines have their own queue_bytes_max, so they
 * never displace other lines. Returns false if the line does not fit; the caller then writes a
 * short form. That counts in lost_lines, but not in the file's marker line. Never blocks. */
MUST_USE bool os_async_log_try_write(struct os_async_log *f, struct slice line);
/* Waits up to ASYNC_LOG_SYNC_MS until the queued lines are written, so that a crash cannot lose
 * them. After a wait in vain, it does not wait for ASYNC_LOG_TIMEOUT_MS. */
void os_async_log_sync(struct os_async_log *f);
/* Makes the thread reopen the path if necessary and record lost lines, even if nothing is queued.
 * Never blocks. */
void os_async_log_check(struct os_async_log *f);

struct os_async_log_status {
    uint64_t lost_lines; /* since the file was opened */
    uint64_t blocked_ms; /* age of the write in progress, or 0 */
    bool is_failing;     /* the file cannot be opened, or lost lines are not recorded in it yet */
    const char *reason;  /* reason for the last failure; a string constant */
};

/* Reports lost lines and write failures. Never blocks. */
void os_async_log_get_status(struct os_async_log *f, struct os_async_log_status *out);

/* Writes the queued lines and frees `f`. If the thread has not finished after ASYNC_LOG_TIMEOUT_MS,
 * it is abandoned, may still use `arg`, and false is returned. */
bool os_async_log_close(struct os_async_log *f);

#endif
