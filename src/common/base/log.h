/* SPDX-License-Identifier: Apache-2.0
 *
 * Structured logging in the format of etcd's logger, zap.
 *
 * A log line has a level, a constant message and typed fields:
 *
 *     log_info("saved snapshot to disk", LOG_U64("snapshot-index", index));
 *
 * This module has no clock and no output. The program installs a sink: the server's writes JSON or
 * console lines with a timestamp, and tests capture the lines. Without a sink, lines are dropped.
 * Where etcd has a corresponding line, the message is etcd's (cli.md 1.8).
 *
 * Thread: any, so the sink must be thread-safe.
 */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

enum log_level {
    LOG_DEBUG,
    LOG_INFO,
    LOG_WARN,
    LOG_ERROR,
    LOG_DPANIC,
    LOG_PANIC,
    LOG_FATAL,
};

enum log_kind {
    LOG_KIND_NONE,
    LOG_KIND_STR,   /* NUL-terminated */
    LOG_KIND_SLICE, /* bytes, printed as a JSON string */
    LOG_KIND_U64,
    LOG_KIND_I64,
    LOG_KIND_HEX, /* printed as a lowercase hexadecimal string, as etcd prints IDs */
    LOG_KIND_BOOL,
    LOG_KIND_NS,   /* duration in nanoseconds, printed in Go's format */
    LOG_KIND_ERR,  /* ERR_* code, printed with err_text() */
    LOG_KIND_JSON, /* NUL-terminated JSON, printed verbatim */
    LOG_KIND_STRS, /* array of C strings; `num` is the count */
};

struct log_field {
    const char *key;
    enum log_kind kind;
    uint64_t num;
    const void *ptr;
};

#define LOG_STR(k, v)                                                                              \
    {                                                                                              \
        (k), LOG_KIND_STR, 0, (v)                                                                  \
    }
#define LOG_SLICE(k, v)                                                                            \
    {                                                                                              \
        (k), LOG_KIND_SLICE, (v).len, (v).data                                                     \
    }
#define LOG_U64(k, v)                                                                              \
    {                                                                                              \
        (k), LOG_KIND_U64, (uint64_t)(v), NULL                                                     \
    }
#define LOG_I64(k, v)                                                                              \
    {                                                                                              \
        (k), LOG_KIND_I64, (uint64_t)(int64_t)(v), NULL                                            \
    }
#define LOG_HEX(k, v)                                                                              \
    {                                                                                              \
        (k), LOG_KIND_HEX, (uint64_t)(v), NULL                                                     \
    }
#define LOG_BOOL(k, v)                                                                             \
    {                                                                                              \
        (k), LOG_KIND_BOOL, (v) ? 1 : 0, NULL                                                      \
    }
#define LOG_NS(k, v)                                                                               \
    {                                                                                              \
        (k), LOG_KIND_NS, (uint64_t)(v), NULL                                                      \
    }
#define LOG_ERR(v)                                                                                 \
    {                                                                                              \
        "error", LOG_KIND_ERR, (uint64_t)(int64_t)(v), NULL                                        \
    }
#define LOG_JSON(k, v)                                                                             \
    {                                                                                              \
        (k), LOG_KIND_JSON, 0, (v)                                                                 \
    }
#define LOG_STRS(k, v, n)                                                                          \
    {                                                                                              \
        (k), LOG_KIND_STRS, (n), (v)                                                               \
    }

struct log_line {
    enum log_level level;
    const char *logger; /* logger name such as "raft", or NULL */
    const char *file;   /* source file, as directory/file.c */
    int line;
    const char *msg;
    const struct log_field *fields;
    size_t count;
};

typedef void (*log_sink_fn)(void *arg, const struct log_line *line);

/* Installs the sink. NULL drops all lines. Call it before starting threads. */
void log_sink_set(log_sink_fn fn, void *arg);
/* Sets the minimum level. The default is LOG_INFO. Call it before starting threads. */
void log_level_set(enum log_level min);
/* Returns whether a line of this level would reach a sink. */
bool log_is_on(enum log_level level);
/* Passes `line` to the sink if its level is enabled. Normally called through the macros below. */
COLD void log_write(const struct log_line *line);

/* Appends `,"key":value` in JSON for each field. */
void log_fields_json(struct buf *out, const struct log_field *fields, size_t count);
/* Appends `s` as a quoted JSON string. As in zap, invalid UTF-8 becomes U+FFFD and <>& are not
 * escaped. */
void log_json_string(struct buf *out, const void *s, size_t len);
/* Appends a duration as Go's time.Duration.String() does: 1.5s, 2m0s, 488.477µs, 0s. */
void log_duration(struct buf *out, int64_t ns);
/* Returns zap's name of the level, such as "warn". */
const char *log_level_name(enum log_level level);

#define log_at_(lvl, name, m, ...)                                                                 \
    do {                                                                                           \
        if (log_is_on(lvl)) {                                                                      \
            const struct log_field log_fields_[] = {{NULL, LOG_KIND_NONE, 0, NULL},                \
                                                    ##__VA_ARGS__};                                \
            log_write(&(struct log_line){(lvl), (name), __FILE__, __LINE__, (m), log_fields_ + 1,  \
                                         ARRAY_LEN(log_fields_) - 1});                             \
        }                                                                                          \
    } while (0)

#define log_debug(m, ...) log_at_(LOG_DEBUG, NULL, m, ##__VA_ARGS__)
#define log_info(m, ...) log_at_(LOG_INFO, NULL, m, ##__VA_ARGS__)
#define log_warn(m, ...) log_at_(LOG_WARN, NULL, m, ##__VA_ARGS__)
#define log_error(m, ...) log_at_(LOG_ERROR, NULL, m, ##__VA_ARGS__)
#define log_raft_info(m, ...) log_at_(LOG_INFO, "raft", m, ##__VA_ARGS__)

enum { LOG_TIME_BYTES = 40 };
/* Formats a wall clock time as "2026-12-20T14:03:05.123456Z". */
void log_format_time(int64_t wall_ns, char out[LOG_TIME_BYTES]);

#endif
