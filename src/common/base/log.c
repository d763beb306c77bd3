/* SPDX-License-Identifier: Apache-2.0 */
#include "base/log.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/err.h"
#include "base/json.h"

static log_sink_fn sink;
static void *sink_arg;
static enum log_level level_min = LOG_INFO;

void log_sink_set(log_sink_fn fn, void *arg)
{
    sink = fn;
    sink_arg = arg;
}

void log_level_set(enum log_level min)
{
    level_min = min;
}

bool log_is_on(enum log_level level)
{
    return sink != NULL && level >= level_min;
}

void log_write(const struct log_line *line)
{
    if (log_is_on(line->level)) {
        sink(sink_arg, line);
    }
}

const char *log_level_name(enum log_level level)
{
    static const char *const names[] = {"debug",  "info",  "warn", "error",
                                        "dpanic", "panic", "fatal"};
    ensure((size_t)level < ARRAY_LEN(names));
    return names[level];
}

void log_json_string(struct buf *out, const void *s, size_t len)
{
    json_put_string(out, slice_make(s, len), JSON_ZAP);
}

/* Appends value / unit as a decimal without trailing zeros. */
static void duration_fraction(struct buf *out, uint64_t value, uint64_t unit)
{
    buf_printf(out, "%" PRIu64, value / unit);
    uint64_t rest = value % unit;
    if (rest == 0) {
        return;
    }
    buf_append_byte(out, '.');
    while (rest > 0) {
        unit /= 10;
        buf_append_byte(out, (uint8_t)('0' + rest / unit));
        rest %= unit;
    }
}

void log_duration(struct buf *out, int64_t ns)
{
    const uint64_t us = 1000, ms = 1000 * us, s = 1000 * ms;
    uint64_t v = ns < 0 ? (uint64_t)0 - (uint64_t)ns : (uint64_t)ns;
    if (ns < 0) {
        buf_append_byte(out, '-');
    }
    if (v == 0) {
        buf_append_cstr(out, "0s");
    } else if (v < us) {
        buf_printf(out, "%" PRIu64 "ns", v);
    } else if (v < ms) {
        duration_fraction(out, v, us);
        buf_append_cstr(out, "µs");
    } else if (v < s) {
        duration_fraction(out, v, ms);
        buf_append_cstr(out, "ms");
    } else {
        uint64_t hours = v / (3600 * s), minutes = v / (60 * s) % 60;
        if (hours > 0) {
            buf_printf(out, "%" PRIu64 "h", hours);
        }
        if (hours > 0 || minutes > 0) {
            buf_printf(out, "%" PRIu64 "m", minutes);
        }
        duration_fraction(out, v % (60 * s), s);
        buf_append_byte(out, 's');
    }
}

static void field_value(struct buf *out, const struct log_field *f)
{
    const char *const *strs;
    switch (f->kind) {
    case LOG_KIND_NONE: buf_append_cstr(out, "null"); break;
    case LOG_KIND_STR:
        log_json_string(out, f->ptr == NULL ? "" : f->ptr, f->ptr == NULL ? 0 : strlen(f->ptr));
        break;
    case LOG_KIND_SLICE: log_json_string(out, f->ptr, (size_t)f->num); break;
    case LOG_KIND_U64: buf_printf(out, "%" PRIu64, f->num); break;
    case LOG_KIND_I64: buf_printf(out, "%" PRId64, (int64_t)f->num); break;
    case LOG_KIND_HEX: buf_printf(out, "\"%" PRIx64 "\"", f->num); break;
    case LOG_KIND_BOOL: buf_append_cstr(out, f->num ? "true" : "false"); break;
    case LOG_KIND_NS:
        buf_append_byte(out, '"');
        log_duration(out, (int64_t)f->num);
        buf_append_byte(out, '"');
        break;
    case LOG_KIND_ERR: {
        const char *t = err_text((int)(int64_t)f->num);
        log_json_string(out, t, strlen(t));
        break;
    }
    case LOG_KIND_JSON: buf_append_cstr(out, f->ptr); break;
    case LOG_KIND_STRS:
        strs = f->ptr;
        buf_append_byte(out, '[');
        for (uint64_t i = 0; i < f->num; i++) {
            if (i > 0) {
                buf_append_byte(out, ',');
            }
            log_json_string(out, strs[i], strlen(strs[i]));
        }
        buf_append_byte(out, ']');
        break;
    }
}

void log_fields_json(struct buf *out, const struct log_field *fields, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        buf_append_byte(out, ',');
        log_json_string(out, fields[i].key, strlen(fields[i].key));
        buf_append_byte(out, ':');
        field_value(out, &fields[i]);
    }
}

void log_format_time(int64_t wall_ns, char out[LOG_TIME_BYTES])
{
    time_t seconds = (time_t)(wall_ns / 1000000000);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    size_t len = strftime(out, LOG_TIME_BYTES, "%Y-%m-%dT%H:%M:%S", &tm);
    (void)snprintf(out + len, LOG_TIME_BYTES - len, ".%06dZ", (int)(wall_ns / 1000 % 1000000));
}
