/* SPDX-License-Identifier: Apache-2.0
 *
 * Log sink that formats lines as JSON or text and writes them to several outputs.
 *
 *     struct os_log_sink *sink;
 *     os_log_sink_create(OS_LOG_JSON, &sink);
 *     err = os_log_sink_add(sink, "stderr");
 *     os_log_sink_install(sink, LOG_INFO);
 *
 * The logging thread formats a line in its own buffer and issues one write(2) per output, so lines
 * from different threads do not interleave. The fields follow cli.md 1.8: level, ts (local time),
 * logger, caller, msg, the line's own fields, and stacktrace from level error upward. Line length
 * is not limited.
 *
 * A write error never stops the program. A line that cannot be written is dropped, or goes to
 * stderr if the output is a rotated file. A full pipe or a slow disk blocks the logging thread,
 * unless os_log_sink_start_writers was called.
 *
 * Thread: set up the sink before starting threads. Any thread may then log.
 */
#ifndef OS_LOG_SINK_H
#define OS_LOG_SINK_H

#include "base/log.h"

enum { OS_LOG_OUTPUTS_MAX = 8 };

enum os_log_format {
    OS_LOG_JSON,
    OS_LOG_CONSOLE,
    /* for terminals: time, message and short fields; omits Raft's info lines */
    OS_LOG_PLAIN,
    OS_LOG_COLOR, /* OS_LOG_PLAIN with colors */
};

/* Rotation settings, from --log-rotation-config-json. */
struct os_log_rotation {
    uint64_t bytes_max; /* size at which the file is rotated */
    uint32_t days_max;  /* maximum age of rotated files; 0 means no limit */
    uint32_t files_max; /* number of rotated files to keep; 0 means all */
    bool is_local_time; /* timestamps in file names use local time instead of UTC */
    bool is_compressed; /* gzip rotated files */
    bool is_private;    /* force mode 0600 and do not follow links (async_log.h) */
};

struct os_log_sink;

/* Returns the default format for stderr: OS_LOG_COLOR on a terminal (OS_LOG_PLAIN if NO_COLOR is
 * set), and `fallback` otherwise. The caller decides whether the program may use these formats at
 * all (cli/compat_mode.h). */
enum os_log_format os_log_terminal_format(enum os_log_format fallback);
/* Creates a sink with no outputs. Free it with os_log_sink_destroy. */
void os_log_sink_create(enum os_log_format format, struct os_log_sink **out);
/* Adds an output: "default", "stderr", "stdout", "systemd/journal" (written to stderr, which
 * systemd reads), or a path, which is opened for appending with mode 0666 minus the umask.
 *
 * Returns ERR_LIMIT above OS_LOG_OUTPUTS_MAX outputs, or the error of open (see
 * os_append_errno). */
MUST_USE int os_log_sink_add(struct os_log_sink *s, const char *output);
/* Enables rotation for the paths that are added afterward. Requires bytes_max > 0. Adding such a
 * path cannot fail to open: the file and any missing directories are created at the first line. */
void os_log_sink_rotate(struct os_log_sink *s, const struct os_log_rotation *rotation);
/* For servers: gives each output a thread (async_log.h), so that a blocked output delays nothing.
 * It then keeps 1 MiB of lines, and drops and counts the others. Call it after adding the outputs. */
void os_log_sink_start_writers(struct os_log_sink *s);
/* Makes `s` the sink of base/log.h, with `min` as the minimum level. */
void os_log_sink_install(struct os_log_sink *s, enum log_level min);
/* Returns the age of the oldest write of the installed sink that is in progress, or 0. Thread: main. */
uint64_t os_log_blocked_ms(void);
/* Uninstalls the sink, closes its files and frees it. Accepts NULL. */
void os_log_sink_destroy(struct os_log_sink *s);

/* Parses a level name, ignoring case: "debug" to "fatal", "warning", or "" for info. Returns
 * ERR_INVALID for any other. */
MUST_USE int os_log_level_parse(const char *name, enum log_level *out);

/* Appends one formatted line with its newline and the timestamp `wall_ns`. Exposed for tests. */
void os_log_format_line(struct buf *out, enum os_log_format format, const struct log_line *line,
                        int64_t wall_ns);

#endif
