/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints log events as plain progress and warning lines.
 */
#include "os/os.h"
#include "utl/utl.h"
#include "base/progress.h"

enum { PROGRESS_MS = 2000 };

static void field_append(const struct log_field *field, struct buf *out)
{
    buf_printf(out, "; %s: ", field->key);
    if (field->kind == LOG_KIND_STR) {
        buf_append_cstr(out, field->ptr);
        return;
    }
    struct buf json = BUF_INIT;
    log_fields_json(&json, field, 1);
    buf_append_slice(out, slice_skip(buf_slice(&json), strlen(field->key) + strlen(",\"\":")));
    buf_deinit(&json);
}

static void on_line(void *arg, const struct log_line *line)
{
    struct buf text = BUF_INIT;
    (void)arg;
    buf_printf(&text, "%s%s", line->level >= LOG_WARN ? "Warning: " : "", line->msg);
    for (size_t i = 0; i < line->count; i++) {
        if (line->fields[i].kind != LOG_KIND_NONE) {
            field_append(&line->fields[i], &text);
        }
    }
    buf_append_byte(&text, '\n');
    (void)!os_write(OS_STDERR, buf_slice(&text));
    buf_deinit(&text);
}

void utl_log_plainly(enum log_level min)
{
    log_sink_set(on_line, NULL);
    log_level_set(min);
}

struct utl_progress utl_progress_start(struct env *env, const char *step)
{
    return (struct utl_progress){.env = env, .step = step, .start_ms = env_mono_ms(env)};
}

void utl_progress_show(void *progress, uint64_t done_bytes, uint64_t total_bytes)
{
    struct utl_progress *p = progress;
    uint64_t elapsed_ms = env_mono_ms(p->env) - p->start_ms;
    if (elapsed_ms - p->shown_after_ms < PROGRESS_MS) {
        return;
    }
    struct buf line = BUF_INIT;
    p->shown_after_ms = elapsed_ms;
    buf_printf(&line, "%s: ", p->step);
    progress_describe(&line, done_bytes, total_bytes, elapsed_ms);
    buf_append_byte(&line, '\n');
    (void)!os_write(OS_STDERR, buf_slice(&line));
    buf_deinit(&line);
}
