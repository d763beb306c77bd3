/* SPDX-License-Identifier: Apache-2.0 */
#include "os/log_sink.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "os/async_log.h"
#include "os/internal.h"
#include "os/log_file.h"

enum { LOG_FILE_MODE = 0666 /* reduced by the umask, as in etcd */, TIME_TEXT_BYTES = 48 };
enum { QUEUE_BYTES_MAX = 1 << 20 }; /* per output */

struct os_log_output {
    enum os_log_format format;
    struct os_async_log *writer; /* NULL: the logging thread writes */
    int fd;
    bool is_owned;
    bool is_journal;          /* journald reads a priority prefix on each line (sd-daemon(3)) */
    struct os_log_file *file; /* a rotated file, used instead of `fd` */
};

struct os_log_sink {
    enum os_log_format format;
    struct os_log_output outputs[OS_LOG_OUTPUTS_MAX];
    size_t count;
    struct os_log_rotation rotation; /* for file outputs; disabled if bytes_max is 0 */
};

/* ---- zap formats ---- */

static void json_line(struct buf *out, const struct log_line *line, const char *ts)
{
    buf_printf(out, "{\"level\":\"%s\",\"ts\":\"%s\"", log_level_name(line->level), ts);
    if (line->logger != NULL) {
        buf_append_cstr(out, ",\"logger\":");
        log_json_string(out, line->logger, strlen(line->logger));
    }
    buf_printf(out, ",\"caller\":\"%s:%d\",\"msg\":", line->file, line->line);
    log_json_string(out, line->msg, strlen(line->msg));
    log_fields_json(out, line->fields, line->count);
    if (line->level >= LOG_ERROR) {
        /* zap prints the Go stack here. Consumers check only that the field exists. */
        buf_printf(out, ",\"stacktrace\":\"%s:%d\"", line->file, line->line);
    }
    buf_append_cstr(out, "}\n");
}

/* Adds a space after each comma and colon outside strings, as zap's console encoder does. */
static void append_spaced(struct buf *out, struct slice json)
{
    bool is_string = false;
    for (size_t i = 0; i < json.len; i++) {
        uint8_t c = json.data[i];
        buf_append_byte(out, c);
        if (is_string && c == '\\' && i + 1 < json.len) {
            buf_append_byte(out, json.data[++i]);
        } else if (c == '"') {
            is_string = !is_string;
        } else if (!is_string && (c == ',' || c == ':')) {
            buf_append_byte(out, ' ');
        }
    }
}

static void console_line(struct buf *out, const struct log_line *line, const char *ts)
{
    buf_printf(out, "%s\t%s", ts, log_level_name(line->level));
    if (line->logger != NULL) {
        buf_printf(out, "\t%s", line->logger);
    }
    buf_printf(out, "\t%s:%d\t%s", line->file, line->line, line->msg);
    if (line->count > 0) {
        struct buf fields = BUF_INIT;
        log_fields_json(&fields, line->fields, line->count);
        buf_append_cstr(out, "\t{");
        append_spaced(out, slice_skip(buf_slice(&fields), 1));
        buf_append_byte(out, '}');
        buf_deinit(&fields);
    }
    if (line->level >= LOG_ERROR) {
        buf_printf(out, "\n%s:%d", line->file, line->line);
    }
    buf_append_byte(out, '\n');
}

/* ---- terminal format ---- */

#define DIM "\033[2m"
#define BOLD "\033[1m"
#define YELLOW "\033[33m"
#define RED "\033[31m"
#define OFF "\033[0m"

static const char *color_of(enum log_level level)
{
    if (level >= LOG_ERROR) {
        return RED BOLD;
    }
    if (level == LOG_WARN) {
        return YELLOW;
    }
    if (level == LOG_INFO) {
        return "";
    }
    return DIM;
}

/* Replaces control characters, so that a client's key or name cannot inject terminal escapes. */
static void append_visible(struct buf *out, struct slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.data[i];
        buf_append_byte(out, c < 0x20 || c == 0x7f ? '?' : c);
    }
}

/* Appends a JSON string without its quotes. Quotes and backslashes are unescaped, and other escapes
 * are kept. */
static void append_unquoted(struct buf *out, struct slice s)
{
    for (size_t i = 1; i + 1 < s.len; i++) {
        bool is_escape = s.data[i] == '\\' && (s.data[i + 1] == '"' || s.data[i + 1] == '\\');
        i += is_escape;
        append_visible(out, slice_make(s.data + i, 1));
    }
}

static void append_value(struct buf *out, const struct log_field *field)
{
    struct buf json = BUF_INIT;
    log_fields_json(&json, field, 1);
    struct slice v = slice_skip(buf_slice(&json), strlen(field->key) + 4); /* skip ,"key": */
    if (v.len >= 2 && v.data[0] == '"') {
        append_unquoted(out, v);
    } else {
        append_visible(out, v);
    }
    buf_deinit(&json);
}

/* Appends a string list separated by spaces, to complete a message such as "Running: ". */
static void append_words(struct buf *out, const struct log_field *field)
{
    const char *const *words = field->ptr;
    for (size_t i = 0; i < field->num; i++) {
        buf_append_cstr(out, i > 0 ? " " : "");
        append_visible(out, slice_cstr(words[i]));
    }
}

/* Formats "14:03:21 warn   message  key=value key=value". The "error" and "next" fields get their
 *                          own lines. */
static void terminal_line(struct buf *out, const struct log_line *line, const char *ts,
                          bool is_color)
{
    static const char continuation[] = "\n                ";
    const char *dim = is_color ? DIM : "", *off = is_color ? OFF : "";
    buf_printf(out, "%s%.8s%s %s%-6s ", dim, ts + strlen("2026-01-02T"), off,
               is_color ? color_of(line->level) : "",
               line->level == LOG_INFO ? "" : log_level_name(line->level));
    append_visible(out, slice_cstr(line->msg));
    size_t len = strlen(line->msg);
    if (len > 2 && strcmp(line->msg + len - 2, ": ") == 0 && line->count > 0 &&
        line->fields[0].kind == LOG_KIND_STRS) {
        append_words(out, &line->fields[0]);
    }
    buf_append_cstr(out, off);
    for (size_t i = 0; i < line->count; i++) {
        const struct log_field *field = &line->fields[i];
        if (field->kind == LOG_KIND_JSON || field->kind == LOG_KIND_STRS) {
            continue; /* too long: whole configurations and command lines */
        }
        bool is_next = strcmp(field->key, "next") == 0;
        bool is_long = is_next || strcmp(field->key, "error") == 0;
        buf_printf(out, "%s%s%s%s", is_long ? continuation : "  ", is_next ? "" : dim,
                   is_next ? "" : field->key, is_next ? "" : "=");
        append_value(out, field);
        buf_append_cstr(out, is_next ? "" : off);
    }
    buf_append_byte(out, '\n');
}

void os_log_format_line(struct buf *out, enum os_log_format format, const struct log_line *line,
                        int64_t wall_ns)
{
    char ts[TIME_TEXT_BYTES];
    (void)os_time_format(wall_ns, ts, sizeof(ts));
    if (format == OS_LOG_JSON) {
        json_line(out, line, ts);
    } else if (format == OS_LOG_CONSOLE) {
        console_line(out, line, ts);
    } else {
        terminal_line(out, line, ts, format == OS_LOG_COLOR);
    }
}

/* ---- outputs ---- */

size_t os_log_write(int fd, struct slice line)
{
    while (line.len > 0) {
        ssize_t n = write(fd, line.data, line.len);
        if (n >= 0) {
            line = slice_skip(line, (size_t)n);
            continue;
        }
        struct pollfd p = {.fd = fd, .events = POLLOUT};
        if (errno != EINTR && (errno != EAGAIN || poll(&p, 1, -1) < 0)) {
            break;
        }
    }
    return line.len;
}

enum { PRIORITY_LEN = 3 };

/* Appends the syslog priority prefix, such as "<4>". */
static void append_priority(struct buf *out, enum log_level level)
{
    static const char *const priorities[] = {"<7>", "<6>", "<4>", "<3>", "<2>", "<2>", "<2>"};
    buf_append_cstr(out, priorities[level]);
}

/* Info lines of named loggers, such as Raft's individual votes, help in debugging but are noise on
 * a terminal. */
static bool is_shown_on_terminal(const struct log_line *line)
{
    return line->logger == NULL || line->level >= LOG_WARN;
}

static void format_now(struct buf *out, enum os_log_format format, const struct log_line *line)
{
    struct timespec now;
    ensure(clock_gettime(CLOCK_REALTIME, &now) == 0);
    os_log_format_line(out, format, line, (int64_t)now.tv_sec * 1000000000 + now.tv_nsec);
}

static size_t output_write(void *arg, struct slice lines)
{
    const struct os_log_output *o = arg;
    if (o->file == NULL) {
        return os_log_write(o->fd, lines);
    }
    os_log_file_write(o->file, lines);
    return 0;
}

static void format_lost(void *arg, struct buf *out, uint64_t lines)
{
    const struct os_log_output *o = arg;
    const struct log_line line = {
        .level = LOG_WARN,
        .file = "os/log_sink.c",
        .line = __LINE__,
        .msg = "log lines were dropped, because this output was blocked or failed",
        .fields = (const struct log_field[]){LOG_U64("lines", lines)},
        .count = 1};
    if (o->is_journal) {
        append_priority(out, line.level);
    }
    format_now(out, o->format, &line);
}

static void on_line(void *arg, const struct log_line *line)
{
    struct os_log_sink *s = arg;
    struct buf text = BUF_INIT;
    if (s->format >= OS_LOG_PLAIN && !is_shown_on_terminal(line)) {
        return;
    }
    append_priority(&text, line->level);
    format_now(&text, s->format, line);
    for (size_t i = 0; i < s->count; i++) {
        struct os_log_output *o = &s->outputs[i];
        struct slice out = slice_skip(buf_slice(&text), o->is_journal ? 0 : PRIORITY_LEN);
        if (o->writer != NULL) {
            os_async_log_write(o->writer, out);
            os_async_log_sync(o->writer);
        } else {
            (void)output_write(o, out);
        }
    }
    buf_deinit(&text);
}

/* systemd passes the device and inode of its journal socket in JOURNAL_STREAM (systemd.exec(5)). */
static bool is_journal(int fd)
{
    const char *stream = getenv("JOURNAL_STREAM");
    unsigned long long device = 0, inode = 0;
    struct stat st;
    /* NOLINTNEXTLINE(cert-err34-c): a number out of range matches no file. */
    return stream != NULL && sscanf(stream, "%llu:%llu", &device, &inode) == 2 &&
           fstat(fd, &st) == 0 && st.st_dev == device && st.st_ino == inode;
}

enum os_log_format os_log_terminal_format(enum os_log_format fallback)
{
    const char *no_color = getenv("NO_COLOR");
    if (!os_is_tty(OS_STDERR)) {
        return fallback;
    }
    return no_color != NULL && no_color[0] != '\0' ? OS_LOG_PLAIN : OS_LOG_COLOR;
}

void os_log_sink_create(enum os_log_format format, struct os_log_sink **out)
{
    struct os_log_sink *s = mem_zalloc(sizeof(*s));
    s->format = format;
    *out = s;
}

int os_log_sink_add(struct os_log_sink *s, const char *output)
{
    struct os_log_output o = {.format = s->format, .fd = -1};
    if (s->count == OS_LOG_OUTPUTS_MAX) {
        return ERR_LIMIT;
    }
    if (strcmp(output, "default") == 0 || strcmp(output, "stderr") == 0 ||
        strcmp(output, "systemd/journal") == 0) {
        o.fd = OS_STDERR;
    } else if (strcmp(output, "stdout") == 0) {
        o.fd = OS_STDOUT;
    } else if (s->rotation.bytes_max > 0) {
        o.file = os_log_file_open(output, &s->rotation);
    } else {
        o.fd = open(output, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, LOG_FILE_MODE);
        o.is_owned = true;
    }
    if (o.fd < 0 && o.file == NULL) {
        return os_fail();
    }
    o.is_journal = o.file == NULL && is_journal(o.fd);
    s->outputs[s->count++] = o;
    return 0;
}

void os_log_sink_rotate(struct os_log_sink *s, const struct os_log_rotation *rotation)
{
    ensure(rotation->bytes_max > 0);
    s->rotation = *rotation;
}

void os_log_sink_start_writers(struct os_log_sink *s)
{
    struct buf error = BUF_INIT;
    for (size_t i = 0; i < s->count; i++) {
        const struct os_async_log_options o = {.path = "the log",
                                               .queue_bytes_max = QUEUE_BYTES_MAX,
                                               .format_lost = format_lost,
                                               .write = output_write,
                                               .arg = &s->outputs[i]};
        /* Without a thread, the output still works. */
        (void)!os_async_log_open(&o, &s->outputs[i].writer, &error);
    }
    buf_deinit(&error);
}

static struct os_log_sink *installed;

uint64_t os_log_blocked_ms(void)
{
    uint64_t longest = 0;
    for (size_t i = 0; installed != NULL && i < installed->count; i++) {
        struct os_async_log_status status = {0};
        if (installed->outputs[i].writer != NULL) {
            os_async_log_get_status(installed->outputs[i].writer, &status);
        }
        longest = u64_max(longest, status.blocked_ms);
    }
    return longest;
}

void os_log_sink_install(struct os_log_sink *s, enum log_level min)
{
    tzset(); /* localtime_r is not required to load the time zone itself */
    installed = s;
    log_level_set(min);
    log_sink_set(on_line, s);
}

void os_log_sink_destroy(struct os_log_sink *s)
{
    if (s == NULL) {
        return;
    }
    if (s == installed) {
        installed = NULL;
        log_sink_set(NULL, NULL);
    }
    bool is_in_use = false;
    for (size_t i = 0; i < s->count; i++) {
        if (s->outputs[i].writer != NULL && !os_async_log_close(s->outputs[i].writer)) {
            is_in_use = true;
        } else if (s->outputs[i].file != NULL) {
            os_log_file_close(s->outputs[i].file);
        } else if (s->outputs[i].is_owned) {
            (void)close(s->outputs[i].fd);
        }
    }
    if (!is_in_use) {
        mem_free(s);
    }
}

int os_log_level_parse(const char *name, enum log_level *out)
{
    if (name[0] == 0) {
        name = "info";
    } else if (strcasecmp(name, "warning") == 0) {
        name = "warn";
    }
    for (int level = LOG_DEBUG; level <= LOG_FATAL; level++) {
        if (strcasecmp(name, log_level_name((enum log_level)level)) == 0) {
            *out = (enum log_level)level;
            return 0;
        }
    }
    return ERR_INVALID;
}
