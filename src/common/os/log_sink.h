/* SPDX-License-Identifier: Apache-2.0
 *
 * os/log_sink: where log lines go: JSON or console lines with local time, to several outputs.
 *
 *     struct os_log_sink *sink;
 *     err = os_log_sink_create(OS_LOG_JSON, &sink);
 *     err = os_log_sink_add(sink, "stderr");
 *     os_log_sink_install(sink, LOG_INFO);
 *
 * Design      A line is built in a buffer of the calling thread and written with one write(2) an
 *             output, so lines of several threads never mix.  Fields as cli.md 1.8: level, ts,
 *             logger, caller, msg, own fields, stacktrace (from level error up).
 *             Files may be rotated (os/log_file).
 * Thread      install: before threads start.  Lines: any.
 * Limits      OS_LOG_OUTPUTS_MAX outputs.  A line has no bound but its fields'.
 * Failure     A write that fails is dropped; a rotated file gives the line to stderr instead.
 *             Logging never stops the member.
 */
#ifndef OS_LOG_SINK_H
#define OS_LOG_SINK_H

#include "base/log.h"

enum { OS_LOG_OUTPUTS_MAX = 8 };

enum os_log_format {
    OS_LOG_JSON,
    OS_LOG_CONSOLE,
    OS_LOG_PLAIN, /* for people at a terminal: time, message, short fields; no single votes */
    OS_LOG_COLOR, /* the same with colours */
};

/* --log-rotation-config-json. */
struct os_log_rotation {
    uint64_t bytes_max; /* of the file */
    uint32_t days_max;  /* age of an old file; 0 = any */
    uint32_t files_max; /* old files kept; 0 = all */
    bool is_local_time; /* in names; else UTC */
    bool is_compressed; /* old files */
    bool is_private;    /* 0600 whatever was there, no link is followed: async_log.h */
};

struct os_log_sink;

/* For lines that nobody said anything about and that go to stderr: OS_LOG_PLAIN or OS_LOG_COLOR
 * where a person looks on (NO_COLOR is honoured), otherwise what a pipe gets.  Whether the program
 * speaks to people at all is the caller's to know (cli/compat_mode.h). */
enum os_log_format os_log_terminal_format(enum os_log_format fallback);
void os_log_sink_create(enum os_log_format format, struct os_log_sink **out);
/* "default", "stderr", "stdout", "systemd/journal" (stderr, which systemd reads) or a path, opened
 * for append (0666 and umask). ERR_LIMIT, or why opening failed (os_last_error_text). */
MUST_USE int os_log_sink_add(struct os_log_sink *s, const char *output);
/* Paths added from now on are rotated: they are opened at the first line, missing directories are
 * made, and adding them does not fail. */
void os_log_sink_rotate(struct os_log_sink *s, const struct os_log_rotation *rotation);
/* Lines of base/log go here from now on. */
void os_log_sink_install(struct os_log_sink *s, enum log_level min);
/* Removes itself from base/log if installed; closes the files. */
void os_log_sink_destroy(struct os_log_sink *s);

/* "debug".. "fatal", "warning", "" for info; in any case -> *out; ERR_INVALID. */
MUST_USE int os_log_level_parse(const char *name, enum log_level *out);

/* One line with its newline appended to out; wall_ns is its time (tests). */
void os_log_format_line(struct buf *out, enum os_log_format format, const struct log_line *line,
                        int64_t wall_ns);

#endif
